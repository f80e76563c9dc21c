/* Single situations. All times are simulated, with the default settings. */
#include "base/le.h"
#include "cluster/format.h"
#include "cluster/rig_test.h"

static struct sim_gateway *const gateways = sim.gateways;

static void begin_cluster(uint64_t seed, int32_t count) {
    sim_begin(seed);
    for (int32_t node = 0; node < count; node++)
        sim_start(node, node);
    sim_run(3000 + sim_below(1000));
    sim_check_calm();

    for (int32_t node = 0; node < count; node++)
        gateways[node].losses = 0;
}

static void end_calm(void) {
    sim_run(4000);
    sim_check_calm();
    sim_end();
}

static void write_many(int32_t slot, int32_t count) {
    for (int32_t i = 0; i < count; i++) {
        sim_write(sim_owner(slot), slot);
        sim_run(10);
    }
}

static void restart_alone(void) {
    sim_stop(gateways);
    sim_run(100);
    sim_start(0, 0);
    sim_await_owners(300);
}

/* ---- takeovers ---- */

TEST(only_the_slots_of_a_silent_gateway_are_overdue) {
    begin_cluster(1, 3);
    sim_kill(&gateways[1]);
    sim_run(2500);

    int32_t overdue = 0;
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++) {
        const struct cluster_slot view = cluster_slot(gateways[0].state, slot);
        CHECK_EQ(view.is_overdue, view.owner == gateways[1].node_id);
        overdue += view.is_overdue;
    }
    CHECK(overdue >= CLUSTER_SLOTS / 3);

    sim_await_owners(3500);
    end_calm();
}

TEST(after_a_crash_all_slots_have_owners_within_6_seconds_and_no_other_slot_moves) {
    for (int32_t i = 0; i < 20; i++) {
        int32_t count = 2 + i % 5;
        begin_cluster((uint64_t)i, count);
        sim.lag_ms = 20;
        sim_kill(&gateways[sim_below(count)]);
        sim_await_owners(6000);
        end_calm();
        for (int32_t node = 0; node < count; node++)
            SIM_CHECK(gateways[node].losses == 0);
    }
}

TEST(a_stop_flushes_and_all_slots_have_owners_within_700_ms) {
    for (int32_t i = 0; i < 20; i++) {
        begin_cluster((uint64_t)i, 2 + i % 5);
        sim.lag_ms = 20;
        sim.acks = 0;
        sim_stop(gateways);
        sim_await_owners(700);
        SIM_CHECK(!gateways->state && sim.acks == gateways->losses);
        end_calm();
    }
}

TEST(a_new_gateway_gets_its_share_and_the_era) {
    begin_cluster(1, 1);
    uint64_t era = cluster_era(gateways->state);
    for (int32_t node = 1; node < SIM_GATEWAYS; node++) {
        sim_start(node, node);
        sim_run(2500);
        sim_check_calm();
        CHECK_EQ(cluster_era(gateways[node].state), era);
    }
    sim_end();
}

TEST(a_lone_gateway_restarts_soon_and_begins_a_new_era) {
    begin_cluster(1, 1);
    uint64_t era = cluster_era(gateways->state);
    restart_alone();
    CHECK(cluster_era(gateways->state) != era);

    era = cluster_era(gateways->state);
    sim_kill(gateways);
    sim_start(0, 0);
    sim_await_owners(2800);
    CHECK(cluster_era(gateways->state) != era);
    end_calm();
}

TEST(a_late_confirmation_does_not_lengthen_the_lease) {
    begin_cluster(1, 1);
    while (gateways->flights[0].state != SIM_SENT || gateways->flights[0].request.verb != CLUSTER_APPEND)
        sim_run(1);
    gateways->paused_until_ms = sim.now_ms + 2500;
    sim_run(10);
    sim_cut(gateways, 10000);
    sim_run(4000);
    CHECK(cluster_slot(gateways->state, 0).lease_until_ms < sim.now_ms);
    sim_end();
}

TEST(an_election_in_any_partition_moves_no_slot) {
    for (int32_t i = 0; i < 10; i++) {
        begin_cluster((uint64_t)i, 3);
        sim.partitions[i % 2].down_until_ms = sim.now_ms + 12000;
        write_many(0, 1);
        sim_run(11000);
        CHECK(!sim_owner(0));
        CHECK_EQ(sim_owner(1) != NULL, i % 2);
        CHECK_EQ(sim.last_status, i % 2 ? ST_TIMED_OUT : ST_OK);
        end_calm();
        CHECK_EQ(gateways[0].losses + gateways[1].losses + gateways[2].losses, 0);
    }
}

