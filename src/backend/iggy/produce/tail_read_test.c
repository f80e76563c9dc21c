/* G-28, G-40 */
#include "backend/iggy/produce/lanes.h"
#include "backend/iggy/produce/tail_search.h"
#include "backend/iggy/testing/bridge_rig_test.h"
#include "backend/iggy/testing/fake_log_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "testing/test.h"

#define PAGES_MAX (int)(TAIL_BYTES_MAX >> 18) /* each counts as at least 256 KiB */
#define RECORDS   3                           /* of a batch */

static struct bridge_rig rig;
static struct fake_server followers[FAKE_NODES_MAX - 1];
static uint64_t connections;

static void open_with_topic(void) {
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11});
    fake_add_topic(&rig.server, "kafka", "t", 1);
}

/* producer_id 0: without idempotence. */
static void attempt_begin(struct turn *turn, int64_t producer_id, int32_t sequence) {
    const struct batch_want want = {
        .producer_id = producer_id, .sequence = sequence, .records_count = RECORDS};
    append_of(&rig, turn, "t", rig_batch(&rig, want));
    turn->append.connection = connections;
    turn->append.deadline_ms = clock_ms() + (int64_t)10 * RIG_WAIT_MS;
    turn_begin(&rig, 0, turn, start_append);
}

/* offset -1: the result is unknown. */
static void attempt_end(struct turn *turn, int64_t offset) {
    turn_end(turn);
    CHECK_EQ(turn->append.parts[0].status, offset < 0 ? ST_TIMED_OUT : ST_OK);
    CHECK_EQ(turn->append.parts[0].base_offset, offset);
}

static void attempt(int32_t sequence, int64_t offset) {
    struct turn turn;
    attempt_begin(&turn, 7, sequence);
    attempt_end(&turn, offset);
}

/* Begins a write on a new connection, which the server holds. */
static void hold_write(struct turn *turn, int64_t producer_id) {
    const int sends = fake_seen(&rig.server, IGGY_CMD_send_messages);
    connections++;
    fake_hold(&rig.server, IGGY_CMD_send_messages);
    attempt_begin(turn, producer_id, 0);
    fake_expect(&rig.server, IGGY_CMD_send_messages, sends + 1);
}

static void leave_in_doubt(bool is_stored) {
    fake_lock(&rig.server);
    rig.server.hold = 0;
    fake_decide(&rig.server, 0, is_stored ? FAKE_UNCERTAIN : FAKE_REFUSED, IGGY_ERR_TRANSIENT_NOT_COMMITTED);
    fake_unlock(&rig.server);
}

/* With this size, a page has one message. */
static void claim_large_messages(void) {
    fake_lock(&rig.server);
    rig.server.message_bytes = 4 << 20;
    fake_unlock(&rig.server);
    fake_write(&rig.server, "t", 0, (struct fake_messages){0});
}

TEST(a_refused_password_fails_a_batch_that_needs_a_read_like_any_other) {
    struct turn turn;
    open_with_topic();
    attempt_begin(&turn, 0, 0);
    attempt_end(&turn, 0);

    fake_lock(&rig.server);
    rig.server.password = "changed";
    fake_unlock(&rig.server);
    fake_refuse(&rig.server, IGGY_CMD_poll_messages, 0, 1); /* the read loses its session */
    attempt_begin(&turn, 7, RECORDS);
    turn_end(&turn);

    CHECK_EQ(turn.append.parts[0].status, ST_LOGIN_REFUSED);
    rig_close(&rig);
}

TEST(a_write_without_a_result_is_acknowledged_if_iggy_has_it) {
    const uint32_t others[] = {0, 1, 700};
    for (size_t i = 0; i < 2 * COUNT_OF(others); i++) {
        struct turn turn;
        open_with_topic();
        hold_write(&turn, i % 2 == 0 ? 7 : 0);
        if (others[i / 2] > 0)
            fake_write(&rig.server, "t", 0, (struct fake_messages){.count = others[i / 2]});

        leave_in_doubt(true);
        attempt_end(&turn, others[i / 2]);
        CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), 1);
        rig_close(&rig);
    }
}

