/*
 * Changes of topics. The parts of a call are handled one after the other. A part that has not begun at the deadline is not done (D6-7, D7-3).
 *
 *   iggy_create_op     -> change_next -> topic_create_start, or with validate_only topic_look_up -> change_next ..
 *   iggy_delete_op
 *   iggy_grow_op       -> change_next -> topic_look_up -> write the request -> change_on_answer -> change_next ..
 *   iggy_configure_op
 *
 * Iggy shares max_topic_size among the partitions, and would delete records when there are more of them. So:
 *
 *   grow_write: raise the size -> grow_on_raised: create_partitions -> grow_on_added: topic_look_up -> grow_on_counted: [correct the size]
 */
#include "backend/iggy/topics/topic_create.h"
#include "base/logging.h"
#include "base/mem.h"
#include "iggy/errors.h"
#include "net/loop.h"

#define TOO_SMALL                                                                                     \
    "Invalid value for configuration retention.bytes: the storage behind this server keeps at least " \
    "one segment of a topic, and the size of segments is settled when the topic is created"

struct change {
    struct op *call; /* of the backend */
    const struct access_user *user;
    void *parts;
    size_t part_bytes;
    int32_t parts_count, next;
    int64_t deadline_ms;
    bool validate_only;
    /* Writes the request for the current part into body. *command_out 0: there is nothing to change. NULL: the call creates topics. */
    enum status (*write)(struct change *c, uint32_t *command_out);
    const char *log_text;

    struct bridge_loop *loop;
    struct backend_part *part;
    struct topic_create create;
    struct topic_lookup lookup;
    struct topic_update update;
    op_fn *on_answer;          /* of the request; write may change it */
    struct topic_facts before; /* of a topic that grows */
    enum status grown;
    union {
        struct iggy_topic_req topic;
        struct iggy_partitions_req partitions;
        struct iggy_update_topic_req update_topic;
        struct iggy_update_resource_req update_resource;
    } body;
    struct iggy_request request;
};

static void create_begin(struct change *c);
static void change_on_metadata(struct op *op);

static void change_look_up(struct change *c, struct topic_use use, op_fn *done) {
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
        if (!c->part->status && !c->write)
            c->part->status =
                name_may(c->loop->bridge, (struct topic_use){c->user, ACTION_CREATE_TOPIC}, c->part->topic);
        if (c->part->status)
            continue;
        if (c->write)
            change_look_up(c, (struct topic_use){c->user, ACTION_MANAGE_TOPIC}, change_on_metadata);
        else
            create_begin(c);
        return;
    }
    struct op *call = c->call;
    mem_free(c);
    op_complete(call, ST_OK);
}

static void change_end_part(struct change *c, enum status st) {
    c->part->status = st;
    metadata_unref(c->lookup.metadata);
    c->lookup.metadata = NULL;
    iggy_request_release(&c->request);
    change_next(c);
}

static enum status change_result(struct change *c) {
    bool too_small = c->request.code == IGGY_ERR_INVALID_TOPIC_SIZE;
    enum status st = too_small ? ST_INVALID : bridge_status(&c->request, IGGY_CALL_ADMIN);
    /* also if the outcome is unknown (D7-6) */
    metadata_invalidate(c->loop->bridge, c->lookup.metadata->name);
    if (!st)
        log_line(LOG_INFO, "iggy", c->log_text, LSTR("topic", c->lookup.metadata->name));
    return st;
}

static void change_on_answer(struct op *op) {
    struct change *c = container_of(op, struct change, request.op);
    change_end_part(c, change_result(c));
}

static void change_send(struct change *c, uint32_t command, op_fn *done) {
    bridge_control_call(c->loop, &c->request, c->deadline_ms, command, &c->body, done);
}

