/* The segments of one partition in a walk, and the journal that continues the last one. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "store/inspect/folder_walk.h"
#include "store/inspect/missing_segments.h"
#include "store/inspect/segment_repair.h"
#include "store/journal/journal_plan.h"
#include "store/scan.h"

#define ATTEMPTS_MAX 20 /* for a partition that has more segments than can be kept open */

struct partition_walk {
    struct folder_walk *walk;
    struct partition_snapshot files;
    int64_t end; /* the segments so far have the offsets before this one */

    /* Of the current segment: */
    struct segment_check check;
    struct listed_file *listed; /* NULL: no list has it */
    char problem[160];          /* empty: none */
};

__attribute__((format(printf, 2, 3))) static void set_problem(struct partition_walk *p, const char *format,
                                                              ...) {
    va_list args;
    va_start(args, format);
    vsnprintf(p->problem, sizeof p->problem, format, args);
    va_end(args);
}

static void report_segment(const struct partition_walk *p, enum file_kind file, int64_t offset,
                           const char *problem) {
    char stream[256], path[PARTITION_PATH_BYTES];
    const struct folder_walk *w = p->walk;
    catalog_snapshot_stream_name(&w->catalog, w->topic->number.stream_id, stream, sizeof stream);
    partition_snapshot_path(&p->files, p->check.segment, file, path);

    walk_report(w, "topic %.*s, partition %d, offset %" PRId64 " (stream %s): %s: %s", w->topic->name.len,
                w->topic->name.ptr, w->partition, offset, stream, path, problem);
    if (p->listed && file == SEGMENT_LOG)
        p->listed->is_reported = true;
}

/* ---- the journal ---- */

enum status walk_journal(struct folder_walk *w) {
    journal_index_release(&w->journal);
    const enum status st = w->list.is_of_backup ? ST_OK : journal_index_load(&w->journal, w->dir_fd);

    for (int32_t i = 0; !st && i < w->journal.files_count; i++) {
        const struct indexed_file *file = &w->journal.files[i];
        if (file->damaged_byte < 0)
            continue;

        walk_report(w, "%s: the block at byte %" PRId64 " is %s", file->name, file->damaged_byte,
                    file->read_error ? "unreadable" : "damaged");
        walk_note(w, "lost: after a power cut, the last records of any partition may have been only there. "
                     "The other blocks are replayed");
        w->is_journal_damaged = w->call->has_other_loss = true;
    }
    return walk_failed(w, st, "journal-*");
}

static struct journal_range entries_from(const struct partition_walk *p, int64_t position) {
    return (struct journal_range){.topic = p->walk->topic->id,
                                  .segment_base = p->check.segment->base_offset,
                                  .partition = p->walk->partition,
                                  .position = (uint32_t)position};
}

/*
 * After a power cut, the journal can have records beyond the end of the last segment. The copy gets them in
 * that segment. ST_AGAIN: a server has replayed them meanwhile.
 */
static enum status check_entries(struct partition_walk *p) {
    struct folder_walk *w = p->walk;
    const struct journal_range from = entries_from(p, p->check.end.position);
    int64_t end = 0;
    enum status st = journal_index_apply(&w->journal, &from, -1, &end);
    if (end == p->check.end.position)
        return ST_OK;

    if (!st && w->target)
        st = backup_target_replay(w->target, &w->journal, &from, end);
    if ((!st || st == ST_CORRUPT) && !journal_index_is_current(&w->journal, w->dir_fd)) {
        st = walk_journal(w);
        return st ? st : ST_AGAIN;
    }

    if (st == ST_CORRUPT)
        set_problem(p, "the valid records end here, but the journal has later ones");
    return st == ST_CORRUPT ? ST_OK : st;
}

/* Do what a start would do, because the journal is set aside. The lost block's records may be unsynced too. */
static enum status replay_in_place(const struct partition_walk *p) {
    char path[PARTITION_PATH_BYTES];
    const struct folder_walk *w = p->walk;
    const struct journal_range from = entries_from(p, p->check.marks.synced.position);
    int64_t end = 0;
    int fd = -1;
    partition_snapshot_path(&p->files, p->check.segment, SEGMENT_LOG, path);

