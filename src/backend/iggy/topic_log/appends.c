/*
 *   appends_run -> [the topic may be missing: GetTopic -> [topic_create]] -> batch_send -> batch_on_sent
 *
 * The log's own messages have batches of their own, and go first.
 */
#include "backend/iggy/topic_log/topic_log_impl.h"

#include "backend/iggy/metadata/meta_topic.h"
#include "base/logging.h"
#include "iggy/errors.h"

#define SEND_HEAD_BYTES  2048 /* header and target of a send, at most */
#define ANSWER_BYTES_MAX ((size_t)1 << 20)
#define READ_AFTER_BYTES ((int64_t)64 << 10) /* appends of this size start a round, and so the upkeep */

static struct topic_log_append *append_of(struct link *l) {
    return container_of(l, struct topic_log_append, waiter.link);
}

static bool is_own(const struct topic_log_append *a) {
    return a->label.kind >= LABEL_COPY;
}

struct link *appends_queue(struct log_appends *all, const struct topic_log_append *a) {
    return is_own(a) ? &all->own : &all->waiting;
}

struct topic_log_append *append_next(struct log_appends *all) {
    if (!list_empty(&all->own))
        return append_of(all->own.next);
    return all->is_held || list_empty(&all->waiting) ? NULL : append_of(all->waiting.next);
}

static void appends_continue(struct topic_log *log) {
    log->appends.is_busy = false;
    appends_run(log);
    if (!log->appends.is_busy)
        upkeep_on_drained(log);
}

/* ---- a batch ---- */

static void batch_confirm(struct topic_log *log, uint64_t end) {
    struct log_appends *all = &log->appends;
    if (end > 0 && end <= all->end && !log->is_loaded)
        log_warn_of_loss(log); /* a loaded table shows the loss at its next round */

    all->end = end;
    all->is_end_unknown = end == 0;
    all->bytes += all->send.body.batch.len;
    log->exists = true;
    log->is_denied = false; /* the permissions may have changed */
}

/* Puts the appends of the batch before the waiting ones. */
static void batch_requeue(struct log_appends *all) {
    assert(!list_empty(&all->sent));
    struct link *queue = appends_queue(all, append_of(all->sent.next));
    struct link later;
    list_init(&later);
    list_move_all(&later, queue);

    for (struct link *l; (l = list_pop_head(&all->sent));) {
        assert(appends_queue(all, append_of(l)) == queue);
        append_of(l)->is_sent = false;
        waiter_join(queue, &append_of(l)->waiter);
    }
    list_move_all(queue, &later);
}

static void batch_on_sent(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, appends.request.op);
    struct log_appends *all = &log->appends;

    enum status st = bridge_status(&all->request, IGGY_CALL_SEND);
    const int64_t base = st ? -1 : iggy_request_base_offset(&all->request);
    const uint64_t end = base < 0 ? 0 : (uint64_t)base + all->send.body.target.messages_count;
    if (!st)
        batch_confirm(log, end);

    /* The request has had the earliest deadline of the batch, so the other appends still have time. */
    const bool is_missing = st == ST_NOT_FOUND || iggy_error_retry(all->request.code) == IGGY_RETRY_NEW_ROUTE;
    const bool is_late = op->status == ST_TIMED_OUT && log_now_ms(log) >= all->request.deadline_ms;
    const bool repeats = !all->request.may_have_landed && (is_late || (is_missing && !all->has_looked_up));
    log->exists &= !is_missing;
    if (is_missing)
        st = all->create_status && all->create_status != ST_TIMED_OUT ? all->create_status : ST_UNAVAILABLE;
    if (st == ST_DENIED)
        log_deny(log, st);

    if (repeats)
        batch_requeue(all);
    while (!list_empty(&all->sent)) {
        append_of(all->sent.next)->end = end;
        waiter_end(&append_of(all->sent.next)->waiter, st);
    }

    iggy_request_release(&all->request);
    topic_send_release(&all->send);
    all->has_looked_up = false;
    all->create_status = ST_OK;
    if (all->bytes >= READ_AFTER_BYTES && !log->loop->stopping)
        topic_log_refresh(log);
    appends_continue(log);
}

int64_t appends_room(const struct topic_log *log) {
    return log->loop->bridge->settings.send_bytes_max - SEND_HEAD_BYTES;
}

static int64_t append_bytes(const struct topic_log_append *a) {
    return a->copies ? a->copies->bytes : LOG_MESSAGE_OVERHEAD + a->payload.len;
}

static enum status batch_add(struct topic_send *send, const struct topic_log_append *a) {
    uint8_t label[LABEL_BYTES_MAX];
    const struct bytes headers = {label, label_write(&a->label, label)};
    if (!a->copies)
        return topic_send_add(send, a->payload, headers);

    enum status st = ST_OK;
    for (int32_t i = 0; !st && i < a->copies->count; i++)
        st = topic_send_add(send, a->copies->items[i], headers);
    return st;
}

