/*
 * Appends, from the call to the page cache. Each partition has at most one write job.
 *
 *   embedded_append -> queue -> write job: check -> assign offsets -> one write ------------>+
 *                                 ^                                                       |
 *                                 +-- more were queued   done, or for acks=all: sync.c <--+
 *
 * So batches are stored in the order of the calls, and one write serves all batches that have been queued.
 *
 * The job begins on the caller's loop, which saves two changes of thread. It moves to the work pool for a
 * batch that is large before or after decompression, for an append that needs more than one write, and while
 * writes are slow.
 * After some rounds a job gives its thread back, so that partitions share the pool.
 *
 * A slow disk must not block all threads that write records. A write that may have to read much first
 * therefore runs as WORK_OPENINGS. And because the first sync of a new segment blocks appends, the job ends
 * before that sync, and the sync job submits it again.
 *
 * A Kafka batch is written from the request's memory. If the topic has another codec, the batch is compressed again while it is checked (D1-16).
 */
#include "backend/embedded/append.h"

#include <stdlib.h>

#include "backend/embedded/convert.h"
#include "base/clock.h"
#include "base/stack.h"
#include "net/loop.h"
#include "store/store_journal.h"

#define ROUND_BATCHES_MAX 256
#define ROUND_BYTES_MAX   ((int64_t)8 << 20)
#define ROUNDS_MAX        8

#define LOOP_BYTES_MAX            ((int64_t)512 << 10) /* that a loop checks and writes in one round */
#define LOOP_COMPRESSED_BYTES_MAX (32 << 10)           /* of one batch; twice Java's batch.size */

/* After a write of this duration, loops leave all writes to the pool for SLOW_PAUSES times as long. */
#define SLOW_WRITE_US 10000
#define SLOW_PAUSES   20
#define PAUSE_US_MAX  ((int64_t)60 * 1000 * 1000)

void writer_init(void *memory) {
    struct partition_writer *w = memory;
    pthread_mutex_init(&w->lock, NULL);
    partition_producers_init(&w->producers);
    partition_pages_init(&w->pages);
    list_init(&w->queue);
    list_init(&w->unsynced);
    list_init(&w->syncing);
    list_init(&w->readers);
    list_init(&w->watchers);
}

void writer_release(void *memory) {
    struct partition_writer *w = memory;
    partition_producers_release(&w->producers);
    partition_pages_release(&w->pages);
    pthread_mutex_destroy(&w->lock);
}

void append_item_done(struct append_item *item, enum status st) {
    struct append_call *call = item->call;
    struct topic *topic = item->topic;
    if (st) /* a refusal that has waited for a sync keeps its status */
        item->part->status = st;
    if (item->part->status)
        item->part->base_offset = -1;
    if (atomic_fetch_sub(&call->items_left, 1) == 1)
        op_complete(&call->append->op, ST_OK); /* frees the items */
    topic_unref(topic);
}

/* ---- write ---- */

static void note_result(struct partition_writer *w, const struct append_item *item, enum status st) {
    struct refused_batches *refused = &w->backend->refused;
    if (st || refused_batches_exist(refused))
        refused_batches_note(refused, item->call->append, item->part, st, clock_ms());
}

/* Whether an earlier batch of the producer was refused, and is not stored yet (G-6). */
static bool follows_refusal(struct partition_writer *w, const struct append_item *item,
                            const struct numbered_batch *batch) {
    struct refused_batches *refused = &w->backend->refused;
    return refused_batches_exist(refused) && !producer_states_reach(&w->producers.states, batch) &&
           refused_batches_precede(refused, item->call->append, item->part, clock_ms());
}

/* The numbered batches of one write that the producer states have already. */
struct pending_batches {
    int32_t count;
    struct producer_time now; /* if count > 0 */
    struct producer_undo undos[ROUND_BATCHES_MAX];
};

static void producers_unlock(struct partition_writer *w) {
    if (w->holds_producers)
        pthread_mutex_unlock(&w->producers.lock);
    w->holds_producers = false;
}

