#include "users/explanation.h"

#include <assert.h>

#include "base/utf8.h"
#include "users/decision.h"
#include "users/users_impl.h"

#define ACLS_ADD    "iggy-gateway-kafka acls --add"
#define USERS_GRANT "iggy-gateway-kafka users grant"

static const char *const operation_names[ACL_OPERATIONS] = {
    [ACL_ALL] = "All",
    [ACL_READ] = "Read",
    [ACL_WRITE] = "Write",
    [ACL_CREATE] = "Create",
    [ACL_DELETE] = "Delete",
    [ACL_ALTER] = "Alter",
    [ACL_DESCRIBE] = "Describe",
    [ACL_CLUSTER_ACTION] = "ClusterAction",
    [ACL_DESCRIBE_CONFIGS] = "DescribeConfigs",
    [ACL_ALTER_CONFIGS] = "AlterConfigs",
    [ACL_IDEMPOTENT_WRITE] = "IdempotentWrite",
};

static const char *const resource_names[] = {
    [ACL_TOPIC] = "topic", [ACL_GROUP] = "group", [ACL_CLUSTER] = "cluster"};

const char *explanation_permission(enum user_action action) {
    static const char *const names[ACTION_NONE + 1] = {
        [ACTION_POLL] = "poll_messages",           [ACTION_SEND] = "send_messages",
        [ACTION_READ_TOPIC] = "read_topics",       [ACTION_DESCRIBE_TOPIC] = "poll_messages or send_messages",
        [ACTION_READ_TOPICS] = "read_topics",      [ACTION_CREATE_TOPIC] = "manage_topics",
        [ACTION_MANAGE_TOPIC] = "manage_topics",   [ACTION_READ_STREAM] = "read_streams",
        [ACTION_READ_STREAMS] = "read_streams",    [ACTION_CREATE_STREAM] = "manage_streams",
        [ACTION_MANAGE_STREAM] = "manage_streams", [ACTION_READ_SERVER] = "read_servers",
        [ACTION_MANAGE_SERVER] = "manage_servers", [ACTION_READ_USERS] = "read_users",
        [ACTION_MANAGE_USERS] = "manage_users",
    };
    return names[action_in_iggy(action)];
}

void explanation_init(struct explanation *e, enum user_action action) {
    const struct action_needs needs = decision_needs(action);
    const char *permission = explanation_permission(action);
    *e = (struct explanation){0};
    if (permission)
        snprintf(e->reason, sizeof e->reason,
                 "The user lacks the Iggy permission %s. Add it with " USERS_GRANT ".", permission);
    if (!needs.resource)
        return;

    /* An action needs one operation, two, or all of them. */
    const int count = __builtin_popcount(needs.operations);
    assert(count > 0);
    const int first = count > 2 ? ACL_ALL : __builtin_ctz(needs.operations);
    const int last = 31 - __builtin_clz(needs.operations);
    snprintf(e->need, sizeof e->need, "%s%s%s on the %s", operation_names[first], count == 2 ? " and " : "",
             count == 2 ? operation_names[last] : "", resource_names[needs.resource]);
}

/* The ACL stands last, because its texts can be long. */
static void explanation_quote(struct explanation *e, const char *sentence, const struct acl *acl) {
    assert(acl->resource >= ACL_TOPIC && acl->resource <= ACL_CLUSTER);
    const char *operation = operation_names[acl->operation];

    snprintf(e->reason, sizeof e->reason, "%s: %s %s for %.*s from host %.*s on the %s %s%.*s", sentence,
             acl->permission == ACL_DENY ? "Deny" : "Allow", operation ? operation : "another operation",
             (int)acl->principal.len, acl->principal.ptr, (int)acl->host.len, acl->host.ptr,
             resource_names[acl->resource], acl->pattern == ACL_PREFIXED ? "prefix " : "", (int)acl->name.len,
             acl->name.ptr);
    e->is_final = true;
}

/* With the lock. The steps of decision_of. has_account: the name is a user's, who can have Iggy permissions. */
static void explain_by_acls(const struct bindings *set, const struct acl_client *client, bool has_account,
                            const struct question *q, struct explanation *e) {
    const struct action_needs needs = decision_needs(q->action);
    const struct str name = needs.resource == ACL_CLUSTER ? STR(ACL_CLUSTER_NAME) : q->name;
    if (!needs.resource || name.len < 0)
        return;

    const struct acl_match match = bindings_find_denial(set, client, needs.resource, name, needs.refusing);
    const char *permission = has_account ? explanation_permission(q->action) : NULL;
    if (match.denial)
        explanation_quote(e, "This ACL denies it, until iggy-gateway-kafka acls --remove deletes it",
                          match.denial);
    else if (needs.resource == ACL_GROUP && match.naming)
        explanation_quote(e,
                          "No ACL allows it. Add one with " ACLS_ADD
                          ". Iggy's permissions do not open the group, because this ACL names it",
                          match.naming);
    else if (permission)
        snprintf(e->reason, sizeof e->reason,
                 "No ACL allows it, and the user lacks the Iggy permission %s. Add one of them with " ACLS_ADD
                 " or " USERS_GRANT ".",
                 permission);
    else
        snprintf(e->reason, sizeof e->reason, "No ACL allows it. Add one with " ACLS_ADD ".");
}

void users_name_of(struct users *u, uint32_t user_id, char out[ACL_TEXT_BYTES_MAX]) {
    pthread_rwlock_rdlock(&u->lock);
    const struct user *user = user_by_id(u, user_id);
    utf8_copy(user ? user->row.name : STR_NULL, out, ACL_TEXT_BYTES_MAX);
    pthread_rwlock_unlock(&u->lock);
}

void users_explain(struct users *u, struct str name, struct acl_host host, const struct question *q,
                   struct explanation *out) {
    explanation_init(out, q->action);

    pthread_rwlock_rdlock(&u->lock);
    const struct user *user = user_by_name(u, name);
    if (user ? user->row.active : name.len > 0 && name_is_unclaimed(u, name)) {
        const struct acl_client client = {user ? user->row.name : name, host};
        explain_by_acls(&u->bindings, &client, user != NULL, q, out);
    } else {
        snprintf(out->reason, sizeof out->reason, EXPLANATION_INACTIVE);
        out->is_final = true;
    }
    pthread_rwlock_unlock(&u->lock);
}
