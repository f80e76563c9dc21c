/*
 *   [any loop] job_submit -> [the log's loop] job_begin: queue at the slot -> look up the topics
 *     -> in the order of the queue: [a commit waits for room] -> read the log, or write it -> job_end
 *
 * The caller's loop does not touch a call or its arena until the call is done.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "backend/iggy/commits/commits_impl.h"
#include "backend/iggy/groups/group_offsets.h"
#include "backend/iggy/metadata/parts_lookup.h"
#include "base/clock.h"
#include "base/crc32c.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/loop.h"

/* A repeated commit that is written renews its offsets for this time, in which repetitions are not written. */
constexpr int64_t RENEWAL_MS = (int64_t)10 * 60 * 1000;

struct commits_job {
    struct commits *commits;
    struct op *call;
    void (*serve)(struct commits_job *job); /* in its turn */
    bool (*waits)(struct commits_job *job); /* just before; true: its turn lasts. May be NULL */
    struct str group;                       /* len -1: a list of groups, which has no slot */
    int64_t deadline_ms;
    struct topic_use use;
    void *parts; /* each begins with a struct backend_part, which gets the id of its topic */
    size_t part_bytes;
    int32_t parts_count;
    enum status *status; /* of a call without parts */
    bool needs_listing;

    struct op post;
    struct link link;
    struct commits_slot *slot;
    uint64_t tenure;
    uint64_t group_bit; /* one bit, by a hash of the group; 0 for a list */
    int64_t begun_ms;
    uint64_t sweeps_before; /* the sweeps that began before this call */
    int64_t added_bytes;    /* by a commit: needed until it is served, then promised */
    bool is_prepared;
    bool overrides; /* it writes a held offset */
    struct parts_lookup lookup;
    struct listing_lookup topics;
    struct entries_edit edit;
    struct topic_metadata *found[]; /* for each part: a counted reference, or NULL */
};

static void job_complete(const struct commits_job *job, enum status st) {
    if (job->status)
        *job->status = st;
    parts_fail(job->parts, job->parts_count, job->part_bytes, st);
    op_complete(job->call, ST_OK);
}

static void job_end(struct commits_job *job, enum status st) {
    list_remove(&job->link);
    listing_unref(job->topics.listing);
    for (int32_t i = 0; i < job->parts_count; i++)
        metadata_unref(job->found[i]);
    edit_release(&job->edit);
    job_complete(job, st);
    mem_free(job);
}

/* ---- turns ---- */

/* ST_AGAIN: wait for the import. */
static enum status slot_status(const struct commits *c, const struct commits_slot *s, int64_t now_ms) {
    enum group_place place = cluster_log_place(c->log, s->index, now_ms);
    if (place != PLACE_HERE)
        return place == PLACE_LOADING ? ST_LOADING : ST_NOT_COORDINATOR;
    if (s->state == COMMITS_IMPORTING)
        return ST_AGAIN;
    return s->state == COMMITS_READY ? ST_OK : ST_LOADING;
}

static enum status job_status(const struct commits_job *job, int64_t now_ms) {
    const struct commits *c = job->commits;
    if (job->slot)
        return job->tenure == job->slot->tenure ? slot_status(c, job->slot, now_ms) : ST_NOT_COORDINATOR;

    /* Without the groups of a slot that loads, a list would deny that they exist. */
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++) {
        enum status st = slot_status(c, &c->slots[i], now_ms);
        if (st && st != ST_NOT_COORDINATOR)
            return st;
    }
    return ST_OK;
}

/* A call waits only for earlier calls with its group_bit, so that a slow lookup delays few other groups. */
static void queue_run(struct link *queue) {
    uint64_t blocked = 0;
    for (struct link *l = queue->next, *next; l != queue; l = next) {
        struct commits_job *job = container_of(l, struct commits_job, link);
        next = l->next;
        if (!job->is_prepared)
            blocked |= job->group_bit;
        if (!job->is_prepared || (blocked & job->group_bit))
            continue;

        int64_t now_ms = clock_ms();
        enum status st = job_status(job, now_ms);
        if (st == ST_AGAIN && now_ms < job->deadline_ms)
            continue;

        if (!st && job->waits && job->waits(job)) {
            if (now_ms < job->deadline_ms) {
                blocked |= job->group_bit;
                continue;
            }
            st = ST_UNAVAILABLE;
        }

        if (st)
            job_end(job, st == ST_AGAIN ? ST_LOADING : st);
        else if (job->topics.op.status)
            job_end(job, job->topics.op.status);
        else
            job->serve(job);
    }
}