TEST(the_silence_of_a_gateway_counts_during_an_election) {
    for (int32_t i = 0; i < 40; i++) {
        begin_cluster((uint64_t)i, 3);
        sim_kill(&gateways[i % 3]);
        const int64_t election_end_ms = sim.now_ms + 6000;
        for (int32_t partition = 0; partition < CLUSTER_PARTITIONS; partition++)
            sim.partitions[partition].down_until_ms = election_end_ms;
        sim_run(6000);
        const struct sim_gateway *other = &gateways[(i + 1) % 3];
        while (cluster_lease_until_ms(other->state) < sim.now_ms) {
            CHECK(sim.now_ms < election_end_ms + 4000);
            sim_run(1);
        }
        CHECK(cluster_is_changing(other->state) || other->listed == 2);

        sim_await_owners(election_end_ms + 4000 - sim.now_ms);
        CHECK(other->listed == 2 && !cluster_is_changing(other->state));
        end_calm();
    }
}

/* The epochs that gateways would name in Metadata now. */
static void check_one_epoch_is_named(int32_t *highest) {
    for (int32_t i = 0; i < 3; i++) {
        const struct cluster_state *c = gateways[i].state;
        if (!c || cluster_phase(c) != CLUSTER_SERVING || cluster_is_changing(c))
            continue;

        CHECK(cluster_epoch(c) >= *highest);
        *highest = cluster_epoch(c);
    }
}

TEST_COSTLY(no_gateway_names_an_older_view_after_another_has_named_a_new_one) { /* D4-12 */
    for (int32_t i = 0; i < 40; i++) {
        begin_cluster((uint64_t)i, 3);
        sim_run(3000);
        int32_t highest = 0;
        check_one_epoch_is_named(&highest);
        const int32_t before = highest;

        (i % 2 ? sim_kill : sim_stop)(&gateways[i % 3]);
        for (int32_t ms = 0; ms < 8000; ms++) {
            sim_run(1);
            check_one_epoch_is_named(&highest);
        }
        CHECK(highest > before);
        end_calm();
    }
}

TEST(a_gateway_that_cannot_reach_one_partition_leaves_that_slot) {
    begin_cluster(1, 2);
    struct sim_gateway *g = sim_owner(0);
    g->cut_until_ms[1] = INT64_MAX;
    sim_write(g, 0);
    sim_run(23000);
    CHECK(sim_owner(0) && sim_owner(0) != g);
    CHECK_EQ(g->problems[CLUSTER_SLOT_STUCK], 1);
    end_calm();
}

/* ---- standby (G-27) ---- */

TEST(a_gateway_that_lacks_a_node_stands_by_with_the_agreed_view_and_keeps_its_node_id) {
    begin_cluster(1, 3);
    sim_cut_node(&gateways[1], 2, 30000);
    sim_run(4500);
    const int32_t epoch = gateways[0].epoch;
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++)
        CHECK(sim_owner(slot) && sim_owner(slot) != &gateways[1]);

    const struct sim_gateway *twin = sim_start(3, 1);
    sim_run(25000);
    CHECK_EQ(twin->problems[CLUSTER_ID_IN_USE], 1);
    CHECK(cluster_is_standby(gateways[1].state) && sim.now_ms < cluster_lease_until_ms(gateways[1].state));
    for (int32_t i = 0; i < 3; i++)
        CHECK(gateways[i].listed == 2 && gateways[i].epoch == epoch);
    end_calm();
}

TEST(no_gateway_stands_by_for_a_node_that_all_lose_at_slightly_different_times) {
    begin_cluster(1, 3);
    const int32_t epoch = gateways[0].epoch;
    for (int32_t i = 0; i < 3; i++) {
        gateways[i].lacks_until_ms[2] = INT64_MAX;
        sim_run(800);
    }

    end_calm();
    CHECK_EQ(gateways[0].epoch, epoch);
}

TEST(a_gateway_that_stands_by_serves_again_when_the_better_one_dies) {
    begin_cluster(1, 2);
    gateways[0].lacks_until_ms[2] = INT64_MAX;
    sim_run(5000);
    CHECK(cluster_is_standby(gateways[0].state));

    sim_kill(&gateways[1]);
    sim_await_owners(6000);
    end_calm();
}

