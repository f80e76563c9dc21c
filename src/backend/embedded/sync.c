/*
 * Makes written batches durable. Each partition has at most one sync job, which serves all of its batches
 * that wait (group commit). Writes go on meanwhile.
 *
 *   unsynced -> the journal's queue -> journal_run: one block for many partitions --+--> done
 *           \                               | bulk, refused, or failed              |
 *            +------------------------------+-> sync_run: sync the segment ---------+
 *
 * Readers see only durable records (D2-120). A reader of unsynced records waits for the partition's sync job,
 * and starts that job if it is not running.
 *
 * While requests are gathered (gathering.h), every job passes through the queue, where journal_run delays it.
 */
#include "backend/embedded/append.h"
#include "base/clock.h"
#include "net/loop.h"
#include "store/store_journal.h"

/*
 * More bytes than this are synced in their segment, so the disk writes them only once. A single partition is
 * limited by the delay of a sync, which is shorter in the journal. Several are limited by the disk's bandwidth.
 */
#define BULK_BYTES_ALONE   ((int64_t)128 << 10)
#define BULK_BYTES_SEVERAL ((int64_t)48 << 10)

/* Under a backlog on a slow disk: the journal syncs one block at a time, but the syncs of segments overlap. */
#define BULK_BYTES_SLOW_DISK ((int64_t)12 << 10)

/* A producer with a backlog sends at least half of Java's batch.size in a request. */
#define BACKLOG_BYTES ((int64_t)8 << 10)

static void sync_run(struct work *work);
static void journal_run(struct work *work);

static struct partition_writer *writer_of_link(struct link *l) {
    return container_of(l, struct partition_writer, sync_work.link);
}

static int64_t items_weight(struct link *items) {
    int64_t weight = 0;
    for (struct link *l = items->next; l != items; l = l->next)
        weight += REQUEST_WEIGHT / container_of(l, struct append_item, link)->call->append->parts_count;
    return weight;
}

static bool has_urgent(struct link *items) {
    for (struct link *l = items->next; l != items; l = l->next) {
        const struct append_call *call = container_of(l, struct append_item, link)->call;
        if (!call->append->overlaps || call->size_bytes < BACKLOG_BYTES)
            return true;
    }
    return false;
}

static void sync_measure(struct embedded *b, int64_t began_us, bool had_bytes) {
    const int64_t sync_us = clock_us() - began_us;
    histogram_add_shared(&b->syncs, sync_us);
    if (had_bytes)
        gathering_measure(&b->journal.gathering, sync_us);
}

/* ---- the job of a partition ---- */

static bool is_bulk(const struct partition_writer *w) {
    const int32_t count = atomic_load(&w->backend->syncing_count);
    assert(count > 0);
    const bool is_slow =
        atomic_load(&w->has_producers) && gathering_has_slow_backlog(&w->backend->journal.gathering);
    const int64_t several_bytes = is_slow ? BULK_BYTES_SLOW_DISK : BULK_BYTES_SEVERAL;
    return partition_undurable_bytes(w->partition) > (count > 1 ? several_bytes : BULK_BYTES_ALONE);
}

/* With the lock. True: the caller must submit the journal's job. */
static bool journal_claim(struct journal_jobs *jobs) {
    const bool is_due = !jobs->is_writing && !list_empty(&jobs->queue);
    jobs->is_writing |= is_due;
    return is_due;
}

static void journal_submit(struct op *op) {
    struct journal_jobs *jobs = container_of(op, struct journal_jobs, submit_op);
    pthread_mutex_lock(&jobs->lock);
    jobs->submitter = NULL;
    const bool is_due = journal_claim(jobs);
    pthread_mutex_unlock(&jobs->lock);

    if (is_due)
        work_submit(WORK_JOURNAL, &jobs->write_work, journal_run);
}

