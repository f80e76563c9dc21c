/*
 * The rule that decides when the oldest segment of a topic log may be deleted. No I/O and no clock.
 *
 * DeleteSegments names a count, not an offset. A request that arrives late, or beside that of another
 * gateway, deletes a later segment than its sender has meant. So each request is first claimed in the log. A
 * claim is a debt until a later claim shows that the start of the topic has moved, and the topic must have a
 * needless segment for each debt.
 */
#ifndef BACKEND_IGGY_TRIMS_H
#define BACKEND_IGGY_TRIMS_H

#include "base/base.h"

#define LOG_BATCH_BYTES ((int64_t)256 << 10)        /* a batch of several messages is not larger */
#define TRIM_KEEP_BYTES ((int64_t)1 << 20)          /* needless messages that stay, for slow readers */
#define TRIM_RETRY_MS   ((int64_t)10000)            /* before a claim that had no effect is repeated */
#define TRIM_DEBT_MS    ((int64_t)24 * 3600 * 1000) /* a request is assumed to arrive within this time */

/* A claim counts if its serial is above that of the last one. Zeroed: there was none. */
struct trim_claim {
    uint64_t serial;
    uint64_t first; /* the offset of the topic's first message, before the claim */
    uint64_t debts; /* requests that may still delete a segment, with this one */
    int64_t wall_ms;
    int64_t raised_wall_ms; /* when debts last rose */
};

/* The partition, as Iggy has shown it before the log was read to its end. */
struct trim_view {
    uint64_t first; /* from a poll; the others are from a later GetTopic */
    uint64_t end, messages_count;
    int64_t size_bytes, segments_count;
    int64_t segment_bytes; /* Iggy begins a new segment after the batch that reaches this size */
};

/* The part of the log that readers need. */
struct trim_need {
    uint64_t base;     /* its first offset */
    int64_t bytes;     /* from there to the end, with Iggy's headers */
    int64_t batch_max; /* bytes of the largest batch that the log has had */
};

enum trim_step {
    TRIM_NOTHING,
    TRIM_WAIT,  /* Iggy has not finished an earlier deletion, or its answers differ in age */
    TRIM_CLAIM, /* append the claim. If it counts, delete one segment, with one request */
};

/* out: set with TRIM_CLAIM. */
enum trim_step trim_plan(const struct trim_claim *last, const struct trim_view *view,
                         const struct trim_need *need, int64_t wall_ms, struct trim_claim *out);
#endif
