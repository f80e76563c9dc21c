/* JoinGroup: D11-20 to D11-30, and static members that return (D11-70, D11-71). Functions return GROUP_OK if the call has ended or waits. */
#include "coordinator/classic.h"
#include "coordinator/consumer.h"

#define UNCLAIMED_MS  60000 /* D11-23 */
#define UNCLAIMED_MAX 100000

/* D11-20. The size limit of metadata is for each protocol, because clients send their topics once for each assignor. */
static enum group_outcome check_request(const struct coordinator_settings *s, const struct group_join *join) {
    int32_t instance_max = GROUP_TEXT_BYTES_MAX - (join->member.len > 0 ? 0 : GROUP_UUID_TEXT_BYTES + 1);
    if (join->group.len <= 0 || join->group.len > GROUP_TEXT_BYTES_MAX)
        return GROUP_INVALID_ID;
    if (limit_refuses(s, LIMIT_SESSION_MIN, join->session_ms < s->session_min_ms) ||
        limit_refuses(s, LIMIT_SESSION_MAX, join->session_ms > s->session_max_ms))
        return GROUP_INVALID_SESSION_TIMEOUT;
    if (join->protocols_count > s->protocols_max || join->protocol_type.len > GROUP_TEXT_BYTES_MAX ||
        join->member.len > GROUP_TEXT_BYTES_MAX || join->instance.len > instance_max)
        return GROUP_INVALID_REQUEST;
    for (int32_t i = 0; i < join->protocols_count; i++) {
        if (limit_refuses(s, LIMIT_BLOB, join->protocols[i].metadata.len > s->blob_bytes_max))
            return GROUP_INVALID_REQUEST;
    }
    return GROUP_OK;
}

static int64_t bytes_of(const struct group_join *join) {
    int64_t bytes = join->instance.len > 0 ? join->instance.len : 0;
    for (int32_t i = 0; i < join->protocols_count; i++)
        bytes += join->protocols[i].name.len + join->protocols[i].metadata.len;
    return bytes;
}

/* The member has what the request says. False: out of memory, and nothing changed. */
static bool take_request(struct group_member *m, const struct group_join *join) {
    if (!protocols_equal(m, join) && !protocols_set(m, join))
        return false;
    int32_t rebalance_ms = join->rebalance_ms > 0 ? join->rebalance_ms : join->session_ms; /* D11-27 */
    m->rebalance_ms = rebalance_ms_allowed(m->group, rebalance_ms);
    m->session_ms = join->session_ms;
    member_sent_set(m, bytes_of(join));
    session_restart(m);
    return true;
}

/* --- new members --------------------------------------------------------------------------------------------------------------- */

void unclaimed_free(struct unclaimed_id *u) {
    struct coordinator *c = u->group->c;
    named_take(&u->group->unclaimed, u);
    list_remove(&u->link);
    c->unclaimed_count--;
    deadline_clear(&c->deadlines, &u->expiry);
    counted_free(c, u);
}

void unclaimed_expire(struct unclaimed_id *u) {
    struct group *g = u->group;
    unclaimed_free(u);
    classic_continue(g);
}

static void unclaimed_due(struct deadline *d) {
    unclaimed_expire(container_of(d, struct unclaimed_id, expiry));
}

/* The client gets an id, and joins again with it (KIP-394). At the limit, the oldest id expires. */
static enum group_outcome send_id(struct group *g, struct str id, struct group_join *join) {
    struct coordinator *c = g->c;
    if (c->unclaimed_count >= c->settings.members_max || c->unclaimed_count >= UNCLAIMED_MAX)
        unclaimed_expire(container_of(c->unclaimed.next, struct unclaimed_id, link));
    struct unclaimed_id *u = sorted_reserve(&g->unclaimed, 1) ? NULL : named_new(c, sizeof *u, id);
    if (!u)
        return GROUP_NOT_AVAILABLE;
    u->group = g;
    u->expiry.due = unclaimed_due;
    named_put(&g->unclaimed, u);
    list_push_tail(&c->unclaimed, &u->link);
    c->unclaimed_count++;
    deadline_set(&c->deadlines, &u->expiry,
                 c->now_ms + (join->session_ms < UNCLAIMED_MS ? join->session_ms : UNCLAIMED_MS));
    join->member_id = u->id;
    group_call_end(c, &join->call, GROUP_MEMBER_ID_REQUIRED);
    return GROUP_OK;
}

