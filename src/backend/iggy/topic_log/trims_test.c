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

TEST(a_trim_needs_enough_bytes_and_enough_segments) {
    struct trim_view large_batch = three, small_segments = three;
    struct trim_claim claim;
    large_batch.segments_count = 2;
    small_segments.size_bytes = SEGMENT_BYTES;
    CHECK_EQ(trim_plan(&(struct trim_claim){0}, &large_batch, &need, NOW_MS, &claim), TRIM_NOTHING);
    CHECK_EQ(trim_plan(&(struct trim_claim){0}, &small_segments, &need, NOW_MS, &claim), TRIM_NOTHING);
}
