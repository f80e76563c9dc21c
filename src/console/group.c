/* One group: its members and rebalances from the coordinator, and its offsets from the shared snapshot. */
#include <stdlib.h>

#include "backend/coordination.h"
#include "base/clock.h"
#include "base/mem.h"
#include "console/groups.h"
#include "console/subscriptions.h"

#define PARTITION_ROWS_MAX 500000

struct member_row {
    struct str id, instance, client, host;
    int64_t partitions_count;
    const struct subscribed_list *subscription; /* NULL: not known */
};

struct partition_row {
    struct str topic;
    int32_t partition;
    int64_t committed, end;          /* -1: none */
    const struct member_row *member; /* NULL: not assigned */
    struct lag lag;                  /* with a committed offset */
};

struct group_page {
    struct ask ask;
    struct group_describe describe;
    struct visit *visit; /* the coordinator's loop uses it while the visit's thread waits */
    const struct snapshot *topics, *groups;
    int32_t coordinator;
    struct str assignor;
    bool hides_members;
    struct subscriptions_reader subscriptions;
    struct member_row *members;
    struct partition_row *rows; /* owned */
    int32_t members_count, rows_count, rows_room;
    struct lag lag; /* of the partitions with a committed offset */
    bool may_lag_more;
    struct rebalance_event events[REBALANCE_EVENTS_MAX];
    int32_t events_count;
};

static void page_add(struct group_page *p, const struct partition_row *row) {
    if (p->rows_count < PARTITION_ROWS_MAX && MEM_RESERVE(p->rows, p->rows_room, p->rows_count + 1))
        p->rows[p->rows_count++] = *row;
    else
        visit_fail(p->visit, ST_NO_MEMORY, "group");
}

/* ---- members; on the coordinator's loop ---- */

/* NULL: the topic is unknown or hidden. As in ConsumerGroupDescribe, a hidden topic hides all members. */
static const struct backend_topic_usage *page_topic(struct group_page *p, struct str name) {
    const struct backend_topic_usage *t = usage_find(&p->topics->usage, name);
    if (visit_sees(p->visit, t))
        return t;

    if (p->describe.type == GROUP_CONSUMER && name.len > 0 && !visit_sees_name(p->visit, t, name))
        p->hides_members = true;
    return NULL;
}

/* For the last member. */
static void member_assign(void *page, struct str topic, int32_t partition) {
    struct group_page *p = page;
    struct member_row *member = &p->members[p->members_count - 1];
    const struct backend_topic_usage *t = page_topic(p, topic);
    if (!t || partition < 0 || partition >= t->partitions_count)
        return;

    member->partitions_count++;
    page_add(p, &(struct partition_row){
                    .topic = t->name, .partition = partition, .committed = -1, .end = -1, .member = member});
}

static void member_read_topics(struct group_page *p, struct group_member_view *from) {
    member_visit_assigned(&p->describe, from, member_assign, p);
    if (p->describe.type != GROUP_CONSUMER || !p->visit->user)
        return;

    for (struct group_part part; group_parts_next(&from->target, &part);)
        page_topic(p, part.topic);
    for (int32_t i = 0; i < from->topics_count; i++)
        page_topic(p, group_member_topic(from, i));
}

static struct str page_copy(struct group_page *p, struct str text) {
    return text.len < 0 ? text : arena_text(&p->visit->arena, text);
}

static void page_copy_events(struct group_page *p) {
    p->events_count = group_rebalance_events(&p->describe, p->events);
    for (int32_t i = 0; i < p->events_count; i++) {
        struct rebalance_reason *r = &p->events[i].reason;
        struct str *const texts[] = {&r->member, &r->instance,      &r->client_id,
                                     &r->host,   &r->client_reason, &r->topic};
        for (size_t j = 0; j < COUNT_OF(texts); j++)
            *texts[j] = texts[j]->len > 0 ? page_copy(p, *texts[j]) : STR_NULL;
    }
}