void commits_run_calls(struct commits *c) {
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++)
        queue_run(&c->slots[i].waiting);
    queue_run(&c->lists);
}

static struct link *job_queue(const struct commits_job *job) {
    return job->slot ? &job->slot->waiting : &job->commits->lists;
}

/* ---- topics ---- */

static void job_prepared(struct commits_job *job) {
    job->is_prepared = true;
    queue_run(job_queue(job));
}

static void job_on_parts(struct op *op) {
    job_prepared(container_of(op, struct commits_job, lookup.op));
}

static void job_prepare(struct commits_job *job) {
    if (job->parts_count == 0) {
        job_prepared(job);
        return;
    }

    job->lookup = (struct parts_lookup){.parts = job->parts,
                                        .part_bytes = job->part_bytes,
                                        .parts_count = job->parts_count,
                                        .use = job->use,
                                        .id_age_ms_max = METADATA_FRESH_MS,
                                        .deadline_ms = job->deadline_ms,
                                        .topics = job->found};
    parts_look_up(job->commits->loop, &job->lookup, job_on_parts);
}

static void job_on_listing(struct op *op) {
    job_prepare(container_of(op, struct commits_job, topics.op));
}

static void job_begin(struct op *op) {
    struct commits_job *job = container_of(op, struct commits_job, post);
    job->begun_ms = clock_ms();
    job->sweeps_before = job->commits->sweeps_count;
    if (job->group.len >= 0) {
        job->slot = commits_slot_of(job->commits, job->group);
        job->tenure = job->slot->tenure;
        job->group_bit = (uint64_t)1 << (crc32c(0, job->group.ptr, (size_t)job->group.len) >> 26);
    }
    enum status st = job_status(job, job->begun_ms);
    if (st && st != ST_AGAIN) {
        job_end(job, st);
        return;
    }

    list_push_tail(job_queue(job), &job->link);
    if (!job->needs_listing) {
        job_prepare(job);
        return;
    }

    /* The listing must have the topic of each offset that was acknowledged before this call. */
    int64_t fresh_ms = job->begun_ms - METADATA_FRESH_MS, added_ms = job->commits->added_ms;
    job->topics = (struct listing_lookup){.newer_than_ms = added_ms > fresh_ms ? added_ms : fresh_ms,
                                          .deadline_ms = job->deadline_ms,
                                          .at_leader = true};
    listing_get(job->commits->loop, &job->topics, job_on_listing);
}

static void job_submit(struct backend *b, const struct commits_job *plan) {
    struct commits_job *job =
        mem_take_zeroed(1, sizeof *job + (size_t)plan->parts_count * sizeof job->found[0]);
    op_start(plan->call, NULL);
    if (!job) {
        job_complete(plan, ST_NO_MEMORY);
        return;
    }

    *job = *plan;
    job->commits = bridge_of(b)->commits;
    op_init(&job->post, job->commits->loop->loop, job_begin);
    if (loop_current() == job->post.loop)
        job_begin(&job->post);
    else
        loop_post(&job->post);
}

/* ---- changes ---- */

/* Clients do not retry the status that is returned (D12-4). */
static enum status job_refuse(const struct commits_job *job) {
    log_line_limited(LOG_ERROR, "cluster", "a commit was refused for good", LSTR("group", job->group),
                     LTEXT("cause", "the group's slot of the log is full: delete unused groups"));
    return ST_POLICY;
}

static void commit_end_override(const struct commits_job *job, enum status st) {
    const struct backend_commit_part *parts = job->parts;
    assert(job->slot->overriding_count > 0);
    job->slot->overriding_count--;

    for (int32_t i = 0; !st && job->tenure == job->slot->tenure && i < job->parts_count; i++)
        if (!parts[i].status)
            held_release(job->slot, job->group,
                         (struct entry_key){ENTRY_OFFSET, parts[i].id, parts[i].partition});
}

