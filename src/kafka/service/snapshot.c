#include "kafka/service/snapshot.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/be.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "base/search.h"
#include "coordinator/subscription.h"
#include "kafka/server.h"
#include "kafka/service/ask.h"
#include "kafka/service/service.h"
#include "kafka/topic_name.h"

#define MEMORY_MAX  ((size_t)256 << 20)
#define SNAPSHOT_MS ((int64_t)5000) /* with CHECK_MS and USAGE_MS below the 10 s that Prometheus waits */
#define CHECK_MS    ((int64_t)2000)
#define USAGE_MS    ((int64_t)2000) /* for the ends of partitions, after offsets that took all the time */

/* Of all groups, because a classic one can invent its assignments. */
#define UNCOMMITTED_MAX        200000
#define UNCOMMITTED_TOPICS_MAX 5000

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
    struct group_describe describe;
    struct snapshot *snapshot;
    struct snapshot_group *described;
    int32_t uncommitted_room;
};

void member_visit_assigned(const struct group_describe *g, struct group_member_view *member,
                           assigned_fn *visit, void *user) {
    if (g->type == GROUP_CONSUMER) {
        for (struct group_part part; group_parts_next(&member->assigned, &part);)
            visit(user, part.topic, part.part);
    } else if (str_equal(g->protocol_type, STR(CONSUMER_TYPE))) {
        struct topic_parts assigned = assignment_of(member->assignment);
        struct str topic;
        for (struct bytes parts; topic_parts_next(&assigned, &topic, &parts);)
            for (int32_t at = 0; at + 4 <= parts.len; at += 4)
                visit(user, topic, (int32_t)be_get(parts.ptr + at, 4));
    }
}

static int compare_committed(const void *left, const void *right) {
    const struct backend_committed_part *a = left, *b = right;
    const int order = str_compare(a->topic, b->topic);
    return order ? order : (a->partition > b->partition) - (a->partition < b->partition);
}

static void listing_add_assigned(void *user, struct str topic, int32_t partition) {
    struct groups_ask *l = user;
    const struct backend_committed *offsets = snapshot_offsets(l->snapshot, l->described->name);
    const struct backend_committed_part wanted = {.topic = topic, .partition = partition};
    const struct backend_committed_part *found =
        search_find(&wanted, offsets->parts, (size_t)offsets->parts_count, sizeof wanted, compare_committed);
    if ((found && found->offset >= 0) || !topic_name_is_valid(topic) || l->uncommitted_room == 0)
        return;

    struct snapshot_assigned *last = l->described->uncommitted;
    struct snapshot_assigned *one = arena_take(&l->snapshot->memory, sizeof *one);
    topic = last && str_equal(last->topic, topic) ? last->topic : arena_text(&l->snapshot->memory, topic);
    if (!one || topic.len < 0) {
        l->snapshot->has_groups = false;
        return;
    }

    *one = (struct snapshot_assigned){last, topic, partition};
    l->described->uncommitted = one;
    l->uncommitted_room--;
}

static void listing_on_described(struct group_call *call) {
    struct groups_ask *l = container_of(call, struct groups_ask, describe.call);
    if (call->outcome != GROUP_OK)
        return;

    for (struct group_member_view member; group_members_next(&l->describe.members, &member);)
        member_visit_assigned(&l->describe, &member, listing_add_assigned, l);
}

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

        *to = (struct snapshot_group){.name = name,
                                      .state = from.state,
                                      .type = from.type,
                                      .members_count = from.members_count,
                                      .rebalances = from.generation,
                                      .recent_rebalances = from.rebalances.recent,
                                      .idle_ms = from.members_count > 0 ? -1 : INT64_MAX};
        *last = to;
        last = &to->next;
    }
}

static void listing_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct groups_ask *l = container_of(job, struct groups_ask, ask.job);
    coordinator_list(c, &l->list, now_ms);

    for (struct snapshot_group *g = l->snapshot->groups; g; g = g->next) {
        const bool has_emptied = g->members_count == 0 && g->rebalances > 0;
        if (!has_emptied && (g->members_count == 0 || l->uncommitted_room == 0))
            continue;

        l->described = g;
        l->describe =
            (struct group_describe){.call.done = listing_on_described, .group = g->name, .type = g->type};
        coordinator_describe(c, &l->describe, now_ms);
        if (has_emptied && l->describe.empty_since_ms >= 0)
            g->idle_ms = now_ms > l->describe.empty_since_ms ? now_ms - l->describe.empty_since_ms : 0;
    }
    groups_job_end(job);
}

static void start_listing(struct kafka *k, struct ask *a) {
    groups_submit(k->groups, &a->job, listing_begin, a->op.loop, a->op.done);
}

/* ---- the most recently active groups ---- */

static int compare_idle(const void *left, const void *right) {
    const struct snapshot_group *a = *(struct snapshot_group *const *)left;
    const struct snapshot_group *b = *(struct snapshot_group *const *)right;
    if (a->idle_ms != b->idle_ms)
        return a->idle_ms < b->idle_ms ? -1 : 1;
    return str_compare(a->name, b->name);
}

