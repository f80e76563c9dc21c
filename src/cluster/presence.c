#include "cluster/presence.h"

#include "base/mem.h"

#define TAIL_RECORDS 512 /* covers silence_ms with CLUSTER_GATEWAYS_MAX gateways */

static bool is_admitted(const struct cluster_presence *p) {
    return p->roster.self.state == ROSTER_LIVE;
}

static void end(struct cluster_presence *p, enum cluster_phase phase) {
    p->phase = phase;
    p->lease_until_ms = 0;
    log_reader_rewind(&p->reader);
}

/* ---- records ---- */

static void end_round(struct cluster_presence *p, const struct cluster_record *r) {
    const struct cluster_context *x = p->reader.context;
    if (r->serial <= p->round || p->reader.serial - r->serial >= PRESENCE_ROUNDS_MAX)
        return;

    /* While the own appends failed, those of the other gateways may have failed too. */
    int64_t sent_ms = p->sent_ms[r->serial % PRESENCE_ROUNDS_MAX];
    int64_t gap_ms = x->now_ms - p->round_ms, hello_ms = x->settings.hello_ms;
    bool was_stalled = !p->is_current || gap_ms > 2 * hello_ms;
    roster_excuse(&p->roster, was_stalled ? MAX(gap_ms - hello_ms / 4, 0) : 0,
                  p->is_current && is_admitted(p) ? x->settings.grace_ms : x->settings.silence_ms);
    roster_expire(&p->roster, sent_ms);

    p->round = r->serial;
    p->round_ms = x->now_ms;
    p->is_current = true;

    /* A later start must get a greater offset, also after the list has lost records. */
    if (p->roster.self.joined < 0 || p->roster.self.joined > r->mark.offset) {
        p->roster.self.joined = r->mark.offset;
        p->joined_ms = x->now_ms;
    }

    if (r->type == FORMAT_BYE) {
        end(p, CLUSTER_STOPPED);
    } else if (r->type == FORMAT_HELLO || p->is_standby) {
        if (x->now_ms >= p->lease_until_ms) {
            p->news.has_lapsed = true;
            p->lease_from_ms = x->now_ms;
        }
        p->lease_until_ms = sent_ms + x->settings.lease_ms;
        p->is_era_shared = true;
    }
}

/* A crashed twin's record can arrive late, but only a live twin can have read this gateway's JOIN. */
static void judge_twin(struct cluster_presence *p, const struct roster_row *twin,
                       const struct cluster_record *r) {
    const struct roster_row *self = &p->roster.self;
    bool is_later = roster_row_outranks(twin, self);
    if (r->joined >= r->mark.offset)
        return; /* the twin has not noticed yet that the list has lost records */
    p->twin = r->incarnation;

    if (!is_admitted(p) && r->twin == self->incarnation && (r->type == FORMAT_HELLO || !is_later)) {
        context_report(p->reader.context, CLUSTER_ID_IN_USE,
                       "node id %d is in use by a live gateway of this cluster; give each gateway its own "
                       "IGGY_KAFKA_NODE_ID",
                       r->node_id);
        end(p, CLUSTER_FAILED);
    } else if (is_admitted(p) && r->type == FORMAT_HELLO && is_later) {
        context_report(p->reader.context, CLUSTER_ID_TAKEN,
                       "node id %d is in use by a gateway that started while this one was silent; give each "
                       "gateway its own IGGY_KAFKA_NODE_ID",
                       r->node_id);
        end(p, CLUSTER_FAILED);
    }
}

/* Of gateways that start together, the first HELLO gives the era. Eras that still differ meet at the greater. */
static void share_era(struct cluster_presence *p, uint64_t era, bool was_live) {
    if (era != 0 && (!p->is_era_shared || (was_live && era > p->era))) {
        p->era = era;
        p->is_era_shared = true;
    }
}