    enum status st = repair_files_begin(w->files);
    if (!st)
        st = file_open(w->dir_fd, path, O_RDWR, &fd);
    if (!st)
        st = journal_index_apply(&w->journal, &from, fd, &end);
    if (!st || st == ST_CORRUPT) /* the check has shown that the file has the bytes between the entries */
        st = file_sync(fd);

    file_close(&fd);
    return st;
}

/* ---- checking a segment ---- */

static bool overlaps(const struct partition_walk *p) {
    return p->check.segment->base_offset < p->end;
}

static enum status take_piece(void *walk, int64_t from, int64_t to) {
    const struct partition_walk *p = walk;
    struct folder_walk *w = p->walk;
    w->call->log_bytes += to - from;
    w->call->progress(w->call->user, w->call->log_bytes, w->total_bytes);
    return w->target && !overlaps(p) ? backup_target_append(w->target, &p->check, from, to) : ST_OK;
}

static bool is_last_file(const struct partition_snapshot *files, const struct snapshot_segment *s) {
    for (s++; s < files->segments + files->count; s++)
        if (!s->is_missing)
            return false;
    return true;
}

static enum status check_segment(struct partition_walk *p, struct snapshot_segment *s) {
    char path[PARTITION_PATH_BYTES];
    struct folder_walk *w = p->walk;
    struct segment_check *c = &p->check;
    const bool is_last = is_last_file(&p->files, s);
    const int64_t bytes_before = w->call->log_bytes;
    enum status st = partition_snapshot_open(&p->files, s);
    partition_snapshot_path(&p->files, s, SEGMENT_LOG, path);

    /* The server cuts off a failed append and writes there again, so a second read must confirm damage. */
    for (int reads = is_last && !w->repair ? 2 : 1; !st && reads > 0; reads = c->is_damaged ? reads - 1 : 0) {
        walk_check_list(w);
        p->listed = backup_list_find(&w->list, path);
        index_release(&c->index);
        *c = (struct segment_check){.partition = &p->files,
                                    .segment = s,
                                    .is_last = is_last,
                                    .is_complete = p->listed && p->listed->fault != LISTED_EXTRA,
                                    .boot = w->boot,
                                    .passed = take_piece,
                                    .user = p};

        w->call->log_bytes = bytes_before;
        st = segment_check_run(c);
    }
    return st;
}

/* Set p->problem if the segment lacks batches, or does not fit between its neighbours. */
static enum status find_problem(struct partition_walk *p) {
    const struct segment_check *c = &p->check;
    const struct snapshot_segment *next = partition_snapshot_next(&p->files, c->segment, c->end.offset);
    const int64_t continued = next ? next->base_offset : p->files.start;
    p->problem[0] = '\0';

    /* A power cut can bring back some of the segments before the start. */
    const bool has_gap = continued > c->end.offset && (!next || continued > p->files.start);

    if (c->segment->is_missing)
        set_problem(p, "the file is missing");
    else if (p->listed && p->listed->fault == LISTED_SHORT && (c->is_damaged || has_gap || !next))
        listed_file_problem(p->listed, p->problem);
    else if (c->read_error)
        set_problem(p, "the batch at byte %" PRId64 " is damaged: %s", c->end.position,
                    strerror(c->read_error));
    else if (c->is_damaged || (next && c->end.position < c->size_bytes))
        set_problem(p, "the batch at byte %" PRId64 " is damaged", c->end.position);
    else if (has_gap)
        set_problem(p, "the file ends here, but the log continues at offset %" PRId64, continued);
    else if (c->is_last && !next && walk_committed_end(p->walk) > c->end.offset && walk_is_stopped(p->walk))
        set_problem(p, "the file ends here, but a group has committed offset %" PRId64,
                    walk_committed_end(p->walk));
    else if (c->is_last)
        return check_entries(p);
    return ST_OK;
}

