/* Single rules of the routing. simulator_test.c has them all together. */
#include "iggy_client/routing/routing.h"

#include "iggy/errors.h"
#include "testing/test.h"

enum { KEY = 9, ALL = 7 };

static struct routing r;
static int64_t now;

/* Node n has the port n + 1 and the replica id 10 - n. */
static void list_nodes(int32_t from, int32_t leader) {
    struct iggy_node nodes[3];
    for (int32_t n = 0; n < 3; n++)
        nodes[n] = (struct iggy_node){.replica_id = (uint8_t)(10 - n),
                                      .ip = STR("h"),
                                      .tcp_port = (uint16_t)(n + 1),
                                      .role = n != leader};
    const struct iggy_get_cluster_metadata_res res = {.nodes = nodes, .nodes_count = 3};
    CHECK_EQ(routing_on_nodes(&r, from, &res, now), 0);
}

static void start(uint32_t version) {
    routing_release(&r);
    routing_init(&r, &(struct iggy_address){"h", 1}, 1, 1);
    now = 1000;
    r.version = version;
    list_nodes(0, 0);
    r.is_watched = true;
}

static void name_primary(int32_t node, uint32_t view) {
    const struct iggy_get_partition_route_res res = {1, .view = view,
                                                     .primary_replica = (uint8_t)(10 - node)};
    routing_on_route(&r, KEY, &res, now);
}

static struct routing_call begin(bool writes) {
    struct routing_call c = {.target = ROUTING_TO_PRIMARY, .key = KEY, .writes = writes, .has_context = true};
    routing_begin(&r, &c, now);
    return c;
}

static int32_t sends_to(struct routing_call *c) {
    CHECK_EQ(routing_next(&r, c, ALL, now).action, ROUTING_SEND);
    return c->node;
}

TEST(a_lower_view_is_taken_only_when_no_node_names_the_higher_one_any_more) {
    start(IGGY_NEWEST);
    name_primary(2, 5);
    name_primary(1, 4);
    CHECK_EQ(routing_primary(&r, KEY), 2);

    routing_on_refusal(&r, KEY, 2, now);
    name_primary(1, 4);
    CHECK_EQ(routing_primary(&r, KEY), ROUTING_NO_NODE);

    now += 30000;
    name_primary(1, 0);
    CHECK_EQ(routing_primary(&r, KEY), 1);
}

/* G-70 */
TEST(a_probe_counts_for_its_node_until_that_loses_a_connection) {
    start(IGGY_NEWEST);
    name_primary(2, 1);
    struct routing_call read = begin(false);
    read.awaits_replay = true;

    CHECK_EQ(routing_next(&r, &read, ALL, now).action, ROUTING_PROBE);
    routing_on_disconnect(&r, 2);
    CHECK(routing_on_probe(&r, &read, IGGY_ERR_CONSUMER_OFFSET_NOT_FOUND, now));
    CHECK_EQ(routing_replayed_ms(&r, KEY), INT64_MAX);

    now += 100;
    CHECK_EQ(routing_next(&r, &read, ALL, now).action, ROUTING_PROBE);
    CHECK(routing_on_probe(&r, &read, IGGY_ERR_CONSUMER_OFFSET_NOT_FOUND, now));
    routing_on_disconnect(&r, 1);
    CHECK_EQ(sends_to(&read), 2);
    CHECK_EQ(routing_replayed_ms(&r, KEY), now);

    name_primary(1, 2);
    CHECK_EQ(routing_next(&r, &read, ALL, now).action, ROUTING_PROBE);
}

/* G-20 */
TEST(a_call_in_a_cluster_names_its_operation_only_at_first) {
    start(IGGY_NEWEST);
    name_primary(2, 1);
    struct routing_call write = begin(true);

    CHECK(routing_next(&r, &write, ALL, now).names_operation);
    CHECK(!routing_next(&r, &write, ALL, now + 1000).names_operation);
}