/* Without memory, no group is ranked. */
static void rank_groups(struct snapshot *s) {
    size_t count = 0;
    for (const struct snapshot_group *g = s->groups; g; g = g->next)
        count++;

    s->ranked = arena_take_array(&s->memory, struct snapshot_group *, count);
    if (!s->ranked)
        return;

    for (struct snapshot_group *g = s->groups; g; g = g->next)
        s->ranked[s->ranked_count++] = g;
    qsort(s->ranked, count, sizeof(struct snapshot_group *), compare_idle);
}

static void add_commit_ages(struct snapshot *s) {
    for (struct snapshot_group *g = s->groups; g; g = g->next) {
        const struct backend_committed *offsets = snapshot_offsets(s, g->name);
        for (int32_t i = 0; i < offsets->parts_count; i++)
            if (offsets->parts[i].age_ms < g->idle_ms)
                g->idle_ms = offsets->parts[i].age_ms;
    }
}

/* Makes the coordinator's groups the urgent ones of the call. Their names are in `known`. */
static void name_urgent_groups(struct kafka *k, struct snapshot *known, struct backend_groups *call) {
    struct groups_ask l = {.list.call.done = listing_on_listed, .snapshot = known};
    ask(k, &l.ask, start_listing);
    rank_groups(known);

    struct str *names = arena_take_array(&known->memory, struct str, known->ranked_count);
    for (int32_t i = 0; names && i < known->ranked_count; i++)
        names[call->urgent_count++] = known->ranked[i]->name;
    call->urgent = names;
}

/* ---- the starts of partitions ---- */

/* NULL: s has no such partition. */
static const struct backend_topic_usage *topic_with(const struct snapshot *s, struct str topic,
                                                    int32_t partition) {
    const struct backend_topic_usage *t =
        search_find(&topic, s->usage.topics, (size_t)s->usage.topics_count, sizeof *t, compare_str);
    return t && partition >= 0 && partition < t->partitions_count ? t : NULL;
}

/* No record of the partition is before this offset. */
static int64_t least_start(const struct backend_topic_usage *t, int32_t partition) {
    return t->least_starts ? t->least_starts[partition] : t->partitions[partition].start;
}

/* Looks up the true start only where it decides about a loss. Without an answer, no loss is claimed. */
static void confirm_starts(struct kafka *k, int64_t deadline_ms, struct snapshot *s) {
    struct ask a = {.offsets = {.arena = &s->memory, .deadline_ms = deadline_ms}};
    struct backend_offsets *call = &a.offsets;
    int32_t room = 0;
    for (int32_t g = 0; g < s->stored.groups_count; g++) {
        for (int32_t i = 0; i < s->stored.offsets[g].parts_count; i++) {
            const struct backend_committed_part *part = &s->stored.offsets[g].parts[i];
            const struct backend_topic_usage *t = topic_with(s, part->topic, part->partition);
            const int64_t start = t ? t->partitions[part->partition].start : 0;
            if (part->offset < 0 || part->offset >= start || least_start(t, part->partition) == start ||
                !MEM_RESERVE(call->parts, room, call->parts_count + 1))
                continue;

            t->least_starts[part->partition] = start; /* so other groups do not add the partition again */
            call->parts[call->parts_count++] = (struct backend_offset_part){
                .topic = part->topic, .partition = part->partition, .kind = OFFSET_EARLIEST};
        }
    }
    if (call->parts_count > 0)
        ask(k, &a, ask_offsets);

    for (int32_t i = 0; i < call->parts_count; i++) {
        const struct backend_offset_part *found = &call->parts[i];
        const struct backend_topic_usage *t = topic_with(s, found->topic, found->partition);
        t->least_starts[found->partition] = found->status ? 0 : MAX(found->offset, 0);
    }
    mem_free(call->parts);
}

/* ---- the snapshot ---- */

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

/* After take_groups, because a running group would seem to be beyond older ends. */
static void take_bounds(struct kafka *k, int64_t deadline_ms, struct snapshot *s) {
    take_usage(k, deadline_ms + USAGE_MS, s);
    if (!s->usage.status && !s->stored.status)
        confirm_starts(k, MIN(deadline_ms, clock_ms()) + USAGE_MS, s);
}

static void take_groups(struct kafka *k, int64_t deadline_ms, bool wants_assigned, struct snapshot *out) {
    struct ask a = {
        .groups = {
            .arena = &out->memory, .to_delete = STR_NULL, .deadline_ms = deadline_ms, .with_offsets = true}};
    struct snapshot known;
    snapshot_init(&known);
    if (!k->settings.backend->coordination) /* the others have all offsets in memory */
        name_urgent_groups(k, &known, &a.groups);
    ask(k, &a, ask_groups);
    snapshot_release(&known);

    out->stored = a.groups;
    assert(out->stored.status || out->stored.groups_count == 0 || out->stored.offsets);

    struct groups_ask l = {.list = {.call.done = listing_on_listed,
                                    .with_offsets = out->stored.groups,
                                    .with_offsets_count = out->stored.groups_count},
                           .snapshot = out,
                           .uncommitted_room = wants_assigned && !out->stored.status ? UNCOMMITTED_MAX : 0};
    ask(k, &l.ask, start_listing);
}

