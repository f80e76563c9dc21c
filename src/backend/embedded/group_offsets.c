/*
 * Committed offsets of Kafka's groups, stored under the owner "k" and the group's name. They are in memory, so reading them is cheap. Changes are written in
 * the order of the calls, and done when they are on stable storage.
 *
 *   embedded_commit, embedded_groups -> queue -> [pool] write_run: one change after the other -> unsynced -> [pool] sync_run: one sync for all -> done
 *
 * The next changes are written while a sync runs, so that commits of many groups share syncs. A read that comes while changes are queued is queued behind
 * them: the next owner of a partition must begin at the last accepted commit, also if the disk is slow.
 *
 * A commit is compared with its partition, whose opening can take long. Such a commit is deferred to open_run, and
 * so are the later calls of its group. Other groups continue.
 *
 * Commit times are the wall clock at the start plus monotonic time. So the age of an offset from this run is right even if the wall clock jumps. The time
 * between two runs does not count, because the wall clock may have jumped in it.
 */
#include <stdlib.h>

#include "backend/embedded/embedded_impl.h"
#include "base/clock.h"
#include "base/crc32c.h"
#include "base/mem.h"
#include "base/search.h"
#include "base/stack.h"
#include "store/store_offsets.h"

#define OWNER_PREFIX     'k'
#define READ_ON_LOOP_MAX 64 /* lookups of about a microsecond */

enum offset_change_kind { CHANGE_COMMIT, CHANGE_DELETE_GROUP, CHANGE_READ };

/* A call in the queue. */
struct offset_change {
    struct link link;
    enum offset_change_kind kind;
    struct op *call; /* backend_commit, backend_groups, backend_committed */
    struct embedded *backend;
    _Atomic int32_t *deferred_count; /* of its group */
    struct work read_work;
};

struct owner_name {
    char text[STORE_OWNER_BYTES_MAX];
    struct str name; /* len 0: no group can have this name */
};

static void owner_name_of(struct owner_name *o, struct str group) {
    o->name = (struct str){o->text, 0};
    if (group.len < 1 || group.len >= STORE_OWNER_BYTES_MAX)
        return;
    o->text[0] = OWNER_PREFIX;
    memcpy(o->text + 1, group.ptr, (size_t)group.len);
    o->name.len = group.len + 1;
}

void offset_changes_init(struct offset_changes *c, int64_t (*now_ms)(void), int64_t wall_ms) {
    c->now_ms = now_ms;
    c->start_ms = now_ms();
    c->wall_ahead_ms = wall_ms - c->start_ms;
    atomic_init(&c->reset_wall_ms, INT64_MIN);
    pthread_mutex_init(&c->lock, NULL);
    list_init(&c->queue);
    list_init(&c->unsynced);
    list_init(&c->writing);
    list_init(&c->syncing);
    list_init(&c->deferred);
    list_init(&c->opening);
}

void offset_changes_release(struct offset_changes *c) {
    pthread_mutex_destroy(&c->lock);
}

/* The time of a commit that is made now. */
static int64_t commit_ms(const struct offset_changes *c) {
    return c->now_ms() + c->wall_ahead_ms;
}

/* ---- ages ---- */

struct uptime offset_ages_uptime(const struct offset_changes *c) {
    const int64_t reset_ms = atomic_load(&c->reset_wall_ms);
    if (reset_ms > INT64_MIN)
        return (struct uptime){{{reset_ms, commit_ms(c)}}, 1};

    struct uptime all = c->earlier_runs;
    uptime_add(&all, (struct uptime_period){c->start_ms + c->wall_ahead_ms, commit_ms(c)});
    return all;
}

void offset_ages_reset(struct offset_changes *c) {
    atomic_store(&c->reset_wall_ms, commit_ms(c));
}

enum status offset_ages_reset_group(struct embedded *b, struct str group, int32_t *count_out) {
    struct owner_name owner NOT_ZEROED;
    owner_name_of(&owner, group);
    return store_offsets_touch(b->store, owner.name, commit_ms(&b->offset_changes), count_out);
}