static void job_on_written(struct op *op) {
    struct commits_job *job = container_of(op, struct commits_job, edit.op);
    if (job->overrides)
        commit_end_override(job, op->status);
    if (job->edit.count > 0 && job->tenure == job->slot->tenure)
        mirror_touch(job->commits, job->group);

    struct commits_slot *s = job->slot;
    if (op->status)
        s->failed_ms = clock_ms();
    else if (job->edit.count > 0)
        s->confirmed_ms = job->begun_ms;

    const bool has_added = job->added_bytes > 0;
    room_written(&s->room, job->added_bytes);
    job_end(job, op->status == ST_POLICY ? job_refuse(job) : op->status);
    if (has_added)
        queue_run(&s->waiting);
}

static void job_write(struct commits_job *job) {
    list_remove(&job->link);
    list_push_tail(&job->slot->writing, &job->link);
    edit_start(&job->edit, job->commits->log, job->deadline_ms, job_on_written);
}

static bool group_is_being_written(const struct commits_slot *s, struct str group) {
    for (const struct link *l = s->writing.next; l != &s->writing; l = l->next)
        if (str_equal(container_of(l, struct commits_job, link)->group, group))
            return true;
    return false;
}

/* 0: the log has no such time. */
static int64_t group_emptied_wall_ms(const struct cluster_log *log, struct str group) {
    struct commit_entry e;
    return entries_get(log, group, (struct entry_key){.kind = ENTRY_EMPTIED}, &e) ? e.number : 0;
}

/* Whether the last member may have left after this time. An unconfirmed write counts for the whole slot. */
static bool group_may_have_emptied(const struct commits_job *job, int64_t wall_ms) {
    return job->slot->emptying_count > 0 || job->slot->emptying_failed_wall_ms > wall_ms ||
           group_emptied_wall_ms(job->commits->log, job->group) > wall_ms;
}

/* The log has only confirmed commits, so no offset expires while a commit of its group is in flight. */
static void expiry_serve(struct commits_job *job) {
    struct backend_commit *call = container_of(job->call, struct backend_commit, op);
    const int64_t until_wall_ms = clock_wall_ms() - call->age_min_ms;
    bool is_quiet =
        !group_is_being_written(job->slot, job->group) && !group_may_have_emptied(job, until_wall_ms);
    edit_init(&job->edit, job->tenure, job->group);

    for (int32_t i = 0; is_quiet && i < call->parts_count; i++) {
        const struct entry_key key = {ENTRY_OFFSET, call->parts[i].id, call->parts[i].partition};
        struct commit_entry e;
        if (!call->parts[i].status && entries_get(job->commits->log, job->group, key, &e) &&
            e.logged.wall_ms <= until_wall_ms && !held_has(job->slot, job->group, key))
            edit_delete(&job->edit, key);
    }
    call->deleted_count = job->edit.count;
    job_write(job);
}

/* A part may have only the id of its topic, and the log also stores the name. */
static struct commit_entry part_entry(const struct commits_job *job, int32_t index, int64_t wall_ms) {
    const struct backend_commit_part *part = (const struct backend_commit_part *)job->parts + index;
    assert(!part->status && job->found[index]);
    return (struct commit_entry){
        .key = {ENTRY_OFFSET, part->id, part->partition},
        .logged = {part->offset, wall_ms, part->leader_epoch, job->found[index]->name, part->metadata}};
}

static int64_t part_room_needed(const struct commits_job *job, int32_t index) {
    const struct backend_commit_part *part = (const struct backend_commit_part *)job->parts + index;
    if (part->status || part->offset < 0)
        return 0;

    const struct commit_entry e = part_entry(job, index, 0);
    return room_needed(job->commits, job->group, &e);
}

/*
 * Clients do not retry a refusal, so it must be certain. Commits in flight may add the same offsets as this
 * one, and a sweep may free room.
 */
static bool commit_waits(struct commits_job *job) {
    const struct backend_commit *call = container_of(job->call, struct backend_commit, op);
    struct commits_slot *s = job->slot;
    job->added_bytes = 0;
    for (int32_t i = 0; i < call->parts_count; i++)
        job->added_bytes += part_room_needed(job, i);

    if (room_has(job->commits, s, job->added_bytes))
        return false;
    if (s->room.promised_bytes > 0)
        return true;
    if (s->cleared_sweep > job->sweeps_before)
        return false;

    s->lacks_room = true;
    sweep_run(job->commits);
    return true;
}

