/*
 * Waits for records. There are two ways, and all watches share their requests:
 *
 *   at the server  each part listens to a SHARED_WAIT at the known end (0.12). Its messages go to the page
 *                  cache. It outlasts the watch, and serves the client's next Fetch, too (D2-42).
 *   by metadata    otherwise all watches read the metadata at the same moments, 100 ms apart. An append
 *                  through this gateway wakes the watches of its partition, and only their loops (D2-41).
 *                  This also serves the topics for which no wait is left (D2-97).
 *
 *   iggy_watch_op -> topic_listen -> part_on_heard -> watch_on_review -+-> watch_end -> watch_on_finished
 *                 -> watch_check -> watch_on_metadata -----------------+
 *
 * Both ways only raise the known ends, and watch_is_met judges those. A partition with an error is not waited
 * for: it would end each watch at once (D2-40). One that is unavailable is requested again after a pause.
 */
#include <sys/param.h>
#include <xxhash.h>

#include "backend/iggy/fetch/fetch.h"
#include "backend/iggy/fetch/fetch_loop.h"
#include "backend/iggy/fetch/reads.h"
#include "base/mem.h"
#include "net/loop.h"

#define WAIT_BYTES_MAX ((int64_t)256 * 1024) /* of the answer to a wait */

/* The gateway's limit on waits for quiet topics, each renewed after LONG_WAIT_MS. A listing serves the rest. */
#define QUIET_WAITS_MAX 720
#define QUIET_AFTER_MS  ((int64_t)300000) /* without a new message */

struct watched_part {
    struct link link;            /* in the bucket */
    struct watch_bucket *bucket; /* NULL: appends do not wake the part */
    struct read_part *part;

    /* The records from the part's offset that a watch for many bytes has counted in the page cache. */
    int64_t counted_next, counted_bytes;
};

struct watched_topic {
    bool by_metadata; /* the watch reads the topic's metadata */
    bool has_heard;   /* a wait at the server has ended, and the watch needs the next one */
};

/* One backend_watch. */
struct watch {
    struct link link; /* among the watches that one append wakes */
    struct backend_watch *call;
    struct reading *reading;
    struct timer deadline;
    struct timer retry;  /* ends the watch, so that the read asks again */
    struct timer tick;   /* the next watch_check */
    struct timer review; /* after waits at the server have ended */
    bool ended;
    enum status outcome;
    struct op finished;         /* posted when nothing is in flight */
    int32_t lookups, listeners; /* in flight */
    bool has_ticked;

    /* One for each topic and part of the reading. The topics follow the parts in the same allocation. */
    struct watched_topic *topics;
    struct watched_part parts[];
};

static struct watched_topic *watched_topic_of(struct watch *w, const struct read_topic *t) {
    assert(t->reading == w->reading);
    return &w->topics[t - w->reading->topics];
}

static struct watched_part *watched_part_of(struct watch *w, const struct read_part *p) {
    assert(p->topic->reading == w->reading);
    return &w->parts[p - w->reading->parts];
}

/* Kafka ends a Fetch for these errors, and waits despite the others (D2-40). */
static bool status_ends_wait(enum status st) {
    return st == ST_NOT_FOUND || st == ST_UNKNOWN_ID || st == ST_OUT_OF_RANGE || st == ST_DENIED;
}

/* ---- watches by partition ---- */

/* The name decides and not the id, so that an append to a recreated topic wakes the watches of the old one. */
static uint64_t name_hash(struct str name) {
    return XXH3_64bits(name.ptr, (size_t)name.len);
}

static struct watch_bucket *bucket_of(const struct bridge_loop *l, uint64_t hash, int32_t partition) {
    return &l->fetch->watched[(hash + (uint32_t)partition) % WATCH_BUCKETS];
}

/*
 * Lets appends wake the parts of a topic, as soon as metadata give its name. watch_is_met must follow: an
 * append raises the known end before it reads the counts, so either it finds the part, or the watch that end.
 */
static void topic_subscribe(struct watch *w, struct read_topic *t) {
    if (w->ended || !t->metadata || watched_part_of(w, t->parts)->bucket)
        return;

    const uint64_t hash = name_hash(t->metadata->name);
    for (struct read_part *p = t->parts; p < t->parts + t->parts_count; p++) {
        struct watched_part *watched = watched_part_of(w, p);
        watched->part = p;
        watched->bucket = bucket_of(w->reading->loop, hash, p->call->partition);
        if (atomic_fetch_add(&watched->bucket->parts_count, 1) == 0)
            list_init(&watched->bucket->parts);
        list_push_tail(&watched->bucket->parts, &watched->link);
    }
}

