#include "cli/admin/group_requests.h"

#include "base/clock.h"
#include "cli/admin/requests.h"

/* ---- the list ---- */

static const rd_kafka_ConsumerGroupListing_t **listed_groups(struct admin_tool *t, size_t *count_out) {
    static struct admin_call call;
    if (call.result)
        return rd_kafka_ListConsumerGroups_result_valid(call.result, count_out);

    rd_kafka_resp_err_t error;
    do {
        call = tool_call_begin(t, SIDE_PEEKER);
        rd_kafka_ListConsumerGroups(call.client, call.options, call.queue);
        error = tool_attempt_wait(t, &call);

        /* A broker that fails would leave its groups out. */
        size_t count = 0;
        const rd_kafka_error_t **errors =
            error ? NULL : rd_kafka_ListConsumerGroups_result_errors(call.result, &count);
        if (count > 0)
            error = rd_kafka_error_code(errors[0]);
    } while (tool_repeats(t, &call, error));

    if (error)
        report_fatal("the broker does not list its groups: %s", rd_kafka_err2str(error));
    return rd_kafka_ListConsumerGroups_result_valid(call.result, count_out);
}

struct admin_names admin_groups_select(struct admin_tool *t) {
    struct admin_names names = t->args.values[ARG_GROUP];
    if (names.count == 0) {
        size_t count = 0;
        const rd_kafka_ConsumerGroupListing_t **listed = listed_groups(t, &count);
        names.items = NEEDED_ARRAY(&t->arena, const char *, count);
        for (size_t i = 0; i < count; i++)
            names.items[names.count++] = rd_kafka_ConsumerGroupListing_group_id(listed[i]);
    }

    admin_names_sort(&names);
    return names;
}

rd_kafka_consumer_group_state_t admin_group_listed_state(struct admin_tool *t, const char *name) {
    size_t count = 0;
    const rd_kafka_ConsumerGroupListing_t **listed = listed_groups(t, &count);

    for (size_t i = 0; i < count; i++)
        if (strcmp(rd_kafka_ConsumerGroupListing_group_id(listed[i]), name) == 0)
            return rd_kafka_ConsumerGroupListing_state(listed[i]);
    return RD_KAFKA_CONSUMER_GROUP_STATE_DEAD;
}

/* ---- one group ---- */

static const char *copied(struct admin_tool *t, const char *text) {
    return needed_text(&t->arena, text ? text : "").ptr;
}

static rd_kafka_topic_partition_list_t *sorted_copy(const rd_kafka_topic_partition_list_t *list) {
    if (!list || list->cnt == 0)
        return rd_kafka_topic_partition_list_new(1);

    rd_kafka_topic_partition_list_t *copy = rd_kafka_topic_partition_list_copy(list);
    rd_kafka_topic_partition_list_sort(copy, NULL, NULL);
    return copy;
}

