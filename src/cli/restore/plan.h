/*
 * What the restore of a topic finds out before it changes anything. Main thread; all calls block. The process
 * is short, so only its end frees the memory.
 */
#ifndef CLI_RESTORE_PLAN_H
#define CLI_RESTORE_PLAN_H

#include "cli/admin/tool.h"
#include "cli/import/groups.h"

#define UNCHANGED ". Nothing was changed"

#define KEY_REQUEST_BYTES "socket.request.max.bytes"
#define KEY_BATCH_BYTES   "max.decompressed.message.bytes"

/* The topic on one side. */
struct topic_view {
    struct import_side *side;
    struct import_run run;     /* of this topic alone, for the import's calls */
    struct import_topic topic; /* parts_count 0: the side lacks it. Has `own` and `effective` */
    struct group_names groups; /* all of the side, with their committed offsets in the topic */
    int32_t broker_id;         /* any one */
};

/* The records of one partition of the backup. Their number is also the next offset on the broker. */
struct part_tally {
    int64_t records_count, size_bytes; /* the size without compression */
    int64_t record_bytes_max;
    int64_t next;                 /* in the backup, after the last record */
    struct moved_offset *offsets; /* the committed ones, in ascending order */
    int32_t offsets_count, passed_count;
};

/* A committed offset in the backup, and that of the same record after the restore. */
struct moved_offset {
    int64_t saved, restored;
};

struct restore_plan {
    struct admin_tool tool;
    struct import_job job; /* from the private broker to the running one */
    const char *name, *backup_path, *scratch_path;
    struct topic_view backup, broker;

    struct setting_list own;       /* that the topic gets */
    struct setting_list retention; /* the effective policy and limits after the restore, as far as known */
    struct setting_list limits;    /* of the broker for a batch, which no topic can lift; as far as known */

    struct part_tally *tallies; /* one for each partition of the backup */
    int64_t records_count, gaps_count, expired_count, timeless_count;
    int32_t hidden_groups_count; /* active ones whose members' topics are unknown */
};

/* ---- survey.c: an error ends the process ---- */

/* Fills in the plan. The caller has set the members up to scratch_path. */
void plan_survey(struct restore_plan *p);

/* The sum of the topic's end offsets on the broker, at this moment. */
int64_t plan_broker_end(struct restore_plan *p);

/* The offset that takes the place of one that is committed in the backup. */
int64_t plan_restored_offset(const struct restore_plan *p, const struct group_position *position);

/* ---- checks.c ---- */

/* Prints an error for each reason why the restore would fail. Changes nothing. False: there is one. */
MUST_USE bool plan_check(struct restore_plan *p);

/* The same for the moment before the deletion. */
MUST_USE bool plan_check_again(struct restore_plan *p);

/* ---- print.c ---- */

void plan_print(struct restore_plan *p);
#endif
