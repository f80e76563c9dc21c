#include "backend/embedded/embedded.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#include "backend/embedded/append_time.h"
#include "backend/embedded/embedded_impl.h"
#include "backend/embedded/namesakes.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/loop.h"
#include "net/loop_call.h"
#include "store/store_journal.h"
#include "store/store_offsets.h"

#define WAIT_STEP_US 1000

/* Unsaved uptime that is worth a change of the catalog: during a run, and at its end. */
#define UPTIME_UPKEEP_MS (10 * UPKEEP_MS)
#define UPTIME_STOP_MS   UPKEEP_MS

static void upkeep_run(struct embedded *b);
static void sync_run(struct embedded *b);

static struct str embedded_topic_name(struct backend *b, const struct uuid *id, struct arena *a) {
    struct topic *t = store_topic_by_id(embedded_of(b)->store, id);
    const struct str name = t ? arena_text(a, topic_info(t)->name_str) : STR_NULL;
    topic_unref(t);
    return name;
}

static bool embedded_topic_number(struct backend *b, struct str name, uint32_t *out) {
    struct topic *t = store_topic_find(embedded_of(b)->store, embedded_of(b)->stream, name);
    if (!t)
        return false;

    *out = topic_info(t)->topic_id;
    topic_unref(t);
    return true;
}

static const struct backend_ops embedded_ops = {
    .name = "embedded",
    .controller = true,
    .topics = embedded_topics,
    .create = embedded_create,
    .delete = embedded_delete,
    .grow = embedded_grow,
    .configure = embedded_configure,
    .defaults = embedded_defaults,
    .append = embedded_append,
    .read = embedded_read,
    .read_release = embedded_read_release,
    .watch = embedded_watch,
    .offsets = embedded_offsets,
    .trim = embedded_trim,
    .producers = embedded_producers,
    .commit = embedded_commit,
    .committed = embedded_committed,
    .groups = embedded_groups,
    .topic_name = embedded_topic_name,
    .topic_number = embedded_topic_number,
    .group_has_offsets = embedded_group_has_offsets,
    .configure_groups = embedded_configure_groups,
    .group_settings = embedded_group_settings,
    .configured_groups = embedded_configured_groups,
    .check = embedded_check,
    .usage = embedded_usage,
    .write_limits = embedded_write_limits,
    .write_metrics = embedded_write_metrics,
    .stream_id = embedded_stream_id,
};

static void on_partition_deleted(void *writer) {
    watchers_wake(writer, true);
}

/* Use the configured cluster id, or the stored one. If there is none, create one and store it. */
static enum status cluster_id_settle(struct embedded *b, const char *configured) {
    /* A backup shows by this value which cluster it is of. A full disk must not stop the start for that. */
    char *noted = NULL;
    if (!store_value_get(b->store, STORE_CONFIGURED_ID_KEY, &noted) &&
        strcmp(noted ? noted : "", configured ? configured : "") != 0 &&
        store_value_set(b->store, STORE_CONFIGURED_ID_KEY, configured ? configured : ""))
        log_line(LOG_INFO, "store", "the configured cluster id is not stored, so backups do not show it");
    mem_free(noted);

    if (configured) {
        b->cluster_id = mem_text(str_of(configured));
        return b->cluster_id ? ST_OK : ST_NO_MEMORY;
    }
    enum status st = store_value_get(b->store, STORE_CLUSTER_ID_KEY, &b->cluster_id);
    if (st || b->cluster_id)
        return st;
    char made[UUID_TEXT_BYTES];
    struct uuid random;
    if (getrandom(&random, sizeof random, 0) != (ssize_t)sizeof random)
        return ST_IO;
    uuid_text(&random, made);
    st = store_value_set(b->store, STORE_CLUSTER_ID_KEY, made);
    if (st)
        return st;
    b->cluster_id = mem_text(str_of(made));
    return b->cluster_id ? ST_OK : ST_NO_MEMORY;
}

static enum status stream_settle(struct embedded *b, const struct embedded_settings *settings) {
    const char *name = settings->stream;
    struct stream_info info;
    if (settings->literal_stream && store_stream_by_name(b->store, str_of(settings->literal_stream), &info)) {
        name = settings->literal_stream;
        log_line(LOG_WARN, "store", "IGGY_KAFKA_IGGY_STREAM is used literally, because that stream exists",
                 LTEXT("stream", name));
    }

    char *copy = mem_text(str_of(name));
    if (!copy)
        return ST_NO_MEMORY;
    b->stream = str_of(copy);
    return store_stream_ensure(b->store, b->stream);
}

static void backgrounds_init(struct embedded *b) {
    const int64_t upkeep_ms = b->settings.upkeep_ms > 0 ? b->settings.upkeep_ms : UPKEEP_MS;
    b->upkeep =
        (struct background){.backend = b, .kind = WORK_SYNCS, .run = upkeep_run, .period_ms = upkeep_ms};
    b->sync = (struct background){
        .backend = b, .kind = WORK_SYNCS, .run = sync_run, .period_ms = b->settings.fsync_interval_ms};
    b->compaction = (struct background){
        .backend = b, .kind = WORK_COMPACTION, .run = cleaner_run, .period_ms = CLEANER_PERIOD_MS};
}