static rd_kafka_resp_err_t take_description(struct admin_tool *t, const rd_kafka_event_t *result,
                                            struct admin_group *g) {
    size_t count = 0;
    const rd_kafka_ConsumerGroupDescription_t **all =
        rd_kafka_DescribeConsumerGroups_result_groups(result, &count);
    if (count != 1)
        return RD_KAFKA_RESP_ERR__PARTIAL;
    if (rd_kafka_ConsumerGroupDescription_error(all[0]))
        return rd_kafka_error_code(rd_kafka_ConsumerGroupDescription_error(all[0]));

    const rd_kafka_Node_t *node = rd_kafka_ConsumerGroupDescription_coordinator(all[0]);
    if (node) {
        g->coordinator_id = rd_kafka_Node_id(node);
        g->coordinator = TOOL_TEXT(t, "%s:%d  (%d)", rd_kafka_Node_host(node), rd_kafka_Node_port(node),
                                   g->coordinator_id);
    }
    g->assignor = copied(t, rd_kafka_ConsumerGroupDescription_partition_assignor(all[0]));
    g->state = rd_kafka_ConsumerGroupDescription_state(all[0]);
    g->state_name = rd_kafka_consumer_group_state_name(g->state);

    g->members_count = rd_kafka_ConsumerGroupDescription_member_count(all[0]);
    g->members = NEEDED_ARRAY(&t->arena, struct admin_member, g->members_count);
    for (size_t i = 0; i < g->members_count; i++) {
        const rd_kafka_MemberDescription_t *m = rd_kafka_ConsumerGroupDescription_member(all[0], i);
        g->members[i] = (struct admin_member){
            .id = copied(t, rd_kafka_MemberDescription_consumer_id(m)),
            .instance_id = copied(t, rd_kafka_MemberDescription_group_instance_id(m)),
            .host = copied(t, rd_kafka_MemberDescription_host(m)),
            .client_id = copied(t, rd_kafka_MemberDescription_client_id(m)),
            .assigned =
                sorted_copy(rd_kafka_MemberAssignment_partitions(rd_kafka_MemberDescription_assignment(m)))};
    }
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

static rd_kafka_topic_partition_list_t *
partitions_of(struct admin_tool *t, const struct consumer_group_describe_res_assignment *assignment) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    for (int32_t i = 0; i < assignment->topic_partitions_count; i++) {
        const struct consumer_group_describe_res_topic *topic = &assignment->topic_partitions[i];
        const char *name = tool_shown(t, topic->topic_name);
        for (int32_t k = 0; k < topic->partitions.count; k++)
            rd_kafka_topic_partition_list_add(list, name, topic->partitions.items[k]);
    }

    if (list->cnt > 0)
        rd_kafka_topic_partition_list_sort(list, NULL, NULL);
    return list;
}

/*
 * DescribeGroups reports a group of the consumer protocol as Dead (D11-60), and librdkafka 2.0 lacks
 * ConsumerGroupDescribe. Only a listed group needs the further connection for that request.
 */
