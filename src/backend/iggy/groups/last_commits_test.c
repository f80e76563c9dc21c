/* Commits that repeat the last one (D12-40). */
#include "backend/iggy/testing/bridge_rig_test.h"
#include "backend/iggy/testing/fake_groups_test.h"
#include "iggy/errors.h"
#include "testing/test.h"

static struct bridge_rig rig;

struct one_commit {
    struct backend_commit_part part;
    struct turn turn;
};

static void commit_begin(struct one_commit *c, int loop, int64_t offset) {
    c->part = (struct backend_commit_part){.topic = STR("orders"), .offset = offset};
    c->turn = (struct turn){.commit = {.group = STR("g"), .parts = &c->part, .parts_count = 1}};
    turn_begin(&rig, loop, &c->turn, start_commit);
}

static enum status commit_end(struct one_commit *c) {
    turn_end(&c->turn);
    return c->part.status;
}

static enum status commit(int loop, int64_t offset) {
    struct one_commit c;
    commit_begin(&c, loop, offset);
    return commit_end(&c);
}

static int stores_count(void) {
    return fake_seen(&rig.server, IGGY_CMD_store_consumer_offset);
}

static int reads_count(void) {
    return fake_seen(&rig.server, IGGY_CMD_get_consumer_offset);
}

static int64_t stored(void) {
    uint64_t offset = 0;
    return fake_offset(&rig.server, "orders", "kafka.cg.g", 0, &offset) ? (int64_t)offset : -1;
}

/* The group has committed 5, with one store. */
static void open_committed(void) {
    rig_open(&rig, (struct rig_options){.version = IGGY_0_12_2, .loops_count = 2});
    fake_add_topic(&rig.server, "kafka", "orders", 1);
    fake_add_group(&rig.server, "orders", "kafka.cg.g");
    CHECK_EQ(commit(0, 5), ST_OK);
    CHECK_EQ(stores_count(), 1);
}

TEST(a_repeated_commit_is_not_stored_by_any_loop) {
    open_committed();
    for (int i = 0; i < 4; i++)
        CHECK_EQ(commit(i % 2, 5), ST_OK);

    CHECK_EQ(stores_count(), 1);
    rig_close(&rig);
}

TEST(commits_that_change_their_offset_read_nothing) {
    open_committed();
    for (int i = 0; i < 4; i++)
        CHECK_EQ(commit(i % 2, 6 - i % 2), ST_OK);

    CHECK_EQ(stores_count(), 5);
    CHECK_EQ(reads_count(), 0);
    rig_close(&rig);
}

TEST(a_repeated_commit_replaces_that_of_another_gateway) {
    open_committed();
    fake_set_offset(&rig.server, "orders", "kafka.cg.g", 0, 7);

    CHECK_EQ(commit(0, 5), ST_OK);
    CHECK_EQ(stored(), 5);
    rig_close(&rig);
}

TEST(a_repeated_commit_is_stored_in_a_recreated_topic) {
    open_committed();
    fake_remove_topic(&rig.server, "orders");
    fake_add_topic(&rig.server, "kafka", "orders", 1);

    CHECK_EQ(commit(0, 5), ST_OK);
    CHECK_EQ(stored(), 5);
    rig_close(&rig);
}

TEST(a_repeated_commit_is_stored_if_its_read_fails) {
    open_committed();
    fake_refuse(&rig.server, IGGY_CMD_get_consumer_offset, IGGY_ERR_UNAUTHORIZED, 1);

    CHECK_EQ(commit(0, 5), ST_OK);
    CHECK_EQ(reads_count(), 1);
    CHECK_EQ(stores_count(), 2);
    rig_close(&rig);
}

/* A read would still show 5. */
TEST(a_commit_is_stored_while_another_is_under_way) {
    for (int loop = 0; loop < 2; loop++) {
        struct one_commit first, second;
        open_committed();
        fake_hold(&rig.server, IGGY_CMD_store_consumer_offset);
        commit_begin(&first, 0, 7);
        fake_expect(&rig.server, IGGY_CMD_store_consumer_offset, 2);
        commit_begin(&second, loop, 5);

        fake_let_go(&rig.server);
        CHECK_EQ(commit_end(&first), ST_OK);
        CHECK_EQ(commit_end(&second), ST_OK);
        CHECK_EQ(stored(), 5);
        rig_close(&rig);
    }
}

/* The gateway cannot rule out that a change with an error takes effect later. */
TEST(a_commit_is_stored_after_a_change_that_has_failed) {
    const struct {
        uint32_t command;
        int64_t offset;
    } changes[] = {{IGGY_CMD_store_consumer_offset, 7}, {IGGY_CMD_delete_consumer_offset, -1}};

    for (size_t i = 0; i < COUNT_OF(changes); i++) {
        open_committed();
        fake_refuse(&rig.server, changes[i].command, IGGY_ERR_REQUEST_TOO_OLD, 1);
        CHECK(commit(0, changes[i].offset) != ST_OK);

        const int before = stores_count();
        CHECK_EQ(commit(1, 5), ST_OK);
        CHECK_EQ(stores_count(), before + 1);
        rig_close(&rig);
    }
}

TEST(a_commit_is_stored_after_a_deletion_of_its_group_has_begun) {
    struct turn deletion = {.groups = {.to_delete = STR("g")}};
    open_committed();
    fake_hold(&rig.server, IGGY_CMD_delete_group);
    turn_begin(&rig, 0, &deletion, start_groups);
    fake_expect(&rig.server, IGGY_CMD_delete_group, 1);

    CHECK_EQ(commit(1, 5), ST_OK);
    CHECK_EQ(stores_count(), 2);
    fake_let_go(&rig.server);
    turn_end(&deletion);
    rig_close(&rig);
}