/* Writes c->update into the body, and returns its command. */
static uint32_t change_write_update(struct change *c) {
    const struct topic_metadata *m = c->lookup.metadata;
    const struct bytes options = {c->update.options, c->update.options_len};
    if (m->version < IGGY_0_12_0) {
        c->body.update_topic = (struct iggy_update_topic_req){.stream = iggy_by_name(m->stream),
                                                              .topic = iggy_by_name(m->topic),
                                                              .name = m->topic,
                                                              .options = options};
        return IGGY_CMD_update_topic;
    }

    c->body.update_resource = (struct iggy_update_resource_req){.scope = IGGY_RESOURCE_TOPIC,
                                                                .stream = iggy_by_name(m->stream),
                                                                .topic = iggy_by_name(m->topic),
                                                                .reset = c->update.reset,
                                                                .reset_count = c->update.reset_count,
                                                                .options = options};
    return IGGY_CMD_update_resource;
}

static void change_on_metadata(struct op *op) {
    struct change *c = container_of(op, struct change, lookup.op);
    uint32_t command = 0;
    c->on_answer = change_on_answer;
    enum status st = op->status ? op->status : c->write(c, &command);
    if (st || c->validate_only || command == 0)
        change_end_part(c, st);
    else
        change_send(c, command, c->on_answer);
}

static void change_start(struct backend *b, const struct change *begin) {
    struct change *c = mem_take_zeroed(1, sizeof *c);
    op_start(begin->call, NULL);
    if (!c) {
        parts_fail(begin->parts, begin->parts_count, begin->part_bytes, ST_NO_MEMORY);
        op_complete(begin->call, ST_OK);
        return;
    }
    *c = *begin;
    c->loop = bridge_here(bridge_of(b));
    change_next(c);
}

/* The first fields of a struct change for any of these calls. */
#define CHANGE_OF(call_)                                                       \
    .call = &(call_)->op, .user = (call_)->user, .parts = (call_)->parts,      \
    .part_bytes = sizeof *(call_)->parts, .parts_count = (call_)->parts_count, \
    .deadline_ms = (call_)->deadline_ms

/* ---- create ---- */

static void create_on_created(struct op *op) {
    struct change *c = container_of(op, struct change, create.op);
    struct backend_create_part *part = (void *)c->part;
    part->id = c->create.id;
    part->replicas_count = c->create.replicas_count;
    part->reason = iggy_policy_reason(c->create.request.code);
    change_end_part(c, op->status);
}

/* Predicts the server's answer to a new topic. */
static void create_on_validated(struct op *op) {
    struct change *c = container_of(op, struct change, lookup.op);
    bool allowed =
        topic_may_have_replicas(c->loop->bridge, ((struct backend_create_part *)c->part)->replicas_count);
    change_end_part(c, op->status == ST_OK                     ? ST_EXISTS
                       : op->status == ST_NOT_FOUND && allowed ? ST_OK
                       : op->status == ST_NOT_FOUND            ? ST_BAD_REPLICAS
                                                               : op->status);
}

static void create_begin(struct change *c) {
    const struct backend_create_part *part = (void *)c->part;
    if (c->validate_only) {
        change_look_up(c, (struct topic_use){0}, create_on_validated);
        return;
    }
    c->create = (struct topic_create){.name = part->topic,
                                      .plan = {.partitions_count = part->partitions_count,
                                               .replicas_count = part->replicas_count,
                                               .settings = part->settings,
                                               .settings_count = part->settings_count},
                                      .deadline_ms = c->deadline_ms};
    topic_create_start(c->loop, &c->create, create_on_created);
}

void iggy_create_op(struct backend *b, struct backend_create *call) {
    change_start(b, &(struct change){CHANGE_OF(call), .validate_only = call->validate_only});
}

/* ---- delete ---- */

static enum status delete_write(struct change *c, uint32_t *command_out) {
    const struct topic_metadata *m = c->lookup.metadata;
    c->part->topic = arena_text(container_of(c->call, struct backend_delete, op)->arena, m->name);
    c->body.topic = (struct iggy_topic_req){iggy_by_name(m->stream), iggy_by_name(m->topic)};
    *command_out = IGGY_CMD_delete_topic;
    return c->part->topic.len < 0 ? ST_NO_MEMORY : ST_OK;
}

void iggy_delete_op(struct backend *b, struct backend_delete *call) {
    change_start(b, &(struct change){CHANGE_OF(call), .write = delete_write, .log_text = "topic deleted"});
}

/* ---- add partitions ---- */

