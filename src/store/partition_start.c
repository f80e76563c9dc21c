/* Moves the start of a partition's log, with its front_lock: retention, purges and DeleteRecords. */
#include <unistd.h>

#include "store/core/file.h"
#include "store/merge.h"
#include "store/partition.h"

enum status partition_lock_front(struct partition *p) {
    enum status st = partition_ensure_open(p);
    pthread_mutex_lock(&p->front_lock);
    if (!st)
        st = atomic_load(&p->deleted) ? ST_NOT_FOUND : merge_finish(p);
    return st;
}

/* Remove the oldest segment, which is sealed, and its files. */
static enum status drop_first(struct partition *p, struct segment *oldest) {
    const int64_t end = atomic_load(&oldest->end_offset);
    const enum status st = partition_state_cover(p, end, true);
    if (st)
        return st;

    pthread_mutex_lock(&p->lock);
    ASSERT_ALWAYS(p->segments_count > 1 && p->segments[0] == oldest);
    p->segments_count--;
    memmove(p->segments, p->segments + 1, (size_t)p->segments_count * sizeof(struct segment *));
    if (atomic_load(&p->start) < p->segments[0]->base_offset)
        atomic_store(&p->start, p->segments[0]->base_offset);
    pthread_mutex_unlock(&p->lock);

    segment_remove_files(oldest);
    p->has_unsynced_removals = true;
    segment_unref(oldest);
    (void)partition_state_cover(p, end, true); /* a full disk may have room for the state now */
    return ST_OK;
}

/* The oldest segment, referenced. NULL: it is not sealed. */
static struct segment *oldest_sealed(struct partition *p) {
    pthread_mutex_lock(&p->lock);
    struct segment *oldest = p->segments_count > 1 ? segment_ref(p->segments[0]) : NULL;
    pthread_mutex_unlock(&p->lock);
    return oldest;
}

/* Remove at most count_max sealed segments that end at or before the offset, and add them to *dropped. */
static enum status drop_before(struct partition *p, int64_t offset, int32_t count_max, int32_t *dropped) {
    enum status st = ST_OK;
    for (bool is_before = true; !st && is_before && *dropped < count_max;) {
        struct segment *oldest = oldest_sealed(p);
        is_before = oldest && atomic_load(&oldest->end_offset) <= offset;
        st = is_before ? drop_first(p, oldest) : ST_OK;
        *dropped += is_before && !st;
        segment_unref(oldest);
    }
    return st;
}

/*
 * Call this before segments are removed. A power cut that loses the new active segment's name would leave an
 * empty folder, and offsets would restart at 0.
 */
static enum status sync_new_names(struct partition *p) {
    partition_sync_ahead(p);
    pthread_mutex_lock(&p->write_lock);
    enum status st =
        atomic_load(&p->folder_new) && !atomic_load(&p->deleted) ? partition_sync_active(p) : ST_OK;
    pthread_mutex_unlock(&p->write_lock);
    return st;
}

/* The segment with this index, referenced. NULL: there are fewer. */
static struct segment *nth_segment(struct partition *p, int32_t index) {
    pthread_mutex_lock(&p->lock);
    struct segment *s = index < p->segments_count ? segment_ref(p->segments[index]) : NULL;
    pthread_mutex_unlock(&p->lock);
    return s;
}

/* A missing file has the age of the next one. So it neither expires early, nor keeps the later ones for ever. */
static enum status age_timestamp_of(struct partition *p, struct segment *s, int64_t *out) {
    enum status st = segment_age_timestamp(s, out);
    for (int32_t i = 1; st == ST_NOT_FOUND; i++) {
        pthread_mutex_lock(&p->lock);
        struct segment *later =
            i < p->segments_count && p->segments[0] == s ? segment_ref(p->segments[i]) : NULL;
        pthread_mutex_unlock(&p->lock);
        if (!later)
            break;

        st = segment_age_timestamp(later, out);
        segment_unref(later);
    }
    return st;
}

/* A time far in the future only shows a wrong clock of the host. */
static bool is_recent(int64_t wall_ms, const struct store_retention *keep, int64_t now_wall_ms) {
    return wall_ms >= now_wall_ms - keep->ms && wall_ms - now_wall_ms <= keep->ms;
}

static bool has_recent_write(const struct segment *s, const struct store_retention *keep,
                             int64_t now_wall_ms) {
    int64_t ms = 0;
    const enum status st = segment_written_ms(s, &ms);
    return st ? st != ST_NOT_FOUND : is_recent(ms, keep, now_wall_ms);
}

/*
 * Whether the segment's last Iggy batch was appended too recently. The file's time spares an old segment the
 * search for that batch. A copy can have too early a time, so the last batch of all is asked first.
 */
