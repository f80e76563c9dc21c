/*
 * ConsumerGroupDescribe, v0-v1 (KIP-848): consumer groups and their members, with the current and the target assignment of each. D11-98.
 *
 *   consumer_group_describe_handle -> [coordinator's loop] describe_begin -> describe_on_back
 *       -> [with logins: backend_topics -> describe_on_topics] -> answer
 *
 * - A classic group and an unknown group get 69; clients then send DescribeGroups.
 * - A group with a topic that the user may not describe gets 29.
 * - A group that is named twice is answered twice.
 */
#include <stdlib.h>

#include "base/search.h"
#include "kafka/admin.h"
#include "kafka/errors.h"
#include "kafka/groups/answer.h"
#include "kafka/groups/groups.h"
#include "kafka/groups/patterns.h"
#include "kafka/request.h"
#include "kafka/topic_name.h"

#define ANSWER_BYTES_MAX ((size_t)64 << 20)
#define LOOKUP_MS        15000
#define MEMBER_CLASSIC   0 /* a member of the classic protocol in a consumer group (KIP-1099) */
#define MEMBER_CONSUMER  1

struct consumer_describing {
    struct request *request;
    struct groups_job job;
    struct group_answer answer;
    struct backend_topics topics; /* of all groups, in name order */
    struct str *names;            /* room for names_shown of all groups */
    struct consumer_group_describe_res out;
};

/* One group, on the coordinator's loop. */
struct consumer_describe_one {
    struct group_describe describe;
    struct consumer_describing *all;
    struct consumer_group_describe_res_group *out;
};

/* Partitions of deleted topics are left out, as on Kafka. */
static struct consumer_group_describe_res_assignment *assignment_copy(struct consumer_describing *d,
                                                                      struct group_parts parts) {
    struct consumer_group_describe_res_assignment *out = group_answer_take(&d->answer, 1, sizeof *out);
    struct consumer_group_describe_res_topic *topic = NULL;
    struct group_part part;
    int32_t topics_count, count;
    group_parts_count(parts, &topics_count, &count);
    struct consumer_group_describe_res_topic *topics =
        group_answer_take(&d->answer, topics_count, sizeof *topics);
    int32_t *indexes = group_answer_take(&d->answer, count, sizeof *indexes);
    while (!d->answer.no_memory && group_parts_next(&parts, &part)) {
        if (part.topic.len <= 0)
            continue;
        if (!topic || !uuid_equal(&topic->topic_id, &part.topic_id)) {
            topic = &topics[out->topic_partitions_count++];
            *topic = (struct consumer_group_describe_res_topic){.topic_id = part.topic_id,
                                                                .topic_name =
                                                                    group_answer_text(&d->answer, part.topic),
                                                                .partitions.items = indexes};
        }
        topic->partitions.count++;
        *indexes++ = part.part;
    }
    if (!d->answer.no_memory)
        out->topic_partitions = topics;
    return out;
}

static void member_copy(struct consumer_describing *d, const struct group_member_view *member,
                        struct consumer_group_describe_res_member *out) {
    struct group_answer *a = &d->answer;
    *out = (struct consumer_group_describe_res_member){
        .member_id = group_answer_text(a, member->id),
        .instance_id = group_answer_text(a, member->instance),
        .rack_id = group_answer_text(a, member->rack),
        .member_epoch = member->epoch,
        .client_id = group_answer_text_or_empty(a, member->client_id),
        .client_host = group_answer_text_or_empty(a, member->client_host),
        .subscribed_topic_names.items = group_answer_take(a, member->topics_count, sizeof(struct str)),
        .subscribed_topic_regex = group_answer_text_or_empty(a, group_patterns_text(member->pattern)),
        .assignment = assignment_copy(d, member->assigned),
        .target_assignment = assignment_copy(d, member->target),
        .member_type = member->is_classic ? MEMBER_CLASSIC : MEMBER_CONSUMER,
    };
    struct strs *names = &out->subscribed_topic_names;
    for (; !a->no_memory && names->count < member->topics_count; names->count++)
        names->items[names->count] = group_answer_text(a, group_member_topic(member, names->count));
}

static void describe_done(struct group_call *call) {
    struct consumer_describe_one *one = container_of(call, struct consumer_describe_one, describe.call);
    struct consumer_describing *d = one->all;
    const struct group_describe *group = &one->describe;
    struct consumer_group_describe_res_group *out = one->out;
    struct group_members members = group->members;
    struct group_member_view member;
    out->error_code = kerr_of_group(call->outcome);
    if (call->outcome == GROUP_ID_NOT_FOUND)
        out->error_message = kerr_message_cut(
            arena_printf(&d->answer.arena,
                         group->other_type ? "Group %.*s is not a consumer group." : "Group %.*s not found.",
                         (int)out->group_id.len, out->group_id.ptr));
    if (call->outcome != GROUP_OK)
        return;
    out->group_state = str_of(group_state_text(group->state));
    out->group_epoch = group->generation;
    out->assignment_epoch = group->target_epoch;
    out->assignor_name = group_answer_text(&d->answer, group->protocol);
    if (consumer_group_describe_in(d->request)->include_authorized_operations)
        out->authorized_operations = operations_on_group(d->request, out->group_id);
    out->members = group_answer_take(&d->answer, members.count, sizeof *out->members);
    while (!d->answer.no_memory && group_members_next(&members, &member))
        member_copy(d, &member, &out->members[out->members_count++]);
}