void snapshot_take(struct kafka *k, struct snapshot *out) {
    const int64_t deadline_ms = snapshot_init(out);
    take_groups(k, deadline_ms, false, out);
    out->usage.all = true;
    take_bounds(k, deadline_ms, out);

    if (k->settings.backend->coordination && !out->stored.status) /* the others have no commit times */
        add_commit_ages(out);
    rank_groups(out);
}

enum status snapshot_take_topics(struct kafka *k, struct snapshot *out) {
    const int64_t deadline_ms = snapshot_init(out);
    out->usage.all = out->usage.sums_only = true;
    take_usage(k, deadline_ms, out);
    return out->usage.status;
}

/* Sets the names of s->usage to the topics with committed offsets or assignments. */
static enum status name_read_topics(struct snapshot *s) {
    const struct backend_committed *offsets = s->stored.offsets;
    size_t count = 0;
    for (int32_t g = 0; g < s->stored.groups_count; g++) {
        if (offsets[g].status && offsets[g].status != ST_TIMED_OUT && offsets[g].status != ST_UNAVAILABLE)
            return offsets[g].status;
        count += (size_t)offsets[g].parts_count;
    }
    for (const struct snapshot_group *g = s->groups; g; g = g->next)
        for (const struct snapshot_assigned *one = g->uncommitted; one; one = one->next)
            count++;

    struct str *names = arena_take_array(&s->memory, struct str, count);
    if (!names)
        return ST_NO_MEMORY;

    count = 0;
    for (int32_t g = 0; g < s->stored.groups_count; g++)
        for (int32_t i = 0; i < offsets[g].parts_count; i++)
            if (count == 0 || !str_equal(names[count - 1], offsets[g].parts[i].topic))
                names[count++] = offsets[g].parts[i].topic;

    const size_t count_max = count + UNCOMMITTED_TOPICS_MAX;
    for (const struct snapshot_group *g = s->groups; g; g = g->next)
        for (const struct snapshot_assigned *one = g->uncommitted; one && count < count_max; one = one->next)
            if (count == 0 || !str_equal(names[count - 1], one->topic))
                names[count++] = one->topic;
    qsort(names, count, sizeof *names, compare_str);

    s->usage.names = names;
    for (size_t i = 0; i < count; i++)
        if (i == 0 || !str_equal(names[i - 1], names[i]))
            names[s->usage.names_count++] = names[i];
    return ST_OK;
}

enum status snapshot_take_groups(struct kafka *k, struct snapshot *out) {
    const int64_t deadline_ms = snapshot_init(out);
    take_groups(k, deadline_ms, true, out);
    if (!out->has_groups)
        return ST_LOADING;
    if (out->stored.status)
        return out->stored.status == ST_UNSUPPORTED ? ST_OK : out->stored.status;

    enum status st = name_read_topics(out);
    if (st)
        return st;
    take_bounds(k, deadline_ms, out);
    return out->usage.status;
}

void snapshot_release(struct snapshot *s) {
    arena_release(&s->memory);
}

struct lag snapshot_lag(const struct snapshot *s, const struct backend_committed_part *part) {
    const struct backend_topic_usage *t = topic_with(s, part->topic, part->partition);
    if (!t || part->offset < 0)
        return (struct lag){0};

    const struct backend_partition_usage *p = &t->partitions[part->partition];
    const int64_t least = MIN(least_start(t, part->partition), p->start);

    /* The count of records limits the lag across gaps. A count of 0 with an earlier start is not final. */
    const int64_t counted_from = p->start < p->end ? p->start : least;
    return (struct lag){.records = MAX(p->end - MAX(part->offset, counted_from), 0),
                        .lost = MAX(least - part->offset, 0),
                        .beyond_count = part->offset > p->end};
}

void lag_add(struct lag *sum, struct lag more) {
    sum->records = saturating_add(sum->records, (uint64_t)more.records);
    sum->lost = saturating_add(sum->lost, (uint64_t)more.lost);
    sum->beyond_count += more.beyond_count;
}

bool snapshot_is_empty(const struct snapshot *s, struct str topic, int32_t partition) {
    const struct backend_topic_usage *t = topic_with(s, topic, partition);
    return t && t->partitions[partition].start == t->partitions[partition].end;
}

const struct backend_committed *snapshot_offsets(const struct snapshot *s, struct str group) {
    static const struct backend_committed none;
    const struct str *found =
        search_find(&group, s->stored.groups, (size_t)s->stored.groups_count, sizeof group, compare_str);
    return found ? &s->stored.offsets[found - s->stored.groups] : &none;
}