static void on_record(struct log_reader *reader, const struct cluster_record *r) {
    struct cluster_presence *p = container_of(reader, struct cluster_presence, reader);
    agreement_note(&p->agreement, &p->roster, r);
    if (r->incarnation == p->roster.self.incarnation) {
        end_round(p, r);
        return;
    }

    struct roster_row *row = roster_row_of(&p->roster, r->incarnation);
    if (!row || r->serial <= row->serial)
        return;
    bool was_live = row->state == ROSTER_LIVE;
    p->news.contested |= row->held | r->held;
    roster_note(&p->roster, row, r, p->is_current);
    if (!p->is_current || r->type == FORMAT_BYE)
        return;

    /* A gateway that starts waits for the answers of the live ones. */
    p->is_urgent |= r->joined < 0;
    if (r->node_id == p->roster.self.gateway.node_id)
        judge_twin(p, row, r);
    else if (r->type == FORMAT_HELLO || row->state == ROSTER_STANDBY)
        share_era(p, r->era, was_live);
}

/* Ends the wait of a start, once the gateways in the tail have answered or had the time for it. */
static void try_admission(struct cluster_presence *p) {
    const struct cluster_context *x = p->reader.context;
    int32_t live = 0, unsure = 0;
    for (int32_t i = 0; i < p->roster.rows_count; i++) {
        const struct roster_row *row = &p->roster.rows[i];
        if (row->state != ROSTER_GONE && row->gateway.node_id == x->settings.self.node_id)
            return;
        live += row->state == ROSTER_LIVE || row->state == ROSTER_STANDBY;
        unsure += row->state == ROSTER_UNSURE;
    }

    if (live >= CLUSTER_GATEWAYS_MAX) {
        context_report(x, CLUSTER_FULL, "the cluster has %d gateways already, which is the limit", live);
        end(p, CLUSTER_FAILED);
    } else if (!unsure ||
               x->now_ms - p->joined_ms >= (live ? x->settings.hello_ms : x->settings.restart_ms)) {
        p->roster.self.state = ROSTER_LIVE;
        p->is_urgent = true;

        /* A gateway without CLUSTER may have shown the odd epoch after the last view. */
        agreement_raise(&p->agreement, p->agreement.read.epoch + 1);
    }
}

static bool is_after_stall(const struct cluster_presence *p) {
    const struct cluster_context *x = p->reader.context;
    return x->now_ms < MIN(p->lease_until_ms, p->lease_from_ms + 2 * (int64_t)x->settings.hello_ms);
}

bool presence_is_changing(const struct cluster_presence *p) {
    const struct cluster_context *x = p->reader.context;
    for (int32_t i = 0; is_after_stall(p) && i < p->agreement.used.count; i++) {
        const struct roster_row *row = roster_find(&p->roster, p->agreement.used.node_ids[i]);
        if (row && row != &p->roster.self && x->now_ms - row->heard_ms > x->settings.hello_ms * 3 / 2)
            return true;
    }
    return x->now_ms < p->view_spread_ms;
}

/* After a stall, all gateways have waited for the view without the silent one, so none names the old view. */
static void take_view(struct cluster_presence *p) {
    const struct cluster_context *x = p->reader.context;
    const int32_t count_before = p->agreement.used.count;
    if (!agreement_settle(&p->agreement, &p->roster, p->is_standby))
        return;

    p->roster.has_changed = true;
    const bool was_awaited = is_after_stall(p) && p->agreement.used.count < count_before;
    if (p->agreement.used.count > 1 && !was_awaited)
        p->view_spread_ms = x->now_ms + x->settings.poll_ms * 3 / 2;
}

/* The time of the last HELLO from a serving gateway that reaches at least `reach` nodes; 0: none does. */
static int64_t peer_read_ms(const struct cluster_presence *p, int32_t reach) {
    int64_t read_ms = 0;
    for (const struct roster_row *row = p->roster.rows; row < p->roster.rows + p->roster.rows_count; row++)
        if (row->state == ROSTER_LIVE && row->reach >= reach && row->refused != UINT16_MAX &&
            view_has(&p->agreement.read, row->gateway.node_id))
            read_ms = MAX(read_ms, row->read_ms);
    return read_ms;
}

