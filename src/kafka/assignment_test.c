#include "kafka/assignment.h"

#include "testing/test.h"

static enum status rewrite(const char *text, int32_t count_min, const char *expected) {
    struct arena a;
    struct assignment found;
    struct str again;
    arena_init(&a, NULL, 0, 1 << 20);

    enum status st = assignment_read(str_of(text), count_min, &a, &found);
    if (!st)
        st = assignment_write(&found, &a, &again);
    CHECK(st || str_equal(again, str_of(expected)));

    arena_release(&a);
    return st;
}

/* Stored settings contain such texts, so their meaning must never change. */
TEST(an_assignment_has_its_golden_text) {
    struct arena a;
    struct assignment found;
    arena_init(&a, NULL, 0, 1 << 20);
    CHECK_EQ(assignment_read(STR("6;1,2147483647;;0"), 0, &a, &found), ST_OK);

    CHECK(found.epoch == 6 && found.count == 3 && found.choices[1].count == 0);
    CHECK(found.choices[0].count == 2 && found.choices[0].items[1] == INT32_MAX);
    CHECK(found.choices[2].count == 1 && found.choices[2].items[0] == 0);
    arena_release(&a);

    CHECK_EQ(rewrite("6;1,2147483647;;0", 5, "6;1,2147483647;;0;;"), ST_OK);
}

TEST(a_malformed_text_chooses_no_broker) {
    const char *texts[] = {"", ";1", "2;x", "2;-1", "2;2147483648", "2000000000;1", "2;1 "};
    for (size_t i = 0; i < COUNT_OF(texts); i++)
        CHECK_EQ(rewrite(texts[i], 1, "0;"), ST_OK);
}

TEST(a_text_that_no_setting_can_hold_is_refused) {
    CHECK_EQ(rewrite("", ASSIGNMENT_BYTES_MAX, ""), ST_TOO_BIG);
}
