#include "kafka/rights.h"

#include "access/access.h"
#include "base/logging.h"
#include "base/utf8.h"
#include "kafka/request.h"

/* The error codes while the user's permissions are not known. Clients try again. */
#define LOADING KERR_COORDINATOR_LOAD_IN_PROGRESS
#define LATER   KERR_REQUEST_TIMED_OUT

static const struct {
    enum user_action action;
    int16_t denied, unknown; /* error codes */
} rights[] = {
    [RIGHT_USE_GROUPS] = {ACTION_READ_GROUP, KERR_GROUP_AUTHORIZATION_FAILED, LOADING},
    [RIGHT_DESCRIBE_GROUPS] = {ACTION_DESCRIBE_GROUP, KERR_GROUP_AUTHORIZATION_FAILED, LOADING},
    [RIGHT_READ_GROUP_SETTINGS] = {ACTION_READ_GROUP_SETTINGS, KERR_GROUP_AUTHORIZATION_FAILED, LOADING},
    [RIGHT_DELETE_GROUPS] = {ACTION_DELETE_GROUP, KERR_GROUP_AUTHORIZATION_FAILED, LOADING},
    [RIGHT_CONFIGURE_GROUPS] = {ACTION_CONFIGURE_GROUP, KERR_GROUP_AUTHORIZATION_FAILED, LOADING},
    [RIGHT_CREATE_TOPICS] = {ACTION_CREATE_TOPIC, KERR_TOPIC_AUTHORIZATION_FAILED, LATER},
    [RIGHT_READ_NEW_SETTINGS] = {ACTION_READ_TOPIC, KERR_TOPIC_AUTHORIZATION_FAILED, LATER},
    [RIGHT_SEND] = {ACTION_WRITE_IDEMPOTENT, KERR_CLUSTER_AUTHORIZATION_FAILED, LOADING},
    [RIGHT_READ_SERVER] = {ACTION_READ_SERVER, KERR_CLUSTER_AUTHORIZATION_FAILED, LATER},
    [RIGHT_READ_SERVER_SETTINGS] = {ACTION_READ_SERVER_SETTINGS, KERR_CLUSTER_AUTHORIZATION_FAILED, LATER},
    [RIGHT_CHANGE_SERVER] = {ACTION_CONFIGURE_SERVER, KERR_CLUSTER_AUTHORIZATION_FAILED, LATER},
    [RIGHT_ALTER_CLUSTER] = {ACTION_MANAGE_USERS, KERR_CLUSTER_AUTHORIZATION_FAILED, LATER},
    [RIGHT_READ_USERS] = {ACTION_READ_USERS, KERR_CLUSTER_AUTHORIZATION_FAILED, LATER},
    [RIGHT_MANAGE_USERS] = {ACTION_MANAGE_USERS, KERR_CLUSTER_AUTHORIZATION_FAILED, LATER},
};

#define ALL_TOPICS STR("")

static enum status may(const struct request *r, enum user_action action, uint32_t topic_id, struct str name) {
    const struct question q = {action, backend_stream_id(r->kafka->settings.backend), topic_id, name};
    return access_ask(r->user, &q);
}

/* GROUP_OWNERS=prefix: of the users whose name and a dot begin the group's id, the longest name owns it. */
static bool group_is_foreign(const struct request *r, struct str group) {
    if (!r->kafka->settings.groups_have_owners || group.len < 0)
        return false;

    struct str name = str_of(r->user->name);
    bool own = name.len > 0 && group.len > name.len && group.ptr[name.len] == '.' &&
               memcmp(group.ptr, name.ptr, (size_t)name.len) == 0;
    for (int32_t end = name.len + 1; own && end < group.len && end < ACCESS_NAME_BYTES; end++)
        own = group.ptr[end] != '.' || !access_name_is_taken(r->user->access, (struct str){group.ptr, end});
    return !own;
}

/* Whether the group needs the right to manage topics where no ACL decides. Otherwise a consumer may use it. */
static bool group_needs_manager(const struct request *r, enum user_action action, struct str group) {
    return action == ACTION_DELETE_GROUP || action == ACTION_CONFIGURE_GROUP || group_is_foreign(r, group);
}