/* Check a batch against its producer's state, and add it. Takes and keeps the lock of the states. */
static enum status producers_admit(struct partition_writer *w, struct append_item *item,
                                   const struct numbered_batch *batch, struct pending_batches *pending) {
    struct producer_states *states = &w->producers.states;
    assert(w->holds_producers || !loop_current());
    if (!w->holds_producers)
        pthread_mutex_lock(&w->producers.lock);
    w->holds_producers = true;

    enum status st = partition_producers_load(w->partition);
    if (st && st != ST_NOT_FOUND)
        report_failure(w->write_topic, w->partition, "producer states can't be loaded", st);
    if (st)
        return st;

    if (follows_refusal(w, item, batch)) {
        item->part->reason = "An earlier batch of this producer was refused, and must be stored first";
        return ST_TIMED_OUT;
    }
    st = producer_states_check(states, batch, &item->part->base_offset);
    if (st)
        return st;

    /* After a reconnect, a later batch can arrive before the retry of an earlier one (D1-49). */
    if (producer_states_leave_gap(states, batch) &&
        !refused_batches_begin_with(&w->backend->refused, item->call->append, item->part)) {
        item->part->reason = "An earlier batch of this producer is missing. Send that one, or this one again";
        return ST_TIMED_OUT;
    }

    if (pending->count == 0)
        pending->now = (struct producer_time){clock_wall_ms(), clock_ms()};
    st = producer_states_add(states, batch, pending->now, &pending->undos[pending->count]);
    pending->count += st == ST_OK;
    return st;
}

/* Keep the pending batches in the states or undo them, and unlock the states. st: of the write. */
static void producers_settle(struct partition_writer *w, const struct pending_batches *pending,
                             enum status st) {
    assert(w->holds_producers || pending->count == 0);
    if (st)
        producer_states_undo(&w->producers.states, pending->undos, pending->count);
    else if (pending->count > 0)
        producer_states_trim(&w->producers.states);
    producers_unlock(w);
}

