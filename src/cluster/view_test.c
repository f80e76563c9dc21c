/* The bytes of a view, and single situations of the agreement. The rig checks every view that is shown. */
#include "cluster/view.h"

#include "cluster/agreement.h"
#include "cluster/rig_test.h"

static struct sim_gateway *const gateways = sim.gateways;

/* Stored logs contain these bytes, so they must never change. */
static const uint8_t golden[] = {0x05, 0x06, 0, 0, 0, 0x01, 0, 0, 0, 0x02, 0x01, 0, 0};

TEST(a_view_has_its_golden_bytes_and_no_cut_inside_a_number_decodes) {
    struct cluster_view v;
    bool is_proposal;
    for (int32_t len = 0; len <= (int32_t)sizeof golden; len++)
        CHECK_EQ(view_decode((struct bytes){golden, len}, &v, &is_proposal), len >= 5 && len % 4 == 1);
    CHECK(is_proposal && v.has_risen && !v.has_older && v.epoch == 6);
    CHECK(v.count == 2 && v.node_ids[0] == 1 && v.node_ids[1] == 258);

    uint8_t again[VIEW_BYTES_MAX];
    CHECK_EQ(view_encode(&v, true, again), sizeof golden);
    CHECK_MEM(again, golden, sizeof golden);
}

/* Starts the gateways one after the other, and returns their epoch. */
static int32_t begin_cluster(uint64_t seed, int32_t count) {
    sim_begin(seed);
    for (int32_t node = 0; node < count; node++) {
        sim_start(node, node);
        sim_run(3000 + sim_below(1000));
    }

    sim_check_calm();
    return gateways->epoch;
}

TEST(each_start_stop_and_crash_raises_the_epoch_once) {
    for (uint64_t seed = 0; seed < 20; seed++) {
        CHECK_EQ(begin_cluster(seed, 5), 8);
        sim_stop(&gateways[4]);
        sim_run(500);
        CHECK(gateways->epoch == 10 && gateways->listed == 4);

        sim_kill(&gateways[3]);
        sim_run(10000);
        CHECK(gateways->epoch == 12 && gateways->listed == 3);

        cluster_raise_epoch(gateways[1].state, 13);
        sim_run(500);
        CHECK(gateways->epoch == 14 && gateways->listed == 3);
        sim_check_calm();
        sim_end();
    }
}

TEST(the_epoch_rises_across_a_crash_of_all_gateways_and_a_lost_list) {
    CHECK_EQ(begin_cluster(1, 1), 0);
    sim_kill(gateways);
    sim_start(0, 0);
    sim_await_owners(4000);
    CHECK_EQ(gateways->epoch, 2);

    sim_lose(0, INT32_MAX);
    sim_run(10000);
    sim_stop(gateways);
    sim_run(100);
    sim_start(0, 0);
    sim_await_owners(300);
    CHECK_EQ(gateways->epoch, 6);
    sim_end();
}

TEST(a_gateway_that_was_left_out_returns_with_a_higher_epoch) {
    const int32_t epoch = begin_cluster(1, 3);
    gateways[2].paused_until_ms = sim.now_ms + 9000;
    sim_run(8000);
    CHECK(gateways->epoch == epoch + 2 && gateways->listed == 2);

    sim_run(5000);
    CHECK_EQ(gateways[2].epoch, epoch + 4);
    sim_check_calm();
    sim_end();
}

TEST(a_stored_view_with_a_release_without_views_is_replaced) {
    const struct cluster_view stored = {.epoch = 4, .has_older = true, .count = 1};
    uint8_t bytes[VIEW_BYTES_MAX];
    const struct cluster_record r = {.view = {bytes, view_encode(&stored, false, bytes)}};
    struct cluster_roster roster = {0};
    struct view_agreement a;
    agreement_init(&a);
    agreement_note(&a, &roster, &r);

    struct cluster_view next;
    CHECK(agreement_next(&a, &roster, false, &next));
    CHECK(next.epoch == 6 && !next.has_older && !next.has_risen);
}

TEST(an_epoch_that_has_two_views_is_replaced) {
    struct view_agreement a;
    struct cluster_roster roster = {0};
    uint8_t bytes[VIEW_BYTES_MAX];
    agreement_init(&a);

    /* The second record is a proposal that has lost. The third one shows that its view counts somewhere. */
    for (int32_t i = 0; i < 3; i++) {
        const struct cluster_view view = {.epoch = 4, .count = i == 0 ? 1 : 0};
        const struct cluster_record r = {.view = {bytes, view_encode(&view, i < 2, bytes)}};
        struct cluster_view next;
        agreement_note(&a, &roster, &r);

        CHECK_EQ(agreement_next(&a, &roster, false, &next), i == 2);
        CHECK(next.count == 1 && next.epoch == (i == 2 ? 6 : 4));
    }
}
