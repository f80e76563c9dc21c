#include "backend/iggy/cluster/cluster_log.h"
#include "backend/iggy/core/abilities.h"
#include "backend/iggy/produce/lanes.h"
#include "backend/iggy/produce/produce.h"
#include "base/clock.h"
#include "net/loop.h"
#include "wire/records.h"

#define REFUSAL_METADATA_MS 1000

#define VOLATILE_REASON \
    "acks=all is refused, because Iggy keeps this topic's newest records in memory: " VOLATILE_SOLUTION

static void call_on_metadata(struct op *op);

static int64_t now_of(const struct producer_call *c) {
    return loop_now_ms(c->producer->loop->loop);
}

/* ---- results ---- */

static void call_on_ended(struct op *op) {
    op_complete(&container_of(op, struct producer_call, ended)->append->op, ST_OK);
}

static void call_advance(struct producer_call *c) {
    struct producer *p = c->producer;
    if (!op_join_arrive(&c->join))
        return;
    timer_clear(loop_timers(p->loop->loop), &c->deadline);
    list_remove(&c->link);
    p->used_ms = now_of(c);

    /* So the lane's next write reaches its socket before the response wakes the client. */
    op_init(&c->ended, p->loop->loop, call_on_ended);
    loop_at_end(p->loop->loop, &c->ended);
}

void part_end(struct producer_part *part, enum status st) {
    struct producer_call *c = part->call;
    struct producers *ps = c->producer->loop->producers;
    sequence_gaps_note(&ps->sequence_gaps, c->append->connection, part->part, st == ST_OK, now_of(c));
    record_gaps_note(&ps->record_gaps, &c->source, part->part, &part->marks, st, now_of(c));

    assert(st != ST_UNKNOWN_PRODUCER); /* G-64 */
    part->part->status = st;
    if (st)
        part->part->append_ms = -1;
    if (st == ST_BAD_REPLICAS)
        part->part->reason = VOLATILE_REASON;

    /* Iggy does not see a refused batch, so only a lookup can show that the topic was recreated. */
    if ((part->is_too_big || st == ST_BAD_TIMESTAMP || st == ST_BAD_REPLICAS) &&
        now_of(c) - part->metadata->requested_ms > REFUSAL_METADATA_MS)
        metadata_invalidate(c->producer->loop->bridge, part->metadata->name);

    list_remove(&part->link);
    conversion_drop(part);
    metadata_unref(part->metadata);
    *part = (struct producer_part){0};
    call_advance(c);
}

bool part_is_abandoned(const struct producer_part *part) {
    const struct producer_call *c = part->call;
    return c->append->client_has_left && *c->append->client_has_left && c->producer_id != PRODUCER_NONE &&
           !protocol_has_producers(part->metadata->version);
}

bool part_is_volatile(const struct producer_part *part) {
    return part->call->append->durable && part->metadata->facts.refuses_acks_all;
}

enum status part_refusal(struct producer_part *part) {
    struct producer_call *c = part->call;
    struct producers *ps = c->producer->loop->producers;
    const struct cluster_log *log = ps->loop->bridge->log;

    if (c->append->is_refused || !c->producer->writer || part_is_abandoned(part) ||
        (log && cluster_log_was_away(log, c->source.arrived_ms, now_of(c))))
        return ST_UNAVAILABLE;
    if (part_is_volatile(part))
        return ST_BAD_REPLICAS;
    if (now_of(c) >= c->append->deadline_ms ||
        sequence_gaps_before(&ps->sequence_gaps, c->append->connection, part->part, now_of(c)))
        return ST_TIMED_OUT;
    return record_gaps_before(&ps->record_gaps, &c->source, part->part, &part->marks) ? ST_UNAVAILABLE
                                                                                      : ST_OK;
}

/* Ends what was not sent (D1-34). Lookups have the same deadline. */
static void call_on_deadline(struct timer *t) {
    struct producer_call *c = container_of(t, struct producer_call, deadline);
    for (int32_t i = 0; i < c->looked_up; i++)
        if (c->parts[i].lane)
            lane_on_late(&c->parts[i]);
}

/* ---- lookups: one at a time for each connection, so that its parts enter their lanes in order ---- */

static struct link *lookups_of(const struct producer *p, uint64_t connection) {
    return &p->loop->producers->lookups[connection % LOOKUP_BUCKETS];
}

static struct producer_call *first_lookup(const struct producer *p, uint64_t connection) {
    const struct link *lookups = lookups_of(p, connection);
    for (struct link *l = lookups->next; l != lookups; l = l->next) {
        struct producer_call *c = container_of(l, struct producer_call, lookup_link);
        if (c->producer == p && c->append->connection == connection)
            return c;
    }
    return NULL;
}

static void call_look_up(struct producer_call *c, int64_t newer_than_ms) {
    const struct backend_append_part *part = &c->append->parts[c->looked_up];
    c->lookup = (struct topic_lookup){.name = part->topic,
                                      .id = part->id,
                                      .newer_than_ms = newer_than_ms,
                                      .deadline_ms = c->append->deadline_ms,
                                      .use = {c->append->user, ACTION_SEND}};
    topic_look_up(c->producer->loop, &c->lookup, call_on_metadata);
}

