#include "store/partition.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/stack.h"
#include "store/batch_header.h"
#include "store/core/file.h"
#include "store/rewind.h"
#include "store/topic.h"

#define CHUNK_BATCHES 128 /* written with one system call */
#define MARK_BYTES \
    (16 * 1024 * 1024) /* appended between two writes of the index: a start after a kill scans this much */
#define POSITION_MAX ((int64_t)UINT32_MAX)

/*
 * Appended bytes that the kernel has not started to write. From the first number on, partition_write_back is
 * due. From the second one on, the append starts the write itself, so a slow disk slows the producer down.
 */
#define WRITEBACK_BYTES     (8 * 1024 * 1024)
#define WRITEBACK_BYTES_MAX (32 * 1024 * 1024)

/* ---- life ---- */

struct partition *partition_new(const struct topic *t, int32_t index) {
    struct log_env *env = t->env;
    struct partition *p = mem_take_zeroed(1, sizeof *p + env->settings.user_bytes);
    if (!p)
        return NULL;
    p->env = env;
    p->limits = &t->segment_limits;
    p->topic_id = &t->id;
    p->index = index;
    p->state_offset = -1;
    p->state_lag_bytes_max = INT64_MAX / 2;
    snprintf(p->folder, sizeof p->folder, "topics/%u/%u/%d", t->number.stream_id, t->number.topic_id, index);
    pthread_mutex_init(&p->sync_lock, NULL);
    pthread_mutex_init(&p->open_lock, NULL);
    pthread_mutex_init(&p->front_lock, NULL);
    pthread_mutex_init(&p->write_lock, NULL);
    pthread_mutex_init(&p->lock, NULL);
    if (env->settings.user_init)
        env->settings.user_init(p->user);
    return p;
}

void *partition_user(struct partition *p) {
    return p->user;
}

/* Readers keep the segments that they hold. */
static void drop_segments(struct partition *p) {
    pthread_mutex_lock(&p->lock);
    struct segment **segments = p->segments;
    int32_t count = p->segments_count;
    p->segments = NULL;
    p->segments_count = p->segments_room = 0;
    pthread_mutex_unlock(&p->lock);
    p->active = NULL;
    for (int32_t i = 0; i < count; i++)
        segment_unref(segments[i]);
    mem_free(segments);
    clean_marks_release(&p->clean_marks);
}

void partition_free(struct partition *p) {
    if (!p)
        return;
    if (p->env->settings.user_release)
        p->env->settings.user_release(p->user);
    drop_segments(p);
    epochs_release(&p->epochs);
    pthread_mutex_destroy(&p->sync_lock);
    pthread_mutex_destroy(&p->open_lock);
    pthread_mutex_destroy(&p->front_lock);
    pthread_mutex_destroy(&p->write_lock);
    pthread_mutex_destroy(&p->lock);
    mem_free(p);
}

void partition_delete(struct partition *p) {
    atomic_store(&p->deleted, true);
    pthread_mutex_lock(&p->open_lock);
    if (!atomic_load(&p->is_open))
        rewind_is_done(p);
    /* With front_lock, retention does not remove files of a new partition with the same path. */
    pthread_mutex_lock(&p->front_lock);
    pthread_mutex_lock(&p->write_lock);
    drop_segments(p);
    atomic_fetch_sub(&p->env->written_count, p->was_written);
    p->was_written = false;
    pthread_mutex_unlock(&p->write_lock);
    pthread_mutex_unlock(&p->front_lock);
    pthread_mutex_unlock(&p->open_lock);
    if (p->env->settings.user_gone)
        p->env->settings.user_gone(p->user);
}

void partition_mark(struct partition *p, bool sync) {
    char path[PARTITION_PATH_BYTES];
    struct segment *active = p->active;
    pthread_mutex_lock(&p->lock);
    const int64_t kafka_end = segment_kafka_end(active);
    pthread_mutex_unlock(&p->lock);
    p->marks.kafka_end = kafka_end < p->marks.synced.offset ? kafka_end : p->marks.synced.offset;

    segment_path(active, SEGMENT_INDEX, path);
    if (index_save(p->env->dir_fd, path, active->base_offset, &active->index, p->index_saved, &p->marks,
                   sync))
        return;
    p->index_saved = active->index.count;
    p->marked_position = p->marks.written.position;
    p->marked_synced = p->marks.synced.position;
}

