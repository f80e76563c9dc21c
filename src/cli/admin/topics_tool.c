#include <stdio.h>

#include "base/internal_topics.h"
#include "cli/admin/admin.h"
#include "cli/admin/log_ranges.h"
#include "cli/admin/tool.h"
#include "cli/client/name_pattern.h"

#define NAME_LETTERS   "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
#define BROKER_DEFAULT (-1)

/* Limits of librdkafka. */
#define PARTITIONS_MAX 100000
#define REPLICAS_MAX   10000

/* ---- create, alter and delete ---- */

static char *trimmed(char *text) {
    for (size_t len = strlen(text); len > 0 && text[len - 1] == ' ';)
        text[--len] = '\0';
    return text + strspn(text, " ");
}

static rd_kafka_NewTopic_t *new_topic(struct admin_tool *t, int partitions_count) {
    const int replicas_count = (int)tool_number(t, ARG_REPLICAS, 1, REPLICAS_MAX, BROKER_DEFAULT);
    rd_kafka_NewTopic_t *topic =
        needed(rd_kafka_NewTopic_new(t->args.value[ARG_TOPIC], partitions_count, replicas_count, NULL, 0));

    /* The last value of a key wins. */
    const struct admin_names given = t->args.values[ARG_CONFIG];
    const char *keys = "";
    for (int i = given.count - 1; i >= 0; i--) {
        char *value = TOOL_TEXT(t, "%s", given.items[i]);
        const char *key = trimmed(strsep(&value, "="));
        if (!key[0] || !value || !value[0])
            tool_refuse(t, "--config needs KEY=VALUE, a setting of the topic. " ADMIN_NO_SETTINGS_FILE);

        if (!str_list_has(str_of(keys), str_of(key)))
            rd_kafka_NewTopic_set_config(topic, key, trimmed(value));
        keys = TOOL_TEXT(t, "%s,%s", key, keys);
    }
    return topic;
}

struct topic_tool_change {
    const char *name;
    int partitions_count;
    rd_kafka_NewTopic_t *created; /* only with --create */
};

typedef const rd_kafka_topic_result_t **topic_results_fn(const rd_kafka_event_t *result, size_t *count_out);

/* Returns the function that reads the result. */
static topic_results_fn *send_change(enum admin_action action, struct topic_tool_change r,
                                     struct admin_call *call) {
    if (action == DO_CREATE) {
        rd_kafka_CreateTopics(call->client, &r.created, 1, call->options, call->queue);
        return rd_kafka_CreateTopics_result_topics;
    }
    if (action == DO_ALTER) {
        rd_kafka_NewPartitions_t *grown =
            needed(rd_kafka_NewPartitions_new(r.name, (size_t)r.partitions_count, NULL, 0));
        rd_kafka_CreatePartitions(call->client, &grown, 1, call->options, call->queue);
        rd_kafka_NewPartitions_destroy(grown);
        return rd_kafka_CreatePartitions_result_topics;
    }

    assert(action == DO_DELETE);
    rd_kafka_DeleteTopic_t *deleted = rd_kafka_DeleteTopic_new(r.name);
    rd_kafka_DeleteTopics(call->client, &deleted, 1, call->options, call->queue);
    rd_kafka_DeleteTopic_destroy(deleted);
    return rd_kafka_DeleteTopics_result_topics;
}

