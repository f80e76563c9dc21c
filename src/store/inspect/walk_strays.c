/* The files of a walk that the list or the catalog does not have, and the listed ones that are missing. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "store/catalog/catalog_copy.h"
#include "store/inspect/catalog_mend.h"
#include "store/inspect/catalog_repair.h"
#include "store/inspect/folder_walk.h"
#include "store/inspect/segment_repair.h"

/* A file in the directory of a partition. */
struct partition_file {
    struct topic_number topic;
    int32_t partition;
    struct file_name name;
};

/* Also sets w->folder. False: the store writes no such path. */
static bool read_path(struct folder_walk *w, const char *path, struct partition_file *out) {
    unsigned long numbers[3] = {0};
    const char *at = strchr(path, '/');
    for (size_t i = 0; at && *at == '/' && i < COUNT_OF(numbers); i++) {
        char *end;
        numbers[i] = strtoul(at + 1, &end, 10);
        at = end;
    }
    if (numbers[0] - 1 >= INT32_MAX || numbers[1] - 1 >= INT32_MAX || numbers[2] >= STORE_PARTS_MAX - 1)
        return false;

    *out = (struct partition_file){.topic = {(uint32_t)numbers[0], (uint32_t)numbers[1]},
                                   .partition = (int32_t)numbers[2]};
    const size_t len = (size_t)snprintf(w->folder, sizeof w->folder, "topics/%u/%u/%d", out->topic.stream_id,
                                        out->topic.topic_id, out->partition);
    return strncmp(path, w->folder, len) == 0 && path[len] == '/' &&
           file_name_read(path + len + 1, &out->name);
}

/* ---- the list ---- */

static void report_listed(const struct folder_walk *w, struct listed_file *file) {
    char problem[BACKUP_PROBLEM_BYTES];
    walk_report(w, "%s: %s", file->path, listed_file_problem(file, problem));
    file->is_reported = true;
}

/* Where an extra segment lies among the listed ones of its partition. */
struct listed_neighbours {
    bool has_earlier, has_later;
    int64_t last_base; /* of the listed segments; -1: there is none */

    /* The other extra segments. */
    bool has_earlier_extra;
    int64_t next_extra; /* INT64_MAX: none */
};

static struct listed_neighbours neighbours_of(const struct folder_walk *w,
                                              const struct partition_file *segment) {
    char prefix[WALK_FOLDER_BYTES + 1];
    const int len = snprintf(prefix, sizeof prefix, "%s/", w->folder);
    struct listed_neighbours found = {.last_base = -1, .next_extra = INT64_MAX};

    for (struct listed_file *f = backup_list_next(&w->list, prefix, NULL); f;
         f = backup_list_next(&w->list, prefix, f)) {
        const int64_t base = file_name_offset(f->path + len, SEGMENT_LOG);
        const bool is_earlier = base >= 0 && base < segment->name.offset;
        const bool is_later = base > segment->name.offset;
        if (f->fault == LISTED_EXTRA) {
            found.has_earlier_extra |= is_earlier;
            found.next_extra = is_later ? MIN(found.next_extra, base) : found.next_extra;
        } else {
            found.has_earlier |= is_earlier;
            found.has_later |= is_later;
            found.last_base = MAX(found.last_base, base);
        }
    }
    return found;
}

/* The catalog is as old as the list. An empty segment is from an interrupted repair. */
static enum status keep_newer(struct folder_walk *w, struct listed_file *file) {
    file->is_reported = file->found_bytes == 0 && w->was_interrupted;
    w->has_newer_segment |= file->found_bytes > 0;
    if (!w->repair || file->found_bytes == 0)
        return ST_OK;

    report_listed(w, file);
    walk_note(w, "the segment stays. It is newer than the catalog, which may lack changes of settings, users "
                 "and ACLs");
    w->repair->is_paused = true;
    if (!w->files)
        return ST_OK;

    const enum status st = repair_files_begin(w->files);
    return st ? st : catalog_copy_retire(w->dir_fd);
}

/* The end of a segment by its index, which may lag. */
static struct index_point indexed_end(const struct folder_walk *w, int64_t base) {
    char path[PARTITION_PATH_BYTES];
    struct index_marks marks = {0};
    file_name_path(w->folder, (struct file_name){.kind = SEGMENT_INDEX, .offset = base}, path);

