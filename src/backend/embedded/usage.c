/* Health, usage and metrics. They look at the disk and at all partitions, so they run in the work pool. */
#include <stdlib.h>
#include <sys/statvfs.h>

#include "backend/embedded/embedded_impl.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "store/store_limits.h"
#include "store/store_offsets.h"

#define FREE_BYTES_MIN   ((int64_t)16 << 20) /* a disk that was full counts as full until this much is free */
#define SMALL_DISK_SHARE 4                   /* or a quarter of a small disk */
#define BATCH_BYTES      ((int64_t)1 << 20)  /* a disk without room for such a batch is full in any case */
/* An I/O error counts for so long at most, because a server that is not ready may get no further append. */
#define IO_FAILURE_MS 30000

bool disk_measure(const char *path, int64_t *free_bytes_out, int64_t *size_bytes_out) {
    struct statvfs disk;
    if (statvfs(path, &disk) != 0)
        return false;
    *free_bytes_out = (int64_t)(disk.f_bavail * disk.f_frsize);
    *size_bytes_out = (int64_t)(disk.f_blocks * disk.f_frsize);
    return true;
}

/* ---- health ---- */

bool disk_is_full(struct embedded *b) {
    struct statvfs disk;
    if (store_lacks_reserve(b->store))
        return true;
    if (statvfs(b->settings.data_dir, &disk) != 0 || disk.f_blocks == 0)
        return false;

    const int64_t free_bytes = (int64_t)(disk.f_bavail * disk.f_frsize);
    const int64_t share_bytes = (int64_t)(disk.f_blocks * disk.f_frsize) / SMALL_DISK_SHARE;
    const int64_t batch_bytes = BATCH_BYTES < share_bytes ? BATCH_BYTES : share_bytes;
    if (free_bytes < batch_bytes || (disk.f_files > 0 && disk.f_favail == 0))
        return true;

    if (atomic_load(&b->disk_was_full) && (free_bytes >= FREE_BYTES_MIN || free_bytes >= share_bytes) &&
        store_has_room(b->store, batch_bytes))
        atomic_store(&b->disk_was_full, false);
    return atomic_load(&b->disk_was_full);
}

/* Why appends to the partition fail for now. NULL: no such cause is known. */
static const char *append_problem(struct partition *p) {
    struct partition_writer *w = writer_of(p);
    int failure = atomic_load(&w->failure);
    if (partition_is_closed(p))
        return "a partition takes no records, because it is damaged: " REPAIR_SOLUTION;
    if (failure == ST_IO && clock_ms() - atomic_load(&w->failure_ms) < IO_FAILURE_MS)
        return "a partition takes no records, because of an I/O error";
    if (failure != ST_READ_ONLY && !partition_is_read_only(p))
        return NULL;

    if (partition_check_writable(p) == ST_READ_ONLY)
        return "a partition takes no records, because its files can't be written: check their owner and "
               "permissions";
    atomic_compare_exchange_strong(&w->failure, &failure, ST_OK);
    return NULL;
}

static void check_partition(struct embedded *, struct topic *t, struct partition *p, void *call) {
    struct backend_check *c = call;
    if (c->summary)
        return;

    if (!partition_write_failed(p)) {
        char path[STORE_PATH_BYTES];
        c->summary = append_problem(p);
        if (!c->summary)
            return;
        partition_path(p, path);
        snprintf(c->problem, sizeof c->problem, "%s (partition %d of topic %.100s in %.250s)", c->summary,
                 partition_index(p), topic_info(t)->name, path);
        return;
    }

    c->summary = "a partition takes no more records until the next start, because the disk failed";
    snprintf(c->problem, sizeof c->problem,
             "partition %d of topic %s takes no more records until the next start, because the disk failed",
             partition_index(p), topic_info(t)->name);
}

static void check_run(struct embedded *b, void *call) {
    struct backend_check *c = call;
    if (disk_is_full(b))
        c->summary = "the disk is full";
    else if (store_offsets_failed(b->store))
        c->summary = "no offset can be committed until the next start, because the disk failed";
    else if (report_catalog(b))
        c->summary = "topics and users can't be changed, because the catalog can't be written";

    if (c->summary)
        snprintf(c->problem, sizeof c->problem, "%s", c->summary);
    else
        each_partition(b, check_partition, c);
}

void embedded_check(struct backend *b, struct backend_check *c) {
    c->summary = NULL;
    c->problem[0] = '\0';
    job_start(WORK_HEALTH, b, c, check_run);
}

/* ---- usage ---- */

