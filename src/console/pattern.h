/* Finds the text of a search in each form that the console shows as that text. Linear time; any thread. */
#ifndef CONSOLE_PATTERN_H
#define CONSOLE_PATTERN_H

#include "base/base.h"

#define PATTERN_BYTES_MAX 255

struct search_pattern {
    struct str text;  /* borrowed */
    struct str plain; /* the longest part of text that no JSON encoder escapes; can be empty */
    bool has_backslash, is_number;
    uint8_t number[8]; /* big-endian, as Java's LongSerializer writes it */
};

/* text: 1 to PATTERN_BYTES_MAX bytes. */
struct search_pattern pattern_of(struct str text);

/* Whether a key, value or header contains the text, with or without JSON's escapes, or is that number. */
bool pattern_is_in(const struct search_pattern *p, struct bytes field);

/* The same for the whole field, which may begin with the prefix of a schema registry. */
bool pattern_equals(const struct search_pattern *p, struct bytes field);

/* False: no part of these bytes matches. One look at a batch is much faster than one at each record. */
bool pattern_may_be_in(const struct search_pattern *p, struct bytes batch);
#endif
