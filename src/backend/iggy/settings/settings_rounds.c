/*
 *   settings_round_start -> round_read -> round_poll .. for each copy -> round_on_read -> round_end
 *                               ^-- round_on_marked <- round_on_created <--+  no copy continues the table
 *
 * With protocol 0.11 every node answers from its own copy, which can be late, so a round asks all nodes.
 * A failed read, a missing topic and a purged one all look empty there. Only a write shows the truth: the
 * round appends a mark, and reads the topic again from its start to that mark.
 */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "backend/iggy/settings/settings_impl.h"
#include "base/logging.h"
#include "base/random.h"
#include "net/loop.h"

#define REQUEST_MS    5000
#define MARK_PAUSE_MS 1000 /* after a mark that could not be read */
#define MARK_BYTES    128  /* memory to encode a mark */
#define PAGE_MESSAGES 256

static void round_read(struct settings_log *log, struct settings_replay *into);
static void round_on_page(struct op *op);

static int64_t now_of(const struct settings_log *log) {
    return loop_now_ms(log->loop->loop);
}

static void warn_once(const struct settings_log *log, bool *is_logged, const char *text,
                      struct log_field detail) {
    if (!*is_logged && log->session)
        log_line(LOG_WARN, "iggy", text, LTEXT("stream", log->stream), LTEXT("topic", SETTINGS_TOPIC),
                 detail);
    *is_logged = true;
}

void settings_log_deny(struct settings_log *log, enum status st) {
    log->is_denied = true;
    warn_once(log, &log->denial_logged,
              "this gateway may not store Kafka's topic settings; only those that Iggy has itself are kept",
              LTEXT("reason", status_text(st)));
}

/* ---- sends ---- */

void settings_send_start(struct settings_log *log, struct settings_send *send, struct bytes record,
                         int64_t deadline_ms, op_fn *done) {
    *send = (struct settings_send){
        .body.target = {.stream = iggy_by_name(str_of(log->stream)),
                        .topic = iggy_by_name(STR(SETTINGS_TOPIC)),
                        .partitioning = {.kind = IGGY_PARTITION_ID},
                        .messages_count = 1},
        .request = {.deadline_ms = deadline_ms, .is_patient = true, .writer = log->session}};

    const enum status st = meta_batch_build(&send->batch, record, &send->body.batch);
    if (st) {
        op_init(&send->request.op, log->loop->loop, done);
        op_start(&send->request.op, NULL);
        op_complete(&send->request.op, st);
    } else {
        bridge_call(log->loop, &send->request, IGGY_CMD_send_messages, &send->body, done);
    }
}

enum status settings_send_end(struct settings_send *send) {
    const enum status st = bridge_status(&send->request, IGGY_CALL_SEND);
    iggy_request_release(&send->request);
    iggy_batch_builder_release(&send->batch);
    return st;
}

/* ---- messages ---- */

static void writes_notify(struct settings_log *log, uint64_t nonce, enum status st) {
    for (struct link *l = log->writes.next; l != &log->writes; l = l->next) {
        struct settings_write *write = container_of(l, struct settings_write, link);
        if (write->nonce == nonce && write->outcome) /* the first copy of a repeated record decides */
            write->outcome = st;
    }
}

/* Any Iggy client may write to the topic, so a bad message is skipped. ST_NO_MEMORY. */
static enum status message_apply(struct settings_log *log, struct bytes payload, uint64_t offset) {
    struct settings_replay *into = log->round.into;
    uint64_t nonce = 0;
    const size_t rows_count = into->table.rows.count;
    pthread_mutex_lock(&log->lock);
    const enum status st = settings_table_apply(&into->table, payload, &nonce);
    into->log_bytes += IGGY_BATCH_HEADER_BYTES + IGGY_MESSAGE_HEADER_BYTES + payload.len;
    pthread_mutex_unlock(&log->lock);
    if (st == ST_NO_MEMORY)
        return st;

    if (into->table.rows.count != rows_count)
        atomic_store(&log->topics_changed_ms, now_of(log));
    atomic_fetch_add(&log->generation, 1);

