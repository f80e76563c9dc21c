/* The command consume. Without --group it reads the partitions directly, so it waits for no rebalance. */
#include <stdio.h>

#include "base/clock.h"
#include "cli/client/option_values.h"
#include "cli/records/consume.h"
#include "cli/records/records.h"

#define COMMIT_INTERVAL_MS 5000
#define LOOK_MS            5000 /* between two looks for new topics and partitions */
#define FIRST_LOOK_MS      200  /* the same while no topic is found */
#define LAST_MAX           100000000
#define WAKE_MS            1000
#define RUN_RECORDS        1024   /* between two looks at the clock */
#define QUEUE_RECORDS      100000 /* fetching pauses while so many records, or bytes, wait for the printer */
#define QUEUE_BYTES        (32 << 20)
#define FOREVER_MS         (INT64_MAX / 4)

/* ---- options ---- */

static int64_t start_offset_of(struct consume_tool *c) {
    struct admin_tool *t = &c->client.tool;
    const char *reset = record_client_given(&c->client, "auto.offset.reset");
    const bool is_none = reset && strcasecmp(reset, "none") == 0;
    const bool names_earliest = reset && strcasecmp(reset, "earliest") == 0;
    const bool is_earliest = names_earliest || c->stops_at_end;
    if (reset && !names_earliest && !is_none && strcasecmp(reset, "latest") != 0)
        tool_refuse(t, "auto.offset.reset needs earliest, latest or none");

    /*
     * The library applies this when the log no longer has the next offset. An export then fails. A group has
     * looked up its first offsets itself, and by default skips no record that still exists.
     */
    const char *text = t->args.value[ARG_CONSUME_OFFSET];
    const bool is_export = !c->group && (c->stops_at_end || c->idle_ms_max < FOREVER_MS);
    const bool keeps_records = is_earliest || (!reset && (text || c->commit_interval_ms >= 0));
    record_client_set(&c->client, "auto.offset.reset",
                      is_none || is_export ? "error"
                      : keeps_records      ? "earliest"
                                           : "latest");

    int64_t offset = 0;
    if (!text && is_none && !c->stops_at_end && c->partition < 0 && !c->group)
        tool_refuse(t, "auto.offset.reset=none needs --group or --partition");
    if (!text && is_none && c->group)
        return RD_KAFKA_OFFSET_INVALID;
    if (text ? strcasecmp(text, "earliest") == 0 : is_earliest)
        return RD_KAFKA_OFFSET_BEGINNING;
    if (!text || strcasecmp(text, "latest") == 0)
        return RD_KAFKA_OFFSET_END;
    if (!option_parse_number(text, 0, INT64_MAX, &offset))
        tool_refuse(t, "--offset needs earliest, latest, or a number that is not negative");
    return offset;
}

/* These mistakes give the exit code 1, on which scripts for the image's console consumer may rely. */
static void check_combination(const struct consume_tool *c) {
    const char *const *value = c->client.tool.args.value;
    const char *mistake = NULL;

    if (!c->topic == !value[ARG_INCLUDE])
        mistake = "give either --topic or --include";
    else if (value[ARG_CONSUME_OFFSET] && (c->partition < 0 || value[ARG_FROM_BEGINNING]))
        mistake = "--offset needs --partition, and excludes --from-beginning";
    else if (c->partition >= 0 && (c->group || !c->topic))
        mistake = "--partition excludes --include, --group and group.id";
    else if (value[ARG_LAST] && (c->group || value[ARG_CONSUME_OFFSET] || value[ARG_FROM_BEGINNING]))
        mistake = "--last excludes --group, --offset and --from-beginning";
    if (mistake)
        report_fatal("the options do not fit together: %s; see consume --help", mistake);
}

/* As in Kafka's tool, -1 means no limit. */
static int64_t limit_of(struct admin_tool *t, enum admin_option option) {
    const int64_t limit = tool_number(t, option, -1, INT64_MAX, -1);
    return limit < 0 || limit > FOREVER_MS ? FOREVER_MS : limit;
}

