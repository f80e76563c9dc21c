/*
 * The periods in which the server has run, which are the only time in which committed offsets age (D11-67).
 * Times are wall clock in ms. No clock, no I/O, no locks.
 */
#ifndef BACKEND_EMBEDDED_UPTIME_H
#define BACKEND_EMBEDDED_UPTIME_H

#include "base/base.h"

#define UPTIME_PERIODS_MAX 32
#define UPTIME_BYTES_MAX   (UPTIME_PERIODS_MAX * 16)

struct uptime_period {
    int64_t from_ms, to_ms;
};

/* Zeroed is empty. */
struct uptime {
    struct uptime_period periods[UPTIME_PERIODS_MAX]; /* ascending, without overlaps */
    int32_t count;
};

/*
 * Adds the latest period. Earlier ones are cut at its beginning, in case the clock has gone back. At the limit,
 * two periods are joined. Both can lower a result of uptime_since, but never raise it.
 */
void uptime_add(struct uptime *u, struct uptime_period latest);

/* How long the server has run after this time. */
int64_t uptime_since(const struct uptime *u, int64_t wall_ms);

/* The latest time whose uptime_since is at least age_ms, which is above 0. INT64_MIN: there is none. */
int64_t uptime_before(const struct uptime *u, int64_t age_ms);

/* The stored form (docs/internals/STORE.md), in `room`. */
struct bytes uptime_encode(const struct uptime *u, uint8_t room[UPTIME_BYTES_MAX]);

/* Takes any bytes. The result of invalid ones is empty. */
struct uptime uptime_decode(struct bytes stored);
#endif
