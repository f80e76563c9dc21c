/* Brings a partition to stable storage: its active segment, the names in its folders, and then its index. */
#include <fcntl.h>
#include <stdio.h>

#include "store/core/file.h"
#include "store/partition.h"

/* Synced between two writes of the index: a start after a power cut scans this much more. */
#define SYNC_MARK_BYTES ((int64_t)4 << 20)

void partition_note_durable(struct partition *p, int64_t end) {
    assert(end <= atomic_load(&p->end));
    for (int64_t known = atomic_load(&p->durable_end); known < end;)
        if (atomic_compare_exchange_weak(&p->durable_end, &known, end))
            return;
}

int64_t partition_visible_end(const struct partition *p) {
    return atomic_load(p->env->settings.hides_unsynced ? &p->durable_end : &p->end);
}

int64_t partition_acked_end(const struct partition *p) {
    const int64_t acked_end = atomic_load(&p->acked_end), visible_end = partition_visible_end(p);
    return acked_end > visible_end && !atomic_load(&p->closed) ? acked_end : visible_end;
}

void partition_note_acked(struct partition *p) {
    atomic_store(&p->acked_end, atomic_load(&p->end));
}

/* The cached bytes after the synced ones may get lost at any time, so the next start must read them. */
void partition_close_to_appends(struct partition *p) {
    const struct index_point written = p->marks.written;
    atomic_store(&p->write_failed, true);
    atomic_store(&p->closed, ST_CORRUPT);

    if (p->marked_position > p->marks.synced.position) {
        p->marks.written = p->marks.synced;
        partition_mark(p, false);
        p->marks.written = written;
    }
}

static enum status close_after_failed_sync(struct partition *p) {
    partition_close_to_appends(p);
    return ST_IO;
}

/* Sync the folders with new names: the partition's, and those above it up to the data folder. */
static enum status sync_folders(struct partition *p) {
    if (!atomic_load(&p->folder_new))
        return ST_OK;
    enum status st = file_sync_folder(p->env->dir_fd, p->folder);
    char above[sizeof p->folder];
    snprintf(above, sizeof above, "%s", p->folder);
    for (char *slash; !st && p->parents_new && (slash = strrchr(above, '/'));) {
        *slash = '\0';
        st = file_sync_folder(p->env->dir_fd, above);
    }
    if (!st && p->parents_new)
        st = file_sync_folder(p->env->dir_fd, ".");

    /* The index comes last, because recovery takes its synced position as proof that the names are synced. */
    if (!st) {
        partition_mark(p, true); /* from now on, recovery can tell a power cut from damage */
        st = file_sync_folder(p->env->dir_fd, p->folder);
    }
    if (!st) {
        atomic_store(&p->folder_new, false);
        p->parents_new = false;
    }
    return st;
}

/*
 * With write_lock. The journal acknowledges records at once when synced_bytes covers them, so they become
 * visible before that.
 */
static void note_synced_mark(struct partition *p) {
    partition_note_durable(p, p->marks.synced.offset);
    atomic_store(&p->active->synced_bytes, p->marks.synced.position);
}

enum status partition_sync_active(struct partition *p) {
    struct segment *active = p->active;
    if (!active || (atomic_load(&p->unsynced_bytes) == 0 && !atomic_load(&p->folder_new)))
        return ST_OK;
    if (atomic_load(&p->closed))
        return ST_IO;
    struct index_point synced_before = p->marks.synced;
    enum status st = partition_use_active(p);
    if (st)
        return st;
    st = segment_sync(active, &synced_before);
    segment_done(active);
    if (st)
        return atomic_load(&active->sync_has_failed) ? close_after_failed_sync(p) : st;

    p->marks.synced = p->marks.written;
    st = sync_folders(p);
    if (st) {
        p->marks.synced = synced_before;
        return file_could_not_open(st) ? st : close_after_failed_sync(p);
    }
    atomic_store(&p->unsynced_bytes, 0);
    note_synced_mark(p);
    p->writeback_position = p->marks.written.position;
    return ST_OK;
}

/*
 * Sync what has been written. The lock is released during the sync, so that appends continue; the next sync
 * handles them. If an append seals this segment, it syncs it as well.
 */
