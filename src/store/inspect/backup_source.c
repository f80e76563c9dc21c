#include "store/inspect/backup_source.h"

#include <fcntl.h>
#include <sys/fsuid.h>
#include <unistd.h>

#include "base/search.h"
#include "store/inspect/catalog_mend.h"
#include "store/offsets/offsets_file.h"
#include "store/restore_switch.h"
#include "store/store_impl.h"

enum status backup_source_init(struct backup_source *b, const char *path, struct store_error *error) {
    *b = (struct backup_source){.dir_fd = -1, .offsets_fd = -1};
    enum status st = file_open(AT_FDCWD, path, O_RDONLY | O_DIRECTORY, &b->dir_fd);
    if (!st)
        st = restore_switch_check(b->dir_fd);
    if (st == ST_IN_USE)
        return store_refuse(error, ST_INVALID, "%s has an unfinished restore. Use another backup", path);
    if (st)
        return store_refuse(error, st, "%s: the backup can't be read: %s", path, store_cause(st));
    if (file_find(b->dir_fd, CATALOG_FILE) == ST_NOT_FOUND)
        return store_refuse(error, ST_INVALID, "%s is not a backup: " CATALOG_FILE " is missing", path);

    st = catalog_snapshot_take(b->dir_fd, false, &b->catalog);
    if (st)
        return store_refuse(
            error, st,
            "%s: use another backup, or repair a copy of this one first. Its catalog can't be used: %.*s",
            path, store_length_without_advice(b->catalog.reason), b->catalog.reason);

    st = file_open(b->dir_fd, OFFSETS_FILE, O_RDONLY, &b->offsets_fd);
    if (st && st != ST_NOT_FOUND)
        return store_refuse(error, st, "%s/" OFFSETS_FILE ": can't be read: %s", path, store_cause(st));
    return ST_OK;
}

static void leave_segment(struct backup_source *b) {
    segment_salvage_release(&b->salvage);
    if (b->segment)
        file_close(&b->segment->fd);
    b->segment = NULL;
}

void backup_source_release(struct backup_source *b) {
    leave_segment(b);
    partition_snapshot_release(&b->partition);
    catalog_snapshot_release(&b->catalog);
    file_close(&b->offsets_fd);
    file_close(&b->dir_fd);
}

enum status backup_source_select(struct backup_source *b, struct catalog *own,
                                 const struct catalog_topic *topic, int32_t partition, const char *folder) {
    bool is_same = false;
    leave_segment(b);
    partition_snapshot_release(&b->partition);

    enum status st = catalog_has_same_partition(own, b->catalog.catalog, topic, partition, &is_same);
    if (st || !is_same)
        return st;

    const int owner = setfsuid(geteuid());
    b->partition = (struct partition_snapshot){.dir_fd = b->dir_fd, .folder = folder};
    st = partition_snapshot_take(&b->partition);
    setfsuid((uid_t)owner);
    return st;
}

/* Whether the index shows that the open segment ends at or before the offset. */
static bool ends_before(const struct backup_source *b, int64_t offset) {
    char path[PARTITION_PATH_BYTES];
    struct index_marks marks;
    partition_snapshot_path(&b->partition, b->segment, SEGMENT_INDEX, path);

    return !index_load(b->dir_fd, path, b->segment->base_offset, NULL, &marks) &&
           marks.written.position == b->salvage.size_bytes && marks.written.offset <= offset;
}

/* A segment without later offsets is left again, unread. */
static enum status enter_segment(struct backup_source *b, struct snapshot_segment *s, int64_t offset) {
    const bool is_last = s == &b->partition.segments[b->partition.count - 1];
    const int owner = setfsuid(geteuid());
    leave_segment(b);
    b->segment = s;

    enum status st = partition_snapshot_open(&b->partition, s);
    b->salvage = (struct segment_salvage){.fd = s->fd,
                                          .segment.segment_base = s->base_offset,
                                          .offsets_end = is_last ? INT64_MAX : s[1].base_offset};
    if (!st)
        st = file_size(s->fd, &b->salvage.size_bytes);
    if (st || ends_before(b, offset))
        leave_segment(b);
    else
        st = segment_salvage_run(&b->salvage);

    setfsuid((uid_t)owner);
    return st;
}

enum status backup_source_read(struct backup_source *b, int64_t offset, struct salvaged_batch *out) {
    const struct partition_snapshot *p = &b->partition;
    const int64_t next = offset + 1;
    const size_t later = search_place(&next, p->segments, (size_t)p->count, sizeof *p->segments, compare_u64);
    enum status st = ST_OK;
    *out = (struct salvaged_batch){0};

    for (size_t i = later > 0 ? later - 1 : 0; !st && !out->payload && i < (size_t)p->count; i++) {
        if (b->segment != &p->segments[i])
            st = enter_segment(b, &p->segments[i], offset);
        if (!st)
            st = segment_salvage_read(&b->salvage, offset, out);
    }
    return st;
}
