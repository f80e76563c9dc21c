#include "kafka/fetch_window.h"

#include <sys/param.h>

#include "testing/test.h"

#define MIB       ((int64_t)1 << 20)
#define WINDOW_US 320000
#define PARTS_MAX 100

static struct fetch_window window;
static int64_t now_us;

static int64_t bytes_for(int32_t parts_count, int64_t others_bytes) {
    static struct backend_read_part parts[PARTS_MAX];
    for (int32_t i = 0; i < parts_count; i++)
        parts[i].bytes_max = MIB;

    const struct backend_read read = {.parts = parts, .parts_count = parts_count};
    return fetch_window_bytes(&window, &read, others_bytes);
}

/* A new consumer gets full responses, of at least 1 MiB. Returns the size of the last one. */
static int64_t consume(int responses_count, int64_t window_us, int64_t round_trip_us, int64_t mib_us) {
    int64_t bytes = 0;
    window = (struct fetch_window){0};
    for (int i = 0; i < responses_count; i++) {
        bytes = MAX(bytes_for(PARTS_MAX, 0), MIB);
        now_us += round_trip_us + bytes * mib_us / MIB;
        fetch_window_end(&window, bytes, (struct backend_distance){round_trip_us, window_us}, now_us);
    }
    return bytes;
}

TEST(a_fast_consumer_has_the_whole_window_with_its_third_response) { /* D2-3 */
    CHECK_EQ(consume(2, WINDOW_US, 20000, 1000), 8 * MIB);
    CHECK_EQ(consume(3, WINDOW_US, 20000, 1000), FETCH_WINDOWS_BYTES_MAX);
}

TEST(near_storage_has_no_window) {
    (void)consume(10, 0, 50, 100);
    CHECK_EQ(bytes_for(PARTS_MAX, 0), 0);
}

TEST(the_window_of_a_slow_consumer_has_what_it_takes_in_that_time) {
    const int64_t bytes = consume(20, WINDOW_US, 20000, 100000);
    CHECK(bytes > 3 * MIB && bytes < 4 * MIB);
    CHECK_EQ(consume(20, WINDOW_US, 20000, 1000000), MIB);
}

TEST(a_window_is_limited_by_its_partitions_and_by_other_responses) {
    (void)consume(3, WINDOW_US, 20000, 1000);
    CHECK_EQ(bytes_for(12, 0), 12 * MIB);
    CHECK_EQ(bytes_for(12, FETCH_WINDOWS_BYTES_MAX - 5 * MIB), 5 * MIB);
    CHECK_EQ(bytes_for(12, 2 * FETCH_WINDOWS_BYTES_MAX), 0);
}

TEST(an_empty_response_halves_the_window) {
    (void)consume(3, WINDOW_US, 20000, 1000);
    fetch_window_end(&window, 0, (struct backend_distance){.window_us = WINDOW_US}, now_us);
    CHECK_EQ(bytes_for(PARTS_MAX, 0), FETCH_WINDOWS_BYTES_MAX / 2);
}

/* ---- the distance to the client (D2-92) ---- */

static void connect_with_pause(int64_t pause_us) {
    window = (struct fetch_window){0};
    fetch_window_greet(&window, ++now_us);
    now_us += pause_us;
    fetch_window_on_request(&window, false, now_us);
}

/* With near storage: the number of full responses above 1 MiB. The consumer takes mib_us for each MiB. */
static int count_large(int responses_count, int64_t round_trip_us, int64_t mib_us) {
    int count = 0;
    for (int i = 0; i < responses_count; i++) {
        fetch_window_on_request(&window, true, now_us);
        const int64_t bytes = MAX(bytes_for(12, 0), MIB);
        fetch_window_end(&window, bytes, (struct backend_distance){0}, ++now_us);

        now_us += round_trip_us + bytes * mib_us / MIB;
        count += bytes > MIB;
    }
    return count;
}

TEST(a_distant_client_has_a_window_except_in_its_first_response_and_in_probes) {
    connect_with_pause(80000);
    CHECK_EQ(count_large(40, 80000, 20000), 35);
    CHECK_EQ(bytes_for(12, 0), 12 * MIB);
}

TEST(a_nearby_client_has_no_window_however_slow_it_is) {
    connect_with_pause(300);
    CHECK_EQ(count_large(40, 80000, 20000), 0);
}

TEST(a_client_without_a_handshake_has_no_window_even_after_a_ping) {
    window = (struct fetch_window){0};
    CHECK_EQ(count_large(10, 80000, 20000), 0);

    fetch_window_greet(&window, now_us - 80000);
    CHECK_EQ(count_large(10, 80000, 20000), 0);
}

TEST(a_nearby_client_with_a_slow_start_loses_its_window_after_the_first_probe) {
    connect_with_pause(80000);
    CHECK_EQ(count_large(1, 80000, 0), 0);
    CHECK_EQ(count_large(100, 100, 3000), 2);
}

TEST(a_client_that_works_for_seconds_loses_its_window_by_halves) {
    connect_with_pause(80000);
    CHECK_EQ(count_large(40, 8000000, 0), 3);
}

TEST(other_requests_of_a_distant_client_do_not_make_it_near) {
    connect_with_pause(80000);
    (void)count_large(4, 80000, 0);

    fetch_window_on_request(&window, false, window.answered_us + 1);
    CHECK_EQ(count_large(3, 80000, 0), 3);
}

TEST(distant_storage_has_no_probes) {
    for (int count = 3; count < 20; count++)
        CHECK_EQ(consume(count, WINDOW_US, 20000, 1000), FETCH_WINDOWS_BYTES_MAX);
}
