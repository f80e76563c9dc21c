/* Readers of groups share one scan, and never get an outdated one (D12-42). */
#include "backend/iggy/testing/bridge_rig_test.h"
#include "backend/iggy/testing/fake_groups_test.h"
#include "backend/iggy/testing/fake_log_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "testing/test.h"

constexpr int TOPICS = 20; /* each has one group, with an offset in partition 0 */

static struct bridge_rig rig;

static void open_with_groups(void) {
    rig_open(&rig, (struct rig_options){.version = IGGY_0_12_2});
    for (int i = 0; i < TOPICS; i++) {
        char topic[16], group[32];
        snprintf(topic, sizeof topic, "t%d", i);
        snprintf(group, sizeof group, "kafka.cg.g%d", i);
        fake_add_topic(&rig.server, "kafka", topic, 1);
        fake_set_offset(&rig.server, topic, group, 0, (uint64_t)i);
    }
}

static int scans_count(void) {
    return (fake_seen(&rig.server, IGGY_CMD_get_group) + fake_seen(&rig.server, IGGY_CMD_get_groups)) /
           TOPICS;
}

/* As a login of an Iggy client. */
static void change_metadata(void) {
    fake_lock(&rig.server);
    rig.server.other_changes++;
    fake_unlock(&rig.server);
}

static struct backend_committed all_offsets(const char *group, int64_t asked_ms) {
    struct turn turn = {.committed = {.group = str_of(group), .all = true, .asked_ms = asked_ms}};
    turn_run(&rig, &turn, start_committed);
    CHECK_EQ(turn.committed.status, ST_OK);
    return turn.committed;
}

static void check_group(int number, int64_t asked_ms) {
    char group[16];
    snprintf(group, sizeof group, "g%d", number);
    const struct backend_committed found = all_offsets(group, asked_ms);
    CHECK_EQ(found.parts_count, 1);
    CHECK_EQ(found.parts[0].offset, number);
}

/* name nullptr: all groups. */
static struct backend_groups list(const char *name) {
    const struct str wanted = name ? str_of(name) : STR_NULL;
    struct turn turn = {.groups = {.to_delete = STR_NULL,
                                   .wanted = name ? &wanted : nullptr,
                                   .wanted_count = name != nullptr}};
    turn_run(&rig, &turn, start_groups);
    return turn.groups;
}

TEST(one_scan_serves_the_list_and_the_reads_of_all_groups) {
    open_with_groups();
    CHECK_EQ(list(nullptr).groups_count, TOPICS);
    for (int i = 0; i < TOPICS; i++)
        check_group(i, 0);
    CHECK_EQ(list("g7").groups_count, 1);
    CHECK_EQ(list("nobody").groups_count, 0);
    CHECK_EQ(list(nullptr).groups_count, TOPICS);

    CHECK_EQ(scans_count(), 1);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_get_consumer_offset), TOPICS);
    rig_close(&rig);
}

TEST(reads_of_named_groups_share_a_scan_without_a_list) {
    open_with_groups();
    for (int i = 0; i < TOPICS; i++)
        check_group(i, 0);

    CHECK_EQ(scans_count(), 3);

    change_metadata();
    for (int i = 0; i < TOPICS; i++)
        check_group(i, 0);
    CHECK_EQ(scans_count(), 4);
    rig_close(&rig);
}

TEST(a_read_of_one_group_after_each_change_lists_no_groups) { /* D11-68 */
    open_with_groups();
    for (int i = 0; i < 5; i++) {
        change_metadata();
        CHECK_EQ(list("g7").groups_count, 1);
        check_group(7, 0);
    }

    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_get_groups), 0);
    rig_close(&rig);
}

TEST(the_groups_of_one_request_share_a_scan_while_the_metadata_change) {
    open_with_groups();
    const int64_t asked_ms = clock_ms() - 1000;
    for (int i = 0; i < TOPICS; i++) {
        change_metadata();
        check_group(i, asked_ms);
    }

    CHECK_EQ(scans_count(), 2);
    rig_close(&rig);
}

