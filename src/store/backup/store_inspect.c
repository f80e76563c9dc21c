/*
 * One walk serves both calls; a backup also writes what has passed the check.
 *
 *   committed offsets -> journal -> catalog -> each partition -> for a backup: the catalog again
 *
 * The offsets come first, so no commit is beyond its records. The copy gets the later catalog, so a topic
 * that was deleted during the walk is absent, not incomplete.
 */
#include "store/store_inspect.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "store/backup/backup_list.h"
#include "store/backup/backup_target.h"
#include "store/catalog/catalog_snapshot.h"
#include "store/file.h"
#include "store/store_impl.h"

#define ATTEMPTS_MAX 20 /* for a partition that has more segments than can be kept open */
#define FOLDER_BYTES 48

struct folder_walk {
    struct store_inspection *call;
    struct backup_target *target; /* NULL: only check */
    int dir_fd;
    uint64_t boot;
    struct run_file run;
    struct catalog_snapshot catalog, later_catalog;
    struct journal_index journal;
    int64_t total_bytes;

    /* The place of the walk. */
    const struct catalog_topic *topic;
    int32_t partition;
    char folder[FOLDER_BYTES];
    struct segment_check check;
};

/* ---- reports ---- */

/* Describe an error of the source, unless the error has a text already. */
static enum status unreadable(const struct folder_walk *w, enum status st, const char *path) {
    if (!st || w->call->error.text[0])
        return st;
    return store_refuse(&w->call->error, st, "%s/%s: can't be read: %s", w->call->data_dir, path,
                        st == ST_AGAIN
                            ? "its files change too often. Raise the limit on open files, and try again"
                            : store_cause(st));
}

/* Damage ends a backup. A check continues. */
__attribute__((format(printf, 2, 3))) static enum status report(const struct folder_walk *w,
                                                                const char *format, ...) {
    char text[1024];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    for (char *at = text; *at; at++) /* clients choose the names */
        if (iscntrl((unsigned char)*at))
            *at = '?';

    w->call->damaged_count++;
    w->call->damage(w->call->user, text);
    return w->target ? store_refuse(&w->call->error, ST_CORRUPT, "%s is damaged, so no backup was made",
                                    w->call->data_dir)
                     : ST_OK;
}

static enum status report_segment(const struct folder_walk *w, enum file_kind file, int64_t offset,
                                  const char *problem) {
    char stream[256], path[PARTITION_PATH_BYTES];
    catalog_snapshot_stream_name(&w->catalog, w->topic->number.stream_id, stream, sizeof stream);
    partition_snapshot_path(w->check.partition, w->check.segment, file, path);
    return report(w, "topic %.*s, partition %d, offset %" PRId64 " (stream %s): %s: %s", w->topic->name.len,
                  w->topic->name.ptr, w->partition, offset, stream, path, problem);
}

static enum status take_catalog(const struct folder_walk *w, struct catalog_snapshot *s) {
    catalog_snapshot_release(s);
    enum status st = catalog_snapshot_take(w->dir_fd, false, s);
    return st ? store_refuse(&w->call->error, st, "%s/" CATALOG_FILE ": the catalog can't be used: %s",
                             w->call->data_dir, s->reason)
              : ST_OK;
}

/* The server deletes the files of a deleted partition in any order, so a gap there is no damage. */
static enum status report_gap(struct folder_walk *w, int64_t next_offset) {
    char problem[96];
    int32_t count = 0;
    enum status st = take_catalog(w, &w->later_catalog);
    if (!st)
        st = catalog_snapshot_partitions(&w->later_catalog, w->topic->number, &count);
    if (st || w->partition >= count)
        return st;

    snprintf(problem, sizeof problem, "the file ends here, but the log continues at offset %" PRId64,
             next_offset);
    return report_segment(w, SEGMENT_LOG, w->check.end.offset, problem);
}

/* ---- the journal ---- */

