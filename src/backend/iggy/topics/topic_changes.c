/*
 * Changes of topics. The parts of a call are handled one after the other. A part that has not begun at the deadline is not done (D6-7, D7-3).
 *
 *   iggy_create_op     -> change_next -> topic_create_start, or with validate_only topic_look_up -> change_next ..
 *   iggy_delete_op
 *   iggy_grow_op       -> change_next -> topic_look_up -> write the request -> change_on_answer -> change_next ..
 *   iggy_configure_op
 *
 * A call first reads the settings log, and a part ends with its record there (change_store). If another record
 * for the topic came first, the part is done again on top of that one.
 *
 * Iggy shares max_topic_size among the partitions, and would delete records when there are more of them. So:
 *
 *   grow_write: raise the size -> grow_on_raised: create_partitions -> grow_on_added: topic_look_up -> grow_on_counted: [correct the size]
 */
#include "backend/iggy/settings/settings_view.h"
#include "backend/iggy/topics/topic_create.h"
#include "base/logging.h"
#include "base/mem.h"
#include "iggy/errors.h"
#include "net/loop.h"

#define TOO_SMALL                                                                                     \
    "Invalid value for configuration retention.bytes: the storage behind this server keeps at least " \
    "one segment of a topic, and the size of segments is settled when the topic is created"

#define SETTINGS_FULL "The topic settings that are stored in Iggy have reached their size limit."
#define NO_DEFAULTS \
    "Defaults cannot be stored: the gateway's Iggy user may not write to the topic " SETTINGS_TOPIC

#define PART_BYTES_MAX ((size_t)4 << 20) /* memory for the settings of one part */
#define STORE_MS_MIN   5000 /* for the record of a change that Iggy has made, even after the deadline */

struct change {
    struct op *call; /* of the backend */
    const struct access_user *user;
    void *parts;
    size_t part_bytes;
    int32_t parts_count, next;
    int64_t deadline_ms;
    bool validate_only;
    /* Writes the request for the current part into body. *command_out 0: only the settings log changes. NULL: the call creates topics. */
    enum status (*write)(struct change *c, uint32_t *command_out);
    const char *log_text;
    bool stores; /* the call needs the settings log */

    struct bridge_loop *loop;
    struct backend_part *part;
    struct arena memory; /* of the part */
    struct op step;
    struct settings_read read;
    struct settings_write record;
    struct topic_rules defaults;
    bool keeps_entries; /* of deleted topics, after the settings log has failed once */
    struct topic_create create;
    struct topic_lookup lookup;
    struct topic_update update;
    op_fn *on_answer;          /* of the request; set by write */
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

static enum status create_check(struct change *c);
static void create_begin(struct change *c);
static void change_on_metadata(struct op *op);
static void configure_begin(struct change *c);
static void configure_on_stored(struct op *op);
static enum status configure_write(struct change *c, uint32_t *command_out);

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
            c->part->status = create_check(c);
        if (c->part->status)
            continue;
        arena_init(&c->memory, NULL, 0, PART_BYTES_MAX);
        if (c->write == configure_write)
            configure_begin(c);
        else if (c->write)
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
    arena_release(&c->memory);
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

static struct settings_log *change_log(const struct change *c) {
    return c->loop->bridge->settings_log;
}

static void change_store(struct change *c, op_fn *done) {
    int64_t soonest_ms = loop_now_ms(c->loop->loop) + STORE_MS_MIN;
    settings_write_start(c->loop, &c->record, c->deadline_ms > soonest_ms ? c->deadline_ms : soonest_ms,
                         done);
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
    enum status st = op->status ? op->status : c->write(c, &command);
    if (st || c->validate_only)
        change_end_part(c, st);
    else if (command == 0)
        change_store(c, configure_on_stored);
    else
        change_send(c, command, c->on_answer);
}

/* Topics can grow and be deleted without their settings. change_next reports a deadline that has passed. */
static void change_on_settings(struct op *op) {
    struct change *c = container_of(op, struct change, read.op);
    if (op->status && (c->stores || !c->write) && loop_now_ms(op->loop) < c->deadline_ms)
        parts_fail(c->parts, c->parts_count, c->part_bytes, op->status);
    change_next(c);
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
    settings_read_start(c->loop, &c->read, c->stores ? SETTINGS_CURRENT : SETTINGS_TO_APPLY, c->deadline_ms,
                        change_on_settings);
}

/* The first fields of a struct change for any of these calls. */
#define CHANGE_OF(call_)                                                       \
    .call = &(call_)->op, .user = (call_)->user, .parts = (call_)->parts,      \
    .part_bytes = sizeof *(call_)->parts, .parts_count = (call_)->parts_count, \
    .deadline_ms = (call_)->deadline_ms

/* ---- create ---- */

/* Settings that another client has stored since the creation are newer, and stay. */
static enum status create_prepare_record(struct change *c, struct settings_entry entry) {
    const struct backend_create_part *part = (void *)c->part;
    struct backend_change *changes =
        arena_take_array(&c->memory, struct backend_change, part->settings_count + 1);
    const struct str replicas = arena_printf(&c->memory, "%d", (int)part->replicas_count);
    if (!changes || replicas.len < 0)
        return ST_NO_MEMORY;

