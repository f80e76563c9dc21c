#include "backend/embedded/cleaner.h"

#include "backend/embedded/embedded_impl.h"
#include "base/clock.h"
#include "base/metrics.h"

#define BACKOFF_DOUBLINGS_MAX 8 /* of the period, after failures in a row: up to 256 s */

void cleaner_init(struct cleaner *c) {
    pthread_mutex_init(&c->lock, NULL);
    list_init(&c->woken);
    list_init(&c->waiting);
}

void cleaner_release(struct cleaner *c) {
    list_move_all(&c->woken, &c->waiting);
    for (struct link *l; (l = list_pop_head(&c->woken));)
        topic_unref(container_of(l, struct cleaner_entry, link)->topic);
    pthread_mutex_destroy(&c->lock);
}

/* ---- the lists ---- */

/* Move a partition to one of the lists, unless it is woken already. With the lock. */
static void entry_queue(struct cleaner *c, struct topic *t, struct partition *p, struct link *list) {
    struct cleaner_entry *e = &writer_of(p)->cleaning;
    if (atomic_load(&e->is_woken))
        return;

    if (!link_in_list(&e->link)) {
        e->topic = topic_ref(t);
        e->partition = p;
    }
    list_remove(&e->link);
    list_push_tail(list, &e->link);
    if (list == &c->woken) {
        counter_add_shared(&c->pending, 1);
        atomic_store(&e->is_woken, true);
    }
}

void cleaner_wake(struct cleaner *c, struct topic *t, struct partition *p) {
    if (atomic_load(&writer_of(p)->cleaning.is_woken))
        return;

    pthread_mutex_lock(&c->lock);
    entry_queue(c, t, p, &c->woken);
    pthread_mutex_unlock(&c->lock);
}

/* Wake the partitions of topics with new settings. Upkeep makes up for changes that the store has dropped. */
static void wake_changed(struct embedded *b) {
    struct cleaner *c = &b->cleaner;
    uint64_t oldest, newest;
    store_changes_known(b->store, &oldest, &newest);
    while (c->last_change < newest) {
        struct store_change change;
        if (!store_change(b->store, ++c->last_change, &change) || change.kind != STORE_TOPIC_CHANGED)
            continue;

        struct topic *t = store_topic_by_number(b->store, change.stream_id, change.topic_id);
        bool compacts = t && rules_of_topic(b, t).compacts;
        struct partition *p;
        for (int32_t i = 0; compacts && (p = topic_partition(t, i)); i++)
            cleaner_wake(c, t, p);
        topic_unref(t);
    }
}

/* Wake the partitions that are due, and deleted ones to release them. Returns the number of all woken. */
static int64_t wake_due(struct cleaner *c) {
    int64_t now_ms = clock_ms();
    pthread_mutex_lock(&c->lock);
    for (struct link *l = c->waiting.next; l != &c->waiting;) {
        const struct cleaner_entry *e = container_of(l, struct cleaner_entry, link);
        l = l->next;
        if (e->due_ms <= now_ms || partition_deleted(e->partition))
            entry_queue(c, e->topic, e->partition, &c->woken);
    }
    int64_t count = counter_get(&c->pending);
    pthread_mutex_unlock(&c->lock);
    return count;
}

/* ---- turns ---- */

static void pass_report(struct cleaner *c, const struct topic *t, const struct compaction *job, int64_t us) {
    counter_add(&c->busy_us, us);
    counter_add(&c->read_bytes, job->read_bytes);
    counter_add(&c->removed_bytes, job->old_bytes > job->new_bytes ? job->old_bytes - job->new_bytes : 0);
    if (!job->has_passed)
        return;

    counter_add(&c->removed_records, job->removed_records);
    counter_add(&c->passes, 1);
    log_line_limited(LOG_INFO, "store", "partition compacted", LNAME("topic", topic_info(t)->name_str),
                     LINT("partition", partition_index(job->partition)),
                     LINT("replaced_bytes", job->old_bytes), LINT("written_bytes", job->new_bytes),
                     LINT("removed_records", job->removed_records), LINT("ms", us / 1000),
                     LTEXT("key_map_full", job->wait_ms == 0 ? "yes" : "no"), LSTREAM(t));
}

