/* Connects the list with the slots: passes the list's news on, and takes and releases slots by the plan. */
#include "cluster/cluster.h"

#include <stdlib.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/search.h"
#include "cluster/holder.h"
#include "cluster/shares.h"

struct cluster_state {
    struct cluster_context context;
    struct cluster_presence presence;
    struct slot_holder holders[CLUSTER_SLOTS];

    int64_t stopped_ms;               /* when the stop began */
    bool is_plan_due;                 /* the list has answered since the last plan */
    int64_t listed_ms;                /* when the live gateways last changed */
    uint16_t vacant;                  /* at the last plan */
    int64_t vacant_ms[CLUSTER_SLOTS]; /* since when */
};

/* ---- lifetime ---- */

struct cluster_settings cluster_defaults(void) {
    return (struct cluster_settings){
        .hello_ms = 1000,
        .poll_ms = 200,
        .lease_ms = 4000,
        .silence_ms = 5000,
        .grace_ms = 1500,
        .restart_ms = 2500,
        .flush_ms = 1000,
        .last_flush_ms = 20000,
        .stuck_ms = 20000,
        .standby_ms = 2000,
        .table_bytes_max = 8 << 20,
        .write_bytes_max = 4 << 20,
        .batch_bytes = 128 << 10,
        .slack_bytes = 256 << 10,
    };
}

enum status cluster_new(const struct cluster_settings *settings, struct cluster_events *events,
                        struct cluster_state **out) {
    ASSERT_ALWAYS(settings->incarnation != 0 && settings->self.node_id >= 0);
    assert(settings->hello_ms < settings->lease_ms && settings->lease_ms < settings->silence_ms);
    struct cluster_state *c = mem_take_zeroed(1, sizeof *c);
    if (!c)
        return ST_NO_MEMORY;

    c->context = (struct cluster_context){.settings = *settings, .events = events};
    enum status st = presence_init(&c->presence, &c->context);
    c->context.settings.self = c->presence.roster.self.gateway;
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++)
        holder_init(&c->holders[slot], &c->presence, slot);

    if (st)
        cluster_free(c);
    else
        *out = c;
    return st;
}

void cluster_stop(struct cluster_state *c) {
    if (c->presence.phase < CLUSTER_STOPPING) {
        c->presence.phase = CLUSTER_STOPPING;
        c->stopped_ms = c->context.now_ms;
    }
}

void cluster_free(struct cluster_state *c) {
    if (!c)
        return;

    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++)
        holder_release(&c->holders[slot]);
    presence_release(&c->presence);
    mem_free(c);
}

/* ---- the plan ---- */

static void announce(struct cluster_state *c) {
    uint16_t held = 0, refused = 0;
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++) {
        const struct slot_holder *h = &c->holders[slot];
        if (h->step != HOLDER_IDLE)
            held |= slot_bit(slot);
        if (h->is_unreadable || c->context.now_ms < h->refused_until_ms ||
            c->presence.phase == CLUSTER_STOPPING || c->presence.is_standby)
            refused |= slot_bit(slot);
    }
    presence_announce(&c->presence, held, refused);
}

/* Whether the shares are stable enough to release slots above the own share. */
static bool is_settled(const struct cluster_state *c) {
    const struct cluster_presence *p = &c->presence;
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++)
        if (c->holders[slot].step != HOLDER_IDLE && c->holders[slot].step != HOLDER_OWNING)
            return false;

    return !(p->roster.self.held & roster_held(&p->roster)) &&
           c->context.now_ms >= MAX(c->listed_ms, p->lease_from_ms) + c->context.settings.hello_ms;
}

static void follow_plan(struct cluster_state *c) {
    const struct cluster_context *x = &c->context;
    const struct cluster_roster *roster = &c->presence.roster;
    const struct roster_row *live[CLUSTER_GATEWAYS_MAX];
    int32_t count = roster_live(roster, live), self = 0, plan[CLUSTER_SLOTS];
    while (live[self] != &roster->self)
        self++;

    uint16_t vacant = (uint16_t) ~(roster->self.held | roster_held(roster));
    shares_plan(live, count, vacant, plan);
    bool may_release = is_settled(c);

    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++) {
        struct slot_holder *h = &c->holders[slot];
        if (!(c->vacant & slot_bit(slot)))
            c->vacant_ms[slot] = x->now_ms;

        /*
         * If the planned gateway does not act, the next ones follow, late enough not to overtake a slow one.
         * A slot is released only to a gateway that was just heard.
         */
        int64_t turn = plan[slot] < 0 ? 1 + self : (self - plan[slot] + count) % count;
        if ((vacant & slot_bit(slot)) && !h->is_unreadable &&
            x->now_ms >= c->vacant_ms[slot] + turn * x->settings.silence_ms)
            holder_take(h);
        else if (may_release && h->step == HOLDER_OWNING && plan[slot] != self &&
                 x->now_ms - live[plan[slot]]->read_ms < x->settings.hello_ms)
            holder_leave(h);
    }
    c->vacant = vacant;
}