/* The other gateway must repeat its reach, because it may notice the same failure a little later. */
static bool standby_begins(struct cluster_presence *p) {
    const struct cluster_context *x = p->reader.context;
    const int64_t read_ms = peer_read_ms(p, p->reach_max + 1);
    if (read_ms == 0)
        p->surpassed_ms = 0;
    else if (p->surpassed_ms == 0 || x->now_ms >= p->lease_until_ms)
        p->surpassed_ms = x->now_ms;

    p->standby_reach = p->reach_max;
    return read_ms > 0 && read_ms >= p->surpassed_ms + x->settings.standby_ms;
}

/* The other gateway reports one node less for a while after any node's restart, which heals nothing here. */
static bool standby_continues(struct cluster_presence *p) {
    const struct cluster_context *x = p->reader.context;
    if (peer_read_ms(p, p->reach_max + 1) > 0) {
        p->surpassed_ms = x->now_ms;
        return true;
    }
    return p->reach_max <= p->standby_reach && peer_read_ms(p, p->reach_max) > 0 &&
           x->now_ms < p->surpassed_ms + x->settings.stuck_ms;
}

/* A gateway that stands by is not live, so some gateway always serves. */
static void judge_standby(struct cluster_presence *p) {
    const bool is_standby =
        p->phase == CLUSTER_SERVING && (p->is_standby ? standby_continues(p) : standby_begins(p));
    if (p->is_standby && !is_standby)
        p->surpassed_ms = 0;
    p->is_standby = is_standby;
}

/* An open round may have the proposal already. */
static void follow_view(struct cluster_presence *p, bool is_round_open) {
    struct cluster_view next;
    if (!is_admitted(p) || !p->is_current || p->phase > CLUSTER_SERVING)
        return;

    judge_standby(p);
    p->is_urgent |= !is_round_open && agreement_next(&p->agreement, &p->roster, p->is_standby, &next);
    take_view(p);
    if (p->agreement.used.epoch >= 0 && p->lease_until_ms > 0)
        p->phase = CLUSTER_SERVING;
}

static void on_outcome(struct log_reader *reader, enum log_outcome outcome) {
    struct cluster_presence *p = container_of(reader, struct cluster_presence, reader);
    bool is_round_open = p->round < reader->serial;

    if (outcome == LOG_UNREADABLE) {
        end(p, CLUSTER_FAILED);
    } else if (outcome == LOG_CHANGED) {
        log_reader_rewind(reader);
        p->has_tail = p->is_current = false;
        p->is_urgent = p->news.is_new_log = true;
        p->lease_until_ms = 0;
        if (!is_admitted(p))
            p->roster.self.joined = -1;
    } else if (outcome == LOG_FAILED) {
        p->is_urgent |= is_round_open;
    } else {
        p->has_tail = true;
        p->is_read_due = is_round_open && outcome != LOG_NO_NEWS;
        p->read_ms = reader->context->now_ms;

        /* An empty page is the normal answer to a poll, and must not delay an urgent record. */
        if (!is_round_open && reader->missing_ms == 0)
            reader->ready_ms = reader->pause_ms = 0;
        if (p->phase == CLUSTER_JOINING && p->is_current && !is_admitted(p))
            try_admission(p);
        follow_view(p, is_round_open);
    }
}

/* ---- requests ---- */