static void embedded_init(struct embedded *b, const struct embedded_settings *settings) {
    b->base.ops = &embedded_ops;
    offset_changes_init(&b->offset_changes, clock_ms, clock_wall_ms());
    pthread_mutex_init(&b->stored_groups.saving, NULL);
    journal_jobs_init(&b->journal);
    refused_batches_init(&b->refused);
    shared_pages_init(&b->pages);
    read_ahead_init(&b->ahead, settings->budget, settings->home);
    configured_groups_init(&b->configured_groups);
    defaults_init(&b->defaults);
    b->settings = *settings;
    backgrounds_init(b);
    cleaner_init(&b->cleaner);
}

enum status embedded_new(const struct embedded_settings *settings, struct backend **out,
                         struct store_error *error) {
    struct embedded *b = mem_take_zeroed(1, sizeof *b);
    enum status st = ST_NO_MEMORY;
    if (!b)
        goto fail;
    embedded_init(b, settings);
    const struct store_settings store = {
        .data_dir = settings->data_dir,
        .segment_bytes = settings->segment_bytes,
        .segment_ms = settings->segment_ms,
        .files_max = settings->files_max,
        .hides_unsynced = settings->fsync == FSYNC_ACKS || settings->fsync == FSYNC_ALWAYS,
        .user_bytes = sizeof(struct partition_writer),
        .user_init = writer_init,
        .user_gone = on_partition_deleted,
        .user_release = writer_release,
        .user_state = partition_producers_state,
        .on_converted = report_conversion,
        .on_restore_ended = report_restore,
        .on_read_failure = report_read_failure,
        .on_journal_stunted = report_journal_stunted,
        .on_journal_kept = report_journal_kept,
        .on_files_exceeded = report_files_exceeded,
    };
    st = store_open(&store, &b->store, error);
    if (st)
        goto fail_with_text;
    b->base.leader_epoch = store_leader_epoch(b->store);
    report_recovery(b->store);
    st = stream_settle(b, settings);
    if (!st)
        st = cluster_id_settle(b, settings->cluster_id);
    if (!st)
        st = defaults_update(b, NULL, 0);
    if (!st)
        st = stream_change_settle(b);
    if (!st)
        st = rules_report_kept(b);
    if (!st)
        st = configured_groups_load(&b->configured_groups, b->store);
    if (!st)
        st = stored_groups_load(b);
    if (st)
        goto fail;
    namesakes_announce(b->store, b->stream);
    size_t id_bytes = strlen(b->cluster_id);
    memcpy(b->cluster.b, b->cluster_id, id_bytes < sizeof b->cluster.b ? id_bytes : sizeof b->cluster.b);
    *out = &b->base;
    return ST_OK;

fail:
    snprintf(error->text, sizeof error->text, "%s: %s", settings->data_dir, status_text(st));
fail_with_text:
    if (b)
        embedded_free(&b->base);
    return st;
}

const char *embedded_cluster_id(const struct backend *backend) {
    return container_of(backend, struct embedded, base)->cluster_id;
}

struct store *embedded_store(struct backend *backend) {
    return embedded_of(backend)->store;
}

struct uuid embedded_cluster(const struct backend *backend) {
    return container_of(backend, struct embedded, base)->cluster;
}

/* ---- in the background ---- */

/* Retention applies only to a topic with "delete" in its policy (D6-13). Iggy's messages age from their append (L-35). */
static struct store_retention topic_retention(struct embedded *b, const struct topic *t) {
    const struct topic_rules rules = rules_of_topic(b, t);
    if (!rules.deletes || store_is_paused(b->store))
        return (struct store_retention){.ms = -1, .bytes = -1};

    return (struct store_retention){
        .ms = rules.retention_ms, .bytes = rules.retention_bytes, .appended_ms = append_time_at};
}

static void partition_upkeep(struct embedded *b, struct topic *t, struct partition *p, void *) {
    int64_t cut = 0;
    int32_t dropped = 0;
    if (atomic_load(&b->stopping))
        return;
    enum status st = partition_open(p, &cut);
    if (cut > 0)
        log_line(LOG_WARN, "store", "a half-written end was cut", LNAME("topic", topic_info(t)->name_str),
                 LINT("partition", partition_index(p)), LINT("bytes", cut), LSTREAM(t));

    int32_t rewound = partition_take_rewound(p);
    if (rewound > 0)
        log_line(LOG_WARN, "store",
                 "records that were not synced are lost; committed offsets were moved back to the end",
                 LNAME("topic", topic_info(t)->name_str), LINT("partition", partition_index(p)),
                 LINT("commits", rewound), LSTREAM(t));

    if (st == ST_READ_ONLY)
        atomic_store(&writer_of(p)->failure, st);
    if (st == ST_CORRUPT)
        report_damage(b, t, p);
    else if (st && st != ST_NOT_FOUND)
        report_failure(t, p, "partition can't be opened", st);
    if (st)
        return;

    partition_note_synced(p);

    const struct store_retention keep = topic_retention(b, t);
    st = partition_retain(p, &keep, clock_wall_ms(), &dropped);
    if (st && st != ST_NOT_FOUND)
        report_failure(t, p, "retention failed", st);
    if (!st && keep.ms >= 0)
        report_blocked_retention(t, p, keep.ms);
    if (dropped > 0)
        log_line(LOG_INFO, "store", "segments dropped by retention", LNAME("topic", topic_info(t)->name_str),
                 LINT("partition", partition_index(p)), LINT("segments", dropped), LSTREAM(t));

    partition_producers_upkeep(b, t, p, NULL);
    if (partition_end(p) > partition_start(p) && rules_of_topic(b, t).compacts)
        cleaner_wake(&b->cleaner, t, p);
}

