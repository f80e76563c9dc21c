#include "store/segment.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/mem.h"
#include "store/core/file.h"
#include "store/scan.h"

struct segment *segment_new(struct log_env *env, const char *folder, int64_t base_offset) {
    struct segment *s = mem_take_zeroed(1, sizeof *s);
    if (!s)
        return NULL;
    s->env = env;
    s->folder = folder;
    s->base_offset = base_offset;
    s->fd = -1;
    pthread_mutex_init(&s->load_lock, NULL);
    atomic_init(&s->refs, 1);
    atomic_init(&s->end_offset, base_offset);
    atomic_init(&s->max_timestamp, INT64_MIN);
    s->formats.known_end = base_offset;
    return s;
}

struct segment *segment_ref(struct segment *s) {
    atomic_fetch_add(&s->refs, 1);
    return s;
}

void segment_note_format(struct segment *s, uint8_t format, int64_t first, int64_t end) {
    assert(first >= s->base_offset && first < end);

    struct format_span *span = &s->formats.spans[format == STORE_FORMAT_IGGY];
    if (span->end == 0 || first < span->first)
        span->first = first;
    if (end > span->end)
        span->end = end;
    if (first <= s->formats.known_end && end > s->formats.known_end)
        s->formats.known_end = end;
}

int64_t segment_kafka_end(const struct segment *s) {
    const struct format_span *iggy = &s->formats.spans[1];
    return iggy->end > 0 && iggy->first < s->formats.known_end ? iggy->first : s->formats.known_end;
}

/* ---- open files, with idle_lock ---- */

/* The open file and index of a segment, on their way into it or out of it, so that they are opened and closed without the lock. */
struct segment_files {
    int fd;
    struct index index;
};

static void files_close(struct segment_files *f) {
    file_close(&f->fd);
    index_release(&f->index);
}

static struct idle_segments *idle_of(const struct segment *s) {
    return s->is_active ? &s->env->idle_active : &s->env->idle_sealed;
}

static void shut(struct segment *s, struct segment_files *out) {
    out->fd = s->fd;
    s->fd = -1;
    s->is_open = false;
    s->closed_bytes = atomic_load(&s->size_bytes);
    if (!s->is_active) {
        out->index = s->index;
        s->index = (struct index){0};
    }
}

static void idle_enter(struct segment *s, struct segment_files *out) {
    struct idle_segments *idle = idle_of(s);
    list_push_tail(&idle->list, &s->link);
    if (++idle->count <= idle->max)
        return;
    idle->count--;
    shut(container_of(list_pop_head(&idle->list), struct segment, link), out);
}

static void idle_leave(struct segment *s) {
    if (!link_in_list(&s->link))
        return;
    list_remove(&s->link);
    idle_of(s)->count--;
}

/* ---- */

void segment_unref(struct segment *s) {
    if (!s || atomic_fetch_sub(&s->refs, 1) > 1)
        return;
    pthread_mutex_lock(&s->env->idle_lock);
    idle_leave(s);
    pthread_mutex_unlock(&s->env->idle_lock);
    file_close(&s->fd);
    index_release(&s->index);
    pthread_mutex_destroy(&s->load_lock);
    mem_free(s);
}

void segment_path(const struct segment *s, enum file_kind file, char out[PARTITION_PATH_BYTES]) {
    file_name_path(s->folder, (struct file_name){.kind = file, .offset = s->base_offset}, out);
}

void log_env_read_failed(struct log_env *env, const char *path, enum status st, bool is_rebuilt) {
    char whole_path[STORE_PATH_BYTES];
    assert(st != ST_OK);
    snprintf(whole_path, sizeof whole_path, "%s/%s", env->settings.data_dir, path);

    counter_add_shared(&env->failed_reads, 1);
    if (env->settings.on_read_failure)
        env->settings.on_read_failure(whole_path, store_cause(st), is_rebuilt);
}

void segment_read_failed(const struct segment *s, enum status st) {
    char path[PARTITION_PATH_BYTES];
    segment_path(s, SEGMENT_LOG, path);
    log_env_read_failed(s->env, path, st, false);
}

enum status segment_load_index(const struct segment *s, struct index *index_out,
                               struct index_marks *marks_out, bool *is_unreadable_out) {
    char path[PARTITION_PATH_BYTES];
    segment_path(s, SEGMENT_INDEX, path);
    const enum status st = index_load(s->env->dir_fd, path, s->base_offset, index_out, marks_out);

    *is_unreadable_out = st && st != ST_NOT_FOUND && st != ST_CORRUPT && !file_lacks_resources(st);
    if (!*is_unreadable_out)
        return st;

    log_env_read_failed(s->env, path, st, true);
    return ST_CORRUPT;
}

void segment_remove_index(const struct segment *s) {
    char path[PARTITION_PATH_BYTES];
    segment_path(s, SEGMENT_INDEX, path);
    unlinkat(s->env->dir_fd, path, 0);
}

