/*
 * Deletes the offsets of deleted topics, whoever has deleted the topic. One sweep runs at a time:
 *
 *   sweep_run -> list the topics -> ask Iggy's leader for each topic that the list lacks
 *             -> delete the offsets -> sweep_end
 *
 * Only an answer of the leader to a request after the topic's last commit counts, and never an error. Even
 * that answer can mislead: a deposed leader lacks new topics, and a wrong topic map hides old ones. So a
 * topic's offsets are deleted only if it existed in this tenure, or its last commit is older than
 * UNSEEN_KEEP_MS. It must have been missing for GONE_MS, unless a commit finds no room in the slot.
 */
#include "backend/iggy/commits/commits_impl.h"
#include "backend/iggy/metadata/parts_lookup.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/op_join.h"

#define GONE_MS           10000 /* longer than it takes to notice a new leader of Iggy */
#define UNSEEN_KEEP_MS    ((int64_t)7 * 24 * 3600 * 1000)
#define SWEEP_DELETES_MAX 1000 /* in one slot and sweep: groups, and single entries */
#define SWEEP_BYTES_MAX   ((size_t)64 << 20)

/* A topic that has offsets in a slot. All times are monotonic; 0: never. */
struct swept_topic {
    struct uuid id; /* first, for compare_topic_id */
    struct str name;
    int64_t seen_ms;    /* when it last existed */
    int64_t missing_ms; /* since when it has been missing */
    bool is_used;       /* since the last survey began */
    bool is_recent;     /* its last commit is not older than UNSEEN_KEEP_MS */
    bool is_gone;       /* only within sweep_on_answers */
    char text[];
};

struct sweep_suspect {
    struct backend_part;
    struct uuid old_id;
    int32_t slot;
};

struct commits_sweep {
    struct commits *commits;
    uint64_t tenures[CLUSTER_SLOTS]; /* of the slots that it sweeps; 0 for the others */
    bool is_pressed[CLUSTER_SLOTS];  /* a commit waits for room */
    bool is_unsure[CLUSTER_SLOTS];   /* the lookup of one of its topics has failed */
    int64_t asked_ms;                /* when the lookups began */
    struct listing_lookup topics;
    struct arena memory;
    struct sweep_suspect *suspects; /* owned */
    int32_t suspects_count, suspects_room;
    struct parts_lookup lookup;
    struct op_join join; /* of the edits */
    enum status problem;

    /* About the slot whose entries are visited. */
    struct commits_slot *slot;
    struct sweep_edit *edit; /* of the present group; NULL: none yet */
    int32_t deletes_count;
    int64_t offsets_count;
};

struct sweep_edit {
    struct commits_sweep *sweep;
    struct entries_edit edit;
};

/* ---- the topics of a slot ---- */

static int compare_topic_id(const void *a, const void *b) {
    return memcmp(a, b, sizeof(struct uuid));
}

static struct swept_topic *topic_find(const struct commits_slot *s, const struct uuid *id) {
    return sorted_find(&s->topics, compare_topic_id, id);
}

/* NULL: no memory. */
static struct swept_topic *topic_use(struct commits_slot *s, const struct uuid *id, struct str name) {
    struct swept_topic *t = topic_find(s, id);
    if (!t) {
        t = sorted_reserve(&s->topics, 1) ? NULL : mem_take_zeroed(1, sizeof *t + (size_t)name.len);
        if (!t)
            return NULL;

        t->id = *id;
        t->name = (struct str){memcpy(t->text, name.ptr, (size_t)name.len), name.len};
        sorted_put(&s->topics, sorted_place(&s->topics, compare_topic_id, id), t);
    }
    t->is_used = true;
    return t;
}

static void topic_see(struct swept_topic *t, int64_t seen_ms) {
    t->seen_ms = seen_ms > t->seen_ms ? seen_ms : t->seen_ms;
    t->missing_ms = 0;
}

