/*
 *   iggy_commit_op    -> external_offsets -> [some were deleted: offsets_topic_commit] -> done
 *   iggy_committed_op -> [all offsets: group_scan] -> external_offsets -> [some are missing: offsets_topic_read] -> done
 *   iggy_groups_op    -> group_scan -> offsets_topic_read -> [delete: offsets_topic_append; with_offsets: external_offsets] -> done
 *
 * Without external groups, and for an id that is too long for their names, the topic of offsets alone serves
 * these calls (offsets_topic.h).
 */
#include "backend/iggy/groups/group_offsets.h"

#include <stdlib.h>

#include "backend/iggy/groups/external_offsets.h"
#include "backend/iggy/groups/group_scan.h"
#include "backend/iggy/groups/offsets_topic.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/search.h"
#include "net/loop.h"

#define PARTS_MAX   10000000 /* in one answer */
#define READERS_MAX 16       /* groups whose offsets a listing reads at a time */

/* ---- commit ---- */

struct commit_job {
    struct bridge_loop *loop;
    struct backend_commit *call;
    struct external_offsets_call external;
    struct external_offset parts[];
};

void commit_complete(struct backend_commit *call, enum status st) {
    PARTS_FAIL(call, st);
    for (int32_t i = 0; !call->is_copy && i < call->parts_count; i++) {
        st = call->parts[i].status;
        if (st != ST_REFUSED && st != ST_POLICY && st != ST_LOGIN_REFUSED)
            continue;
        log_line_limited(/* D12-4: clients do not try again */
                         LOG_ERROR, "iggy", "a commit was refused for good", LSTR("group", call->group),
                         LTEXT("cause",
                               st == ST_POLICY ? "the server's table of offsets is full" : status_text(st)));
        break;
    }
    op_complete(&call->op, ST_OK);
}

static void commit_on_stored(struct op *op) {
    struct commit_job *job = container_of(op, struct commit_job, external.op);
    struct backend_commit *call = job->call;
    struct bridge_loop *l = job->loop;
    bool deleted = false;
    for (int32_t i = 0; i < call->parts_count; i++) {
        call->parts[i].status = job->parts[i].status;
        deleted |= !call->parts[i].status && call->parts[i].offset < 0;
    }
    mem_free(job);
    if (deleted)
        offsets_topic_commit(l, call, true);
    else
        commit_complete(call, ST_OK);
}

void iggy_commit_op(struct backend *backend, struct backend_commit *call) {
    struct bridge_loop *l = bridge_here(bridge_of(backend));
    op_start(&call->op, NULL);
    if (!external_offsets_supported(l, call->group)) {
        offsets_topic_commit(l, call, false);
        return;
    }
    struct commit_job *job =
        mem_take_zeroed(1, sizeof *job + (size_t)call->parts_count * sizeof job->parts[0]);
    if (!job) {
        commit_complete(call, ST_NO_MEMORY);
        return;
    }
    for (int32_t i = 0; i < call->parts_count; i++) {
        memcpy(&job->parts[i], &call->parts[i], sizeof(struct backend_part));
        job->parts[i].offset = call->parts[i].offset;
    }
    job->loop = l;
    job->call = call;
    job->external = (struct external_offsets_call){.user = call->user,
                                                   .group = call->group,
                                                   .is_patient = true,
                                                   .deadline_ms = call->deadline_ms,
                                                   .parts = job->parts,
                                                   .parts_count = call->parts_count};
    external_offsets_start(l, &job->external, commit_on_stored);
}

/* ---- committed ---- */

struct committed_job {
    struct bridge_loop *loop;
    struct backend_committed *call;
    struct external_offsets_call external;
    /* Owned. The parts of the call; or all offsets that were found. */
    struct external_offset *parts;
    int32_t parts_count, parts_room;
    struct offsets_topic_read read;
    bool is_listed; /* part of a listing of all groups, which has done `read` */
};

/* A call for all offsets. */
struct committed_all_job {
    struct committed_job job; /* first, because it is freed by this address */
    struct group_scan scan;
};

