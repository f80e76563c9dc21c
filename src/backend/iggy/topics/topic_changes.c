#include "backend/iggy/topics/topic_changes.h"

#include "base/logging.h"
#include "base/mem.h"
#include "iggy/errors.h"
#include "net/loop.h"

void change_look_up(struct change *c, struct topic_use use, op_fn *done) {
    metadata_unref(c->lookup.metadata);
    c->lookup = (struct topic_lookup){.name = c->part->topic,
                                      .id = c->part->id,
                                      .newer_than_ms = loop_now_ms(c->loop->loop),
                                      .deadline_ms = c->deadline_ms,
                                      .at_leader = true,
                                      .use = use};
    topic_look_up(c->loop, &c->lookup, done);
}

static void change_next(struct change *c) {
    while (c->next < c->parts_count) {
        c->part = (void *)((char *)c->parts + (size_t)c->next++ * c->part_bytes);
        if (!c->part->status && loop_now_ms(c->loop->loop) >= c->deadline_ms)
            c->part->status = ST_TIMED_OUT;
        if (!c->part->status && c->kind->check)
            c->part->status = c->kind->check(c);
        if (c->part->status)
            continue;

        arena_init(&c->memory, NULL, 0, CHANGE_PART_BYTES_MAX);
        c->kind->begin(c);
        return;
    }

    struct op *call = c->call;
    mem_free(c);
    op_complete(call, ST_OK);
}

static void change_release_part(struct change *c) {
    metadata_unref(c->lookup.metadata);
    c->lookup.metadata = NULL;
    iggy_request_release(&c->request);
    arena_release(&c->memory);
    change_next(c);
}

static void change_on_turn_ended(struct op *op) {
    change_release_part(container_of(op, struct change, turn.op));
}

void change_end_part(struct change *c, enum status st) {
    c->part->status = st;
    if (c->turn.is_held)
        turn_give_back(&c->turn, change_on_turn_ended);
    else
        change_release_part(c);
}

static void change_on_turn(struct op *op) {
    struct change *c = container_of(op, struct change, turn.op);
    if (!op->status) {
        change_look_up(c, c->lookup.use, c->on_turn);
        return;
    }

    op_init(&c->lookup.op, c->loop->loop, c->on_turn);
    op_start(&c->lookup.op, NULL);
    op_complete(&c->lookup.op, op->status);
}

void change_take_turn(struct change *c, bool claims, op_fn *done) {
    const struct topic_metadata *m = c->lookup.metadata;
    assert(!c->turn.is_held);

    c->on_turn = done;
    c->turn = (struct topic_turn){.deadline_ms = c->deadline_ms, .memory = &c->memory, .claims = claims};
    turn_take(c->loop, &c->turn, &(struct iggy_place){m->stream, m->topic}, change_on_turn);
}

enum status change_result(struct change *c) {
    bool too_small = c->request.code == IGGY_ERR_INVALID_TOPIC_SIZE;
    enum status st = too_small ? ST_INVALID : bridge_status(&c->request, IGGY_CALL_ADMIN);
    /* also if the outcome is unknown (D7-6) */
    metadata_invalidate(c->loop->bridge, c->lookup.metadata->name);
    if (!st)
        log_line(LOG_INFO, "iggy", c->kind->log_text, LSTR("topic", c->lookup.metadata->name));
    return st;
}

void change_store(struct change *c, op_fn *done) {
    int64_t soonest_ms = loop_now_ms(c->loop->loop) + CHANGE_STORE_MS_MIN;
    settings_write_start(c->loop, &c->record, c->deadline_ms > soonest_ms ? c->deadline_ms : soonest_ms,
                         done);
}

void change_send(struct change *c, uint32_t command, op_fn *done) {
    bridge_control_call(c->loop, &c->request, c->deadline_ms, command, &c->body, done);
}

void change_send_update(struct change *c, op_fn *done) {
    const struct topic_metadata *m = c->lookup.metadata;
    const struct bytes options = {c->update.options, c->update.options_len};
    if (m->version < IGGY_0_12_0) {
        c->body.update_topic = (struct iggy_update_topic_req){.stream = iggy_by_name(m->stream),
                                                              .topic = iggy_by_name(m->topic),
                                                              .name = m->topic,
                                                              .options = options};
        change_send(c, IGGY_CMD_update_topic, done);
        return;
    }

    c->body.update_resource = (struct iggy_update_resource_req){.scope = IGGY_RESOURCE_TOPIC,
                                                                .stream = iggy_by_name(m->stream),
                                                                .topic = iggy_by_name(m->topic),
                                                                .reset = c->update.reset,
                                                                .reset_count = c->update.reset_count,
                                                                .options = options};
    change_send(c, IGGY_CMD_update_resource, done);
}

/* Topics can be deleted without their settings. change_next reports a deadline that has passed. */
static void change_on_settings(struct op *op) {
    struct change *c = container_of(op, struct change, read.op);
    if (op->status && (c->stores || c->kind->needs_settings) && loop_now_ms(op->loop) < c->deadline_ms)
        parts_fail(c->parts, c->parts_count, c->part_bytes, op->status);
    change_next(c);
}

void change_start(struct backend *b, const struct change *input) {
    assert(input->kind->bytes >= sizeof *input);
    struct change *c = mem_take_zeroed(1, input->kind->bytes);
    op_start(input->call, NULL);
    if (!c) {
        parts_fail(input->parts, input->parts_count, input->part_bytes, ST_NO_MEMORY);
        op_complete(input->call, ST_OK);
        return;
    }

    *c = *input;
    c->loop = bridge_here(bridge_of(b));
    settings_read_start(c->loop, &c->read, c->stores ? SETTINGS_CURRENT : SETTINGS_TO_APPLY, c->deadline_ms,
                        change_on_settings);
}
