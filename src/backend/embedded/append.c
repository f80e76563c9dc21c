/*
 * Appends, from the call to the disk. Each partition has at most one write job and one sync job, both in the work pool.
 *
 *   embedded_append -> queue -> write_run: take queued batches -> check -> assign offsets -> one write -> wake readers -> done
 *                                   ^                                                             |   or, for acks=all:
 *                                   +---- more batches were queued                                v
 *                                                          unsynced -> sync_run: take unsynced batches -> one sync -> done
 *
 * So batches are stored in the order of the calls, and one write and one sync serve all batches that have been queued (group commit). Writes go on while
 * a sync waits for the disk. After some rounds a job gives its thread back, so that partitions share the pool.
 *
 * A slow disk must not block all threads that write records. A write that may have to read much first therefore runs as WORK_OPENINGS. And because the
 * first sync of a new segment blocks appends, write_run ends before that sync, and sync_run submits the job again.
 *
 * A Kafka batch is written from the request's memory. If the topic has another codec, the batch is compressed again while it is checked (D1-16).
 */
#include <stdlib.h>

#include "backend/embedded/convert.h"
#include "backend/embedded/embedded_impl.h"
#include "base/clock.h"
#include "mapping/message_map.h"

#define ROUND_BATCHES_MAX 256
#define ROUND_BYTES_MAX   ((int64_t)8 << 20)
#define ROUNDS_MAX        8
#define REQUEST_CAPS      8 /* a request may decompress this many times the limit of a batch (D1-41) */
/* Up to this size a batch is decompressed without a reservation: each thread of the pool has one batch at a time. */
#define UNRESERVED_BYTES ((int64_t)4 << 20)

/* One part of an append, in the queue of its partition. */
struct append_item {
    struct link link;
    struct append_call *call;
    struct backend_append_part *part;
    struct topic *topic; /* held */
    struct partition *partition;
    int32_t records_count;
    int64_t max_timestamp;
    uint64_t append_us; /* Iggy batches */
    uint8_t *batch;     /* to store: the part's records, or recoded */
    int32_t size_bytes;
    struct scratch recoded; /* owned until it is written; empty: the batch is stored as it came */
    bool was_read;          /* the response may say where the log starts (K2-1) */
    bool is_good;           /* to be stored in this round */
};

/* A backend_append until it is done, in the request's arena. */
struct append_call {
    struct backend_append *append;
    _Atomic int32_t items_left;
    _Atomic int64_t used_bytes, used_slots; /* after decompression (D1-41) */
    struct append_item items[];
};

static void write_run(struct work *work);
static void sync_run(struct work *work);

void writer_init(void *memory) {
    struct partition_writer *w = memory;
    pthread_mutex_init(&w->lock, NULL);
    pthread_mutex_init(&w->producers_lock, NULL);
    list_init(&w->queue);
    list_init(&w->unsynced);
    list_init(&w->watchers);
}

void writer_release(void *memory) {
    struct partition_writer *w = memory;
    producer_states_release(&w->producers);
    pthread_mutex_destroy(&w->producers_lock);
    pthread_mutex_destroy(&w->lock);
}

/* With the lock. Only once, because running jobs read these fields without it. */
static void writer_bind(struct partition_writer *w, struct embedded *b, struct partition *p) {
    if (w->partition)
        return;
    w->backend = b;
    w->partition = p;
}

static void item_done(struct append_item *item, enum status st) {
    struct append_call *call = item->call;
    struct topic *topic = item->topic;
    item->part->status = st;
    if (st)
        item->part->base_offset = -1;
    if (atomic_fetch_sub(&call->items_left, 1) == 1)
        op_complete(&call->append->op, ST_OK); /* frees the items */
    topic_unref(topic);
}

/* ---- check a batch ---- */

static uint8_t item_format(const struct append_item *item) {
    return item->call->append->format == FORMAT_IGGY ? STORE_FORMAT_IGGY : STORE_FORMAT_KAFKA;
}

static bool is_over_budget(struct append_call *call, const struct embedded_settings *settings) {
    return atomic_load(&call->used_bytes) > settings->batch_bytes_max * REQUEST_CAPS ||
           atomic_load(&call->used_slots) > settings->slots_max * REQUEST_CAPS;
}

