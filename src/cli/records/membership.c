/*
 * consume --group. The library commits nothing by itself: it has fetched more than the command has printed.
 * The positions of the printer are committed at intervals, before a rebalance, and at the end.
 */
#include "base/clock.h"
#include "cli/records/consume.h"

#define LEAVE_MS 5000

static bool has_news(const struct consume_tool *c) {
    const rd_kafka_topic_partition_list_t *positions = c->printer.positions;
    for (int i = 0; positions && i < positions->cnt; i++)
        if (positions->elems[i].offset != c->committed->elems[i].offset)
            return true;
    return false;
}

static rd_kafka_resp_err_t first_error(const rd_kafka_topic_partition_list_t *list) {
    for (int i = 0; list && i < list->cnt; i++)
        if (list->elems[i].err)
            return list->elems[i].err;
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

/* NULL: no result within --timeout. */
static rd_kafka_event_t *wait_for_commit(const struct consume_tool *c, rd_kafka_queue_t *queue) {
    const int64_t deadline_ms = clock_ms() + c->client.tool.side.timeout_ms;
    rd_kafka_event_t *result;

    while (!(result = rd_kafka_queue_poll(queue, RECORD_POLL_MS)) && clock_ms() < deadline_ms)
        if (record_stop_is_overdue)
            report_note("waiting for the broker to confirm the commit; a second signal does not wait");
    return result;
}

static rd_kafka_resp_err_t commit(struct consume_tool *c) {
    printer_flush(&c->printer);
    if (!has_news(c))
        return RD_KAFKA_RESP_ERR_NO_ERROR;

    /* Unlike rd_kafka_commit, this has a time limit. */
    rd_kafka_queue_t *queue = rd_kafka_queue_new(c->client.kafka);
    rd_kafka_resp_err_t error =
        rd_kafka_commit_queue(c->client.kafka, c->printer.positions, queue, NULL, NULL);
    rd_kafka_event_t *result = error ? NULL : wait_for_commit(c, queue);
    if (!error)
        error = result ? rd_kafka_event_error(result) : RD_KAFKA_RESP_ERR__TIMED_OUT;
    if (!error)
        error = first_error(rd_kafka_event_topic_partition_list(result));
    rd_kafka_event_destroy(result);
    rd_kafka_queue_destroy(queue);

    for (int i = 0; !error && i < c->committed->cnt; i++)
        c->committed->elems[i].offset = c->printer.positions->elems[i].offset;
    return error;
}

static void remove_positions(struct consume_tool *c, const rd_kafka_topic_partition_list_t *partitions) {
    assert(c->printer.marks_count == 0);
    for (int i = 0; c->committed && i < partitions->cnt; i++) {
        const rd_kafka_topic_partition_t *each = &partitions->elems[i];
        rd_kafka_topic_partition_list_del(c->printer.positions, each->topic, each->partition);
        rd_kafka_topic_partition_list_del(c->committed, each->topic, each->partition);
    }
}

/* The last commit before partitions go to another member. */
static void commit_or_fail(struct consume_tool *c) {
    const rd_kafka_resp_err_t error = commit(c);
    if (error) {
        report_error(
            "the offsets of the group %s are not committed: %s. The group will get some of the printed "
            "records again",
            c->group, rd_kafka_err2str(error));
        c->client.tool.has_failed = true;
    }
}

/* An offline partition must not stop the others. It gets its start from auto.offset.reset when it returns. */
static rd_kafka_resp_err_t remove_leaderless(struct consume_tool *c, rd_kafka_topic_partition_list_t *list) {
    const rd_kafka_metadata_t *known = nullptr;
    const rd_kafka_resp_err_t error =
        rd_kafka_metadata(c->client.kafka, 0, nullptr, &known, side_call_ms(&c->client.tool.side));
    if (error)
        return error;

    for (const rd_kafka_metadata_topic_t *t = known->topics; t < known->topics + known->topic_cnt; t++)
        for (int i = 0; i < t->partition_cnt; i++)
            if (t->partitions[i].leader < 0)
                rd_kafka_topic_partition_list_del(list, t->topic, t->partitions[i].id);
    rd_kafka_metadata_destroy(known);
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

/* Fills *committed. Sets the offsets in *starts to those, and where the group has none, to c->start_offset. */
static rd_kafka_resp_err_t find_starts(struct consume_tool *c, rd_kafka_topic_partition_list_t *committed,
                                       rd_kafka_topic_partition_list_t *starts) {
    rd_kafka_t *kafka = c->client.kafka;
    for (int i = 0; i < committed->cnt; i++)
        committed->elems[i].err = RD_KAFKA_RESP_ERR_NO_ERROR;

    rd_kafka_resp_err_t error = rd_kafka_committed(kafka, committed, side_call_ms(&c->client.tool.side));
    error = error ? error : first_error(committed);
    if (error)
        return error;

    rd_kafka_topic_partition_list_t *missing = rd_kafka_topic_partition_list_new(0);
    for (int i = 0; i < starts->cnt; i++) {
        rd_kafka_topic_partition_t *each = &starts->elems[i];
        each->offset = committed->elems[i].offset;
        if (each->offset < 0 && c->start_offset != RD_KAFKA_OFFSET_INVALID)
            rd_kafka_topic_partition_list_add(missing, each->topic, each->partition)->offset =
                c->start_offset;
    }

    if (missing->cnt > 0)
        error = remove_leaderless(c, missing);
    if (!error && missing->cnt > 0)
        error = rd_kafka_offsets_for_times(kafka, missing, side_call_ms(&c->client.tool.side));
    error = error ? error : first_error(missing);
    for (int i = 0; !error && i < missing->cnt; i++)
        rd_kafka_topic_partition_list_set_offset(starts, missing->elems[i].topic, missing->elems[i].partition,
                                                 missing->elems[i].offset);

    rd_kafka_topic_partition_list_destroy(missing);
    return error;
}

/*
 * As in Java, a partition without a printed record gets a committed offset too. Otherwise the next run would
 * start at its new end, and skip the records that have come in between.
 */
static void take_positions(struct consume_tool *c, rd_kafka_topic_partition_list_t *assigned) {
    const int64_t deadline_ms = clock_ms() + c->client.tool.side.timeout_ms;
    rd_kafka_topic_partition_list_t *committed = rd_kafka_topic_partition_list_copy(assigned);

    rd_kafka_resp_err_t error;
    while ((error = find_starts(c, committed, assigned)) && !record_stop_signal &&
           side_may_repeat(error, deadline_ms))
        continue;

    for (int i = 0; !error && i < assigned->cnt; i++) {
        const rd_kafka_topic_partition_t *each = &assigned->elems[i];
        rd_kafka_topic_partition_list_add(c->printer.positions, each->topic, each->partition)->offset =
            each->offset;
        rd_kafka_topic_partition_list_add(c->committed, each->topic, each->partition)->offset =
            committed->elems[i].offset;
    }
    rd_kafka_topic_partition_list_destroy(committed);

    if (error) {
        report_error("the offsets of the group %s cannot be read: %s. %s", c->group, rd_kafka_err2str(error),
                     record_client_advice(&c->client, error, "Check the broker's log"));
        c->printer.has_stopped = c->client.tool.has_failed = true;
    }
}

/* The list has the partitions that come or go. Without cooperative-sticky, those are all. */
static void on_rebalance(rd_kafka_t *kafka, rd_kafka_resp_err_t event,
                         rd_kafka_topic_partition_list_t *partitions, void *opaque) {
    struct consume_tool *c = opaque;
    const bool is_assignment = event == RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS;
    printer_flush(&c->printer);
    if (!is_assignment && !c->is_leaving)
        commit_or_fail(c);

    remove_positions(c, partitions);
    if (is_assignment && partitions->cnt > 0 && c->committed && !c->is_leaving)
        take_positions(c, partitions);

    for (int i = 0; i < partitions->cnt; i++) {
        auto p = consume_partition(c, partitions->elems[i].topic, partitions->elems[i].partition);
        p->is_assigned = is_assignment;
        p->is_at_end &= c->stops_at_end;
    }
    c->is_joining = !is_assignment;

    if (c->cooperative_conf)
        rd_kafka_assign(kafka, is_assignment ? partitions : NULL);
    else
        rd_kafka_error_destroy(is_assignment ? rd_kafka_incremental_assign(kafka, partitions)
                                             : rd_kafka_incremental_unassign(kafka, partitions));
}

void membership_configure(struct consume_tool *c) {
    rd_kafka_conf_set_rebalance_cb(c->client.conf, on_rebalance);
    c->cooperative_conf = rd_kafka_conf_dup(c->client.conf);
    rd_kafka_conf_set(c->cooperative_conf, "partition.assignment.strategy", "cooperative-sticky", NULL, 0);

    if (c->commit_interval_ms >= 0) {
        c->printer.positions = rd_kafka_topic_partition_list_new(0);
        c->committed = rd_kafka_topic_partition_list_new(0);
    }
}

void membership_subscribe(struct consume_tool *c) {
    assert(c->group && c->topics_count > 0);
    rd_kafka_topic_partition_list_t *topics = rd_kafka_topic_partition_list_new(c->topics_count);
    for (int32_t i = 0; i < c->topics_count; i++)
        rd_kafka_topic_partition_list_add(topics, c->topics[i].name, RD_KAFKA_PARTITION_UA);

    c->is_joining = true;
    const rd_kafka_resp_err_t error = rd_kafka_subscribe(c->client.kafka, topics);
    rd_kafka_topic_partition_list_destroy(topics);
    if (error) {
        report_error("the group %s cannot be joined: %s", c->group, rd_kafka_err2str(error));
        c->printer.has_stopped = c->client.tool.has_failed = true;
    }
}

/* The library cannot offer both kinds of assignors at once. The closed client stays: its end can hang. */
bool membership_turn_cooperative(struct consume_tool *c) {
    if (!c->cooperative_conf)
        return false;
    membership_end(c);

    char reason[SIDE_REASON_BYTES];
    c->client.kafka = rd_kafka_new(RD_KAFKA_CONSUMER, c->cooperative_conf, reason, sizeof reason);
    if (!c->client.kafka)
        report_fatal("the group %s cannot be joined: %s", c->group, reason);

    c->cooperative_conf = NULL;
    c->is_leaving = false;
    membership_subscribe(c);
    return true;
}

void membership_commit_if_due(struct consume_tool *c, int64_t now_ms) {
    if (!c->printer.positions || now_ms < c->commit_due_ms)
        return;

    const rd_kafka_resp_err_t error = commit(c);
    if (error && error != RD_KAFKA_RESP_ERR_REBALANCE_IN_PROGRESS)
        report_note("a commit has failed, and will be repeated: %s", rd_kafka_err2str(error));
    c->commit_due_ms = clock_ms() + c->commit_interval_ms;
}

void membership_end(struct consume_tool *c) {
    rd_kafka_t *kafka = c->client.kafka;
    c->is_leaving = true;
    commit_or_fail(c);

    /* Without this, the next member would wait for the session to expire. rd_kafka_consumer_close can hang. */
    const int64_t deadline_ms = clock_ms() + LEAVE_MS;
    rd_kafka_queue_t *queue = rd_kafka_queue_get_consumer(kafka);
    rd_kafka_error_t *error = rd_kafka_consumer_close_queue(kafka, queue);
    while (!error && !rd_kafka_consumer_closed(kafka) && clock_ms() < deadline_ms) {
        rd_kafka_message_t *message = rd_kafka_consumer_poll(kafka, 1);
        if (message)
            rd_kafka_message_destroy(message);
    }

    rd_kafka_error_destroy(error);
    rd_kafka_queue_destroy(queue);
}
