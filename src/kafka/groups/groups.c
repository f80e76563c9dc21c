#include "kafka/groups/groups.h"

#include <pthread.h>
#include <stdatomic.h>

#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "kafka/groups/saves.h"
#include "net/loop.h"
#include "net/timer.h"

#define JOIN_LOCK_WAIT_MS 15000 /* above a failover of Iggy, and the wait for a killed gateway */

struct groups {
    struct coordinator *coordinator; /* owned */
    /* Guards the coordinator. Its own loop locks. Other loops only trylock, so none of them blocks. */
    pthread_mutex_t lock;
    struct groups_job *beginning; /* inside its begin, until it ends; only on the coordinator's loop */
    atomic_int posted;            /* jobs that were posted to the coordinator's loop and have not begun */
    struct loop *loop;
    struct timer timer;
    struct group_saves saves;
    struct coordination_events events;
    struct group_locks *locks; /* borrowed, or NULL */
    struct group_lock_events lock_events;
    struct op attach, stop, retime;
    bool retimes; /* under the lock: retime was posted */
};

enum status groups_new(const struct coordinator_settings *settings, struct loop *loop, struct groups **out) {
    struct groups *g = mem_take_zeroed(1, sizeof *g);
    if (!g)
        return ST_NO_MEMORY;
    g->loop = loop;
    enum status st = coordinator_new(settings, &g->coordinator);
    if (st) {
        mem_free(g);
        return st;
    }
    pthread_mutex_init(&g->lock, NULL);
    *out = g;
    return ST_OK;
}

void groups_free(struct groups *g) {
    if (!g)
        return;
    coordinator_free(g->coordinator);
    group_saves_release(&g->saves);
    pthread_mutex_destroy(&g->lock);
    mem_free(g);
}

/* ---- on the coordinator's loop ---- */

static void groups_on_time(struct timer *t);

/* If the timer cannot be set, the next job tries again. */
static void groups_unlock(struct groups *g) {
    int64_t due_ms = coordinator_due_ms(g->coordinator), save_ms = group_saves_due_ms(&g->saves);
    due_ms = save_ms < due_ms ? save_ms : due_ms;
    pthread_mutex_unlock(&g->lock);
    if (due_ms == INT64_MAX) {
        timer_clear(loop_timers(g->loop), &g->timer);
    } else {
        (void)timer_set(loop_timers(g->loop), &g->timer, groups_on_time, due_ms);
    }
}

static void groups_on_time(struct timer *t) {
    struct groups *g = container_of(t, struct groups, timer);
    pthread_mutex_lock(&g->lock);
    (void)coordinator_tick(g->coordinator, clock_ms());
    group_saves_begin(&g->saves, g->coordinator, clock_ms());
    groups_unlock(g);
}

static void groups_on_retime(struct op *op) {
    struct groups *g = container_of(op, struct groups, retime);
    pthread_mutex_lock(&g->lock);
    g->retimes = false;
    groups_unlock(g);
}

static void groups_on_stop(struct op *op) {
    struct groups *g = container_of(op, struct groups, stop);
    pthread_mutex_lock(&g->lock);
    coordinator_shutdown(g->coordinator, clock_ms());
    group_saves_stop(&g->saves);
    groups_unlock(g);
}

void groups_stop(struct groups *g) {
    op_init(&g->stop, g->loop, groups_on_stop);
    loop_post(&g->stop);
}

void groups_changed(struct groups *g, struct str group) {
    group_saves_note(&g->saves, group);
}

bool groups_is_saved(const struct groups *g, struct str group) {
    return group_saves_is_saved(&g->saves, group);
}

static void groups_on_saved(struct op *op) {
    struct groups *g = container_of(op, struct groups, saves.call.op);
    pthread_mutex_lock(&g->lock);
    group_saves_end(&g->saves, clock_ms());
    groups_unlock(g);
}

