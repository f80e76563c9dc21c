/*
 * Explains a page without messages at an offset below the end of its partition, for Fetch and ListOffsets
 * (D2-25, D3-7, G-62). The cause can be retention, a crash, a corrupt batch or a replica that lags, and
 * Iggy 0.9 answers alike for all of them. Up to three requests separate them:
 *
 *   the first message    after the offset: EMPTY_BELOW_START      none: on to the counters
 *   the last offset      must have no message
 *   the counters         no message is kept: EMPTY_EXPIRED        all fit below the offset: EMPTY_FALSE_END
 *
 * No I/O and no clock: the caller sends each request, and adds its result to the evidence. Any thread.
 */
#ifndef BACKEND_IGGY_PAGES_EMPTY_PAGE_H
#define BACKEND_IGGY_PAGES_EMPTY_PAGE_H

#include "backend/iggy/metadata/topic_metadata.h"

enum probe_result { PROBE_NOT_SENT, PROBE_EMPTY, PROBE_HAS_MESSAGE };

/* The evidence. Fields that are not known yet are zero. */
struct empty_page {
    int64_t offset;      /* at which the page was requested */
    int64_t end;         /* of the partition, as the server shows it */
    bool may_lag;        /* any replica may have answered, so an empty last offset proves nothing */
    bool reports_faults; /* the server answers a failed read with an error, so no request is needed */

    enum probe_result first, last;
    int64_t start;                             /* the offset of the first message, if `first` has one */
    const struct partition_metadata *counters; /* borrowed for a call; NULL: not loaded */
};

enum empty_verdict {
    /* Evidence is missing. */
    EMPTY_ASK_FIRST,    /* poll the first message, and set `first` and `start` */
    EMPTY_ASK_LAST,     /* poll the offset end - 1, and set `last` */
    EMPTY_ASK_COUNTERS, /* load the topic's metadata, and set `counters` */

    /* The cause. */
    EMPTY_BELOW_START, /* the first message is after the offset */
    EMPTY_EXPIRED,     /* the partition has passed the offset, and keeps no message */
    EMPTY_FALSE_END,   /* a crash or a repair has left the end above the last message */
    EMPTY_UNEXPLAINED, /* a read has failed, or a replica lags: the client must ask again */
};

/* Never asks for evidence that `e` has, so a caller sends each request at most once. */
MUST_USE enum empty_verdict empty_page_explain(const struct empty_page *e);
#endif
