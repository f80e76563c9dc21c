/* Checks and reads the parameters of the API's routes. Any thread. */
#ifndef CONSOLE_QUERY_H
#define CONSOLE_QUERY_H

#include "console/pattern.h"
#include "http/http.h"

#define QUERY_PAIRS_MAX      16 /* more than any route has */
#define QUERY_REASON_BYTES   512
#define QUERY_READ_BYTES     (4 << 20) /* the default of read_bytes */
#define QUERY_READ_BYTES_MAX (32 << 20)

/* The lists are separated by commas. */
struct query_rules {
    const char *names;    /* of the allowed parameters */
    const char *required; /* one name, or NULL */
    const char *sorts;    /* the values of `sort` */
    int64_t limit_default, limit_max;
};

/* Texts are borrowed. A parameter that is absent and has no default is -1, or a text with len -1. */
struct query {
    struct str name, topic, id, search, sort, in;
    int64_t skip, members_skip, limit, partition, offset, time, before, bytes, read_bytes;
    int64_t headers_skip;
    struct search_pattern pattern; /* of search, unless that is absent or empty */
};

/* False: reason_out says why; it may repeat bytes of the request. */
MUST_USE bool query_read(const struct query_rules *rules, const struct http_pair *pairs, int pairs_count,
                         struct query *out, char reason_out[QUERY_REASON_BYTES]);

/* Whether a name contains q->search, with ASCII letters in any case. */
bool query_matches(const struct query *q, struct str name);
#endif
