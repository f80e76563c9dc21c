/*
 * OffsetForLeaderEpoch, v2-v4: the offset at which a leader epoch ended. With it, a consumer can see that its log was truncated (KIP-320).
 *
 *   offset_for_leader_epoch_handle -> backend_offsets -> offset_for_leader_epoch_on_found: answer
 *
 * The current epoch has not ended, so its offset is the end of the log. For a later or negative epoch: no
 * error, and -1 as epoch and offset.
 */
#include "kafka/brokers.h"
#include "kafka/errors.h"
#include "kafka/request.h"

#define EPOCH_WAIT_MS 20000

struct offset_for_leader_epoch {
    struct request *request;
    struct backend_offsets offsets; /* a part for each partition of the request */
};

static void offset_for_leader_epoch_on_found(struct op *op) {
    struct offset_for_leader_epoch *o = container_of(op, struct offset_for_leader_epoch, offsets.op);
    struct request *r = o->request;
    const struct offset_for_leader_epoch_req *in = offset_for_leader_epoch_in(r);
    const struct backend_offset_part *part = o->offsets.parts;
    struct offset_for_leader_epoch_res out = {
        .topics = request_array(r, struct offset_for_leader_epoch_res_topic, in->topics_count),
        .topics_count = in->topics_count};
    struct offset_for_leader_epoch_res_partition *to =
        request_array(r, struct offset_for_leader_epoch_res_partition, o->offsets.parts_count);
    if (!to)
        return;
    for (int32_t t = 0; t < in->topics_count; t++) {
        const struct offset_for_leader_epoch_req_topic *topic = &in->topics[t];
        out.topics[t] = (struct offset_for_leader_epoch_res_topic){topic->topic, to, topic->partitions_count};
        for (int32_t i = 0; i < topic->partitions_count; i++, part++, to++) {
            const struct offset_for_leader_epoch_req_partition *asked = &topic->partitions[i];
            const int32_t epoch = brokers_epoch(r, asked->current_leader_epoch);
            int16_t code = part->status ? kerr_of_read(part->status)
                                        : leader_epoch_error(asked->current_leader_epoch, epoch);
            bool is_known = !code && asked->leader_epoch >= 0 &&
                            asked->leader_epoch <= brokers_epoch(r, asked->leader_epoch);
            *to = (struct offset_for_leader_epoch_res_partition){
                code, asked->partition, is_known ? asked->leader_epoch : -1, is_known ? part->offset : -1};
        }
    }
    offset_for_leader_epoch_reply(r, &out);
}

void offset_for_leader_epoch_handle(struct request *r) {
    const struct offset_for_leader_epoch_req *in = offset_for_leader_epoch_in(r);
    int32_t count = 0;
    for (int32_t t = 0; t < in->topics_count; t++)
        count += in->topics[t].partitions_count;
    struct offset_for_leader_epoch *o = request_array(r, struct offset_for_leader_epoch, 1);
    struct backend_offset_part *part = request_array(r, struct backend_offset_part, count);
    if (!part)
        return;
    o->request = r;
    o->offsets = (struct backend_offsets){
        .user = r->user, .parts = part, .parts_count = count, .deadline_ms = r->arrived_ms + EPOCH_WAIT_MS};
    for (int32_t t = 0; t < in->topics_count; t++)
        for (int32_t i = 0; i < in->topics[t].partitions_count; i++) {
            const struct offset_for_leader_epoch_req_partition *asked = &in->topics[t].partitions[i];
            bool has_ended = asked->leader_epoch >= 0 &&
                             (brokers_are_several(r) || asked->leader_epoch < brokers_epoch(r, -1));
            *part++ = (struct backend_offset_part){.topic = in->topics[t].topic,
                                                   .partition = asked->partition,
                                                   .kind = has_ended ? OFFSET_EPOCH_END : OFFSET_LATEST,
                                                   .validates = true,
                                                   .leader_epoch = has_ended ? asked->leader_epoch : 0};
        }
    op_init(&o->offsets.op, r->loop, offset_for_leader_epoch_on_found);
    backend_offsets(r->kafka->settings.backend, &o->offsets);
}
