/*
 * A thread that may block asks the backend and the coordinator, for a snapshot or a health check:
 *
 *   [any thread] ask: post begin, wait -> [loop 0] ask_begin: start the call -> ask_on_end: wake the thread
 */
#include "kafka/snapshot.h"

#include <errno.h>
#include <semaphore.h>

#include "base/clock.h"
#include "base/search.h"
#include "kafka/server.h"
#include "net/loop.h"

#define MEMORY_MAX  ((size_t)256 << 20)
#define SNAPSHOT_MS ((int64_t)5000) /* with CHECK_MS below the 10 s that Prometheus waits */
#define CHECK_MS    ((int64_t)2000)

/* One asynchronous call, for which a thread waits. All members of the union begin with op. */
struct ask {
    union {
        struct op op;
        struct backend_check check;
        struct backend_usage usage;
        struct backend_groups groups;
        struct backend_committed committed;
        struct groups_job job;
    };
    struct op begin;
    void (*start)(struct kafka *k, struct ask *a);
    struct kafka *kafka;
    sem_t ended;
};

static void ask_on_end(struct op *op) {
    sem_post(&container_of(op, struct ask, op)->ended);
}

static void ask_begin(struct op *op) {
    struct ask *a = container_of(op, struct ask, begin);
    op_init(&a->op, op->loop, ask_on_end);
    a->start(a->kafka, a);
}

static void ask(struct kafka *k, struct ask *a, void (*start)(struct kafka *, struct ask *)) {
    a->start = start;
    a->kafka = k;
    sem_init(&a->ended, 0, 0);
    op_init(&a->begin, k->settings.loops[0], ask_begin);
    loop_post(&a->begin);
    while (sem_wait(&a->ended) != 0 && errno == EINTR)
        continue;
    sem_destroy(&a->ended);
}

#define START(call)                                            \
    static void start_##call(struct kafka *k, struct ask *a) { \
        backend_##call(k->settings.backend, &a->call);         \
    }
START(check)
START(usage)
START(groups)
START(committed)

/* ---- health ---- */

const char *kafka_check(struct kafka *k, char problem[BACKEND_PROBLEM_BYTES]) {
    struct ask a = {.check.deadline_ms = clock_ms() + CHECK_MS};
    ask(k, &a, start_check);
    memcpy(problem, a.check.problem, sizeof a.check.problem);
    return a.check.summary;
}

/* ---- the groups of the coordinator ---- */

struct groups_ask {
    struct ask ask;
    struct group_list list;
    struct snapshot *snapshot;
};

/* Names of groups are valid only here, on the coordinator's loop. */
static void listing_on_listed(struct group_call *call) {
    struct groups_ask *l = container_of(call, struct groups_ask, list.call);
    struct snapshot_group **last = &l->snapshot->groups;
    struct group_listed from;

    while (call->outcome == GROUP_OK && group_list_next(&l->list, &from)) {
        struct snapshot_group *to = arena_take(&l->snapshot->memory, sizeof *to);
        struct str name = arena_text(&l->snapshot->memory, from.group);
        if (!to || name.len < 0)
            break;

        *to = (struct snapshot_group){NULL, name, from.state, from.members_count, from.generation};
        *last = to;
        last = &to->next;
    }
    groups_job_end(&l->ask.job);
}

static void listing_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    coordinator_list(c, &container_of(job, struct groups_ask, ask.job)->list, now_ms);
}

static void start_listing(struct kafka *k, struct ask *a) {
    groups_submit(k->groups, &a->job, listing_begin, a->op.loop, ask_on_end);
}

/* ---- the snapshot ---- */

/* For a backend that has not read them together with the groups. */
static enum status take_offsets(struct kafka *k, struct backend_groups *stored) {
    stored->offsets = arena_take_array(stored->arena, struct backend_committed, stored->groups_count);
    if (!stored->offsets)
        return ST_NO_MEMORY;

    for (int32_t i = 0; i < stored->groups_count; i++) {
        struct ask a = {.committed = {.arena = stored->arena,
                                      .deadline_ms = stored->deadline_ms,
                                      .group = stored->groups[i],
                                      .all = true}};
        if (clock_ms() < stored->deadline_ms)
            ask(k, &a, start_committed);
        else
            a.committed.status = ST_TIMED_OUT;
        stored->offsets[i] = a.committed;
    }
    return ST_OK;
}

void snapshot_take(struct kafka *k, struct snapshot *out) {
    int64_t deadline_ms = clock_ms() + SNAPSHOT_MS;
    *out = (struct snapshot){.groups = NULL};
    arena_init(&out->memory, NULL, 0, MEMORY_MAX);

    struct ask a = {.usage = {.arena = &out->memory, .all = true, .deadline_ms = deadline_ms}};
    ask(k, &a, start_usage);
    out->usage = a.usage;

    a = (struct ask){
        .groups = {
            .arena = &out->memory, .to_delete = STR_NULL, .deadline_ms = deadline_ms, .with_offsets = true}};
    ask(k, &a, start_groups);
    out->stored = a.groups;

    struct groups_ask l = {.list = {.call.done = listing_on_listed,
                                    .with_offsets = out->stored.groups,
                                    .with_offsets_count = out->stored.groups_count},
                           .snapshot = out};
    ask(k, &l.ask, start_listing);

    if (!out->stored.status && !out->stored.offsets)
        out->stored.status = take_offsets(k, &out->stored);
}

void snapshot_release(struct snapshot *s) {
    arena_release(&s->memory);
}

int64_t snapshot_lag(const struct snapshot *s, const struct backend_committed_part *part) {
    const struct backend_topic_usage *t =
        search_find(&part->topic, s->usage.topics, (size_t)s->usage.topics_count, sizeof *t, compare_str);
    if (!t || part->partition >= t->partitions_count || part->offset < 0)
        return 0;

    int64_t lag = t->partitions[part->partition].end - part->offset;
    return lag > 0 ? lag : 0;
}
