/*
 * Neighbouring parts of one topic are a run, which one lookup serves. A lane looks up one run after the other.
 *
 *   parts_look_up -> for each lane: lane_take -> lane_on_topic -> [a partition is missing: ask the leader]
 *                                       ^---------------------------'             the last lane ends: done
 */
#include "backend/iggy/metadata/parts_lookup.h"

#include "base/mem.h"
#include "net/loop.h"

struct parts_lane {
    struct parts_lookup *call;
    int32_t at, end; /* the parts of the run that have no result yet */
    struct topic_lookup topic;
};

static struct backend_part *part_at(const struct parts_lookup *call, int32_t index) {
    assert(index >= 0 && index < call->parts_count);
    return (void *)((char *)call->parts + (size_t)index * call->part_bytes);
}

static int32_t run_begin(const struct parts_lookup *call, int32_t at) {
    while (at < call->parts_count && part_at(call, at)->status)
        at++;
    return at;
}

static int32_t run_end(const struct parts_lookup *call, int32_t begin) {
    const struct backend_part *first = part_at(call, begin);
    int32_t end = begin + 1;
    for (; end < call->parts_count; end++) {
        const struct backend_part *part = part_at(call, end);
        if (!str_equal(part->topic, first->topic) || !uuid_equal(&part->id, &first->id))
            break;
    }
    return end;
}

static void lane_on_topic(struct op *op);

static void lane_look_up(struct parts_lane *lane, bool at_leader) {
    const struct parts_lookup *call = lane->call;
    const struct backend_part *part = part_at(call, lane->at);
    const int64_t age_ms_max = part->topic.len < 0 ? call->id_age_ms_max : 0;
    const int64_t fresh_ms = call->any_age ? 0 : call->began_ms - age_ms_max;
    lane->topic = (struct topic_lookup){.name = part->topic,
                                        .id = part->id,
                                        .newer_than_ms = at_leader ? loop_now_ms(call->loop->loop) : fresh_ms,
                                        .deadline_ms = call->deadline_ms,
                                        .at_leader = at_leader,
                                        .any_counts = !at_leader,
                                        .use = call->use};
    topic_look_up(call->loop, &lane->topic, lane_on_topic);
}

static bool lane_take(struct fan_out *fan, void *worker, int32_t index) {
    struct parts_lookup *call = container_of(fan, struct parts_lookup, fan);
    struct parts_lane *lane = worker;
    if (part_at(call, index)->status)
        return false;

    lane->call = call;
    lane->at = index;
    lane->end = run_end(call, index);
    fan_out_seek(fan, lane->end);
    lane_look_up(lane, call->at_leader);
    return true;
}

/* False: the part at lane->at has no result, because only the leader can say that its partition is missing. */
static bool lane_fill(struct parts_lane *lane) {
    const struct parts_lookup *call = lane->call;
    struct topic_metadata *m = lane->topic.metadata;

    for (; lane->at < lane->end; lane->at++) {
        struct backend_part *part = part_at(call, lane->at);
        if (part->status)
            continue;

        bool exists = m && (uint32_t)part->partition < m->partitions_count;
        if (m && !exists && part->partition >= 0 && !lane->topic.at_leader)
            return false;
        if (!exists) {
            part->status = m ? ST_NOT_FOUND : lane->topic.op.status;
            continue;
        }

        part->id = m->facts.id;
        if (call->topics) {
            metadata_ref(m);
            call->topics[lane->at] = m;
        }
    }
    return true;
}

static void lane_on_topic(struct op *op) {
    struct parts_lane *lane = container_of(op, struct parts_lane, topic.op);
    struct parts_lookup *call = lane->call;
    const bool is_filled = lane_fill(lane);
    call->is_late = loop_now_ms(op->loop) >= call->deadline_ms;
    metadata_unref(lane->topic.metadata);

    if (!call->is_late && !is_filled) {
        lane_look_up(lane, true);
        return;
    }

    if (call->is_late)
        fan_out_stop(&call->fan);
    fan_out_continue(&call->fan, lane);
}

static void lookup_end(struct fan_out *fan) {
    struct parts_lookup *call = container_of(fan, struct parts_lookup, fan);
    if (call->is_late)
        parts_fail(call->parts, call->parts_count, call->part_bytes, ST_UNAVAILABLE);
    mem_free(call->lanes);
    op_complete(&call->op, ST_OK);
}

void parts_look_up(struct bridge_loop *l, struct parts_lookup *lookup, op_fn *done) {
    op_init(&lookup->op, l->loop, done);
    op_start(&lookup->op, NULL);
    lookup->loop = l;
    lookup->began_ms = loop_now_ms(l->loop);
    lookup->is_late = false;

    int32_t count = 0;
    for (int32_t at = run_begin(lookup, 0); at < lookup->parts_count && count < PARTS_LOOKUPS_MAX; count++)
        at = run_begin(lookup, run_end(lookup, at));

    lookup->lanes = count > 0 ? mem_take((size_t)count * sizeof *lookup->lanes) : NULL;
    if (!lookup->lanes) {
        parts_fail(lookup->parts, lookup->parts_count, lookup->part_bytes, ST_NO_MEMORY);
        op_complete(&lookup->op, ST_OK);
        return;
    }

    lookup->fan =
        (struct fan_out){.items_count = lookup->parts_count, .begin = lane_take, .done = lookup_end};
    fan_out_start(&lookup->fan, lookup->lanes, count, sizeof *lookup->lanes);
}