static bool append(struct cluster_presence *p, struct cluster_request *out) {
    const struct roster_row *self = &p->roster.self;
    struct cluster_record r = {
        .type = is_admitted(p) && !p->is_standby ? FORMAT_HELLO : FORMAT_JOIN,
        .body = {p->listeners, p->listeners_bytes},
        .joined = self->joined,
        .twin = p->twin,
        .era = p->era,
        .held = self->held,
        .refused = self->refused,
    };
    if (p->phase == CLUSTER_STOPPING && !self->held)
        r.type = FORMAT_BYE;

    uint8_t view_bytes[VIEW_BYTES_MAX];
    struct cluster_view view = p->agreement.read;
    const bool is_proposal = is_admitted(p) && p->is_current &&
                             agreement_next(&p->agreement, &p->roster, r.type != FORMAT_HELLO, &view);
    const struct cluster_listener carrier = {
        FORMAT_VIEW,
        {(const char *)view_bytes, view_encode(&view, is_proposal, view_bytes)},
        (uint16_t)p->reader.context->now_ms};
    view_bytes[0] |= (uint8_t)(self->reach << FORMAT_REACH_SHIFT);

    uint8_t *at = log_reader_compose(&p->reader, r, format_listener_bytes(&carrier));
    if (!at)
        return false;

    p->sent_ms[p->reader.serial % PRESENCE_ROUNDS_MAX] = p->reader.context->now_ms;
    p->is_urgent = false;
    *out = log_reader_append(&p->reader, format_put_listener(at, &carrier));
    return true;
}

bool presence_next(struct cluster_presence *p, struct cluster_request *out) {
    struct cluster_context *x = p->reader.context;
    if (p->phase == CLUSTER_STOPPING && p->reader.serial == 0)
        end(p, CLUSTER_STOPPED);
    (void)context_is_due(x, p->view_spread_ms);
    if (p->phase >= CLUSTER_STOPPED || !log_reader_is_ready(&p->reader))
        return false;

    int64_t sent_ms = p->sent_ms[p->reader.serial % PRESENCE_ROUNDS_MAX];
    int64_t due_ms = MIN(sent_ms + x->settings.hello_ms, roster_expiry_ms(&p->roster, sent_ms));
    if (p->has_tail && !p->is_read_due && (p->is_urgent || context_is_due(x, due_ms)))
        return append(p, out);

    if (p->reader.last.offset < 0)
        *out = log_reader_read_last(&p->reader, TAIL_RECORDS);
    else if (p->round < p->reader.serial || context_is_due(x, p->read_ms + x->settings.poll_ms))
        *out = log_reader_read(&p->reader, 0);
    else
        return false;
    return true;
}

void presence_announce(struct cluster_presence *p, uint16_t held, uint16_t refused) {
    struct roster_row *self = &p->roster.self;
    p->is_urgent |= held != self->held || refused != self->refused;
    self->held = held;
    self->refused = refused;
}

uint64_t presence_ask_round(struct cluster_presence *p) {
    p->is_urgent = true;
    return p->reader.serial + 1;
}

/* ---- lifetime ---- */

enum status presence_init(struct cluster_presence *p, struct cluster_context *x) {
    const struct cluster_gateway *self = &x->settings.self;
    p->reader = (struct log_reader){
        .context = x, .on_record = on_record, .on_outcome = on_outcome, .last = MARK_NONE};
    p->roster.context = x;
    p->roster.self = (struct roster_row){
        .gateway.node_id = self->node_id, .incarnation = x->settings.incarnation, .joined = -1};
    p->era = x->settings.incarnation;
    p->is_urgent = true;
    agreement_init(&p->agreement);

    const struct cluster_listener rack = {FORMAT_RACK, self->rack, 0};
    const int32_t count = self->listeners_count + (self->rack.len > 0);
    for (int32_t i = 0; i < count; i++) {
        int64_t bytes = format_listener_bytes(i < self->listeners_count ? &self->listeners[i] : &rack);
        if (bytes < 0 || i == CLUSTER_LISTENERS_MAX - 1)
            return ST_INVALID;
        p->listeners_bytes += (int32_t)bytes;
    }

    uint8_t *at = p->listeners = mem_take((size_t)p->listeners_bytes + 1);
    if (!at)
        return ST_NO_MEMORY;
    for (int32_t i = 0; i < count; i++)
        at = format_put_listener(at, i < self->listeners_count ? &self->listeners[i] : &rack);
    return roster_row_describe(&p->roster.self, (struct bytes){p->listeners, p->listeners_bytes});
}

void presence_release(struct cluster_presence *p) {
    log_reader_release(&p->reader);
    roster_release(&p->roster);
    mem_free(p->listeners);
}