static void committed_complete(struct backend_committed *call, enum status st) {
    if (call->all) {
        call->status = st;
        call->parts_count = st ? 0 : call->parts_count;
    } else {
        PARTS_FAIL(call, st);
    }
    if (st == ST_REFUSED || st == ST_LOGIN_REFUSED || st == ST_POLICY)
        log_line_limited(LOG_ERROR, "iggy", "the offsets of a group can't be read",
                         LSTR("group", call->group), LTEXT("cause", status_text(st)));
    op_complete(&call->op, ST_OK);
}

static void committed_end(struct committed_job *job, enum status st) {
    struct backend_committed *call = job->call;
    listing_unref(job->read.listing);
    if (call->all && !job->is_listed)
        mem_free(container_of(job, struct committed_all_job, job)->scan.has_group);
    mem_free(job->parts);
    mem_free(job);
    committed_complete(call, st);
}

static enum status topic_may(const struct committed_job *job, const struct listed_topic *t) {
    return facts_may((struct topic_use){job->call->user, ACTION_DESCRIBE_TOPIC}, &t->facts);
}

static enum status part_add(struct committed_job *job, struct str topic, int32_t partition, int64_t offset) {
    if (job->parts_count == job->parts_room) {
        int32_t room = job->parts_room > 0 ? job->parts_room * 2 : 64;
        struct external_offset *parts =
            room > PARTS_MAX ? NULL : mem_grow(job->parts, (size_t)room * sizeof *parts);
        if (!parts)
            return ST_NO_MEMORY;
        job->parts = parts;
        job->parts_room = room;
    }
    job->parts[job->parts_count++] =
        (struct external_offset){.topic = topic, .partition = partition, .offset = offset};
    return ST_OK;
}

int compare_parts(const void *left, const void *right) {
    const struct backend_part *a = left, *b = right;
    int order = str_compare(a->topic, b->topic);
    return order ? order : (a->partition > b->partition) - (a->partition < b->partition);
}

/* The topic of an entry in the topic of offsets. NULL: the topic was deleted or recreated, or does not have the partition. */
static const struct listed_topic *entry_topic(const struct listing *list,
                                              const struct topic_incarnation *topic, uint32_t partition) {
    const struct listed_topic *t = listing_find(list, topic->name);
    bool same = t && t->facts.topic_id == topic->topic_id && t->facts.created_us == topic->created_us;
    return same && partition < t->facts.partitions_count ? t : NULL;
}

struct entries_adding {
    struct committed_job *job;
    int32_t known; /* parts that external groups have, sorted */
};

static enum status entry_add(void *user, const struct topic_incarnation *topic, uint32_t partition,
                             int64_t offset) {
    const struct entries_adding *a = user;
    struct committed_job *job = a->job;
    const struct listed_topic *t = entry_topic(job->read.listing, topic, partition);
    const struct external_offset key = {.topic = topic->name, .partition = (int32_t)partition};
    if (!t || search_find(&key, job->parts, (size_t)a->known, sizeof key, compare_parts))
        return ST_OK;
    enum status st = topic_may(job, t);
    if (st)
        return st == ST_DENIED ? ST_OK : st;
    return part_add(job, t->name, (int32_t)partition, offset);
}

/* Copies all offsets that were found into the arena of the call. */
static enum status committed_give_all(struct committed_job *job) {
    struct backend_committed *call = job->call;
    struct entries_adding adding = {job, job->parts_count};
    if (job->parts_count > 1)
        qsort(job->parts, (size_t)job->parts_count, sizeof *job->parts, compare_parts);
    enum status st = job->read.exists
                         ? offsets_table_each(offsets_topic_table(job->loop), call->group, entry_add, &adding)
                         : ST_OK;
    call->parts = st ? NULL : arena_take_array(call->arena, struct backend_committed_part, job->parts_count);
    if (!call->parts)
        return st ? st : ST_NO_MEMORY;
    call->parts_count = job->parts_count;
    if (job->parts_count > 1)
        qsort(job->parts, (size_t)job->parts_count, sizeof *job->parts, compare_parts);
    for (int32_t i = 0; i < job->parts_count; i++) {
        const struct external_offset *from = &job->parts[i];
        bool same = i > 0 && str_equal(job->parts[i - 1].topic, from->topic);
        struct str name = same ? call->parts[i - 1].topic : arena_text(call->arena, from->topic);
        if (name.len < 0)
            return ST_NO_MEMORY;
        call->parts[i] =
            (struct backend_committed_part){.topic = name,
                                            .id = listing_find(job->read.listing, name)->facts.id,
                                            .partition = from->partition,
                                            .leader_epoch = -1,
                                            .offset = from->offset,
                                            .metadata = STR("")};
    }
    return ST_OK;
}

