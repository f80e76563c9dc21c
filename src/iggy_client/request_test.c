/* Requests on real sockets, in front of one or two nodes that the test plays frame by frame. */
#include "iggy/errors.h"
#include "iggy_client/client_impl.h"
#include "iggy_client/peer_test.h"
#include "testing/test.h"

enum { REPLICA_A = 7, REPLICA_B = 3, INCARNATION = 55 };

static struct peer a, b;
static struct rig rig;

static void answer_nodes(struct peer *asked, const struct peer *leader) {
    struct iggy_node nodes[] = {
        {REPLICA_A, STR("a"), STR("127.0.0.1"), .tcp_port = (uint16_t)a.port, .role = leader != &a},
        {REPLICA_B, STR("b"), STR("127.0.0.1"), .tcp_port = (uint16_t)b.port, .role = leader != &b}};
    const struct iggy_get_cluster_metadata_res res = {.name = STR("c"), .nodes = nodes, .nodes_count = 2};
    peer_expect(asked, IGGY_CMD_get_cluster_metadata);
    peer_answer(asked, 0, &res);
}

static void answer_route(struct peer *asked, uint8_t replica, uint32_t view) {
    const struct iggy_get_partition_route_res res = {INCARNATION, .view = view, .primary_replica = replica};
    peer_expect(asked, IGGY_CMD_get_partition_route);
    peer_answer(asked, 0, &res);
}

static void answer(struct peer *p, uint32_t command, uint32_t code) {
    peer_expect(p, command);
    peer_answer(p, code, NULL);
}

static void accept_bind(struct peer *p, uint32_t code) {
    peer_accept(p);
    answer(p, IGGY_CMD_bind_session, code);
}

static void expect_done(struct rig_call *call) {
    CHECK_EQ(rig_wait(call), ST_OK);
    CHECK_EQ(call->r.code, 0);
    rig_release(call);
}

/* A client that is logged in at a, which is alone or the leader. */
static void start(bool is_cluster) {
    const struct iggy_login_res res = {.session = 1, .server_version = STR("1")};
    struct rig_call login;
    peer_open(&a);
    peer_open(&b);
    a.version = b.version = IGGY_NEWEST;
    rig_start(&rig, a.port, (struct rig_options){0});

    rig_call(&rig, &login, IGGY_LOG_IN, NULL, LONG_MS);
    peer_accept(&a);
    peer_expect(&a, IGGY_CMD_login_password);
    if (is_cluster) {
        peer_answer(&a, 0, &res);
        answer_nodes(&a, &a);
    } else {
        peer_finish_login(&a);
    }
    expect_done(&login);
}

static void stop_all(void) {
    peer_close(&a);
    peer_close(&b);
    rig_stop(&rig);
}

static struct iggy_send_messages_req send_to(uint32_t topic, uint32_t partition) {
    return (struct iggy_send_messages_req){
        .target = {.stream = iggy_by_id(0),
                   .topic = iggy_by_id(topic),
                   .partitioning = {.kind = IGGY_PARTITION_ID, .partition_id = partition}}};
}

TEST(a_request_without_a_context_gets_that_of_the_route) {
    const struct iggy_send_messages_req body = send_to(2, 0);
    struct rig_call call;
    start(false);

    rig_call(&rig, &call, IGGY_CMD_send_messages, &body, LONG_MS);
    answer_route(&a, 0, 0);
    answer(&a, IGGY_CMD_send_messages, 0);
    CHECK_EQ(a.h.partition_incarnation, INCARNATION);
    expect_done(&call);
    stop_all();
}

TEST(a_request_that_cannot_get_a_context_is_not_sent) {
    struct iggy_fetch_partition partition = {0};
    const struct iggy_fetch_messages_req fetch = {.partitions = &partition, .partitions_count = 1};
    struct iggy_send_messages_req balanced = send_to(1, 0);
    struct rig_call call;
    balanced.target.partitioning.kind = IGGY_BALANCED;
    start(false);

    rig_call(&rig, &call, IGGY_CMD_fetch_messages, &fetch, LONG_MS);
    CHECK_EQ(rig_wait(&call), ST_INVALID);
    rig_call(&rig, &call, IGGY_CMD_send_messages, &balanced, LONG_MS);
    CHECK_EQ(rig_wait(&call), ST_INVALID);
    stop_all();
}