static struct member_names names_of(const struct group_join *join, struct str id) {
    return (struct member_names){id, join->instance, join->client_id, join->host, STR_NULL};
}

/* claimed: where the client has its id from; NULL: the response tells the client its id. */
static enum group_outcome admit(struct group *g, struct str id, struct group_join *join,
                                struct unclaimed_id *claimed) {
    struct member_names names = names_of(join, id);
    struct group_member *m = protocol_type_set(g, join->protocol_type) ? member_add(g, &names) : NULL;
    if (!m)
        return GROUP_NOT_AVAILABLE;
    if (!take_request(m, join)) {
        member_remove(m, GROUP_NOT_AVAILABLE);
        return GROUP_NOT_AVAILABLE;
    }
    m->id_unsent = !claimed;
    if (claimed)
        unclaimed_free(claimed);
    if (g->members.count == 1)
        g->leader = m;
    classic_join_wait(m, join, REBALANCE_JOINED);
    if (g->initial)
        classic_extend(g);
    return GROUP_OK;
}

/* --- static members that return ------------------------------------------------------------------------------------------------ */

/* D11-70: the member continues under a new id. */
static enum group_outcome member_return(struct group_member *m, struct str id, struct group_join *join) {
    struct group *g = m->group;
    struct member_names names = names_of(join, id);
    struct str old_leader = g->leader ? g->leader->names.id : STR("");
    const void *old_texts;
    if (!take_request(m, join) || !member_rename(m, &names, &old_texts))
        return GROUP_NOT_AVAILABLE;
    member_calls_end(m, GROUP_FENCED_INSTANCE);
    m->id_unsent = false;
    if (g->state == GROUP_STATE_STABLE && protocols_choose(g) == g->chosen) {
        classic_join_fill(m, join);
        join->skip_assignment = join->can_skip_assignment && g->leader == m;
        if (!join->can_skip_assignment) { /* D11-71 */
            join->leader = old_leader;
            join->members = (struct group_members){0};
        }
        group_call_end(g->c, &join->call, GROUP_OK);
    } else {
        classic_join_wait(m, join, REBALANCE_RETURNED);
    }
    counted_free(g->c, old_texts);
    return GROUP_OK;
}

/* --- the call ------------------------------------------------------------------------------------------------------------------ */

struct str classic_id_make(struct coordinator *c, const struct group_join *join, char *out) {
    struct str client = join->client_id.len > 0 ? text_cut(join->client_id) : STR("member");
    return member_id_make(c, join->instance.len >= 0 ? join->instance : client, out);
}

/* A client without a member id. */
static enum group_outcome join_new(struct group *g, struct group_join *join) {
    char text[MEMBER_ID_BYTES_MAX];
    struct group_member *m = member_of_instance(g, join->instance);
    enum group_outcome outcome = m ? GROUP_OK : group_has_room(g);
    if (outcome)
        return outcome;
    if (!protocols_fit(g, m, join))
        return GROUP_INCONSISTENT_PROTOCOL;
    if (!roster_fits(g, m, bytes_of(join)))
        return GROUP_MAX_SIZE_REACHED;
    struct str id = classic_id_make(g->c, join, text);
    if (m)
        return member_return(m, id, join);
    return join->id_first && join->instance.len < 0 ? send_id(g, id, join) : admit(g, id, join, NULL);
}

