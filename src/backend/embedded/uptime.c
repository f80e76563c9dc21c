#include "backend/embedded/uptime.h"

#include <assert.h>

#include "base/le.h"

#define PERIOD_BYTES (UPTIME_BYTES_MAX / UPTIME_PERIODS_MAX)

/* Removing the downtime before a period lowers the ages in that period by up to this share. */
static double join_error(const struct uptime_period *p, int64_t now_ms) {
    return (double)(p->from_ms - p[-1].to_ms) / (double)(now_ms - p[-1].to_ms + 1);
}

/* Moves one period back to the end of its predecessor. */
static void join_two(struct uptime *u, int64_t now_ms) {
    struct uptime_period *best = &u->periods[1], *end = u->periods + u->count;
    for (struct uptime_period *p = best + 1; p < end; p++)
        if (join_error(p, now_ms) < join_error(best, now_ms))
            best = p;

    best[-1].to_ms += best->to_ms - best->from_ms;
    memmove(best, best + 1, (size_t)(end - best - 1) * sizeof *best);
    u->count--;
}

void uptime_add(struct uptime *u, struct uptime_period latest) {
    assert(latest.from_ms <= latest.to_ms && u->count <= UPTIME_PERIODS_MAX);

    while (u->count > 0 && u->periods[u->count - 1].from_ms >= latest.from_ms)
        u->count--;
    if (u->count > 0 && u->periods[u->count - 1].to_ms > latest.from_ms)
        u->periods[u->count - 1].to_ms = latest.from_ms;

    if (u->count == UPTIME_PERIODS_MAX)
        join_two(u, latest.from_ms);
    u->periods[u->count++] = latest;
}

int64_t uptime_since(const struct uptime *u, int64_t wall_ms) {
    int64_t sum_ms = 0;
    for (int32_t i = u->count - 1; i >= 0 && u->periods[i].to_ms > wall_ms; i--) {
        const struct uptime_period p = u->periods[i];
        sum_ms += p.to_ms - (p.from_ms > wall_ms ? p.from_ms : wall_ms);
    }
    return sum_ms;
}

int64_t uptime_before(const struct uptime *u, int64_t age_ms) {
    assert(age_ms > 0);

    for (int32_t i = u->count - 1; i >= 0; i--) {
        const struct uptime_period p = u->periods[i];
        if (p.to_ms - p.from_ms >= age_ms)
            return p.to_ms - age_ms;
        age_ms -= p.to_ms - p.from_ms;
    }
    return INT64_MIN;
}

struct bytes uptime_encode(const struct uptime *u, uint8_t room[UPTIME_BYTES_MAX]) {
    uint8_t *at = room;
    for (int32_t i = 0; i < u->count; i++, at += PERIOD_BYTES) {
        le_set64(at, (uint64_t)u->periods[i].from_ms);
        le_set64(at + 8, (uint64_t)u->periods[i].to_ms);
    }
    return (struct bytes){room, u->count * PERIOD_BYTES};
}

struct uptime uptime_decode(struct bytes stored) {
    struct uptime u = {.count = 0};
    if (stored.len > UPTIME_BYTES_MAX || stored.len % PERIOD_BYTES != 0)
        return u;

    int64_t last_ms = 0;
    for (int32_t at = 0; at < stored.len; at += PERIOD_BYTES) {
        const struct uptime_period p = {(int64_t)le_get64(stored.ptr + at),
                                        (int64_t)le_get64(stored.ptr + at + 8)};
        if (p.from_ms < last_ms || p.to_ms < p.from_ms)
            return (struct uptime){.count = 0};

        u.periods[u.count++] = p;
        last_ms = p.to_ms;
    }
    return u;
}
