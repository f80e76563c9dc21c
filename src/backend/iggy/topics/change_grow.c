/*
 * CreatePartitions. Iggy shares max_topic_size among the partitions, and would delete records when there are
 * more of them. So:
 *
 *   grow_begin: look up -> grow_on_found: take the turn -> grow_on_found: [raise the size] -> grow_add
 *     -> grow_on_added: [look up -> grow_on_counted: correct the size] -> grow_end
 *                       no answer: look up -> grow_on_checked -> grow_end
 */
#include "backend/iggy/topics/topic_changes.h"
#include "backend/iggy/topics/topics.h"
#include "base/logging.h"
#include "net/loop.h"

struct growth {
    struct change change;
    struct topic_facts before;
    bool is_raised;      /* the size may be above that of `before`, also in the next attempt */
    enum status outcome; /* of create_partitions */
};

static struct backend_grow_part *growth_part(const struct growth *g) {
    return (struct backend_grow_part *)g->change.part;
}

/* The max_topic_size that the topic needs with the new partitions. */
static uint64_t growth_size(const struct growth *g) {
    return topic_size_for(&g->before, (uint32_t)growth_part(g)->partitions_count);
}

/* Every part ends here. With ST_OK and without validate_only, Iggy has added the partitions. */
static void grow_end(struct growth *g, enum status st) {
    change_end_part(&g->change, st);
}

/* A size that could not be corrected is too large, which deletes nothing. */
static void grow_on_corrected(struct op *op) {
    struct growth *g = container_of(op, struct growth, change.request.op);
    metadata_invalidate(g->change.loop->bridge, g->change.lookup.metadata->name);
    grow_end(g, g->outcome);
}

/* The partitions may have been refused. And this program's own listener keeps the limit of each partition. */
static void grow_on_counted(struct op *op) {
    struct growth *g = container_of(op, struct growth, change.lookup.op);
    const struct topic_facts *now = op->status ? &g->before : &g->change.lookup.metadata->facts;
    const uint64_t size = topic_size_for(&g->before, now->partitions_count);
    const bool is_late = !g->outcome && size < growth_size(g);
    if (is_late || size == now->max_topic_size || !uuid_equal(&now->id, &g->before.id)) {
        grow_end(g, g->outcome);
        return;
    }

    topic_update_size(size, &g->change.update);
    change_send_update(&g->change, grow_on_corrected);
}

/*
 * The request had no answer. If the partitions do not exist, Iggy may still add them. Those that are seen after
 * the deadline, as after a pause of this process, may be the work of the turn's next holder.
 */
static void grow_on_checked(struct op *op) {
    struct growth *g = container_of(op, struct growth, change.lookup.op);
    const struct topic_facts *now = op->status ? &g->before : &g->change.lookup.metadata->facts;
    const bool is_in_time = loop_now_ms(op->loop) < g->change.deadline_ms;
    const bool has_grown = is_in_time && uuid_equal(&now->id, &g->before.id) &&
                           now->partitions_count >= (uint32_t)growth_part(g)->partitions_count;
    if (has_grown)
        log_line(LOG_INFO, "iggy", g->change.kind->log_text, LSTR("topic", g->change.part->topic));

    g->change.turn.is_in_doubt = !has_grown;
    grow_end(g, has_grown ? ST_OK : g->outcome);
}

static void grow_on_added(struct op *op) {
    struct growth *g = container_of(op, struct growth, change.request.op);
    struct change *c = &g->change;
    growth_part(g)->reason = iggy_policy_reason(c->request.code);
    g->outcome = change_result(c);
    c->turn.is_in_doubt = g->outcome && c->request.may_have_landed;

    if (c->turn.is_in_doubt)
        change_look_up(c, (struct topic_use){0}, grow_on_checked);
    else if (growth_size(g) == g->before.max_topic_size)
        grow_end(g, g->outcome);
    else
        change_look_up(c, (struct topic_use){0}, grow_on_counted);
}

static void grow_add(struct growth *g) {
    const struct backend_grow_part *part = growth_part(g);
    const struct topic_metadata *m = g->change.lookup.metadata;
    assert(part->partitions_count > part->partitions_before);

    g->change.body.partitions = (struct iggy_partitions_req){
        iggy_by_name(m->stream), iggy_by_name(m->topic),
        .partitions_count = (uint32_t)(part->partitions_count - part->partitions_before)};
    change_send(&g->change, IGGY_CMD_create_partitions, grow_on_added);
}

static void grow_on_raised(struct op *op) {
    struct growth *g = container_of(op, struct growth, change.request.op);
    const enum status st = bridge_status(&g->change.request, IGGY_CALL_ADMIN);
    growth_part(g)->reason = iggy_policy_reason(g->change.request.code);
    if (st)
        grow_end(g, st);
    else
        grow_add(g);
}

/* Checks the part against the topic that was just looked up. */
static enum status grow_check(struct growth *g) {
    struct backend_grow_part *part = growth_part(g);
    const struct topic_facts *now = &g->change.lookup.metadata->facts;
    g->is_raised &= uuid_equal(&now->id, &g->before.id) &&
                    now->partitions_count == g->before.partitions_count &&
                    now->max_topic_size == growth_size(g);
    if (!g->is_raised)
        g->before = *now;

    part->partitions_before = (int32_t)g->before.partitions_count;
    return part->partitions_count > part->partitions_before ? ST_OK : ST_INVALID;
}

static void grow_on_found(struct op *op) {
    struct growth *g = container_of(op, struct growth, change.lookup.op);
    const enum status st = op->status ? op->status : grow_check(g);
    if (st || g->change.validate_only) {
        grow_end(g, st);
    } else if (!g->change.turn.is_held) {
        change_take_turn(&g->change, true, grow_on_found);
    } else if (growth_size(g) == g->before.max_topic_size) {
        grow_add(g);
    } else {
        g->is_raised = true;
        topic_update_size(growth_size(g), &g->change.update);
        change_send_update(&g->change, grow_on_raised);
    }
}

static void grow_begin(struct change *c) {
    change_look_up(c, (struct topic_use){c->user, ACTION_MANAGE_TOPIC}, grow_on_found);
}

static const struct change_kind grow_kind = {
    .bytes = sizeof(struct growth), .begin = grow_begin, .log_text = "partitions added"};

void iggy_grow_op(struct backend *b, struct backend_grow *call) {
    change_start(b,
                 &(struct change){.kind = &grow_kind, CHANGE_OF(call), .validate_only = call->validate_only});
}