enum status segment_open_log(const struct segment *s, int *fd_out, bool *read_only_out) {
    char path[PARTITION_PATH_BYTES];
    segment_path(s, SEGMENT_LOG, path);
    enum status st = file_open(s->env->dir_fd, path, O_RDWR, fd_out);
    *read_only_out = st == ST_READ_ONLY;
    return *read_only_out ? file_open(s->env->dir_fd, path, O_RDONLY, fd_out) : st;
}

void segment_activate(struct segment *s, int fd, struct index *index) {
    pthread_mutex_lock(&s->env->idle_lock);
    s->fd = fd;
    s->index = *index;
    s->is_open = s->is_active = true;
    s->closed_bytes = atomic_load(&s->size_bytes);
    s->users = 1;
    pthread_mutex_unlock(&s->env->idle_lock);
    *index = (struct index){0};
    segment_done(s);
}

void segment_seal(struct segment *s) {
    struct segment_files closed = {.fd = -1};
    pthread_mutex_lock(&s->env->idle_lock);
    idle_leave(s);
    s->is_active = false;
    if (!s->is_open)
        shut(s, &closed);
    else if (s->users == 0)
        idle_enter(s, &closed);
    pthread_mutex_unlock(&s->env->idle_lock);
    files_close(&closed);
}

void segment_save_index(const struct segment *s, const struct index *x, int64_t max_timestamp) {
    struct index_point end = {atomic_load(&s->size_bytes), atomic_load(&s->end_offset), max_timestamp};
    struct index_marks marks = {.boot = s->env->boot, .written = end, .synced = end, .sealed = true};
    char path[PARTITION_PATH_BYTES];
    segment_path(s, SEGMENT_INDEX, path);
    (void)index_save(s->env->dir_fd, path, s->base_offset, x, 0, &marks, false);
}

/* Pass a damaged batch, and count its time. Without a header, that is the time of the file's last write. */
static enum status pass_damaged_batch(const struct segment *s, int fd, struct scan *scan) {
    struct batch_header h;
    enum status st = scan_next(scan, &h, NULL);
    if (st != ST_CORRUPT)
        return st;

    int64_t written_ms = 0;
    st = file_written_ms(fd, "", &written_ms);
    if (st)
        return st;

    if (scan->offset < atomic_load(&s->end_offset) && written_ms > scan->max_timestamp)
        scan->max_timestamp = written_ms;
    return scan_resync(scan);
}

/* Build the index from the log again. After damage it is not saved, because it would outlast a repair. */
static enum status rebuild(struct segment *s, int fd, struct index *x, int64_t *max_timestamp_out) {
    struct scan scan;
    int64_t size = atomic_load(&s->size_bytes);
    scan_init(&scan, fd, &(struct index_point){0, s->base_offset, INT64_MIN}, size);
    bool is_damaged = false;
    enum status st = ST_OK;
    while (!st) {
        st = scan_next_indexed(&scan, x, s->base_offset);
        if (st == ST_CORRUPT) {
            is_damaged = true;
            st = pass_damaged_batch(s, fd, &scan);
        }
    }
    *max_timestamp_out = scan.max_timestamp;
    scan_release(&scan);
    if (st != ST_NOT_FOUND)
        return st;
    if (scan.read_error)
        segment_read_failed(s, file_status(scan.read_error));
    if (!is_damaged)
        segment_save_index(s, x, *max_timestamp_out);
    return ST_OK;
}

static bool marks_fit(const struct segment *s, const struct index_marks *marks) {
    return marks->sealed && marks->written.position == atomic_load(&s->size_bytes) &&
           marks->written.offset == atomic_load(&s->end_offset);
}

static void times_set(struct segment *s, int64_t max_timestamp) {
    atomic_store(&s->max_timestamp, max_timestamp);
    atomic_store(&s->times_known, true);
}

/* Open a sealed segment's file, and load its index. */
static enum status load(struct segment *s, struct segment_files *out) {
    char path[PARTITION_PATH_BYTES];
    struct index_marks marks;

    segment_path(s, SEGMENT_LOG, path);
    enum status st = file_open(s->env->dir_fd, path, O_RDONLY, &out->fd);
    if (st)
        return st;

    bool is_unreadable;
    st = segment_load_index(s, &out->index, &marks, &is_unreadable);
    if (st == ST_NO_MEMORY)
        return st;
    if (is_unreadable)
        segment_remove_index(s);

    int64_t max_timestamp = st ? INT64_MIN : marks.written.max_timestamp;
    if (st || !marks_fit(s, &marks)) {
        index_release(&out->index);
        st = rebuild(s, out->fd, &out->index, &max_timestamp);
        if (st)
            return st;
    } else {
        atomic_store(&s->marked_kafka_end, marks.kafka_end);
    }
    times_set(s, max_timestamp);
    return ST_OK;
}