TEST(equal_records_of_another_write_are_not_taken_for_it) {
    struct turn turn;
    open_with_topic();
    hold_write(&turn, 7);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = RECORDS});
    leave_in_doubt(false);
    attempt_end(&turn, -1);

    attempt(0, RECORDS);
    attempt(0, RECORDS);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), 2);
    rig_close(&rig);
}

TEST(a_retry_repeats_a_search_that_has_failed) {
    struct turn turn;
    open_with_topic();
    hold_write(&turn, 7);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 10});
    fake_refuse_part(&rig.server, "t", 0, IGGY_ERR_NOT_CONNECTED);
    leave_in_doubt(true);
    attempt_end(&turn, -1);
    attempt_begin(&turn, 7, 0);
    turn_end(&turn);
    CHECK_EQ(turn.append.parts[0].status, ST_UNAVAILABLE);

    fake_refuse_part(&rig.server, "t", 0, 0);
    attempt(0, 10);
    attempt(RECORDS, 10 + RECORDS);
    attempt(0, 10);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), 2);
    rig_close(&rig);
}

TEST(a_write_far_behind_the_known_end_is_found_near_the_true_one) {
    struct turn turn;
    open_with_topic();
    claim_large_messages();
    hold_write(&turn, 7);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2 * PAGES_MAX});

    leave_in_doubt(true);
    attempt_end(&turn, 1 + 2 * PAGES_MAX);
    rig_close(&rig);
}

TEST(the_search_ends_at_its_limit) {
    struct turn turn;
    open_with_topic();
    claim_large_messages();
    hold_write(&turn, 7);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 2 * PAGES_MAX});

    const int polls = fake_seen(&rig.server, IGGY_CMD_poll_messages);
    leave_in_doubt(false);
    attempt_end(&turn, -1);

    /* The log of settings is read too, at most twice a second while producers write. */
    const int searched = fake_seen(&rig.server, IGGY_CMD_poll_messages) - polls - 2; /* without the end */
    CHECK(searched >= PAGES_MAX && searched <= PAGES_MAX + 2);
    rig_close(&rig);
}

/* Polls of the partition bring no messages. While Iggy loads it, they also show the end 0. */
static void hide_messages(bool is_hidden, uint64_t shown_end) {
    struct fake_topic *t = fake_topic_named(&rig.server, "t");
    t->mute[0] = is_hidden;
    t->next_offset[0] = shown_end;
}

TEST(the_search_outlasts_failed_reads_and_a_partition_that_loads) {
    static const struct {
        int32_t batches_before, empty_polls;
        bool is_loading;
    } cases[] = {{1, 3, false}, {0, 3, true}, {1, 30, true}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const int64_t offset = (int64_t)cases[i].batches_before * RECORDS;
        struct turn turn;
        open_with_topic();
        if (offset > 0)
            attempt(0, 0);
        hold_write(&turn, 8);

        const int polls = fake_seen(&rig.server, IGGY_CMD_poll_messages);
        fake_lock(&rig.server);
        rig.server.hold = 0;
        fake_decide(&rig.server, 0, FAKE_UNCERTAIN, IGGY_ERR_TRANSIENT_NOT_COMMITTED);
        hide_messages(true, cases[i].is_loading ? 0 : (uint64_t)offset + RECORDS);
        fake_unlock(&rig.server);

        fake_expect(&rig.server, IGGY_CMD_poll_messages, polls + cases[i].empty_polls);
        fake_lock(&rig.server);
        hide_messages(false, (uint64_t)offset + RECORDS);
        fake_unlock(&rig.server);

        attempt_end(&turn, offset);
        rig_close(&rig);
    }
}

