/*
 * A FetchMessages that waits at the server (D2-42). It is cancelled when no consumer needs it, or when it has
 * missed a message.
 *
 * Iggy responds only when it has read each partition that has a message. So one read that hangs hides the
 * messages of all other partitions, and looks like a topic without messages. Only counters tell that apart (D2-29):
 *
 *   loop_on_tick -> [loop_on_listing] -> wait_look_up -> lookup_on_metadata -> wait_take_counters -> wait_review
 */
#include "backend/iggy/pages/page_loop.h"
#include "backend/iggy/pages/page_request.h"
#include "base/clock.h"
#include "base/mem.h"
#include "net/loop.h"

#define REVIEW_MS     500
#define UNUSED_US_MAX ((int64_t)2000000) /* a wait continues this long for a consumer's next Fetch */

/* With the second for which a round then waits, these stay below 2 s. */
#define CHECK_MS         700 /* all loops check at the same moments, and so share a listing */
#define CHECKED_AFTER_MS 100 /* the waits of a busy topic end earlier, and cost no counters */
#define GRACE_MS         100 /* for a response that is under way */

/* A listing pays for this many waits of a loop, and if they are at least this share of all topics. */
#define LISTED_WAITS_MIN   8
#define LISTED_FOR_ONE_MAX 20
#define FAILED_PAUSE_MS    10000 /* after a listing has failed */

/* It can outlast its wait, whose messages must not wait for it. */
struct wait_lookup {
    struct topic_lookup topic;
    struct topic_metadata *metadata; /* a counted reference, for the name */
    struct page_request *request;    /* NULL: the wait has ended */
};

/* ---- reviews ---- */

static int64_t part_known_end(const struct request_part *p) {
    return ends_get(p->request->loop->bridge->ends, p->request->metadata, p->partition).offset;
}

static void wait_on_review(struct timer *timer);

static bool wait_review_after(struct page_request *r, int64_t after_ms) {
    struct loop *loop = r->loop->loop;
    return !timer_set(loop_timers(loop), &r->wait.review, wait_on_review, loop_now_ms(loop) + after_ms);
}

/* A wait that was refused and is being repeated, or whose partition has another end, shows nothing. */
static void wait_review(struct page_request *r) {
    bool is_wanted = false, has_moved = false, has_missed = false;
    for (const struct request_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        const int64_t end = part_known_end(p);
        has_moved |= end != p->offset;
        has_missed |= end > p->offset;
        is_wanted =
            is_wanted || shared_read_is_wanted(r->loop->bridge->pages, p->read, clock_us() - UNUSED_US_MAX);
    }

    if (has_missed && !r->wait.has_missed && r->parts_count > 1 && r->request.code == 0) {
        r->wait.has_missed = true;
        if (wait_review_after(r, GRACE_MS))
            return;
    }
    if (has_moved || r->wait.has_missed || !is_wanted || r->request.code != 0 ||
        !wait_review_after(r, REVIEW_MS))
        op_cancel(&r->request.op);
}

static void wait_on_review(struct timer *timer) {
    wait_review(container_of(timer, struct page_request, wait.review));
}

/* ---- counters ---- */

