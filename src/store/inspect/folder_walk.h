/*
 * The walk through a data directory that verify, backup and repair share. Each step checks its files, and
 * reports their damage. A backup and a repair then write what is valid: into the copy, or in the files' place.
 * Calls block, and belong to one thread. Statuses are as file_status.
 */
#ifndef STORE_FOLDER_WALK_H
#define STORE_FOLDER_WALK_H

#include "store/backup_list.h"
#include "store/inspect/backup_source.h"
#include "store/inspect/backup_target.h"
#include "store/inspect/repair_files.h"

#define WALK_FOLDER_BYTES 48
#define WALK_GROUPS_MAX   20 /* that are named for one finding */

/* A committed offset in folder_walk.offsets. */
struct walk_commit {
    const struct offset_node *node;
    const struct offset_owner *owner;
};

/* A catalog that a repair has rebuilt with losses, and that a newer backup could still improve. */
struct catalog_rebuild {
    bool is_open;
    bool is_from_backup;                    /* by this repair */
    int64_t source_count;                   /* the changes of the copy or backup that it has used; 0: none */
    char originals[REPAIR_ORIGINALS_BYTES]; /* with the corrupt files; empty: those of this repair */
};

struct folder_walk {
    struct store_inspection *call;
    struct backup_target *target; /* of a backup; otherwise NULL */
    struct store_repair *repair;  /* of a repair or its plan; otherwise NULL */
    struct repair_files *files;   /* of a repair that is applied; otherwise NULL */
    struct backup_source *source; /* of a repair with a backup; otherwise NULL */

    int dir_fd;
    int catalog_fd; /* owned; shows whether a restore has replaced the catalog. -1 in a repair */
    uint64_t boot;
    struct stat owner;
    struct run_file run;
    bool was_interrupted;     /* an earlier repair */
    bool has_written_catalog; /* so its files are no originals */
    bool has_newer_segment;   /* than the catalog */
    struct catalog_snapshot catalog, later_catalog;
    struct catalog_rebuild rebuild;
    struct backup_list list;
    struct journal_index journal;
    bool is_journal_damaged;
    struct offset_table offsets;
    struct walk_commit *commits; /* owned; by topic and partition */
    int32_t commits_count, commits_room;
    int64_t total_bytes;
    struct topic_number selected; /* with call->selection */

    /* The place of the walk. */
    const struct catalog_topic *topic;
    int32_t partition;
    char folder[WALK_FOLDER_BYTES];
};

/* ---- folder_walk.c ---- */

/* Print the line about a damaged file, and count the file. */
void walk_report(const struct folder_walk *w, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Print a consequence of the last damage. */
void walk_note(const struct folder_walk *w, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Whether a batch takes the place of lost ones. */
bool walk_is_gap(const struct folder_walk *w, const struct batch_header *h, const uint8_t *payload);

/* Print and count the offsets from first to before end, which the walk's partition has lost earlier. No damage. */
void walk_report_gap(const struct folder_walk *w, int64_t first, int64_t end);

/* Print a consequence for the owner of committed offsets. Only the first WALK_GROUPS_MAX of *count are printed. */
void walk_note_group(const struct folder_walk *w, const struct offset_owner *owner, const char *text,
                     int64_t *count);
void walk_note_more_groups(const struct folder_walk *w, int64_t count);

/* Describe an error at a path below the directory, unless it has a text already. Returns st. */
MUST_USE enum status walk_failed(const struct folder_walk *w, enum status st, const char *path);

/* Release a snapshot and take it again. An error is described. */
MUST_USE enum status walk_take_catalog(const struct folder_walk *w, struct catalog_snapshot *s);

/* Whether no server has used the directory since an orderly stop, so that no write can be unfinished. */
bool walk_is_stopped(const struct folder_walk *w);

/* Drop the list if a server has started since it was read. */
void walk_check_list(struct folder_walk *w);

/* ---- store_inspect.c ---- */

/* How the copy of a restore differs from a backup. It may also use all free space. */
struct restored_copy {
    struct stat owner;
    bool has_image_file; /* even if the source has none */
};

/* store_backup, which has no `restored`. */
MUST_USE enum status walk_copy(struct store_inspection *call, const char *target_dir,
                               const struct restored_copy *restored);

/* ---- walk_offsets.c ---- */

/* Check offsets.log, and fill in w->offsets and w->commits. */
MUST_USE enum status walk_offsets(struct folder_walk *w);

/* The commit after `last` (NULL: the first one) in the walk's partition. NULL: no more. */
const struct walk_commit *walk_next_commit(const struct folder_walk *w, const struct walk_commit *last);

/* The end that the commits prove for the walk's partition. */
int64_t walk_committed_end(const struct folder_walk *w);

/* ---- walk_partition.c ---- */

MUST_USE enum status walk_journal(struct folder_walk *w);
MUST_USE enum status walk_partition(struct folder_walk *w);

/* ---- walk_selection.c ---- */

/* Find the topic of call->selection, if any, and clear the faults that w->list has for other topics. */
MUST_USE enum status walk_select(struct folder_walk *w);

bool walk_skips(const struct folder_walk *w, const struct catalog_topic *topic);

/* ---- walk_strays.c ---- */

/* Handle the faults that w->list shows, except missing and short segments. */
MUST_USE enum status walk_listed_files(struct folder_walk *w);

/* After the partitions: report the remaining faults of the list. A repair writes a new list. */
MUST_USE enum status walk_finish_list(struct folder_walk *w);

/* Report the partitions with segments that the catalog lacks. A repair adds them to w->catalog. */
MUST_USE enum status walk_unknown_partitions(struct folder_walk *w);
#endif
