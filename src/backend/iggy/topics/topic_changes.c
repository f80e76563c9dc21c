#include "backend/iggy/topics/topic_changes.h"

#include <sys/param.h>

#include "backend/iggy/core/abilities.h"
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

static const struct backend_call *change_call(const struct change *c) {
    return container_of(c->call, struct backend_call, op);
}

static void change_set_deadline(struct change *c) {
    c->deadline_ms = MIN(change_call(c)->deadline_ms, loop_now_ms(c->loop->loop) + CHANGE_ATTEMPT_MS_MAX);
}

static bool change_begin_part(struct fan_out *, void *worker, int32_t index) {
    struct change *c = worker;
    c->part_index = index;
    c->part = (void *)((char *)c->parts + (size_t)index * c->part_bytes);
    c->asked_topic = c->part->topic;
    c->may_have_changed = false;
    change_set_deadline(c);

    if (!c->part->status && loop_now_ms(c->loop->loop) >= c->deadline_ms)
        c->part->status = ST_TIMED_OUT;
    if (!c->part->status && c->kind->check)
        c->part->status = c->kind->check(c);
    if (c->part->status)
        return false;

    arena_init(&c->memory, NULL, 0, CHANGE_PART_BYTES_MAX);
    c->kind->begin(c);
    return true;
}

static void change_end(struct fan_out *fan) {
    struct change *first = container_of(fan, struct change, fan);
    struct op *call = first->call;
    mem_free(first);
    op_complete(call, ST_OK);
}

static void change_repeat_part(struct call_pause *pause) {
    struct change *c = container_of(pause, struct change, pause);
    c->part->status = ST_OK;
    c->part->topic = c->asked_topic;
    if (!change_begin_part(&c->first->fan, c, c->part_index))
        fan_out_continue(&c->first->fan, c);
}

static void change_release_part(struct change *c) {
    metadata_unref(c->lookup.metadata);
    c->lookup.metadata = NULL;
    iggy_request_release(&c->request);
    c->request = (struct iggy_request){0};
    arena_release(&c->memory);
    if (!bridge_repeats(c->loop, change_call(c), &c->part->status, &c->pause, change_repeat_part))
        fan_out_continue(&c->first->fan, c);
}

static void change_on_turn_ended(struct op *op) {
    change_release_part(container_of(op, struct change, turn.op));
}

void change_end_part(struct change *c, enum status st) {
    const struct backend_call *call = change_call(c);
    const bool has_expired = loop_now_ms(c->loop->loop) >= call->deadline_ms;
    const bool may_repeat =
        call->waits_unless && !has_expired && !c->may_have_changed && !c->request.may_have_landed;
    c->part->status = st == ST_UNAVAILABLE && has_expired ? ST_TIMED_OUT
                      : st == ST_TIMED_OUT && may_repeat  ? ST_UNAVAILABLE
                                                          : st;

    c->turn.is_in_doubt |= st && c->turn.claims && c->request.op.status && c->request.may_have_landed;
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

/* The key of a default for one gateway begins with its node id and a slash. */
static bool is_retention_ms(struct str key) {
    const char *slash = key.len > 0 ? memchr(key.ptr, '/', (size_t)key.len) : NULL;
    const int32_t prefix = slash ? (int32_t)(slash + 1 - key.ptr) : 0;
    return str_equal((struct str){key.ptr + prefix, key.len - prefix}, KEY_RETENTION_MS);
}

/* A retention above RETENTION_MS_MAX is stored under a key of its own (MAPPING.md). */
enum status change_entry(struct change *c, const struct backend_change *changes, int32_t count,
                         struct settings_entry *entry) {
    struct backend_change *stored = arena_take_array(&c->memory, struct backend_change, count + 1);
    int32_t stored_count = count;
    if (!stored)
        return ST_NO_MEMORY;

    for (int32_t i = 0; i < count; i++) {
        struct topic_rules rules = {0};
        stored[i] = changes[i];
        if (!is_retention_ms(changes[i].key))
            continue;

        topic_rules_set(&rules, KEY_RETENTION_MS, changes[i].value);
        const bool is_long = rules.retention_ms > RETENTION_MS_MAX;
        if (is_long)
            stored[i].value = STR("-1");
        if (!uuid_is_zero(&entry->id) && stored_count == count)
            stored[stored_count++] = (struct backend_change){.key = KEY_RETENTION_MS_LONG,
                                                             .value = is_long ? changes[i].value : STR_NULL};
    }
    return settings_after(entry->settings, stored, stored_count, &c->memory, &entry->settings);
}

void change_store(struct change *c, op_fn *done) {
    int64_t soonest_ms = loop_now_ms(c->loop->loop) + CHANGE_STORE_MS_MIN;
    c->may_have_changed = true;
    settings_write_start(c->loop, &c->record, c->deadline_ms > soonest_ms ? c->deadline_ms : soonest_ms,
                         done);
}

void change_send(struct change *c, uint32_t command, op_fn *done) {
    bridge_control_call(c->loop, &c->request, c->deadline_ms, command, &c->body, done);
}

void change_send_update(struct change *c, op_fn *done) {
    const struct topic_metadata *m = c->lookup.metadata;
    const struct bytes options = {c->update.options, c->update.options_len};
    if (!protocol_has_update_resource(m->version)) {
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

static struct change *change_lane(struct change *first, int32_t number) {
    return (void *)((char *)first + (size_t)number * first->kind->bytes);
}

/* False: the caller has refused all parts, so the call need not wait for anything. */
static bool change_has_parts(const struct change *c) {
    for (int32_t i = 0; i < c->parts_count; i++)
        if (!((const struct backend_part *)(void *)((char *)c->parts + (size_t)i * c->part_bytes))->status)
            return true;
    return false;
}

static void change_on_settings(struct op *op);

static void change_read_settings(struct call_pause *pause) {
    struct change *c = container_of(pause, struct change, pause);
    change_set_deadline(c);
    settings_read_start(c->loop, &c->read, c->stores ? SETTINGS_CURRENT : SETTINGS_TO_APPLY, c->deadline_ms,
                        change_on_settings);
}

/* Topics can be deleted without their settings. change_begin_part reports a deadline that has passed. */
static void change_on_settings(struct op *op) {
    struct change *c = container_of(op, struct change, read.op);
    enum status st = c->stores || c->kind->needs_settings ? op->status : ST_OK;
    if (change_has_parts(c) && bridge_repeats(c->loop, change_call(c), &st, &c->pause, change_read_settings))
        return;
    if (st && loop_now_ms(op->loop) < change_call(c)->deadline_ms)
        parts_fail(c->parts, c->parts_count, c->part_bytes, st);

    c->fan = (struct fan_out){.items_count = c->parts_count, .begin = change_begin_part, .done = change_end};
    fan_out_start(&c->fan, c, c->lanes_count, c->kind->bytes);
}

void change_start(struct backend *b, const struct change *input) {
    assert(input->kind->bytes >= sizeof *input);
    int32_t count = input->lanes_count < input->parts_count ? input->lanes_count : input->parts_count;
    count = count > 1 ? count : 1;
    struct change *c = mem_take_zeroed((size_t)count, input->kind->bytes);
    op_start(input->call, NULL);
    if (!c) {
        parts_fail(input->parts, input->parts_count, input->part_bytes, ST_NO_MEMORY);
        op_complete(input->call, ST_OK);
        return;
    }

    *c = *input;
    c->loop = bridge_here(bridge_of(b));
    c->first = c;
    c->lanes_count = count;
    for (int32_t i = 1; i < count; i++)
        *change_lane(c, i) = *c;

    change_read_settings(&c->pause);
}
