/*
 * The steps in the middle run on the log's loop.
 *
 *   settings_read_start  -> read_begin -> a round -> read_on_round -> done
 *   settings_write_start -> write_begin -> write_on_sent -> a round, which meets the record -> done
 */
#include <unistd.h>

#include "backend/iggy/settings/settings_impl.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/random.h"
#include "net/loop.h"

#define RECENT_MS     1000 /* producers use a table of at most this age */
#define APPLY_WAIT_MS 1000
#define SHOW_WAIT_MS  3000
#define LOAD_WAIT_MS  5000
#define LOAD_PAUSE_US 100000
#define SENDS_MAX     3 /* of one record */

static const struct uuid defaults_id;

/* ---- reads ---- */

static void await_round(struct settings_log *log, struct waiter *w, op_fn *done) {
    waiter_start(w, log->loop, done);
    waiter_join(&log->waiters, w);
    settings_round_start(log);
}

static void renew_on_loop(struct bridge_loop *l, struct str name, int32_t partition) {
    (void)name;
    (void)partition;
    if (!l->stopping)
        settings_round_start(l->bridge->settings_log);
}

static void renew(struct settings_log *log, int64_t now_ms) {
    int64_t last_ms = atomic_load(&log->renewed_ms);
    if (now_ms - last_ms >= RECENT_MS / 2 &&
        atomic_compare_exchange_strong(&log->renewed_ms, &last_ms, now_ms))
        bridge_run_on(log->loop, renew_on_loop, STR(""), 0);
}

static void read_on_round(struct op *op) {
    struct settings_read *read = container_of(op, struct settings_read, waiter.op);
    struct settings_log *log = read->log;
    if (op->status && log->round.into && loop_now_ms(op->loop) - log->round.began_ms >= APPLY_WAIT_MS / 2)
        atomic_store(&log->is_failing, true); /* until that round succeeds */

    const bool has_substitute = read->need != SETTINGS_CURRENT && atomic_load(&log->read_ms) > 0;
    op_complete(&read->op, !op->status || has_substitute ? ST_OK : ST_UNAVAILABLE);
}

static void read_begin(struct op *op) {
    struct settings_read *read = container_of(op, struct settings_read, begin);
    await_round(read->log, &read->waiter, read_on_round);
}

void settings_read_start(struct bridge_loop *l, struct settings_read *read, enum settings_need need,
                         int64_t deadline_ms, op_fn *done) {
    struct settings_log *log = l->bridge->settings_log;
    const int64_t now_ms = loop_now_ms(l->loop);
    const int64_t soon_ms = now_ms + (need == SETTINGS_TO_SHOW ? SHOW_WAIT_MS : APPLY_WAIT_MS);
    *read = (struct settings_read){.log = log, .need = need};
    read->waiter.deadline_ms = need == SETTINGS_CURRENT || deadline_ms < soon_ms ? deadline_ms : soon_ms;
    op_init(&read->op, l->loop, done);
    op_start(&read->op, NULL);

    if (!atomic_load(&log->is_open)) {
        op_complete(&read->op, ST_OK);
    } else if (need == SETTINGS_TO_APPLY && atomic_load(&log->is_failing) && atomic_load(&log->read_ms) > 0) {
        renew(log, now_ms);
        op_complete(&read->op, ST_OK);
    } else {
        op_init(&read->begin, log->loop->loop, read_begin);
        loop_post(&read->begin);
    }
}

int64_t settings_topics_changed_ms(struct settings_log *log) {
    return atomic_load(&log->topics_changed_ms);
}

bool settings_are_recent(struct bridge_loop *l, const struct topic_metadata *metadata) {
    struct settings_log *log = l->bridge->settings_log;
    if (!atomic_load(&log->is_open))
        return true;

    const int64_t now_ms = loop_now_ms(l->loop), read_ms = atomic_load(&log->read_ms);
    if (read_ms <= metadata->first_seen_ms || now_ms - read_ms > RECENT_MS)
        return false;
    if (now_ms - read_ms > RECENT_MS / 2)
        renew(log, now_ms);
    return true;
}

