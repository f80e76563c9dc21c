/*
 * DescribeProducers, v0: the idempotent producers of partitions. No producer has a transaction (D18-4).
 *
 *   describe_producers_handle -> backend_producers -> describe_producers_on_found: answer
 */
#include "kafka/admin.h"
#include "kafka/errors.h"
#include "kafka/topic_name.h"

#define WAIT_MS 20000

struct describe_producers {
    struct request *request;
    struct backend_producers call; /* a part for each partition of the request, in the same order */
};

/* False: the request has been closed. */
static bool partition_fill(struct request *r, const struct backend_producers_part *part,
                           struct describe_producers_res_partition *out) {
    assert(!part->status || part->producers_count == 0);
    *out = (struct describe_producers_res_partition){
        .partition_index = part->partition,
        .error_code = kerr_of(part->status),
        .error_message =
            part->status == ST_BAD_NAME ? STR("The topic name is invalid.") : admin_message(part->status),
        .active_producers = request_array(r, struct describe_producers_res_producer, part->producers_count),
        .active_producers_count = part->producers_count};
    if (!out->active_producers)
        return false;

    for (int32_t i = 0; i < part->producers_count; i++) {
        const struct backend_producer *p = &part->producers[i];
        out->active_producers[i] = (struct describe_producers_res_producer){.producer_id = p->id,
                                                                            .producer_epoch = p->epoch,
                                                                            .last_sequence = p->last_sequence,
                                                                            .last_timestamp = p->timestamp_ms,
                                                                            .coordinator_epoch = -1,
                                                                            .current_txn_start_offset = -1};
    }
    return true;
}

static void describe_producers_on_found(struct op *op) {
    const struct describe_producers *d = container_of(op, struct describe_producers, call.op);
    struct request *r = d->request;
    const struct describe_producers_req *in = describe_producers_in(r);
    const struct describe_producers_res out = {
        .topics = request_array(r, struct describe_producers_res_topic, in->topics_count),
        .topics_count = in->topics_count};
    struct describe_producers_res_partition *parts =
        request_array(r, struct describe_producers_res_partition, d->call.parts_count);
    if (!parts)
        return;

    for (int32_t i = 0; i < d->call.parts_count; i++)
        if (!partition_fill(r, &d->call.parts[i], &parts[i]))
            return;

    for (int32_t t = 0; t < in->topics_count; t++) {
        const int32_t count = in->topics[t].partition_indexes.count;
        out.topics[t] = (struct describe_producers_res_topic){in->topics[t].name, parts, count};
        parts += count;
    }
    describe_producers_reply(r, &out);
}

void describe_producers_handle(struct request *r) {
    const struct describe_producers_req *in = describe_producers_in(r);
    int32_t count = 0;
    for (int32_t t = 0; t < in->topics_count; t++)
        count += in->topics[t].partition_indexes.count;

    admin_allow_listing(r);
    struct describe_producers *d = request_array(r, struct describe_producers, 1);
    struct backend_producers_part *parts = request_array(r, struct backend_producers_part, count);
    if (!parts)
        return;

    d->request = r;
    d->call = (struct backend_producers){
        .user = r->user, .arena = &r->arena, .parts = parts, .deadline_ms = r->arrived_ms + WAIT_MS};
    for (int32_t t = 0; t < in->topics_count; t++) {
        const struct describe_producers_req_topic *asked = &in->topics[t];
        const enum status st = topic_name_is_valid(asked->name) ? ST_OK : ST_BAD_NAME;
        for (int32_t i = 0; i < asked->partition_indexes.count; i++)
            parts[d->call.parts_count++] = (struct backend_producers_part){
                .topic = asked->name, .partition = asked->partition_indexes.items[i], .status = st};
    }

    op_init(&d->call.op, r->loop, describe_producers_on_found);
    backend_producers(r->kafka->settings.backend, &d->call);
}
