#include "cluster/rig_test.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/le.h"

/* The model allocates with cmocka, so that TEST_OOM fails only the allocations of the gateways. */
struct sim_world sim;

#define EACH_GATEWAY(g) \
    for (struct sim_gateway * (g) = sim.gateways; (g) < sim.gateways + SIM_GATEWAYS; (g)++)

void sim_fail(const char *condition, const char *file, int line) {
    fail_msg("%s:%d: CLUSTER_SEED=%" PRIu64 " at %" PRId64 " ms: %s", file, line, sim.seed, sim.now_ms,
             condition);
    abort();
}

static uint64_t next_random(void) {
    uint64_t z = sim.random += 0x9e3779b97f4a7c15U;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9U;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebU;
    return z ^ (z >> 31);
}

int32_t sim_below(int32_t limit) {
    return (int32_t)(next_random() % (uint64_t)limit);
}

static bool happens(int32_t percent) {
    return sim_below(100) < percent;
}

static int64_t clock_of(const struct sim_gateway *g) {
    return sim.now_ms * g->clock_percent / 100;
}

/* ---- the true state of a slot ---- */

static uint64_t digest_of(const struct sim_truth *t) {
    uint64_t digest = 0;
    for (int group = 0; group < SIM_GROUPS; group++)
        for (int key = 0; key < SIM_KEYS; key++)
            digest = digest * 1000003 + t->values[group][key];
    return digest;
}

static void apply_changes(struct sim_truth *t, const struct sim_row *row) {
    bool is_copy = t->head >= 0;
    for (const uint8_t *at = row->data + 46; at < row->data + row->len;) {
        uint8_t action = at[0], group = at[3];
        if (action == 3) {
            memset(t->values[group], 0, sizeof t->values[group]);
            at += 10;
            continue;
        }

        uint8_t key = at[6];
        uint32_t number = action == 1 ? le_get32(at + 11) : 0;
        if (group == 0 && number != t->values[0][0]) {
            SIM_CHECK(number > t->values[0][0]);
            sim.has_counted[number] = true;
            is_copy = false;
        }
        SIM_CHECK(!is_copy || t->values[group][key] == number);
        t->values[group][key] = number;
        at += 11 + le_get32(at + 7);
    }
}

static void judge(int32_t partition, const struct sim_row *row) {
    struct sim_truth *t = &sim.partitions[partition].truth;
    if (partition == 0 || sim.is_unchecked || row->data[0] != 1)
        return;
    if (t->head >= 0 &&
        ((int64_t)le_get64(row->data + 22) != t->head || le_get64(row->data + 30) != t->head_id))
        return;

    uint64_t writer = le_get64(row->data + 6);
    SIM_CHECK(row->data[1] == 4 || t->head < 0 || writer == t->owner);
    apply_changes(t, row);
    t->base = t->head < 0 ? row->offset : (int64_t)le_get64(row->data + 38);
    t->head = row->offset;
    t->head_id = writer + le_get64(row->data + 14);
    t->owner = writer;

    EACH_GATEWAY(g) {
        if (g->incarnation == writer)
            g->digests[partition - 1] = digest_of(t);
    }
}

static void check_table(const struct sim_gateway *g, int32_t slot) {
    const struct slot_table *table = cluster_slot(g->state, slot).table;
    struct sim_truth seen = {0};
    if (sim.is_unchecked)
        return;

    for (size_t i = 0; i < slot_table_count(table); i++) {
        const struct slot_group *group = slot_table_at(table, i);
        SIM_CHECK(slot_group_count(group) > 0);
        for (size_t k = 0; k < slot_group_count(group); k++) {
            struct slot_pair pair = slot_group_at(group, k);
            seen.values[(uint8_t)slot_group_name(group).ptr[0]][pair.key.ptr[0]] = le_get32(pair.value.ptr);
        }
    }
    SIM_CHECK(digest_of(&seen) == g->digests[slot]);
    SIM_CHECK(slot_table_bytes(table) <= sim.settings.table_bytes_max);
}

static bool has_lease(const struct sim_gateway *g, int32_t slot) {
    return g->state && g->tenures[slot] && clock_of(g) < cluster_slot(g->state, slot).lease_until_ms;
}

static void check_lease(const struct sim_gateway *g, int32_t slot) {
    if (g->incarnation != sim.partitions[slot + 1].truth.owner && !sim.has_wrong_clocks &&
        !sim.has_lost_records && !sim.is_unchecked && !g->has_twin)
        SIM_CHECK(!has_lease(g, slot));
}

/* ---- the log ---- */

