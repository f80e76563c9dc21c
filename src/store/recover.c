/*
 * Opens a partition. Only the last segment can have an unclean end, because a segment is synced before the next one is created.
 *
 *   folder -> segments -> last one: load index -> replay the journal -> scan from the latest reliable point -> judge the end -> cut it off, or close the partition
 *
 * Points to start from, latest first: the end of the written log, if the machine has not been restarted since (after a kill the page cache is complete); the end of
 * the synced log; the beginning. A point counts only if the log has a batch boundary there.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "store/core/file.h"
#include "store/journal.h"
#include "store/merge.h"
#include "store/partition.h"
#include "store/scan.h"
#include "store/store_impl.h"

struct recovery {
    struct segment *segment; /* borrowed */
    int fd;                  /* owned until it is the segment's */
    bool read_only;
    int64_t file_bytes;
    int64_t noted_start; /* records before it were on stable storage */
    int64_t durable_end; /* the position before which the log was synced, or in the journal */
    enum status replayed;
    struct index index;
    struct index_marks marks; /* zeroed: none */
    struct index_point end;   /* of the last whole batch */
    int64_t cut_bytes;        /* after the end, without trailing zeros */
    bool damaged;
    int read_error; /* as store_damage.error */
    bool is_index_unreadable;
    bool has_lost_pages; /* or may have: the page cache is not the one in which the log was written */
    bool clean;          /* the index file is up to date */
};

/* Scan from the index entry before point to the end, or to the first bad batch. scan stays there. ST_CORRUPT: the log has no boundary at the point. */
static enum status scan_from(struct recovery *r, const struct index_point *point, struct scan *scan) {
    int64_t base = r->segment->base_offset;
    struct index_point from = {0, base, INT64_MIN};
    if (point->position == 0) {
        r->index.count = 0;
    } else if (r->index.count > 0) {
        const struct index_entry *e = index_find(&r->index, BY_POSITION, point->position);
        if (e->position <= point->position)
            from = (struct index_point){e->position, base + e->offset_delta, e->max_timestamp};
        r->index.count = (int32_t)(e - r->index.entries) + 1;
    }
    scan_init(scan, r->fd, &from, r->file_bytes);
    bool passed = from.position == point->position && from.offset == point->offset;
    enum status st = ST_OK;
    while (!st) {
        st = scan_next_indexed(scan, &r->index, base);
        if (!st && scan->position == point->position && scan->offset == point->offset)
            passed = true;
    }
    if (st != ST_NOT_FOUND && st != ST_CORRUPT)
        return st;
    return passed ? ST_OK : ST_CORRUPT;
}

static bool has_same_cache(const struct recovery *r) {
    const struct log_env *env = r->segment->env;
    return r->marks.boot == env->boot && !env->last_run.cache_is_lost;
}

/*
 * A kill leaves at most an unfinished batch at the end. Another bad batch is damage, unless pages were lost
 * before they reached the disk, and no later batch says that the bad position was synced. A power cut loses
 * pages. So does a failed write, which leaves a hole.
 */
static enum status judge_what_follows(struct recovery *r, struct scan *scan) {
    const int64_t bad_position = scan->position;
    const bool has_index = r->marks.boot != 0; /* the same power cut can destroy it */
    bool is_unfinished = false;
    r->has_lost_pages = has_index && !has_same_cache(r);

    enum status st = scan_is_unfinished(scan, &is_unfinished);
    if (!st && !is_unfinished && !r->has_lost_pages)
        st = scan_has_hole(scan, &r->has_lost_pages);
    if (!st)
        st = scan_resync(scan);
    if (!r->has_lost_pages)
        r->damaged = !st || (st == ST_NOT_FOUND && has_index && !is_unfinished);
    while (!st && !r->damaged) {
        struct batch_header h;
        const uint8_t *payload;
        st = scan_next(scan, &h, &payload);
        if (!st && (int64_t)h.synced_to > bad_position)
            r->damaged = true;
        if (st == ST_CORRUPT)
            st = scan_resync(scan);
    }
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/* The unreadable index may say that all was synced. So only a batch that passes the file's end is cut off. */
static enum status judge_without_index(struct recovery *r, struct scan *scan) {
    bool is_unfinished = false;
    const enum status st = r->cut_bytes > 0 ? scan_is_unfinished(scan, &is_unfinished) : ST_OK;

