/* The topics and partitions that consume reads: where each starts, and whether it has reached its end. */
#include <stdio.h>

#include "base/clock.h"
#include "base/internal_topics.h"
#include "base/mem.h"
#include "cli/records/consume.h"

/* ---- the table ---- */

/* Records come in runs of one topic, so the search starts at the last result. */
static struct consumed_topic *find_topic(struct consume_tool *c, const char *name) {
    for (int32_t i = 0; i < c->topics_count; i++) {
        if (strcmp(c->topics[c->recent_topic].name, name) == 0)
            return &c->topics[c->recent_topic];
        c->recent_topic = (c->recent_topic + 1) % c->topics_count;
    }
    return nullptr;
}

struct consumed_partition *consume_partition(struct consume_tool *c, const char *topic, int32_t index) {
    struct consumed_topic *t = find_topic(c, topic);
    ASSERT_ALWAYS(t && index >= 0);

    if (index >= t->partitions_room && !MEM_RESERVE(t->partitions, t->partitions_room, index + 1))
        needed(nullptr);
    while (t->partitions_count <= index)
        t->partitions[t->partitions_count++] = (struct consumed_partition){};
    return &t->partitions[index];
}

const char *consume_unfinished(const struct consume_tool *c) {
    static char text[300];
    for (const struct consumed_topic *t = c->topics; t < c->topics + c->topics_count; t++)
        for (int32_t i = 0; i < t->partitions_count; i++)
            if (t->partitions[i].is_assigned && !t->partitions[i].is_at_end) {
                (void)snprintf(text, sizeof text, "%s, partition %d", t->name, (int)i);
                return text;
            }
    return nullptr;
}

/* ---- the start ---- */

/* A copy of the list with the offsets at RD_KAFKA_OFFSET_BEGINNING or _END, as the isolation level has them. */
static rd_kafka_topic_partition_list_t *
log_offsets(struct consume_tool *c, const rd_kafka_topic_partition_list_t *partitions, int64_t at) {
    const struct import_side *side = &c->client.tool.side;
    const int64_t deadline_ms = clock_ms() + side->timeout_ms;

    for (;;) {
        rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_copy(partitions);
        for (int i = 0; i < list->cnt; i++)
            list->elems[i].offset = at;

        rd_kafka_resp_err_t error = rd_kafka_offsets_for_times(c->client.kafka, list, side_attempt_ms(side));
        for (int i = 0; !error && i < list->cnt; i++)
            error = list->elems[i].err || list->elems[i].offset >= 0 ? list->elems[i].err
                                                                     : RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE;
        if (!error)
            return list;

        rd_kafka_topic_partition_list_destroy(list);
        side_end_run(&c->client.tool.side, false);
        if (record_stop_signal || !side_may_repeat(error, deadline_ms))
            report_fatal("the first and last offsets cannot be found: %s. %s", rd_kafka_err2str(error),
                         record_client_advice(&c->client, error, "Check that each partition has a leader"));
    }
}

static void start_partition(struct consume_tool *c, const rd_kafka_topic_partition_t *place,
                            int64_t log_start_offset) {
    struct consumed_partition *p = consume_partition(c, place->topic, place->partition);
    int64_t offset = c->start_offset;

    /* All records of a partition that was created after the start are new. */
    if (c->has_looked && offset == RD_KAFKA_OFFSET_END)
        offset = RD_KAFKA_OFFSET_BEGINNING;
    if (c->last_count > 0)
        offset = last_search_start(p, log_start_offset, c->last_count);
    if (c->start_offset >= 0 && (offset < log_start_offset || offset > p->end_offset))
        report_fatal("--offset %" PRId64 " is outside of %s, partition %d, which starts at %" PRId64
                     " and ends at %" PRId64 ". Give one in this range, earliest or latest",
                     offset, place->topic, (int)place->partition, log_start_offset, p->end_offset);

    p->is_assigned = true;
    if (rd_kafka_consume_start_queue(find_topic(c, place->topic)->handle, place->partition, offset, c->queue))
        report_fatal("the topic %s cannot be read: %s", place->topic,
                     rd_kafka_err2str(rd_kafka_last_error()));
}

static void start_partitions(struct consume_tool *c, const rd_kafka_topic_partition_list_t *added) {
    /* The starts come first, so that none is beyond its end. */
    const bool needs_starts = c->last_count > 0 || c->start_offset >= 0;
    auto starts = needs_starts ? log_offsets(c, added, RD_KAFKA_OFFSET_BEGINNING) : nullptr;
    auto ends = needs_starts || c->stops_at_end ? log_offsets(c, added, RD_KAFKA_OFFSET_END) : nullptr;

    for (int i = 0; i < added->cnt; i++) {
        const rd_kafka_topic_partition_t *place = &added->elems[i];
        if (ends)
            consume_partition(c, place->topic, place->partition)->end_offset = ends->elems[i].offset;
        if (!c->group)
            start_partition(c, place, starts ? starts->elems[i].offset : 0);
    }

    if (starts)
        rd_kafka_topic_partition_list_destroy(starts);
    if (ends)
        rd_kafka_topic_partition_list_destroy(ends);
}

/* ---- looks ---- */

static rd_kafka_topic_t *handle_of(struct consume_tool *c, rd_kafka_t *kafka, const char *name) {
    rd_kafka_topic_t *handle = rd_kafka_topic_new(kafka, name, nullptr);
    if (!handle)
        tool_refuse(&c->client.tool, "the name in --topic is too long");
    return handle;
}

