/* The command consume. Without --group it reads the partitions directly, so it waits for no rebalance. */
#include <stdio.h>

#include "base/clock.h"
#include "base/mem.h"
#include "cli/client/option_values.h"
#include "cli/records/consume.h"
#include "cli/records/records.h"

#define COMMIT_INTERVAL_MS 5000
#define LOOK_MS            5000 /* between two looks for new topics and partitions */
#define FIRST_LOOK_MS      200  /* the same while no topic is found */
#define SILENT_MS          2000 /* without a topic, before a note */
#define WAKE_MS            1000
#define RUN_RECORDS        1024   /* between two looks at the clock */
#define QUEUE_RECORDS      100000 /* fetching pauses while so many records, or bytes, wait for the printer */
#define QUEUE_BYTES        (32 << 20)
#define FOREVER_MS         (INT64_MAX / 4)

/* ---- options ---- */

static int64_t start_offset_of(struct consume_tool *c) {
    struct admin_tool *t = &c->client.tool;
    const char *reset = record_client_given(&c->client, "auto.offset.reset");
    const bool is_earliest = reset && strcasecmp(reset, "earliest") == 0;
    const bool is_none = reset && strcasecmp(reset, "none") == 0;
    if (reset && !is_earliest && !is_none && strcasecmp(reset, "latest") != 0)
        tool_refuse(t, "auto.offset.reset needs earliest, latest or none");
    record_client_set(&c->client, "auto.offset.reset",
                      is_earliest ? "earliest"
                      : is_none   ? "error"
                                  : "latest");

    const char *text = t->args.value[ARG_CONSUME_OFFSET];
    int64_t offset = 0;
    if (!text && is_none && c->partition < 0 && !c->group)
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

    const char *refusal =
        c->topic ? NULL
                 : name_pattern_compile(&t->arena, t->args.value[ARG_INCLUDE], PATTERN_POSIX, &c->pattern);
    if (refusal)
        tool_refuse(t, TOOL_TEXT(t, "--include is no extended regular expression of POSIX: %s", refusal));
    c->excludes_internal = record_client_flag(&c->client, "exclude.internal.topics", true);

    c->start_offset = start_offset_of(c);
    c->records_max = limit_of(t, ARG_MAX_MESSAGES);
    c->idle_ms_max = limit_of(t, ARG_IDLE_TIMEOUT);

    const int64_t interval_ms =
        record_client_number(&c->client, "auto.commit.interval.ms", COMMIT_INTERVAL_MS);
    c->commit_interval_ms = interval_ms < FOREVER_MS ? interval_ms : FOREVER_MS;
    if (!record_client_flag(&c->client, "enable.auto.commit", true) || !c->group)
        c->commit_interval_ms = -1;
}

static void configure(struct consume_tool *c) {
    record_client_set(&c->client, "enable.auto.commit", "false");
    record_client_set(&c->client, "auto.commit.enable", "false");
    record_client_set(&c->client, "enable.auto.offset.store", "false");
    record_client_set(&c->client, "check.crcs", "true");
    record_client_set(&c->client, "queued.min.messages", TOOL_TEXT(&c->client.tool, "%d", QUEUE_RECORDS));
    record_client_set(&c->client, "queued.max.messages.kbytes",
                      TOOL_TEXT(&c->client.tool, "%d", QUEUE_BYTES / 1024));

    /* The pause after a full queue. An older library lacks the key, and needs wake_fetchers. */
    c->needs_waking =
        rd_kafka_conf_set(c->client.conf, "fetch.queue.backoff.ms", "2", NULL, 0) != RD_KAFKA_CONF_OK;
    if (c->group)
        membership_configure(c);
}

/* ---- topics ---- */

static rd_kafka_topic_t *handle_of(struct consume_tool *c, rd_kafka_t *kafka, const char *name) {
    rd_kafka_topic_t *handle = rd_kafka_topic_new(kafka, name, NULL);
    if (!handle)
        tool_refuse(&c->client.tool, "the name in --topic is too long");
    return handle;
}

static void start_partitions(struct consume_tool *c, struct consumed_topic *topic, int32_t partitions_count) {
    if (c->partition >= partitions_count)
        report_fatal("the topic %s has no partition %d; its partitions are 0 to %d", c->topic,
                     (int)c->partition, (int)partitions_count - 1);

    /* All records of a partition that was created after the start are new. */
    const int64_t offset =
        c->has_looked && c->start_offset == RD_KAFKA_OFFSET_END ? RD_KAFKA_OFFSET_BEGINNING : c->start_offset;
    for (int32_t i = topic->partitions_count; i < partitions_count; i++)
        if ((c->partition < 0 || c->partition == i) &&
            rd_kafka_consume_start_queue(topic->handle, i, offset, c->queue) != 0)
            report_fatal("the topic %s cannot be read: %s", rd_kafka_topic_name(topic->handle),
                         rd_kafka_err2str(rd_kafka_last_error()));
}

static void add_topic(struct consume_tool *c, const char *name, int32_t partitions_count) {
    int32_t i = 0;
    while (i < c->topics_count && strcmp(rd_kafka_topic_name(c->topics[i].handle), name) != 0)
        i++;

    if (i == c->topics_count) {
        if (!MEM_RESERVE(c->topics, c->topics_room, i + 1))
            needed(NULL);
        c->topics[c->topics_count++] = (struct consumed_topic){.handle = handle_of(c, c->client.kafka, name)};
    }
    if (partitions_count <= c->topics[i].partitions_count)
        return;

    if (!c->group)
        start_partitions(c, &c->topics[i], partitions_count);
    c->topics[i].partitions_count = partitions_count;
}