/* A segment that looks sound can have a gap from an earlier repair, or be followed by one that left no trace. */
static enum status compare_with_backup(struct partition_walk *p, struct segment_repair estimate) {
    struct salvaged_batch later = {0};
    enum status st =
        p->check.is_last ? backup_source_read(p->walk->source, p->check.end.offset, &later) : ST_OK;
    if (!st && (later.payload || p->check.may_have_gap))
        st = segment_repair_run(&estimate, SEGMENT_ESTIMATE);

    if (!st && estimate.restored_count > 0)
        set_problem(p, "the backup has records for a gap in the file, or after its end");
    return st;
}

/* ---- the result of a segment ---- */

/* The server deletes the files of a deleted partition in any order. ST_CANCELED: that is the case. */
static enum status check_not_deleted(struct folder_walk *w) {
    int32_t count = 0;
    enum status st = walk_take_catalog(w, &w->later_catalog);
    if (!st)
        st = catalog_snapshot_partitions(&w->later_catalog, w->topic->number, &count);
    return !st && w->partition >= count ? ST_CANCELED : st;
}

static enum status handle_problem(struct partition_walk *p, struct segment_repair r) {
    struct folder_walk *w = p->walk;
    enum status st = w->repair ? ST_OK : check_not_deleted(w);

    /* A backup is whole if the corrupt batches were deleted. */
    const bool may_be_deleted = w->target && p->check.end.offset < p->files.start;
    if (!st && may_be_deleted)
        st = segment_repair_run(&r, SEGMENT_ESTIMATE);
    if (st)
        return st;
    const bool is_quiet = may_be_deleted && r.lost_count == 0 && !r.is_end_unknown;
    if (!is_quiet)
        report_segment(p, SEGMENT_LOG, p->check.end.offset, p->problem);

    r.end = p->check.end.offset;
    if (w->target || w->repair)
        st = segment_repair_run(&r, is_quiet ? SEGMENT_WRITE_QUIETLY : SEGMENT_WRITE);
    p->end = r.end;
    return st;
}

/* Root can read a file that it has copied into the directory, but the server cannot. */
static bool is_closed_to_server(const struct partition_walk *p) {
    const struct stat *owner = &p->walk->owner;
    struct stat file;
    return owner->st_uid != 0 && fstat(p->check.segment->fd, &file) == 0 && file.st_uid == 0 &&
           file.st_gid == 0 && !(file.st_mode & (owner->st_gid == 0 ? S_IRGRP : S_IROTH));
}

static enum status accept_segment(struct partition_walk *p) {
    char index_path[PARTITION_PATH_BYTES];
    const struct folder_walk *w = p->walk;
    const struct segment_check *c = &p->check;
    p->end = c->end.offset;
    if (w->target)
        return backup_target_end_segment(w->target, c, !c->is_last);

    if (is_closed_to_server(p))
        report_segment(p, SEGMENT_LOG, c->segment->base_offset,
                       "only root can read the file. Give it to the server's user with chown: "
                       "this file needs no repair");
    if (c->is_index_damaged)
        report_segment(p, SEGMENT_INDEX, c->segment->base_offset,
                       "the index is damaged. No record is lost: it can be rebuilt");

    partition_snapshot_path(&p->files, c->segment, SEGMENT_INDEX, index_path);
    const enum status st =
        w->files && c->is_index_damaged ? repair_files_set_aside(w->files, index_path) : ST_OK;
    if (st || !w->files || !c->is_last)
        return st;
    if (w->is_journal_damaged)
        return replay_in_place(p);

    /* After a kill, a journal file can be lost without a trace. Its records are then only in the page cache. */
    return walk_is_stopped(w) ? ST_OK : file_sync(c->segment->fd);
}

