/* G-22 */
#include "backend/iggy/testing/bridge_rig_test.h"
#include "backend/iggy/testing/fake_log_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "testing/test.h"

static struct bridge_rig rig;
static uint64_t connections;

static void open_with_topic(void) {
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11, .loops_count = 2});
    fake_add_topic(&rig.server, "kafka", "t", 1);
}

/* Always the same batch of two records, on a new connection. */
static void attempt_begin(struct turn *turn, int loop, int64_t wait_ms) {
    append_of(&rig, turn, "t", rig_batch(&rig, (struct batch_want){.producer_id = 7, .records_count = 2}));
    turn->append.connection = ++connections;
    turn->append.deadline_ms = clock_ms() + wait_ms;
    turn_begin(&rig, loop, turn, start_append);
}

static void attempt_end(struct turn *turn, enum status st, int64_t offset) {
    turn_end(turn);
    CHECK_EQ(turn->append.parts[0].status, st);
    CHECK_EQ(turn->append.parts[0].base_offset, offset);
}

static void attempt(enum status st, int64_t offset) {
    struct turn turn;
    attempt_begin(&turn, 1, RIG_WAIT_MS);
    attempt_end(&turn, st, offset);
}

/* The server holds the first attempt. On the other loop one retry has timed out, and the next one waits. */
static void open_with_waiting_retry(struct turn *first, struct turn *retry) {
    open_with_topic();
    fake_hold(&rig.server, IGGY_CMD_send_messages);
    attempt_begin(first, 0, RIG_WAIT_MS);
    fake_expect(&rig.server, IGGY_CMD_send_messages, 1);

    attempt_begin(retry, 1, 100);
    attempt_end(retry, ST_TIMED_OUT, -1);
    attempt_begin(retry, 1, RIG_WAIT_MS);
}

TEST(a_retry_waits_for_the_write_of_another_loop) {
    struct turn first, retry;
    open_with_waiting_retry(&first, &retry);
    fake_let_go(&rig.server);

    attempt_end(&first, ST_OK, 0);
    attempt_end(&retry, ST_OK, 0);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), 1);
    rig_close(&rig);
}

TEST(a_retry_is_written_after_an_unknown_outcome) {
    struct turn first, retry;
    open_with_waiting_retry(&first, &retry);
    fake_lock(&rig.server);
    fake_decide(&rig.server, 0, FAKE_REFUSED, IGGY_ERR_TRANSIENT_NOT_COMMITTED);
    fake_unlock(&rig.server);
    fake_let_go(&rig.server);

    attempt_end(&first, ST_TIMED_OUT, -1);
    attempt_end(&retry, ST_OK, 0);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), 2);
    rig_close(&rig);
}

TEST(a_stop_ends_a_retry_that_waits) {
    struct turn first, retry;
    open_with_waiting_retry(&first, &retry);
    rig_stop(&rig);

    attempt_end(&first, ST_TIMED_OUT, -1);
    turn_end(&retry);
    CHECK(retry.append.parts[0].status != ST_OK);
    rig_close(&rig);
}

TEST(a_retry_of_a_batch_that_iggy_has_lost_is_written_again) {
    /* The partition is empty, has equal records of another producer at the offset, or continues after a gap. */
    const int64_t others[] = {-1, 0, 65537};
    for (size_t i = 0; i < COUNT_OF(others); i++) {
        open_with_topic();
        attempt(ST_OK, 0);
        fake_set_end(&rig.server, "t", 0, 0);
        if (others[i] >= 0) {
            fake_set_end(&rig.server, "t", 0, (uint64_t)others[i]);
            CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){0})), ST_OK);
        }

        const int sends = fake_seen(&rig.server, IGGY_CMD_send_messages);
        attempt(ST_OK, others[i] + 1);
        attempt(ST_OK, others[i] + 1);
        CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), sends + 1);
        rig_close(&rig);
    }
}

TEST(a_retry_fails_while_reads_are_unavailable_and_is_written_if_they_are_denied) {
    open_with_topic();
    attempt(ST_OK, 0);

    fake_refuse_part(&rig.server, "t", 0, IGGY_ERR_NOT_CONNECTED);
    attempt(ST_UNAVAILABLE, -1);
    fake_refuse_part(&rig.server, "t", 0, 0);
    attempt(ST_OK, 0);

    fake_refuse_part(&rig.server, "t", 0, IGGY_ERR_UNAUTHORIZED);
    attempt(ST_OK, 2);
    rig_close(&rig);
}

/* ---- G-68 ---- */

static void leave(struct bridge_loop *, void *has_left) {
    *(bool *)has_left = true;
}

static void begin_with_flag(struct turn *turn, int64_t producer_id, const bool *has_left) {
    append_of(&rig, turn, "t", rig_batch(&rig, (struct batch_want){.producer_id = producer_id}));
    turn->append.connection = ++connections;
    turn->append.client_has_left = has_left;
    turn_begin(&rig, 0, turn, start_append);
}

TEST(a_write_that_waits_for_a_login_is_withdrawn_when_its_client_leaves) {
    struct turn turn, other;
    bool has_left = false;
    open_with_topic();
    fake_hold(&rig.server, IGGY_CMD_poll_messages);
    begin_with_flag(&turn, 7, &has_left);
    fake_expect(&rig.server, IGGY_CMD_poll_messages, 1);
    begin_with_flag(&other, 8, NULL);

    const int logins = fake_seen(&rig.server, IGGY_CMD_login_password);
    fake_lock(&rig.server);
    rig.server.hold = IGGY_CMD_login_password;
    fake_decide(&rig.server, 0, FAKE_DONE, 0);
    fake_unlock(&rig.server);
    fake_expect(&rig.server, IGGY_CMD_login_password, logins + 1);

    rig_run(&rig, leave, &has_left);
    fake_let_go(&rig.server);
    attempt_end(&turn, ST_UNAVAILABLE, -1);
    attempt_end(&other, ST_OK, 0);
    rig_close(&rig);
}

TEST(a_refused_write_is_not_repeated_after_its_client_has_left) {
    struct turn turn;
    bool has_left = false;
    open_with_topic();
    fake_hold(&rig.server, IGGY_CMD_send_messages);
    begin_with_flag(&turn, 7, &has_left);
    fake_expect(&rig.server, IGGY_CMD_send_messages, 1);

    rig_run(&rig, leave, &has_left);
    fake_lock(&rig.server);
    rig.server.hold = 0;
    fake_decide(&rig.server, 0, FAKE_REFUSED, IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
    fake_unlock(&rig.server);

    attempt_end(&turn, ST_UNAVAILABLE, -1);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), 1);
    rig_close(&rig);
}

TEST(a_batch_of_a_client_that_has_left_is_written_without_idempotence_and_with_0_12) {
    const bool has_left = true;
    for (int has_producers = 0; has_producers < 2; has_producers++) {
        struct turn turn;
        rig_open(&rig, (struct rig_options){.version = has_producers ? IGGY_0_12_2 : IGGY_0_11});
        fake_add_topic(&rig.server, "kafka", "t", 1);

        begin_with_flag(&turn, has_producers ? 7 : 0, &has_left);
        attempt_end(&turn, ST_OK, 0);
        rig_close(&rig);
    }
}
