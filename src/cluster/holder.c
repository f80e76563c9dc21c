#include "cluster/holder.h"

#define TAIL_RECORDS  4 /* more than one, because a deposed owner's record names an old base */
#define REFUSAL_TIMES 4 /* a stuck slot is refused for this many stuck_ms */

/* ---- steps ---- */

/* Begins a step that needs nothing of the records read so far. */
static void restart_at(struct slot_holder *h, enum holder_step step) {
    log_reader_rewind(&h->reader);
    fold_clear(&h->fold);
    fold_search_release(&h->search);
    holder_doubt(h);

    h->step = step;
    h->step_ms = h->reader.context->now_ms;
    h->attempt = 0;
    h->is_read_due = false;
    h->reader.expects_more = step == HOLDER_LOADING;
}

void holder_take(struct slot_holder *h) {
    assert(h->step == HOLDER_IDLE && !h->is_unreadable);
    h->start.base = -1;
    h->has_searched = false;
    restart_at(h, HOLDER_FINDING);
}

void holder_drop(struct slot_holder *h) {
    struct cluster_events *events = h->reader.context->events;
    bool was_won = h->tenure != 0;
    h->tenure = 0;
    restart_at(h, HOLDER_IDLE);

    writes_fail(&h->writes, ST_NOT_COORDINATOR);
    if (was_won)
        events->lost(events, h->slot);
}

/* For a failure that an immediate retry would repeat. */
static void drop_and_pause(struct slot_holder *h) {
    holder_drop(h);
    h->reader.ready_ms = h->reader.context->now_ms + h->reader.context->settings.hello_ms;
}

void holder_leave(struct slot_holder *h) {
    const struct cluster_context *x = h->reader.context;
    if (h->step == HOLDER_OWNING) {
        h->step = HOLDER_LEAVING;
        h->is_flushed = false;
        h->release_ms = x->now_ms + x->settings.flush_ms;
        x->events->leaving(x->events, h->slot);
    } else if (h->step != HOLDER_LEAVING) {
        holder_drop(h);
    }
}

void holder_doubt(struct slot_holder *h) {
    h->doubted = h->reader.serial;
    h->is_proven = false;
    h->reader.must_read_back = true;
}

static void begin_load(struct slot_holder *h) {
    h->tail_offset = h->reader.last.offset;
    restart_at(h, HOLDER_LOADING);
}

/* The head's writer announced the slot before it wrote, so a round that begins now shows whether it lives. */
static void begin_claim(struct slot_holder *h) {
    h->step = HOLDER_CLAIMING;
    h->attempt = 0;
    h->round = presence_ask_round(h->presence);
}

/* ---- records ---- */

static bool is_of_attempt(const struct slot_holder *h, const struct cluster_record *r) {
    return h->attempt && r->incarnation == h->reader.context->settings.incarnation && r->serial >= h->attempt;
}

static void search_in(struct slot_holder *h, const struct cluster_record *r) {
    if (fold_search_step(&h->search, r)) {
        drop_and_pause(h);
        return;
    }
    if (!is_of_attempt(h, r))
        return;

    if (h->search.is_partial)
        context_report(h->reader.context, CLUSTER_LOG_CHANGED,
                       "partition %d of the cluster log has lost records that were still needed; its groups "
                       "continue with the remaining ones",
                       h->reader.partition);
    h->start = h->search.start;
    h->has_searched = true;
    begin_load(h);
}

/* The base may be trimmed, or be named by a late record from before the log lost its tail. */
static void check_start(struct slot_holder *h, const struct cluster_record *r, bool is_first) {
    bool has_base = !is_first || r->mark.offset == h->start.base;
    if (has_base && r->mark.offset < h->start.witness.offset)
        return;

    if (has_base && mark_equal(h->fold.head, h->start.witness))
        h->reader.expects_more = false;
    else if (h->has_searched)
        drop_and_pause(h);
    else
        restart_at(h, HOLDER_SEARCHING);
}