    int32_t count = 0;
    for (int32_t i = 0; i < part->settings_count; i++)
        if (setting_value(entry.settings, part->settings[i].key).len < 0)
            changes[count++] =
                (struct backend_change){.key = part->settings[i].key, .value = part->settings[i].value};
    if (part->replicas_count > 0)
        changes[count++] = (struct backend_change){.key = STR(TOPIC_KEY_REPLICAS), .value = replicas};

    entry.revision++;
    enum status st = settings_after(entry.settings, changes, count, &c->memory, &entry.settings);
    struct topic_rules rules = c->defaults;
    topic_rules_set_all(&rules, entry.settings);
    if (!st)
        st = settings_note_limits(&entry.settings, &rules, NULL, &c->memory);
    return st ? st : settings_write_prepare(change_log(c), entry, &c->memory, &c->record);
}

/* The topic exists. st: of its record, if it needs one. */
static void create_end(struct change *c, enum status st) {
    struct backend_create_part *part = (void *)c->part;
    if (st || part->replicas_count == 0)
        part->replicas_count = c->create.replicas_count;

    const bool is_lost = st && st != ST_DENIED;
    if (is_lost)
        log_line(LOG_WARN, "iggy", "a topic was created, but its settings may not be stored; set them again",
                 LSTR("topic", part->topic), LTEXT("reason", status_text(st)));
    change_end_part(c, is_lost && c->stores ? ST_TIMED_OUT : ST_OK);
}

static void create_on_stored(struct op *op);

static void create_store(struct change *c) {
    struct settings_entry entry;
    enum status st = settings_log_entry(change_log(c), &c->create.id, &c->memory, &entry);
    if (!st)
        st = create_prepare_record(c, entry);

    if (st)
        create_end(c, st);
    else
        change_store(c, create_on_stored);
}

static void create_on_stored(struct op *op) {
    struct change *c = container_of(op, struct change, record.op);
    if (op->status == ST_AGAIN)
        create_store(c);
    else
        create_end(c, op->status);
}

/* Without a record, options that come from defaults would read back as the topic's own settings. */
static bool create_needs_record(const struct change *c) {
    const struct backend_create_part *part = (void *)c->part;
    struct topic_plan plain = c->create.plan;
    plain.defaults = NULL;
    uint8_t options[TOPIC_OPTIONS_BYTES_MAX];
    const int32_t len = topic_options_write(c->loop->bridge, &plain, options);

    return part->settings_count > 0 ||
           (part->replicas_count > 0 && part->replicas_count != c->create.replicas_count) ||
           len != c->create.topic.options.len || memcmp(options, c->create.options, (size_t)len) != 0;
}

static void create_on_created(struct op *op) {
    struct change *c = container_of(op, struct change, create.op);
    struct backend_create_part *part = (void *)c->part;
    part->id = c->create.id;
    part->reason = iggy_policy_reason(c->create.request.code);

    if (op->status)
        change_end_part(c, op->status);
    else if (create_needs_record(c))
        create_store(c);
    else
        create_end(c, ST_OK);
}

/* The limits of the settings log are checked before the topic exists. */
static enum status create_check(struct change *c) {
    struct backend_create_part *part = (void *)c->part;
    enum status st = name_may(c->loop->bridge, (struct topic_use){c->user, ACTION_CREATE_TOPIC}, part->topic);
    if (st || part->settings_count == 0)
        return st;

