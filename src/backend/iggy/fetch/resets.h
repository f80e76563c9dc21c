/*
 * Where a consumer continues after Iggy has reused the offsets below its position (D2-54), or a crash
 * has skipped those between its position and the first record (D2-79).
 *
 * Only the next write proves the reuse, so OFFSET_OUT_OF_RANGE comes after that write, and a reset to the end
 * of the log would skip it. So until the connection fetches another offset, its ListOffsets for the end gets
 * the first offset of the new records. Each loop has its own table, and everything runs on that loop.
 */
#ifndef BACKEND_IGGY_FETCH_RESETS_H
#define BACKEND_IGGY_FETCH_RESETS_H

#include "backend/iggy/fetch/fetch_loop.h"
#include "backend/iggy/metadata/ends.h"

#define RESETS_MAX   20000                   /* of a loop; at the limit, the oldest one is removed */
#define RESET_US_MAX ((int64_t)60 * 1000000) /* for which a reset is repeated, and waits for ListOffsets */

/* The new records begin with the first message that Iggy has appended after since_us, or at offset_max. */
struct reset_target {
    uint64_t since_us; /* by the server's clock; 0: valid only while the partition begins at offset_max */
    int64_t offset_max;
};

/* Of one partition of one connection, in this table and in that of positions. It outlasts a recreation. */
struct cache_key consumer_key(struct str topic, int32_t partition, uint64_t connection);

/* The consumer gets OFFSET_OUT_OF_RANGE for this position, which is reused. Without memory, nothing is kept. */
void resets_add(struct fetch_loop *f, struct cache_key key, const struct position *position);

/* The same for a position below `start`, the offset of the first record. All stored records are new. */
void resets_add_start(struct fetch_loop *f, struct cache_key key, int64_t start);

/* False: the consumer has no reset of the last RESET_US_MAX. */
MUST_USE bool resets_find(const struct fetch_loop *f, struct cache_key key, struct reset_target *out);

/* The consumer has fetched another offset. Later ends are the true ones. */
void resets_remove(struct fetch_loop *f, struct cache_key key);
#endif