TEST(a_standby_outlasts_a_short_dip_of_the_better_gateway_but_not_a_lasting_tie) {
    begin_cluster(1, 2);
    gateways[0].lacks_until_ms[2] = INT64_MAX;
    sim_run(5000);

    gateways[1].lacks_until_ms[1] = INT64_MAX;
    sim_run(12000);
    CHECK(cluster_is_standby(gateways[0].state));
    sim_run(10000);
    end_calm();
}

TEST(a_gateway_that_restarts_beside_a_standby_knows_it_and_keeps_the_era) {
    struct cluster_gateway standbys[CLUSTER_GATEWAYS_MAX];
    begin_cluster(1, 2);
    const uint64_t era = cluster_era(gateways[0].state);
    gateways[0].lacks_until_ms[2] = sim.now_ms + 20000;
    sim_run(5000);

    sim_kill(&gateways[1]);
    sim_start(1, 1);
    sim_run(3500);
    CHECK(cluster_era(gateways[1].state) == era);
    sim_run(11000);
    CHECK(cluster_standbys(gateways[1].state, standbys) == 1 && standbys[0].listeners[0].port == 9000);
    end_calm();
}

TEST(a_standby_ends_as_soon_as_the_better_gateway_begins_to_stop) {
    begin_cluster(1, 2);
    gateways[0].lacks_until_ms[2] = INT64_MAX;
    sim_run(5000);

    gateways[1].never_flushes = true;
    sim_stop(&gateways[1]);
    sim_await_owners(3000);
    end_calm();
}

/* ---- node ids ---- */

TEST(a_node_id_in_use_ends_the_start_and_changes_nothing) {
    begin_cluster(1, 2);
    const struct sim_gateway *twin = sim_start(2, 0);
    sim_run(1000);
    CHECK(!twin->state);
    CHECK_EQ(twin->problems[CLUSTER_ID_IN_USE], 1);
    end_calm();
    CHECK_EQ(gateways[0].losses + gateways[1].losses, 0);
}

TEST(of_two_simultaneous_starts_with_one_node_id_one_serves) {
    for (uint64_t seed = 0; seed < 20; seed++) {
        sim_begin(seed);
        sim_start(0, 7);
        sim_start(1, 7);
        end_calm();
        CHECK_EQ(gateways[0].problems[CLUSTER_ID_IN_USE] + gateways[1].problems[CLUSTER_ID_IN_USE], 1);
    }
}

TEST(a_paused_gateway_whose_node_id_was_taken_ends) {
    for (int64_t pause_ms = 5000; pause_ms < 200000; pause_ms *= 30) {
        begin_cluster(1, 2);
        gateways->paused_until_ms = sim.now_ms + pause_ms;
        const struct sim_gateway *twin = sim_start(2, 0);
        sim_run(pause_ms + 1500);
        CHECK(!gateways->state && twin->state);
        CHECK_EQ(gateways->problems[CLUSTER_ID_TAKEN], 1);
        end_calm();
    }
}

static void store_hellos(int32_t count, uint64_t serial) {
    for (int32_t node = 1; node <= count; node++) {
        uint8_t data[100];
        struct cluster_record r = {
            .type = FORMAT_HELLO, .node_id = node, .incarnation = (uint64_t)node << 32, .serial = serial};
        uint8_t *end =
            format_put_listener(format_put_record(data, &r), &(struct cluster_listener){.port = 9000 + node});
        sim_store(0, (struct bytes){data, (int32_t)(end - data)});
    }
}

TEST(a_released_slot_waits_5_seconds_for_a_slow_heir_and_is_then_claimed_again) {
    begin_cluster(1, 1);
    for (uint64_t second = 1; second <= 8; second++) {
        store_hellos(1, second);
        sim_run(1000);
        if (second == 2)
            sim.partitions[1].appends = 0;
        if (second == 5)
            CHECK(gateways->losses == CLUSTER_SLOTS / 2 && sim.partitions[1].appends == 0);
    }
    CHECK(sim.partitions[1].appends > 0);
    sim_end();
}

TEST(a_full_cluster_ends_the_start) {
    sim_begin(1);
    store_hellos(CLUSTER_GATEWAYS_MAX, 1);
    sim_start(0, 0);
    sim_run(100);
    store_hellos(CLUSTER_GATEWAYS_MAX, 2);
    sim_run(500);
    CHECK(!gateways->state && gateways->problems[CLUSTER_FULL] == 1);
    sim_end();
}

/* ---- damaged logs ---- */

