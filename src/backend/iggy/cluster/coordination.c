/*
 * The bridge's struct coordination. Other threads read the place and the owner of a slot as atomic numbers.
 * Each loop gets its own copy of the list of gateways, so that no request takes a lock.
 *
 * Clients keep asking the same gateway for brokers and coordinators. So a gateway that is cut off from Iggy
 * sends them away once the other gateways may have taken over: it leads no partition, drops its
 * groups, and names one of the others as their owner. A slot that no other gateway took is restored later.
 * That list gets the odd epoch after the last agreed one: clients follow it, and any later view outranks it.
 */
#include <stdio.h>
#include <sys/param.h>

#include "backend/iggy/cluster/log_impl.h"
#include "base/clock.h"
#include "base/mem.h"
#include "net/loop.h"
#include "net/op_join.h"

/* Both count from the end of the lease. An election in Iggy stops all gateways, so clients should stay. */
#define CUT_OFF_MS  2000
#define ELECTION_MS 16000 /* while Iggy's nodes may be electing */

#define ROTATION_MS 4000 /* for each step of gateways.rotation */

static const uint8_t members_kind = CLUSTER_LOG_MEMBERS;
static const struct bytes members_key = {&members_kind, 1};

static struct cluster_log *log_of(struct coordination *c) {
    return container_of(c, struct cluster_log, coordination);
}

/* ---- gateways ---- */

struct gateway_list {
    struct op delivery;
    struct gateway_list **place; /* in cluster_log.lists */
    struct arena memory;
    int32_t epoch;
    int64_t cut_off_ms; /* since when; 0: this gateway is not cut off */
    int32_t count, leaders_count;
    struct gateway all[];
};

static void gateway_list_free(struct gateway_list *list) {
    if (list)
        arena_release(&list->memory);
    mem_free(list);
}

static bool gateway_copy(const struct cluster_gateway *from, struct arena *a, struct gateway *out) {
    struct gateway_listener *listeners =
        arena_take_array(a, struct gateway_listener, (size_t)from->listeners_count + 1);
    if (!listeners)
        return false;

    for (int32_t i = 0; i < from->listeners_count; i++) {
        const struct cluster_listener *l = &from->listeners[i];
        listeners[i] = (struct gateway_listener){arena_printf(a, "%.*s", l->name.len, l->name.ptr),
                                                 arena_printf(a, "%.*s", l->host.len, l->host.ptr), l->port};
        if (listeners[i].name.len < 0 || listeners[i].host.len < 0)
            return false;
    }

    const struct str rack = from->rack.len > 0 ? arena_text(a, from->rack) : STR("");
    *out = (struct gateway){from->node_id, listeners, from->listeners_count, rack};
    return rack.len >= 0;
}

/* NULL: no memory. */
static struct gateway_list *gateway_list_new(const struct cluster_gateway *all, int32_t count) {
    struct gateway_list *list = mem_take_zeroed(1, sizeof *list + (size_t)count * sizeof list->all[0]);
    if (!list)
        return NULL;

    arena_init(&list->memory, NULL, 0, INT32_MAX);
    for (; list->count < count; list->count++) {
        if (!gateway_copy(&all[list->count], &list->memory, &list->all[list->count])) {
            gateway_list_free(list);
            return NULL;
        }
    }
    return list;
}

static void gateway_list_on_delivery(struct op *op) {
    struct gateway_list *list = container_of(op, struct gateway_list, delivery);
    gateway_list_free(*list->place);
    *list->place = list;
}

/* Without memory, or until a view outranks the shown one, lists_are_old stays set for the next step. */
static void publish_gateways(struct cluster_log *log) {
    const int32_t epoch = cluster_epoch(log->state) + log->is_cut_off;
    if (epoch < log->shown_epoch)
        return;
    log->shown_epoch = epoch;
    cluster_raise_epoch(log->state, epoch);

    const struct bridge *b = log->loop->bridge;
    struct cluster_gateway all[2 * CLUSTER_GATEWAYS_MAX];
    int32_t count = 0;
    for (int32_t i = 0, live = cluster_gateways(log->state, all); i < live; i++)
        if (!log->is_cut_off || all[i].node_id != log->membership.self.node_id)
            all[count++] = all[i];

    /* Those that stand by take over when no other one is left. */
    const int32_t listed_count = count + cluster_standbys(log->state, all + count);
    count = count > 0 ? count : listed_count;
    assert(count > 0);

    for (int i = 0; i < b->settings.loops_count; i++) {
        struct gateway_list *list = gateway_list_new(all, listed_count);
        if (!list)
            return;
        list->leaders_count = count;
        list->epoch = epoch;
        list->cut_off_ms = log->is_cut_off ? clock_ms() : 0;
        list->place = &log->lists[i];
        op_init(&list->delivery, b->per_loop[i].loop, gateway_list_on_delivery);
        loop_post(&list->delivery);
    }
    log->lists_are_old = false;
    counter_add(&log->metrics.gateways, count - counter_get(&log->metrics.gateways));

    char ids[CLUSTER_GATEWAYS_MAX * sizeof ",2147483647"] = "";
    for (int32_t i = 0, len = 0; i < count; i++)
        len += snprintf(ids + len, sizeof ids - (size_t)len, "%s%d", i > 0 ? "," : "", all[i].node_id);
    log_line(LOG_INFO, "cluster", "the live gateways have changed", LTEXT("node_ids", ids),
             LINT("epoch", epoch));
}

