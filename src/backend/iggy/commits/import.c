/*
 * While all gateways were down, one without CLUSTER may have changed the mirror. So each slot is
 * compared with the mirror once in an era. In between, the log is complete and the mirror is never read.
 *
 *   import_run -> list the topics -> read the mirror -> for each slot: write the differences -> write the era
 *
 * An import that was interrupted can be repeated.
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
#define IMPORT_BYTES_MAX ((size_t)256 << 20)

struct commits_import {
    struct commits *commits;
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

static bool import_has_slot(const struct commits_import *im, int32_t slot) {
    return im->tenures[slot] != 0 && im->tenures[slot] == im->commits->slots[slot].tenure;
}

static void import_report(struct commits *c, enum status st) {
    c->import_after_ms = clock_ms() + IMPORT_RETRY_MS;
    if (!c->loop->stopping && st != ST_NOT_COORDINATOR)
        log_line_limited(st == ST_UNAVAILABLE || st == ST_TIMED_OUT ? LOG_WARN : LOG_ERROR, "cluster",
                         "groups wait: the offsets that were committed without CLUSTER cannot be imported",
                         LTEXT("cause", status_text(st)));
}

static void import_end(struct commits_import *im, enum status st) {
    struct commits *c = im->commits;
    if (st)
        import_report(c, st);

    listing_unref(im->topics.listing);
    arena_release(&im->memory);
    mem_free(im);
    c->is_importing = false;
    import_run(c);
}

/* ---- a group ---- */

static void slot_advance(struct commits_import *im, enum status st);

/*
 * Iggy's own offsets have no time, so a lost commit looks like a rewind or a deletion. A rewind only repeats
 * records, but a deletion can skip them. So the log wins against a deletion where one kill can cause the loss.
 */
static int64_t rewind_judge(const struct import_group *g, struct str group, struct str topic,
                            int32_t partition, int64_t logged, int64_t mirrored) {
    assert(mirrored < logged);
    const struct listed_topic *t = listing_find(g->import->topics.listing, topic);
    if (!external_offsets_supported(g->import->commits->loop, group) || !t || t->facts.persists_offsets)
        return mirrored;

    const int64_t value = mirrored == NO_OFFSET && t->facts.replicas_count == 1 ? logged : mirrored;
    log_line_limited(
        LOG_WARN, "cluster",
        "the mirror lacks a commit: it was changed without CLUSTER, or a crash of Iggy has lost it",
        LSTR("group", group), LSTR("topic", topic), LINT("partition", partition), LINT("before", logged),
        LINT("now", value));
    return value;
}

static void partition_compare(struct import_group *g, struct str group, struct entry_key key,
                              struct str topic, int64_t mirrored) {
    const struct cluster_log *log = g->import->commits->log;
    struct mirror_note note = entries_note(log, group, key);
    if (note.settled == mirrored)
        return;

    int64_t logged = entries_offset(log, group, key),
            value = note_import(&note, logged, mirrored, g->changed_wall_ms, clock_wall_ms());
    if (mirrored == NO_OFFSET && g->may_be_wiped)
        value = logged;
    if (value < logged)
        value = rewind_judge(g, group, topic, key.partition, logged, value);

    /* The offset comes first: with the new note alone, a repeated import would keep the old offset. */
    const struct commit_entry e = {key, .logged = {value, clock_wall_ms(), -1, topic, STR("")}};
    if (value != logged && value == NO_OFFSET)
        edit_delete(&g->edit, key);
    else if (value != logged)
        edit_set(&g->edit, &e);
    edit_note(&g->edit, key, &note);
    g->import->taken_count += value != logged;
}

static void entry_find_wipe(void *user, struct str group, const struct commit_entry *e) {
    struct import_group *g = user;
    (void)group;
    g->may_be_wiped |= e->key.kind == ENTRY_NOTE && note_doubts(&e->note, NO_OFFSET);
}

static void entry_compare_missing(void *user, struct str group, const struct commit_entry *e) {
    struct import_group *g = user;
    if (e->key.kind != ENTRY_OFFSET || !entry_listed_topic(e, g->import->topics.listing))
        return;

    const struct backend_committed *m = g->mirrored;
    const struct backend_part part = {.topic = e->logged.topic, .partition = e->key.partition};
    if (!m || !search_find(&part, m->parts, (size_t)m->parts_count, sizeof *m->parts, compare_parts))
        partition_compare(g, group, e->key, e->logged.topic, NO_OFFSET);
}