/* Completes missing offsets from the topic of offsets. */
static void committed_fill(struct committed_job *job) {
    const struct topic_use use = {job->call->user, ACTION_DESCRIBE_TOPIC};
    const struct listing *list = job->read.listing;
    for (int32_t i = 0; list && i < job->call->parts_count; i++) {
        struct backend_committed_part *part = &job->call->parts[i];
        if (part->status || part->offset >= 0)
            continue;
        const struct listed_topic *t =
            part->topic.len < 0 ? listing_find_id(list, &part->id) : listing_find(list, part->topic);
        if (t)
            part->status = facts_may(use, &t->facts);
        else if (part->topic.len >= 0)
            part->status = name_may(job->loop->bridge, use, part->topic);
        if (part->status || !t || !job->read.exists || part->partition < 0 ||
            (uint32_t)part->partition >= t->facts.partitions_count)
            continue;
        const struct topic_incarnation topic = {t->name, t->facts.topic_id, t->facts.created_us};
        part->offset = offsets_table_get(offsets_topic_table(job->loop), job->call->group, &topic,
                                         (uint32_t)part->partition);
    }
}

static void committed_on_topic_read(struct op *op) {
    struct committed_job *job = container_of(op, struct committed_job, read.op);
    enum status st = offsets_topic_result(&job->read);
    if (!st && job->call->all)
        st = committed_give_all(job);
    else if (!st)
        committed_fill(job);
    committed_end(job, st);
}

static void committed_read_topic(struct committed_job *job) {
    job->read.deadline_ms = job->call->deadline_ms;
    /* to check permissions; topic_look_up has checked parts */
    job->read.needs_listing = job->call->user && !job->parts;
    offsets_topic_read(job->loop, &job->read, committed_on_topic_read);
}

static void committed_on_read(struct op *op) {
    struct committed_job *job = container_of(op, struct committed_job, external.op);
    bool all = job->call->all, missing = all;
    int32_t found = 0;
    for (int32_t i = 0; i < job->parts_count; i++) {
        const struct external_offset *from = &job->parts[i];
        if (all && from->status) { /* D12-13: an incomplete list is an error */
            committed_end(job, from->status);
            return;
        }
        if (all) {
            if (from->offset >= 0)
                job->parts[found++] = *from;
            continue;
        }
        struct backend_committed_part *to = &job->call->parts[i];
        to->status = from->status;
        to->offset = to->status ? -1 : from->offset;
        missing |= !to->status && to->offset < 0;
    }
    if (all)
        job->parts_count = found;
    if (job->is_listed)
        committed_on_topic_read(&job->read.op);
    else if (missing)
        committed_read_topic(job);
    else
        committed_end(job, ST_OK);
}

static void committed_read(struct committed_job *job) {
    job->external = (struct external_offsets_call){.user = job->call->all ? NULL : job->call->user,
                                                   .group = job->call->group,
                                                   .reads = true,
                                                   .is_patient = !job->is_listed,
                                                   .deadline_ms = job->call->deadline_ms,
                                                   .parts = job->parts,
                                                   .parts_count = job->parts_count};
    external_offsets_start(job->loop, &job->external, committed_on_read);
}

/* Reads every partition of the topics that have the group. */
static void committed_on_scanned(struct op *op) {
    const struct group_scan *scan = container_of(op, struct group_scan, op);
    struct committed_job *job = &container_of(op, struct committed_all_job, scan.op)->job;
    enum status st = op->status;
    job->read.listing = scan->listing;
    for (int32_t t = 0; !st && t < scan->listing->topics_count; t++) {
        const struct listed_topic *topic = &scan->listing->topics[t];
        enum status may = scan->has_group[t] ? topic_may(job, topic) : ST_DENIED;
        st = may == ST_DENIED ? ST_OK : may;
        for (uint32_t p = 0; !may && !st && p < topic->facts.partitions_count; p++)
            st = part_add(job, topic->name, (int32_t)p, -1);
    }
    if (st)
        committed_end(job, st);
    else
        committed_read(job);
}

