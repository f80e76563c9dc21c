/*
 * One run of the import, and what all runs of a process share. run.c draws the steps. Main thread.
 *
 * A step reports two kinds of trouble. What a repetition cannot mend stops a partition, a topic or a group,
 * and the others go on. Anything else ends the run with run_repeat: the next one begins from the state file,
 * as after a kill. A step that returns false has ended the run.
 */
#ifndef IMPORT_RUN_H
#define IMPORT_RUN_H

#include <inttypes.h>
#include <regex.h>

#include "import/report.h"
#include "import/side.h"
#include "import/state.h"

enum import_mode { IMPORT_COPY, IMPORT_FOLLOW, IMPORT_VERIFY, IMPORT_DRY_RUN };

/* A topic of which the target has refused records. Later runs of the process leave it out. */
struct refused_topic {
    struct refused_topic *next;
    rd_kafka_resp_err_t error;
    char name[];
};

struct import_job {
    enum import_mode mode;
    struct import_side source, target;
    const regex_t *topics, *groups; /* NULL: all */
    const char *state_path;
    struct import_state *state;

    struct refused_topic *refused; /* owned */
    bool has_answered;             /* both sides, at least once */
    bool has_caught_up;            /* the last run was complete */
    bool is_in_step;               /* and has stopped no partition */
    int64_t copied_count;          /* acknowledged records */
    int64_t timeless_count;        /* records that were sent, and for which record_time_is_kept is false */
    int64_t positions_set_count;
};

struct import_part {
    struct import_topic *topic;
    int32_t index;
    struct log_bounds source, target;
    int64_t open_end; /* the source's end with open transactions */
    struct state_partition saved;
    bool is_stopped;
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
    struct setting_list own, effective; /* of the target. own: without those of settings_to_open */
    struct topic_rules source_rules, target_rules;
    bool is_stopped; /* with all its partitions */
};

struct moved_group;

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

    int64_t behind_count; /* offsets that the target lacked at the beginning, also in open transactions */
    int32_t errors_count; /* reported already */
    const char *trouble;  /* why the run must be repeated; not reported yet */
    bool is_out_of_time;  /* that trouble has lasted for --timeout */
    bool is_repetition;   /* after a run with trouble */
    bool is_complete;     /* all steps have run */
};

#define RUN_FORMAT __attribute__((format(printf, 2, 3)))

/* Does all steps. The results stay in r until run_release. */
void run_once(struct import_job *job, struct import_run *r);
void run_release(struct import_run *r); /* r may be zeroed */

/* ---- for the steps: trouble.c ---- */

/* These report an error and count it. The last two also stop their subject, and name it first. */
void run_fail(struct import_run *r, const char *format, ...) RUN_FORMAT;
void run_stop_topic(struct import_run *r, struct import_topic *t, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void run_stop_part(struct import_run *r, struct import_part *p, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Sets the first trouble of the run. Returns false. */
bool run_repeat(struct import_run *r, const char *format, ...) RUN_FORMAT;

/* Prints how to copy a stopped partition's topic anew. */
void run_advise_new_copy(void);

static inline bool job_writes(const struct import_job *job) {
    return job->mode == IMPORT_COPY || job->mode == IMPORT_FOLLOW;
}

/* Whether a name passes --topics or --groups. */
static inline bool job_selects(const regex_t *pattern, const char *name) {
    return !pattern || regexec(pattern, name, 0, NULL, 0) == 0;
}

/* Whether the source has offsets that the target lacks. */
static inline bool part_is_behind(const struct import_part *p) {
    return !p->is_stopped && p->saved.progress.source_next < p->source.end;
}

/* The offset from which the source is read next. */
static inline int64_t part_next(const struct import_part *p) {
    return p->saved.progress.source_next > p->source.start ? p->saved.progress.source_next : p->source.start;
}

static inline void part_save(struct import_run *r, struct import_part *p) {
    state_save_partition(r->job->state, p->topic->name, p->index, &p->saved);
}
#endif
