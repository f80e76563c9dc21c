/*
 * Fairness between the partitions of one connection (D2-4). A response is usually smaller than the client
 * allows (D2-3), so a backlog in the first partition of each request would keep the others waiting.
 *
 * No I/O and no allocation. A turn belongs to the loop that runs its connection's Fetch.
 */
#ifndef KAFKA_FETCH_TURN_H
#define KAFKA_FETCH_TURN_H

#include "backend/backend.h"

/* What the last response of a connection means for the next one. Zeroed: nothing. */
struct fetch_turn {
    bool is_owed; /* a partition had no room; the next three fields name the first such partition */
    uint32_t topic_hash;
    int32_t partition;
    int32_t place;    /* among the parts, in the order of the request */
    int32_t backlogs; /* partitions that had records to read */
    bool is_fixed;    /* the client does not reorder its partitions; reset when one backlog is left */
};

/* The index of the part to read first; those before it are read last. The parts are in request order. */
int32_t fetch_turn_begin(struct fetch_turn *turn, const struct backend_read *read);

/* The factor for the server's limit of the response: 1, or the backlogs of a client with a fixed order. */
int32_t fetch_turn_shares(const struct fetch_turn *turn);

/* Notes a finished read, whose parts were rotated by `first`. asked_bytes: the request's max_bytes. */
void fetch_turn_end(struct fetch_turn *turn, const struct backend_read *read, int32_t first,
                    int64_t asked_bytes);

/* After fetch_turn_end: the part that is owed its turn, or else the first with records. NULL: none. */
const struct backend_read_part *fetch_turn_next(const struct fetch_turn *turn,
                                                const struct backend_read *read, int32_t first);
#endif