/* Appends the topic's new partitions to `added`, as far as the options select them. */
static void add_topic(struct consume_tool *c, const char *name, int32_t partitions_count,
                      rd_kafka_topic_partition_list_t *added) {
    if (partitions_count == 0)
        return;

    if (!find_topic(c, name)) {
        if (c->partition >= partitions_count)
            report_fatal("the topic %s has no partition %d; its partitions are 0 to %d", name,
                         (int)c->partition, (int)partitions_count - 1);
        if (!MEM_RESERVE(c->topics, c->topics_room, c->topics_count + 1))
            needed(nullptr);
        c->topics[c->topics_count++] =
            (struct consumed_topic){.name = needed_text(&c->client.tool.arena, name).ptr,
                                    .handle = c->group ? nullptr : handle_of(c, c->client.kafka, name)};
    }

    for (int32_t i = find_topic(c, name)->partitions_count; i < partitions_count; i++)
        if (c->partition < 0 || c->partition == i)
            rd_kafka_topic_partition_list_add(added, name, i);
    consume_partition(c, name, partitions_count - 1);
}

static bool look_for_topic(struct consume_tool *c, rd_kafka_t *kafka,
                           rd_kafka_topic_partition_list_t *added) {
    rd_kafka_topic_t *handle = handle_of(c, kafka, c->topic);
    int32_t partitions_count = 0;
    const rd_kafka_resp_err_t error = record_topic_look_up(&c->client, kafka, handle, &partitions_count);

    if (!error)
        add_topic(c, c->topic, partitions_count, added);
    rd_kafka_topic_destroy(handle);
    return !error || error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
}

static bool look_for_matches(struct consume_tool *c, rd_kafka_t *kafka,
                             rd_kafka_topic_partition_list_t *added) {
    const rd_kafka_metadata_t *metadata = nullptr;
    if (rd_kafka_metadata(kafka, 1, nullptr, &metadata, CONSUME_SILENT_MS))
        return false;

    bool is_complete = true, has_similar = false;
    for (int i = 0; i < metadata->topic_cnt; i++) {
        const rd_kafka_metadata_topic_t *topic = &metadata->topics[i];
        if (c->excludes_internal && topic_name_is_internal(str_of(topic->topic)))
            continue;
        if (!name_pattern_matches(&c->pattern, topic->topic)) {
            has_similar |= c->topics_count == 0 && name_pattern_matches(&c->as_regex, topic->topic);
            continue;
        }

        if (!topic->err)
            add_topic(c, topic->topic, topic->partition_cnt, added);
        is_complete &= !topic->err || side_error_is_final(topic->err);
    }

    if (has_similar && c->topics_count == 0)
        report_note(PATTERN_DOT_NOTE);
    rd_kafka_metadata_destroy(metadata);
    return is_complete;
}

/*
 * The consumer asks for its first topics itself, and so learns their leaders. Later, its request would wait
 * behind a fetch and delay the records.
 */
bool consume_look(struct consume_tool *c) {
    const int32_t known_count = c->topics_count;
    rd_kafka_t *peeker = side_client(&c->client.tool.side, SIDE_PEEKER);
    rd_kafka_t *kafka = known_count == 0 ? c->client.kafka : peeker;

    rd_kafka_topic_partition_list_t *added = rd_kafka_topic_partition_list_new(0);
    const bool is_complete = c->topic ? look_for_topic(c, kafka, added) : look_for_matches(c, kafka, added);
    rd_kafka_poll(peeker, 0);
    if (added->cnt > 0)
        start_partitions(c, added);
    rd_kafka_topic_partition_list_destroy(added);

    if (c->group && c->topics_count > known_count)
        membership_subscribe(c);
    c->has_looked |= is_complete;
    return is_complete;
}

/* ---- records ---- */

/* A busy partition would otherwise take the bandwidth of those that have not reached their ends. */
static void pause_partition(struct consume_tool *c, const char *topic, int32_t index) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, topic, index);
    rd_kafka_pause_partitions(c->client.kafka, list);
    rd_kafka_topic_partition_list_destroy(list);
}

void consume_take(struct consume_tool *c, const rd_kafka_message_t *message) {
    const char *topic = rd_kafka_topic_name(message->rkt);
    struct consumed_partition *p = consume_partition(c, topic, message->partition);
    const bool is_record = !message->err;

    if (p->search) {
        const int64_t offset = last_search_take(p, message);
        const rd_kafka_resp_err_t error = offset < 0 ? RD_KAFKA_RESP_ERR_NO_ERROR
                                                     : rd_kafka_seek(message->rkt, message->partition, offset,
                                                                     side_call_ms(&c->client.tool.side));
        if (error)
            report_fatal("the topic %s cannot be read: %s", topic, rd_kafka_err2str(error));
        c->received_count += is_record;
        return;
    }

    /* After a record that is left out, not even the partition's end may move the group's offset. */
    if (c->stops_at_end && (p->is_at_end || (is_record && message->offset >= p->end_offset))) {
        p->is_at_end = true;
        if (is_record)
            pause_partition(c, topic, message->partition);
        return;
    }

    p->is_at_end = c->stops_at_end ? message->offset + is_record >= p->end_offset : !is_record;
    c->received_count += is_record;
    printer_add(&c->printer, message);
}
