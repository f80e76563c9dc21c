#include "backend/iggy/produce/producers.h"

#include "backend/iggy/core/abilities.h"
#include "backend/iggy/produce/lanes.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/random.h"
#include "net/loop.h"

#define SWEEP_MS 30000 /* G-3 */

/*
 * Own sessions of a loop with protocol 0.11 (G-2). There, the shared lanes join the batches of many producers,
 * which serves a crowd better than sessions that each need a login at every new primary.
 */
#define JOINING_SESSIONS_MAX 8

/* Pages in flight on one connection of the searcher, and the large ones among them. Each limit is about 8 MiB. */
#define SEARCH_PAGES_MAX       32
#define SEARCH_LARGE_PAGES_MAX 2

static struct link *bucket_of(struct producers *ps, int64_t id) {
    return &ps->ids[(uint64_t)id % PRODUCER_BUCKETS];
}

static void producer_init(struct producer *p, struct bridge_loop *l, int64_t id) {
    p->loop = l;
    p->id = id;
    list_init(&p->calls);
}

/* Other threads read the metric. */
static void count_add(struct producers *ps, int change) {
    ps->count += change;
    counter_add(&ps->loop->metrics.produce_sessions, change);
}

/* ---- closing ---- */

static void writer_close(struct producer *p) {
    if (p->id == PRODUCER_NONE) {
        iggy_writer_close(p->loop->producers->searcher);
        p->loop->producers->searcher = NULL;
    }

    iggy_writer_close(p->writer);
    p->writer = NULL;
    /* The shared producer stays, and connects again when it is used. If a conversion still runs, producers_free frees the producer. */
    if (p->id == PRODUCER_NONE || p->loop->stopping)
        return;
    list_remove(&p->use_link);
    mem_free(p);
}

static void producer_close(struct producers *ps, struct producer *p) {
    list_remove(&p->id_link);
    list_remove(&p->use_link);
    list_push_tail(&ps->closing, &p->use_link);
    count_add(ps, -1);
    writer_close(p);
}

static bool producer_is_unused(const struct producer *p, int64_t since_ms) {
    return list_empty(&p->calls) && p->lanes_count == 0 && p->used_ms <= since_ms;
}

static bool producers_keep_sessions(const struct producers *ps) {
    return protocol_writes_at_session_end(ps->loop->bridge->version);
}

static void sweep_on_time(struct timer *t);

/* Without memory for the timer, the next use of a producer tries again. */
static void sweep_start(struct producers *ps, int64_t now) {
    if (timer_set(loop_timers(ps->loop->loop), &ps->sweep, sweep_on_time, now + SWEEP_MS))
        log_line_limited(LOG_WARN, "iggy", "no memory for a timer: unused connections stay open for now");
}

static void sweep_on_time(struct timer *t) {
    struct producers *ps = container_of(t, struct producers, sweep);
    struct bridge_loop *l = ps->loop;
    int64_t now = loop_now_ms(l->loop), since = now - l->bridge->settings.produce_session_idle_ms;
    for (struct link *i = ps->used.next, *next; i != &ps->used; i = next) {
        struct producer *p = container_of(i, struct producer, use_link);
        next = i->next;
        if (producer_is_unused(p, since))
            producer_close(ps, p);
    }
    if (!producers_keep_sessions(ps) && ps->count == 0 && ps->shared.writer &&
        producer_is_unused(&ps->shared, since))
        writer_close(&ps->shared);
    sequence_gaps_sweep(&ps->sequence_gaps, now);
    record_gaps_sweep(&ps->record_gaps, now);
    if (ps->count > 0 || ps->shared.writer || ps->sequence_gaps.all || ps->record_gaps.all)
        sweep_start(ps, now);
}

/* ---- the connection for an id ---- */

/* Gives the id the session that has been unused longest (G-2). NULL: none has been unused for long enough. */
static struct producer *producer_inherit(struct producers *ps, int64_t id, int64_t now) {
    const int64_t since = now - PRODUCER_UNUSED_MS;
    for (struct link *i = ps->used.next; i != &ps->used; i = i->next) {
        struct producer *p = container_of(i, struct producer, use_link);
        if (p->used_ms > since)
            break;
        if (!producer_is_unused(p, since) || !iggy_writer_has_idle_session(p->writer))
            continue;

        p->id = id;
        list_remove(&p->id_link);
        list_push_tail(bucket_of(ps, id), &p->id_link);
        return p;
    }
    return NULL;
}

