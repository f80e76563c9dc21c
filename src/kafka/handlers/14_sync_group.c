/*
 * SyncGroup, v0-v5: the leader of a classic group sends the assignment of each member, and the members fetch theirs. D11-40.
 *
 *   sync_group_handle -> [coordinator's loop] sync_begin .. sync_done -> sync_on_back: answer
 *
 * While the coordinator waits for the leader, the request has no frame and none of its texts.
 */
#include "kafka/errors.h"
#include "kafka/groups/answer.h"
#include "kafka/groups/groups.h"
#include "kafka/request.h"

#define PROTOCOL_FROM    5
#define ANSWER_BYTES_MAX ((size_t)32 << 20) /* above the largest GROUP_MAX_METADATA_SIZE */

struct syncing {
    struct request *request;
    struct groups_job job;
    struct group_sync sync;
    struct group_answer answer;
    struct sync_group_res out;
};

static void sync_done(struct group_call *call) {
    struct syncing *s = container_of(call, struct syncing, sync.call);
    s->out = (struct sync_group_res){
        .error_code = kerr_of_member(call->outcome),
        .protocol_type = group_answer_text(&s->answer, s->sync.chosen_type),
        .protocol_name = group_answer_text(&s->answer, s->sync.chosen_name),
        .assignment = group_answer_bytes(&s->answer, s->sync.assignment),
    };
    if (s->answer.no_memory)
        s->out.error_code = KERR_COORDINATOR_NOT_AVAILABLE;
    groups_job_end_saved(&s->job, call->save_first);
}

static void sync_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct syncing *s = container_of(job, struct syncing, job);
    struct frame *f = request_detach_frame(s->request);
    coordinator_sync(c, &s->sync, now_ms);
    frame_free(f); /* the coordinator has copied what it keeps, and may wait for minutes */
}

static void sync_refuse(struct request *r, int16_t code) {
    sync_group_reply(r, &(struct sync_group_res){
                            .error_code = code, .protocol_type = STR_NULL, .protocol_name = STR_NULL});
}

static void sync_on_back(struct op *op) {
    struct syncing *s = container_of(op, struct syncing, job.op);
    s->request->parked = NULL;
    s->request->failure.setting = s->job.setting;
    if (s->job.refusal)
        sync_refuse(s->request, kerr_of_member(s->job.refusal));
    else
        sync_group_reply(s->request, &s->out);
}

void sync_group_handle(struct request *r) {
    const struct sync_group_req *in = sync_group_in(r);
    int16_t refusal = request_refusal(r, in->group_id);
    if (refusal) {
        sync_refuse(r, refusal);
        return;
    }
    struct syncing *s = request_array(r, struct syncing, 1);
    struct group_assignment *assignments = request_array(r, struct group_assignment, in->assignments_count);
    if (!assignments)
        return;
    for (int32_t i = 0; i < in->assignments_count; i++)
        assignments[i] =
            (struct group_assignment){in->assignments[i].member_id, in->assignments[i].assignment};
    failure_keep_group(r, in->group_id);
    s->request = r;
    s->sync = (struct group_sync){
        .call.done = sync_done,
        .group = in->group_id,
        .member = in->member_id,
        .instance = in->group_instance_id,
        .generation = in->generation_id,
        .names_protocol = r->version >= PROTOCOL_FROM,
        .protocol_type = in->protocol_type,
        .protocol_name = in->protocol_name,
        .assignments = assignments,
        .assignments_count = in->assignments_count,
    };
    group_answer_init(&s->answer, r, ANSWER_BYTES_MAX);
    s->job.waits = &s->sync.call;
    r->parked = &s->job.op;
    groups_submit(r->kafka->groups, &s->job, sync_begin, r->loop, sync_on_back);
    if (request_must_end(r)) /* the client has left while this request was queued */
        op_cancel(r->parked);
}
