/*
 * AlterPartitionReassignments, v0 and v1: only the replicas that a partition has are accepted (D18-1).
 *
 *   alter_partition_reassignments_handle -> named_topics_find -> reassignments_on_topics: answer
 */
#include "kafka/admin.h"
#include "kafka/brokers.h"
#include "kafka/errors.h"
#include "kafka/named_topics.h"

static int16_t reassignment_error(const struct request *r, const struct brokers *brokers,
                                  const struct backend_topics_part *topic,
                                  const struct alter_partition_reassignments_req_partition *asked,
                                  struct str *message_out) {
    const struct int32s wanted = asked->replicas;
    const enum status st = named_topic_has(topic, asked->partition_index);
    *message_out = admin_message(st);
    if (st)
        return kerr_of(st);
    if (wanted.count < 0) /* a cancellation */
        return KERR_NO_REASSIGNMENT_IN_PROGRESS;

    /* Before the check of the list, because the present replicas may repeat a broker. */
    const struct int32s present =
        brokers_replicas(brokers, &topic->found.id, asked->partition_index, topic->found.replicas_count);
    assert(present.count > 0);
    if (wanted.count == present.count &&
        memcmp(wanted.items, present.items, (size_t)present.count * sizeof *present.items) == 0)
        return KERR_NONE;

    *message_out = admin_assignment_problem(r, wanted, wanted.count);
    if (message_out->len >= 0)
        return KERR_INVALID_REPLICA_ASSIGNMENT;

    *message_out = admin_cannot(r, "This server cannot move replicas or change their number.");
    return wanted.count == present.count ||
                   alter_partition_reassignments_in(r)->allow_replication_factor_change
               ? KERR_INVALID_REPLICA_ASSIGNMENT
               : KERR_INVALID_REPLICATION_FACTOR;
}

/* topics NULL: the request and all its partitions get the refusal. */
static void reassignments_answer(struct request *r, const struct backend_topics_part *topics,
                                 int16_t refusal) {
    const struct alter_partition_reassignments_req *in = alter_partition_reassignments_in(r);
    struct brokers brokers;
    struct alter_partition_reassignments_res out = {
        .allow_replication_factor_change = in->allow_replication_factor_change,
        .error_code = refusal,
        .error_message = refusal_text(refusal),
        .responses = request_array(r, struct alter_partition_reassignments_res_topic, in->topics_count),
        .responses_count = in->topics_count};
    if (!out.responses || !brokers_list(r, &brokers))
        return;

    for (int32_t t = 0; t < in->topics_count; t++) {
        const struct alter_partition_reassignments_req_topic *asked = &in->topics[t];
        struct alter_partition_reassignments_res_partition *parts =
            request_array(r, struct alter_partition_reassignments_res_partition, asked->partitions_count);
        if (!parts)
            return;

        out.responses[t] =
            (struct alter_partition_reassignments_res_topic){asked->name, parts, asked->partitions_count};
        for (int32_t i = 0; i < asked->partitions_count; i++) {
            parts[i] = (struct alter_partition_reassignments_res_partition){
                asked->partitions[i].partition_index, refusal, out.error_message};
            if (topics)
                parts[i].error_code = reassignment_error(r, &brokers, &topics[t], &asked->partitions[i],
                                                         &parts[i].error_message);
        }
    }
    alter_partition_reassignments_reply(r, &out);
}

static void reassignments_on_topics(struct request *r, const struct backend_topics_part *topics) {
    reassignments_answer(r, topics, KERR_NONE);
}

void alter_partition_reassignments_handle(struct request *r) {
    const struct alter_partition_reassignments_req *in = alter_partition_reassignments_in(r);
    const int16_t refusal = request_refusal(r, STR_NULL);

    if (refusal)
        reassignments_answer(r, NULL, refusal);
    else
        named_topics_find(r, in->topics, sizeof *in->topics, in->topics_count, in->timeout_ms,
                          reassignments_on_topics);
}
