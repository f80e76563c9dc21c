/*
 * JoinGroup, v0-v9: a client becomes or stays a member of a classic group. The response waits until the other members have joined, too. D11-20 to D11-30.
 *
 *   join_group_handle -> join_on_turn -> [coordinator's loop] join_begin .. join_done -> join_on_back: answer
 *
 * - While the coordinator waits, the request has no frame and none of its texts. If the client disconnects, the call is cancelled. A server that stops
 *   answers 16.
 * - Only the leader gets the members and their metadata.
 * - Earlier requests of the connection are answered first, so a member's commits are stored before its partitions go to others (D12-22).
 */
#include "backend/coordination.h"
#include "base/logging.h"
#include "kafka/errors.h"
#include "kafka/groups/answer.h"
#include "kafka/groups/groups.h"
#include "kafka/request.h"

#define ID_FIRST_FROM     4
#define CHOSEN_TYPE_FROM  7
#define CAN_SKIP_FROM     9
#define MEMBERS_BYTES_MAX ((size_t)512 << 20) /* above the largest GROUP_MAX_ROSTER_SIZE */

struct joining {
    struct request *request;
    struct groups_job job;
    struct group_join join;
    struct group_answer answer;
    struct join_group_res out;
};

static struct join_group_res join_refused(int16_t code) {
    return (struct join_group_res){.error_code = code,
                                   .generation_id = -1,
                                   .leader = STR(""),
                                   .member_id = STR(""),
                                   .protocol_name = STR_NULL,
                                   .protocol_type = STR_NULL};
}

static void join_answer(struct request *r, struct join_group_res *out) {
    if (r->version < CHOSEN_TYPE_FROM && out->protocol_name.len < 0)
        out->protocol_name = STR("");
    join_group_reply(r, out);
}

static void join_done(struct group_call *call) {
    struct joining *j = container_of(call, struct joining, join.call);
    struct group_answer *a = &j->answer;
    struct group_members members = j->join.members;
    struct group_member_view member;
    j->out = (struct join_group_res){
        .error_code = kerr_of_group(call->outcome),
        .generation_id = j->join.generation,
        .leader = group_answer_text(a, j->join.leader),
        .member_id = group_answer_text(a, j->join.member_id),
        .protocol_name = group_answer_text(a, j->join.protocol_name),
        .protocol_type = group_answer_text(a, j->join.chosen_type),
        .skip_assignment = j->join.skip_assignment,
        .members = group_answer_take(a, members.count, sizeof *j->out.members),
    };
    while (!a->no_memory && group_members_next(&members, &member))
        j->out.members[j->out.members_count++] = (struct join_group_res_member){
            .member_id = group_answer_text(a, member.id),
            .group_instance_id = group_answer_text(a, member.instance),
            .metadata = group_answer_bytes(a, member.metadata),
        };
    if (a->no_memory)
        j->out = join_refused(KERR_COORDINATOR_NOT_AVAILABLE);
    groups_job_end_saved(&j->job, call->save_first);
}

static void join_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct joining *j = container_of(job, struct joining, job);
    struct frame *f = request_detach_frame(j->request);
    coordinator_join(c, &j->join, now_ms);
    frame_free(f); /* the coordinator has copied what it keeps, and may wait for minutes */
}

static void join_on_back(struct op *op) {
    struct joining *j = container_of(op, struct joining, job.op);
    j->request->parked = NULL;
    j->request->failure.setting = j->job.setting;
    if (j->job.refusal)
        j->out = join_refused(kerr_of_group(j->job.refusal));
    join_answer(j->request, &j->out);
}

/* A worker with a new member id counts as lost, and Connect waits five minutes for its return. */
static void join_warn_of_connect(const struct request *r, const struct join_group_req *in) {
    const struct kafka_settings *settings = &r->kafka->settings;
    if (str_equal(in->protocol_type, STR("connect")) && settings->replicates &&
        !coordination_is_cluster(settings->backend->coordination))
        log_line_limited(
            LOG_WARN, "kafka",
            "Kafka Connect needs IGGY_KAFKA_CLUSTER=on: without it, a restart of this gateway stops tasks "
            "for five minutes",
            LSTR("group", in->group_id), LTEXT("setting", "IGGY_KAFKA_CLUSTER"));
}

static void join_on_turn(struct request *r) {
    const struct join_group_req *in = join_group_in(r);
    join_warn_of_connect(r, in);

    struct joining *j = request_array(r, struct joining, 1);
    struct group_protocol *protocols = request_array(r, struct group_protocol, in->protocols_count);
    if (!protocols)
        return;
    for (int32_t i = 0; i < in->protocols_count; i++)
        protocols[i] = (struct group_protocol){in->protocols[i].name, in->protocols[i].metadata};
    failure_keep_group(r, in->group_id);
    j->request = r;
    j->join = (struct group_join){
        .call.done = join_done,
        .group = in->group_id,
        .member = in->member_id,
        .instance = in->group_instance_id,
        .client_id = r->client_id,
        .host = request_client_host(r),
        .reason = in->reason,
        .session_ms = in->session_timeout_ms,
        .rebalance_ms = in->rebalance_timeout_ms,
        .protocol_type = in->protocol_type,
        .protocols = protocols,
        .protocols_count = in->protocols_count,
        .id_first = r->version >= ID_FIRST_FROM,
        .can_skip_assignment = r->version >= CAN_SKIP_FROM,
    };
    group_answer_init(&j->answer, r, MEMBERS_BYTES_MAX);
    j->job.locks = job_locks_of_join(&j->join.group, r->arrived_ms);
    j->job.waits = &j->join.call;
    r->parked = &j->job.op;
    groups_submit(r->kafka->groups, &j->job, join_begin, r->loop, join_on_back);
    if (request_must_end(r)) /* the client has left while this request was queued */
        op_cancel(r->parked);
}

void join_group_handle(struct request *r) {
    struct join_group_res refused = join_refused(request_refusal(r, join_group_in(r)->group_id));
    if (refused.error_code)
        join_answer(r, &refused);
    else if (request_has_turn(r, join_on_turn))
        join_on_turn(r);
}
