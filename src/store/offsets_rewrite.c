/*
 * Rewrites the file of committed offsets without outdated entries, while changes and reads continue. First the table is written in pieces, then the entries that were
 * added to the old file in the meantime. These correct pieces that already contained later changes.
 */
#include <fcntl.h>
#include <unistd.h>

#include "base/logging.h"
#include "store/core/file.h"
#include "store/offsets.h"

#define WORTHWHILE_BYTES (1024 * 1024)
#define FULL_DISK_BYTES  (64 * 1024)  /* the same while commits are using the reserve */
#define PIECE_BYTES      (256 * 1024) /* copied with write_lock */
#define ENTRY_BYTES      4096         /* small, because a wrong bit costs a whole entry */
#define ROUNDS_MAX       16           /* of copying new entries, before changes have to wait for the rest */

bool offsets_rewrite_is_due(const struct offsets *o) {
    int64_t bytes = o->file.end;
    return bytes > (reserve_is_short(o->reserve) ? FULL_DISK_BYTES : WORTHWHILE_BYTES) &&
           bytes / 2 > o->table.file_bytes && bytes > o->rewrite_bytes && !o->rewriting &&
           !atomic_load(&o->closed);
}

/* Each entry repeats the owner, so a long name gets longer entries. */
static enum status take_offset(void *user, const struct store_offset *offset) {
    struct offsets_entry *piece = user;
    enum status st = offsets_entry_set(piece, offset);
    return st ? st : piece->len >= ENTRY_BYTES + 4 * (size_t)offset->owner.len ? ST_AGAIN : ST_OK;
}

enum status offsets_copy_table(struct offset_table *table, pthread_rwlock_t *lock, struct offsets_file *to) {
    struct offsets_entry piece = {0};
    enum status piece_end = ST_AGAIN, st = ST_OK;
    while (!st && piece_end == ST_AGAIN) {
        offsets_entry_clear(&piece);
        if (lock)
            pthread_rwlock_rdlock(lock);
        piece_end = offset_table_continue(table, take_offset, &piece);
        if (lock)
            pthread_rwlock_unlock(lock);
        st = piece_end == ST_AGAIN ? ST_OK : piece_end;
        if (!st && piece.count > 0)
            st = offsets_file_append(to, &piece, 0);
    }
    offsets_entry_release(&piece);
    return st;
}

/* Copy entries that were added since *position, until only a few are left. */
static enum status copy_additions(struct offsets *o, int64_t *position, struct offsets_file *to) {
    enum status st = ST_OK;
    for (int round = 0; !st && round < ROUNDS_MAX; round++) {
        pthread_mutex_lock(&o->write_lock);
        struct offsets_file from = o->file; /* only this rewrite replaces it */
        pthread_mutex_unlock(&o->write_lock);
        if (from.end - *position <= PIECE_BYTES)
            break;
        st = offsets_file_copy(&from, *position, from.end, to);
        *position = from.end;
    }
    return st;
}

/* With write_lock: copy the last entries, write the header, and replace the file. */
static enum status finish(struct offsets *o, int64_t position, struct offsets_file *to) {
    if (atomic_load(&o->closed))
        return ST_IO;
    enum status st = offsets_file_copy(&o->file, position, o->file.end, to);
    if (!st)
        st = offsets_file_finish(to);
    if (st)
        return st;
    pthread_mutex_lock(&o->sync_lock);
    st = atomic_load(&o->closed) ? ST_IO : offsets_replace_file(o, to);
    pthread_mutex_unlock(&o->sync_lock);
    return st;
}

static enum status rewrite_once(struct offsets *o) {
    struct offsets_file to;
    pthread_mutex_lock(&o->write_lock);
    int64_t position = o->file.end;
    pthread_rwlock_wrlock(&o->lock);
    offset_table_begin(&o->table);
    pthread_rwlock_unlock(&o->lock);
    pthread_mutex_unlock(&o->write_lock);
    enum status st = offsets_file_make(o->dir_fd, offsets_seed(), &to);
    if (!st)
        st = offsets_copy_table(&o->table, &o->lock, &to);
    if (!st)
        st = copy_additions(o, &position, &to);
    if (!st)
        st = file_sync(to.fd); /* most of it, while changes go on */
    pthread_mutex_lock(&o->write_lock);
    if (!st)
        st = finish(o, position, &to);
    pthread_mutex_unlock(&o->write_lock);
    if (st && to.fd >= 0)
        unlinkat(o->dir_fd, OFFSETS_FILE_NEW, 0);
    file_close(&to.fd);
    return st;
}

static enum status rewrite_with_reserve(struct offsets *o) {
    struct reserve_use use = {.reserve = o->reserve, .share = RESERVE_ALL};
    enum status st;
    do
        st = rewrite_once(o);
    while (reserve_retry(&use, st));
    return st;
}

void offsets_rewrite(struct offsets *o) {
    const enum status st = rewrite_with_reserve(o);

    pthread_mutex_lock(&o->write_lock);
    o->rewriting = false;
    o->rewrite_bytes = st ? o->file.end + o->file.end / 4 : 0;
    pthread_mutex_unlock(&o->write_lock);
}

static enum status ignore_change(void *, const struct offsets_change *) {
    return ST_OK;
}

/* Whether a start would find all entries. It reads them from the disk, as that start may. */
static bool file_is_whole(const struct offsets *o) {
    struct offsets_file file = {.fd = -1};
    struct offsets_load load = {.apply = ignore_change};
    enum status st = file_open(o->dir_fd, OFFSETS_FILE, O_RDONLY, &file.fd);
    if (!st) {
        (void)posix_fadvise(file.fd, 0, 0, POSIX_FADV_DONTNEED);
        st = offsets_file_load(&file, &load);
    }

    file_close(&file.fd);
    return !st && file.end == o->file.end;
}

void offsets_mend(struct offsets *o) {
    if (o->file.fd < 0 || atomic_load(&o->closed) || file_is_whole(o))
        return;

    const enum status st = rewrite_with_reserve(o);
    if (st)
        log_line(LOG_ERROR, "store",
                 "the file of committed offsets is corrupt, and can't be written again: run repair --from a "
                 "backup",
                 LTEXT("cause", status_text(st)));
    else
        log_line(LOG_WARN, "store",
                 "the file of committed offsets was corrupt, so the stop writes it from memory");
}