/* The job continues in the journal's queue, or else on a thread of its own. */
static void sync_submit(struct partition_writer *w) {
    struct embedded *b = w->backend;
    struct journal_jobs *jobs = &b->journal;
    if ((is_bulk(w) || !store_journal_takes(b->store, w->partition)) && !gathering_is_on(&jobs->gathering)) {
        journal_jobs_check(b);
        work_submit(WORK_SYNCS, &w->sync_work, sync_run);
        return;
    }

    pthread_mutex_lock(&jobs->lock);
    list_push_tail(&jobs->queue, &w->sync_work.link);

    /* A loop first writes the request's other partitions, so all share a block. No other thread waits for it. */
    struct loop *loop = loop_current();
    if (loop && !jobs->submitter && !jobs->is_writing) {
        jobs->submitter = loop;
        op_init(&jobs->submit_op, loop, journal_submit);
        loop_at_end(loop, &jobs->submit_op);
    }
    const bool is_due = (!loop || loop != jobs->submitter) && journal_claim(jobs);
    pthread_mutex_unlock(&jobs->lock);

    if (is_due)
        work_submit(WORK_JOURNAL, &jobs->write_work, journal_run);
}

/* With the writer's lock. True: the partition had no job, and the caller must submit it. */
static bool sync_claim(struct embedded *b, struct topic *t, struct partition *p, bool is_wide) {
    struct partition_writer *w = writer_of(p);
    if (w->is_syncing)
        return false;

    w->is_syncing = true;
    w->sync_work.is_bulk = is_wide;
    atomic_fetch_add(&b->syncing_count, 1);
    w->sync_topic = topic_ref(t);
    writer_bind(w, b, p);
    return true;
}

/* Move written items to `unsynced`. True: the partition had no job, and the caller must submit it. */
static bool sync_begin(struct embedded *b, struct topic *t, struct partition *p, struct link *written) {
    struct partition_writer *w = writer_of(p);
    pthread_mutex_lock(&w->lock);
    const bool is_wide =
        written && append_item_is_bulk(container_of(written->next, struct append_item, link));
    if (written) {
        gathering_add(&b->journal.gathering, items_weight(written), has_urgent(written));
        list_move_all(&w->unsynced, written);
        atomic_store(&w->has_producers, true);
    }

    const bool is_new = sync_claim(b, t, p, is_wide);
    pthread_mutex_unlock(&w->lock);
    return is_new;
}

void writer_sync_items(struct embedded *b, struct topic *t, struct partition *p, struct link *written) {
    if (sync_begin(b, t, p, written))
        sync_submit(writer_of(p));
    gathering_wake(&b->journal.gathering);
}

void writer_sync(struct embedded *b, struct topic *t, struct partition *p) {
    if (sync_begin(b, t, p, NULL))
        work_submit(WORK_SYNCS, &writer_of(p)->sync_work, sync_run);
}

void sync_wait_add(struct embedded *b, struct sync_wait *wait, struct topic *t, struct partition *p,
                   int64_t offset, struct awaited_end *end) {
    struct partition_writer *w = writer_of(p);
    assert(offset <= partition_end(p));
    *end = (struct awaited_end){.wait = wait, .offset = offset};
    atomic_fetch_add(&wait->left_count, atomic_load(&wait->left_count) == 0 ? 2 : 1);

    /* As bulk work, the syncs for a reader of many partitions take turns with those of producers. */
    pthread_mutex_lock(&w->lock);
    list_push_tail(&w->readers, &end->link);
    const bool is_new = sync_claim(b, t, p, true);
    pthread_mutex_unlock(&w->lock);
    if (is_new)
        sync_submit(w);
}

static void sync_wait_count_down(struct sync_wait *wait) {
    if (atomic_fetch_sub(&wait->left_count, 1) == 1)
        loop_post(&wait->op);
}

bool sync_wait_end(struct sync_wait *wait) {
    if (atomic_load(&wait->left_count) == 0)
        return false;

    sync_wait_count_down(wait);
    return true;
}