static uint32_t grow_write_partitions(struct change *c) {
    const struct backend_grow_part *part = (void *)c->part;
    const struct topic_metadata *m = c->lookup.metadata;
    c->body.partitions = (struct iggy_partitions_req){
        iggy_by_name(m->stream), iggy_by_name(m->topic),
        .partitions_count = (uint32_t)(part->partitions_count - part->partitions_before)};
    return IGGY_CMD_create_partitions;
}

static uint64_t grow_size(const struct change *c) {
    return topic_size_for(&c->before, (uint32_t)((struct backend_grow_part *)c->part)->partitions_count);
}

/* A size that could not be corrected is too large, which deletes nothing. */
static void grow_on_corrected(struct op *op) {
    struct change *c = container_of(op, struct change, request.op);
    metadata_invalidate(c->loop->bridge, c->lookup.metadata->name);
    change_end_part(c, c->grown);
}

/* The partitions may have been refused. And this program's own listener keeps the limit of each partition. */
static void grow_on_counted(struct op *op) {
    struct change *c = container_of(op, struct change, lookup.op);
    const struct topic_facts *now = op->status ? &c->before : &c->lookup.metadata->facts;
    uint64_t size = topic_size_for(&c->before, now->partitions_count);
    bool is_late = !c->grown && size < grow_size(c);
    if (is_late || size == now->max_topic_size || !uuid_equal(&now->id, &c->before.id)) {
        change_end_part(c, c->grown);
        return;
    }

    topic_update_size(size, &c->update);
    change_send(c, change_write_update(c), grow_on_corrected);
}

static void grow_on_added(struct op *op) {
    struct change *c = container_of(op, struct change, request.op);
    ((struct backend_grow_part *)c->part)->reason = iggy_policy_reason(c->request.code);
    c->grown = change_result(c);
    if ((c->grown && c->request.may_have_landed) || grow_size(c) == c->before.max_topic_size) {
        change_end_part(c, c->grown);
        return;
    }

    metadata_unref(c->lookup.metadata);
    change_look_up(c, (struct topic_use){0}, grow_on_counted);
}

static void grow_on_raised(struct op *op) {
    struct change *c = container_of(op, struct change, request.op);
    enum status st = bridge_status(&c->request, IGGY_CALL_ADMIN);
    if (st)
        change_end_part(c, st);
    else
        change_send(c, grow_write_partitions(c), grow_on_added);
}

static enum status grow_write(struct change *c, uint32_t *command_out) {
    struct backend_grow_part *part = (void *)c->part;
    c->before = c->lookup.metadata->facts;
    part->partitions_before = (int32_t)c->before.partitions_count;
    if (part->partitions_count <= part->partitions_before)
        return ST_INVALID;

    if (grow_size(c) == c->before.max_topic_size) {
        *command_out = grow_write_partitions(c);
        c->on_answer = grow_on_added;
    } else {
        topic_update_size(grow_size(c), &c->update);
        *command_out = change_write_update(c);
        c->on_answer = grow_on_raised;
    }
    return ST_OK;
}

void iggy_grow_op(struct backend *b, struct backend_grow *call) {
    change_start(b, &(struct change){CHANGE_OF(call), .validate_only = call->validate_only,
                                     .write = grow_write, .log_text = "partitions added"});
}

/* ---- change settings ---- */

/* Only the changed settings are sent, so changes of other clients are kept. Settings that the server does not know are ignored, as when a topic is created (D6-11). */
static enum status configure_write(struct change *c, uint32_t *command_out) {
    struct backend_configure_part *part = (void *)c->part;
    const struct topic_metadata *m = c->lookup.metadata;
    const struct topic_changes changes = {part->changes, part->changes_count,
                                          c->loop->bridge->settings.accept_compact};
    struct topic_update *update = &c->update;
    enum status st = topic_update_write(&m->facts, m->version, &changes, update);
    part->reason = TOO_SMALL; /* the only cause of ST_INVALID */
    if (update->options_len > 0 || update->reset_count > 0)
        *command_out = change_write_update(c);
    return st;
}

void iggy_configure_op(struct backend *b, struct backend_configure *call) {
    change_start(b, &(struct change){CHANGE_OF(call), .validate_only = call->validate_only,
                                     .write = configure_write, .log_text = "topic settings changed"});
}