/* Starts the next lookup of the connection, whose oldest call with a lookup is c. */
static void lookups_continue(struct producer_call *c) {
    while (c) {
        if (c->looked_up == c->append->parts_count) {
            list_remove(&c->lookup_link);
            call_advance(c);
            c = first_lookup(c->producer, c->append->connection);
        } else if (!c->parts[c->looked_up].call) {
            c->looked_up++;
        } else if (now_of(c) >= c->append->deadline_ms) {
            part_end(&c->parts[c->looked_up++], ST_TIMED_OUT);
        } else {
            call_look_up(c, settings_topics_changed_ms(c->producer->loop->bridge->settings_log));
            return;
        }
    }
}

/* The times are taken here, in the order of the lane, because conversions can overtake each other. */
static void part_apply_rules(struct producer_part *part) {
    const struct topic_rules *rules =
        settings_cached_rules(part->call->producer->loop->bridge->settings_log, part->metadata);
    const int64_t wall_ms = clock_wall_ms();
    struct batch_limits limits = {0};
    topic_rules_limit_times(rules, wall_ms, &limits);

    if (part->metadata->facts.is_buffered && !part_is_volatile(part))
        topics_warn_of_buffers(part->call->producer->loop->bridge, part->metadata->name, 1);

    part->is_too_big = part->part->records.len > rules->message_bytes_max;
    part->part->timestamp_min = limits.timestamp_min;
    part->part->timestamp_max = limits.timestamp_max;
    part->part->append_ms = rules->append_time ? wall_ms : -1;
}

static void call_end_lookup(struct producer_call *c, enum status st) {
    struct producer_part *part = &c->parts[c->looked_up];
    if (!st) {
        part_apply_rules(part);
        st = now_of(c) >= c->append->deadline_ms ? ST_TIMED_OUT : lane_add(part);
    }
    if (st)
        part_end(part, st);
    c->looked_up++;
    lookups_continue(c);
}

static void call_on_settings(struct op *op) {
    lookups_continue(container_of(op, struct producer_call, settings.op));
}

static void call_on_metadata(struct op *op) {
    struct producer_call *c = container_of(op, struct producer_call, lookup.op);
    struct producer_part *part = &c->parts[c->looked_up];
    int64_t fresh_ms = c->source.arrived_ms - metadata_age_ms_max(c->producer->loop);
    enum status st = op->status;
    metadata_unref(part->metadata);
    part->metadata = st ? NULL : c->lookup.metadata;

    if (!st && (uint32_t)part->part->partition >= part->metadata->partitions_count) {
        if (part->part->partition >= 0 && c->lookup.newer_than_ms < fresh_ms &&
            part->metadata->requested_ms <= fresh_ms) {
            call_look_up(c, fresh_ms); /* the partition may be new */
            return;
        }
        st = ST_NOT_FOUND;
    }

    /* One read serves the whole call. It leaves half of the time to the send. */
    if (st || c->settings.op.done || settings_are_recent(c->producer->loop, part->metadata))
        call_end_lookup(c, st ? st : c->settings.op.status);
    else
        settings_read_start(c->producer->loop, &c->settings, SETTINGS_TO_APPLY,
                            now_of(c) / 2 + c->append->deadline_ms / 2, call_on_settings);
}

/* ---- the call ---- */

/* The producer id of the first readable batch (D1-13). */
static int64_t producer_id_of(const struct backend_append *a) {
    struct batch batch;
    for (int32_t i = 0; i < a->parts_count; i++)
        if (!a->parts[i].status && batch_read(a->parts[i].records, &batch) == ST_OK)
            return batch.producer_id < 0 ? PRODUCER_NONE : batch.producer_id;
    return PRODUCER_NONE;
}

void iggy_append_op(struct backend *backend, struct backend_append *a) {
    struct bridge_loop *l = bridge_here(bridge_of(backend));
    op_start(&a->op, NULL);
    for (int32_t i = 0; i < a->parts_count; i++)
        a->parts[i].base_offset = a->parts[i].start_offset = a->parts[i].append_ms = -1;

    struct producer_call *c = arena_take(a->arena, sizeof *c + (size_t)a->parts_count * sizeof c->parts[0]);
    int64_t id = producer_id_of(a);
    struct producer *p = c ? producer_take(l, id) : NULL;
    if (!p || timer_set(loop_timers(l->loop), &c->deadline, call_on_deadline, a->deadline_ms)) {
        for (int32_t i = 0; i < a->parts_count; i++)
            if (!a->parts[i].status)
                sequence_gaps_note(&l->producers->sequence_gaps, a->connection, &a->parts[i], false,
                                   loop_now_ms(l->loop));
        PARTS_FAIL(a, ST_UNAVAILABLE);
        op_complete(&a->op, ST_OK);
        return;
    }

    c->append = a;
    c->producer = p;
    c->producer_id = id;
    c->source = record_source_of(&l->producers->record_gaps, a, now_of(c));
    c->arrived_us = clock_us();
    op_join_init(&c->join);
    for (int32_t i = 0; i < a->parts_count; i++) {
        if (a->parts[i].status)
            continue;
        c->parts[i] = (struct producer_part){.call = c, .part = &a->parts[i]};
        op_join_add(&c->join);
        sequence_gaps_arrive(&l->producers->sequence_gaps, a->connection, &a->parts[i],
                             l->bridge->log != NULL);
    }

    list_push_tail(&p->calls, &c->link);
    list_push_tail(lookups_of(p, a->connection), &c->lookup_link);
    if (first_lookup(p, a->connection) == c)
        lookups_continue(c);
}
