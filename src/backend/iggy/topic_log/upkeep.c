/*
 * Keeps the topic short. It begins after a round, and has one operation under way at a time:
 *
 *   a checkpoint is due, rows are missing:  hold the appends -> read -> append copies -> read
 *   a checkpoint is due, none is missing:   append the checkpoint -> read
 *   a newer checkpoint is known:            poll the first message -> GetTopic -> read -> append a claim
 *                                           -> read -> DeleteSegments -> pause
 *
 * The hold keeps this gateway's own changes from passing between the read and the copies.
 */
#include "backend/iggy/topic_log/topic_log_impl.h"

#include "backend/iggy/core/stalls.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/random.h"

#define HOLD_MS           1000
#define RETRY_MS          1000
#define TRIM_PAUSE_MS     10 /* after a deletion; doubles while Iggy has not finished it */
#define TRIM_WAITS_MAX    11 /* these pauses add up to more than TRIM_RETRY_MS */
#define DENIED_PAUSE_MS   ((int64_t)3600 * 1000)
#define SEGMENT_BYTES_MAX ((uint64_t)1 << 30) /* Iggy's limit and default */
#define ANSWER_BYTES_MAX  ((size_t)1 << 20)

static void upkeep_step(struct topic_log *log);
static void checkpoint_on_read(struct op *op);

static uint64_t nonce_new(void) {
    uint64_t nonce = 0;
    random_fill(&nonce, sizeof nonce);
    return nonce | 1;
}

static void upkeep_read(struct topic_log *log, op_fn *done) {
    topic_log_read_start(log, &log->upkeep.read, log_now_ms(log) + 2 * log->owner->request_ms, done);
}

/* ---- holds and pauses ---- */

static void hold_end(struct topic_log *log) {
    timer_clear(loop_timers(log->loop->loop), &log->upkeep.timer);
    log->appends.is_held = false;
    appends_run(log);
}

static void pause_on_end(struct timer *t) {
    struct topic_log *log = container_of(t, struct topic_log, upkeep.timer);
    upkeep_step(log);
}

static void upkeep_pause(struct topic_log *log, int64_t pause_ms, timer_fn *fire) {
    struct log_upkeep *u = &log->upkeep;
    hold_end(log);

    const bool is_set = !log->loop->stopping &&
                        !timer_set(loop_timers(log->loop->loop), &u->timer, fire, log_now_ms(log) + pause_ms);
    u->state = is_set ? UPKEEP_PAUSED : UPKEEP_IDLE;
}

/* Only a copy that may be outdated is a reason to try again. Otherwise the upkeep waits for a round. */
static void failure_on_end(struct timer *t) {
    struct topic_log *log = container_of(t, struct topic_log, upkeep.timer);
    const bool repeats = log->upkeep.has_unread_copies || (log->is_loaded && log->known.stale_until > 0);
    log->upkeep.state = repeats ? UPKEEP_BUSY : UPKEEP_IDLE;
    if (repeats)
        upkeep_read(log, checkpoint_on_read);
}

static void upkeep_fail(struct topic_log *log) {
    upkeep_pause(log, RETRY_MS, failure_on_end);
}

static void append_fail(struct topic_log *log, enum status st) {
    struct log_upkeep *u = &log->upkeep;
    if (!log_is_refusal(st)) {
        upkeep_fail(log);
        return;
    }

    if (u->write_after_ms == 0)
        log_line(LOG_WARN, "iggy",
                 "this gateway cannot shorten a topic of the gateways: check the permission send_messages "
                 "and IGGY_KAFKA_IGGY_MAX_MESSAGE_SIZE",
                 LSTR("stream", log->owner->place.stream), LSTR("topic", log->owner->place.topic),
                 LTEXT("cause", status_text(st)));
    u->write_after_ms = log_now_ms(log) + DENIED_PAUSE_MS;
    u->has_unread_copies = false;
    upkeep_step(log);
}

/* Of upkeep_read. A round that was denied, or has found no topic, has not loaded the table. */
static bool read_has_failed(const struct topic_log *log) {
    return log->upkeep.read.op.status || !log->is_loaded || log->is_denied || log->loop->stopping;
}

/* ---- copies and checkpoints ---- */

static void checkpoint_on_read(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, upkeep.read.op);
    log->upkeep.has_unread_copies &= op->status != ST_OK;
    if (read_has_failed(log))
        upkeep_fail(log);
    else
        upkeep_step(log);
}

static void checkpoint_on_appended(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, upkeep.append.op);
    log_copies_release(&log->upkeep.copies);
    hold_end(log);

    if (op->status)
        append_fail(log, op->status);
    else
        upkeep_read(log, checkpoint_on_read);
}