static void change(struct admin_tool *t, struct topic_tool_change request) {
    struct admin_call call;
    rd_kafka_resp_err_t error;
    const char *reason;
    do {
        call = tool_call_begin(t, SIDE_PEEKER);
        topic_results_fn *results_of = send_change(t->args.action, request, &call);
        error = tool_call_wait(t, &call);

        size_t count = 0;
        const rd_kafka_topic_result_t **results = error ? NULL : results_of(call.result, &count);
        reason = count ? rd_kafka_topic_result_error_string(results[0]) : NULL;
        if (!error)
            error = count ? rd_kafka_topic_result_error(results[0]) : RD_KAFKA_RESP_ERR__PARTIAL;
    } while (tool_repeats(t, &call, error));

    const bool is_accepted =
        (error == RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS && t->args.value[ARG_IF_NOT_EXISTS]) ||
        (error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART && t->args.value[ARG_IF_EXISTS]);
    reason = reason && reason[0] ? reason : rd_kafka_err2str(error);
    if (error == RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION && topic_name_is_internal(str_of(request.name)))
        reason = TOOL_TEXT(t, "Topic '%s' is internal, and cannot be changed or deleted.", request.name);
    else if (strcmp(request.name, t->args.value[ARG_TOPIC]) != 0)
        reason = TOOL_TEXT(t, "Topic '%s': %s", request.name, reason);

    if (error && !is_accepted)
        tool_fail(t, "%s", reason);
    if (!error && request.created)
        printf("Created topic %s.\n", request.name);
    admin_call_release(&call);
}

/* ---- describe ---- */

/* KEY=VALUE of each setting that is not a default. */
static bool read_overrides(struct admin_tool *t, const char *name, struct admin_names *out) {
    rd_kafka_ConfigResource_t *topic = needed(rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, name));
    const rd_kafka_ConfigResource_t **results = NULL;
    struct admin_call call;
    rd_kafka_resp_err_t error;
    do {
        call = tool_call_begin(t, SIDE_PEEKER);
        rd_kafka_DescribeConfigs(call.client, &topic, 1, call.options, call.queue);
        error = tool_call_wait(t, &call);

        if (!error) {
            size_t count = 0;
            results = rd_kafka_DescribeConfigs_result_resources(call.result, &count);
            error = count ? rd_kafka_ConfigResource_error(results[0]) : RD_KAFKA_RESP_ERR__PARTIAL;
        }
    } while (tool_repeats(t, &call, error));

    size_t count = 0;
    const rd_kafka_ConfigEntry_t **entries =
        error ? NULL : rd_kafka_ConfigResource_configs(results[0], &count);
    *out = (struct admin_names){NEEDED_ARRAY(&t->arena, const char *, count), 0};
    for (size_t i = 0; i < count; i++) {
        const char *key = rd_kafka_ConfigEntry_name(entries[i]),
                   *value = rd_kafka_ConfigEntry_value(entries[i]);
        if (rd_kafka_ConfigEntry_source(entries[i]) != RD_KAFKA_CONFIG_SOURCE_DEFAULT_CONFIG)
            out->items[out->count++] = TOOL_TEXT(t, "%s=%s", key, value ? value : "null");
    }
    admin_names_sort(out);

    admin_call_release(&call);
    rd_kafka_ConfigResource_destroy(topic);
    return !error || tool_fail(t, "Topic '%s': %s", name, rd_kafka_err2str(error));
}

static void print_brokers(const char *label, const int32_t *ids, int count) {
    printf("\t%s: ", label);
    for (int i = 0; i < count; i++)
        printf("%s%d", i ? "," : "", (int)ids[i]);
}

/* Returns the error, for which it prints a word instead of each number. */
static rd_kafka_resp_err_t print_offsets(struct admin_tool *t, const struct topic_ranges *ranges, int index) {
    static const struct log_range added_meanwhile = {.error = RD_KAFKA_RESP_ERR_OFFSET_NOT_AVAILABLE};
    const struct log_range *r = index < ranges->count ? &ranges->items[index] : &added_meanwhile;
    const char *word = r->error == RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE         ? "offline"
                       : r->error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED ? "denied"
                       : r->error                                                 ? "unknown"
                       : r->start == r->end                                       ? "none"
                                                                                  : NULL;

    printf("\tFirstOffset: %s\tLastOffset: %s\tEndOffset: %s",
           word ? word : TOOL_TEXT(t, "%" PRId64, r->start),
           word ? word : TOOL_TEXT(t, "%" PRId64, r->end - 1),
           r->error ? word : TOOL_TEXT(t, "%" PRId64, r->end));
    return r->error;
}