enum status partition_ensure_open(struct partition *p) {
    if (atomic_load(&p->deleted))
        return ST_NOT_FOUND;
    if (atomic_load(&p->is_open))
        return ST_OK;
    enum status st = ST_OK;
    pthread_mutex_lock(&p->open_lock);
    if (atomic_load(&p->deleted)) {
        st = ST_NOT_FOUND;
    } else if (!atomic_load(&p->is_open)) {
        st = partition_recover(p);
        if (!st)
            st = epochs_settle(&p->epochs, p->env->epoch, atomic_load(&p->end));
        if (!st && atomic_load(&p->closed) != ST_CORRUPT) /* records after damage can be restored */
            st = rewind_partition(p);
        if (st) {
            drop_segments(p);
            epochs_release(&p->epochs);
        }

        if (!st && !atomic_load(&p->closed) && p->active && p->marked_position != p->marks.written.position)
            partition_mark(p, false);
        if (!st) {
            atomic_store(&p->is_open, true);
            rewind_is_done(p);
        }
    }
    pthread_mutex_unlock(&p->open_lock);
    return st;
}

enum status partition_open(struct partition *p, int64_t *cut_bytes_out) {
    enum status st = partition_ensure_open(p);
    if (cut_bytes_out)
        *cut_bytes_out = st ? 0 : atomic_exchange(&p->cut_bytes, 0);
    if (!st && atomic_load(&p->closed) == ST_CORRUPT)
        st = ST_CORRUPT;
    return st;
}

int32_t partition_index(const struct partition *p) {
    return p->index;
}

void partition_path(const struct partition *p, char out[STORE_PATH_BYTES]) {
    snprintf(out, STORE_PATH_BYTES, "%s/%s", p->env->settings.data_dir, p->folder);
}

void partition_note_damage(struct partition *p, const struct segment *s, int64_t offset, int64_t position,
                           int error) {
    if (error)
        counter_add_shared(&p->env->failed_reads, 1);

    pthread_mutex_lock(&p->lock);
    p->damage_error = error;
    p->damage = (struct read_hint){offset, s->base_offset, position};
    p->is_damaged = true;
    pthread_mutex_unlock(&p->lock);
}

enum status partition_use_failed(struct partition *p, const struct segment *s, int64_t offset,
                                 enum status st) {
    assert(st != ST_OK && st != ST_AGAIN);
    if (atomic_load(&p->deleted))
        return ST_NOT_FOUND;
    if (s->base_offset < partition_stored_start(p))
        return ST_OUT_OF_RANGE;

    if (st == ST_NOT_FOUND || file_is_unreadable(st)) {
        partition_note_damage(p, s, offset, 0, file_last_error());
        return ST_CORRUPT;
    }
    segment_read_failed(s, st);
    return st;
}

const char *store_damage_cause(const struct store_damage *damage) {
    return damage->error ? strerror(damage->error) : status_text(ST_CORRUPT);
}

bool partition_damage(struct partition *p, struct store_damage *out) {
    pthread_mutex_lock(&p->lock);
    const struct read_hint damage = p->damage;
    const int error = p->damage_error;
    bool is_damaged = p->is_damaged;
    pthread_mutex_unlock(&p->lock);
    if (!is_damaged)
        return false;
    char path[PARTITION_PATH_BYTES];
    const struct segment s = {.folder = p->folder, .base_offset = damage.segment_base};
    segment_path(&s, SEGMENT_LOG, path);
    snprintf(out->file, sizeof out->file, "%s/%s", p->env->settings.data_dir, path);
    out->offset = damage.offset;
    out->byte = damage.position;
    out->error = error;
    return true;
}

