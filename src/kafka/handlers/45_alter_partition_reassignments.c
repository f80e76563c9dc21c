/*
 * AlterPartitionReassignments, v0 and v1. Every broker serves every partition, so a reassignment is complete
 * when it is stored (D18-1).
 *
 *   alter_partition_reassignments_handle -> named_topics_find -> reassignments_on_topics
 *     -> reassign_start -> reassignments_on_stored: answer
 */
#include "kafka/admin.h"
#include "kafka/brokers.h"
#include "kafka/errors.h"
#include "kafka/missing.h"
#include "kafka/named_topics.h"
#include "kafka/reassign.h"

struct reassignments {
    struct request *request;
    struct reassign_topic *topics;                              /* one for each of the request */
    struct alter_partition_reassignments_res_partition **parts; /* by topic */
    struct alter_partition_reassignments_res out;
};

static bool is_same(struct int32s a, struct int32s b) {
    return a.count == b.count && memcmp(a.items, b.items, (size_t)b.count * sizeof *b.items) == 0;
}

/* The error for other replicas than the present ones. */
static int16_t change_error(struct request *r, const struct backend_topic *topic, struct int32s present,
                            struct int32s wanted, struct str *message_out) {
    *message_out = admin_assignment_problem(r, wanted, wanted.count);
    if (message_out->len >= 0)
        return KERR_INVALID_REPLICA_ASSIGNMENT;

    const bool keeps_factor =
        wanted.count == present.count || alter_partition_reassignments_in(r)->allow_replication_factor_change;
    const bool has_copies = wanted.count <= topic->copies_count || wanted.count <= topic->replicas_count ||
                            r->kafka->settings.accept_any_replication;
    if (!brokers_are_several(r) || !has_copies)
        missing_warn(r, has_copies ? MISSING_REASSIGNMENT : MISSING_REPLICAS);

    if (!brokers_are_several(r))
        *message_out = STR("This server cannot move replicas or change their number.");
    else if (!keeps_factor)
        *message_out = STR("The replication factor is changed, and the request does not allow that.");
    else if (!has_copies || wanted.count > BACKEND_REPLICAS_MAX)
        *message_out = STR("Iggy keeps fewer copies of this topic. IGGY_KAFKA_ACCEPT_ANY_REPLICATION accepts "
                           "more replicas.");
    else
        return KERR_NONE;
    return keeps_factor ? KERR_INVALID_REPLICA_ASSIGNMENT : KERR_INVALID_REPLICATION_FACTOR;
}

/* Checks the partitions of one topic, and collects those that change. False: the request has been closed. */
static bool topic_plan(struct reassignments *job, const struct brokers *brokers,
                       const struct backend_topics_part *topic, int32_t t) {
    struct request *r = job->request;
    const struct alter_partition_reassignments_req_topic *asked =
        &alter_partition_reassignments_in(r)->topics[t];
    struct reassign_choice *choices = request_array(r, struct reassign_choice, asked->partitions_count);
    struct topic_leaders leaders;
    if (!choices || !topic_leaders_of(r, brokers, &topic->found, &leaders))
        return false;

    job->topics[t] = (struct reassign_topic){.name = asked->name, .choices = choices};
    for (int32_t i = 0; i < asked->partitions_count; i++) {
        struct alter_partition_reassignments_res_partition *out = &job->parts[t][i];
        const struct int32s wanted = asked->partitions[i].replicas;
        const enum status st = named_topic_has(topic, out->partition_index);
        out->error_message = admin_message(st);
        out->error_code = kerr_of(st);
        if (!st && wanted.count < 0) /* a cancellation */
            out->error_code = KERR_NO_REASSIGNMENT_IN_PROGRESS;
        if (out->error_code)
            continue;

        /* The present replicas are always accepted, although they may repeat a broker. */
        const struct int32s present = topic_leaders_replicas(&leaders, out->partition_index);
        struct str message = STR_NULL;
        const int16_t code = change_error(r, &topic->found, present, wanted, &message);
        if (!code) {
            choices[job->topics[t].choices_count++] = (struct reassign_choice){out->partition_index, wanted};
        } else if (!is_same(wanted, present)) {
            out->error_code = code;
            out->error_message = message;
        }
    }
    return true;
}

static void reassignments_on_stored(void *user) {
    struct reassignments *job = user;
    for (int32_t t = 0; t < job->out.responses_count; t++) {
        const enum status st = job->topics[t].status;
        for (int32_t i = 0; st && i < job->out.responses[t].partitions_count; i++) {
            struct alter_partition_reassignments_res_partition *out = &job->parts[t][i];
            if (out->error_code)
                continue;
            out->error_code = reassign_error(st);
            out->error_message = reassign_message(st);
        }
    }
    alter_partition_reassignments_reply(job->request, &job->out);
}

/* A response in which all partitions have this code. NULL: the request has been closed. */
static struct reassignments *reassignments_new(struct request *r, int16_t code) {
    const struct alter_partition_reassignments_req *in = alter_partition_reassignments_in(r);
    struct reassignments *job = request_array(r, struct reassignments, 1);
    if (!job)
        return NULL;

    job->request = r;
    job->topics = request_array(r, struct reassign_topic, in->topics_count);
    job->parts = request_array(r, struct alter_partition_reassignments_res_partition *, in->topics_count);
    job->out = (struct alter_partition_reassignments_res){
        .allow_replication_factor_change = in->allow_replication_factor_change,
        .error_code = code,
        .error_message = refusal_text(code),
        .responses = request_array(r, struct alter_partition_reassignments_res_topic, in->topics_count),
        .responses_count = in->topics_count};
    if (!job->topics || !job->parts || !job->out.responses)
        return NULL;

    for (int32_t t = 0; t < in->topics_count; t++) {
        const struct alter_partition_reassignments_req_topic *asked = &in->topics[t];
        job->parts[t] =
            request_array(r, struct alter_partition_reassignments_res_partition, asked->partitions_count);
        if (!job->parts[t])
            return NULL;

        job->out.responses[t] = (struct alter_partition_reassignments_res_topic){asked->name, job->parts[t],
                                                                                 asked->partitions_count};
        for (int32_t i = 0; i < asked->partitions_count; i++)
            job->parts[t][i] = (struct alter_partition_reassignments_res_partition){
                asked->partitions[i].partition_index, code, job->out.error_message};
    }
    return job;
}

static void reassignments_on_topics(struct request *r, const struct backend_topics_part *topics) {
    const struct alter_partition_reassignments_req *in = alter_partition_reassignments_in(r);
    struct reassignments *job = reassignments_new(r, KERR_NONE);
    struct brokers brokers;
    if (!job || !brokers_list(r, &brokers))
        return;

    for (int32_t t = 0; t < in->topics_count; t++)
        if (!topic_plan(job, &brokers, &topics[t], t))
            return;
    reassign_start(r, job->topics, in->topics_count, admin_deadline_ms(r, in->timeout_ms),
                   reassignments_on_stored, job);
}

void alter_partition_reassignments_handle(struct request *r) {
    const struct alter_partition_reassignments_req *in = alter_partition_reassignments_in(r);
    const int16_t refusal = request_refusal(r, STR_NULL);
    if (!refusal) {
        named_topics_find(r, in->topics, sizeof *in->topics, in->topics_count, in->timeout_ms,
                          reassignments_on_topics);
        return;
    }

    struct reassignments *job = reassignments_new(r, refusal);
    if (job)
        alter_partition_reassignments_reply(r, &job->out);
}
