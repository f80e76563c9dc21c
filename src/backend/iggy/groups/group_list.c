/*
 *   iggy_groups_op -> group_index or group_scan -> offsets_topic_read -> done
 *                                                    `-> [to_delete: offsets_topic_append] -> done
 *                                                    `-> [with_offsets: committed_read_listed ..] -> done
 *
 * Deletions and the import of the mirror destroy offsets, so they always have a scan of their own.
 */
#include "backend/iggy/groups/committed.h"
#include "backend/iggy/groups/external_offsets.h"
#include "backend/iggy/groups/group_index.h"
#include "backend/iggy/groups/group_offsets.h"
#include "backend/iggy/groups/last_commits.h"
#include "base/mem.h"
#include "base/search.h"
#include "net/fan_out.h"
#include "net/loop.h"

#define READERS_MAX 16 /* groups whose offsets a listing reads at a time */

struct group_reader {
    struct stored_groups_job *job;
    int32_t group;
    struct backend_committed call;
};

struct stored_groups_job {
    struct group_index_lookup lookup;
    struct group_scan scan; /* with an index, it only collects the names */
    struct bridge_loop *loop;
    struct backend_groups *call;
    group_filter_fn *reads;
    struct offsets_topic_read read;
    bool is_mirrored;
    struct offsets_topic_append append;
    struct group_reader readers[READERS_MAX];
    struct fan_out fan; /* distributes the groups to the readers */
};

static void groups_end(struct stored_groups_job *job, enum status st) {
    struct backend_groups *call = job->call;
    call->status = st;
    group_index_unref(job->lookup.index);
    listing_unref(job->read.listing);
    mem_free(job->scan.has_group);
    sorted_release(&job->scan.names);
    mem_free(job);
    op_complete(&call->op, ST_OK);
}

/* Ends offsets_table_each with ST_EXISTS at the first entry of an existing partition. */
static enum status entry_exists(void *listing, const struct topic_incarnation *topic, uint32_t partition,
                                int64_t) {
    return offsets_listed_topic(listing, topic, partition) ? ST_EXISTS : ST_OK;
}

static enum status groups_give(struct stored_groups_job *job) {
    struct backend_groups *call = job->call;
    struct sorted *names = &job->scan.names;
    enum status st = ST_OK;

    /* Offsets of topics that Iggy clients have deleted take room, and only a known group can be deleted. */
    const bool shows_all = !job->is_mirrored && offsets_topic_is_filling(job->loop->bridge);

    const struct offsets_table *table = offsets_topic_lock(job->loop->bridge);
    const size_t count = call->wanted ? (size_t)call->wanted_count : table->groups.count;
    for (size_t i = 0; !st && (job->read.has_offsets || shows_all) && i < count; i++) {
        struct str name = call->wanted ? call->wanted[i] : offsets_table_group(table, i);
        if (shows_all ? offsets_table_has(table, name)
                      : offsets_table_each(table, name, entry_exists, job->read.listing) == ST_EXISTS)
            st = group_scan_add_name(&job->scan, name) ? ST_OK : ST_NO_MEMORY;
    }
    for (size_t i = 0; !st && shows_all && !call->wanted && i < table->metadata.groups.count; i++) {
        const struct offset_metadata_group *g = table->metadata.groups.rows[i];
        st = group_scan_add_name(&job->scan, g->name) ? ST_OK : ST_NO_MEMORY;
    }
    offsets_topic_unlock(job->loop->bridge);

    call->groups = st ? NULL : arena_take_array(call->arena, struct str, names->count);
    if (!call->groups)
        return st ? st : ST_NO_MEMORY;
    for (size_t i = 0; i < names->count; i++)
        call->groups[call->groups_count++] = ((const struct scanned_group *)names->rows[i])->name;
    return ST_OK;
}

static void reader_on_read(struct op *op);

/* The items are the urgent groups, and then all groups. -1: the list has no such group. */
static int32_t group_of_item(const struct backend_groups *call, int32_t item) {
    if (item >= call->urgent_count)
        return item - call->urgent_count;

    const struct str *found = search_find(&call->urgent[item], call->groups, (size_t)call->groups_count,
                                          sizeof *found, compare_str);
    return found ? (int32_t)(found - call->groups) : -1;
}

/* Reads only the topics in which the scan has found the group. */
static bool reader_begin(struct fan_out *fan, void *worker, int32_t item) {
    struct stored_groups_job *all = container_of(fan, struct stored_groups_job, fan);
    struct group_reader *reader = worker;
    const int32_t index = group_of_item(all->call, item);
    if (index < 0 || all->call->offsets[index].all)
        return false;
    if (all->reads && !all->reads(all->call, all->call->groups[index]))
        return false;

    all->call->offsets[index].all = true; /* its read has begun */
    reader->job = all;
    reader->group = index;
    const struct scanned_group *g = all->scan.names.rows[reader->group];
    reader->call = (struct backend_committed){
        .arena = all->call->arena, .deadline_ms = all->call->deadline_ms, .group = g->name, .all = true};
    op_init(&reader->call.op, all->loop->loop, reader_on_read);
    committed_read_listed(all->loop, &reader->call, &all->read, g->topics, all->is_mirrored);
    return true;
}