static void group_on_written(struct op *op) {
    struct import_group *g = container_of(op, struct import_group, edit.op);
    slot_advance(g->import, op->status);
    edit_release(&g->edit);
    mem_free(g);
}

static void group_compare(struct commits_import *im, struct str group,
                          const struct backend_committed *mirrored) {
    struct cluster_log *log = im->commits->log;
    enum status st = mirrored ? mirrored->status : ST_OK;
    struct import_group *g = st ? NULL : mem_take(sizeof *g);
    if (!g) {
        im->problem = st ? st : ST_NO_MEMORY;
        return;
    }

    *g = (struct import_group){.import = im,
                               .mirrored = mirrored,
                               .changed_wall_ms = group_changed_wall_ms(im->commits->loop, group)};
    edit_init(&g->edit, im->tenures[im->slot], group);
    entries_of_group(log, group, entry_find_wipe, g);
    entries_of_group(log, group, entry_compare_missing, g);
    for (int32_t i = 0; mirrored && i < mirrored->parts_count; i++) {
        const struct backend_committed_part *p = &mirrored->parts[i];
        partition_compare(g, group, (struct entry_key){ENTRY_OFFSET, p->id, p->partition}, p->topic,
                          p->offset);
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
    entries_of_slot(im->commits->log, im->slot, group_compare_missing, im);
    for (int32_t i = 0; i < im->mirror.groups_count; i++)
        if (cluster_slot_of(im->mirror.groups[i]) == im->slot)
            group_compare(im, im->mirror.groups[i], &im->mirror.offsets[i]);
    slot_advance(im, ST_OK);
}

static void slot_on_written(struct op *op) {
    struct commits_import *im = container_of(op, struct commits_import, era.op);
    enum status st = im->problem ? im->problem : op->status;
    edit_release(&im->era);
    if (st)
        import_report(im->commits, st);
    else if (import_has_slot(im, im->slot))
        commits_slot_open(im->commits, &im->commits->slots[im->slot]);

    if (!st && im->taken_count > 0)
        log_line(LOG_INFO, "cluster", "imported offsets that were changed without CLUSTER",
                 LINT("slot", im->slot), LINT("offsets", im->taken_count));
    im->slot++;
    slot_next(im);
}

/* After the last group, writes the era if all groups were imported. */
static void slot_advance(struct commits_import *im, enum status st) {
    struct cluster_log *log = im->commits->log;
    im->problem = st ? st : im->problem;
    if (!op_join_arrive(&im->join))
        return;

    char text[ERA_GROUP_BYTES];
    const struct commit_entry era = {.key.kind = ENTRY_IMPORTED, .number = (int64_t)cluster_log_era(log)};
    edit_init(&im->era, im->tenures[im->slot], era_group(im->slot, text));
    if (!im->problem)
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
    return import_has_slot(container_of(call, struct commits_import, mirror), cluster_slot_of(group));
}

static void import_on_topics(struct op *op) {
    struct commits_import *im = container_of(op, struct commits_import, topics.op);
    if (op->status) {
        import_end(im, op->status);
        return;
    }

    for (int32_t i = 0; i < CLUSTER_SLOTS; i++)
        if (im->commits->slots[i].state == COMMITS_IMPORTING)
            im->tenures[i] = im->commits->slots[i].tenure;

    im->mirror = (struct backend_groups){.arena = &im->memory,
                                         .to_delete = STR_NULL,
                                         .deadline_ms = clock_ms() + IMPORT_READ_MS,
                                         .with_offsets = true};
    op_init(&im->mirror.op, op->loop, import_on_read);
    iggy_groups_of_mirror(im->commits->loop, &im->mirror, import_reads_group);
}

void import_run(struct commits *c) {
    int64_t now_ms = clock_ms();
    bool is_needed = false;
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++)
        is_needed |= c->slots[i].state == COMMITS_IMPORTING;
    if (!is_needed || c->is_importing || now_ms < c->import_after_ms)
        return;

    struct commits_import *im = mem_take_zeroed(1, sizeof *im);
    if (!im)
        return;
    c->is_importing = true;
    im->commits = c;
    arena_init(&im->memory, NULL, 0, IMPORT_BYTES_MAX);
    im->topics =
        (struct listing_lookup){.newer_than_ms = now_ms, .deadline_ms = now_ms + CALL_MS, .at_leader = true};
    listing_get(c->loop, &im->topics, import_on_topics);
}