static void page_on_described(struct group_call *call) {
    struct group_page *p = container_of(call, struct group_page, describe.call);
    if (call->outcome != GROUP_OK)
        return;

    page_copy_events(p);
    struct group_members members = p->describe.members;
    p->assignor = p->describe.protocol.len > 0 ? page_copy(p, p->describe.protocol) : STR_NULL;
    p->members = visit_take(p->visit, members.count, sizeof *p->members);
    for (struct group_member_view from; p->members && group_members_next(&members, &from);) {
        const int64_t place = p->members_count - p->visit->query.members_skip;
        const bool is_shown = place >= 0 && place < p->visit->query.limit;

        struct member_row *to = &p->members[p->members_count++];
        *to = (struct member_row){page_copy(p, from.id),
                                  page_copy(p, from.instance),
                                  page_copy(p, from.client_id),
                                  page_copy(p, from.client_host),
                                  0,
                                  NULL};
        to->subscription = subscriptions_read(&p->subscriptions, &p->describe, &from, is_shown);
        member_read_topics(p, &from);
    }
}

static void page_describe(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct group_page *p = container_of(job, struct group_page, ask.job);
    const struct group_describe request = p->describe;
    coordinator_describe(c, &p->describe, now_ms);

    if (p->describe.other_type) {
        p->describe = request;
        p->describe.type = GROUP_CONSUMER;
        coordinator_describe(c, &p->describe, now_ms);
    }
    groups_job_end(job);
}

static void page_start(struct kafka *k, struct ask *a) {
    struct group_page *p = container_of(a, struct group_page, ask);
    struct coordination *c = k->settings.backend->coordination;
    p->coordinator = coordination_is_cluster(c) ? c->owner(c, p->describe.group) : k->node_id;
    groups_submit(k->groups, &a->job, page_describe, a->op.loop, a->op.done);
}

/* ---- partitions ---- */

static int compare_partitions(const void *left, const void *right) {
    const struct partition_row *a = left, *b = right;
    const int order = str_compare(a->topic, b->topic);
    return order ? order : a->partition - b->partition;
}

/* Adds the committed offsets, and leaves one row for each partition. */
static void page_add_offsets(struct group_page *p, const struct backend_committed *offsets) {
    for (int32_t i = 0; i < offsets->parts_count; i++) {
        const struct backend_committed_part *part = &offsets->parts[i];
        const struct backend_topic_usage *t = usage_find(&p->groups->usage, part->topic);
        if (!visit_sees(p->visit, t) || part->partition >= t->partitions_count || part->offset < 0)
            continue;

        const struct lag lag = snapshot_lag(p->groups, part);
        page_add(p, &(struct partition_row){t->name, part->partition, part->offset,
                                            t->partitions[part->partition].end, NULL, lag});
        lag_add(&p->lag, lag);
    }
    if (p->rows_count == 0)
        return;

    qsort(p->rows, (size_t)p->rows_count, sizeof *p->rows, compare_partitions);
    struct partition_row *last = p->rows;
    for (const struct partition_row *row = last + 1; row < p->rows + p->rows_count; row++) {
        if (compare_partitions(last, row) != 0)
            *++last = *row;
        else if (row->member)
            last->member = row->member;
        else
            *last = (struct partition_row){row->topic, row->partition, row->committed,
                                           row->end,   last->member,   row->lag};
    }
    p->rows_count = (int32_t)(last - p->rows) + 1;

    for (const struct partition_row *row = p->rows; row <= last; row++)
        if (row->committed < 0 && !snapshot_is_empty(p->groups, row->topic, row->partition))
            p->may_lag_more = true;
}

/* Measures the ends of the shown partitions that have no committed offset. */
static void page_add_ends(struct group_page *p) {
    const struct query *q = &p->visit->query;
    const int64_t until = q->skip + q->limit < p->rows_count ? q->skip + q->limit : p->rows_count;
    struct str *names = visit_take(p->visit, q->limit, sizeof *names);
    int32_t count = 0;
    for (int64_t i = q->skip; names && i < until; i++)
        if (p->rows[i].end < 0 && (count == 0 || !str_equal(names[count - 1], p->rows[i].topic)))
            names[count++] = p->rows[i].topic;

    const struct backend_usage usage = visit_measure(p->visit, names, count);
    for (int64_t i = q->skip; i < until; i++) {
        struct partition_row *row = &p->rows[i];
        const struct backend_topic_usage *t = usage_find(&usage, row->topic);
        if (row->end < 0 && t && row->partition < t->partitions_count)
            row->end = t->partitions[row->partition].end;
    }
}

