/*
 *   iggy_read_op -> read_topic_ask -> read_part_claim -> read_part_move .. -> reading_rest -> reading_respond
 *
 * A round waits only briefly for the other parts once one has its answer. Their reads go on, and serve a later
 * round or the client's next Fetch.
 */
#include <sys/param.h>

#include "backend/coordination.h"
#include "backend/iggy/core/abilities.h"
#include "backend/iggy/fetch/fetch.h"
#include "backend/iggy/fetch/reads.h"
#include "backend/iggy/pages/page_loop.h"
#include "base/clock.h"
#include "base/mem.h"
#include "net/loop.h"

#define TOPIC_BYTES_MIN ((int64_t)64 << 10)

/* The wait for a slow node: for a client that wants each record at once, and for others. */
#define PATIENCE_MS      100
#define PATIENCE_LONG_MS 1000

/* On a single server, a late partition is more likely to be slow than lost. Counted from the round's begin. */
#define PATIENCE_SINGLE_MS (ABANDON_MS + PATIENCE_LONG_MS)

/* With more reads under way on its loop, a round waits for all of its own, so that no Fetch leaves more. */
#define LATE_READS_MAX 10000

#define NEAR_US            1000 /* a shorter round trip to Iggy needs no window */
#define ROUND_TRIPS_MAX    2    /* of a usual round: for metadata, and for messages */
#define WINDOW_ROUND_TRIPS 16
#define WINDOW_US_MAX      700000 /* so that a round on a slow link ends within PATIENCE_LONG_MS */
#define DISTANT_BYTES_MAX  ((int64_t)2 << 20) /* after a larger response, only one page is prefetched */

/* ---- the distance to Iggy ---- */

struct backend_distance iggy_distance_op(struct backend *backend) {
    const int64_t round_trip_us = iggy_cluster_round_trip_us(bridge_of(backend)->settings.cluster);
    if (round_trip_us < NEAR_US)
        return (struct backend_distance){0};

    return (struct backend_distance){.wait_us = round_trip_us * ROUND_TRIPS_MAX,
                                     .window_us = MIN(round_trip_us * WINDOW_ROUND_TRIPS, WINDOW_US_MAX)};
}

/*
 * A response waits for all its partitions. So none gets a second page that would take the room of a first one.
 * With a distant Iggy, pages are also prefetched for slow consumers, so a second page would stay unread.
 */
