#include "backend/iggy/topic_log/trims.h"

#include "testing/test.h"

#define SEGMENT_BYTES ((int64_t)4 << 20)
#define NOW_MS        (10 * TRIM_DEBT_MS)

/* Two needless segments of 100 messages, and a third one that has the needed messages. */
static const struct trim_view three = {100, 400, 300, 3 * SEGMENT_BYTES, 4, SEGMENT_BYTES};
static const struct trim_need need = {.base = 390, .bytes = 4096};

TEST(trim_claims_without_an_effect_never_outnumber_the_needless_segments) {
    struct trim_claim first, second, third;
    CHECK_EQ(trim_plan(&(struct trim_claim){0}, &three, &need, NOW_MS, &first), TRIM_CLAIM);
    CHECK_EQ(trim_plan(&first, &three, &need, NOW_MS + 1, &second), TRIM_WAIT);
    CHECK_EQ(trim_plan(&first, &three, &need, NOW_MS + TRIM_RETRY_MS, &second), TRIM_CLAIM);
    CHECK_EQ(trim_plan(&second, &three, &need, NOW_MS + 2 * TRIM_RETRY_MS, &third), TRIM_NOTHING);

    /* One request has arrived, and the other one may still take the last needless segment. */
    const struct trim_view two = {200, 400, 200, 2 * SEGMENT_BYTES, 3, SEGMENT_BYTES};
    CHECK_EQ(trim_plan(&second, &two, &need, NOW_MS + 2 * TRIM_RETRY_MS, &third), TRIM_NOTHING);
    CHECK_EQ(trim_plan(&second, &two, &need, NOW_MS + 2 * TRIM_DEBT_MS, &third), TRIM_CLAIM);
}

TEST(a_trim_waits_for_sizes_that_show_the_last_deletion) {
    struct trim_view late = three;
    struct trim_claim claim;
    late.first = 200;
    CHECK_EQ(trim_plan(&(struct trim_claim){0}, &late, &need, NOW_MS, &claim), TRIM_WAIT);
}

/* Iggy can restart between the poll for the first message and the GetTopic (G-70). */
TEST(no_counters_of_a_replay_let_a_trim_delete_a_needed_segment) {
    const struct trim_need last_two = {.base = 1090, .bytes = SEGMENT_BYTES + 4096};
    struct trim_claim claim;

    /* The segments from offset 1000 on are needed. The replay can begin with ten that were deleted since. */
    for (uint64_t start = 0; start <= 1000; start += 100) {
        for (uint64_t end = start; end <= 1200; end += 100) {
            const int64_t full_count = (int64_t)(end - start) / 100;
            const struct trim_view view = {
                1000, end, end - start, full_count * SEGMENT_BYTES, full_count + 1, SEGMENT_BYTES};
            const struct trim_view uncounted = {1000, 1200, 0, 0, full_count + 1, SEGMENT_BYTES};
            CHECK(trim_plan(&(struct trim_claim){0}, &view, &last_two, NOW_MS, &claim) != TRIM_CLAIM);
            CHECK(trim_plan(&(struct trim_claim){0}, &uncounted, &last_two, NOW_MS, &claim) != TRIM_CLAIM);
        }
    }
}

TEST(a_trim_needs_enough_bytes_and_enough_segments) {
    struct trim_view large_batch = three, small_segments = three;
    struct trim_claim claim;
    large_batch.segments_count = 2;
    small_segments.size_bytes = SEGMENT_BYTES;
    CHECK_EQ(trim_plan(&(struct trim_claim){0}, &large_batch, &need, NOW_MS, &claim), TRIM_NOTHING);
    CHECK_EQ(trim_plan(&(struct trim_claim){0}, &small_segments, &need, NOW_MS, &claim), TRIM_NOTHING);
}