void iggy_committed_op(struct backend *backend, struct backend_committed *call) {
    struct bridge_loop *l = bridge_here(bridge_of(backend));
    bool external = external_offsets_supported(l, call->group);
    struct committed_job *job =
        mem_take_zeroed(1, call->all ? sizeof(struct committed_all_job) : sizeof *job);
    enum status st = job ? ST_OK : ST_NO_MEMORY;
    op_start(&call->op, NULL);
    for (int32_t i = 0; !call->all && i < call->parts_count; i++) {
        struct backend_committed_part *part = &call->parts[i];
        part->offset = part->leader_epoch = -1;
        part->metadata = STR("");
        if (!st && external)
            st = part_add(job, part->topic, part->partition, -1);
        if (!st && external)
            memcpy(&job->parts[i], part, sizeof(struct backend_part));
    }
    if (!job) {
        committed_complete(call, st);
        return;
    }
    job->loop = l;
    job->call = call;
    if (st) {
        committed_end(job, st);
    } else if (!external) {
        committed_read_topic(job);
    } else if (!call->all) {
        committed_read(job);
    } else {
        struct group_scan *scan = &container_of(job, struct committed_all_job, job)->scan;
        scan->group = call->group;
        scan->deadline_ms = call->deadline_ms;
        group_scan_start(l, scan, committed_on_scanned);
    }
}

/* ---- groups ---- */

struct group_reader {
    struct stored_groups_job *job;
    int32_t group;
    struct backend_committed call;
};

struct stored_groups_job {
    struct group_scan scan;
    struct bridge_loop *loop;
    struct backend_groups *call;
    group_filter_fn *reads;
    struct offsets_topic_read read;
    struct offsets_message writer;
    struct offsets_topic_append append;
    struct group_reader readers[READERS_MAX];
    int32_t next_group, readers_count;
};

static void groups_end(struct stored_groups_job *job, enum status st) {
    struct backend_groups *call = job->call;
    call->status = st;
    listing_unref(job->read.listing);
    mem_free(job->scan.has_group);
    sorted_release(&job->scan.names);
    offsets_message_release(&job->writer);
    mem_free(job);
    op_complete(&call->op, ST_OK);
}

/* Ends offsets_table_each with ST_EXISTS at the first entry of an existing partition. */
static enum status entry_exists(void *listing, const struct topic_incarnation *topic, uint32_t partition,
                                int64_t offset) {
    (void)offset;
    return entry_topic(listing, topic, partition) ? ST_EXISTS : ST_OK;
}

/* table: NULL if there is no topic of offsets. */
static enum status groups_give(struct stored_groups_job *job, const struct offsets_table *table) {
    struct backend_groups *call = job->call;
    struct sorted *names = &job->scan.names;
    enum status st = ST_OK;
    for (size_t i = 0; !st && table && i < table->groups.count; i++) {
        struct str name = offsets_table_group(table, i);
        if (offsets_table_each(table, name, entry_exists, job->read.listing) == ST_EXISTS)
            st = group_scan_add_name(&job->scan, name) ? ST_OK : ST_NO_MEMORY;
    }
    call->groups = st ? NULL : arena_take_array(call->arena, struct str, names->count);
    if (!call->groups)
        return st ? st : ST_NO_MEMORY;
    for (size_t i = 0; i < names->count; i++)
        call->groups[call->groups_count++] = ((const struct scanned_group *)names->rows[i])->name;
    return ST_OK;
}

static void reader_on_read(struct op *op);

/* Reads only the topics in which the scan has found the next group. */
static void reader_next(struct group_reader *reader) {
    struct stored_groups_job *all = reader->job;
    while (all->reads && all->next_group < all->call->groups_count &&
           !all->reads(all->call, all->call->groups[all->next_group]))
        all->next_group++;
    if (all->next_group == all->call->groups_count) {
        if (--all->readers_count == 0)
            groups_end(all, ST_OK);
        return;
    }

    reader->group = all->next_group++;
    const struct scanned_group *g = all->scan.names.rows[reader->group];
    reader->call = (struct backend_committed){
        .arena = all->call->arena, .deadline_ms = all->call->deadline_ms, .group = g->name, .all = true};
    op_init(&reader->call.op, all->loop->loop, reader_on_read);
    op_start(&reader->call.op, NULL);

    bool is_late = loop_now_ms(all->loop->loop) >= all->call->deadline_ms;
    struct committed_job *job = is_late ? NULL : mem_take(sizeof *job);
    if (!job) {
        committed_complete(&reader->call, is_late ? ST_TIMED_OUT : ST_NO_MEMORY);
        return;
    }
    *job = (struct committed_job){
        .loop = all->loop, .call = &reader->call, .read = all->read, .is_listed = true};
    job->read.listing->refs++;

    enum status st = ST_OK;
    for (const struct scanned_topic *t = g->topics; t; t = t->next) {
        const struct listed_topic *topic = &job->read.listing->topics[t->topic];
        for (uint32_t p = 0; !st && p < topic->facts.partitions_count; p++)
            st = part_add(job, topic->name, (int32_t)p, -1);
    }
    if (st)
        committed_end(job, st);
    else
        committed_read(job);
}

