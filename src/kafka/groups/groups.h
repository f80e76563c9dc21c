/*
 * The group coordinator (coordinator/coordinator.h) runs on one event loop. All others submit jobs to it:
 *
 *   [request's loop] groups_submit -> [coordinator's loop] begin .. groups_job_end -> [request's loop] done
 */
#ifndef KAFKA_GROUPS_H
#define KAFKA_GROUPS_H

#include "backend/group_locks.h"
#include "coordinator/coordinator.h"
#include "net/op.h"

struct coordination;
struct groups;
struct groups_job;

/* loop: the coordinator's; borrowed. Statuses as coordinator_new. */
MUST_USE enum status groups_new(const struct coordinator_settings *settings, struct loop *loop,
                                struct groups **out);
void groups_free(struct groups *g); /* after the loops have stopped; takes NULL */

/*
 * Restores and saves groups through the backend from now on. coordination: borrowed; NULL: no effect. Once, on
 * any thread, before the first job.
 */
void groups_attach(struct groups *g, struct coordination *coordination);

/*
 * From now on, jobs ask these locks first (struct job_locks). locks: borrowed; NULL: no effect. The other
 * arguments are those of group_locks.attach. Once, on any thread, before the first job.
 */
void groups_use_locks(struct groups *g, struct group_locks *locks, struct str host, int32_t port);

/* For coordinator_settings.changed. */
void groups_changed(struct groups *g, struct str group);

/* For coordinator_settings.refused: sets groups_job.setting of the running job. False: no job is running. */
MUST_USE bool groups_note_setting(struct groups *g, const char *setting);

/* Whether the backend has the last change of the group. Only inside the `begin` of a job. */
bool groups_is_saved(const struct groups *g, struct str group);

/* Ends waiting calls, and all later ones, with GROUP_NOT_COORDINATOR. Any thread. */
void groups_stop(struct groups *g);

/*
 * Passes calls to the coordinator. The last one's done must call groups_job_end. Until then the request's arena may be used here, because its own loop
 * does not touch it.
 */
typedef void groups_begin_fn(struct groups_job *job, struct coordinator *c, int64_t now_ms);

/* The groups of a job that must have no members at another gateway (D11-130). Not with any_loop. */
struct job_locks {
    const struct str *groups; /* borrowed until `begin`; empty names are skipped */
    int32_t count;
    bool takes;                   /* the job may add a member */
    int64_t deadline_ms;          /* monotonic */
    enum group_outcome elsewhere; /* for a group that has such members; in doubt it gets GROUP_LOADING */

    /* One for each group, zeroed; valid in `begin`. NULL: a group that is refused ends the job with `refusal`. */
    enum group_outcome *outcomes;
};

/* For a job that adds a member to this group. */
struct job_locks job_locks_of_join(const struct str *group, int64_t now_ms);

struct groups_job {
    struct op op;             /* op_cancel ends the call that waits */
    struct group_call *waits; /* the call that may wait, of a join or a sync; NULL: none */
    /* begin makes one call that never waits, reads no topics and makes nothing due earlier: it may run on the request's loop. */
    bool any_loop;
    struct job_locks locks; /* zeroed: none */
    /* In done, with `locks` or after groups_job_end_saved: if not GROUP_OK, the response is this error. */
    enum group_outcome refusal;
    const char *setting; /* in done: static; the setting that has refused the call; NULL: none */

    struct groups *groups; /* the rest is groups.c's */
    groups_begin_fn *begin;
    struct group_lock_call lock; /* for locks.groups[lock_at] */
    int32_t lock_at;
    struct link held; /* while the job waits for a save */
    bool is_ended;    /* on the coordinator's loop; the next two on the request's loop */
    struct op post, cancel;
    bool is_canceled;
    int posts_count; /* of post and cancel: those that have not returned */
};

/* done runs on loop, and never inside this function. The caller has set `locks`, `waits` and `any_loop`, or zeroed them. */
void groups_submit(struct groups *g, struct groups_job *job, groups_begin_fn *begin, struct loop *loop,
                   op_fn *done);

/* Once for each job. What was written before is visible in done. */
void groups_job_end(struct groups_job *job);

/* The same, but done runs only after the group's changes are saved. Length 0: no group. Not with any_loop. */
void groups_job_end_saved(struct groups_job *job, struct str group);
#endif