TEST(foreign_messages_are_skipped_in_all_partitions_with_one_warning_each) {
    begin_cluster(1, 1);
    write_many(0, 20);
    for (int32_t i = 0; i < 10 * CLUSTER_PARTITIONS; i++)
        sim_store(i % CLUSTER_PARTITIONS, (struct bytes){(const uint8_t *)"hello", 5});
    sim_store(0, (struct bytes){(const uint8_t *)"\1damaged", 8});

    restart_alone();
    sim_check_calm();
    CHECK_EQ(gateways->problems[CLUSTER_SKIPPED], CLUSTER_PARTITIONS);
    CHECK_EQ(gateways->problems[CLUSTER_UNREADABLE] + gateways->problems[CLUSTER_LOG_CHANGED], 0);
    sim_end();
}

static const struct bytes version_2 = {(const uint8_t *)"\2later", 6};

TEST(an_unknown_version_in_the_list_ends_the_start_before_any_append) {
    sim_begin(1);
    sim_store(0, version_2);
    sim_start(0, 0);
    sim_run(1000);
    CHECK(!gateways->state && gateways->problems[CLUSTER_UNREADABLE] == 1);
    CHECK(strstr(sim.last_problem, "unknown version 2"));
    CHECK_EQ(sim.partitions[0].appends, 0);
    sim_end();
}

TEST(an_unknown_version_in_a_slot_gives_one_error_and_no_append) {
    begin_cluster(1, 3);
    sim_kill(sim_owner(0));
    sim_store(1, version_2);
    sim.partitions[1].appends = 0;
    sim_run(30000);

    CHECK_EQ(sim.partitions[1].appends, 0);
    for (int32_t node = 0; node < 3; node++)
        CHECK_EQ(gateways[node].problems[CLUSTER_UNREADABLE], gateways[node].state != NULL);
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++)
        CHECK_EQ(sim_owner(slot) != NULL, slot != 0);
    sim_end();
}

TEST(a_write_after_an_unknown_version_is_not_acknowledged) {
    begin_cluster(1, 1);
    sim_store(1, version_2);
    write_many(0, 1);
    sim_run(5000);
    CHECK_EQ(sim.last_status, ST_NOT_COORDINATOR);
    CHECK(!sim_owner(0) && gateways->problems[CLUSTER_UNREADABLE] == 1);
    sim_end();
}

TEST(a_recreated_log_is_noticed_without_a_hint_also_without_offsets) {
    for (int32_t i = 0; i < 6; i++) {
        begin_cluster((uint64_t)i, 1 + i / 2);
        write_many(0, 500);
        sim_run(60000);
        sim.no_offset_percent = i % 2 * 100;
        for (int32_t partition = 0; partition < CLUSTER_PARTITIONS; partition++)
            sim_lose(partition, INT32_MAX);
        sim_run(i % 2 ? 12000 : 0);
        end_calm();
        CHECK(gateways->problems[CLUSTER_LOG_CHANGED] > 0);
    }
}

TEST(a_log_that_seems_to_change_at_each_append_is_read_again_about_once_a_second) {
    begin_cluster(1, 1);
    sim.repeats_offset = sim.has_lost_records = true;
    sim_write(gateways, 0);
    sim_run(5000);

    CHECK(gateways[0].problems[CLUSTER_LOG_CHANGED] > 0);
    CHECK(gateways[0].problems[CLUSTER_LOG_CHANGED] <= 7 * CLUSTER_PARTITIONS);
    for (int32_t i = 0; i < CLUSTER_PARTITIONS; i++)
        CHECK(sim.partitions[i].appends < 40);

    sim.repeats_offset = false;
    end_calm();
}

TEST(a_slot_that_was_trimmed_too_far_continues_with_a_warning) {
    begin_cluster(1, 1);
    write_many(0, 100);
    sim_kill(gateways);
    sim.is_unchecked = true;
    sim.partitions[1].first = sim.partitions[1].count - 2;

    sim_start(0, 0);
    sim_await_owners(3000);
    struct bytes last = slot_table_get(cluster_slot(gateways->state, 0).table, STR("\0"),
                                       (struct bytes){(const uint8_t *)"", 1});
    CHECK(last.len == 4 && le_get32(last.ptr) == sim.writes);
    CHECK_EQ(gateways->problems[CLUSTER_LOG_CHANGED], 1);
    sim_end();
}