/* A new connection, if there is room or an unused one can be closed (G-2). NULL: use the shared one. */
static struct producer *producer_add(struct producers *ps, int64_t id, int64_t now) {
    /* Batches that the producer has in flight on the shared connection must not be overtaken. */
    for (const struct link *i = ps->shared.calls.next; i != &ps->shared.calls; i = i->next)
        if (container_of(i, struct producer_call, link)->producer_id == id)
            return NULL;

    struct producer *heir = producers_keep_sessions(ps) ? producer_inherit(ps, id, now) : NULL;
    if (heir)
        return heir;

    for (struct link *i = ps->used.next; ps->count >= ps->count_max && i != &ps->used;) {
        struct producer *unused = container_of(i, struct producer, use_link);
        i = i->next;
        if (producer_is_unused(unused, now - PRODUCER_UNUSED_MS))
            producer_close(ps, unused);
    }
    if (ps->count >= ps->count_max)
        return NULL;

    struct producer *p = mem_take_zeroed(1, sizeof *p);
    if (!p)
        return NULL;
    producer_init(p, ps->loop, id);
    p->writer = iggy_writer_new_spare(ps->shared.writer);
    if (!p->writer) {
        mem_free(p);
        return NULL;
    }
    list_push_tail(bucket_of(ps, id), &p->id_link);
    list_push_tail(&ps->used, &p->use_link);
    count_add(ps, 1);
    return p;
}

struct producer *producer_take(struct bridge_loop *l, int64_t id) {
    struct producers *ps = l->producers;
    int64_t now = loop_now_ms(l->loop);
    if (!ps->shared.writer)
        ps->shared.writer = iggy_writer_new(l->router);
    if (!ps->shared.writer)
        return NULL;

    struct producer *p = NULL;
    struct link *bucket = bucket_of(ps, id);
    for (struct link *i = bucket->next; !p && i != bucket; i = i->next)
        if (container_of(i, struct producer, id_link)->id == id)
            p = container_of(i, struct producer, id_link);
    if (!p && id != PRODUCER_NONE)
        p = producer_add(ps, id, now);
    if (p) {
        list_remove(&p->use_link);
        list_push_tail(&ps->used, &p->use_link);
    } else {
        p = &ps->shared;
    }
    p->used_ms = now;
    if (ps->sweep.place == 0)
        sweep_start(ps, now);
    return p;
}

struct iggy_writer *producers_searcher(struct producers *ps) {
    if (!ps->searcher && ps->shared.writer)
        ps->searcher = iggy_writer_new_limited(ps->loop->router, SEARCH_PAGES_MAX, SEARCH_LARGE_PAGES_MAX);
    return ps->searcher;
}

/* ---- the producers of a loop ---- */

enum status producers_new(struct bridge_loop *l, struct producers **out) {
    const struct iggy_backend_settings *s = &l->bridge->settings;
    struct producers *ps = mem_take_zeroed(1, sizeof *ps);
    if (!ps)
        return ST_NO_MEMORY;
    int32_t number = (int32_t)(l - l->bridge->per_loop);
    int32_t loops_count = s->loops_count - s->has_cluster_log; /* those that serve connections */
    ps->loop = l;
    ps->count_max = s->produce_sessions / loops_count + (number < s->produce_sessions % loops_count);
    if (!protocol_has_producers(l->bridge->version) && ps->count_max > JOINING_SESSIONS_MAX)
        ps->count_max = JOINING_SESSIONS_MAX;
    random_fill(&ps->record_gaps.seed, sizeof ps->record_gaps.seed);
    for (int i = 0; i < LANE_BUCKETS; i++)
        list_init(&ps->lanes[i]);
    for (int i = 0; i < LOOKUP_BUCKETS; i++)
        list_init(&ps->lookups[i]);
    for (int i = 0; i < PRODUCER_BUCKETS; i++)
        list_init(&ps->ids[i]);
    list_init(&ps->used);
    list_init(&ps->closing);
    producer_init(&ps->shared, l, PRODUCER_NONE);
    *out = ps;
    return ST_OK;
}

void producers_stop(struct producers *ps) {
    timer_clear(loop_timers(ps->loop->loop), &ps->sweep);
    while (!list_empty(&ps->used)) {
        struct producer *p = container_of(ps->used.next, struct producer, use_link);
        producer_close(ps, p);
    }
    if (ps->shared.writer)
        writer_close(&ps->shared);
    lanes_stop(ps);
}

void producers_free(struct producers *ps) {
    if (!ps)
        return;
    for (struct link *l; (l = list_pop_head(&ps->closing));)
        mem_free(container_of(l, struct producer, use_link));
    sequence_gaps_sweep(&ps->sequence_gaps, INT64_MAX);
    record_gaps_sweep(&ps->record_gaps, INT64_MAX);
    mem_free(ps);
}