void sweep_note_topic(struct commits_slot *s, const struct uuid *id, struct str name) {
    struct swept_topic *t = topic_use(s, id, name);
    if (t)
        topic_see(t, clock_ms());
}

/* Frees the topics that are not used. */
static void topics_prune(struct commits_slot *s) {
    size_t kept = 0;
    for (size_t i = 0; i < s->topics.count; i++) {
        struct swept_topic *t = s->topics.rows[i];
        if (t->is_used)
            s->topics.rows[kept++] = t;
        else
            mem_free(t);
    }
    s->topics.count = kept;
}

void sweep_drop(struct commits_slot *s) {
    for (size_t i = 0; i < s->topics.count; i++)
        mem_free(s->topics.rows[i]);
    sorted_release(&s->topics);
    s->lacks_room = false;
}

/* ---- the end ---- */

static struct commits_slot *sweep_slot(const struct commits_sweep *sweep, int32_t index) {
    struct commits_slot *s = &sweep->commits->slots[index];
    return s->state == COMMITS_READY && s->tenure == sweep->tenures[index] ? s : NULL;
}

/* After an error, the next tick continues the commits that wait, so that no sweep is repeated at once. */
static void sweep_end(struct commits_sweep *sweep, enum status st) {
    struct commits *c = sweep->commits;
    bool is_unsure = false;
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++) {
        is_unsure |= sweep->is_unsure[i];
        if (sweep->is_pressed[i] && !st && !sweep->is_unsure[i])
            c->slots[i].cleared_sweep = c->sweeps_count;
        c->slots[i].lacks_room &= !sweep->is_pressed[i]; /* a commit that still waits sets it again */
        c->slots[i].room.is_measured = false;
    }

    listing_unref(sweep->topics.listing);
    arena_release(&sweep->memory);
    mem_free(sweep->suspects);
    mem_free(sweep);
    c->is_sweeping = false;
    if (!st && !is_unsure)
        commits_run_calls(c);
}

/* ---- deleting ---- */

static void sweep_advance(struct commits_sweep *sweep, enum status st) {
    sweep->problem = st ? st : sweep->problem;
    if (op_join_arrive(&sweep->join))
        sweep_end(sweep, sweep->problem);
}

/* The mirror deletes the notes of these offsets, once it has found that their topic is gone. */
static void sweep_on_written(struct op *op) {
    struct sweep_edit *w = container_of(op, struct sweep_edit, edit.op);
    struct commits_sweep *sweep = w->sweep;
    const enum status st = op->status;
    if (commits_slot_of(sweep->commits, w->edit.group)->tenure == w->edit.tenure)
        mirror_touch(sweep->commits, w->edit.group);

    edit_release(&w->edit);
    mem_free(w);
    sweep_advance(sweep, st);
}

static void sweep_write(struct commits_sweep *sweep) {
    if (!sweep->edit)
        return;

    op_join_add(&sweep->join);
    edit_start(&sweep->edit->edit, sweep->commits->log, clock_ms() + CALL_MS, sweep_on_written);
    sweep->edit = NULL;
}

static void entry_delete_gone(void *user, struct str group, const struct commit_entry *e) {
    struct commits_sweep *sweep = user;
    struct swept_topic *t = e->key.kind == ENTRY_OFFSET ? topic_find(sweep->slot, &e->key.topic_id) : NULL;
    if (!t || !t->is_gone)
        return;

    t->is_used = true;
    if (sweep->edit && !str_equal(sweep->edit->edit.group, group))
        sweep_write(sweep);
    if (!sweep->edit) {
        sweep->edit = sweep->deletes_count++ < SWEEP_DELETES_MAX ? mem_take(sizeof *sweep->edit) : NULL;
        if (!sweep->edit) {
            sweep->problem = ST_AGAIN;
            return;
        }
        sweep->edit->sweep = sweep;
        edit_init(&sweep->edit->edit, sweep->slot->tenure, group);
    }

    edit_delete(&sweep->edit->edit, e->key);
    sweep->offsets_count++;
}

