#include "iggy_client/round_trip.h"

#include <sys/param.h>

int64_t round_trip_add(struct round_trip *t, int64_t took_us, bool is_check) {
    assert(took_us >= 0);
    if (is_check)
        *t = (struct round_trip){.before_us = t->present_us};

    took_us = MAX(took_us, 1);
    t->present_us = t->present_us != 0 ? MIN(t->present_us, took_us) : took_us;
    return t->before_us != 0 ? MIN(t->before_us, t->present_us) : t->present_us;
}