/* Set the timestamp of a good batch: the greatest of its records, or now (D1-12). */
static enum status set_time(const struct partition_writer *w, struct append_item *item,
                            const struct batch_report *report) {
    item->max_timestamp = report->max_timestamp;
    if (w->rules.append_time && report->batch.log_append_time) {
        item->part->reason = "A producer can't say when its records are appended";
        return ST_BAD_TIMESTAMP;
    }
    if (w->rules.append_time) {
        item->max_timestamp = item->part->append_ms = clock_wall_ms();
        batch_set_append_time(item->batch, item->size_bytes, item->max_timestamp);
    } else if (report->max_timestamp != report->batch.max_timestamp) {
        batch_set_max_timestamp(item->batch, item->size_bytes, report->max_timestamp);
    }
    return ST_OK;
}

/* Compress a good batch again if the topic has another codec (D1-16). */
static enum status recode(const struct partition_writer *w, struct append_item *item,
                          const struct batch_report *report) {
    if (!w->rules.recodes || w->rules.codec == report->batch.codec)
        return ST_OK;
    enum status st = batch_recode(item->batch, report->body, w->rules.codec, &item->recoded);
    if (!st && (int64_t)item->recoded.len > w->rules.message_bytes_max)
        st = ST_TOO_BIG;
    if (st == ST_TOO_BIG)
        item->part->reason = "In the compression of the topic the batch is larger than is allowed";
    if (st)
        return st;
    item->batch = item->recoded.ptr;
    item->size_bytes = (int32_t)item->recoded.len;
    return ST_OK;
}

/*
 * Call batch_check. The few batches that are larger than UNRESERVED_BYTES after decompression are checked a second time, with reserved memory that the
 * caller releases. ST_OVER_BUDGET: there is too little memory now.
 */
static enum status check_with_budget(const struct embedded_settings *settings, struct bytes records,
                                     struct batch_limits *limits, struct scratch *scratch,
                                     struct batch_report *report, int64_t *reserved_out) {
    const int64_t most = settings->batch_bytes_max;
    const int64_t unreserved = most < UNRESERVED_BYTES ? most : UNRESERVED_BYTES;
    *reserved_out = 0;
    limits->bytes_max = records.len > unreserved ? records.len : unreserved;
    enum status st = batch_check(records, limits, scratch, report);
    if (st != ST_TOO_BIG || limits->bytes_max >= most)
        return st;
    if (!budget_grow(settings->budget, most)) {
        report->reason = NULL;
        return ST_OVER_BUDGET;
    }
    *reserved_out = limits->bytes_max = most;
    return batch_check(records, limits, scratch, report);
}

/* Check a Kafka batch and the request's budget (D1-6..D1-12, D1-40, D1-41), and convert it to the form that is stored. */
static enum status check_kafka(const struct partition_writer *w, struct append_item *item) {
    struct append_call *call = item->call;
    struct backend_append_part *part = item->part;
    const struct embedded_settings *settings = &w->backend->settings;
    if (is_over_budget(call, settings))
        return ST_OVER_BUDGET;
    if (part->records.len > w->rules.message_bytes_max) {
        part->reason = "The batch is larger than max.message.bytes of the topic";
        return ST_TOO_BIG;
    }
    struct batch_limits limits = {
        .slots_max = settings->slots_max,
        .zstd_allowed = call->append->zstd_allowed,
        .keys_required = w->rules.keys_required,
    };
    topic_rules_limit_times(&w->rules, clock_wall_ms(), &limits);
    part->timestamp_min = limits.timestamp_min;
    part->timestamp_max = limits.timestamp_max;

    struct batch_report report;
    struct scratch *scratch = scratch_of_thread();
    int64_t reserved;
    if (!scratch)
        return ST_NO_MEMORY;
    enum status st = check_with_budget(settings, part->records, &limits, scratch, &report, &reserved);
    part->reason = report.reason;
    atomic_fetch_add(&call->used_bytes, report.used_bytes);
    atomic_fetch_add(&call->used_slots, report.used_slots);
    if (!st && is_over_budget(call, settings))
        st = ST_OVER_BUDGET;
    if (!st) {
        item->records_count = report.batch.last_offset_delta + 1;
        item->size_bytes = report.batch.size_bytes;
        st = set_time(w, item, &report);
    }
    if (!st)
        st = recode(w, item, &report);
    scratch_put_back(scratch);
    if (reserved > 0)
        budget_give(settings->budget, reserved);
    item->was_read = report.framed && st != ST_BAD_CODEC && st != ST_TOO_BIG;
    return st;
}

