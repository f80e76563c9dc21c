/*
 * The steps in the middle run on the log's loop.
 *
 *   settings_read_start  -> read_begin -> a round -> read_on_round -> done
 *   settings_write_start -> write_begin -> write_on_sent -> a round, which meets the record -> done
 */
#include "backend/iggy/settings/settings_log.h"

#include <unistd.h>

#include "backend/iggy/metadata/meta_topic.h"
#include "backend/iggy/settings/settings.h"
#include "base/clock.h"
#include "base/limit.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/random.h"
#include "net/loop.h"

#define RECENT_MS     1000 /* Produce and Fetch use a table of at most this age */
#define APPLY_WAIT_MS 1000
#define SHOW_WAIT_MS  3000
#define LOAD_WAIT_MS  5000
#define LOAD_PAUSE_US 100000
#define REQUEST_MS    5000
#define SENDS_MAX     3 /* of one record */

struct settings_log {
    struct topic_log_owner owner;
    struct topic_log *topic; /* owned */
    struct bridge_loop *loop;
    char stream[META_STREAM_BYTES];

    _Atomic int64_t read_ms;    /* when the last successful round began; 0: the table was never loaded */
    _Atomic int64_t renewed_ms; /* when a round was last started in the background */
    _Atomic bool is_open, is_failing;

    /* Only on the log's loop. */
    struct link writes;
    bool denial_logged, outage_logged, version_logged, garbage_logged, limit_logged;
};

static const struct uuid defaults_id;

/* ---- events of the topic ---- */

static void warn_once(const struct settings_log *log, bool *is_logged, const char *text,
                      struct log_field detail) {
    if (!*is_logged && !log->loop->stopping)
        log_line(LOG_WARN, "iggy", text, LTEXT("stream", log->stream), LTEXT("topic", SETTINGS_TOPIC),
                 detail);
    *is_logged = true;
}

static void topic_on_denied(struct topic_log_owner *owner, enum status st) {
    struct settings_log *log = container_of(owner, struct settings_log, owner);
    char needs[256];
    snprintf(needs, sizeof needs,
             "the gateway's own Iggy user %s needs the permissions poll_messages and send_messages, and "
             "manage_topics for a new topic, or manage_streams for a new stream",
             log->loop->bridge->settings.username);

    warn_once(log, &log->denial_logged,
              "this gateway may not store Kafka's topic settings; only those that Iggy has itself are kept",
              LTEXT("reason", st == ST_DENIED ? needs : status_text(st)));
}

static void writes_notify(struct settings_log *log, uint64_t nonce, enum status st) {
    for (struct link *l = log->writes.next; l != &log->writes; l = l->next) {
        struct settings_write *write = container_of(l, struct settings_write, link);
        if (write->nonce == nonce && write->outcome) /* the first copy of a repeated record decides */
            write->outcome = st;
    }
}

/* Any Iggy client may write to the topic, so a bad message is skipped. */
static void topic_on_message(struct topic_log_owner *owner, const struct log_message *m, enum status st,
                             bool is_exact) {
    struct settings_log *log = container_of(owner, struct settings_log, owner);
    const struct log_field place = LINT("offset", (int64_t)m->offset);
    if (st == ST_UNSUPPORTED)
        warn_once(log, &log->version_logged,
                  "topic settings in an unknown version are skipped; upgrade this gateway", place);
    else if (st == ST_INVALID)
        warn_once(log, &log->garbage_logged, "messages that are not topic settings are skipped", place);
    else if (st == ST_POLICY)
        warn_once(log, &log->limit_logged, "topic settings above the memory limit are skipped", place);
    else if (is_exact)
        writes_notify(log, settings_record_nonce(m->payload), st);
}