static void groups_on_restore(struct coordination_events *events, struct str group, struct bytes state) {
    struct groups *g = container_of(events, struct groups, events);
    pthread_mutex_lock(&g->lock);
    enum status st = coordinator_restore(g->coordinator, group, state, clock_ms());
    if (st == ST_CORRUPT) /* the next save removes the damaged state */
        group_saves_note(&g->saves, group);
    groups_unlock(g);

    const char *cause = st == ST_UNSUPPORTED ? "stored by a newer version of this program" : status_text(st);
    if (st)
        log_line_limited(LOG_WARN, "kafka", "cannot restore a group; its members have to join again",
                         LSTR("group", group), LTEXT("cause", cause));
}

static void groups_on_moved(struct coordination_events *events) {
    struct groups *g = container_of(events, struct groups, events);
    pthread_mutex_lock(&g->lock);
    int64_t now_ms = clock_ms();
    coordinator_moved(g->coordinator, now_ms);
    group_saves_moved(&g->saves, now_ms);
    groups_unlock(g);
}

static void groups_on_attach(struct op *op) {
    struct groups *g = container_of(op, struct groups, attach);
    g->saves.coordination->attach(g->saves.coordination, &g->events);
    atomic_fetch_sub(&g->posted, 1);
}

void groups_attach(struct groups *g, struct coordination *coordination) {
    if (!coordination)
        return;

    g->events = (struct coordination_events){.restore = groups_on_restore, .moved = groups_on_moved};
    g->saves.coordination = coordination;
    op_init(&g->saves.call.op, g->loop, groups_on_saved);

    atomic_fetch_add(&g->posted, 1); /* no job runs before the groups are restored */
    op_init(&g->attach, g->loop, groups_on_attach);
    loop_post(&g->attach);
}

static bool groups_has_members(struct group_lock_events *events, struct str group) {
    struct groups *g = container_of(events, struct groups, lock_events);
    pthread_mutex_lock(&g->lock);
    const bool has_members = coordinator_serves(g->coordinator, group);
    pthread_mutex_unlock(&g->lock);
    return has_members;
}

static void groups_on_lost(struct group_lock_events *events, struct str group) {
    struct groups *g = container_of(events, struct groups, lock_events);
    pthread_mutex_lock(&g->lock);
    coordinator_drop(g->coordinator, group, clock_ms());
    groups_unlock(g);
}

void groups_use_locks(struct groups *g, struct group_locks *locks, struct str host, int32_t port) {
    if (!locks)
        return;

    g->locks = locks;
    g->lock_events = (struct group_lock_events){.has_members = groups_has_members, .lost = groups_on_lost};
    locks->attach(locks, &g->lock_events, host, port);
}

struct job_locks job_locks_of_join(const struct str *group, int64_t now_ms) {
    return (struct job_locks){.groups = group,
                              .count = 1,
                              .takes = true,
                              .deadline_ms = now_ms + JOIN_LOCK_WAIT_MS,
                              .elsewhere = GROUP_NOT_AVAILABLE};
}

static void job_run(struct groups_job *job) {
    struct groups *g = job->groups;
    pthread_mutex_lock(&g->lock);
    g->beginning = job;
    job->begin(job, g->coordinator, clock_ms());
    g->beginning = NULL;
    groups_unlock(g);
}

static void job_begin(struct op *op);

/* The last group's job runs at once, so that a later commit cannot pass it. */
static void job_on_lock(struct group_lock_call *call, enum lock_result result) {
    struct groups_job *job = container_of(call, struct groups_job, lock);
    const enum group_outcome outcome = result == LOCK_ALLOWED     ? GROUP_OK
                                       : result == LOCK_ELSEWHERE ? job->locks.elsewhere
                                                                  : GROUP_LOADING;
    if (job->locks.outcomes)
        job->locks.outcomes[job->lock_at] = outcome;
    else
        job->refusal = outcome;

    if (job->refusal) {
        groups_job_end(job);
    } else if (++job->lock_at == job->locks.count) {
        job_run(job);
    } else {
        atomic_fetch_add(&job->groups->posted, 1);
        op_init(&job->post, job->groups->loop, job_begin);
        loop_post(&job->post);
    }
}