static void upkeep_run(struct embedded *b) {
    int64_t free_bytes, size_bytes;
    if (disk_measure(b->settings.data_dir, &free_bytes, &size_bytes) && size_bytes > 0)
        report_disk(b->settings.data_dir, free_bytes, size_bytes, &b->disk_steps);
    if (store_offsets_failed(b->store))
        report_offsets(b, ST_IO);
    report_catalog(b);
    report_pause(b);

    shared_pages_trim(&b->pages);
    store_journal_review(b->store);
    journal_jobs_check(b);
    each_partition(b, partition_upkeep, NULL);
    store_upkeep(b->store);
    stored_groups_save_uptime(b, UPTIME_UPKEEP_MS);
    report_catalog_copy(b, store_catalog_copy(b->store));
    disk_is_full(b); /* ends the state also without a health check */
    producers_upkeep_end(b);
}

static void partition_sync_soon(struct embedded *b, struct topic *t, struct partition *p, void *) {
    if (partition_is_open(p) && partition_unsynced_bytes(p) > 0)
        writer_sync(b, t, p);
}

static void sync_run(struct embedded *b) {
    each_partition(b, partition_sync_soon, NULL);
}

static void background_run(struct work *w) {
    struct background *g = container_of(w, struct background, work);
    g->run(g->backend);
    atomic_store(&g->busy, false);
}

static void background_on_time(struct timer *t) {
    struct background *g = container_of(t, struct background, timer);
    struct loop *home = g->backend->settings.home;
    if (!atomic_exchange(&g->busy, true))
        work_submit(g->kind, &g->work, background_run);
    if (!atomic_load(&g->backend->stopping) &&
        timer_set(loop_timers(home), t, background_on_time, loop_now_ms(home) + g->period_ms))
        log_line(LOG_ERROR, "store", "no memory for a timer: retention, compaction or interval syncs stop");
}

static void timers_begin(struct op *op) {
    struct embedded *b = container_of(op, struct embedded, start_op);
    background_on_time(&b->upkeep.timer);
    if (b->settings.compaction_bytes > 0)
        background_on_time(&b->compaction.timer);
    if (b->settings.fsync == FSYNC_INTERVAL)
        background_on_time(&b->sync.timer);
}

struct timers_stop {
    struct loop_call call;
    struct embedded *backend;
};

static void timers_end(struct op *op) {
    struct timers_stop *stop = container_of(op, struct timers_stop, call.begin);
    struct embedded *b = stop->backend;
    timer_clear(loop_timers(b->settings.home), &b->upkeep.timer);
    timer_clear(loop_timers(b->settings.home), &b->sync.timer);
    timer_clear(loop_timers(b->settings.home), &b->compaction.timer);
    loop_call_end(&stop->call);
}

void embedded_start(struct backend *backend) {
    struct embedded *b = embedded_of(backend);
    op_init(&b->start_op, b->settings.home, timers_begin);
    loop_post(&b->start_op);
}

void embedded_stop(struct backend *backend) {
    struct embedded *b = embedded_of(backend);
    atomic_store(&b->stopping, true);

    struct timers_stop stop = {.backend = b};
    loop_call_init(&stop.call);
    loop_call_run(&stop.call, b->settings.home, timers_end);
    loop_call_release(&stop.call);

    while (atomic_load(&b->upkeep.busy) || atomic_load(&b->sync.busy) || atomic_load(&b->compaction.busy))
        usleep(WAIT_STEP_US);
    /* Several threads sync at the same time. store_close would sync one partition after the other. */
    sync_run(b);
    each_partition(b, partition_producers_upkeep, NULL);
    stored_groups_save_uptime(b, UPTIME_STOP_MS);
}

void embedded_free(struct backend *backend) {
    if (!backend)
        return;
    struct embedded *b = embedded_of(backend);
    cleaner_release(&b->cleaner);
    read_ahead_release(&b->ahead);
    store_close(b->store);
    journal_jobs_release(&b->journal);
    refused_batches_release(&b->refused);
    shared_pages_release(&b->pages);
    offset_changes_release(&b->offset_changes);
    defaults_release(&b->defaults);
    configured_groups_release(&b->configured_groups);
    arena_release(&b->stored_groups.arena);
    pthread_mutex_destroy(&b->stored_groups.saving);
    mem_free(b->cluster_id);
    mem_free((void *)(uintptr_t)b->stream.ptr);
    mem_free(b);
}