static void read_options(struct consume_tool *c) {
    struct admin_tool *t = &c->client.tool;
    c->topic = t->args.value[ARG_CONSUME_TOPIC];
    c->group = record_client_given(&c->client, "group.id");
    c->partition = (int32_t)tool_number(t, ARG_CONSUME_PARTITION, 0, INT32_MAX, -1);
    if (c->group && !c->group[0])
        tool_refuse(t, "group.id needs a value");
    check_combination(c);
    if (!c->group && setting_value(t->side.all_properties, STR("group.id")).len > 0)
        report_note(
            "group.id of --command-config is ignored. To join that group and move its offsets, name it "
            "with --group");

    const char *include = t->args.value[ARG_INCLUDE];
    const char *refusal =
        include ? name_pattern_compile(&t->arena, include, PATTERN_POSIX, &c->pattern) : NULL;
    if (include && !refusal)
        refusal = name_pattern_compile(&t->arena, TOOL_TEXT(t, "(%s)", include), PATTERN_POSIX, &c->as_regex);
    if (refusal)
        tool_refuse(t, TOOL_TEXT(t, "--include is no extended regular expression of POSIX: %s", refusal));
    c->excludes_internal = record_client_flag(&c->client, "exclude.internal.topics", true);

    c->last_count = (int32_t)tool_number(t, ARG_LAST, 1, LAST_MAX, 0);
    c->stops_at_end = t->args.value[ARG_EXIT_AT_END] || c->last_count > 0;
    c->records_max = limit_of(t, ARG_MAX_MESSAGES);
    c->idle_ms_max = limit_of(t, ARG_IDLE_TIMEOUT);

    const int64_t interval_ms =
        record_client_number(&c->client, "auto.commit.interval.ms", COMMIT_INTERVAL_MS);
    c->commit_interval_ms = interval_ms < FOREVER_MS ? interval_ms : FOREVER_MS;
    if (!record_client_flag(&c->client, "enable.auto.commit", true) || !c->group)
        c->commit_interval_ms = -1;
    c->start_offset = start_offset_of(c);
}

static void configure(struct consume_tool *c) {
    record_client_set(&c->client, "enable.auto.commit", "false");
    record_client_set(&c->client, "auto.commit.enable", "false");
    record_client_set(&c->client, "enable.auto.offset.store", "false");
    record_client_set(&c->client, "enable.partition.eof", "true");
    record_client_set(&c->client, "check.crcs", "true");
    record_client_set(&c->client, "queued.min.messages", TOOL_TEXT(&c->client.tool, "%d", QUEUE_RECORDS));
    record_client_set(&c->client, "queued.max.messages.kbytes",
                      TOOL_TEXT(&c->client.tool, "%d", QUEUE_BYTES / 1024));

    /* A misspelt name must not give an empty export, and a fetch at the end has nothing to wait for. */
    if (c->stops_at_end)
        record_client_set(&c->client, "allow.auto.create.topics", "false");
    if (c->stops_at_end && !record_client_given(&c->client, "fetch.max.wait.ms"))
        record_client_set(&c->client, "fetch.wait.max.ms", "10");

    /* The pause after a full queue. An older library lacks the key, and needs wake_fetchers. */
    c->needs_waking =
        rd_kafka_conf_set(c->client.conf, "fetch.queue.backoff.ms", "2", NULL, 0) != RD_KAFKA_CONF_OK;
    if (c->group)
        membership_configure(c);
}

/* ---- records ---- */

static void fail(struct consume_tool *c) {
    printer_flush(&c->printer);
    c->printer.has_stopped = c->client.tool.has_failed = true;
}

static void take_error(struct consume_tool *c, const rd_kafka_message_t *message) {
    const char *name = message->rkt ? rd_kafka_topic_name(message->rkt) : c->group ? c->group : "";
    const char *kind = message->rkt ? "topic" : "group", *reason = rd_kafka_message_errstr(message);

    switch (message->err) {
    case RD_KAFKA_RESP_ERR_INCONSISTENT_GROUP_PROTOCOL:
        if (membership_turn_cooperative(c))
            return;
        break;
    case RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET:
    case RD_KAFKA_RESP_ERR__FATAL:
    case RD_KAFKA_RESP_ERR_INVALID_SESSION_TIMEOUT:
    case RD_KAFKA_RESP_ERR_GROUP_MAX_SIZE_REACHED:
    case RD_KAFKA_RESP_ERR_INVALID_MSG:
        break;
    default:
        if (side_error_is_final(message->err) && message->err != RD_KAFKA_RESP_ERR_UNKNOWN_MEMBER_ID)
            break;
        report_note("waiting for the %s %s: %s", kind, name, reason);
        return;
    }

    fail(c);
    report_error("reading stops at an error of the %s %s: %s. %s", kind, name, reason,
                 record_client_advice(&c->client, message->err, "Check the options and the broker's log"));
}

static bool wants_records(const struct consume_tool *c) {
    return c->printer.taken_count < c->records_max && !c->printer.has_stopped && !record_stop_signal;
}

/*
 * Before version 2.2, librdkafka pauses for up to a second when its queue has been full. Any request ends
 * that pause on its connection, so each leader gets one.
 */
static void wake_fetchers(struct consume_tool *c) {
    if (!c->needs_waking || (c->burst_count < QUEUE_RECORDS / 2 && c->burst_bytes < QUEUE_BYTES / 2))
        return;

    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(c->topics_count);
    for (const struct consumed_topic *topic = c->topics; topic < c->topics + c->topics_count; topic++)
        for (int32_t i = 0; i < topic->partitions_count; i++)
            rd_kafka_topic_partition_list_add(list, topic->name, i)->offset = RD_KAFKA_OFFSET_END;

    rd_kafka_offsets_for_times(c->client.kafka, list, WAKE_MS);
    rd_kafka_topic_partition_list_destroy(list);
    c->burst_count = c->burst_bytes = 0;
}

