#include "backend/iggy/locks/lock_table.h"

#include "testing/test.h"

static const struct lock_holder first = {{"a/0.0.0.0:9092", 14}, 1}, second = {{"b/0.0.0.0:9092", 14}, 1};

static struct lock_row row_of(const char *group, uint64_t version, struct lock_holder holder) {
    return (struct lock_row){.key = lock_key_of(str_of(group)), .version = version, .holder = holder};
}

static enum status apply(struct lock_table *t, enum lock_action action, uint64_t expected,
                         struct lock_row row) {
    uint8_t payload[LOCK_MESSAGE_BYTES_MAX];
    return lock_table_kind.apply(t, lock_change_write(&(struct lock_change){action, expected, row}, payload));
}

static uint64_t version_of(const struct lock_table *t, const char *group) {
    const struct uuid key = lock_key_of(str_of(group));
    const struct lock_row *row = lock_table_find(t, &key);
    return row ? row->version : LOCK_VERSION_NONE;
}

TEST(of_two_gateways_that_take_a_lock_the_first_succeeds) {
    struct lock_table t = {};
    CHECK_EQ(apply(&t, LOCK_SET, LOCK_VERSION_NONE, row_of("g", 5, first)), ST_OK);
    CHECK_EQ(apply(&t, LOCK_SET, LOCK_VERSION_NONE, row_of("g", 6, second)), ST_AGAIN);
    CHECK_EQ(version_of(&t, "g"), 5);

    CHECK_EQ(apply(&t, LOCK_DELETE, 5, row_of("g", 5, first)), ST_OK);
    CHECK_EQ(apply(&t, LOCK_SET, LOCK_VERSION_NONE, row_of("g", 6, second)), ST_OK);
    CHECK_EQ(apply(&t, LOCK_DELETE, 5, row_of("g", 5, first)), ST_AGAIN);
    CHECK_EQ(version_of(&t, "g"), 6);
    lock_table_kind.release(&t);
}

TEST(an_eviction_removes_the_locks_of_one_run_unless_that_has_answered) {
    struct lock_table t = {};
    const struct lock_holder later_run = {first.address, 2};
    CHECK_EQ(apply(&t, LOCK_SET, LOCK_VERSION_NONE, row_of("g", 1, first)), ST_OK);
    CHECK_EQ(apply(&t, LOCK_SET, LOCK_VERSION_NONE, row_of("h", 2, first)), ST_OK);
    CHECK_EQ(apply(&t, LOCK_SET, LOCK_VERSION_NONE, row_of("i", 3, second)), ST_OK);
    CHECK_EQ(apply(&t, LOCK_SET, LOCK_VERSION_NONE, row_of("j", 4, later_run)), ST_OK);

    CHECK_EQ(apply(&t, LOCK_SET, 1, row_of("g", 7, first)), ST_OK);
    CHECK_EQ(apply(&t, LOCK_EVICT, 1, row_of("g", 1, first)), ST_AGAIN);
    CHECK_EQ(t.rows.count, 4);

    CHECK_EQ(apply(&t, LOCK_EVICT, 7, row_of("g", 7, first)), ST_OK);
    CHECK_EQ(t.rows.count, 2);
    CHECK(version_of(&t, "i") == 3 && version_of(&t, "j") == 4);
    lock_table_kind.release(&t);
}

TEST(copies_of_locks_make_a_shadow_equal_to_its_table) {
    struct lock_table t = {}, shadow = {};
    struct lock_row asked = row_of("asked", 3, first);
    CHECK_EQ(apply(&t, LOCK_SET, LOCK_VERSION_NONE, row_of("missing", 1, first)), ST_OK);
    CHECK_EQ(apply(&shadow, LOCK_SET, LOCK_VERSION_NONE, row_of("loser", 2, second)), ST_OK);
    CHECK_EQ(apply(&shadow, LOCK_SET, LOCK_VERSION_NONE, asked), ST_OK);
    asked.is_asked = true;
    CHECK_EQ(apply(&t, LOCK_SET, LOCK_VERSION_NONE, asked), ST_OK);

    struct log_copies copies;
    log_copies_init(&copies, LOG_COPIES_BYTES);
    CHECK_EQ(lock_table_kind.copy(&t, &shadow, &copies), ST_OK);
    CHECK_EQ(copies.count, 3);
    for (int32_t i = 0; i < copies.count; i++) {
        CHECK(!lock_table_kind.check_copy(&t, copies.items[i]));
        CHECK(lock_table_kind.check_copy(&shadow, copies.items[i]));
        CHECK_EQ(lock_table_kind.apply(&shadow, copies.items[i]), ST_OK);
    }
    log_copies_release(&copies);

    log_copies_init(&copies, LOG_COPIES_BYTES);
    CHECK_EQ(lock_table_kind.copy(&t, &shadow, &copies), ST_OK);
    CHECK_EQ(copies.count, 0);
    CHECK_EQ(shadow.bytes, t.bytes);
    log_copies_release(&copies);
    lock_table_kind.release(&t);
    lock_table_kind.release(&shadow);
}

TEST(a_message_of_a_lock_has_the_documented_bytes_and_no_cut_of_its_head_counts) {
    static const char golden[] = "lock\1\1"
                                 "0123456789abcdef"
                                 "\0\0\0\0\0\0\0\0"
                                 "\5\0\0\0\0\0\0\0"
                                 "\6\0\0\0\0\0\0\0"
                                 "\1"
                                 "m/h:1";
    struct lock_change change = {LOCK_SET, LOCK_VERSION_NONE, {{}, 5, true, {STR("m/h:1"), 6}}};
    memcpy(change.row.key.b, golden + 6, sizeof change.row.key.b);
    uint8_t payload[LOCK_MESSAGE_BYTES_MAX];
    CHECK_EQ(lock_change_write(&change, payload).len, sizeof golden - 1);
    CHECK_MEM(payload, golden, sizeof golden - 1);

    struct lock_table t = {};
    for (int32_t len = 0; len <= LOCK_HEAD_BYTES; len++)
        CHECK_EQ(lock_table_kind.apply(&t, (struct bytes){payload, len}), ST_INVALID);
    payload[4] = 2;
    CHECK_EQ(lock_table_kind.apply(&t, (struct bytes){payload, sizeof golden - 1}), ST_UNSUPPORTED);
    CHECK_EQ(lock_table_kind.apply(&t, (struct bytes){payload, lock_table_kind.mark(1, payload)}), ST_AGAIN);
    CHECK_EQ(t.rows.count, 0);
}

/* Gateways of all releases must compute the same key: XXH3's published 128-bit hash of no bytes. */
TEST(the_key_of_a_lock_is_the_canonical_hash_of_the_group) {
    const struct uuid key = lock_key_of(STR(""));
    CHECK_MEM(key.b, "\x99\xaa\x06\xd3\x01\x47\x98\xd8\x60\x01\xc3\x24\x46\x8d\x49\x7f", sizeof key.b);
}