static struct sim_row row_of(int64_t offset, int64_t stored_ms, struct bytes record) {
    uint8_t *data = test_malloc((size_t)record.len);
    SIM_CHECK(data);
    return (struct sim_row){offset, stored_ms, memcpy(data, record.ptr, (size_t)record.len), record.len};
}

static int64_t stored_bytes(const struct sim_row *row) {
    return row->len + 320;
}

int64_t sim_store(int32_t partition, struct bytes record) {
    struct sim_partition *p = &sim.partitions[partition];
    if (powerof2(p->count)) {
        struct sim_row *rows = test_realloc(p->rows, (2 * (size_t)p->count + 1) * sizeof *rows);
        SIM_CHECK(rows);
        p->rows = rows;
    }

    int64_t offset = (p->count ? p->rows[p->count - 1].offset + 1 : 0) + (happens(sim.gap_percent) ? 3 : 0);
    struct sim_row *row = &p->rows[p->count++];
    *row = row_of(offset, sim.now_ms, record);
    judge(partition, row);

    for (p->bytes += stored_bytes(row); p->bytes > sim.retained_bytes;)
        p->bytes -= stored_bytes(&p->rows[p->first++]);
    if (partition > 0 && !sim.is_unchecked) {
        SIM_CHECK(p->truth.head < 0 || p->truth.base >= p->rows[p->first].offset);
        EACH_GATEWAY(g) {
            check_lease(g, partition - 1);
        }
    }
    return offset;
}

void sim_lose(int32_t partition, int32_t count) {
    struct sim_partition *p = &sim.partitions[partition];
    for (; count > 0 && p->count > 0; count--) {
        p->bytes -= stored_bytes(&p->rows[--p->count]);
        test_free(p->rows[p->count].data);
    }
    if (p->count == 0)
        p->bytes = p->first = 0;

    while (sim.late_count > 0)
        test_free(sim.late[--sim.late_count].data);

    sim.has_lost_records = true;
    p->truth = (struct sim_truth){.head = -1};
    for (int32_t i = 0; i < p->count; i++)
        judge(partition, &p->rows[i]);
    EACH_GATEWAY(g) {
        if (g->flights[partition].state != SIM_NONE)
            g->flights[partition].state = SIM_FAILED;
    }
}

static void store_later(const struct cluster_request *r, int32_t delay_ms_max) {
    if (r->verb == CLUSTER_APPEND && sim.late_count < SIM_LATE_MAX)
        sim.late[sim.late_count++] = row_of(r->partition, sim.now_ms + sim_below(delay_ms_max), r->record);
}

static void find_page(const struct sim_partition *p, struct sim_flight *f) {
    int64_t visible_ms = sim.now_ms - sim_below(sim.lag_ms + 1);
    int32_t to = p->count;
    while (to > p->first && p->rows[to - 1].stored_ms > visible_ms)
        to--;

    f->from = MAX(p->first, to - f->request.count);
    if (f->request.verb == CLUSTER_READ)
        for (f->from = to; f->from > p->first && p->rows[f->from - 1].offset >= f->request.offset;)
            f->from--;
    f->to = MIN(to, f->from + MIN(f->request.count, sim.page_max));
}

static void serve(const struct sim_gateway *g, struct sim_flight *f) {
    int32_t partition = f->request.partition;
    struct sim_partition *p = &sim.partitions[partition];
    if (happens(sim.fault_percent))
        store_later(&f->request, happens(70) ? 100 : 15000);

    bool is_lost =
        sim.now_ms < MAX(p->down_until_ms, g->cut_until_ms[partition]) || happens(sim.fault_percent);
    if (is_lost && happens(sim.fault_percent * 3))
        store_later(&f->request, 3000);
    else if (!is_lost && f->request.verb == CLUSTER_APPEND)
        f->offset = sim_store(partition, f->request.record);
    else if (!is_lost)
        find_page(p, f);

    f->state = is_lost || happens(sim.fault_percent) ? SIM_FAILED : SIM_ANSWERED;
    f->due_ms = sim.now_ms + 1 + sim_below(f->state == SIM_FAILED && happens(30) ? 2000 : 4);
}

/* ---- gateways ---- */

