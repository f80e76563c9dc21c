/*
 * Record gaps: records without sequence numbers that have failed and were not stored since (G-8).
 *
 * A producer with several requests in flight has sent later batches when it learns of a failure. Storing them
 * would put them before the failed records. So they fail too, and the records are then taken only in the
 * order in which they first came. Clients cut their batches anew for a retry, and some set new timestamps, so
 * each record is recognized by a hash of its key, value and headers: its mark.
 *
 * A client need not retry, so a gap ends when it has waited RECORD_GAP_MS for its next record. It also ends
 * at a limit or without memory. All functions run on one loop, and read no record while nothing fails.
 */
#ifndef BACKEND_IGGY_RECORD_GAPS_H
#define BACKEND_IGGY_RECORD_GAPS_H

#include "backend/backend.h"

#define RECORD_GAP_MS    3000               /* clients pause at most 1 s before a retry, by default */
#define RECORD_GAPS_MAX  16384              /* of a loop, as the next one */
#define GAP_RECORDS_MAX  262144             /* librdkafka holds 100,000 by default */
#define MARKED_BYTES_MAX ((int64_t)8 << 20) /* of the records of one request, after decompression */

struct record_gap;

/* Zeroed is empty. */
struct record_gaps {
    struct record_gap *all; /* owned; a hash table */
    int32_t records_count;
    uint64_t requests_count;
    uint64_t seed; /* of marks; random, so that a client cannot choose records whose marks collide */
};

/* The request of a batch. */
struct record_source {
    uint64_t connection; /* 0: its records are not followed */
    uint64_t number;     /* in the order of arrival */
    int64_t arrived_ms;
    int64_t marked_bytes;
};

/* The marks of one batch, made when they are first needed. Zeroed: not yet. */
struct record_marks {
    uint64_t *all; /* owned, until record_gaps_note */
    int32_t count;
};

/* Call this when a request arrives. */
struct record_source record_source_of(struct record_gaps *g, const struct backend_append *a, int64_t now_ms);

/* Whether the batch would overtake a record that is missing. */
bool record_gaps_before(const struct record_gaps *g, struct record_source *source,
                        const struct backend_append_part *part, struct record_marks *marks);

/* Call this with the result of each batch, in any order. Releases marks. */
void record_gaps_note(struct record_gaps *g, struct record_source *source,
                      const struct backend_append_part *part, struct record_marks *marks, enum status st,
                      int64_t now_ms);

/* Frees the gaps that no request can meet any more; with INT64_MAX all. */
void record_gaps_sweep(struct record_gaps *g, int64_t now_ms);
#endif