/* False: no response. */
static bool look_for_topic(struct consume_tool *c, rd_kafka_t *kafka) {
    rd_kafka_topic_t *handle = handle_of(c, kafka, c->topic);
    int32_t partitions_count = 0;
    const rd_kafka_resp_err_t error = record_topic_look_up(&c->client, kafka, handle, &partitions_count);

    if (!error && partitions_count > 0)
        add_topic(c, c->topic, partitions_count);
    rd_kafka_topic_destroy(handle);
    return !error || error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
}

static bool look_for_matches(struct consume_tool *c, rd_kafka_t *kafka) {
    const struct str internal = STR("__consumer_offsets, __transaction_state, __share_group_state");
    const rd_kafka_metadata_t *metadata = NULL;
    if (rd_kafka_metadata(kafka, 1, NULL, &metadata, SILENT_MS))
        return false;

    for (int i = 0; i < metadata->topic_cnt; i++) {
        const rd_kafka_metadata_topic_t *topic = &metadata->topics[i];
        if (!topic->err && name_pattern_matches(&c->pattern, topic->topic) &&
            !(c->excludes_internal && str_list_has(internal, str_of(topic->topic))))
            add_topic(c, topic->topic, topic->partition_cnt);
    }

    rd_kafka_metadata_destroy(metadata);
    return true;
}

/*
 * The consumer asks for its first topics itself, and so learns their leaders. Later, its request would wait
 * behind a fetch and delay the records.
 */
static void look(struct consume_tool *c) {
    const int32_t known_count = c->topics_count;
    rd_kafka_t *peeker = side_client(&c->client.tool.side, SIDE_PEEKER);
    rd_kafka_t *kafka = known_count == 0 ? c->client.kafka : peeker;
    c->has_looked |= c->topic ? look_for_topic(c, kafka) : look_for_matches(c, kafka);
    rd_kafka_poll(peeker, 0);

    if (c->group && c->topics_count > known_count) {
        c->is_joining |= known_count == 0;
        membership_subscribe(c);
    }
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
    case RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET:
    case RD_KAFKA_RESP_ERR__FATAL:
    case RD_KAFKA_RESP_ERR_INCONSISTENT_GROUP_PROTOCOL:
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
            rd_kafka_topic_partition_list_add(list, rd_kafka_topic_name(topic->handle), i)->offset =
                RD_KAFKA_OFFSET_END;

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
            printer_add(&c->printer, message);

        c->burst_count++;
        c->burst_bytes += (int64_t)(message->len + message->key_len);
        rd_kafka_message_destroy(message);
        message = wants_records(c) && count < RUN_RECORDS ? next_message(c, 0) : NULL;
    }
    printer_flush(&c->printer);
}

/* --timeout-ms counts neither a slow reader's time nor that of joining a group, which --timeout limits. */
static bool has_timed_out(struct consume_tool *c, int64_t idle_ms) {
    if (idle_ms < c->idle_ms_max || (c->is_joining && idle_ms < c->client.tool.side.timeout_ms))
        return false;

    if (c->is_joining) {
        fail(c);
        report_error("the group %s has not assigned partitions in time. Check its other members with "
                     "iggy-gateway-kafka groups --describe, or raise --timeout",
                     c->group);
    }
    return true;
}

static void consume(struct consume_tool *c) {
    look(c);
    int64_t looked_ms = clock_ms(), active_ms = looked_ms;

    /* Even --max-messages 0 gives a new group its offsets. */
    while (wants_records(c) || (c->is_joining && !c->printer.has_stopped && !record_stop_signal)) {
        const int64_t taken_count = c->printer.taken_count;
        const bool was_joining = c->is_joining;
        take_run(c);

        rd_kafka_poll(c->client.kafka, 0);
        if (c->client.tool.side.refuses_login) {
            fail(c);
            side_report_failure(&c->client.tool.side);
        }

        const int64_t now_ms = clock_ms();
        if (c->printer.taken_count > taken_count || c->is_joining != was_joining)
            active_ms = now_ms;
        else if (has_timed_out(c, now_ms - active_ms))
            return;

        membership_commit_if_due(c, now_ms);
        if (c->topics_count == 0 && now_ms - active_ms >= SILENT_MS)
            report_note("waiting for %s%s",
                        c->topic ? "the topic " : "a topic that matches --include and that the user may see",
                        c->topic ? c->topic : "");
        if (now_ms - looked_ms >= (c->topics_count == 0 ? FIRST_LOOK_MS : LOOK_MS) && wants_records(c)) {
            look(c);
            looked_ms = clock_ms();
        }
    }
}

int consume_tool_run(char **words) {
    static struct consume_tool c;
    record_client_init(&c.client, words, RD_KAFKA_CONSUMER);
    read_options(&c);
    printer_init(&c.printer, &c.client.tool);
    configure(&c);

    record_client_start(&c.client);
    c.queue = c.group ? NULL : rd_kafka_queue_new(c.client.kafka);
    consume(&c);
    if (c.group)
        membership_end(&c);

    (void)fprintf(stderr, "Processed a total of %" PRId64 " messages\n", c.printer.printed_count);
    return record_client_exit_code(&c.client);
}
