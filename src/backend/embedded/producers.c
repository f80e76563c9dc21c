#include "backend/embedded/producers.h"

#include <errno.h>
#include <unistd.h>

#include "backend/embedded/convert.h"
#include "backend/embedded/embedded_impl.h"
#include "base/clock.h"
#include "base/mem.h"
#include "store/partition_state.h"

#define RETRIES_MAX    4 /* of unreadable batches, in one load */
#define RETRY_PAUSE_US 500000
#define READ_BYTES     ((int64_t)1 << 20)
#define TRIM_PRODUCERS 8192 /* these take about 2 MB */

void partition_producers_init(struct partition_producers *producers) {
    pthread_mutex_init(&producers->lock, NULL);
    atomic_init(&producers->appended_from, INT64_MAX);
    producers->started_ms = clock_ms();
}

void partition_producers_release(struct partition_producers *producers) {
    producer_states_release(&producers->states);
    pthread_mutex_destroy(&producers->lock);
}

/* ---- loading ---- */

/* The text is in `buffer`. */
static const char *path_of(const struct partition *p, char buffer[STORE_PATH_BYTES]) {
    partition_path(p, buffer);
    return buffer;
}

/* Load the saved states. *offset_out: the first batch that they do not cover. */
static enum status load_saved(struct partition *p, struct partition_producers *producers,
                              int64_t *offset_out) {
    char path[STORE_PATH_BYTES];
    struct store_state saved;
    enum status st = partition_state_load(p, &saved);
    if (st)
        return st;

    if (saved.len > 0)
        st = producer_states_decode(&producers->states, (struct bytes){saved.bytes, (int32_t)saved.len},
                                    producers->started_ms);
    mem_free(saved.bytes);
    if (st && st != ST_CORRUPT)
        return st;

    *offset_out = st ? partition_stored_start(p) : saved.offset;
    if (st || saved.is_damaged)
        log_line(LOG_WARN, "store", "damaged producer states; they are rebuilt from the log",
                 LTEXT("path", path_of(p, path)), LINT("offset", *offset_out));
    return ST_OK;
}

/* *offset: the end of the previous batch; moves on. */
static enum status load_run(struct producer_states *ps, const struct store_run *run,
                            struct producer_time appended, int64_t *offset) {
    struct any_batch b;
    struct producer_undo unused;
    for (struct bytes left = run->bytes;
         left.len > 0 && any_batch_read_stored(left, run->format, &b) == ST_OK;
         left = (struct bytes){left.ptr + b.size_bytes, left.len - b.size_bytes}) {
        if (b.base_offset > *offset)
            ps->gap_end = b.base_offset;
        *offset = b.next_offset;

        if (b.is_numbered && producer_states_add(ps, &b.numbered, appended, &unused))
            return ST_NO_MEMORY;
        producer_states_trim(ps);
    }
    return ST_OK;
}

/* Load the batches of one read, or pass those that are removed or damaged. *offset moves on. */
static enum status load_next(struct partition *p, struct partition_producers *producers, int *retries_left,
                             int64_t *offset) {
    char path[STORE_PATH_BYTES];
    struct store_read data;
    struct store_damage damage;
    enum status st = partition_read_stored(p, *offset, READ_BYTES, &data);
    const bool is_damaged = st == ST_CORRUPT && partition_damage(p, &damage);

    /* If the disk recovers, a producer's retry of a skipped batch would be in the log twice. */
    if (is_damaged && damage.error == EIO && *retries_left > 0) {
        --*retries_left;
        usleep(RETRY_PAUSE_US);
        return ST_OK;
    }

    if (is_damaged)
        log_line_limited(LOG_WARN, "store", "a damaged batch is missing from the producer states",
                         LTEXT("path", path_of(p, path)), LINT("offset", *offset), LTEXT("file", damage.file),
                         LTEXT("cause", store_damage_cause(&damage)), LTEXT("solution", REPAIR_SOLUTION));
    if (st == ST_CORRUPT || st == ST_OUT_OF_RANGE) {
        const int64_t next = st == ST_CORRUPT ? data.next_offset : partition_stored_start(p);
        *offset = producers->states.gap_end = next > *offset ? next : *offset + 1;
        return ST_OK;
    }
    if (st)
        return st;

    /* A read stays within one segment. */
    const struct producer_time appended = {partition_written_ms(p, *offset), producers->started_ms};
    for (int32_t i = 0; !st && i < data.runs_count; i++)
        st = load_run(&producers->states, &data.runs[i], appended, offset);

    *offset = data.next_offset;
    store_read_release(&data);
    return st;
}

/* A leader epoch begins after a crash, a restore or a repair. Each may have taken a producer's last batches. */
static void note_epoch_start(const struct partition *p, struct producer_states *ps) {
    const int32_t epoch = partition_epoch_at(p, INT64_MAX);
    const int64_t start = epoch > 0 ? partition_epoch_end(p, epoch - 1) : 0;
    if (ps->gap_end < start)
        ps->gap_end = start;
}