static bool has_recent_append(struct partition *p, struct segment *s, const struct store_retention *keep,
                              int64_t now_wall_ms) {
    int64_t ms = 0, end = atomic_load(&s->end_offset);
    enum status st = keep->appended_ms(p, end - 1, &ms);

    if (st == ST_NOT_FOUND && has_recent_write(s, keep, now_wall_ms)) {
        st = partition_iggy_end(p, s, &end);
        if (!st && end <= atomic_load(&p->start))
            return false;
        if (!st)
            st = keep->appended_ms(p, end - 1, &ms);
    }
    return st ? has_recent_write(s, keep, now_wall_ms) : is_recent(ms, keep, now_wall_ms);
}

/* Whether only the origin times of Iggy batches, from a clock that was ahead, make the segment look recent. */
static bool only_looks_recent(struct partition *p, struct segment *s, int64_t expired_wall_ms) {
    int64_t ms = 0;
    return !segment_written_ms(s, &ms) && ms < expired_wall_ms &&
           !partition_has_kafka_since(p, s, expired_wall_ms);
}

/* rest_bytes: of the later segments; -1: the segment is the active one, which a size never deletes. */
static enum status has_expired(struct partition *p, struct segment *s, int64_t rest_bytes,
                               const struct store_retention *keep, int64_t now_wall_ms, bool *out) {
    int64_t ms = 0;
    *out = (keep->bytes >= 0 && rest_bytes >= keep->bytes) ||
           atomic_load(&s->end_offset) <= atomic_load(&p->start);
    if (*out || keep->ms < 0)
        return ST_OK;

    const enum status st = age_timestamp_of(p, s, &ms);
    const int64_t expired_wall_ms = now_wall_ms - keep->ms;
    *out = !st && ms < expired_wall_ms;

    /* Iggy batches expire by their append (L-35). */
    if (!st && keep->appended_ms && !partition_has_only_kafka(p, s))
        *out =
            (*out || only_looks_recent(p, s, expired_wall_ms)) && !has_recent_append(p, s, keep, now_wall_ms);
    return st;
}

/* Remove the expired sealed segments, and add them to *dropped. */
static enum status drop_expired(struct partition *p, const struct store_retention *keep, int64_t now_wall_ms,
                                int32_t *dropped) {
    int64_t rest_bytes = partition_size_bytes(p);
    enum status st = ST_OK;
    bool expired = true;

    for (struct segment *oldest; !st && expired && (oldest = oldest_sealed(p)); segment_unref(oldest)) {
        const int64_t bytes = atomic_load(&oldest->size_bytes);
        rest_bytes -= bytes;
        st = has_expired(p, oldest, rest_bytes, keep, now_wall_ms, &expired);
        if (!st && expired)
            st = sync_new_names(p);
        if (!st && expired)
            st = drop_first(p, oldest);
        if (!st && expired) {
            counter_add_shared(&p->env->retired_bytes, bytes);
            ++*dropped;
        }
    }
    return st;
}

/* Seal the active segment if it has expired, or if it is too old. */
static enum status seal_if_due(struct partition *p, const struct store_retention *keep, int64_t now_wall_ms) {
    enum status st = ST_OK;
    bool expired = false;

    /* This may read the segment, so appends go on meanwhile. */
    const int64_t end = atomic_load(&p->end);
    struct segment *last =
        end > partition_active_start(p) ? nth_segment(p, partition_segments_count(p) - 1) : NULL;
    if (last)
        (void)has_expired(p, last, -1, keep, now_wall_ms, &expired);
    segment_unref(last);

    pthread_mutex_lock(&p->write_lock);
    if (!atomic_load(&p->deleted) && !atomic_load(&p->closed) && p->active && p->marks.written.position > 0) {
        expired = expired && end == atomic_load(&p->end);
        partition_correct_age(p, p->env->settings.now_wall_ms());

        struct reserve_use use = {.reserve = &p->env->reserve,
                                  .share = expired ? RESERVE_MOST : RESERVE_HALF};
        do
            st = expired || partition_is_too_old(p, now_wall_ms) ? partition_roll(p) : ST_OK;
        while (reserve_retry(&use, st));
    }
    pthread_mutex_unlock(&p->write_lock);
    return st;
}

bool partition_sync_removals(struct partition *p) {
    if (p->has_unsynced_removals)
        p->has_unsynced_removals = file_sync_folder(p->env->dir_fd, p->folder) != ST_OK;
    return !p->has_unsynced_removals;
}

/* Sealing needs a new file, so the sealed segments make room first. */
enum status partition_retain(struct partition *p, const struct store_retention *keep, int64_t now_wall_ms,
                             int32_t *segments_out) {
    *segments_out = 0;
    enum status st = partition_lock_front(p);
    if (!st)
        st = drop_expired(p, keep, now_wall_ms, segments_out);
    if (!st)
        st = seal_if_due(p, keep, now_wall_ms);
    if (!st)
        st = drop_expired(p, keep, now_wall_ms, segments_out);
    if (!st) /* so that a stop has few to sync */
        partition_sync_removals(p);
    pthread_mutex_unlock(&p->front_lock);
    return st;
}