/* ---- reading ---- */

static void part_read(struct embedded *b, struct backend_committed *call, const struct owner_name *owner,
                      struct backend_committed_part *part) {
    struct store_offset found;
    struct topic *t = part_topic(b, call->user, ACTION_DESCRIBE_TOPIC, part, NULL);
    part->offset = part->leader_epoch = -1;
    part->metadata = STR("");
    if (t && !store_offsets_are_checked(b->store))
        part->status = store_offsets_check(b->store, &topic_info(t)->id, part->partition);
    if (t && !part->status)
        part->status =
            store_offset_get(b->store, owner->name, &topic_info(t)->id, part->partition, call->arena, &found);
    topic_unref(t);
    if (t && !part->status) {
        part->offset = found.offset;
        part->leader_epoch = found.leader_epoch;
        part->metadata = found.metadata;
    }
    if (part->status == ST_NOT_FOUND) /* D12-12 */
        part->status = ST_OK;
}

struct found_offsets {
    struct uptime uptime;
    struct arena *arena;
    struct backend_committed_part *parts; /* owned */
    int32_t count, room;
};

static enum status found_add(void *user, const struct store_offset *o) {
    struct found_offsets *f = user;
    if (!MEM_RESERVE(f->parts, f->room, f->count + 1))
        return ST_NO_MEMORY;
    struct backend_committed_part *part = &f->parts[f->count++];
    *part = (struct backend_committed_part){.topic = STR_NULL,
                                            .id = o->topic,
                                            .partition = o->partition,
                                            .leader_epoch = o->leader_epoch,
                                            .offset = o->offset,
                                            .age_ms = uptime_since(&f->uptime, o->committed_ms),
                                            .metadata = STR("")};
    if (o->metadata.len > 0)
        part->metadata = arena_text(f->arena, o->metadata);
    return part->metadata.len < 0 ? ST_NO_MEMORY : ST_OK;
}

/* Add the names of the topics. Remove offsets of topics that the user may not see. The offsets are grouped by topic. */
static enum status found_name(struct embedded *b, const struct access_user *user, struct found_offsets *f) {
    struct stream_info stream = {.id = UINT32_MAX};
    struct str name = STR_NULL;
    struct uuid topic = {{0}};
    int32_t kept = 0;
    store_stream_by_name(b->store, b->stream, &stream);
    for (int32_t i = 0; i < f->count; i++) {
        struct backend_committed_part *part = &f->parts[i];
        if (i == 0 || !uuid_equal(&part->id, &topic)) {
            struct topic *t = store_topic_by_id(b->store, &part->id);
            bool visible = t && topic_info(t)->stream_id == stream.id &&
                           topic_may(b, user, ACTION_DESCRIBE_TOPIC, t) == ST_OK;
            topic = part->id;
            name = visible ? arena_text(f->arena, topic_info(t)->name_str) : STR_NULL;
            topic_unref(t);
            if (visible && name.len < 0)
                return ST_NO_MEMORY;
        }
        part->topic = name;
        if (name.len >= 0)
            f->parts[kept++] = *part;
    }
    f->count = kept;
    return ST_OK;
}

static int compare_parts(const void *left, const void *right) {
    const struct backend_committed_part *a = left, *b = right;
    int order = str_compare(a->topic, b->topic);
    return order ? order : (a->partition > b->partition) - (a->partition < b->partition);
}

/* Copy found rows to the arena in order. NULL: out of memory. */
static void *sorted_copy(struct arena *a, void *rows, int32_t count, size_t row_bytes,
                         int (*compare)(const void *, const void *)) {
    void *copy = arena_take_many(a, (size_t)count, row_bytes);
    if (copy && count > 0) {
        qsort(rows, (size_t)count, row_bytes, compare);
        memcpy(copy, rows, (size_t)count * row_bytes);
    }
    return copy;
}