    arena_init(&c->memory, NULL, 0, PART_BYTES_MAX);
    st = create_prepare_record(c, (struct settings_entry){0});
    arena_release(&c->memory);
    part->reason = st == ST_POLICY ? SETTINGS_FULL : NULL;
    return st;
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
    c->defaults = settings_log_rules(change_log(c), NULL);
    c->create = (struct topic_create){.name = part->topic,
                                      .plan = {.partitions_count = part->partitions_count,
                                               .replicas_count = part->replicas_count,
                                               .defaults = &c->defaults,
                                               .settings = part->settings,
                                               .settings_count = part->settings_count},
                                      .deadline_ms = c->deadline_ms};
    topic_create_start(c->loop, &c->create, create_on_created);
}

void iggy_create_op(struct backend *b, struct backend_create *call) {
    bool stores = false;
    for (int32_t i = 0; i < call->parts_count; i++)
        stores |= !call->parts[i].status &&
                  (call->parts[i].settings_count > 0 || call->parts[i].replicas_count > 1);
    change_start(b,
                 &(struct change){CHANGE_OF(call), .validate_only = call->validate_only, .stores = stores});
}

/* ---- delete ---- */

/* An entry that stays only takes memory: no later topic has its id. */
static void delete_on_stored(struct op *op) {
    struct change *c = container_of(op, struct change, record.op);
    c->keeps_entries = op->status != ST_OK;
    change_end_part(c, ST_OK);
}

static void delete_on_answer(struct op *op) {
    struct change *c = container_of(op, struct change, request.op);
    const struct settings_entry removal = {.id = c->lookup.metadata->facts.id, .revision = REVISION_DELETED};
    struct settings_entry entry;
    enum status st = change_result(c);

    if (st || c->keeps_entries || settings_log_entry(change_log(c), &removal.id, &c->memory, &entry) ||
        entry.revision == 0 || settings_write_prepare(change_log(c), removal, &c->memory, &c->record))
        change_end_part(c, st);
    else
        settings_write_start(c->loop, &c->record, loop_now_ms(c->loop->loop) + STORE_MS_MIN,
                             delete_on_stored);
}

static enum status delete_write(struct change *c, uint32_t *command_out) {
    const struct topic_metadata *m = c->lookup.metadata;
    c->part->topic = arena_text(container_of(c->call, struct backend_delete, op)->arena, m->name);
    c->body.topic = (struct iggy_topic_req){iggy_by_name(m->stream), iggy_by_name(m->topic)};
    *command_out = IGGY_CMD_delete_topic;
    c->on_answer = delete_on_answer;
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

static void configure_on_stored(struct op *op) {
    struct change *c = container_of(op, struct change, record.op);
    struct backend_configure_part *part = (void *)c->part;
    if (op->status == ST_AGAIN) {
        c->next--;
        change_end_part(c, ST_OK);
    } else if (op->status == ST_DENIED) {
        part->reason = NO_DEFAULTS;
        change_end_part(c, part->is_defaults ? ST_INVALID : ST_OK);
    } else {
        change_end_part(c, op->status);
    }
}

static void configure_on_answer(struct op *op) {
    struct change *c = container_of(op, struct change, request.op);
    if (!op->status && !c->request.code && topic_update_continue(&c->update, c->lookup.metadata->version)) {
        change_send(c, change_write_update(c), configure_on_answer);
        return;
    }

    enum status st = change_result(c);
    ((struct backend_configure_part *)c->part)->reason = TOO_SMALL; /* the only cause of ST_INVALID */
    if (st)
        change_end_part(c, st);
    else
        change_store(c, configure_on_stored);
}

static enum status configure_prepare_record(struct change *c, struct settings_entry entry) {
    struct backend_configure_part *part = (void *)c->part;
    entry.revision++;
    enum status st = settings_write_prepare(change_log(c), entry, &c->memory, &c->record);