TEST(a_producer_with_a_short_timeout_gets_past_a_search_without_an_answer) {
    struct turn turn;
    open_with_topic();
    hold_write(&turn, 7);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 10});
    fake_mute(&rig.server, "t", 0, true);
    leave_in_doubt(false);
    attempt_end(&turn, -1);

    /* A busy machine can use up the time of a write. */
    for (int tries = 0; tries < 20 && fake_seen(&rig.server, IGGY_CMD_send_messages) == 1; tries++) {
        append_of(&rig, &turn, "t",
                  rig_batch(&rig, (struct batch_want){.producer_id = 7, .records_count = RECORDS}));
        turn.append.connection = connections;
        turn.append.deadline_ms = clock_ms() + 1000;
        turn_run(&rig, &turn, start_append);
    }
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), 2);
    rig_close(&rig);
}

TEST(a_stop_ends_the_search) {
    struct turn turn;
    open_with_topic();
    hold_write(&turn, 7);
    const int polls = fake_seen(&rig.server, IGGY_CMD_poll_messages);

    fake_lock(&rig.server);
    rig.server.hold = IGGY_CMD_poll_messages;
    fake_decide(&rig.server, 0, FAKE_UNCERTAIN, IGGY_ERR_TRANSIENT_NOT_COMMITTED);
    fake_unlock(&rig.server);
    fake_expect(&rig.server, IGGY_CMD_poll_messages, polls + 1);

    rig_stop(&rig);
    attempt_end(&turn, -1);
    rig_close(&rig);
}

/* ---- a gateway that has not written the first attempt ---- */

static void replace_table(struct bridge_loop *l, void *) {
    seen_producers_free(l->bridge->seen_producers);
    CHECK_EQ(seen_producers_new(&l->bridge->seen_producers), ST_OK);
}

TEST(a_retry_is_found_behind_other_messages_and_unused_offsets) {
    const uint64_t gaps[] = {0, 1, 65537, UINT64_C(1) << 28};
    for (size_t i = 0; i < COUNT_OF(gaps); i++) {
        open_with_topic();
        claim_large_messages();
        for (int32_t batch = 0; batch < 6; batch++)
            attempt(batch * RECORDS, 1 + batch * RECORDS);

        const int64_t end = 1 + 6 * RECORDS + (int64_t)gaps[i];
        fake_set_end(&rig.server, "t", 0, (uint64_t)end);
        fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 10});
        CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){0})), ST_OK);
        rig_run(&rig, replace_table, NULL);

        for (int32_t batch = 1; batch < 6; batch++)
            attempt(batch * RECORDS, 1 + batch * RECORDS);
        attempt(6 * RECORDS, end + 11);
        rig_close(&rig);
    }
}

TEST(the_search_ends_at_the_start_that_retention_has_left) {
    open_with_topic();
    fake_set_end(&rig.server, "t", 0, 1 << 28);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 10});
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){0})), ST_OK);

    const int polls = fake_seen(&rig.server, IGGY_CMD_poll_messages);
    attempt(50, -1);
    attempt(50, (1 << 28) + 11);
    CHECK(fake_seen(&rig.server, IGGY_CMD_poll_messages) - polls < 15);
    rig_close(&rig);
}

TEST(a_first_batch_is_found_in_the_last_page) { /* G-41 */
    open_with_topic();
    attempt(0, 0);
    for (int i = 0; i < 10; i++)
        CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){0})), ST_OK);

    rig_run(&rig, replace_table, NULL);
    attempt(0, 0);
    rig_close(&rig);
}

TEST(a_first_batch_reads_only_the_end_and_the_newest_page) { /* G-41 */
    enum { MESSAGE_BYTES = 16 << 10, OTHERS = 200 };
    const uint64_t page = (uint64_t)tail_page_count(0, MESSAGE_BYTES);
    open_with_topic();
    fake_lock(&rig.server);
    rig.server.message_bytes = MESSAGE_BYTES;
    fake_unlock(&rig.server);

    /* The end that the gateway knows is many pages behind the true one. */
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = OTHERS});
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){0})), ST_OK);
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = OTHERS});

    /* The end costs one message, and another one if a slow poll is repeated. */
    attempt(0, 2 * OTHERS + 1);
    const uint64_t polled = fake_take_polled(&rig.server, "t");
    CHECK(polled >= page && polled <= page + 2);

    struct turn turn;
    attempt_begin(&turn, 8, 0);
    attempt_end(&turn, 2 * OTHERS + 1 + RECORDS);
    CHECK_EQ(fake_take_polled(&rig.server, "t"), 0);
    rig_close(&rig);
}