/* Returns the milliseconds until the partition's next turn; 0: at once. */
static int64_t partition_compact(struct embedded *b, const struct topic *t, struct partition *p) {
    struct cleaner_entry *e = &writer_of(p)->cleaning;
    struct compaction job = {.partition = p,
                             .progress = &e->progress,
                             .rules = rules_of_topic(b, t),
                             .map_bytes_max = b->settings.compaction_bytes,
                             .map_bytes = &b->cleaner.map_bytes,
                             .stopping = &b->stopping,
                             .now_wall_ms = clock_wall_ms};
    int64_t began_us = clock_us();
    if (!job.rules.compacts || partition_deleted(p) || store_is_paused(b->store))
        return INT64_MAX;
    if (e->failures_count > 0 && e->due_ms > began_us / 1000)
        return e->due_ms - began_us / 1000;

    enum status st = compaction_run(&job);
    pass_report(&b->cleaner, t, &job, clock_us() - began_us);
    if (!st || st == ST_AGAIN || st == ST_CANCELED || partition_deleted(p)) {
        e->failures_count = 0;
        return st ? 1 : job.wait_ms;
    }

    counter_add(&b->cleaner.failures, 1);
    report_failure(t, p, "compaction failed, and will be tried again", st);
    if (st == ST_CORRUPT)
        report_damage(b, t, p);
    e->failures_count += e->failures_count < BACKOFF_DOUBLINGS_MAX;
    return (int64_t)CLEANER_PERIOD_MS << e->failures_count;
}

/* Give the first woken partition its turn. True: the partition needs another turn at once. */
static bool cleaner_turn(struct embedded *b) {
    struct cleaner *c = &b->cleaner;
    pthread_mutex_lock(&c->lock);
    assert(!list_empty(&c->woken));
    struct cleaner_entry *e = container_of(c->woken.next, struct cleaner_entry, link);
    struct topic *t = e->topic;
    struct partition *p = e->partition;
    list_remove(&e->link);
    atomic_store(&e->is_woken, false); /* before the check, so that no append is missed */
    pthread_mutex_unlock(&c->lock);

    int64_t wait_ms = partition_compact(b, t, p);
    if (wait_ms < UPKEEP_MS || (e->failures_count > 0 && wait_ms != INT64_MAX)) {
        e->due_ms = clock_ms() + wait_ms;
        pthread_mutex_lock(&c->lock);
        entry_queue(c, t, p, wait_ms == 0 ? &c->woken : &c->waiting);
        pthread_mutex_unlock(&c->lock);
    }

    counter_add_shared(&c->pending, -1);
    topic_unref(t); /* may free the entry */
    return wait_ms == 0;
}

void cleaner_run(struct embedded *b) {
    for (bool again = true; again;) {
        again = false;
        wake_changed(b);
        for (int64_t left = wake_due(&b->cleaner); left > 0 && !atomic_load(&b->stopping); left--)
            again |= cleaner_turn(b);
    }
}

void cleaner_write_metrics(const struct cleaner *c, FILE *to) {
    metric_single(to, GATEWAY "compaction_pending_partitions", METRIC_GAUGE,
                  "Partitions that wait for the cleaner, or are being compacted.", counter_get(&c->pending));
    metric_single(to, GATEWAY "compaction_key_map_bytes", METRIC_GAUGE,
                  "Memory for the keys of the running pass of compaction.", counter_get(&c->map_bytes));
    metric_single(to, GATEWAY "compaction_passes_total", METRIC_COUNTER, "Completed passes of compaction.",
                  counter_get(&c->passes));
    metric_single(to, GATEWAY "compaction_failures_total", METRIC_COUNTER,
                  "Passes of compaction that failed.", counter_get(&c->failures));
    metric_single(to, GATEWAY "compaction_read_bytes_total", METRIC_COUNTER,
                  "Bytes of batches whose records compaction has read.", counter_get(&c->read_bytes));
    metric_single(to, GATEWAY "compaction_removed_bytes_total", METRIC_COUNTER,
                  "Bytes that compaction has freed.", counter_get(&c->removed_bytes));
    metric_single(to, GATEWAY "compaction_removed_records_total", METRIC_COUNTER,
                  "Records that completed passes have removed.", counter_get(&c->removed_records));
    metric_begin(to, GATEWAY "compaction_seconds_total", METRIC_COUNTER,
                 "Time for which the cleaner was busy.");
    metric_write_us(to, GATEWAY "compaction_seconds_total", counter_get(&c->busy_us), {0});
}