static void topic_on_round(struct topic_log_owner *owner, enum status st, int64_t began_ms) {
    struct settings_log *log = container_of(owner, struct settings_log, owner);
    if (st) {
        warn_once(log, &log->outage_logged,
                  atomic_load(&log->read_ms) ? "topic settings cannot be read; the known ones stay in effect"
                                             : "topic settings cannot be read; producers must wait for them",
                  LTEXT("reason", status_text(st)));
    } else {
        atomic_store(&log->read_ms, began_ms);
        log->outage_logged = false;
    }
    atomic_store(&log->is_failing, st != ST_OK);
}

/* ---- reads ---- */

static void renew_on_loop(struct bridge_loop *l, struct str, int32_t) {
    if (!l->stopping)
        topic_log_refresh(l->bridge->settings_log->topic);
}

static void renew(struct settings_log *log, int64_t now_ms) {
    int64_t last_ms = atomic_load(&log->renewed_ms);
    if (now_ms - last_ms >= RECENT_MS / 2 &&
        atomic_compare_exchange_strong(&log->renewed_ms, &last_ms, now_ms))
        bridge_run_on(log->loop, renew_on_loop, STR(""), 0);
}

static void read_on_round(struct op *op) {
    struct settings_read *read = container_of(op, struct settings_read, round.op);
    struct settings_log *log = read->log;
    if (op->status && topic_log_reading_ms(log->topic) >= APPLY_WAIT_MS / 2)
        atomic_store(&log->is_failing, true); /* until that round succeeds */

    const bool has_substitute = read->need != SETTINGS_CURRENT && atomic_load(&log->read_ms) > 0;
    op_complete(&read->op, !op->status || has_substitute ? ST_OK : ST_UNAVAILABLE);
}

static void read_begin(struct op *op) {
    struct settings_read *read = container_of(op, struct settings_read, begin);
    topic_log_read_start(read->log->topic, &read->round, read->deadline_ms, read_on_round);
}

void settings_read_start(struct bridge_loop *l, struct settings_read *read, enum settings_need need,
                         int64_t deadline_ms, op_fn *done) {
    struct settings_log *log = l->bridge->settings_log;
    const int64_t now_ms = loop_now_ms(l->loop);
    const int64_t soon_ms = now_ms + (need == SETTINGS_TO_SHOW ? SHOW_WAIT_MS : APPLY_WAIT_MS);
    *read = (struct settings_read){.log = log, .need = need};
    read->deadline_ms = need == SETTINGS_CURRENT || deadline_ms < soon_ms ? deadline_ms : soon_ms;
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
    return topic_log_resized_ms(log->topic);
}

bool settings_cover(const struct bridge_loop *l, const struct topic_metadata *metadata) {
    const struct settings_log *log = l->bridge->settings_log;
    const int64_t read_ms = atomic_load(&log->read_ms);
    return !atomic_load(&log->is_open) ||
           (read_ms > metadata->first_seen_ms && loop_now_ms(l->loop) - read_ms <= RECENT_MS);
}

bool settings_are_failing(const struct bridge_loop *l) {
    return atomic_load(&l->bridge->settings_log->is_failing);
}

void settings_keep_recent(struct bridge_loop *l) {
    struct settings_log *log = l->bridge->settings_log;
    const int64_t now_ms = loop_now_ms(l->loop);
    if (atomic_load(&log->is_open) && now_ms - atomic_load(&log->read_ms) > RECENT_MS / 2)
        renew(log, now_ms);
}

bool settings_are_recent(struct bridge_loop *l, const struct topic_metadata *metadata) {
    if (!settings_cover(l, metadata))
        return false;

    settings_keep_recent(l);
    return true;
}

/* ---- writes ---- */

/* Gateways fill only half of the table, so that records which they write at the same time still fit. */
static int64_t table_bytes_max(void) {
    return limit_of("settings_table", SETTINGS_TABLE_BYTES_MAX / 2);
}

