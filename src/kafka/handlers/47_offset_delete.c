/*
 * OffsetDelete, v0: deletes a group's committed offsets for topics to which no member is subscribed; the others get 86. An unknown group gets 69, an empty
 * name 24, and a group whose members are not consumers 68. D11-63.
 *
 *   offset_delete_handle -> backend_groups -> delete_on_listed -> [coordinator's loop] delete_begin -> delete_on_back
 *     -> [classic members: the work pool subscriptions_scan -> delete_on_scanned] -> delete_offsets -> backend_commit -> delete_on_committed: answer
 *
 * Subscriptions and the request may each have a million names. So they are compared in the work pool, by binary search.
 */
#include <stdlib.h>

#include "base/search.h"
#include "coordinator/subscription.h"
#include "kafka/errors.h"
#include "kafka/groups/answer.h"
#include "kafka/groups/committed.h"
#include "kafka/topic_name.h"
#include "net/loop.h"
#include "net/work.h"

#define SUBSCRIPTIONS_BYTES_MAX ((size_t)512 << 20) /* above the largest GROUP_MAX_ROSTER_SIZE */

struct asked_topic {
    struct str name;
    bool is_subscribed;
};

struct offset_deleting {
    struct request *request;
    struct backend_groups listed;
    struct groups_job job;
    struct group_describe describe;
    struct backend_commit commit;
    struct offset_delete_res out;
    bool *is_subscribed; /* for each topic of the request */
    struct group_answer copies;
    struct bytes *subscriptions; /* of classic members, in copies */
    int32_t subscriptions_count;
    struct work work;
    struct op scanned;
    struct asked_topic *asked; /* the topics of the request, each once, sorted by name */
};

/* ---- delete the offsets ---- */

static void delete_on_committed(struct op *op) {
    struct offset_deleting *d = container_of(op, struct offset_deleting, commit.op);
    const struct backend_commit_part *part = d->commit.parts;
    for (int32_t t = 0; t < d->out.topics_count; t++)
        for (int32_t i = 0; i < d->out.topics[t].partitions_count; i++, part++)
            d->out.topics[t].partitions[i].error_code =
                part->status == ST_IN_USE ? KERR_GROUP_SUBSCRIBED_TO_TOPIC : kerr_of_offsets(part->status);
    offset_delete_reply(d->request, &d->out);
}

/* The response has the shape of the request, and each partition a part. */
static void delete_offsets(struct offset_deleting *d) {
    struct request *r = d->request;
    const struct offset_delete_req *in = offset_delete_in(r);
    int32_t count = 0;
    for (int32_t t = 0; t < in->topics_count; t++)
        count += in->topics[t].partitions_count;
    struct backend_commit_part *part = request_array(r, struct backend_commit_part, count);
    struct offset_delete_res_partition *out = request_array(r, struct offset_delete_res_partition, count);
    d->out.topics = request_array(r, struct offset_delete_res_topic, in->topics_count);
    if (!d->out.topics)
        return;
    d->out.topics_count = in->topics_count;
    d->commit = (struct backend_commit){.user = r->user,
                                        .group = in->group_id,
                                        .parts = part,
                                        .parts_count = count,
                                        .deadline_ms = loop_now_ms(r->loop) + GROUP_BACKEND_WAIT_MS};
    for (int32_t t = 0; t < in->topics_count; t++) {
        const struct offset_delete_req_topic *topic = &in->topics[t];
        d->out.topics[t] = (struct offset_delete_res_topic){topic->name, out, topic->partitions_count};
        for (int32_t i = 0; i < topic->partitions_count; i++, part++, out++) {
            int32_t index = topic->partitions[i].partition_index;
            bool is_valid = topic_name_is_valid(topic->name) && index >= 0;
            out->partition_index = index;
            *part = (struct backend_commit_part){.topic = topic->name,
                                                 .partition = index,
                                                 .status = d->is_subscribed[t] ? ST_IN_USE
                                                           : is_valid          ? ST_OK
                                                                               : ST_NOT_FOUND,
                                                 .offset = -1,
                                                 .leader_epoch = -1};
        }
    }
    op_init(&d->commit.op, r->loop, delete_on_committed);
    backend_commit(r->kafka->settings.backend, &d->commit);
}

/* ---- in the work pool: the subscriptions of classic members ---- */

static void subscriptions_scan(struct work *work) {
    struct offset_deleting *d = container_of(work, struct offset_deleting, work);
    const struct offset_delete_req *in = offset_delete_in(d->request);
    size_t count = 0;
    bool is_known = true;
    for (int32_t i = 0; i < in->topics_count; i++)
        d->asked[i] = (struct asked_topic){.name = in->topics[i].name};
    qsort(d->asked, (size_t)in->topics_count, sizeof *d->asked, compare_str);
    for (int32_t i = 0; i < in->topics_count; i++)
        if (count == 0 || !str_equal(d->asked[count - 1].name, d->asked[i].name))
            d->asked[count++] = d->asked[i];
    for (int32_t i = 0; i < d->subscriptions_count; i++) {
        struct subscription s = subscription_of(d->subscriptions[i]);
        struct asked_topic *found;
        struct str topic;
        while (subscription_next(&s, &topic))
            if ((found = search_find(&topic, d->asked, count, sizeof *found, compare_str)))
                found->is_subscribed = true;
        is_known &= s.is_whole;
    }
    for (int32_t i = 0; i < in->topics_count; i++) {
        const struct asked_topic *asked =
            search_find(&in->topics[i].name, d->asked, count, sizeof *asked, compare_str);
        /* A subscription that cannot be read may be for any topic. */
        d->is_subscribed[i] = !is_known || asked->is_subscribed;
    }
    op_complete(&d->scanned, ST_OK);
}