static enum status measure_topic(struct embedded *b, struct topic *t, struct backend_usage *u,
                                 struct backend_topic_usage *out) {
    const struct topic_appended appended = topic_appended(t);
    int32_t count = topic_partitions_count(t);
    *out = (struct backend_topic_usage){.name = arena_text(u->arena, topic_info(t)->name_str),
                                        .partitions =
                                            arena_take_array(u->arena, struct backend_partition_usage, count),
                                        .stream_id = topic_info(t)->stream_id,
                                        .topic_id = topic_info(t)->topic_id,
                                        .appended_records = appended.records,
                                        .appended_bytes = appended.bytes,
                                        .read_bytes = topic_read_bytes(t)};
    if (out->name.len < 0 || !out->partitions)
        return ST_NO_MEMORY;
    for (; out->partitions_count < count; out->partitions_count++) {
        struct partition *p = topic_partition(t, (int32_t)out->partitions_count);
        if (!p) /* partitions were removed in the meantime */
            break;
        /* A partition has no size until it is open. All are opened soon after the start. */
        if (!partition_is_open(p) && !atomic_load(&b->stopping))
            (void)partition_open(p, NULL); /* upkeep logs errors */
        out->partitions[out->partitions_count] = (struct backend_partition_usage){
            partition_start(p), partition_acked_end(p), partition_size_bytes(p)};
        out->records +=
            out->partitions[out->partitions_count].end - out->partitions[out->partitions_count].start;
        out->size_bytes += partition_size_bytes(p);
        u->segments_count += partition_segments_count(p);
        u->closed_partitions += partition_write_failed(p);
    }
    return ST_OK;
}

/* As store_topics, but only topics with the names that the call asks for. */
static enum status find_topics(struct embedded *b, const struct backend_usage *u, struct topic ***out,
                               int32_t *count_out) {
    struct topic **topics = mem_take_zeroed((size_t)u->names_count + 1, sizeof(struct topic *));
    if (!topics)
        return ST_NO_MEMORY;
    *count_out = 0;
    for (int32_t i = 0; i < u->names_count; i++) {
        topics[*count_out] = store_topic_find(b->store, b->stream, u->names[i]);
        *count_out += topics[*count_out] != NULL;
    }
    *out = topics;
    return ST_OK;
}

static void usage_run(struct embedded *b, void *call) {
    struct backend_usage *u = call;
    struct topic **topics;
    int32_t count;
    char *path = realpath(b->settings.data_dir, NULL);
    u->place = arena_text(u->arena, str_of(path ? path : b->settings.data_dir));
    mem_free(path);
    disk_measure(b->settings.data_dir, &u->disk_free_bytes, &u->disk_size_bytes);
    u->counts_clients = true;
    u->topics_count = 0;
    u->status =
        u->all ? store_topics(b->store, b->stream, &topics, &count) : find_topics(b, u, &topics, &count);
    if (u->status)
        return;
    u->topics = arena_take_array(u->arena, struct backend_topic_usage, count);
    if (!u->topics || u->place.len < 0)
        u->status = ST_NO_MEMORY;
    for (int32_t i = 0; i < count; i++) {
        if (!u->status && topic_may(b, u->user, ACTION_DESCRIBE_TOPIC, topics[i]) == ST_OK)
            u->status = measure_topic(b, topics[i], u, &u->topics[u->topics_count++]);
        topic_unref(topics[i]);
    }
    if (u->status)
        u->topics_count = 0;
    mem_free(topics);
}

void embedded_usage(struct backend *b, struct backend_usage *u) {
    job_start(WORK_ADMIN, b, u, usage_run);
}

/* All users get the same metrics, because no label has the name of a topic. */
void embedded_write_metrics(const struct backend *backend, const struct access_user *, FILE *to) {
    const struct embedded *b = container_of(backend, const struct embedded, base);
    struct histogram_sum syncs = {0};
    histogram_sum_add(&syncs, &b->syncs);
    metric_begin(to, GATEWAY "sync_duration_seconds", METRIC_HISTOGRAM,
                 "Time to bring the records of a partition to stable storage.");
    histogram_write(to, GATEWAY "sync_duration_seconds", &syncs, (struct metric_label){0});
    metric_single(to, GATEWAY "append_failures_total", METRIC_COUNTER,
                  "Writes and syncs of records that failed.", counter_get(&b->failed_appends));
    metric_single(to, GATEWAY "damaged_reads_total", METRIC_COUNTER, "Reads that found damaged records.",
                  counter_get(&b->damaged_reads));
    metric_single(to, GATEWAY "failed_reads_total", METRIC_COUNTER,
                  "Reads for which a file of a partition could not be opened or read.",
                  store_failed_reads(b->store));
    metric_single(to, GATEWAY "retention_deleted_bytes_total", METRIC_COUNTER,
                  "Bytes that were deleted because of retention.", store_retired_bytes(b->store));
    metric_single(to, GATEWAY "retention_paused", METRIC_GAUGE,
                  "1 while the operator has not confirmed a catalog that may have lost changes.",
                  store_is_paused(b->store));
    cleaner_write_metrics(&b->cleaner, to);
}

void embedded_write_limits(const struct backend *backend, FILE *to) {
    struct embedded *b = embedded_of((struct backend *)backend); /* only locks change */
    store_write_limits(b->store, to);
    configured_groups_write_limit(&b->configured_groups, to);
}