/* A topic is freed by the first sweep that finds none of its offsets, so a failed write is repeated. */
static void slot_delete_gone(struct commits_sweep *sweep, struct commits_slot *s) {
    sweep->slot = s;
    sweep->deletes_count = 0;
    sweep->offsets_count = 0;
    entries_of_slot(sweep->commits->log, s->index, entry_delete_gone, sweep);
    sweep_write(sweep);
    if (sweep->offsets_count > 0)
        log_line_limited(LOG_INFO, "cluster", "deleting the offsets of deleted topics",
                         LINT("slot", s->index), LINT("offsets", sweep->offsets_count));

    for (size_t i = 0; i < s->topics.count; i++)
        ((struct swept_topic *)s->topics.rows[i])->is_gone = false;
    topics_prune(s);
}

/* Returns whether the offsets of the topic are to be deleted. */
static bool suspect_judge(struct commits_sweep *sweep, const struct sweep_suspect *suspect) {
    const struct commits_slot *s = sweep_slot(sweep, suspect->slot);
    struct swept_topic *t = s ? topic_find(s, &suspect->old_id) : NULL;
    if (suspect->status && suspect->status != ST_NOT_FOUND) {
        sweep->is_unsure[suspect->slot] = true;
        return false;
    }
    if (!t || t->seen_ms > sweep->asked_ms)
        return false;
    if (!suspect->status && uuid_equal(&suspect->id, &t->id)) {
        topic_see(t, sweep->asked_ms);
        return false;
    }

    if (t->missing_ms == 0)
        t->missing_ms = clock_ms();
    t->is_gone = sweep->is_pressed[suspect->slot] || sweep->asked_ms - t->missing_ms >= GONE_MS;
    t->is_used &= !t->is_gone;
    return t->is_gone;
}

static void sweep_on_answers(struct op *op) {
    struct commits_sweep *sweep = container_of(op, struct commits_sweep, lookup.op);
    bool has_gone[CLUSTER_SLOTS] = {false};
    for (int32_t i = 0; i < sweep->suspects_count; i++)
        has_gone[sweep->suspects[i].slot] |= suspect_judge(sweep, &sweep->suspects[i]);

    op_join_init(&sweep->join);
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++)
        if (has_gone[i])
            slot_delete_gone(sweep, &sweep->commits->slots[i]);
    sweep_advance(sweep, ST_OK);
}

/* ---- comparing with the list ---- */

/* Also deletes single entries that have no use: the time of an emptied group, and removed partitions. */
static void entry_survey(void *user, struct str group, const struct commit_entry *e) {
    struct commits_sweep *sweep = user;
    struct cluster_log *log = sweep->commits->log;
    bool is_useless = e->key.kind == ENTRY_EMPTIED && entries_count_offsets(log, group) == 0;

    if (e->key.kind == ENTRY_OFFSET) {
        const bool is_recent = clock_wall_ms() - e->logged.wall_ms <= UNSEEN_KEEP_MS;
        struct swept_topic *t = topic_use(sweep->slot, &e->key.topic_id, e->logged.topic);
        if (t)
            t->is_recent |= is_recent;

        const struct listed_topic *listed =
            is_recent ? NULL : listing_find(sweep->topics.listing, e->logged.topic);
        is_useless = listed && uuid_equal(&listed->facts.id, &e->key.topic_id) &&
                     (uint32_t)e->key.partition >= listed->facts.partitions_count;
    }

    if (is_useless && sweep->deletes_count++ < SWEEP_DELETES_MAX)
        edit_delete_in_background(log, group, e->key);
}

/* Finds the topics that the slot has offsets of. The first offset of a topic may still be in flight. */
static void slot_survey(struct commits_sweep *sweep, struct commits_slot *s) {
    for (size_t i = 0; i < s->topics.count; i++) {
        struct swept_topic *t = s->topics.rows[i];
        t->is_used = s->room.promised_bytes > 0 && clock_ms() - t->seen_ms < CALL_MS;
        t->is_recent = false;
    }

    sweep->slot = s;
    sweep->deletes_count = 0;
    entries_of_slot(sweep->commits->log, s->index, entry_survey, sweep);
    topics_prune(s);
    s->needs_survey = false;
}