static void delete_on_scanned(struct op *op) {
    delete_offsets(container_of(op, struct offset_deleting, scanned));
}

/* ---- on the coordinator's loop: the members ---- */

static void describe_done(struct group_call *call) {
    struct offset_deleting *d = container_of(call, struct offset_deleting, describe.call);
    const struct offset_delete_req *in = offset_delete_in(d->request);
    struct group_members members = d->describe.members;
    struct group_member_view member;
    d->out.error_code = kerr_of_group(call->outcome);
    if (call->outcome == GROUP_ID_NOT_FOUND && committed_groups_error(d->request, &d->listed))
        d->out.error_code = committed_groups_error(d->request, &d->listed);
    if (call->outcome != GROUP_OK || members.count == 0)
        return;
    if (d->describe.type == GROUP_CONSUMER) {
        bool is_known = true;
        while (group_members_next(&members, &member))
            is_known &= group_member_topics_known(&member);
        for (int32_t i = 0; i < in->topics_count; i++)
            d->is_subscribed[i] = !is_known || group_members_read(&d->describe.members, in->topics[i].name);
    } else if (str_equal(d->describe.protocol_type, STR(CONSUMER_TYPE))) {
        d->subscriptions = group_answer_take(&d->copies, members.count, sizeof *d->subscriptions);
        while (!d->copies.no_memory && group_members_next(&members, &member))
            d->subscriptions[d->subscriptions_count++] = group_answer_bytes(&d->copies, member.metadata);
    } else {
        d->out.error_code = KERR_NON_EMPTY_GROUP;
    }
}

static void delete_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct offset_deleting *d = container_of(job, struct offset_deleting, job);
    const struct str group = offset_delete_in(d->request)->group_id;
    d->describe = (struct group_describe){.call.done = describe_done,
                                          .group = group,
                                          .type = GROUP_CLASSIC,
                                          .has_offsets = committed_groups_have(&d->listed, group),
                                          .all_metadata = true};
    coordinator_describe(c, &d->describe, now_ms);
    if (d->describe.other_type) {
        d->describe = (struct group_describe){
            .call.done = describe_done, .group = group, .type = GROUP_CONSUMER, .all_metadata = true};
        coordinator_describe(c, &d->describe, now_ms);
    }
    groups_job_end(job);
}

/* ---- the request's loop ---- */

static void delete_on_back(struct op *op) {
    struct offset_deleting *d = container_of(op, struct offset_deleting, job.op);
    struct request *r = d->request;
    if (d->job.refusal)
        d->out.error_code = kerr_of_group(d->job.refusal);
    if (d->out.error_code != KERR_NONE) {
        offset_delete_reply(r, &d->out);
    } else if (d->copies.no_memory) {
        request_close(r, status_text(ST_NO_MEMORY));
    } else if (d->subscriptions_count == 0) {
        delete_offsets(d);
    } else if ((d->asked = request_array(r, struct asked_topic, offset_delete_in(r)->topics_count))) {
        op_init(&d->scanned, r->loop, delete_on_scanned);
        op_start(&d->scanned, NULL);
        work_submit(WORK_ADMIN, &d->work, subscriptions_scan);
    }
}

static void delete_on_listed(struct op *op) {
    struct offset_deleting *d = container_of(op, struct offset_deleting, listed.op);
    d->job.locks = (struct job_locks){.groups = &offset_delete_in(d->request)->group_id,
                                      .count = 1,
                                      .deadline_ms = d->request->arrived_ms + GROUP_BACKEND_WAIT_MS,
                                      .elsewhere = GROUP_NON_EMPTY};
    groups_submit(d->request->kafka->groups, &d->job, delete_begin, d->request->loop, delete_on_back);
}

void offset_delete_handle(struct request *r) {
    const struct offset_delete_req *in = offset_delete_in(r);
    int16_t refusal = request_refusal(r, in->group_id);
    if (!refusal && in->group_id.len <= 0)
        refusal = KERR_INVALID_GROUP_ID;
    if (refusal) {
        offset_delete_reply(r, &(struct offset_delete_res){.error_code = refusal});
        return;
    }
    struct offset_deleting *d = request_array(r, struct offset_deleting, 1);
    bool *is_subscribed = request_array(r, bool, in->topics_count);
    if (!is_subscribed)
        return;
    d->request = r;
    d->is_subscribed = is_subscribed;
    group_answer_init(&d->copies, r, SUBSCRIPTIONS_BYTES_MAX);
    committed_groups_find(r, &in->group_id, 1, &d->listed, delete_on_listed);
}
