#include "import/group_calls.h"

#include <stdlib.h>

#include "base/clock.h"
#include "import/survey.h"

/* ---- names ---- */

static int compare_groups(const void *a, const void *b) {
    return strcmp(((const struct moved_group *)a)->name, ((const struct moved_group *)b)->name);
}

const struct moved_group *group_names_find(struct group_names names, const char *name) {
    const struct moved_group key = {.name = name};
    return bsearch(&key, names.items, (size_t)names.count, sizeof key, compare_groups);
}

static void sort_names(struct group_names *names) {
    int32_t kept = 0;
    qsort(names->items, (size_t)names->count, sizeof *names->items, compare_groups);

    for (int32_t i = 0; i < names->count; i++) {
        if (kept > 0 && compare_groups(&names->items[kept - 1], &names->items[i]) == 0) {
            names->items[kept - 1].is_active |= names->items[i].is_active;
            names->items[kept - 1].is_idle |= names->items[i].is_idle;
        } else {
            names->items[kept++] = names->items[i];
        }
    }
    names->count = kept;
}

static void take_names(struct import_run *r, const rd_kafka_event_t *result,
                       const struct rd_kafka_group_list *others, struct group_names *out) {
    size_t count = 0;
    const rd_kafka_ConsumerGroupListing_t **listed = rd_kafka_ListConsumerGroups_result_valid(result, &count);
    const int others_count = others ? others->group_cnt : 0;

    *out = (struct group_names){NEEDED_ARRAY(&r->arena, struct moved_group, count + (size_t)others_count), 0};
    for (size_t i = 0; i < count; i++) {
        const rd_kafka_consumer_group_state_t state = rd_kafka_ConsumerGroupListing_state(listed[i]);
        out->items[out->count++] = (struct moved_group){
            .name = needed_text(&r->arena, rd_kafka_ConsumerGroupListing_group_id(listed[i])).ptr,
            .is_active = state == RD_KAFKA_CONSUMER_GROUP_STATE_STABLE ||
                         state == RD_KAFKA_CONSUMER_GROUP_STATE_PREPARING_REBALANCE ||
                         state == RD_KAFKA_CONSUMER_GROUP_STATE_COMPLETING_REBALANCE,
            .is_idle = state == RD_KAFKA_CONSUMER_GROUP_STATE_EMPTY};
    }
    for (int i = 0; i < others_count; i++) {
        const struct rd_kafka_group_info *other = &others->groups[i];
        out->items[out->count++] =
            (struct moved_group){.name = needed_text(&r->arena, other->group).ptr,
                                 .is_active = other->member_cnt > 0,
                                 .is_idle = other->state && strcmp(other->state, "Empty") == 0};
    }

    sort_names(out);
}

static rd_kafka_resp_err_t list_once(struct import_run *r, struct import_side *side,
                                     struct group_names *out) {
    struct admin_call call = admin_call_begin(side);
    rd_kafka_ListConsumerGroups(call.client, call.options, call.queue);
    rd_kafka_resp_err_t error = admin_call_wait(&call);

    /* A broker that fails would leave its groups out. */
    size_t errors_count = 0;
    const rd_kafka_error_t **errors =
        error ? NULL : rd_kafka_ListConsumerGroups_result_errors(call.result, &errors_count);
    if (errors_count > 0)
        error = rd_kafka_error_code(errors[0]);

    /* That list lacks the groups of Streams' own protocol. The older call has them, but loses some errors. */
    const struct rd_kafka_group_list *others = NULL;
    if (!error && side == &r->job->source)
        error = rd_kafka_list_groups(call.client, NULL, &others, side_call_ms(side));

    if (!error)
        take_names(r, call.result, others, out);
    if (others)
        rd_kafka_group_list_destroy(others);
    admin_call_release(&call);
    return error;
}

rd_kafka_resp_err_t group_calls_list(struct import_run *r, struct import_side *side,
                                     struct group_names *out) {
    const int64_t deadline_ms = clock_ms() + side_call_ms(side);
    rd_kafka_resp_err_t error;
    do
        error = list_once(r, side, out);
    while (error && side_may_repeat(error, deadline_ms));
    return error;
}

/* ---- positions ---- */

typedef const rd_kafka_group_result_t **group_results_fn(const rd_kafka_event_t *result, size_t *count_out);