/* Where no ACL of groups decides, Iggy's permissions on topics do (D13-31). */
static enum status group_may(const struct request *r, enum user_action action, struct str group) {
    enum verdict verdict = access_verdict(r->user, &(struct question){.action = action, .name = group});
    if (verdict != VERDICT_NO_RULE)
        return verdict == VERDICT_ALLOWED ? ST_OK : ST_DENIED;
    if (r->user->id == ACCESS_NO_USER)
        return ST_DENIED;

    if (!group_needs_manager(r, action, group))
        return may(r, ACTION_USE_UNNAMED_GROUP, ACCESS_ANY_TOPIC, ALL_TOPICS);

    /* A consumer is refused here first. Lists only leave the group out. */
    const enum status st = may(r, ACTION_MANAGE_UNNAMED_GROUP, ACCESS_NO_TOPIC, ALL_TOPICS);
    if (st == ST_DENIED && r->api && r->api->handle == find_coordinator_handle)
        log_line_limited(LOG_INFO, "kafka", "a group's id does not begin with the name of its user and a dot",
                         LSTR("group", group), LTEXT("user", r->user->name),
                         LTEXT("setting", "IGGY_KAFKA_GROUP_OWNERS"));
    return st;
}

int16_t right_refusal(const struct request *r, enum right right, struct str name) {
    if (!r->user)
        return KERR_NONE;

    enum user_action action = rights[right].action;
    bool is_group = rights[right].denied == KERR_GROUP_AUTHORIZATION_FAILED;
    enum status st = is_group ? group_may(r, action, name) : may(r, action, ACCESS_NO_TOPIC, name);
    if (st == ST_DENIED && right == RIGHT_SEND)
        st = may(r, ACTION_SEND, ACCESS_ANY_TOPIC, ALL_TOPICS);
    return !st ? KERR_NONE : st == ST_DENIED ? rights[right].denied : rights[right].unknown;
}

enum status right_of_user(struct kafka *k, const struct access_user *user, enum right right,
                          struct str name) {
    const int16_t code = right_refusal(&(struct request){.kafka = k, .user = user}, right, name);
    return !code ? ST_OK : code == rights[right].denied ? ST_DENIED : ST_UNAVAILABLE;
}

/* The second half of group_may: an Iggy permission on topics can replace the group's ACL. */
static void group_explain(const struct request *r, const struct question *q, struct explanation *e) {
    const bool needs_manager = group_needs_manager(r, q->action, q->name);
    const struct question instead = {.action = needs_manager ? ACTION_MANAGE_TOPIC : ACTION_POLL,
                                     .name = ALL_TOPICS};
    struct explanation topics;
    access_explain(r->user, &instead, &topics);

    const bool is_foreign = needs_manager && !group_needs_manager(r, q->action, STR_NULL);
    const char *owner = is_foreign
                            ? "With IGGY_KAFKA_GROUP_OWNERS=prefix the group is not this user's: begin "
                              "its id with the user's name and a dot. "
                            : "";

    const int used = snprintf(e->reason, sizeof e->reason, "%s", owner);
    assert(used >= 0 && (size_t)used < sizeof e->reason);
    utf8_copy(str_of(topics.reason), e->reason + used, sizeof e->reason - (size_t)used);
}

bool right_explain(const struct request *r, enum right right, struct str name, struct explanation *out) {
    assert(right > RIGHT_EACH_RESOURCE);
    if (right_of_user(r->kafka, r->user, right, name) != ST_DENIED)
        return false;

    /* Nearly every producer gets its id by the right to write, and not by IdempotentWrite. */
    const struct question q = {.action = right == RIGHT_SEND ? ACTION_SEND : rights[right].action,
                               .name = right == RIGHT_SEND ? ALL_TOPICS : name};
    access_explain(r->user, &q, out);
    if (right == RIGHT_SEND)
        snprintf(out->need, sizeof out->need, "Write on some topic");

    if (rights[right].denied == KERR_GROUP_AUTHORIZATION_FAILED && !out->is_final &&
        r->user->id != ACCESS_NO_USER)
        group_explain(r, &q, out);
    return true;
}

int16_t request_refusal(const struct request *r, struct str name) {
    return right_refusal(r, r->api->needs, name);
}

bool request_has_acls(const struct request *r) {
    return r->user && r->user->id != ACCESS_READ_WRITE && access_has_users(r->user->access);
}

