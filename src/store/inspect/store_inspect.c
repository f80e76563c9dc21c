/*
 * One walk serves all three calls (folder_walk.h):
 *
 *   catalog and list -> committed offsets -> journal -> catalog -> each partition -> for a backup: the catalog
 *
 * The offsets come before the records, so no commit is beyond them. The copy gets the latest catalog, so a topic
 * that was deleted during the walk is absent, not incomplete.
 */
#include "store/inspect/store_inspect.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "store/catalog/catalog_witness.h"
#include "store/inspect/catalog_mend.h"
#include "store/inspect/catalog_repair.h"
#include "store/inspect/folder_walk.h"
#include "store/offsets.h"
#include "store/restore_switch.h"
#include "store/store_impl.h"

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
    if (walk_skips(w, topic))
        return ST_OK;

    for (int32_t i = 0; i < topic->partitions_count; i++) {
        go_to(w, topic, i);
        (void)file_each_name(w->dir_fd, w->folder, measure_file, w); /* walk_partition reports errors */
    }
    return ST_OK;
}

static enum status walk_topic(void *walk, const struct catalog_topic *topic) {
    struct folder_walk *w = walk;
    if (walk_skips(w, topic))
        return ST_OK;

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
    return walk_failed(w, catalog_each_topic(w->catalog.catalog, fn, w), CATALOG_FILE);
}

/* ---- the folder ---- */

/* Only a repair can do without the catalog. */
static enum status check_is_data(const struct folder_walk *w) {
    if (file_exists(w->dir_fd, CATALOG_FILE))
        return ST_OK;

    const enum status st = file_status(errno);
    const bool has_others = w->run.state != RUN_NONE || file_exists(w->dir_fd, CATALOG_WITNESS_FILE) ||
                            (file_exists(w->dir_fd, "topics") && file_exists(w->dir_fd, "lock"));
    if (st != ST_NOT_FOUND || !has_others)
        return st;
    return w->repair ? ST_OK
                     : store_refuse(&w->call->error, ST_CORRUPT,
                                    "%s: " CATALOG_FILE " is missing" RUN_REPAIR_TEXT, w->call->data_dir);
}

/* Without the lock, a restore can exchange the files at any time, and the walk would then see both states. */
static enum status check_no_restore(const struct folder_walk *w) {
    struct stat first, now;
    const enum status st = restore_switch_check(w->dir_fd);
    if (st && st != ST_IN_USE)
        return store_refuse(&w->call->error, st, "%s: can't tell whether a restore is running: %s",
                            w->call->data_dir, store_cause(st));
    if (st)
        return store_refuse(&w->call->error, ST_IN_USE,
                            "%s: a restore is running, or was interrupted. Start the broker, which ends an "
                            "interrupted one, or repeat the restore",
                            w->call->data_dir);

    if (w->catalog_fd >= 0 && fstat(w->catalog_fd, &first) == 0 &&
        fstatat(w->dir_fd, CATALOG_FILE, &now, 0) == 0 && first.st_ino != now.st_ino)
        return store_refuse(&w->call->error, ST_IN_USE,
                            "%s was restored or repaired meanwhile. Repeat the command", w->call->data_dir);
    return ST_OK;
}

static enum status walk_init(struct folder_walk *w, struct store_inspection *call,
                             struct store_repair *repair) {
    *w = (struct folder_walk){
        .call = call, .repair = repair, .dir_fd = -1, .catalog_fd = -1, .boot = store_boot_hash()};
    offset_table_init(&w->offsets, offsets_seed());
    enum status st = file_open(AT_FDCWD, call->data_dir, O_RDONLY | O_DIRECTORY, &w->dir_fd);
    if (!st && !repair) /* a missing catalog is reported below */
        (void)file_open(w->dir_fd, CATALOG_FILE, O_PATH, &w->catalog_fd);
    if (!st)
        st = check_no_restore(w);
    if (!st)
        st = run_file_find(w->dir_fd, &w->run);
    if (!st && w->run.state == RUN_INCOMPLETE)
        return store_refuse(&call->error, ST_CORRUPT, "%s" RUN_INCOMPLETE_TEXT, call->data_dir);

    if (!st)
        st = check_is_data(w);
    if (!st)
        st = repair_files_owner(w->dir_fd, &w->owner);
    if (st == ST_NOT_FOUND)
        return store_refuse(&call->error, st, "%s is not a data folder: " CATALOG_FILE " is missing",
                            call->data_dir);
    return walk_failed(w, st, "");
}