TEST(a_first_batch_is_found_in_the_rest_of_a_short_page) {
    open_with_topic();
    fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 10});
    attempt(0, 10);

    rig_run(&rig, replace_table, NULL);
    fake_shorten_pages(&rig.server, 4);
    attempt(0, 10);
    rig_close(&rig);
}

TEST(a_retry_is_found_despite_short_pages_a_false_end_or_a_corrupt_batch) {
    enum { SHORT_PAGES, FALSE_END, CORRUPT_BEFORE, CORRUPT_AFTER, CASES };
    for (int fault = 0; fault < CASES; fault++) {
        open_with_topic();
        for (int32_t batch = 0; batch < 2; batch++) {
            attempt(batch * RECORDS, (int64_t)batch * 20);
            fake_write(&rig.server, "t", 0, (struct fake_messages){.count = 20 - RECORDS});
        }
        rig_run(&rig, replace_table, NULL);

        if (fault == SHORT_PAGES)
            fake_shorten_pages(&rig.server, 4);
        else if (fault == FALSE_END)
            fake_raise_end(&rig.server, "t", 0, 5);
        else
            fake_corrupt(&rig.server, "t", 0, fault == CORRUPT_BEFORE ? 10 : 30, true);

        const int polls = fake_seen(&rig.server, IGGY_CMD_poll_messages);
        attempt(RECORDS, 20);
        CHECK(fake_seen(&rig.server, IGGY_CMD_poll_messages) - polls < 50);
        rig_close(&rig);
    }
}

TEST(a_failed_read_for_a_new_producer_hides_no_other_one) {
    struct turn turn;
    open_with_topic();
    attempt(0, 0);
    rig_run(&rig, replace_table, NULL);

    const int polls = fake_seen(&rig.server, IGGY_CMD_poll_messages);
    fake_mute(&rig.server, "t", 0, true);
    attempt_begin(&turn, 8, 0);
    fake_expect(&rig.server, IGGY_CMD_poll_messages, polls + 4);
    fake_mute(&rig.server, "t", 0, false);

    attempt_end(&turn, RECORDS);
    attempt(0, 0);
    rig_close(&rig);
}

TEST(a_write_without_a_result_is_found_below_the_end_from_before_a_purge) {
    struct turn turn;
    open_with_topic();
    fake_set_end(&rig.server, "t", 0, 1000);
    attempt(0, 1000);
    hold_write(&turn, 0);
    fake_set_end(&rig.server, "t", 0, 0);

    leave_in_doubt(true);
    attempt_end(&turn, 0);
    rig_close(&rig);
}

/* ---- three nodes ---- */

static void open_cluster(void) {
    struct fake_server *nodes[FAKE_NODES_MAX] = {&rig.server, &followers[0], &followers[1]};
    rig_prepare(&rig, (struct rig_options){.version = IGGY_0_11});
    for (int i = 1; i < FAKE_NODES_MAX; i++)
        fake_start(nodes[i], IGGY_0_11);

    for (int i = 0; i < FAKE_NODES_MAX; i++) {
        fake_add_topic(nodes[i], "kafka", "t", 1);
        fake_lock(nodes[i]);
        for (int k = 0; k < FAKE_NODES_MAX; k++)
            nodes[i]->cluster_ports[k] = nodes[k]->port;
        fake_unlock(nodes[i]);
    }

    rig_begin(&rig);
    CHECK_EQ(iggy_cluster_nodes_count(rig.settings.cluster), FAKE_NODES_MAX);
}

