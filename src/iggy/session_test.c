#include "base/mem.h"
#include "iggy/codec.h"
#include "iggy/errors.h"
#include "iggy/session_bench_test.h"
#include "testing/test.h"

/* ---- login ---- */

TEST(a_login_is_the_first_frame_and_ready_comes_after_a_look_at_the_cluster) {
    struct bench b;
    ready(&b, IGGY_0_12_2);
    CHECK_EQ(b.s.phase, IGGY_READY);
    CHECK_EQ(b.s.identity.session, 42);
    bench_release(&b);
}

TEST(a_login_of_0_12_has_a_request_id_and_one_of_0_11_has_none) {
    struct bench b;
    bench_init(&b, IGGY_0_12_2);
    connect_to(&b, 7);
    CHECK(sends(&b));
    CHECK(!iggy_u128_is_zero(&b.out.request.request_checksum));
    bench_release(&b);
    bench_init(&b, IGGY_0_11);
    connect_to(&b, 7);
    CHECK(sends(&b));
    CHECK(iggy_u128_is_zero(&b.out.request.request_checksum));
    bench_release(&b);
}

TEST(an_eviction_that_names_the_versions_of_the_server_chooses_the_newest_of_them) {
    struct bench b;
    bench_init(&b, IGGY_0_12_3);
    connect_to(&b, 7);
    CHECK(sends(&b));
    CHECK(evicts(&b, IGGY_EVICTED_INCOMPATIBLE_PROTOCOL, IGGY_0_11, IGGY_0_12_2));
    CHECK_EQ(b.event.kind, IGGY_EVENT_END);
    CHECK(!sends(&b));
    drop(&b);
    CHECK_EQ(b.s.version, IGGY_0_12_2);
    log_in(&b);
    bench_release(&b);
}

/* The edge builds of Iggy take 0.12.3 alone, the stable release 0.12.2 alone. */
TEST(the_newest_version_is_offered_first_and_then_the_one_that_the_server_names) {
    static const uint32_t only[] = {IGGY_0_12_3, IGGY_0_12_2};
    for (size_t i = 0; i < COUNT_OF(only); i++) {
        struct bench b;
        bench_init(&b, IGGY_NEWEST);
        connect_to(&b, 7);
        CHECK(sends(&b));
        CHECK_EQ(b.s.version, IGGY_0_12_3);
        if (only[i] != IGGY_0_12_3)
            CHECK(evicts(&b, IGGY_EVICTED_INCOMPATIBLE_PROTOCOL, only[i], only[i]));
        drop(&b);
        CHECK_EQ(b.s.version, only[i]);
        log_in(&b);
        bench_release(&b);
    }
}

TEST(a_server_that_takes_the_request_id_for_a_checksum_is_one_of_0_11) {
    struct bench b;
    bench_init(&b, IGGY_0_12_2);
    connect_to(&b, 7);
    CHECK(sends(&b));
    struct iggy_header h = {.frame = {.kind = IGGY_REPLY}, .reply = {.operation = 1, .status = 4}};
    CHECK(takes(&b, &h, NULL));
    CHECK_EQ(b.event.kind, IGGY_EVENT_END);
    drop(&b);
    CHECK_EQ(b.s.version, IGGY_0_11);
    log_in(&b);
    bench_release(&b);
}

TEST(a_server_without_a_version_of_ours_is_refused_for_good) {
    struct bench b;
    bench_init(&b, IGGY_0_12_2);
    connect_to(&b, 7);
    CHECK(sends(&b));
    CHECK(evicts(&b, IGGY_EVICTED_INCOMPATIBLE_PROTOCOL, IGGY_VERSION(0, 13, 0), IGGY_VERSION(0, 13, 0)));
    CHECK_EQ(b.s.end, IGGY_END_REFUSED);
    CHECK_EQ(b.s.end_code, IGGY_ERR_INCOMPATIBLE_PROTOCOL_VERSION);
    CHECK(!event_due(&b));
    bench_release(&b);
}