enum status partition_producers_load(struct partition *p) {
    struct partition_producers *producers = &writer_of(p)->producers;
    if (atomic_load(&producers->is_loaded))
        return ST_OK;

    /* A numbered batch loads the states before its append. So all appends since the start were unnumbered. */
    const int64_t end = partition_end(p);
    int64_t offset = 0;
    int retries_left = RETRIES_MAX;
    enum status st = load_saved(p, producers, &offset);
    while (!st && offset < end && offset < atomic_load(&producers->appended_from))
        st = load_next(p, producers, &retries_left, &offset);
    if (st) { /* with a part of the states, a repeated batch would be stored twice */
        producer_states_release(&producers->states);
        return st;
    }

    note_epoch_start(p, &producers->states);
    producer_states_expire(&producers->states, (struct producer_time){clock_wall_ms(), clock_ms()});
    atomic_store(&producers->is_loaded, true);
    return ST_OK;
}

/* ---- saving and expiry ---- */

enum status partition_producers_state(struct partition *p, struct store_state *out) {
    struct partition_producers *producers = &writer_of(p)->producers;
    pthread_mutex_lock(&producers->lock);
    enum status st = partition_producers_load(p);
    if (!st)
        st = producer_states_encode(&producers->states, &out->bytes, &out->len);
    if (!st)
        out->offset = partition_end(p);
    pthread_mutex_unlock(&producers->lock);
    return st;
}

static void save_if_due(struct topic *t, struct partition *p) {
    if (partition_write_failed(p) || partition_state_lag_bytes(p) < PRODUCERS_LAG_BYTES)
        return;

    const enum status st = partition_state_save(p);
    if (st && st != ST_NOT_FOUND)
        report_failure(t, p, "producer states can't be saved", st);
}

static void save_run(struct work *work) {
    struct partition_writer *w = container_of(work, struct partition_writer, producers.save_work);
    save_if_due(atomic_load(&w->producers.save_topic), w->partition);
    topic_unref(atomic_exchange(&w->producers.save_topic, NULL)); /* may free the writer */
}

void partition_producers_note_synced(struct partition *p, struct topic *t, int64_t bytes) {
    struct partition_producers *producers = &writer_of(p)->producers;
    assert(bytes >= 0 && writer_of(p)->partition == p);

    producers->synced_bytes += bytes;
    if (producers->synced_bytes < PRODUCERS_SYNCED_BYTES || atomic_load(&producers->save_topic))
        return;

    producers->synced_bytes = 0;
    atomic_store(&producers->save_topic, topic_ref(t));
    work_submit(WORK_SYNCS, &producers->save_work, save_run);
}

void partition_producers_upkeep(struct embedded *b, struct topic *t, struct partition *p, void *) {
    struct partition_producers *producers = &writer_of(p)->producers;
    const bool is_loaded = atomic_load(&producers->is_loaded);
    if (is_loaded) {
        pthread_mutex_lock(&producers->lock);
        b->expired_producers_count +=
            producer_states_expire(&producers->states, (struct producer_time){clock_wall_ms(), clock_ms()});
        pthread_mutex_unlock(&producers->lock);
    }

    /* An unused partition is not read: its lag does not grow. */
    const bool is_used = is_loaded || atomic_load(&producers->appended_from) != INT64_MAX;
    if (is_used)
        save_if_due(t, p);
}

/* States of different partitions share pages, so the pages are free only after the last partition. */
void producers_upkeep_end(struct embedded *b) {
    if (b->expired_producers_count < TRIM_PRODUCERS)
        return;
    b->expired_producers_count = 0;
    mem_trim();
}

/* ---- backend_producers (D18-4) ---- */

static enum status part_list(struct partition *p, struct arena *arena, struct backend_producers_part *part) {
    struct partition_producers *producers = &writer_of(p)->producers;
    enum status st = partition_open(p, NULL);
    if (st)
        return st;

    pthread_mutex_lock(&producers->lock);
    st = partition_producers_load(p);
    if (!st)
        st = producer_states_list(&producers->states, arena, &part->producers, &part->producers_count);
    pthread_mutex_unlock(&producers->lock);
    return st;
}

static void producers_run(struct embedded *b, void *user) {
    struct backend_producers *call = user;
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_producers_part *part = &call->parts[i];
        struct partition *p;
        struct topic *t = part->status ? NULL : part_topic(b, call->user, ACTION_POLL, part, &p);
        if (t)
            part->status = clock_ms() >= call->deadline_ms ? ST_TIMED_OUT : part_list(p, call->arena, part);
        topic_unref(t);
    }
}

void embedded_producers(struct backend *b, struct backend_producers *call) {
    job_start(WORK_OPENINGS, b, call, producers_run);
}
