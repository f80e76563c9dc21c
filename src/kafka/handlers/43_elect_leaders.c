/*
 * ElectLeaders, v0-v2: the first replica of a partition always leads, so no election is needed (D18-2). As on
 * Kafka, the answer to a request for all partitions leaves out those that need no election.
 *
 *   elect_leaders_handle -> named_topics_find -> elections_on_topics: answer
 */
#include "kafka/admin.h"
#include "kafka/errors.h"
#include "kafka/named_topics.h"

enum election_type { ELECTION_PREFERRED, ELECTION_UNCLEAN };

/* code, message: of each partition that exists. topics NULL: of all partitions, and of the request. */
static void elections_answer(struct request *r, const struct backend_topics_part *topics, int16_t code,
                             struct str message) {
    const struct elect_leaders_req *in = elect_leaders_in(r);
    const int32_t count = in->topic_partitions_count < 0 ? 0 : in->topic_partitions_count;
    struct elect_leaders_res_topic *results = request_array(r, struct elect_leaders_res_topic, count);
    if (!results)
        return;

    for (int32_t t = 0; t < count; t++) {
        const struct int32s asked = in->topic_partitions[t].partitions;
        struct elect_leaders_res_partition *parts =
            request_array(r, struct elect_leaders_res_partition, asked.count);
        if (!parts)
            return;

        results[t] = (struct elect_leaders_res_topic){in->topic_partitions[t].topic, parts, asked.count};
        for (int32_t i = 0; i < asked.count; i++) {
            const enum status st = topics ? named_topic_has(&topics[t], asked.items[i]) : ST_OK;
            parts[i] =
                st ? (struct elect_leaders_res_partition){asked.items[i], kerr_of(st), admin_message(st)}
                   : (struct elect_leaders_res_partition){asked.items[i], code, message};
        }
    }

    struct elect_leaders_res out = {.replica_election_results = results,
                                    .replica_election_results_count = count};
    if (!topics)
        out.error_code = code;
    elect_leaders_reply(r, &out);
}

static void elections_on_topics(struct request *r, const struct backend_topics_part *topics) {
    elections_answer(r, topics, KERR_ELECTION_NOT_NEEDED,
                     STR("The preferred replica is the leader already."));
}

void elect_leaders_handle(struct request *r) {
    const struct elect_leaders_req *in = elect_leaders_in(r);
    const int16_t refusal = request_refusal(r, STR_NULL);

    if (refusal)
        elections_answer(r, NULL, refusal, refusal_text(refusal));
    else if (in->election_type != ELECTION_PREFERRED && in->election_type != ELECTION_UNCLEAN)
        elections_answer(r, NULL, KERR_INVALID_REQUEST, STR("The election type is unknown."));
    else if (in->topic_partitions_count < 0)
        elections_answer(r, NULL, KERR_NONE, STR_NULL);
    else
        named_topics_find(r, in->topic_partitions, sizeof *in->topic_partitions, in->topic_partitions_count,
                          in->timeout_ms, elections_on_topics);
}