static enum status walk_journal(struct folder_walk *w) {
    journal_index_release(&w->journal);
    enum status st = journal_index_load(&w->journal, w->dir_fd);

    for (int32_t i = 0; !st && i < w->journal.files_count; i++) {
        const struct indexed_file *file = &w->journal.files[i];
        if (file->damaged_byte >= 0)
            st = report(w, "%s: the block at byte %" PRId64 " is damaged", file->name, file->damaged_byte);
    }
    return unreadable(w, st, "journal-*");
}

/*
 * After a power cut, the journal can have records beyond the end of the last segment. The copy gets them in
 * that segment. ST_AGAIN: a server has replayed them meanwhile.
 */
static enum status walk_entries(struct folder_walk *w) {
    const struct segment_check *c = &w->check;
    const struct journal_range from = {.topic = w->topic->id,
                                       .segment_base = c->segment->base_offset,
                                       .partition = w->partition,
                                       .position = (uint32_t)c->end.position};
    int64_t end = 0;
    enum status st = journal_index_apply(&w->journal, &from, -1, &end);
    if (end == c->end.position)
        return ST_OK;

    if (!st && w->target)
        st = backup_target_replay(w->target, &w->journal, &from, end);
    if ((!st || st == ST_CORRUPT) && !journal_index_is_current(&w->journal, w->dir_fd)) {
        st = walk_journal(w);
        return st ? st : ST_AGAIN;
    }

    if (st == ST_CORRUPT)
        st = report_segment(w, SEGMENT_LOG, c->end.offset,
                            "the valid records end here, but the journal has later ones");
    return st;
}

/* ---- partitions ---- */

static enum status take_piece(void *walk, int64_t from, int64_t to) {
    struct folder_walk *w = walk;
    w->call->log_bytes += to - from;
    w->call->progress(w->call->user, w->call->log_bytes, w->total_bytes);
    return w->target ? backup_target_append(w->target, &w->check, from, to) : ST_OK;
}

static enum status walk_segment(struct folder_walk *w, const struct partition_snapshot *p, int32_t number) {
    struct snapshot_segment *s = &p->segments[number];
    struct segment_check *c = &w->check;
    const bool is_sealed = number + 1 < p->count;
    const int64_t bytes_before = w->call->log_bytes;
    enum status st = partition_snapshot_open(p, s);

    /* The server cuts off a failed append and writes there again, so a second read must confirm damage. */
    for (int reads = is_sealed ? 1 : 2; !st && reads > 0; reads = c->is_damaged ? reads - 1 : 0) {
        index_release(&c->index);
        *c = (struct segment_check){
            .partition = p, .segment = s, .boot = w->boot, .passed = take_piece, .user = w};
        w->call->log_bytes = bytes_before;
        st = segment_check_run(c);
    }

    if (!st && c->is_damaged) {
        char problem[64];
        snprintf(problem, sizeof problem, "the batch at byte %" PRId64 " is damaged", c->end.position);
        st = report_segment(w, SEGMENT_LOG, c->end.offset, problem);
    }
    if (!st && !c->is_damaged && !is_sealed)
        st = walk_entries(w);
    if (!st && w->target)
        st = backup_target_end_segment(w->target, c, is_sealed);
    else if (!st && c->is_index_damaged)
        st = report_segment(w, SEGMENT_INDEX, s->base_offset,
                            "the index is damaged. No record is lost: delete the file, and it is rebuilt");

    index_release(&c->index);
    file_close(&s->fd);
    return st;
}

static enum status walk_segments(struct folder_walk *w, const struct partition_snapshot *p) {
    enum status st = ST_OK;
    for (int32_t i = 0; !st && i < p->count;) {
        st = walk_segment(w, p, i++);
        if (st || w->check.is_damaged)
            continue;

        const int64_t end = w->check.end.offset;
        while (p->is_merging && i + 1 < p->count && p->segments[i].base_offset < end)
            i++;

        /* A power cut can bring back some of the segments before the start. */
        const int64_t next = i < p->count ? p->segments[i].base_offset : p->start;
        if (i < p->count ? next != end && next > p->start : next > end)
            st = report_gap(w, next);
    }
    return st;
}

