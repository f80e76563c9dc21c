/* Moves the start of a partition's log, with its front_lock: retention, purges and DeleteRecords. */
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "store/file.h"
#include "store/merge.h"
#include "store/partition.h"

#define TRIMMED_KEEP_MS ((int64_t)10 * 60 * 1000) /* clients do not send a batch again after this time */

enum status partition_lock_front(struct partition *p) {
    enum status st = partition_ensure_open(p);
    pthread_mutex_lock(&p->front_lock);
    if (!st)
        st = atomic_load(&p->deleted) ? ST_NOT_FOUND : merge_finish(p);
    return st;
}

/* Remove the oldest segment and its files, if it is still this one, and sealed. */
static bool drop_first(struct partition *p, struct segment *oldest) {
    pthread_mutex_lock(&p->lock);
    bool still_there = p->segments_count > 1 && p->segments[0] == oldest;
    if (still_there) {
        p->segments_count--;
        memmove(p->segments, p->segments + 1, (size_t)p->segments_count * sizeof(struct segment *));
        if (atomic_load(&p->start) < p->segments[0]->base_offset)
            atomic_store(&p->start, p->segments[0]->base_offset);
    }
    pthread_mutex_unlock(&p->lock);
    if (still_there) {
        segment_remove_files(oldest);
        segment_unref(oldest);
    }
    return still_there;
}

/* The oldest segment, referenced. NULL: it is not sealed. */
static struct segment *oldest_sealed(struct partition *p) {
    pthread_mutex_lock(&p->lock);
    struct segment *oldest = p->segments_count > 1 ? segment_ref(p->segments[0]) : NULL;
    pthread_mutex_unlock(&p->lock);
    return oldest;
}

/* Remove the oldest sealed segment if it ends at or before the offset. */
static bool drop_before(struct partition *p, int64_t offset) {
    struct segment *oldest = oldest_sealed(p);
    bool went = oldest && atomic_load(&oldest->end_offset) <= offset && drop_first(p, oldest);
    segment_unref(oldest);
    return went;
}

/*
 * Call this before segments are removed. A power cut that loses the new active segment's name would leave an
 * empty folder, and offsets would restart at 0.
 */
static enum status sync_new_names(struct partition *p) {
    pthread_mutex_lock(&p->write_lock);
    enum status st =
        atomic_load(&p->folder_new) && !atomic_load(&p->deleted) ? partition_sync_active(p) : ST_OK;
    pthread_mutex_unlock(&p->write_lock);
    return st;
}

/* Remove the oldest sealed segment if it has expired. *expired: whether it had. */
static enum status drop_oldest(struct partition *p, const struct store_retention *keep, int64_t now_wall_ms,
                               bool *expired) {
    int64_t bytes, max_timestamp;
    struct segment *oldest = oldest_sealed(p);
    *expired = false;
    if (!oldest)
        return ST_OK;
    bytes = partition_size_bytes(p) - atomic_load(&oldest->size_bytes);
    *expired = (keep->bytes >= 0 && bytes >= keep->bytes) ||
               atomic_load(&oldest->end_offset) <= atomic_load(&p->start);
    if (!*expired && keep->ms >= 0) {
        enum status st = segment_age_timestamp(oldest, &max_timestamp);
        if (st) {
            segment_unref(oldest);
            return st;
        }
        *expired = max_timestamp < now_wall_ms - keep->ms;
    }
    enum status st = *expired ? sync_new_names(p) : ST_OK;
    if (!st && *expired && drop_first(p, oldest))
        counter_add_shared(&p->env->retired_bytes, atomic_load(&oldest->size_bytes));
    segment_unref(oldest);
    return st;
}

/*
 * Seal the active segment if it is too old, if all its records have expired, or if all were trimmed some time
 * ago. Before that, trimmed batches are needed to recognize batches that are sent again
 * (partition_read_stored).
 */
static enum status seal_if_due(struct partition *p, const struct store_retention *keep, int64_t now_wall_ms) {
    enum status st = ST_OK;
    int64_t ms;
    pthread_mutex_lock(&p->write_lock);
    if (!atomic_load(&p->deleted) && !atomic_load(&p->closed) && p->active && p->marks.written.position > 0 &&
        (partition_is_too_old(p, now_wall_ms) ||
         (p->marks.written.offset <= atomic_load(&p->start) && !segment_written_ms(p->active, &ms) &&
          now_wall_ms - ms > TRIMMED_KEEP_MS) ||
         (keep->ms >= 0 && !segment_age_timestamp(p->active, &ms) && ms < now_wall_ms - keep->ms)))
        st = partition_roll(p);
    pthread_mutex_unlock(&p->write_lock);
    return st;
}