/* Refuses the parts that find no room. */
static void commit_take_room(struct commits_job *job) {
    struct backend_commit *call = container_of(job->call, struct backend_commit, op);
    job->added_bytes = 0;

    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_commit_part *part = &call->parts[i];
        const int64_t bytes = part_room_needed(job, i);
        if (!room_has(job->commits, job->slot, bytes)) {
            part->status = job_refuse(job);
            room_refuse(&job->slot->room);
        } else if (bytes > 0) {
            room_promise(&job->slot->room, bytes);
            job->added_bytes += bytes;
            sweep_note_topic(job->slot, &part->id, job->found[i]->name);
        }
    }
    job->commits->added_ms = clock_ms();
}

/* The earliest start of an age among the offsets. -1: the commit changes the log, or shortens a retention. */
static int64_t commit_repeated_wall_ms(const struct commits_job *job, int64_t wall_ms) {
    const struct backend_commit *call = container_of(job->call, struct backend_commit, op);
    int64_t earliest_ms = INT64_MAX;

    for (int32_t i = 0; i < call->parts_count; i++) {
        const struct backend_commit_part *part = &call->parts[i];
        if (part->status)
            continue;

        const struct entry_key key = {ENTRY_OFFSET, part->id, part->partition};
        struct commit_entry e;
        if (!entries_get(job->commits->log, job->group, key, &e) || e.logged.offset != part->offset ||
            e.logged.leader_epoch != part->leader_epoch || !str_equal(e.logged.topic, job->found[i]->name) ||
            !str_equal(e.logged.metadata, part->metadata) || e.logged.wall_ms > wall_ms + RENEWAL_MS ||
            held_has(job->slot, job->group, key))
            return -1;
        earliest_ms = MIN(earliest_ms, e.logged.wall_ms);
    }
    return earliest_ms;
}

/*
 * Whether Iggy has what the table shows of the group, and no earlier write can change it. A confirmed write
 * settles those before it, and shows whether a restart of Iggy has lost the end of the log.
 */
static bool group_is_settled(const struct commits_job *job) {
    const struct commits_slot *s = job->slot;
    const int64_t troubled_ms = iggy_cluster_troubled_ms(job->commits->loop->bridge->settings.cluster);
    return s->confirmed_ms > MAX(s->failed_ms, troubled_ms) && !group_is_being_written(s, job->group);
}

/* The commit is later than the value that the import could not read, also for the slot's next owner. */
static void commit_override(struct commits_job *job, struct entry_key key) {
    struct mirror_note note = entries_note(job->commits->log, job->group, key);
    note_override(&note, clock_wall_ms());
    edit_note(&job->edit, key, &note);

    job->slot->overriding_count += !job->overrides;
    job->overrides = true;
}

static void commit_serve(struct commits_job *job) {
    struct backend_commit *call = container_of(job->call, struct backend_commit, op);
    int64_t wall_ms = clock_wall_ms() + call->keep_longer_ms;
    const int64_t repeated_wall_ms = commit_repeated_wall_ms(job, wall_ms);
    if (repeated_wall_ms > wall_ms && group_is_settled(job)) { /* D12-41 */
        job_end(job, ST_OK);
        return;
    }

    wall_ms += repeated_wall_ms >= 0 ? RENEWAL_MS : 0;
    edit_init(&job->edit, job->tenure, job->group);
    if (job->added_bytes > 0)
        commit_take_room(job);

    for (int32_t i = 0; i < call->parts_count; i++) {
        if (call->parts[i].status)
            continue;

        const struct commit_entry e = part_entry(job, i, wall_ms);
        if (e.logged.offset < 0)
            edit_delete(&job->edit, e.key);
        else
            edit_set(&job->edit, &e);
        if (held_has(job->slot, job->group, e.key))
            commit_override(job, e.key);
    }
    job_write(job);
}

void commits_commit_op(struct backend *b, struct backend_commit *call) {
    job_submit(b, &(struct commits_job){.call = &call->op,
                                        .serve = call->age_min_ms > 0 ? expiry_serve : commit_serve,
                                        .waits = call->age_min_ms > 0 ? NULL : commit_waits,
                                        .group = call->group,
                                        .deadline_ms = call->deadline_ms,
                                        .use = {call->user, ACTION_POLL},
                                        .parts = call->parts,
                                        .part_bytes = sizeof *call->parts,
                                        .parts_count = call->parts_count});
}

static void deletion_add(void *edit, struct str, const struct commit_entry *e) {
    if (e->key.kind == ENTRY_OFFSET) /* its note stays until the mirror has deleted the offset, too */
        edit_delete(edit, e->key);
}

