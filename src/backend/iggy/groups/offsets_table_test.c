#include "backend/iggy/groups/offsets_table.h"

#include "base/mem.h"
#include "testing/test.h"

static const struct topic_incarnation orders = {{"orders", 6}, 7, 0x1122334455667788};

/* A message in flat bytes; the caller's. */
static struct bytes flat_of(struct offsets_message *w) {
    offsets_message_end(w);
    uint8_t *flat = mem_take(w->out.bytes);
    wbuf_flatten(&w->out, flat);
    struct bytes message = {flat, (int32_t)w->out.bytes};
    offsets_message_release(w);
    return message;
}

static void message_free(struct bytes m) {
    mem_free((void *)(uintptr_t)m.ptr);
}

static struct bytes message_of(const char *group, const struct topic_incarnation *topic, uint32_t partition,
                               int64_t offset) {
    struct offsets_message w;
    CHECK_EQ(offsets_message_begin(&w, str_of(group)), ST_OK);
    CHECK_EQ(offsets_message_put(&w, topic, partition, offset), ST_OK);
    return flat_of(&w);
}

static void apply(struct offsets_table *k, const char *group, const struct topic_incarnation *topic,
                  uint32_t partition, int64_t offset) {
    struct bytes m = message_of(group, topic, partition, offset);
    CHECK_EQ(offsets_table_apply(k, m), ST_OK);
    message_free(m);
}

TEST(a_message_has_these_bytes) { /* D12-9 */
    static const uint8_t golden[] = {
        'k',  'g',  'o',  1,                                                   /* form */
        1,                                                                     /* offsets */
        2,    0,    'g',  '1',                                                 /* group */
        6,    0,    'o',  'r',  'd',  'e',  'r',  's',  7,    0,    0,    0,   /* topic, number */
        0x88, 0x77, 0x66, 0x55, 0x44, 0x33, 0x22, 0x11,                        /* created */
        2,    0,    0,    0,                                                   /* partitions */
        0,    0,    0,    0,    5,    0,    0,    0,    0,    0,    0,    0,   /* 0: 5 */
        1,    2,    0,    0,    0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff /* 513: forgotten */
    };
    static const uint8_t forgotten[] = {'k', 'g', 'o', 1, 2, 2, 0, 'g', '1'};
    struct offsets_message w;
    CHECK_EQ(offsets_message_begin(&w, STR("g1")), ST_OK);
    CHECK_EQ(offsets_message_put(&w, &orders, 0, 5), ST_OK);
    CHECK_EQ(offsets_message_put(&w, &orders, 513, -7), ST_OK);
    struct bytes m = flat_of(&w);
    CHECK_EQ(m.len, sizeof golden);
    CHECK_MEM(m.ptr, golden, sizeof golden);
    message_free(m);
    CHECK_EQ(offsets_message_delete_group(&w, STR("g1")), ST_OK);
    m = flat_of(&w);
    CHECK_EQ(m.len, sizeof forgotten);
    CHECK_MEM(m.ptr, forgotten, sizeof forgotten);
    message_free(m);
}

TEST(the_last_message_about_a_partition_counts) {
    struct offsets_table k = {0};
    apply(&k, "g", &orders, 0, 5);
    apply(&k, "g", &orders, 9, 1);
    apply(&k, "h", &orders, 0, 50);
    apply(&k, "g", &orders, 0, 3);
    CHECK_EQ(offsets_table_get(&k, STR("g"), &orders, 0), 3);
    CHECK_EQ(offsets_table_get(&k, STR("g"), &orders, 9), 1);
    CHECK_EQ(offsets_table_get(&k, STR("g"), &orders, 8), -1);
    CHECK_EQ(offsets_table_get(&k, STR("g"), &orders, 100), -1);
    CHECK_EQ(offsets_table_get(&k, STR("h"), &orders, 0), 50);
    CHECK_EQ(offsets_table_get(&k, STR("i"), &orders, 0), -1);
    offsets_table_clear(&k);
    CHECK_EQ(offsets_table_get(&k, STR("g"), &orders, 0), -1);
}