/* The caller has checked the Iggy batch already. */
static enum status check_iggy(struct append_item *item) {
    struct any_batch b;
    struct message_map map = {0};
    enum status st = any_batch_read(item->part->records, STORE_FORMAT_IGGY, &b);
    if (st || b.size_bytes != item->part->records.len)
        return ST_BAD_RECORD;
    item->was_read = true;
    item->records_count = b.numbered.count;
    item->size_bytes = b.size_bytes;
    item->append_us = b.iggy.base_timestamp_us = (uint64_t)clock_wall_us();
    st = message_map_max_time(&map, &b.iggy, &item->max_timestamp);
    message_map_release(&map);
    return st;
}

/* ---- write ---- */

/* Write the offset into a checked batch, unless its producer's numbers say otherwise. ST_EXISTS: it is stored already, at part->base_offset. */
static enum status assign_offset(struct partition_writer *w, struct append_item *item, int64_t base_offset) {
    struct any_batch b;
    item->part->base_offset = base_offset;
    enum status st = any_batch_read((struct bytes){item->batch, item->size_bytes}, item_format(item), &b);
    if (!st && b.is_numbered) {
        pthread_mutex_lock(&w->producers_lock);
        st = producer_states_load(&w->producers, w->partition);
        w->has_producers = !st;
        b.numbered.base_offset = base_offset;
        if (!st)
            st = producer_states_check(&w->producers, &b.numbered, &item->part->base_offset);
        pthread_mutex_unlock(&w->producers_lock);
    }
    if (st)
        return st;
    if (b.is_kafka) {
        batch_assign(item->batch, base_offset, w->backend->base.leader_epoch);
        return ST_OK;
    }
    b.iggy.partition_id = (uint64_t)item->part->partition;
    b.iggy.base_offset = (uint64_t)base_offset;
    b.iggy.base_timestamp_us = item->append_us;
    iggy_batch_write_header(item->batch, &b.iggy);
    return ST_OK;
}

static void producers_unload(struct partition_writer *w) {
    pthread_mutex_lock(&w->producers_lock);
    producer_states_release(&w->producers);
    pthread_mutex_unlock(&w->producers_lock);
    w->has_producers = false;
}

static enum status write_items(struct partition_writer *w, struct append_item **items, int32_t count) {
    struct store_batch batches[ROUND_BATCHES_MAX];
    int32_t good = 0;
    int64_t next = partition_end(w->partition);
    struct topic_appended appended = {0};
    for (int32_t i = 0; i < count; i++) {
        struct append_item *item = items[i];
        if (!item->is_good)
            continue;
        enum status assigned = assign_offset(w, item, next);
        /* A repeated batch gets the same response as the first time, after a sync if it needs one. */
        if (assigned == ST_EXISTS)
            continue;
        if (assigned) {
            item->part->status = assigned;
            item->is_good = false;
            continue;
        }
        batches[good++] = (struct store_batch){
            .payload = {item->batch, item->size_bytes},
            .base_offset = next,
            .max_timestamp = item->max_timestamp,
            .records_count = item->records_count,
            .format = item_format(item),
        };
        next += item->records_count;
        appended.records += item->records_count;
        appended.bytes += item->size_bytes;
    }
    enum status st = good > 0 ? partition_append(w->partition, batches, good) : ST_OK;
    if (st)
        producers_unload(w); /* they contain the batches that were not stored */
    else
        topic_add_appended(w->write_topic, appended);
    return st;
}

/* Move written items to `unsynced`, and start a sync job unless one is queued or runs. */
static void sync_soon(struct embedded *b, struct topic *t, struct partition *p, struct link *written) {
    struct partition_writer *w = writer_of(p);
    pthread_mutex_lock(&w->lock);
    list_move_all(&w->unsynced, written);
    bool submit = !w->is_syncing;
    if (submit) {
        w->is_syncing = true;
        w->sync_topic = topic_ref(t);
        writer_bind(w, b, p);
    }
    pthread_mutex_unlock(&w->lock);
    if (submit)
        work_submit(WORK_SYNCS, &w->sync_work, sync_run);
}