static void watch_unsubscribe(struct watch *w) {
    for (struct watched_part *p = w->parts; p < w->parts + w->reading->parts_count; p++) {
        if (!p->bucket)
            continue;
        list_remove(&p->link);
        atomic_fetch_sub(&p->bucket->parts_count, 1);
    }
}

/* ---- the end ---- */

static void watch_on_finished(struct op *op) {
    struct watch *w = container_of(op, struct watch, finished);
    struct backend_watch *call = w->call;
    struct reading *r = w->reading;
    enum status outcome = w->outcome;
    r->watch = NULL;
    call->backend_state = NULL;
    mem_free(w);
    op_complete(&call->op, outcome);
}

static void watch_finish_if_idle(struct watch *w) {
    if (!w->ended || w->lookups > 0 || w->listeners > 0 || w->finished.done) /* done: it was posted */
        return;
    op_init(&w->finished, w->reading->loop->loop, watch_on_finished);
    loop_post(&w->finished);
}

/* The first outcome counts. */
static void watch_end(struct watch *w, enum status outcome) {
    struct reading *r = w->reading;
    struct timers *timers = loop_timers(r->loop->loop);
    if (w->ended)
        return;
    w->ended = true;
    w->outcome = outcome;
    watch_unsubscribe(w);
    timer_clear(timers, &w->deadline);
    timer_clear(timers, &w->retry);
    timer_clear(timers, &w->tick);
    timer_clear(timers, &w->review);

    for (struct read_topic *t = r->topics; w->lookups > 0 && t < r->topics + r->topics_count; t++)
        if (watched_topic_of(w, t)->by_metadata)
            op_cancel(&t->lookup.op);
    for (struct read_part *p = r->parts; w->listeners > 0 && p < r->parts + r->parts_count; p++) {
        if (p->state == PART_LISTENING)
            read_part_leave(p);
        if (p->state == PART_LISTENING && !p->is_waiting) {
            read_part_move(p, PART_IDLE);
            w->listeners--;
        }
    }
    watch_finish_if_idle(w);
}

static void watch_on_deadline(struct timer *t) {
    watch_end(container_of(t, struct watch, deadline), ST_TIMED_OUT);
}

static void watch_on_cancel(struct op *op) {
    struct backend_watch *call = container_of(op, struct backend_watch, op);
    if (call->backend_state)
        watch_end(call->backend_state, ST_CANCELED);
}

static void watch_on_retry(struct timer *t) {
    watch_end(container_of(t, struct watch, retry), ST_OK);
}

void watch_on_answer(struct watch *w) {
    watch_end(w, ST_OK);
}

/* A timer that is set keeps its time. */
static void watch_set(struct watch *w, struct timer *timer, timer_fn *then, int64_t after_ms) {
    struct loop *loop = w->reading->loop->loop;
    if (!w->ended && timer->place == 0 &&
        timer_set(loop_timers(loop), timer, then, loop_now_ms(loop) + after_ms))
        watch_end(w, ST_TIMED_OUT);
}

static void watch_retry_later(struct watch *w) {
    watch_set(w, &w->retry, watch_on_retry, METADATA_FRESH_MS);
}

/* ---- what the known ends show ---- */

static bool part_is_watched(const struct read_part *p) {
    return !p->status && (p->state == PART_IDLE || p->state == PART_LISTENING);
}

/*
 * The size of the messages that a read would return. *fails_out: whether it would fail. If the last read has
 * contradicted the metadata, they count only after a pause, because they may stay wrong for long.
 */