/* Only the topics of the metadata are compared: its owned partitions and user data change all the time. */
static enum rebalance_cause rejoin_cause(const struct group_member *m, const struct group_join *join) {
    assert(member_is_classic(m) && join->protocols_count > 0);
    if (!str_equal(m->protocols.at[0].protocol->name, join->protocols[0].name))
        return REBALANCE_ASSIGNOR;
    if (!str_equal(m->group->protocol_type, STR(CONSUMER_TYPE)))
        return REBALANCE_REQUESTED;

    struct subscription before = subscription_of(m->protocols.at[0].metadata);
    struct subscription after = subscription_of(join->protocols[0].metadata);
    struct str old_topic, new_topic;
    while (subscription_next(&before, &old_topic))
        if (!subscription_next(&after, &new_topic) || !str_equal(old_topic, new_topic))
            return REBALANCE_SUBSCRIPTION;
    return subscription_next(&after, &new_topic) ? REBALANCE_SUBSCRIPTION : REBALANCE_REQUESTED;
}

static enum group_outcome join_known(struct group *g, struct group_join *join) {
    struct group_member *m = member_find(g, join->member);
    struct unclaimed_id *claimed = named_find(&g->unclaimed, join->member);
    if (!protocols_fit(g, m, join))
        return GROUP_INCONSISTENT_PROTOCOL;
    enum group_outcome outcome = !claimed                 ? member_validate(g, join->member, join->instance)
                                 : join->instance.len < 0 ? group_has_room(g)
                                                          : GROUP_UNKNOWN_MEMBER;
    if (outcome)
        return outcome;
    bool starts_rebalance =
        !m || !protocols_equal(m, join) || (g->state == GROUP_STATE_STABLE && g->leader == m);
    if (g->state != GROUP_STATE_PREPARING_REBALANCE && !starts_rebalance) { /* D11-25 */
        session_restart(m);
        classic_join_fill(m, join);
        group_call_end(g->c, &join->call, GROUP_OK);
        return GROUP_OK;
    }
    if (!roster_fits(g, m, bytes_of(join)))
        return GROUP_MAX_SIZE_REACHED;
    if (claimed)
        return admit(g, join->member, join, claimed);
    const enum rebalance_cause cause = rejoin_cause(m, join);
    if (!take_request(m, join))
        return GROUP_NOT_AVAILABLE;
    classic_join_wait(m, join, cause);
    return GROUP_OK;
}

static enum group_outcome join_start(struct coordinator *c, struct group_join *join) {
    enum group_outcome outcome = check_request(&c->settings, join);
    if (outcome)
        return outcome;
    struct group *g = group_find(c, join->group);
    if (g && g->type == GROUP_CONSUMER && g->members.count > 0)
        return consumer_join(g, join);
    bool is_known = g && g->type == GROUP_CLASSIC;
    if (join->member.len > 0)
        return is_known ? join_known(g, join) : GROUP_UNKNOWN_MEMBER; /* D11-21 */
    if (is_known)
        return join_new(g, join);
    outcome = group_create(c, join->group, GROUP_CLASSIC, &g);
    if (outcome)
        return outcome;
    outcome = join_new(g, join);
    if (outcome && outcome != GROUP_INCONSISTENT_PROTOCOL) /* D11-24, D11-22 */
        group_remove(g, outcome);
    return outcome;
}

void coordinator_join(struct coordinator *c, struct group_join *join, int64_t now_ms) {
    join->member_id = join->member;
    join->leader = STR("");
    join->protocol_name = join->chosen_type = STR_NULL;
    join->generation = -1;
    join->skip_assignment = false;
    join->members = (struct group_members){0};
    if (!group_call_begin(c, &join->call, join->group, now_ms))
        return;
    enum group_outcome outcome = join_start(c, join);
    if (outcome)
        group_call_end(c, &join->call, outcome);
    group_call_return(c);
}
