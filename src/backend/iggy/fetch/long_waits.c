/*
 *   long_wait_begin -> long_wait_on_answer -> [a watch waits] watch_on_long_wait -> long_wait_take
 *   long_wait_leave -> long_wait_find by the next Fetch; after UNUSED_MS_MAX the request is cancelled
 */
#include "backend/iggy/fetch/long_waits.h"

#include "base/mem.h"
#include "net/loop.h"

#define UNUSED_MS_MAX ((int64_t)2000)

struct long_wait {
    struct link link; /* in its bucket */
    struct bridge_loop *loop;
    struct read_topic *reader;            /* NULL between two reads */
    struct topic_metadata *metadata;      /* a counted reference: the request borrows its names */
    struct iggy_fetch_messages_req fetch; /* partitions owned */
    struct iggy_request request;
    struct timer unused; /* while it has no reader */
    int64_t begun_ms;
    bool answered;
};

static struct link *bucket_of(struct bridge_loop *l, const struct uuid *topic) {
    return &l->long_waits[topic->b[0] % LONG_WAIT_BUCKETS];
}

static void long_wait_free(struct long_wait *s) {
    iggy_request_release(&s->request);
    if (s->reader)
        s->reader->wait = NULL;
    list_remove(&s->link);
    timer_clear(loop_timers(s->loop->loop), &s->unused);
    metadata_unref(s->metadata);
    mem_free(s->fetch.partitions);
    mem_free(s);
}

static void long_wait_on_answer(struct op *op) {
    struct long_wait *s = container_of(op, struct long_wait, request.op);
    s->answered = true;
    if (s->reader)
        watch_on_long_wait(s->reader);
    else
        long_wait_free(s);
}

static void long_wait_on_unused(struct timer *t) {
    op_cancel(&container_of(t, struct long_wait, unused)->request.op);
}

static bool waits_for(const struct long_wait *s, const struct read_topic *t, const struct uuid *topic) {
    if (s->reader || s->fetch.partitions_count != (uint32_t)t->parts_count ||
        !uuid_equal(&s->metadata->facts.id, topic))
        return false;
    for (int32_t i = 0; i < t->parts_count; i++) {
        const struct backend_read_part *part = t->parts[i].call;
        const struct iggy_fetch_partition *here = &s->fetch.partitions[i];
        if ((int64_t)here->partition_id != part->partition || here->strategy.value != (uint64_t)part->offset)
            return false;
    }
    return true;
}

void long_wait_find(struct read_topic *t) {
    struct bridge_loop *l = t->reading->loop;
    struct str name = t->parts[0].call->topic;
    const struct topic_metadata *known = metadata_cached(l, name, &t->parts[0].call->id);
    if (t->wait || !known)
        return;
    const struct link *bucket = bucket_of(l, &known->facts.id);
    for (struct link *at = bucket->next; at != bucket; at = at->next) {
        struct long_wait *s = container_of(at, struct long_wait, link);
        if (!waits_for(s, t, &known->facts.id))
            continue;
        timer_clear(loop_timers(l->loop), &s->unused);
        s->reader = t;
        t->wait = s;
        metadata_ref(s->metadata);
        metadata_unref(t->metadata);
        t->metadata = s->metadata;
        return;
    }
}

void long_wait_begin(struct read_topic *t) {
    struct bridge_loop *l = t->reading->loop;
    struct long_wait *s = iggy_router_may_wait(l->router) ? mem_take_zeroed(1, sizeof *s) : NULL;
    if (!s)
        return;
    s->loop = l;
    s->reader = t;
    s->metadata = t->metadata;
    s->fetch = t->fetch;
    s->begun_ms = loop_now_ms(l->loop);
    s->request.deadline_ms = s->begun_ms + LONG_WAIT_MS + CALL_MS;
    metadata_ref(s->metadata);
    t->fetch.partitions = NULL;
    t->wait = s;
    list_push_tail(bucket_of(l, &s->metadata->facts.id), &s->link);
    bridge_call(l, &s->request, IGGY_CMD_fetch_messages, &s->fetch, long_wait_on_answer);
}

bool long_wait_is_answered(const struct read_topic *t) {
    return t->wait->answered;
}

int64_t long_wait_take(struct read_topic *t) {
    struct long_wait *s = t->wait;
    int64_t took_ms = loop_now_ms(s->loop->loop) - s->begun_ms;
    iggy_request_release(&t->request);
    t->request = s->request;
    s->request.frame = NULL; /* t->request owns it */
    long_wait_free(s);
    return took_ms;
}

void long_wait_leave(struct read_topic *t) {
    struct long_wait *s = t->wait;
    if (!s)
        return;
    t->wait = NULL;
    s->reader = NULL;
    struct loop *loop = s->loop->loop;
    if (s->answered)
        long_wait_free(s);
    else if (timer_set(loop_timers(loop), &s->unused, long_wait_on_unused, loop_now_ms(loop) + UNUSED_MS_MAX))
        op_cancel(&s->request.op);
}
