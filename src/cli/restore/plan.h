/*
 * What the restore of a topic finds out before it changes anything. Main thread; all calls block. The process
 * is short, so only its end frees the memory.
 */
#ifndef CLI_RESTORE_PLAN_H
#define CLI_RESTORE_PLAN_H

#include "cli/admin/tool.h"
#include "cli/import/groups.h"
#include "cli/restore/restore_files.h"

#define UNCHANGED   ". Nothing was changed"
#define REFUSE(...) (report_error(__VA_ARGS__), false)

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
    struct restore_facts facts;
    char cluster_id[RESTORE_ID_BYTES]; /* of the broker; empty: it has none */
    struct topic_view backup, broker;
    int64_t planned_end; /* plan_broker_end at the survey */

    struct setting_list own;       /* that the topic gets */
    struct setting_list retention; /* the effective policy and limits after the restore, as far as known */
    struct setting_list limits;    /* of the broker for a batch, which no topic can lift; as far as known */

    struct part_tally *tallies; /* one for each partition of the backup */
    int64_t records_count, gaps_count, expired_count, timeless_count;
    int64_t newest_wall_ms;      /* the greatest timestamp in the backup; 0: none */
    int32_t hidden_groups_count; /* active ones whose members' topics are unknown */
};

/* Whether the live topic is copied before its deletion. */
static inline bool plan_keeps_live(const struct restore_plan *p) {
    return p->broker.topic.parts_count > 0 && !p->tool.args.value[ARG_DISCARD_LIVE];
}

/* Whether the broker is the one that uses facts.data_dir. */
static inline bool plan_owns_data_dir(const struct restore_plan *p) {
    const char *id = p->facts.data_cluster_id;
    return p->facts.data_dir[0] && (!id[0] || strcmp(id, p->cluster_id) == 0);
}

/* The backup's cluster id, as messages and --from-cluster have it. */
static inline const char *plan_origin(const struct restore_plan *p) {
    return p->facts.cluster_id[0] ? p->facts.cluster_id : "unknown";
}

static inline struct setting_list plan_without_retention(struct restore_plan *p, struct setting_list own) {
    struct arena *a = &p->tool.arena;
    return settings_with_number(a, settings_with_number(a, own, STR("retention.ms"), -1),
                                STR("retention.bytes"), -1);
}

/* ---- sides.c: an error ends the process ---- */

/* The running broker, without clients yet. */
struct import_side plan_broker_side(const struct restore_plan *p);

/* The private broker whose RESTORE_CLIENT_FILE is in this directory. name is borrowed. */
void plan_private_side(struct restore_plan *p, const char *directory, struct import_side *out,
                       const char *name);

/* Makes a job copy the topic with these settings, which are borrowed. The file is in the scratch directory. */
void plan_prepare_import(struct restore_plan *p, struct import_job *job, const struct setting_list *settings,
                         const char *state_file);

/* ---- survey.c: an error ends the process ---- */

/* Fills in the plan. The caller has set the members up to facts. */
void plan_survey(struct restore_plan *p);

/* Why a call of the import for this side has failed, or has left out a partition. NULL: it has not. */
const char *view_problem(const struct topic_view *v, bool has_succeeded);

/* The sum of the topic's end offsets on the broker, at this moment. */
int64_t plan_broker_end(struct restore_plan *p);

/* The offset that takes the place of one that is committed in the backup. */
int64_t plan_restored_offset(const struct restore_plan *p, const struct group_position *position);

/* ---- checks.c ---- */

/* Prints an error for each reason why the restore would fail. Changes nothing. False: there is one. */
MUST_USE bool plan_check(struct restore_plan *p);

/* The same for the check that only --execute makes, because it sends a record. */
MUST_USE bool plan_check_write(struct restore_plan *p);

/* The same for members and records that have come since the survey. */
MUST_USE bool plan_check_idle(struct restore_plan *p);

/* ---- room.c: as plan_check ---- */

MUST_USE bool plan_check_room(struct restore_plan *p);

/* Only the broker's disk, when the copy of the live topic has taken its share. */
MUST_USE bool plan_check_room_again(struct restore_plan *p);

/* ---- keep.c ---- */

/* After the survey: keeps the copy out of another broker's data directory. False: the cause is printed. */
MUST_USE bool plan_place_copy(struct restore_plan *p);

/* Copies the live topic to a lasting directory. Changes nothing on the broker. False: the cause is printed. */
MUST_USE bool plan_keep_live(struct restore_plan *p);

/* ---- print.c ---- */

void plan_print(struct restore_plan *p);
#endif