/* Without a next owner that would complete a flush, the flush gets more time while Iggy answers. */
static void leave_all(struct cluster_state *c) {
    const struct cluster_context *x = &c->context;
    const struct cluster_roster *roster = &c->presence.roster;
    const struct roster_row *live[CLUSTER_GATEWAYS_MAX];
    bool has_heir = false;
    for (int32_t i = roster_live(roster, live); i-- > 0;)
        has_heir |= live[i] != &roster->self && live[i]->refused != UINT16_MAX;

    int64_t until_ms = MIN(c->stopped_ms + x->settings.last_flush_ms, c->presence.lease_until_ms);
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++) {
        struct slot_holder *h = &c->holders[slot];
        holder_leave(h);
        if (!has_heir)
            h->release_ms = MAX(h->release_ms, MIN(until_ms, x->now_ms + x->settings.flush_ms));
    }
}

/* ---- requests ---- */

bool cluster_next(struct cluster_state *c, int64_t now_ms, struct cluster_request *out) {
    struct cluster_presence *p = &c->presence;
    c->context.now_ms = now_ms;
    c->context.wake_ms = INT64_MAX;

    if (c->is_plan_due && p->phase == CLUSTER_SERVING && !p->is_standby && now_ms < p->lease_until_ms) {
        announce(c);
        follow_plan(c);
    }
    c->is_plan_due = false;

    if (p->phase == CLUSTER_STOPPING)
        leave_all(c);
    for (int32_t slot = 0; p->is_standby && slot < CLUSTER_SLOTS; slot++)
        holder_leave(&c->holders[slot]);
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++)
        holder_tick(&c->holders[slot]);
    announce(c);

    bool has_request = presence_next(p, out);
    for (int32_t slot = 0; slot < CLUSTER_SLOTS && !has_request; slot++)
        has_request = holder_next(&c->holders[slot], out);
    return has_request;
}

int64_t cluster_wake_ms(const struct cluster_state *c) {
    return c->context.wake_ms;
}

/* After each answer from the list. */
static void spread_news(struct cluster_state *c) {
    struct cluster_presence *p = &c->presence;
    const struct presence_news news = p->news;
    p->news = (struct presence_news){0};
    c->is_plan_due = true;
    if (news.has_lapsed)
        cluster_doubt(c);

    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++) {
        struct slot_holder *h = &c->holders[slot];
        if (news.is_new_log)
            h->is_unreadable = false;
        if (h->tenure && (news.contested & slot_bit(slot)))
            h->is_read_due = true;
        if (p->phase == CLUSTER_FAILED)
            holder_drop(h);
    }

    if (p->roster.has_changed) {
        p->roster.has_changed = false;
        c->listed_ms = c->context.now_ms;
        c->context.events->listed(c->context.events);
    }
}

static struct log_reader *begin_answer(struct cluster_state *c, int64_t now_ms, int32_t partition) {
    assert(partition >= 0 && partition < CLUSTER_PARTITIONS);
    c->context.now_ms = now_ms;
    return partition == 0 ? &c->presence.reader : &c->holders[partition - 1].reader;
}

void cluster_appended(struct cluster_state *c, int64_t now_ms, int32_t partition, int64_t offset) {
    log_reader_appended(begin_answer(c, now_ms, partition), offset);
    if (partition == 0)
        spread_news(c);
}

void cluster_page(struct cluster_state *c, int64_t now_ms, int32_t partition,
                  const struct cluster_message *messages, int32_t count) {
    log_reader_page(begin_answer(c, now_ms, partition), messages, count);
    if (partition == 0)
        spread_news(c);
}

void cluster_failed(struct cluster_state *c, int64_t now_ms, int32_t partition) {
    log_reader_failed(begin_answer(c, now_ms, partition));
}

void cluster_doubt(struct cluster_state *c) {
    for (int32_t slot = 0; slot < CLUSTER_SLOTS; slot++)
        holder_doubt(&c->holders[slot]);
}

/* ---- slots ---- */