static void describe_begin(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct consumer_describing *d = container_of(job, struct consumer_describing, job);
    for (int32_t i = 0; i < d->out.groups_count; i++) {
        struct consumer_group_describe_res_group *out = &d->out.groups[i];
        struct consumer_describe_one one = {
            .all = d,
            .out = out,
            .describe = {.call.done = describe_done, .group = out->group_id, .type = GROUP_CONSUMER}};
        out->error_code = request_refusal(d->request, out->group_id);
        if (!out->error_code && out->group_id.len == 0)
            out->error_code = KERR_INVALID_GROUP_ID;
        if (!out->error_code)
            coordinator_describe(c, &one.describe, now_ms);
    }
    groups_job_end(job);
}

/* ---- topics that the user may not see ---- */

/* Counts the topics that the description of a group shows, with repeats. names gets them, unless NULL. */
static int32_t names_shown(const struct consumer_group_describe_res_group *group, struct str *names) {
    int32_t count = 0;
    for (int32_t m = 0; m < group->members_count; m++) {
        const struct consumer_group_describe_res_member *member = &group->members[m];
        const struct consumer_group_describe_res_assignment *both[] = {member->assignment,
                                                                       member->target_assignment};

        for (int32_t i = 0; i < member->subscribed_topic_names.count; i++, count++)
            if (names)
                names[count] = member->subscribed_topic_names.items[i];
        for (size_t k = 0; k < COUNT_OF(both); k++)
            for (int32_t i = 0; i < both[k]->topic_partitions_count; i++, count++)
                if (names)
                    names[count] = both[k]->topic_partitions[i].topic_name;
    }
    return count;
}

static int16_t topics_refusal(const struct consumer_describing *d,
                              const struct consumer_group_describe_res_group *group) {
    for (int32_t i = names_shown(group, d->names); i-- > 0;) {
        const struct backend_topics_part *part = search_find(
            &d->names[i], d->topics.parts, (size_t)d->topics.parts_count, sizeof *part, compare_str);
        if (part && part->status == ST_DENIED) {
            d->request->failure.code = &group->error_code;
            d->request->failure.topic = part->topic;
            return KERR_TOPIC_AUTHORIZATION_FAILED;
        }
        if (part && part->status && part->status != ST_NOT_FOUND && part->status != ST_BAD_NAME)
            return KERR_COORDINATOR_LOAD_IN_PROGRESS; /* the right is not known; clients try again */
    }
    return KERR_NONE;
}

static void describe_on_topics(struct op *op) {
    struct consumer_describing *d = container_of(op, struct consumer_describing, topics.op);
    for (int32_t i = 0; i < d->out.groups_count; i++) {
        struct consumer_group_describe_res_group *group = &d->out.groups[i];
        int16_t refusal = topics_refusal(d, group);
        if (refusal)
            *group =
                (struct consumer_group_describe_res_group){.group_id = group->group_id,
                                                           .error_code = refusal,
                                                           .error_message = refusal_text(refusal),
                                                           .authorized_operations = OPERATIONS_NOT_ASKED};
    }
    consumer_group_describe_reply(d->request, &d->out);
}

static void describe_look_up(struct consumer_describing *d) {
    struct request *r = d->request;
    int32_t count = 0, distinct = 0;
    for (int32_t i = 0; i < d->out.groups_count; i++)
        count += names_shown(&d->out.groups[i], NULL);
    admin_allow_listing(r);
    d->names = request_array(r, struct str, count);
    if (!d->names)
        return;

    for (int32_t i = 0, at = 0; i < d->out.groups_count; i++)
        at += names_shown(&d->out.groups[i], d->names + at);
    qsort(d->names, (size_t)count, sizeof *d->names, compare_str);
    for (int32_t i = 0; i < count; i++)
        if ((distinct == 0 || !str_equal(d->names[distinct - 1], d->names[i])) &&
            topic_name_is_valid(d->names[i]))
            d->names[distinct++] = d->names[i];

    struct backend_topics_part *parts = request_array(r, struct backend_topics_part, distinct);
    if (!parts)
        return;
    for (int32_t i = 0; i < distinct; i++)
        parts[i].topic = d->names[i];
    d->topics = (struct backend_topics){.user = r->user,
                                        .arena = &r->arena,
                                        .parts = parts,
                                        .parts_count = distinct,
                                        .deadline_ms = r->arrived_ms + LOOKUP_MS};
    op_init(&d->topics.op, r->loop, describe_on_topics);
    backend_topics(r->kafka->settings.backend, &d->topics);
}

/* ---- the request ---- */

static void describe_on_back(struct op *op) {
    struct consumer_describing *d = container_of(op, struct consumer_describing, job.op);
    if (d->answer.no_memory)
        request_close(d->request, status_text(ST_NO_MEMORY));
    else if (d->request->user)
        describe_look_up(d);
    else
        consumer_group_describe_reply(d->request, &d->out);
}

void consumer_group_describe_handle(struct request *r) {
    const struct strs *names = &consumer_group_describe_in(r)->group_ids;
    struct consumer_describing *d = request_array(r, struct consumer_describing, 1);
    struct consumer_group_describe_res_group *groups =
        request_array(r, struct consumer_group_describe_res_group, names->count);
    if (!groups)
        return;
    for (int32_t i = 0; i < names->count; i++)
        groups[i] = (struct consumer_group_describe_res_group){.group_id = names->items[i],
                                                               .error_message = STR_NULL,
                                                               .authorized_operations = OPERATIONS_NOT_ASKED};
    d->request = r;
    d->out.groups = groups;
    d->out.groups_count = names->count;
    group_answer_init(&d->answer, r, ANSWER_BYTES_MAX);
    groups_submit(r->kafka->groups, &d->job, describe_begin, r->loop, describe_on_back);
}
