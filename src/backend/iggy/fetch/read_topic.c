/*
 * One try of a group, up to its request for messages.
 *
 *   read_topic_begin -> [topic_look_up -> topic_on_metadata] -> topic_route -> [part_on_located] -> topic_request
 */
#include "backend/iggy/fetch/ends.h"
#include "backend/iggy/fetch/reads.h"
#include "base/mem.h"
#include "net/loop.h"

#define OLD_METADATA_MS_MAX 30000 /* D2-51 */

/* The wait for newer metadata, if old ones can serve. In a cluster, another node may have the messages. */
#define METADATA_WAIT_MS         2000
#define METADATA_WAIT_CLUSTER_MS 250

static void topic_on_metadata(struct op *op);

/* ---- parts ---- */

static void part_end(struct read_part *p, enum status st) {
    p->status = st == ST_NOT_FOUND && p->topic->by_id ? ST_UNKNOWN_ID : st; /* D2-20 */
    p->settled = true;
}

void read_part_fail(struct read_part *p, enum status st) {
    part_end(p, st);
    if (st == ST_NOT_FOUND)
        metadata_invalidate(p->topic->loop->bridge, p->topic->metadata->name);
}

void read_topic_fail(struct read_topic *t, enum status st) {
    for (int32_t i = 0; i < t->parts_count; i++)
        if (!t->parts[i].settled)
            part_end(&t->parts[i], st);
    if (st == ST_NOT_FOUND && t->metadata)
        metadata_invalidate(t->loop->bridge, t->metadata->name);
}

void read_part_reset(struct read_part *p) {
    p->status = ST_OK;
    p->settled = p->is_ahead = false;
    p->question = ASK_NOTHING;
    p->page = (struct message_page){.messages = BYTES_NULL};
}

/* ---- life ---- */

void read_topic_drop_answer(struct read_topic *t) {
    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        iggy_request_release(&p->poll.request);
        frame_free(p->frame);
        p->frame = NULL;
        p->page.messages = BYTES_NULL;
    }
    iggy_request_release(&t->request);
}

void read_topic_free(struct read_topic *t) {
    assert(t->state == TOPIC_IDLE || t->state == TOPIC_ANSWERED);
    list_remove(&t->link);
    read_topic_drop_answer(t);
    metadata_unref(t->metadata);
    mem_free(t->fetch.partitions);
    mem_free(t);
}

void read_topic_cancel(struct read_topic *t) {
    assert(t->state != TOPIC_IDLE && t->state != TOPIC_ANSWERED);
    t->state = TOPIC_ASKING;
    t->is_canceled = true;

    op_cancel(&t->lookup.op);
    op_cancel(&t->request.op);
    for (int32_t i = 0; i < t->parts_count; i++)
        op_cancel(&t->parts[i].poll.request.op);
}

/* ---- the primary ---- */

static struct iggy_get_partition_route_req part_place(const struct read_part *p) {
    const struct topic_metadata *m = p->topic->metadata;
    return (struct iggy_get_partition_route_req){iggy_by_name(m->stream), iggy_by_name(m->topic),
                                                 (uint32_t)p->partition};
}

bool read_topic_find_primaries(struct read_topic *t) {
    bool is_one = true;
    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        const struct iggy_get_partition_route_req place = part_place(p);
        p->primary = read_part_exists(p) ? iggy_router_primary(t->loop->router, &place) : 0;
        is_one &= p->primary == t->parts[0].primary;
    }
    return is_one;
}

/* Ends the try if the parts have different primaries now. */
static bool topic_falls_apart(struct read_topic *t) {
    if (!t->is_canceled && (read_topic_find_primaries(t) || t->tries >= READ_TRIES_MAX))
        return false;
    read_topic_done(t, TOPIC_IDLE);
    return true;
}

static void topic_request(struct read_topic *t) {
    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        if (!p->settled && p->offset < 0)
            part_end(p, ST_OUT_OF_RANGE);
        else if (!p->settled)
            p->end = ends_get(t->loop->bridge->ends, t->metadata, p->partition).offset;
    }

    if (metadata_fetches(t->metadata))
        topic_fetch(t);
    else
        topic_poll(t);
}

static void part_on_located(struct op *op) {
    struct read_part *p = container_of(op, struct read_part, poll.request.op);
    struct read_topic *t = p->topic;
    enum status st = bridge_status(&p->poll.request, IGGY_CALL_READ);
    if (st)
        read_part_fail(p, st);

    if (--t->polls == 0 && !topic_falls_apart(t))
        topic_request(t);
}

/* A poll finds its primary itself. */
static void topic_route(struct read_topic *t) {
    assert(t->polls == 0);
    for (int32_t i = 0; metadata_fetches(t->metadata) && i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        if (p->settled || p->primary >= 0)
            continue;

        p->place = part_place(p);
        t->polls++;
        bridge_control_call(t->loop, &p->poll.request, t->deadline_ms, IGGY_LOCATE, &p->place,
                            part_on_located);
    }

    if (t->polls == 0)
        topic_request(t);
}

/* ---- metadata ---- */

/*
 * Whether metadata of any age will do. With FetchMessages, the server detects outdated ones. A poll that is
 * sent in any case only needs the right topic.
 */
