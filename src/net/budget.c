#include "net/budget.h"

#include <pthread.h>
#include <stdatomic.h>

#include "base/counter.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/loop.h"

/*
 * While no user waits, only free_bytes is used. budget_take first increments waiting and then reads free_bytes; budget_give first adds to free_bytes
 * and then reads waiting. In the total order of seq_cst at least one of them sees the other's change, so no user waits while there are enough free bytes.
 */
struct budget {
    int64_t bytes_max, small_bytes, finish_bytes;
    const char *purpose, *setting;
    _Atomic int64_t free_bytes;
    _Atomic int64_t waiting[2]; /* length of each queue; only changed with the lock */
    pthread_mutex_t lock;       /* protects the next two */
    struct link waiters[2];     /* struct budget_wait by op.link, oldest first: small requests, and others */
    bool finishing;             /* one user has BUDGET_FINISH */
};

static struct counter long_waits;

enum status budget_new(int64_t bytes_max, struct budget **out) {
    struct budget *b = mem_take_zeroed(1, sizeof *b);
    if (!b)
        return ST_NO_MEMORY;
    b->bytes_max = bytes_max;
    b->purpose = "responses from Iggy";
    b->setting = "none";
    atomic_init(&b->free_bytes, bytes_max);
    pthread_mutex_init(&b->lock, NULL);
    list_init(&b->waiters[0]);
    list_init(&b->waiters[1]);
    *out = b;
    return ST_OK;
}

void budget_free(struct budget *b) {
    if (!b)
        return;
    assert(list_empty(&b->waiters[0]) && list_empty(&b->waiters[1]));
    pthread_mutex_destroy(&b->lock);
    mem_free(b);
}

void budget_set_shares(struct budget *b, int64_t small_bytes, int64_t finish_bytes) {
    assert(small_bytes + finish_bytes < b->bytes_max);
    b->small_bytes = small_bytes;
    b->finish_bytes = finish_bytes;
}

void budget_describe(struct budget *b, const char *purpose, const char *setting) {
    b->purpose = purpose;
    b->setting = setting;
}

int64_t budget_long_waits_count(void) {
    return counter_get(&long_waits);
}

int64_t budget_largest(const struct budget *b) {
    return b->finish_bytes > 0 ? b->finish_bytes : INT64_MAX;
}

static int budget_queue(enum budget_use use) {
    return use == BUDGET_SMALL ? 0 : 1;
}

/* Ignores the queues. Without shares, a request that is larger than the budget passes when nothing is reserved. */
static bool budget_reserve(struct budget *b, enum budget_use use, int64_t bytes) {
    int64_t kept = use == BUDGET_SMALL    ? 0
                   : use == BUDGET_FINISH ? b->small_bytes
                                          : b->small_bytes + b->finish_bytes;
    int64_t free_bytes = atomic_load(&b->free_bytes);
    while (bytes <= free_bytes - kept || (b->finish_bytes == 0 && free_bytes >= b->bytes_max))
        if (atomic_compare_exchange_weak(&b->free_bytes, &free_bytes, free_bytes - bytes))
            return true;
    return false;
}

/* With the lock. */
static bool budget_serve_one(struct budget *b, struct budget_wait *wait) {
    if (budget_reserve(b, wait->use, wait->bytes))
        return true;
    if (wait->use != BUDGET_LARGE || b->finishing || b->finish_bytes == 0)
        return false;
    b->finishing = true;
    wait->use = BUDGET_FINISH;
    return budget_reserve(b, wait->use, wait->bytes);
}

static void wait_on_long(struct timer *t) {
    const struct budget_wait *wait = container_of(t, struct budget_wait, timer);
    counter_add_shared(&long_waits, 1);
    log_line_limited(LOG_WARN, "net", "a request has waited over a second for memory",
                     LTEXT("for", wait->budget->purpose), LINT("bytes", wait->bytes),
                     LTEXT("setting", wait->budget->setting));
}

static void wait_on_ended(struct op *op) {
    struct budget_wait *wait = container_of(op, struct budget_wait, ended);
    timer_clear(loop_timers(op->loop), &wait->timer);
    op_complete(&wait->op, op->status);
}