bool settings_log_write_limits(struct settings_log *log, FILE *to) {
    const int64_t bytes = settings_table_kind.bytes(topic_log_lock(log->topic));
    topic_log_unlock(log->topic);

    metric_limit(to, "settings_table", bytes, table_bytes_max());
    return bytes >= table_bytes_max() / 2;
}

enum status settings_write_prepare(struct settings_log *log, struct settings_entry entry, struct arena *a,
                                   struct settings_write *out) {
    assert(entry.revision != REVISION_MARK);
    random_fill(&entry.nonce, sizeof entry.nonce);
    *out = (struct settings_write){.log = log, .id = entry.id, .nonce = entry.nonce, .outcome = ST_TIMED_OUT};
    const enum status st = settings_record_write(&entry, a, &out->record);
    if (st)
        return st == ST_TOO_BIG ? ST_POLICY : st;

    const struct settings_table *table = topic_log_lock(log->topic);
    const bool is_refused =
        (int64_t)table->bytes >= table_bytes_max() && settings_table_would_grow(table, &entry, out->record);
    topic_log_unlock(log->topic);
    if (is_refused)
        log_line_limited(LOG_ERROR, "iggy", "the stored topic settings have reached their limit",
                         LTEXT("stream", log->stream), LTEXT("topic", SETTINGS_TOPIC));
    return is_refused ? ST_POLICY : ST_OK;
}

static void write_on_sent(struct op *op);

static void write_end(struct settings_write *write, enum status st) {
    list_remove(&write->link);
    op_complete(&write->op, st);
}

static void write_send(struct settings_write *write) {
    write->sends_count++;
    write->append =
        (struct topic_log_append){.payload = write->record, .label.kind = LABEL_CHANGE, .creates = true};
    topic_log_append_start(write->log->topic, &write->append, write->deadline_ms, write_on_sent);
}

/* A table that was loaded again has the record, although no message has shown that it counted. */
static bool write_is_in_table(const struct settings_write *write) {
    const struct settings_entry entry = settings_table_find(topic_log_lock(write->log->topic), &write->id);
    topic_log_unlock(write->log->topic);
    return entry.revision != REVISION_MARK && entry.nonce == write->nonce;
}

static void write_on_round(struct op *op) {
    struct settings_write *write = container_of(op, struct settings_write, round.op);
    if (write->outcome && write_is_in_table(write))
        write_end(write, ST_OK);
    else if (write->outcome != ST_TIMED_OUT)
        write_end(write, write->outcome);
    else if (!op->status && topic_log_is_denied(write->log->topic))
        write_end(write, ST_DENIED);
    else if (write->sends_count < SENDS_MAX && loop_now_ms(op->loop) < write->deadline_ms)
        write_send(write);
    else
        write_end(write, ST_TIMED_OUT);
}

/* A round follows a failed send, too, because the record may have arrived. */
static void write_on_sent(struct op *op) {
    struct settings_write *write = container_of(op, struct settings_write, append.op);
    if (op->status == ST_DENIED)
        write_end(write, ST_DENIED);
    else
        topic_log_read_start(write->log->topic, &write->round, write->deadline_ms, write_on_round);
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
    write->deadline_ms = deadline_ms;
    op_init(&write->op, l->loop, done);
    op_start(&write->op, NULL);
    op_init(&write->begin, write->log->loop->loop, write_begin);
    loop_post(&write->begin);
}

/* ---- the table ---- */

enum status settings_log_entry(struct settings_log *log, const struct uuid *id, struct arena *a,
                               struct settings_entry *out) {
    struct settings_entry entry = settings_table_find(topic_log_lock(log->topic), id);
    struct backend_setting *items = arena_take_array(a, struct backend_setting, entry.settings.count);
    for (int32_t i = 0; items && i < entry.settings.count; i++) {
        items[i].key = arena_text(a, entry.settings.items[i].key);
        items[i].value = arena_text(a, entry.settings.items[i].value);
        if (items[i].key.len < 0 || items[i].value.len < 0)
            items = NULL;
    }
    topic_log_unlock(log->topic);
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

    const struct settings_table *table = topic_log_lock(log->topic);
    topic_rules_set_defaults(&rules, b->settings.topic_defaults,
                             settings_table_find(table, &defaults_id).settings, b->settings.node_id);
    if (id)
        topic_rules_set_all(&rules, settings_table_find(table, id).settings);
    topic_log_unlock(log->topic);
    return rules;
}

