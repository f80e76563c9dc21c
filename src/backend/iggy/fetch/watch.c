/*
 * Waits for records. There are two ways:
 *
 *   at the server    a FetchMessages for each topic (0.12.1) waits for messages. Its answer serves the next round of the read. If the client
 *                    waits for any record, the request may wait longer than the watch (long_waits.h).
 *   by metadata      otherwise the topic's metadata are read every 100 ms (D2-41, D2-42). An append through this gateway wakes these watches.
 *
 *   iggy_watch_op -> topic_wait -> watch_on_fetch, watch_on_long_wait --+-> watch_end -> [nothing in flight] watch_on_finished
 *                 -> watch_check -> watch_on_metadata ------------------+
 *
 * A partition with an error is not waited for: it would end each watch at once (D2-40). A partition that is unavailable is requested again after
 * a pause.
 */
#include "backend/iggy/fetch/long_waits.h"
#include "base/mem.h"
#include "net/loop.h"

#define FETCH_TOPICS_MAX  4 /* in a watch with a FetchMessages for each topic */
#define FETCH_WAIT_MS_MAX ((int64_t)60000)
#define FETCH_BYTES_MIN   ((int64_t)256 * 1024) /* of an answer */
#define ANSWER_LATE_MS    ((int64_t)50) /* the server's answer may arrive this long after the deadline */

struct watch_topic {
    struct watch *watch;
    bool by_metadata;
    struct topic_lookup lookup;
};

/* One backend_watch. */
struct watch {
    struct link link; /* in loop->watches while it waits by metadata */
    struct bridge_loop *loop;
    struct backend_watch *call;
    struct reading *reading;
    struct timer deadline;
    struct timer retry; /* ends the watch, so that the read asks again */
    struct timer tick;  /* the next watch_check */
    bool ended;
    enum status outcome;
    struct op finished;       /* posted when nothing is in flight */
    int32_t fetches, lookups; /* in flight */
    int32_t checks;           /* that were begun */
    struct watch_topic topics[];
};

/* ---- the end ---- */

static void watch_on_finished(struct op *op) {
    struct watch *w = container_of(op, struct watch, finished);
    struct backend_watch *call = w->call;
    enum status outcome = w->outcome;
    w->reading->watch = NULL;
    call->backend_state = NULL;
    mem_free(w);
    op_complete(&call->op, outcome);
}

static void watch_finish_if_idle(struct watch *w) {
    if (!w->ended || w->fetches + w->lookups > 0 || w->finished.done) /* done: it was posted */
        return;
    op_init(&w->finished, w->loop->loop, watch_on_finished);
    loop_post(&w->finished);
}