/* Moves the appends of one batch to `sent`. Returns their earliest deadline. */
static int64_t batch_fill(struct topic_log *log) {
    struct log_appends *all = &log->appends;
    const int64_t room = appends_room(log);
    const int64_t shared_room =
        room < LOG_BATCH_BYTES - SEND_HEAD_BYTES ? room : LOG_BATCH_BYTES - SEND_HEAD_BYTES;
    int64_t bytes = 0, deadline_ms = INT64_MAX;

    for (struct topic_log_append *a = NULL; (a = append_next(all));) {
        if (bytes > 0 && bytes + append_bytes(a) > shared_room)
            break;

        enum status st = append_bytes(a) > room ? ST_REFUSED : ST_OK;
        if (!st)
            st = log_now_ms(log) >= a->waiter.deadline_ms ? ST_UNAVAILABLE : batch_add(&all->send, a);
        if (st) {
            waiter_end(&a->waiter, st);
            continue;
        }

        /* Only the request may end it now, because a write that is not delivered must first be reset (G-23). */
        waiter_hold(&all->sent, &a->waiter);
        a->is_sent = true;
        bytes += append_bytes(a);
        deadline_ms = a->waiter.deadline_ms < deadline_ms ? a->waiter.deadline_ms : deadline_ms;
        if (is_own(a))
            break;
    }
    return deadline_ms;
}

static void batch_send(struct topic_log *log) {
    struct log_appends *all = &log->appends;
    topic_send_init(&all->send, &log->owner->place, 0);
    const int64_t deadline_ms = batch_fill(log);
    if (list_empty(&all->sent)) {
        topic_send_release(&all->send);
        all->has_looked_up = false;
        appends_continue(log);
        return;
    }

    all->request = (struct iggy_request){
        .deadline_ms = deadline_ms, .is_patient = true, .for_offsets = true, .writer = log_session(log)};
    bridge_call(log->loop, &all->request, IGGY_CMD_send_messages, topic_send_finish(&all->send),
                batch_on_sent);
}

/* ---- the topic ---- */

/* A user who may not create the topic may still write to it, so the send decides. */
static void topic_on_created(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, appends.create.op);
    log->appends.create_status = op->status == ST_EXISTS ? ST_OK : op->status;
    log->appends.end = 0;

    /* ST_POLICY would mean a full table to the owner. */
    if (log->appends.create.request.code == IGGY_ERR_TOO_MANY_TOPICS) {
        log_line_limited(LOG_ERROR, "iggy", "an internal topic can't be created, because its stream is full",
                         LSTR("stream", log->owner->place.stream), LSTR("topic", log->owner->place.topic),
                         LTEXT("remedy", "delete one topic of the stream"));
        log->appends.create_status = ST_REFUSED;
    }
    batch_send(log);
}

static void topic_on_looked_up(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, appends.request.op);
    struct log_appends *all = &log->appends;
    struct iggy_get_topic_res res = {.found = false};
    struct arena memory;
    arena_init(&memory, NULL, 0, ANSWER_BYTES_MAX);
    enum status st = bridge_status(&all->request, IGGY_CALL_ADMIN);
    if (!st)
        st = iggy_request_decode(&all->request, &memory, &res);
    arena_release(&memory);
    iggy_request_release(&all->request);

    const bool is_missing = st == ST_NOT_FOUND || (!st && !res.found);
    all->has_looked_up = true;
    if (!is_missing && st != ST_DENIED) {
        batch_send(log);
        return;
    }

    /* Appends that do not create the topic have nothing to change. */
    struct topic_log_append *a = append_next(all);
    for (; is_missing && a && !a->creates; a = append_next(all))
        waiter_end(&a->waiter, ST_OK);
    if (!a || !a->creates) {
        batch_send(log);
        return;
    }

    all->create = (struct topic_create){.name = log->owner->kafka_name,
                                        .place = log->owner->place,
                                        .plan = meta_plan_keep_all(),
                                        .deadline_ms = a->waiter.deadline_ms};
    topic_create_start(log->loop, &all->create, topic_on_created);
}

void appends_run(struct topic_log *log) {
    struct log_appends *all = &log->appends;
    const struct topic_log_append *first = all->is_busy ? NULL : append_next(all);
    if (!first)
        return;

    /* With protocol 0.11 a missing topic has empty pages, so a mark is a reason to look for it. */
    all->is_busy = true;
    if (log->exists && !(first->label.kind == LABEL_MARK && first->creates)) {
        batch_send(log);
        return;
    }

    const struct iggy_place *place = &log->owner->place;
    all->topic = (struct iggy_topic_req){iggy_by_name(place->stream), iggy_by_name(place->topic)};
    all->request = (struct iggy_request){.deadline_ms = first->waiter.deadline_ms, .at_leader = true};
    bridge_call(log->loop, &all->request, IGGY_CMD_get_topic, &all->topic, topic_on_looked_up);
}
