/*
 * What would let the restore fail after the deletion. Kafka has no request that tests a permission, so the
 * checks send requests that only validate, or that a broker must refuse after it has authorized them.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "base/random.h"
#include "cli/admin/group_requests.h"
#include "cli/import/group_calls.h"
#include "cli/import/reader.h"
#include "cli/import/topic_calls.h"
#include "cli/restore/plan.h"

#define PROBE_BYTES_MAX ((int64_t)16 << 20)
#define HEADERS_BYTES   4096 /* of a request and its batch */

/* ---- the broker ---- */

static bool check_data_dir(const struct restore_plan *p) {
    return !p->facts.must_own_data_dir || plan_owns_data_dir(p) ||
           REFUSE("the broker at %s is not the one that uses %s. Give that broker's --config, or its address "
                  "with --bootstrap-server",
                  p->job.target.address, p->facts.data_dir);
}

/* Another cluster's backup may add a topic, but replaces one only on purpose. */
static bool check_origin(struct restore_plan *p) {
    const char *named = p->tool.args.value[ARG_FROM_CLUSTER];
    const bool is_own = p->cluster_id[0] && strcmp(p->cluster_id, p->facts.cluster_id) == 0;
    if (is_own || (named ? strcmp(named, plan_origin(p)) == 0 : p->broker.topic.parts_count == 0))
        return true;

    return REFUSE("%s. Check the backup and the address. To use it all the same, pass --from-cluster=%s",
                  p->facts.cluster_id[0] ? "the backup is of another cluster than this broker"
                                         : "the backup does not show which cluster it is of",
                  plan_origin(p));
}

/* ---- the topic ---- */

/* harmless: the error that shows only whether the topic exists. */
static bool validate(struct restore_plan *p, enum topic_action action, rd_kafka_resp_err_t harmless) {
    struct topic_errand item = {
        .name = p->name, .partitions_count = p->backup.topic.parts_count, .settings = p->own};
    topic_errands_run(
        &p->job.target, &p->tool.arena,
        &(struct topic_errands){.action = action, .only_validates = true, .items = &item, .count = 1});

    if (item.error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED)
        return REFUSE("the user needs %s on the topic %s", action == TOPIC_CREATE ? "Create" : "AlterConfigs",
                      p->name);
    return !item.error || item.error == harmless ||
           REFUSE("the broker does not accept the topic of the backup: %s", item.reason);
}

/* For a name that exists, a broker reports only that. A user may lack the permission for the other name. */
static bool check_partitions(struct restore_plan *p) {
    struct topic_errand item = {.name = TOOL_TEXT(&p->tool, "%.200s-restore-check", p->name),
                                .partitions_count = p->backup.topic.parts_count};
    topic_errands_run(
        &p->job.target, &p->tool.arena,
        &(struct topic_errands){.action = TOPIC_CREATE, .only_validates = true, .items = &item, .count = 1});

    return item.error != RD_KAFKA_RESP_ERR_INVALID_PARTITIONS ||
           REFUSE("the broker does not accept the topic of the backup: %s", item.reason);
}

/* Compression is not counted on, because its result is unknown before the copy. */
static bool check_size(const struct restore_plan *p, const char *key, const char *settings) {
    int64_t bytes = 0;
    for (const struct part_tally *t = p->tallies; t < p->tallies + p->backup.topic.parts_count; t++) {
        const int64_t batch_bytes = t->size_bytes < IMPORT_BATCH_BYTES ? t->size_bytes : IMPORT_BATCH_BYTES;
        bytes = offset_max(bytes, offset_max(batch_bytes, t->record_bytes_max) + HEADERS_BYTES);
    }

    const struct str limit = setting_value(p->limits, str_of(key));
    return limit.len < 0 || bytes <= strtoll(limit.ptr, NULL, 10) ||
           REFUSE("a batch of the backup can have %" PRId64 " bytes, but the broker's %s is %s. Raise %s",
                  bytes, key, limit.ptr, settings);
}

