#include "kafka/snapshot.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/search.h"
#include "kafka/ask.h"
#include "kafka/server.h"

#define MEMORY_MAX  ((size_t)256 << 20)
#define SNAPSHOT_MS ((int64_t)5000) /* with CHECK_MS below the 10 s that Prometheus waits */
#define CHECK_MS    ((int64_t)2000)

/* ---- health ---- */

void kafka_check(struct kafka *k, struct backend_check *out) {
    struct ask a = {.check.deadline_ms = clock_ms() + CHECK_MS};
    ask(k, &a, ask_check);
    *out = a.check;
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

    l->snapshot->has_groups = call->outcome == GROUP_OK;
    while (call->outcome == GROUP_OK && group_list_next(&l->list, &from)) {
        struct snapshot_group *to = arena_take(&l->snapshot->memory, sizeof *to);
        struct str name = arena_text(&l->snapshot->memory, from.group);
        if (!to || name.len < 0)
            break;

        *to = (struct snapshot_group){NULL, name, from.state, from.type, from.members_count, from.generation};
        *last = to;
        last = &to->next;
    }
    groups_job_end(&l->ask.job);
}

static void listing_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    coordinator_list(c, &container_of(job, struct groups_ask, ask.job)->list, now_ms);
}

static void start_listing(struct kafka *k, struct ask *a) {
    groups_submit(k->groups, &a->job, listing_begin, a->op.loop, a->op.done);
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
            ask(k, &a, ask_committed);
        else
            a.committed.status = ST_TIMED_OUT;
        stored->offsets[i] = a.committed;
    }
    return ST_OK;
}

/* Returns the deadline. */
static int64_t snapshot_init(struct snapshot *s) {
    *s = (struct snapshot){.groups = NULL};
    arena_init(&s->memory, NULL, 0, MEMORY_MAX);
    return clock_ms() + SNAPSHOT_MS;
}

/* s->usage says which topics. */
static void take_usage(struct kafka *k, int64_t deadline_ms, struct snapshot *s) {
    struct ask a = {.usage = s->usage};
    a.usage.arena = &s->memory;
    a.usage.deadline_ms = deadline_ms;
    ask(k, &a, ask_usage);
    s->usage = a.usage;
}

static void take_groups(struct kafka *k, int64_t deadline_ms, struct snapshot *out) {
    struct ask a = {
        .groups = {
            .arena = &out->memory, .to_delete = STR_NULL, .deadline_ms = deadline_ms, .with_offsets = true}};
    ask(k, &a, ask_groups);
    out->stored = a.groups;

    struct groups_ask l = {.list = {.call.done = listing_on_listed,
                                    .with_offsets = out->stored.groups,
                                    .with_offsets_count = out->stored.groups_count},
                           .snapshot = out};
    ask(k, &l.ask, start_listing);

    if (!out->stored.status && !out->stored.offsets)
        out->stored.status = take_offsets(k, &out->stored);
}

void snapshot_take(struct kafka *k, struct snapshot *out) {
    const int64_t deadline_ms = snapshot_init(out);
    out->usage.all = true;
    take_usage(k, deadline_ms, out);
    take_groups(k, deadline_ms, out);
}

enum status snapshot_take_topics(struct kafka *k, struct snapshot *out) {
    const int64_t deadline_ms = snapshot_init(out);
    out->usage.all = out->usage.sums_only = true;
    take_usage(k, deadline_ms, out);
    return out->usage.status;
}

/* Sets the names of s->usage to the topics with committed offsets. */
static enum status name_committed_topics(struct snapshot *s) {
    const struct backend_committed *offsets = s->stored.offsets;
    size_t count = 0;
    for (int32_t g = 0; g < s->stored.groups_count; g++) {
        if (offsets[g].status)
            return offsets[g].status;
        count += (size_t)offsets[g].parts_count;
    }
    struct str *names = arena_take_array(&s->memory, struct str, count);
    if (!names)
        return ST_NO_MEMORY;

    count = 0;
    for (int32_t g = 0; g < s->stored.groups_count; g++)
        for (int32_t i = 0; i < offsets[g].parts_count; i++)
            if (count == 0 || !str_equal(names[count - 1], offsets[g].parts[i].topic))
                names[count++] = offsets[g].parts[i].topic;
    qsort(names, count, sizeof *names, compare_str);

    s->usage.names = names;
    for (size_t i = 0; i < count; i++)
        if (i == 0 || !str_equal(names[i - 1], names[i]))
            names[s->usage.names_count++] = names[i];
    return ST_OK;
}

enum status snapshot_take_groups(struct kafka *k, struct snapshot *out) {
    const int64_t deadline_ms = snapshot_init(out);
    take_groups(k, deadline_ms, out);
    if (!out->has_groups)
        return ST_LOADING;
    if (out->stored.status)
        return out->stored.status == ST_UNSUPPORTED ? ST_OK : out->stored.status;

    enum status st = name_committed_topics(out);
    if (st)
        return st;
    take_usage(k, deadline_ms, out);
    return out->usage.status;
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
