/*
 * While all gateways were down, one without CLUSTER may have changed the mirror. So each slot is
 * compared with the mirror once in an era. In between, the log is complete and the mirror is never read.
 *
 *   import_run -> list the topics -> read the mirror -> for each slot: write the differences -> write the era
 *
 * An import that was interrupted can be repeated. If an offset cannot be read, its slot opens without the era and
 * holds that offset (held.c). Later imports compare only the held offsets, because the mirror of the others is
 * being written.
 */
#include "backend/iggy/commits/commits_impl.h"
#include "backend/iggy/groups/external_offsets.h"
#include "backend/iggy/groups/group_offsets.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/op_join.h"

#define IMPORT_READ_MS   ((int64_t)120000)
#define IMPORT_RETRY_MS  1000
#define IMPORT_TOPIC_MS  5 /* a later import asks for each topic, so its pause grows by this for each */
#define IMPORT_BYTES_MAX ((size_t)256 << 20)

struct commits_import {
    struct commits *commits;
    struct import_lane *lane;
    uint64_t tenures[CLUSTER_SLOTS]; /* of the slots to import; 0 for the others */
    struct listing_lookup topics;
    struct arena memory;
    struct backend_groups mirror;

    int32_t slot; /* the rest is about the slot that has its turn */
    struct str last_group;
    struct op_join join; /* of the edits */
    int32_t taken_count;
    enum status problem;
    struct entries_edit era;
};

struct import_group {
    struct commits_import *import;
    const struct backend_committed *mirrored; /* NULL: the mirror lacks the group */
    bool may_be_wiped;                        /* by a late deletion of the whole group (mirror.c) */
    int64_t changed_wall_ms;                  /* group_changed_wall_ms */
    struct held_group *unread;                /* owned */
    struct entries_edit edit;
};

/* Every entry has a group. That of ENTRY_IMPORTED is the least decimal number that belongs to the slot. */
#define ERA_GROUP_BYTES 12
static struct str era_group(int32_t slot, char out[ERA_GROUP_BYTES]) {
    for (int n = 0;; n++) {
        const struct str name = {out, snprintf(out, ERA_GROUP_BYTES, "%d", n)};
        if (cluster_slot_of(name) == slot)
            return name;
    }
}

bool import_is_needed(const struct commits *c, const struct commits_slot *s) {
    char text[ERA_GROUP_BYTES];
    struct commit_entry e;
    return !entries_get(c->log, era_group(s->index, text), (struct entry_key){.kind = ENTRY_IMPORTED}, &e) ||
           (uint64_t)e.number != cluster_log_era(c->log);
}

static bool import_is_later(const struct commits_import *im) {
    return im->lane == &im->commits->later_imports;
}

static bool slot_is_due(const struct commits *c, const struct import_lane *lane, int32_t slot) {
    const struct commits_slot *s = &c->slots[slot];
    return lane == &c->later_imports ? s->state == COMMITS_READY && s->lacks_era
                                     : s->state == COMMITS_IMPORTING;
}

static bool import_has_slot(const struct commits_import *im, int32_t slot) {
    return im->tenures[slot] != 0 && im->tenures[slot] == im->commits->slots[slot].tenure;
}

static void import_report(const struct commits_import *im, enum status st) {
    im->lane->after_ms = clock_ms() + IMPORT_RETRY_MS;
    if (!im->commits->loop->stopping && st != ST_NOT_COORDINATOR)
        log_line_limited(st == ST_UNAVAILABLE || st == ST_TIMED_OUT ? LOG_WARN : LOG_ERROR, "cluster",
                         "groups wait: the offsets that were committed without CLUSTER cannot be imported",
                         LTEXT("cause", status_text(st)));
}

static void import_end(struct commits_import *im, enum status st) {
    struct commits *c = im->commits;
    if (st)
        import_report(im, st);
    if (im->topics.listing)
        c->later_imports.after_ms =
            clock_ms() + IMPORT_RETRY_MS + (int64_t)IMPORT_TOPIC_MS * im->topics.listing->topics_count;

    im->lane->is_running = false;
    listing_unref(im->topics.listing);
    arena_release(&im->memory);
    mem_free(im);
    import_run(c);
}

/* ---- a group ---- */

static void slot_advance(struct commits_import *im, enum status st);

