/*
 * Waits for records. There are two ways:
 *
 *   at the server    a FetchMessages for each group (0.12.1) waits for messages. Its answer serves the next round of the read. If the client
 *                    waits for any record, the request may wait longer than the watch (long_waits.h).
 *   by metadata      otherwise the topic's metadata are read every 100 ms (D2-41, D2-42). An append through this gateway wakes these watches.
 *
 *   iggy_watch_op -> topic_wait -> watch_on_answer ---------------------+-> watch_end -> [nothing in flight] watch_on_finished
 *                 -> watch_check -> watch_on_metadata ------------------+
 *
 * A partition with an error is not waited for: it would end each watch at once (D2-40). A partition that is unavailable is requested again after
 * a pause.
 */
#include "backend/iggy/fetch/long_waits.h"
#include "base/clock.h"
#include "base/mem.h"
#include "net/loop.h"

#define FETCH_TOPICS_MAX  4 /* for each node, in a watch whose requests end with it */
#define FETCH_WAIT_MS_MAX ((int64_t)60000)
#define FETCH_BYTES_MIN   ((int64_t)256 * 1024) /* of an answer */
#define ANSWER_LATE_MS    ((int64_t)50) /* the server's answer may arrive this long after the deadline */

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
    struct op finished; /* posted when nothing is in flight */
    int32_t lookups;    /* in flight */
    int32_t checks;     /* that were begun */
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
    if (!w->ended || w->lookups > 0 || w->finished.done) /* done: it was posted */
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
    for (struct read_topic *t = NULL; (t = reading_next(w->reading, t));) {
        if (t->state == TOPIC_WAITING && !t->is_long)
            read_topic_cancel(t);
        else if (t->by_metadata)
            op_cancel(&t->lookup.op);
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

/* How many messages to wait for: about bytes_min bytes, and more than the last answer had. */
static uint32_t topic_count_min(const struct read_topic *t, int64_t bytes_min) {
    int64_t message_bytes = t->message_bytes, last_count = 0;
    if (bytes_min <= 1)
        return 1;
    if (message_bytes == 0)
        message_bytes = metadata_message_bytes(&t->metadata->partitions[t->parts[0].partition]);
    for (int32_t i = 0; i < t->parts_count; i++)
        last_count += t->parts[i].status ? 0 : t->parts[i].page.count;
    int64_t count = bytes_min / message_bytes;
    count = count > last_count ? count : last_count + 1;
    return (uint32_t)(count > INT32_MAX ? INT32_MAX : count);
}

/* A wait that ends with the watch. */
static struct fetch_terms topic_terms(const struct watch *w, const struct read_topic *t) {
    int64_t wait_ms = w->call->deadline_ms - loop_now_ms(w->loop->loop);
    int64_t bytes_min = w->call->bytes_min;
    int64_t bytes = bytes_min < t->bytes_max / 2 ? bytes_min * 2 : t->bytes_max;
    bytes = bytes > FETCH_BYTES_MIN ? bytes : FETCH_BYTES_MIN;
    return (struct fetch_terms){
        .wait_ms = wait_ms < 0                   ? 0
                   : wait_ms < FETCH_WAIT_MS_MAX ? wait_ms
                                                 : FETCH_WAIT_MS_MAX,
        .min_count = topic_count_min(t, bytes_min),
        .bytes_max = bytes < t->bytes_max ? bytes : t->bytes_max,
    };
}

/* Lets the server wait for messages of a group. Returns false if that is not possible. */
static bool topic_wait(struct watch *w, struct read_topic *t) {
    int32_t good = 0, nodes = iggy_cluster_nodes_count(w->loop->bridge->settings.cluster);
    for (int32_t i = 0; i < t->parts_count; i++) {
        if (!read_part_exists(&t->parts[i]) || !metadata_fetches(t->metadata))
            return false;
        good += !t->parts[i].status;
    }
    if (good == 0)
        return true; /* there is nothing to wait for */

    /* A request that waits for the next message of every part can go on after this watch. */
    t->is_long = w->reading->call->comes_back && good == t->parts_count;
    if ((!t->is_long && w->reading->topics_count > FETCH_TOPICS_MAX * nodes) ||
        !iggy_router_may_wait(w->loop->router))
        return false;
    const struct fetch_terms terms =
        t->is_long ? (struct fetch_terms){LONG_WAIT_MS, 1, FETCH_BYTES_MIN} : topic_terms(w, t);

    read_topic_drop_answer(t);
    for (int32_t i = 0; i < t->parts_count; i++)
        if (!t->parts[i].status)
            read_part_reset(&t->parts[i]);
    t->refreshed = false;
    t->tries = 0;
    t->began_ms = loop_now_ms(w->loop->loop);
    t->deadline_ms = t->began_ms + terms.wait_ms + CALL_MS;
    t->state = fetch_start(t, &terms) ? TOPIC_WAITING : TOPIC_IDLE;
    return t->state == TOPIC_WAITING;
}

/* Whether the server will answer a request at the deadline of the watch. */
static bool watch_expects_answer(const struct watch *w) {
    for (const struct read_topic *t = NULL; (t = reading_next(w->reading, t));)
        if (t->state == TOPIC_WAITING && !t->is_long)
            return true;
    return false;
}

void watch_on_answer(struct watch *w, struct read_topic *t) {
    bool ends = false, messages = false;
    if (w->ended)
        return; /* the next read uses the answer */
    for (int32_t i = 0; t->state == TOPIC_ANSWERED && i < t->parts_count; i++) {
        ends |= status_ends_wait(t->parts[i].status);
        messages |= !t->parts[i].status && t->parts[i].page.messages.len > 0;
    }

    int64_t now_ms = loop_now_ms(w->loop->loop), bytes = messages ? reading_bytes(w->reading) : 0;
    bool in_time = now_ms < w->call->deadline_ms;
    bool wants_more = bytes < w->call->bytes_min && bytes < t->bytes_max;
    if (ends || messages) {
        if (ends || !wants_more || !in_time || !topic_wait(w, t))
            watch_end(w, ST_OK);
    } else if (!in_time) {
        if (!watch_expects_answer(w))
            watch_end(w, ST_TIMED_OUT);
    } else if (now_ms - t->began_ms >= METADATA_FRESH_MS && w->call->deadline_ms - now_ms > ANSWER_LATE_MS) {
        watch_end(w, ST_OK); /* the next watch begins a new request */
    } else {
        watch_pause(w, &w->retry, watch_on_retry);
    }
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
    bool first = w->checks <= 1;
    if (p->status || (first && p->unconfirmed))
        return 0;
    const struct partition_metadata *seen = read_part_exists(p) ? &metadata->partitions[p->partition] : NULL;
    *fails_out |= !first && (!seen || p->offset > metadata_end(seen));
    if (!seen)
        return 0;

    int64_t end = ends_get(w->loop->bridge->ends, metadata, p->partition).offset;
    int64_t bytes = metadata_bytes_from(seen, p->offset, end);
    return bytes < p->bytes_max ? bytes : p->bytes_max;
}

/* Whether the metadata show enough messages, or an error. */
static bool watch_is_met(struct watch *w) {
    int64_t bytes = 0;
    bool fails = false;
    for (struct read_topic *t = NULL; (t = reading_next(w->reading, t));) {
        for (int32_t k = 0; t->by_metadata && k < t->parts_count; k++) {
            int64_t part = part_bytes(w, &t->parts[k], &fails);
            t->parts[k].woken = part > 0;
            bytes += part;
        }
    }
    return fails || (bytes > 0 && bytes >= w->call->bytes_min);
}

static void watch_on_metadata(struct op *op) {
    struct read_topic *t = container_of(op, struct read_topic, lookup.op);
    struct watch *w = t->reading->watch;
    w->lookups--;
    if (!op->status)
        read_topic_set_metadata(t, t->lookup.metadata);
    if (status_ends_wait(op->status) || (w->lookups == 0 && watch_is_met(w)))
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
    for (struct read_topic *t = NULL; (t = reading_next(w->reading, t));) {
        if (!t->by_metadata)
            continue;
        w->lookups++;
        read_topic_look_up(t, now_ms, now_ms + CALL_MS, watch_on_metadata);
    }
}

static void loop_appended(struct bridge_loop *l, struct str name, int32_t partition) {
    for (struct link *at = l->watches.next, *next; at != &l->watches; at = next) {
        struct watch *w = container_of(at, struct watch, link);
        bool concerned = false;
        next = at->next;
        for (struct read_topic *t = NULL; (t = reading_next(w->reading, t));) {
            bool is_topic = t->by_metadata && t->metadata && str_equal(t->metadata->name, name);
            for (int32_t i = 0; is_topic && i < t->parts_count; i++)
                if (t->parts[i].partition == partition)
                    concerned = t->parts[i].ask_anyway = true;
        }
        if (concerned && w->call->bytes_min <= 1)
            watch_end(w, ST_OK);
        else if (concerned)
            watch_check(w);
    }
}

void bridge_appended(struct bridge *b, const struct topic_metadata *metadata, int32_t partition,
                     const struct iggy_request *send, int64_t base, int64_t count) {
    if (base >= 0 && base <= INT64_MAX - count) {
        const struct end_report report = {send->version < IGGY_0_12_0 ? END_WRITE : END_MAYBE_REPEAT,
                                          send->began_us, clock_us(), .end = base + count, .first = base};
        (void)ends_report(b->ends, metadata, partition, &report);
    }

    for (int i = 0; i < b->settings.loops_count; i++)
        if (atomic_load(&b->per_loop[i].watches_count) > 0)
            bridge_run_on(&b->per_loop[i], loop_appended, metadata->name, partition);
}

/* ---- the beginning ---- */

void iggy_watch_op(struct backend *backend, struct backend_watch *call) {
    struct reading *r = call->read->backend_state;
    struct bridge_loop *l = bridge_here(bridge_of(backend));
    struct watch *w = NULL;
    bool by_metadata = false, unavailable = false;
    op_start(&call->op, watch_on_cancel);
    call->backend_state = NULL;
    if (r)
        reading_drop_records(r);
    if (r && call->deadline_ms > loop_now_ms(l->loop))
        w = mem_take_zeroed(1, sizeof *w);
    if (!w) {
        op_complete(&call->op, ST_TIMED_OUT);
        return;
    }
    w->loop = l;
    w->call = call;
    w->reading = r;
    r->watch = w;
    call->backend_state = w;
    for (struct read_topic *t = NULL; (t = reading_next(r, t));) {
        /* A late group may have ended without an answer since the round. */
        bool was_read = t->state == TOPIC_IDLE && r->results[t->parts[0].index].part;
        unavailable |= t->state == TOPIC_IDLE && !was_read;
        for (int32_t i = 0; was_read && i < t->parts_count; i++)
            unavailable |= t->parts[i].status == ST_UNAVAILABLE;

        t->by_metadata = was_read && !topic_wait(w, t);
        by_metadata |= t->by_metadata;
    }
    int64_t late_ms = by_metadata || !watch_expects_answer(w) ? 0 : ANSWER_LATE_MS;
    if (timer_set(loop_timers(l->loop), &w->deadline, watch_on_deadline, call->deadline_ms + late_ms)) {
        watch_end(w, ST_TIMED_OUT);
    } else if (by_metadata) {
        list_push_tail(&l->watches, &w->link);
        atomic_fetch_add(&l->watches_count, 1);
        watch_check(w);
    }
    if (unavailable)
        watch_pause(w, &w->retry, watch_on_retry);
    for (struct read_topic *t = NULL; (t = reading_next(r, t));)
        if (t->state == TOPIC_ANSWERED)
            watch_on_answer(w, t);
}