static enum status walk_all(struct folder_walk *w) {
    w->was_interrupted = file_exists(w->dir_fd, REPAIR_UNFINISHED_FILE);
    enum status st = w->repair ? catalog_repair_run(w) : walk_take_catalog(w, &w->catalog);
    if (!st)
        st = walk_failed(w, backup_list_check(w->dir_fd, &w->catalog, &w->list), BACKUP_LIST_FILE);
    walk_check_list(w);
    if (!st)
        st = walk_select(w);
    if (!st)
        st = walk_listed_files(w);
    if (!st)
        st = walk_unknown_partitions(w);

    if (!st)
        st = walk_offsets(w);
    if (!st)
        st = walk_journal(w);
    if (!st && !w->repair)
        st = walk_take_catalog(w, &w->catalog);
    if (!st)
        st = each_topic(w, measure_topic);

    /* Another disk may compress, so only the attempt shows whether the copy fits there. */
    if (!st && w->target && w->target->shares_disk)
        st = backup_target_check_room(w->target, w->total_bytes);
    if (!st)
        st = each_topic(w, walk_topic);

    /* All entries are in synced segments now. */
    for (int32_t i = 0; !st && w->files && w->is_journal_damaged && i < w->journal.files_count; i++)
        st = walk_failed(w, repair_files_set_aside(w->files, w->journal.files[i].name), "journal-*");
    return st ? st : walk_finish_list(w);
}

static void walk_release(struct folder_walk *w) {
    catalog_snapshot_release(&w->catalog);
    catalog_snapshot_release(&w->later_catalog);
    journal_index_release(&w->journal);
    backup_list_release(&w->list);
    offset_table_release(&w->offsets);
    mem_free(w->commits);
    file_close(&w->catalog_fd);
    file_close(&w->dir_fd);
}

enum status store_origin_read(const char *data_dir, struct store_origin *out) {
    struct catalog_snapshot catalog = {0};
    struct store_origin origin = {0};
    int dir_fd = -1;
    enum status st = file_open(AT_FDCWD, data_dir, O_RDONLY | O_DIRECTORY, &dir_fd);
    if (!st)
        st = catalog_snapshot_take(dir_fd, false, &catalog);
    if (!st)
        st = file_written_ms(dir_fd, file_exists(dir_fd, BACKUP_LIST_FILE) ? BACKUP_LIST_FILE : CATALOG_FILE,
                             &origin.written_wall_ms);

    if (!st && !catalog_read_value(catalog.catalog, STORE_CONFIGURED_ID_KEY, origin.cluster_id))
        catalog_read_value(catalog.catalog, STORE_CLUSTER_ID_KEY, origin.cluster_id);
    if (!st)
        *out = origin;

    catalog_snapshot_release(&catalog);
    file_close(&dir_fd);
    return st;
}

enum status store_verify(struct store_inspection *call) {
    struct folder_walk w;
    enum status st = walk_init(&w, call, NULL);
    if (!st)
        st = walk_all(&w);
    if (!st)
        st = check_no_restore(&w);
    walk_release(&w);
    return st;
}

