/*
 * The half of a slot that belongs to offsets. The other half is for members (cluster/cluster_log.h). An offset
 * counts with its note from the start, so that the mirror finds room later.
 *
 * A slot keeps an upper bound of its use, and is measured only when a commit does not fit below that bound.
 */
#include <sys/param.h>

#include "backend/iggy/commits/commits_impl.h"

static int64_t room_bytes(void) {
    return cluster_defaults().table_bytes_max - CLUSTER_LOG_MEMBERS_BYTES_MAX;
}

static int64_t entry_bytes(struct str group, const struct commit_entry *e) {
    return (int64_t)SLOT_KEY_OVERHEAD_BYTES + group.len + ENTRY_KEY_BYTES + entry_value_bytes(e);
}

static int64_t entry_share_bytes(struct str group, const struct commit_entry *e) {
    const struct commit_entry note = {.key.kind = ENTRY_NOTE, .note = NOTE_BLANK};
    if (e->key.kind == ENTRY_NOTE)
        return 0;
    return entry_bytes(group, e) + (e->key.kind == ENTRY_OFFSET ? entry_bytes(group, &note) : 0);
}

int64_t room_needed(const struct commits *c, struct str group, const struct commit_entry *e) {
    assert(e->key.kind == ENTRY_OFFSET);
    struct commit_entry old;
    if (!entries_get(c->log, group, e->key, &old))
        return entry_share_bytes(group, e);

    const int64_t bytes = entry_value_bytes(e) - entry_value_bytes(&old);
    return bytes > 0 ? bytes : 0;
}

static void entry_measure(void *bytes, struct str group, const struct commit_entry *e) {
    *(int64_t *)bytes += entry_share_bytes(group, e);
}

static int64_t stored_bytes(const struct commits *c, const struct commits_slot *s) {
    int64_t bytes = 0;
    entries_of_slot(c->log, s->index, entry_measure, &bytes);
    return bytes;
}

bool room_has(const struct commits *c, struct commits_slot *s, int64_t bytes) {
    struct commits_room *room = &s->room;
    if (bytes > room->free_bytes && !room->is_measured) {
        room->free_bytes = room_bytes() - room->promised_bytes - stored_bytes(c, s);
        room->is_measured = true;
    }
    return bytes == 0 || bytes <= room->free_bytes;
}

void room_promise(struct commits_room *room, int64_t bytes) {
    assert(bytes == 0 || bytes <= room->free_bytes);
    room->free_bytes -= bytes;
    room->promised_bytes += bytes;
}

void room_written(struct commits_room *room, int64_t promised_bytes) {
    assert(promised_bytes <= room->promised_bytes);
    room->promised_bytes -= promised_bytes;
    room->is_measured = false;
}

void room_invalidate(struct commits_room *room) {
    room->gauged_bytes = -1;
    room->free_bytes = 0;
    room->is_measured = false;
}

/* ---- the gauge ---- */

void room_refuse(struct commits_room *room) {
    assert(room->is_measured);
    limit_use_refuse(&room->use, room_bytes() - room->free_bytes);
    room->gauged_bytes = -1;
}

void room_gauge(const struct commits *c, struct commits_slot *s) {
    const struct slot_table *table = cluster_log_table(c->log, s->index);
    const int64_t table_bytes = table ? slot_table_bytes(table) : 0;
    if (table_bytes == s->room.gauged_bytes)
        return;

    /* A refusal has counted the commits in flight, so a lower use during their writes does not end it. */
    const int64_t bytes = table ? stored_bytes(c, s) : 0;
    if (s->room.promised_bytes > 0) {
        atomic_store(&s->room.use.bytes, bytes);
        s->room.gauged_bytes = -1;
    } else {
        limit_use_set(&s->room.use, bytes);
        s->room.gauged_bytes = table_bytes;
    }
    cluster_log_gauge_members(c->log, s->index);
}

void commits_write_limits(const struct commits *c, FILE *to) {
    int64_t bytes = 0;
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++)
        bytes = MAX(bytes, limit_use_bytes(&c->slots[i].room.use, room_bytes()));
    metric_limit(to, "slot_offsets", bytes, room_bytes());
}