/* G-71 */
TEST(only_a_login_below_one_that_had_ended_before_it_begins_a_new_history) {
    struct routing_attempt first = {.logs_in = true}, second = first, third = first, fourth = first;
    start(IGGY_NEWEST);
    name_primary(2, 1);
    CHECK(routing_may_connect(&r, &first, now) && routing_may_connect(&r, &second, now));
    CHECK(!routing_on_login(&r, &second, 51) && !routing_on_login(&r, &first, 50));
    CHECK_EQ(routing_primary(&r, KEY), 2);

    routing_on_attempt(&r, &first, ROUTING_CONNECTED, now);
    routing_on_attempt(&r, &second, ROUTING_CONNECTED, now);
    CHECK(routing_may_connect(&r, &third, now) && routing_may_connect(&r, &fourth, now));
    CHECK(routing_on_login(&r, &third, 2) && !routing_on_login(&r, &fourth, 3));
    CHECK_EQ(r.history, 1);
    CHECK_EQ(routing_primary(&r, KEY), ROUTING_NO_NODE);
}

/* G-11 */
TEST(with_0_11_reads_follow_the_node_that_took_a_write) {
    start(IGGY_0_11);
    struct routing_call write = begin(true), read = begin(false);
    CHECK_EQ(sends_to(&read), 0);

    for (int32_t node = 0; node < 2; node++) {
        CHECK_EQ(sends_to(&write), node);
        CHECK(routing_on_answer(&r, &write, IGGY_ERR_TRANSIENT_NOT_ACCEPTED, false, now));
    }
    CHECK_EQ(sends_to(&write), 2);
    CHECK(!routing_on_answer(&r, &write, 0, false, now));
    CHECK_EQ(sends_to(&read), 2);
}

TEST(a_read_of_one_copy_goes_to_that_node_or_fails) {
    start(IGGY_0_11);
    struct routing_call read = begin(false);
    for (read.copy = 1; read.copy <= 3; read.copy++)
        CHECK_EQ(sends_to(&read), read.copy - 1);
    CHECK_EQ(routing_next(&r, &read, ALL, now).action, ROUTING_FAIL);

    read.copy = 2;
    routing_on_silence(&r, 1, now);
    CHECK_EQ(routing_next(&r, &read, ALL, now).action, ROUTING_FAIL);
}

/* G-12 */
TEST(a_request_does_not_wait_for_a_primary_whose_node_is_down) {
    start(IGGY_NEWEST);
    name_primary(2, 1);
    routing_on_silence(&r, 2, now);
    now += ROUTING_DOWN_MS;

    struct routing_call c = begin(true);
    struct routing_step step;
    for (int asked = 0; (step = routing_next(&r, &c, ALL, now)).action == ROUTING_ASK_ROUTE; asked++) {
        CHECK(c.node != 2 && asked < 5);
        name_primary(2, 1);
    }
    CHECK_EQ(step.action, ROUTING_FAIL);

    c.is_patient = true;
    CHECK_EQ(routing_next(&r, &c, ALL, now).action, ROUTING_WAIT);
}

TEST(the_pause_after_too_many_waiting_polls_grows_to_a_second) {
    start(IGGY_NEWEST);
    name_primary(1, 1);
    struct routing_call c = begin(false);
    int64_t pause_ms = 0;

    for (int i = 0; i < 100; i++) {
        CHECK_EQ(sends_to(&c), 1);
        CHECK(routing_on_answer(&r, &c, IGGY_ERR_DEFERRED_POLL_CAPACITY_EXCEEDED, false, now));
        pause_ms = routing_next(&r, &c, ALL, now).until_ms - now;
        now += pause_ms;
    }
    CHECK(pause_ms >= 500 && pause_ms <= 1000);
}

TEST(one_node_does_not_outvote_the_others_about_the_leader) {
    start(IGGY_NEWEST);
    list_nodes(1, 1);
    list_nodes(2, 1);
    list_nodes(0, 0);
    CHECK_EQ(r.leader.primary, 1);
}

/* Begins logins until one must wait. Returns their number. */
static int logins_begin(enum login_rank rank, struct routing_attempt *last_out) {
    int count = 0;
    for (struct routing_attempt a = {.node = 1, .logs_in = true, .rank = rank};
         count < 100 && routing_may_connect(&r, &a, now); count++)
        *last_out = a;
    return count;
}