/* Find all offsets of an owner. After a crash, the opening of their partitions can move them back. */
static enum status found_collect(struct embedded *b, struct str owner, struct found_offsets *f) {
    const bool are_checked = store_offsets_are_checked(b->store);
    enum status st = store_offsets_each(b->store, owner, found_add, f);
    if (are_checked)
        return st;

    for (int32_t i = 0; !st && i < f->count; i++)
        st = store_offsets_check(b->store, &f->parts[i].id, f->parts[i].partition);
    f->count = 0;
    return st ? st : store_offsets_each(b->store, owner, found_add, f);
}

static void committed_read(struct embedded *b, struct backend_committed *call) {
    struct owner_name owner NOT_ZEROED;
    owner_name_of(&owner, call->group);
    call->status = ST_OK;
    for (int32_t i = 0; !call->all && i < call->parts_count; i++)
        if (!call->parts[i].status)
            part_read(b, call, &owner, &call->parts[i]);
    if (!call->all)
        return;
    struct found_offsets found = {.uptime = offset_ages_uptime(&b->offset_changes), .arena = call->arena};
    call->parts_count = 0;
    call->status = found_collect(b, owner.name, &found);
    if (!call->status)
        call->status = found_name(b, call->user, &found);
    if (!call->status) {
        call->parts = sorted_copy(call->arena, found.parts, found.count, sizeof *found.parts, compare_parts);
        call->parts_count = call->parts ? found.count : 0;
        call->status = call->parts ? ST_OK : ST_NO_MEMORY;
    }
    mem_free(found.parts);
}

/* ---- changes ---- */

/* Set the row's topic, and check the offset of a part that commits one. False: the part has an error now. */
static bool commit_find(struct embedded *b, const struct access_user *user, struct backend_commit_part *part,
                        struct store_offset *row) {
    struct partition *p;
    struct topic *t = part->status ? NULL : part_topic(b, user, ACTION_POLL, part, &p);
    if (t)
        row->topic = topic_info(t)->id;
    if (t && part->offset >= 0)
        part->status = store_offset_check(b->store, p, row);
    topic_unref(t);
    return part->status == ST_OK;
}

/* Delete the offsets that are old enough, as one change. */
static void expire_parts(struct embedded *b, struct backend_commit *call, struct str owner,
                         struct store_offset *rows) {
    const struct uptime uptime = offset_ages_uptime(&b->offset_changes);
    int32_t count = 0;
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct store_offset *row = &rows[count];
        row->owner = owner;
        row->partition = call->parts[i].partition;
        count += commit_find(b, call->user, &call->parts[i], row);
    }
    PARTS_FAIL(call, store_offsets_expire(b->store, rows, count, uptime_before(&uptime, call->age_min_ms),
                                          &call->deleted_count));
}

/* Write the rows that were collected from parts [first, end). */
static void commit_rows(struct embedded *b, struct backend_commit *call, const struct store_offset *rows,
                        int32_t count, int32_t first, int32_t end) {
    enum status st = store_offsets_set(b->store, rows, count);
    report_offsets(b, st);
    if (st != ST_POLICY || count == 1) {
        parts_fail(&call->parts[first], end - first, sizeof *call->parts, st);
        return;
    }

    /* At the limit, a new offset must not keep the group's existing ones from advancing. */
    const struct store_offset *row = rows;
    for (struct backend_commit_part *part = &call->parts[first]; part < &call->parts[end]; part++) {
        if (part->status)
            continue;
        part->status = store_offsets_set(b->store, row++, 1);
        report_offsets(b, part->status);
    }
    assert(row == rows + count);
}

