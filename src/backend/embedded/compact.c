/*
 *   start     aged_end      clean_end        mapped_end     sealed_end       end
 *     |  clean    |   clean     |     dirty      |    dirty     |   active    |
 *                               |<- key map  --->|
 *     |<-------------- rewritten --------------->|
 *
 * A pass maps dirty records until the map is full or a batch is too young. Then it removes each record whose
 * key has a later offset in the map. A tombstone is removed only before aged_end: an earlier pass has removed
 * all older records of its key, so no crash can bring the key back.
 */
#include "backend/embedded/compact.h"

#include "backend/embedded/batch_filter.h"
#include "base/random.h"
#include "store/partition_rewrite.h"

#define SEAL_BYTES_MIN   ((int64_t)1 << 20)
#define PREFETCH_RECORDS 16
#define CHECKS_PER_WAIT  8 /* a wait with an unknown end is checked so often within its longest duration */
#define RETENTION_PARTS  4 /* a joined segment spans at most retention.ms divided by this */

struct compaction_pass {
    struct compaction *job;
    struct store_cleaning log;
    int64_t now_ms;         /* wall clock, when the pass began */
    int64_t dirty_start;    /* clean_end, or the start of the log if that is later */
    int64_t dirty_since_ms; /* the time of the first dirty batch */
    int64_t tombstones_end; /* tombstones before this offset have expired */
    int64_t mapped_end;
    struct key_map map;
    struct batch_filter filter;
};

static int64_t least(int64_t a, int64_t b) {
    return a < b ? a : b;
}

static int64_t greatest(int64_t a, int64_t b) {
    return a > b ? a : b;
}

/* As in Kafka, lags count from the timestamps of the records, if they have any. */
static int64_t time_of(const struct sealed_batch *b) {
    return b->batch.max_timestamp >= 0 ? b->batch.max_timestamp : b->written_ms;
}

static enum status pass_read(struct compaction_pass *p, const struct sealed_batch *b) {
    if (atomic_load(p->job->stopping))
        return ST_CANCELED;
    p->job->read_bytes += b->batch.payload.len;
    return batch_filter_read(&p->filter, &b->batch);
}

/* As partition_scan. fn returns ST_OUT_OF_RANGE to end the scan early. */
static enum status pass_scan(struct compaction_pass *p, int64_t from,
                             enum status (*fn)(void *pass, const struct sealed_batch *b)) {
    enum status st = partition_scan(p->job->partition, from, fn, p);
    return st == ST_OUT_OF_RANGE ? ST_OK : st;
}

/* ---- when to seal and to compact ---- */

static void run_again_within(struct compaction *c, int64_t ms) {
    c->wait_ms = least(c->wait_ms, greatest(ms, 1));
}

/* Whether period_ms have elapsed. If not, schedules the next run for the end of the period. */
static bool has_elapsed(const struct compaction_pass *p, int64_t since_ms, int64_t period_ms) {
    int64_t left_ms = period_ms - greatest(p->now_ms - since_ms, 0);
    if (left_ms > 0)
        run_again_within(p->job, left_ms);
    return left_ms <= 0;
}

static enum status log_measure(struct compaction_pass *p) {
    const struct compaction *c = p->job;
    const struct store_aging aging = {p->now_ms, c->rules.delete_retention_ms};
    enum status st = partition_cleaning(c->partition, aging, &p->log);
    p->mapped_end = p->dirty_start = greatest(p->log.clean_end, partition_start(c->partition));

    /* The last record always stays: many readers wait for the offset before the end. */
    p->tombstones_end = least(p->log.aged_end, partition_end(c->partition) - 1);
    return st;
}

static bool seal_is_due(const struct compaction_pass *p) {
    const struct topic_rules *rules = &p->job->rules;
    if (p->log.active_bytes == 0)
        return false;

    /* The dirty part counts too, so that a long minimal lag does not cause thousands of small files. */
    int64_t bytes_max = greatest(SEAL_BYTES_MIN, greatest(p->log.clean_bytes, p->log.dirty_bytes / 4));
    return p->log.active_bytes > bytes_max ||
           has_elapsed(p, p->log.active_since_ms, least(rules->segment_ms, rules->compaction_lag_ms_max));
}

/* The dirty bytes before the first batch that min.compaction.lag.ms protects. */
static enum status cleanable_measure(const struct compaction_pass *p, int64_t *bytes_out) {
    struct compaction *c = p->job;
    int64_t lag_ms = c->rules.compaction_lag_ms_min, young = 0;
    *bytes_out = p->log.dirty_bytes;
    if (lag_ms == 0)
        return ST_OK;