static enum status walk_partition(struct folder_walk *w) {
    const int64_t bytes_before = w->call->log_bytes;
    enum status st = ST_AGAIN;
    for (int i = 0; st == ST_AGAIN && i < ATTEMPTS_MAX; i++) {
        struct partition_snapshot p = {
            .dir_fd = w->dir_fd, .folder = w->folder, .files_max = w->call->files_max};
        w->call->log_bytes = bytes_before;
        st = w->target && i > 0 ? backup_target_remove(w->target, w->folder) : ST_OK;

        if (!st)
            st = partition_snapshot_take(&p);
        if (!st && w->target)
            st = backup_target_partition(w->target, &p);
        if (!st)
            st = walk_segments(w, &p);
        partition_snapshot_release(&p);
    }
    return unreadable(w, st, w->folder);
}

/* ---- topics ---- */

static void go_to(struct folder_walk *w, const struct catalog_topic *topic, int32_t partition) {
    const struct topic_number n = topic->number;
    w->topic = topic;
    w->partition = partition;
    snprintf(w->folder, sizeof w->folder, "topics/%u/%u/%d", n.stream_id, n.topic_id, partition);
}

static enum status measure_file(void *walk, int folder_fd, const char *name) {
    struct folder_walk *w = walk;
    struct stat file;
    if (file_name_offset(name, SEGMENT_LOG) >= 0 && fstatat(folder_fd, name, &file, 0) == 0)
        w->total_bytes += file.st_size;
    return ST_OK;
}

static enum status measure_topic(void *walk, const struct catalog_topic *topic) {
    struct folder_walk *w = walk;
    if (topic->partitions_count > STORE_PARTS_MAX)
        return ST_CORRUPT;

    for (int32_t i = 0; i < topic->partitions_count; i++) {
        go_to(w, topic, i);
        (void)!file_each_name(w->dir_fd, w->folder, measure_file, w); /* walk_partition reports errors */
    }
    return ST_OK;
}

static enum status walk_topic(void *walk, const struct catalog_topic *topic) {
    struct folder_walk *w = walk;
    w->call->topics_count++;
    w->call->partitions_count += topic->partitions_count;

    enum status st = ST_OK;
    for (int32_t i = 0; !st && i < topic->partitions_count; i++) {
        go_to(w, topic, i);
        st = walk_partition(w);
    }
    return st;
}

/* Remove from the copy those partitions that the later catalog does not have. */
static enum status remove_if_deleted(void *walk, const struct catalog_topic *topic) {
    struct folder_walk *w = walk;
    int32_t count = 0;
    enum status st = catalog_snapshot_partitions(&w->later_catalog, topic->number, &count);

    for (int32_t i = count; !st && i < topic->partitions_count; i++) {
        go_to(w, topic, i);
        st = backup_target_remove(w->target, w->folder);
    }
    return st;
}

static enum status each_topic(struct folder_walk *w,
                              enum status (*fn)(void *, const struct catalog_topic *)) {
    return unreadable(w, catalog_each_topic(w->catalog.catalog, fn, w), CATALOG_FILE);
}

/* ---- the folder ---- */

static enum status ignore_change(void *user, const struct offsets_change *change) {
    (void)user, (void)change;
    return ST_OK;
}

/* Whether no server has used the folder since an orderly stop, so that no write can be unfinished. */
static bool is_stopped(const struct folder_walk *w) {
    struct run_file now;
    return w->run.state == RUN_STOPPED && !run_file_find(w->dir_fd, &now) && now.state == RUN_STOPPED;
}