#define GETTER(type, name, field)          \
    type name(const struct partition *p) { \
        return atomic_load(&p->field);     \
    }
GETTER(int64_t, partition_start, start)
GETTER(int64_t, partition_end, end)
GETTER(int64_t, partition_unsynced_bytes, unsynced_bytes)
GETTER(bool, partition_deleted, deleted)
GETTER(bool, partition_is_open, is_open)
GETTER(bool, partition_write_failed, write_failed)
GETTER(bool, partition_sync_blocks_appends, folder_new)
GETTER(bool, partition_writeback_is_due, is_writeback_due)

int32_t partition_epoch_at(const struct partition *p, int64_t offset) {
    return epochs_at(&p->epochs, offset);
}

int64_t partition_epoch_end(const struct partition *p, int32_t epoch) {
    return epochs_end(&p->epochs, epoch, atomic_load(&p->end));
}

int32_t partition_take_rewound(struct partition *p) {
    return atomic_exchange(&p->rewound_count, 0);
}

bool partition_is_read_only(const struct partition *p) {
    return atomic_load(&p->closed) == ST_READ_ONLY;
}

bool partition_is_closed(const struct partition *p) {
    return atomic_load(&p->closed) == ST_CORRUPT;
}

int64_t partition_size_bytes(struct partition *p) {
    int64_t bytes = 0;
    pthread_mutex_lock(&p->lock);
    for (int32_t i = 0; i < p->segments_count; i++)
        bytes += atomic_load(&p->segments[i]->size_bytes);
    pthread_mutex_unlock(&p->lock);
    return bytes;
}

int32_t partition_segments_count(struct partition *p) {
    pthread_mutex_lock(&p->lock);
    int32_t count = p->segments_count;
    pthread_mutex_unlock(&p->lock);
    return count;
}

/* ---- writing, with write_lock ---- */

enum status partition_use_active(struct partition *p) {
    enum status st = segment_use(p->active, true);
    return st == ST_NOT_FOUND ? ST_IO : st;
}

/* Create a new active segment. The old one, if any, becomes a sealed segment. */
static enum status add_segment(struct partition *p) {
    char path[PARTITION_PATH_BYTES];
    struct index no_index = {0};
    int fd = -1;
    struct segment *old = p->active;
    struct segment *s = segment_new(p->env, p->folder, atomic_load(&p->end));
    enum status st = s ? ST_OK : ST_NO_MEMORY;
    if (!st && !old)
        st = file_make_folders(p->env->dir_fd, p->folder);
    if (!st) {
        pthread_mutex_lock(&p->lock);
        st = MEM_RESERVE(p->segments, p->segments_room, p->segments_count + 1) ? ST_OK : ST_NO_MEMORY;
        pthread_mutex_unlock(&p->lock);
    }
    if (!st) {
        segment_path(s, SEGMENT_INDEX, path); /* an old file may be left */
        unlinkat(p->env->dir_fd, path, 0);
        segment_path(s, SEGMENT_LOG, path);
        st = file_open(p->env->dir_fd, path, O_RDWR | O_CREAT | O_TRUNC, &fd);
    }
    if (st) {
        segment_unref(s);
        return st == ST_NOT_FOUND || st == ST_EXISTS ? ST_IO : st;
    }
    atomic_store(&s->times_known, true);
    if (old)
        segment_seal(old);
    segment_activate(s, fd, &no_index);
    atomic_store(&p->folder_new, true);
    p->parents_new = p->parents_new || !old;
    struct index_point begin = {0, s->base_offset, INT64_MIN};
    p->marks = (struct index_marks){.boot = p->env->boot, .written = begin, .synced = begin};
    p->marked_position = p->marked_synced = 0;
    p->index_saved = 0;
    p->writeback_position = 0;
    pthread_mutex_lock(&p->lock);
    p->segments[p->segments_count++] = s;
    pthread_mutex_unlock(&p->lock);
    p->active = s;
    return ST_OK;
}