    const bool has_end = !index_load(w->dir_fd, path, base, NULL, &marks) && marks.written.offset > base;
    return has_end ? marks.written : (struct index_point){.offset = base};
}

/*
 * The offsets beyond a backup that was copied over the directory, up to the end of this extra segment. The copy
 * has also cut the backup's last segment back, so the loss begins at its end, and has no gaps.
 */
static void note_newer_records(const struct folder_walk *w, const struct partition_file *segment,
                               int64_t size_bytes) {
    char name[CATALOG_NAME_BYTES];
    const int64_t base = segment->name.offset;
    const struct listed_neighbours around = neighbours_of(w, segment);
    const int64_t kept_end = around.last_base >= 0 ? indexed_end(w, around.last_base).offset : 0;
    const struct index_point end = indexed_end(w, base);

    const bool is_last = around.next_extra == INT64_MAX;
    const int64_t first = around.has_earlier_extra ? MAX(base, kept_end) : kept_end;
    const int64_t next = is_last ? end.offset : around.next_extra;

    catalog_snapshot_topic_name(&w->catalog, segment->topic, name, sizeof name);
    const char *topic = name[0] ? name : "(newer than the backup)";
    if (next > first)
        walk_note(w, "lost: offsets %" PRId64 " to %" PRId64 " of topic %s, partition %d", first, next - 1,
                  topic, segment->partition);
    if (is_last && end.position < size_bytes)
        walk_note(w, "lost: any offsets from %" PRId64 " on, of topic %s, partition %d", MAX(next, first),
                  topic, segment->partition);
    w->call->lost_count += MAX(next - first, 0);
}

static enum status leave_out_extra(struct folder_walk *w, struct listed_file *file,
                                   const struct partition_file *segment) {
    file->is_set_aside = true;
    report_listed(w, file);
    walk_note(w, "%s",
              w->list.is_of_backup
                  ? "left out: the directory gets the state of the backup that was copied over it"
                  : "left out: the server had deleted or replaced this segment");
    if (segment && w->list.is_of_backup)
        note_newer_records(w, segment, file->found_bytes);

    w->call->has_other_loss |= w->list.is_of_backup;
    if (segment)
        return segment_repair_set_aside(w, segment->name.offset);
    return w->files ? repair_files_set_aside(w->files, file->path) : ST_OK;
}

static enum status handle_extra(struct folder_walk *w, struct listed_file *file) {
    struct partition_file place;
    const bool is_segment = read_path(w, file->path, &place) && place.name.kind == SEGMENT_LOG;
    if (w->list.is_of_backup)
        return leave_out_extra(w, file, is_segment ? &place : NULL);
    if (!is_segment)
        return keep_newer(w, file);

    /* Compaction has replaced it, or it was missing at the stop. Only the walk of the partition shows which. */
    const struct listed_neighbours neighbours = neighbours_of(w, &place);
    if (neighbours.has_earlier && neighbours.has_later) {
        report_listed(w, file);
        walk_note(w, "the segment stays, unless an earlier one has its offsets");
        return ST_OK;
    }

    bool is_deleted = neighbours.has_later;
    const enum status st =
        is_deleted ? ST_OK : catalog_has_deleted(w->catalog.catalog, place.topic, &is_deleted);
    if (st)
        return st;
    return is_deleted ? leave_out_extra(w, file, &place) : keep_newer(w, file);
}

/* The name of an empty file is all that it has. */
static enum status handle_missing(struct folder_walk *w, struct listed_file *file) {
    struct partition_file place;
    if (!read_path(w, file->path, &place) || place.name.kind == SEGMENT_LOG || file->size_bytes > 0)
        return ST_OK;

    report_listed(w, file);
    walk_note(w, "the file was empty, and is created again");
    if (!w->files)
        return ST_OK;

    enum status st = repair_files_begin(w->files);
    if (!st)
        st = file_make_folders(w->dir_fd, w->folder);
    if (!st)
        st = file_make_empty(w->dir_fd, file->path);
    return st ? st : file_sync_folder(w->dir_fd, w->folder);
}

