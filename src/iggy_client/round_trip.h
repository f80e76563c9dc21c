/*
 * Estimates the network's round trip to one node as the shortest time that a recent request has taken. The
 * minimum leaves out the time in queues and on Iggy's disk. The kernel's own estimate would end at a proxy.
 * This file has no clock and no lock.
 */
#ifndef IGGY_CLIENT_ROUND_TRIP_H
#define IGGY_CLIENT_ROUND_TRIP_H

#include "base/base.h"

/* The shortest times of the present period and of the one before it; 0: none. Zeroed memory is valid. */
struct round_trip {
    int64_t present_us, before_us;
};

/*
 * Takes the time of an answered request, and returns the estimate. is_check: it is the watcher's, and begins
 * a period. So each period has a request that costs Iggy no work, however slow the others are.
 */
int64_t round_trip_add(struct round_trip *t, int64_t took_us, bool is_check);
#endif