TEST(each_reader_sees_a_first_commit_through_another_gateway) {
    open_with_groups();
    CHECK_EQ(list(nullptr).groups_count, TOPICS);
    fake_set_offset(&rig.server, "t1", "kafka.cg.g0", 0, 9);
    CHECK_EQ(all_offsets("g0", 0).parts_count, 2);

    CHECK_EQ(list(nullptr).groups_count, TOPICS);
    fake_set_offset(&rig.server, "t1", "kafka.cg.described", 0, 9);
    CHECK_EQ(list("described").groups_count, 1);

    fake_set_offset(&rig.server, "t1", "kafka.cg.listed", 0, 9);
    CHECK_EQ(list(nullptr).groups_count, TOPICS + 2);
    rig_close(&rig);
}

TEST(a_shared_scan_hides_no_new_partition_and_no_deleted_topic) {
    open_with_groups();
    CHECK_EQ(list(nullptr).groups_count, TOPICS);
    fake_grow(&rig.server, "t0", 2);
    fake_set_offset(&rig.server, "t0", "kafka.cg.g0", 1, 9);
    CHECK_EQ(all_offsets("g0", 0).parts_count, 2);

    CHECK_EQ(list(nullptr).groups_count, TOPICS);
    fake_remove_topic(&rig.server, "t0");
    CHECK_EQ(list(nullptr).groups_count, TOPICS - 1);
    rig_close(&rig);
}

TEST(a_reader_that_comes_during_a_scan_gets_a_later_one) {
    struct turn first = {.groups = {.to_delete = STR_NULL}}, second = first;
    open_with_groups();
    fake_hold(&rig.server, IGGY_CMD_get_groups);
    turn_begin(&rig, 0, &first, start_groups);
    fake_expect(&rig.server, IGGY_CMD_get_groups, TOPICS);

    fake_add_topic(&rig.server, "kafka", "new", 1);
    fake_set_offset(&rig.server, "new", "kafka.cg.new", 0, 9);
    turn_begin(&rig, 0, &second, start_groups);
    fake_let_go(&rig.server);
    turn_end(&first);
    turn_end(&second);

    CHECK_EQ(first.groups.groups_count, TOPICS);
    CHECK_EQ(second.groups.groups_count, TOPICS + 1);
    rig_close(&rig);
}

/* Adds a group that the number of changes does not show, as after a restore. */
static void add_group_unnumbered(const char *topic, const char *group) {
    fake_set_offset(&rig.server, topic, group, 0, 9);
    fake_lock(&rig.server);
    rig.server.other_changes--;
    fake_unlock(&rig.server);
}

TEST(a_scan_does_not_outlast_a_lost_connection) {
    open_with_groups();
    CHECK_EQ(list(nullptr).groups_count, TOPICS);
    add_group_unnumbered("t1", "kafka.cg.restored");
    fake_refuse(&rig.server, IGGY_CMD_get_topic, 0, 1);

    CHECK_EQ(list(nullptr).groups_count, TOPICS + 1);
    rig_close(&rig);
}

TEST(a_deletion_asks_each_topic_itself) {
    struct turn deletion = {.groups = {.to_delete = STR("g0")}};
    open_with_groups();
    CHECK_EQ(list(nullptr).groups_count, TOPICS);
    add_group_unnumbered("t1", "kafka.cg.g0");

    turn_run(&rig, &deletion, start_groups);
    CHECK_EQ(deletion.groups.status, ST_OK);
    CHECK(!fake_has_group(&rig.server, "t1", "kafka.cg.g0"));
    rig_close(&rig);
}

TEST(a_scan_that_cannot_be_confirmed_or_completed_serves_no_reader) {
    open_with_groups();
    CHECK_EQ(list(nullptr).groups_count, TOPICS);
    fake_refuse(&rig.server, IGGY_CMD_get_topic, IGGY_ERR_UNAUTHORIZED, 1);
    CHECK_EQ(list(nullptr).status, ST_DENIED);

    change_metadata();
    fake_refuse(&rig.server, IGGY_CMD_get_groups, IGGY_ERR_UNAUTHORIZED, 1);
    CHECK_EQ(list(nullptr).status, ST_DENIED);
    CHECK_EQ(list(nullptr).groups_count, TOPICS);
    rig_close(&rig);
}
