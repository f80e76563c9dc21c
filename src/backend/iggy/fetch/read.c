/*
 *   iggy_read_op -> round_ask: topic_regroup, read_topic_begin -> read_topic_done -> reading_convert
 *                       ^------------- a primary has moved ------------+
 *
 * In a cluster, a round waits only briefly for the other groups once one has its answer. Their requests go
 * on, and serve a later round or the client's next Fetch.
 */
#include "backend/coordination.h"
#include "backend/iggy/fetch/ends.h"
#include "backend/iggy/fetch/long_waits.h"
#include "base/mem.h"
#include "net/loop.h"

#define TOPIC_BYTES_MIN ((int64_t)64 << 10)

/* The wait for a slow node: for a client that wants each record at once, and for others. */
#define PATIENCE_MS      100
#define PATIENCE_LONG_MS 1000

/* ---- groups ---- */

/* Adds a group before `place`. The caller fills in the targets. NULL: no memory. */
static struct read_topic *topic_add(struct reading *r, struct link *place, int32_t count) {
    struct read_topic *t = mem_take_zeroed(1, sizeof *t + (size_t)count * sizeof t->parts[0]);
    if (!t)
        return NULL;

    t->loop = r->loop;
    t->reading = r;
    t->connection = r->call->connection;
    t->parts_count = count;
    for (int32_t i = 0; i < count; i++)
        t->parts[i].topic = t;

    list_push_tail(place, &t->link);
    r->topics_count++;
    return t;
}

static bool same_topic(const struct backend_read_part *a, const struct backend_read_part *b) {
    if (a->topic.len < 0 || b->topic.len < 0)
        return a->topic.len < 0 && b->topic.len < 0 && uuid_equal(&a->id, &b->id);
    return str_equal(a->topic, b->topic);
}

/* Adjacent parts of one topic begin as one group. False: no memory. */
static bool reading_fill(struct reading *r) {
    const struct backend_read *call = r->call;
    for (int32_t first = 0, count; first < call->parts_count; first += count) {
        const struct backend_read_part *parts = &call->parts[first];
        count = 1;
        while (first + count < call->parts_count && count < (int32_t)IGGY_FETCH_PARTITIONS_MAX &&
               same_topic(parts, &parts[count]))
            count++;

        struct read_topic *t = topic_add(r, &r->topics, count);
        if (!t)
            return false;
        t->by_id = parts->topic.len < 0;
        for (int32_t i = 0; i < count; i++)
            *(struct read_target *)&t->parts[i] = (struct read_target){.index = first + i,
                                                                       .partition = parts[i].partition,
                                                                       .bytes_max = parts[i].bytes_max,
                                                                       .offset = parts[i].offset};

        struct topic_metadata *known = metadata_cached(r->loop, parts->topic, &parts->id);
        if (known && !facts_may((struct topic_use){call->user, ACTION_POLL}, &known->facts)) {
            metadata_ref(known);
            t->metadata = known;
        }
    }
    return true;
}

/* Moves the parts with another primary than the first one to a new group, which follows t. */
static void topic_split(struct read_topic *t) {
    int32_t primary = t->parts[0].primary, others = 0, kept = 0, moved = 0;
    for (int32_t i = 0; i < t->parts_count; i++)
        others += t->parts[i].primary != primary;

    struct read_topic *rest = topic_add(t->reading, t->link.next, others);
    if (!rest)
        return; /* the node will refuse them */
    rest->by_id = t->by_id;
    rest->tries = t->tries;
    rest->metadata = t->metadata;
    metadata_ref(t->metadata);

    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *to = t->parts[i].primary == primary ? &t->parts[kept++] : &rest->parts[moved++];
        *(struct read_target *)to = *(const struct read_target *)&t->parts[i];
    }
    t->parts_count = kept;
}

/* Gives an idle group one primary. Returns it, or the group of an earlier Fetch that has taken its place. */
static struct read_topic *topic_regroup(struct read_topic *t) {
    assert(t->state == TOPIC_IDLE);
    if (!t->metadata)
        return t;

    if (!read_topic_find_primaries(t))
        topic_split(t);
    return long_wait_resume(t);
}

/* The parts that are known to have messages. */
static int32_t topic_backlogs(const struct read_topic *t) {
    int32_t count = 0;
    for (int32_t i = 0; t->state != TOPIC_WAITING && i < t->parts_count; i++) {
        const struct read_part *p = &t->parts[i];
        if (read_part_exists(p) &&
            p->offset < ends_get(t->loop->bridge->ends, t->metadata, p->partition).offset)
            count++;
    }
    return count;
}

/* ---- a round ---- */

/*
 * The groups that are known to have messages share the response. FetchMessages is sent for the others, too,
 * so it gets at most twice the equal share. A group's weight is its number of parts with messages (D2-4).
 */
static int64_t round_share(const struct read_topic *t, int32_t backlogs, int32_t backlog_parts) {
    const struct reading *r = t->reading;
    int32_t shares = r->loop->bridge->version >= IGGY_0_12_1 ? (r->topics_count + 1) / 2 : 1;
    shares = shares > backlogs ? shares : backlogs;

    int64_t share = r->call->bytes_max / (shares > 1 ? shares : 1);
    int32_t weight = topic_backlogs(t); /* another loop may have raised an end since the count */
    if (weight > 0 && weight <= backlog_parts)
        share = share * backlogs * weight / backlog_parts;

    share = share > TOPIC_BYTES_MIN ? share : TOPIC_BYTES_MIN;
    return share < r->call->bytes_max ? share : r->call->bytes_max;
}

