/*
 * The JSON forms of names, numbers, bytes and lists. Each function returns a new reference, or NULL without
 * memory; objects and arrays pass a NULL on, so only the whole answer needs a check. Any thread.
 */
#ifndef CONSOLE_VALUES_H
#define CONSOLE_VALUES_H

#include <jansson.h>

#include "base/base.h"

#define SHOWN_NAME_BYTES    255
#define SHOWN_BYTES         4096   /* of a key, header or value, unless the request says otherwise */
#define SHOWN_BYTES_MAX     524288 /* of a value */
#define SHOWN_ENCODED_BYTES 700000 /* such a value as JSON, at most */
#define SHOWN_FORMAT        (JSON_COMPACT | JSON_REAL_PRECISION(12))

/* Cut to bytes_max, with U+FFFD for bytes that are not UTF-8. len -1: null. */
json_t *shown_text(struct str text, int32_t bytes_max);
json_t *shown_name(struct str name);

/* A string of digits, and a JSON number. Below 0: null. */
json_t *shown_exact(int64_t number);
json_t *shown_count(int64_t number);

/* A key or value, cut to bytes_max, which is at most SHOWN_BYTES_MAX. len -1: null. */
json_t *shown_bytes(struct bytes bytes, int32_t bytes_max);

/* SHOWN_OBJECT({"name", value}, ...) takes over the references of the values. */
struct shown_field {
    const char *name;
    json_t *value;
};
json_t *shown_object(const struct shown_field *fields);
#define SHOWN_OBJECT(...) shown_object((const struct shown_field[]){__VA_ARGS__, {NULL, NULL}})

/* Takes over the reference of item. After a failure *array is NULL. */
void shown_append(json_t **array, json_t *item);

/* The bytes of an object in an array of an answer. Takes NULL. */
size_t shown_size(const json_t *object);

/* One page of a list. Two such pages fit into an answer. row makes the object with an index below total. */
typedef json_t *shown_row_fn(const void *rows, int64_t index);
json_t *shown_list(shown_row_fn *row, const void *rows, int64_t total, int64_t skip, int64_t limit);
#endif