TEST(deleted_offsets_leave_no_memory_behind) {
    struct offsets_table k = {0};
    apply(&k, "g", &orders, 3, -1);
    CHECK(!offsets_table_has(&k, STR("g")));
    apply(&k, "g", &orders, 3, 12);
    apply(&k, "g", &orders, 4, 12);
    apply(&k, "g", &orders, 3, -1);
    CHECK(offsets_table_has(&k, STR("g")));
    CHECK_EQ(offsets_table_get(&k, STR("g"), &orders, 3), -1);
    apply(&k, "g", &orders, 4, -1);
    CHECK(!offsets_table_has(&k, STR("g")));
    CHECK_EQ(k.bytes, 0);

    apply(&k, "g", &orders, 1, 1);
    apply(&k, "h", &orders, 1, 2);
    struct offsets_message w;
    CHECK_EQ(offsets_message_delete_group(&w, STR("g")), ST_OK);
    struct bytes m = flat_of(&w);
    CHECK_EQ(offsets_table_apply(&k, m), ST_OK);
    CHECK_EQ(offsets_table_apply(&k, m), ST_OK); /* of a group that isn't there, too */
    message_free(m);
    CHECK_EQ(k.groups.count, 1);
    CHECK(str_equal(offsets_table_group(&k, 0), STR("h")));
    offsets_table_clear(&k);
}

TEST(a_recreated_topic_begins_without_offsets) {
    struct offsets_table k = {0};
    struct topic_incarnation later = orders;
    later.topic_id++;
    later.created_us++;
    apply(&k, "g", &orders, 0, 5);
    CHECK_EQ(offsets_table_get(&k, STR("g"), &later, 0), -1);
    apply(&k, "g", &later, 1, 6);
    CHECK_EQ(offsets_table_get(&k, STR("g"), &later, 0), -1);
    CHECK_EQ(offsets_table_get(&k, STR("g"), &later, 1), 6);
    apply(&k, "g", &orders, 1, 7); /* a gateway that had not noticed */
    CHECK_EQ(offsets_table_get(&k, STR("g"), &orders, 1), -1);
    CHECK_EQ(offsets_table_get(&k, STR("g"), &later, 1), 6);
    offsets_table_clear(&k);
}

static struct bytes two_topics(void) {
    struct topic_incarnation second = {STR("payments"), 8, 99};
    struct offsets_message w;
    CHECK_EQ(offsets_message_begin(&w, STR("g")), ST_OK);
    CHECK_EQ(offsets_message_put(&w, &second, 2, 4), ST_OK);
    CHECK_EQ(offsets_message_put(&w, &orders, 0, 5), ST_OK);
    CHECK_EQ(offsets_message_put(&w, &orders, 1, 6), ST_OK);
    return flat_of(&w);
}

TEST(a_message_that_is_cut_anywhere_changes_nothing) {
    struct offsets_table k = {0};
    struct bytes whole = two_topics();
    int32_t taken = 0;
    for (int32_t len = 0; len < whole.len; len++) {
        uint8_t *cut = mem_take((size_t)len + 1);
        memcpy(cut, whole.ptr, (size_t)len);
        enum status st = offsets_table_apply(&k, (struct bytes){cut, len});
        CHECK(st == ST_INVALID || st == ST_OK);
        taken += st == ST_OK;
        mem_free(cut);
    }
    CHECK_EQ(taken, 2); /* behind the group, and behind the first topic: messages of less */
    offsets_table_clear(&k);
    CHECK_EQ(offsets_table_apply(&k, whole), ST_OK);
    CHECK_EQ(offsets_table_get(&k, STR("g"), &orders, 1), 6);
    message_free(whole);
    offsets_table_clear(&k);
}

