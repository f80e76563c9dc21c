/*
 * DescribeTopicPartitions, v0: topics and their partitions in name order, in pages (KIP-966).
 *
 *   describe_topic_partitions_handle -> backend_topics -> describe_topic_partitions_on_topics: answer
 *
 * - A page has as many partitions as the request allows, 1 to 2000 over all topics. The cursor says where the next page begins.
 * - Topics before the cursor are left out, a repeated name is answered once, and an empty list asks for all topics.
 * - A cursor with a topic that is not in the list, or with a negative partition, is an invalid request: every topic gets 42.
 */
#include <stdlib.h>

#include "base/search.h"
#include "kafka/admin.h"
#include "kafka/brokers.h"
#include "kafka/errors.h"
#include "kafka/topic_name.h"

#define DESCRIBE_WAIT_MS    20000
#define PAGE_PARTITIONS_MAX 2000 /* Kafka's default */

struct describe_topic_partitions {
    struct request *request;
    struct backend_topics topics; /* in name order; those of the request from the cursor on */
    struct brokers brokers;
    struct describe_topic_partitions_res out;
    struct describe_topic_partitions_cursor next;
    int32_t room; /* partitions that still fit into the page */
};

/* ---- the answer ---- */

static void describe_refuse(struct request *r, int16_t code) {
    const struct describe_topic_partitions_req *in = describe_topic_partitions_in(r);
    struct describe_topic_partitions_res out = {
        .topics = request_array(r, struct describe_topic_partitions_res_topic, in->topics_count),
        .topics_count = in->topics_count};
    if (!out.topics)
        return;
    for (int32_t i = 0; i < in->topics_count; i++)
        out.topics[i] =
            (struct describe_topic_partitions_res_topic){.error_code = code,
                                                         .name = in->topics[i].name,
                                                         .topic_authorized_operations = OPERATIONS_NOT_ASKED};
    describe_topic_partitions_reply(r, &out);
}

static void page_end(struct describe_topic_partitions *d, struct str topic, int32_t partition) {
    d->next = (struct describe_topic_partitions_cursor){topic, partition};
    d->out.next_cursor = &d->next;
}

/* Adds a topic and as many of its partitions as fit. topic NULL: st is its error. False: the request has been closed. */
static bool topic_add(struct describe_topic_partitions *d, struct str name, const struct backend_topic *topic,
                      enum status st) {
    struct request *r = d->request;
    const struct describe_topic_partitions_cursor *cursor = describe_topic_partitions_in(r)->cursor;
    struct describe_topic_partitions_res_topic *out = &d->out.topics[d->out.topics_count++];
    *out = (struct describe_topic_partitions_res_topic){
        .error_code = kerr_of(st),
        .name = name,
        .is_internal = (topic && topic->is_internal) || topic_name_is_internal(name),
        .topic_authorized_operations = st == ST_DENIED ? OPERATIONS_NOT_ASKED
                                       : topic         ? operations_on_topic(r, topic)
                                                       : operations_on_missing_topic(r, name)};
    if (!topic)
        return true;
    struct topic_leaders leaders;
    if (!topic_leaders_of(r, &d->brokers, topic, &leaders))
        return false;
    int32_t first = cursor && str_equal(cursor->topic_name, name) ? cursor->partition_index : 0;
    int32_t left = first < topic->partitions_count ? topic->partitions_count - first : 0;
    out->topic_id = topic->id;
    out->partitions_count = left < d->room ? left : d->room;
    out->partitions = request_array(r, struct describe_topic_partitions_res_partition, out->partitions_count);
    for (int32_t i = 0; out->partitions && i < out->partitions_count; i++) {
        const struct partition_brokers p = topic_leaders_partition(&leaders, first + i);
        out->partitions[i] = (struct describe_topic_partitions_res_partition){.partition_index = first + i,
                                                                              .leader_id = p.leader,
                                                                              .leader_epoch = leaders.epoch,
                                                                              .replica_nodes = p.replicas,
                                                                              .isr_nodes = p.in_sync,
                                                                              .offline_replicas = p.offline};
    }
    d->room -= out->partitions_count;
    if (out->partitions_count < left)
        page_end(d, name, first + out->partitions_count);
    return out->partitions != NULL;
}