/* librdkafka 2.0 has no topic IDs and no eligible leader replicas. "N/A" keeps the other fields in place. */
static void describe(struct admin_tool *t, const char *topic_name, const struct topic_ranges *ranges) {
    const rd_kafka_metadata_topic_t *topic = tool_topic(t, topic_name);
    const char *const *given = t->args.value, *name = tool_printable(t, topic_name);
    const bool is_filtered = given[ARG_UNAVAILABLE] || given[ARG_UNDER_REPLICATED];
    if (!topic || topic->err) {
        tool_fail(t, "Topic '%s': %s", name,
                  rd_kafka_err2str(topic ? topic->err : RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART));
        return;
    }

    /* A user who may not read the settings can still see the offsets. */
    struct admin_names overrides;
    const bool has_heading = !is_filtered && read_overrides(t, topic->topic, &overrides);
    if (!has_heading && !is_filtered && !ranges)
        return;

    if (has_heading && (!given[ARG_OVERRIDES] || overrides.count > 0)) {
        printf("Topic: %s\tTopicId: N/A\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: ", name,
               topic->partition_cnt, topic->partition_cnt ? topic->partitions[0].replica_cnt : 0);
        for (int i = 0; i < overrides.count; i++)
            printf("%s%s", i ? "," : "", tool_printable(t, overrides.items[i]));
        putchar('\n');
    }

    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_NO_ERROR;
    for (int i = 0; i < topic->partition_cnt && !given[ARG_OVERRIDES]; i++) {
        const rd_kafka_metadata_partition_t *p = tool_partition(topic, i);
        if (!p || (is_filtered && !(given[ARG_UNAVAILABLE] && p->leader < 0) &&
                   !(given[ARG_UNDER_REPLICATED] && p->isr_cnt < p->replica_cnt)))
            continue;

        printf("\tTopic: %s\tPartition: %d\tLeader: %s", name, i,
               p->leader < 0 ? "none" : TOOL_TEXT(t, "%d", (int)p->leader));
        print_brokers("Replicas", p->replicas, p->replica_cnt);
        print_brokers("Isr", p->isrs, p->isr_cnt);
        fputs("\tElr: N/A\tLastKnownElr: N/A", stdout);
        const rd_kafka_resp_err_t own = ranges ? print_offsets(t, ranges, i) : RD_KAFKA_RESP_ERR_NO_ERROR;
        error = error ? error : own;
        putchar('\n');
    }

    if (error)
        tool_fail(t, "Topic '%s': offsets are missing: %s", name, rd_kafka_err2str(error));
}

/* ---- the command ---- */

/* The sorted names that the pattern matches. Frees the pattern. */
static struct admin_names take_matches(struct admin_tool *t, struct name_pattern *pattern) {
    struct admin_names names = {NEEDED_ARRAY(&t->arena, const char *, t->metadata->topic_cnt), 0};
    for (int i = 0; i < t->metadata->topic_cnt; i++) {
        const char *name = t->metadata->topics[i].topic;
        if (name_pattern_matches(pattern, name) &&
            !(t->args.value[ARG_EXCLUDE_INTERNAL] && topic_name_is_internal(str_of(name))))
            names.items[names.count++] = TOOL_TEXT(t, "%s", name);
    }
    regfree(&pattern->compiled);
    admin_names_sort(&names);
    return names;
}

