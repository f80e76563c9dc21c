#include "cli/import/topic_calls.h"

#include "cli/client/report.h"
#include "cli/import/settings.h"

#define TOPICS_MAX     100 /* in one request */
#define PARTITIONS_MAX 1000

static void set_result(struct arena *a, struct topic_errand *e, rd_kafka_resp_err_t error,
                       const char *reason) {
    e->error = error;
    e->reason = error ? needed_text(a, reason && reason[0] ? reason : rd_kafka_err2str(error)).ptr : NULL;
}

static void send_create(struct arena *a, struct admin_call *call, const struct topic_errand *items,
                        size_t count) {
    rd_kafka_NewTopic_t *topics[TOPICS_MAX];
    for (size_t i = 0; i < count; i++) {
        topics[i] = needed(rd_kafka_NewTopic_new(items[i].name, items[i].partitions_count, -1, NULL, 0));
        for (int32_t k = 0; k < items[i].settings.count; k++) {
            const struct backend_setting *s = &items[i].settings.items[k];
            rd_kafka_NewTopic_set_config(topics[i], arena_text(a, s->key).ptr, arena_text(a, s->value).ptr);
        }
    }

    rd_kafka_CreateTopics(call->client, topics, count, call->options, call->queue);
    rd_kafka_NewTopic_destroy_array(topics, count);
}

static void send_grow(struct admin_call *call, const struct topic_errand *items, size_t count) {
    rd_kafka_NewPartitions_t *topics[TOPICS_MAX];
    for (size_t i = 0; i < count; i++)
        topics[i] =
            needed(rd_kafka_NewPartitions_new(items[i].name, (size_t)items[i].partitions_count, NULL, 0));

    rd_kafka_CreatePartitions(call->client, topics, count, call->options, call->queue);
    rd_kafka_NewPartitions_destroy_array(topics, count);
}

static void send_configs(struct arena *a, struct admin_call *call, const struct topic_errand *items,
                         size_t count, bool alters) {
    rd_kafka_ConfigResource_t *topics[TOPICS_MAX];
    for (size_t i = 0; i < count; i++) {
        topics[i] = needed(rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, items[i].name));
        for (int32_t k = 0; alters && k < items[i].settings.count; k++) {
            const struct backend_setting *s = &items[i].settings.items[k];
            rd_kafka_ConfigResource_set_config(topics[i], arena_text(a, s->key).ptr,
                                               arena_text(a, s->value).ptr);
        }
    }

    (alters ? rd_kafka_AlterConfigs : rd_kafka_DescribeConfigs)(call->client, topics, count, call->options,
                                                                call->queue);
    rd_kafka_ConfigResource_destroy_array(topics, count);
}

static void take_settings(struct arena *a, const rd_kafka_ConfigResource_t *resource,
                          struct topic_errand *e) {
    size_t count = 0;
    const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(resource, &count);
    struct backend_setting *own = NEEDED_ARRAY(a, struct backend_setting, 3 * count);
    struct backend_setting *effective = own + count, *carried = effective + count;
    e->own = (struct setting_list){own, 0};
    e->effective = (struct setting_list){effective, 0};
    e->carried = (struct setting_list){carried, 0};

    for (size_t i = 0; i < count; i++) {
        const char *value = rd_kafka_ConfigEntry_value(entries[i]);
        if (!value)
            continue;

        const rd_kafka_ConfigSource_t source = rd_kafka_ConfigEntry_source(entries[i]);
        const enum setting_origin origin = source == RD_KAFKA_CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG
                                               ? ORIGIN_TOPIC
                                           : source == RD_KAFKA_CONFIG_SOURCE_DEFAULT_CONFIG ? ORIGIN_DEFAULT
                                                                                             : ORIGIN_BROKER;
        const struct backend_setting setting = {needed_text(a, rd_kafka_ConfigEntry_name(entries[i])),
                                                needed_text(a, value)};
        effective[e->effective.count++] = setting;
        if (origin == ORIGIN_TOPIC)
            own[e->own.count++] = setting;
        if (settings_is_carried(setting.key, origin))
            carried[e->carried.count++] = setting;
    }
}

