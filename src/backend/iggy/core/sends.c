#include "backend/iggy/core/sends.h"

#include "base/clock.h"
#include "mapping/message_id.h"

void topic_send_init(struct topic_send *send, const struct iggy_place *place, uint32_t partition) {
    *send = (struct topic_send){
        .body.target = {.stream = iggy_by_name(place->stream),
                        .topic = iggy_by_name(place->topic),
                        .partitioning = {.kind = IGGY_PARTITION_ID, .partition_id = partition}},
        .wall_us = (uint64_t)clock_wall_us()};
}

enum status topic_send_add(struct topic_send *send, struct bytes payload, struct bytes headers) {
    assert(payload.len > 0 && headers.len >= 0);
    const struct iggy_u128 id = message_id_at(message_ids_take(1), 0, 0);
    uint8_t *body = NULL;
    enum status st = ST_OK;
    if (send->body.target.messages_count == 0)
        st = iggy_batch_builder_init(&send->batch, send->wall_us, 0);
    if (!st)
        st = iggy_batch_builder_add(&send->batch, &id, send->wall_us, payload.len, headers.len, &body);
    if (st)
        return st;

    memcpy(body, payload.ptr, (size_t)payload.len);
    if (headers.len > 0)
        memcpy(body + payload.len, headers.ptr, (size_t)headers.len);
    send->body.target.messages_count++;
    return ST_OK;
}

const struct iggy_send_messages_req *topic_send_finish(struct topic_send *send) {
    assert(send->body.target.messages_count > 0);
    iggy_batch_builder_finish(&send->batch, &send->body.batch);
    return &send->body;
}

void topic_send_release(struct topic_send *send) {
    iggy_batch_builder_release(&send->batch);
}
