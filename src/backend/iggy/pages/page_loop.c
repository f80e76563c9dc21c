#include "backend/iggy/pages/page_loop.h"

#include "backend/iggy/pages/page_cache.h"
#include "base/clock.h"
#include "base/mem.h"
#include "net/loop.h"

#define EXPIRY_MS 1000

static void loop_on_expiry(struct timer *timer);

/* Without memory for the timer, the end of the next request applies the limits. */
void page_loop_expire_later(struct page_loop *f) {
    struct loop *loop = f->loop->loop;
    if (f->expiry.place == 0 && !f->loop->stopping)
        (void)timer_set(loop_timers(loop), &f->expiry, loop_on_expiry, loop_now_ms(loop) + EXPIRY_MS);
}

static void loop_on_expiry(struct timer *timer) {
    struct page_loop *f = container_of(timer, struct page_loop, expiry);
    bool has_shrunk = false;
    if (page_cache_expire(f->loop->bridge->pages, clock_us(), &has_shrunk))
        page_loop_expire_later(f);

    /* The allocator would keep the size of a full cache for each loop that has filled it. */
    if (has_shrunk)
        mem_trim();
}

static void report_stop(struct page_loop *f) {
    if (!f->stopped || f->requests_count > 0)
        return;

    loop_post(f->stopped);
    f->stopped = NULL;
}

void page_loop_request_ended(struct bridge_loop *l) {
    assert(l->pages->requests_count > 0);
    l->pages->requests_count--;
    page_loop_expire_later(l->pages);
    report_stop(l->pages);
}

static void loop_on_ping(struct op *op) {
    struct page_loop *f = container_of(op, struct page_loop, ping.op);
    if (!op->status)
        f->pinged_ms = f->ping.began_us / 1000;
    iggy_request_release(&f->ping);
    page_loop_request_ended(f->loop);
}

bool page_loop_has_pinged(struct page_loop *f, int64_t after_ms) {
    if (f->pinged_ms > after_ms)
        return true;

    if (!f->ping.op.pending && !f->loop->stopping) {
        f->requests_count++;
        bridge_control_call(f->loop, &f->ping, loop_now_ms(f->loop->loop) + CALL_MS, IGGY_CMD_ping, NULL,
                            loop_on_ping);
    }
    return false;
}

enum status page_loop_new(struct bridge_loop *l, struct page_loop **out) {
    struct page_loop *f = mem_take_zeroed(1, sizeof *f);
    if (!f)
        return ST_NO_MEMORY;

    f->loop = l;
    list_init(&f->waits.checked);
    *out = f;
    return ST_OK;
}

void page_loop_stop(struct page_loop *f, struct op *stopped) {
    assert(f->loop->stopping);
    timer_clear(loop_timers(f->loop->loop), &f->expiry);
    timer_clear(loop_timers(f->loop->loop), &f->waits.tick);
    op_cancel(&f->waits.listing.op);
    f->stopped = stopped;
    report_stop(f);
}

void page_loop_free(struct page_loop *f) {
    mem_free(f);
}