/* Seal the active segment and begin a new one. The old one is synced before the new file exists, so recovery only has to check the last segment. */
enum status partition_roll(struct partition *p) {
    enum status st = partition_sync_active(p);
    if (!st && partition_state_is_needed(p, -1))
        st = partition_state_begin(p);
    if (st)
        return st;
    p->marks.sealed = true;
    partition_mark(p, false);
    st = add_segment(p);
    if (st) {
        p->marks.sealed = false;
        p->marked_position = -1;
    }
    return st;
}

void partition_correct_age(struct partition *p, int64_t now_wall_ms) {
    if (p->marks.first_append_wall_ms > now_wall_ms)
        p->marks.first_append_wall_ms = now_wall_ms;
}

bool partition_is_too_old(const struct partition *p, int64_t now_wall_ms) {
    int64_t segment_ms = atomic_load(&p->limits->ms);
    return segment_ms > 0 && now_wall_ms - p->marks.first_append_wall_ms > segment_ms;
}

/* Whether the active segment must be sealed before an append. */
static bool must_roll(const struct partition *p, int64_t bytes, int64_t records) {
    int64_t size = p->marks.written.position;
    if (size == 0)
        return false;

    bool full = size + bytes > atomic_load(&p->limits->bytes) || size + bytes > POSITION_MAX ||
                p->marks.written.offset - p->active->base_offset + records > POSITION_MAX;
    return full || partition_is_too_old(p, p->env->settings.now_wall_ms());
}

/* Make sure that the active segment has room. */
static enum status prepare_segment(struct partition *p, int64_t bytes, int64_t records) {
    if (bytes > POSITION_MAX || records > POSITION_MAX)
        return ST_TOO_BIG;
    if (!p->active)
        return add_segment(p);
    return must_roll(p, bytes, records) ? partition_roll(p) : ST_OK;
}

static enum status write_batches(struct partition *p, int fd, const struct store_batch *batches,
                                 int32_t count) {
    uint8_t headers[CHUNK_BATCHES][BATCH_HEADER_BYTES] NOT_ZEROED;
    struct iovec pieces[CHUNK_BATCHES * 2] NOT_ZEROED;
    int64_t position = p->marks.written.position;
    enum status st = ST_OK;
    for (int32_t done = 0; !st && done < count;) {
        int n = 0;
        int64_t bytes = 0;
        for (; n < CHUNK_BATCHES && done < count; n++, done++) {
            const struct store_batch *b = &batches[done];
            batch_header_write(headers[n], b, (uint32_t)p->marks.synced.position);
            pieces[2 * n] = (struct iovec){headers[n], BATCH_HEADER_BYTES};
            pieces[2 * n + 1] = (struct iovec){(void *)(uintptr_t)b->payload.ptr, (size_t)b->payload.len};
            bytes += BATCH_HEADER_BYTES + b->payload.len;
        }
        st = file_write(fd, pieces, 2 * n, position);
        position += bytes;
    }
    return st;
}

/* Add the written batches to the log. Clients get them when they are before partition_visible_end. */
static void publish(struct partition *p, struct segment *active, const struct store_batch *batches,
                    int32_t count) {
    struct index_point at = p->marks.written;
    pthread_mutex_lock(&p->lock);
    for (int32_t i = 0; i < count; i++) {
        index_note_batch(&active->index, active->base_offset, &batches[i], &at);
        segment_note_format(active, batches[i].format, batches[i].base_offset, at.offset);
    }
    atomic_store(&active->max_timestamp, at.max_timestamp);
    atomic_store(&active->size_bytes, at.position);
    atomic_store(&active->end_offset, at.offset);
    atomic_store(&p->end, at.offset);
    pthread_mutex_unlock(&p->lock);
    atomic_fetch_add(&p->unsynced_bytes, at.position - p->marks.written.position);
    atomic_fetch_add(&p->state_lag_bytes_max, at.position - p->marks.written.position);
    p->marks.written = at;
}