/* G-16 */
TEST(few_logins_are_under_way_and_each_rank_leaves_room_for_the_next) {
    struct routing_attempt last, bind = {.node = 1};
    start(IGGY_NEWEST);
    CHECK_EQ(logins_begin(LOGIN_SPARE, &last), 1);
    CHECK_EQ(logins_begin(LOGIN_CHECK, &last), 1);
    CHECK_EQ(logins_begin(LOGIN_USUAL, &last), 1);
    CHECK_EQ(logins_begin(LOGIN_URGENT, &last), 1);
    CHECK(routing_may_connect(&r, &bind, now));

    routing_on_attempt(&r, &last, ROUTING_CONNECTED, now);
    CHECK_EQ(logins_begin(LOGIN_URGENT, &last), 1);

    now += 2000; /* without an answer */
    CHECK_EQ(logins_begin(LOGIN_USUAL, &last), 0);
    CHECK(routing_may_connect(&r, &(struct routing_attempt){.node = 2, .logs_in = true}, now));
    now += 3000;
    CHECK_EQ(logins_begin(LOGIN_USUAL, &last), 1);
}

TEST(a_node_gets_one_login_at_a_time_while_they_are_slow) {
    struct routing_attempt last = {.node = 1, .logs_in = true};
    start(IGGY_NEWEST);
    CHECK(routing_may_connect(&r, &last, now));
    now += 1000;
    routing_on_attempt(&r, &last, ROUTING_CONNECTED, now);
    CHECK_EQ(logins_begin(LOGIN_USUAL, &last), 1);

    routing_on_attempt(&r, &last, ROUTING_CONNECTED, now);
    CHECK_EQ(logins_begin(LOGIN_USUAL, &last), 3);
}

TEST(spare_logins_take_a_tenth_of_the_time) {
    struct routing_attempt last;
    start(IGGY_NEWEST);
    CHECK_EQ(logins_begin(LOGIN_SPARE, &last), 1);
    now += 30;
    routing_on_attempt(&r, &last, ROUTING_CONNECTED, now);

    now += 269;
    CHECK_EQ(logins_begin(LOGIN_SPARE, &last), 0);
    now += 1;
    CHECK_EQ(logins_begin(LOGIN_SPARE, &last), 1);
}

/* G-15 */
TEST(the_nodes_are_checked_more_often_until_they_name_a_new_leader) {
    start(IGGY_0_11);
    list_nodes(1, 0);
    CHECK_EQ(routing_watch_ms(&r, now), ROUTING_WATCH_MS);
    routing_on_silence(&r, 0, now);
    CHECK(routing_watch_ms(&r, now) <= ROUTING_WATCH_MS / 4);
    list_nodes(1, 1);
    CHECK_EQ(routing_watch_ms(&r, now), ROUTING_WATCH_MS);
}

TEST(a_login_that_hangs_does_not_make_a_node_down_that_answers) {
    struct routing_attempt login = {.node = 1, .logs_in = true};
    start(IGGY_NEWEST);
    CHECK(routing_may_connect(&r, &login, now));

    now += 10000;
    list_nodes(1, 0);
    routing_on_attempt(&r, &login, ROUTING_UNREACHABLE, now);
    CHECK(!r.nodes[1].is_down && !routing_may_connect(&r, &login, now));
}

/* G-15 */
TEST(a_quorum_is_lost_within_15_seconds_and_returns_with_a_majority) {
    start(IGGY_NEWEST);
    list_nodes(1, 0);
    for (int seconds = 1; seconds <= 12; seconds++) {
        now += 1000;
        list_nodes(0, 0);
        CHECK(seconds > 7 || routing_has_quorum(&r, now));
    }
    CHECK(!routing_has_quorum(&r, now));
    CHECK_EQ(routing_members_answering(&r, now), 1);

    list_nodes(2, 1);
    CHECK(!routing_has_quorum(&r, now));
    list_nodes(2, 0);
    CHECK(routing_has_quorum(&r, now));
}

TEST(a_host_may_have_255_bytes_and_old_nodes_make_room_for_new_ones) {
    char host[IGGY_HOST_BYTES_MAX + 1];
    memset(host, 'h', sizeof host);
    start(IGGY_NEWEST);

    for (uint16_t port = 1; port < (uint16_t)(3 * ROUTING_NODES_MAX); port++) {
        struct iggy_node nodes[] = {{.ip = {host, IGGY_HOST_BYTES_MAX}, .tcp_port = port},
                                    {.ip = {host, IGGY_HOST_BYTES_MAX + 1}, .tcp_port = port}};
        const struct iggy_get_cluster_metadata_res res = {.nodes = nodes, .nodes_count = 2};
        CHECK_EQ(routing_on_nodes(&r, 0, &res, now), 1);
        CHECK_EQ(r.nodes[r.leader.primary].address.port, port);
        CHECK_EQ(strlen(r.nodes[r.leader.primary].address.host), IGGY_HOST_BYTES_MAX);
    }
    CHECK_TEXT(r.nodes[0].address.host, "h");
}

