#include "base/range_set.h"

#include "testing/test.h"

#define NUMBERS 60

static uint64_t bits_of(struct number_range r) {
    return r.from < r.until ? (UINT64_C(1) << r.until) - (UINT64_C(1) << r.from) : 0;
}

static uint64_t members_of(const struct range_set *s) {
    struct number_range left = {0, NUMBERS}, missing;
    uint64_t bits = bits_of(left);
    for (; range_set_last_missing(s, left, &missing); left.until = missing.from)
        bits &= ~bits_of(missing);
    return bits;
}

TEST(a_range_set_equals_a_bit_set_except_for_one_range_at_its_limit) {
    struct range_set s = {0};
    uint32_t random = 1;
    int forgotten_count = 0;

    for (int step = 0; step < 100000; step++) {
        random = random * 1664525 + 1013904223;
        const int64_t from = (random >> 8) % (NUMBERS - 3);
        const struct number_range added = {from, from + (random >> 30)};
        const uint64_t expected = members_of(&s) | bits_of(added);
        const bool fits = __builtin_popcountll(expected & ~(expected << 1)) <= RANGE_SET_MAX;

        range_set_add(&s, added);
        const uint64_t got = members_of(&s), lost = expected ^ got;
        CHECK_EQ(__builtin_popcountll(lost & ~(lost << 1)), !fits);
        CHECK_EQ(lost & (got | bits_of(added)), 0);
        CHECK_EQ(range_set_end(&s), expected ? 64 - __builtin_clzll(expected) : 0);
        forgotten_count += !fits;

        if (step % 16 == 0) {
            range_set_cut(&s, from);
            CHECK_EQ(members_of(&s), got & bits_of((struct number_range){0, from}));
        }
    }
    CHECK(forgotten_count > 0);
}
