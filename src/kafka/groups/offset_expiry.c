#include "kafka/groups/offset_expiry.h"

#include <stdatomic.h>

#include "base/logging.h"
#include "base/mem.h"
#include "kafka/groups/expiry_rules.h"
#include "net/loop.h"
#include "net/timer.h"

#define CHECK_MS_MAX    ((int64_t)10 * 60 * 1000) /* Kafka's offsets.retention.check.interval.ms */
#define CHECKS_MIN      10                 /* in a retention time, so offsets stay at most 10 % longer */
#define SCAN_GROUPS_MAX 256                /* in one job of the coordinator */
#define PICK_MAX        4096               /* offsets in one call of the backend */
#define ARENA_BYTES_MAX ((size_t)64 << 20) /* offsets of one group */
#define BACKEND_WAIT_MS ((int64_t)15000)   /* F-1 */

struct offset_expiry {
    struct offset_expiry_settings settings;
    struct timer timer;
    struct op start;
    _Atomic bool is_stopped;
    struct groups_job job;
    struct group_describe describe;
    int64_t now_ms; /* of the job */

    struct arena names; /* of a check */
    struct backend_groups list;
    int32_t at; /* the current group in the list */

    struct arena offsets; /* of the current group */
    bool is_possible;     /* some may have expired */
    struct backend_committed committed;
    struct expiry_pick pick;
    struct backend_commit delete;
    int32_t deleted_count;
};

enum status offset_expiry_new(const struct offset_expiry_settings *settings, struct offset_expiry **out) {
    struct offset_expiry *e = mem_take_zeroed(1, sizeof *e);
    if (!e)
        return ST_NO_MEMORY;
    e->settings = *settings;
    *out = e;
    return ST_OK;
}

void offset_expiry_free(struct offset_expiry *e) {
    if (!e)
        return;
    arena_release(&e->names);
    arena_release(&e->offsets);
    mem_free(e);
}

void offset_expiry_stop(struct offset_expiry *e) {
    if (e)
        atomic_store(&e->is_stopped, true);
}

static int64_t deadline_ms(const struct offset_expiry *e) {
    return loop_now_ms(e->settings.loop) + BACKEND_WAIT_MS;
}

/* A group of either type; done runs for the type that it has. */
static void describe(struct offset_expiry *e, struct coordinator *c, void (*done)(struct group_call *)) {
    static const enum group_type types[] = {GROUP_CLASSIC, GROUP_CONSUMER};
    bool is_other = true;
    for (size_t i = 0; is_other && i < COUNT_OF(types); i++) {
        e->describe = (struct group_describe){.call.done = done,
                                              .group = e->list.groups[e->at],
                                              .type = types[i],
                                              .has_offsets = true,
                                              .all_metadata = true};
        coordinator_describe(c, &e->describe, e->now_ms);
        is_other = e->describe.other_type;
    }
}

/* ---- the offsets of a group ---- */

static void scan(struct offset_expiry *e);
static void group_read(struct offset_expiry *e);

static void group_end(struct offset_expiry *e, const char *problem, enum status st) {
    struct str group = e->list.groups[e->at];
    if (st)
        log_line_limited(LOG_WARN, "kafka", problem, LSTR("group", group), LTEXT("cause", status_text(st)));
    if (e->deleted_count > 0)
        log_line(LOG_INFO, "kafka", "deleted expired offsets of an inactive group", LNAME("group", group),
                 LINT("offsets", e->deleted_count));
    arena_release(&e->offsets);
    scan(e);
}

static void group_on_deleted(struct op *op) {
    struct offset_expiry *e = container_of(op, struct offset_expiry, delete.op);
    enum status problem = ST_OK;
    for (int32_t i = 0; i < e->delete.parts_count && !problem; i++) {
        enum status st = e->delete.parts[i].status;
        if (st != ST_NOT_FOUND && st != ST_UNKNOWN_ID) /* the topic was deleted */
            problem = st;
    }
    e->deleted_count += e->delete.deleted_count;
    if (e->delete.deleted_count == 0 || e->pick.parts_count < PICK_MAX || problem) {
        group_end(e, "cannot delete expired offsets", problem);
        return;
    }
    arena_release(&e->offsets);
    group_read(e);
}

static void group_on_picked(struct op *op) {
    struct offset_expiry *e = container_of(op, struct offset_expiry, job.op);
    if (e->pick.parts_count == 0 || atomic_load(&e->is_stopped)) {
        group_end(e, NULL, ST_OK);
        return;
    }
    e->delete = (struct backend_commit){.group = e->committed.group,
                                        .parts = e->pick.parts,
                                        .parts_count = e->pick.parts_count,
                                        .age_min_ms = e->settings.retention_ms,
                                        .deadline_ms = deadline_ms(e)};
    op_init(&e->delete.op, e->settings.loop, group_on_deleted);
    backend_commit(e->settings.backend, &e->delete);
}

static void pick_done(struct group_call *call) {
    struct offset_expiry *e = container_of(call, struct offset_expiry, describe.call);

    /* For an evicted group, only the ages show when its last member left, and only after the save. */
    if (groups_is_saved(e->settings.groups, e->describe.group))
        expiry_pick(&e->describe, &e->pick);
}