void writer_sync(struct embedded *b, struct topic *t, struct partition *p) {
    struct link none;
    list_init(&none);
    sync_soon(b, t, p, &none);
}

/* Finish the items, or pass them to the sync job. st: of the write. */
static void items_written(struct partition_writer *w, struct append_item **items, int32_t count,
                          enum status st) {
    struct link to_sync;
    enum fsync_policy fsync = w->backend->settings.fsync;
    int64_t start = partition_start(w->partition);
    list_init(&to_sync);
    for (int32_t i = 0; i < count; i++) {
        struct append_item *item = items[i];
        scratch_release(&item->recoded);
        item->part->start_offset = item->was_read ? start : -1;
        if (item->is_good && !st &&
            (fsync == FSYNC_ALWAYS || (fsync == FSYNC_ACKS && item->call->append->durable)))
            list_push_tail(&to_sync, &item->link);
        else
            item_done(item, item->is_good ? st : item->part->status);
    }
    if (!list_empty(&to_sync))
        sync_soon(w->backend, w->write_topic, w->partition, &to_sync);
}

static void write_round(struct partition_writer *w, struct append_item **items, int32_t count) {
    uint64_t version = rules_version(w->backend, w->write_topic);
    if (version != w->rules_version) {
        w->rules_version = version;
        w->rules = rules_of_topic(w->backend, w->write_topic);
    }
    enum status opened = partition_open(w->partition, NULL);
    for (int32_t checked; count > 0; items += checked, count -= checked) {
        /* Batches that were compressed again are written before they use too much memory. */
        size_t recoded_bytes = 0;
        for (checked = 0; checked < count && recoded_bytes < ROUND_BYTES_MAX; checked++) {
            struct append_item *item = items[checked];
            item->batch = (uint8_t *)(uintptr_t)item->part->records.ptr;
            item->part->status = opened                                          ? opened
                                 : clock_ms() >= item->call->append->deadline_ms ? ST_TIMED_OUT /* D1-3 */
                                 : item_format(item) == STORE_FORMAT_IGGY        ? check_iggy(item)
                                                                                 : check_kafka(w, item);
            item->is_good = item->part->status == ST_OK;
            recoded_bytes += item->recoded.room;
        }
        enum status st = opened ? opened : write_items(w, items, checked);
        if (st && st != ST_NOT_FOUND) {
            report_failure(w->write_topic, w->partition, "append failed", st);
            counter_add_shared(&w->backend->failed_appends, 1);
            atomic_store(&w->failure_ms, clock_ms());
        }
        atomic_store(&w->failure, st);
        if (!st)
            watchers_wake(w, false);
        if (!st && w->rules.compacts)
            cleaner_wake(&w->backend->cleaner, w->write_topic, w->partition);
        if (atomic_load(&w->backend->disk_was_full) != (st == ST_NO_SPACE))
            atomic_store(&w->backend->disk_was_full, st == ST_NO_SPACE);
        items_written(w, items, checked, st);
    }
}

/* Take queued items for one round. 0: there are none, and the job ends. -1: the job ends, and sync_run submits it again. */
static int32_t take_queued(struct partition_writer *w, struct append_item **items) {
    int32_t count = 0;
    int64_t bytes = 0;
    pthread_mutex_lock(&w->lock);
    w->write_waits = w->is_syncing && !list_empty(&w->queue) && partition_sync_blocks_appends(w->partition);
    while (!w->write_waits && count < ROUND_BATCHES_MAX && bytes < ROUND_BYTES_MAX &&
           !list_empty(&w->queue)) {
        items[count] = container_of(list_pop_head(&w->queue), struct append_item, link);
        bytes += items[count++]->part->records.len;
    }
    if (w->write_waits)
        count = -1;
    else if (count == 0)
        w->is_writing = false;
    pthread_mutex_unlock(&w->lock);
    return count;
}