/* The first outcome counts. */
static void watch_end(struct watch *w, enum status outcome) {
    struct timers *timers = loop_timers(w->loop->loop);
    if (w->ended)
        return;
    w->ended = true;
    w->outcome = outcome;
    if (link_in_list(&w->link)) {
        list_remove(&w->link);
        atomic_fetch_sub(&w->loop->watches_count, 1);
    }
    timer_clear(timers, &w->deadline);
    timer_clear(timers, &w->retry);
    timer_clear(timers, &w->tick);
    for (int32_t i = 0; i < w->reading->topics_count; i++) {
        op_cancel(&w->reading->topics[i].request.op);
        op_cancel(&w->topics[i].lookup.op);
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

static void watch_pause(struct watch *w, struct timer *timer, timer_fn *then) {
    struct loop *loop = w->loop->loop;
    if (!w->ended && timer_set(loop_timers(loop), timer, then, loop_now_ms(loop) + METADATA_FRESH_MS))
        watch_end(w, ST_TIMED_OUT);
}

/* ---- waiting at the server ---- */

/* Kafka ends a Fetch for these errors, and waits despite the others (D2-40). */
static bool status_ends_wait(enum status st) {
    return st == ST_NOT_FOUND || st == ST_UNKNOWN_ID || st == ST_OUT_OF_RANGE || st == ST_DENIED;
}

static bool part_has_failed(const struct read_part *p) {
    return p->status != ST_OK && p->status != ST_UNAVAILABLE;
}

/* Prepares the parts for the next answer. Returns false if all have failed. */
static bool topic_reset(struct read_topic *t) {
    bool any = false;
    t->kept = false;
    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        p->answered = p->unclear = false;
        p->settled = part_has_failed(p);
        p->page.messages = BYTES_NULL;
        if (p->settled)
            continue;
        any = true;
        p->status = ST_OK;
        p->end = -1;
    }
    return any;
}

/* How many messages to wait for: about bytes_min bytes, and more than the last answer had. */
static uint32_t topic_count_min(const struct read_topic *t, int64_t bytes_min) {
    int64_t message_bytes = t->message_bytes, last_count = 0;
    if (bytes_min <= 1)
        return 1;
    if (message_bytes == 0)
        message_bytes = metadata_message_bytes(&t->metadata->partitions[t->parts[0].call->partition]);
    for (int32_t i = 0; i < t->parts_count; i++)
        last_count += part_has_failed(&t->parts[i]) ? 0 : t->parts[i].page.count;
    int64_t count = bytes_min / message_bytes;
    count = count > last_count ? count : last_count + 1;
    return (uint32_t)(count > INT32_MAX ? INT32_MAX : count);
}

/* A request that waits for the next message of every part can go on after this watch. Returns false if there is none. */
static bool topic_wait_long(struct watch *w, struct read_topic *t) {
    const struct fetch_terms terms = {.wait_ms = LONG_WAIT_MS, .min_count = 1, .bytes_max = FETCH_BYTES_MIN};
    if (t->wait || !w->reading->call->comes_back)
        return t->wait != NULL;
    for (int32_t i = 0; i < t->parts_count; i++)
        if (t->parts[i].status != ST_OK || t->parts[i].call->offset < 0)
            return false;
    if (topic_reset(t) && !fetch_prepare(t, &terms))
        long_wait_begin(t);
    return t->wait != NULL;
}

static void watch_on_fetch(struct op *op);

/* Lets the server wait for messages of a topic. Returns false if that is not possible. */
static bool topic_wait(struct watch *w, struct read_topic *t) {
    if (!t->metadata || !metadata_fetches(t->metadata))
        return false;
    for (int32_t i = 0; i < t->parts_count; i++)
        if (t->parts[i].call->partition < 0 ||
            (uint32_t)t->parts[i].call->partition >= t->metadata->partitions_count)
            return false;
    if (topic_wait_long(w, t))
        return true;
    if (w->reading->topics_count > FETCH_TOPICS_MAX)
        return false;
    if (!iggy_router_may_wait(w->loop->router))
        return false;
    int64_t wait_ms = w->call->deadline_ms - loop_now_ms(w->loop->loop);
    int64_t bytes_min = w->call->bytes_min, bytes_max = fetch_bytes_max(t->reading);
    int64_t bytes = bytes_min < bytes_max / 2 ? bytes_min * 2 : bytes_max;
    bytes = bytes > FETCH_BYTES_MIN ? bytes : FETCH_BYTES_MIN;
    const struct fetch_terms terms = {
        .wait_ms = wait_ms < 0                   ? 0
                   : wait_ms < FETCH_WAIT_MS_MAX ? wait_ms
                                                 : FETCH_WAIT_MS_MAX,
        .min_count = topic_count_min(t, bytes_min),
        .bytes_max = bytes < bytes_max ? bytes : bytes_max,
    };
    if (!topic_reset(t))
        return true; /* there is nothing to wait for */
    if (fetch_prepare(t, &terms))
        return false;
    iggy_request_release(&t->request);
    t->request = (struct iggy_request){.deadline_ms = w->call->deadline_ms + CALL_MS};
    w->fetches++;
    bridge_call(w->loop, &t->request, IGGY_CMD_fetch_messages, &t->fetch, watch_on_fetch);
    return true;
}

/* t->request has ended. */
static void watch_read_answer(struct watch *w, struct read_topic *t) {
    bool ends = false, unavailable = false, messages = false;
    if (t->request.op.status == ST_CANCELED) { /* by watch_end, or because the gateway stops */
        iggy_request_release(&t->request);
        watch_pause(w, &w->retry, watch_on_retry);
        return;
    }
    if (!fetch_take(t)) {
        watch_end(w, ST_OK); /* the read will refresh the metadata */
        return;
    }
    for (int32_t i = 0; i < t->parts_count; i++) {
        const struct read_part *p = &t->parts[i];
        ends |= p->settled && status_ends_wait(p->status);
        unavailable |= p->settled && p->status == ST_UNAVAILABLE;
        messages |= p->settled && p->page.messages.len > 0;
    }
    t->kept = !unavailable;
    int64_t bytes = reading_bytes(w->reading);
    bool in_time = loop_now_ms(w->loop->loop) < w->call->deadline_ms;
    bool wants_more = bytes < w->call->bytes_min && bytes < fetch_bytes_max(w->reading);
    if (ends || messages) {
        if (ends || !wants_more || !in_time || w->ended || !topic_wait(w, t))
            watch_end(w, ST_OK);
    } else if (in_time) {
        watch_pause(w, &w->retry, watch_on_retry);
    } else if (w->fetches == 0) {
        watch_end(w, ST_TIMED_OUT);
    }
}

static void watch_on_fetch(struct op *op) {
    struct read_topic *t = container_of(op, struct read_topic, request.op);
    struct watch *w = t->reading->watch;
    w->fetches--;
    watch_read_answer(w, t);
    watch_finish_if_idle(w);
}

void watch_on_long_wait(struct read_topic *t) {
    struct watch *w = t->reading->watch;
    if (!w || w->ended)
        return; /* the next read uses the answer */
    bool expired = long_wait_take(t) >= LONG_WAIT_MS;
    (void)topic_reset(t);
    watch_read_answer(w, t);
    if (expired)
        watch_end(w, ST_OK); /* the next watch begins a new request */
}

/* ---- waiting by metadata ---- */

static void watch_check(struct watch *w);

static void watch_on_tick(struct timer *t) {
    watch_check(container_of(t, struct watch, tick));
}

/*
 * The size of the messages that a read would return. *fails_out: whether it would fail. If the last read has contradicted the metadata, they count
 * only from the second check on, because they may stay wrong for long.
 */
static int64_t part_bytes(const struct watch *w, const struct read_part *p, bool *fails_out) {
    const struct topic_metadata *metadata = p->topic->metadata;
    int32_t partition = p->call->partition;
    bool first = w->checks <= 1;
    if (!metadata || partition < 0 || part_has_failed(p) || (first && (p->status || p->unconfirmed)))
        return 0;
    bool exists = (uint32_t)partition < metadata->partitions_count;
    if (!first && (!exists || p->call->offset > metadata_end(&metadata->partitions[partition])))
        *fails_out = true;
    int64_t bytes = exists ? metadata_bytes_from(&metadata->partitions[partition], p->call->offset) : 0;
    return bytes < p->call->bytes_max ? bytes : p->call->bytes_max;
}

/* Whether the metadata show enough messages, or an error. */
static bool watch_is_met(struct watch *w) {
    int64_t bytes = 0;
    bool fails = false;
    for (int32_t i = 0; i < w->reading->topics_count; i++) {
        struct read_topic *t = &w->reading->topics[i];
        for (int32_t k = 0; w->topics[i].by_metadata && k < t->parts_count; k++) {
            int64_t part = part_bytes(w, &t->parts[k], &fails);
            t->parts[k].woken = part > 0;
            bytes += part;
        }
    }
    return fails || (bytes > 0 && bytes >= w->call->bytes_min);
}

static void watch_on_metadata(struct op *op) {
    struct watch_topic *wt = container_of(op, struct watch_topic, lookup.op);
    struct watch *w = wt->watch;
    struct read_topic *t = &w->reading->topics[wt - w->topics];
    w->lookups--;
    if (!op->status) {
        metadata_unref(t->metadata);
        t->metadata = wt->lookup.metadata;
    }
    if (status_ends_wait(op->status) || watch_is_met(w))
        watch_end(w, ST_OK);
    else if (w->lookups == 0)
        watch_pause(w, &w->tick, watch_on_tick);
    watch_finish_if_idle(w);
}

/* Reads the metadata of all topics that do not wait at the server. */
static void watch_check(struct watch *w) {
    int64_t now_ms = loop_now_ms(w->loop->loop);
    if (w->ended || w->lookups > 0)
        return;
    w->checks++;
    for (int32_t i = 0; i < w->reading->topics_count; i++) {
        const struct backend_read_part *part = w->reading->topics[i].parts[0].call;
        struct watch_topic *wt = &w->topics[i];
        if (!wt->by_metadata)
            continue;
        wt->lookup = (struct topic_lookup){
            .name = part->topic, .id = part->id, .newer_than_ms = now_ms, .deadline_ms = now_ms + CALL_MS};
        w->lookups++;
        topic_look_up(w->loop, &wt->lookup, watch_on_metadata);
    }
}

static void loop_appended(struct bridge_loop *l, struct str name, int32_t partition) {
    for (struct link *at = l->watches.next, *next; at != &l->watches; at = next) {
        struct watch *w = container_of(at, struct watch, link);
        bool concerned = false;
        next = at->next;
        for (int32_t i = 0; i < w->reading->parts_count; i++) {
            struct read_part *p = &w->reading->parts[i];
            const struct topic_metadata *metadata = p->topic->metadata;
            if (p->call->partition == partition && metadata && str_equal(metadata->name, name))
                concerned = p->ask_anyway = true;
        }
        if (concerned && w->call->bytes_min <= 1)
            watch_end(w, ST_OK);
        else if (concerned)
            watch_check(w);
    }
}

void bridge_appended(struct bridge *b, const struct topic_metadata *metadata, int32_t partition,
                     int64_t end) {
    (void)end;
    for (int i = 0; i < b->settings.loops_count; i++)
        if (atomic_load(&b->per_loop[i].watches_count) > 0)
            bridge_run_on(&b->per_loop[i], loop_appended, metadata->name, partition);
}

/* ---- the beginning ---- */

void iggy_watch_op(struct backend *backend, struct backend_watch *call) {
    struct reading *r = call->read->backend_state;
    struct bridge_loop *l = bridge_here(bridge_of(backend));
    struct watch *w = NULL;
    bool by_metadata = false;
    op_start(&call->op, watch_on_cancel);
    call->backend_state = NULL;
    if (r)
        reading_drop_records(r);
    if (r && call->deadline_ms > loop_now_ms(l->loop))
        w = mem_take_zeroed(1, sizeof *w + (size_t)r->topics_count * sizeof w->topics[0]);
    if (!w) {
        op_complete(&call->op, ST_TIMED_OUT);
        return;
    }
    w->loop = l;
    w->call = call;
    w->reading = r;
    r->watch = w;
    call->backend_state = w;
    for (int32_t i = 0; i < r->topics_count; i++) {
        w->topics[i].watch = w;
        w->topics[i].by_metadata = !topic_wait(w, &r->topics[i]);
        by_metadata |= w->topics[i].by_metadata;
    }
    int64_t late_ms = by_metadata || w->fetches == 0 ? 0 : ANSWER_LATE_MS;
    if (timer_set(loop_timers(l->loop), &w->deadline, watch_on_deadline, call->deadline_ms + late_ms)) {
        watch_end(w, ST_TIMED_OUT);
    } else if (by_metadata) {
        list_push_tail(&l->watches, &w->link);
        atomic_fetch_add(&l->watches_count, 1);
        watch_check(w);
    }
    for (int32_t i = 0; i < r->topics_count; i++)
        if (r->topics[i].wait && long_wait_is_answered(&r->topics[i]))
            watch_on_long_wait(&r->topics[i]);
}
