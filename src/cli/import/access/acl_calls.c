#include "cli/import/access/acl_calls.h"

#include <dlfcn.h>
#include <stdlib.h>

#include "base/clock.h"

#define CACHE_MS      30000
#define CREATIONS_MAX 1000 /* in one request */
#define LISTED_KEY    "iggy.listed.acls"

/* Of the source and of the target. */
static struct cached_answers {
    struct acl_evidence answers; /* without the lists */
    int64_t until_ms;
} caches[2];

const rd_kafka_metadata_topic_t *listed_topic_named(const rd_kafka_metadata_t *metadata, const char *name) {
    for (int i = 0; i < metadata->topic_cnt; i++)
        if (strcmp(metadata->topics[i].topic, name) == 0)
            return &metadata->topics[i];
    return NULL;
}

/* Whether the error says nothing about permissions. */
static bool is_temporary(rd_kafka_resp_err_t error) {
    return (error && !side_error_is_of_server(error) && !side_error_is_final(error)) ||
           error == RD_KAFKA_RESP_ERR_REQUEST_TIMED_OUT || error == RD_KAFKA_RESP_ERR_NOT_CONTROLLER;
}

static enum authorizer_answer authorizer_of(const rd_kafka_ConfigResource_t *broker) {
    if (rd_kafka_ConfigResource_error(broker) == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED)
        return AUTHORIZER_REFUSED;

    const char *name = broker_setting(broker, "authorizer.class.name");
    return !name ? AUTHORIZER_NOT_SHOWN : name[0] ? AUTHORIZER_SET : AUTHORIZER_EMPTY;
}

/* iggy-gateway-kafka says which ACLs it lists. */
static void take_listed_acls(const rd_kafka_ConfigResource_t *broker, struct acl_evidence *out) {
    const char *listed = broker_setting(broker, LISTED_KEY);
    out->says_all_listed = listed && strcmp(listed, "all") == 0;
    out->says_own_listed = listed && strcmp(listed, "own") == 0;
    if (listed && strcmp(listed, "none") == 0)
        out->alter = ALTER_NOT_SERVED;
}

/* key: NULL for all settings. */
static rd_kafka_resp_err_t ask_settings(struct import_side *side, int32_t broker_id, const char *key,
                                        struct acl_evidence *out) {
    struct admin_call call = admin_call_begin_attempt(side);
    const rd_kafka_ConfigResource_t *broker = NULL;
    const rd_kafka_resp_err_t error = admin_call_describe_broker(&call, broker_id, key, &broker);
    if (!key)
        out->authorizer = broker ? authorizer_of(broker) : AUTHORIZER_NOT_SHOWN;
    if (broker)
        take_listed_acls(broker, out);

    admin_call_release(&call);
    return is_temporary(error) ? error : RD_KAFKA_RESP_ERR_NO_ERROR;
}

/* Asks the broker that gets the other admin calls. iggy-gateway-kafka shows LISTED_KEY to every user. */
static rd_kafka_resp_err_t ask_authorizer(struct import_side *side, struct acl_evidence *out) {
    const int32_t id = rd_kafka_controllerid(side_client(side, SIDE_READER), side_attempt_ms(side));
    if (id < 0)
        return RD_KAFKA_RESP_ERR_NOT_CONTROLLER;

    const rd_kafka_resp_err_t error = ask_settings(side, id, NULL, out);
    return !error && out->authorizer == AUTHORIZER_REFUSED ? ask_settings(side, id, LISTED_KEY, out) : error;
}

/* The functions are looked up, because librdkafka has them only from 2.3 on. An older one leaves *out as it is. */
static rd_kafka_resp_err_t ask_operations(struct import_side *side, struct acl_evidence *out) {
    rd_kafka_error_t *(*include)(rd_kafka_AdminOptions_t *, int) =
        dlsym(RTLD_DEFAULT, "rd_kafka_AdminOptions_set_include_authorized_operations");
    void (*describe)(rd_kafka_t *, const rd_kafka_AdminOptions_t *, rd_kafka_queue_t *) =
        dlsym(RTLD_DEFAULT, "rd_kafka_DescribeCluster");
    const rd_kafka_AclOperation_t *(*operations_of)(const rd_kafka_event_t *, size_t *) =
        dlsym(RTLD_DEFAULT, "rd_kafka_DescribeCluster_result_authorized_operations");
    if (!include || !describe || !operations_of)
        return RD_KAFKA_RESP_ERR_NO_ERROR;

    struct admin_call call = admin_call_begin_attempt(side);
    rd_kafka_error_destroy(include(call.options, 1));
    describe(call.client, call.options, call.queue);

    size_t count = 0;
    const rd_kafka_resp_err_t error = admin_call_wait(&call);
    const rd_kafka_AclOperation_t *operations = error ? NULL : operations_of(call.result, &count);
    if (operations)
        out->alter = ALTER_REFUSED;
    for (size_t i = 0; operations && i < count; i++) {
        out->may_describe |= operations[i] == RD_KAFKA_ACL_OPERATION_DESCRIBE;
        out->alter = operations[i] == RD_KAFKA_ACL_OPERATION_ALTER ? ALTER_ALLOWED : out->alter;
    }

    admin_call_release(&call);
    return is_temporary(error) ? error : RD_KAFKA_RESP_ERR_NO_ERROR;
}