/* The bytes and offsets of all batches. ST_INVALID: an impossible offset or count. */
static enum status measure(const struct partition *p, const struct store_batch *batches, int32_t count,
                           int64_t *bytes_out, int64_t *records_out) {
    int64_t bytes = 0, offset = atomic_load(&p->end), first = offset;
    for (int32_t i = 0; i < count; i++) {
        const struct store_batch *b = &batches[i];
        if (b->base_offset != offset || b->records_count < 1 || b->payload.len < 0)
            return ST_INVALID;
        bytes += BATCH_HEADER_BYTES + b->payload.len;
        offset += b->records_count;
    }
    *bytes_out = bytes;
    *records_out = offset - first;
    return ST_OK;
}

/* Write batches of this many bytes to the active segment, which is in use. */
static enum status append_to_active(struct partition *p, const struct store_batch *batches, int32_t count,
                                    int64_t bytes) {
    struct segment *active = p->active;
    int64_t entries = bytes / INDEX_INTERVAL_BYTES + 2;
    pthread_mutex_lock(&p->lock);
    enum status st = index_reserve(&active->index, entries < count ? (int32_t)entries : count);
    pthread_mutex_unlock(&p->lock);
    if (st)
        return st;
    if (p->marks.written.position == 0)
        p->marks.first_append_wall_ms = p->env->settings.now_wall_ms();
    st = write_batches(p, active->fd, batches, count);
    if (st) {
        /*
         * If the written part cannot be cut off, it would follow later, shorter appends. Earlier bytes are in
         * doubt too: XFS writes them to the disk during a cut, so a failed cut counts as a failed sync.
         */
        if (file_cut(active->fd, p->marks.written.position))
            partition_close_to_appends(p);
        return st;
    }
    publish(p, active, batches, count);
    int64_t bytes_written = p->marks.written.position - p->writeback_position;
    if (bytes_written >= WRITEBACK_BYTES_MAX) {
        sync_file_range(active->fd, p->writeback_position, bytes_written, SYNC_FILE_RANGE_WRITE);
        p->writeback_position = p->marks.written.position;
    } else if (bytes_written >= WRITEBACK_BYTES) {
        atomic_store(&p->is_writeback_due, true);
    }
    if (p->marks.written.position - p->marked_position >= MARK_BYTES)
        partition_mark(p, false);
    return ST_OK;
}

/* The active segment could be opened only for reading. Try again, and do what recovery had to leave out. */
static enum status reopen_for_writing(struct partition *p) {
    char path[PARTITION_PATH_BYTES];
    int fd = -1;
    segment_path(p->active, SEGMENT_LOG, path);
    enum status st = file_open(p->env->dir_fd, path, O_RDWR, &fd);
    if (!st)
        st = file_cut(fd, p->marks.written.position);
    if (!st)
        st = file_sync(fd);

    if (!st)
        st = partition_use_active(p);
    if (!st) { /* readers may be using the descriptor, so its number must stay */
        st = dup3(fd, p->active->fd, O_CLOEXEC) < 0 ? file_status(errno) : ST_OK;
        segment_done(p->active);
    }
    file_close(&fd);
    if (st)
        return st == ST_NOT_FOUND ? ST_IO : st;

    p->parents_new = true;
    atomic_store(&p->folder_new, true);
    atomic_store(&p->closed, ST_OK);
    return ST_OK;
}

/* ST_OK: the partition is open to appends. */
static enum status check_not_closed(struct partition *p) {
    if (atomic_load(&p->deleted))
        return ST_NOT_FOUND;
    if (atomic_load(&p->env->is_deletion_in_doubt))
        return ST_IO;
    return partition_is_read_only(p) ? reopen_for_writing(p) : (enum status)atomic_load(&p->closed);
}

enum status partition_check_writable(struct partition *p) {
    enum status st = partition_ensure_open(p);
    if (st)
        return st;
    pthread_mutex_lock(&p->write_lock);
    st = check_not_closed(p);
    pthread_mutex_unlock(&p->write_lock);
    return st ? st : file_check_folder_writable(p->env->dir_fd, p->folder);
}