static int64_t part_bytes(struct watch *w, const struct read_part *p, bool *fails_out) {
    const struct topic_metadata *m = p->topic->metadata;
    const int64_t offset = p->call->offset;
    if (!part_is_watched(p) || (p->unconfirmed && !w->has_ticked))
        return 0;

    const struct partition_metadata *seen = read_part_exists(p) ? &m->partitions[p->call->partition] : NULL;
    const bool is_unchanged = seen && p->is_ahead && p->shown_end == metadata_end(seen);
    *fails_out |= w->has_ticked && watched_topic_of(w, p->topic)->by_metadata && !is_unchanged &&
                  (!seen || p->is_ahead || offset > metadata_end(seen));
    const struct known_end known = seen ? read_part_end(p) : (struct known_end){0};
    if (offset >= known.offset)
        return 0;
    if (w->call->bytes_min <= 1)
        return 1;

    struct watched_part *watched = watched_part_of(w, p);
    const int64_t bytes_max = MIN(p->call->bytes_max, w->call->bytes_min);
    struct page_place at = read_part_place(p, watched->counted_next, &known);
    if (at.offset < at.end && watched->counted_bytes < bytes_max)
        watched->counted_bytes += page_count_bytes(w->reading->loop->bridge->pages, &at, bytes_max);
    watched->counted_next = at.offset;

    const int64_t others = MIN(MAX(at.end - at.offset, 0), INT32_MAX);
    return MIN(watched->counted_bytes + others * metadata_message_bytes(seen), bytes_max);
}

/* Whether there are enough messages, or an error. */
static bool watch_is_met(struct watch *w) {
    struct reading *r = w->reading;
    int64_t bytes = 0;
    bool fails = false;
    for (struct read_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        const int64_t part = part_bytes(w, p, &fails);
        p->woken = part > 0 || (p->unconfirmed && !w->has_ticked);
        bytes += part;
    }
    return fails || (bytes > 0 && bytes >= MIN(w->call->bytes_min, r->call->bytes_max));
}

/* ---- waiting at the server ---- */

static void part_on_heard(struct op *op);

/*
 * Whether a new wait may begin for a topic, if its partition has this end (D2-98). In a cluster, a topic
 * without a wait needs as many requests as one with a wait (D2-99).
 */
static bool topic_may_wait(const struct read_topic *t, const struct known_end *known) {
    struct bridge_loop *l = t->reading->loop;
    const int64_t grown_ms = MAX(t->metadata->grown_ms, known->risen_us / 1000);
    const bool is_quiet = grown_ms == 0 || loop_now_ms(l->loop) - grown_ms > QUIET_AFTER_MS;
    if (is_quiet && l->bridge->waits_count >= QUIET_WAITS_MAX && t->reading->nodes_count == 1 &&
        listing_replaces_wait(l, t->metadata))
        return false;

    return iggy_router_may_wait(l->router);
}

/* Lets the server wait for the next message of each part. Returns false if that is not possible. */
static bool topic_listen(struct watch *w, struct read_topic *t) {
    struct reading *r = w->reading;
    struct link led;
    bool is_possible = true;
    list_init(&led);
    for (struct read_part *p = t->parts; is_possible && p < t->parts + t->parts_count; p++) {
        is_possible = read_part_exists(p) && metadata_fetches(t->metadata) && !p->is_ahead && !p->unconfirmed;
        if (!is_possible || p->status || p->state != PART_IDLE)
            continue;

        const struct known_end known = read_part_end(p);
        p->claim.place = read_part_place(p, known.offset, &known);
        p->claim.size = (struct page_size){.bytes = WAIT_BYTES_MAX};
        op_init(&p->claim.op, r->loop->loop, part_on_heard);
        is_possible = page_listen(r->loop->bridge->pages, &p->claim, topic_may_wait(t, &known) ? &led : NULL);
        t->metadata->lacks_wait = !is_possible;
        if (!is_possible)
            break;

        read_part_move(p, PART_LISTENING);
        p->is_waiting = true;
        r->pending++;
        w->listeners++;
    }

    struct request_terms terms = read_topic_terms(t);
    terms.bytes_max = WAIT_BYTES_MAX;
    terms.began_ms = loop_now_ms(r->loop->loop);
    if (!list_empty(&led))
        page_requests_start(&terms, &led);
    return is_possible;
}

static void watch_on_review(struct timer *timer) {
    struct watch *w = container_of(timer, struct watch, review);
    const struct reading *r = w->reading;
    if (watch_is_met(w))
        watch_end(w, ST_OK);

    for (struct read_topic *t = r->topics; !w->ended && t < r->topics + r->topics_count; t++) {
        struct watched_topic *watched = watched_topic_of(w, t);
        if (watched->has_heard && !watched->by_metadata && !topic_listen(w, t))
            watch_retry_later(w);
        watched->has_heard = false;
    }
}