/* They raise the known ends, also for the partitions of other waits. */
static void wait_take_counters(struct page_request *r, const struct topic_metadata *m) {
    bool has_grown = false;
    for (const struct request_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if ((uint32_t)p->partition < m->partitions_count &&
            metadata_end(&m->partitions[p->partition]) > p->offset)
            has_grown |= ends_get(r->loop->bridge->ends, m, p->partition).offset > p->offset;

    if (has_grown && !r->wait.has_missed)
        wait_review(r);
}

static void lookup_on_metadata(struct op *op) {
    struct wait_lookup *lookup = container_of(op, struct wait_lookup, topic.op);
    struct bridge_loop *l = lookup->topic.loop;
    if (lookup->request)
        lookup->request->wait.lookup = nullptr;
    if (lookup->request && lookup->topic.metadata)
        wait_take_counters(lookup->request, lookup->topic.metadata);

    metadata_unref(lookup->topic.metadata);
    metadata_unref(lookup->metadata);
    mem_free(lookup);
    page_loop_request_ended(l);
}

/* Without memory, the next tick tries again. */
static void wait_look_up(struct page_request *r) {
    struct page_loop *f = r->loop->pages;
    struct wait_lookup *lookup = r->wait.lookup ? nullptr : mem_take_zeroed(1, sizeof *lookup);
    if (!lookup)
        return;

    *lookup = (struct wait_lookup){.topic = {.newer_than_ms = f->waits.tick_ms - 1,
                                             .deadline_ms = loop_now_ms(r->loop->loop) + CALL_MS,
                                             .name = r->metadata->name},
                                   .metadata = r->metadata,
                                   .request = r};
    metadata_ref(r->metadata);
    r->wait.lookup = lookup;
    f->requests_count++;
    topic_look_up(r->loop, &lookup->topic, lookup_on_metadata);
}

static bool wait_is_due(const struct page_request *r) {
    return !r->wait.has_missed && r->loop->pages->waits.tick_ms - r->wait.began_ms >= CHECKED_AFTER_MS;
}

/* list: NULL, or a listing since the tick. A topic whose sums are unchanged needs no request. */
static void loop_check_waits(struct page_loop *f, const struct listing *list) {
    for (struct link *at = f->waits.checked.next; at != &f->waits.checked; at = at->next) {
        struct page_request *r = container_of(at, struct page_request, wait.link);
        if (!wait_is_due(r))
            continue;

        const struct listed_topic *listed = list ? listing_find(list, r->metadata->name) : nullptr;
        const struct topic_metadata *m = metadata_cached(f->loop, r->metadata->name, nullptr);
        if (listed && m && facts_have_same_messages(&listed->facts, &m->facts))
            wait_take_counters(r, m);
        else
            wait_look_up(r);
    }
}

static void loop_on_listing(struct op *op) {
    struct page_loop *f = container_of(op, struct page_loop, waits.listing.op);
    struct listing *list = f->waits.listing.listing;
    if (list)
        f->waits.listed_count = list->topics_count;
    else
        f->waits.list_after_ms = loop_now_ms(f->loop->loop) + FAILED_PAUSE_MS;

    if (!f->loop->stopping)
        loop_check_waits(f, list);
    listing_unref(list);
    page_loop_request_ended(f->loop);
}

static void loop_on_tick(struct timer *timer);

/* Without memory for the timer, the next wait sets it. */
static void loop_tick_later(struct page_loop *f) {
    struct loop *loop = f->loop->loop;
    const int64_t due_ms = (loop_now_ms(loop) / CHECK_MS + 1) * CHECK_MS;
    if (f->waits.tick.place == 0 && !f->loop->stopping)
        (void)timer_set(loop_timers(loop), &f->waits.tick, loop_on_tick, due_ms);
}

static void loop_on_tick(struct timer *timer) {
    struct page_loop *f = container_of(timer, struct page_loop, waits.tick);
    struct loop_waits *w = &f->waits;
    const int64_t now_ms = loop_now_ms(f->loop->loop);
    if (list_empty(&w->checked))
        return;

    loop_tick_later(f);
    if (w->listing.op.pending)
        return;

    int32_t due_count = 0;
    w->tick_ms = now_ms - now_ms % CHECK_MS;
    for (const struct link *at = w->checked.next; at != &w->checked; at = at->next)
        due_count += wait_is_due(container_of(at, struct page_request, wait.link));
    if (due_count < LISTED_WAITS_MIN || due_count < w->listed_count / LISTED_FOR_ONE_MAX ||
        now_ms < w->list_after_ms) {
        loop_check_waits(f, nullptr);
        return;
    }

    w->listing = (struct listing_lookup){
        .newer_than_ms = w->tick_ms - 1, .deadline_ms = now_ms + CALL_MS, .with_counts = true};
    f->requests_count++;
    listing_get(f->loop, &w->listing, loop_on_listing);
}

/* ---- the beginning and the end ---- */

bool page_wait_begin(struct page_request *r) {
    assert(page_request_waits(r) && !link_in_list(&r->wait.link));
    r->wait = (struct request_wait){.began_ms = loop_now_ms(r->loop->loop)};
    if (!wait_review_after(r, REVIEW_MS))
        return false;

    if (r->parts_count > 1) {
        list_push_tail(&r->loop->pages->waits.checked, &r->wait.link);
        loop_tick_later(r->loop->pages);
    }
    return true;
}

void page_wait_end(struct page_request *r) {
    timer_clear(loop_timers(r->loop->loop), &r->wait.review);
    list_remove(&r->wait.link);
    if (r->wait.lookup) {
        r->wait.lookup->request = nullptr;
        op_cancel(&r->wait.lookup->topic.op);
        r->wait.lookup = nullptr;
    }

    if (!r->wait.has_missed || r->request.op.status != ST_CANCELED)
        return;
    for (struct request_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (p->settled || part_known_end(p) <= p->offset)
            continue;

        request_part_fail(p, ST_UNAVAILABLE);
        p->is_abandoned = p->was_withheld = true;
    }
}