int32_t settings_log_replicas(struct settings_log *log, const struct topic_facts *facts) {
    const int64_t accepted = settings_log_rules(log, &facts->id).replicas_count;
    return accepted >= 1 && accepted <= BACKEND_REPLICAS_MAX ? (int32_t)accepted : facts->replicas_count;
}

enum status iggy_assignment_op(struct backend *b, const struct uuid *id, struct arena *a, struct str *out) {
    struct settings_log *log = bridge_of(b)->settings_log;
    const struct str text = setting_value(settings_table_find(topic_log_lock(log->topic), id).settings,
                                          STR(TOPIC_KEY_ASSIGNMENT));
    if (text.len > 0)
        *out = arena_text(a, text);
    topic_log_unlock(log->topic);
    return text.len > 0 && out->len < 0 ? ST_NO_MEMORY : ST_OK;
}

const struct topic_rules *settings_cached_rules(struct settings_log *log, struct topic_metadata *metadata) {
    const uint64_t generation = topic_log_generation(log->topic);
    if (metadata->rules_generation != generation) {
        metadata->rules = settings_log_rules(log, &metadata->facts.id);
        metadata->rules_generation = generation;
    }
    return &metadata->rules;
}

/* ---- start and stop ---- */

struct settings_load {
    struct loop_call call;
    struct settings_log *log;
    int64_t deadline_ms;
    struct topic_log_call round;
};

static void load_on_round(struct op *op) {
    loop_call_end(&container_of(op, struct settings_load, round.op)->call);
}

static void load_begin(struct op *op) {
    struct settings_load *load = container_of(op, struct settings_load, call.begin);
    atomic_store(&load->log->is_open, true);
    topic_log_read_start(load->log->topic, &load->round, load->deadline_ms, load_on_round);
}

void settings_log_load(struct settings_log *log) {
    const int64_t deadline_ms = clock_ms() + LOAD_WAIT_MS;
    struct settings_load load = {.log = log, .deadline_ms = deadline_ms};
    loop_call_init(&load.call);

    for (;;) {
        loop_call_run(&load.call, load.log->loop->loop, load_begin);
        if (!load.round.op.status || clock_ms() >= deadline_ms)
            break;
        usleep(LOAD_PAUSE_US);
    }
    loop_call_release(&load.call);
}

enum status settings_log_new(struct bridge_loop *l, struct settings_log **out) {
    struct settings_log *log = mem_take_zeroed(1, sizeof *log);
    if (!log)
        return ST_NO_MEMORY;

    log->loop = l;
    meta_stream_name(l->bridge, log->stream);
    list_init(&log->writes);
    log->owner = (struct topic_log_owner){.kind = &settings_table_kind,
                                          .contents = "topic settings",
                                          .place = {str_of(log->stream), STR(SETTINGS_TOPIC)},
                                          .request_ms = REQUEST_MS,
                                          .kafka_name = STR_NULL,
                                          .asks_all_copies = true,
                                          .on_message = topic_on_message,
                                          .on_round = topic_on_round,
                                          .on_denied = topic_on_denied};
    if (topic_log_new(l, &log->owner, &log->topic)) {
        mem_free(log);
        return ST_NO_MEMORY;
    }

    *out = log;
    return ST_OK;
}

void settings_log_stop(struct settings_log *log, const struct bridge_loop *l) {
    topic_log_stop(log->topic, l);
}

void settings_log_free(struct settings_log *log) {
    if (log)
        topic_log_free(log->topic);
    mem_free(log);
}