/* The next round asks for a part whose wait has failed, and so finds out what the client must be told. */
static void part_on_heard(struct op *op) {
    struct read_part *p = container_of(op, struct read_part, claim.op);
    const struct page_outcome *heard = &p->claim.outcome;
    struct reading *r = p->topic->reading;
    struct watch *w = r->watch;
    p->is_waiting = false;
    r->pending--;
    w->listeners--;
    read_part_move(p, PART_IDLE);

    p->ask_anyway |= heard->status || heard->is_ahead;
    p->begins_alone = heard->was_withheld;
    if (heard->was_withheld)
        reading_note_delay(r);

    if (status_ends_wait(heard->status) || heard->is_outdated || heard->was_withheld) {
        watch_end(w, ST_OK);
    } else if (p->ask_anyway) {
        watch_retry_later(w);
    } else if (w->call->bytes_min <= 1 && heard->end > p->call->offset) {
        p->woken = true;
        watch_end(w, ST_OK);
    } else {
        watched_topic_of(w, p->topic)->has_heard = true;
        watch_set(w, &w->review, watch_on_review, 0);
    }
    watch_finish_if_idle(w);
}

/* ---- waiting by metadata ---- */

static void watch_check(struct watch *w);

static void watch_on_tick(struct timer *t) {
    struct watch *w = container_of(t, struct watch, tick);
    w->has_ticked = true;
    watch_check(w);
}

static void watch_on_checked(struct watch *w) {
    const int64_t now_ms = loop_now_ms(w->reading->loop->loop);
    if (watch_is_met(w))
        watch_end(w, ST_OK);
    else
        watch_set(w, &w->tick, watch_on_tick, METADATA_FRESH_MS - now_ms % METADATA_FRESH_MS);
}

static void watch_on_metadata(struct op *op) {
    struct read_topic *t = container_of(op, struct read_topic, lookup.op);
    struct watch *w = t->reading->watch;
    t->reading->pending--;
    w->lookups--;
    if (status_ends_wait(read_topic_take_lookup(t)) || t->lookup.must_poll)
        watch_end(w, ST_OK);

    topic_subscribe(w, t);
    if (w->lookups == 0 && !w->ended)
        watch_on_checked(w);
    watch_finish_if_idle(w);
}

/*
 * Metadata since the last tick of the loop will do. But another writer that has just been seen is likely to
 * write again, and the size of new messages is known only from newer metadata.
 */
static int64_t topic_newer_than_ms(const struct watch *w, const struct read_topic *t, int64_t now_ms) {
    int64_t newer_than_ms = now_ms - now_ms % METADATA_FRESH_MS - 1;
    for (const struct read_part *p = t->parts; p < t->parts + t->parts_count; p++) {
        const struct known_end known = read_part_exists(p) ? read_part_end(p) : (struct known_end){0};
        newer_than_ms = MAX(newer_than_ms, known.found_us / 1000);
        if (w->call->bytes_min > 1 && p->call->offset < known.offset)
            newer_than_ms = MAX(newer_than_ms, known.checked_us / 1000);
    }
    return newer_than_ms;
}

/* Reads the metadata of all topics that do not wait at the server. */
static void watch_check(struct watch *w) {
    const struct reading *r = w->reading;
    const int64_t now_ms = loop_now_ms(r->loop->loop);
    if (w->ended || w->lookups > 0)
        return;

    for (struct read_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        if (!watched_topic_of(w, t)->by_metadata)
            continue;
        if (!read_topic_look_up(t, NULL, topic_newer_than_ms(w, t, now_ms), now_ms + CALL_MS,
                                watch_on_metadata))
            w->lookups++;
        topic_subscribe(w, t);
    }

    if (w->lookups == 0)
        watch_on_checked(w);
    else if (w->call->bytes_min <= 1 && !w->has_ticked && watch_is_met(w))
        watch_end(w, ST_OK);
}