/* Set offsets together, but in the order of the parts: a part that deletes an offset comes between those before and after it. */
static void commit_parts(struct embedded *b, struct backend_commit *call, struct str owner,
                         struct store_offset *rows) {
    int32_t count = 0, first = 0;
    int64_t from_ms = commit_ms(&b->offset_changes) + call->keep_longer_ms;
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_commit_part *part = &call->parts[i];
        struct store_offset row = {.owner = owner,
                                   .partition = part->partition,
                                   .offset = part->offset,
                                   .leader_epoch = part->leader_epoch,
                                   .metadata = part->metadata,
                                   .committed_ms = from_ms};
        if (!commit_find(b, call->user, part, &row))
            continue;
        if (part->offset < 0) {
            int32_t deleted;
            commit_rows(b, call, rows, count, first, i);
            count = 0;
            first = i + 1;
            part->status = store_offsets_remove(b->store, owner, &row.topic, part->partition, &deleted);
            continue;
        }
        rows[count++] = row;
    }
    commit_rows(b, call, rows, count, first, call->parts_count);
}

/* True: there is something to sync. */
static bool commit_write(struct embedded *b, struct backend_commit *call) {
    struct owner_name owner NOT_ZEROED;
    struct store_offset *rows = mem_take_zeroed((size_t)call->parts_count + 1, sizeof *rows);
    owner_name_of(&owner, call->group);
    call->deleted_count = 0;
    if (!rows)
        PARTS_FAIL(call, ST_NO_MEMORY);
    else if (call->age_min_ms > 0)
        expire_parts(b, call, owner.name, rows);
    else
        commit_parts(b, call, owner.name, rows);
    mem_free(rows);
    for (int32_t i = 0; i < call->parts_count; i++)
        if (!call->parts[i].status)
            return true;
    return false;
}

static bool group_delete(struct embedded *b, struct backend_groups *call) {
    struct owner_name owner NOT_ZEROED;
    int32_t count = 0;
    owner_name_of(&owner, call->to_delete);
    call->status = owner.name.len > 0 ? store_offsets_remove(b->store, owner.name, NULL, -1, &count) : ST_OK;
    if (!call->status && count == 0)
        call->status = ST_NO_GROUP;
    return call->status == ST_OK;
}

/* st: of the sync. */
static void change_done(struct offset_change *c, enum status st) {
    struct op *call = c->call;
    if (st && c->kind == CHANGE_COMMIT)
        PARTS_FAIL((struct backend_commit *)call, st);
    else if (st)
        ((struct backend_groups *)call)->status = st;
    mem_free(c);
    op_complete(call, ST_OK);
}

/* Take all changes of a queue. False: there are none, and the job ends. */
static bool take_changes(struct offset_changes *c, struct link *taken, struct link *queue, bool *is_running) {
    pthread_mutex_lock(&c->lock);
    list_move_all(taken, queue);
    bool any = *is_running = !list_empty(taken);
    pthread_mutex_unlock(&c->lock);
    return any;
}

/* Queue a change, and submit the queue's job unless it is queued or runs. */
static void queue_change(struct offset_changes *c, struct offset_change *change, struct link *queue,
                         bool *is_running, enum work_kind kind, struct work *work, work_fn *run) {
    pthread_mutex_lock(&c->lock);
    list_push_tail(queue, &change->link);
    bool submit = !*is_running;
    *is_running = true;
    pthread_mutex_unlock(&c->lock);
    if (submit)
        work_submit(kind, work, run);
}

static void sync_run(struct work *w) {
    struct embedded *b = container_of(w, struct embedded, offset_changes.sync_work);
    struct offset_changes *c = &b->offset_changes;
    while (take_changes(c, &c->syncing, &c->unsynced, &c->is_syncing)) {
        enum status st = store_offsets_sync(b->store);
        report_offsets(b, st);
        for (struct link *l; (l = list_pop_head(&c->syncing));)
            change_done(container_of(l, struct offset_change, link), st);
    }
}

static void read_run(struct work *w) {
    struct offset_change *change = container_of(w, struct offset_change, read_work);
    committed_read(change->backend, (struct backend_committed *)change->call);
    change_done(change, ST_OK);
}

