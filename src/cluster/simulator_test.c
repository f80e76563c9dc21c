/* Random histories. CLUSTER_HISTORIES sets their number, and CLUSTER_SEED the first seed. */
#include "cluster/rig_test.h"

enum { NODES = SIM_GATEWAYS - 1, BUSY_SLOTS = 3 };

static int32_t any_slot(void) {
    return sim_below(10) ? 7 * sim_below(BUSY_SLOTS) : sim_below(CLUSTER_SLOTS);
}

static int32_t any_partition(void) {
    return sim_below(3) ? 1 + any_slot() : 0;
}

static void lose_records(void) {
    bool is_recreated = sim_below(3) == 0;
    for (int32_t i = 0; i < CLUSTER_PARTITIONS; i++)
        sim_lose(i, is_recreated ? INT32_MAX : sim_below(5));

    for (struct sim_gateway *g = sim.gateways; g < sim.gateways + SIM_GATEWAYS; g++)
        if (g->state)
            cluster_doubt(g->state);
}

static void cause_fault(int32_t nodes, bool may_lose) {
    int32_t node = sim_below(nodes), kind = sim_below(20);
    struct sim_gateway *g = &sim.gateways[node];

    if (!g->state) {
        sim_start(node, node)->never_flushes = kind == 0;
    } else if (kind < 3) {
        sim_kill(g);
        if (kind == 0)
            sim_start(node, node);
    } else if (kind < 5) {
        sim_stop(g);
    } else if (kind < 9) {
        g->paused_until_ms = sim.now_ms + (kind < 7 ? 4000 + sim_below(2000) : sim_below(15000));
    } else if (kind == 9) {
        sim_cut(g, sim_below(12000));
    } else if (kind < 12) {
        g->cut_until_ms[any_partition()] = sim.now_ms + sim_below(15000);
    } else if (kind == 12) {
        sim.partitions[any_partition()].down_until_ms = sim.now_ms + 9000 + sim_below(3000);
    } else if (kind == 13 && !sim.gateways[NODES].state) {
        sim_start(NODES, node);
    } else if (kind == 14 && sim_below(2)) {
        sim_store(any_partition(), (struct bytes){(const uint8_t *)"foreign", 7});
        cluster_raise_epoch(g->state, g->epoch + 2);
    } else if (kind >= 16) {
        sim_cut_node(g, sim_below(SIM_NODES), sim_below(15000));
    } else if (may_lose) {
        lose_records();
    }
}

static void calm_down(void) {
    sim.fault_percent = 0;
    sim.lag_ms = 20;
    sim.page_max = 1000;
    sim_run(15000); /* the longest fault */

    sim_kill(&sim.gateways[NODES]);
    sim_kill(&sim.gateways[0]);
    sim_start(0, 0);
    sim_await_owners(sim.has_wrong_clocks ? 20000 : 10000);

    sim_run(4 * (int64_t)sim.settings.stuck_ms); /* until no slot is refused */
    sim_check_calm();
}

/* Gateway 0 reaches all nodes, so all slots and partitions must be at gateways that do. */
static void cut_others(int32_t nodes) {
    int32_t whole = 1;
    for (struct sim_gateway *g = sim.gateways + 1; g < sim.gateways + nodes; g++) {
        if (sim_below(3))
            sim_cut_node(g, sim_below(SIM_NODES), 20000);
        else
            whole += g->state != NULL;
    }

    sim_run(sim.has_wrong_clocks ? 19000 : 9000);
    SIM_CHECK(sim.gateways[0].listed == whole);
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++)
        SIM_CHECK(sim_owner(slot) && sim.now_ms >= sim_owner(slot)->cut_until_ms[slot + 1]);

    sim_run(20000 + 8 * (int64_t)sim.settings.stuck_ms);
    sim_check_calm();
}

static void run_history(uint64_t seed) {
    sim_begin(seed);
    sim.settings.table_bytes_max = 2000;
    sim.settings.stuck_ms = 6000;
    sim.fault_percent = sim_below(10);
    sim.gap_percent = sim_below(2) * 10;
    sim.no_offset_percent = sim_below(2) ? 0 : 50 + 50 * sim_below(2);
    sim.lag_ms = sim_below(2) ? 0 : sim_below(800);
    sim.page_max = sim_below(3) ? 1000 : 2 + sim_below(10);
    sim.has_wrong_clocks = sim_below(4) == 0;

    bool may_lose = sim_below(3) == 0;
    int32_t nodes = 1 + sim_below(NODES);
    for (int32_t node = 0; node < nodes; node++)
        sim_start(node, node);

    for (int32_t i = 0; i < 2000; i++) {
        if (sim_below(80) == 0)
            cause_fault(nodes, may_lose);

        /* Writes ignore the lease, so that only the order of the log protects them. */
        int32_t slot = any_slot();
        for (int32_t k = 0; k < SIM_GATEWAYS; k++)
            sim_write(&sim.gateways[k], slot);
        sim_run(sim_below(3) ? sim_below(100) : 0);
    }

    calm_down();
    cut_others(nodes);
    sim_end();
}

TEST_COSTLY(random_histories_keep_every_acknowledged_write) {
    uint64_t first = test_number("CLUSTER_SEED", 1),
             count = test_number("CLUSTER_HISTORIES", test_count(10, 40));
    int64_t acks = 0;
    for (uint64_t seed = first; seed < first + count; seed++) {
        run_history(seed);
        acks += sim.acks;
    }
    printf("%" PRIu64 " histories, %" PRId64 " acknowledged writes\n", count, acks);
}