TEST_COSTLY(the_number_of_routes_is_limited) {
    start(IGGY_NEWEST);
    name_primary(1, 1);
    for (uint64_t i = 1; i <= ROUTING_ROUTES_MAX; i++) {
        CHECK_EQ(routing_primary(&r, KEY), 1);
        (void)routing_primary(&r, KEY + i);
    }
    CHECK_EQ(routing_primary(&r, KEY), ROUTING_NO_NODE);
    routing_release(&r);
}

/* G-18 */
TEST(a_blocked_change_gives_up_the_leader_only_if_the_nodes_name_another_one) {
    start(IGGY_NEWEST);
    struct routing_call change = {.target = ROUTING_TO_LEADER, .writes = true};
    routing_begin(&r, &change, now);

    for (int i = 0; i < 20; i++) {
        struct routing_call read = {.target = ROUTING_TO_LEADER};
        CHECK_EQ(sends_to(&change), 0);
        CHECK(routing_on_answer(&r, &change, IGGY_ERR_TRANSIENT_NOT_ACCEPTED, false, now));
        routing_begin(&r, &read, now);
        CHECK_EQ(sends_to(&read), 0);

        now = routing_next(&r, &change, ALL, now).until_ms;
        CHECK_EQ(routing_next(&r, &change, ALL, now).action, ROUTING_ASK_NODES);
        list_nodes(change.node, i < 19 ? 0 : 2);
    }
    CHECK_EQ(sends_to(&change), 2);
}

/* G-20 */
TEST(a_route_keeps_the_first_metadata_operation_of_its_incarnation) {
    static const struct {
        uint64_t incarnation, named, sent;
    } steps[] = {{1, 10, 10}, {1, 20, 10}, {1, 5, 5}, {2, 30, 30}};
    start(IGGY_NEWEST);

    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        const struct iggy_get_partition_route_res res = {
            .incarnation = steps[i].incarnation, .metadata_op = steps[i].named, .primary_replica = 10};
        struct routing_call c = begin(true);
        routing_on_route(&r, KEY, &res, now);
        CHECK_EQ(routing_next(&r, &c, ALL, now).context.metadata_op, steps[i].sent);
    }
}

TEST(two_incarnations_without_a_primary_do_not_end_the_backoff) { /* G-62 */
    start(IGGY_NEWEST);
    struct routing_call c = begin(true);

    for (uint64_t i = 0; i < 6; i++) {
        const struct iggy_get_partition_route_res res = {.incarnation = 1 + i % 2, .primary_replica = 99};
        routing_on_route(&r, KEY, &res, now);
    }
    CHECK_EQ(routing_next(&r, &c, ALL, now).action, ROUTING_WAIT);
}

/* ---- network partitions ---- */

enum { SILENT = -2 };

/* For that time, each node names a leader, or is SILENT. */
static void watch(int64_t for_ms, int32_t first, int32_t second, int32_t third) {
    const int32_t leaders[] = {first, second, third};
    for (const int64_t end_ms = now + for_ms; now < end_ms; now += 200)
        for (int32_t node = 0; node < 3; node++)
            if (leaders[node] != SILENT)
                list_nodes(node, leaders[node]);
}

/* G-25 */
TEST(reads_do_not_return_to_a_former_primary_that_was_outvoted) {
    start(IGGY_0_11);
    struct routing_call write = begin(true), read = begin(false);
    CHECK_EQ(sends_to(&write), 0);
    CHECK(!routing_on_answer(&r, &write, 0, false, now));

    watch(800, 0, 1, 1);
    CHECK_EQ(sends_to(&read), 0);
    watch(800, 0, 1, 1);
    CHECK_EQ(sends_to(&read), 1);

    watch(200, 1, 1, 1);
    CHECK(!r.nodes[0].is_outvoted);
    CHECK_EQ(sends_to(&read), 1);
}

