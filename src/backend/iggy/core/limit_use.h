/*
 * The use of a limit that refuses a write which does not fit, and so is rarely reached exactly. After a
 * refusal the limit counts as reached, until the use falls or LIMIT_REFUSAL_MS have passed. Any thread.
 */
#ifndef BACKEND_IGGY_LIMIT_USE_H
#define BACKEND_IGGY_LIMIT_USE_H

#include <stdatomic.h>

#include "base/clock.h"

#define LIMIT_REFUSAL_MS ((int64_t)30 * 60 * 1000)

/* Zeroed: nothing is used. */
struct limit_use {
    _Atomic int64_t bytes;
    _Atomic int64_t refused_bytes; /* the use at the last refusal */
    _Atomic int64_t full_until_ms; /* monotonic */
};

/* Stores a measurement. */
static inline void limit_use_set(struct limit_use *use, int64_t bytes) {
    atomic_store(&use->bytes, bytes);
    if (bytes < atomic_load(&use->refused_bytes))
        atomic_store(&use->full_until_ms, 0);
}

/* Records the refusal of a write. bytes: the use at that time. */
static inline void limit_use_refuse(struct limit_use *use, int64_t bytes) {
    atomic_store(&use->refused_bytes, bytes);
    atomic_store(&use->full_until_ms, clock_ms() + LIMIT_REFUSAL_MS);
}

/* The bytes for metric_limit. */
static inline int64_t limit_use_bytes(const struct limit_use *use, int64_t bytes_max) {
    const int64_t bytes = atomic_load(&use->bytes);
    return bytes < bytes_max && clock_ms() < atomic_load(&use->full_until_ms) ? bytes_max : bytes;
}
#endif