/* With the writer's lock: release the readers whose records are visible, or all after a failure. */
static void readers_release(struct partition_writer *w, enum status st) {
    const int64_t visible_end = partition_visible_end(w->partition);
    for (struct link *l = w->readers.next; l != &w->readers;) {
        struct awaited_end *end = container_of(l, struct awaited_end, link);
        l = l->next;
        if (st || end->offset <= visible_end) {
            atomic_store(&w->awaited_ms, clock_ms());
            list_remove(&end->link);
            sync_wait_count_down(end->wait);
        }
    }
}

/* Call this before the store is asked: a later item may be written after the store has taken its bytes. */
static void sync_take(struct partition_writer *w) {
    pthread_mutex_lock(&w->lock);
    assert(w->is_syncing);
    gathering_begin(&w->backend->journal.gathering, items_weight(&w->unsynced));
    list_move_all(&w->syncing, &w->unsynced);
    pthread_mutex_unlock(&w->lock);
}

/* Finish the items that were taken. The job ends, or continues with those that came later. */
static void sync_end(struct partition_writer *w, enum status st) {
    struct topic *topic = w->sync_topic;
    gathering_end(&w->backend->journal.gathering, items_weight(&w->syncing));
    for (struct link *l; (l = list_pop_head(&w->syncing));) {
        struct append_item *item = container_of(l, struct append_item, link);
        if (!st)
            partition_producers_note_synced(w->partition, topic, item->size_bytes);
        append_item_done(item, st);
    }

    watchers_wake(w, false);

    pthread_mutex_lock(&w->lock);
    readers_release(w, st);
    const bool has_more = w->is_syncing = !list_empty(&w->unsynced) || !list_empty(&w->readers);
    const bool write_waits = w->write_waits;
    w->write_waits = false;
    atomic_store(&w->has_producers, !list_empty(&w->unsynced));
    if (!has_more)
        atomic_fetch_sub(&w->backend->syncing_count, 1);
    pthread_mutex_unlock(&w->lock);

    if (write_waits)
        work_submit(WORK_RECORDS, &w->write_work, writer_write_run);
    if (has_more)
        sync_submit(w);
    else
        topic_unref(topic); /* may free the writer */
}

static void sync_run(struct work *work) {
    struct partition_writer *w = container_of(work, struct partition_writer, sync_work);
    sync_take(w);

    const bool had_bytes = partition_undurable_bytes(w->partition) > 0;
    const int64_t began_us = clock_us();
    const enum status st = partition_sync(w->partition);
    sync_measure(w->backend, began_us, had_bytes);

    if (st && st != ST_NOT_FOUND) {
        report_failure(w->sync_topic, w->partition,
                       partition_is_closed(w->partition)
                           ? "sync failed, the partition takes no more records until the next start"
                           : "a sync could not begin",
                       st);
        counter_add_shared(&w->backend->failed_appends, 1);
    }
    sync_end(w, st);
}

/* ---- writeback, which takes milliseconds that no append should wait for ---- */

static void writeback_run(struct work *work) {
    struct partition_writer *w = container_of(work, struct partition_writer, writeback_work);
    partition_write_back(w->partition);
    topic_unref(atomic_exchange(&w->writeback_topic, NULL)); /* may free the writer */
}

void writer_write_back(struct partition_writer *w) {
    if (!partition_writeback_is_due(w->partition) || atomic_load(&w->writeback_topic))
        return;

    atomic_store(&w->writeback_topic, topic_ref(w->write_topic));
    work_submit(WORK_SYNCS, &w->writeback_work, writeback_run);
}

/* ---- the jobs of the journal ---- */

void journal_jobs_init(struct journal_jobs *jobs) {
    pthread_mutex_init(&jobs->lock, NULL);
    list_init(&jobs->queue);
    gathering_init(&jobs->gathering);
}

