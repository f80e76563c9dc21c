/* Writes that a primary does not answer (G-73). */
#include "iggy_client/routing/routing.h"
#include "testing/test.h"

enum { KEY = 9, OTHER_KEY = 10, ALL = 7, CUT = 1, HEALTHY = 2 };

static struct routing r;
static int64_t now;

static struct iggy_get_partition_route_res route_to(int32_t node, uint32_t view) {
    return (struct iggy_get_partition_route_res){1, .view = view, .primary_replica = (uint8_t)node};
}

/* KEY has its primary at CUT, and OTHER_KEY at HEALTHY. */
static void start(uint32_t version) {
    routing_release(&r);
    routing_init(&r, &(struct iggy_address){"h", 1}, 1, 1);
    now = 100000;
    r.version = version;

    struct iggy_node nodes[3];
    for (int32_t n = 0; n < 3; n++)
        nodes[n] = (struct iggy_node){
            .replica_id = (uint8_t)n, .ip = STR("h"), .tcp_port = (uint16_t)(n + 1), .role = n != 0};
    const struct iggy_get_cluster_metadata_res res = {.nodes = nodes, .nodes_count = 3};
    CHECK_EQ(routing_on_nodes(&r, 0, &res, now), 0);
    r.is_watched = true;

    const struct iggy_get_partition_route_res cut = route_to(CUT, 1), healthy = route_to(HEALTHY, 1);
    routing_on_route(&r, KEY, &cut, now);
    routing_on_route(&r, OTHER_KEY, &healthy, now);
}

static struct routing_call write_begin(uint64_t key) {
    struct routing_call c = {.target = ROUTING_TO_PRIMARY, .key = key, .writes = true, .has_context = true};
    routing_begin(&r, &c, now);
    return c;
}

static enum routing_action next_action(struct routing_call *c) {
    return routing_next(&r, c, ALL, now).action;
}

static struct routing_call write_send(uint64_t key) {
    struct routing_call c = write_begin(key);
    CHECK_EQ(next_action(&c), ROUTING_SEND);
    return c;
}

static void write_confirm(uint64_t key) {
    struct routing_call c = write_send(key);
    CHECK(!routing_on_answer(&r, &c, 0, true, now));
}

/* Checks a write that was sent just now, and also `other` unless that is NULL. -1: its wait does not end. */
static int64_t wait_ms(const struct routing_call *c, const struct routing_call *other) {
    const int64_t sent_ms = now;
    for (now += ROUTING_STALL_MS; now - sent_ms < ROUTING_ELECTION_MS; now += ROUTING_STALL_CHECK_MS) {
        CHECK(!other || !routing_on_stall(&r, other, sent_ms, now).ends_wait);
        if (routing_on_stall(&r, c, sent_ms, now).ends_wait)
            return now - sent_ms;
    }
    return -1;
}

TEST(a_write_ends_early_if_only_its_node_stalls_and_later_ones_fail_until_the_primary_moves) {
    start(IGGY_NEWEST);
    const struct routing_call stalled = write_send(KEY);
    write_confirm(OTHER_KEY);
    CHECK_EQ(wait_ms(&stalled, nullptr), 3000);

    struct routing_call later = write_begin(KEY), patient = write_begin(KEY);
    patient.is_patient = true;
    CHECK_EQ(next_action(&later), ROUTING_FAIL);
    CHECK_EQ(next_action(&patient), ROUTING_SEND);
    write_confirm(OTHER_KEY);

    const struct iggy_get_partition_route_res moved = route_to(HEALTHY, 2);
    routing_on_witness(&r, KEY, &moved, now);
    CHECK_EQ(write_send(KEY).node, HEALTHY);
    routing_release(&r);
}

TEST(a_stall_ends_with_the_response_to_its_write) {
    start(IGGY_NEWEST);
    struct routing_call stalled = write_send(KEY);
    write_confirm(OTHER_KEY);
    CHECK_EQ(wait_ms(&stalled, nullptr), 3000);

    CHECK(!routing_on_answer(&r, &stalled, 0, true, now));
    CHECK_EQ(write_send(KEY).node, CUT);
    routing_release(&r);
}

TEST(a_write_keeps_waiting_unless_the_other_nodes_are_known_to_work) {
    start(IGGY_NEWEST);
    struct routing_call stalled = write_send(KEY);
    CHECK_EQ(wait_ms(&stalled, nullptr), -1);

    start(IGGY_NEWEST);
    stalled = write_send(KEY);
    write_confirm(OTHER_KEY);
    const struct routing_call other = write_send(OTHER_KEY);
    CHECK_EQ(wait_ms(&stalled, &other), -1);
    routing_release(&r);
}

TEST(a_write_does_not_end_at_its_first_check_after_the_process_has_stood_still) {
    start(IGGY_NEWEST);
    const struct routing_call stalled = write_send(KEY);
    write_confirm(OTHER_KEY);
    CHECK(!routing_on_stall(&r, &stalled, now, now + 5000).ends_wait);
    routing_release(&r);
}

TEST(the_other_nodes_are_asked_in_turn_and_only_a_higher_view_moves_a_write) {
    start(IGGY_NEWEST);
    const struct routing_call stalled = write_send(KEY);
    const int64_t sent_ms = now;
    now += ROUTING_STALL_MS;
    CHECK_EQ(routing_on_stall(&r, &stalled, sent_ms, now).witness, HEALTHY);
    CHECK_EQ(routing_on_stall(&r, &stalled, sent_ms, now).witness, ROUTING_NO_NODE);
    now += ROUTING_STALL_CHECK_MS;
    CHECK_EQ(routing_on_stall(&r, &stalled, sent_ms, now).witness, 0);

    for (uint32_t view = 0; view <= 2; view++) {
        const struct iggy_get_partition_route_res res = route_to(HEALTHY, view);
        routing_on_witness(&r, KEY, &res, now);
        CHECK_EQ(routing_on_stall(&r, &stalled, sent_ms, now).has_moved, view == 2);
    }
    routing_release(&r);
}

TEST(no_write_is_checked_for_a_stall_with_protocol_0_11) {
    start(IGGY_0_11);
    const struct routing_call write = write_send(KEY);
    CHECK(!routing_may_stall(&r, &write, ROUTING_SEND));
    routing_release(&r);
}

TEST(a_write_waits_for_a_dead_primary_again_while_its_successor_is_elected) {
    start(IGGY_NEWEST);
    const int64_t down_ms = now;
    routing_on_silence(&r, CUT, now);

    const struct iggy_get_partition_route_res dead = route_to(CUT, 1);
    for (now += 1000; now - down_ms < 10000; now += 1000) {
        for (int32_t i = 0; i < 4; i++) /* each node names it, and then the route pauses */
            routing_on_route(&r, KEY, &dead, now);

        struct routing_call c = write_begin(KEY);
        const bool is_electing = now - down_ms >= 5000 && now - down_ms < ROUTING_ELECTION_MS;
        CHECK_EQ(next_action(&c), is_electing ? ROUTING_WAIT : ROUTING_FAIL);
    }
    routing_release(&r);
}