TEST(a_wrong_password_is_refused_for_good) {
    struct bench b;
    bench_init(&b, IGGY_0_11);
    connect_to(&b, 7);
    CHECK(sends(&b));
    CHECK(evicts(&b, IGGY_EVICTED_INVALID_CREDENTIALS, 0, 0));
    CHECK_EQ(b.s.end, IGGY_END_REFUSED);
    CHECK_EQ(b.s.end_code, IGGY_ERR_INVALID_CREDENTIALS);
    bench_release(&b);
}

TEST(a_login_without_an_answer_ends_the_connection) {
    struct bench b;
    bench_init(&b, IGGY_0_11);
    connect_to(&b, 7);
    CHECK(sends(&b));
    CHECK_EQ(iggy_session_tick(&b.s, b.now_ms), b.now_ms + 30000);
    b.now_ms += 30000;
    iggy_session_tick(&b.s, b.now_ms);
    CHECK(event_due(&b));
    CHECK_EQ(b.event.kind, IGGY_EVENT_END);
    bench_release(&b);
}

/* ---- calls ---- */

TEST(answers_are_matched_by_number_in_any_order) {
    struct bench b;
    struct iggy_call first, second;
    ready(&b, IGGY_0_11);
    call(&b, &first, IGGY_CMD_send_messages);
    call(&b, &second, IGGY_CMD_get_streams);
    CHECK(sends(&b));
    struct iggy_header send = b.out;
    CHECK(sends(&b));
    CHECK(b.out.request.request > send.request.request);
    struct iggy_get_streams_res none = {0};
    CHECK(answer_to(&b, &b.out, 0, &none));
    CHECK_EQ(b.event.kind, IGGY_EVENT_ANSWER);
    CHECK(b.event.call == &second);
    CHECK(answer_to(&b, &send, IGGY_ERR_RESOURCE_NOT_FOUND, NULL));
    CHECK(b.event.call == &first);
    CHECK_EQ(b.event.outcome.code, 20);
    CHECK(!answer_to(&b, &send, 0, NULL)); /* it has been answered */
    bench_release(&b);
}

TEST(no_more_calls_are_out_than_the_limit) {
    struct bench b;
    struct iggy_call calls[5];
    ready(&b, IGGY_0_11);
    for (size_t i = 0; i < COUNT_OF(calls); i++)
        call(&b, &calls[i], IGGY_CMD_send_messages);
    for (int i = 0; i < 4; i++)
        CHECK(sends(&b));
    CHECK(!sends(&b));
    CHECK(answer_to(&b, &b.out, IGGY_ERR_UNAUTHORIZED, NULL));
    CHECK(sends(&b));
    bench_release(&b);
}

static void call_as_bulk(struct bench *b, struct iggy_call *c) {
    call(b, c, IGGY_CMD_send_messages);
    iggy_session_cancel(&b->s, c);
    c->is_bulk = true;
    iggy_session_call(&b->s, c);
}

TEST(bulk_calls_take_turns_and_leave_room_in_flight) {
    struct bench b;
    struct iggy_call bulk[4], others[2];
    ready(&b, IGGY_0_11);
    b.s.bulk_flight_max = 2;
    for (size_t i = 0; i < COUNT_OF(bulk); i++)
        call_as_bulk(&b, &bulk[i]);
    call(&b, &others[0], IGGY_CMD_send_messages);

    CHECK(sends(&b) && bulk[0].was_sent);
    const struct iggy_header first = b.out;
    CHECK(sends(&b) && others[0].was_sent);
    CHECK(sends(&b) && bulk[1].was_sent);
    CHECK(!sends(&b));

    call(&b, &others[1], IGGY_CMD_send_messages);
    CHECK(sends(&b) && others[1].was_sent);
    CHECK(answer_to(&b, &first, IGGY_ERR_UNAUTHORIZED, NULL));
    CHECK(sends(&b) && bulk[2].was_sent);

    iggy_session_disconnected(&b.s);
    CHECK_EQ(bulk[3].state, IGGY_CALL_FAILED);
    bench_release(&b);
}