static struct gateways coordination_gateways(struct coordination *c) {
    struct bridge *b = log_of(c)->loop->bridge;
    const struct gateway_list *list = log_of(c)->lists[bridge_here(b) - b->per_loop];
    assert(list); /* posted before the listeners open */

    const int64_t steps = list->cut_off_ms > 0 ? (clock_ms() - list->cut_off_ms) / ROTATION_MS : 0;
    return (struct gateways){.all = list->all,
                             .count = list->leaders_count,
                             .epoch = list->epoch,
                             .rotation = (int32_t)(steps % list->leaders_count),
                             .is_cut_off = list->cut_off_ms > 0,
                             .standby_count = list->count - list->leaders_count};
}

static bool coordination_is_changing(struct coordination *c) {
    return atomic_load(&log_of(c)->is_changing);
}

static void coordination_raise_epoch(struct coordination *c, int32_t epoch_min) {
    _Atomic int32_t *asked = &log_of(c)->epoch_min;
    int32_t before = atomic_load(asked);
    while (before < epoch_min && !atomic_compare_exchange_weak(asked, &before, epoch_min))
        continue;
}

/* The owner can be newer than this loop's list. After a wrong guess, the client asks again. */
static int32_t coordination_owner(struct coordination *c, struct str group) {
    const int32_t owner = atomic_load(&log_of(c)->slots[cluster_slot_of(group)].owner);
    const struct gateways live = coordination_gateways(c);
    for (int32_t i = 0; i < live.count; i++)
        if (live.all[i].node_id == owner)
            return live.all[(i + live.rotation) % live.count].node_id;
    return log_of(c)->is_cut_off ? live.all[clock_us() % live.count].node_id : -1;
}

static bool coordination_is_moving(struct coordination *c, struct str group) {
    return atomic_load(&log_of(c)->slots[cluster_slot_of(group)].is_moving);
}

/* ---- places ---- */

enum group_place cluster_log_place(const struct cluster_log *log, int32_t slot, int64_t now_ms) {
    const int64_t until_ms = atomic_load(&log->slots[slot].here_until_ms);
    if (until_ms == SLOT_ELSEWHERE)
        return PLACE_ELSEWHERE;
    return now_ms < until_ms ? PLACE_HERE : PLACE_LOADING;
}

static enum group_place coordination_place(struct coordination *c, struct str group, int64_t now_ms) {
    return cluster_log_place(log_of(c), cluster_slot_of(group), now_ms);
}

void log_report_places(struct cluster_log *log) {
    bool has_moved = false;
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++) {
        const enum group_place place = cluster_log_place(log, i, loop_now_ms(log->loop->loop));
        has_moved |= place != log->slots[i].reported;
        log->slots[i].reported = place;
    }

    if (has_moved && log->coordinator)
        log->coordinator->moved(log->coordinator);
}

/* Returns when the next check is due. */
static int64_t check_contact(struct cluster_log *log, int64_t now_ms) {
    struct iggy_cluster *iggy = log->loop->bridge->settings.cluster;
    struct cluster_gateway all[CLUSTER_GATEWAYS_MAX];
    const bool has_others = cluster_gateways(log->state, all) > 1 ||
                            all[0].node_id != log->membership.self.node_id ||
                            cluster_standbys(log->state, all) > 0;
    log->contact_ms = MAX(log->contact_ms, cluster_lease_until_ms(log->state));
    const int64_t due_ms = log->contact_ms + CUT_OFF_MS;

    bool is_cut_off = log->contact_ms > 0 && now_ms >= due_ms && has_others;
    if (is_cut_off && !log->is_cut_off && now_ms < log->contact_ms + ELECTION_MS)
        is_cut_off = !iggy_cluster_may_be_electing(iggy, log->contact_ms - cluster_defaults().lease_ms);

    iggy_cluster_set_contact(iggy, is_cut_off ? IGGY_CUT_OFF : has_others ? IGGY_IN_CONTACT : IGGY_ALONE);
    log->lists_are_old |= is_cut_off != log->is_cut_off;
    log->is_cut_off = is_cut_off;
    return now_ms < due_ms ? due_ms : now_ms + ROUTING_WATCH_MS;
}