struct str refusal_text(int16_t code) {
    switch (code) {
    case KERR_TOPIC_AUTHORIZATION_FAILED:
        return STR("Topic authorization failed.");
    case KERR_GROUP_AUTHORIZATION_FAILED:
        return STR("Group authorization failed.");
    case KERR_CLUSTER_AUTHORIZATION_FAILED:
        return STR("Cluster authorization failed.");
    default:
        return STR_NULL;
    }
}

/* ---- authorized operations: a bit for each (users/acl.h) ---- */

static const struct {
    int8_t resource, operation;
    enum user_action action;
} operations[] = {
    {ACL_TOPIC, ACL_READ, ACTION_POLL},
    {ACL_TOPIC, ACL_WRITE, ACTION_SEND},
    {ACL_TOPIC, ACL_CREATE, ACTION_CREATE_BY_NAME},
    {ACL_TOPIC, ACL_DELETE, ACTION_DELETE_RECORDS},
    {ACL_TOPIC, ACL_ALTER, ACTION_GROW_TOPIC},
    {ACL_TOPIC, ACL_DESCRIBE, ACTION_DESCRIBE_TOPIC},
    {ACL_TOPIC, ACL_DESCRIBE_CONFIGS, ACTION_READ_TOPIC},
    {ACL_TOPIC, ACL_ALTER_CONFIGS, ACTION_CONFIGURE_TOPIC},
    {ACL_GROUP, ACL_READ, ACTION_READ_GROUP},
    {ACL_GROUP, ACL_DELETE, ACTION_DELETE_GROUP},
    {ACL_GROUP, ACL_DESCRIBE, ACTION_DESCRIBE_GROUP},
    {ACL_GROUP, ACL_DESCRIBE_CONFIGS, ACTION_READ_GROUP_SETTINGS},
    {ACL_GROUP, ACL_ALTER_CONFIGS, ACTION_CONFIGURE_GROUP},
    {ACL_CLUSTER, ACL_CREATE, ACTION_CREATE_ANY_TOPIC},
    {ACL_CLUSTER, ACL_ALTER, ACTION_MANAGE_USERS},
    {ACL_CLUSTER, ACL_DESCRIBE, ACTION_READ_SERVER},
    {ACL_CLUSTER, ACL_CLUSTER_ACTION, ACTION_MANAGE_SERVER},
    {ACL_CLUSTER, ACL_DESCRIBE_CONFIGS, ACTION_READ_SERVER_SETTINGS},
    {ACL_CLUSTER, ACL_ALTER_CONFIGS, ACTION_CONFIGURE_SERVER},
    {ACL_CLUSTER, ACL_IDEMPOTENT_WRITE, ACTION_WRITE_IDEMPOTENT},
};

/* t: NULL, unless the resource is a topic that exists. */
static int32_t operations_on(const struct request *r, int8_t resource, struct str name,
                             const struct backend_topic *t) {
    struct question q = {.stream_id = t ? t->stream_id : backend_stream_id(r->kafka->settings.backend),
                         .topic_id = t ? t->topic_id : ACCESS_NO_TOPIC,
                         .name = name};
    int32_t bits = 0;

    for (size_t i = 0; i < COUNT_OF(operations); i++) {
        if (operations[i].resource != resource)
            continue;
        q.action = operations[i].action;
        enum status st =
            r->user && resource == ACL_GROUP ? group_may(r, q.action, name) : access_ask(r->user, &q);
        bits |= (st == ST_OK) << operations[i].operation;
    }
    return bits;
}

int32_t operations_on_topic(const struct request *r, const struct backend_topic *t) {
    return operations_on(r, ACL_TOPIC, t->name, t);
}

int32_t operations_on_missing_topic(const struct request *r, struct str name) {
    return operations_on(r, ACL_TOPIC, name, NULL);
}

int32_t operations_on_group(const struct request *r, struct str group) {
    return operations_on(r, ACL_GROUP, group, NULL);
}

/* As on Kafka, a user who may not describe the cluster sees no operation. */
int32_t operations_on_cluster(const struct request *r) {
    int32_t bits = operations_on(r, ACL_CLUSTER, STR_NULL, NULL);
    return bits & 1 << ACL_DESCRIBE ? bits : 0;
}
