#include "backend/iggy/metadata/waiters.h"

#include "net/loop.h"

void waiter_end(struct waiter *w, enum status st) {
    list_remove(&w->link);
    timer_clear(loop_timers(w->loop->loop), &w->timer);
    op_complete(&w->op, st);
}

static void waiter_on_deadline(struct timer *t) {
    waiter_end(container_of(t, struct waiter, timer), ST_TIMED_OUT);
}

static void waiter_on_cancel(struct op *op) {
    struct waiter *w = container_of(op, struct waiter, op);
    if (link_in_list(&w->link))
        waiter_end(w, ST_CANCELED);
}

void waiter_start(struct waiter *w, struct bridge_loop *l, op_fn *done) {
    *w = (struct waiter){.newer_than_ms = w->newer_than_ms,
                         .deadline_ms = w->deadline_ms,
                         .at_leader = w->at_leader,
                         .loop = l};
    op_init(&w->op, l->loop, done);
    op_start(&w->op, waiter_on_cancel);
}

void waiter_join(struct link *waiters, struct waiter *w) {
    w->covered = false;
    if (timer_set(loop_timers(w->loop->loop), &w->timer, waiter_on_deadline, w->deadline_ms))
        waiter_end(w, ST_NO_MEMORY);
    else
        list_push_tail(waiters, &w->link);
}

void waiter_hold(struct link *waiters, struct waiter *w) {
    list_remove(&w->link);
    timer_clear(loop_timers(w->loop->loop), &w->timer);
    list_push_tail(waiters, &w->link);
}

/* Two events of the same millisecond have no known order, so the data counts as older. */
bool waiter_accepts(const struct waiter *w, int64_t requested_ms) {
    return w->covered || requested_ms > w->newer_than_ms;
}

bool waiters_cover(struct link *waiters) {
    bool at_leader = false;
    for (struct link *l = waiters->next; l != waiters; l = l->next) {
        struct waiter *w = container_of(l, struct waiter, link);
        w->covered = true;
        at_leader |= w->at_leader;
    }
    return at_leader;
}

struct waiter *waiters_take(struct link *waiters, int64_t requested_ms) {
    for (struct link *l = waiters->next; l != waiters; l = l->next) {
        struct waiter *w = container_of(l, struct waiter, link);
        if (waiter_accepts(w, requested_ms)) {
            list_remove(l);
            return w;
        }
    }
    return NULL;
}