TEST(foreign_messages_are_refused) {
    struct offsets_table k = {0};
    struct bytes m = message_of("g", &orders, TABLE_PARTITIONS_MAX, 5);
    CHECK_EQ(offsets_table_apply(&k, m), ST_INVALID);
    message_free(m);
    m = message_of("g", &orders, 0, 5);
    uint8_t *bytes = (uint8_t *)(uintptr_t)m.ptr;
    for (int i = 0; i < 5; i++) {
        bytes[i] ^= 4;
        CHECK_EQ(offsets_table_apply(&k, m), ST_INVALID);
        bytes[i] ^= 4;
    }
    CHECK_EQ(offsets_table_apply(&k, BYTES_NULL), ST_INVALID);
    CHECK_EQ(offsets_table_apply(&k, m), ST_OK);
    message_free(m);
    offsets_table_clear(&k);
}

/* With arrays up to the highest partition, these 200 KB of messages would take 8 GB. */
TEST(a_reader_applies_every_message_and_counts_as_earlier_releases) {
    static const uint32_t partitions[] = {TABLE_PARTITIONS_MAX - 1, 17, 0, 9};
    struct offsets_table k = {0};
    for (int n = 0; n < 4000; n++) {
        char group[16];
        snprintf(group, sizeof group, "g%03d", n / 4);
        struct bytes m = message_of(group, &orders, partitions[n % 4], n);
        CHECK_EQ(offsets_table_apply(&k, m), ST_OK);
        message_free(m);
    }

    CHECK_EQ(k.bytes, 1000 * (88 + 4 + orders.name.len + (int64_t)8 * TABLE_PARTITIONS_MAX));
    for (int n = 0; n < 4; n++)
        CHECK_EQ(offsets_table_get(&k, STR("g999"), &orders, partitions[n]), 3996 + n);
    CHECK_EQ(offsets_table_get(&k, STR("g999"), &orders, 24), -1);
    offsets_table_clear(&k);
}

struct seen {
    int count;
    uint32_t partitions[8];
};

static enum status see(void *user, const struct topic_incarnation *topic, uint32_t partition,
                       int64_t offset) {
    struct seen *s = user;
    CHECK(topic->name.len > 0);
    CHECK(offset >= 0);
    s->partitions[s->count++] = partition;
    return s->count == 3 ? ST_EXISTS : ST_OK;
}

TEST(offsets_are_listed_by_topic_and_partition) {
    struct offsets_table k = {0};
    struct seen s = {0};
    struct bytes m = two_topics();
    CHECK_EQ(offsets_table_apply(&k, m), ST_OK);
    message_free(m);
    CHECK_EQ(offsets_table_each(&k, STR("g"), see, &s), ST_EXISTS);
    CHECK_EQ(s.count, 3);
    CHECK_EQ(s.partitions[0], 0);
    CHECK_EQ(s.partitions[1], 1);
    CHECK_EQ(s.partitions[2], 2);
    CHECK_EQ(offsets_table_each(&k, STR("nobody"), see, &s), ST_OK);
    offsets_table_clear(&k);
}

TEST_OOM(the_table_survives_any_failed_allocation) {
    struct offsets_table k = {0};
    struct offsets_message w;
    enum status st = offsets_message_begin(&w, STR("g"));
    for (uint32_t i = 0; !st && i < 100; i++)
        st = offsets_message_put(&w, &orders, i, i);
    offsets_message_end(&w);
    uint8_t *flat = st ? NULL : mem_take(w.out.bytes);
    if (flat) {
        wbuf_flatten(&w.out, flat);
        if (offsets_table_apply(&k, (struct bytes){flat, (int32_t)w.out.bytes}) == ST_OK)
            CHECK_EQ(offsets_table_get(&k, STR("g"), &orders, 99), 99);
    }
    mem_free(flat);
    offsets_message_release(&w);
    offsets_table_clear(&k);
}
