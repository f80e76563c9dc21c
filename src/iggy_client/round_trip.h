/*
 * Estimates the network's round trip to one node as the shortest time that a request has taken in the last
 * minute or two. The minimum leaves out the time in queues and on Iggy's disk. The kernel's own estimate
 * would end at a proxy. This file has no clock and no lock.
 */
#ifndef IGGY_CLIENT_ROUND_TRIP_H
#define IGGY_CLIENT_ROUND_TRIP_H

#include "base/base.h"

#define ROUND_TRIP_CHECKS 60 /* of a long period */

/* A rise by this much counts after two checks. A busy machine can delay all requests by less. */
#define ROUND_TRIP_JUMP_US 10000

/* The shortest times of the present period and of the one before it; 0: none. */
struct shortest_times {
    int64_t present_us, before_us;
};

/* Zeroed memory is valid. */
struct round_trip {
    struct shortest_times recent, lasting; /* a period has one check, or ROUND_TRIP_CHECKS */
    int32_t checks_count;                  /* in the long period */
};

/*
 * Takes the time of an answered request, and returns the estimate. is_check: it is the watcher's, which
 * costs Iggy no work, however slow the others are.
 */
int64_t round_trip_add(struct round_trip *t, int64_t took_us, bool is_check);
#endif
