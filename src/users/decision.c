#include "users/decision.h"

#include <assert.h>

#define EVERY_TOPIC_OPERATION                                                                        \
    (OPERATION(READ) | OPERATION(WRITE) | OPERATION(CREATE) | OPERATION(DELETE) | OPERATION(ALTER) | \
     OPERATION(DESCRIBE) | OPERATION(DESCRIBE_CONFIGS) | OPERATION(ALTER_CONFIGS))

static const struct action_rule {
    enum user_action in_iggy;
    int8_t resource;     /* 0: no ACL is about the action */
    uint32_t needs;      /* ACLs must allow all of these operations, and deny none */
    uint32_t or_cluster; /* an operation on the cluster that allows the action on every topic */
    uint32_t reveals;    /* further operations whose denial refuses */
    uint32_t opening;    /* ACLs that allow count only with this operation on ACL_UNNAMED_GROUPS */
} rules[ACTIONS] = {
    /* clang-format off */
    [ACTION_POLL]                 = {ACTION_POLL,           ACL_TOPIC,   .needs = OPERATION(READ)},
    [ACTION_SEND]                 = {ACTION_SEND,           ACL_TOPIC,   .needs = OPERATION(WRITE)},
    [ACTION_READ_TOPIC]           = {ACTION_READ_TOPIC,     ACL_TOPIC,   .needs = OPERATION(DESCRIBE_CONFIGS)},
    [ACTION_USE_IGGY_GROUPS]      = {ACTION_READ_TOPIC,     ACL_TOPIC,   .needs = OPERATION(READ)},
    [ACTION_SHOW_TOPIC]           = {ACTION_READ_TOPIC,     ACL_TOPIC,   .needs = OPERATION(DESCRIBE),
                                     .reveals = OPERATION(DESCRIBE_CONFIGS)},
    [ACTION_DESCRIBE_TOPIC]       = {ACTION_DESCRIBE_TOPIC, ACL_TOPIC,   .needs = OPERATION(DESCRIBE)},
    [ACTION_FIND_TO_DELETE]       = {ACTION_DESCRIBE_TOPIC, ACL_TOPIC,   .needs = OPERATION(DESCRIBE),
                                     .or_cluster = OPERATION(DELETE)},
    [ACTION_CREATE_TOPIC]         = {ACTION_CREATE_TOPIC,   ACL_TOPIC,   .needs = OPERATION(CREATE),
                                     .or_cluster = OPERATION(CREATE)},
    [ACTION_CREATE_BY_NAME]       = {ACTION_CREATE_TOPIC,   ACL_TOPIC,   .needs = OPERATION(CREATE)},
    [ACTION_MANAGE_TOPIC]         = {ACTION_MANAGE_TOPIC,   ACL_TOPIC,   .needs = EVERY_TOPIC_OPERATION},
    [ACTION_DELETE_TOPIC]         = {ACTION_MANAGE_TOPIC,   ACL_TOPIC,   .needs = OPERATION(DELETE),
                                     .or_cluster = OPERATION(DELETE)},
    [ACTION_DELETE_RECORDS]       = {ACTION_MANAGE_TOPIC,   ACL_TOPIC,   .needs = OPERATION(DELETE)},
    [ACTION_GROW_TOPIC]           = {ACTION_MANAGE_TOPIC,   ACL_TOPIC,   .needs = OPERATION(ALTER)},
    [ACTION_SHRINK_TOPIC]         = {ACTION_MANAGE_TOPIC,   ACL_TOPIC,   .needs = OPERATION(ALTER) | OPERATION(DELETE)},
    [ACTION_CONFIGURE_TOPIC]      = {ACTION_MANAGE_TOPIC,   ACL_TOPIC,   .needs = OPERATION(ALTER_CONFIGS)},
    [ACTION_READ_TOPICS]          = {ACTION_READ_TOPICS,    ACL_TOPIC,   .needs = OPERATION(DESCRIBE)},

    [ACTION_READ_GROUP]           = {ACTION_NONE,           ACL_GROUP,   .needs = OPERATION(READ)},
    [ACTION_DESCRIBE_GROUP]       = {ACTION_NONE,           ACL_GROUP,   .needs = OPERATION(DESCRIBE)},
    [ACTION_READ_GROUP_SETTINGS]  = {ACTION_NONE,           ACL_GROUP,   .needs = OPERATION(DESCRIBE_CONFIGS)},
    [ACTION_DELETE_GROUP]         = {ACTION_NONE,           ACL_GROUP,   .needs = OPERATION(DELETE)},
    [ACTION_CONFIGURE_GROUP]      = {ACTION_NONE,           ACL_GROUP,   .needs = OPERATION(ALTER_CONFIGS)},
    [ACTION_USE_UNNAMED_GROUP]    = {ACTION_POLL,           ACL_TOPIC,   .needs = OPERATION(READ),
                                     .opening = OPERATION(READ)},
    [ACTION_MANAGE_UNNAMED_GROUP] = {ACTION_MANAGE_TOPIC,   ACL_TOPIC,   .needs = EVERY_TOPIC_OPERATION,
                                     .opening = OPERATION(DELETE)},

    [ACTION_LIST_ALL_GROUPS]      = {ACTION_NONE,           ACL_CLUSTER, .needs = OPERATION(DESCRIBE)},
    [ACTION_CREATE_ANY_TOPIC]     = {ACTION_CREATE_TOPIC,   ACL_CLUSTER, .needs = OPERATION(CREATE)},
    [ACTION_WRITE_IDEMPOTENT]     = {ACTION_CREATE_TOPIC,   ACL_CLUSTER, .needs = OPERATION(IDEMPOTENT_WRITE)},
    [ACTION_READ_SERVER]          = {ACTION_READ_SERVER,    ACL_CLUSTER, .needs = OPERATION(DESCRIBE)},
    [ACTION_READ_SERVER_SETTINGS] = {ACTION_READ_SERVER,    ACL_CLUSTER, .needs = OPERATION(DESCRIBE_CONFIGS)},
    [ACTION_MANAGE_SERVER]        = {ACTION_MANAGE_SERVER,  ACL_CLUSTER, .needs = OPERATION(CLUSTER_ACTION)},
    [ACTION_CONFIGURE_SERVER]     = {ACTION_MANAGE_SERVER,  ACL_CLUSTER, .needs = OPERATION(ALTER_CONFIGS)},
    [ACTION_READ_USERS]           = {ACTION_READ_USERS,     ACL_CLUSTER, .needs = OPERATION(DESCRIBE)},
    [ACTION_MANAGE_USERS]         = {ACTION_MANAGE_USERS,   ACL_CLUSTER, .needs = OPERATION(ALTER)},

    [ACTION_READ_STREAM]          = {.in_iggy = ACTION_READ_STREAM},
    [ACTION_READ_STREAMS]         = {.in_iggy = ACTION_READ_STREAMS},
    [ACTION_CREATE_STREAM]        = {.in_iggy = ACTION_CREATE_STREAM},
    [ACTION_MANAGE_STREAM]        = {.in_iggy = ACTION_MANAGE_STREAM},
    [ACTION_NONE]                 = {.in_iggy = ACTION_NONE},
    /* clang-format on */
};