    const struct log_field place = LINT("offset", (int64_t)offset);
    if (st == ST_UNSUPPORTED)
        warn_once(log, &log->version_logged,
                  "topic settings in an unknown version are skipped; upgrade this gateway", place);
    else if (st == ST_INVALID)
        warn_once(log, &log->garbage_logged, "messages that are not topic settings are skipped", place);
    else if (st == ST_POLICY)
        warn_once(log, &log->limit_logged, "topic settings above the memory limit are skipped", place);
    else
        writes_notify(log, nonce, st);
    return ST_OK;
}

/* A page of another history changes nothing, and leaves the node unchecked. */
static enum status page_apply(struct settings_log *log, struct bytes messages) {
    struct settings_round *r = &log->round;
    struct page_iter i = {.left = messages};
    for (;;) {
        struct iggy_message m;
        uint64_t offset = 0;
        const enum status st = page_next(&i, &m, &offset);
        if (st)
            return st == ST_NOT_FOUND ? ST_OK : st;

        const uint64_t hash = XXH3_64bits(m.payload.ptr, (size_t)m.payload.len);
        r->is_checked |= offset + 1 == r->into->next && hash == r->into->last_hash;
        if (!r->is_checked || offset < r->into->next)
            continue;

        if (message_apply(log, m.payload, offset))
            return ST_NO_MEMORY;
        r->into->next = offset + 1;
        r->into->last_hash = hash;
    }
}

/* ---- the end of a round ---- */

static void round_replace_table(struct settings_log *log) {
    const struct settings_replay old = log->known;
    if (log->round.anew.log_bytes < old.log_bytes && old.table.rows.count > 0)
        log_line_limited(LOG_WARN, "iggy", "the Iggy server has lost topic settings",
                         LTEXT("stream", log->stream), LTEXT("topic", SETTINGS_TOPIC));

    pthread_mutex_lock(&log->lock);
    log->known = log->round.anew;
    pthread_mutex_unlock(&log->lock);
    log->round.anew = old;
    atomic_fetch_add(&log->generation, 1);
}

static void round_end(struct settings_log *log, enum status st) {
    struct settings_round *r = &log->round;
    settings_table_release(&r->anew.table);
    r->into = NULL;

    if (st) {
        warn_once(log, &log->outage_logged,
                  atomic_load(&log->read_ms) ? "topic settings cannot be read; the known ones stay in effect"
                                             : "topic settings cannot be read; producers must wait for them",
                  LTEXT("reason", status_text(st)));
    } else {
        atomic_store(&log->read_ms, r->began_ms);
        log->outage_logged = false;
        log->mark_after_ms = 0;
    }
    atomic_store(&log->is_failing, st != ST_OK);

    for (struct waiter *w = NULL; (w = waiters_take(&log->waiters, 0));)
        waiter_end(w, st);
    if (!list_empty(&log->waiters))
        settings_round_start(log);
}

/* ---- marks ---- */

static bool is_refusal(enum status st) {
    return st == ST_DENIED || st == ST_POLICY || st == ST_BAD_NAME || st == ST_INVALID || st == ST_REFUSED;
}

static void round_on_marked(struct op *op) {
    struct settings_log *log = container_of(op, struct settings_log, round.mark.request.op);
    struct settings_round *r = &log->round;
    if (!op->status && !r->mark.request.code) {
        r->end_min = (uint64_t)iggy_request_base_offset(&r->mark.request) + 1;
        log->mark_after_ms = now_of(log) + MARK_PAUSE_MS;
    }

    enum status st = settings_send_end(&r->mark);
    if (st == ST_NOT_FOUND && is_refusal(r->create.op.status))
        st = r->create.op.status;
    if (is_refusal(st))
        settings_log_deny(log, st);

    if (st && !log->is_denied)
        round_end(log, st);
    else
        round_read(log, &r->anew);
}

/* A user who may not create the topic may still write to it, so the send decides. */
static void round_on_created(struct op *op) {
    struct settings_log *log = container_of(op, struct settings_log, round.create.op);
    struct settings_entry mark = {.revision = REVISION_MARK};
    random_fill(&mark.nonce, sizeof mark.nonce);

    _Alignas(max_align_t) uint8_t memory[MARK_BYTES];
    struct arena a;
    struct bytes record = BYTES_NULL;
    arena_init(&a, memory, sizeof memory, 0);
    const enum status st = settings_record_write(&mark, &a, &record);
    if (st)
        round_end(log, st);
    else
        settings_send_start(log, &log->round.mark, record, now_of(log) + REQUEST_MS, round_on_marked);
    arena_release(&a);
}

