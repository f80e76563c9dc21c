/*
 * Copies offsets from the log to the mirror. A group has one round at a time, with its newest offsets:
 *
 *   round_start: announce the values in the log -> write them to the mirror
 *     -> [no offset is left: delete the group in the mirror] -> confirm the values in the log -> round_end
 */
#include "backend/iggy/commits/commits_impl.h"
#include "backend/iggy/groups/external_offsets.h"
#include "backend/iggy/groups/group_offsets.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/loop.h"

#define MIRROR_DELAY_MS           1000 /* before a round, so that it takes several commits; also to retry */
#define MIRROR_OFFSETS_PER_SECOND 5000 /* except in a flush */
#define MIRROR_ROUNDS_MIN         2
#define MIRROR_ROUNDS_MAX         32
#define MIRROR_SLOW_MS            100
#define ROUND_WRITE_MS            4000 /* from the start of a round; no offset is sent later */
#define OFFLINE_MS                8000 /* a partition that fails for longer than an election is offline */

struct mirror_group {
    struct str name;  /* first, for compare_str */
    struct link link; /* in commits_slot.due, except during a round and while is_parked */
    bool is_parked;
    bool has_failed; /* in its last round; then due_ms holds also in a flush */
    int64_t due_ms;
    int64_t failing_ms; /* since then a partition has been unavailable in each round; 0: none was */
    bool is_touched;    /* since the last round began */
    bool repairs;       /* for note_is_due */
    char text[];
};

struct mirror_round {
    struct commits *commits;
    struct commits_slot *slot;
    uint64_t tenure;
    struct mirror_group *group; /* freed when the tenure ends */
    struct entries_edit announce, confirm;
    struct backend_commit write; /* its parts are owned */
    int32_t parts_room;
    int64_t begun_ms, sent_ms; /* when the round began, and its `write` */
    struct backend_groups wipe;
    enum status problem;
    bool skips_held; /* an offset is due, but held */
};

/* ---- groups that are behind ---- */

static void group_queue(struct commits_slot *s, struct mirror_group *g) {
    g->due_ms = clock_ms() + MIRROR_DELAY_MS;
    list_push_tail(&s->due, &g->link);
}

static void group_touch(struct commits *c, struct str name, bool repairs) {
    struct commits_slot *s = commits_slot_of(c, name);
    struct mirror_group *g = sorted_find(&s->behind, compare_str, &name);
    assert(s->state == COMMITS_READY || s->state == COMMITS_FLUSHING);
    if (!g) {
        g = sorted_reserve(&s->behind, 1) ? NULL : mem_take_zeroed(1, sizeof *g + (size_t)name.len);
        if (!g)
            return;

        memcpy(g->text, name.ptr, (size_t)name.len);
        g->name = (struct str){g->text, name.len};
        sorted_put(&s->behind, sorted_place(&s->behind, compare_str, &name), g);
        atomic_fetch_add(&c->behind_count, 1);
        group_queue(s, g);
    } else if (g->is_parked) {
        g->is_parked = false;
        s->parked_count--;
        group_queue(s, g);
    }
    g->is_touched = true;
    g->repairs |= repairs;
}

void mirror_touch(struct commits *c, struct str group) {
    group_touch(c, group, false);
}

static struct uuid *gone_topic(struct commits *c, const struct uuid *id) {
    return &c->gone_topics[id->b[sizeof id->b - 1]];
}

/* A partition is visited by its offset, or by its note if the offset was deleted. */
static bool entry_is_due(struct commits *c, struct str group, const struct commit_entry *e, bool repairs) {
    if (e->key.kind == ENTRY_NOTE)
        return entries_offset(c->log, group, e->key) == NO_OFFSET &&
               note_is_due(&e->note, NO_OFFSET, repairs);
    if (e->key.kind != ENTRY_OFFSET || uuid_equal(gone_topic(c, &e->key.topic_id), &e->key.topic_id))
        return false;

    const struct mirror_note note = entries_note(c->log, group, e->key);
    return note_is_due(&note, e->logged.offset, repairs);
}

static void scan_entry(void *commits, struct str group, const struct commit_entry *e) {
    if (entry_is_due(commits, group, e, true))
        group_touch(commits, group, true);
}

void mirror_scan(struct commits *c, struct commits_slot *s) {
    memset(c->gone_topics, 0, sizeof c->gone_topics);
    for (size_t i = 0; i < s->behind.count && s->parked_count > 0; i++)
        mirror_touch(c, ((const struct mirror_group *)s->behind.rows[i])->name);
    entries_of_slot(c->log, s->index, scan_entry, c);
}

