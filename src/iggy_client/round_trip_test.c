#include "iggy_client/round_trip.h"

#include "testing/test.h"

TEST(slow_requests_are_not_taken_for_distance) {
    struct round_trip t = {0};
    for (int period = 0; period < 3; period++) {
        CHECK_EQ(round_trip_add(&t, 100, true), 100);
        for (int i = 0; i < 1000; i++)
            CHECK_EQ(round_trip_add(&t, 50000, false), 100);
    }
}

TEST(a_large_rise_counts_from_the_second_check_and_a_fall_at_once) {
    struct round_trip t = {0};
    CHECK_EQ(round_trip_add(&t, 100, true), 100);
    CHECK_EQ(round_trip_add(&t, 21000, true), 100);
    CHECK_EQ(round_trip_add(&t, 20000, false), 100);
    CHECK_EQ(round_trip_add(&t, 22000, true), 20000);
    CHECK_EQ(round_trip_add(&t, 300, false), 100);
}

TEST(a_small_rise_counts_only_if_it_lasts) {
    struct round_trip t = {0};
    CHECK_EQ(round_trip_add(&t, 100, false), 100);
    for (int i = 1; i < 2 * ROUND_TRIP_CHECKS; i++)
        CHECK_EQ(round_trip_add(&t, 5000, true), 100);
    CHECK_EQ(round_trip_add(&t, 5000, true), 5000);
}