/* Before the first append after a crash. */
static enum status begin_epoch(struct partition *p) {
    if (p->marks.synced.position == 0) { /* an earlier run may have created the segment without a sync */
        p->parents_new = true;
        atomic_store(&p->folder_new, true);
    }
    enum status st = epochs_save(&p->epochs, p->env->dir_fd, p->folder);
    return st == ST_NOT_FOUND ? ST_IO : st;
}

/* Beyond files_max, a segment may be closed between two appends, and its unsynced bytes are written twice. */
static void count_as_written(struct partition *p) {
    struct log_env *env = p->env;
    p->was_written = true;

    const bool exceeds = atomic_fetch_add(&env->written_count, 1) >= env->settings.files_max;
    if (exceeds && !atomic_exchange(&env->has_exceeded_files, true) && env->settings.on_files_exceeded)
        env->settings.on_files_exceeded(env->settings.files_max);
}

static enum status append_locked(struct partition *p, const struct store_batch *batches, int32_t count) {
    int64_t bytes = 0, records = 0;
    enum status st = check_not_closed(p);
    if (!st)
        st = measure(p, batches, count, &bytes, &records);
    if (!st)
        st = reserve_check(&p->env->reserve);
    if (!st)
        st = prepare_segment(p, bytes, records);
    if (!st && partition_state_is_needed(p, bytes))
        st = partition_state_begin(p);
    if (!st && p->epochs.is_unsaved)
        st = begin_epoch(p);
    if (!st)
        st = partition_use_active(p);
    if (st)
        return st;
    st = append_to_active(p, batches, count, bytes);
    segment_done(p->active);

    if (!st && !p->was_written)
        count_as_written(p);
    return st;
}

/* Whether an append needs nothing but its write. Each record has at least one byte. */
static bool is_plain_append(const struct partition *p, int64_t bytes) {
    const int64_t end = p->marks.written.position + bytes;
    return p->active && !atomic_load(&p->deleted) && !atomic_load(&p->closed) && !p->epochs.is_unsaved &&
           !reserve_is_short(&p->env->reserve) && !atomic_load(&p->env->is_deletion_in_doubt) &&
           end - p->writeback_position < WRITEBACK_BYTES_MAX && end - p->marked_position < MARK_BYTES &&
           !partition_state_is_needed(p, bytes) && !must_roll(p, bytes, bytes);
}

bool partition_reserve(struct partition *p, int32_t count, int64_t payload_bytes) {
    if (!partition_is_open(p) || pthread_mutex_trylock(&p->write_lock) != 0)
        return false;
    assert(!p->is_reserved);

    const int64_t bytes = payload_bytes + (int64_t)count * BATCH_HEADER_BYTES;
    p->is_reserved = is_plain_append(p, bytes) && segment_use(p->active, false) == ST_OK;
    if (!p->is_reserved)
        pthread_mutex_unlock(&p->write_lock);
    return p->is_reserved;
}

void partition_unreserve(struct partition *p) {
    assert(p->is_reserved);
    p->is_reserved = false;
    segment_done(p->active);
    pthread_mutex_unlock(&p->write_lock);
}

static enum status append_reserved(struct partition *p, const struct store_batch *batches, int32_t count) {
    int64_t bytes, records;
    enum status st = measure(p, batches, count, &bytes, &records);
    if (st)
        return st;

    ASSERT_ALWAYS(p->marks.written.position + bytes <= POSITION_MAX);
    ASSERT_ALWAYS(p->marks.written.offset - p->active->base_offset + records <= POSITION_MAX);
    return append_to_active(p, batches, count, bytes);
}

enum status partition_append(struct partition *p, const struct store_batch *batches, int32_t count) {
    if (p->is_reserved && count > 0)
        return append_reserved(p, batches, count);

    enum status st = partition_ensure_open(p);
    if (st || count == 0)
        return st;
    pthread_mutex_lock(&p->write_lock);
    st = append_locked(p, batches, count);
    pthread_mutex_unlock(&p->write_lock);
    return st;
}