/* ---- rebalances ---- */

static bool page_shows_client(const struct group_page *p, const struct rebalance_reason *r) {
    for (int32_t i = 0; i < p->members_count && !p->hides_members; i++)
        if (str_equal(p->members[i].client, r->client_id) && str_equal(p->members[i].host, r->host))
            return true;
    return false;
}

/* A client's reason can name any topic, and a former member can have read any topic. */
static struct rebalance_reason reason_for_user(const struct group_page *p,
                                               const struct rebalance_event *event, bool sees_all) {
    struct rebalance_reason r = event->reason;
    if (!sees_all)
        r.client_reason = STR_NULL;
    if (p->hides_members || !(sees_all || event->is_classic || page_shows_client(p, &r)))
        r.member = r.instance = r.client_id = r.host = STR_NULL;

    if (r.topic.len > 0 && !visit_sees_name(p->visit, usage_find(&p->topics->usage, r.topic), r.topic))
        r.topic = STR_NULL;
    return r;
}

static json_t *rebalances_show(const struct group_page *p) {
    const bool sees_all = !p->hides_members && p->subscriptions.sees_all;
    const int64_t to_wall_ms = clock_wall_ms() - clock_ms();

    json_t *events = json_array();
    for (const struct rebalance_event *e = p->events; e < p->events + p->events_count; e++) {
        const struct rebalance_reason r = reason_for_user(p, e, sees_all);
        json_t *event = SHOWN_OBJECT(
            {"rebalance", shown_count(e->number)}, {"at", shown_count(e->at_ms + to_wall_ms)},
            {"cause", json_string(rebalance_cause_name(r.cause))},
            {"reason", json_string(rebalance_cause_text(r.cause))}, {"member", shown_name(r.member)},
            {"instance", shown_name(r.instance)}, {"client", shown_name(r.client_id)},
            {"host", shown_name(r.host)}, {"client_reason", shown_name(r.client_reason)},
            {"topic", shown_name(r.topic)}, {"timeout_ms", shown_count(r.timeout_ms > 0 ? r.timeout_ms : -1)},
            {"others", shown_count(e->others_count)});
        shown_append(&events, event);
    }

    return SHOWN_OBJECT({"total", shown_count(p->describe.rebalances.total)},
                        {"recent", shown_count(p->describe.rebalances.recent)},
                        {"restricted", json_boolean(!sees_all)}, {"events", events});
}

/* ---- the answer ---- */

static json_t *subscription_show(const struct subscribed_list *list) {
    return list ? SHOWN_OBJECT({"total", shown_count(list->total)}, {"items", subscribed_list_show(list)})
                : json_null();
}

static json_t *member_show(const void *rows, int64_t index) {
    const struct member_row *m = (const struct member_row *)rows + index;
    return SHOWN_OBJECT({"id", shown_name(m->id)}, {"instance", shown_name(m->instance)},
                        {"client", shown_name(m->client)}, {"host", shown_name(m->host)},
                        {"partitions", shown_count(m->partitions_count)},
                        {"subscription", subscription_show(m->subscription)});
}

static json_t *partition_show(const void *rows, int64_t index) {
    const struct partition_row *row = (const struct partition_row *)rows + index;
    const bool has_lag = row->committed >= 0 && row->lag.beyond_count == 0;
    return SHOWN_OBJECT({"topic", shown_name(row->topic)}, {"partition", shown_count(row->partition)},
                        {"committed", shown_exact(row->committed)}, {"end", shown_exact(row->end)},
                        {"lag", shown_exact(has_lag ? row->lag.records : -1)},
                        {"lost", shown_exact(row->lag.lost)},
                        {"beyond_end", shown_count(row->lag.beyond_count)},
                        {"member", shown_name(row->member ? row->member->id : STR_NULL)},
                        {"client", shown_name(row->member ? row->member->client : STR_NULL)});
}