/* With the lock. */
static void wait_end(struct budget_wait *wait, enum status st) {
    assert(wait->waiting);
    list_remove(&wait->op.link);
    wait->waiting = false;
    atomic_fetch_sub(&wait->budget->waiting[budget_queue(wait->use)], 1);

    wait->ended.status = st;
    if (wait->is_timed)
        loop_post(&wait->ended);
    else
        op_complete(&wait->op, st);
}

/* Serve the queues in order, as far as there are free bytes. With the lock. */
static void budget_serve(struct budget *b) {
    for (int queue = 0; queue < 2; queue++)
        while (!list_empty(&b->waiters[queue])) {
            struct budget_wait *wait = container_of(b->waiters[queue].next, struct budget_wait, op.link);
            if (!budget_serve_one(b, wait))
                break;
            wait_end(wait, ST_OK);
        }
}

bool budget_try_for(struct budget *b, enum budget_use use, int64_t bytes) {
    bool in_turn = use == BUDGET_FINISH || atomic_load(&b->waiting[budget_queue(use)]) == 0;
    return in_turn && budget_reserve(b, use, bytes);
}

bool budget_try(struct budget *b, int64_t bytes) {
    return budget_try_for(b, BUDGET_SMALL, bytes);
}

bool budget_grow(struct budget *b, int64_t bytes) {
    return budget_reserve(b, BUDGET_FINISH, bytes);
}

static void budget_cancel(struct op *op) {
    struct budget_wait *wait = container_of(op, struct budget_wait, op);
    struct budget *b = wait->budget;
    pthread_mutex_lock(&b->lock);
    if (wait->waiting) {
        wait_end(wait, ST_CANCELED);
        budget_serve(b); /* the next one may be smaller */
    }
    pthread_mutex_unlock(&b->lock);
}

void budget_take(struct budget *b, struct budget_wait *wait, int64_t bytes) {
    int queue = budget_queue(wait->use);
    wait->bytes = bytes;
    wait->budget = b;
    wait->is_timed = false;
    wait->timer = (struct timer){0};
    op_init(&wait->ended, wait->op.loop, wait_on_ended);
    op_start(&wait->op, budget_cancel);

    pthread_mutex_lock(&b->lock);
    wait->waiting = true;
    /* A user with BUDGET_FINISH comes first, because all others wait for it. */
    list_push_tail(wait->use == BUDGET_FINISH ? b->waiters[queue].next : &b->waiters[queue], &wait->op.link);
    atomic_fetch_add(&b->waiting[queue], 1);
    budget_serve(b);
    const bool waits = wait->is_timed = wait->waiting;
    pthread_mutex_unlock(&b->lock);

    /* Without memory for the timer, the wait is only not reported. */
    if (waits)
        (void)timer_set(loop_timers(wait->op.loop), &wait->timer, wait_on_long,
                        loop_now_ms(wait->op.loop) + BUDGET_LONG_WAIT_MS);
}

void budget_finished(struct budget *b, struct budget_wait *wait) {
    if (wait->use != BUDGET_FINISH)
        return;
    pthread_mutex_lock(&b->lock);
    wait->use = BUDGET_LARGE;
    b->finishing = false;
    budget_serve(b);
    pthread_mutex_unlock(&b->lock);
}

void budget_force(struct budget *b, int64_t bytes) {
    atomic_fetch_sub(&b->free_bytes, bytes);
}

void budget_give(struct budget *b, int64_t bytes) {
    atomic_fetch_add(&b->free_bytes, bytes);
    if (!budget_is_short(b))
        return;
    pthread_mutex_lock(&b->lock);
    budget_serve(b);
    pthread_mutex_unlock(&b->lock);
}

int64_t budget_free_bytes(struct budget *b) {
    return atomic_load(&b->free_bytes);
}

bool budget_is_short(struct budget *b) {
    return atomic_load(&b->waiting[0]) + atomic_load(&b->waiting[1]) > 0;
}