    part->reason = SETTINGS_FULL;
    return st == ST_POLICY ? ST_INVALID : st;
}

/* A topic without a record begins with the settings that were derived from Iggy's, and so keeps its meaning. */
static enum status configure_write(struct change *c, uint32_t *command_out) {
    const struct backend_configure_part *part = (void *)c->part;
    const struct topic_metadata *m = c->lookup.metadata;
    struct settings_entry entry;
    struct backend_topic view;
    enum status st = settings_log_entry(change_log(c), &m->facts.id, &c->memory, &entry);
    if (!st)
        st = settings_view(c->loop->bridge, &m->facts, &entry, &c->memory, &view);
    if (st)
        return st;

    struct topic_changes changes = {part->changes, part->changes_count,
                                    .shown = {view.settings, view.settings_count}};
    if (entry.revision == 0)
        entry.settings = changes.shown;
    st = settings_after(entry.settings, part->changes, part->changes_count, &c->memory, &entry.settings);
    if (st)
        return st;

    changes.before = changes.after = settings_log_rules(change_log(c), NULL);
    topic_rules_set_all(&changes.before, changes.shown);
    topic_rules_set_all(&changes.after, entry.settings);
    topic_update_write(&m->facts, m->version, &changes, &c->update);
    c->on_answer = configure_on_answer;
    if (c->update.options_len > 0 || c->update.reset_count > 0)
        *command_out = change_write_update(c);

    st = settings_note_limits(&entry.settings, &changes.after, &c->update, &c->memory);
    return st ? st : configure_prepare_record(c, entry);
}

/* Tools remove defaults that were never set. That needs no record, and so no permission. */
static void configure_on_defaults(struct op *op) {
    struct change *c = container_of(op, struct change, step);
    const struct backend_configure_part *part = (void *)c->part;
    struct settings_entry entry;
    enum status st = settings_log_entry(change_log(c), &(struct uuid){{0}}, &c->memory, &entry);

    bool differs = false;
    for (int32_t i = 0; !st && i < part->changes_count; i++)
        differs |= !str_equal(setting_value(entry.settings, part->changes[i].key), part->changes[i].value);
    if (differs)
        st = settings_after(entry.settings, part->changes, part->changes_count, &c->memory, &entry.settings);
    if (differs && !st)
        st = configure_prepare_record(c, entry);

    if (st || c->validate_only || !differs)
        change_end_part(c, st);
    else
        change_store(c, configure_on_stored);
}

static void configure_begin(struct change *c) {
    if (((struct backend_configure_part *)c->part)->is_defaults) {
        op_init(&c->step, c->loop->loop, configure_on_defaults);
        loop_post(&c->step);
    } else {
        change_look_up(c, (struct topic_use){c->user, ACTION_MANAGE_TOPIC}, change_on_metadata);
    }
}

void iggy_configure_op(struct backend *b, struct backend_configure *call) {
    change_start(b, &(struct change){CHANGE_OF(call), .validate_only = call->validate_only, .stores = true,
                                     .write = configure_write, .log_text = "topic settings changed"});
}