void journal_jobs_release(struct journal_jobs *jobs) {
    assert(list_empty(&jobs->queue));
    gathering_release(&jobs->gathering);
    pthread_mutex_destroy(&jobs->lock);
}

/* Write one block with the first of the waiting partitions. The others stay in the list. */
static void journal_round(struct embedded *b, struct link *waiting) {
    struct link added, *l;
    bool had_bytes = false;
    list_init(&added);

    store_journal_begin(b->store);
    while (!list_empty(waiting)) {
        struct partition_writer *w = writer_of_link(waiting->next);
        sync_take(w);

        /* More batches or partitions may have come since the job was queued. */
        const enum status st = is_bulk(w) ? ST_UNAVAILABLE : store_journal_add(b->store, w->partition);
        if (st == ST_AGAIN)
            break;

        had_bytes = had_bytes || (!st && partition_undurable_bytes(w->partition) > 0);
        l = list_pop_head(waiting);
        if (st)
            work_submit(WORK_SYNCS, &w->sync_work, sync_run);
        else
            list_push_tail(&added, l);
    }

    const int64_t began_us = clock_us();
    const enum status st = store_journal_commit(b->store);
    if (!list_empty(&added))
        sync_measure(b, began_us, had_bytes);
    if (st)
        log_line_limited(LOG_WARN, "store",
                         "a write to the journal failed; its partitions are synced one by one",
                         LTEXT("folder", b->settings.data_dir), LTEXT("cause", store_cause(st)));

    while ((l = list_pop_head(&added))) {
        if (st)
            work_submit(WORK_SYNCS, &writer_of_link(l)->sync_work, sync_run);
        else
            sync_end(writer_of_link(l), ST_OK);
    }
    journal_jobs_check(b);
}

static void journal_run(struct work *work) {
    struct embedded *b = container_of(work, struct embedded, journal.write_work);
    struct journal_jobs *jobs = &b->journal;
    struct link waiting;
    list_init(&waiting);

    for (bool has_more = true; has_more;) {
        if (list_empty(&waiting))
            gathering_wait(&jobs->gathering);

        pthread_mutex_lock(&jobs->lock);
        list_move_all(&waiting, &jobs->queue);
        pthread_mutex_unlock(&jobs->lock);
        journal_round(b, &waiting);

        pthread_mutex_lock(&jobs->lock);
        has_more = jobs->is_writing = !list_empty(&waiting) || !list_empty(&jobs->queue);
        pthread_mutex_unlock(&jobs->lock);
    }
}

static void checkpoint_run(struct work *work) {
    struct embedded *b = container_of(work, struct embedded, journal.checkpoint_work);
    const enum status st = store_journal_checkpoint(b->store);
    if (st && st != b->journal.checkpoint_status)
        log_line_limited(LOG_WARN, "store",
                         "a checkpoint of the journal failed; acks=all is slower until one succeeds",
                         LTEXT("folder", b->settings.data_dir), LTEXT("cause", store_cause(st)));
    b->journal.checkpoint_status = st;

    atomic_store(&b->journal.is_checkpointing, false);
    journal_jobs_check(b);
}

static void helper_run(struct work *work) {
    struct checkpoint_helper *helper = container_of(work, struct checkpoint_helper, work);
    store_journal_help(helper->store);
    atomic_store(&helper->is_busy, false);
}

void journal_jobs_check(struct embedded *b) {
    if (store_journal_is_due(b->store) && !atomic_exchange(&b->journal.is_checkpointing, true))
        work_submit(WORK_JOURNAL, &b->journal.checkpoint_work, checkpoint_run);

    for (int i = 0; i < CHECKPOINT_HELPERS && store_journal_wants_help(b->store); i++) {
        struct checkpoint_helper *helper = &b->journal.helpers[i];
        if (atomic_exchange(&helper->is_busy, true))
            continue;
        helper->store = b->store;
        work_submit(WORK_SYNCS, &helper->work, helper_run);
    }
}