enum status walk_copy(struct store_inspection *call, const char *target_dir,
                      const struct restored_copy *restored) {
    struct folder_walk w;
    struct backup_target target = {.dir_fd = -1, .segment_fd = -1};
    enum status st = walk_init(&w, call, NULL);
    if (!st)
        st = backup_target_init(&target, target_dir, w.dir_fd, &call->error);
    w.target = &target;
    if (restored) {
        target.owner = restored->owner;
        target.has_image_file |= restored->has_image_file;
        target.spare_bytes = 0;
    }
    if (!st)
        st = walk_all(&w);

    if (!st)
        st = walk_take_catalog(&w, &w.later_catalog);
    if (!st)
        st = each_topic(&w, remove_if_deleted);
    if (!st) /* the server may have begun another epoch */
        st = walk_failed(&w, run_file_find(w.dir_fd, &w.run), "");
    if (!st && (w.has_newer_segment || w.later_catalog.has_gone_back ||
                file_find(w.dir_fd, STORE_PAUSE_FILE) != ST_NOT_FOUND))
        st = walk_failed(&w, file_make_empty(target.dir_fd, STORE_PAUSE_FILE), STORE_PAUSE_FILE);
    if (!st)
        st = check_no_restore(&w);
    if (!st)
        st = backup_target_finish(&target, &w.later_catalog, w.run.epoch);

    call->has_other_owner = target.has_other_owner;
    backup_target_release(&target);
    walk_release(&w);
    return st;
}

enum status store_backup(struct store_inspection *call, const char *target_dir) {
    return walk_copy(call, target_dir, NULL);
}

static enum status open_source(struct folder_walk *w, struct backup_source *source) {
    struct stat own, other;
    const enum status st = backup_source_init(source, w->repair->backup_dir, &w->call->error);
    w->source = source;

    if (!st && fstat(w->dir_fd, &own) == 0 && fstat(source->dir_fd, &other) == 0 &&
        own.st_dev == other.st_dev && own.st_ino == other.st_ino)
        return store_refuse(&w->call->error, ST_INVALID, "%s is the data directory itself, not a backup",
                            w->repair->backup_dir);
    return st;
}

static enum status lock_directory(struct folder_walk *w, struct repair_files *files) {
    struct store_inspection *call = w->call;
    const enum status st = repair_files_init(files, w->dir_fd, w->repair);
    if (st == ST_IN_USE)
        return store_refuse(&call->error, st,
                            "%s is in use. Stop the server first; `verify` also works beside it",
                            call->data_dir);
    if (st)
        return store_refuse(
            &call->error, st,
            "%s: can't be locked: %s. Run the command as root or as its owner (uid %u), on a writable disk",
            call->data_dir, store_cause(st), w->owner.st_uid);

    w->files = w->repair->applies ? files : NULL;
    const enum status settled = check_no_restore(w);
    return settled ? settled : walk_failed(w, run_file_find(w->dir_fd, &w->run), "");
}

/* An interrupted repair leaves the file of the stop beside its own (repair_files_begin). */
static enum status repair_locked(struct folder_walk *w) {
    char stopped[RUN_NAME_BYTES];
    run_file_name((struct run_file){w->run.epoch, RUN_STOPPED}, stopped);
    if (w->run.state == RUN_CRASHED && file_exists(w->dir_fd, stopped))
        w->run.state = RUN_STOPPED;

    const enum status st = walk_all(w);
    return !st && w->files && w->files->has_new_epoch
               ? walk_failed(w, file_remove(w->dir_fd, stopped), stopped)
               : st;
}

enum status store_repair(struct store_inspection *call, struct store_repair *repair) {
    struct folder_walk w;
    struct backup_source source = {.dir_fd = -1, .offsets_fd = -1};
    struct repair_files files = {.lock_fd = -1, .report_fd = -1};

    enum status st = walk_init(&w, call, repair);
    if (!st && repair->backup_dir)
        st = open_source(&w, &source);
    if (!st)
        st = lock_directory(&w, &files);
    if (!st)
        st = repair_locked(&w);

    repair_files_release(&files);
    backup_source_release(&source);
    walk_release(&w);
    return st;
}
