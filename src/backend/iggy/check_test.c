/* A moved partition and the readiness of the gateway. */
#include <unistd.h>

#include "backend/iggy/metadata/topic_metadata.h"
#include "backend/iggy/testing/bridge_rig_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "testing/test.h"

static struct bridge_rig rig;

static void start_check(struct backend *b, struct turn *turn) {
    backend_check(b, &turn->check);
}

static struct backend_check check_now(void) {
    struct turn turn = {.check = {.deadline_ms = clock_ms() + RIG_WAIT_MS}};
    turn_run(&rig, &turn, start_check);
    return turn.check;
}

static enum status commit_offset(void) {
    struct backend_commit_part part = {.topic = STR("orders"), .offset = 4, .leader_epoch = -1};
    struct turn turn = {.commit = {.group = STR("g"), .parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_commit);
    return part.status;
}

static void open_with_orders(void) {
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11});
    fake_add_topic(&rig.server, "kafka", "orders", 1);
}

TEST(a_moved_internal_topic_fails_the_check_until_iggy_serves_it_again) {
    open_with_orders();
    CHECK_EQ(commit_offset(), ST_OK);
    CHECK(check_now().summary == NULL);

    fake_refuse(&rig.server, IGGY_CMD_send_messages, IGGY_ERR_EPOCH_ROUTES_REQUIRED, 1);
    CHECK(commit_offset() != ST_OK);
    fake_refuse(&rig.server, IGGY_CMD_poll_messages, IGGY_ERR_EPOCH_ROUTES_REQUIRED, 1000);
    for (int i = 0; i < 2; i++) {
        const struct backend_check check = check_now();
        CHECK(check.summary && !strstr(check.summary, OFFSETS_TOPIC));
        CHECK(strstr(check.problem, "cannot follow it: kafka/" OFFSETS_TOPIC));
    }

    fake_refuse(&rig.server, IGGY_CMD_poll_messages, IGGY_ERR_EPOCH_ROUTES_REQUIRED, 0);
    CHECK(check_now().summary == NULL);
    rig_close(&rig);
}

TEST(a_moved_partition_of_a_client_is_named_and_does_not_fail_the_check) {
    open_with_orders();
    fake_refuse(&rig.server, IGGY_CMD_send_messages, IGGY_ERR_EPOCH_ROUTES_REQUIRED, 1000);

    /* The line is written at most once a second, and another test may just have caused it. */
    const struct bytes batch = rig_batch(&rig, (struct batch_want){0});
    const int64_t deadline_ms = clock_ms() + RIG_WAIT_MS;
    for (bool is_named = false; !is_named; usleep(20000)) {
        test_stderr_begin();
        const enum status st = append_run(&rig, "orders", batch);
        is_named =
            strstr(test_stderr_end(), "follow it\" stream=\"kafka\" topic=\"orders\" partition=0") != NULL;
        CHECK(st != ST_OK && clock_ms() < deadline_ms);
    }

    CHECK(check_now().summary == NULL);
    rig_close(&rig);
}
