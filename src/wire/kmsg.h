/*
 * Every Kafka message as a C struct, and as a table of its fields on the wire in each version.
 *
 * wire/messages/ describes the messages, with one .def file for each API and the fields in wire order. This header expands them to structs, and kmsg.c to
 * tables for wire/codec.c. So a new message needs no C code.
 *
 *   GROUP(struct) rows END(struct)                an element of an array, or a struct within a message
 *   REQUEST(struct, KEY(n), VERSIONS(a, b), FLEXIBLE_FROM(v)) rows END(struct)
 *                                                 a body; from v on with compact lengths and tagged fields, or NOT_FLEXIBLE
 *   RESPONSE(..)                                  the same
 *   FIELD(kind, name, versions, ..)               versions: ALL, FROM(a), BETWEEN(a, b), ONLY(a)
 *   ARRAY(group, name, versions, ..)              becomes struct group *name and int32_t name_count
 *   STRUCT(group, name, versions, ..)             becomes struct group *name
 *   TAGGED(tag, kind, ..), TAGGED_ARRAY(tag, group, ..), TAGGED_STRUCT(tag, group, ..)
 *                                                 in the tagged section; tags ascend within a group
 * and after the versions, if needed:
 *   NULLABLE, NULLABLE_FROM(v)    null is allowed in all versions, or from v on
 *   DEFAULT(value), DEFAULT_NULL  the value in versions without the field; otherwise 0 or empty. A tagged field with this value is left out
 * ALL in a group means all versions that have the group. Names are Kafka's, in snake_case.
 *
 * Null is a length or count of -1, and a NULL pointer for a struct.
 */
#ifndef WIRE_KMSG_H
#define WIRE_KMSG_H

#include "base/base.h"

struct int8s {
    int8_t *items;
    int32_t count; /* -1: null */
};

struct int32s {
    int32_t *items;
    int32_t count; /* -1: null */
};

struct int64s {
    int64_t *items;
    int32_t count; /* -1: null */
};

struct strs {
    struct str *items;
    int32_t count; /* -1: null */
};

/* Records in several pieces of memory. */
struct slices {
    struct bytes *items;
    int32_t count;
    int64_t len; /* bytes of all items; -1: null */
};

/* C types: see C_BOOL and so on below. The output borrows RECORDS and SLICES and copies BYTES. */
enum field_kind {
    FK_BOOL,
    FK_INT8,
    FK_INT16,
    FK_INT32,
    FK_INT64,
    FK_UUID,
    FK_STRING,
    FK_BYTES,
    FK_RECORDS,
    FK_SLICES,
    FK_INT8S,
    FK_INT32S,
    FK_INT64S,
    FK_STRINGS,
    FK_ARRAY,
    FK_STRUCT,
};

struct versions {
    int16_t first, last;
};

struct schema;

struct field {
    const char *name;
    const struct schema *(*group)(void); /* of FK_ARRAY and FK_STRUCT; else NULL */
    int64_t absent;                      /* the default: a number, or a length or count (0 empty, -1 null) */
    struct versions on;                  /* versions that carry the field */
    int16_t null_from;                   /* null is allowed from this version on, if nullable */
    uint16_t offset; /* in the struct. The count of an FK_ARRAY follows its pointer, as in struct strs */
    uint8_t kind;    /* enum field_kind */
    bool nullable;
    int8_t tag; /* number in the tagged section; -1: an ordinary field */
};

struct schema {
    const char *name;
    const struct field *fields;
    uint16_t field_count, size; /* size: of the struct, bytes */
    int16_t api_key;            /* -1: a group */
    int16_t flexible_from;      /* -1: never; groups follow their message */
    struct versions versions;   /* of a group: all */
};

/* The body of an API's request or response. NULL: unknown key. Any thread. */
const struct schema *kmsg_request(int16_t api_key);
const struct schema *kmsg_response(int16_t api_key);

#define C_BOOL    bool
#define C_INT8    int8_t
#define C_INT16   int16_t
#define C_INT32   int32_t
#define C_INT64   int64_t
#define C_UUID    struct uuid
#define C_STRING  struct str
#define C_BYTES   struct bytes
#define C_RECORDS struct bytes
#define C_SLICES  struct slices
#define C_INT8S   struct int8s
#define C_INT32S  struct int32s
#define C_INT64S  struct int64s
#define C_STRINGS struct strs

/* clang-format off: macros that balance only together */
/* Pass 1: the structs. */
#define GROUP(name)            struct name {
#define REQUEST(name, ...)     struct name {
#define RESPONSE(name, ...)    struct name {
#define FIELD(kind, name, ...) C_##kind name;
#define ARRAY(elem, name, ...) \
    struct elem *name;         \
    int32_t name##_count;
#define STRUCT(elem, name, ...)             struct elem *name;
#define TAGGED(tag, kind, name, ...)        FIELD(kind, name)
#define TAGGED_ARRAY(tag, elem, name, ...)  ARRAY(elem, name)
#define TAGGED_STRUCT(tag, elem, name, ...) STRUCT(elem, name)
#define END(name) \
    }             \
    ;
#include "wire/messages/all.def"
#include "wire/messages/undef.h"
/* clang-format on */

/* Pass 2: functions that return the tables, as produce_req_schema(). Any thread. */
#define GROUP(name)         const struct schema *name##_schema(void);
#define REQUEST(name, ...)  GROUP(name)
#define RESPONSE(name, ...) GROUP(name)
#define FIELD(kind, name, ...)
#define ARRAY(elem, name, ...)
#define STRUCT(elem, name, ...)
#define TAGGED(tag, kind, name, ...)
#define TAGGED_ARRAY(tag, elem, name, ...)
#define TAGGED_STRUCT(tag, elem, name, ...)
#define END(name)
#include "wire/messages/all.def"
#include "wire/messages/undef.h"
#endif
