/* D12-43 */
#include <stdlib.h>

#include "backend/iggy/groups/offsets_kind.h"
#include "backend/iggy/groups/offsets_topic.h"
#include "backend/iggy/testing/bridge_rig_test.h"
#include "backend/iggy/testing/fake_groups_test.h"
#include "backend/iggy/testing/fake_log_test.h"
#include "iggy/errors.h"
#include "testing/test.h"

constexpr int32_t EPOCH = 4;
constexpr int FOR_EVER = 1'000'000;

static struct bridge_rig rig;

static void open_with(uint32_t version) {
    rig_open(&rig, (struct rig_options){.version = version, .loops_count = 2});
    fake_add_topic(&rig.server, "kafka", "orders", 40);
}

static struct backend_commit_part part_of(int32_t partition, int64_t offset, const char *text) {
    return (struct backend_commit_part){.topic = STR("orders"),
                                        .partition = partition,
                                        .offset = offset,
                                        .leader_epoch = EPOCH,
                                        .metadata = str_of(text)};
}

static enum status commit_on(int loop, const char *group, int64_t offset, const char *text) {
    struct backend_commit_part part = part_of(0, offset, text);
    struct turn turn = {.commit = {.group = str_of(group), .parts = &part, .parts_count = 1}};
    turn_begin(&rig, loop, &turn, start_commit);
    turn_end(&turn);
    return part.status;
}

static void commit(const char *group, int64_t offset, const char *text) {
    CHECK_EQ(commit_on(0, group, offset, text), ST_OK);
}

static void check_part(const struct backend_committed_part *part, int64_t offset, const char *text) {
    CHECK_EQ(part->status, ST_OK);
    CHECK_EQ(part->offset, offset);
    CHECK(str_equal(part->metadata, str_of(text)));
    CHECK_EQ(part->leader_epoch, *text ? EPOCH : -1);
}

/* Partition 0, by its name and among all offsets. */
static void check_committed(const char *group, int64_t offset, const char *text) {
    struct backend_committed_part part = {.topic = STR("orders")};
    struct turn turn = {.committed = {.group = str_of(group), .parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_committed);
    check_part(&part, offset, text);

    turn = (struct turn){.committed = {.group = str_of(group), .all = true}};
    turn_run(&rig, &turn, start_committed);
    CHECK_EQ(turn.committed.status, ST_OK);
    CHECK_EQ(turn.committed.parts_count > 0, offset >= 0);
    if (offset >= 0)
        check_part(turn.committed.parts, offset, text);
}

static int64_t metadata_bytes(void) {
    const int64_t bytes = offsets_topic_lock(rig.bridge)->metadata.bytes;
    offsets_topic_unlock(rig.bridge);
    return bytes;
}

static enum status group_delete(const char *group) {
    struct turn turn = {.groups = {.to_delete = str_of(group)}};
    turn_run(&rig, &turn, start_groups);
    return turn.groups.status;
}

static void check_last_commit_counts(const char *group) {
    open_with(IGGY_0_12_2);
    commit(group, 5, "first");
    check_committed(group, 5, "first");
    commit(group, 5, "second");
    rig_restart(&rig, IGGY_0_12_2);
    check_committed(group, 5, "second");

    /* No fetch lies between these commits, and they use two loops. */
    commit(group, 6, "third");
    CHECK_EQ(commit_on(1, group, 6, ""), ST_OK);
    check_committed(group, 6, "");

    commit(group, 7, "fourth");
    rig_restart(&rig, IGGY_0_12_2);
    commit(group, 7, "");
    check_committed(group, 7, "");
    CHECK_EQ(metadata_bytes(), 0);
    rig_close(&rig);
}

TEST(an_offset_has_the_metadata_of_its_last_commit) {
    check_last_commit_counts("g");
}

TEST(a_group_with_a_long_id_has_metadata_too) {
    char group[300] = {};
    memset(group, 'g', sizeof group - 1);
    check_last_commit_counts(group);
}

TEST(protocol_0_11_keeps_no_metadata) {
    open_with(IGGY_0_11);
    commit("g", 5, "lost");
    check_committed("g", 5, "");
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), 1);
    rig_close(&rig);
}

TEST(an_offset_that_another_program_has_moved_has_no_metadata) {
    open_with(IGGY_0_12_2);
    commit("g", 5, "of 5");
    fake_set_offset(&rig.server, "orders", "kafka.cg.g", 0, 6);
    check_committed("g", 6, "");
    rig_close(&rig);
}

