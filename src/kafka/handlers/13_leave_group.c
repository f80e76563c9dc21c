/*
 * LeaveGroup, v0-v5: removes members, and the others rebalance at once. From v3 on, a request can remove several members, each with its own outcome.
 * D11-51, D11-52.
 */
#include "kafka/errors.h"
#include "kafka/groups/groups.h"
#include "kafka/request.h"

#define SEVERAL_FROM 3

struct leaving {
    struct request *request;
    struct groups_job job;
    struct group_leave *leaves; /* of each member */
    struct leave_group_res out;
};

static void leave_done(struct group_call *) {
    /* A leave never waits: all are done when leave_begin ends. */
}

static void leave_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct leaving *l = container_of(job, struct leaving, job);
    struct str changed = STR("");
    for (int32_t i = 0; i < l->out.members_count; i++) {
        coordinator_leave(c, &l->leaves[i], now_ms);
        l->out.members[i].error_code = kerr_of_group(l->leaves[i].call.outcome);
        if (l->leaves[i].call.outcome == GROUP_OK)
            changed = l->leaves[i].group;
    }
    groups_job_end_saved(job, changed);
}

static void leave_on_back(struct op *op) {
    struct leaving *l = container_of(op, struct leaving, job.op);
    int16_t first = l->out.members_count > 0 ? l->out.members[0].error_code : KERR_NONE;
    if (l->job.refusal)
        first = kerr_of_group(l->job.refusal);
    bool is_for_group = l->job.refusal || first == KERR_INVALID_GROUP_ID ||
                        first == KERR_COORDINATOR_LOAD_IN_PROGRESS || first == KERR_NOT_COORDINATOR;
    if (l->request->version < SEVERAL_FROM || is_for_group) {
        l->out.error_code = first;
        l->out.members_count = 0;
    }
    leave_group_reply(l->request, &l->out);
}

void leave_group_handle(struct request *r) {
    const struct leave_group_req *in = leave_group_in(r);
    const struct leave_group_req_member only = {.member_id = in->member_id, .group_instance_id = STR_NULL};
    const struct leave_group_req_member *members = r->version < SEVERAL_FROM ? &only : in->members;
    int32_t count = r->version < SEVERAL_FROM ? 1 : in->members_count;
    int16_t refusal = request_refusal(r, in->group_id);
    if (refusal) {
        leave_group_reply(r, &(struct leave_group_res){.error_code = refusal});
        return;
    }
    struct leaving *l = request_array(r, struct leaving, 1);
    struct group_leave *leaves = request_array(r, struct group_leave, count);
    struct leave_group_res_member *outcomes = request_array(r, struct leave_group_res_member, count);
    if (!outcomes)
        return;
    for (int32_t i = 0; i < count; i++) {
        leaves[i] = (struct group_leave){.call.done = leave_done,
                                         .group = in->group_id,
                                         .member = members[i].member_id,
                                         .instance = members[i].group_instance_id,
                                         .client_id = r->client_id,
                                         .reason = members[i].reason};
        outcomes[i] = (struct leave_group_res_member){.member_id = members[i].member_id,
                                                      .group_instance_id = members[i].group_instance_id};
    }
    l->request = r;
    l->leaves = leaves;
    l->out.members = outcomes;
    l->out.members_count = count;
    groups_submit(r->kafka->groups, &l->job, leave_begin, r->loop, leave_on_back);
}