    r->damaged = r->file_bytes > r->end.position && !is_unfinished;
    return st;
}

static enum status judge_end(struct recovery *r, struct scan *scan) {
    r->end = (struct index_point){scan->position, scan->offset, scan->max_timestamp};
    int64_t data_end;
    enum status st = scan_zero_tail(scan, &data_end);
    if (st)
        return st;
    r->cut_bytes = data_end - r->end.position;
    r->damaged = scan->read_error || r->end.position < r->durable_end || r->end.offset < r->noted_start;
    if (!r->damaged && r->is_index_unreadable)
        return judge_without_index(r, scan);
    if (r->damaged || data_end == r->end.position) {
        r->has_lost_pages = r->file_bytes > data_end;
        return ST_OK;
    }
    return judge_what_follows(r, scan);
}

static enum status check_log(struct recovery *r) {
    bool same_boot = has_same_cache(r);
    struct index_point points[3] = {{0, 0, 0}};
    int count = 0;
    if (same_boot && r->marks.written.position > 0)
        points[count++] = r->marks.written;
    if (r->marks.synced.position > 0)
        points[count++] = r->marks.synced;
    points[count++] = (struct index_point){0, r->segment->base_offset, INT64_MIN};

    for (int i = 0; i < count; i++) {
        if (points[i].position > r->file_bytes)
            continue;
        struct scan scan;
        enum status st = scan_from(r, &points[i], &scan);
        bool last = i == count - 1;
        if (!st || (last && st == ST_CORRUPT)) {
            r->clean = same_boot && scan.position == points[i].position && scan.position == r->file_bytes;
            st = judge_end(r, &scan);
            r->read_error = scan.read_error;
            r->damaged |= scan.read_error != 0; /* a crash leaves no unreadable bytes */
            last = true;
        }
        scan_release(&scan);
        if (last || st != ST_CORRUPT)
            return st;
    }
    return ST_OK;
}

static enum status open_files(struct recovery *r) {
    enum status st = segment_open_log(r->segment, &r->fd, &r->read_only);
    if (st)
        return st;
    st = segment_load_index(r->segment, &r->index, &r->marks, &r->is_index_unreadable);
    if (file_lacks_resources(st))
        return st;
    if (st)
        r->marks = (struct index_marks){0};
    return ST_OK;
}

/*
 * The entries are written after a kill too: after a failed sync, the page cache can have bytes that the
 * kernel will never write. A gap between entries is normal, because the index does not know every sync.
 */
static enum status replay(const struct partition *p, struct recovery *r) {
    struct reserve_use use = {.reserve = &p->env->reserve, .share = RESERVE_MOST};
    enum status st;
    do
        st = journal_replay(p, r->segment->base_offset, r->marks.synced.position, r->fd, &r->durable_end);
    while (reserve_retry(&use, st));

