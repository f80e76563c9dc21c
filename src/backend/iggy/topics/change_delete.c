/*
 * DeleteTopics.
 *
 *   delete_begin: look up -> delete_on_found: take the turn -> delete_on_found: delete_topic
 *     -> delete_on_answer -> [remove the offsets] -> delete_on_dropped -> [remove the settings]
 *
 * The turn keeps partitions that are being added from reaching a new topic of the same name. A deletion stores
 * a claim only to end an abandoned one, so it usually needs no write to the settings log.
 */
#include "backend/iggy/groups/offsets_drop.h"
#include "backend/iggy/topics/topic_changes.h"
#include "backend/iggy/topics/topics.h"
#include "net/loop.h"

struct topic_deletion {
    struct change change;
    struct offsets_drop offsets;
    bool keeps_entries; /* of deleted topics, after the settings log has failed once */
    bool keeps_offsets; /* the same for the topic of offsets */
};

/* Shared by all lanes. */
static struct topic_deletion *deletion_of(struct change *c) {
    return container_of(c->first, struct topic_deletion, change);
}

/* An entry that stays only takes memory: no later topic has its id. */
static void delete_on_stored(struct op *op) {
    struct change *c = container_of(op, struct change, record.op);
    deletion_of(c)->keeps_entries |= op->status != ST_OK;
    change_end_part(c, ST_OK);
}

static void delete_settings(struct change *c) {
    const struct settings_entry removal = {.id = c->lookup.metadata->facts.id, .revision = REVISION_DELETED};
    struct settings_entry entry;

    if (deletion_of(c)->keeps_entries || settings_log_entry(change_log(c), &removal.id, &c->memory, &entry) ||
        entry.revision == 0 || settings_write_prepare(change_log(c), removal, &c->memory, &c->record))
        change_end_part(c, ST_OK);
    else
        settings_write_start(c->loop, &c->record, loop_now_ms(c->loop->loop) + CHANGE_STORE_MS_MIN,
                             delete_on_stored);
}

/* Offsets that stay only take room: no later topic has their incarnation. */
static void delete_on_dropped(struct op *op) {
    struct change *c = &container_of(op, struct topic_deletion, offsets.op)->change;
    deletion_of(c)->keeps_offsets |= op->status != ST_OK;
    delete_settings(c);
}

static void delete_on_answer(struct op *op) {
    struct change *c = container_of(op, struct change, request.op);
    struct offsets_drop *drop = &container_of(c, struct topic_deletion, change)->offsets;
    const struct topic_metadata *m = c->lookup.metadata;
    const enum status st = change_result(c);

    if (st) {
        change_end_part(c, st);
    } else if (deletion_of(c)->keeps_offsets) {
        delete_settings(c);
    } else {
        *drop = (struct offsets_drop){.topic = {m->name, m->facts.topic_id, m->facts.created_us},
                                      .id = m->facts.id,
                                      .deadline_ms = loop_now_ms(c->loop->loop) + CHANGE_STORE_MS_MIN};
        offsets_drop_start(c->loop, drop, delete_on_dropped);
    }
}

static void delete_on_found(struct op *op) {
    struct change *c = container_of(op, struct change, lookup.op);
    if (op->status) {
        change_end_part(c, op->status);
        return;
    }
    if (!c->turn.is_held) {
        change_take_turn(c, false, delete_on_found);
        return;
    }

    const struct topic_metadata *m = c->lookup.metadata;
    c->part->topic = arena_text(container_of(c->call, struct backend_delete, op)->arena, m->name);
    c->body.topic = (struct iggy_topic_req){iggy_by_name(m->stream), iggy_by_name(m->topic)};
    if (c->part->topic.len < 0)
        change_end_part(c, ST_NO_MEMORY);
    else
        change_send(c, IGGY_CMD_delete_topic, delete_on_answer);
}

static void delete_begin(struct change *c) {
    change_look_up(c, (struct topic_use){c->user, ACTION_MANAGE_TOPIC}, delete_on_found);
}

static const struct change_kind delete_kind = {
    .bytes = sizeof(struct topic_deletion), .begin = delete_begin, .log_text = "topic deleted"};

void iggy_delete_op(struct backend *b, struct backend_delete *call) {
    const int32_t lanes_count = iggy_router_deletions_max(bridge_here(bridge_of(b))->router);
    change_start(b, &(struct change){.kind = &delete_kind, CHANGE_OF(call), .lanes_count = lanes_count});
}
