/*
 * DescribeQuorum, v0-v2: the controller of Metadata is the leader and only voter, and the other brokers are
 * observers. No metadata log exists, so epoch and offsets are 0, and the times of fetches are unknown (D18-7).
 */
#include <ctype.h>

#include "kafka/admin.h"
#include "kafka/brokers.h"

#define METADATA_TOPIC STR("__cluster_metadata")

static void answer_quorum(struct request *r) {
    struct brokers brokers;
    if (!brokers_list(r, &brokers))
        return;
    struct describe_quorum_res_replica *replicas =
        request_array(r, struct describe_quorum_res_replica, brokers.count);
    const struct str name = r->listener->name;
    char *upper = request_array(r, char, name.len);
    if (!replicas || !upper)
        return;

    /* The Java client refuses a listener name with lower-case letters. */
    for (int32_t i = 0; i < name.len; i++)
        upper[i] = (char)toupper((unsigned char)name.ptr[i]);

    for (int32_t i = 0; i < brokers.count; i++)
        replicas[i] = (struct describe_quorum_res_replica){
            .replica_id = brokers.all[i].node_id, .last_fetch_timestamp = -1, .last_caught_up_timestamp = -1};

    const struct broker *leader = &brokers.all[0];
    struct describe_quorum_res_partition partition = {.leader_id = leader->node_id,
                                                      .current_voters = replicas,
                                                      .current_voters_count = 1,
                                                      .observers = replicas + 1,
                                                      .observers_count = brokers.count - 1};
    struct describe_quorum_res_topic topic = {METADATA_TOPIC, &partition, 1};
    struct describe_quorum_res_listener listener = {{upper, name.len}, leader->host, (int16_t)leader->port};
    struct describe_quorum_res_node node = {leader->node_id, &listener, 1};
    const struct describe_quorum_res out = {
        .topics = &topic, .topics_count = 1, .nodes = &node, .nodes_count = 1};
    describe_quorum_reply(r, &out);
}

static void answer_unknown(struct request *r) {
    const struct describe_quorum_req *in = describe_quorum_in(r);
    const struct describe_quorum_res out = {
        .topics = request_array(r, struct describe_quorum_res_topic, in->topics_count),
        .topics_count = in->topics_count};
    if (!out.topics)
        return;

    for (int32_t t = 0; t < in->topics_count; t++) {
        const struct describe_quorum_req_topic *asked = &in->topics[t];
        struct describe_quorum_res_partition *parts =
            request_array(r, struct describe_quorum_res_partition, asked->partitions_count);
        if (!parts)
            return;

        out.topics[t] = (struct describe_quorum_res_topic){asked->topic_name, parts, asked->partitions_count};
        for (int32_t i = 0; i < asked->partitions_count; i++) {
            parts[i].partition_index = asked->partitions[i].partition_index;
            parts[i].error_code = KERR_UNKNOWN_TOPIC_OR_PARTITION;
            parts[i].error_message = admin_message(ST_NOT_FOUND);
        }
    }
    describe_quorum_reply(r, &out);
}

void describe_quorum_handle(struct request *r) {
    const struct describe_quorum_req *in = describe_quorum_in(r);
    const int16_t refusal = request_refusal(r, STR_NULL);

    if (refusal)
        describe_quorum_reply(
            r, &(struct describe_quorum_res){.error_code = refusal, .error_message = refusal_text(refusal)});
    else if (in->topics_count == 1 && str_equal(in->topics->topic_name, METADATA_TOPIC) &&
             in->topics->partitions_count == 1 && in->topics->partitions->partition_index == 0)
        answer_quorum(r);
    else
        answer_unknown(r);
}