TEST(partition_calls_of_0_12_carry_the_context_of_their_route) {
    struct bench b;
    struct iggy_call c, read;
    ready(&b, IGGY_0_12_2);
    call(&b, &c, IGGY_CMD_create_topic);
    CHECK(sends(&b));
    CHECK(!iggy_u128_is_zero(&b.out.request.request_checksum));
    CHECK(answer_to(&b, &b.out, IGGY_ERR_TOPIC_NAME_ALREADY_EXISTS, NULL));
    call(&b, &c, IGGY_CMD_send_messages);
    c.context = (struct iggy_partition_context){11, 12, 130};
    CHECK(sends(&b));
    CHECK_EQ(b.out.request.partition_incarnation, 11);
    CHECK_EQ(b.out.request.owner_generation, 12);
    CHECK_EQ(b.out.request.metadata_op_min, 130);
    CHECK(iggy_u128_is_zero(&b.out.request.request_checksum));
    call(&b, &read, IGGY_CMD_get_topic);
    CHECK(sends(&b));
    CHECK_EQ(b.out.request.metadata_op_min, 77); /* the commit of the answer to create_topic */
    CHECK_EQ(b.out.request.partition_incarnation, 0);
    bench_release(&b);
}

/* ---- time ---- */

/* G-23 */
TEST(a_server_that_answers_other_calls_is_not_silent) {
    struct bench b;
    struct iggy_call c;
    ready(&b, IGGY_0_11);
    b.now_ms = iggy_session_tick(&b.s, b.now_ms);
    iggy_session_tick(&b.s, b.now_ms);
    CHECK(sends(&b));
    CHECK_EQ(b.out.request.code, IGGY_CMD_ping);

    for (int i = 0; i < 5; i++) {
        call(&b, &c, IGGY_CMD_get_streams);
        CHECK(sends(&b));
        b.now_ms += 20000;
        CHECK(answer_to(&b, &b.out, 0, NULL));
        iggy_session_tick(&b.s, b.now_ms);
        CHECK(!event_due(&b));
    }
    bench_release(&b);
}

TEST(responses_that_nobody_waits_for_do_not_keep_a_connection) {
    struct bench b;
    struct iggy_call c;
    ready(&b, IGGY_0_11);
    call(&b, &c, IGGY_CMD_get_streams);
    CHECK(sends(&b));
    const struct iggy_header late = b.out;
    iggy_session_cancel(&b.s, &c);

    b.now_ms = iggy_session_tick(&b.s, b.now_ms);
    iggy_session_tick(&b.s, b.now_ms);
    CHECK(sends(&b));
    CHECK(!answer_to(&b, &late, 0, NULL));
    iggy_session_tick(&b.s, b.now_ms + 30000);
    CHECK(event_due(&b) && b.event.kind == IGGY_EVENT_END);
    bench_release(&b);
}

TEST(silence_ends_the_connection_and_then_the_write_that_waited) {
    struct bench b;
    struct iggy_call c;
    ready(&b, IGGY_0_11);
    b.now_ms = iggy_session_tick(&b.s, b.now_ms) - 1;
    call(&b, &c, IGGY_CMD_send_messages);
    CHECK(sends(&b));

    iggy_session_tick(&b.s, ++b.now_ms); /* a request does not postpone the ping */
    CHECK(sends(&b));
    CHECK_EQ(iggy_session_tick(&b.s, b.now_ms), b.now_ms + 30000);
    b.now_ms += 30000;
    iggy_session_tick(&b.s, b.now_ms);
    CHECK(event_due(&b));
    CHECK_EQ(b.event.kind, IGGY_EVENT_END);
    CHECK(!event_due(&b));
    drop(&b);
    CHECK(event_due(&b));
    CHECK_EQ(b.event.kind, IGGY_EVENT_FAILED);
    CHECK(b.event.call->was_sent);
    bench_release(&b);
}