/*
 * Use the segment if it is open, or with the opened files, which it takes over then. They are useless if another thread has sealed the segment in the meantime
 * (*is_active).
 */
static bool try_use(struct segment *s, struct segment_files *opened, bool *is_active) {
    pthread_mutex_lock(&s->env->idle_lock);
    if (!s->is_open && opened->fd >= 0 && s->is_active == *is_active) {
        s->fd = opened->fd;
        if (!s->is_active)
            s->index = opened->index;
        s->is_open = true;
        *opened = (struct segment_files){.fd = -1};
    }
    bool used = s->is_open;
    if (used) {
        idle_leave(s);
        s->users++;
    }
    *is_active = s->is_active;
    pthread_mutex_unlock(&s->env->idle_lock);
    return used;
}

enum status segment_use(struct segment *s, bool wait) {
    struct segment_files opened = {.fd = -1};
    bool is_active = false, read_only;
    if (try_use(s, &opened, &is_active))
        return ST_OK;
    if (!wait)
        return ST_AGAIN;

    enum status st = ST_OK;
    pthread_mutex_lock(&s->load_lock);
    while (!st && !try_use(s, &opened, &is_active)) {
        files_close(&opened);
        st = is_active ? segment_open_log(s, &opened.fd, &read_only) : load(s, &opened);
    }
    pthread_mutex_unlock(&s->load_lock);
    files_close(&opened);
    return st;
}

void segment_done(struct segment *s) {
    struct segment_files closed = {.fd = -1};
    pthread_mutex_lock(&s->env->idle_lock);
    if (--s->users == 0)
        idle_enter(s, &closed);
    pthread_mutex_unlock(&s->env->idle_lock);
    files_close(&closed);
}

/*
 * A failed write to the disk goes unnoticed if an earlier process got the error, or if the kernel has dropped
 * the inode of the closed file. So such bytes are written again. They are checked afterwards, when the kernel
 * cannot drop them any more. ST_CORRUPT: they were lost already.
 */
static enum status write_again(const struct segment *s, const struct index_point *synced) {
    struct scan scan;
    enum status st = file_write_again(s->fd, synced->position, s->closed_bytes);
    if (st == ST_CORRUPT)
        segment_read_failed(s, ST_IO);

    /* Some file systems need new blocks for that. If they have none, the check reads from the disk. */
    if (st == ST_NO_SPACE) {
        st = file_sync(s->fd) ? ST_CORRUPT : ST_OK;
        posix_fadvise(s->fd, 0, 0, POSIX_FADV_DONTNEED);
    }

    scan_init(&scan, s->fd, synced, s->closed_bytes);
    while (!st && scan.position < s->closed_bytes) {
        struct batch_header h;
        const uint8_t *payload;
        st = scan_next(&scan, &h, &payload);
    }
    scan_release(&scan);
    return st;
}

enum status segment_sync(struct segment *s, const struct index_point *synced) {
    pthread_mutex_lock(&s->load_lock);
    enum status st = atomic_load(&s->sync_has_failed) ? ST_IO : ST_OK;
    if (!st && synced->position < s->closed_bytes)
        st = write_again(s, synced);

    if (st == ST_CORRUPT || (!st && file_sync(s->fd))) {
        atomic_store(&s->sync_has_failed, true);
        st = ST_IO;
    }
    pthread_mutex_unlock(&s->load_lock);
    return st;
}

enum status segment_max_timestamp(struct segment *s, int64_t *out) {
    if (!atomic_load(&s->times_known)) {
        char path[PARTITION_PATH_BYTES];
        struct index_marks marks;
        segment_path(s, SEGMENT_INDEX, path);
        if (!index_load(s->env->dir_fd, path, s->base_offset, NULL, &marks) && marks_fit(s, &marks)) {
            atomic_store(&s->marked_kafka_end, marks.kafka_end);
            times_set(s, marks.written.max_timestamp);
        } else {
            enum status st = segment_use(s, true);
            if (st)
                return st;
            segment_done(s);
        }
    }
    *out = atomic_load(&s->max_timestamp);
    return ST_OK;
}

enum status segment_written_ms(const struct segment *s, int64_t *out) {
    char path[PARTITION_PATH_BYTES];
    segment_path(s, SEGMENT_LOG, path);
    return file_written_ms(s->env->dir_fd, path, out);
}

enum status segment_age_timestamp(struct segment *s, int64_t *out) {
    enum status st = segment_max_timestamp(s, out);
    if (st)
        segment_read_failed(s, st);
    return file_lacks_resources(st) || (!st && *out >= 0) ? st : segment_written_ms(s, out);
}

void segment_remove_files(const struct segment *s) {
    char path[PARTITION_PATH_BYTES];

    /* In this order, because an index without its segment means a lost file. */
    segment_remove_index(s);
    segment_path(s, SEGMENT_LOG, path);
    unlinkat(s->env->dir_fd, path, 0);
}
