/*
 * DescribeConfigs, v1-v4: the settings of topics, of consumer groups, and of this server.
 *
 *   describe_configs_handle -> backend_topics -> describe_configs_on_topics: answer
 *
 * - Each resource has its own outcome: an unknown type or another broker is an error of this entry alone (D9-2).
 * - A null or empty list of keys asks for all settings; unknown keys are left out. Settings are in name order.
 * - The settings of the server are read-only, except those of configs/defaults.h (D9-5).
 * - A group does not have to exist (D9-14).
 * - The broker "" stands for the settings that all brokers got at run time.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "access/access.h"
#include "base/logging.h"
#include "base/search.h"
#include "kafka/admin.h"
#include "kafka/configs/defaults.h"
#include "kafka/configs/group_configs.h"
#include "kafka/errors.h"
#include "kafka/names.h"
#include "kafka/topic_name.h"

#define DESCRIBE_WAIT_MS 20000 /* D9-2 */
#define HOUR_MS          3600000

/* All arrays have the order of the request. */
struct describe_configs {
    struct request *request;
    struct backend_topics topics;
    struct describe_configs_res_resource *outcomes;
    struct config_entry *shown; /* room for the settings of one topic */
    struct describe_configs_res_config
        *plain; /* all settings of a topic that has none of its own; made once */
    const struct backend_topic *plain_topic;
    struct setting_list stored; /* backend_defaults */
};

/* ---- checks without the backend ---- */

/* The error of a resource, and its text; KERR_NONE: the resource can be looked up (D9-2). */
static int16_t resource_refusal(struct request *r, const struct describe_configs_req_resource *asked,
                                bool is_repeated, struct str *message) {
    const struct str name = asked->resource_name;
    const bool is_topic = asked->resource_type == RESOURCE_TOPIC,
               is_group = asked->resource_type == RESOURCE_GROUP;
    const struct strs *keys = &asked->configuration_keys;
    const bool is_about_client = asked->resource_type == RESOURCE_BROKER && keys->count == 1 &&
                                 str_equal(keys->items[0], STR("iggy.listed.acls"));
    int16_t refusal = is_topic          ? KERR_NONE /* the backend checks the rights on topics */
                      : is_group        ? right_refusal(r, RIGHT_READ_GROUP_SETTINGS, name)
                      : is_about_client ? KERR_NONE
                                        : right_refusal(r, RIGHT_READ_SERVER_SETTINGS, STR_NULL);
    if (refusal) {
        *message = refusal_text(refusal);
        return refusal;
    }
    if ((is_topic || is_group) && request_has_stub(r)) {
        *message = admin_message(ST_NOT_CONTROLLER);
        return KERR_NOT_CONTROLLER;
    }
    struct str problem = STR_NULL;
    if (is_repeated)
        problem = STR("This resource stands more than once in the request.");
    else if (asked->resource_type == RESOURCE_BROKER || asked->resource_type == RESOURCE_BROKER_LOGGER)
        problem = admin_node_problem(r, name, asked->resource_type == RESOURCE_BROKER);
    else if (asked->resource_type == RESOURCE_CLIENT_METRICS)
        problem = name.len == 0 ? STR("The name of a subscription must not be empty.") : STR_NULL;
    else if (is_group && name.len == 0)
        problem = STR("Group name must not be empty");
    else if (!is_topic && !is_group)
        problem = STR("The resource type is unknown.");
    if (problem.len >= 0) {
        *message = problem;
        return KERR_INVALID_REQUEST;
    }
    if (!is_topic || topic_name_is_valid(name))
        return KERR_NONE;
    *message = topic_name_problem(&r->arena, name);
    return KERR_INVALID_TOPIC_EXCEPTION;
}

/* ---- the answer ---- */

/* Kafka keeps four built-in defaults under other names, and lists these only below a value of a broker. */
static struct describe_configs_res_synonym default_synonym(struct arena *a, const struct config_entry *from) {
    static const struct {
        const char *name, *other;
        int64_t unit_ms;
    } others[] = {{"log.flush.interval.ms", "log.flush.scheduler.interval.ms", 1},
                  {"log.retention.ms", "log.retention.hours", HOUR_MS},
                  {"log.roll.jitter.ms", "log.roll.jitter.hours", HOUR_MS},
                  {"log.roll.ms", "log.roll.hours", HOUR_MS}};

    for (size_t i = 0; from->default_value.ptr && i < COUNT_OF(others); i++) {
        if (!str_equal(from->server_name, str_of(others[i].name)))
            continue;
        if (!from->node_value.ptr && !from->cluster_value.ptr && !from->server_value.ptr)
            return (struct describe_configs_res_synonym){0};

        char text[24];
        snprintf(text, sizeof text, "%.*s", from->default_value.len, from->default_value.ptr);
        const int64_t ms = strtoll(text, NULL, 10);
        const struct str value = arena_printf(a, "%" PRId64, ms < 0 ? ms : ms / others[i].unit_ms);
        if (value.ptr && (ms < 0 || ms % others[i].unit_ms == 0))
            return (struct describe_configs_res_synonym){str_of(others[i].other), value, CONFIG_DEFAULT};
    }
    return (struct describe_configs_res_synonym){from->server_name, from->default_value, CONFIG_DEFAULT};
}

