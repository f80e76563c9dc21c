#include "backend/iggy/fetch/polls.h"

#include "net/loop.h"

#define COUNT_DIVISOR     16
#define DECODED_BYTES_MAX 4096

void poll_start(struct poll_request *p, struct bridge_loop *l, const struct topic_metadata *metadata,
                uint32_t partition, op_fn *done) {
    int64_t deadline_ms = p->request.deadline_ms;
    iggy_request_release(&p->request);
    p->request = (struct iggy_request){.context = metadata->partitions[partition].context,
                                       .deadline_ms = deadline_ms,
                                       .for_offsets = p->request.for_offsets,
                                       .once = p->body.count > POLL_SAFE_MESSAGES};
    p->body.consumer = (struct iggy_consumer){.kind = IGGY_CONSUMER, .id = iggy_by_name(STR(POLL_CONSUMER))};
    p->body.stream = iggy_by_name(metadata->stream);
    p->body.topic = iggy_by_name(metadata->topic);
    p->body.partition = (struct iggy_maybe_partition){.present = true, .id = partition};
    bridge_call(l, &p->request, IGGY_CMD_poll_messages, &p->body, done);
}

bool poll_reduce(struct poll_request *p) {
    const struct iggy_request *r = &p->request;
    bool too_large = r->once && r->op.status == ST_TIMED_OUT && r->may_have_landed &&
                     loop_now_ms(r->op.loop) < r->deadline_ms;
    if (too_large)
        p->body.count /= COUNT_DIVISOR; /* once: it was more than POLL_SAFE_MESSAGES */
    return too_large;
}

enum status poll_result(const struct poll_request *p, struct message_page *page_out) {
    struct iggy_poll_messages_res res;
    struct arena arena;
    enum status st = bridge_status(&p->request, IGGY_CALL_READ);
    if (st)
        return st;
    arena_init(&arena, NULL, 0, DECODED_BYTES_MAX);
    st = iggy_request_decode(&p->request, &arena, &res);
    arena_release(&arena);
    if (!st && res.partition_id != p->body.partition.id)
        st = ST_REFUSED;
    if (!st)
        *page_out = (struct message_page){res.batches, res.messages_count, res.current_offset};
    return st;
}

enum status page_next(struct page_iter *i, struct iggy_message *out, uint64_t *offset_out) {
    while (iggy_messages_next(&i->messages, out)) {
        enum status st = i->left.len > 0 ? iggy_batch_read(i->left, true, &i->batch) : ST_NOT_FOUND;
        if (st)
            return st;
        iggy_messages_init(&i->messages, &i->batch);
        i->left = (struct bytes){i->left.ptr + i->batch.size_bytes, i->left.len - i->batch.size_bytes};
    }
    *offset_out = i->batch.base_offset + out->offset_delta;
    return ST_OK;
}

uint32_t poll_count(const struct partition_metadata *partition, int64_t bytes, uint32_t count_max) {
    int64_t count = bytes / metadata_message_bytes(partition);
    return count < 1 ? 1 : count < count_max ? (uint32_t)count : count_max;
}
