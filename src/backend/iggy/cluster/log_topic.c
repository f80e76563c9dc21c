#include "backend/iggy/cluster/log_topic.h"

#include <stdio.h>

#include "backend/iggy/core/polls.h"
#include "backend/iggy/metadata/topic_create.h"
#include "base/logging.h"
#include "cluster/cluster.h"

#define ANSWER_BYTES_MAX ((size_t)1 << 20)
#define TAIL_RECORDS     64
#define SEGMENT_BYTES    (4 << 20)

void log_topic_explain(const struct bridge *b, uint32_t command, enum status st, char out[LOG_REASON_BYTES]) {
    static const struct {
        uint32_t command;
        const char *verb, *permission;
    } uses[] = {
        {IGGY_CMD_get_topic, "look up", "read_topics"},
        {IGGY_CMD_create_topic, "create", "manage_topics, and manage_streams for a new stream"},
        {IGGY_CMD_poll_messages, "read", "poll_messages"},
        {IGGY_CMD_send_messages, "write to", "send_messages"},
    };
    size_t i = 0;
    while (i + 1 < COUNT_OF(uses) && uses[i].command != command)
        i++;
    assert(uses[i].command == command);

    char stream[META_STREAM_BYTES];
    meta_stream_name(b, stream);
    char why[LOG_REASON_BYTES / 2];
    snprintf(why, sizeof why, "the gateway's own Iggy user %s needs the permission %s", b->settings.username,
             uses[i].permission);
    snprintf(out, LOG_REASON_BYTES, "IGGY_KAFKA_CLUSTER=on can't %s the Iggy topic %.180s/" LOG_TOPIC ": %s",
             uses[i].verb, stream, st == ST_DENIED ? why : status_text(st));
}

static enum status look_up(const struct bridge *b, struct blocking *server, struct str stream,
                           int64_t deadline_ms, struct topic_facts *out) {
    const struct iggy_topic_req in = {iggy_by_name(stream), iggy_by_name(STR(LOG_TOPIC))};
    blocking_call(server, IGGY_CMD_get_topic, &in, deadline_ms);
    enum status st = bridge_status(&server->request, IGGY_CALL_ADMIN);
    if (st)
        return st;

    struct iggy_get_topic_res res = {.found = false};
    struct arena a;
    arena_init(&a, NULL, 0, ANSWER_BYTES_MAX);
    st = iggy_request_decode(&server->request, &a, &res);
    if (!st && !res.found)
        st = ST_NOT_FOUND;
    if (!st)
        topic_facts_of(b, server->request.version, stream, &res.topic, out);
    arena_release(&a);
    return st;
}

/* Iggy deletes whole segments until a partition is below its limit, and a segment can exceed its size. */
static enum status create(const struct bridge *b, struct blocking *server, int64_t deadline_ms) {
    char retained[16], segment[16];
    snprintf(retained, sizeof retained, "%d", CLUSTER_RETAINED_BYTES + 2 * SEGMENT_BYTES);
    snprintf(segment, sizeof segment, "%d", SEGMENT_BYTES);
    const struct backend_setting settings[] = {{STR("retention.ms"), STR("-1")},
                                               {STR("retention.bytes"), str_of(retained)},
                                               {STR("segment.bytes"), str_of(segment)},
                                               {STR("flush.messages"), STR("1")}};
    struct topic_plan plan = {
        .settings = settings, .settings_count = COUNT_OF(settings), .partitions_count = CLUSTER_PARTITIONS};

    return meta_topic_create(b, server, STR(LOG_TOPIC), &plan, deadline_ms);
}

static bool keeps_records(const struct topic_facts *f) {
    return (f->message_expiry_us == 0 || f->message_expiry_us == IGGY_NEVER) &&
           (f->max_topic_size == 0 || f->max_topic_size / CLUSTER_PARTITIONS >= CLUSTER_RETAINED_BYTES);
}

enum status log_topic_find(struct bridge *b, struct blocking *server, int64_t deadline_ms,
                           char reason_out[LOG_REASON_BYTES]) {
    struct topic_facts facts = {.partitions_count = 0};
    char stream[META_STREAM_BYTES];
    meta_stream_name(b, stream);

    enum status st = look_up(b, server, str_of(stream), deadline_ms, &facts);
    if (st == ST_NOT_FOUND) {
        st = create(b, server, deadline_ms);
        if (!st)
            st = look_up(b, server, str_of(stream), deadline_ms, &facts);
    }
    if (st) {
        log_topic_explain(b, server->code == IGGY_CMD_get_topic ? server->code : IGGY_CMD_create_topic, st,
                          reason_out);
        return st == ST_NOT_FOUND ? ST_UNAVAILABLE : st; /* a late follower has answered */
    }

    if (facts.partitions_count != CLUSTER_PARTITIONS || !keeps_records(&facts)) {
        snprintf(reason_out, LOG_REASON_BYTES,
                 "the Iggy topic %s/" LOG_TOPIC " needs %d partitions, no message_expiry, and a "
                 "max_topic_size of at least %d MiB",
                 stream, CLUSTER_PARTITIONS, CLUSTER_PARTITIONS * (CLUSTER_RETAINED_BYTES >> 20));
        return ST_INVALID;
    }

    b->log_created_us = facts.created_us;
    if (topic_lacks_failover(b, facts.replicas_count))
        log_line(LOG_WARN, "cluster",
                 "the cluster log has too few replicas; the failure of one Iggy node can stop all groups",
                 LINT("factor", facts.replicas_count));
    if (!facts.persisted)
        log_line(LOG_WARN, "cluster",
                 "the cluster log lacks durability=persisted; a crash of Iggy can lose the last commits",
                 LTEXT("stream", stream), LTEXT("topic", LOG_TOPIC));
    return ST_OK;
}

enum status log_topic_epoch(const struct bridge *b, struct blocking *server, int64_t deadline_ms,
                            int32_t *out) {
    char stream[META_STREAM_BYTES];
    meta_stream_name(b, stream);
    const struct iggy_poll_messages_req poll = {
        .consumer = {.kind = IGGY_CONSUMER, .id = iggy_by_name(STR(POLL_CONSUMER))},
        .stream = iggy_by_name(str_of(stream)),
        .topic = iggy_by_name(STR(LOG_TOPIC)),
        .partition = {.present = true},
        .strategy = {.kind = IGGY_FROM_LAST},
        .count = TAIL_RECORDS,
    };
    blocking_call(server, IGGY_CMD_poll_messages, &poll, deadline_ms);
    const enum status st = bridge_status(&server->request, IGGY_CALL_READ);
    if (st == ST_UNAVAILABLE)
        return st;

    struct iggy_poll_messages_res res = {0};
    struct arena a;
    int32_t epoch = -1;
    arena_init(&a, NULL, 0, ANSWER_BYTES_MAX);
    if (!st && iggy_request_decode(&server->request, &a, &res) == ST_OK) {
        struct page_iter iter = {.left = res.batches};
        struct iggy_message m;
        for (uint64_t offset; page_next(&iter, &m, &offset) == ST_OK;) {
            const int32_t seen = cluster_epoch_in(&(struct cluster_message){.record = m.payload});
            epoch = seen > epoch ? seen : epoch;
        }
    }

    arena_release(&a);
    *out = epoch + 1;
    return ST_OK;
}