static json_t *page_show(const struct group_page *p) {
    const struct query *q = &p->visit->query;
    const struct group_describe *g = &p->describe;
    const bool is_here = g->call.outcome == GROUP_OK, has_members = is_here && !p->hides_members;
    char id[GROUP_ID_BYTES];

    return SHOWN_OBJECT(
        {"taken_at", visit_taken_at(p->visit)}, {"id", shown_name(group_id_of(g->group, id))},
        {"name", shown_name(g->group)},
        {"state", is_here ? json_string(group_state_text(g->state)) : json_null()},
        {"type", is_here ? json_string(group_type_text(g->type)) : json_null()},
        {"assignor", shown_name(has_members ? p->assignor : STR_NULL)},
        {"coordinator", shown_count(p->coordinator)},
        {"lag", shown_exact(is_here && !p->may_lag_more ? p->lag.records : -1)},
        {"lag_at_least", shown_exact(is_here ? p->lag.records : -1)},
        {"lost", shown_exact(is_here ? p->lag.lost : -1)},
        {"beyond_end", shown_count(is_here ? p->lag.beyond_count : -1)}, {"needs", visit_needs(p->visit)},
        {"gateways", visit_gateways(p->visit)}, {"rebalances", is_here ? rebalances_show(p) : json_null()},
        {"unmatched", has_members ? subscribed_list_show(&p->subscriptions.unmatched) : json_null()},
        {"members", has_members
                        ? shown_list(member_show, p->members, p->members_count, q->members_skip, q->limit)
                        : json_null()},
        {"partitions", shown_list(partition_show, p->rows, p->rows_count, q->skip, q->limit)});
}

static struct str name_of_group(struct visit *v, const struct snapshot *s, struct str id) {
    char room[GROUP_ID_BYTES];
    for (const struct snapshot_group *g = s->groups; g && id.ptr[0] == '~'; g = g->next)
        if (str_equal(group_id_of(g->name, room), id) && visit_may(v, RIGHT_DESCRIBE_GROUPS, g->name))
            return g->name;
    return id;
}

json_t *route_group(struct visit *v) {
    struct group_page p = {.visit = v, .topics = visit_snapshot(v, SURVEY_TOPICS, true)};
    p.groups = visit_snapshot(v, SURVEY_GROUPS, true);
    if (!p.topics || !p.groups)
        return NULL;

    const struct str name = name_of_group(v, p.groups, v->query.id);
    if (!visit_may(v, RIGHT_DESCRIBE_GROUPS, name))
        return visit_deny(v, "group", "Describe on the group");

    const bool sees_all = visit_sees_all_topics(v) && visit_sees_name(v, NULL, ANY_NAME);
    p.subscriptions =
        (struct subscriptions_reader){.visit = v, .topics = &p.topics->usage, .sees_all = sees_all};

    const struct backend_committed *offsets = snapshot_offsets(p.groups, name);
    p.describe = (struct group_describe){.call.done = page_on_described,
                                         .group = name,
                                         .type = GROUP_CLASSIC,
                                         .has_offsets = offsets->status || offsets->parts_count > 0};
    ask(v->kafka, &p.ask, page_start);
    const enum group_outcome outcome = p.describe.call.outcome;
    if (outcome != GROUP_OK && p.coordinator == v->kafka->node_id)
        return visit_fail(v, outcome == GROUP_ID_NOT_FOUND ? ST_NOT_FOUND : ST_LOADING, "group");

    if (p.hides_members)
        p.rows_count = 0;
    if (outcome == GROUP_OK)
        page_add_offsets(&p, offsets);
    p.may_lag_more |= offsets->status != ST_OK || offsets->parts_count == 0 || p.lag.beyond_count > 0;
    page_add_ends(&p);
    json_t *answer = page_show(&p);
    mem_free(p.rows);
    return answer;
}