static void describe_topic_partitions_on_topics(struct op *op) {
    struct describe_topic_partitions *d = container_of(op, struct describe_topic_partitions, topics.op);
    struct request *r = d->request;
    const struct backend_topics *found = &d->topics;
    const struct describe_topic_partitions_cursor *cursor = describe_topic_partitions_in(r)->cursor;
    int32_t count = found->all ? found->topics_count : found->parts_count;
    if (found->all && found->status) {
        request_close(r, status_text(found->status)); /* the response has no place for an error */
        return;
    }
    d->out.topics = request_array(r, struct describe_topic_partitions_res_topic, count);
    if (!d->out.topics || !brokers_list(r, &d->brokers))
        return;
    for (int32_t i = 0; i < count && !d->out.next_cursor; i++) {
        const struct backend_topics_part *part = found->all ? NULL : &found->parts[i];
        const struct backend_topic *topic = found->all     ? &found->topics[i]
                                            : part->status ? NULL
                                                           : &part->found;
        struct str name = topic ? topic->name : part->topic;
        if (cursor && str_compare(name, cursor->topic_name) < 0)
            continue;
        if (d->room == 0)
            page_end(d, name, 0);
        else if (!topic_add(d, name, topic, topic ? ST_OK : part->status))
            return;
    }
    describe_topic_partitions_reply(r, &d->out);
}

/* ---- the request ---- */

/* A request without topics asks for all of them, so its cursor may name any. */
static bool cursor_is_valid(const struct describe_topic_partitions_req *in) {
    bool is_asked = in->topics_count == 0;
    for (int32_t i = 0; i < in->topics_count; i++)
        is_asked |= str_equal(in->topics[i].name, in->cursor->topic_name);
    return is_asked && in->cursor->partition_index >= 0;
}

void describe_topic_partitions_handle(struct request *r) {
    const struct describe_topic_partitions_req *in = describe_topic_partitions_in(r);
    if (in->cursor && !cursor_is_valid(in)) {
        describe_refuse(r, KERR_INVALID_REQUEST);
        return;
    }
    admin_allow_listing(r);
    struct describe_topic_partitions *d = request_array(r, struct describe_topic_partitions, 1);
    struct backend_topics_part *parts = request_array(r, struct backend_topics_part, in->topics_count);
    if (!parts)
        return;
    int32_t room = in->response_partition_limit < 1 ? 1 : in->response_partition_limit;
    d->request = r;
    d->room = room < PAGE_PARTITIONS_MAX ? room : PAGE_PARTITIONS_MAX;
    d->topics = (struct backend_topics){.user = r->user,
                                        .arena = &r->arena,
                                        .all = in->topics_count == 0,
                                        .parts = parts,
                                        .waits_unless = request_end_flag(r),
                                        .deadline_ms = r->arrived_ms + DESCRIBE_WAIT_MS};
    for (int32_t i = 0; i < in->topics_count; i++)
        parts[i].topic = in->topics[i].name;
    qsort(parts, (size_t)in->topics_count, sizeof *parts, compare_str);
    for (int32_t i = 0, *count = &d->topics.parts_count; i < in->topics_count; i++) {
        struct str name = parts[i].topic;
        if ((in->cursor && str_compare(name, in->cursor->topic_name) < 0) ||
            (*count > 0 && str_equal(name, parts[*count - 1].topic)))
            continue;
        parts[(*count)++] = (struct backend_topics_part){
            .topic = name, .status = topic_name_is_valid(name) ? ST_OK : ST_BAD_NAME};
    }
    op_init(&d->topics.op, r->loop, describe_topic_partitions_on_topics);
    d->topics.with_replicas = true;
    backend_topics(r->kafka->settings.backend, &d->topics);
}