static rd_kafka_message_t *next_message(struct consume_tool *c, int wait_ms) {
    return c->group ? rd_kafka_consumer_poll(c->client.kafka, wait_ms)
                    : rd_kafka_consume_queue(c->queue, wait_ms);
}

/* Waits briefly for the first record, and then takes those that are ready. */
static void take_run(struct consume_tool *c) {
    rd_kafka_message_t *message = next_message(c, 0);
    if (!message) {
        wake_fetchers(c);
        message = next_message(c, RECORD_POLL_MS);
    }

    for (int count = 1; message; count++) {
        if (message->err && message->err != RD_KAFKA_RESP_ERR__PARTITION_EOF)
            take_error(c, message);
        else if (wants_records(c))
            consume_take(c, message);

        c->burst_count++;
        c->burst_bytes += (int64_t)(message->len + message->key_len);
        rd_kafka_message_destroy(message);
        message = wants_records(c) && count < RUN_RECORDS ? next_message(c, 0) : NULL;
    }
    printer_flush(&c->printer);
}

/* ---- the end ---- */

/*
 * Whether --timeout-ms or the ends of the partitions end the command. Silence alone proves nothing: each
 * partition must be at its end, and the broker must still answer. --timeout limits the wait for that.
 */
static bool has_ended(struct consume_tool *c, int64_t idle_ms) {
    if (!c->stops_at_end && idle_ms < c->idle_ms_max)
        return false;
    if (c->stops_at_end && c->has_looked && c->topics_count == 0)
        report_fatal("nothing is printed, because the user sees no topic that %s",
                     c->topic ? "has this name" : "matches --include");

    /* A look can add partitions. */
    const bool has_answer =
        c->stops_at_end ? c->has_looked : !c->is_joining && !consume_unfinished(c) && consume_look(c);
    const char *partition = consume_unfinished(c);
    if (has_answer && !c->is_joining && !partition)
        return true;

    if (idle_ms < c->client.tool.side.timeout_ms) {
        if (partition && idle_ms >= CONSUME_SILENT_MS + (c->stops_at_end ? 0 : c->idle_ms_max))
            report_note("waiting for the end of %s; --timeout limits that", partition);
        return false;
    }

    fail(c);
    if (c->is_joining)
        report_error("the group %s has not assigned partitions in time. Check its other members with "
                     "iggy-gateway-kafka groups --describe, or raise --timeout",
                     c->group);
    else
        report_error("records may be missing, because the broker has not confirmed the end of %s. Check the "
                     "broker, or raise --timeout",
                     partition ? partition : "the records");
    return true;
}

static void consume(struct consume_tool *c) {
    consume_look(c);
    int64_t looked_ms = clock_ms(), active_ms = looked_ms;

    /* Even --max-messages 0 gives a new group its offsets. */
    while (wants_records(c) ||
           (c->records_max == 0 && c->is_joining && !c->printer.has_stopped && !record_stop_signal)) {
        const int64_t received_count = c->received_count;
        const bool was_joining = c->is_joining;
        take_run(c);

        rd_kafka_poll(c->client.kafka, 0);
        if (c->client.tool.side.refuses_login) {
            fail(c);
            side_report_failure(&c->client.tool.side);
        }

        /* Neither a slow reader's time nor that of joining a group counts as idle. */
        const int64_t now_ms = clock_ms();
        const bool is_active = c->received_count > received_count || (was_joining && !c->is_joining);
        active_ms = is_active ? now_ms : active_ms;
        if (!c->printer.has_stopped && (c->stops_at_end || !is_active) && has_ended(c, now_ms - active_ms))
            return;

        membership_commit_if_due(c, now_ms);
        if (c->topics_count == 0 && now_ms - active_ms >= CONSUME_SILENT_MS)
            report_note("waiting for %s%s",
                        c->topic ? "the topic " : "a topic that matches --include and that the user may see",
                        c->topic ? c->topic : "");
        if (now_ms - looked_ms >= (c->topics_count == 0 ? FIRST_LOOK_MS : LOOK_MS) && wants_records(c) &&
            !(c->stops_at_end && c->has_looked)) {
            consume_look(c);
            looked_ms = clock_ms();
        }
    }
}

int consume_tool_run(char **words) {
    static struct consume_tool c;
    record_client_init(&c.client, words, RD_KAFKA_CONSUMER);
    read_options(&c);
    printer_init(&c.printer, &c.client.tool, c.records_max);
    configure(&c);

    record_client_start(&c.client);
    c.queue = c.group ? NULL : rd_kafka_queue_new(c.client.kafka);
    consume(&c);
    if (c.group)
        membership_end(&c);
    printer_end(&c.printer);

    (void)fprintf(stderr, "Processed a total of %" PRId64 " messages\n", c.printer.printed_count);
    return record_client_exit_code(&c.client);
}