TEST(metadata_are_deleted_with_their_offset_group_or_topic) {
    open_with(IGGY_0_12_2);
    commit("g", 5, "text");
    commit("g", -1, "ignored");
    fake_set_offset(&rig.server, "orders", "kafka.cg.g", 0, 5);
    check_committed("g", 5, "");

    commit("g", 5, "text");
    CHECK_EQ(group_delete("g"), ST_OK);
    fake_set_offset(&rig.server, "orders", "kafka.cg.g", 0, 5);
    check_committed("g", 5, "");

    commit("g", 5, "text");
    struct backend_delete_part gone = {.topic = STR("orders")};
    struct turn turn = {.delete_ = {.parts = &gone, .parts_count = 1}};
    turn_run(&rig, &turn, start_delete);
    check_committed("g", -1, "");
    CHECK_EQ(metadata_bytes(), 0);
    rig_close(&rig);
}

TEST(a_topic_that_an_iggy_client_recreated_has_no_metadata) {
    open_with(IGGY_0_12_2);
    commit("g", 5, "text");
    fake_remove_topic(&rig.server, "orders");
    fake_add_topic(&rig.server, "kafka", "orders", 1);
    fake_set_offset(&rig.server, "orders", "kafka.cg.g", 0, 5);
    rig_restart(&rig, IGGY_0_12_2);
    check_committed("g", 5, "");
    rig_close(&rig);
}

TEST(a_commit_without_metadata_does_not_use_the_topic_of_offsets) {
    open_with(IGGY_0_12_2);
    commit("plain", 1, "");
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_create_topic), 0);

    commit("g", 5, "text");
    const int polls_count = fake_polls_count(&rig.server);
    const int sends_count = fake_seen(&rig.server, IGGY_CMD_send_messages);
    commit("plain", 2, "");
    CHECK_EQ(fake_polls_count(&rig.server), polls_count);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), sends_count);
    rig_close(&rig);
}

TEST(repeated_metadata_are_not_written_again) { /* D12-40 */
    open_with(IGGY_0_12_2);
    commit("g", 5, "text");
    const int sends_count = fake_seen(&rig.server, IGGY_CMD_send_messages);
    commit("g", 5, "text");
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), sends_count);
    rig_close(&rig);
}