/* G-11 */
TEST(writes_to_one_partition_or_to_the_metadata_go_one_at_a_time_and_others_overlap) {
    static const uint32_t commands[] = {IGGY_CMD_send_messages, IGGY_CMD_create_topic};
    const struct iggy_send_messages_req elsewhere = send_to(1, 1);
    struct rig_call first, second, other;
    start(false);

    for (size_t i = 0; i < COUNT_OF(commands); i++) {
        rig_call(&rig, &first, commands[i], NULL, LONG_MS);
        rig_call(&rig, &second, commands[i], NULL, LONG_MS);
        rig_call(&rig, &other, IGGY_CMD_send_messages, &elsewhere, LONG_MS);
        peer_expect(&a, commands[i]);
        const struct iggy_request_header held = a.h;
        answer(&a, IGGY_CMD_send_messages, 0);
        expect_done(&other);

        const bool is_passed = commands[i] == IGGY_CMD_create_topic; /* G-18 */
        peer_answer_to(&a, &held, IGGY_ERR_TRANSIENT_NOT_ACCEPTED, NULL);
        answer(&a, commands[i], 0);
        expect_done(is_passed ? &second : &first);
        answer(&a, commands[i], 0);
        expect_done(is_passed ? &first : &second);
    }
    stop_all();
}

/* G-13 */
TEST(a_write_in_doubt_follows_the_primary_with_its_session_and_number) {
    struct rig_call call;
    start(true);

    rig_call(&rig, &call, IGGY_CMD_send_messages, NULL, LONG_MS);
    answer_route(&a, REPLICA_B, 1);
    accept_bind(&b, 0);
    peer_expect(&b, IGGY_CMD_send_messages);
    peer_close(&b);

    answer_route(&a, REPLICA_A, 2);
    answer(&a, IGGY_CMD_send_messages, 0);
    CHECK_EQ(a.h.request, b.h.request);
    CHECK_MEM(&a.h.client, &b.h.client, sizeof a.h.client);
    expect_done(&call);
    stop_all();
}