static void pick_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct offset_expiry *e = container_of(job, struct offset_expiry, job);
    e->now_ms = e->pick.now_ms = now_ms;
    describe(e, c, pick_done);
    groups_job_end(job);
}

static void group_on_read(struct op *op) {
    struct offset_expiry *e = container_of(op, struct offset_expiry, committed.op);
    enum status st = e->committed.status;
    bool any_is_old = false;
    e->pick = (struct expiry_pick){.retention_ms = e->settings.retention_ms,
                                   .offsets = e->committed.parts,
                                   .offsets_count = e->committed.parts_count,
                                   .parts_max = PICK_MAX};
    for (int32_t i = 0; !st && i < e->pick.offsets_count; i++)
        any_is_old |= e->pick.offsets[i].age_ms >= e->pick.retention_ms;
    if (!st && any_is_old) {
        e->pick.parts = arena_take_array(&e->offsets, struct backend_commit_part, PICK_MAX);
        st = e->pick.parts ? ST_OK : ST_NO_MEMORY;
    }
    if (e->pick.parts)
        groups_submit(e->settings.groups, &e->job, pick_begin, e->settings.loop, group_on_picked);
    else
        group_end(e, "cannot look for expired offsets of a group", st);
}

static void group_read(struct offset_expiry *e) {
    arena_init(&e->offsets, NULL, 0, ARENA_BYTES_MAX);
    e->committed = (struct backend_committed){
        .arena = &e->offsets, .group = e->list.groups[e->at], .all = true, .deadline_ms = deadline_ms(e)};
    op_init(&e->committed.op, e->settings.loop, group_on_read);
    backend_committed(e->settings.backend, &e->committed);
}

/* ---- a check of all groups ---- */

static void check_begin(struct timer *t);

static int64_t check_interval_ms(const struct offset_expiry *e) {
    int64_t wait_ms = e->settings.retention_ms / CHECKS_MIN;
    return wait_ms < 1 ? 1 : wait_ms < CHECK_MS_MAX ? wait_ms : CHECK_MS_MAX;
}

static void check_after(struct offset_expiry *e, int64_t wait_ms) {
    struct loop *loop = e->settings.loop;
    if (timer_set(loop_timers(loop), &e->timer, check_begin, loop_now_ms(loop) + wait_ms))
        log_line(LOG_ERROR, "kafka", "no memory for a timer: offsets of inactive groups no longer expire");
}

static void scan_done(struct group_call *call) {
    struct offset_expiry *e = container_of(call, struct offset_expiry, describe.call);
    e->is_possible = expiry_is_possible(&e->describe, e->now_ms, e->settings.retention_ms);
}

static void group_delete_done(struct group_call *) {
}

/* Goes to the next group that may have expired offsets. */
static void scan_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct offset_expiry *e = container_of(job, struct offset_expiry, job);
    /* A group is deleted with its last offset, unless it has members. */
    if (e->deleted_count > 0 && !backend_group_has_offsets(e->settings.backend, e->list.groups[e->at])) {
        struct group_delete d = {.call.done = group_delete_done, .group = e->list.groups[e->at]};
        coordinator_delete(c, &d, now_ms);
    }
    e->now_ms = now_ms;
    e->deleted_count = 0;
    e->is_possible = false;
    for (int i = 0; i < SCAN_GROUPS_MAX && !e->is_possible && ++e->at < e->list.groups_count; i++)
        describe(e, c, scan_done);
    groups_job_end(job);
}

static void scan_on_end(struct op *op) {
    struct offset_expiry *e = container_of(op, struct offset_expiry, job.op);
    if (e->at < e->list.groups_count && !atomic_load(&e->is_stopped)) {
        if (e->is_possible)
            group_read(e);
        else
            scan(e);
        return;
    }
    arena_release(&e->names);
    check_after(e, check_interval_ms(e));
}

static void scan(struct offset_expiry *e) {
    groups_submit(e->settings.groups, &e->job, scan_begin, e->settings.loop, scan_on_end);
}

static void check_on_listed(struct op *op) {
    struct offset_expiry *e = container_of(op, struct offset_expiry, list.op);
    e->at = -1;
    if (e->list.status) {
        log_line_limited(LOG_WARN, "kafka", "cannot look for expired offsets",
                         LTEXT("cause", status_text(e->list.status)));
        e->list.groups_count = 0;
    }
    scan(e);
}

static void check_begin(struct timer *t) {
    struct offset_expiry *e = container_of(t, struct offset_expiry, timer);
    if (atomic_load(&e->is_stopped))
        return;
    arena_init(&e->names, NULL, 0, SIZE_MAX); /* the backend's limit for stored offsets includes the names */
    e->list =
        (struct backend_groups){.arena = &e->names, .to_delete = STR_NULL, .deadline_ms = deadline_ms(e)};
    op_init(&e->list.op, e->settings.loop, check_on_listed);
    backend_groups(e->settings.backend, &e->list);
}

static void start_on_loop(struct op *op) {
    struct offset_expiry *e = container_of(op, struct offset_expiry, start);
    check_after(e, check_interval_ms(e));
}

void offset_expiry_start(struct offset_expiry *e) {
    if (!e)
        return;
    op_init(&e->start, e->settings.loop, start_on_loop);
    loop_post(&e->start);
}
