/* Reads a range of one partition as a Fetch does, and keeps the records that a request asks for. Blocks. */
#ifndef CONSOLE_WINDOW_H
#define CONSOLE_WINDOW_H

#include "console/visit.h"

/* All that the request asks for among the offsets from `first` to before `next`. */
struct records_found {
    int64_t first, next;
    int64_t read_bytes; /* of the batches, after decompression */
    json_t *records;    /* owned, also after a failure; NULL: no memory */
};

/*
 * The first or the last records of the offsets from `from` to before `until`. v->query has the partition,
 * the search and the limits. After a failure, out has what was found before it. Statuses as in backend.h.
 */
MUST_USE enum status window_find_first(struct visit *v, int64_t from, int64_t until,
                                       struct records_found *out);
MUST_USE enum status window_find_last(struct visit *v, int64_t from, int64_t until,
                                      struct records_found *out);
#endif