/* A record has counted, which decides the open attempt. */
static void on_new_head(struct slot_holder *h, const struct cluster_record *r) {
    struct cluster_events *events = h->reader.context->events;
    if (!is_of_attempt(h, r)) {
        if (h->tenure)
            holder_drop(h);
        else
            begin_claim(h);
        return;
    }

    bool has_writes = r->serial == h->attempt;
    h->attempt = 0;
    h->is_proven = r->serial > h->doubted;
    h->reader.must_read_back = !h->is_proven;

    if (h->tenure) {
        writes_settle(&h->writes, has_writes);
    } else {
        h->step = HOLDER_OWNING;
        h->tenure = r->serial * CLUSTER_SLOTS + (uint64_t)h->slot;
        h->refused_until_ms = 0;
        events->won(events, h->slot);
    }
}

static void on_record(struct log_reader *reader, const struct cluster_record *r) {
    struct slot_holder *h = container_of(reader, struct slot_holder, reader);
    bool is_first = h->fold.head.offset < 0;
    assert(h->step != HOLDER_IDLE);
    h->step_ms = reader->context->now_ms;

    if (h->step == HOLDER_FINDING) {
        if (r->base >= h->start.base && r->previous.offset < r->mark.offset)
            h->start = (struct fold_start){r->base, r->previous};
    } else if (h->step == HOLDER_SEARCHING) {
        search_in(h, r);
    } else if (fold_step(&h->fold, r)) {
        drop_and_pause(h);
    } else if (reader->expects_more) {
        check_start(h, r, is_first);
    } else if (h->step != HOLDER_LOADING && mark_equal(h->fold.head, r->mark)) {
        on_new_head(h, r);
    }
}

static void on_outcome(struct log_reader *reader, enum log_outcome outcome) {
    struct slot_holder *h = container_of(reader, struct slot_holder, reader);
    h->is_read_due = h->attempt && outcome != LOG_NO_NEWS;

    if (outcome == LOG_CHANGED || outcome == LOG_UNREADABLE) {
        h->is_unreadable = outcome == LOG_UNREADABLE;
        holder_drop(h);
    } else if (outcome == LOG_FAILED) {
        h->repeat_ms = 0;
        reader->must_read_back = true;
    } else if (h->step == HOLDER_FINDING && h->start.base < 0) {
        restart_at(h, HOLDER_SEARCHING);
    } else if (h->step == HOLDER_FINDING) {
        begin_load(h);
    } else if (h->step == HOLDER_LOADING && !reader->expects_more &&
               (outcome == LOG_NO_NEWS || reader->last.offset >= h->tail_offset)) {
        begin_claim(h);
    }
}

/* ---- time ---- */

int64_t holder_lease_until_ms(const struct slot_holder *h) {
    if (h->step != HOLDER_OWNING || !h->is_proven)
        return 0;

    int64_t stalled_ms = h->attempt ? h->step_ms + h->reader.context->settings.lease_ms : INT64_MAX;
    return MIN(h->presence->lease_until_ms, stalled_ms);
}

/* Whether the partition fails while the list works, and another gateway could try. */
static bool is_stuck(const struct slot_holder *h) {
    struct cluster_context *x = h->reader.context;
    const struct cluster_presence *p = h->presence;
    if ((h->tenure && !h->attempt) || x->now_ms >= p->lease_until_ms ||
        !context_is_due(x, MAX(h->step_ms, p->lease_from_ms) + x->settings.stuck_ms))
        return false;

    const struct roster_row *live[CLUSTER_GATEWAYS_MAX];
    return roster_live(&p->roster, live) > 1;
}

static bool is_claim_due(const struct slot_holder *h) {
    return h->step == HOLDER_CLAIMING && !h->attempt && h->presence->round >= h->round;
}

