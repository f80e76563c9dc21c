/*
 * One run of the import, and what all runs of a process share. job/run.c draws the steps. Main thread.
 *
 * A step reports three kinds of trouble:
 *
 *   stop    a repetition cannot mend it. The partition, topic or group is left out, and the others go on
 *   defer   the same for one that is unavailable now. The job repeats the run when the others are done
 *   repeat  it concerns the whole run, which ends. The next one begins from the state file, as after a kill
 *
 * A step that returns false has ended the run.
 */
#ifndef CLI_IMPORT_RUN_H
#define CLI_IMPORT_RUN_H

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "cli/client/name_pattern.h"
#include "cli/client/report.h"
#include "cli/client/side.h"
#include "cli/import/settings.h"
#include "cli/import/state.h"
#include "cli/import/verdict.h"

struct refused_part;

struct import_job {
    enum import_mode mode;
    bool verifies_new, copies_acls, is_json;
    struct import_side source, target;

    /* NULL: the option is not given. */
    const struct name_pattern *topics, *groups, *excluded_topics, *excluded_groups;
    const struct name_pattern *accepted_gaps, *replaced_times;

    /*
     * Set by the restore of a topic, and otherwise NULL. The topics get exactly these settings as their own,
     * and the caller prints the result.
     */
    const struct setting_list *restored_settings;

    const char *state_path;
    struct import_state *state;

    struct refused_part *refused; /* owned; refused_parts.h */
    bool has_answered;            /* both sides, at least once */
    bool has_sent;                /* any record */
    bool has_caught_up;           /* the last run was complete */
    bool is_in_step;              /* and has stopped no partition */
    bool has_stalled;             /* a deferred partition has already used up --timeout */
    int64_t begin_ms;
    int64_t copied_count;   /* records that the target has stored */
    int64_t timeless_count; /* records that were sent, and for which record_time_is_kept is false */
    int64_t verified_count; /* records that --verify-new has added to the state file */
    int64_t compared_count, positions_set_count;
    int64_t other_progress; /* rises with all else that brings the next run further */
};

/* What a partition's records take on the target at the most (retention.h). */
struct part_size {
    int64_t kept_bytes; /* from the source's start to `end` */
    int64_t end;        /* on the source */
    int64_t unsaved_bytes;
    bool is_changed; /* since it was saved */
};

struct import_part {
    struct import_topic *topic;
    int32_t index;
    struct verdict_row row;
    bool is_stopped; /* further steps leave it out; its row says why */
    struct state_partition saved;
    struct part_size size;
    struct log_bounds source, target;
    int32_t leader; /* in the metadata that survey_defer_leaderless had last; -1: none */
    bool has_ends;  /* of both sides */

    /* Further offsets of the source. */
    int64_t open_end;       /* with open transactions */
    int64_t later_end;      /* without them, after a comparison */
    int64_t first_missing;  /* the first record that a comparison has found not copied, or OFFSET_NONE */
    int64_t unexpired;      /* if is_trimmed: the first record that the target's retention.ms keeps */
    int64_t accepted_below; /* the operator has accepted that the target has deleted these records */

    bool is_trimmed;       /* the target begins at a later record than the source */
    int64_t expired_below; /* on the target: the next record of a group below it has expired */
    int64_t deleted_from;  /* on the target: the first deleted record that had not expired, or INT64_MAX */
};

/* Of a dry run. */
struct topic_estimate {
    int64_t offsets_count, size_bytes; /* to copy; the bytes of keys and values */
};

struct import_topic {
    const char *name;
    struct import_part *parts;
    int32_t parts_count, target_parts_count; /* the second is 0 while the target lacks the topic */

    /*
     * From 1, rising with the name. librdkafka keeps each partition that it has used, and its memory and the
     * time of each request grow with them. So records move in waves of topics, each with new clients.
     */
    int32_t wave;

    struct state_topic saved;
    struct setting_list carried;        /* of the source */
    struct setting_list wanted;         /* the same, with the limits of retention that the target must keep */
    struct setting_list own, effective; /* of the target. own: without those of settings_to_open */
    struct topic_rules source_rules, target_rules;
    struct topic_rules own_rules; /* of the target, when its own settings are restored */

    int64_t kept_bytes_max; /* of its largest partition */
    bool is_raised;         /* this run has raised its retention.bytes */
    struct topic_estimate estimate;

    struct verdict_row row;
    bool is_stopped; /* with all its partitions */
};

struct moved_group;

/* Sorted by name, each once. */
struct group_names {
    struct moved_group *items;
    int32_t count;
};

/* A row of something that the run does not copy. */
struct other_row {
    struct other_row *next;
    struct verdict_row row;
};

/* All memory of a run is in its arena. */
struct import_run {
    struct import_job *job;
    struct arena arena;
    int64_t begin_wall_ms;

    const rd_kafka_metadata_t *source_metadata, *target_metadata; /* owned */
    struct import_topic *topics;                                  /* sorted by name */
    struct import_part *parts;                                    /* those of all topics */
    struct moved_group *groups;
    int32_t topics_count, parts_count, groups_count;
    struct group_names listed_groups; /* all of the source, without positions */
    bool has_all_groups;              /* the list and the positions could be read */