/* Of the valid batches before any damage. A repair of the segment lists the gaps that remain. */
static enum status list_gaps(const struct partition_walk *p) {
    const struct segment_check *c = &p->check;
    struct batch_header h;
    const uint8_t *payload;
    struct scan scan;
    enum status st;

    scan_init(&scan, c->segment->fd, &(struct index_point){0, c->segment->base_offset, INT64_MIN},
              c->end.position);
    while (!(st = scan_next(&scan, &h, &payload)))
        if (walk_is_gap(p->walk, &h, payload))
            walk_report_gap(p->walk, h.base_offset > p->files.start ? h.base_offset : p->files.start,
                            batch_next_offset(&h));

    scan_release(&scan);
    return st == ST_NOT_FOUND || st == ST_CORRUPT ? ST_OK
                                                  : st; /* a server may have cut off a failed append */
}

static enum status judge_segment(struct partition_walk *p) {
    const struct segment_repair repair = {.walk = p->walk, .check = &p->check};
    enum status st = find_problem(p);
    if (!st && !p->problem[0] && p->walk->source)
        st = compare_with_backup(p, repair);
    if (!st && p->check.may_have_gap && !p->walk->target && !(p->problem[0] && p->walk->repair))
        st = list_gaps(p);
    if (st)
        return st;
    return p->problem[0] ? handle_problem(p, repair) : accept_segment(p);
}

/* A segment that begins within an earlier one is from another copy, and may have another history. */
static enum status leave_out(const struct partition_walk *p) {
    const struct segment_check *c = &p->check;
    const int64_t base = c->segment->base_offset;
    report_segment(p, SEGMENT_LOG, base, "the file begins within an earlier segment");

    if (c->end.offset > base)
        walk_note(p->walk,
                  "left out: its records from offset %" PRId64 " to %" PRId64 ", which are from another copy",
                  base, c->end.offset - 1);
    if (c->is_last && c->end.offset > p->end)
        walk_note(p->walk,
                  "lost: any offsets from %" PRId64 " on. New records get them, in a new leader epoch",
                  p->end);
    p->walk->call->has_other_loss |= c->end.offset > p->end;
    return segment_repair_set_aside(p->walk, base);
}

static enum status walk_segment(struct partition_walk *p, struct snapshot_segment *s) {
    /* An interrupted compaction leaves the segments that it has replaced. */
    const struct snapshot_segment *next = partition_snapshot_next(&p->files, s, p->end);
    if (s->base_offset < p->end &&
        (s->is_missing || (p->files.is_merging && next && next->base_offset == p->end)))
        return ST_OK;

    enum status st = check_segment(p, s);
    if (!st)
        st = overlaps(p) ? leave_out(p) : judge_segment(p);

    index_release(&p->check.index);
    file_close(&s->fd);
    return st;
}

enum status walk_partition(struct folder_walk *w) {
    const int32_t segments_max = w->call->files_max - JOURNAL_FILES_MAX;
    const int64_t bytes_before = w->call->log_bytes;
    enum status st =
        w->source ? backup_source_select(w->source, w->catalog.catalog, w->topic, w->partition, w->folder)
                  : ST_OK;

    for (int i = 0; i == 0 ? !st : st == ST_AGAIN && i < ATTEMPTS_MAX && !w->repair; i++) {
        struct partition_walk p = {
            .walk = w, .files = {.dir_fd = w->dir_fd, .folder = w->folder, .files_max = segments_max}};
        w->call->log_bytes = bytes_before;
        st = w->target && i > 0 ? backup_target_remove(w->target, w->folder) : ST_OK;

        if (!st)
            st = partition_snapshot_take(&p.files);
        walk_check_list(w);
        if (!st)
            st = missing_segments_find(w, &p.files);
        if (!st && w->target)
            st = backup_target_partition(w->target, &p.files);

        for (int32_t number = 0; !st && number < p.files.count; number++)
            st = walk_segment(&p, &p.files.segments[number]);
        partition_snapshot_release(&p.files);
    }
    return walk_failed(w, st == ST_CANCELED ? ST_OK : st, w->folder);
}