/* ---- writes ---- */

/* Gateways fill only half of the table, so that records which they write at the same time still fit. */
enum status settings_write_prepare(struct settings_log *log, struct settings_entry entry, struct arena *a,
                                   struct settings_write *out) {
    assert(entry.revision != REVISION_MARK);
    pthread_mutex_lock(&log->lock);
    const bool is_full = log->known.table.bytes >= SETTINGS_TABLE_BYTES_MAX / 2 ||
                         log->known.log_bytes >= SETTINGS_LOG_BYTES_MAX;
    pthread_mutex_unlock(&log->lock);
    if (is_full && entry.revision != REVISION_DELETED) {
        log_line_limited(LOG_ERROR, "iggy", "the stored topic settings have reached their limit",
                         LTEXT("stream", log->stream), LTEXT("topic", SETTINGS_TOPIC));
        return ST_POLICY;
    }

    random_fill(&entry.nonce, sizeof entry.nonce);
    *out = (struct settings_write){.log = log, .nonce = entry.nonce, .outcome = ST_TIMED_OUT};
    const enum status st = settings_record_write(&entry, a, &out->record);
    return st == ST_TOO_BIG ? ST_POLICY : st;
}

static void write_on_sent(struct op *op);

static void write_end(struct settings_write *write, enum status st) {
    list_remove(&write->link);
    op_complete(&write->op, st);
}

static void write_send(struct settings_write *write) {
    write->sends_count++;
    settings_send_start(write->log, &write->send, write->record, write->waiter.deadline_ms, write_on_sent);
}

static void write_on_round(struct op *op) {
    struct settings_write *write = container_of(op, struct settings_write, waiter.op);
    if (write->outcome != ST_TIMED_OUT)
        write_end(write, write->outcome);
    else if (!op->status && write->log->is_denied)
        write_end(write, ST_DENIED);
    else if (write->sends_count < SENDS_MAX && loop_now_ms(op->loop) < write->waiter.deadline_ms)
        write_send(write);
    else
        write_end(write, ST_TIMED_OUT);
}

/* A round follows a failed send, too: the record may have arrived, or the topic must be created again. */
static void write_on_sent(struct op *op) {
    struct settings_write *write = container_of(op, struct settings_write, send.request.op);
    const enum status st = settings_send_end(&write->send);
    if (st == ST_DENIED) {
        settings_log_deny(write->log, st);
        write_end(write, st);
        return;
    }

    write->log->is_denied = false; /* the permissions may have changed */
    await_round(write->log, &write->waiter, write_on_round);
}

static void write_begin(struct op *op) {
    struct settings_write *write = container_of(op, struct settings_write, begin);
    list_push_tail(&write->log->writes, &write->link);
    if (atomic_load(&write->log->is_open))
        write_send(write);
    else
        write_end(write, ST_DENIED);
}

void settings_write_start(struct bridge_loop *l, struct settings_write *write, int64_t deadline_ms,
                          op_fn *done) {
    assert(write->record.len > 0 && write->sends_count == 0);
    write->waiter.deadline_ms = deadline_ms;
    op_init(&write->op, l->loop, done);
    op_start(&write->op, NULL);
    op_init(&write->begin, write->log->loop->loop, write_begin);
    loop_post(&write->begin);
}

/* ---- the table ---- */

enum status settings_log_entry(struct settings_log *log, const struct uuid *id, struct arena *a,
                               struct settings_entry *out) {
    pthread_mutex_lock(&log->lock);
    struct settings_entry entry = settings_table_find(&log->known.table, id);
    struct backend_setting *items = arena_take_array(a, struct backend_setting, entry.settings.count);
    for (int32_t i = 0; items && i < entry.settings.count; i++) {
        items[i].key = arena_text(a, entry.settings.items[i].key);
        items[i].value = arena_text(a, entry.settings.items[i].value);
        if (items[i].key.len < 0 || items[i].value.len < 0)
            items = NULL;
    }
    pthread_mutex_unlock(&log->lock);
    if (!items)
        return ST_NO_MEMORY;

    entry.settings.items = items;
    *out = entry;
    return ST_OK;
}

