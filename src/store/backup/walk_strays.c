/* The files of a walk that the list or the catalog does not have, and the listed ones that are missing. */
#include <stdio.h>
#include <stdlib.h>

#include "store/backup/folder_walk.h"
#include "store/catalog/catalog_copy.h"
#include "store/catalog/catalog_mend.h"
#include "store/repair/catalog_repair.h"
#include "store/repair/segment_repair.h"

/* A file in the directory of a partition. */
struct partition_file {
    struct topic_number topic;
    int32_t partition;
    struct file_name name;
};

/* Also sets w->folder. False: the store writes no such path. */
static bool read_path(struct folder_walk *w, const char *path, struct partition_file *out) {
    unsigned long numbers[3] = {0};
    char *at = strchr(path, '/');
    for (size_t i = 0; at && *at == '/' && i < COUNT_OF(numbers); i++)
        numbers[i] = strtoul(at + 1, &at, 10);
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

/* Whether the server had deleted or compacted an extra segment when it stopped. Other ones are newer than the list. */
static enum status check_deleted(const struct folder_walk *w, const struct partition_file *segment,
                                 bool *out) {
    char prefix[WALK_FOLDER_BYTES + 1];
    const int len = snprintf(prefix, sizeof prefix, "%s/", w->folder);
    for (struct listed_file *f = backup_list_next(&w->list, prefix, NULL); f;
         f = backup_list_next(&w->list, prefix, f))
        *out |=
            f->fault != LISTED_EXTRA && file_name_offset(f->path + len, SEGMENT_LOG) > segment->name.offset;

    return *out ? ST_OK : catalog_has_deleted(w->catalog.catalog, segment->topic, out);
}

/* The catalog is as old as the list. An empty segment is from an interrupted repair. */
static enum status keep_newer(const struct folder_walk *w, struct listed_file *file) {
    file->is_reported = file->found_bytes == 0 && w->was_interrupted;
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

static enum status handle_extra(struct folder_walk *w, struct listed_file *file) {
    struct partition_file place;
    const bool is_segment = read_path(w, file->path, &place) && place.name.kind == SEGMENT_LOG;
    file->is_set_aside = w->list.is_of_backup;
    const enum status st =
        is_segment && !file->is_set_aside ? check_deleted(w, &place, &file->is_set_aside) : ST_OK;
    if (st || !file->is_set_aside)
        return st ? st : keep_newer(w, file);

    report_listed(w, file);
    walk_note(w, "%s",
              w->list.is_of_backup
                  ? "left out: the directory gets the state of the backup that was copied over it"
                  : "left out: the server had deleted or replaced this segment");
    w->call->has_other_loss |= w->list.is_of_backup;
    if (is_segment)
        return segment_repair_set_aside(w, place.name.offset);
    return w->files ? repair_files_set_aside(w->files, file->path) : ST_OK;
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

static enum status check_known(void *search, const char *path, int64_t size_bytes) {
    struct unknown_search *s = search;
    struct folder_walk *w = s->walk;
    const struct listed_file *listed = backup_list_find(&w->list, path);
    struct partition_file place;
    if (size_bytes == 0 || (listed && listed->is_set_aside) || !read_path(w, path, &place) ||
        strcmp(w->folder, s->last_folder) == 0)
        return ST_OK;
    memcpy(s->last_folder, w->folder, sizeof w->folder);

    /* A server may have created the partition meanwhile, and even deleted it again. */
    bool is_known = false;
    struct catalog *latest = w->later_catalog.catalog ? w->later_catalog.catalog : w->catalog.catalog;
    enum status st = catalog_has_directory(latest, place.topic, place.partition, &is_known);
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
