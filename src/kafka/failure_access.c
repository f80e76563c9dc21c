#include "kafka/failure_access.h"

#include "access/access.h"
#include "kafka/rights.h"

static_assert(CLIENT_REASON_BYTES == EXPLANATION_BYTES, "a reason is copied whole");

/* What each API needs, apart from the column `needs` of api.def. Other APIs only describe their topics. */
static const struct api_needs {
    void (*api)(struct request *r);
    enum user_action on_topic; /* as backend.h lists them */
    enum right on_group, on_cluster;
} rows[] = {
    {produce_handle, .on_topic = ACTION_SEND},
    {fetch_handle, .on_topic = ACTION_POLL},
    {offset_commit_handle, .on_topic = ACTION_POLL},
    {offset_delete_handle, .on_topic = ACTION_POLL},
    {describe_producers_handle, .on_topic = ACTION_POLL},
    {create_topics_handle, .on_topic = ACTION_CREATE_TOPIC},
    {delete_topics_handle, .on_topic = ACTION_DELETE_TOPIC},
    {delete_records_handle, .on_topic = ACTION_DELETE_RECORDS},
    {create_partitions_handle, .on_topic = ACTION_GROW_TOPIC},
    {describe_configs_handle, ACTION_READ_TOPIC, RIGHT_READ_GROUP_SETTINGS, RIGHT_READ_SERVER_SETTINGS},
    {alter_configs_handle, ACTION_CONFIGURE_TOPIC, RIGHT_CONFIGURE_GROUPS, RIGHT_CHANGE_SERVER},
    {incremental_alter_configs_handle, ACTION_CONFIGURE_TOPIC, RIGHT_CONFIGURE_GROUPS, RIGHT_CHANGE_SERVER},
    {describe_acls_handle, ACTION_DESCRIBE_TOPIC, .on_cluster = RIGHT_READ_USERS},
    {describe_user_scram_credentials_handle, ACTION_DESCRIBE_TOPIC, .on_cluster = RIGHT_READ_USERS},
};

static struct api_needs needs_of(const struct api *api) {
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        if (rows[i].api == api->handle)
            return rows[i];
    return (struct api_needs){.on_topic = ACTION_DESCRIBE_TOPIC};
}

/* The cause begins with the text that the client gets, so that a search for that text finds the line. */
static void error_explain(struct client_error *e, int16_t code, const char *subject,
                          const struct explanation *why) {
    const struct str text = refusal_text(code);
    assert(text.len > 0 && why->need[0]);

    snprintf(e->cause, sizeof e->cause, "%.*s %s needs %s.", (int)text.len, text.ptr, subject, why->need);
    memcpy(e->reason, why->reason, sizeof e->reason);
}

/* The gateway looks up each topic that it uses, and writes committed offsets to an internal topic. */
static const char *gateway_permission(const struct request *r, enum user_action action) {
    const enum user_action in_iggy = action_in_iggy(action);
    if (in_iggy == ACTION_CREATE_TOPIC || in_iggy == ACTION_MANAGE_TOPIC ||
        r->api->handle == offset_commit_handle || r->api->handle == offset_delete_handle)
        return "manage_topics";
    return in_iggy == ACTION_SEND ? "send_messages and read_topics" : "read_topics";
}

static const char *topic_explain(const struct request *r, enum user_action action, struct client_error *e) {
    struct backend *backend = r->kafka->settings.backend;
    const struct str name = str_of(e->topic);
    struct question q = {action, backend_stream_id_of(backend, name), ACCESS_NO_TOPIC, name};
    const bool exists = action != ACTION_CREATE_TOPIC && backend_topic_number(backend, name, &q.topic_id);
    enum status st = access_ask(r->user, &q);

    /* Two APIs ask a second question. */
    const bool creates = !st && !exists && r->failure.creates_topics;
    if (creates || (!st && action == ACTION_DELETE_TOPIC)) {
        q.action = creates ? ACTION_CREATE_TOPIC : ACTION_FIND_TO_DELETE;
        st = access_ask(r->user, &q);
    }

    /* CreateTopics also needs the right in the default stream, even if the topic map names another one. */
    if (!st && action == ACTION_CREATE_TOPIC) {
        q.stream_id = backend_stream_id(backend);
        st = access_ask(r->user, &q);
    }

    struct explanation why;
    if (st == ST_DENIED) {
        access_explain(r->user, &q, &why);
        error_explain(e, KERR_TOPIC_AUTHORIZATION_FAILED,
                      creates ? "The topic was not found, and its creation" : "The request", &why);
        return NULL;
    }

    const char *own_user = st ? NULL : backend_own_user(backend);
    if (!own_user)
        return NULL;

    action = creates ? ACTION_CREATE_TOPIC : action;
    explanation_init(&why, action);
    snprintf(
        why.reason, sizeof why.reason,
        "The client may do this, but Iggy has refused the gateway's own user, which needs %s. Add what is "
        "missing with iggy-gateway-kafka users grant.",
        gateway_permission(r, action));
    error_explain(e, KERR_TOPIC_AUTHORIZATION_FAILED, "The request", &why);
    return own_user;
}

const char *failure_explain_access(const struct request *r, int16_t code, struct str group,
                                   struct client_error *e) {
    if (refusal_text(code).len <= 0)
        return NULL;

    const struct api_needs needs = needs_of(r->api);
    if (code == KERR_TOPIC_AUTHORIZATION_FAILED)
        return e->topic[0] ? topic_explain(r, needs.on_topic, e) : NULL;

    const bool is_group = code == KERR_GROUP_AUTHORIZATION_FAILED;
    const enum right listed = is_group ? needs.on_group : needs.on_cluster;
    const enum right right = listed ? listed : r->api->needs;
    if (!is_group || r->api->handle == list_groups_handle)
        group = STR_NULL;
    else if (group.len <= 0)
        group = STR("");

    struct explanation why;
    if (right > RIGHT_EACH_RESOURCE && right_explain(r, right, group, &why))
        error_explain(e, code, "The request", &why);
    return NULL;
}