enum status walk_listed_files(struct folder_walk *w) {
    enum status st = ST_OK;
    for (int32_t i = 0; !st && i < w->list.count; i++) {
        struct listed_file *file = &w->list.files[i];
        if (file->fault == LISTED_EXTRA)
            st = handle_extra(w, file);
        else if (file->fault == LISTED_MISSING)
            st = handle_missing(w, file);
        st = walk_failed(w, st, file->path);
    }
    return st;
}

enum status walk_finish_list(struct folder_walk *w) {
    for (int32_t i = 0; i < w->list.count; i++)
        if (w->list.files[i].fault != LISTED_OK && !w->list.files[i].is_reported)
            report_listed(w, &w->list.files[i]);
    if (w->was_interrupted)
        walk_report(w, REPAIR_UNFINISHED_FILE
                    ": a repair was interrupted. Its report.txt may list further losses");
    if (!w->files || w->call->damaged_count == 0)
        return ST_OK;

    enum status st = repair_files_set_aside(w->files, CATALOG_SUM_FILE);
    if (!st)
        st = repair_files_set_aside(w->files, BACKUP_LIST_FILE);
    if (!st && w->list.is_present)
        st = backup_list_save(w->dir_fd);
    if (!st)
        st = file_remove(w->dir_fd, REPAIR_UNFINISHED_FILE);
    return walk_failed(w, st, BACKUP_LIST_FILE);
}

/* ---- partitions that the catalog lacks ---- */

struct unknown_search {
    struct folder_walk *walk;
    char last_folder[WALK_FOLDER_BYTES];
    struct catalog_adoption adoption;
};

/* An earlier repair may have brought the segment back from an older backup, together with its topic. */
static enum status leave_out_if_deleted(struct folder_walk *w, const char *path,
                                        const struct partition_file *place, bool *is_deleted_out) {
    bool is_known = true;
    enum status st = ST_OK;
    if (w->rebuild.is_from_backup)
        st = catalog_has_directory(w->catalog.catalog, place->topic, place->partition, &is_known);
    if (!st && !is_known)
        st = catalog_has_deleted(w->source->catalog.catalog, place->topic, is_deleted_out);
    if (st || !*is_deleted_out)
        return st;

    walk_report(w, "%s: the topic was deleted before the backup", path);
    walk_note(w, "left out: the segment is set aside");
    return segment_repair_set_aside(w, place->name.offset);
}

static enum status check_known(void *search, const char *path, int64_t size_bytes) {
    struct unknown_search *s = search;
    struct folder_walk *w = s->walk;
    const struct listed_file *listed = backup_list_find(&w->list, path);
    struct partition_file place;
    if (size_bytes == 0 || (listed && listed->is_set_aside) || !read_path(w, path, &place) ||
        strcmp(w->folder, s->last_folder) == 0)
        return ST_OK;

    bool is_deleted = false;
    enum status st = leave_out_if_deleted(w, path, &place, &is_deleted);
    if (st || is_deleted)
        return st;
    memcpy(s->last_folder, w->folder, sizeof w->folder);

    /* A server may have created the partition meanwhile, and even deleted it again. */
    bool is_known = false;
    struct catalog *latest = w->later_catalog.catalog ? w->later_catalog.catalog : w->catalog.catalog;
    st = catalog_has_directory(latest, place.topic, place.partition, &is_known);
    if (!st && !is_known && !w->repair) {
        st = walk_take_catalog(w, &w->later_catalog);
        if (!st)
            st = catalog_has_directory(w->later_catalog.catalog, place.topic, place.partition, &is_known);
    }
    if (st || is_known || !file_exists(w->dir_fd, path))
        return st;

    walk_report(w, "%s: the catalog lacks this directory", w->folder);
    if (w->target)
        walk_note(w, "lost: its records are not copied");
    w->call->has_other_loss |= w->target != NULL;
    return w->repair ? catalog_adoption_add(&s->adoption, place.topic, place.partition) : ST_OK;
}

enum status walk_unknown_partitions(struct folder_walk *w) {
    struct unknown_search search = {.walk = w, .adoption = {.walk = w}};
    const enum status st = backup_list_each_segment(w->dir_fd, check_known, &search);
    return walk_failed(w, catalog_adoption_finish(&search.adoption, st), "topics");
}
