/*
 * The traffic of Kafka clients in the last minutes, in steps of equal length. A request adds to the step of
 * its own time, so an idle server needs no timer.
 */
#ifndef KAFKA_TRAFFIC_H
#define KAFKA_TRAFFIC_H

#include "base/counter.h"

#define TRAFFIC_STEP_US     ((int64_t)2000000)
#define TRAFFIC_STEPS_SHOWN 150
#define TRAFFIC_STEPS_KEPT  160 /* so that a step is not reused while a reader adds it up */

struct kafka;

enum traffic_value {
    TRAFFIC_RECORDS_IN,
    TRAFFIC_BYTES_IN,
    TRAFFIC_BYTES_OUT,
    TRAFFIC_PRODUCES,
    TRAFFIC_PRODUCE_US,
    TRAFFIC_PRODUCE_US_MAX, /* the only one that is not a sum */
    TRAFFIC_VALUES
};

/* Of one loop. Zeroed: no traffic. */
struct traffic {
    struct traffic_step {
        _Atomic int64_t number; /* clock_us / TRAFFIC_STEP_US */
        struct counter values[TRAFFIC_VALUES];
    } steps[TRAFFIC_STEPS_KEPT];
};

/* On the loop of t. now_us: clock_us. */
void traffic_add(struct traffic *t, int64_t now_us, const int64_t values[TRAFFIC_VALUES]);

/* The values of all loops in the step with this number, which is at least 0. Any thread. */
void traffic_read(const struct kafka *k, int64_t number, int64_t out[TRAFFIC_VALUES]);
#endif