void mirror_drop(struct commits *c, struct commits_slot *s) {
    atomic_fetch_sub(&c->behind_count, (int64_t)s->behind.count);
    for (size_t i = 0; i < s->behind.count; i++)
        mem_free(s->behind.rows[i]);
    sorted_release(&s->behind);
    list_init(&s->due);
    s->parked_count = 0;
}

/* ---- a round ---- */

static bool round_is_current(const struct mirror_round *r) {
    return r->slot->tenure == r->tenure;
}

/* Whether the round has failed because a partition is offline, so that a flush would wait in vain. */
static bool round_meets_outage(const struct mirror_round *r, enum status st) {
    struct mirror_group *g = r->group;
    if (st != r->problem || (st != ST_UNAVAILABLE && st != ST_TIMED_OUT) ||
        !external_offsets_supported(r->commits->loop, g->name)) {
        g->failing_ms = 0;
        return false;
    }

    g->failing_ms = g->failing_ms ? g->failing_ms : r->begun_ms;
    return clock_ms() - g->failing_ms >= OFFLINE_MS;
}

static void round_end(struct mirror_round *r, enum status st) {
    struct commits *c = r->commits;
    struct commits_slot *s = r->slot;
    struct mirror_group *g = round_is_current(r) ? r->group : NULL;
    if (g && st)
        log_line_limited(LOG_WARN, "cluster", "offsets are in the log, but cannot be mirrored yet",
                         LSTR("group", g->name), LTEXT("cause", status_text(st)));

    /* Only the next scan or commit retries a parked group. */
    const bool is_given_up = g && round_meets_outage(r, st) && s->state == COMMITS_FLUSHING;
    if (is_given_up)
        log_line_limited(LOG_WARN, "cluster", "the stop does not wait for the mirror: a partition is offline",
                         LSTR("group", g->name));

    const bool parks = is_given_up || st == ST_POLICY || st == ST_DENIED || (!st && r->skips_held);
    if (g && !g->is_touched && parks) {
        g->is_parked = true;
        s->parked_count++;
    } else if (g && (st || g->is_touched)) {
        g->has_failed = st != ST_OK;
        group_queue(s, g);
    } else if (g) {
        sorted_take(&s->behind, sorted_place(&s->behind, compare_str, &g->name), 1);
        atomic_fetch_sub(&c->behind_count, 1);
        mem_free(g);
    }

    edit_release(&r->announce);
    edit_release(&r->confirm);
    mem_free(r->write.parts);
    mem_free(r);
    c->rounds_count--;
    mirror_run(c);
}

static void round_on_confirmed(struct op *op) {
    struct mirror_round *r = container_of(op, struct mirror_round, confirm.op);
    round_end(r, op->status ? op->status : r->problem);
}

static void round_on_wiped(struct op *op) {
    struct mirror_round *r = container_of(op, struct mirror_round, wipe.op);
    enum status st = r->wipe.status;
    if (st && st != ST_NO_GROUP && st != ST_DENIED)
        round_end(r, st);
    else
        edit_start(&r->confirm, r->commits->log, clock_ms() + CALL_MS, round_on_confirmed);
}

static void round_confirm(struct mirror_round *r, const struct backend_commit_part *part) {
    bool is_gone = part->status == ST_UNKNOWN_ID || part->status == ST_NOT_FOUND;
    if (!part->status || (is_gone && part->offset == NO_OFFSET)) {
        const struct entry_key key = {ENTRY_NOTE, part->id, part->partition};
        struct mirror_note note = entries_note(r->commits->log, r->write.group, key);
        note_confirm(&note, clock_wall_ms());
        if (part->status == ST_UNKNOWN_ID)
            note = NOTE_BLANK; /* no late write can reach a deleted topic, so its doubts have no use */
        edit_note(&r->confirm, key, &note);
    } else if (part->status == ST_UNKNOWN_ID) {
        *gone_topic(r->commits, &part->id) = part->id;
    } else if (!is_gone) {
        r->problem = part->status;
    }
}

/* Writes that queue up at Iggy delay commits, so the number of rounds follows the time of a write. */
static void rounds_adapt(struct commits *c, int64_t write_ms) {
    if (write_ms > MIRROR_SLOW_MS)
        c->extra_rounds -= c->extra_rounds > 0;
    else if (c->rounds_count == MIRROR_ROUNDS_MIN + c->extra_rounds && c->rounds_count < MIRROR_ROUNDS_MAX)
        c->extra_rounds++;
}