static enum status walk_offsets(const struct folder_walk *w) {
    struct offsets_file file = {.fd = -1};
    struct offsets_load load = {.apply = ignore_change};
    enum status st = file_open(w->dir_fd, OFFSETS_FILE, O_RDONLY, &file.fd);
    if (st == ST_NOT_FOUND)
        return ST_OK;

    if (!st)
        st = offsets_file_load(&file, &load);
    if (st == ST_CORRUPT)
        st = report(w, OFFSETS_FILE ": %s", load.reason);
    else if (!st && w->target)
        st = backup_target_offsets(w->target, &file);
    else if (!st && load.torn_bytes >= OFFSETS_ENTRY_HEADER_BYTES && is_stopped(w))
        st = report(w, OFFSETS_FILE ": the end is damaged from byte %" PRId64 " on; a start cuts it off",
                    file.end);
    file_close(&file.fd);
    return unreadable(w, st, OFFSETS_FILE);
}

static enum status report_listed(void *walk, const char *problem) {
    return report(walk, "%s", problem);
}

static enum status walk_init(struct folder_walk *w, struct store_inspection *call) {
    *w = (struct folder_walk){.call = call, .dir_fd = -1, .boot = store_boot_hash()};
    enum status st = file_open(AT_FDCWD, call->data_dir, O_RDONLY | O_DIRECTORY, &w->dir_fd);
    if (!st)
        st = run_file_find(w->dir_fd, &w->run);
    if (!st && w->run.state == RUN_INCOMPLETE)
        return store_refuse(&call->error, ST_CORRUPT, "%s" RUN_INCOMPLETE_TEXT, call->data_dir);

    if (!st && faccessat(w->dir_fd, CATALOG_FILE, F_OK, 0) != 0)
        st = file_status(errno);
    if (st == ST_NOT_FOUND)
        return store_refuse(&call->error, st, "%s is not a data folder: " CATALOG_FILE " is missing",
                            call->data_dir);
    return unreadable(w, st, "");
}

static enum status walk_all(struct folder_walk *w) {
    enum status st = walk_offsets(w);
    if (!st)
        st = walk_journal(w);
    if (!st)
        st = take_catalog(w, &w->catalog);
    if (!st)
        st = unreadable(w, backup_list_check(w->dir_fd, &w->catalog, report_listed, w), BACKUP_LIST_FILE);
    if (!st)
        st = each_topic(w, measure_topic);

    /* Another disk may compress, so only the attempt shows whether the copy fits there. */
    if (!st && w->target && w->target->shares_disk)
        st = backup_target_check_room(w->target, w->total_bytes);
    return st ? st : each_topic(w, walk_topic);
}

static void walk_release(struct folder_walk *w) {
    catalog_snapshot_release(&w->catalog);
    catalog_snapshot_release(&w->later_catalog);
    journal_index_release(&w->journal);
    file_close(&w->dir_fd);
}

enum status store_verify(struct store_inspection *call) {
    struct folder_walk w;
    enum status st = walk_init(&w, call);
    if (!st)
        st = walk_all(&w);
    walk_release(&w);
    return st;
}

enum status store_backup(struct store_inspection *call, const char *target_dir) {
    struct folder_walk w;
    struct backup_target target = {.dir_fd = -1, .segment_fd = -1};
    enum status st = walk_init(&w, call);
    if (!st)
        st = backup_target_init(&target, target_dir, w.dir_fd, &call->error);
    w.target = &target;
    if (!st)
        st = walk_all(&w);

    if (!st)
        st = take_catalog(&w, &w.later_catalog);
    if (!st)
        st = each_topic(&w, remove_if_deleted);
    if (!st) /* the server may have begun another epoch */
        st = unreadable(&w, run_file_find(w.dir_fd, &w.run), "");
    if (!st)
        st = backup_target_finish(&target, &w.later_catalog, w.run.epoch);

    call->has_other_owner = target.has_other_owner;
    backup_target_release(&target);
    walk_release(&w);
    return st;
}
