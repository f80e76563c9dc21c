#include "backend/embedded/uptime.h"

#include "testing/test.h"

TEST(only_the_time_in_the_periods_counts) {
    const struct uptime u = {{{100, 200}, {1000, 1050}}, 2};
    CHECK_EQ(uptime_since(&u, INT64_MIN), 150);
    CHECK_EQ(uptime_since(&u, 190), 60);
    CHECK_EQ(uptime_since(&u, 500), 50);
    CHECK_EQ(uptime_since(&u, INT64_MAX), 0);

    CHECK_EQ(uptime_before(&u, 50), 1000);
    CHECK_EQ(uptime_before(&u, 60), 190);
    CHECK_EQ(uptime_before(&u, 151), INT64_MIN);
}

TEST(uptime_does_not_count_twice_after_the_clock_has_gone_back) {
    struct uptime u = {{{100, 200}, {1000, 1050}}, 2};
    uptime_add(&u, (struct uptime_period){150, 160});
    CHECK_EQ(uptime_since(&u, 150), 10);
    CHECK_EQ(uptime_since(&u, 0), 60);
}

TEST(joined_periods_of_uptime_never_raise_an_age_and_keep_half_of_it) {
    const int64_t days = 1000;
    struct uptime u = {.count = 0};
    for (int64_t day = 0; day < days; day++)
        uptime_add(&u, (struct uptime_period){day * 24, day * 24 + 8});

    for (int64_t day = 0; day < days; day++) {
        const int64_t exact = (days - day) * 8, found = uptime_since(&u, day * 24);
        CHECK(found <= exact && found >= exact / 2);
    }
}

TEST(stored_uptime_has_whole_periods_in_order_or_is_empty) {
    uint8_t golden[UPTIME_BYTES_MAX + 16] = {[0] = 1, [8] = 2, [16] = 3, [25] = 1}, room[UPTIME_BYTES_MAX];
    const struct uptime u = uptime_decode((struct bytes){golden, 32});
    CHECK_EQ(uptime_since(&u, 0), 1 + 253);
    CHECK_EQ(uptime_encode(&u, room).len, 32);
    CHECK_EQ(memcmp(room, golden, 32), 0);

    for (int32_t len = 0; len <= (int32_t)sizeof golden; len++)
        CHECK_EQ(uptime_decode((struct bytes){golden, len}).count, len == 16 || len == 32 ? len / 16 : 0);
}