static void drive(struct sim_gateway *g) {
    int32_t reach = 0;
    for (int32_t node = 0; node < SIM_NODES; node++)
        reach += sim.now_ms >= g->lacks_until_ms[node];
    cluster_set_reach(g->state, reach, reach);

    struct cluster_request request;
    while (cluster_next(g->state, clock_of(g), &request)) {
        struct sim_flight *f = &g->flights[request.partition];
        SIM_CHECK(f->state == SIM_NONE);
        *f = (struct sim_flight){
            .state = SIM_SENT, .request = request, .due_ms = sim.now_ms + 1 + sim_below(4)};
        sim.partitions[request.partition].appends += request.verb == CLUSTER_APPEND;
        sim.partitions[request.partition].reads += request.verb != CLUSTER_APPEND;
    }

    int64_t wake_ms = cluster_wake_ms(g->state);
    g->wake_ms = wake_ms == INT64_MAX ? wake_ms : wake_ms * 100 / g->clock_percent + 1;
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++)
        check_lease(g, slot);

    SIM_CHECK(cluster_phase(g->state) != CLUSTER_FAILED || g->has_twin || g->problems[CLUSTER_UNREADABLE] ||
              g->problems[CLUSTER_FULL]);
    if (cluster_phase(g->state) >= CLUSTER_STOPPED)
        sim_kill(g);
}

static void answer(struct sim_gateway *g, int32_t partition) {
    static struct cluster_message page[1000];
    struct sim_partition *p = &sim.partitions[partition];
    const struct sim_flight f = g->flights[partition];
    g->flights[partition].state = SIM_NONE;

    if (f.state == SIM_FAILED) {
        cluster_failed(g->state, clock_of(g), partition);
    } else if (f.request.verb == CLUSTER_APPEND) {
        const int64_t offset = sim.repeats_offset ? 0 : f.offset;
        cluster_appended(g->state, clock_of(g), partition, happens(sim.no_offset_percent) ? -1 : offset);
    } else {
        for (int32_t i = f.from; i < f.to; i++)
            page[i - f.from] = (struct cluster_message){p->rows[i].offset, {p->rows[i].data, p->rows[i].len}};
        p->messages_read += f.to - f.from;
        cluster_page(g->state, clock_of(g), partition, page, f.to - f.from);
    }
    g->wake_ms = sim.now_ms;
}

/* Returns the time of the gateway's next event. */
static int64_t step(struct sim_gateway *g) {
    bool is_awake = sim.now_ms >= g->paused_until_ms;
    for (int32_t i = 0; i < CLUSTER_PARTITIONS; i++) {
        struct sim_flight *f = &g->flights[i];
        if (f->state == SIM_SENT && f->due_ms <= sim.now_ms)
            serve(g, f);
        else if (f->state != SIM_NONE && f->due_ms <= sim.now_ms && is_awake)
            answer(g, i);
    }
    if (is_awake && g->wake_ms <= sim.now_ms)
        drive(g);

    int64_t next_ms = MAX(g->wake_ms, g->paused_until_ms);
    for (const struct sim_flight *f = g->flights; f < g->flights + CLUSTER_PARTITIONS; f++)
        if (f->state != SIM_NONE)
            next_ms = MIN(next_ms, f->state == SIM_SENT ? f->due_ms : MAX(f->due_ms, g->paused_until_ms));
    return next_ms;
}

void sim_run(int64_t for_ms) {
    for (int64_t end_ms = sim.now_ms + for_ms; sim.now_ms < end_ms;) {
        int64_t next_ms = end_ms;
        EACH_GATEWAY(g) {
            int64_t due_ms = g->state ? step(g) : end_ms;
            next_ms = MIN(next_ms, due_ms);
        }

        for (int32_t i = sim.late_count - 1; i >= 0; i--) {
            struct sim_row row = sim.late[i];
            next_ms = MIN(next_ms, row.stored_ms);
            if (row.stored_ms <= sim.now_ms) {
                sim.late[i] = sim.late[--sim.late_count];
                sim_store((int32_t)row.offset, (struct bytes){row.data, row.len});
                test_free(row.data);
            }
        }
        sim.now_ms = MAX(next_ms, sim.now_ms + 1);
    }
}

static void on_won(struct cluster_events *events, int32_t slot) {
    struct sim_gateway *g = container_of(events, struct sim_gateway, events);
    SIM_CHECK(!g->tenures[slot]);
    g->tenures[slot] = cluster_slot(g->state, slot).tenure;
    check_table(g, slot);
}

static void on_leaving(struct cluster_events *events, int32_t slot) {
    struct sim_gateway *g = container_of(events, struct sim_gateway, events);
    SIM_CHECK(g->tenures[slot] && !has_lease(g, slot));
    sim_write(g, slot);
    if (!g->never_flushes)
        cluster_flushed(g->state, slot);
}

