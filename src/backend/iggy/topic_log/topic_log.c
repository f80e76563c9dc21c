#include "backend/iggy/topic_log/topic_log_impl.h"

#include "base/logging.h"
#include "base/mem.h"
#include "base/random.h"

#define LINE_BYTES 128

/* ---- life ---- */

enum status topic_log_new(struct bridge_loop *l, struct topic_log_owner *owner, struct topic_log **out) {
    struct topic_log *log = mem_take_zeroed(1, sizeof *log);
    if (!log)
        return ST_NO_MEMORY;

    log->loop = l;
    log->owner = owner;
    pthread_mutex_init(&log->lock, NULL);
    atomic_init(&log->generation, 1);
    list_init(&log->reads);
    list_init(&log->appends.waiting);
    list_init(&log->appends.own);
    list_init(&log->appends.sent);
    if (replay_init(&log->known, owner->kind) || replay_init(&log->anew, owner->kind)) {
        topic_log_free(log);
        return ST_NO_MEMORY;
    }

    *out = log;
    return ST_OK;
}

void topic_log_stop(struct topic_log *log, const struct bridge_loop *l) {
    if (l != log->loop)
        return;

    iggy_writer_close(log->session);
    log->session = NULL;
    log->round.poll.request.writer = NULL; /* a poll that has just ended may still ask other nodes */
    log->upkeep.poll.request.writer = NULL;

    timer_clear(loop_timers(l->loop), &log->upkeep.timer);
    log->appends.is_held = false;
    appends_run(log);
}

void topic_log_free(struct topic_log *log) {
    if (!log)
        return;

    replay_release(&log->known);
    replay_release(&log->anew);
    log_copies_release(&log->upkeep.copies);
    topic_send_release(&log->appends.send);
    pthread_mutex_destroy(&log->lock);
    mem_free(log);
}

/* Without memory for a session of its own, the log shares those of the loop. */
struct iggy_writer *log_session(struct topic_log *log) {
    if (!log->session && log->owner->kafka_name.len < 0 && !log->loop->stopping)
        log->session = iggy_writer_new(log->loop->router);
    return log->session;
}

/* ---- the table ---- */

const void *topic_log_lock(struct topic_log *log) {
    pthread_mutex_lock(&log->lock);
    return log->known.table;
}

void topic_log_unlock(struct topic_log *log) {
    pthread_mutex_unlock(&log->lock);
}

uint64_t topic_log_generation(const struct topic_log *log) {
    return atomic_load(&log->generation);
}

int64_t topic_log_resized_ms(const struct topic_log *log) {
    return atomic_load(&log->resized_ms);
}

int64_t topic_log_unread_wall_ms(const struct topic_log *log) {
    return log->known.unread_wall_ms;
}

/* ---- calls ---- */

static void call_start(struct topic_log *log, struct topic_log_call *call, int64_t deadline_ms, op_fn *begin,
                       op_fn *done) {
    call->log = log;
    call->waiter = (struct waiter){.deadline_ms = deadline_ms};
    op_init(&call->op, loop_current(), done);
    op_start(&call->op, NULL);

    op_init(&call->begin, log->loop->loop, begin);
    if (loop_current() == log->loop->loop)
        begin(&call->begin);
    else
        loop_post(&call->begin);
}

static void read_on_round(struct op *op) {
    op_complete(&container_of(op, struct topic_log_call, waiter.op)->op, op->status);
}

static void read_begin(struct op *op) {
    struct topic_log_call *read = container_of(op, struct topic_log_call, begin);
    waiter_start(&read->waiter, read->log->loop, read_on_round);
    waiter_join(&read->log->reads, &read->waiter);
    topic_log_refresh(read->log);
}

void topic_log_read_start(struct topic_log *log, struct topic_log_call *read, int64_t deadline_ms,
                          op_fn *done) {
    call_start(log, read, deadline_ms, read_begin, done);
}

static void append_on_ended(struct op *op) {
    struct topic_log_append *append = container_of(op, struct topic_log_append, waiter.op);
    op_complete(&append->op, op->status == ST_TIMED_OUT && !append->is_sent ? ST_UNAVAILABLE : op->status);
}

static void append_begin(struct op *op) {
    struct topic_log_append *append = container_of(op, struct topic_log_append, begin);
    waiter_start(&append->waiter, append->log->loop, append_on_ended);
    waiter_join(appends_queue(&append->log->appends, append), &append->waiter);
    appends_run(append->log);
}

void topic_log_append_start(struct topic_log *log, struct topic_log_append *append, int64_t deadline_ms,
                            op_fn *done) {
    assert((append->label.kind == LABEL_COPY) == (append->copies != NULL));
    append->is_sent = false;
    append->end = 0;
    call_start(log, (struct topic_log_call *)append, deadline_ms, append_begin, done);
}

void log_append_label(struct topic_log *log, struct topic_log_append *append, struct log_label label,
                      uint8_t payload[LOG_MARK_BYTES_MAX], op_fn *done) {
    uint64_t nonce = 0;
    random_fill(&nonce, sizeof nonce);

    *append =
        (struct topic_log_append){.payload = {payload, log->owner->kind->mark(nonce, payload)},
                                  .label = label,
                                  .creates = label.kind == LABEL_MARK && log->owner->kafka_name.len < 0};
    topic_log_append_start(log, append, log_now_ms(log) + log->owner->request_ms, done);
}

/* ---- problems ---- */

int64_t topic_log_reading_ms(const struct topic_log *log) {
    return log->round.pass == PASS_NONE ? 0 : log_now_ms(log) - log->round.began_ms;
}

bool topic_log_is_denied(const struct topic_log *log) {
    return log->is_denied;
}

bool log_deny(struct topic_log *log, enum status st) {
    if (!log->owner->on_denied)
        return false;

    log->is_denied = true;
    log->owner->on_denied(log->owner, st);
    return true;
}

void log_warn_of_loss(const struct topic_log *log) {
    char line[LINE_BYTES];
    snprintf(line, sizeof line, "the Iggy server has lost %s", log->owner->contents);
    log_line_limited(LOG_WARN, "iggy", line, LSTR("stream", log->owner->place.stream),
                     LSTR("topic", log->owner->place.topic));
}
