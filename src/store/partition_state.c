/*
 * A state file is written under another name and renamed, after the log was synced up to its offset. So it is
 * whole, and fits the log after any crash.
 *
 * Before a partition leaves its first segment or its first OLDER_LOG_BYTES, it gets an empty file for offset 0.
 * A longer log without any state file was therefore written by an older program.
 */
#include "store/partition_state.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/le.h"
#include "base/mem.h"
#include "store/core/file.h"
#include "store/partition.h"

#define MAGIC        0x534b4749 /* IGKS */
#define VERSION      1
#define HEADER_BYTES 16

#define OLDER_LOG_BYTES ((int64_t)32 << 20) /* what the programs without state files have read */
#define LOST_BYTES      ((int64_t)1 << 30)

static void state_path(const struct partition *p, enum file_kind kind, int64_t offset,
                       char out[PARTITION_PATH_BYTES]) {
    file_name_path(p->folder, (struct file_name){.kind = kind, .offset = offset}, out);
}

static void header_of(const struct store_state *state, uint8_t out[HEADER_BYTES]) {
    le_set32(out, MAGIC);
    le_set32(out + 4, VERSION);
    le_set64(out + 8, XXH3_64bits_withSeed(state->bytes, state->len, (uint64_t)state->offset));
}

/* ---- loading ---- */

/* The caller has set state->offset, and frees the bytes also after an error. ST_CORRUPT; as file_status. */
static enum status read_file(const struct partition *p, struct store_state *state) {
    char path[PARTITION_PATH_BYTES];
    uint8_t expected[HEADER_BYTES], stored[HEADER_BYTES];
    struct file_image file = {0};

    state_path(p, PARTITION_STATE, state->offset, path);
    const enum status st = file_read_image(p->env->dir_fd, path, HEADER_BYTES + STORE_STATE_BYTES_MAX, &file);
    state->bytes = file.bytes;
    if (st && st != ST_NOT_FOUND)
        log_env_read_failed(p->env, path, st, !file_lacks_resources(st));
    if (st || (file.len == 0 && state->offset == 0))
        return st;
    if (file.len < HEADER_BYTES)
        return ST_CORRUPT;

    memcpy(stored, file.bytes, sizeof stored);
    state->len = file.len - HEADER_BYTES;
    memmove(state->bytes, file.bytes + HEADER_BYTES, state->len);

    header_of(state, expected);
    return memcmp(stored, expected, sizeof stored) == 0 ? ST_OK : ST_CORRUPT;
}

/* The offset of a batch with at least this many bytes of the log from it on, or else the first offset. */
static int64_t offset_before_last(struct partition *p, int64_t bytes) {
    struct segment *s = NULL;
    pthread_mutex_lock(&p->lock);
    for (int32_t i = p->segments_count - 1; i >= 0 && bytes > 0; i--) {
        s = p->segments[i];
        bytes -= atomic_load(&s->size_bytes);
    }
    if (s)
        segment_ref(s);
    pthread_mutex_unlock(&p->lock);

    int64_t offset = s ? s->base_offset : partition_end(p);
    if (s && bytes < 0 && segment_use(s, true) == ST_OK) {
        pthread_mutex_lock(&p->lock);
        offset = index_point_before(&s->index, s->base_offset, BY_POSITION, -bytes).offset;
        pthread_mutex_unlock(&p->lock);
        segment_done(s);
    }
    segment_unref(s);
    return offset;
}

enum status partition_state_load(struct partition *p, struct store_state *out) {
    assert(partition_is_open(p));

    /* A save deletes the file that it replaces. */
    struct store_state state;
    enum status st;
    do {
        state = (struct store_state){.offset = atomic_load(&p->state_offset)};
        st = state.offset < 0 ? ST_OK : read_file(p, &state);
    } while (st == ST_NOT_FOUND && state.offset != atomic_load(&p->state_offset));

    if (st || partition_deleted(p)) {
        mem_free(state.bytes);
        state.bytes = NULL;
    }
    if (partition_deleted(p))
        return ST_NOT_FOUND;
    if (file_lacks_resources(st))
        return st;

    if (st) {
        atomic_store(&p->is_state_lost, true);
        state = (struct store_state){.offset = offset_before_last(p, LOST_BYTES), .is_damaged = true};
    } else if (state.offset < 0) {
        state.offset = offset_before_last(p, atomic_load(&p->is_state_lost) ? LOST_BYTES : OLDER_LOG_BYTES);
    }
    *out = state;
    return ST_OK;
}

int64_t partition_state_lag_bytes(struct partition *p) {
    const int64_t saved = atomic_load(&p->state_offset), offset = saved > 0 ? saved : 0;
    if (atomic_load(&p->is_state_lost) || offset < partition_stored_start(p))
        return INT64_MAX;

    /* The first number counts a closed segment whole. */
    const int64_t bytes = partition_bytes_after(p, offset), bytes_max = atomic_load(&p->state_lag_bytes_max);
    return bytes < bytes_max ? bytes : bytes_max;
}

int64_t partition_written_ms(struct partition *p, int64_t offset) {
    pthread_mutex_lock(&p->lock);
    struct segment *s = partition_segment_at(p, offset);
    if (s)
        segment_ref(s);
    pthread_mutex_unlock(&p->lock);

    int64_t ms;
    if (!s || segment_written_ms(s, &ms))
        ms = p->env->settings.now_wall_ms();
    segment_unref(s);
    return ms;
}

/* ---- the files ---- */

