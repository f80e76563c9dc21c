#include "store/merge.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "store/core/file.h"
#include "store/scan.h"

static enum status remove_name(int at_fd, const char *path) {
    return unlinkat(at_fd, path, 0) == 0 || errno == ENOENT ? ST_OK : file_status(errno);
}

/* Delete an unfinished new file, or a file of a segment that began within one of the present segments. */
static enum status remove_if_left_over(void *partition, int folder_fd, const char *name) {
    struct partition *p = partition;
    int64_t base = file_name_offset(name, SEGMENT_LOG);
    if (base < 0)
        base = file_name_offset(name, SEGMENT_INDEX);

    pthread_mutex_lock(&p->lock);
    const struct segment *s = partition_segment_at(p, base);
    bool is_replaced = s && s->is_merged && s->base_offset < base && base < atomic_load(&s->end_offset);
    pthread_mutex_unlock(&p->lock);

    return is_replaced || file_name_offset(name, SEGMENT_NEW) >= 0 ? remove_name(folder_fd, name) : ST_OK;
}

/* The marker of a damaged file stays, so that the merge is finished when that file has been restored. */
static enum status remove_if_marker(void *partition, int folder_fd, const char *name) {
    struct partition *p = partition;
    int64_t base = file_name_offset(name, SEGMENT_MERGE);
    if (base < 0)
        return ST_OK;

    pthread_mutex_lock(&p->lock);
    const struct segment *s = partition_segment_at(p, base);
    bool stays = s && s->base_offset == base && !s->is_merged;
    pthread_mutex_unlock(&p->lock);

    return stays ? ST_OK : remove_name(folder_fd, name);
}

/* Steps 5 and 6. */
static enum status remove_leftovers(struct partition *p) {
    enum status st = file_each_name(p->env->dir_fd, p->folder, remove_if_left_over, p);
    if (!st)
        st = file_sync_folder(p->env->dir_fd, p->folder);
    if (!st)
        st = file_each_name(p->env->dir_fd, p->folder, remove_if_marker, p);

    p->merge_unfinished = st != ST_OK;
    return st;
}

enum status merge_finish(struct partition *p) {
    if (!p->merge_unfinished)
        return ST_OK;

    /* Step 4: the rename may be only in the page cache. */
    enum status st = file_sync_folder(p->env->dir_fd, p->folder);
    return st ? st : remove_leftovers(p);
}

/* Take `count` segments out of the list, from number `first` on. */
static void unlist(struct partition *p, int32_t first, int32_t count) {
    ASSERT_ALWAYS(first + count < p->segments_count);
    for (int32_t i = first; i < first + count; i++)
        segment_unref(p->segments[i]);

    p->segments_count -= count;
    memmove(p->segments + first, p->segments + first + count,
            (size_t)(p->segments_count - first) * sizeof(struct segment *));
}

/* The number of the segment that begins at this offset. -1: no segment does. */
static int32_t number_of(const struct partition *p, int64_t base_offset) {
    for (int32_t i = 0; i < p->segments_count; i++)
        if (p->segments[i]->base_offset == base_offset)
            return i;
    return -1;
}

/* Steps 2 and 3. The old index is deleted before the sync, so that it is never found beside the new file. */
static enum status rename_with_marker(const struct partition *p, const struct segment *s) {
    char path[PARTITION_PATH_BYTES], new_path[PARTITION_PATH_BYTES];
    const int dir_fd = p->env->dir_fd;

    segment_path(s, SEGMENT_MERGE, path);
    enum status st = file_make_empty(dir_fd, path);
    segment_path(s, SEGMENT_INDEX, path);
    if (!st)
        st = remove_name(dir_fd, path);
    if (!st)
        st = file_sync_folder(dir_fd, p->folder);

    segment_path(s, SEGMENT_NEW, new_path);
    segment_path(s, SEGMENT_LOG, path);
    if (!st && renameat(dir_fd, new_path, dir_fd, path) != 0)
        st = file_status(errno);

    segment_path(s, SEGMENT_MERGE, path);
    if (st)
        unlinkat(dir_fd, path, 0);
    return st;
}