TEST(reads_leave_a_copy_that_stands_below_the_known_end_but_not_one_that_follows) {
    start(IGGY_0_11);
    struct routing_call read = begin(false);
    for (int64_t end = 1; end <= 5; end++, now += 1000)
        routing_on_late_copy(&r, KEY, end, now);
    CHECK_EQ(sends_to(&read), 0);

    routing_on_late_copy(&r, KEY, 5, now);
    CHECK_EQ(sends_to(&read), 1);
}

TEST(old_votes_do_not_outvote_the_first_node_that_knows_a_new_leader) {
    start(IGGY_0_11);
    watch(1000, 0, 0, 0);
    watch(2500, SILENT, 1, SILENT);
    CHECK(!r.nodes[1].is_outvoted);
}

TEST(an_outvoted_node_serves_a_partition_whose_replicas_keep_it) {
    start(IGGY_NEWEST);
    watch(2000, 0, 1, 1);
    name_primary(0, 1);
    CHECK_EQ(routing_primary(&r, KEY), ROUTING_NO_NODE);

    watch(ROUTING_ELECTION_MS, 0, 1, 1);
    name_primary(0, 1);
    CHECK_EQ(routing_primary(&r, KEY), 0);
}

/* G-23 */
TEST(only_silence_resets_the_connection_of_an_overdue_call) {
    static const struct {
        int64_t age_ms, silent_ms;
        bool writes, is_delivered;
        enum routing_verdict verdict;
    } cases[] = {
        {100, 100, false, false, ROUTING_LOSE},   {100, 100, true, false, ROUTING_KEEP},
        {100, 100, true, true, ROUTING_ABANDON},  {3000, 100, true, false, ROUTING_KEEP},
        {3000, 3000, true, false, ROUTING_RESET}, {3000, 3000, true, true, ROUTING_ABANDON},
        {9000, 100, true, true, ROUTING_LOSE},    {9000, 9000, false, true, ROUTING_RESET},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        start(IGGY_NEWEST);
        name_primary(1, 1);
        struct routing_call c = begin(cases[i].writes);
        CHECK_EQ(sends_to(&c), 1);

        now += cases[i].age_ms;
        const struct routing_wait w = {c.began_ms, now, now - cases[i].silent_ms, cases[i].is_delivered};
        const enum routing_verdict verdict = routing_on_overdue(&r, &c, &w, now);
        CHECK_EQ(verdict, cases[i].verdict);
        CHECK_EQ(routing_primary(&r, KEY) == 1,
                 !c.writes || verdict == ROUTING_KEEP || verdict == ROUTING_ABANDON);
    }
}

TEST(a_write_is_lost_before_its_deadline_only_after_an_election) {
    start(IGGY_0_11);
    const struct routing_call c = begin(true);
    watch(20000, 0, 0, 0);
    const struct routing_wait w = {c.began_ms, INT64_MAX, now, true};
    CHECK_EQ(routing_on_overdue(&r, &c, &w, now), ROUTING_KEEP);

    watch(200, 1, 1, 1);
    CHECK_EQ(routing_on_overdue(&r, &c, &w, now), ROUTING_LOSE);
}

/* G-14 */
TEST(logins_without_an_answer_go_one_at_a_time_with_growing_pauses) {
    struct routing_attempt login = {.node = 1, .logs_in = true}, elsewhere = {.node = 2, .logs_in = true};
    int64_t pause_ms = 0;
    start(IGGY_NEWEST);
    CHECK(routing_may_connect(&r, &login, now));

    for (int i = 0; i < 6; i++) {
        routing_on_attempt(&r, &login, ROUTING_UNANSWERED, now);
        for (pause_ms = 0; !routing_may_connect(&r, &login, now); now += 10)
            pause_ms += 10;
        CHECK(i > 0 || pause_ms <= 1000);

        now += 10000;
        CHECK_EQ(logins_begin(LOGIN_URGENT, &login), 0);
    }
    CHECK(pause_ms >= 4000 && pause_ms <= 8000);
    CHECK(routing_may_connect(&r, &elsewhere, now));

    routing_on_attempt(&r, &login, ROUTING_CONNECTED, now);
    CHECK_EQ(logins_begin(LOGIN_USUAL, &login), 1);
}

