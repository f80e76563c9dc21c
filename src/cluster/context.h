/* The settings, the time and the events, which all parts of the state machine share. */
#ifndef CLUSTER_CONTEXT_H
#define CLUSTER_CONTEXT_H

#include <sys/param.h>

#include "cluster/cluster.h"

struct cluster_context {
    struct cluster_settings settings;
    struct cluster_events *events;
    int64_t now_ms;
    int64_t wake_ms; /* the earliest time that context_is_due refused in this cluster_next */
};

/* Whether a time has come. If not, the machine wakes then. */
static inline bool context_is_due(struct cluster_context *x, int64_t at_ms) {
    if (at_ms > x->now_ms)
        x->wake_ms = MIN(x->wake_ms, at_ms);
    return at_ms <= x->now_ms;
}

/* Calls the event `problem`. */
__attribute__((format(printf, 3, 4))) void
context_report(const struct cluster_context *x, enum cluster_problem problem, const char *format, ...);

/* A slot in the sets `held` and `refused`. */
static inline uint16_t slot_bit(int32_t slot) {
    return (uint16_t)(1U << slot);
}
#endif