static rd_kafka_resp_err_t send_oversized(struct restore_plan *p, size_t size_bytes) {
    rd_kafka_t *client = side_wave_client(&p->job.target, SIDE_WRITER, 1);
    if (!client)
        return RD_KAFKA_RESP_ERR__TIMED_OUT;

    rd_kafka_queue_t *reports = rd_kafka_queue_get_main(client);
    void *value = needed(mem_take_zeroed(1, size_bytes));
    random_fill(value, size_bytes); /* so that no compression makes it fit */

    rd_kafka_resp_err_t error = rd_kafka_producev(client, RD_KAFKA_V_TOPIC(p->name), RD_KAFKA_V_PARTITION(0),
                                                  RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY),
                                                  RD_KAFKA_V_VALUE(value, size_bytes), RD_KAFKA_V_END);
    mem_free(value);

    for (rd_kafka_event_t *event;
         !error && (event = rd_kafka_queue_poll(reports, side_call_ms(&p->job.target)));) {
        const rd_kafka_message_t *message =
            rd_kafka_event_type(event) == RD_KAFKA_EVENT_DR ? rd_kafka_event_message_next(event) : NULL;
        error = message ? message->err : rd_kafka_event_error(event);
        rd_kafka_event_destroy(event);
    }

    /* A user without Write on any topic gets no producer id. */
    const rd_kafka_resp_err_t fatal = rd_kafka_fatal_error(client, NULL, 0);
    rd_kafka_queue_destroy(reports);
    side_drop(&p->job.target, SIDE_WRITER);
    return error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED || !fatal ? error : fatal;
}

/* With a record above max.message.bytes. Without the topic, nothing is deleted, and no check is needed. */
bool plan_check_write(struct restore_plan *p) {
    const int64_t limit_bytes = settings_rules(p->broker.topic.effective).message_bytes_max;
    if (p->broker.topic.parts_count == 0 || limit_bytes > PROBE_BYTES_MAX)
        return true;

    const rd_kafka_resp_err_t error = send_oversized(p, (size_t)limit_bytes + 1);
    return (error != RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED &&
            error != RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED) ||
           REFUSE("the user needs Write on the topic %s", p->name);
}

static void ignore_record(const struct read_event *) {
}

/* A partition with a corrupt last segment lists the end before the corruption. Only a Fetch there fails. */
static bool check_ends(struct restore_plan *p) {
    struct import_run *r = &p->broker.run;
    struct read_span *spans = NEEDED_ARRAY(&p->tool.arena, struct read_span, r->parts_count);
    for (int32_t i = 0; i < r->parts_count; i++) {
        const int64_t end = r->parts[i].target.end;
        spans[i] = (struct read_span){.part = &r->parts[i], .from = end, .to = end};
    }

    r->reads_empty_spans = true;
    const bool is_read = spans_read(r, &p->job.target, spans, r->parts_count, ignore_record);
    const char *reason = view_problem(&p->broker, is_read);
    return !reason || REFUSE("the live topic can't be read to its end: %s. Repair the broker, or give up the "
                             "live records with --discard-live",
                             reason);
}

/* ---- groups ---- */

/* Commits for a partition that does not exist. */
static bool check_commit(struct restore_plan *p, const char *group) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, p->name, INT32_MAX)->offset = 0;
    rd_kafka_AlterConsumerGroupOffsets_t *request = rd_kafka_AlterConsumerGroupOffsets_new(group, list);
    struct admin_call call = tool_call_begin(&p->tool, SIDE_GROUPS);
    rd_kafka_AlterConsumerGroupOffsets(call.client, &request, 1, call.options, call.queue);

    size_t count = 0;
    rd_kafka_resp_err_t error = tool_call_wait(&p->tool, &call);
    const rd_kafka_group_result_t **results =
        error ? NULL : rd_kafka_AlterConsumerGroupOffsets_result_groups(call.result, &count);
    const rd_kafka_topic_partition_list_t *parts =
        count == 1 ? rd_kafka_group_result_partitions(results[0]) : NULL;
    if (count == 1 && rd_kafka_group_result_error(results[0]))
        error = rd_kafka_error_code(rd_kafka_group_result_error(results[0]));
    else if (parts && parts->cnt == 1)
        error = parts->elems[0].err;

    admin_call_release(&call);
    rd_kafka_AlterConsumerGroupOffsets_destroy(request);
    rd_kafka_topic_partition_list_destroy(list);

    if (error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED)
        return REFUSE("the user needs Read on the topic %s", p->name);
    return error != RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED ||
           REFUSE("the user needs Read on the group %s", group);
}

