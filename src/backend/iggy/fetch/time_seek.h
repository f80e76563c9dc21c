/*
 * Chooses the polls of the search for the first record with a wanted time or a later one, a match (D3-7).
 * No I/O and no clock: offsets.c sends the polls. One thread at a time.
 *
 * Iggy finds a message only by the time of its arrival. The time of a record can be earlier or later, and the
 * times of a partition need not be sorted. So small samples choose a place, and a scan compares each record
 * from a margin before that place to a margin behind it:
 *
 *   1. A binary search among the messages that arrived before the wanted time chooses the first place.
 *   2. If the scan finds no match, an exponential search samples later offsets while the times ascend.
 *   3. A binary search finds where they match, or fall, or where the partition ends. That is the next place.
 *
 * Where the times are not sorted, each sample falls, so the scans follow each other without a gap.
 */
#ifndef BACKEND_IGGY_FETCH_TIME_SEEK_H
#define BACKEND_IGGY_FETCH_TIME_SEEK_H

#include <stdint.h>

#define TIME_STRIDES_COUNT 32 /* the longest stride is this fraction of the partition's messages */

/* What a search begins with. Lengths count messages. */
struct time_plan {
    int64_t
        arrival; /* the offset of the first message that arrived at the wanted time or later, or the end */
    int64_t end;
    int64_t messages_count;
    int64_t margin;     /* above 0 */
    int64_t stride_min; /* above 0 */
    bool scans_all;     /* the first scan continues to its match: step 2 begins only when time is short */
};

/* The response to a poll. */
struct time_page {
    int64_t next;        /* the offset after its last message; at most the poll's offset: it is empty */
    int64_t count;       /* of its messages */
    int64_t match;       /* the offset of its first match; -1: none */
    int64_t greatest_ms; /* of its records; INT64_MIN: none has a time */
};

struct time_seek {
    int64_t from;   /* the offset to poll next */
    bool is_sample; /* a small page is enough; otherwise that poll belongs to a scan */

    struct time_plan plan; /* private, as the rest */
    int64_t low, high;     /* the next place is between these offsets */
    int64_t limit;         /* the lowest sample with a match, or the end */
    int64_t stride;        /* maximum distance from `low` to the next sample */
    int64_t level_ms;      /* a sample that stays below this time has fallen */
    int64_t skipped_from;  /* the end of the last scan that had no match */
    int64_t scan_from;     /* the start of the present scan */
    int64_t passed_count;  /* of the messages from `high` on that the present scan has compared */
    bool checks_order;     /* false: the times are taken as sorted */
    bool is_hurried;
};

void time_seek_init(struct time_seek *s, const struct time_plan *plan);

/*
 * Takes the response to the poll at s->from. Returns true if its match is the result; otherwise s has the next
 * poll. The caller ends the search at a page of a scan that is empty, or reaches the end without a match.
 * is_late: half of the time is used, so the rest of the partition is taken as sorted.
 */
bool time_seek_step(struct time_seek *s, const struct time_page *page, bool is_late);
#endif
