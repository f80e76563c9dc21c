/*
 * AlterConfigs of topics and of their defaults.
 *
 *   configure_begin: look up -> configure_on_found: [update Iggy's options] -> store -> configure_on_stored
 *                 -> configure_on_defaults -> store -> configure_on_stored
 *
 * If another record for the topic came first, the part is done again on top of that one. The size limit in
 * Iggy depends on the number of partitions, so a part that sets it first takes the topic's turn.
 */
#include "backend/iggy/topics/topic_changes.h"
#include "backend/iggy/topics/topics.h"
#include "net/loop.h"

#define TOO_SMALL                                                                                     \
    "Invalid value for configuration retention.bytes: the storage behind this server keeps at least " \
    "one segment of a topic, and the size of segments is settled when the topic is created"

#define NOT_PERSISTED                                                                                   \
    "flush.messages=1 and flush.ms=0 need a persisted topic, and Iggy cannot persist one that exists. " \
    "Create a new topic with this setting, and move the records to it"

#define NO_DEFAULTS \
    "Defaults cannot be stored: the gateway's Iggy user may not write to the topic " SETTINGS_TOPIC

struct configuration {
    struct change change;
    struct op step;
};

static void configure_on_stored(struct op *op) {
    struct change *c = container_of(op, struct change, record.op);
    struct backend_configure_part *part = (void *)c->part;
    if (op->status == ST_AGAIN) {
        assert(c->lanes_count == 1);
        fan_out_seek(&c->fan, c->part_index);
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
        change_send_update(c, configure_on_answer);
        return;
    }

    enum status st = change_result(c);
    const char *policy = iggy_policy_reason(c->request.code);
    ((struct backend_configure_part *)c->part)->reason = policy ? policy : TOO_SMALL;
    if (st)
        change_end_part(c, policy ? ST_INVALID : st);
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
static enum status configure_plan(struct change *c) {
    struct backend_configure_part *part = (void *)c->part;
    const struct topic_metadata *m = c->lookup.metadata;
    for (int32_t i = 0; !m->facts.persisted && i < part->changes_count; i++) {
        if (setting_asks_for_sync((struct backend_setting){part->changes[i].key, part->changes[i].value})) {
            part->reason = NOT_PERSISTED;
            return ST_INVALID;
        }
    }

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
    st = change_entry(c, part->changes, part->changes_count, &entry);
    if (st)
        return st;

    changes.before = changes.after = settings_log_rules(change_log(c), NULL);
    topic_rules_set_all(&changes.before, changes.shown);
    topic_rules_set_all(&changes.after, entry.settings);
    topic_update_write(&m->facts, m->version, &changes, &c->update);

    st = settings_note_limits(&entry.settings, &changes.after, &c->update, &c->memory);
    return st ? st : configure_prepare_record(c, entry);
}

static void configure_on_found(struct op *op) {
    struct change *c = container_of(op, struct change, lookup.op);
    const enum status st = op->status ? op->status : configure_plan(c);
    const bool updates = c->update.options_len > 0 || c->update.reset_count > 0;
    if (st || c->validate_only)
        change_end_part(c, st);
    else if (updates && c->update.sets_size && !c->turn.is_held)
        change_take_turn(c, true, configure_on_found);
    else if (updates)
        change_send_update(c, configure_on_answer);
    else
        change_store(c, configure_on_stored);
}

/* Tools remove defaults that were never set. That needs no record, and so no permission. */
static void configure_on_defaults(struct op *op) {
    struct change *c = &container_of(op, struct configuration, step)->change;
    const struct backend_configure_part *part = (void *)c->part;
    struct settings_entry entry;
    enum status st = settings_log_entry(change_log(c), &(struct uuid){{0}}, &c->memory, &entry);

    bool differs = false;
    for (int32_t i = 0; !st && i < part->changes_count; i++)
        differs |= !str_equal(setting_value(entry.settings, part->changes[i].key), part->changes[i].value);
    if (differs)
        st = change_entry(c, part->changes, part->changes_count, &entry);
    if (differs && !st)
        st = configure_prepare_record(c, entry);

    if (st || c->validate_only || !differs)
        change_end_part(c, st);
    else
        change_store(c, configure_on_stored);
}

static void configure_begin(struct change *c) {
    if (((struct backend_configure_part *)c->part)->is_defaults) {
        struct op *step = &container_of(c, struct configuration, change)->step;
        op_init(step, c->loop->loop, configure_on_defaults);
        loop_post(step);
    } else {
        change_look_up(c, (struct topic_use){c->user, ACTION_MANAGE_TOPIC}, configure_on_found);
    }
}

static const struct change_kind configure_kind = {
    .bytes = sizeof(struct configuration), .begin = configure_begin, .log_text = "topic settings changed"};

void iggy_configure_op(struct backend *b, struct backend_configure *call) {
    change_start(b, &(struct change){.kind = &configure_kind,
                                     CHANGE_OF(call),
                                     .validate_only = call->validate_only,
                                     .stores = true});
}
