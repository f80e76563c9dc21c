#include "backend/iggy/produce/producers.h"
#include "net/loop.h"
#include "wire/records.h"

static void call_advance(struct producer_call *c) {
    struct producer *p = c->producer;
    if (--c->left > 0)
        return;
    timer_clear(loop_timers(p->loop->loop), &c->deadline);
    list_remove(&c->link);
    p->used_ms = loop_now_ms(p->loop->loop);
    op_complete(&c->append->op, ST_OK);
}

void producer_part_end(struct producer_part *part, enum status st) {
    const struct bridge_loop *l = part->call->producer->loop;
    sequence_gaps_note(&l->producers->gaps, part->call->append->connection, part->part, st == ST_OK,
                       loop_now_ms(l->loop));
    part->part->status = st;
    if (st)
        part->part->base_offset = -1;
    call_advance(part->call);
}

/* Ends what was not sent (D1-34). Requests have the same deadline. */
static void call_on_deadline(struct timer *t) {
    struct producer_call *c = container_of(t, struct producer_call, deadline);
    struct producer *p = c->producer;
    if (p->preparing && p->preparing->part->call == c)
        send_on_late(p->preparing);
    c->left++;
    for (int32_t i = 0; i < c->append->parts_count; i++) {
        if (!link_in_list(&c->parts[i].link))
            continue;
        list_remove(&c->parts[i].link);
        producer_part_end(&c->parts[i], ST_TIMED_OUT);
    }
    call_advance(c);
}

/* The producer id of the first readable batch (D1-13). */
static int64_t producer_id_of(const struct backend_append *a) {
    struct batch batch;
    for (int32_t i = 0; i < a->parts_count; i++)
        if (!a->parts[i].status && batch_read(a->parts[i].records, &batch) == ST_OK)
            return batch.producer_id < 0 ? PRODUCER_NONE : batch.producer_id;
    return PRODUCER_NONE;
}

void iggy_append_op(struct backend *backend, struct backend_append *a) {
    struct bridge_loop *l = bridge_here(bridge_of(backend));
    op_start(&a->op, NULL);
    for (int32_t i = 0; i < a->parts_count; i++)
        a->parts[i].base_offset = a->parts[i].start_offset = a->parts[i].append_ms = -1;
    struct producer_call *c = arena_take(a->arena, sizeof *c + (size_t)a->parts_count * sizeof c->parts[0]);
    int64_t id = producer_id_of(a);
    struct producer *p = c ? producer_take(l, id) : NULL;
    if (!p || timer_set(loop_timers(l->loop), &c->deadline, call_on_deadline, a->deadline_ms)) {
        for (int32_t i = 0; i < a->parts_count; i++)
            if (!a->parts[i].status)
                sequence_gaps_note(&l->producers->gaps, a->connection, &a->parts[i], false,
                                   loop_now_ms(l->loop));
        PARTS_FAIL(a, ST_UNAVAILABLE);
        op_complete(&a->op, ST_OK);
        return;
    }
    c->append = a;
    c->producer = p;
    c->producer_id = id;
    c->left = 1;
    list_push_tail(&p->calls, &c->link);
    for (int32_t i = 0; i < a->parts_count; i++) {
        if (a->parts[i].status)
            continue;
        c->parts[i] = (struct producer_part){.call = c, .part = &a->parts[i]};
        list_push_tail(&p->waiting, &c->parts[i].link);
        c->left++;
    }
    producer_run(p);
    call_advance(c);
}

void producer_run(struct producer *p) {
    struct producers *ps = p->loop->producers;
    if (p->running)
        return; /* called from the loop below, which continues anyway */
    p->running = true;
    while (!list_empty(&p->waiting) && !p->preparing && p->sends_count < ps->sends_max) {
        struct producer_part *part = container_of(p->waiting.next, struct producer_part, link);
        if (part->call->converting)
            break;
        list_remove(&part->link);
        struct producer_send *s = p->client ? producers_take_send(ps) : NULL;
        if (!s) {
            producer_part_end(part, ST_UNAVAILABLE);
            continue;
        }
        s->producer = p;
        s->part = part;
        list_push_tail(&p->sends, &s->link);
        p->sends_count++;
        p->preparing = s;
        send_start(s);
    }
    p->running = false;
}