    struct verdict_row row; /* of the run as a whole */
    struct other_row *other_rows;
    struct topic_note *topic_notes; /* that are not printed yet */
    int32_t other_rows_count, deferred_count, behind_lines_count;
    int32_t errors_count; /* reported already */

    const char *trouble;    /* why the run must be repeated; not reported yet */
    bool is_out_of_time;    /* that trouble has lasted for --timeout */
    bool reads_empty_spans; /* so that an error at their offset shows */
    bool has_copied;        /* all its records */
    bool is_complete;       /* all steps have run */
};

#define RUN_FORMAT(at) __attribute__((format(printf, (at), (at) + 1)))
#define RUN_TEXT_BYTES 1500

/* Declares `text` with the formatted arguments of the calling function. */
#define FORMAT_TEXT(format)                           \
    char text[RUN_TEXT_BYTES];                        \
    va_list args;                                     \
    va_start(args, format);                           \
    (void)vsnprintf(text, sizeof text, format, args); \
    va_end(args)

/* ---- for the steps: trouble.c ---- */

/* In the arena, as ROW_COPIED. */
struct verdict_row *run_new_row(struct import_run *r, enum verdict_kind kind, const char *name);

/* Sets a state that is worse than the row's, and prints nothing. The row borrows the reason. */
void row_worsen(struct verdict_row *row, enum verdict_state state, const char *reason);

/* These report an error, and put it into a row: this one, a new one (ROW_COPIED is no error), or the run's. */
void run_mark(struct import_run *r, struct verdict_row *row, enum verdict_state state, const char *format,
              ...) RUN_FORMAT(4);
void run_add_row(struct import_run *r, enum verdict_kind kind, const char *name, enum verdict_state state,
                 const char *format, ...) RUN_FORMAT(5);
void run_fail(struct import_run *r, const char *format, ...) RUN_FORMAT(2);

/* Makes a row unknown. The text becomes an error if this run is the last. */
void run_defer(struct import_run *r, struct verdict_row *row, const char *format, ...) RUN_FORMAT(3);

/* These also leave their subject out of the further steps, and name it first. */
void run_stop_topic(struct import_run *r, struct import_topic *t, const char *format, ...) RUN_FORMAT(3);
void run_stop_part(struct import_run *r, struct import_part *p, const char *format, ...) RUN_FORMAT(3);
void run_defer_part(struct import_run *r, struct import_part *p, const char *format, ...) RUN_FORMAT(3);

/* Leaves out a topic whose row is marked or deferred. */
void topic_skip(struct import_topic *t);

/* Notes why the user cannot prove that the list "topics" or "groups" is whole. is_restricted: as in struct verdict_row. */
void run_unproven(struct import_run *r, const char *list, bool is_restricted, const char *format, ...)
    RUN_FORMAT(4);

/* Adds a gap or change that the operator has chosen. It is no error, but the sides are not equal. */
void run_accept(struct import_run *r, struct verdict_row *row, const char *format, ...) RUN_FORMAT(3);

/* Sets the first trouble of the run. Returns false. */
bool run_repeat(struct import_run *r, const char *format, ...) RUN_FORMAT(2);

/* Prints how to copy a stopped partition's topic anew. */
void run_advise_new_copy(void);

static inline bool job_writes(const struct import_job *job) {
    return job->mode == IMPORT_COPY || job->mode == IMPORT_FOLLOW;
}

/* ---- selection.c ---- */

/* The topics of platforms, unless --topics is given. */
bool job_excludes_by_default(const struct import_job *job, const char *topic);

bool job_selects_topic(const struct import_job *job, const char *name);
bool job_selects_group(const struct import_job *job, const char *name);

/* ---- partitions ---- */

/* Whether the source has offsets that the target lacks. */
static inline bool part_is_behind(const struct import_part *p) {
    return !p->is_stopped && p->saved.progress.source_next < p->source.end;
}

/* The offset from which the source is read next. */
static inline int64_t part_next(const struct import_part *p) {
    return p->saved.progress.source_next > p->source.start ? p->saved.progress.source_next : p->source.start;
}

/* The offset of the source from which the target must have the records. */
static inline int64_t part_needed_from(const struct import_part *p) {
    return offset_max(p->source.start, p->accepted_below);
}

/* The offsets that the target is known to lack, also in open transactions. */
static inline int64_t part_lag(const struct import_part *p) {
    const int64_t end = offset_max(p->open_end, offset_max(p->source.end, p->later_end));
    const int64_t unstored = p->has_ends ? p->saved.progress.planned - p->target.end : 0;
    return offset_max(end - part_next(p), 0) + offset_max(unstored, 0);
}

/* The target's offset of the first record at or after an offset of the source. */
static inline int64_t part_position(struct import_run *r, const struct import_part *p,
                                    int64_t source_offset) {
    return offset_range_position(state_range_at_source(r->job->state, p->saved.id, source_offset),
                                 source_offset);
}

/* The source's offset of a record that the map has. */
static inline int64_t part_origin(struct import_run *r, const struct import_part *p, int64_t target_offset) {
    return offset_range_source(state_range_at_target(r->job->state, p->saved.id, target_offset),
                               target_offset);
}

static inline void part_save(struct import_run *r, struct import_part *p) {
    state_save_partition(r->job->state, p->topic->name, p->index, &p->saved);
}
#endif