/* The values of all sources, the effective one first. False: the request has been closed. */
static bool synonyms_fill(struct request *r, const struct config_entry *from,
                          struct describe_configs_res_config *to) {
    const bool is_own = from->source == CONFIG_OF_TOPIC || from->source == CONFIG_OF_GROUP;
    struct describe_configs_res_synonym all[] = {{from->name, from->value, from->source},
                                                 {from->server_name, from->node_value, CONFIG_OF_NODE},
                                                 {from->server_name, from->cluster_value, CONFIG_OF_CLUSTER},
                                                 {from->server_name, from->server_value, CONFIG_OF_SERVER},
                                                 default_synonym(&r->arena, from)};
    int32_t count = is_own ? 1 : 0;
    for (size_t i = 1; from->server_name.len >= 0 && i < COUNT_OF(all); i++)
        if (all[i].value.ptr)
            all[count++] = all[i];

    to->synonyms = request_array(r, struct describe_configs_res_synonym, count);
    if (!to->synonyms)
        return false;
    memcpy(to->synonyms, all, (size_t)count * sizeof *all);
    to->synonyms_count = count;
    return true;
}

/* Those of the `count` settings for which resource i asks. False: the request has been closed. */
static bool outcome_fill(struct describe_configs *d, int32_t i, const struct config_entry *from,
                         int32_t count) {
    struct request *r = d->request;
    const struct describe_configs_req *in = describe_configs_in(r);
    const struct strs *keys = &in->resources[i].configuration_keys;
    struct describe_configs_res_resource *out = &d->outcomes[i];
    int32_t count_max = keys->count > 0 && keys->count < count ? keys->count : count;
    bool *is_asked = request_array(r, bool, count);
    out->configs = request_array(r, struct describe_configs_res_config, count_max);
    if (!out->configs)
        return false;
    for (int32_t k = 0; k < keys->count; k++) {
        const struct config_entry *found =
            search_find(&keys->items[k], from, (size_t)count, sizeof *from, compare_str);
        if (found)
            is_asked[found - from] = true;
    }
    for (int32_t c = 0; c < count; c++) {
        if (keys->count > 0 && !is_asked[c])
            continue;
        struct describe_configs_res_config *to = &out->configs[out->configs_count++];
        *to = (struct describe_configs_res_config){
            .name = from[c].name,
            .value = from[c].value,
            .read_only = from[c].is_read_only,
            .config_source = from[c].source,
            .config_type = from[c].type,
            .documentation = in->include_documentation ? from[c].documentation : STR_NULL};
        if (in->include_synonyms && !synonyms_fill(r, &from[c], to))
            return false;
    }
    return true;
}

/* Whether a topic has no settings that clients see, and the defaults of `other`, unless that is NULL. */
static bool topic_is_plain(const struct backend_topic *topic, const struct backend_topic *other) {
    for (int32_t i = 0; i < topic->settings_count; i++)
        if (topic_config_find(topic->settings[i].key) >= 0)
            return false;
    if (!other)
        return true;

    const struct setting_list defaults = {other->defaults, other->defaults_count};
    for (int32_t i = 0; i < topic->defaults_count; i++)
        if (!str_equal(topic->defaults[i].value, setting_value(defaults, topic->defaults[i].key)))
            return false;
    return topic->defaults_count == other->defaults_count && topic->copies_count == other->copies_count;
}

/* Topics without settings of their own share one list, because a client that describes all topics asks for thousands. */
static bool outcome_fill_topic(struct describe_configs *d, int32_t i) {
    const struct backend_topic *topic = &d->topics.parts[i].found;
    struct describe_configs_res_resource *out = &d->outcomes[i];
    bool is_plain = topic_is_plain(topic, d->plain_topic) &&
                    describe_configs_in(d->request)->resources[i].configuration_keys.count <= 0;
    if (!is_plain || !d->plain) {
        if (topic_configs_show(d->request->kafka, &d->request->arena, d->stored, topic, d->shown) != ST_OK) {
            request_close(d->request, status_text(ST_NO_MEMORY));
            return false;
        }
        if (!outcome_fill(d, i, d->shown, topic_configs_count()))
            return false;
        if (is_plain)
            d->plain = out->configs;
    }
    if (is_plain) {
        d->plain_topic = topic;
        out->configs = d->plain;
        out->configs_count = topic_configs_count();
    }
    return true;
}