static void publish_slot(struct cluster_log *log, int32_t slot, const struct cluster_slot *from,
                         int64_t now_ms) {
    struct log_slot *to = &log->slots[slot];
    if (to->reported == PLACE_ELSEWHERE)
        to->held_ms = now_ms;

    if (!from->is_held || log->is_cut_off) {
        to->is_restored = false;
        atomic_store(&to->here_until_ms, SLOT_ELSEWHERE);
    } else {
        if (now_ms < from->lease_until_ms)
            log_restore(log, slot);
        atomic_store(&to->here_until_ms, to->is_restored ? from->lease_until_ms : SLOT_LOADING);
    }
    atomic_store(&to->owner, from->is_held && log->is_cut_off ? -1 : from->owner);
    atomic_store(&to->is_moving, now_ms < log->contact_ms && (from->owner < 0 || from->is_overdue));
}

int64_t log_publish(struct cluster_log *log) {
    const int64_t now_ms = loop_now_ms(log->loop->loop);
    const int64_t due_ms = check_contact(log, now_ms);

    /* The flag is set before a new list reaches any loop. */
    const bool is_changing = cluster_is_changing(log->state);
    if (is_changing)
        atomic_store(&log->is_changing, true);
    if (log->lists_are_old && cluster_phase(log->state) == CLUSTER_SERVING)
        publish_gateways(log);
    atomic_store(&log->is_changing, is_changing);

    /* A lease that ran out during a pause of the process is reported before its renewal. */
    log_report_places(log);

    int64_t bytes = 0;
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++) {
        const struct cluster_slot from = cluster_slot(log->state, i);
        publish_slot(log, i, &from, now_ms);
        if (from.table && slot_table_bytes(from.table) > bytes)
            bytes = slot_table_bytes(from.table);
    }
    counter_add(&log->metrics.table_bytes, bytes - counter_get(&log->metrics.table_bytes));
    log_report_places(log);
    return due_ms;
}

/* ---- members ---- */

void log_restore(struct cluster_log *log, int32_t slot) {
    struct log_slot *s = &log->slots[slot];
    const struct slot_table *table = s->is_restored ? NULL : cluster_log_table(log, slot);
    if (!table || !log->coordinator)
        return;

    atomic_store(&s->here_until_ms, SLOT_LOADING);
    s->reported = PLACE_LOADING;
    s->is_restored = true;
    for (size_t i = 0; i < slot_table_count(table); i++) {
        const struct str group = slot_group_name(slot_table_at(table, i));
        const struct bytes state = slot_table_get(table, group, members_key);
        if (state.len > 0)
            log->coordinator->restore(log->coordinator, group, state);
    }
}

static void coordination_attach(struct coordination *c, struct coordination_events *events) {
    struct cluster_log *log = log_of(c);
    assert(loop_current() == log->loop->loop && !log->coordinator);

    log->coordinator = events;
    cluster_log_wake(log);
}

struct members_write {
    struct cluster_log_write write;
    struct slot_change changes[2]; /* the members, and that of the hook `emptying` */
    uint8_t room[CLUSTER_LOG_EMPTYING_BYTES];
    struct cluster_log_hooks *hooks; /* NULL: they have added no change */
    struct members_writes *all;
    struct cluster_log *log;
};

struct members_writes {
    struct coordination_save *call;
    struct op_join join;                /* of the writes */
    int64_t added_bytes[CLUSTER_SLOTS]; /* by the parts that were accepted */
    struct members_write parts[];       /* one for each part of the call */
};

static void save_advance(struct members_writes *all) {
    if (!op_join_arrive(&all->join))
        return;

    op_complete(&all->call->op, ST_OK);
    mem_free(all);
}

static void save_on_written(struct op *op) {
    struct members_write *w = container_of(op, struct members_write, write.op);
    struct members_writes *all = w->all;
    if (w->hooks)
        w->hooks->emptied(w->hooks, w->write.slot, op->status);

    /* The deletion of members must fit into a full slot too, so it is repeated alone. */
    if (w->hooks && op->status == ST_POLICY && w->changes[0].action == SLOT_DELETE_KEY) {
        w->hooks = NULL;
        w->write.changes_count = 1;
        op_init(&w->write.op, w->log->loop->loop, save_on_written);
        cluster_log_write(w->log, &w->write);
        return;
    }

    /* ST_POLICY: the slot is full. A retry may never succeed, so the group is served but not saved. */
    all->call->parts[w - all->parts].status = op->status == ST_POLICY ? ST_TOO_BIG : op->status;
    save_advance(all);
}

