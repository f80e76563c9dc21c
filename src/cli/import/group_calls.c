#include "cli/import/group_calls.h"

#include <stdlib.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/clock.h"
#include "cli/import/survey.h"

#define CALLS_MAX      200  /* in flight */
#define STUCK_MS       1000 /* without a result: those calls wait for a coordinator, and no longer count */
#define POLL_MS        100
#define ROUND_PAUSE_US 200000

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
    struct admin_call call = admin_call_begin_attempt(side);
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
        error = rd_kafka_list_groups(call.client, NULL, &others, side_attempt_ms(side));

    if (!error)
        take_names(r, call.result, others, out);
    if (others)
        rd_kafka_group_list_destroy(others);
    admin_call_release(&call);
    return error;
}

/* A hash of the brokers, and of the leaders of __consumer_offsets. *is_whole_out: each partition has one. */
static uint64_t coordinators_of(const rd_kafka_metadata_t *m, bool *is_whole_out) {
    uint64_t hash = 1;
    *is_whole_out = true;
    for (int i = 0; i < m->broker_cnt; i++)
        hash += XXH3_64bits(&m->brokers[i].id, sizeof m->brokers[i].id);

    for (const rd_kafka_metadata_topic_t *t = m->topics; t < m->topics + m->topic_cnt; t++) {
        if (strcmp(t->topic, "__consumer_offsets") != 0)
            continue;

        *is_whole_out = !t->err;
        for (const rd_kafka_metadata_partition_t *p = t->partitions; p < t->partitions + t->partition_cnt;
             p++) {
            hash += XXH3_64bits_withSeed(&p->leader, sizeof p->leader, (uint64_t)p->id + 1);
            *is_whole_out &= p->leader >= 0;
        }
    }
    return hash;
}

/* True: they have changed. A client keeps old coordinators, and asks every broker that it has ever seen. */
static bool take_coordinators(struct import_side *side, const rd_kafka_metadata_t *metadata,
                              bool *is_whole_out) {
    const uint64_t before = side->coordinators;
    side->coordinators = coordinators_of(metadata, is_whole_out);
    if (before == 0 || before == side->coordinators)
        return false;

    side_drop(side, SIDE_READER);
    side_drop(side, SIDE_GROUPS);
    return true;
}

/* Fetches the metadata, which a new client also needs to know the brokers. */
static rd_kafka_resp_err_t check_coordinators(struct import_side *side, bool *is_whole_out) {
    const rd_kafka_metadata_t *metadata = side_metadata(side, SIDE_READER, side_attempt_ms(side));
    if (!metadata)
        return RD_KAFKA_RESP_ERR__TIMED_OUT;

    const bool has_changed = take_coordinators(side, metadata, is_whole_out);
    rd_kafka_metadata_destroy(metadata);
    return has_changed ? RD_KAFKA_RESP_ERR_NOT_COORDINATOR : RD_KAFKA_RESP_ERR_NO_ERROR;
}

rd_kafka_resp_err_t group_calls_list(struct import_run *r, struct import_side *side,
                                     struct group_names *out) {
    const int64_t deadline_ms = clock_ms() + side_attempt_ms(side);
    *out = (struct group_names){NEEDED_ARRAY(&r->arena, struct moved_group, 0), 0};
    bool is_whole = false;
    rd_kafka_resp_err_t error;

    do {
        error = check_coordinators(side, &is_whole);
        if (!error)
            error = list_once(r, side, out);
        if (!error)
            error = check_coordinators(side, &is_whole);
    } while (error && side_may_repeat(error, deadline_ms));

    if (error)
        side_drop(side, SIDE_READER);
    return error || is_whole ? error : RD_KAFKA_RESP_ERR_COORDINATOR_NOT_AVAILABLE;
}

/* ---- positions ---- */