    r->replayed = st == ST_CORRUPT ? ST_OK : st;
    return file_size(r->fd, &r->file_bytes);
}

/* A failed replay does no harm if the log is complete. A damaged log gets no later sync. */
static enum status finish_replay(const struct recovery *r) {
    if (!r->damaged || r->durable_end == r->marks.synced.position)
        return ST_OK;
    return r->replayed ? r->replayed : file_sync(r->fd);
}

/* Set up the partition and its last segment. */
static void adopt(struct partition *p, struct recovery *r) {
    struct segment *s = r->segment;
    atomic_store(&s->size_bytes, r->end.position);
    atomic_store(&s->end_offset, r->end.offset);
    atomic_store(&s->max_timestamp, r->end.max_timestamp);
    atomic_store(&s->times_known, true);
    if (r->marks.kafka_end > s->base_offset && r->marks.kafka_end <= r->end.offset)
        segment_note_format(s, STORE_FORMAT_KAFKA, s->base_offset, r->marks.kafka_end);
    p->marked_position = r->clean ? r->end.position : -1;
    p->index_saved = r->clean ? r->index.count : 0;
    p->writeback_position = r->end.position;
    p->marked_synced = r->marks.synced.position;
    p->may_have_lost |= !has_same_cache(r) || r->has_lost_pages;
    p->marks = r->marks;
    p->marks.boot = p->env->boot;
    p->marks.written = r->end;
    p->marks.sealed = false;
    if (r->marks.synced.position == 0)
        p->marks.synced = (struct index_point){0, s->base_offset, INT64_MIN};
    if (p->marks.first_append_wall_ms == 0)
        p->marks.first_append_wall_ms = p->env->settings.now_wall_ms();
    atomic_store(&p->unsynced_bytes, r->damaged ? 0 : r->end.position - p->marks.synced.position);
    atomic_store(&s->synced_bytes, r->damaged ? 0 : p->marks.synced.position);
    atomic_store(&s->journaled_bytes, r->damaged || r->replayed ? 0 : r->durable_end);
    atomic_store(&p->end, r->end.offset);
    atomic_store(&p->closed, r->damaged ? ST_CORRUPT : r->read_only ? ST_READ_ONLY : ST_OK);

    /* After a kill before the segment's first sync, its name and folders may be only in the page cache. */
    bool never_synced = r->marks.synced.position == 0 && (r->end.position > 0 || r->marks.boot == 0);
    p->parents_new = never_synced && !atomic_load(&p->closed);
    atomic_store(&p->folder_new, p->parents_new);

    segment_activate(s, r->fd, &r->index);
    p->active = s;
    r->fd = -1;
    if (r->damaged)
        partition_note_damage(p, s, r->end.offset, r->end.position, r->read_error);
}

static enum status recover_last(struct partition *p, struct segment *s) {
    struct recovery r = {.segment = s, .fd = -1, .noted_start = p->noted_start};
    enum status st = open_files(&r);
    if (!st)
        st = replay(p, &r);
    if (!st)
        st = check_log(&r);
    if (st)
        segment_read_failed(s, st);
    else
        st = finish_replay(&r);
    if (st)
        goto fail;
    if (!r.damaged && !r.read_only && r.file_bytes > r.end.position) {
        st = file_cut(r.fd, r.end.position);
        if (!st)
            st = file_sync(r.fd);
        if (st)
            goto fail;
        atomic_store(&p->cut_bytes, r.cut_bytes);
    }
    if (r.is_index_unreadable && !r.damaged && !r.read_only)
        segment_remove_index(s);
    adopt(p, &r);
    return ST_OK;

fail:
    file_close(&r.fd);
    index_release(&r.index);
    return st;
}

static int compare_segments(const void *a, const void *b) {
    int64_t x = (*(struct segment *const *)a)->base_offset, y = (*(struct segment *const *)b)->base_offset;
    return x < y ? -1 : x > y;
}

/* Take a file of the partition's folder: other names are ignored. */
static enum status take_file(void *partition, int folder_fd, const char *name) {
    struct partition *p = partition;
    struct stat file;
    struct file_name found;
    if (!file_name_read(name, &found))
        return ST_OK;

    if (found.kind == PARTITION_START && found.offset > p->noted_start)
        p->noted_start = found.offset;
    if (found.kind == PARTITION_STATE && found.offset > atomic_load(&p->state_offset))
        atomic_store(&p->state_offset, found.offset);
    if (found.kind == SEGMENT_INDEX && found.offset > p->last_index_offset)
        p->last_index_offset = found.offset;
    if (found.kind == PARTITION_STATE_NEW)
        unlinkat(folder_fd, name, 0);
    p->merge_unfinished |= found.kind == SEGMENT_MERGE || found.kind == SEGMENT_NEW;
    if (found.kind == PARTITION_CLEAN)
        return clean_marks_add_name(&p->clean_marks, name);
    if (found.kind == PARTITION_EPOCH)
        return epochs_add_name(&p->epochs, name);
    if (found.kind != SEGMENT_LOG)
        return ST_OK;

    /* If the segment were left out, its offsets would be used again. */
    if (fstatat(folder_fd, name, &file, 0) != 0)
        return errno == ENOENT ? ST_IO : file_status(errno);

    struct segment *s = segment_new(p->env, p->folder, found.offset);
    if (!s || !MEM_RESERVE(p->segments, p->segments_room, p->segments_count + 1)) {
        segment_unref(s);
        return ST_NO_MEMORY;
    }
    atomic_store(&s->size_bytes, file.st_size);
    p->segments[p->segments_count++] = s;
    return ST_OK;
}

struct index_search {
    int64_t from, start;
    int64_t found; /* -1: none */
};

static enum status note_if_later_index(void *search, int folder_fd, const char *name) {
    struct index_search *s = search;
    struct index_marks marks;
    const int64_t base = file_name_offset(name, SEGMENT_INDEX);