static void on_lost(struct cluster_events *events, int32_t slot) {
    struct sim_gateway *g = container_of(events, struct sim_gateway, events);
    SIM_CHECK(g->tenures[slot] && !cluster_slot(g->state, slot).is_held);
    g->tenures[slot] = 0;
    g->losses++;
}

static void on_listed(struct cluster_events *events) {
    struct sim_gateway *g = container_of(events, struct sim_gateway, events);
    struct cluster_gateway all[CLUSTER_GATEWAYS_MAX];
    g->listed = cluster_gateways(g->state, all);
    uint64_t nodes = 0;
    for (int32_t i = 0; i < g->listed; i++) {
        nodes |= UINT64_C(1) << all[i].node_id % 64;
        SIM_CHECK(str_equal(all[i].rack, STR("zone")) ==
                  (all[i].node_id == 2 && all[i].listeners[0].host.len > 0));
        SIM_CHECK(i == 0 || all[i - 1].node_id < all[i].node_id);
        SIM_CHECK(all[i].listeners_count == 1 && all[i].listeners[0].port == 9000 + all[i].node_id);
    }

    /* An epoch never goes back, and has the same gateways wherever it is shown. */
    const int32_t epoch = cluster_epoch(g->state);
    if (epoch < 0)
        return;
    SIM_CHECK(epoch >= g->epoch && epoch < SIM_EPOCHS_MAX);
    SIM_CHECK(sim.has_lost_records || !sim.views[epoch] || sim.views[epoch] == nodes);
    g->epoch = epoch;
    sim.views[epoch] = nodes;
}

static void on_problem(struct cluster_events *events, enum cluster_problem problem, const char *text) {
    container_of(events, struct sim_gateway, events)->problems[problem]++;
    snprintf(sim.last_problem, sizeof sim.last_problem, "%s", text);
}

struct sim_gateway *sim_start(int32_t index, int32_t node_id) {
    struct sim_gateway *g = &sim.gateways[index];
    SIM_CHECK(!g->state);
    *g = (struct sim_gateway){
        .events = {on_won, on_leaving, on_lost, on_listed, on_problem},
        .incarnation = next_random(),
        .node_id = node_id,
        .clock_percent = sim.has_wrong_clocks ? 50 + sim_below(100) : 100,
        .listed = 1,
    };
    EACH_GATEWAY(twin) {
        if (twin->state && twin->node_id == node_id)
            twin->has_twin = g->has_twin = true;
    }

    struct cluster_listener listener = {STR("PLAIN"), STR("host"), 9000 + node_id};
    struct cluster_settings settings = sim.settings;
    settings.self = (struct cluster_gateway){node_id, &listener, 1, node_id == 2 ? STR("zone") : STR("")};
    settings.incarnation = g->incarnation;
    enum status st = cluster_new(&settings, &g->events, &g->state);
    SIM_CHECK(st == ST_OK || st == ST_NO_MEMORY);
    return g;
}

void sim_stop(struct sim_gateway *g) {
    cluster_stop(g->state);
    g->wake_ms = 0;
}

void sim_kill(struct sim_gateway *g) {
    for (struct sim_flight *f = g->flights; f < g->flights + CLUSTER_PARTITIONS; f++) {
        if (f->state == SIM_SENT)
            store_later(&f->request, 100);
        f->state = SIM_NONE;
    }
    cluster_free(g->state);
    g->state = NULL;
}

void sim_cut(struct sim_gateway *g, int64_t for_ms) {
    for (int32_t i = 0; i < CLUSTER_PARTITIONS; i++)
        g->cut_until_ms[i] = sim.now_ms + for_ms;
}

void sim_cut_node(struct sim_gateway *g, int32_t node, int64_t for_ms) {
    g->lacks_until_ms[node] = sim.now_ms + for_ms;
    for (int32_t i = node; i < CLUSTER_PARTITIONS; i += SIM_NODES)
        g->cut_until_ms[i] = sim.now_ms + for_ms;
}

/* ---- clients ---- */

struct sim_call {
    struct cluster_write write;
    struct sim_gateway *gateway;
    struct slot_change changes[2];
    uint8_t value[200];
};

static void on_written(struct cluster_write *write, enum status status) {
    struct sim_call *call = container_of(write, struct sim_call, write);
    if (status == ST_OK || status == ST_POLICY)
        SIM_CHECK(sim.is_unchecked || sim.has_counted[le_get32(call->value)] == (status == ST_OK));
    if (status == ST_OK)
        check_table(call->gateway, write->slot);

    sim.acks += status == ST_OK;
    sim.last_status = status;
    sim.open_writes--;
    test_free(call);
}