enum status partition_retain(struct partition *p, const struct store_retention *keep, int64_t now_wall_ms,
                             int32_t *segments_out) {
    int32_t dropped = 0;
    enum status st = partition_lock_front(p);
    if (!st)
        st = seal_if_due(p, keep, now_wall_ms);
    for (bool expired = true; !st && expired;) {
        st = drop_oldest(p, keep, now_wall_ms, &expired);
        dropped += !st && expired;
    }
    pthread_mutex_unlock(&p->front_lock);
    *segments_out = dropped;
    return st;
}

/* The name of the new segment is synced, for the same reason as in sync_new_names. */
enum status partition_seal_all(struct partition *p, int64_t *end_out) {
    enum status st = ST_OK;
    pthread_mutex_lock(&p->write_lock);
    if (atomic_load(&p->deleted))
        st = ST_NOT_FOUND;
    else if (atomic_load(&p->closed))
        st = (enum status)atomic_load(&p->closed);
    else if (p->active && p->marks.written.position > 0)
        st = partition_roll(p);
    if (!st)
        st = partition_sync_active(p);
    *end_out = atomic_load(&p->end);
    pthread_mutex_unlock(&p->write_lock);
    return st;
}

enum status partition_drop(struct partition *p, int32_t count, int32_t *segments_out) {
    int32_t dropped = 0;
    int64_t upto = INT64_MAX; /* records that are appended in the meantime stay */
    enum status st = partition_lock_front(p);
    if (!st)
        st = count < 0 ? partition_seal_all(p, &upto) : sync_new_names(p);
    while (!st && (count < 0 || dropped < count) && drop_before(p, upto))
        dropped++;
    if (dropped > 0)
        st = file_sync_folder(p->env->dir_fd, p->folder);
    pthread_mutex_unlock(&p->front_lock);
    if (segments_out)
        *segments_out = dropped;
    return atomic_load(&p->deleted) ? ST_NOT_FOUND : st;
}

static void start_path(const struct partition *p, int64_t start, char out[SEGMENT_PATH_BYTES]) {
    snprintf(out, SEGMENT_PATH_BYTES, "%s/%020" PRId64 START_SUFFIX, p->folder, start);
}

/* Store durably that the log starts here. */
static enum status note_start(struct partition *p, int64_t start) {
    char path[SEGMENT_PATH_BYTES];
    start_path(p, start, path);
    enum status st = file_make_empty(p->env->dir_fd, path);
    if (!st)
        st = file_sync_folder(p->env->dir_fd, p->folder);
    if (st) {
        unlinkat(p->env->dir_fd, path, 0);
        return st == ST_NOT_FOUND ? ST_IO : st;
    }
    start_path(p, p->noted_start, path);
    if (p->noted_start > 0)
        unlinkat(p->env->dir_fd, path, 0);
    p->noted_start = start;
    return ST_OK;
}

/*
 * With write_lock, so that the folder is not removed. Records before the start are synced first: recovery
 * treats a log that ends before its start as damaged.
 */
static enum status move_start(struct partition *p, int64_t offset) {
    int64_t start = atomic_load(&p->start), end = atomic_load(&p->end);
    if (atomic_load(&p->deleted))
        return ST_NOT_FOUND;
    if (atomic_load(&p->closed))
        return (enum status)atomic_load(&p->closed);
    if (offset == -1)
        offset = end;
    if (offset < 0 || offset > end)
        return ST_OUT_OF_RANGE;
    /*
     * Retention may have moved the start. After a power cut, the segments that it removed must not be back.
     */
    if (offset <= start)
        return p->active && start > p->noted_start ? file_sync_folder(p->env->dir_fd, p->folder) : ST_OK;
    enum status st = offset > p->marks.synced.offset ? partition_sync_active(p) : ST_OK;
    if (!st)
        st = note_start(p, offset);
    if (!st)
        atomic_store(&p->start, offset);
    return st;
}

enum status partition_trim(struct partition *p, int64_t offset, int64_t *start_out) {
    enum status st = partition_lock_front(p);
    if (!st) {
        pthread_mutex_lock(&p->write_lock);
        st = move_start(p, offset);
        pthread_mutex_unlock(&p->write_lock);
    }
    int64_t start = atomic_load(&p->start);
    while (!st && drop_before(p, start))
        ;
    pthread_mutex_unlock(&p->front_lock);
    if (!st)
        *start_out = start;
    return st;
}