TEST(an_idle_session_pings_and_an_unanswered_ping_ends_the_connection) {
    struct bench b;
    ready(&b, IGGY_0_11);
    CHECK_EQ(iggy_session_tick(&b.s, b.now_ms), b.now_ms + 5000);
    CHECK(!sends(&b));
    b.now_ms += 5000;
    iggy_session_tick(&b.s, b.now_ms);
    CHECK(sends(&b));
    CHECK_EQ(b.out.request.code, IGGY_CMD_ping);
    CHECK(!answer_to(&b, &b.out, 0, NULL));
    b.now_ms += 5000;
    iggy_session_tick(&b.s, b.now_ms);
    CHECK(sends(&b));
    b.now_ms += 30000;
    iggy_session_tick(&b.s, b.now_ms);
    CHECK(event_due(&b));
    CHECK_EQ(b.event.kind, IGGY_EVENT_END);
    bench_release(&b);
}

/* ---- connections that end ---- */

TEST(a_login_that_is_not_taken_is_not_repeated) {
    struct bench b;
    bench_init(&b, IGGY_0_12_2);
    connect_to(&b, 7);
    CHECK(sends(&b));

    CHECK(answer_to(&b, &b.out, IGGY_ERR_TRANSIENT_NOT_ACCEPTED, NULL));
    CHECK_EQ(b.s.end, IGGY_END_BUSY);
    b.now_ms += 1000000;
    CHECK(!sends(&b));
    bench_release(&b);
}

TEST(a_call_with_its_old_number_has_the_same_header_after_a_bind) {
    struct bench b;
    struct iggy_call write;
    ready(&b, IGGY_0_12_2);
    call(&b, &write, IGGY_CMD_create_topic);
    CHECK(sends(&b));
    const struct iggy_header first = b.out;
    drop(&b);
    CHECK(event_due(&b) && b.event.call == &write && write.was_sent);

    connect_to(&b, 9);
    iggy_session_call(&b.s, &write);
    CHECK(sends(&b));
    CHECK_EQ(b.out.request.code, IGGY_CMD_bind_session);
    CHECK(!sends(&b));
    CHECK(answer_to(&b, &b.out, 0, NULL));

    CHECK(sends(&b));
    CHECK_MEM(&b.out, &first, sizeof first);
    bench_release(&b);
}

TEST(an_eviction_ends_the_session_and_calls_end_after_the_connection) {
    struct bench b;
    struct iggy_call write;
    ready(&b, IGGY_0_12_2);
    call(&b, &write, IGGY_CMD_send_messages);
    CHECK(sends(&b));
    CHECK(evicts(&b, IGGY_EVICTED_STALE_CLIENT, 0, 0));
    CHECK_EQ(b.event.kind, IGGY_EVENT_END);
    CHECK(!event_due(&b));
    CHECK_EQ(write.state, IGGY_CALL_SENT);
    drop(&b);
    CHECK(event_due(&b));
    CHECK_EQ(b.event.kind, IGGY_EVENT_FAILED);
    bench_release(&b);
}

TEST(a_new_session_knows_nothing_of_the_commits_of_the_one_before) {
    struct bench b;
    struct iggy_call c;
    ready(&b, IGGY_0_12_2);
    call(&b, &c, IGGY_CMD_create_topic);
    CHECK(sends(&b));
    CHECK(answer_to(&b, &b.out, IGGY_ERR_UNAUTHORIZED, NULL));
    CHECK(evicts(&b, IGGY_EVICTED_NO_SESSION, 0, 0));
    drop(&b);
    b.s.identity.session = 0;
    log_in(&b);
    call(&b, &c, IGGY_CMD_get_topic);
    CHECK(sends(&b));
    CHECK_EQ(b.out.request.metadata_op_min, 5); /* the commit of its login */
    bench_release(&b);
}