/* Show the new segment to readers. The merge's references keep the old ones, so no file is closed here. */
static void publish(struct partition *p, const struct merge *m, int32_t first, struct segment *s) {
    pthread_mutex_lock(&p->lock);
    for (int32_t i = 0; i < m->old_count; i++) {
        ASSERT_ALWAYS(p->segments[first + i] == m->old[i]);
        m->old[i]->is_replaced = true;
    }
    unlist(p, first + 1, m->old_count - 1);
    segment_unref(p->segments[first]);
    p->segments[first] = s;

    for (int i = 0; i < PARTITION_HINTS; i++)
        if (p->hints[i].segment_base == s->base_offset)
            p->hints[i] = (struct read_hint){0};
    atomic_fetch_add(&p->merges_count, 1);
    pthread_mutex_unlock(&p->lock);
}

enum status merge_commit(struct partition *p, const struct merge *m) {
    ASSERT_ALWAYS(m->end.offset == atomic_load(&m->old[m->old_count - 1]->end_offset));
    pthread_mutex_lock(&p->lock);
    const int32_t first = number_of(p, m->old[0]->base_offset); /* segments are removed from the front only */
    pthread_mutex_unlock(&p->lock);
    if (first < 0)
        return ST_AGAIN;

    struct segment *s = segment_new(p->env, p->folder, m->old[0]->base_offset);
    enum status st = s ? rename_with_marker(p, s) : ST_NO_MEMORY;
    if (st) {
        segment_unref(s);
        return st;
    }
    atomic_store(&s->size_bytes, m->end.position);
    atomic_store(&s->end_offset, m->end.offset);
    s->is_merged = p->merge_unfinished = true;

    /* Step 4. The new index comes after it, so that it is never found beside the old file. */
    st = file_sync_folder(p->env->dir_fd, p->folder);
    if (!st)
        segment_save_index(s, &m->index, m->end.max_timestamp);
    publish(p, m, first, s);
    return st ? st : remove_leftovers(p);
}

/* Check all batches of a segment's file. *end_out: after the last good one, also with ST_CORRUPT. */
static enum status find_end(const struct segment *s, struct index_point *end_out) {
    char path[PARTITION_PATH_BYTES];
    struct scan scan;
    int fd = -1;
    segment_path(s, SEGMENT_LOG, path);
    enum status st = file_open(s->env->dir_fd, path, O_RDONLY, &fd);
    if (st) {
        segment_read_failed(s, st);
        return st == ST_NOT_FOUND ? ST_IO : st;
    }

    scan_init(&scan, fd, &(struct index_point){0, s->base_offset, INT64_MIN}, atomic_load(&s->size_bytes));
    while (!st) {
        struct batch_header h;
        const uint8_t *payload;
        st = scan_next(&scan, &h, &payload);
    }
    *end_out = (struct index_point){scan.position, scan.offset, scan.max_timestamp};
    if (scan.read_error)
        segment_read_failed(s, file_status(scan.read_error));

    scan_release(&scan);
    file_close(&fd);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/* A marked file replaces other segments only if it is whole, and ends where a later segment begins. */
static enum status recover_if_marker(void *partition, int, const char *name) {
    struct partition *p = partition;
    const int64_t base = file_name_offset(name, SEGMENT_MERGE);
    const int32_t first = base < 0 ? -1 : number_of(p, base);
    if (first < 0)
        return ST_OK;

    struct segment *s = p->segments[first];
    struct index_point end = {0};
    enum status st = find_end(s, &end);
    if (st && st != ST_CORRUPT)
        return st;

    const int32_t next = number_of(p, end.offset);
    s->is_merged = !st && next > first;
    if (s->is_merged)
        unlist(p, first + 1, next - first - 1);
    else
        partition_note_damage(p, s, end.offset, end.position, 0);
    return ST_OK;
}

enum status merge_recover(struct partition *p) {
    return p->merge_unfinished ? file_each_name(p->env->dir_fd, p->folder, recover_if_marker, p) : ST_OK;
}
