/*
 * CreateTopics.
 *
 *   create_check -> create_begin -> topic_create_start -> create_on_created -> [create_store] -> create_end
 *                                -> with validate_only: look up -> create_on_validated
 */
#include "backend/iggy/metadata/other_streams.h"
#include "backend/iggy/metadata/stream_room.h"
#include "backend/iggy/metadata/topic_create.h"
#include "backend/iggy/topics/topic_changes.h"
#include "backend/iggy/topics/topics.h"
#include "base/logging.h"

struct creation {
    struct change change;
    struct topic_rules defaults;
    struct topic_create create;
};

static struct creation *creation_of(struct change *c) {
    return container_of(c, struct creation, change);
}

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
    enum status st = change_entry(c, changes, count, &entry);
    struct topic_rules rules = creation_of(c)->defaults;
    topic_rules_set_all(&rules, entry.settings);
    if (!st)
        st = settings_note_limits(&entry.settings, &rules, NULL, &c->memory);
    return st ? st : settings_write_prepare(change_log(c), entry, &c->memory, &c->record);
}

/* The topic exists. st: of its record, if it needs one. */
static void create_end(struct change *c, enum status st) {
    struct backend_create_part *part = (void *)c->part;
    if (st || part->replicas_count == 0)
        part->replicas_count = creation_of(c)->create.replicas_count;

    const bool is_lost = st && st != ST_DENIED;
    if (is_lost)
        log_line(LOG_WARN, "iggy", "a topic was created, but its settings may not be stored; set them again",
                 LSTR("topic", part->topic), LTEXT("reason", status_text(st)));
    change_end_part(c, is_lost && c->stores ? ST_TIMED_OUT : ST_OK);
}

static void create_on_stored(struct op *op);

static void create_store(struct change *c) {
    struct settings_entry entry;
    enum status st = settings_log_entry(change_log(c), &creation_of(c)->create.id, &c->memory, &entry);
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
static bool create_needs_record(struct change *c) {
    const struct topic_create *made = &creation_of(c)->create;
    const struct backend_create_part *part = (void *)c->part;
    struct topic_plan plain = made->plan;
    plain.defaults = NULL;
    uint8_t options[TOPIC_OPTIONS_BYTES_MAX];
    const int32_t len = topic_options_write(c->loop->bridge, &plain, options);

    return part->settings_count > 0 ||
           (part->replicas_count > 0 && part->replicas_count != made->replicas_count) ||
           len != made->creation.topic.options.len ||
           memcmp(options, made->creation.options, (size_t)len) != 0;
}

static void create_on_created(struct op *op) {
    struct change *c = &container_of(op, struct creation, create.op)->change;
    struct backend_create_part *part = (void *)c->part;
    part->id = creation_of(c)->create.id;
    part->reason = iggy_policy_reason(creation_of(c)->create.request.code);
    c->may_have_changed = !op->status || creation_of(c)->create.may_exist;
    if (!op->status)
        other_streams_check(c->loop, part->topic, true);
    if (c->may_have_changed || op->status == ST_POLICY)
        stream_room_note_creation(c->loop->bridge);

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

    arena_init(&c->memory, NULL, 0, CHANGE_PART_BYTES_MAX);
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
    creation_of(c)->defaults = settings_log_rules(change_log(c), NULL);
    creation_of(c)->create = (struct topic_create){.name = part->topic,
                                                   .plan = {.partitions_count = part->partitions_count,
                                                            .replicas_count = part->replicas_count,
                                                            .defaults = &creation_of(c)->defaults,
                                                            .settings = part->settings,
                                                            .settings_count = part->settings_count},
                                                   .deadline_ms = c->deadline_ms};
    topic_create_start(c->loop, &creation_of(c)->create, create_on_created);
}

static const struct change_kind create_kind = {
    .bytes = sizeof(struct creation), .begin = create_begin, .check = create_check, .needs_settings = true};

void iggy_create_op(struct backend *b, struct backend_create *call) {
    bool stores = false;
    for (int32_t i = 0; i < call->parts_count; i++)
        stores |= !call->parts[i].status &&
                  (call->parts[i].settings_count > 0 || call->parts[i].replicas_count > 1);
    change_start(b, &(struct change){.kind = &create_kind,
                                     CHANGE_OF(call),
                                     .validate_only = call->validate_only,
                                     .stores = stores});
}