static int64_t members_bytes(const struct slot_table *table, struct str group) {
    const struct bytes state = slot_table_get(table, group, members_key);
    return state.len > 0 ? (int64_t)SLOT_KEY_OVERHEAD_BYTES + group.len + members_key.len + state.len : 0;
}

static int64_t slot_members_bytes(const struct slot_table *table) {
    int64_t bytes = 0;
    for (size_t i = 0; i < slot_table_count(table); i++)
        bytes += members_bytes(table, slot_group_name(slot_table_at(table, i)));
    return bytes;
}

void cluster_log_gauge_members(struct cluster_log *log, int32_t slot) {
    const struct slot_table *table = cluster_log_table(log, slot);
    limit_use_set(&log->slots[slot].members, table ? slot_members_bytes(table) : 0);
}

/* False: the members would take room that belongs to offsets. added_bytes: not yet in the table. */
static bool members_admit(struct cluster_log *log, int32_t slot, const struct coordination_save_part *part,
                          int64_t *added_bytes) {
    const struct slot_table *table = cluster_log_table(log, slot);
    const int64_t growth = (int64_t)SLOT_KEY_OVERHEAD_BYTES + part->group.len + members_key.len +
                           part->state.len - members_bytes(table, part->group);
    if (growth <= 0)
        return true;

    const int64_t room = CLUSTER_LOG_MEMBERS_BYTES_MAX - *added_bytes - growth;
    const int64_t used =
        slot_table_bytes(table) <= room ? slot_table_bytes(table) : slot_members_bytes(table);
    if (used <= room)
        *added_bytes += growth;
    else /* the coordinator then deletes the group's earlier members, which is no relief */
        limit_use_refuse(&log->slots[slot].members, used - members_bytes(table, part->group));
    return used <= room;
}

static void save_part(struct cluster_log *log, const struct coordination_save_part *part,
                      struct members_write *w) {
    const bool is_empty = part->state.len == 0;
    w->changes[0] =
        (struct slot_change){is_empty ? SLOT_DELETE_KEY : SLOT_SET, part->group, members_key, part->state};
    w->write.slot = cluster_slot_of(part->group);
    w->write.tenure = log->slots[w->write.slot].is_restored ? cluster_log_tenure(log, w->write.slot) : 0;
    w->write.changes = w->changes;
    w->write.changes_count = 1;
    w->write.deadline_ms = w->all->call->deadline_ms;

    if (!part->has_members && w->write.tenure != 0 && log->hooks &&
        log->hooks->emptying(log->hooks, part->group, w->room, &w->changes[1])) {
        w->hooks = log->hooks;
        w->log = log;
        w->write.changes_count++;
    }

    op_init(&w->write.op, log->loop->loop, save_on_written);
    if (is_empty || w->write.tenure == 0 ||
        members_admit(log, w->write.slot, part, &w->all->added_bytes[w->write.slot])) {
        cluster_log_write(log, &w->write);
    } else {
        op_start(&w->write.op, NULL);
        op_complete(&w->write.op, ST_POLICY);
    }
}

static void coordination_save(struct coordination *c, struct coordination_save *call) {
    const int32_t count = call->parts_count;
    struct members_writes *all =
        count > 0 ? mem_take_zeroed(1, sizeof *all + (size_t)count * sizeof all->parts[0]) : NULL;
    op_start(&call->op, NULL);
    if (!all) {
        for (int32_t i = 0; i < count; i++)
            call->parts[i].status = ST_NO_MEMORY;
        op_complete(&call->op, ST_OK);
        return;
    }

    all->call = call;
    op_join_init(&all->join);
    for (int32_t i = 0; i < count; i++) {
        all->parts[i].all = all;
        op_join_add(&all->join);
        save_part(log_of(c), &call->parts[i], &all->parts[i]);
    }
    save_advance(all);
}

/* ---- life ---- */

enum status log_coordination_init(struct cluster_log *log) {
    log->coordination = (struct coordination){.attach = coordination_attach,
                                              .save = coordination_save,
                                              .place = coordination_place,
                                              .gateways = coordination_gateways,
                                              .is_changing = coordination_is_changing,
                                              .raise_epoch = coordination_raise_epoch,
                                              .owner = coordination_owner,
                                              .is_moving = coordination_is_moving};
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++)
        log->slots[i] =
            (struct log_slot){.here_until_ms = SLOT_ELSEWHERE, .owner = -1, .reported = PLACE_ELSEWHERE};

    log->lists_are_old = true;
    log->lists =
        mem_take_zeroed((size_t)log->loop->bridge->settings.loops_count, sizeof(struct gateway_list *));
    return log->lists ? ST_OK : ST_NO_MEMORY;
}

void log_coordination_release(struct cluster_log *log) {
    for (int i = 0; log->lists && i < log->loop->bridge->settings.loops_count; i++)
        gateway_list_free(log->lists[i]);
    mem_free(log->lists);
}
