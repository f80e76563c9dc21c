/*
 * The folder is listed until a listing has no new segment. If all segments are still in place after that,
 * they were the partition during that listing. Segments of different moments would not do: compaction could
 * have removed a tombstone whose value is in the copy, or a value whose successor is not.
 */
#include "store/inspect/partition_snapshot.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/search.h"
#include "store/core/file.h"
#include "store/partition.h"

#define LISTINGS_MAX 10000

struct snapshot_listing {
    struct partition_snapshot *snapshot;
    int32_t known_count; /* segments from earlier listings, which are sorted */
    bool has_news;
};

void partition_snapshot_path(const struct partition_snapshot *p, const struct snapshot_segment *s,
                             enum file_kind file, char out[PARTITION_PATH_BYTES]) {
    segment_path(&(struct segment){.folder = p->folder, .base_offset = s->base_offset}, file, out);
}

static bool is_same_file(const struct snapshot_segment *s, const struct stat *file) {
    return file->st_ino == s->inode && (s->fd >= 0 || (file->st_ctim.tv_sec == s->changed.tv_sec &&
                                                       file->st_ctim.tv_nsec == s->changed.tv_nsec));
}

bool partition_snapshot_is_current(const struct partition_snapshot *p, const struct snapshot_segment *s) {
    char path[PARTITION_PATH_BYTES];
    struct stat file;
    partition_snapshot_path(p, s, SEGMENT_LOG, path);
    return fstatat(p->dir_fd, path, &file, 0) == 0 && is_same_file(s, &file);
}

/* Open the file that has the segment's name now. is_any: that file becomes the segment, even if it is new. */
static enum status open_segment(const struct partition_snapshot *p, struct snapshot_segment *s, bool is_any) {
    char path[PARTITION_PATH_BYTES];
    struct stat file = {0};
    int fd = -1;
    assert(s->fd < 0);

    partition_snapshot_path(p, s, SEGMENT_LOG, path);
    enum status st = file_open(p->dir_fd, path, O_RDONLY, &fd);
    if (!st && fstat(fd, &file) != 0)
        st = file_status(errno);
    if (st == ST_NOT_FOUND || (!st && !is_any && !is_same_file(s, &file)))
        st = ST_AGAIN;
    if (st) {
        file_close(&fd);
        return st;
    }

    *s = (struct snapshot_segment){s->base_offset, fd, file.st_ino, file.st_ctim, false};
    return ST_OK;
}

enum status partition_snapshot_open(const struct partition_snapshot *p, struct snapshot_segment *s) {
    return s->fd >= 0 || s->is_missing ? ST_OK : open_segment(p, s, false);
}

static enum status add_marker(struct partition_snapshot *p, const char *name) {
    struct file_name found;
    if (!file_name_read(name, &found) || file_kind_backup(found.kind) != BACKUP_COPIES)
        return ST_OK;
    if (!MEM_RESERVE(p->markers, p->markers_room, p->markers_count + 1))
        return ST_NO_MEMORY;

    p->markers[p->markers_count++] = found;
    return ST_OK;
}

static enum status take_name(void *listing, int, const char *name) {
    struct snapshot_listing *l = listing;
    struct partition_snapshot *p = l->snapshot;
    const int64_t base = file_name_offset(name, SEGMENT_LOG), start = file_name_offset(name, PARTITION_START);

    p->is_merging |= file_name_offset(name, SEGMENT_MERGE) >= 0;
    if (start > p->start) {
        p->start = start;
        l->has_news = true;
    }
    if (base < 0)
        return add_marker(p, name);
    if (search_find(&base, p->segments, (size_t)l->known_count, sizeof *p->segments, compare_u64))
        return ST_OK;

    if (!MEM_RESERVE(p->segments, p->room, p->count + 1))
        return ST_NO_MEMORY;
    p->segments[p->count++] = (struct snapshot_segment){.base_offset = base, .fd = -1};
    l->has_news = true;
    return ST_OK;
}

/* The oldest segments stay open, because retention deletes them first; the last one, because it changes. */
static enum status open_new_segments(struct partition_snapshot *p) {
    if (p->count > 0)
        qsort(p->segments, (size_t)p->count, sizeof *p->segments, compare_u64);

    for (int32_t i = 0; i < p->count; i++) {
        struct snapshot_segment *s = &p->segments[i];
        enum status st = s->fd < 0 && s->inode == 0 ? open_segment(p, s, true) : ST_OK;
        if (st && st != ST_AGAIN)
            return st;
        if (i >= p->files_max && i + 1 < p->count)
            file_close(&s->fd);
    }
    return ST_OK;
}

/* False: all segments are current. A listing can return a name twice while that file is replaced. */
static bool drop_outdated(struct partition_snapshot *p) {
    const int32_t before = p->count;
    p->count = 0;
    for (int32_t i = 0; i < before; i++) {
        struct snapshot_segment *s = &p->segments[i];
        const bool is_repeated = p->count > 0 && p->segments[p->count - 1].base_offset == s->base_offset;
        if (!is_repeated && partition_snapshot_is_current(p, s))
            p->segments[p->count++] = *s;
        else
            file_close(&s->fd);
    }
    return p->count < before;
}

enum status partition_snapshot_take(struct partition_snapshot *p) {
    for (int i = 0; i < LISTINGS_MAX; i++) {
        struct snapshot_listing listing = {.snapshot = p, .known_count = p->count};
        p->markers_count = 0;
        enum status st = file_each_name(p->dir_fd, p->folder, take_name, &listing);
        if (st && st != ST_NOT_FOUND)
            return st;
        if (!listing.has_news && !drop_outdated(p))
            return ST_OK;

        st = open_new_segments(p);
        if (st)
            return st;
    }
    return ST_AGAIN;
}

enum status partition_snapshot_add_missing(struct partition_snapshot *p, int64_t base_offset) {
    const size_t count = (size_t)p->count;
    const size_t i = search_place(&base_offset, p->segments, count, sizeof *p->segments, compare_u64);
    if (i < count && p->segments[i].base_offset == base_offset)
        return ST_OK;
    if (!MEM_RESERVE(p->segments, p->room, p->count + 1))
        return ST_NO_MEMORY;

    memmove(p->segments + i + 1, p->segments + i, (count - i) * sizeof *p->segments);
    p->segments[i] = (struct snapshot_segment){.base_offset = base_offset, .fd = -1, .is_missing = true};
    p->count++;
    return ST_OK;
}

const struct snapshot_segment *partition_snapshot_next(const struct partition_snapshot *p,
                                                       const struct snapshot_segment *s, int64_t offset) {
    for (s++; s < p->segments + p->count; s++)
        if (s->base_offset >= offset)
            return s;
    return NULL;
}

void partition_snapshot_release(struct partition_snapshot *p) {
    for (int32_t i = 0; i < p->count; i++)
        file_close(&p->segments[i].fd);
    mem_free(p->segments);
    mem_free(p->markers);
    *p = (struct partition_snapshot){0};
}
