/* Reads that a deposed primary must not answer (G-74). */
#include "iggy/errors.h"
#include "iggy_client/routing/routing.h"
#include "testing/test.h"

enum { KEY = 9, NODES = 5, ALL = 31, PRIMARY = 1, VIEW = 4 };

static struct routing r;
static int64_t now;

static struct iggy_get_partition_route_res route_to(int32_t node, uint32_t view) {
    return (struct iggy_get_partition_route_res){1, .view = view, .primary_replica = (uint8_t)node};
}

static struct routing_call read_begin(uint32_t ids, int32_t write_quorum) {
    routing_release(&r);
    routing_init(&r, &(struct iggy_address){"h", 1}, 1, 1);
    now = 100000;
    r.version = IGGY_NEWEST;

    struct iggy_node nodes[NODES];
    for (int32_t n = 0; n < NODES; n++)
        nodes[n] = (struct iggy_node){
            .replica_id = (uint8_t)n, .ip = STR("h"), .tcp_port = (uint16_t)(n + 1), .role = n != 0};
    const struct iggy_get_cluster_metadata_res res = {.nodes = nodes, .nodes_count = NODES};
    CHECK_EQ(routing_on_nodes(&r, 0, &res, now), 0);
    r.is_watched = true;

    const struct iggy_get_partition_route_res first = route_to(PRIMARY, VIEW);
    routing_on_route(&r, KEY, &first, now);
    struct routing_call c = {.target = ROUTING_TO_PRIMARY, .key = KEY, .replicas = {ids, write_quorum}};
    routing_begin(&r, &c, now);
    return c;
}

/* The node of the next step. -1: it has another action. */
static int32_t next_at(struct routing_call *c, enum routing_action action) {
    return routing_next(&r, c, ALL, now).action == action ? c->node : -1;
}

static void answer(struct routing_call *c, int32_t primary, uint32_t view) {
    const struct iggy_get_partition_route_res res = route_to(primary, view);
    routing_on_confirmation(&r, c, 0, &res, now);
}

TEST(a_read_follows_as_many_witnesses_as_complete_a_write_quorum) {
    struct routing_call c = read_begin(0b11010, 2);
    CHECK_EQ(next_at(&c, ROUTING_CONFIRM), 3);
    answer(&c, PRIMARY, VIEW);
    CHECK_EQ(next_at(&c, ROUTING_SEND), PRIMARY);

    c = read_begin(ALL, 3);
    CHECK_EQ(next_at(&c, ROUTING_CONFIRM), 0);
    answer(&c, PRIMARY, VIEW);
    CHECK_EQ(next_at(&c, ROUTING_CONFIRM), 2);
    answer(&c, 0, VIEW - 1);
    CHECK_EQ(next_at(&c, ROUTING_SEND), PRIMARY);
    routing_release(&r);
}

TEST(a_read_needs_no_witness_if_no_election_can_pass_its_primary) {
    const struct iggy_replicas cases[] = {{}, {0b10, 1}, {0b11, 2}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct routing_call c = read_begin(cases[i].ids, cases[i].write_quorum);
        CHECK_EQ(next_at(&c, ROUTING_SEND), PRIMARY);
    }
    routing_release(&r);
}

TEST(a_higher_view_moves_a_read_and_no_primary_is_its_own_witness) {
    struct routing_call c = read_begin(0b111, 2);
    CHECK_EQ(next_at(&c, ROUTING_CONFIRM), 0);
    answer(&c, 2, VIEW + 1);
    CHECK_EQ(next_at(&c, ROUTING_SEND), 2);

    c = read_begin(0b111, 2);
    CHECK_EQ(next_at(&c, ROUTING_CONFIRM), 0);
    answer(&c, 0, VIEW + 1);
    CHECK_EQ(next_at(&c, ROUTING_CONFIRM), PRIMARY);
    answer(&c, PRIMARY, VIEW);
    CHECK_EQ(next_at(&c, ROUTING_SEND), 0);
    routing_release(&r);
}

TEST(a_read_fails_if_the_witnesses_keep_refusing_or_are_down) {
    struct routing_call c = read_begin(0b111, 2);
    const int64_t began_ms = now;
    for (struct routing_step step; (step = routing_next(&r, &c, ALL, now)).action != ROUTING_FAIL;) {
        CHECK(step.action == ROUTING_WAIT || step.action == ROUTING_CONFIRM);
        if (step.action == ROUTING_WAIT)
            now = step.until_ms;
        else
            routing_on_confirmation(&r, &c, IGGY_ERR_TRANSIENT_NOT_ACCEPTED, nullptr, now);
    }
    CHECK(now - began_ms >= ROUTING_MOVE_MS && now - began_ms < ROUTING_MOVE_MS + 1000);

    c = read_begin(0b111, 2);
    routing_on_silence(&r, 0, now);
    CHECK_EQ(next_at(&c, ROUTING_CONFIRM), 2);
    routing_on_silence(&r, 2, now);
    CHECK_EQ(routing_next(&r, &c, ALL, now).action, ROUTING_FAIL);
    routing_release(&r);
}

TEST(a_slow_witness_is_passed_over_and_later_reads_ask_it_last) {
    struct routing_call c = read_begin(0b111, 2), later = c;
    CHECK_EQ(next_at(&c, ROUTING_CONFIRM), 0);
    CHECK(c.witness_until_ms > now && c.witness_until_ms < now + 1000);

    now = c.witness_until_ms;
    CHECK_EQ(next_at(&c, ROUTING_CONFIRM), 2);
    CHECK_EQ(c.witness_until_ms, 0);
    CHECK_EQ(next_at(&later, ROUTING_CONFIRM), 2);
    routing_release(&r);
}

TEST(the_primary_decides_about_a_topic_that_the_witness_lacks) {
    struct routing_call c = read_begin(0b111, 2);
    CHECK_EQ(next_at(&c, ROUTING_CONFIRM), 0);
    routing_on_confirmation(&r, &c, IGGY_ERR_TOPIC_NAME_NOT_FOUND, nullptr, now);
    CHECK_EQ(next_at(&c, ROUTING_SEND), PRIMARY);
    routing_release(&r);
}