static void loop_appended(struct bridge_loop *l, struct str name, int32_t partition, bool is_end_known) {
    struct watch_bucket *bucket = bucket_of(l, name_hash(name), partition);
    if (atomic_load(&bucket->parts_count) == 0)
        return;

    /* A watch that ends leaves the bucket, perhaps with several parts. So none ends during this pass. */
    struct link woken;
    list_init(&woken);
    for (struct link *at = bucket->parts.next; at != &bucket->parts; at = at->next) {
        struct read_part *p = container_of(at, struct watched_part, link)->part;
        struct watch *w = p->topic->reading->watch;
        assert(w && !w->ended);
        if (p->call->partition != partition || !str_equal(p->topic->metadata->name, name))
            continue;

        p->topic->is_appended = true;
        p->ask_anyway |= !is_end_known;
        if (!link_in_list(&w->link))
            list_push_tail(&woken, &w->link);
    }

    for (struct link *at; (at = list_pop_head(&woken));) {
        struct watch *w = container_of(at, struct watch, link);
        if (w->call->bytes_min <= 1)
            watch_end(w, ST_OK);
        else
            watch_check(w);
    }
}

static void loop_appended_at_end(struct bridge_loop *l, struct str name, int32_t partition) {
    loop_appended(l, name, partition, true);
}

static void loop_appended_somewhere(struct bridge_loop *l, struct str name, int32_t partition) {
    loop_appended(l, name, partition, false);
}

bool watches_exist(const struct bridge *b, struct str topic, int32_t partition) {
    const uint64_t hash = name_hash(topic);
    for (int i = 0; i < b->settings.loops_count; i++)
        if (atomic_load(&bucket_of(&b->per_loop[i], hash, partition)->parts_count) > 0)
            return true;
    return false;
}

void watches_wake(struct bridge *b, struct str topic, int32_t partition, bool is_end_known) {
    const uint64_t hash = name_hash(topic);
    for (int i = 0; i < b->settings.loops_count; i++)
        if (atomic_load(&bucket_of(&b->per_loop[i], hash, partition)->parts_count) > 0)
            bridge_run_on(&b->per_loop[i], is_end_known ? loop_appended_at_end : loop_appended_somewhere,
                          topic, partition);
}

/* ---- the beginning ---- */

/* The metadata of a topic with a late part belong to that part, whose answer ends the watch. */
static void topic_watch(struct watch *w, struct read_topic *t) {
    bool is_late = false;
    for (struct read_part *p = t->parts; p < t->parts + t->parts_count; p++) {
        watched_part_of(w, p)->counted_next = p->call->offset;
        is_late |= p->state == PART_LATE;
        if (p->state == PART_ANSWERED)
            watch_end(w, ST_OK);
        else if (p->state == PART_IDLE && p->status == ST_UNAVAILABLE)
            watch_retry_later(w);
    }

    if (w->ended || topic_listen(w, t))
        return;
    if (is_late)
        watch_retry_later(w);
    else
        watched_topic_of(w, t)->by_metadata = true;
}

/* NULL: no memory. */
static struct watch *watch_new(struct reading *r) {
    const size_t parts_bytes = (size_t)r->parts_count * sizeof(struct watched_part);
    const size_t topics_bytes = (size_t)r->topics_count * sizeof(struct watched_topic);
    struct watch *w = mem_take_zeroed(1, sizeof *w + parts_bytes + topics_bytes);
    if (!w)
        return NULL;

    w->reading = r;
    w->topics = (struct watched_topic *)&w->parts[r->parts_count];
    return w;
}

void iggy_watch_op(struct backend *backend, struct backend_watch *call) {
    struct reading *r = call->read->backend_state;
    struct bridge_loop *l = bridge_here(bridge_of(backend));
    struct watch *w = NULL;
    op_start(&call->op, watch_on_cancel);
    call->backend_state = NULL;
    if (r)
        reading_drop_records(r);
    if (r && call->deadline_ms > loop_now_ms(l->loop))
        w = watch_new(r);
    if (!w) {
        op_complete(&call->op, ST_TIMED_OUT);
        return;
    }

    w->call = call;
    r->watch = w;
    r->has_watched = true;
    call->backend_state = w;
    watch_set(w, &w->deadline, watch_on_deadline, call->deadline_ms - loop_now_ms(l->loop));

    bool by_metadata = false;
    for (struct read_topic *t = r->topics; !w->ended && t < r->topics + r->topics_count; t++) {
        topic_watch(w, t);
        by_metadata |= watched_topic_of(w, t)->by_metadata;
    }

    if (by_metadata && !w->ended)
        watch_check(w);
    else if (!w->ended && watch_is_met(w))
        watch_end(w, ST_OK);
}