static void round_mark(struct settings_log *log) {
    log->round.create = (struct topic_create){.name = STR_NULL,
                                              .place = {str_of(log->stream), STR(SETTINGS_TOPIC)},
                                              .plan = meta_plan_keep_all(),
                                              .deadline_ms = now_of(log) + REQUEST_MS};
    topic_create_start(log->loop, &log->round.create, round_on_created);
}

/* ---- polls ---- */

static void round_on_read(struct settings_log *log) {
    struct settings_round *r = &log->round;
    const bool is_anew = r->into == &r->anew;
    const bool is_empty = log->is_denied && r->is_answered && r->into->next == 0;

    if (r->is_whole || is_empty) {
        if (is_anew)
            round_replace_table(log);
        round_end(log, ST_OK);
    } else if (!r->is_answered || is_anew || now_of(log) < log->mark_after_ms) {
        round_end(log, ST_UNAVAILABLE);
    } else if (log->is_denied) {
        round_read(log, &r->anew);
    } else {
        round_mark(log);
    }
}

static void round_poll(struct settings_log *log) {
    struct settings_round *r = &log->round;
    r->is_checked |= r->into->next == 0;
    const uint64_t from = r->is_checked ? r->into->next : r->into->next - 1;

    r->poll.body.strategy = (struct iggy_polling){from > 0 ? IGGY_FROM_OFFSET : IGGY_FROM_FIRST, from};
    r->poll.request.deadline_ms = now_of(log) + REQUEST_MS;
    r->poll.request.writer = log->session;
    const struct iggy_place place = {str_of(log->stream), STR(SETTINGS_TOPIC)};
    poll_start_at(&r->poll, log->loop, &place, 0, NULL, round_on_page);
}

static void round_on_page(struct op *op) {
    struct settings_log *log = container_of(op, struct settings_log, round.poll.request.op);
    struct settings_round *r = &log->round;
    if (poll_reduce(&r->poll)) {
        round_poll(log);
        return;
    }

    const uint64_t before = r->into->next;
    const bool was_checked = r->is_checked;
    struct message_page page = {.count = 0};
    enum status st = poll_result(&r->poll, &page);
    if (!st)
        st = page_apply(log, page.messages);
    iggy_request_release(&r->poll.request);
    if (st == ST_DENIED) {
        settings_log_deny(log, st);
        round_end(log, ST_OK);
        return;
    }

    const bool is_at_end = !st && r->is_checked && r->into->next > page.last_offset;
    r->is_answered |= !st || st == ST_NOT_FOUND;
    r->is_whole |= is_at_end && r->into->next >= r->end_min;
    if (!st && !is_at_end && (r->into->next > before || r->is_checked != was_checked)) {
        round_poll(log);
    } else if (r->poll.copy > 0 &&
               r->poll.copy < iggy_cluster_nodes_count(log->loop->bridge->settings.cluster)) {
        r->poll.copy++;
        r->is_checked = false;
        round_poll(log);
    } else {
        round_on_read(log);
    }
}

static void round_read(struct settings_log *log, struct settings_replay *into) {
    struct iggy_cluster *cluster = log->loop->bridge->settings.cluster;
    struct settings_round *r = &log->round;
    r->into = into;
    r->is_checked = r->is_answered = r->is_whole = false;
    r->poll.body.count = PAGE_MESSAGES;
    r->poll.copy =
        iggy_cluster_version(cluster) < IGGY_0_12_0 && iggy_cluster_nodes_count(cluster) > 1 ? 1 : 0;
    round_poll(log);
}

void settings_round_start(struct settings_log *log) {
    assert(loop_current() == log->loop->loop);
    if (log->round.into)
        return;

    log->round = (struct settings_round){.began_ms = now_of(log)};
    waiters_cover(&log->waiters);
    round_read(log, &log->known);
}