static void job_begin(struct op *op) {
    struct groups_job *job = container_of(op, struct groups_job, post);
    struct groups *g = job->groups;
    atomic_fetch_sub(&g->posted, 1);

    for (; g->locks && job->lock_at < job->locks.count; job->lock_at++) {
        job->lock = (struct group_lock_call){.group = job->locks.groups[job->lock_at],
                                             .takes = job->locks.takes,
                                             .deadline_ms = job->locks.deadline_ms,
                                             .done = job_on_lock};
        if (job->lock.group.len > 0 && !g->locks->start(g->locks, &job->lock))
            return;
    }
    job_run(job);
}

bool groups_note_setting(struct groups *g, const char *setting) {
    if (g->beginning)
        g->beginning->setting = setting;
    return g->beginning != NULL;
}

static void job_on_end(struct op *op);
static void job_on_canceled(struct op *op);

void groups_job_end(struct groups_job *job) {
    if (job->groups && job->groups->beginning == job)
        job->groups->beginning = NULL;
    job->is_ended = true;
    op_init(&job->post, job->op.loop, job_on_end);
    loop_post(&job->post);
}

void groups_job_end_saved(struct groups_job *job, struct str group) {
    assert(!job->any_loop);
    job->is_ended = true;
    if (group.len > 0)
        group_saves_wait(&job->groups->saves, group, job);
    else
        groups_job_end(job);
}

static void job_cancel_call(struct op *op) {
    struct groups_job *job = container_of(op, struct groups_job, cancel);
    struct groups *g = job->groups;
    if (link_in_list(&job->lock.link)) {
        list_remove(&job->lock.link);
        job->refusal = GROUP_NOT_COORDINATOR;
        groups_job_end(job);
    }

    pthread_mutex_lock(&g->lock);
    if (!job->is_ended)
        coordinator_cancel(g->coordinator, job->waits, clock_ms());
    groups_unlock(g);
    op_init(&job->cancel, job->op.loop, job_on_canceled);
    loop_post(&job->cancel);
}

/* ---- on the request's loop ---- */

/* done may free the job, so both ops must have returned. */
static void job_return(struct groups_job *job) {
    if (--job->posts_count == 0)
        op_complete(&job->op, ST_OK);
}

static void job_on_end(struct op *op) {
    job_return(container_of(op, struct groups_job, post));
}

static void job_on_canceled(struct op *op) {
    job_return(container_of(op, struct groups_job, cancel));
}

static void job_cancel(struct op *op) {
    struct groups_job *job = container_of(op, struct groups_job, op);
    if (job->posts_count == 0 || job->is_canceled || !job->waits)
        return;
    job->is_canceled = true;
    job->posts_count++;
    op_init(&job->cancel, job->groups->loop, job_cancel_call);
    loop_post(&job->cancel);
}

/*
 * Runs the job at once, which saves waking two threads. Not if something is due, because that would end calls of others on this loop, nor before jobs that
 * were submitted earlier, perhaps by the same connection.
 */
static bool job_begin_here(struct groups_job *job) {
    struct groups *g = job->groups;
    if (!job->any_loop || atomic_load(&g->posted) > 0 || pthread_mutex_trylock(&g->lock))
        return false;
    int64_t now_ms = clock_ms(), due_ms = coordinator_due_ms(g->coordinator);
    bool nothing_due = due_ms > now_ms;
    if (nothing_due)
        job->begin(job, g->coordinator, now_ms);
    /* Only the coordinator's loop can set its timer. */
    if (coordinator_due_ms(g->coordinator) < due_ms && !g->retimes) {
        g->retimes = true;
        op_init(&g->retime, g->loop, groups_on_retime);
        loop_post(&g->retime);
    }
    pthread_mutex_unlock(&g->lock);
    return nothing_due;
}

void groups_submit(struct groups *g, struct groups_job *job, groups_begin_fn *begin, struct loop *loop,
                   op_fn *done) {
    assert(!job->any_loop || job->locks.count == 0);
    *job = (struct groups_job){.locks = job->locks,
                               .waits = job->waits,
                               .any_loop = job->any_loop,
                               .groups = g,
                               .begin = begin,
                               .posts_count = 1};
    op_init(&job->op, loop, done);
    op_start(&job->op, job_cancel);
    if (job_begin_here(job))
        return;
    atomic_fetch_add(&g->posted, 1);
    op_init(&job->post, g->loop, job_begin);
    loop_post(&job->post);
}
