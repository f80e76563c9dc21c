#include "backend/embedded/gathering.h"

#include "base/clock.h"
#include "testing/test.h"

static void measure(struct gathering *g, int count, int64_t sync_us) {
    for (int i = 0; i < count; i++)
        gathering_measure(g, sync_us);
}

/* One sync of `count` requests. */
static void sync_round(struct gathering *g, int count, bool is_urgent) {
    gathering_add(g, count * REQUEST_WEIGHT, is_urgent);
    gathering_wait(g);
    gathering_begin(g, count * REQUEST_WEIGHT);
    gathering_end(g, count * REQUEST_WEIGHT);
}

TEST(requests_are_gathered_only_while_hardly_any_sync_is_fast) {
    struct gathering g = {0};
    gathering_init(&g);
    CHECK(!gathering_is_on(&g));

    for (int i = 0; i < 1000; i++) {
        measure(&g, 1, 300);
        measure(&g, 20, 3000);
        CHECK(!gathering_is_on(&g));
    }
    measure(&g, 5000, 3000);
    CHECK(gathering_is_on(&g));
    gathering_release(&g);
}

TEST(a_producer_with_one_request_in_flight_never_waits_in_vain) {
    struct gathering g = {0};
    gathering_init(&g);
    measure(&g, 100, 2000);

    for (int i = 0; i < 100; i++) {
        sync_round(&g, 1, false);
        CHECK(g.miss_score == 0 && gathering_is_on(&g));
    }
    gathering_release(&g);
}

TEST(urgent_requests_and_waits_in_vain_pause_the_gathering) {
    for (int is_urgent = 0; is_urgent <= 1; is_urgent++) {
        struct gathering g = {0};
        gathering_init(&g);
        measure(&g, 100, 2000);

        const int64_t began_us = clock_us();
        for (int count = is_urgent ? 1 : 9; count > 0; count--)
            sync_round(&g, count, is_urgent);
        CHECK((is_urgent ? g.urgent_until_us : g.paused_until_us) > began_us);
        gathering_release(&g);
    }
}