enum user_action action_in_iggy(enum user_action action) {
    assert(action < ACTIONS);
    return rules[action].in_iggy;
}

struct action_needs decision_needs(enum user_action action) {
    assert(action < ACTIONS);
    const struct action_rule *rule = &rules[action];
    return (struct action_needs){rule->resource, rule->needs, rule->needs | rule->reveals};
}

static struct acl_match match_of(const struct decision_facts *f, int8_t resource, struct str name) {
    if (resource == ACL_CLUSTER)
        name = STR(ACL_CLUSTER_NAME);
    return resource && name.len >= 0 ? bindings_match(f->bindings, &f->client, resource, name)
                                     : (struct acl_match){0};
}

static bool grants_count(const struct decision_facts *f, const struct action_rule *rule) {
    if (!rule->opening)
        return true;

    const struct acl_match match =
        bindings_match_literal(f->bindings, &f->client, ACL_GROUP, STR(ACL_UNNAMED_GROUPS));
    return match.allowed & ~match.denied & rule->opening;
}

/* An Iggy permission for a deleted or denied topic does not count. */
static bool allows_some_topic(const struct decision_facts *f, const struct question *q) {
    const struct action_rule *rule = &rules[q->action];
    assert(rule->in_iggy == ACTION_POLL || rule->in_iggy == ACTION_SEND);
    char room[ACL_TEXT_BYTES_MAX];
    uint32_t at = 0, topic_id = 0;

    while (permissions_next_topic(f->permissions, rule->in_iggy, q->stream_id, &at, &topic_id)) {
        struct str name = f->topic_name(f->topics, q->stream_id, topic_id, room);
        if (name.len >= 0 && !(match_of(f, ACL_TOPIC, name).denied & rule->needs))
            return true;
    }
    return grants_count(f, rule) &&
           bindings_allow_some_topic(f->bindings, &f->client,
                                     rule->in_iggy == ACTION_POLL ? ACL_READ : ACL_WRITE);
}

enum verdict decision_of(const struct decision_facts *facts, const struct question *q) {
    assert(q->action < ACTIONS);
    const struct action_rule *rule = &rules[q->action];
    const struct acl_match match = match_of(facts, rule->resource, q->name);

    if (match.denied & (rule->needs | rule->reveals))
        return VERDICT_DENIED;
    if (rule->resource && !(rule->needs & ~match.allowed) && grants_count(facts, rule))
        return VERDICT_ALLOWED;
    if (rule->resource == ACL_GROUP)
        return match.is_named ? VERDICT_DENIED : VERDICT_NO_RULE;

    if (rule->or_cluster && q->name.len >= 0) {
        const struct acl_match cluster = match_of(facts, ACL_CLUSTER, STR_NULL);
        if (cluster.allowed & ~cluster.denied & rule->or_cluster)
            return VERDICT_ALLOWED;
    }

    bool is_allowed = permissions_allow(facts->permissions, rule->in_iggy, q->stream_id, q->topic_id) ||
                      (q->topic_id == ACCESS_ANY_TOPIC && allows_some_topic(facts, q));
    return is_allowed ? VERDICT_ALLOWED : VERDICT_NO_RULE;
}
