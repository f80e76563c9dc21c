/*
 * ListOffsets, v1-v11: the first offset, the end, or the first record at or after a time.
 *
 *   list_offsets_handle -> list_offsets_ask -> backend_offsets -> list_offsets_on_found -> after the last partition: answer
 *                                ^                                    |
 *                                +------------------------------------+
 *
 * - timestamp -1: the end. -2: the start. -3 (v7, KIP-734): the record with the greatest time. -4 (v8): the start, because there is no tiered storage.
 *   -5 (v9), -6 (v11): nothing, for the same reason. In older versions, and for other negative values: 35 (D3-2).
 * - A partition that is repeated in a request is answered once, with 42 (K4-2). A repeated topic is answered once.
 * - An unknown isolation level is an error for all partitions, as on Kafka. All records are committed (D15-1).
 * - A consumer that reads everything may ask for tens of thousands of partitions. To fit into the request's memory (B-41), the response's own fields hold
 *   what is asked until they are answered, and the backend gets some thousand partitions at a time.
 */
#include <stdlib.h>

#include "base/logging.h"
#include "base/search.h"
#include "kafka/brokers.h"
#include "kafka/errors.h"
#include "kafka/hidden_epochs.h"
#include "kafka/names.h"
#include "kafka/request.h"

#define LIST_OFFSETS_WAIT_MS 20000 /* D3-5 */
#define ISOLATION_COMMITTED  1
#define PARTS_MAX            4096 /* of one backend call */

/* The negative timestamps. */
static const struct {
    int16_t version_min;
    enum backend_offset_kind kind;
    bool finds_nothing;
} specials[] = {
    [1] = {1, OFFSET_LATEST, false},   [2] = {1, OFFSET_EARLIEST, false}, [3] = {7, OFFSET_MAX_TIME, false},
    [4] = {8, OFFSET_EARLIEST, false}, [5] = {9, OFFSET_EARLIEST, true},  [6] = {11, OFFSET_EARLIEST, true},
};

struct list_offsets {
    struct request *request;
    struct backend_offsets offsets;
    struct list_offsets_res out;
    struct list_offsets_cursor {
        int32_t topic, partition; /* of out */
    } asked, answered;            /* the next partition to ask for, and to answer */
};

static void list_offsets_ask(struct list_offsets *l);

static struct list_offsets_res_partition nothing_found(int32_t index, int16_t code) {
    return (struct list_offsets_res_partition){
        .partition_index = index, .error_code = code, .timestamp = -1, .offset = -1, .leader_epoch = -1};
}

/* ---- one backend call after the other ---- */

/* The next partition from the cursor on that has no error, and its topic's name. NULL: there is none. */
static struct list_offsets_res_partition *next_open(const struct list_offsets *l,
                                                    struct list_offsets_cursor *at, struct str *topic_name) {
    for (; at->topic < l->out.topics_count; at->topic++, at->partition = 0) {
        const struct list_offsets_res_topic *topic = &l->out.topics[at->topic];
        while (at->partition < topic->partitions_count) {
            struct list_offsets_res_partition *partition = &topic->partitions[at->partition++];
            *topic_name = topic->name;
            if (partition->error_code == KERR_NONE)
                return partition;
            *partition = nothing_found(partition->partition_index, partition->error_code);
        }
    }
    return NULL;
}

/*
 * librdkafka repeats a search by time after REQUEST_TIMED_OUT. But if that succeeds, the call returns no error
 * and the first attempt's offset -1, which means the end of the partition (D3-5).
 */
static int16_t part_error(struct request *r, const struct backend_offset_part *part) {
    if (part->status != ST_TIMED_OUT)
        return kerr_of_read(part->status);
    if (part->kind != OFFSET_BY_TIME && part->kind != OFFSET_MAX_TIME)
        return KERR_REQUEST_TIMED_OUT;

    log_line_limited(LOG_INFO, "kafka", "a search by time has timed out, and the client must repeat it",
                     LSTR("topic", part->topic), LINT("partition", part->partition));
    r->failure.error = KERR_NOT_LEADER_OR_FOLLOWER;
    r->failure.topic = part->topic;
    r->failure.cause =
        STR("A search by time has timed out: the partition is large, or its storage is slow or "
            "unreachable. The client must repeat it.");
    return KERR_NOT_LEADER_OR_FOLLOWER;
}

static void list_offsets_on_found(struct op *op) {
    struct list_offsets *l = container_of(op, struct list_offsets, offsets.op);
    struct str topic;
    for (int32_t i = 0; i < l->offsets.parts_count; i++) {
        const struct backend_offset_part *part = &l->offsets.parts[i];
        struct list_offsets_res_partition *out = next_open(l, &l->answered, &topic);
        const int32_t epoch = brokers_epoch(l->request, out->leader_epoch);
        bool finds_nothing = out->timestamp < 0 && specials[-out->timestamp].finds_nothing;
        int16_t code =
            part->status ? part_error(l->request, part) : leader_epoch_error(out->leader_epoch, epoch);
        *out = nothing_found(out->partition_index, code);
        if (code != KERR_NONE || part->offset < 0 || finds_nothing)
            continue;
        out->timestamp = part->timestamp_ms;
        out->offset = part->offset;
        out->leader_epoch = hidden_epochs_in_offsets(l->request) ? -1 : part->leader_epoch;
    }
    list_offsets_ask(l);
}