static bool is_release_due(const struct slot_holder *h) {
    return h->step == HOLDER_LEAVING && ((h->is_flushed && !writes_are_open(&h->writes)) ||
                                         context_is_due(h->reader.context, h->release_ms));
}

void holder_tick(struct slot_holder *h) {
    const struct cluster_context *x = h->reader.context;
    if (h->step == HOLDER_IDLE)
        return;

    writes_expire(&h->writes);
    if (is_release_due(h) ||
        (is_claim_due(h) && roster_may_hold(&h->presence->roster, h->fold.owner, h->slot))) {
        holder_drop(h);
    } else if (is_stuck(h)) {
        context_report(
            x, CLUSTER_SLOT_STUCK,
            "partition %d of the cluster log has failed for %d ms; leaving its groups to another gateway",
            h->reader.partition, x->settings.stuck_ms);
        h->refused_until_ms = x->now_ms + (int64_t)REFUSAL_TIMES * x->settings.stuck_ms;
        holder_drop(h);
    }
}

/* ---- requests ---- */

/* Claims and repetitions are empty, so that records which do not count take little of the log. */
static bool append(struct slot_holder *h, struct cluster_request *out) {
    struct cluster_context *x = h->reader.context;
    bool has_body = h->tenure && !h->attempt;
    int64_t body_bytes = has_body ? writes_choose(&h->writes) : 0;

    /* All writes were refused. Their callbacks may have given any slot new work. */
    if (has_body && h->is_proven && body_bytes == 0 && list_empty(&h->writes.chosen)) {
        x->wake_ms = x->now_ms;
        return false;
    }

    struct cluster_record r = {.type = h->tenure ? FORMAT_WRITE : FORMAT_CLAIM,
                               .previous = h->fold.head,
                               .base = fold_base(&h->fold)};
    ASSERT_ALWAYS(!h->reader.expects_more);
    uint8_t *at = log_reader_compose(&h->reader, r, body_bytes);
    if (!at) {
        if (has_body)
            writes_settle(&h->writes, false);
        return false;
    }

    if (!h->attempt) {
        h->attempt = h->reader.serial;
        h->step_ms = x->now_ms;
    }
    h->repeat_ms = x->now_ms + x->settings.hello_ms;
    *out = log_reader_append(&h->reader, has_body ? writes_put(&h->writes, at) : at);
    return true;
}

static bool is_append_due(const struct slot_holder *h) {
    if (h->attempt)
        return h->reader.context->now_ms >= h->repeat_ms;
    if (h->tenure)
        return !h->is_proven || writes_are_due(&h->writes);
    return h->step == HOLDER_SEARCHING || is_claim_due(h);
}

bool holder_next(struct slot_holder *h, struct cluster_request *out) {
    if (h->step == HOLDER_IDLE || !log_reader_is_ready(&h->reader))
        return false;
    if (!h->is_read_due && is_append_due(h))
        return append(h, out);

    if (h->step == HOLDER_FINDING)
        *out = log_reader_read_last(&h->reader, TAIL_RECORDS);
    else if (h->step == HOLDER_LOADING)
        *out = log_reader_read(&h->reader, h->start.base);
    else if (h->attempt || h->is_read_due)
        *out = log_reader_read(&h->reader, 0);
    else
        return false;
    return true;
}

/* ---- lifetime ---- */

void holder_init(struct slot_holder *h, struct cluster_presence *presence, int32_t slot) {
    struct cluster_context *x = presence->reader.context;
    *h = (struct slot_holder){
        .reader = {.context = x, .partition = slot + 1, .on_record = on_record, .on_outcome = on_outcome},
        .presence = presence,
        .slot = slot,
    };
    fold_init(&h->fold);
    writes_init(&h->writes, x, &h->fold);
}

void holder_release(struct slot_holder *h) {
    h->tenure = 0;
    restart_at(h, HOLDER_IDLE);
    writes_fail(&h->writes, ST_CANCELED);
    log_reader_release(&h->reader);
}