/*
 * A producer's wrong clock leaves the file's time right. After a wrong clock of this host, only the first
 * segment without future timestamps shows the age of those before it.
 */
bool partition_retention_is_blocked(struct partition *p, int64_t expired_wall_ms, int64_t future_wall_ms,
                                    struct store_blocker *out) {
    assert(expired_wall_ms <= future_wall_ms);
    struct store_blocker found = {0};
    bool is_blocked = false;

    /* partition_retain has loaded this timestamp, so the usual case needs no file. */
    struct segment *first = nth_segment(p, 0);
    bool is_future = first && atomic_load(&first->max_timestamp) > future_wall_ms;
    segment_unref(first);
    if (!is_future)
        return false;

    pthread_mutex_lock(&p->front_lock);
    for (int32_t i = 0; is_future && !is_blocked && !atomic_load(&p->deleted); i++) {
        struct segment *s = nth_segment(p, i);
        int64_t ms = 0;
        bool has_age = s && !segment_age_timestamp(s, &ms);

        is_future = has_age && ms > future_wall_ms;
        if (is_future) {
            found.timestamp_ms = ms > found.timestamp_ms ? ms : found.timestamp_ms;
            found.end_offset = atomic_load(&s->end_offset);
            has_age = !segment_written_ms(s, &ms);
        }

        is_blocked = has_age && ms < expired_wall_ms && found.end_offset > partition_start(p);
        segment_unref(s);
    }
    pthread_mutex_unlock(&p->front_lock);

    if (is_blocked)
        *out = found;
    return is_blocked;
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

/* With count -1, records that are appended in the meantime stay. */
static enum status drop_oldest(struct partition *p, int64_t upto, int32_t count, int32_t *segments_out) {
    int32_t dropped = 0;
    enum status st = partition_lock_front(p);
    struct reserve_use use = {.reserve = &p->env->reserve, .share = RESERVE_MOST};
    if (!st)
        do
            st = count < 0 ? partition_seal_all(p, &upto) : sync_new_names(p);
        while (reserve_retry(&use, st));

    if (!st)
        st = drop_before(p, upto, count < 0 ? INT32_MAX : count, &dropped);
    if (!st && dropped > 0)
        st = file_sync_folder(p->env->dir_fd, p->folder);
    pthread_mutex_unlock(&p->front_lock);
    if (segments_out)
        *segments_out = dropped;
    return atomic_load(&p->deleted) ? ST_NOT_FOUND : st;
}

enum status partition_drop(struct partition *p, int32_t count, int32_t *segments_out) {
    return drop_oldest(p, INT64_MAX, count, segments_out);
}

enum status partition_drop_before(struct partition *p, int64_t offset, int32_t count, int32_t *segments_out) {
    assert(count >= 0);
    return drop_oldest(p, offset, count, segments_out);
}

static void start_path(const struct partition *p, int64_t start, char out[PARTITION_PATH_BYTES]) {
    file_name_path(p->folder, (struct file_name){.kind = PARTITION_START, .offset = start}, out);
}

/* Store durably that the log starts here. */
static enum status note_start(struct partition *p, int64_t start) {
    char path[PARTITION_PATH_BYTES];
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

/* The file with the start frees nothing, and keeps an inode. So it gets only half of the reserve. */
static enum status move_start_with_reserve(struct partition *p, int64_t offset) {
    struct reserve_use use = {.reserve = &p->env->reserve, .share = RESERVE_HALF};
    enum status st;
    pthread_mutex_lock(&p->write_lock);
    do
        st = move_start(p, offset);
    while (reserve_retry(&use, st));
    pthread_mutex_unlock(&p->write_lock);
    return st;
}

enum status partition_trim(struct partition *p, int64_t offset, int64_t *start_out) {
    int32_t dropped = 0;
    enum status st = partition_lock_front(p);
    if (!st)
        st = move_start_with_reserve(p, offset);

    /* The segments before the offset make room for that file. */
    if (st == ST_NO_SPACE && !sync_new_names(p)) {
        (void)drop_before(p, offset == -1 ? partition_end(p) : offset, INT32_MAX, &dropped);
        st = move_start_with_reserve(p, offset);
    }

    int64_t start = atomic_load(&p->start);
    if (!st) /* after an error, partition_retain deletes the segments */
        (void)drop_before(p, start, INT32_MAX, &dropped);
    pthread_mutex_unlock(&p->front_lock);
    if (!st)
        *start_out = start;
    return st;
}