static rd_kafka_resp_err_t describe_consumer_protocol(struct admin_tool *t, struct admin_group *g) {
    if (admin_group_listed_state(t, g->name) == RD_KAFKA_CONSUMER_GROUP_STATE_DEAD)
        return RD_KAFKA_RESP_ERR_NO_ERROR;

    struct str name = str_of(g->name);
    const struct consumer_group_describe_req request = {.group_ids = {&name, 1}};
    struct consumer_group_describe_res response;
    if (!tool_request(t, g->coordinator_id, consumer_group_describe_req_schema(), &request, &response))
        return RD_KAFKA_RESP_ERR_NOT_COORDINATOR;

    tool_expect_results(response.groups_count, 1);
    const struct consumer_group_describe_res_group *found = response.groups;
    if (found->error_code)
        return (rd_kafka_resp_err_t)found->error_code;

    g->assignor = tool_shown(t, found->assignor_name);
    g->state_name = tool_shown(t, found->group_state);
    g->state = rd_kafka_consumer_group_state_code(g->state_name);
    g->members_count = (size_t)found->members_count;
    g->members = NEEDED_ARRAY(&t->arena, struct admin_member, g->members_count);

    for (size_t i = 0; i < g->members_count; i++) {
        const struct consumer_group_describe_res_member *m = &found->members[i];
        g->members[i] =
            (struct admin_member){.id = tool_shown(t, m->member_id),
                                  .instance_id = m->instance_id.len > 0 ? tool_shown(t, m->instance_id) : "",
                                  .host = tool_shown(t, m->client_host),
                                  .client_id = tool_shown(t, m->client_id),
                                  .assigned = partitions_of(t, m->assignment),
                                  .target = partitions_of(t, m->target_assignment),
                                  .epoch = m->member_epoch,
                                  .target_epoch = found->assignment_epoch};
    }
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

/* Releases the call, and prints its error. */
static bool finish(struct admin_tool *t, struct admin_call *call, const char *name, const char *participle,
                   rd_kafka_resp_err_t error) {
    admin_call_release(call);
    return !error || tool_fail(t, "Group '%s' could not be %s due to: %s", name, participle,
                               error == RD_KAFKA_RESP_ERR_UNKNOWN_MEMBER_ID ? "The group has active members"
                                                                            : rd_kafka_err2str(error));
}

bool admin_group_describe(struct admin_tool *t, const char *name, struct admin_group *out) {
    struct admin_call call;
    rd_kafka_resp_err_t error;
    do {
        *out = (struct admin_group){.name = name,
                                    .coordinator = "?",
                                    .coordinator_id = ANY_BROKER,
                                    .state = RD_KAFKA_CONSUMER_GROUP_STATE_DEAD,
                                    .state_name = "Dead"};
        call = tool_call_begin(t, SIDE_GROUPS);
        rd_kafka_DescribeConsumerGroups(call.client, &name, 1, call.options, call.queue);
        error = tool_attempt_wait(t, &call);
        error = error ? error : take_description(t, call.result, out);
    } while (tool_repeats(t, &call, error));

    if (!finish(t, &call, name, "described", error == RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND ? 0 : error))
        return false;

    error = out->state == RD_KAFKA_CONSUMER_GROUP_STATE_DEAD ? describe_consumer_protocol(t, out) : 0;
    return !error || error == RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND ||
           tool_fail(t, "Group '%s' could not be described due to: %s", name, rd_kafka_err2str(error));
}

static rd_kafka_resp_err_t first_error(const rd_kafka_topic_partition_list_t *list) {
    for (int i = 0; list && i < list->cnt; i++)
        if (list->elems[i].err)
            return list->elems[i].err;
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

typedef const rd_kafka_group_result_t **group_results_fn(const rd_kafka_event_t *result, size_t *count_out);

/* The error of the call, of its group, or of a partition. out can be NULL. */
static rd_kafka_resp_err_t wait_for_group(struct admin_tool *t, struct admin_call *call,
                                          group_results_fn *results_of,
                                          rd_kafka_topic_partition_list_t **out) {
    const rd_kafka_resp_err_t error = tool_call_wait(t, call);
    if (error)
        return error;

    size_t count = 0;
    const rd_kafka_group_result_t **results = results_of(call->result, &count);
    if (count != 1)
        return RD_KAFKA_RESP_ERR__PARTIAL;
    if (rd_kafka_group_result_error(results[0]))
        return rd_kafka_error_code(rd_kafka_group_result_error(results[0]));

    if (out)
        *out = sorted_copy(rd_kafka_group_result_partitions(results[0]));
    return first_error(rd_kafka_group_result_partitions(results[0]));
}

rd_kafka_topic_partition_list_t *admin_group_offsets(struct admin_tool *t, const char *name, bool may_lack) {
    rd_kafka_ListConsumerGroupOffsets_t *request = rd_kafka_ListConsumerGroupOffsets_new(name, NULL);
    rd_kafka_topic_partition_list_t *offsets = NULL;
    struct admin_call call;
    rd_kafka_resp_err_t error;
    do {
        call = tool_call_begin(t, SIDE_GROUPS);
        rd_kafka_ListConsumerGroupOffsets(call.client, &request, 1, call.options, call.queue);
        error = wait_for_group(t, &call, rd_kafka_ListConsumerGroupOffsets_result_groups, &offsets);
        if (may_lack && offsets && error == RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE)
            error = RD_KAFKA_RESP_ERR_NO_ERROR;
    } while (tool_repeats(t, &call, error));

    rd_kafka_ListConsumerGroupOffsets_destroy(request);
    return finish(t, &call, name, "described", error) ? offsets : NULL;
}

bool admin_group_commit(struct admin_tool *t, const char *name,
                        const rd_kafka_topic_partition_list_t *offsets) {
    assert(t->args.value[ARG_EXECUTE] && offsets->cnt > 0);
    rd_kafka_AlterConsumerGroupOffsets_t *request = rd_kafka_AlterConsumerGroupOffsets_new(name, offsets);
    struct admin_call call;
    rd_kafka_resp_err_t error;
    do {
        call = tool_call_begin(t, SIDE_GROUPS);
        rd_kafka_AlterConsumerGroupOffsets(call.client, &request, 1, call.options, call.queue);
        error = wait_for_group(t, &call, rd_kafka_AlterConsumerGroupOffsets_result_groups, NULL);
    } while (tool_repeats(t, &call, error));

    rd_kafka_AlterConsumerGroupOffsets_destroy(request);
    return finish(t, &call, name, "reset", error);
}

bool admin_group_delete(struct admin_tool *t, const char *name) {
    rd_kafka_DeleteGroup_t *request = rd_kafka_DeleteGroup_new(name);
    struct admin_call call;
    rd_kafka_resp_err_t error;
    do {
        call = tool_call_begin(t, SIDE_GROUPS);
        rd_kafka_DeleteGroups(call.client, &request, 1, call.options, call.queue);
        error = wait_for_group(t, &call, rd_kafka_DeleteGroups_result_groups, NULL);
    } while (tool_repeats(t, &call, error));

    rd_kafka_DeleteGroup_destroy(request);
    return finish(t, &call, name, "deleted", error);
}

/* ---- partitions ---- */

/* The partitions that have a leader, each with this offset. */
static rd_kafka_topic_partition_list_t *led_partitions(const struct admin_tool *t,
                                                       const rd_kafka_topic_partition_list_t *partitions,
                                                       int64_t offset) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(partitions->cnt);
    for (int i = 0; i < partitions->cnt; i++) {
        const rd_kafka_topic_partition_t *p = &partitions->elems[i];
        const rd_kafka_metadata_partition_t *known = tool_partition(tool_topic(t, p->topic), p->partition);
        if (known && known->leader >= 0)
            rd_kafka_topic_partition_list_add(list, p->topic, p->partition)->offset = offset;
    }
    return list;
}

rd_kafka_topic_partition_list_t *
admin_log_offsets(struct admin_tool *t, const rd_kafka_topic_partition_list_t *partitions, int64_t at) {
    t->retry_until_ms = clock_ms() + t->side.timeout_ms;
    rd_kafka_topic_partition_list_t *list = NULL;
    rd_kafka_resp_err_t error;
    do {
        if (list) { /* a partition may have gone offline meanwhile */
            rd_kafka_topic_partition_list_destroy(list);
            tool_refresh_metadata(t);
        }

        list = led_partitions(t, partitions, at);
        error = list->cnt == 0 ? RD_KAFKA_RESP_ERR_NO_ERROR
                               : rd_kafka_offsets_for_times(side_client(&t->side, SIDE_PEEKER), list,
                                                            side_attempt_ms(&t->side));
        error = error ? error : first_error(list);
        if (at >= 0 && error == RD_KAFKA_RESP_ERR__TIMED_OUT && t->stalls_count == 0)
            report_note("a gateway's first search by time reads the partition; after a timeout, try again");
    } while (tool_repeats(t, NULL, error));

    if (error)
        tool_fail(t, "The offsets of the partitions could not be listed due to: %s", rd_kafka_err2str(error));
    return error ? NULL : list;
}

int64_t admin_offset_in(const rd_kafka_topic_partition_list_t *list, const rd_kafka_topic_partition_t *p) {
    const rd_kafka_topic_partition_t *found =
        rd_kafka_topic_partition_list_find(list, p->topic, p->partition);
    return found ? found->offset : RD_KAFKA_OFFSET_INVALID;
}

rd_kafka_topic_partition_t *admin_partition_put(rd_kafka_topic_partition_list_t *list, const char *topic,
                                                int32_t index) {
    rd_kafka_topic_partition_t *found = rd_kafka_topic_partition_list_find(list, topic, index);
    return found ? found : rd_kafka_topic_partition_list_add(list, topic, index);
}