static void hold_on_timeout(struct timer *t) {
    struct topic_log *log = container_of(t, struct topic_log, upkeep.timer);
    if (log->upkeep.state == UPKEEP_DRAIN)
        upkeep_fail(log);
    else
        hold_end(log);
}

static void hold_on_read(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, upkeep.read.op);
    if (log->appends.is_held)
        checkpoint_on_read(op);
    else
        upkeep_fail(log);
}

void upkeep_on_drained(struct topic_log *log) {
    if (log->upkeep.state != UPKEEP_DRAIN)
        return;

    log->upkeep.state = UPKEEP_BUSY;
    upkeep_read(log, hold_on_read);
}

static void hold_begin(struct topic_log *log) {
    struct log_upkeep *u = &log->upkeep;
    if (timer_set(loop_timers(log->loop->loop), &u->timer, hold_on_timeout, log_now_ms(log) + HOLD_MS)) {
        upkeep_fail(log);
        return;
    }

    log->appends.is_held = true;
    u->state = UPKEEP_DRAIN;
    if (!log->appends.is_busy)
        upkeep_on_drained(log);
}

static void checkpoint_prepare(struct topic_log *log) {
    struct log_upkeep *u = &log->upkeep;
    log_copies_init(&u->copies, appends_room(log));
    const enum status st = replay_copy(&log->known, &u->copies);
    const bool has_copies = u->copies.count > 0;

    if (!st && has_copies && log->appends.is_held) {
        u->has_unread_copies = true;
        log->known.copy_rows_left = u->copies.rows_left;
        u->append = (struct topic_log_append){.label.kind = LABEL_COPY, .copies = &u->copies};
        topic_log_append_start(log, &u->append, log_now_ms(log) + HOLD_MS, checkpoint_on_appended);
        return;
    }

    log_copies_release(&u->copies);
    if (st)
        upkeep_fail(log);
    else if (has_copies)
        hold_begin(log);
    else
        log_append_label(log, &u->append, replay_offer_checkpoint(&log->known, nonce_new()), u->mark_payload,
                         checkpoint_on_appended);
}

/* ---- trims ---- */

static void trim_on_deleted(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, upkeep.request.op);
    const enum status st = bridge_status(&log->upkeep.request, IGGY_CALL_ADMIN);
    iggy_request_release(&log->upkeep.request);
    if (st == ST_DENIED && log->upkeep.trim_after_ms == 0)
        log_line(
            LOG_WARN, "iggy",
            "a topic of the gateways keeps growing: the gateway's user needs the permission manage_topics",
            LSTR("stream", log->owner->place.stream), LSTR("topic", log->owner->place.topic));
    if (st == ST_DENIED)
        log->upkeep.trim_after_ms = log_now_ms(log) + DENIED_PAUSE_MS;

    if (st)
        upkeep_fail(log);
    else
        upkeep_pause(log, TRIM_PAUSE_MS, pause_on_end);
}

static void trim_on_claim_read(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, upkeep.read.op);
    struct log_upkeep *u = &log->upkeep;
    if (read_has_failed(log) || !log->known.owns_claim) {
        upkeep_fail(log);
        return;
    }

    log->known.owns_claim = false;
    u->deletion = (struct iggy_delete_segments_req){u->topic.stream, u->topic.topic, .segments_count = 1};
    bridge_control_call(log->loop, &u->request, log_now_ms(log) + log->owner->request_ms,
                        IGGY_CMD_delete_segments, &u->deletion, trim_on_deleted);
}

static void trim_on_claimed(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, upkeep.append.op);
    if (op->status)
        append_fail(log, op->status);
    else
        upkeep_read(log, trim_on_claim_read);
}

static void trim_on_read(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, upkeep.read.op);
    struct log_upkeep *u = &log->upkeep;
    if (read_has_failed(log) || log->known.next < u->view.end) {
        upkeep_fail(log);
        return;
    }

    struct trim_need need;
    struct trim_claim claim;
    enum trim_step step = TRIM_NOTHING;
    if (replay_need(&log->known, u->is_persisted, log_now_ms(log), &need))
        step = trim_plan(&log->known.claim, &u->view, &need, clock_wall_ms(), &claim);

    if (step == TRIM_CLAIM) {
        u->waits_count = 0;
        log_append_label(log, &u->append, replay_offer_claim(&log->known, &claim, nonce_new()),
                         u->mark_payload, trim_on_claimed);
    } else if (step == TRIM_WAIT && u->waits_count < TRIM_WAITS_MAX && !replay_is_due(&log->known)) {
        upkeep_pause(log, (int64_t)TRIM_PAUSE_MS << u->waits_count++, pause_on_end);
    } else {
        u->waits_count = 0;
        u->tried_base = log->known.newest.base;
        upkeep_step(log);
    }
}