static bool topic_is_suspect(struct swept_topic *t, const struct listing *list, bool is_pressed) {
    const struct listed_topic *listed = listing_find(list, t->name);
    if (listed && uuid_equal(&listed->facts.id, &t->id)) {
        topic_see(t, list->requested_ms);
        return false;
    }

    const bool may_be_hidden = t->seen_ms == 0 && t->is_recent;
    const bool is_kept = list->requested_ms < t->seen_ms;
    const bool is_due = t->missing_ms == 0 || clock_ms() - t->missing_ms >= GONE_MS;

    /* A topic that an Iggy client has renamed keeps its id, and may get its name back. */
    return !may_be_hidden && (is_pressed || (!is_kept && is_due)) && !listing_find_id(list, &t->id);
}

static enum status slot_find_suspects(struct commits_sweep *sweep, struct commits_slot *s) {
    const bool is_pressed = sweep->is_pressed[s->index];
    if (s->needs_survey || is_pressed)
        slot_survey(sweep, s);

    for (size_t i = 0; i < s->topics.count; i++) {
        struct swept_topic *t = s->topics.rows[i];
        if (!topic_is_suspect(t, sweep->topics.listing, is_pressed))
            continue;

        const struct str name = arena_text(&sweep->memory, t->name);
        if (name.len < 0 || !MEM_RESERVE(sweep->suspects, sweep->suspects_room, sweep->suspects_count + 1))
            return ST_NO_MEMORY;
        sweep->suspects[sweep->suspects_count++] =
            (struct sweep_suspect){.topic = name, .old_id = t->id, .slot = s->index};
    }
    return ST_OK;
}

static void sweep_on_topics(struct op *op) {
    struct commits_sweep *sweep = container_of(op, struct commits_sweep, topics.op);
    enum status st = op->status;
    for (int32_t i = 0; !st && i < CLUSTER_SLOTS; i++)
        if (sweep_slot(sweep, i))
            st = slot_find_suspects(sweep, sweep_slot(sweep, i));
    if (st) {
        sweep_end(sweep, st);
        return;
    }

    sweep->asked_ms = clock_ms();
    sweep->lookup = (struct parts_lookup){.parts = sweep->suspects,
                                          .part_bytes = sizeof *sweep->suspects,
                                          .parts_count = sweep->suspects_count,
                                          .deadline_ms = sweep->asked_ms + CALL_MS,
                                          .at_leader = true};
    parts_look_up(sweep->commits->loop, &sweep->lookup, sweep_on_answers);
}

void sweep_run(struct commits *c) {
    struct commits_sweep *sweep = c->is_sweeping ? NULL : mem_take_zeroed(1, sizeof *sweep);
    if (!sweep)
        return;

    bool is_pressed = false, has_slots = false;
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++) {
        struct commits_slot *s = &c->slots[i];
        sweep->tenures[i] = s->state == COMMITS_READY ? s->tenure : 0;
        sweep->is_pressed[i] = s->lacks_room;
        is_pressed |= s->lacks_room;
        has_slots |= s->state == COMMITS_READY;
    }
    if (!has_slots) {
        mem_free(sweep);
        return;
    }

    const int64_t now_ms = clock_ms();
    c->is_sweeping = true;
    c->sweeps_count++;
    sweep->commits = c;
    arena_init(&sweep->memory, NULL, 0, SWEEP_BYTES_MAX);
    sweep->topics = (struct listing_lookup){.newer_than_ms = now_ms - (is_pressed ? 0 : COMMITS_UPKEEP_MS),
                                            .deadline_ms = now_ms + CALL_MS,
                                            .at_leader = is_pressed};
    listing_get(c->loop, &sweep->topics, sweep_on_topics);
}
