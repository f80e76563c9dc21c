#include "store/inspect/missing_segments.h"

#include <stdio.h>

#include "base/search.h"

static void remove_segment(struct partition_snapshot *p, int64_t base_offset) {
    struct snapshot_segment *s =
        search_find(&base_offset, p->segments, (size_t)p->count, sizeof *s, compare_u64);
    if (!s)
        return;

    file_close(&s->fd);
    p->count--;
    memmove(s, s + 1, (size_t)(p->segments + p->count - s) * sizeof *s);
}

/* Make the snapshot what the list says. A repair that is applied has done the same to the empty files. */
static enum status follow_list(const struct backup_list *list, struct partition_snapshot *p) {
    char prefix[WALK_FOLDER_BYTES + 1];
    const int len = snprintf(prefix, sizeof prefix, "%s/", p->folder);
    enum status st = ST_OK;
    p->start = list->is_of_backup ? 0 : p->start;

    for (struct listed_file *f = backup_list_next(list, prefix, NULL); !st && f;
         f = backup_list_next(list, prefix, f)) {
        struct file_name name;
        if (!file_name_read(f->path + len, &name))
            continue;

        if (name.kind == SEGMENT_LOG && f->is_set_aside) {
            remove_segment(p, name.offset);
        } else if (name.kind == SEGMENT_LOG && f->fault == LISTED_MISSING) {
            st = partition_snapshot_add_missing(p, name.offset);
        } else if (name.kind == PARTITION_START && !f->is_set_aside && name.offset > p->start) {
            p->start = name.offset;
        } else if (name.kind == PARTITION_EPOCH && f->fault == LISTED_MISSING) {
            if (!MEM_RESERVE(p->markers, p->markers_room, p->markers_count + 1))
                return ST_NO_MEMORY;
            p->markers[p->markers_count++] = name;
        }
    }
    return st;
}

/* The server deletes an index before its segment, and syncs a segment's name before the index has a synced byte. */
static enum status add_if_orphan(void *partition, int folder_fd, const char *name) {
    char path[PARTITION_PATH_BYTES];
    struct partition_snapshot *p = partition;
    struct index_marks marks;
    const int64_t base = file_name_offset(name, SEGMENT_INDEX);
    if (base < 0 || search_find(&base, p->segments, (size_t)p->count, sizeof *p->segments, compare_u64))
        return ST_OK;

    file_name_path(p->folder, (struct file_name){.kind = SEGMENT_LOG, .offset = base}, path);
    if (file_find(p->dir_fd, path) != ST_NOT_FOUND || index_load(folder_fd, name, base, NULL, &marks))
        return ST_OK;

    /* Older programs deleted the segment first, and a crash could leave its index far before the log. */
    const bool has_later = p->count > 0 && base < p->segments[p->count - 1].base_offset;
    const bool is_deleted =
        has_later && (marks.synced.offset < p->segments[0].base_offset || marks.synced.offset <= p->start);
    return marks.synced.position == 0 || is_deleted ? ST_OK : partition_snapshot_add_missing(p, base);
}

static enum status add_from_indexes(struct partition_snapshot *p) {
    enum status st = ST_OK;
    for (int32_t before = -1; !st && p->count > before;) {
        before = p->count;
        st = file_each_name(p->dir_fd, p->folder, add_if_orphan, p);
    }
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/* A segment gets entries only after its name was synced. */
static enum status add_from_journal(const struct folder_walk *w, struct partition_snapshot *p) {
    enum status st = ST_OK;
    while (!st) {
        const int64_t later = p->count > 0 ? p->segments[p->count - 1].base_offset + 1 : 0;
        const struct journal_range from = {
            .topic = w->topic->id, .partition = w->partition, .segment_base = later};
        const struct journal_range *found = journal_index_first(&w->journal, &from);
        if (!found || !journal_index_is_current(&w->journal, w->dir_fd))
            break;
        st = partition_snapshot_add_missing(p, found->segment_base);
    }
    return st;
}

/* Without a list and without any segment, the log begins where that of the backup does. */
static enum status add_from_backup(struct backup_source *backup, struct partition_snapshot *p) {
    struct salvaged_batch first = {0};
    const int64_t start = backup->partition.start > p->start ? backup->partition.start : p->start;
    const enum status st = backup_source_read(backup, start, &first);

    p->start = first.payload || p->count > 0 ? start : p->start;
    return first.payload ? partition_snapshot_add_missing(p, first.header.base_offset) : st;
}

enum status missing_segments_find(const struct folder_walk *w, struct partition_snapshot *p) {
    enum status st = follow_list(&w->list, p);
    if (!st && !w->list.is_of_backup)
        st = add_from_indexes(p);

    p->is_start_unknown = p->count == 0;
    if (!st)
        st = add_from_journal(w, p);
    if (!st && p->is_start_unknown && w->source)
        st = add_from_backup(w->source, p);

    if (!st && p->count == 0 && walk_committed_end(w) > p->start && walk_is_stopped(w))
        st = partition_snapshot_add_missing(p, p->start);
    return st;
}