static void round_on_written(struct op *op) {
    struct mirror_round *r = container_of(op, struct mirror_round, write.op);
    struct commits *c = r->commits;
    if (!round_is_current(r)) {
        round_end(r, ST_NOT_COORDINATOR);
        return;
    }

    rounds_adapt(c, clock_ms() - r->sent_ms);
    edit_init(&r->confirm, r->tenure, r->write.group);
    for (int32_t i = 0; i < r->write.parts_count; i++)
        round_confirm(r, &r->write.parts[i]);

    /* Iggy keeps a group without offsets, and a gateway without CLUSTER would list that group. */
    bool has_deleted_all = !r->problem && !r->group->is_touched && r->write.parts[0].offset == NO_OFFSET &&
                           entries_count_offsets(c->log, r->write.group) == 0 &&
                           !held_has_group(r->slot, r->write.group);
    if (!has_deleted_all) {
        edit_start(&r->confirm, c->log, clock_ms() + CALL_MS, round_on_confirmed);
        return;
    }
    r->wipe = (struct backend_groups){
        .arena = &r->announce.memory, .to_delete = r->write.group, .deadline_ms = clock_ms() + CALL_MS};
    op_init(&r->wipe.op, c->loop->loop, round_on_wiped);
    iggy_groups_of_mirror(c->loop, &r->wipe, NULL);
}

static void round_on_announced(struct op *op) {
    struct mirror_round *r = container_of(op, struct mirror_round, announce.op);
    if (op->status || r->write.parts_count == 0 || !round_is_current(r)) {
        round_end(r, op->status);
        return;
    }

    r->sent_ms = clock_ms();
    op_init(&r->write.op, op->loop, round_on_written);
    iggy_commit_op(&r->commits->loop->bridge->base, &r->write);
}

static void round_add(void *user, struct str group, const struct commit_entry *e) {
    struct mirror_round *r = user;
    struct backend_commit *w = &r->write;
    if (!entry_is_due(r->commits, group, e, r->group->repairs))
        return;
    if (held_has(r->slot, group, e->key)) {
        r->skips_held = true;
        return;
    }
    if (!MEM_RESERVE(w->parts, r->parts_room, w->parts_count + 1)) {
        r->announce.status = ST_NO_MEMORY;
        return;
    }

    int64_t value = e->key.kind == ENTRY_OFFSET ? e->logged.offset : NO_OFFSET;
    struct mirror_note note = entries_note(r->commits->log, group, e->key);
    note_announce(&note, value, clock_wall_ms());
    edit_note(&r->announce, e->key, &note);
    w->parts[w->parts_count++] = (struct backend_commit_part){
        .topic = STR_NULL, .id = e->key.topic_id, .partition = e->key.partition, .offset = value};
}

/* False: no group of the slot can have a round now. */
static bool round_start(struct commits *c, struct commits_slot *s, int64_t now_ms) {
    if (list_empty(&s->due) || c->rounds_count >= MIRROR_ROUNDS_MIN + c->extra_rounds)
        return false;

    struct mirror_group *g = container_of(s->due.next, struct mirror_group, link);
    bool is_paced = s->state != COMMITS_FLUSHING;
    if ((is_paced || g->has_failed) && g->due_ms > now_ms)
        return false;
    if (is_paced && (c->allowance <= 0 || cluster_log_place(c->log, s->index, now_ms) != PLACE_HERE))
        return false;

    struct mirror_round *r = mem_take(sizeof *r);
    if (!r)
        return false;
    *r = (struct mirror_round){.commits = c, .slot = s, .tenure = s->tenure, .group = g, .begun_ms = now_ms};
    edit_init(&r->announce, s->tenure, g->name);
    entries_of_group(c->log, g->name, round_add, r);
    r->write.group = r->announce.group;
    r->write.is_copy = true;
    r->write.deadline_ms = now_ms + ROUND_WRITE_MS;

    list_remove(&g->link);
    g->is_touched = g->repairs = false;
    c->allowance -= is_paced ? r->write.parts_count : 0;
    c->rounds_count++;
    edit_start(&r->announce, c->log, r->write.deadline_ms, round_on_announced);
    return true;
}

void mirror_run(struct commits *c) {
    int64_t now_ms = clock_ms();

    /* Slot by slot, because the rounds of one slot share appends. */
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++)
        while (round_start(c, &c->slots[(c->next_slot + i) % CLUSTER_SLOTS], now_ms))
            continue;

    for (int32_t i = 0; i < CLUSTER_SLOTS; i++)
        if (c->slots[i].state == COMMITS_FLUSHING && c->slots[i].behind.count == c->slots[i].parked_count &&
            list_empty(&c->slots[i].writing))
            cluster_log_flushed(c->log, i);
}

void mirror_tick(struct commits *c) {
    c->allowance = (c->allowance < 0 ? c->allowance : 0) + MIRROR_OFFSETS_PER_SECOND * COMMITS_TICK_MS / 1000;
    if (c->allowance > 0)
        c->next_slot = (c->next_slot + 1) % CLUSTER_SLOTS;
    mirror_run(c);
}