    struct store_read found = {0};
    enum status st =
        partition_find_time(c->partition, p->dirty_start, p->now_ms - lag_ms + 1, &young, &found);
    store_read_release(&found);
    if (!st && young < p->log.sealed_end)
        *bytes_out = greatest(
            p->log.dirty_bytes + p->log.active_bytes - partition_bytes_after(c->partition, young), 0);

    run_again_within(c, lag_ms / CHECKS_PER_WAIT);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

static enum status take_dirty_time(void *pass, const struct sealed_batch *b) {
    struct compaction_pass *p = pass;
    p->dirty_since_ms = least(time_of(b), b->written_ms);
    return ST_OUT_OF_RANGE;
}

/* Whether the dirty part is large or old enough for a pass. */
static enum status dirty_check(struct compaction_pass *p, bool *due_out) {
    const struct compaction *c = p->job;
    int64_t bytes;
    *due_out = false;
    if (p->dirty_start >= p->log.sealed_end)
        return ST_OK;

    enum status st = cleanable_measure(p, &bytes);
    *due_out = p->dirty_start < c->progress->goal_end ||
               (double)bytes >= c->rules.dirty_ratio_min * (double)(p->log.clean_bytes + bytes);
    if (st || *due_out || c->rules.compaction_lag_ms_max == INT64_MAX)
        return st;

    st = pass_scan(p, p->dirty_start, take_dirty_time);

    /* A time in the future shows a wrong clock, so the age is unknown. An early pass does no harm. */
    *due_out =
        p->dirty_since_ms > p->now_ms || has_elapsed(p, p->dirty_since_ms, c->rules.compaction_lag_ms_max);
    return st;
}

/* Move swept_end to the first expired tombstone, so that a part without one is not rewritten. */
static enum status find_tombstone(void *pass, const struct sealed_batch *b) {
    struct compaction_pass *p = pass;
    enum status st = pass_read(p, b);
    if (st)
        return st;

    for (int32_t i = 0; i < p->filter.records_count; i++)
        if (p->filter.records[i].is_tombstone) {
            p->job->progress->swept_end = p->filter.records[i].offset;
            return ST_OUT_OF_RANGE;
        }
    p->job->progress->swept_end = store_batch_end(&b->batch);
    return store_batch_end(&b->batch) < p->tombstones_end ? ST_OK : ST_OUT_OF_RANGE;
}

/* ---- the pass ---- */

/* For a loop over the batch's records. A large map would otherwise cost a cache miss for each record. */
static struct filter_record *record_prefetched(const struct compaction_pass *p, int32_t i) {
    const struct batch_filter *f = &p->filter;
    for (int32_t k = i == 0 ? 0 : i + PREFETCH_RECORDS; k <= i + PREFETCH_RECORDS && k < f->records_count;
         k++)
        key_map_prefetch(&p->map, f->records[k].key);
    return &f->records[i];
}

static void map_show_size(const struct compaction_pass *p) {
    counter_add(p->job->map_bytes, p->map.bytes - counter_get(p->job->map_bytes));
}

/* ST_OVER_BUDGET: the map is full. That may happen within a batch, which can have more keys than the map. */
static enum status map_batch(void *pass, const struct sealed_batch *b) {
    struct compaction_pass *p = pass;
    int64_t lag_ms = p->job->rules.compaction_lag_ms_min;
    if (b->batch.base_offset >= p->log.sealed_end || (lag_ms > 0 && !has_elapsed(p, time_of(b), lag_ms)))
        return ST_OUT_OF_RANGE;

    enum status st = pass_read(p, b);
    for (int32_t i = 0; !st && i < p->filter.records_count; i++) {
        const struct filter_record *r = record_prefetched(p, i);
        if (!r->has_key || r->offset < p->dirty_start)
            continue;
        p->mapped_end = r->offset;
        st = key_map_put(&p->map, r->key, r->offset);
    }

    if (!st)
        p->mapped_end = store_batch_end(&b->batch);
    map_show_size(p);
    return st;
}

static enum status map_fill(struct compaction_pass *p) {
    struct compaction *c = p->job;
    enum status st = pass_scan(p, p->dirty_start, map_batch);
    if (st != ST_OVER_BUDGET) {
        c->progress->goal_end = 0;
        return st;
    }