/* G-26 */
TEST(a_silent_single_server_fails_requests_at_once_until_the_watcher_reaches_it) {
    routing_release(&r);
    routing_init(&r, &(struct iggy_address){"h", 1}, 1, 1);
    r.is_watched = true;
    routing_on_silence(&r, 0, now);

    struct routing_call c = begin(true);
    CHECK_EQ(routing_next(&r, &c, 0, now).action, ROUTING_FAIL);

    struct routing_attempt login = {.logs_in = true, .watches = true};
    now += 1000;
    CHECK(routing_watches(&r, 0) && routing_may_connect(&r, &login, now));
    routing_on_attempt(&r, &login, ROUTING_CONNECTED, now);
    CHECK_EQ(sends_to(&c), 0);
}

TEST(a_failed_connect_of_a_request_ends_neither_other_connections_nor_the_checks) {
    for (int result = ROUTING_UNREACHABLE; result <= ROUTING_UNANSWERED; result++) {
        struct routing_attempt login = {.logs_in = true};
        routing_release(&r);
        routing_init(&r, &(struct iggy_address){"h", 1}, 1, 1);
        r.is_watched = true;
        CHECK(routing_may_connect(&r, &login, now));

        routing_on_attempt(&r, &login, (enum routing_result)result, now);
        CHECK(routing_watches(&r, 0) && r.nodes[0].epoch == login.epoch);
    }
}

TEST(a_gateway_that_is_cut_off_with_a_minority_tries_only_urgent_calls) {
    start(IGGY_0_11);
    struct routing_call c = begin(true);
    const uint32_t epoch = r.nodes[0].epoch;
    watch(1000, 0, 0, SILENT);
    routing_on_contact(&r, IGGY_CUT_OFF, now);
    CHECK_EQ(sends_to(&c), 0);

    watch(4000, 0, SILENT, SILENT);
    routing_on_contact(&r, IGGY_CUT_OFF, now);
    CHECK(r.nodes[0].epoch != epoch);
    CHECK_EQ(routing_next(&r, &c, ALL, now).action, ROUTING_FAIL);
    c.is_urgent = true;
    CHECK_EQ(sends_to(&c), 0);
}

/* G-47 */
TEST(at_a_gateway_that_is_cut_off_only_the_search_for_a_write_does_not_wait_for_a_login) {
    start(IGGY_0_11);
    watch(5000, SILENT, 0, 0);
    routing_on_silence(&r, 0, now);
    struct routing_call read = begin(false);
    read.copy = 2;
    read.seeks_write = true;

    routing_on_contact(&r, IGGY_IN_CONTACT, now);
    CHECK_EQ(routing_next(&r, &read, 0, now).action, ROUTING_SEND);

    routing_on_contact(&r, IGGY_CUT_OFF, now);
    CHECK_EQ(routing_next(&r, &read, 0, now).action, ROUTING_FAIL);
    CHECK_EQ(sends_to(&read), 1);

    read.seeks_write = false;
    CHECK_EQ(routing_next(&r, &read, 0, now).action, ROUTING_SEND);
}

TEST(a_silent_leader_that_the_others_keep_is_no_election) {
    for (int32_t leader = 0; leader < 2; leader++) {
        start(IGGY_0_11);
        watch(5000, SILENT, 0, 0);
        routing_on_silence(&r, 0, now);
        CHECK(routing_may_be_electing(&r, 1000, now));

        watch(4000, SILENT, leader, leader);
        CHECK_EQ(routing_may_be_electing(&r, 1000, now), leader != 0);
    }
}

TEST(a_follower_that_has_been_down_for_long_does_not_explain_a_new_failure) {
    start(IGGY_0_11);
    watch(200, 0, 0, 0);
    routing_on_silence(&r, 2, now);
    watch(60000, 0, 0, SILENT);
    CHECK(!routing_may_be_electing(&r, 1000, now));
    CHECK(routing_may_be_electing(&r, now - 15000, now));
}

/* G-27 */
TEST(a_node_that_has_just_failed_or_returned_is_not_surely_reached) {
    start(IGGY_0_11);
    watch(1000, 0, 0, 0);
    CHECK_EQ(routing_reach(&r, now).nodes_min, 3);

    watch(4000, 0, 0, SILENT);
    CHECK(routing_reach(&r, now).nodes_min == 2 && routing_reach(&r, now).nodes_max == 3);
    routing_on_silence(&r, 2, now);
    CHECK_EQ(routing_reach(&r, now).nodes_max, 2);

    watch(4000, 0, 0, 0);
    CHECK(routing_reach(&r, now).nodes_min == 2 && routing_reach(&r, now).nodes_max == 3);
}
