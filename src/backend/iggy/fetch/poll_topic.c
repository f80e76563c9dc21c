/*
 * Servers before 0.12.1 have no FetchMessages: each partition is read with a PollMessages. The poll asks for as many messages as the wanted
 * bytes hold, by the average size that the metadata show (D2-31, D2-32).
 */
#include "backend/iggy/fetch/prefetch.h"

#define MESSAGES_MAX ((uint32_t)1 << 20)

static void part_on_page(struct op *op);

static void part_poll(struct read_part *p) {
    struct read_topic *t = p->topic;
    p->poll.body.strategy = (struct iggy_polling){IGGY_FROM_OFFSET, (uint64_t)p->offset};
    p->poll.request.deadline_ms = t->deadline_ms;
    t->polls++;
    poll_start(&p->poll, t->loop, t->metadata, (uint32_t)p->partition, part_on_page);
}

static void poll_ended(struct read_topic *t) {
    if (--t->polls == 0)
        read_topic_judge(t);
}

static void part_on_page(struct op *op) {
    struct read_part *p = container_of(op, struct read_part, poll.request.op);
    struct message_page page;
    if (poll_reduce(&p->poll)) {
        part_poll(p);
        poll_ended(p->topic);
        return;
    }
    enum status st = poll_result(&p->poll, &page);
    if (st) {
        read_part_fail(p, st);
    } else {
        read_part_answer(p, &page);
        frame_free(p->frame);
        p->frame = iggy_request_take_frame(&p->poll.request);
        prefetch_next(p, p->poll.body.count);
    }
    poll_ended(p->topic);
}

static void part_on_prefetched(struct op *op) {
    struct read_part *p = container_of(op, struct read_part, prefetch_op);
    if (!prefetch_use(p))
        part_poll(p);
    poll_ended(p->topic);
}

void topic_poll(struct read_topic *t) {
    int64_t left = t->bytes_max;
    bool has_asked = false;
    if (t->loop->stopping) /* the gateway stops */
        read_topic_fail(t, ST_UNAVAILABLE);
    t->has_messages = false;
    t->polls = 1;
    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        if (p->settled)
            continue;
        const struct partition_metadata *seen = &t->metadata->partitions[p->partition];
        bool at_end = p->offset == metadata_end(seen) && p->offset == p->end && !p->ask_anyway;
        /* Without bytes for this partition, the consumer asks again. */
        if (at_end || (left <= 0 && has_asked && p->offset < p->end)) {
            p->settled = true;
            p->unconfirmed &= !at_end;
            continue;
        }
        int64_t bytes = p->bytes_max < left ? p->bytes_max : left;
        int64_t shown = p->ask_anyway ? 0 : metadata_bytes_from(seen, p->offset, p->end);
        bytes = bytes < 0 ? 0 : shown > 0 && shown < bytes ? shown : bytes;
        left -= bytes;
        has_asked = true;
        p->poll.body.count = poll_count(seen, bytes, MESSAGES_MAX);
        enum prefetch_state state = prefetch_claim(p, part_on_prefetched);
        if (state == PREFETCH_IN_FLIGHT)
            t->polls++;
        else if (state == PREFETCH_MISS)
            part_poll(p);
    }
    poll_ended(t);
}
