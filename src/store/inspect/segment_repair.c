#include "store/inspect/segment_repair.h"

#include <inttypes.h>
#include <stdio.h>

#include "store/inspect/segment_rebuild.h"

/* The file of a segment as it is, and as the journal would make it. */
struct segment_sources {
    struct segment_salvage file, replayed;
};

static int64_t greater(int64_t a, int64_t b) {
    return a > b ? a : b;
}

/* Only a file from compaction can reach into later segments, and never into the last one. */
static int64_t offsets_end_of(const struct segment_check *c, int64_t size_bytes) {
    const struct partition_snapshot *p = c->partition;
    const struct snapshot_segment *last = &p->segments[p->count - 1], *next = c->segment + 1;
    while (next <= last && next->is_missing)
        next++;

    if (next > last)
        return size_bytes > 0 && c->marks.synced.position == size_bytes
                   ? c->marks.synced.offset
                   : c->segment->base_offset + UINT32_MAX;
    return p->is_merging ? last->base_offset : greater(next->base_offset, c->marks.synced.offset);
}

static enum status salvage_sources(const struct segment_repair *r, struct segment_sources *out) {
    const struct folder_walk *w = r->walk;
    const struct segment_check *c = r->check;
    struct segment_salvage *file = &out->file;
    int64_t journaled_end = 0;
    *file = (struct segment_salvage){
        .fd = c->segment->fd,
        .size_bytes = c->size_bytes,
        .segment = {.topic = w->topic->id,
                    .segment_base = c->segment->base_offset,
                    .partition = w->partition},
        .checked = c->end,
        .offsets_end = offsets_end_of(c, c->size_bytes),
    };

    (void)journal_index_apply(&w->journal, &file->segment, -1, &journaled_end);
    if (journaled_end <= c->end.position || !journal_index_is_current(&w->journal, w->dir_fd))
        return segment_salvage_run(file);

    out->replayed = *file;
    out->replayed.journal = &w->journal;
    out->replayed.dir_fd = w->dir_fd;
    out->replayed.checked = (struct index_point){0};
    out->replayed.size_bytes = greater(c->size_bytes, journaled_end);
    out->replayed.offsets_end = offsets_end_of(c, out->replayed.size_bytes);
    const enum status st = segment_salvage_run(file);
    return st ? st : segment_salvage_run(&out->replayed);
}

/* Whether the headers or the index account for every byte that the last segment is known to have had. */
static bool is_end_known(const struct segment_repair *r, const struct segment_sources *s) {
    char path[PARTITION_PATH_BYTES];
    const struct segment_check *c = r->check;
    partition_snapshot_path(c->partition, c->segment, SEGMENT_LOG, path);
    const struct listed_file *listed = backup_list_find(&r->walk->list, path);

    const int64_t read_bytes = greater(s->file.end.position, s->replayed.end.position);
    const int64_t size =
        greater(greater(c->size_bytes, s->replayed.size_bytes), listed ? listed->size_bytes : 0);
    if (!listed && (c->segment->is_missing || c->marks.synced.position > size))
        return false;
    return greater(read_bytes, c->marks.synced.position) >= size;
}

/* An earlier repair ends a log with such a segment, possibly within a batch that the backup has. */
static bool is_unused_last(const struct folder_walk *w, const struct partition_snapshot *p,
                           const struct snapshot_segment *s) {
    char path[PARTITION_PATH_BYTES];
    const struct journal_range entries = {
        .topic = w->topic->id, .partition = w->partition, .segment_base = s->base_offset};
    struct index_marks marks = {0};
    int64_t size = 0;
    if (s != &p->segments[p->count - 1] || s->fd < 0 || file_size(s->fd, &size) || size > 0)
        return false;

    partition_snapshot_path(p, s, SEGMENT_INDEX, path);
    (void)index_load(p->dir_fd, path, s->base_offset, NULL, &marks);
    return marks.written.position == 0 && !journal_index_first(&w->journal, &entries);
}

static void find_range(struct segment_repair *r, const struct segment_sources *s,
                       struct segment_rebuild *out) {
    const struct segment_check *c = r->check;
    const struct partition_snapshot *p = c->partition;
    const int64_t valid_end = greater(s->file.end.offset, s->replayed.end.offset);
    const struct snapshot_segment *next = partition_snapshot_next(p, c->segment, valid_end);
    out->is_last = !next || (c->may_have_gap && r->walk->source && is_unused_last(r->walk, p, next));
    if (next) {
        out->end = next->base_offset;
        return;
    }

    /* Offsets that clients may know are not used again. */
    const int64_t stored_end = greater(valid_end, c->marks.synced.offset);
    out->end = greater(greater(stored_end, p->start), walk_committed_end(r->walk));
    r->is_end_unknown = !is_end_known(r, s) || out->end > stored_end;
}

static bool has_clean_mark(const struct partition_snapshot *p) {
    for (int32_t i = 0; i < p->markers_count; i++)
        if (p->markers[i].kind == PARTITION_CLEAN)
            return true;
    return false;
}

/* Only the backup may show it, if the directory has lost its marks and the policy has changed since. */
static enum status check_compacted(const struct segment_repair *r, bool *out) {
    const struct backup_source *backup = r->walk->source;
    struct store_setting *settings = NULL;
    int32_t count = 0;
    *out = has_clean_mark(r->check->partition) || (backup && has_clean_mark(&backup->partition));

    const enum status st =
        catalog_settings_get(r->walk->catalog.catalog, r->walk->topic->number, &settings, &count);
    for (int32_t i = 0; !st && i < count; i++)
        *out |= strcmp(settings[i].key, "cleanup.policy") == 0 && strstr(settings[i].value, "compact");
    mem_free(settings);
    return st;
}