int32_t cluster_slot_of(struct str group) {
    return group.len > 0 ? (int32_t)(crc32c(0, group.ptr, (size_t)group.len) % CLUSTER_SLOTS) : 0;
}

struct cluster_slot cluster_slot(const struct cluster_state *c, int32_t slot) {
    assert(slot >= 0 && slot < CLUSTER_SLOTS);
    const struct slot_holder *h = &c->holders[slot];
    const struct cluster_roster *roster = &c->presence.roster;
    struct cluster_slot view = {
        .is_held = h->step != HOLDER_IDLE,
        .tenure = h->tenure,
        .lease_until_ms = holder_lease_until_ms(h),
        .owner = h->step != HOLDER_IDLE ? roster->self.gateway.node_id : -1,
        .table = h->tenure ? &h->fold.table : NULL,
    };

    const struct cluster_context *x = roster->context;
    for (int32_t i = 0; i < roster->rows_count && view.owner < 0; i++) {
        const struct roster_row *row = &roster->rows[i];
        if (row->state == ROSTER_LIVE && (row->held & slot_bit(slot))) {
            view.owner = row->gateway.node_id;
            view.is_overdue = x->now_ms - row->heard_ms > x->settings.hello_ms * 3 / 2;
        }
    }
    return view;
}

enum status cluster_write(struct cluster_state *c, struct cluster_write *write) {
    assert(write->slot >= 0 && write->slot < CLUSTER_SLOTS);
    struct slot_holder *h = &c->holders[write->slot];
    return h->tenure && h->tenure == write->tenure ? writes_add(&h->writes, write) : ST_NOT_COORDINATOR;
}

void cluster_flushed(struct cluster_state *c, int32_t slot) {
    assert(slot >= 0 && slot < CLUSTER_SLOTS);
    c->holders[slot].is_flushed = true;
}

/* ---- gateways ---- */

enum cluster_phase cluster_phase(const struct cluster_state *c) {
    return c->presence.phase;
}

int32_t cluster_gateways(const struct cluster_state *c, struct cluster_gateway out[CLUSTER_GATEWAYS_MAX]) {
    const struct cluster_view *view = &c->presence.agreement.used;
    int32_t count = 0;
    for (int32_t i = 0; i < view->count; i++) {
        const struct roster_row *row = roster_find(&c->presence.roster, view->node_ids[i]);
        if (row)
            out[count++] = row->gateway;
    }

    if (count == 0)
        out[count++] = c->presence.roster.self.gateway;
    return count;
}

int32_t cluster_standbys(const struct cluster_state *c, struct cluster_gateway out[CLUSTER_GATEWAYS_MAX]) {
    const struct cluster_roster *roster = &c->presence.roster;
    int32_t count = 0;
    for (int32_t i = 0; i < roster->rows_count && count < CLUSTER_GATEWAYS_MAX; i++) {
        const struct roster_row *row = &roster->rows[i];
        if (row->state == ROSTER_STANDBY && !view_has(&c->presence.agreement.used, row->gateway.node_id))
            out[count++] = row->gateway;
    }

    qsort(out, (size_t)count, sizeof *out, compare_i32); /* the node id is the first field */
    return count;
}

void cluster_set_reach(struct cluster_state *c, int32_t nodes_min, int32_t nodes_max) {
    struct cluster_presence *p = &c->presence;
    assert(nodes_min >= 0 && nodes_min <= nodes_max);

    p->is_urgent |= nodes_min < p->roster.self.reach;
    p->roster.self.reach = MIN(nodes_min, FORMAT_REACH_MAX);
    p->reach_max = nodes_max;
}

bool cluster_is_standby(const struct cluster_state *c) {
    return c->presence.is_standby;
}

int32_t cluster_epoch(const struct cluster_state *c) {
    return c->presence.agreement.used.epoch;
}

bool cluster_is_changing(const struct cluster_state *c) {
    return presence_is_changing(&c->presence);
}

void cluster_raise_epoch(struct cluster_state *c, int32_t epoch_min) {
    agreement_raise(&c->presence.agreement, epoch_min);
}

int32_t cluster_epoch_in(const struct cluster_message *message) {
    struct cluster_record r;
    struct cluster_view view;
    bool is_proposal;
    return !format_decode(0, message, &r) && view_decode(r.view, &view, &is_proposal) ? view.epoch : -1;
}

int64_t cluster_lease_until_ms(const struct cluster_state *c) {
    return c->presence.lease_until_ms;
}

uint64_t cluster_era(const struct cluster_state *c) {
    return c->presence.era;
}