TEST(late_records_with_a_trimmed_base_lose_no_key) {
    begin_cluster(1, 1);
    write_many(0, 500);
    sim_kill(gateways);
    const struct sim_row old = sim.partitions[1].rows[10];
    for (int32_t i = 0; i < 10; i++)
        sim_store(1, (struct bytes){old.data, old.len});

    sim_start(0, 0);
    end_calm();
    CHECK_EQ(gateways->problems[CLUSTER_LOG_CHANGED], 0);
}

/* ---- costs and limits ---- */

TEST(an_idle_gateway_appends_once_a_second_and_leaves_the_slots_alone) {
    begin_cluster(1, 3);
    for (int32_t i = 0; i < CLUSTER_PARTITIONS; i++)
        sim.partitions[i].appends = sim.partitions[i].reads = 0;
    sim_run(20000);

    CHECK(sim.partitions[0].appends / 3 <= 20 && sim.partitions[0].reads / 3 <= 120);
    for (int32_t i = 1; i < CLUSTER_PARTITIONS; i++)
        CHECK_EQ(sim.partitions[i].appends + sim.partitions[i].reads, 0);
    sim_end();
}

TEST(a_write_costs_one_append_and_simultaneous_writes_share_it) {
    struct sim_partition *p = &sim.partitions[1];
    sim_begin(1);
    sim.settings = cluster_defaults();
    sim.retained_bytes = CLUSTER_RETAINED_BYTES;
    sim_start(0, 0);
    sim_await_owners(300);

    p->appends = p->reads = 0;
    write_many(0, 3000);
    for (int32_t i = 0; i < 100; i++)
        sim_write(gateways, 0);
    sim_run(10);
    CHECK(sim.acks == 3100 && p->appends == 3001 && p->reads == 0);
    sim_end();
}

TEST(a_takeover_reads_only_the_end_of_a_long_log) {
    begin_cluster(1, 1);
    sim.retained_bytes = CLUSTER_RETAINED_BYTES;
    write_many(0, 2000);
    sim.partitions[1].messages_read = 0;
    restart_alone();
    CHECK(sim.partitions[1].messages_read < 40);
    sim_end();
}

TEST(claims_without_writes_push_no_key_out_of_the_log) {
    begin_cluster(1, 1);
    write_many(0, 100);
    for (int32_t i = 0; i < 300; i++) {
        sim_kill(gateways);
        sim_start(0, 0);
        sim_await_owners(3000);
    }
    end_calm();
}

static void note_status(struct cluster_write *, enum status status) {
    sim.last_status = status;
}

static enum status write_one(enum slot_action action, struct str group, int32_t value_bytes) {
    static uint8_t zeros[4 << 20];
    struct slot_change change = {action, group, {zeros, 1}, {zeros, value_bytes}};
    struct cluster_write write = {0, gateways->tenures[0], &change, 1, INT64_MAX, note_status, {0}};
    enum status st = cluster_write(gateways->state, &write);
    gateways->wake_ms = 0;
    sim_run(100);
    return st ? st : sim.last_status;
}

TEST_COSTLY(a_full_table_refuses_only_growth_and_fits_into_the_retained_log) {
    const int32_t large = (4 << 20) - 200;
    sim_begin(1);
    sim.settings = cluster_defaults();
    sim.retained_bytes = CLUSTER_RETAINED_BYTES;
    sim.is_unchecked = true;
    sim_start(0, 0);
    CHECK_EQ(write_one(SLOT_SET, STR("a"), 1), ST_NOT_COORDINATOR);
    sim_await_owners(300);

    CHECK_EQ(write_one(SLOT_SET, STR("a"), 4 << 20), ST_TOO_BIG);
    CHECK_EQ(write_one(SLOT_SET, STR("a"), large), ST_OK);
    for (int32_t i = 0; i < 20; i++)
        CHECK_EQ(write_one(SLOT_SET, STR("b"), large), ST_OK);
    sim_kill(gateways);
    sim_start(0, 0);
    sim_await_owners(3000);

    CHECK_EQ(write_one(SLOT_SET, STR("c"), 1000), ST_POLICY);
    CHECK_EQ(write_one(SLOT_DELETE_KEY, STR("a"), 0), ST_OK);
    CHECK_EQ(write_one(SLOT_SET, STR("c"), 1000), ST_OK);
    sim_end();
}

TEST_OOM(a_gateway_recovers_from_any_failed_allocation) {
    sim_begin(1);
    if (sim_start(0, 0)->state) {
        sim_await_owners(3000);
        write_many(0, 1);
        sim_run(500);
        sim_await_owners(3000);
    }
    sim_end();
}