/* Waits for a call about one group. It succeeds as a whole also if single partitions fail. */
static rd_kafka_resp_err_t await_positions(struct admin_call *call, group_results_fn *results_of,
                                           const rd_kafka_topic_partition_list_t **out) {
    const rd_kafka_resp_err_t error = admin_call_wait(call);
    if (error)
        return error;

    size_t count = 0;
    const rd_kafka_group_result_t **results = results_of(call->result, &count);
    if (count != 1)
        return RD_KAFKA_RESP_ERR__PARTIAL;
    if (rd_kafka_group_result_error(results[0]))
        return rd_kafka_error_code(rd_kafka_group_result_error(results[0]));

    *out = rd_kafka_group_result_partitions(results[0]);
    for (int i = 0; *out && i < (*out)->cnt; i++)
        if ((*out)->elems[i].err)
            return (*out)->elems[i].err;
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

static int compare_positions(const void *a, const void *b) {
    const struct import_part *left = ((const struct group_position *)a)->part;
    const struct import_part *right = ((const struct group_position *)b)->part;
    return (left > right) - (left < right);
}

static void take_positions(struct import_run *r, const rd_kafka_topic_partition_list_t *list,
                           struct moved_group *g) {
    g->positions = NEEDED_ARRAY(&r->arena, struct group_position, list ? list->cnt : 0);
    g->positions_count = 0;

    for (int i = 0; list && i < list->cnt; i++) {
        const rd_kafka_topic_partition_t *answer = &list->elems[i];
        struct import_part *p = survey_find_part(r, answer->topic, answer->partition);
        if (!p || answer->offset < 0)
            continue;

        struct group_position *position = &g->positions[g->positions_count++];
        *position = (struct group_position){.part = p, .offset = answer->offset};
        if (answer->metadata_size > 0) {
            uint8_t *copy = NEEDED_ARRAY(&r->arena, uint8_t, answer->metadata_size);
            position->metadata = (struct bytes){memcpy(copy, answer->metadata, answer->metadata_size),
                                                (int32_t)answer->metadata_size};
        }
    }
    qsort(g->positions, (size_t)g->positions_count, sizeof *g->positions, compare_positions);
}

rd_kafka_resp_err_t group_calls_read(struct import_run *r, struct import_side *side, struct moved_group *g) {
    const int64_t deadline_ms = clock_ms() + side_call_ms(side);
    rd_kafka_ListConsumerGroupOffsets_t *request = rd_kafka_ListConsumerGroupOffsets_new(g->name, NULL);
    rd_kafka_resp_err_t error;

    do {
        const rd_kafka_topic_partition_list_t *list = NULL;
        struct admin_call call = admin_call_begin(side);
        rd_kafka_ListConsumerGroupOffsets(call.client, &request, 1, call.options, call.queue);
        error = await_positions(&call, rd_kafka_ListConsumerGroupOffsets_result_groups, &list);

        /* A group of a kind without offsets, or one that was deleted meanwhile. */
        if (error == RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND)
            error = RD_KAFKA_RESP_ERR_NO_ERROR;
        if (!error)
            take_positions(r, list, g);
        admin_call_release(&call);
    } while (error && side_may_repeat(error, deadline_ms));

    rd_kafka_ListConsumerGroupOffsets_destroy(request);
    return error;
}

/* The list has no leader epochs: those of the source mean nothing on the target. */
static rd_kafka_AlterConsumerGroupOffsets_t *commit_request(const struct moved_group *g) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(g->positions_count);
    for (const struct group_position *p = g->positions; p < g->positions + g->positions_count; p++) {
        rd_kafka_topic_partition_t *entry =
            rd_kafka_topic_partition_list_add(list, p->part->topic->name, p->part->index);
        entry->offset = p->offset;

        if (p->metadata.len > 0) {
            entry->metadata_size = (size_t)p->metadata.len;
            entry->metadata = needed(rd_kafka_mem_malloc(NULL, entry->metadata_size));
            memcpy(entry->metadata, p->metadata.ptr, entry->metadata_size);
        }
    }

    rd_kafka_AlterConsumerGroupOffsets_t *request = rd_kafka_AlterConsumerGroupOffsets_new(g->name, list);
    rd_kafka_topic_partition_list_destroy(list);
    return request;
}

rd_kafka_resp_err_t group_calls_write(struct import_run *r, const struct moved_group *g) {
    assert(g->positions_count > 0);
    const int64_t deadline_ms = clock_ms() + side_call_ms(&r->job->target);
    rd_kafka_AlterConsumerGroupOffsets_t *request = commit_request(g);
    rd_kafka_resp_err_t error;

    do {
        const rd_kafka_topic_partition_list_t *list = NULL;
        struct admin_call call = admin_call_begin(&r->job->target);
        rd_kafka_AlterConsumerGroupOffsets(call.client, &request, 1, call.options, call.queue);
        error = await_positions(&call, rd_kafka_AlterConsumerGroupOffsets_result_groups, &list);
        admin_call_release(&call);
    } while (error && side_may_repeat(error, deadline_ms));

    rd_kafka_AlterConsumerGroupOffsets_destroy(request);
    return error;
}