static void write_run(struct work *work) {
    struct partition_writer *w = container_of(work, struct partition_writer, write_work);
    struct append_item *items[ROUND_BATCHES_MAX];
    struct topic *topic = w->write_topic;
    for (int round = 0; round < ROUNDS_MAX; round++) {
        int32_t count = take_queued(w, items);
        if (count == 0)
            topic_unref(topic); /* may free the writer */
        if (count <= 0)
            return;
        write_round(w, items, count);
    }
    work_submit(WORK_RECORDS, &w->write_work, write_run);
}

/* ---- sync ---- */

static void sync_round(struct partition_writer *w) {
    struct link written, *l;
    list_init(&written);
    pthread_mutex_lock(&w->lock);
    list_move_all(&written, &w->unsynced);
    pthread_mutex_unlock(&w->lock);
    int64_t began_us = clock_us();
    enum status st = partition_sync(w->partition);
    histogram_add_shared(&w->backend->syncs, clock_us() - began_us);
    if (st && st != ST_NOT_FOUND) {
        report_failure(w->sync_topic, w->partition,
                       "sync failed, the partition takes no more records until the next start", st);
        counter_add_shared(&w->backend->failed_appends, 1);
    }
    while ((l = list_pop_head(&written)))
        item_done(container_of(l, struct append_item, link), st);
}

static void sync_run(struct work *work) {
    struct partition_writer *w = container_of(work, struct partition_writer, sync_work);
    struct topic *topic = w->sync_topic;
    for (int round = 0; round < ROUNDS_MAX; round++) {
        sync_round(w);
        pthread_mutex_lock(&w->lock);
        bool more = w->is_syncing = !list_empty(&w->unsynced);
        bool write = w->write_waits;
        w->write_waits = false;
        pthread_mutex_unlock(&w->lock);
        if (write)
            work_submit(WORK_RECORDS, &w->write_work, write_run);
        if (!more) {
            topic_unref(topic); /* may free the writer */
            return;
        }
    }
    work_submit(WORK_SYNCS, &w->sync_work, sync_run);
}

/* ---- the call ---- */

/* The first write opens the partition, and the first numbered batch loads the producers' states from up to 32 MiB. With the lock, while no write job runs. */
static enum work_kind write_kind(const struct partition_writer *w, const struct append_item *item) {
    struct any_batch b;
    bool reads = !w->partition ||
                 (!w->has_producers && any_batch_read(item->part->records, item_format(item), &b) == ST_OK &&
                  b.is_numbered);
    return reads ? WORK_OPENINGS : WORK_RECORDS;
}

static void item_queue(struct embedded *b, struct append_item *item) {
    struct partition_writer *w = writer_of(item->partition);
    enum work_kind kind = WORK_RECORDS;
    pthread_mutex_lock(&w->lock);
    list_push_tail(&w->queue, &item->link);
    bool submit = !w->is_writing;
    if (submit) {
        kind = write_kind(w, item);
        w->is_writing = true;
        w->write_topic = topic_ref(item->topic);
        writer_bind(w, b, item->partition);
    }
    pthread_mutex_unlock(&w->lock);
    if (submit)
        work_submit(kind, &w->write_work, write_run);
}

void embedded_append(struct backend *backend, struct backend_append *a) {
    struct embedded *b = embedded_of(backend);
    int32_t count = 0;
    op_start(&a->op, NULL);
    struct append_call *call =
        arena_take(a->arena, sizeof *call + (size_t)a->parts_count * sizeof call->items[0]);
    if (!call)
        PARTS_FAIL(a, ST_UNAVAILABLE);
    for (int32_t i = 0; i < a->parts_count; i++) {
        struct backend_append_part *part = &a->parts[i];
        struct partition *p;
        part->base_offset = part->start_offset = part->append_ms = -1;
        struct topic *t = part->status ? NULL : part_topic(b, a->user, ACTION_SEND, part, &p);
        if (t)
            call->items[count++] =
                (struct append_item){.call = call, .part = part, .topic = t, .partition = p};
    }
    if (count == 0) {
        op_complete(&a->op, ST_OK);
        return;
    }
    call->append = a;
    atomic_store(&call->items_left, count);
    for (int32_t i = 0; i < count; i++)
        item_queue(b, &call->items[i]);
}