static void deletion_serve(struct commits_job *job) {
    if (held_has_group(job->slot, job->group)) { /* the next import could bring offsets back */
        job_end(job, ST_UNAVAILABLE);
        return;
    }

    edit_init(&job->edit, job->tenure, job->group);
    entries_of_group(job->commits->log, job->group, deletion_add, &job->edit);
    if (job->edit.count == 0 && !job->edit.status)
        job_end(job, ST_NO_GROUP);
    else
        job_write(job);
}

/* ---- offsets of a group ---- */

static enum status part_fill(struct backend_committed_part *part, const struct logged_offset *o,
                             struct arena *a) {
    part->offset = o->offset;
    part->leader_epoch = o->leader_epoch;
    part->metadata = o->metadata.len > 0 ? arena_text(a, o->metadata) : STR("");
    return part->metadata.len < 0 ? ST_NO_MEMORY : ST_OK;
}

static void named_serve(struct commits_job *job) {
    struct backend_committed *call = container_of(job->call, struct backend_committed, op);
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_committed_part *part = &call->parts[i];
        const struct entry_key key = {ENTRY_OFFSET, part->id, part->partition};
        struct commit_entry e;
        if (part->status == ST_NOT_FOUND)
            part->status = ST_OK; /* D12-12 */
        else if (!part->status && held_has(job->slot, job->group, key))
            part->status = ST_UNAVAILABLE;
        else if (!part->status && entries_get(job->commits->log, job->group, key, &e))
            part->status = part_fill(part, &e.logged, call->arena);
    }
    job_end(job, ST_OK);
}

struct commits_reading {
    const struct commits_job *job;
    struct backend_committed *out;
    int64_t wall_ms, emptied_wall_ms;
};

static void reading_add(void *user, struct str, const struct commit_entry *e) {
    const struct commits_reading *r = user;
    struct backend_committed *out = r->out;
    if (e->key.kind != ENTRY_OFFSET || out->status)
        return;

    const struct listed_topic *t = entry_listed_topic(e, r->job->topics.listing);
    enum status st = t ? facts_may(r->job->use, &t->facts) : ST_DENIED;
    if (st) {
        out->status = st == ST_DENIED ? ST_OK : st;
        return;
    }

    int64_t since_ms = e->logged.wall_ms > r->emptied_wall_ms ? e->logged.wall_ms : r->emptied_wall_ms;
    struct backend_committed_part *part = &out->parts[out->parts_count++];
    bool is_same = out->parts_count > 1 && str_equal(part[-1].topic, t->name);
    part->topic = is_same ? part[-1].topic : arena_text(out->arena, t->name);
    part->id = e->key.topic_id;
    part->partition = e->key.partition;
    part->age_ms = r->wall_ms > since_ms ? r->wall_ms - since_ms : 0;
    out->status = part->topic.len < 0 ? ST_NO_MEMORY : part_fill(part, &e->logged, out->arena);
}

static void group_read_all(const struct commits_job *job, struct backend_committed *out) {
    const struct cluster_log *log = job->commits->log;
    struct commits_reading reading = {job, out, clock_wall_ms(), group_emptied_wall_ms(log, out->group)};

    int32_t room = entries_count_offsets(log, out->group);
    out->parts = arena_take_array(out->arena, struct backend_committed_part, room);
    out->status = out->parts ? ST_OK : ST_NO_MEMORY;
    if (held_has_group(commits_slot_of(job->commits, out->group), out->group))
        out->status = ST_UNAVAILABLE; /* D12-13 */
    entries_of_group(log, out->group, reading_add, &reading);
    assert(out->parts_count <= room);

    if (out->status)
        out->parts_count = 0;
    else if (out->parts)
        qsort(out->parts, (size_t)out->parts_count, sizeof *out->parts, compare_parts);
}

static void all_serve(struct commits_job *job) {
    struct backend_committed *call = container_of(job->call, struct backend_committed, op);
    group_read_all(job, call);
    job_end(job, call->status);
}