/* Write a change or start a read. Afterwards the change may be freed. */
static void change_apply(struct embedded *b, struct offset_change *change) {
    struct offset_changes *c = &b->offset_changes;
    if (change->kind == CHANGE_READ)
        work_submit(store_offsets_are_checked(b->store) ? WORK_COMMITS : WORK_OPENINGS, &change->read_work,
                    read_run);
    else if (change->kind == CHANGE_COMMIT ? commit_write(b, (struct backend_commit *)change->call)
                                           : group_delete(b, (struct backend_groups *)change->call))
        queue_change(c, change, &c->unsynced, &c->is_syncing, WORK_GROUP_SYNCS, &c->sync_work, sync_run);
    else
        change_done(change, ST_OK);
}

/* Groups with the same hash share a count, and are deferred together. */
static _Atomic int32_t *deferred_count_of(struct offset_changes *c, struct str group) {
    const uint32_t hash = group.len > 0 ? crc32c(0, group.ptr, (size_t)group.len) : 0;
    return &c->deferred_counts[hash % COUNT_OF(c->deferred_counts)];
}

static bool change_needs_opening(struct embedded *b, const struct offset_change *change) {
    if (change->kind != CHANGE_COMMIT)
        return false;

    const struct backend_commit *call = (const struct backend_commit *)change->call;
    for (int32_t i = 0; i < call->parts_count; i++)
        if (call->parts[i].offset >= 0 && part_needs_opening(b, &call->parts[i]))
            return true;
    return false;
}

static void open_run(struct work *w) {
    struct embedded *b = container_of(w, struct embedded, offset_changes.open_work);
    struct offset_changes *c = &b->offset_changes;
    while (take_changes(c, &c->opening, &c->deferred, &c->is_opening))
        for (struct link *l; (l = list_pop_head(&c->opening));) {
            struct offset_change *change = container_of(l, struct offset_change, link);
            _Atomic int32_t *count = change->deferred_count;
            assert(atomic_load(count) > 0);

            change_apply(b, change);
            atomic_fetch_sub(count, 1);
        }
}

static void write_run(struct work *w) {
    struct embedded *b = container_of(w, struct embedded, offset_changes.write_work);
    struct offset_changes *c = &b->offset_changes;
    while (take_changes(c, &c->writing, &c->queue, &c->is_writing))
        for (struct link *l; (l = list_pop_head(&c->writing));) {
            struct offset_change *change = container_of(l, struct offset_change, link);
            if (atomic_load(change->deferred_count) > 0 || change_needs_opening(b, change)) {
                atomic_fetch_add(change->deferred_count, 1);
                queue_change(c, change, &c->deferred, &c->is_opening, WORK_COMMITS, &c->open_work, open_run);
            } else {
                change_apply(b, change);
            }
        }
}

/* False: out of memory. */
static bool queue_call(struct embedded *b, enum offset_change_kind kind, struct str group, struct op *call) {
    struct offset_changes *c = &b->offset_changes;
    struct offset_change *change = mem_take_zeroed(1, sizeof *change);
    if (!change)
        return false;
    *change = (struct offset_change){
        .kind = kind, .call = call, .backend = b, .deferred_count = deferred_count_of(c, group)};
    queue_change(c, change, &c->queue, &c->is_writing, WORK_COMMITS, &c->write_work, write_run);
    return true;
}

/* ---- calls ---- */

void embedded_commit(struct backend *b, struct backend_commit *call) {
    op_start(&call->op, NULL);
    if (queue_call(embedded_of(b), CHANGE_COMMIT, call->group, &call->op))
        return;
    PARTS_FAIL(call, ST_NO_MEMORY);
    op_complete(&call->op, ST_OK);
}