/* G-13 */
TEST(doubt_outlasts_later_refusals) {
    struct rig_call call;
    start(false);

    rig_call(&rig, &call, IGGY_CMD_send_messages, NULL, LONG_MS);
    answer(&a, IGGY_CMD_send_messages, IGGY_ERR_TRANSIENT_NOT_COMMITTED);
    uint64_t number = a.h.request;
    answer(&a, IGGY_CMD_send_messages, IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
    answer(&a, IGGY_CMD_send_messages, IGGY_ERR_UNAUTHORIZED);
    CHECK_EQ(a.h.request, number);

    CHECK_EQ(rig_wait(&call), ST_TIMED_OUT);
    CHECK(call.r.may_have_landed);
    stop_all();
}

TEST(a_busy_lifecycle_is_tried_again_under_a_new_number) {
    struct rig_call call;
    start(false);

    rig_call(&rig, &call, IGGY_CMD_create_topic, NULL, LONG_MS);
    answer(&a, IGGY_CMD_create_topic, IGGY_ERR_LIFECYCLE_BUSY);
    uint64_t number = a.h.request;
    answer(&a, IGGY_CMD_create_topic, 0);
    CHECK(a.h.request > number);
    expect_done(&call);
    stop_all();
}

TEST(a_bind_that_is_not_taken_yet_keeps_the_session) {
    struct rig_call call;
    start(false);

    rig_call(&rig, &call, IGGY_CMD_send_messages, NULL, LONG_MS);
    peer_expect(&a, IGGY_CMD_send_messages);
    uint64_t number = a.h.request;
    peer_hang_up(&a);
    accept_bind(&a, IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
    peer_expect_end(&a);

    accept_bind(&a, 0);
    answer(&a, IGGY_CMD_send_messages, 0);
    CHECK_EQ(a.h.request, number);
    expect_done(&call);
    stop_all();
}

/* G-71 */
TEST(a_session_whose_binding_stays_refused_is_given_up) {
    struct rig_call call;
    start(false);

    rig_call(&rig, &call, IGGY_CMD_get_streams, NULL, LONG_MS);
    peer_expect(&a, IGGY_CMD_get_streams);
    peer_hang_up(&a);
    for (peer_accept(&a), peer_take(&a); a.h.operation != IGGY_OP_REGISTER; peer_accept(&a), peer_take(&a)) {
        CHECK_EQ(a.h.code, IGGY_CMD_bind_session);
        peer_answer(&a, IGGY_ERR_TRANSIENT_NOT_ACCEPTED, NULL);
        peer_expect_end(&a);
    }

    peer_finish_login(&a);
    answer(&a, IGGY_CMD_get_streams, 0);
    expect_done(&call);
    stop_all();
}

/* G-71 */
TEST(a_single_server_gets_no_operation_of_a_context) {
    const struct iggy_send_messages_req body = send_to(2, 0);
    const struct iggy_get_partition_route_res res = {INCARNATION, .metadata_op = 90};
    struct rig_call call;
    start(false);

    rig_call(&rig, &call, IGGY_CMD_send_messages, &body, LONG_MS);
    peer_expect(&a, IGGY_CMD_get_partition_route);
    peer_answer(&a, 0, &res);
    answer(&a, IGGY_CMD_send_messages, 0);
    CHECK_EQ(a.h.metadata_op_min, 0);
    expect_done(&call);
    stop_all();
}

/* The next request is a login, which follows this many operations on metadata. */
static void answer_login(struct peer *p, uint64_t commit) {
    p->commit = commit;
    peer_log_in(p, IGGY_NEWEST);
}

/* G-71 */
TEST(a_context_from_before_a_restore_is_not_sent) {
    struct rig_call call;
    start(false);

    for (int commit = 90; commit >= 40; commit -= 50) {
        rig_call(&rig, &call, IGGY_CMD_poll_messages, NULL, LONG_MS);
        peer_expect(&a, IGGY_CMD_delete_consumer_offset);
        peer_hang_up(&a);
        accept_bind(&a, IGGY_ERR_UNAUTHENTICATED);
        peer_expect_end(&a);
        answer_login(&a, (uint64_t)commit);
        if (commit == 90)
            answer(&a, IGGY_CMD_delete_consumer_offset, IGGY_ERR_UNAUTHORIZED);
        CHECK_EQ(rig_wait(&call), ST_OK);
    }

    CHECK_EQ(call.r.code, IGGY_ERR_HISTORY_UNAVAILABLE);
    CHECK(iggy_cluster_restored_ms(rig.cluster) > 0 && peer_is_quiet(&a));
    stop_all();
}

/* G-71 */
TEST(a_login_below_an_own_change_shows_a_restore) {
    struct rig_call call;
    start(false);
    a.commit = 90;
    rig_call(&rig, &call, IGGY_CMD_create_topic, NULL, LONG_MS);
    answer(&a, IGGY_CMD_create_topic, 0);
    expect_done(&call);

    rig_call(&rig, &call, IGGY_CMD_get_streams, NULL, LONG_MS);
    peer_expect(&a, IGGY_CMD_get_streams);
    peer_hang_up(&a);
    accept_bind(&a, IGGY_ERR_UNAUTHENTICATED);
    peer_expect_end(&a);
    answer_login(&a, 40);
    answer(&a, IGGY_CMD_get_streams, 0);
    expect_done(&call);
    CHECK(iggy_cluster_restored_ms(rig.cluster) > 0);
    stop_all();
}

TEST(an_offset_names_the_last_deletion_of_a_group_by_any_session) {
    const struct iggy_store_consumer_offset_req store = {.consumer = {IGGY_EXTERNAL_GROUP, iggy_by_id(1)},
                                                         .stream = iggy_by_id(0),
                                                         .topic = iggy_by_id(1),
                                                         .partition.present = true};
    struct rig_call call;
    start(true);
    routing_on_change(cluster_lock(rig.cluster), 70, true);
    cluster_unlock(rig.cluster);

    rig_call(&rig, &call, IGGY_CMD_store_consumer_offset, &store, LONG_MS);
    answer_route(&a, REPLICA_A, 1);
    answer(&a, IGGY_CMD_store_consumer_offset, 0);
    CHECK_EQ(a.h.metadata_op_min, 70);
    expect_done(&call);
    stop_all();
}

/* G-70 */
TEST(a_read_waits_for_the_replay_after_the_start_and_after_a_lost_connection) {
    struct rig_call call;
    start(false);

    rig_call(&rig, &call, IGGY_CMD_poll_messages, NULL, LONG_MS);
    answer(&a, IGGY_CMD_delete_consumer_offset, IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
    answer(&a, IGGY_CMD_delete_consumer_offset, IGGY_ERR_CONSUMER_OFFSET_NOT_FOUND);
    answer(&a, IGGY_CMD_poll_messages, 0);
    expect_done(&call);

    rig_call(&rig, &call, IGGY_CMD_poll_messages, NULL, LONG_MS);
    peer_expect(&a, IGGY_CMD_poll_messages);
    peer_hang_up(&a);
    accept_bind(&a, 0);
    answer(&a, IGGY_CMD_delete_consumer_offset, IGGY_ERR_CONSUMER_OFFSET_NOT_FOUND);
    answer(&a, IGGY_CMD_poll_messages, 0);
    expect_done(&call);
    stop_all();
}

/* G-70 */
TEST(a_read_ends_with_the_refusal_of_its_probe) {
    struct rig_call call;
    start(false);

    rig_call(&rig, &call, IGGY_CMD_poll_messages, NULL, LONG_MS);
    answer(&a, IGGY_CMD_delete_consumer_offset, IGGY_ERR_UNAUTHORIZED);
    CHECK_EQ(rig_wait(&call), ST_OK);
    CHECK_EQ(call.r.code, IGGY_ERR_UNAUTHORIZED);
    stop_all();
}

/* G-70 */
TEST(a_fetch_is_not_sent_while_one_of_its_partitions_may_replay) {
    struct iggy_fetch_partition partitions[] = {
        {.partition_id = 0, .strategy.kind = IGGY_FROM_OFFSET, .incarnation = 1},
        {.partition_id = 1, .strategy.kind = IGGY_FROM_OFFSET, .incarnation = 1}};
    const struct iggy_fetch_messages_req fetch = {.consumer = {IGGY_CONSUMER, iggy_by_id(0)},
                                                  .stream = iggy_by_id(0),
                                                  .topic = iggy_by_id(1),
                                                  .partitions = partitions,
                                                  .partitions_count = 2};
    struct rig_call call;
    start(false);

    for (uint32_t partition = 0; partition < 2; partition++) {
        rig_call(&rig, &call, IGGY_CMD_fetch_messages, &fetch, LONG_MS);
        CHECK_EQ(rig_wait(&call), ST_OK);
        CHECK(call.r.needs_locate && call.r.code == IGGY_ERR_TRANSIENT_NOT_ACCEPTED);

        const struct iggy_send_messages_req body = send_to(1, partition);
        rig_call(&rig, &call, IGGY_CMD_send_messages, &body, LONG_MS);
        answer(&a, IGGY_CMD_send_messages, 0);
        expect_done(&call);
    }

    rig_call(&rig, &call, IGGY_CMD_fetch_messages, &fetch, LONG_MS);
    peer_expect(&a, IGGY_CMD_fetch_messages);
    peer_hang_up(&a);
    CHECK_EQ(rig_wait(&call), ST_OK);
    CHECK(call.r.needs_locate);
    stop_all();
}

/* G-72 */
TEST(the_write_after_one_in_doubt_has_a_number_that_makes_that_one_too_old) {
    struct rig_call call;
    start(false);

    rig_call(&rig, &call, IGGY_CMD_send_messages, NULL, LONG_MS);
    peer_expect(&a, IGGY_CMD_send_messages);
    const uint64_t number = a.h.request;
    rig_cancel(&call);
    CHECK_EQ(rig_wait(&call), ST_CANCELED);

    rig_call(&rig, &call, IGGY_CMD_send_messages, NULL, LONG_MS);
    answer(&a, IGGY_CMD_send_messages, 0);
    CHECK(a.h.request >= number + 128);
    expect_done(&call);
    stop_all();
}

TEST(a_change_of_metadata_follows_a_new_leader) {
    struct rig_call call;
    start(true);

    rig_call(&rig, &call, IGGY_CMD_create_topic, NULL, LONG_MS);
    answer(&a, IGGY_CMD_create_topic, IGGY_ERR_NOT_PRIMARY);
    accept_bind(&b, 0);
    answer_nodes(&b, &b);
    answer(&b, IGGY_CMD_create_topic, 0);
    expect_done(&call);
    stop_all();
}

TEST(a_read_continues_at_a_node_that_only_the_cluster_has_named) {
    struct rig_call call;
    start(true);

    rig_call(&rig, &call, IGGY_CMD_get_streams, NULL, LONG_MS);
    peer_expect(&a, IGGY_CMD_get_streams);
    peer_close(&a);
    accept_bind(&b, 0);
    answer(&b, IGGY_CMD_get_streams, 0);
    expect_done(&call);
    stop_all();
}

TEST(the_second_address_serves_while_the_first_takes_no_login) {
    struct rig_call call;
    peer_open(&a);
    peer_open(&b);
    a.version = IGGY_NEWEST;
    rig_start(&rig, a.port, (struct rig_options){.other_port = b.port});

    rig_call(&rig, &call, IGGY_LOG_IN, NULL, LONG_MS);
    peer_accept(&a);
    answer(&a, IGGY_CMD_login_password, IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
    peer_log_in(&b, IGGY_NEWEST);
    expect_done(&call);
    stop_all();
}

TEST_OOM(a_cluster_is_made_or_lacks_memory) {
    struct iggy_cluster *cluster = NULL;
    enum status st =
        iggy_cluster_new(&(struct iggy_cluster_settings){.addresses = "a:1 , [::1]:2"}, &cluster);
    CHECK(st == ST_OK || st == ST_NO_MEMORY);
    iggy_cluster_free(cluster);
}

TEST(a_list_with_a_bad_address_is_refused) {
    static const char *const lists[] = {"", "a", "a:1,", ",a:1", "a:1,,b:2", "a:1,b", ":1"};
    struct iggy_cluster *cluster;
    for (size_t i = 0; i < COUNT_OF(lists); i++)
        CHECK_EQ(iggy_cluster_new(&(struct iggy_cluster_settings){.addresses = lists[i]}, &cluster),
                 ST_INVALID);
}