static void list_offsets_ask(struct list_offsets *l) {
    const struct list_offsets_res_partition *partition = NULL;
    struct str topic;
    l->answered = l->asked;
    l->offsets.parts_count = 0;
    while (l->offsets.parts_count < PARTS_MAX && (partition = next_open(l, &l->asked, &topic)) != NULL)
        l->offsets.parts[l->offsets.parts_count++] = (struct backend_offset_part){
            .topic = topic,
            .partition = partition->partition_index,
            .kind = partition->timestamp < 0 ? specials[-partition->timestamp].kind : OFFSET_BY_TIME,
            .timestamp_ms = partition->timestamp};
    if (l->offsets.parts_count == 0) {
        list_offsets_reply(l->request, &l->out);
        return;
    }
    op_init(&l->offsets.op, l->request->loop, list_offsets_on_found);
    backend_offsets(l->request->kafka->settings.backend, &l->offsets);
}

/* ---- the response, with what is asked ---- */

/* Keeps each partition once, in order. Sets the errors of repeated partitions and of unknown timestamps. */
static void topic_settle(struct list_offsets_res_topic *topic, int16_t version) {
    struct list_offsets_res_partition *partitions = topic->partitions, *last = NULL;
    qsort(partitions, (size_t)topic->partitions_count, sizeof *partitions, compare_i32);
    for (int32_t i = 0; i < topic->partitions_count; i++) {
        int64_t timestamp = partitions[i].timestamp;
        if (last && partitions[i].partition_index == last->partition_index) {
            last->error_code = KERR_INVALID_REQUEST;
            continue;
        }
        last = last ? last + 1 : partitions;
        *last = partitions[i];
        if (timestamp < 0 &&
            (timestamp <= -(int64_t)COUNT_OF(specials) || version < specials[-timestamp].version_min))
            last->error_code = KERR_UNSUPPORTED_VERSION;
    }
    topic->partitions_count = last ? (int32_t)(last + 1 - partitions) : 0;
}

/* Repeated topics are merged into the first one, unless the whole request is refused. False: the request has been closed. */
static bool topics_fill(struct list_offsets *l, int16_t refusal) {
    struct request *r = l->request;
    const struct list_offsets_req *in = list_offsets_in(r);
    struct list_offsets_res_topic *topics = request_array(r, struct list_offsets_res_topic, in->topics_count);
    const struct name_place *places = names_place_by(r, in->topics, in->topics_count, name);
    if (!places)
        return false;
    for (int32_t t = 0; t < in->topics_count; t++)
        topics[refusal ? t : places[t].first].partitions_count += in->topics[t].partitions_count;
    for (int32_t t = 0; t < in->topics_count; t++) {
        topics[t].name = in->topics[t].name;
        topics[t].partitions =
            request_array(r, struct list_offsets_res_partition, topics[t].partitions_count);
        if (!topics[t].partitions)
            return false;
        topics[t].partitions_count = 0;
    }
    for (int32_t t = 0; t < in->topics_count; t++) {
        struct list_offsets_res_topic *to = &topics[refusal ? t : places[t].first];
        for (int32_t i = 0; i < in->topics[t].partitions_count; i++) {
            const struct list_offsets_req_partition *from = &in->topics[t].partitions[i];
            to->partitions[to->partitions_count++] = (struct list_offsets_res_partition){
                from->partition_index, refusal, from->timestamp, 0, from->current_leader_epoch};
        }
    }
    l->out.topics = topics;
    for (int32_t t = 0; t < in->topics_count; t++) {
        if (!refusal && topics[t].partitions_count == 0)
            continue;
        if (!refusal)
            topic_settle(&topics[t], r->version);
        topics[l->out.topics_count++] = topics[t];
    }
    return true;
}

void list_offsets_handle(struct request *r) {
    int8_t isolation = list_offsets_in(r)->isolation_level;
    bool is_known = isolation >= 0 && isolation <= ISOLATION_COMMITTED;
    struct list_offsets *l = request_array(r, struct list_offsets, 1);
    if (!l)
        return;
    l->request = r;
    if (!topics_fill(l, is_known ? KERR_NONE : KERR_UNKNOWN_SERVER_ERROR))
        return;
    int64_t count = 0;
    for (int32_t t = 0; t < l->out.topics_count; t++)
        count += l->out.topics[t].partitions_count;
    l->offsets.user = r->user;
    l->offsets.connection = r->connection;
    l->offsets.deadline_ms = r->arrived_ms + LIST_OFFSETS_WAIT_MS;
    l->offsets.parts = request_array(r, struct backend_offset_part, count < PARTS_MAX ? count : PARTS_MAX);
    if (l->offsets.parts)
        list_offsets_ask(l);
}