static enum status sync_beside_appends(struct partition *p) {
    if (atomic_load(&p->folder_new) || !p->active || atomic_load(&p->closed) ||
        atomic_load(&p->unsynced_bytes) == 0)
        return partition_sync_active(p);
    enum status st = partition_use_active(p);
    if (st)
        return st;
    struct segment *s = segment_ref(p->active);
    const struct index_point from = p->marks.synced, upto = p->marks.written;
    pthread_mutex_unlock(&p->write_lock);
    st = segment_sync(s, &from);
    segment_done(s);
    pthread_mutex_lock(&p->write_lock);
    if (atomic_load(&p->deleted)) {
        st = ST_NOT_FOUND;
    } else if (atomic_load(&s->sync_has_failed) || atomic_load(&p->closed)) {
        st = close_after_failed_sync(p);
    } else if (!st && p->active == s && upto.position > p->marks.synced.position) {
        p->marks.synced = upto;
        note_synced_mark(p);
        atomic_store(&p->unsynced_bytes, p->marks.written.position - upto.position);
        if (p->writeback_position < upto.position)
            p->writeback_position = upto.position;
    }
    segment_unref(s);
    return st;
}

/*
 * Recovery tells damage from an unfinished write by the index, the journal, and later batches. So the index is
 * written before a checkpoint ends the journal's entries.
 */
static bool sync_needs_mark(const struct partition *p) {
    const int64_t synced = p->marks.synced.position;
    return synced > p->marked_synced && (synced - p->marked_synced >= SYNC_MARK_BYTES ||
                                         atomic_load(&p->active->journaled_bytes) > p->marked_synced);
}

enum status partition_sync(struct partition *p) {
    enum status st = partition_ensure_open(p);
    if (st)
        return st;
    pthread_mutex_lock(&p->sync_lock);
    pthread_mutex_lock(&p->write_lock);
    st = atomic_load(&p->deleted) ? ST_NOT_FOUND : sync_beside_appends(p);
    if (!st && p->active && sync_needs_mark(p))
        partition_mark(p, false);
    pthread_mutex_unlock(&p->write_lock);
    pthread_mutex_unlock(&p->sync_lock);
    return st;
}

void partition_sync_ahead(struct partition *p) {
    pthread_mutex_lock(&p->write_lock);
    const bool is_due =
        p->active && atomic_load(&p->folder_new) && !atomic_load(&p->closed) && !partition_use_active(p);
    struct segment *s = is_due ? segment_ref(p->active) : NULL;
    const struct index_point synced = p->marks.synced;
    pthread_mutex_unlock(&p->write_lock);
    if (!s)
        return;

    (void)segment_sync(s, &synced);
    segment_done(s);
    segment_unref(s);
}

void partition_write_back(struct partition *p) {
    pthread_mutex_lock(&p->write_lock);
    atomic_store(&p->is_writeback_due, false);
    const int64_t position = p->writeback_position, bytes = p->marks.written.position - position;
    const bool is_due = p->active && bytes > 0 && !partition_use_active(p);
    struct segment *s = is_due ? segment_ref(p->active) : NULL;
    if (s)
        p->writeback_position = p->marks.written.position;
    pthread_mutex_unlock(&p->write_lock);
    if (!s)
        return;

    sync_file_range(s->fd, position, bytes, SYNC_FILE_RANGE_WRITE);
    segment_done(s);
    segment_unref(s);
}

void partition_note_synced(struct partition *p) {
    pthread_mutex_lock(&p->write_lock);
    if (p->active && !atomic_load(&p->closed) && p->marks.synced.position > p->marked_synced)
        partition_mark(p, false);
    pthread_mutex_unlock(&p->write_lock);
}

bool partition_close(struct partition *p) {
    pthread_mutex_lock(&p->write_lock);
    struct segment *active = p->active;
    if (active && !atomic_load(&p->closed)) {
        enum status st = partition_sync_active(p);
        if (!st &&
            (p->marked_synced != p->marks.synced.position || p->marked_position != p->marks.written.position))
            partition_mark(p, false);
    }
    pthread_mutex_unlock(&p->write_lock);

    if (!atomic_load(&p->is_open))
        return p->committed_end == 0 || !p->env->last_run.may_lack_end;
    return atomic_load(&p->closed) != ST_CORRUPT && atomic_load(&p->unsynced_bytes) == 0;
}