/* Only for the target. The filter has no wildcard: it is one ACL of an unused principal on an unused topic. */
static rd_kafka_resp_err_t ask_alter(struct import_side *side, enum alter_answer *out) {
    struct admin_call call = admin_call_begin_attempt(side);
    rd_kafka_AclBindingFilter_t *none = needed(rd_kafka_AclBindingFilter_new(
        RD_KAFKA_RESOURCE_TOPIC, IMPORT_UNUSED_NAME, RD_KAFKA_RESOURCE_PATTERN_LITERAL,
        "User:" IMPORT_UNUSED_NAME, "0.0.0.0", RD_KAFKA_ACL_OPERATION_DESCRIBE,
        RD_KAFKA_ACL_PERMISSION_TYPE_ALLOW, NULL, 0));
    rd_kafka_DeleteAcls(call.client, &none, 1, call.options, call.queue);
    rd_kafka_AclBinding_destroy(none);

    rd_kafka_resp_err_t error = admin_call_wait(&call);
    if (!error) {
        size_t count = 0;
        const rd_kafka_DeleteAcls_result_response_t **results =
            rd_kafka_DeleteAcls_result_responses(call.result, &count);
        error = count == 1 ? rd_kafka_error_code(rd_kafka_DeleteAcls_result_response_error(results[0]))
                           : RD_KAFKA_RESP_ERR__BAD_MSG;
    }
    admin_call_release(&call);
    if (is_temporary(error))
        return error;

    const bool is_served =
        error != RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE && error != RD_KAFKA_RESP_ERR_SECURITY_DISABLED;
    *out = !error ? ALTER_ALLOWED : is_served ? ALTER_REFUSED : ALTER_NOT_SERVED;
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

/* librdkafka's values are those of the protocol, as are those of struct acl. */
static struct acl acl_of_binding(struct arena *a, const rd_kafka_AclBinding_t *from) {
    return (struct acl){.resource = (int8_t)rd_kafka_AclBinding_restype(from),
                        .pattern = (int8_t)rd_kafka_AclBinding_resource_pattern_type(from),
                        .operation = (int8_t)rd_kafka_AclBinding_operation(from),
                        .permission = (int8_t)rd_kafka_AclBinding_permission_type(from),
                        .name = needed_text(a, rd_kafka_AclBinding_name(from)),
                        .principal = needed_text(a, rd_kafka_AclBinding_principal(from)),
                        .host = needed_text(a, rd_kafka_AclBinding_host(from))};
}

static rd_kafka_resp_err_t ask_list(struct import_side *side, struct arena *a, struct acl_set *out) {
    struct admin_call call = admin_call_begin_attempt(side);
    rd_kafka_AclBindingFilter_t *all = needed(
        rd_kafka_AclBindingFilter_new(RD_KAFKA_RESOURCE_ANY, NULL, RD_KAFKA_RESOURCE_PATTERN_ANY, NULL, NULL,
                                      RD_KAFKA_ACL_OPERATION_ANY, RD_KAFKA_ACL_PERMISSION_TYPE_ANY, NULL, 0));
    rd_kafka_DescribeAcls(call.client, all, call.options, call.queue);
    rd_kafka_AclBinding_destroy(all);

    size_t count = 0;
    const rd_kafka_resp_err_t error = admin_call_wait(&call);
    const rd_kafka_AclBinding_t **listed =
        error ? NULL : rd_kafka_DescribeAcls_result_acls(call.result, &count);

    *out = (struct acl_set){NEEDED_ARRAY(a, struct acl, count), (int32_t)count};
    for (size_t i = 0; i < count; i++)
        out->items[i] = acl_of_binding(a, listed[i]);
    qsort(out->items, count, sizeof *out->items, acl_compare);
    admin_call_release(&call);

    /* These errors leave the list unproven. After any other error, the list must not pass for an empty one. */
    const bool is_answer = error == RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE ||
                           error == RD_KAFKA_RESP_ERR_SECURITY_DISABLED ||
                           error == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED;
    return is_answer ? RD_KAFKA_RESP_ERR_NO_ERROR : error;
}

static struct acl_evidence evidence_of(const struct cached_answers *cache, struct acl_set listed,
                                       const rd_kafka_metadata_t *metadata) {
    struct acl_evidence e = cache->answers;
    e.listed = listed;
    e.lists_offsets_topic = listed_topic_named(metadata, "__consumer_offsets") != NULL;
    return e;
}

bool acl_calls_survey(struct import_run *r, struct import_side *side, enum verdict_kind kind,
                      struct acl_evidence *out) {
    const bool is_target = side == &r->job->target;
    const rd_kafka_metadata_t *metadata = is_target ? r->target_metadata : r->source_metadata;
    struct cached_answers *cache = &caches[is_target];
    struct acl_set listed = {NEEDED_ARRAY(&r->arena, struct acl, 0), 0};
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_NO_ERROR;

    if (clock_ms() >= cache->until_ms) {
        *cache = (struct cached_answers){0};
        error = ask_authorizer(side, &cache->answers);
        cache->until_ms = error ? 0 : clock_ms() + CACHE_MS;
    }

    const bool has_acls =
        cache->answers.authorizer != AUTHORIZER_EMPTY && cache->answers.alter != ALTER_NOT_SERVED;
    if (!error && has_acls)
        error = ask_list(side, &r->arena, &listed);
    *out = evidence_of(cache, listed, metadata);

    const bool is_unproven = acl_evidence_standing(out) == ACLS_UNPROVEN;
    const bool may_create = is_target && r->job->mode != IMPORT_VERIFY;
    if (!error && has_acls && out->alter == ALTER_NOT_ASKED && (is_unproven || may_create))
        error = is_target ? ask_alter(side, &cache->answers.alter) : ask_operations(side, &cache->answers);
    *out = evidence_of(cache, listed, metadata);

    if (error && !import_is_interrupted)
        run_defer(r, run_new_row(r, kind, ACLS_ROW_NAME), "the %s does not list its ACLs: %s", side->name,
                  rd_kafka_err2str(error));
    return !error;
}

static rd_kafka_resp_err_t create_some(struct import_run *r, const struct acl *acls, size_t count,
                                       const char **refusals_out) {
    rd_kafka_AclBinding_t *bindings[CREATIONS_MAX];
    assert(count > 0 && count <= CREATIONS_MAX);
    for (size_t i = 0; i < count; i++)
        bindings[i] = needed(
            rd_kafka_AclBinding_new((rd_kafka_ResourceType_t)acls[i].resource, acls[i].name.ptr,
                                    (rd_kafka_ResourcePatternType_t)acls[i].pattern, acls[i].principal.ptr,
                                    acls[i].host.ptr, (rd_kafka_AclOperation_t)acls[i].operation,
                                    (rd_kafka_AclPermissionType_t)acls[i].permission, NULL, 0));

    struct admin_call call = admin_call_begin(&r->job->target);
    rd_kafka_CreateAcls(call.client, bindings, count, call.options, call.queue);
    rd_kafka_AclBinding_destroy_array(bindings, count);

    size_t results_count = 0;
    rd_kafka_resp_err_t error = admin_call_wait(&call);
    const rd_kafka_acl_result_t **results =
        error ? NULL : rd_kafka_CreateAcls_result_acls(call.result, &results_count);
    assert(error || results_count == count);

    for (size_t i = 0; i < results_count; i++) {
        const rd_kafka_error_t *refusal = rd_kafka_acl_result_error(results[i]);
        if (is_temporary(rd_kafka_error_code(refusal)))
            error = rd_kafka_error_code(refusal);
        else if (refusal)
            refusals_out[i] = needed_text(&r->arena, rd_kafka_error_string(refusal)).ptr;
    }

    admin_call_release(&call);
    return error;
}

bool acl_calls_create(struct import_run *r, struct acl_set acls, const char **refusals_out) {
    for (int32_t i = 0; i < acls.count; i += CREATIONS_MAX) {
        const int32_t count = acls.count - i < CREATIONS_MAX ? acls.count - i : CREATIONS_MAX;
        const rd_kafka_resp_err_t error = create_some(r, acls.items + i, (size_t)count, refusals_out + i);
        if (error && !import_is_interrupted)
            run_defer(r, run_new_row(r, ROW_ACLS, ACLS_ROW_NAME), "the target does not create ACLs: %s",
                      rd_kafka_err2str(error));
        if (error)
            return false;
    }
    return true;
}