static enum status remove_if_outdated(void *partition, int folder_fd, const char *name) {
    const struct partition *p = partition;
    struct file_name found;
    const bool is_outdated = file_name_read(name, &found) && found.kind == PARTITION_STATE &&
                             found.offset != atomic_load(&p->state_offset);
    return !is_outdated || unlinkat(folder_fd, name, 0) == 0 ? ST_OK : file_status(errno);
}

/*
 * The name of the empty file is synced with the log. A power cut can keep unsynced batches without that name,
 * so only the synced bytes can show an older program.
 */
static bool has_lost_empty_state(struct partition *p) {
    const int64_t bytes = partition_size_bytes(p);
    return p->env->settings.user_state && atomic_load(&p->state_offset) < 0 && !atomic_load(&p->closed) &&
           (bytes > OLDER_LOG_BYTES || p->segments_count > 1) && p->segments[0]->base_offset == 0 &&
           bytes - partition_unsynced_bytes(p) <= OLDER_LOG_BYTES;
}

enum status partition_state_recover(struct partition *p) {
    /* A full disk must not keep the partition closed. */
    if (has_lost_empty_state(p) && partition_state_begin(p))
        atomic_store(&p->is_state_lost, true);
    if (atomic_load(&p->state_offset) <= partition_end(p) || atomic_load(&p->closed) == ST_CORRUPT)
        return ST_OK;

    /* The log was cut by hand, or a backup has an earlier end. Other batches will get those offsets. */
    atomic_store(&p->state_offset, -1);
    atomic_store(&p->is_state_lost, true);
    enum status st = file_each_name(p->env->dir_fd, p->folder, remove_if_outdated, p);
    return st ? st : file_sync_folder(p->env->dir_fd, p->folder);
}

bool partition_state_is_needed(const struct partition *p, int64_t bytes) {
    const int64_t size = p->marks.written.position;
    return size <= OLDER_LOG_BYTES && (bytes < 0 || size + bytes > OLDER_LOG_BYTES) &&
           p->active->base_offset == 0 && atomic_load(&p->state_offset) < 0 && p->env->settings.user_state;
}

enum status partition_state_begin(struct partition *p) {
    char path[PARTITION_PATH_BYTES];
    int64_t none = -1;
    int fd = -1;

    state_path(p, PARTITION_STATE, 0, path);
    const enum status st = file_open(p->env->dir_fd, path, O_WRONLY | O_CREAT, &fd);
    file_close(&fd);
    if (st)
        return st == ST_NOT_FOUND ? ST_IO : st;

    atomic_store(&p->folder_new, true);
    atomic_compare_exchange_strong(&p->state_offset, &none, 0);
    return ST_OK;
}

static enum status write_file(struct partition *p, const struct store_state *state) {
    char new_path[PARTITION_PATH_BYTES], path[PARTITION_PATH_BYTES];
    uint8_t header[HEADER_BYTES];
    const int dir_fd = p->env->dir_fd;
    int fd = -1;
    state_path(p, PARTITION_STATE_NEW, 0, new_path);
    state_path(p, PARTITION_STATE, state->offset, path);
    header_of(state, header);

    enum status st = file_open(dir_fd, new_path, O_WRONLY | O_CREAT | O_TRUNC, &fd);
    if (!st)
        st = file_write(fd, (struct iovec[]){{header, sizeof header}, {state->bytes, state->len}}, 2, 0);
    if (!st)
        st = file_sync(fd);
    file_close(&fd);

    if (!st && renameat(dir_fd, new_path, dir_fd, path) != 0)
        st = file_status(errno);
    if (st) {
        unlinkat(dir_fd, new_path, 0);
        return st == ST_NOT_FOUND ? ST_IO : st;
    }
    return file_sync_folder(dir_fd, p->folder);
}

/* With front_lock. may_skip: succeed without a save if user_state cannot read the log. */
static enum status save(struct partition *p, bool may_skip) {
    struct store_state state = {0};
    const int64_t covered_bytes = atomic_load(&p->state_lag_bytes_max);
    enum status st = p->env->settings.user_state(p, &state);
    if (may_skip && (st == ST_IO || st == ST_READ_ONLY) && !file_lacks_resources(st))
        return ST_OK;
    if (st)
        return st;
    ASSERT_ALWAYS(state.offset >= 0 && state.offset <= partition_end(p) &&
                  state.len <= STORE_STATE_BYTES_MAX);

    partition_sync_ahead(p);
    st = partition_sync(p);
    if (!st)
        st = write_file(p, &state);
    if (!st) {
        atomic_store(&p->state_offset, state.offset);
        atomic_store(&p->is_state_lost, false);
        atomic_fetch_sub(&p->state_lag_bytes_max, covered_bytes);
        (void)file_each_name(p->env->dir_fd, p->folder, remove_if_outdated, p);
    }
    mem_free(state.bytes);
    return st;
}

enum status partition_state_save(struct partition *p) {
    enum status st = partition_lock_front(p);
    if (!st)
        st = (enum status)atomic_load(&p->closed);
    if (!st && partition_end(p) > 0)
        st = save(p, false);
    pthread_mutex_unlock(&p->front_lock);
    return st;
}

enum status partition_state_cover(struct partition *p, int64_t offset, bool may_skip) {
    const bool is_covered = atomic_load(&p->state_offset) >= offset && !atomic_load(&p->is_state_lost);
    if (is_covered || !p->env->settings.user_state || atomic_load(&p->closed))
        return ST_OK;

    struct reserve_use use = {.reserve = &p->env->reserve, .share = RESERVE_HALF};
    enum status st;
    do
        st = save(p, may_skip);
    while (reserve_retry(&use, st));

    /* Making room comes first. The caller of user_state has the state in memory, for the next save. */
    return st == ST_NO_SPACE ? ST_OK : st;
}