static void reader_on_read(struct op *op) {
    struct group_reader *reader = container_of(op, struct group_reader, call.op);
    reader->job->call->offsets[reader->group] = reader->call;
    reader_next(reader);
}

static void groups_read_offsets(struct stored_groups_job *job) {
    struct backend_groups *call = job->call;
    assert(job->read.listing && (size_t)call->groups_count == job->scan.names.count);
    call->offsets = arena_take_array(call->arena, struct backend_committed, call->groups_count);
    if (!call->offsets) {
        groups_end(job, ST_NO_MEMORY);
        return;
    }

    job->readers_count = READERS_MAX;
    for (int i = 0; i < READERS_MAX; i++) {
        job->readers[i].job = job;
        reader_next(&job->readers[i]);
    }
}

static void groups_on_deleted(struct op *op) {
    groups_end(container_of(op, struct stored_groups_job, append.op), op->status);
}

static void groups_on_topic_read(struct op *op) {
    struct stored_groups_job *job = container_of(op, struct stored_groups_job, read.op);
    const struct offsets_table *table = job->read.exists ? offsets_topic_table(job->loop) : NULL;
    struct str deletes = job->call->to_delete;
    enum status st = offsets_topic_result(&job->read);
    if (!st && deletes.len < 0) {
        st = groups_give(job, table);
        if (!st && job->call->with_offsets && job->call->groups_count > 0) {
            groups_read_offsets(job);
            return;
        }
    } else if (!st && table && offsets_table_has(table, deletes)) {
        st = offsets_message_delete_group(&job->writer, deletes);
        if (!st) {
            job->append = (struct offsets_topic_append){.message = &job->writer.out,
                                                        .deadline_ms = job->call->deadline_ms};
            offsets_topic_append(job->loop, &job->append, groups_on_deleted);
            return;
        }
    } else if (!st && job->scan.topics_found == 0) {
        st = ST_NO_GROUP;
    }
    groups_end(job, st);
}

static void groups_read_topic(struct stored_groups_job *job) {
    job->read.deadline_ms = job->call->deadline_ms;
    offsets_topic_read(job->loop, &job->read, groups_on_topic_read);
}

static void groups_on_scanned(struct op *op) {
    struct stored_groups_job *job = container_of(op, struct stored_groups_job, scan.op);
    job->read.listing = job->scan.listing;
    if (op->status)
        groups_end(job, op->status);
    else
        groups_read_topic(job);
}

void iggy_groups_op(struct backend *backend, struct backend_groups *call) {
    iggy_groups_filtered(bridge_here(bridge_of(backend)), call, NULL);
}

void iggy_groups_filtered(struct bridge_loop *l, struct backend_groups *call, group_filter_fn *reads) {
    struct stored_groups_job *job = mem_take_zeroed(1, sizeof *job);
    op_start(&call->op, NULL);
    call->groups = NULL;
    call->groups_count = 0;
    if (!job) {
        call->status = ST_NO_MEMORY;
        op_complete(&call->op, ST_OK);
        return;
    }
    job->loop = l;
    job->call = call;
    job->reads = reads;
    job->scan.group = call->to_delete;
    job->scan.delete_group = call->to_delete.len >= 0;
    job->scan.with_topics = call->with_offsets;
    job->scan.arena = call->arena;
    job->scan.deadline_ms = call->deadline_ms;
    if (!external_offsets_supported(l, call->to_delete)) {
        groups_read_topic(job);
        return;
    }
    group_scan_start(l, &job->scan, groups_on_scanned);
}