/*
 * Iggy's own offsets have no time, so a lost commit looks like a rewind or a deletion. A rewind only repeats
 * records, but a deletion can skip them. So the log wins against a deletion where a kill can cause the loss.
 */
static int64_t rewind_judge(const struct import_group *g, struct str group, struct str topic,
                            int32_t partition, int64_t logged, int64_t mirrored) {
    assert(mirrored < logged);
    const struct listed_topic *t = listing_find(g->import->topics.listing, topic);
    if (!external_offsets_supported(g->import->commits->loop, group) || !t || t->facts.persists_offsets)
        return mirrored;

    const int64_t value = mirrored == NO_OFFSET ? logged : mirrored;
    log_line_limited(
        LOG_WARN, "cluster",
        "the mirror lacks a commit: it was changed without CLUSTER, or a crash of Iggy has lost it",
        LSTR("group", group), LSTR("topic", topic), LINT("partition", partition), LINT("before", logged),
        LINT("now", value));
    return value;
}

static bool import_compares(const struct commits_import *im, struct str group, struct entry_key key) {
    return !import_is_later(im) || held_has(&im->commits->slots[im->slot], group, key);
}

static void partition_hold(struct import_group *g, struct str group, const struct backend_committed_part *p) {
    const struct entry_key key = {ENTRY_OFFSET, p->id, p->partition};
    const struct mirror_note note = entries_note(g->import->commits->log, group, key);
    if (import_is_later(g->import) ? !import_compares(g->import, group, key) : note_overrides(&note))
        return;

    if (held_group_set(g->unread, key, true))
        g->edit.status = ST_NO_MEMORY;
    log_line_limited(LOG_WARN, "cluster", "an offset waits: its mirror cannot be read, and may be newer",
                     LSTR("group", group), LSTR("topic", p->topic), LINT("partition", p->partition),
                     LTEXT("cause", status_text(p->status)));
}

static void partition_compare(struct import_group *g, struct str group,
                              const struct backend_committed_part *p) {
    const struct entry_key key = {ENTRY_OFFSET, p->id, p->partition};
    const int64_t mirrored = p->offset;
    const struct cluster_log *log = g->import->commits->log;
    struct mirror_note note = entries_note(log, group, key);
    if (note.settled == mirrored || !import_compares(g->import, group, key))
        return;

    int64_t logged = entries_offset(log, group, key),
            value = note_import(&note, logged, mirrored, g->changed_wall_ms, clock_wall_ms());
    if (mirrored == NO_OFFSET && g->may_be_wiped)
        value = logged;
    if (value < logged)
        value = rewind_judge(g, group, p->topic, key.partition, logged, value);

    /* The offset comes first: with the new note alone, a repeated import would keep the old offset. */
    const struct commit_entry e = {
        key, .logged = {value, clock_wall_ms(), p->leader_epoch, p->topic, p->metadata}};
    if (value != logged && value == NO_OFFSET)
        edit_delete(&g->edit, key);
    else if (value != logged)
        edit_set(&g->edit, &e);
    edit_note(&g->edit, key, &note);
    g->import->taken_count += value != logged;
}

static void entry_find_wipe(void *user, struct str, const struct commit_entry *e) {
    struct import_group *g = user;
    g->may_be_wiped |= e->key.kind == ENTRY_NOTE && note_doubts(&e->note, NO_OFFSET);
}

static void entry_compare_missing(void *user, struct str group, const struct commit_entry *e) {
    struct import_group *g = user;
    if (e->key.kind != ENTRY_OFFSET || !entry_listed_topic(e, g->import->topics.listing))
        return;

    const struct backend_committed *m = g->mirrored;
    const struct backend_part part = {.topic = e->logged.topic, .partition = e->key.partition};
    if (!m || !search_find(&part, m->parts, (size_t)m->parts_count, sizeof *m->parts, compare_parts))
        partition_compare(g, group,
                          &(struct backend_committed_part){.topic = e->logged.topic,
                                                           .id = e->key.topic_id,
                                                           .partition = e->key.partition,
                                                           .offset = NO_OFFSET});
}

