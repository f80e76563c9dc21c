#include "iggy_client/round_trip.h"

#include <sys/param.h>

static int64_t shortest_add(struct shortest_times *s, int64_t took_us, bool begins_period) {
    if (begins_period)
        *s = (struct shortest_times){.before_us = s->present_us};

    s->present_us = s->present_us != 0 ? MIN(s->present_us, took_us) : took_us;
    return s->before_us != 0 ? MIN(s->before_us, s->present_us) : s->present_us;
}

int64_t round_trip_add(struct round_trip *t, int64_t took_us, bool is_check) {
    assert(took_us >= 0);
    took_us = MAX(took_us, 1);
    t->checks_count = (t->checks_count + is_check) % ROUND_TRIP_CHECKS;

    const int64_t recent_us = shortest_add(&t->recent, took_us, is_check);
    const int64_t lasting_us = shortest_add(&t->lasting, took_us, is_check && t->checks_count == 0);
    assert(lasting_us <= recent_us);
    return recent_us - lasting_us >= ROUND_TRIP_JUMP_US ? recent_us : lasting_us;
}