/* A call about one group succeeds as a whole also if single partitions fail. */
static rd_kafka_resp_err_t positions_of(rd_kafka_event_t *result, bool writes,
                                        const rd_kafka_topic_partition_list_t **out) {
    if (rd_kafka_event_error(result))
        return rd_kafka_event_error(result);

    size_t count = 0;
    const rd_kafka_group_result_t **results =
        writes ? rd_kafka_AlterConsumerGroupOffsets_result_groups(result, &count)
               : rd_kafka_ListConsumerGroupOffsets_result_groups(result, &count);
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

/* ---- many calls at once ---- */

struct group_batch {
    struct import_run *run;
    struct import_side *side;
    struct moved_group *groups, *end;
    bool writes;
    int64_t deadline_ms; /* moves with each success */
};

static bool is_pending(const struct moved_group *g) {
    return g->error && !side_error_is_final(g->error);
}

static void send_call(const struct group_batch *b, struct moved_group *g, rd_kafka_queue_t *queue) {
    rd_kafka_t *client = side_client(b->side, SIDE_GROUPS);
    rd_kafka_AdminOptions_t *options = rd_kafka_AdminOptions_new(client, RD_KAFKA_ADMIN_OP_ANY);
    rd_kafka_AdminOptions_set_request_timeout(options, SIDE_LIBRARY_TIMEOUT_MS, NULL, 0);
    rd_kafka_AdminOptions_set_opaque(options, g);

    if (b->writes) {
        assert(g->positions_count > 0);
        rd_kafka_AlterConsumerGroupOffsets_t *request = commit_request(g);
        rd_kafka_AlterConsumerGroupOffsets(client, &request, 1, options, queue);
        rd_kafka_AlterConsumerGroupOffsets_destroy(request);
    } else {
        rd_kafka_ListConsumerGroupOffsets_t *request = rd_kafka_ListConsumerGroupOffsets_new(g->name, NULL);
        rd_kafka_ListConsumerGroupOffsets(client, &request, 1, options, queue);
        rd_kafka_ListConsumerGroupOffsets_destroy(request);
    }
    rd_kafka_AdminOptions_destroy(options);
}

static void take_result(struct group_batch *b, rd_kafka_event_t *result) {
    struct moved_group *g = rd_kafka_event_opaque(result);
    const rd_kafka_topic_partition_list_t *list = NULL;
    assert(g >= b->groups && g < b->end);
    g->error = positions_of(result, b->writes, &list);

    /* A group of a kind without offsets, or one that was deleted meanwhile. */
    if (!b->writes && g->error == RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND)
        g->error = RD_KAFKA_RESP_ERR_NO_ERROR;
    if (!b->writes && !g->error)
        take_positions(b->run, list, g);
    if (!is_pending(g))
        b->deadline_ms = clock_ms() + side_attempt_ms(b->side);
    rd_kafka_event_destroy(result);
}

/* One call for each pending group, until the deadline. */
static void call_round(struct group_batch *b) {
    rd_kafka_t *client = side_client(b->side, SIDE_GROUPS);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
    struct moved_group *next = b->groups;
    int32_t open_count = 0, open_count_max = CALLS_MAX;
    int64_t answered_ms = clock_ms();

    while ((next < b->end || open_count > 0) && clock_ms() < b->deadline_ms && !import_is_interrupted) {
        for (; next < b->end && open_count < open_count_max; next++) {
            if (is_pending(next)) {
                send_call(b, next, queue);
                open_count++;
            }
        }

        rd_kafka_event_t *result = open_count > 0 ? rd_kafka_queue_poll(queue, POLL_MS) : NULL;
        if (result) {
            take_result(b, result);
            open_count--;
            answered_ms = clock_ms();
        } else if (clock_ms() - answered_ms >= STUCK_MS) {
            open_count_max = open_count + CALLS_MAX;
            answered_ms = clock_ms();
        }
    }

    rd_kafka_queue_destroy(queue);
}

static void call_all(struct group_batch b) {
    b.deadline_ms = clock_ms() + side_attempt_ms(b.side);
    for (struct moved_group *g = b.groups; g < b.end; g++)
        g->error = RD_KAFKA_RESP_ERR__TIMED_OUT;

    while (b.groups < b.end && clock_ms() < b.deadline_ms && !import_is_interrupted) {
        call_round(&b);
        while (b.groups < b.end && !is_pending(b.groups))
            b.groups++;

        /* The library would keep the old coordinator. */
        if (b.groups < b.end) {
            side_drop(b.side, SIDE_GROUPS);
            usleep(ROUND_PAUSE_US);
        }
    }
}

void group_calls_read(struct import_run *r, struct import_side *side, struct moved_group *groups,
                      int32_t count) {
    call_all((struct group_batch){.run = r, .side = side, .groups = groups, .end = groups + count});
}

void group_calls_write(struct import_run *r, struct moved_group *groups, int32_t count) {
    call_all((struct group_batch){
        .run = r, .side = &r->job->target, .groups = groups, .end = groups + count, .writes = true});
}