static void reader_on_read(struct op *op) {
    struct group_reader *reader = container_of(op, struct group_reader, call.op);
    reader->job->call->offsets[reader->group] = reader->call;
    fan_out_continue(&reader->job->fan, reader);
}

static void readers_end(struct fan_out *fan) {
    groups_end(container_of(fan, struct stored_groups_job, fan), ST_OK);
}

static void groups_read_offsets(struct stored_groups_job *job) {
    struct backend_groups *call = job->call;
    assert(job->read.listing && (size_t)call->groups_count == job->scan.names.count);
    call->offsets = arena_take_array(call->arena, struct backend_committed, call->groups_count);
    if (!call->offsets) {
        groups_end(job, ST_NO_MEMORY);
        return;
    }

    job->fan = (struct fan_out){
        .items_count = call->urgent_count + call->groups_count, .begin = reader_begin, .done = readers_end};
    fan_out_start(&job->fan, job->readers, READERS_MAX, sizeof job->readers[0]);
}

static void groups_on_deleted(struct op *op) {
    groups_end(container_of(op, struct stored_groups_job, append.op), op->status);
}

/* The scan has deleted the group from the topics that had it. */
static void groups_delete(struct stored_groups_job *job) {
    const struct str group = job->call->to_delete;
    const bool has_group = offsets_table_has(offsets_topic_lock(job->loop->bridge), group);
    offsets_topic_unlock(job->loop->bridge);
    if (!has_group) {
        groups_end(job, job->scan.topics_found == 0 ? ST_NO_GROUP : ST_OK);
        return;
    }

    struct offsets_message message;
    const enum status st = offsets_message_delete_group(&message, group);
    job->append =
        (struct offsets_topic_append){.is_mirrored = job->is_mirrored, .deadline_ms = job->call->deadline_ms};
    if (st)
        groups_end(job, st);
    else
        offsets_topic_append(job->loop, &job->append, &message, groups_on_deleted);
    offsets_message_release(&message);
}

static void groups_on_topic_read(struct op *op) {
    struct stored_groups_job *job = container_of(op, struct stored_groups_job, read.op);
    if (!op->status && job->call->to_delete.len >= 0) {
        groups_delete(job);
        return;
    }

    const enum status st = op->status ? op->status : groups_give(job);
    if (!st && job->call->with_offsets && job->call->groups_count > 0)
        groups_read_offsets(job);
    else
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

static enum status groups_take_index(struct stored_groups_job *job) {
    const struct backend_groups *call = job->call;
    const struct group_index *index = job->lookup.index;
    job->read.listing = index->listing;
    index->listing->refs++;

    const size_t count = call->wanted ? (size_t)call->wanted_count : index->groups.count;
    for (size_t i = 0; i < count; i++) {
        const struct scanned_group *found =
            call->wanted ? group_index_find(index, call->wanted[i]) : index->groups.rows[i];
        if (!found)
            continue;

        struct scanned_group *copy = group_scan_add_name(&job->scan, found->name);
        if (!copy)
            return ST_NO_MEMORY;
        copy->topics = found->topics;
    }
    return ST_OK;
}

static void groups_on_index(struct op *op) {
    struct stored_groups_job *job = container_of(op, struct stored_groups_job, lookup.op);
    const enum status st = job->lookup.index ? groups_take_index(job) : op->status;
    if (st)
        groups_end(job, st);
    else if (job->lookup.index)
        groups_read_topic(job);
    else
        group_scan_start(job->loop, &job->scan, groups_on_scanned);
}

static void groups_start(struct bridge_loop *l, struct backend_groups *call, group_filter_fn *reads,
                         bool is_mirrored) {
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
    job->is_mirrored = is_mirrored;
    job->scan.group = call->to_delete;
    job->scan.wanted = call->wanted;
    job->scan.wanted_count = call->wanted_count;
    job->scan.delete_group = call->to_delete.len >= 0;
    job->scan.with_topics = call->with_offsets;
    job->scan.arena = call->arena;
    job->scan.deadline_ms = call->deadline_ms;
    if (!external_offsets_supported(l, call->to_delete)) {
        groups_read_topic(job);
        return;
    }

    if (job->scan.delete_group)
        last_commits_forget(l->bridge->last_commits, call->to_delete);
    if (job->scan.delete_group || is_mirrored) {
        group_scan_start(l, &job->scan, groups_on_scanned);
        return;
    }

    job->lookup = (struct group_index_lookup){
        .newer_than_ms = loop_now_ms(l->loop), .deadline_ms = call->deadline_ms, .needs_all = !call->wanted};
    group_index_get(l, &job->lookup, groups_on_index);
}

void iggy_groups_op(struct backend *b, struct backend_groups *g) {
    groups_start(bridge_here(bridge_of(b)), g, NULL, false);
}

void iggy_groups_of_mirror(struct bridge_loop *l, struct backend_groups *call, group_filter_fn *reads) {
    groups_start(l, call, reads, true);
}