void commits_committed_op(struct backend *b, struct backend_committed *call) {
    if (call->all)
        call->parts_count = 0;
    for (int32_t i = 0; i < call->parts_count; i++) {
        call->parts[i].offset = call->parts[i].leader_epoch = -1;
        call->parts[i].metadata = STR("");
    }

    job_submit(b, &(struct commits_job){.call = &call->op,
                                        .serve = call->all ? all_serve : named_serve,
                                        .group = call->group,
                                        .deadline_ms = call->deadline_ms,
                                        .use = {call->user, ACTION_DESCRIBE_TOPIC},
                                        .parts = call->parts,
                                        .part_bytes = sizeof *call->parts,
                                        .parts_count = call->parts_count,
                                        .status = &call->status,
                                        .needs_listing = call->all});
}

bool commits_group_has_offsets(struct backend *b, struct str group) {
    struct commits *c = bridge_of(b)->commits;
    return loop_current() != c->loop->loop || commits_slot_of(c, group)->state != COMMITS_READY ||
           entries_count_offsets(c->log, group) > 0 || held_has_group(commits_slot_of(c, group), group);
}

/* ---- the list of groups ---- */

struct commits_names {
    const struct commits_slot *slot; /* of the entries that are visited */
    const struct listing *topics;
    struct str *all; /* owned; the texts are borrowed */
    int32_t count, room;
    bool no_memory;
};

static void names_put(struct commits_names *n, struct str group) {
    if (MEM_RESERVE(n->all, n->room, n->count + 1))
        n->all[n->count++] = group;
    else
        n->no_memory = true;
}

/* list_serve adds the groups with held offsets, of which the log may have no entry. */
static void names_add(void *user, struct str group, const struct commit_entry *e) {
    struct commits_names *n = user;
    bool is_listed = n->count > 0 && str_equal(n->all[n->count - 1], group);
    if (!is_listed && e->key.kind == ENTRY_OFFSET && entry_listed_topic(e, n->topics) &&
        !held_has_group(n->slot, group))
        names_put(n, group);
}

static enum status list_fill(const struct commits_job *job, const struct commits_names *names) {
    struct backend_groups *call = container_of(job->call, struct backend_groups, op);
    call->groups = arena_take_array(call->arena, struct str, names->count);
    if (call->with_offsets)
        call->offsets = arena_take_array(call->arena, struct backend_committed, names->count);
    if (names->no_memory || !call->groups || (call->with_offsets && !call->offsets))
        return ST_NO_MEMORY;

    for (int32_t i = 0; i < names->count; i++) {
        call->groups[i] = arena_text(call->arena, names->all[i]);
        if (call->groups[i].len < 0)
            return ST_NO_MEMORY;
    }
    call->groups_count = names->count;
    qsort(call->groups, (size_t)names->count, sizeof *call->groups, compare_str);

    for (int32_t i = 0; call->with_offsets && i < names->count; i++) {
        call->offsets[i] =
            (struct backend_committed){.arena = call->arena, .group = call->groups[i], .all = true};
        group_read_all(job, &call->offsets[i]);
    }
    return ST_OK;
}

static void list_serve(struct commits_job *job) {
    const struct commits *c = job->commits;
    struct commits_names names = {.topics = job->topics.listing};
    const struct backend_groups *call = container_of(job->call, struct backend_groups, op);

    for (int32_t i = 0; i < call->wanted_count; i++) {
        names.slot = commits_slot_of(job->commits, call->wanted[i]);
        if (names.slot->state != COMMITS_READY)
            continue;

        entries_of_group(c->log, call->wanted[i], names_add, &names);
        if (held_has_group(names.slot, call->wanted[i]))
            names_put(&names, call->wanted[i]);
    }

    for (int32_t i = 0; !call->wanted && i < CLUSTER_SLOTS; i++) {
        names.slot = &c->slots[i];
        if (names.slot->state != COMMITS_READY)
            continue;

        entries_of_slot(c->log, i, names_add, &names);
        for (size_t g = 0; g < names.slot->held.count; g++)
            names_put(&names, held_name(names.slot, g));
    }

    job_end(job, list_fill(job, &names));
    mem_free(names.all);
}

void commits_groups_op(struct backend *b, struct backend_groups *call) {
    bool lists = call->to_delete.len < 0;
    call->groups = NULL;
    call->groups_count = 0;
    job_submit(b, &(struct commits_job){.call = &call->op,
                                        .serve = lists ? list_serve : deletion_serve,
                                        .group = call->to_delete,
                                        .deadline_ms = call->deadline_ms,
                                        .use.action = ACTION_DESCRIBE_TOPIC,
                                        .status = &call->status,
                                        .needs_listing = lists});
}