/* A short read runs on this loop if no change is queued. Without memory, every read does. */
void embedded_committed(struct backend *backend, struct backend_committed *call) {
    struct embedded *b = embedded_of(backend);
    op_start(&call->op, NULL);
    pthread_mutex_lock(&b->offset_changes.lock);
    bool must_wait = b->offset_changes.is_writing || b->offset_changes.is_opening;
    pthread_mutex_unlock(&b->offset_changes.lock);
    if ((must_wait || !store_offsets_are_checked(b->store) || call->all ||
         call->parts_count > READ_ON_LOOP_MAX) &&
        queue_call(b, CHANGE_READ, call->group, &call->op))
        return;
    committed_read(b, call);
    op_complete(&call->op, ST_OK);
}

struct found_groups {
    struct arena *arena;
    struct str *names; /* owned */
    int32_t count, room;
};

static enum status group_add(void *user, struct str owner) {
    struct found_groups *f = user;
    if (owner.ptr[0] != OWNER_PREFIX)
        return ST_OK;
    struct str name = arena_text(f->arena, (struct str){owner.ptr + 1, owner.len - 1});
    if (name.len < 0 || !MEM_RESERVE(f->names, f->room, f->count + 1))
        return ST_NO_MEMORY;
    f->names[f->count++] = name;
    return ST_OK;
}

static enum status groups_read_offsets(struct embedded *b, struct backend_groups *call) {
    call->offsets = arena_take_array(call->arena, struct backend_committed, call->groups_count);
    if (!call->offsets)
        return ST_NO_MEMORY;

    for (int32_t i = 0; i < call->groups_count; i++) {
        call->offsets[i] = (struct backend_committed){
            .arena = call->arena, .group = call->groups[i], .all = true, .status = ST_TIMED_OUT};
        if (clock_ms() < call->deadline_ms)
            committed_read(b, &call->offsets[i]);
    }
    return ST_OK;
}

static void wanted_run(struct embedded *b, void *user) {
    struct backend_groups *call = user;
    call->groups = arena_take_array(call->arena, struct str, call->wanted_count);
    call->status = call->groups ? ST_OK : ST_NO_MEMORY;

    for (int32_t i = 0; call->groups && i < call->wanted_count; i++)
        if (embedded_group_has_offsets(&b->base, call->wanted[i]))
            call->groups[call->groups_count++] = call->wanted[i];
}

static void groups_run(struct embedded *b, void *user) {
    struct backend_groups *call = user;
    struct found_groups found = {.arena = call->arena};
    call->status = store_offsets_owners(b->store, group_add, &found);
    if (!call->status) {
        call->groups = sorted_copy(call->arena, found.names, found.count, sizeof *found.names, compare_str);
        call->groups_count = call->groups ? found.count : 0;
        call->status = call->groups ? ST_OK : ST_NO_MEMORY;
    }
    mem_free(found.names);

    if (!call->status && call->with_offsets)
        call->status = groups_read_offsets(b, call);
}

void embedded_groups(struct backend *backend, struct backend_groups *call) {
    call->groups = NULL;
    call->groups_count = 0;
    if (call->wanted && call->wanted_count <= READ_ON_LOOP_MAX) {
        op_start(&call->op, NULL);
        wanted_run(embedded_of(backend), call);
        op_complete(&call->op, ST_OK);
        return;
    }
    if (call->to_delete.len < 0) {
        const bool opens = call->with_offsets && !store_offsets_are_checked(embedded_of(backend)->store);
        job_start(opens ? WORK_OPENINGS : WORK_ADMIN, backend, call, call->wanted ? wanted_run : groups_run);
        return;
    }
    op_start(&call->op, NULL);
    if (queue_call(embedded_of(backend), CHANGE_DELETE_GROUP, call->to_delete, &call->op))
        return;
    call->status = ST_NO_MEMORY;
    op_complete(&call->op, ST_OK);
}

static enum status stop_at_first(void *found, const struct store_offset *) {
    *(bool *)found = true;
    return ST_AGAIN;
}

bool embedded_group_has_offsets(struct backend *b, struct str group) {
    struct owner_name owner NOT_ZEROED;
    bool found = false;
    owner_name_of(&owner, group);
    (void)store_offsets_each(embedded_of(b)->store, owner.name, stop_at_first, &found);
    return found;
}