static void round_advance(struct reading *r) {
    assert(r->in_round && r->asking > 0);
    if (--r->asking > 0)
        return;

    r->in_round = false;
    timer_clear(loop_timers(r->loop->loop), &r->patience);
    reading_convert(r);
}

static void round_on_patience(struct timer *timer) {
    struct reading *r = container_of(timer, struct reading, patience);
    r->asking++;
    for (struct read_topic *t = NULL; (t = reading_next(r, t));) {
        if (t->state == TOPIC_ASKING && t->metadata) {
            t->state = TOPIC_LATE;
            r->asking--;
        }
    }
    round_advance(r);
}

/* A group has its answer, so the others may delay it. Without memory for the timer, they do. */
static void round_limit_wait(struct reading *r) {
    struct loop *loop = r->loop->loop;
    if (r->asking <= 1 || r->patience.place != 0 ||
        iggy_cluster_nodes_count(r->loop->bridge->settings.cluster) == 1)
        return;

    int64_t due_ms = loop_now_ms(loop) + (r->call->comes_back ? PATIENCE_MS : PATIENCE_LONG_MS);
    (void)!timer_set(loop_timers(loop), &r->patience, round_on_patience, due_ms);
}

static bool topic_is_served(const struct read_topic *t) {
    for (int32_t i = 0; t->state == TOPIC_ANSWERED && i < t->parts_count; i++)
        if (!t->parts[i].status)
            return true;
    return t->state == TOPIC_WAITING;
}

/* Starts all idle groups. The caller has added one to r->asking. */
static void round_ask(struct reading *r) {
    int32_t backlogs = 0, backlog_parts = 0;
    bool is_served = false;
    for (struct read_topic *t = NULL; (t = reading_next(r, t));) {
        if (t->state == TOPIC_IDLE)
            t = topic_regroup(t);
        int32_t parts = topic_backlogs(t);
        backlogs += parts > 0;
        backlog_parts += parts;

        /* A wait that the server has refused, and that is being repeated, shows nothing. */
        if (t->state == TOPIC_WAITING && t->request.code != 0) {
            read_topic_cancel(t);
            r->asking++;
        }
    }

    for (struct read_topic *t = NULL; (t = reading_next(r, t));) {
        if (t->state == TOPIC_IDLE) {
            t->bytes_max = round_share(t, backlogs, backlog_parts);
            r->asking++;
            read_topic_begin(t);
        }
        is_served |= topic_is_served(t);
    }

    if (is_served)
        round_limit_wait(r);
    round_advance(r);
}

void read_topic_done(struct read_topic *t, enum topic_state state) {
    struct reading *r = t->reading;
    bool was_asking = t->state == TOPIC_ASKING;
    assert(t->state != TOPIC_IDLE && t->state != TOPIC_ANSWERED && t->polls == 0);

    t->state = t->is_canceled ? TOPIC_IDLE : state;
    t->is_canceled = false;
    if (t->state == TOPIC_IDLE)
        read_topic_drop_answer(t);

    if (!r) {
        long_wait_on_done(t);
    } else if (r->watch) {
        watch_on_answer(r->watch, t);
    } else if (r->in_round && t->state == TOPIC_IDLE) {
        r->asking += !was_asking;
        round_ask(r);
    } else if (r->in_round) {
        r->asking += !was_asking;
        if (topic_is_served(t))
            round_limit_wait(r);
        round_advance(r);
    }
}

/* ---- the call ---- */

void iggy_read_release_op(struct backend *backend, struct backend_read *call) {
    (void)backend;
    struct reading *r = call->backend_state;
    if (!r)
        return;

    assert(!r->in_round && !r->watch);
    reading_drop_records(r);
    for (struct link *l; (l = list_pop_head(&r->topics));)
        long_wait_leave(container_of(l, struct read_topic, link));
    mem_free(r);
    call->backend_state = NULL;
}

/* Sets call->backend_state, unless there is no memory. */
static void reading_new(struct backend *backend, struct backend_read *call) {
    struct reading *r = mem_take_zeroed(1, sizeof *r + (size_t)call->parts_count * sizeof r->results[0]);
    if (!r)
        return;

    r->loop = bridge_here(bridge_of(backend));
    r->call = call;

    /* With an epoch, clients check their position at a new leader. An older release may ask a late copy then. */
    struct coordination *c = backend->coordination;
    r->leader_epoch = !coordination_is_cluster(c) || c->gateways(c).has_epochs ? 0 : -1;
    list_init(&r->topics);
    call->backend_state = r;
    if (!reading_fill(r))
        iggy_read_release_op(backend, call);
}

void iggy_read_op(struct backend *backend, struct backend_read *call) {
    op_start(&call->op, NULL);
    if (!call->backend_state)
        reading_new(backend, call);

    struct reading *r = call->backend_state;
    if (!r) {
        for (int32_t i = 0; i < call->parts_count; i++) {
            struct backend_read_part *p = &call->parts[i];
            p->status = ST_UNAVAILABLE;
            p->high_watermark = p->start_offset = -1;
        }
        op_complete(&call->op, ST_OK);
        return;
    }

    reading_drop_records(r);
    r->in_round = true;
    r->asking = 1;
    for (struct read_topic *t = NULL; (t = reading_next(r, t));) {
        t->tries = 0;
        r->asking += t->state == TOPIC_ASKING;
    }
    round_ask(r);
}