/* The log has one level, which is shown as that of Kafka's root logger (D18-9). */
static bool outcome_fill_logger(struct describe_configs *d, int32_t i) {
    const char *level = log_enabled(LOG_DEBUG)  ? "DEBUG"
                        : log_enabled(LOG_INFO) ? "INFO"
                        : log_enabled(LOG_WARN) ? "WARN"
                                                : "ERROR";
    const struct config_entry root = {.name = STR("root"),
                                      .value = str_of(level),
                                      .server_name = STR_NULL,
                                      .documentation = STR("Log level."),
                                      .type = CONFIG_STRING,
                                      .source = CONFIG_OF_LOGGER,
                                      .is_read_only = true};
    return outcome_fill(d, i, &root, 1);
}

/* Which stored ACLs DescribeAcls shows this client. librdkafka drops the error of that request (D9-3). */
static const char *listed_acls(struct request *r) {
    if (!api_has_users(r) || !access_has_users(r->kafka->access))
        return "none";
    return right_refusal(r, RIGHT_READ_USERS, STR_NULL) ? "own" : "all";
}

/* The settings of a group or of this server. */
static bool outcome_fill_other(struct describe_configs *d, int32_t i) {
    struct request *r = d->request;
    const struct describe_configs_res_resource *out = &d->outcomes[i];
    struct config_entry group_configs[GROUP_CONFIGS_COUNT], *configs = group_configs;
    int32_t count = GROUP_CONFIGS_COUNT;
    enum status st;
    if (out->resource_type == RESOURCE_CLIENT_METRICS)
        return true;
    if (out->resource_type == RESOURCE_BROKER_LOGGER)
        return outcome_fill_logger(d, i);
    if (out->resource_type == RESOURCE_GROUP) {
        const struct backend_group_settings own =
            backend_group_settings(r->kafka->settings.backend, out->resource_name);
        st = group_configs_show(r->kafka, &r->arena, &own, group_configs);
    } else {
        const struct broker_scope scope = {r->kafka, d->stored, out->resource_name.len == 0, listed_acls(r)};
        st = broker_configs_show(&scope, r->listener, &r->arena, &configs, &count);
    }
    if (!st)
        return outcome_fill(d, i, configs, count);
    request_close(r, status_text(st));
    return false;
}

static void describe_configs_on_topics(struct op *op) {
    struct describe_configs *d = container_of(op, struct describe_configs, topics.op);
    struct describe_configs_res out = {.results = d->outcomes, .results_count = d->topics.parts_count};
    if (!admin_defaults(d->request, &d->stored))
        return;

    for (int32_t i = 0; i < out.results_count; i++) {
        struct describe_configs_res_resource *one = &d->outcomes[i];
        bool is_topic = one->resource_type == RESOURCE_TOPIC;
        enum status st = is_topic                               ? d->topics.parts[i].status
                         : one->resource_type == RESOURCE_GROUP ? d->topics.settings_status
                                                                : ST_OK;
        if (one->error_code)
            continue;
        if (st) {
            one->error_code = kerr_of(st);
            one->error_message = st == ST_NOT_FOUND ? STR("") : admin_message(st);
        } else if (is_topic ? !outcome_fill_topic(d, i) : !outcome_fill_other(d, i)) {
            return;
        }
    }
    describe_configs_reply(d->request, &out);
}

void describe_configs_handle(struct request *r) {
    const struct describe_configs_req *in = describe_configs_in(r);
    const int32_t count = in->resources_count;
    admin_allow_listing(r);
    struct describe_configs *d = request_array(r, struct describe_configs, 1);
    struct backend_topics_part *parts = request_array(r, struct backend_topics_part, count);
    struct config_entry *shown = request_array(r, struct config_entry, topic_configs_count());
    struct name_key *keys = request_array(r, struct name_key, count);
    struct describe_configs_res_resource *outcomes =
        request_array(r, struct describe_configs_res_resource, count);
    if (!outcomes)
        return;
    for (int32_t i = 0; i < count; i++)
        keys[i] = (struct name_key){in->resources[i].resource_name, in->resources[i].resource_type};
    const struct name_place *places = names_place(r, keys, count);
    if (!places)
        return;
    for (int32_t i = 0; i < count; i++) {
        const struct describe_configs_req_resource *asked = &in->resources[i];
        outcomes[i] = (struct describe_configs_res_resource){.error_message = STR(""),
                                                             .resource_type = asked->resource_type,
                                                             .resource_name = asked->resource_name};
        outcomes[i].error_code = resource_refusal(r, asked, places[i].repeated, &outcomes[i].error_message);
        parts[i].topic = asked->resource_name;
        if (outcomes[i].error_code || asked->resource_type != RESOURCE_TOPIC)
            parts[i].status = ST_INVALID;
    }
    *d = (struct describe_configs){.request = r, .outcomes = outcomes, .shown = shown};
    d->topics = (struct backend_topics){.user = r->user,
                                        .arena = &r->arena,
                                        .with_settings = true,
                                        .parts = parts,
                                        .parts_count = count,
                                        .waits_unless = request_end_flag(r),
                                        .deadline_ms = r->arrived_ms + DESCRIBE_WAIT_MS};
    op_init(&d->topics.op, r->loop, describe_configs_on_topics);
    backend_topics(r->kafka->settings.backend, &d->topics);
}