static void group_on_written(struct op *op) {
    struct import_group *g = container_of(op, struct import_group, edit.op);
    struct commits_import *im = g->import;
    struct commits *c = im->commits;
    struct commits_slot *s = &c->slots[im->slot];
    enum status st = op->status;

    if (st || !import_has_slot(im, im->slot)) {
        held_group_free(g->unread);
    } else if (import_is_later(im)) {
        if (held_narrow(s, g->unread) || g->edit.count > 0)
            mirror_touch(c, g->edit.group);
    } else {
        st = held_add(s, g->unread);
    }

    if (import_is_later(im) && g->edit.count > 0) {
        c->added_ms = clock_ms();
        s->needs_survey = true;
        room_invalidate(&s->room);
    }

    slot_advance(im, st);
    edit_release(&g->edit);
    mem_free(g);
}

/* Without memory the offset stays held. */
static void entry_release_override(void *slot, struct str group, const struct commit_entry *e) {
    if (e->key.kind == ENTRY_NOTE && note_overrides(&e->note))
        held_release(slot, group, e->key);
}

/* It is unknown in which partitions the mirror has offsets of the group. */
static enum status group_hold(const struct commits_import *im, struct str group, enum status cause) {
    struct commits_slot *s = &im->commits->slots[im->slot];
    if (!external_offsets_supported(im->commits->loop, group))
        return cause; /* no partition of the group is the cause */

    log_line_limited(LOG_WARN, "cluster", "an offset waits: its mirror cannot be read, and may be newer",
                     LSTR("group", group), LTEXT("cause", status_text(cause)));
    if (import_is_later(im))
        return ST_OK;

    struct held_group *all = held_group_new(group, true);
    const enum status st = all ? held_add(s, all) : ST_NO_MEMORY;
    entries_of_group(im->commits->log, group, entry_release_override, s);
    return st;
}

static void group_compare(struct commits_import *im, struct str group,
                          const struct backend_committed *mirrored) {
    struct cluster_log *log = im->commits->log;
    if (mirrored && mirrored->status) {
        const enum status st = group_hold(im, group, mirrored->status);
        im->problem = st ? st : im->problem;
        return;
    }

    struct held_group *unread = held_group_new(group, false);
    struct import_group *g = unread ? mem_take(sizeof *g) : NULL;
    if (!g) {
        held_group_free(unread);
        im->problem = ST_NO_MEMORY;
        return;
    }

    *g = (struct import_group){.import = im,
                               .mirrored = mirrored,
                               .unread = unread,
                               .changed_wall_ms = group_changed_wall_ms(im->commits->loop, group)};
    edit_init(&g->edit, im->tenures[im->slot], group);
    entries_of_group(log, group, entry_find_wipe, g);
    entries_of_group(log, group, entry_compare_missing, g);
    for (int32_t i = 0; mirrored && i < mirrored->parts_count; i++) {
        const struct backend_committed_part *p = &mirrored->parts[i];
        if (p->status)
            partition_hold(g, group, p);
        else
            partition_compare(g, group, p);
    }

    op_join_add(&im->join);
    edit_start(&g->edit, log, clock_ms() + CALL_MS, group_on_written);
}

/* ---- a slot ---- */

static void group_compare_missing(void *user, struct str group, const struct commit_entry *e) {
    struct commits_import *im = user;
    if (e->key.kind != ENTRY_OFFSET || str_equal(group, im->last_group))
        return;

    im->last_group = group;
    if (!search_find(&group, im->mirror.groups, (size_t)im->mirror.groups_count, sizeof group, compare_str))
        group_compare(im, group, NULL);
}

static void slot_compare_all(struct commits_import *im) {
    held_drop(&im->commits->slots[im->slot]); /* of an import that has failed */
    entries_of_slot(im->commits->log, im->slot, group_compare_missing, im);
    for (int32_t i = 0; i < im->mirror.groups_count; i++)
        if (cluster_slot_of(im->mirror.groups[i]) == im->slot)
            group_compare(im, im->mirror.groups[i], &im->mirror.offsets[i]);
}

/* The log does not show a commit in flight, and an imported offset would be written after it. */
static void slot_compare_held(struct commits_import *im) {
    const struct commits_slot *s = &im->commits->slots[im->slot];
    for (size_t i = 0; s->state == COMMITS_READY && s->overriding_count == 0 && i < s->held.count; i++) {
        const struct str group = held_name(s, i);
        const struct str *found = search_find(&group, im->mirror.groups, (size_t)im->mirror.groups_count,
                                              sizeof group, compare_str);
        group_compare(im, group, found ? &im->mirror.offsets[found - im->mirror.groups] : NULL);
    }
}