TEST(metadata_that_cannot_be_stored_or_read_are_an_error) {
    open_with(IGGY_0_12_2);
    commit("g", 5, "text");
    fake_refuse(&rig.server, IGGY_CMD_send_messages, IGGY_ERR_UNAUTHORIZED, FOR_EVER);
    CHECK_EQ(commit_on(0, "g", 5, "other"), ST_DENIED);
    CHECK_EQ(commit_on(0, "g", 5, ""), ST_DENIED);
    commit("plain", 1, "");
    fake_refuse(&rig.server, IGGY_CMD_send_messages, 0, 0);
    check_committed("g", 5, "text");

    fake_refuse(&rig.server, IGGY_CMD_poll_messages, IGGY_ERR_UNAUTHORIZED, FOR_EVER);
    struct backend_committed_part part = {.topic = STR("orders")};
    struct turn turn = {.committed = {.group = STR("g"), .parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_committed);
    CHECK_EQ(part.status, ST_DENIED);
    rig_close(&rig);
}

TEST(overlapping_commits_store_their_metadata_in_order) { /* D12-21 */
    static const char *const texts[] = {"a", "", "b", "c", "", "d"};
    for (size_t count = 2; count <= COUNT_OF(texts); count++) {
        struct backend_commit_part parts[COUNT_OF(texts)];
        struct turn turns[COUNT_OF(texts)];
        open_with(IGGY_0_12_2);
        for (size_t i = 0; i < count; i++) {
            parts[i] = part_of(0, 5, texts[i]);
            turns[i] = (struct turn){.commit = {.group = STR("g"), .parts = &parts[i], .parts_count = 1}};
            turn_begin(&rig, 0, &turns[i], start_commit);
        }

        for (size_t i = 0; i < count; i++) {
            turn_end(&turns[i]);
            CHECK_EQ(parts[i].status, ST_OK);
        }
        check_committed("g", 5, texts[count - 1]);
        rig_close(&rig);
    }
}

TEST(much_metadata_take_several_messages) {
    static char text[4097];
    struct backend_commit_part parts[40];
    memset(text, 'm', sizeof text - 1);
    open_with(IGGY_0_12_2);
    for (int32_t p = 0; p < (int32_t)COUNT_OF(parts); p++)
        parts[p] = part_of(p, p, text);

    struct turn turn = {.commit = {.group = STR("g"), .parts = parts, .parts_count = COUNT_OF(parts)}};
    turn_run(&rig, &turn, start_commit);
    CHECK(fake_seen(&rig.server, IGGY_CMD_send_messages) > 1);

    turn = (struct turn){.committed = {.group = STR("g"), .all = true}};
    turn_run(&rig, &turn, start_committed);
    CHECK_EQ(turn.committed.parts_count, COUNT_OF(parts));
    for (int32_t p = 0; p < turn.committed.parts_count; p++)
        check_part(&turn.committed.parts[p], p, text);
    rig_close(&rig);
}

TEST(a_full_table_refuses_only_more_metadata) {
    CHECK_EQ(setenv("KGW_TEST_LIMITS", "offsets_table=100", 1), 0);
    open_with(IGGY_0_12_2);
    CHECK_EQ(unsetenv("KGW_TEST_LIMITS"), 0);
    commit("g", 5, "text");
    CHECK_EQ(commit_on(0, "h", 5, "text"), ST_POLICY);
    CHECK_EQ(commit_on(0, "g", 6, "longer text"), ST_POLICY);
    commit("g", 7, "same");
    commit("plain", 1, "");

    /* The list keeps a group after the deletion of its topic, so that an operator can delete the group. */
    fake_remove_topic(&rig.server, "orders");
    fake_add_topic(&rig.server, "kafka", "orders", 1);
    struct turn turn = {.groups = {.to_delete = STR_NULL}};
    turn_run(&rig, &turn, start_groups);
    CHECK_EQ(turn.groups.groups_count, 1);
    CHECK_EQ(group_delete("g"), ST_OK);
    commit("h", 5, "text");
    rig_close(&rig);
}

/* ---- messages and copies ---- */

static const uint8_t golden[] = {'k', 'g', 'o', 2,  3,                                  /* version, kind */
                                 1,   0,   'g',                                         /* group */
                                 9,   0,   0,   0,  0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, /* topic */
                                 1,   2,   0,   0,                                      /* partition */
                                 5,   0,   0,   0,  0, 0, 0, 0,                         /* offset */
                                 7,   0,   0,   0,                                      /* leader epoch */
                                 2,   0,   'h', 'i'};

TEST(a_message_of_metadata_has_these_bytes) {
    struct offsets_message w;
    uint8_t flat[sizeof golden];
    CHECK_EQ(offsets_message_begin_metadata(&w, STR("g")), ST_OK);
    CHECK_EQ(offsets_message_put_metadata(&w, &(struct offset_metadata){{{9}}, 513, 7, 5, STR("hi")}), ST_OK);
    CHECK_EQ(w.out.bytes, sizeof golden);
    wbuf_flatten(&w.out, flat);
    CHECK_MEM(flat, golden, sizeof golden);
    offsets_message_release(&w);
}

TEST(no_cut_of_a_message_of_metadata_changes_the_table) {
    struct offsets_table table = {};
    for (int32_t len = 0; len < (int32_t)sizeof golden; len++) {
        CHECK_EQ(offsets_table_apply(&table, (struct bytes){golden, len}), len == 8 ? ST_OK : ST_INVALID);
        CHECK(!offsets_table_differs(&table, (struct bytes){golden, len}));
        CHECK_EQ(offsets_table_bytes(&table), 0);
    }

    const struct bytes whole = {golden, sizeof golden};
    CHECK(offsets_table_differs(&table, whole));
    CHECK_EQ(offsets_table_kind.apply(&table, whole), ST_OK);
    CHECK(!offsets_table_differs(&table, whole));
    offsets_table_clear(&table);
}

TEST(copies_make_the_metadata_of_a_shadow_equal) {
    constexpr int64_t append_bytes = 1000;
    struct offsets_table table = {}, shadow = {};
    for (int32_t p = 0; p < 100; p++) {
        const struct offset_metadata now = {{{9}}, p, 1, 5, STR("now")};
        const struct offset_metadata old = {{{9}}, p + 50, 1, 5, STR("old")};
        CHECK_EQ(offset_metadata_set(&table.metadata, STR("g"), &now), ST_OK);
        CHECK_EQ(offset_metadata_set(&shadow.metadata, p % 2 ? STR("g") : STR("h"), &old), ST_OK);
    }

    for (int32_t count = 1; count > 0;) {
        struct log_copies copies;
        log_copies_init(&copies, append_bytes);
        CHECK_EQ(offsets_table_kind.copy(&table, &shadow, &copies), ST_OK);
        CHECK(copies.bytes <= append_bytes);
        for (count = 0; count < copies.count; count++) {
            CHECK(!offsets_table_kind.check_copy(&table, copies.items[count]));
            CHECK_EQ(offsets_table_apply(&shadow, copies.items[count]), ST_OK);
        }
        log_copies_release(&copies);
    }

    CHECK_EQ(offsets_table_bytes(&shadow), offsets_table_bytes(&table));
    for (int32_t p = 0; p < 100; p++)
        CHECK(!offset_metadata_differs(&shadow.metadata, STR("g"),
                                       &(struct offset_metadata){{{9}}, p, 1, 5, STR("now")}));
    offsets_table_clear(&table);
    offsets_table_clear(&shadow);
}