static bool has_offsets(struct group_names groups, const char *name) {
    const struct moved_group *g = group_names_find(groups, name);
    return g && g->positions_count > 0;
}

static bool is_assigned(struct restore_plan *p, const char *name) {
    const struct moved_group *known = group_names_find(p->broker.groups, name);
    struct admin_group group = {};
    if (!(known && known->error) && !admin_group_describe(&p->tool, name, &group))
        report_fatal("the members of the group %s are unknown" UNCHANGED, name);

    p->hidden_groups_count += known && known->error;
    for (const struct admin_member *m = group.members; m < group.members + group.members_count; m++)
        for (int i = 0; i < m->assigned->cnt; i++)
            if (strcmp(m->assigned->elems[i].topic, p->name) == 0)
                return true;
    return false;
}

/* A broker refuses a commit for a group with members, even if these read only other topics. */
static bool check_members(struct restore_plan *p, struct group_names listed) {
    bool is_free = true;
    p->hidden_groups_count = 0;

    for (const struct moved_group *g = listed.items; g < listed.items + listed.count; g++)
        if (!g->is_idle &&
            (has_offsets(p->backup.groups, g->name) || has_offsets(p->broker.groups, g->name) ||
             (p->broker.topic.parts_count > 0 && is_assigned(p, g->name))))
            is_free =
                REFUSE("the group %s uses the topic, and has active members. Stop all of them", g->name);
    return is_free;
}

/* ---- the steps ---- */

bool plan_check(struct restore_plan *p) {
    if (!check_data_dir(p) || !check_origin(p))
        return false;

    bool is_possible = plan_check_room(p);
    is_possible &= validate(p, TOPIC_CREATE, RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS);
    is_possible &= validate(p, TOPIC_ALTER, RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART);
    is_possible &= check_partitions(p);
    is_possible &= check_size(p, KEY_REQUEST_BYTES, "IGGY_KAFKA_MAX_FRAME_SIZE");
    is_possible &= check_size(p, KEY_BATCH_BYTES,
                              "IGGY_KAFKA_MEMORY_BUDGET to four times that batch, and on a gateway also "
                              "IGGY_KAFKA_IGGY_MAX_MESSAGE_SIZE");
    is_possible &= check_members(p, p->broker.groups);

    const struct group_names saved = p->backup.groups;
    for (const struct moved_group *g = saved.items; g < saved.items + saved.count; g++)
        if (g->positions_count > 0)
            is_possible &= check_commit(p, g->name);

    if (p->hidden_groups_count > 0)
        report_note(
            "the members of %d active group%s can't be described. Check that they do not read this topic",
            (int)p->hidden_groups_count, p->hidden_groups_count == 1 ? "" : "s");
    return is_possible && (!plan_keeps_live(p) || check_ends(p));
}

bool plan_check_idle(struct restore_plan *p) {
    struct group_names listed;
    const rd_kafka_resp_err_t error = group_calls_list(&p->broker.run, &p->job.target, &listed);
    if (error)
        return REFUSE("the broker does not list its groups: %s", rd_kafka_err2str(error));

    return check_members(p, listed) &&
           (plan_broker_end(p) == p->planned_end ||
            REFUSE("producers still write to the topic %s. Stop all of them", p->name));
}