static bool topic_takes_any_age(const struct read_topic *t) {
    if (!t->metadata)
        return t->loop->bridge->version >= IGGY_0_12_1;
    if (metadata_fetches(t->metadata))
        return true;

    const struct topic_metadata *latest = metadata_cached(t->loop, t->metadata->name, NULL);
    if (latest && uuid_equal(&latest->facts.id, &t->metadata->facts.id))
        for (int32_t i = 0; i < t->parts_count; i++)
            if (t->parts[i].ask_anyway)
                return true;
    return false;
}

/* Whether the metadata of t can serve if the server sends no newer ones (D2-51). */
static bool topic_has_old_metadata(const struct read_topic *t) {
    if (!t->metadata || t->refreshed ||
        loop_now_ms(t->loop->loop) - t->metadata->requested_ms > OLD_METADATA_MS_MAX)
        return false;

    for (int32_t i = 0; i < t->parts_count; i++)
        if (!read_part_exists(&t->parts[i]))
            return false;
    return true;
}

/* A group with metadata borrows nothing from the call. Its user is checked at the end of the round. */
void read_topic_look_up(struct read_topic *t, int64_t newer_than_ms, int64_t deadline_ms, op_fn *done) {
    t->lookup = (struct topic_lookup){.newer_than_ms = newer_than_ms, .deadline_ms = deadline_ms};
    if (t->metadata) {
        t->lookup.name = t->by_id ? STR_NULL : t->metadata->name;
        t->lookup.id = t->metadata->facts.id;
    } else {
        const struct backend_read *call = t->reading->call;
        t->lookup.name = call->parts[t->parts[0].index].topic;
        t->lookup.id = call->parts[t->parts[0].index].id;
        t->lookup.use = (struct topic_use){t->by_metadata ? NULL : call->user, ACTION_POLL};
    }
    topic_look_up(t->loop, &t->lookup, done);
}

void read_topic_set_metadata(struct read_topic *t, struct topic_metadata *metadata) {
    metadata_unref(t->metadata);
    t->metadata = metadata;
}

static void topic_read_metadata(struct read_topic *t, int64_t newer_than_ms) {
    bool is_cluster = iggy_cluster_nodes_count(t->loop->bridge->settings.cluster) > 1;
    int64_t soon_ms = loop_now_ms(t->loop->loop) + (is_cluster ? METADATA_WAIT_CLUSTER_MS : METADATA_WAIT_MS);
    bool ends_soon = soon_ms < t->deadline_ms && topic_has_old_metadata(t);
    read_topic_look_up(t, newer_than_ms, ends_soon ? soon_ms : t->deadline_ms, topic_on_metadata);
}

/* Refuses partitions that do not exist. Returns false if newer metadata may show a missing one. */
static bool topic_check_partitions(struct read_topic *t) {
    bool all = true;
    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        if (p->settled || read_part_exists(p))
            continue;

        if (p->partition < 0 || t->refreshed) {
            p->status = ST_NOT_FOUND;
            p->settled = true;
        }
        all &= p->settled;
    }
    return all;
}

static void topic_on_metadata(struct op *op) {
    struct read_topic *t = container_of(op, struct read_topic, lookup.op);
    int64_t now_ms = loop_now_ms(t->loop->loop);
    if ((op->status == ST_UNAVAILABLE || op->status == ST_TIMED_OUT) && topic_has_old_metadata(t)) {
        for (int32_t i = 0; i < t->parts_count; i++)
            t->parts[i].ask_anyway = true;
        topic_route(t);
        return;
    }
    if (op->status) {
        read_topic_fail(t, op->status);
        read_topic_done(t, TOPIC_ANSWERED);
        return;
    }

    read_topic_set_metadata(t, t->lookup.metadata);
    if (t->any_age && !topic_takes_any_age(t) && t->metadata->requested_ms < now_ms - METADATA_FRESH_MS) {
        t->any_age = false;
        topic_read_metadata(t, now_ms - METADATA_FRESH_MS);
    } else if (!topic_check_partitions(t)) {
        t->refreshed = true;
        topic_read_metadata(t, now_ms);
    } else if (!topic_falls_apart(t)) {
        topic_route(t);
    }
}

void read_topic_refresh(struct read_topic *t) {
    assert(!t->refreshed);
    t->refreshed = true;
    metadata_invalidate(t->loop->bridge, t->metadata->name);
    topic_read_metadata(t, loop_now_ms(t->loop->loop));
}

void read_topic_begin(struct read_topic *t) {
    assert(t->state == TOPIC_IDLE);
    t->state = TOPIC_ASKING;
    t->tries++;
    t->refreshed = t->is_long = t->by_metadata = false;
    t->began_ms = loop_now_ms(t->loop->loop);
    t->deadline_ms = t->began_ms + CALL_MS;
    if (t->reading->call->deadline_ms < t->deadline_ms)
        t->deadline_ms = t->reading->call->deadline_ms;
    for (int32_t i = 0; i < t->parts_count; i++)
        read_part_reset(&t->parts[i]);

    t->any_age = topic_takes_any_age(t);
    if (t->metadata && t->any_age && topic_check_partitions(t))
        topic_route(t);
    else
        topic_read_metadata(t, t->any_age ? 0 : t->began_ms - METADATA_FRESH_MS);
}