static void slot_next(struct commits_import *im) {
    while (im->slot < CLUSTER_SLOTS && !import_has_slot(im, im->slot))
        im->slot++;
    if (im->slot == CLUSTER_SLOTS) {
        import_end(im, ST_OK);
        return;
    }

    im->last_group = STR_NULL;
    im->problem = ST_OK;
    im->taken_count = 0;
    op_join_init(&im->join);
    if (import_is_later(im))
        slot_compare_held(im);
    else
        slot_compare_all(im);
    slot_advance(im, ST_OK);
}

static void slot_on_written(struct op *op) {
    struct commits_import *im = container_of(op, struct commits_import, era.op);
    enum status st = im->problem ? im->problem : op->status;
    struct commits_slot *s = &im->commits->slots[im->slot];
    if (st) {
        import_report(im, st);
    } else if (import_has_slot(im, im->slot)) {
        s->lacks_era = im->era.count == 0;
        if (!import_is_later(im))
            commits_slot_open(im->commits, s);
        else if (!s->lacks_era)
            log_line(LOG_INFO, "cluster", "no offset waits for its mirror any more", LINT("slot", im->slot));
    }
    edit_release(&im->era);

    if (!st && im->taken_count > 0)
        log_line(LOG_INFO, "cluster", "imported offsets that were changed without CLUSTER",
                 LINT("slot", im->slot), LINT("offsets", im->taken_count));
    im->slot++;
    slot_next(im);
}

/* After the last group, writes the era if all offsets were imported. */
static void slot_advance(struct commits_import *im, enum status st) {
    struct cluster_log *log = im->commits->log;
    im->problem = st ? st : im->problem;
    if (!op_join_arrive(&im->join))
        return;

    char text[ERA_GROUP_BYTES];
    const struct commit_entry era = {.key.kind = ENTRY_IMPORTED, .number = (int64_t)cluster_log_era(log)};
    edit_init(&im->era, im->tenures[im->slot], era_group(im->slot, text));
    if (!im->problem && im->commits->slots[im->slot].held.count == 0)
        edit_set(&im->era, &era);
    edit_start(&im->era, log, clock_ms() + CALL_MS, slot_on_written);
}

/* ---- reading the mirror ---- */

static void import_on_read(struct op *op) {
    struct commits_import *im = container_of(op, struct commits_import, mirror.op);
    if (im->mirror.status)
        import_end(im, im->mirror.status);
    else
        slot_next(im);
}

static bool import_reads_group(const struct backend_groups *call, struct str group) {
    const struct commits_import *im = container_of(call, struct commits_import, mirror);
    const struct commits_slot *s = commits_slot_of(im->commits, group);
    return import_has_slot(im, s->index) && (!import_is_later(im) || held_has_group(s, group));
}

static void import_on_topics(struct op *op) {
    struct commits_import *im = container_of(op, struct commits_import, topics.op);
    if (op->status) {
        import_end(im, op->status);
        return;
    }

    for (int32_t i = 0; i < CLUSTER_SLOTS; i++)
        if (slot_is_due(im->commits, im->lane, i))
            im->tenures[i] = im->commits->slots[i].tenure;

    im->mirror = (struct backend_groups){.arena = &im->memory,
                                         .to_delete = STR_NULL,
                                         .deadline_ms = clock_ms() + IMPORT_READ_MS,
                                         .with_offsets = true};
    op_init(&im->mirror.op, op->loop, import_on_read);
    iggy_groups_of_mirror(im->commits->loop, &im->mirror, import_reads_group);
}

static void lane_run(struct commits *c, struct import_lane *lane) {
    int64_t now_ms = clock_ms();
    bool is_needed = false;
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++)
        is_needed |= slot_is_due(c, lane, i);
    if (!is_needed || lane->is_running || now_ms < lane->after_ms)
        return;

    struct commits_import *im = mem_take_zeroed(1, sizeof *im);
    if (!im)
        return;
    lane->is_running = true;
    im->lane = lane;
    im->commits = c;
    arena_init(&im->memory, NULL, 0, IMPORT_BYTES_MAX);
    im->topics =
        (struct listing_lookup){.newer_than_ms = now_ms, .deadline_ms = now_ms + CALL_MS, .at_leader = true};
    listing_get(c->loop, &im->topics, import_on_topics);
}

void import_run(struct commits *c) {
    lane_run(c, &c->first_imports);
    lane_run(c, &c->later_imports);
}