    assert(p->mapped_end > p->dirty_start);
    if (c->progress->goal_end <= p->dirty_start)
        c->progress->goal_end = p->log.sealed_end;
    c->wait_ms = 0;
    return ST_OK;
}

/* Keep the batch's offsets from `from` on as an empty batch, if the store needs them. */
static enum status put_empty(struct compaction_pass *p, const struct sealed_batch *b, int64_t from,
                             struct rewrite *w) {
    if (!b->must_stay)
        return ST_OK;

    struct store_batch empty;
    enum status st =
        batch_filter_empty(&p->filter, from, partition_epoch_at(p->job->partition, from), &empty);
    return st ? st : rewrite_put(w, &empty);
}

static enum status rewrite_batch(void *pass, const struct sealed_batch *b, struct rewrite *w) {
    struct compaction_pass *p = pass;
    if (b->batch.base_offset >= p->mapped_end)
        return atomic_load(p->job->stopping) ? ST_CANCELED : rewrite_put(w, &b->batch);
    enum status st = pass_read(p, b);
    if (st)
        return st;

    int64_t start = partition_start(p->job->partition);
    for (int32_t i = 0; i < p->filter.records_count; i++) {
        struct filter_record *r = record_prefetched(p, i);
        r->is_removed = r->offset < start || (r->is_tombstone && r->offset < p->tombstones_end) ||
                        (r->has_key && key_map_get(&p->map, r->key) > r->offset);
        p->job->removed_records += r->is_removed;
    }

    struct store_batch rest;
    st = batch_filter_rest(&p->filter, &rest);
    if (st == ST_NOT_FOUND)
        return put_empty(p, b, p->filter.header.base_offset, w);
    if (!st)
        st = rewrite_put(w, &rest);
    return st || store_batch_end(&rest) == store_batch_end(&b->batch)
               ? st
               : put_empty(p, b, store_batch_end(&rest), w);
}

static enum status pass_rewrite(struct compaction_pass *p) {
    struct compaction *c = p->job;
    ASSERT_ALWAYS(p->tombstones_end <= p->log.clean_end);

    struct store_rewrite files = {
        .to = least(p->mapped_end, p->log.sealed_end), .fn = rewrite_batch, .user = p};
    if (c->rules.deletes && c->rules.retention_ms >= 0)
        files.period_ms = c->rules.retention_ms / RETENTION_PARTS + 1;
    enum status st = partition_rewrite(c->partition, &files);
    c->old_bytes = files.old_bytes;
    c->new_bytes = files.new_bytes;
    if (st)
        return st;

    c->progress->swept_end = greatest(c->progress->swept_end, p->tombstones_end);
    st = partition_mark_clean(c->partition, files.to,
                              (struct store_aging){c->now_wall_ms(), c->rules.delete_retention_ms});
    c->has_passed = st == ST_OK;
    run_again_within(c, 1); /* with the new sizes, the active segment may need sealing */
    return st;
}

static enum status pass_run(struct compaction_pass *p) {
    struct compaction *c = p->job;
    struct compaction_progress *progress = c->progress;
    enum status st = log_measure(p);
    if (!st && seal_is_due(p)) {
        st = partition_seal(c->partition);
        if (!st)
            st = log_measure(p);
    }

    bool is_due = false;
    if (!st)
        st = dirty_check(p, &is_due);
    if (!st && is_due) {
        random_fill(&p->filter.seed, sizeof p->filter.seed);
        st = map_fill(p);
    }

    bool has_mapped = p->mapped_end > p->dirty_start;
    progress->swept_end = greatest(progress->swept_end, partition_stored_start(c->partition));
    if (!st && !has_mapped && progress->swept_end < p->tombstones_end)
        st = pass_scan(p, progress->swept_end, find_tombstone);
    if (!st && (has_mapped || progress->swept_end < p->tombstones_end))
        return pass_rewrite(p);

    if (p->log.aged_end < p->log.clean_end)
        run_again_within(c, c->rules.delete_retention_ms / CHECKS_PER_WAIT);
    return st;
}

enum status compaction_run(struct compaction *c) {
    struct compaction_pass p = {.job = c, .now_ms = c->now_wall_ms()};
    key_map_init(&p.map, c->map_bytes_max);
    c->wait_ms = INT64_MAX;

    enum status st = pass_run(&p);

    key_map_release(&p.map);
    map_show_size(&p);
    batch_filter_release(&p.filter);
    return st;
}