void sim_write(struct sim_gateway *g, int32_t slot) {
    static const uint8_t names[SIM_GROUPS] = {0, 1, 2, 3, 4, 5};
    if (!g->state || !g->tenures[slot] || sim.now_ms < g->paused_until_ms)
        return;

    struct sim_call *call = test_calloc(1, sizeof *call);
    SIM_CHECK(call && ++sim.writes < SIM_WRITES_MAX);
    le_set32(call->value, sim.writes);
    call->gateway = g;
    call->changes[0] = (struct slot_change){SLOT_SET, {(const char *)names, 1}, {names, 1}, {call->value, 4}};

    /* Most keys are seldom written, so that only copies keep them in the log. */
    struct slot_change *change = &call->changes[1];
    change->action = happens(85) ? SLOT_SET : happens(70) ? SLOT_DELETE_KEY : SLOT_DELETE_GROUP;
    change->group = (struct str){(const char *)names + 1 + (happens(85) ? 0 : sim_below(SIM_GROUPS - 1)), 1};
    if (change->action != SLOT_DELETE_GROUP)
        change->key = (struct bytes){names + sim_below(SIM_KEYS), 1};
    if (change->action == SLOT_SET)
        change->value = (struct bytes){call->value, 4 + sim_below(sizeof call->value - 4)};

    call->write =
        (struct cluster_write){slot, g->tenures[slot], call->changes, 2, clock_of(g) + 5000, on_written, {0}};
    SIM_CHECK(cluster_write(g->state, &call->write) == ST_OK);
    sim.open_writes++;
    g->wake_ms = 0;
}

static bool is_running(const struct sim_gateway *g) {
    return g->state && sim.now_ms >= MAX(g->paused_until_ms, g->cut_until_ms[0]);
}

struct sim_gateway *sim_owner(int32_t slot) {
    struct sim_gateway *owner = NULL;
    int32_t count = 0;
    EACH_GATEWAY(g) {
        if (is_running(g) && has_lease(g, slot) && cluster_phase(g->state) == CLUSTER_SERVING) {
            owner = g;
            count++;
        }
    }
    return count == 1 ? owner : NULL;
}

static bool are_owners_known(void) {
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++) {
        const struct sim_gateway *owner = sim_owner(slot);
        if (!owner)
            return false;
        EACH_GATEWAY(g) {
            if (is_running(g) && cluster_slot(g->state, slot).owner != owner->node_id)
                return false;
        }
    }
    return true;
}

void sim_await_owners(int64_t limit_ms) {
    for (int64_t end_ms = sim.now_ms + limit_ms; !are_owners_known(); sim_run(50))
        SIM_CHECK(sim.now_ms < end_ms);
}

void sim_check_calm(void) {
    int32_t count = 0;
    SIM_CHECK(are_owners_known());
    EACH_GATEWAY(g) {
        count += is_running(g);
    }

    EACH_GATEWAY(g) {
        int32_t share = 0;
        if (!is_running(g))
            continue;
        for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++)
            share += g->tenures[slot] != 0;
        SIM_CHECK(abs(share * count - CLUSTER_SLOTS) < count);
        SIM_CHECK(g->listed == count && g->epoch == sim_owner(0)->epoch);
        for (int32_t later = g->epoch + 1; !sim.has_lost_records && later < SIM_EPOCHS_MAX; later++)
            SIM_CHECK(!sim.views[later]);
        SIM_CHECK(cluster_era(g->state) == cluster_era(sim_owner(0)->state));
    }

    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++) {
        SIM_CHECK(sim_owner(slot));
        sim_write(sim_owner(slot), slot);
        while (sim.open_writes > 0)
            sim_run(10);
        SIM_CHECK(sim.last_status == ST_OK || sim.last_status == ST_POLICY);
    }
}

void sim_begin(uint64_t seed) {
    memset(&sim, 0, sizeof sim);
    sim.seed = sim.random = seed;
    sim.now_ms = 100000;
    sim.settings = cluster_defaults();
    sim.settings.batch_bytes = 500;
    sim.settings.slack_bytes = 1000;
    sim.retained_bytes = 60000;
    sim.page_max = 1000;
    for (int32_t i = 0; i < CLUSTER_PARTITIONS; i++)
        sim.partitions[i].truth.head = -1;
}

void sim_end(void) {
    EACH_GATEWAY(g) {
        sim_kill(g);
    }
    SIM_CHECK(sim.open_writes == 0);

    for (int32_t i = 0; i < CLUSTER_PARTITIONS; i++) {
        sim_lose(i, INT32_MAX);
        test_free(sim.partitions[i].rows);
    }
}