TEST(each_metadata_request_of_0_12_has_an_id_of_its_own) {
    struct bench b;
    struct iggy_call first, second;
    ready(&b, IGGY_0_12_2);
    call(&b, &first, IGGY_CMD_create_topic);
    call(&b, &second, IGGY_CMD_create_topic);
    CHECK(sends(&b));
    struct iggy_u128 id = b.out.request.request_checksum;
    CHECK(answer_to(&b, &b.out, IGGY_ERR_TOPIC_NAME_ALREADY_EXISTS, NULL));
    CHECK(sends(&b));
    CHECK(memcmp(id.b, b.out.request.request_checksum.b, sizeof id.b) != 0);
    bench_release(&b);
}

TEST(a_frame_without_a_legal_size_ends_the_connection) {
    struct bench b;
    ready(&b, IGGY_0_11);
    uint8_t zeros[IGGY_HEADER_BYTES] = {0};
    struct rbuf in = {zeros, zeros + sizeof zeros};
    CHECK(iggy_session_next(&b.s, &in, &b.event));
    CHECK_EQ(b.event.kind, IGGY_EVENT_END);
    bench_release(&b);
}

TEST(a_call_that_is_taken_back_has_no_event_and_its_answer_is_dropped) {
    struct bench b;
    struct iggy_call queued, sent, other;
    ready(&b, IGGY_0_11);
    call(&b, &sent, IGGY_CMD_send_messages);
    CHECK(sends(&b));
    struct iggy_header first = b.out;
    call(&b, &other, IGGY_CMD_get_streams);
    CHECK(sends(&b));
    call(&b, &queued, IGGY_CMD_get_streams);
    iggy_session_cancel(&b.s, &queued);
    iggy_session_cancel(&b.s, &sent);
    CHECK_EQ(queued.state, IGGY_CALL_IDLE);
    CHECK_EQ(sent.state, IGGY_CALL_IDLE);
    CHECK(sent.was_sent);
    CHECK(!sends(&b));
    CHECK_EQ(b.s.in_flight, 1);
    CHECK(!answer_to(&b, &first, 0, NULL));
    CHECK(answer_to(&b, &b.out, 0, NULL));
    CHECK(b.event.call == &other);
    bench_release(&b);
}

TEST(a_failed_call_that_is_taken_back_has_no_event) {
    struct bench b;
    struct iggy_call c;
    bench_init(&b, IGGY_0_11);
    call(&b, &c, IGGY_CMD_get_streams);
    drop(&b);
    CHECK_EQ(c.state, IGGY_CALL_FAILED);
    iggy_session_cancel(&b.s, &c);
    CHECK(!event_due(&b));
    bench_release(&b);
}

TEST(deferred_calls_that_are_taken_back_are_cancelled_at_the_server) {
    struct bench b;
    struct iggy_call fetch, poll, read;
    ready(&b, IGGY_0_12_2);
    call(&b, &fetch, IGGY_CMD_fetch_messages);
    call(&b, &poll, IGGY_CMD_poll_messages_deferred);
    call(&b, &read, IGGY_CMD_get_streams);
    CHECK(sends(&b) && sends(&b) && sends(&b));
    uint64_t next = b.numbers.last_request;
    iggy_session_cancel(&b.s, &read);
    iggy_session_cancel(&b.s, &poll);
    CHECK(sends(&b));
    CHECK_EQ(b.out.request.code, IGGY_CMD_cancel_deferred_request);
    CHECK_EQ(b.out.request.request, poll.number);
    CHECK_EQ(b.out.request.session, 42);
    CHECK(!sends(&b));
    CHECK_EQ(b.numbers.last_request, next);
    bench_release(&b);
}

static void oom_log_in(void) {
    struct bench b;
    bench_init(&b, IGGY_0_12_2);
    uint8_t random[IGGY_SESSION_RANDOM_BYTES] = {1};
    enum status st = iggy_session_connected(&b.s, random, b.now_ms);
    CHECK(st == ST_OK || st == ST_NO_MEMORY);
    bench_release(&b);
}

TEST_OOM(a_login_without_memory_says_so) {
    oom_log_in();
}