static enum status trim_view_read(struct topic_log *log, struct arena *memory) {
    struct log_upkeep *u = &log->upkeep;
    struct iggy_get_topic_res res = {.found = false};
    enum status st = bridge_status(&u->request, IGGY_CALL_ADMIN);
    if (!st)
        st = iggy_request_decode(&u->request, memory, &res);
    if (st || !res.found || res.partitions_count == 0 || res.partitions[0].id != 0 ||
        res.partitions[0].size_bytes > INT64_MAX)
        return st ? st : ST_NOT_FOUND;

    /* The stream's name matters only for facts that are not used here. */
    struct topic_facts facts;
    const struct bridge *b = log->loop->bridge;
    topic_facts_of(b, u->request.version, b->settings.topic_map->default_stream, &res.topic, &facts);
    const bool has_size = facts.segment_size > 0 && facts.segment_size < SEGMENT_BYTES_MAX;

    const struct iggy_partition *p = &res.partitions[0];
    u->is_persisted = facts.persisted;
    u->view =
        (struct trim_view){.first = u->view.first,
                           .end = p->current_offset + 1,
                           .messages_count = p->messages_count,
                           .size_bytes = (int64_t)p->size_bytes,
                           .segments_count = p->segments_count,
                           .segment_bytes = (int64_t)(has_size ? facts.segment_size : SEGMENT_BYTES_MAX)};
    return ST_OK;
}

static void trim_on_topic(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, upkeep.request.op);
    struct arena memory;
    arena_init(&memory, NULL, 0, ANSWER_BYTES_MAX);
    const enum status st = trim_view_read(log, &memory);
    arena_release(&memory);
    iggy_request_release(&log->upkeep.request);

    if (st)
        upkeep_fail(log);
    else
        upkeep_read(log, trim_on_read);
}

/* The leader of an Iggy cluster also turns the count of a deletion into an offset, by its own segments. */
static void trim_on_first(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, upkeep.poll.request.op);
    struct log_upkeep *u = &log->upkeep;
    struct message_page page;
    struct page_head head;
    const enum status st = poll_result(&u->poll, &page);
    const bool has_head = !st && page_head(&page, &head);
    if (!st && !has_head)
        stall_note(&u->poll, 0);

    iggy_request_release(&u->poll.request);
    if (!has_head) {
        upkeep_fail(log);
        return;
    }

    const struct iggy_place *place = &log->owner->place;
    u->view.first = (uint64_t)head.offset;
    u->topic = (struct iggy_topic_req){iggy_by_name(place->stream), iggy_by_name(place->topic)};
    u->request =
        (struct iggy_request){.deadline_ms = log_now_ms(log) + log->owner->request_ms, .at_leader = true};
    bridge_call(log->loop, &u->request, IGGY_CMD_get_topic, &u->topic, trim_on_topic);
}

static void trim_begin(struct topic_log *log) {
    struct poll_request *poll = &log->upkeep.poll;
    *poll = (struct poll_request){.body = {.strategy.kind = IGGY_FROM_FIRST, .count = 1},
                                  .request = {.deadline_ms = log_now_ms(log) + log->owner->request_ms,
                                              .for_offsets = true,
                                              .writer = log_session(log)}};
    poll_start_at(poll, log->loop, &log->owner->place, 0, NULL, trim_on_first);
}

/* ---- the next operation ---- */

/* Under a steady load a checkpoint may always be due, so a trim goes first. An outdated copy cannot wait. */
static void upkeep_step(struct topic_log *log) {
    struct log_upkeep *u = &log->upkeep;
    const struct log_replay *known = &log->known;
    const bool can_write =
        log->is_loaded && !log->is_denied && !log->loop->stopping && log_now_ms(log) >= u->write_after_ms;
    const bool is_due = can_write && replay_is_due(known);
    const bool may_trim = can_write && known->newest.has_begun && known->newest.base != u->tried_base &&
                          log_now_ms(log) >= u->trim_after_ms;
    if (u->state == UPKEEP_PAUSED)
        timer_clear(loop_timers(log->loop->loop), &u->timer);
    u->state = UPKEEP_BUSY;

    if (is_due && (!may_trim || known->stale_until > 0 || log->appends.is_held)) {
        checkpoint_prepare(log);
        return;
    }

    hold_end(log);
    if (may_trim)
        trim_begin(log);
    else
        u->state = UPKEEP_IDLE;
}

void upkeep_on_round(struct topic_log *log) {
    const enum upkeep_state state = log->upkeep.state;
    if (state == UPKEEP_IDLE || (state == UPKEEP_PAUSED && log->known.stale_until > 0))
        upkeep_step(log);
}