enum status iggy_defaults_op(struct backend *b, struct arena *a, struct setting_list *out) {
    struct settings_entry entry;
    const enum status st = settings_log_entry(bridge_of(b)->settings_log, &defaults_id, a, &entry);
    if (!st)
        *out = entry.settings;
    return st;
}

struct topic_rules settings_log_rules(struct settings_log *log, const struct uuid *id) {
    const struct bridge *b = log->loop->bridge;
    struct topic_rules rules = bridge_rules(b);

    pthread_mutex_lock(&log->lock);
    topic_rules_set_defaults(&rules, b->settings.topic_defaults,
                             settings_table_find(&log->known.table, &defaults_id).settings,
                             b->settings.node_id);
    if (id)
        topic_rules_set_all(&rules, settings_table_find(&log->known.table, id).settings);
    pthread_mutex_unlock(&log->lock);
    return rules;
}

int32_t settings_log_replicas(struct settings_log *log, const struct topic_facts *facts) {
    const int64_t accepted = settings_log_rules(log, &facts->id).replicas_count;
    return accepted >= 1 && accepted <= BACKEND_REPLICAS_MAX ? (int32_t)accepted : facts->replicas_count;
}

const struct topic_rules *settings_cached_rules(struct settings_log *log, struct topic_metadata *metadata) {
    const uint64_t generation = atomic_load(&log->generation);
    if (metadata->rules_generation != generation) {
        metadata->rules = settings_log_rules(log, &metadata->facts.id);
        metadata->rules_generation = generation;
    }
    return &metadata->rules;
}

/* ---- start and stop ---- */

struct settings_load {
    struct op begin;
    struct settings_log *log;
    struct waiter waiter;
    sem_t ended;
};

static void load_on_round(struct op *op) {
    sem_post(&container_of(op, struct settings_load, waiter.op)->ended);
}

/* Without memory for a session of its own, the log shares those of the loop. */
static void load_begin(struct op *op) {
    struct settings_load *load = container_of(op, struct settings_load, begin);
    struct settings_log *log = load->log;
    if (!atomic_exchange(&log->is_open, true))
        log->session = iggy_writer_new(log->loop->router);
    await_round(log, &load->waiter, load_on_round);
}

void iggy_backend_load_settings(struct backend *b) {
    const int64_t deadline_ms = clock_ms() + LOAD_WAIT_MS;
    struct settings_load load = {.log = bridge_of(b)->settings_log, .waiter.deadline_ms = deadline_ms};
    sem_init(&load.ended, 0, 0);

    for (;;) {
        op_init(&load.begin, load.log->loop->loop, load_begin);
        loop_post(&load.begin);
        while (sem_wait(&load.ended) != 0)
            continue;
        if (!load.waiter.op.status || clock_ms() >= deadline_ms)
            break;
        usleep(LOAD_PAUSE_US);
    }
    sem_destroy(&load.ended);
}

enum status settings_log_new(struct bridge_loop *l, struct settings_log **out) {
    struct settings_log *log = mem_take_zeroed(1, sizeof *log);
    if (!log)
        return ST_NO_MEMORY;

    log->loop = l;
    meta_stream_name(l->bridge, log->stream);
    pthread_mutex_init(&log->lock, NULL);
    atomic_init(&log->generation, 1);
    list_init(&log->waiters);
    list_init(&log->writes);
    *out = log;
    return ST_OK;
}

void settings_log_stop(struct settings_log *log, const struct bridge_loop *l) {
    if (l != log->loop)
        return;

    iggy_writer_close(log->session);
    log->session = NULL;
    log->round.poll.request.writer = NULL; /* a poll that has just ended may still ask other nodes */
}

void settings_log_free(struct settings_log *log) {
    if (!log)
        return;

    settings_table_release(&log->known.table);
    settings_table_release(&log->round.anew.table);
    pthread_mutex_destroy(&log->lock);
    mem_free(log);
}