static struct topic_errand *find(struct topic_errand *items, size_t count, const char *name) {
    for (size_t i = 0; i < count; i++)
        if (strcmp(items[i].name, name) == 0)
            return &items[i];
    return NULL;
}

static void take_configs(struct arena *a, rd_kafka_event_t *result, struct topic_errand *items, size_t count,
                         bool alters) {
    size_t results_count = 0;
    const rd_kafka_ConfigResource_t **results =
        (alters ? rd_kafka_AlterConfigs_result_resources
                : rd_kafka_DescribeConfigs_result_resources)(result, &results_count);

    for (size_t i = 0; i < results_count; i++) {
        struct topic_errand *e =
            results[i] ? find(items, count, rd_kafka_ConfigResource_name(results[i])) : NULL;
        if (!e)
            continue;

        set_result(a, e, rd_kafka_ConfigResource_error(results[i]),
                   rd_kafka_ConfigResource_error_string(results[i]));
        if (!alters && !e->error)
            take_settings(a, results[i], e);
    }
}

static void take_topics(struct arena *a, rd_kafka_event_t *result, struct topic_errand *items, size_t count,
                        bool creates) {
    size_t results_count = 0;
    const rd_kafka_topic_result_t **results =
        (creates ? rd_kafka_CreateTopics_result_topics
                 : rd_kafka_CreatePartitions_result_topics)(result, &results_count);

    for (size_t i = 0; i < results_count; i++) {
        struct topic_errand *e =
            results[i] ? find(items, count, rd_kafka_topic_result_name(results[i])) : NULL;
        if (e)
            set_result(a, e, rd_kafka_topic_result_error(results[i]),
                       rd_kafka_topic_result_error_string(results[i]));
    }
}

/* Returns the error of the whole request. */
static rd_kafka_resp_err_t ask(struct import_side *s, struct arena *a, const struct topic_errands *errands,
                               struct topic_errand *items, size_t count) {
    const enum topic_action action = errands->action;
    struct admin_call call = action == TOPIC_DESCRIBE ? admin_call_begin_attempt(s) : admin_call_begin(s);
    assert(count > 0 && count <= TOPICS_MAX);
    rd_kafka_AdminOptions_set_validate_only(call.options, errands->only_validates, NULL, 0);
    if (errands->broker)
        rd_kafka_AdminOptions_set_broker(call.options, *errands->broker, NULL, 0);

    if (action == TOPIC_CREATE)
        send_create(a, &call, items, count);
    else if (action == TOPIC_GROW)
        send_grow(&call, items, count);
    else
        send_configs(a, &call, items, count, action == TOPIC_ALTER);

    const rd_kafka_resp_err_t error = admin_call_wait(&call);
    for (size_t i = 0; i < count; i++)
        set_result(a, &items[i], error ? error : RD_KAFKA_RESP_ERR__PARTIAL, NULL);

    if (!error && (action == TOPIC_CREATE || action == TOPIC_GROW))
        take_topics(a, call.result, items, count, action == TOPIC_CREATE);
    else if (!error)
        take_configs(a, call.result, items, count, action == TOPIC_ALTER);
    admin_call_release(&call);
    return error;
}

void topic_errands_run(struct import_side *s, struct arena *a, const struct topic_errands *errands) {
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_NO_ERROR;
    for (int32_t first = 0, end = 0; first < errands->count; first = end) {
        int32_t partitions_count = 0;
        while (end < errands->count && end - first < TOPICS_MAX && partitions_count < PARTITIONS_MAX)
            partitions_count += errands->items[end++].partitions_count;

        /* After one request without a response, each further one would wait as long. */
        if (!error) {
            error = ask(s, a, errands, &errands->items[first], (size_t)(end - first));
            continue;
        }
        for (int32_t i = first; i < end; i++)
            set_result(a, &errands->items[i], error, NULL);
    }
}