    if (base >= s->from && !index_load(folder_fd, name, base, NULL, &marks) && marks.synced.position > 0 &&
        marks.synced.offset > s->start)
        s->found = base;
    return ST_OK;
}

/* The base offset of any index from `from` on that shows synced records after the start. -1: none. */
static int64_t later_indexed_segment(const struct partition *p, int64_t from) {
    struct index_search search = {.from = from, .start = p->noted_start, .found = -1};
    if (p->last_index_offset >= from)
        (void)file_each_name(p->env->dir_fd, p->folder, note_if_later_index, &search);
    return search.found;
}

static enum status remove_if_later_index(void *from, int folder_fd, const char *name) {
    return file_name_offset(name, SEGMENT_INDEX) >= *(const int64_t *)from ? file_remove(folder_fd, name)
                                                                           : ST_OK;
}

/* An index or the journal can show that the last segment is lost. Its offsets are not used again then. */
static void check_for_lost_segment(struct partition *p) {
    const int64_t end = atomic_load(&p->end);
    int64_t from = p->active ? end + (p->active->base_offset == end) : 0;
    const int64_t journaled = journal_later_segment(p, from);
    const struct segment lost = {.base_offset = journaled >= 0 ? journaled : later_indexed_segment(p, from)};
    if (lost.base_offset < 0)
        return;

    if (container_of(p->env, struct store, env)->accepts_loss) {
        p->may_have_lost = true;
        (void)file_each_name(p->env->dir_fd, p->folder, remove_if_later_index, &from);
        return;
    }

    p->lacks_segment = true;
    atomic_store(&p->closed, ST_CORRUPT);
    partition_note_damage(p, &lost, end, 0, ENOENT);
}

/*
 * After a kill, the end of the log may be only in the page cache, and even a block of the journal may lack its
 * sync. A closed partition can't be synced, so its readers get what is there.
 */
static void settle_ends(struct partition *p) {
    const int64_t start = atomic_load(&p->start), end = atomic_load(&p->end);
    const bool has_unsynced = !atomic_load(&p->closed) && atomic_load(&p->unsynced_bytes) > 0;
    const int64_t synced_end = p->marks.synced.offset > start ? p->marks.synced.offset : start;

    atomic_store(&p->durable_end, has_unsynced && synced_end < end ? synced_end : end);
    atomic_store(&p->acked_end, end);
}

enum status partition_recover(struct partition *p) {
    p->last_index_offset = -1;
    enum status st = file_each_name(p->env->dir_fd, p->folder, take_file, p);
    if (st == ST_NOT_FOUND)
        st = ST_OK;
    if (st)
        log_env_read_failed(p->env, p->folder, st, false);
    if (!st && p->segments_count > 0) {
        qsort(p->segments, (size_t)p->segments_count, sizeof(struct segment *), compare_segments);
        st = merge_recover(p);
    }
    int32_t count = p->segments_count;
    if (!st && count > 0) {
        for (int32_t i = 0; i + 1 < count; i++)
            atomic_store(&p->segments[i]->end_offset, p->segments[i + 1]->base_offset);
        st = recover_last(p, p->segments[count - 1]);
    }
    if (st)
        return st;
    if (count == 0) /* the files are lost, but offsets are not used again */
        atomic_store(&p->end, p->noted_start);
    int64_t start = count > 0 ? p->segments[0]->base_offset : 0, end = atomic_load(&p->end);
    if (start < p->noted_start)
        start = p->noted_start < end ? p->noted_start : end;
    atomic_store(&p->start, start);
    check_for_lost_segment(p);
    settle_ends(p);
    p->has_unsynced_removals = p->env->last_run.may_lack_end && start > 0;

    clean_marks_cut(&p->clean_marks, p->env->dir_fd, p->folder, p->active ? p->active->base_offset : 0);
    (void)merge_finish(p); /* after an error the log can be read, and partition_lock_front tries again */
    return partition_state_recover(p);
}
