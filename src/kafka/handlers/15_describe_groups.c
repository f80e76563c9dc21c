/*
 * DescribeGroups, v0-v6: state and members of classic groups. D11-60.
 *
 *   describe_groups_handle -> describe_on_turn -> backend_groups -> describe_on_listed -> [coordinator's loop] describe_begin -> describe_on_back: answer
 *
 * - A group with committed offsets and without members is Empty. An unknown group is Dead: without an error below v6, and with 69 from v6 on.
 * - A group that is named twice is answered twice.
 * - The metadata of a group may have megabytes. So a connection has only one such response at a time, and memory is reserved before the metadata is copied.
 */
#include "kafka/errors.h"
#include "kafka/groups/answer.h"
#include "kafka/groups/committed.h"

#define NOT_FOUND_FROM   6
#define ANSWER_BYTES_MAX ((size_t)64 << 20)

struct describing_groups {
    struct request *request;
    struct backend_groups listed;
    struct groups_job job;
    struct group_answer answer;
    int64_t blob_bytes; /* metadata and assignments that the response will have */
    struct describe_groups_res out;
};

/* One group, on the coordinator's loop. */
struct describe_one {
    struct group_describe describe;
    struct describing_groups *all;
    struct describe_groups_res_group *out;
};

static void members_copy(struct describe_one *one) {
    struct describing_groups *d = one->all;
    struct group_member_view member;
    struct group_members members = one->describe.members;
    int64_t bytes = 0;
    while (group_members_next(&members, &member))
        bytes += (int64_t)member.metadata.len + member.assignment.len;
    d->blob_bytes += bytes;
    /* The metadata of this group is copied here, and that of all groups again into the response. */
    d->answer.no_memory |= !request_reserve(d->request, bytes + d->blob_bytes);
    if (d->answer.no_memory)
        return;
    members = one->describe.members;
    one->out->members = group_answer_take(&d->answer, members.count, sizeof *one->out->members);
    while (!d->answer.no_memory && group_members_next(&members, &member))
        one->out->members[one->out->members_count++] = (struct describe_groups_res_member){
            .member_id = group_answer_text_or_empty(&d->answer, member.id),
            .group_instance_id = group_answer_text(&d->answer, member.instance),
            .client_id = group_answer_text_or_empty(&d->answer, member.client_id),
            .client_host = group_answer_text_or_empty(&d->answer, member.client_host),
            .member_metadata = group_answer_bytes(&d->answer, member.metadata),
            .member_assignment = group_answer_bytes(&d->answer, member.assignment),
        };
}

static void describe_done(struct group_call *call) {
    struct describe_one *one = container_of(call, struct describe_one, describe.call);
    struct describing_groups *d = one->all;
    const struct group_describe *group = &one->describe;
    struct describe_groups_res_group *out = one->out;
    int16_t list_problem = committed_groups_error(d->request, &d->listed);
    out->error_code = kerr_of_group(call->outcome);
    if (call->outcome == GROUP_OK) {
        out->group_state = str_of(group_state_text(group->state));
        out->protocol_type = group_answer_text_or_empty(&d->answer, group->protocol_type);
        out->protocol_data = group_answer_text_or_empty(&d->answer, group->protocol);
        members_copy(one);
    } else {
        out->group_state = str_of(group_state_text(GROUP_STATE_DEAD));
        if (call->outcome == GROUP_ID_NOT_FOUND && !group->other_type && list_problem)
            out->error_code = list_problem;
    }
}

static void describe_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct describing_groups *d = container_of(job, struct describing_groups, job);
    for (int32_t i = 0; i < d->out.groups_count; i++) {
        struct describe_groups_res_group *out = &d->out.groups[i];
        struct describe_one one = {
            .all = d,
            .out = out,
            .describe = {.call.done = describe_done,
                         .group = out->group_id,
                         .type = GROUP_CLASSIC,
                         .has_offsets = committed_groups_have(&d->listed, out->group_id)}};
        out->error_code = request_refusal(d->request, out->group_id);
        if (!out->error_code)
            coordinator_describe(c, &one.describe, now_ms);
    }
    groups_job_end(job);
}

static void describe_on_back(struct op *op) {
    struct describing_groups *d = container_of(op, struct describing_groups, job.op);
    struct request *r = d->request;
    if (d->answer.no_memory) {
        request_close(r, status_text(ST_NO_MEMORY));
        return;
    }
    for (int32_t i = 0; i < d->out.groups_count; i++) {
        struct describe_groups_res_group *out = &d->out.groups[i];
        if (out->error_code == KERR_GROUP_ID_NOT_FOUND && r->version >= NOT_FOUND_FROM)
            out->error_message = kerr_message_cut(
                arena_printf(&r->arena, "Group %.*s not found.", (int)out->group_id.len, out->group_id.ptr));
        else if (out->error_code == KERR_GROUP_ID_NOT_FOUND)
            out->error_code = KERR_NONE;
        out->authorized_operations =
            out->error_code == KERR_NONE && describe_groups_in(r)->include_authorized_operations
                ? operations_on_group(r, out->group_id)
                : OPERATIONS_NOT_ASKED;
    }
    describe_groups_reply(r, &d->out);
}

static void describe_on_listed(struct op *op) {
    struct describing_groups *d = container_of(op, struct describing_groups, listed.op);
    groups_submit(d->request->kafka->groups, &d->job, describe_begin, d->request->loop, describe_on_back);
}

static void describe_on_turn(struct request *r) {
    struct describing_groups *d = container_of(r->state, struct describing_groups, answer);
    const struct strs *names = &describe_groups_in(r)->groups;
    committed_groups_find(r, names->items, names->count, &d->listed, describe_on_listed);
}

void describe_groups_handle(struct request *r) {
    const struct strs *names = &describe_groups_in(r)->groups;
    struct describing_groups *d = request_array(r, struct describing_groups, 1);
    struct describe_groups_res_group *groups =
        request_array(r, struct describe_groups_res_group, names->count);
    if (!groups)
        return;
    for (int32_t i = 0; i < names->count; i++)
        groups[i] =
            (struct describe_groups_res_group){.group_id = names->items[i], .error_message = STR_NULL};
    d->request = r;
    d->out.groups = groups;
    d->out.groups_count = names->count;
    group_answer_init(&d->answer, r, ANSWER_BYTES_MAX);
    if (request_has_turn(r, describe_on_turn))
        describe_on_turn(r);
}