static int32_t round_pages_ahead(const struct reading *r) {
    int64_t bytes = 0;
    for (const struct read_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if (p->state == PART_ANSWERED && p->claim.chunks.count > 0)
            bytes += MIN(p->call->bytes_max, p->topic->bytes_max);

    const int64_t bytes_max =
        r->fresh_us > PAGE_FRESH_US ? DISTANT_BYTES_MAX : PAGE_CACHE_BYTES_MAX / PAGES_AHEAD;
    return MIN(bytes, r->call->bytes_max) <= bytes_max ? PAGES_AHEAD : 1;
}

/*
 * The parts without room in this response come first in the next ones (D2-4), so their pages are prefetched
 * first (D2-71). True: those pages fill PAGES_AHEAD responses. A page for a part of this response would then
 * wait for all other parts, and could be evicted or too old by its turn.
 */
static bool round_prefetch_left_out(const struct reading *r) {
    const struct read_part *end = r->parts + r->parts_count;
    bool is_sequential = false;
    for (const struct read_part *p = r->parts; p < end; p++)
        is_sequential |= p->is_sequential;
    if (!is_sequential || r->fresh_us > PAGE_FRESH_US)
        return false;

    int64_t left_bytes = r->call->bytes_max * PAGES_AHEAD;
    for (const struct read_part *p = r->parts; p < end; p++) {
        if (p->state != PART_ANSWERED || p->status || !p->is_left_out || !read_part_exists(p))
            continue;

        /* Only a consumer that continues may get a page that is older than its Fetch (D2-45). */
        if (!p->needs.continues)
            return false;

        const struct known_end known = read_part_end(p);
        const struct page_place from = read_part_place(p, p->position.read_from, &known);
        left_bytes -= read_part_prefetch(p, &from, p->message_bytes, 1);
        if (left_bytes <= 0)
            return true;
    }
    return false;
}

/* ---- states ---- */

static void round_on_patience(struct timer *timer);

/* Without memory for the timer, the deadlines of the requests end the round. */
static void round_limit_wait(struct reading *r, int64_t due_ms) {
    if (r->patience.place == 0 || due_ms < r->patience.due_ms)
        (void)timer_set(loop_timers(r->loop->loop), &r->patience, round_on_patience, due_ms);
}

/* Polls of a topic all go to one node, so they are late only together. */
static void round_on_answer(struct reading *r, const struct read_part *p) {
    const struct read_topic *t = p->topic;
    if (p->status || r->is_served || (t->asking > 0 && !metadata_fetches(t->metadata)))
        return;

    r->is_served = true;
    const int64_t now_ms = loop_now_ms(r->loop->loop);
    if (r->nodes_count > 1)
        round_limit_wait(r, now_ms + (r->call->comes_back ? PATIENCE_MS : PATIENCE_LONG_MS));
    else if (r->is_delayed)
        round_limit_wait(r, now_ms + PATIENCE_LONG_MS);
    else if (metadata_fetches(t->metadata))
        round_limit_wait(r, MAX(now_ms + PATIENCE_LONG_MS, r->round_us / 1000 + PATIENCE_SINGLE_MS));
}

void reading_note_delay(struct reading *r) {
    r->is_delayed = true;
    if (r->in_round && r->is_served)
        round_limit_wait(r, loop_now_ms(r->loop->loop) + PATIENCE_LONG_MS);
}

void read_part_move(struct read_part *p, enum part_state to) {
    static const bool is_legal[PART_STATES][PART_STATES] = {
        [PART_IDLE] = {[PART_ASKING] = true, [PART_LISTENING] = true},
        [PART_ASKING] = {[PART_LATE] = true, [PART_ANSWERED] = true},
        [PART_LATE] = {[PART_ANSWERED] = true},
        [PART_ANSWERED] = {[PART_IDLE] = true, [PART_ASKING] = true},
        [PART_LISTENING] = {[PART_IDLE] = true},
    };
    ASSERT_ALWAYS(is_legal[p->state][to]);

    struct reading *r = p->topic->reading;
    const int32_t change = (to == PART_ASKING) - (p->state == PART_ASKING);
    p->topic->asking += change;
    r->asking += change;
    p->state = to;

    if (to == PART_ANSWERED && r->in_round)
        round_on_answer(r, p);
    else if (to == PART_ANSWERED && r->watch)
        watch_on_answer(r->watch);
}

/* ---- a round ---- */

void reading_rest(struct reading *r) {
    if (r->in_round && r->asking == 0) {
        timer_clear(loop_timers(r->loop->loop), &r->patience);
        reading_fill(r);
        if (r->asking > 0)
            round_limit_wait(r, MIN(loop_now_ms(r->loop->loop) + PATIENCE_LONG_MS, r->call->deadline_ms));
    }
    if (!r->in_round || r->asking > 0)
        return;

    r->in_round = r->is_delayed = false;
    r->pages_ahead = round_prefetch_left_out(r) ? 0 : round_pages_ahead(r);
    reading_respond(r);
}

/* A late part with records gets an error, which costs some clients a rebalance. So it has the longer time. */
static void round_on_patience(struct timer *timer) {
    struct reading *r = container_of(timer, struct reading, patience);
    const int64_t long_ms = r->round_us / 1000 + PATIENCE_LONG_MS;
    const bool is_overdue = timer->due_ms >= r->call->deadline_ms, is_early = timer->due_ms < long_ms;
    const bool may_leave = r->loop->pages->reads_count <= LATE_READS_MAX;
    for (struct read_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        const bool is_awaited =
            is_early && !p->was_late && (p->call->offset < p->least_end || p->topic->awaits_settings);
        if (p->state != PART_ASKING || !(is_overdue || (may_leave && p->topic->metadata && !is_awaited)))
            continue;
        p->is_overdue = is_overdue;
        read_part_move(p, PART_LATE);
    }

    if (r->asking > 0)
        round_limit_wait(r, is_early ? MIN(long_ms, r->call->deadline_ms) : r->call->deadline_ms);
    reading_rest(r);
}

int32_t read_topic_backlogs(const struct read_topic *t) {
    int32_t count = 0;
    for (const struct read_part *p = t->parts; p < t->parts + t->parts_count; p++)
        count += read_part_exists(p) && p->call->offset < read_part_end(p).offset;
    return count;
}

/*
 * The topics that are known to have messages share the response. FetchMessages is sent for the others, too,
 * so it gets at most twice the equal share. A topic's weight is its number of parts with messages (D2-4).
 */
static int64_t round_share(const struct reading *r, int32_t weight, int32_t backlogs, int32_t backlog_parts) {
    int32_t shares = protocol_has_fetch_messages(r->loop->bridge->version) ? (r->topics_count + 1) / 2 : 1;
    shares = shares > backlogs ? shares : backlogs;

    int64_t share = r->call->bytes_max / (shares > 1 ? shares : 1);
    if (weight > 0)
        share = share * backlogs * weight / backlog_parts;

    share = share > TOPIC_BYTES_MIN ? share : TOPIC_BYTES_MIN;
    return share < r->call->bytes_max ? share : r->call->bytes_max;
}

static void round_share_bytes(struct reading *r) {
    int32_t backlogs = 0, backlog_parts = 0;
    for (struct read_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        t->weight = r->topics_count > 1 ? read_topic_backlogs(t) : 0;
        backlogs += t->weight > 0;
        backlog_parts += t->weight;
    }

    for (struct read_topic *t = r->topics; t < r->topics + r->topics_count; t++)
        t->bytes_max = t->left_bytes = round_share(r, t->weight, backlogs, backlog_parts);
}

static void round_begin(struct reading *r) {
    assert(!r->in_round && !r->watch && r->asking == 0);
    r->in_round = true;
    r->is_served = false;
    r->led_count = 0;
    r->round_us = clock_us();
    r->nodes_count = iggy_cluster_nodes_count(r->loop->bridge->settings.cluster);
    round_share_bytes(r);

    for (struct read_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (p->state == PART_IDLE) {
            p->is_due = true;
            p->tries = p->repeats = 0;
            p->repeated_bytes = 0;
            p->claim.size.is_alone = p->begins_alone;
            p->begins_alone = false;
            *(struct page_outcome *)p = (struct page_outcome){.end = -1};
            read_part_move(p, PART_ASKING);
        }
    }
    for (struct read_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if (p->state == PART_ANSWERED)
            round_on_answer(r, p);

    for (struct read_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        t->refreshed = false;
        t->began_ms = loop_now_ms(r->loop->loop);
        if (t->asking > 0)
            read_topic_ask(t);
    }

    if (r->asking > 0)
        round_limit_wait(r, r->call->deadline_ms);
    reading_rest(r);
}

/* ---- life ---- */

static void reading_free(struct reading *r) {
    for (int32_t i = 0; i < r->parts_count; i++)
        chunk_list_release(&r->parts[i].claim.chunks);
    for (int32_t i = 0; i < r->topics_count; i++)
        metadata_unref(r->topics[i].metadata);
    mem_free(r->topics);
    mem_free(r);
}

bool reading_resume(struct reading *r) {
    assert(r->pending > 0);
    if (--r->pending > 0 || r->call)
        return r->call != NULL;

    reading_free(r);
    return false;
}

void iggy_read_release_op(struct backend *, struct backend_read *call) {
    struct reading *r = call->backend_state;
    if (!r)
        return;

    assert(!r->in_round && !r->watch);
    reading_drop_records(r);
    for (int32_t i = 0; i < r->parts_count; i++) {
        read_part_leave(&r->parts[i]);
        r->parts[i].call = NULL;
    }
    for (int32_t i = 0; i < r->topics_count; i++)
        op_cancel(&r->topics[i].lookup.op);

    r->call = NULL;
    call->backend_state = NULL;
    if (r->pending == 0)
        reading_free(r);
}

static bool same_topic(const struct backend_read_part *a, const struct backend_read_part *b) {
    if (a->topic.len < 0 || b->topic.len < 0)
        return a->topic.len < 0 && b->topic.len < 0 && uuid_equal(&a->id, &b->id);
    return str_equal(a->topic, b->topic);
}

/* The number of parts from `first` on that one FetchMessages can ask for. */
static int32_t topic_length(const struct backend_read *call, int32_t first) {
    int32_t count = 1;
    while (first + count < call->parts_count && count < (int32_t)IGGY_FETCH_PARTITIONS_MAX &&
           same_topic(&call->parts[first], &call->parts[first + count]))
        count++;
    return count;
}

static void topic_add(struct reading *r, int32_t count) {
    struct backend_read_part *call = &r->call->parts[r->parts_count];
    struct read_topic *t = &r->topics[r->topics_count++];
    t->reading = r;
    t->parts = &r->parts[r->parts_count];
    t->parts_count = count;
    t->by_id = call->topic.len < 0;
    for (int32_t i = 0; i < count; i++) {
        t->parts[i].topic = t;
        t->parts[i].call = &call[i];
    }
    r->parts_count += count;

    struct topic_metadata *known = metadata_cached(r->loop, call->topic, &call->id);
    if (known && !facts_may((struct topic_use){r->call->user, ACTION_POLL}, &known->facts)) {
        metadata_ref(known);
        t->metadata = known;
    }
}

/* NULL: no memory. */
static struct reading *reading_new(struct backend *backend, struct backend_read *call) {
    size_t topics_count = 0;
    for (int32_t first = 0; first < call->parts_count; first += topic_length(call, first))
        topics_count++;

    struct reading *r = mem_take_zeroed(1, sizeof *r + (size_t)call->parts_count * sizeof r->parts[0]);
    struct read_topic *topics = mem_take_zeroed(topics_count + 1, sizeof *topics);
    if (!r || !topics) {
        mem_free(r);
        mem_free(topics);
        return NULL;
    }

    r->loop = bridge_here(bridge_of(backend));
    r->call = call;
    r->topics = topics;
    r->arrived_us = clock_us();
    r->fresh_us = MAX(PAGE_FRESH_US, iggy_distance_op(backend).window_us);
    while (r->parts_count < call->parts_count)
        topic_add(r, topic_length(call, r->parts_count));
    return r;
}

void iggy_read_op(struct backend *backend, struct backend_read *call) {
    op_start(&call->op, NULL);
    if (!call->backend_state)
        call->backend_state = reading_new(backend, call);

    if (call->backend_state) {
        reading_drop_records(call->backend_state);
        round_begin(call->backend_state);
        return;
    }

    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_read_part *p = &call->parts[i];
        p->status = ST_UNAVAILABLE;
        p->high_watermark = p->start_offset = -1;
    }
    op_complete(&call->op, ST_OK);
}