/* Write the offset into a checked batch, unless its producer's numbers say otherwise. ST_EXISTS: it is stored already, at part->base_offset. */
static enum status assign_offset(struct partition_writer *w, struct append_item *item, int64_t base_offset,
                                 struct pending_batches *pending) {
    struct any_batch b;
    item->part->base_offset = base_offset;
    enum status st = any_batch_read((struct bytes){item->batch, item->size_bytes}, item_format(item), &b);
    if (!st && b.is_numbered) {
        b.numbered.base_offset = base_offset;
        st = producers_admit(w, item, &b.numbered, pending);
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

/* A slow write on a loop begins a pause. One in the pool only extends it, because those can include syncs. */
static enum status append_timed(struct partition_writer *w, const struct store_batch *batches,
                                int32_t count) {
    _Atomic int64_t *until_us = &w->backend->slow_until_us;
    const int64_t began_us = clock_us();
    const enum status st = partition_append(w->partition, batches, count);

    const int64_t ended_us = clock_us(), pause_us = (ended_us - began_us) * SLOW_PAUSES;
    if (ended_us - began_us >= SLOW_WRITE_US && (loop_current() || began_us < atomic_load(until_us)))
        atomic_store(until_us, ended_us + (pause_us < PAUSE_US_MAX ? pause_us : PAUSE_US_MAX));
    return st;
}

static enum status write_items(struct partition_writer *w, struct append_item **items, int32_t count) {
    struct store_batch batches[ROUND_BATCHES_MAX] NOT_ZEROED;
    int32_t good = 0;
    int64_t next = partition_end(w->partition);
    struct topic_appended appended = {0};
    struct pending_batches pending NOT_ZEROED;
    pending.count = 0;

    for (int32_t i = 0; i < count; i++) {
        struct append_item *item = items[i];
        if (!item->is_good) {
            refused_batches_note_early(&w->backend->refused, item->call->append, item->part, clock_ms());
            continue;
        }
        const enum status assigned = assign_offset(w, item, next, &pending);
        /* A repeated batch gets the same response as the first time, after a sync if it needs one. */
        if (assigned == ST_EXISTS)
            continue;
        if (assigned) {
            item->part->status = assigned;
            /* A gateway acknowledges such a batch if a poll shows it, so the refusal waits too (L-45). */
            item->is_good = assigned == ST_BAD_SEQUENCE && item_format(item) == STORE_FORMAT_IGGY;
            note_result(w, item, assigned);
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

    if (good > 0 && atomic_load(&w->producers.appended_from) == INT64_MAX)
        atomic_store(&w->producers.appended_from, batches[0].base_offset);
    const enum status st = good > 0 ? append_timed(w, batches, good) : ST_OK;
    producers_settle(w, &pending, st);
    if (!st)
        topic_add_appended(w->write_topic, appended);
    return st;
}

static bool item_needs_sync(const struct partition_writer *w, const struct append_item *item) {
    const enum fsync_policy fsync = w->backend->settings.fsync;
    return fsync == FSYNC_ALWAYS || (fsync == FSYNC_ACKS && item->call->append->durable);
}

/* After a write: readers can ask for the records that need no sync. The sync job wakes them for the others. */
static void items_announce(struct partition_writer *w, struct append_item **items, int32_t count) {
    for (int32_t i = 0; i < count; i++)
        if (items[i]->is_good && !item_needs_sync(w, items[i])) {
            partition_note_acked(w->partition);
            watchers_wake(w, false);
            return;
        }
}

/* Finish the items, or pass them to the sync job. st: of the write. */
static void items_written(struct partition_writer *w, struct append_item **items, int32_t count,
                          enum status st) {
    struct link to_sync;
    int64_t start = partition_start(w->partition);
    list_init(&to_sync);
    for (int32_t i = 0; i < count; i++) {
        struct append_item *item = items[i];
        if (item->is_good)
            note_result(w, item, st);
        scratch_release(&item->recoded);
        item->part->start_offset = item->was_read ? start : -1;
        if (item->is_good && !st && item_needs_sync(w, item))
            list_push_tail(&to_sync, &item->link);
        else
            append_item_done(item, item->is_good ? st : item->part->status);
    }
    if (!list_empty(&to_sync))
        writer_sync_items(w->backend, w->write_topic, w->partition, &to_sync);
}

static void rules_refresh(struct partition_writer *w) {
    uint64_t version = rules_version(w->backend, w->write_topic);
    if (version != w->rules_version) {
        w->rules_version = version;
        w->rules = rules_of_topic(w->backend, w->write_topic);
    }
}

/* Check the items for one write, and return their number. Only on a loop can it be 0. */
static int32_t check_items(struct partition_writer *w, struct append_item **items, int32_t count,
                           enum status opened) {
    int32_t checked = 0;

    /* Batches that were compressed again are written before they use too much memory. */
    for (size_t recoded_bytes = 0; checked < count && recoded_bytes < ROUND_BYTES_MAX; checked++) {
        struct append_item *item = items[checked];
        item->batch = (uint8_t *)(uintptr_t)item->part->records.ptr;
        const enum status st = opened ? opened : append_item_check(w, item);
        if (st == ST_AGAIN && loop_current())
            break;

        item->part->status = st;
        item->is_good = st == ST_OK;
        recoded_bytes += item->recoded.room;
    }
    return checked;
}

/* One write. Returns how many of the first items it has handled. */
static int32_t write_some(struct partition_writer *w, struct append_item **items, int32_t count) {
    const enum status opened = partition_open(w->partition, NULL);
    const int32_t checked = check_items(w, items, count, opened);
    if (checked == 0)
        return 0;

    const enum status written = write_items(w, items, checked), st = opened ? opened : written;
    if (st && st != ST_NOT_FOUND) {
        report_failure(w->write_topic, w->partition, "append failed", st);
        counter_add_shared(&w->backend->failed_appends, 1);
        atomic_store(&w->failure_ms, clock_ms());
    }
    atomic_store(&w->failure, st);
    if (!st)
        items_announce(w, items, checked);
    if (!st && w->rules.compacts)
        cleaner_wake(&w->backend->cleaner, w->write_topic, w->partition);
    if (st == ST_NO_SPACE) {
        atomic_store(&w->backend->disk_was_full, true);
        store_journal_make_room(w->backend->store);
        journal_jobs_check(w->backend);
    }
    items_written(w, items, checked, st);
    writer_write_back(w);
    return checked;
}

/*
 * Take queued items for one round. 0: there are none, and the job ends. -1: the job ends, and the sync job
 * submits it again.
 */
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

void writer_write_run(struct work *work) {
    struct partition_writer *w = container_of(work, struct partition_writer, write_work);
    struct append_item *items[ROUND_BATCHES_MAX] NOT_ZEROED;
    struct topic *topic = w->write_topic;
    for (int round = 0; round < ROUNDS_MAX; round++) {
        int32_t count = take_queued(w, items);
        if (count == 0)
            topic_unref(topic); /* may free the writer */
        if (count <= 0)
            return;
        rules_refresh(w);
        for (int32_t done = 0; done < count;)
            done += write_some(w, items + done, count - done);
    }
    work_submit(WORK_RECORDS, &w->write_work, writer_write_run);
}

/* ---- write on a loop ---- */

/* Whether the check of an item takes little time, and needs nothing from the disk. */
static bool is_cheap(const struct partition_writer *w, const struct append_item *item) {
    struct any_batch b;
    if (any_batch_read(item->part->records, item_format(item), &b) || (b.is_numbered && !w->holds_producers))
        return false;
    if (!b.is_kafka)
        return true;

    const bool is_recoded = w->rules.recodes && w->rules.codec != b.kafka.codec;
    return !is_recoded && (b.kafka.codec == CODEC_NONE || b.size_bytes <= LOOP_COMPRESSED_BYTES_MAX);
}

/* Take the queued items that a loop may write, and reserve the partition for them. 0: there are none. */
static int32_t take_cheap(struct partition_writer *w, struct append_item **items) {
    int32_t count = 0;
    int64_t bytes = 0;
    pthread_mutex_lock(&w->lock);
    for (struct link *l = w->queue.next; l != &w->queue && count < ROUND_BATCHES_MAX; l = l->next) {
        struct append_item *item = container_of(l, struct append_item, link);
        if (bytes + item->part->records.len > LOOP_BYTES_MAX || !is_cheap(w, item))
            break;
        items[count++] = item;
        bytes += item->part->records.len;
    }
    pthread_mutex_unlock(&w->lock);
    if (count == 0 || !partition_reserve(w->partition, count, bytes))
        return 0;

    pthread_mutex_lock(&w->lock);
    for (int32_t i = 0; i < count; i++)
        list_remove(&items[i]->link);
    pthread_mutex_unlock(&w->lock);
    return count;
}

/* Return taken items to the head of the queue. */
static void put_back(struct partition_writer *w, struct append_item **items, int32_t count) {
    pthread_mutex_lock(&w->lock);
    struct link *first = w->queue.next;
    for (int32_t i = 0; i < count; i++)
        list_push_tail(first, &items[i]->link);
    pthread_mutex_unlock(&w->lock);
}

/* One round, unless the disk is slow. False: the pool must write the next item. */
static bool write_cheap(struct partition_writer *w) {
    struct append_item *items[ROUND_BATCHES_MAX] NOT_ZEROED;
    rules_refresh(w);
    if (clock_us() < atomic_load(&w->backend->slow_until_us))
        return false;

    w->holds_producers =
        atomic_load(&w->producers.is_loaded) && pthread_mutex_trylock(&w->producers.lock) == 0;
    const int32_t count = take_cheap(w, items);
    if (count == 0) {
        producers_unlock(w);
        return false;
    }

    const int32_t done = write_some(w, items, count);
    producers_unlock(w);
    partition_unreserve(w->partition);
    if (done < count)
        put_back(w, items + done, count - done);
    return done == count;
}

static void write_on_loop(struct op *op) {
    struct partition_writer *w = container_of(op, struct partition_writer, write_op);
    struct topic *topic = w->write_topic;
    const bool may_stay = write_cheap(w);

    pthread_mutex_lock(&w->lock);
    const bool has_more = w->is_writing = !list_empty(&w->queue);
    pthread_mutex_unlock(&w->lock);

    if (!has_more)
        topic_unref(topic); /* may free the writer */
    else if (may_stay)
        loop_post_later(&w->write_op);
    else
        work_submit(WORK_RECORDS, &w->write_work, writer_write_run);
}

/* ---- the call ---- */

/* The first write opens the partition, and the first numbered batch loads the producers' states. With the lock, while no write job runs. */
static enum work_kind write_kind(const struct partition_writer *w, const struct append_item *item) {
    struct any_batch b;
    bool reads = !w->partition ||
                 (!atomic_load(&w->producers.is_loaded) &&
                  any_batch_read(item->part->records, item_format(item), &b) == ST_OK && b.is_numbered);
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
        w->write_work.is_bulk = append_item_is_bulk(item);
        w->write_topic = topic_ref(item->topic);
        writer_bind(w, b, item->partition);
    }
    pthread_mutex_unlock(&w->lock);

    /*
     * The job runs after the loop has read its sockets, so one write serves the requests that came together.
     */
    if (submit && kind == WORK_RECORDS) {
        op_init(&w->write_op, item->call->append->op.loop, write_on_loop);
        loop_post(&w->write_op);
    } else if (submit) {
        work_submit(kind, &w->write_work, writer_write_run);
    }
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
        else
            refused_batches_note_early(&b->refused, a, part, clock_ms());
    }
    if (count == 0) {
        op_complete(&a->op, ST_OK);
        return;
    }
    call->append = a;
    for (int32_t i = 0; i < count; i++)
        call->size_bytes += call->items[i].part->records.len;
    atomic_store(&call->items_left, count);
    for (int32_t i = 0; i < count; i++)
        item_queue(b, &call->items[i]);
}
