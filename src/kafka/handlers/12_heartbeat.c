/* Heartbeat, v0-v4: keeps a member of a classic group alive, and tells it that a rebalance has begun. D11-50. */
#include "kafka/errors.h"
#include "kafka/groups/groups.h"
#include "kafka/request.h"

struct beating {
    struct request *request;
    struct groups_job job;
    struct group_heartbeat heartbeat;
};

static void heartbeat_done(struct group_call *call) {
    groups_job_end(&container_of(call, struct beating, heartbeat.call)->job);
}

static void heartbeat_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    coordinator_heartbeat(c, &container_of(job, struct beating, job)->heartbeat, now_ms);
}

static void heartbeat_on_back(struct op *op) {
    struct beating *b = container_of(op, struct beating, job.op);
    heartbeat_reply(b->request,
                    &(struct heartbeat_res){.error_code = kerr_of_member(b->heartbeat.call.outcome)});
}

void heartbeat_handle(struct request *r) {
    const struct heartbeat_req *in = heartbeat_in(r);
    int16_t refusal = request_refusal(r, in->group_id);
    if (refusal) {
        heartbeat_reply(r, &(struct heartbeat_res){.error_code = refusal});
        return;
    }
    struct beating *b = request_array(r, struct beating, 1);
    if (!b)
        return;
    b->request = r;
    b->heartbeat = (struct group_heartbeat){
        .call.done = heartbeat_done,
        .group = in->group_id,
        .member = in->member_id,
        .instance = in->group_instance_id,
        .generation = in->generation_id,
    };
    b->job.any_loop = true;
    groups_submit(r->kafka->groups, &b->job, heartbeat_begin, r->loop, heartbeat_on_back);
}