/* A missing file gets the time of the next one, or else retention would wait for the new file to age. */
static int64_t written_ms_of(const struct segment_check *c) {
    const struct partition_snapshot *p = c->partition;
    for (const struct snapshot_segment *s = c->segment; s < p->segments + p->count; s++) {
        char path[PARTITION_PATH_BYTES];
        int64_t written_ms = 0;
        partition_snapshot_path(p, s, SEGMENT_LOG, path);
        if (!file_written_ms(p->dir_fd, path, &written_ms))
            return written_ms;
    }
    return 0;
}

/* Restored records may be outdated, so compaction must not count their offsets as clean. */
static enum status remove_clean_marks(const struct segment_repair *r) {
    const struct partition_snapshot *p = r->check->partition;
    enum status st = ST_OK;
    for (int32_t i = 0; !st && i < p->markers_count; i++) {
        char path[PARTITION_PATH_BYTES];
        file_name_path(p->folder, p->markers[i], path);
        if (p->markers[i].kind == PARTITION_CLEAN && p->markers[i].offset > r->check->segment->base_offset)
            st = repair_files_set_aside(r->walk->files, path);
    }
    return st;
}

/* The start may be known only from the backup. */
static enum status store_start(const struct segment_repair *r) {
    char path[PARTITION_PATH_BYTES];
    const struct partition_snapshot *p = r->check->partition;
    file_name_path(p->folder, (struct file_name){.kind = PARTITION_START, .offset = p->start}, path);

    enum status st = repair_files_begin(r->walk->files);
    if (!st)
        st = file_make_folders(p->dir_fd, p->folder);
    return st || p->start == 0 ? st : file_make_empty(p->dir_fd, path);
}

static enum status install(const struct segment_repair *r, const struct segment_rebuild *rebuild) {
    const struct folder_walk *w = r->walk;
    enum status st = w->files && r->restored_count > 0 ? remove_clean_marks(r) : ST_OK;
    if (!st && w->files && r->check->partition->is_start_unknown)
        st = store_start(r);

    /* Otherwise a repeated repair would take a new segment for one of another copy. */
    for (int32_t i = 0; !st && w->files && w->list.is_present && i < rebuild->writer->count; i++) {
        char path[PARTITION_PATH_BYTES];
        file_name_path(
            w->folder,
            (struct file_name){.kind = SEGMENT_LOG, .offset = rebuild->writer->segments[i].base_offset},
            path);
        st = backup_list_find(&w->list, path) ? ST_OK : backup_list_allow(w->dir_fd, path);
    }
    return st ? st : segment_writer_finish(rebuild->writer, r->end);
}

static void note_end(const struct segment_repair *r) {
    const struct partition_snapshot *p = r->check->partition;
    const bool lacks_start = p->is_start_unknown && r->check->segment == p->segments &&
                             r->check->segment->base_offset > p->start && r->restored_count == 0;
    r->walk->call->has_other_loss |= r->is_end_unknown || lacks_start;

    if (lacks_start)
        walk_note(r->walk, "lost: offsets %" PRId64 " to %" PRId64 ", unless retention had deleted them",
                  p->start, r->check->segment->base_offset - 1);
    if (r->is_end_unknown)
        walk_note(r->walk,
                  "lost: any offsets from %" PRId64 " on. New records get them, in a new leader epoch",
                  r->end);
    else if (r->lost_count == 0 && !lacks_start)
        walk_note(r->walk, r->check->may_have_gap ? "no further record is lost" : "no record is lost");
}

enum status segment_repair_run(struct segment_repair *r, enum segment_action action) {
    struct folder_walk *w = r->walk;
    struct segment_sources sources = {0};
    struct segment_writer writer = {
        .dir_fd = w->target ? w->target->dir_fd : w->dir_fd,
        .folder = w->folder,
        .files = w->files,
        .written_wall_ms = written_ms_of(r->check),
        .fd = -1,
    };
    struct segment_rebuild rebuild = {
        .walk = w,
        .partition = r->check->partition,
        .file = &sources.file,
        .replayed = &sources.replayed,
        .writer = action != SEGMENT_ESTIMATE && (w->target || w->files) ? &writer : NULL,
        .prints = action == SEGMENT_WRITE,
        .offset = r->check->segment->base_offset,
    };

    enum status st = w->target ? backup_target_check_room(w->target, r->check->size_bytes) : ST_OK;
    if (!st)
        st = check_compacted(r, &rebuild.is_compacted);
    if (!st)
        st = salvage_sources(r, &sources);
    if (!st) {
        find_range(r, &sources, &rebuild);
        st = segment_rebuild_run(&rebuild);
    }

    r->end = rebuild.offset;
    r->lost_count = rebuild.lost_count;
    r->restored_count = rebuild.restored_count;
    r->is_end_unknown |= rebuild.offset > rebuild.end;
    if (!st && rebuild.prints)
        note_end(r);
    if (!st && rebuild.writer)
        st = install(r, &rebuild);

    segment_writer_release(&writer);
    segment_salvage_release(&sources.file);
    segment_salvage_release(&sources.replayed);
    return st;
}

enum status segment_repair_set_aside(const struct folder_walk *w, int64_t base_offset) {
    static const enum file_kind kinds[] = {SEGMENT_INDEX, SEGMENT_LOG};
    enum status st = ST_OK;

    for (size_t i = 0; !st && w->files && i < COUNT_OF(kinds); i++) {
        char path[PARTITION_PATH_BYTES];
        file_name_path(w->folder, (struct file_name){.kind = kinds[i], .offset = base_offset}, path);
        st = repair_files_set_aside(w->files, path);
    }
    return st;
}
