/*
 * ListOffsets for a time, and for the greatest time (D3-2, D3-7). Iggy indexes only the time of a message's
 * arrival, so a search scans the partition, and keeps a summary for later searches (time_summary.h).
 *
 * All searches of the gateway run on one loop. So they share scans and summaries without a lock, and use at
 * most one core.
 */
#ifndef BACKEND_IGGY_FETCH_TIME_SEARCH_H
#define BACKEND_IGGY_FETCH_TIME_SEARCH_H

#include "backend/iggy/core/iggy_impl.h"
#include "backend/iggy/fetch/time_summary.h"

/* Of one loop. The fields are private. */
struct time_searches {
    struct time_summaries summaries;
    struct link waiting[2]; /* searches whose turn waits for room: short reads, and scans */
    int next_queue;
    int64_t reading_bytes; /* that the running turns expect */
};

void time_searches_init(struct time_searches *all);
void time_searches_release(struct time_searches *all); /* after the loop has stopped */

/*
 * Searches for a part of the kind OFFSET_BY_TIME or OFFSET_MAX_TIME. Call it on the loop l, where `done`
 * completes by the call's deadline. The call and the part are borrowed until then. With ST_OK the part has
 * its offset and time, or -1. After ST_TIMED_OUT the scan continues for a while, so a retry gets further.
 */
void time_search_start(struct bridge_loop *l, const struct backend_offsets *call,
                       struct backend_offset_part *part, struct op *done);
#endif