/* A broker leaves such a name out of its list, and refuses a request for it. This request creates no topic. */
static bool is_denied(struct admin_tool *t, const char *name) {
    rd_kafka_t *client = side_client(&t->side, SIDE_PEEKER);
    rd_kafka_topic_t *topic =
        name[strspn(name, NAME_LETTERS)] ? NULL : rd_kafka_topic_new(client, name, NULL);
    if (!topic)
        return false;

    const rd_kafka_metadata_t *found = NULL;
    const bool denied = !rd_kafka_metadata(client, 0, topic, &found, side_attempt_ms(&t->side)) &&
                        found->topic_cnt == 1 &&
                        found->topics[0].err == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
    if (found)
        rd_kafka_metadata_destroy(found);
    rd_kafka_topic_destroy(topic);
    return denied;
}

/* Checks --topic, connects, and returns the sorted names that it matches. */
static struct admin_names select_topics(struct admin_tool *t) {
    const char *given = t->args.value[ARG_TOPIC];
    struct name_pattern pattern;
    const char *refusal = name_pattern_compile(&t->arena, given ? given : ".*", PATTERN_KAFKA, &pattern);
    if (refusal)
        tool_refuse(
            t, TOOL_TEXT(t, "--topic needs a regular expression in the syntax that Java and POSIX share: %s",
                         refusal));
    tool_connect(t);

    const struct admin_names names = take_matches(t, &pattern);
    if (names.count > 0 || !given)
        return names;

    /* Kafka's tool would have selected these. */
    if (!name_pattern_compile(&t->arena, TOOL_TEXT(t, "(%s)", given), PATTERN_KAFKA, &pattern) &&
        take_matches(t, &pattern).count > 0)
        report_note(PATTERN_DOT_NOTE);

    if (t->args.action == DO_LIST || t->args.value[ARG_IF_EXISTS])
        return names;
    if (is_denied(t, given))
        tool_fail(t, "Topic '%s': the user needs the permission Describe on it", given);
    else
        tool_fail(t, "Topic '%s' does not exist as expected", given);
    return names;
}

int topics_tool_run(char **words) {
    static struct admin_tool tool;
    struct admin_tool *t = &tool;
    tool_init(t, words, "Error while executing topic command : ");

    const enum admin_action action = t->args.action;
    const char *const *given = t->args.value;
    const int partitions_count = (int)tool_number(t, ARG_PARTITIONS, 1, PARTITIONS_MAX, BROKER_DEFAULT);
    if (!given[ARG_TOPIC] && (given[ARG_IF_EXISTS] || !(action & (DO_LIST | DO_DESCRIBE))))
        tool_refuse(t, "--topic is missing");
    if (action == DO_ALTER && !given[ARG_PARTITIONS])
        tool_refuse(t, "--alter needs --partitions");
    if (given[ARG_OVERRIDES] && (given[ARG_UNAVAILABLE] || given[ARG_UNDER_REPLICATED]))
        tool_refuse(t, "--topics-with-overrides cannot be used with a filter of partitions");
    if (given[ARG_OVERRIDES] && given[ARG_TOPICS_OFFSETS])
        tool_refuse(t, "--topics-with-overrides prints no partitions, so it cannot be used with --offsets");

    if (action == DO_CREATE) {
        rd_kafka_NewTopic_t *topic = new_topic(t, partitions_count);
        tool_connect(t);
        change(t, (struct topic_tool_change){given[ARG_TOPIC], partitions_count, topic});
        return t->has_failed;
    }

    const struct admin_names names = select_topics(t);
    const struct topic_ranges *ranges = given[ARG_TOPICS_OFFSETS] ? log_ranges_read(t, names) : NULL;
    for (int i = 0; i < names.count; i++) {
        if (action == DO_LIST)
            puts(tool_printable(t, names.items[i]));
        else if (action == DO_DESCRIBE)
            describe(t, names.items[i], ranges ? &ranges[i] : NULL);
        else
            change(t, (struct topic_tool_change){names.items[i], partitions_count, NULL});
    }

    /* Kafka's tool prints an empty line for an empty list. */
    if (action == DO_LIST && names.count == 0)
        putchar('\n');
    return t->has_failed;
}