/* The follower stores the leader's last write. */
static void replicate(struct fake_server *follower) {
    struct iggy_batch batch;
    fake_lock(&rig.server);
    const struct fake_stored *stored = &rig.server.stored[rig.server.stored_count - 1];
    CHECK_EQ(iggy_batch_read((struct bytes){stored->bytes, stored->len}, true, &batch), ST_OK);
    fake_unlock(&rig.server);

    fake_lock(follower);
    fake_store(follower, fake_topic_named(follower, "t"), 0, &batch);
    fake_unlock(follower);
}

/* The first follower stores the leader's write after `others` messages, once the search has asked it in vain. */
static void replicate_late(int polls_before, uint32_t others) {
    fake_expect(&followers[0], IGGY_CMD_poll_messages, polls_before + 2);
    if (others > 0)
        fake_write(&followers[0], "t", 0, (struct fake_messages){.count = others});
    replicate(&followers[0]);
}

TEST(the_read_for_a_retry_ends_when_a_majority_has_shown_the_batch) {
    open_cluster();
    attempt(0, 0);
    replicate(&followers[0]);
    replicate(&followers[1]);

    attempt(0, 0);
    const uint64_t polled = fake_take_polled(&rig.server, "t") + fake_take_polled(&followers[0], "t") +
                            fake_take_polled(&followers[1], "t");
    CHECK_EQ(polled, 2 * RECORDS);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_send_messages), 1);

    rig_close(&rig);
    fake_stop(&followers[0]);
    fake_stop(&followers[1]);
}

TEST(in_a_cluster_a_majority_must_have_the_write_at_one_offset) {
    enum { ON_LEADER, AT_TWO_OFFSETS, ON_MAJORITY, CASES };
    for (int where = 0; where < CASES; where++) {
        struct turn turn;
        open_cluster();
        hold_write(&turn, 7);
        const int polls = fake_seen(&followers[0], IGGY_CMD_poll_messages);
        leave_in_doubt(true);
        if (where != ON_LEADER)
            replicate_late(polls, where == AT_TWO_OFFSETS);

        attempt_end(&turn, where == ON_MAJORITY ? 0 : -1);
        rig_close(&rig);
        fake_stop(&followers[0]);
        fake_stop(&followers[1]);
    }
}

/* The node holds polls. Waits for its nth one, answers it, and returns the serial of its connection. */
static int poll_connection(struct fake_server *node, int nth) {
    fake_expect(node, IGGY_CMD_poll_messages, nth);
    fake_lock(node);
    CHECK_EQ(node->held_count, 1);
    const int serial = node->conns[node->held[0].conn].serial;
    fake_unlock(node);

    fake_let_go(node);
    return serial;
}

/* During an election a login can take long, so a read on a new connection would delay the client. */
TEST(the_end_is_read_behind_a_write_at_its_node_and_without_a_new_login_at_the_others) {
    struct turn turn;
    open_cluster();
    fake_hold(&rig.server, IGGY_CMD_send_messages);
    fake_hold(&followers[0], IGGY_CMD_poll_messages);
    attempt_begin(&turn, 7, 0);
    const int searcher = poll_connection(&followers[0], 1);
    fake_expect(&rig.server, IGGY_CMD_send_messages, 1);

    const int leader_polls = fake_seen(&rig.server, IGGY_CMD_poll_messages);
    const int follower_polls = fake_seen(&followers[0], IGGY_CMD_poll_messages);
    fake_hold(&followers[0], IGGY_CMD_poll_messages);
    fake_lock(&rig.server);
    const int writer = rig.server.conns[rig.server.held[0].conn].serial;
    rig.server.hold = IGGY_CMD_poll_messages;
    fake_decide(&rig.server, 0, FAKE_REFUSED, IGGY_ERR_TRANSIENT_NOT_COMMITTED);
    fake_unlock(&rig.server);

    CHECK_EQ(poll_connection(&rig.server, leader_polls + 1), writer);
    CHECK_EQ(poll_connection(&followers[0], follower_polls + 1), searcher);

    attempt_end(&turn, -1);
    rig_close(&rig);
    fake_stop(&followers[0]);
    fake_stop(&followers[1]);
}
