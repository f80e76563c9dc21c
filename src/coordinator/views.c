/* DescribeGroups and ListGroups, and the iterators for responses. */
#include "coordinator/consumer.h"

const char *group_state_text(enum group_state state) {
    static const char *const texts[] = {
        [GROUP_STATE_DEAD] = "Dead",
        [GROUP_STATE_EMPTY] = "Empty",
        [GROUP_STATE_PREPARING_REBALANCE] = "PreparingRebalance",
        [GROUP_STATE_COMPLETING_REBALANCE] = "CompletingRebalance",
        [GROUP_STATE_STABLE] = "Stable",
        [GROUP_STATE_ASSIGNING] = "Assigning",
        [GROUP_STATE_RECONCILING] = "Reconciling",
    };
    return texts[state];
}

const char *group_type_text(enum group_type type) {
    return type == GROUP_CLASSIC ? "classic" : "consumer";
}

static enum group_state state_of(const struct group *g) {
    return g->type == GROUP_CLASSIC ? g->state : consumer_state(g);
}

static struct str protocol_type_of(const struct group *g) {
    if (g->type == GROUP_CONSUMER)
        return STR(CONSUMER_TYPE);
    return g->protocol_type.len > 0 ? g->protocol_type : STR("");
}

/* --- iterators ----------------------------------------------------------------------------------------------------------------- */

bool group_parts_next(struct group_parts *parts, struct group_part *out) {
    if (parts->at == parts->end)
        return false;
    uint64_t key = *parts->at++;
    const struct consumer_topic *t = key_topic(parts->group, key);
    *out = (struct group_part){t->id, t->name ? t->name->name : STR(""), key_part(key)};
    return true;
}

bool group_members_next(struct group_members *members, struct group_member_view *out) {
    const struct group *g = members->group;
    if (!g || members->at == g->members.count)
        return false;
    const struct group_member *m = member_at(g, members->at++);
    *out = (struct group_member_view){
        .id = m->names.id,
        .instance = m->names.instance,
        .client_id = m->names.client_id,
        .client_host = m->names.host,
        .rack = m->names.rack,
        .epoch = m->epoch,
        .topics_count = m->topics.count,
        .is_classic = member_is_classic(m),
        .pattern = m->pattern ? m->pattern->text : STR(""),
        .assigned = partitions_view(g, &m->assigned),
        .target = partitions_view(g, &m->target),
        .member = m,
    };
    if (g->type == GROUP_CLASSIC && !members->hide_metadata) {
        out->metadata = chosen_metadata(m);
        out->assignment = m->assignment;
    }
    return true;
}

struct str group_member_topic(const struct group_member_view *view, int32_t nth) {
    return view->member->topics.at[nth]->name;
}

bool group_member_topics_next(struct group_member_topics *topics, struct str *out) {
    struct member_topics it = {topics->view->member, topics->named, topics->matched};
    const struct subscribed_name *name = member_topics_next(&it);
    topics->named = it.named;
    topics->matched = it.matched;
    if (name)
        *out = name->name;
    return name;
}

bool group_member_topics_known(const struct group_member_view *view) {
    return !view->member->pattern || view->member->pattern->version != 0;
}

int32_t group_member_matches_count(const struct group_member_view *view) {
    assert(view->member->pattern);
    return group_member_topics_known(view) ? view->member->pattern->topics.count : -1;
}

/* --- DescribeGroups: D11-60 ---------------------------------------------------------------------------------------------------- */

static enum group_outcome describe(const struct coordinator *c, struct group_describe *d) {
    const struct group *g = group_find(c, d->group);
    if (!g && d->has_offsets && d->type == GROUP_CLASSIC) {
        d->state = GROUP_STATE_EMPTY;
        d->empty_since_ms = c->unrestored_ms; /* the stored group may have had members */
        return GROUP_OK;
    }
    d->other_type = g ? g->type != d->type : d->has_offsets;
    if (!g || d->other_type)
        return GROUP_ID_NOT_FOUND;
    d->state = state_of(g);
    d->protocol_type = protocol_type_of(g);
    d->generation = g->epoch;
    d->rebalances = group_rebalance_counts(g);
    if (d->state == GROUP_STATE_EMPTY)
        d->empty_since_ms = g->empty_since_ms;
    bool hide = g->type == GROUP_CLASSIC && d->state != GROUP_STATE_STABLE && !d->all_metadata;
    d->members = (struct group_members){g, 0, (int32_t)g->members.count, hide};
    if (g->type == GROUP_CONSUMER) {
        d->target_epoch = g->target_epoch;
        d->protocol = assignor_name(consumer_assignor(g));
    } else if (g->chosen && !hide) {
        d->protocol = g->chosen->name;
    }
    return GROUP_OK;
}

void coordinator_describe(struct coordinator *c, struct group_describe *d, int64_t now_ms) {
    d->other_type = false;
    d->state = GROUP_STATE_DEAD;
    d->protocol_type = d->protocol = STR("");
    d->generation = d->target_epoch = -1;
    d->empty_since_ms = -1;
    d->rebalances = (struct rebalance_counts){0};
    d->members = (struct group_members){0};
    if (group_call_begin(c, &d->call, d->group, now_ms))
        group_call_finish(c, &d->call, describe(c, d));
}

/* --- ListGroups: D11-61 -------------------------------------------------------------------------------------------------------- */

void coordinator_list(struct coordinator *c, struct group_list *list, int64_t now_ms) {
    list->coordinator = c->stopped ? NULL : c;
    list->at = 0;
    list->offsets_at = 0;
    if (group_call_begin(c, &list->call, STR_NULL, now_ms))
        group_call_finish(c, &list->call, GROUP_OK);
}

/* Merges the known groups with those that only have offsets. */
static bool list_merge_next(struct group_list *list, struct group_listed *out) {
    const struct coordinator *c = list->coordinator;
    const struct group *g = c && list->at < c->groups.count ? c->groups.rows[list->at] : NULL;
    const struct str *offsets =
        c && list->offsets_at < list->with_offsets_count ? &list->with_offsets[list->offsets_at] : NULL;
    if (!g && !offsets)
        return false;
    int order = !g ? 1 : !offsets ? -1 : str_compare(g->id, *offsets);
    list->at += order <= 0;
    list->offsets_at += order >= 0;
    if (order > 0)
        *out = (struct group_listed){*offsets, STR(""), GROUP_STATE_EMPTY, GROUP_CLASSIC, 0, 0, {0}};
    else
        *out = (struct group_listed){
            g->id,    protocol_type_of(g),      state_of(g), g->type, (int32_t)g->members.count,
            g->epoch, group_rebalance_counts(g)};
    return true;
}

bool group_list_next(struct group_list *list, struct group_listed *out) {
    while (list_merge_next(list, out))
        if (coordinator_place(list->coordinator, out->group) != GROUP_NOT_COORDINATOR)
            return true;
    return false;
}
