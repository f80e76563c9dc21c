/*
 *   iggy_committed_op -> [all offsets: group_index or group_scan] -> external_offsets
 *                     -> offsets_topic_read, for missing offsets and for metadata
 *   committed_read_listed -> external_offsets
 */
#include "backend/iggy/groups/committed.h"

#include <stdlib.h>

#include "backend/iggy/groups/external_offsets.h"
#include "backend/iggy/groups/group_index.h"
#include "backend/iggy/groups/group_offsets.h"
#include "backend/iggy/groups/offset_metadata.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/search.h"
#include "net/loop.h"

#define PARTS_MAX 10000000 /* in one answer */

/* Only a call for all offsets that gets no index needs this large struct. */
struct committed_scan {
    struct group_scan scan;
    struct committed_job *job;
};

struct committed_job {
    struct bridge_loop *loop;
    struct backend_committed *call;
    struct external_offsets_call external;
    /* Owned. The parts of the call; or all offsets that were found. */
    struct external_offset *parts;
    int32_t parts_count, parts_room;
    struct offsets_topic_read read;
    struct group_index_lookup lookup;
    struct committed_scan *scan; /* owned, or NULL */
    bool is_listed;              /* part of a listing of all groups, which has done `read` */
    bool is_for_mirror;          /* of such a listing */
    bool gives_metadata;         /* the caller needs it, and the table is current */
};

static void committed_complete(struct backend_committed *call, enum status st) {
    if (call->all) {
        call->status = st;
        call->parts_count = st ? 0 : call->parts_count;
    } else {
        PARTS_FAIL(call, st);
    }
    if (st == ST_REFUSED || st == ST_POLICY)
        log_line_limited(LOG_ERROR, "iggy", "the offsets of a group can't be read",
                         LSTR("group", call->group), LTEXT("cause", status_text(st)));
    op_complete(&call->op, ST_OK);
}

static void committed_end(struct committed_job *job, enum status st) {
    struct backend_committed *call = job->call;
    listing_unref(job->read.listing);
    if (job->scan)
        mem_free(job->scan->scan.has_group);
    mem_free(job->scan);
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

struct entries_adding {
    struct committed_job *job;
    int32_t known; /* parts that external groups have, sorted */
};

static enum status entry_add(void *user, const struct topic_incarnation *topic, uint32_t partition,
                             int64_t offset) {
    const struct entries_adding *a = user;
    struct committed_job *job = a->job;
    const struct listed_topic *t = offsets_listed_topic(job->read.listing, topic, partition);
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

    const struct offsets_table *table = offsets_topic_lock(job->loop->bridge);
    enum status st =
        job->read.has_offsets ? offsets_table_each(table, call->group, entry_add, &adding) : ST_OK;
    offsets_topic_unlock(job->loop->bridge);

    call->parts = st ? NULL : arena_take_array(call->arena, struct backend_committed_part, job->parts_count);
    if (!call->parts)
        return st ? st : ST_NO_MEMORY;
    call->parts_count = job->parts_count;
    if (job->parts_count > 1)
        qsort(job->parts, (size_t)job->parts_count, sizeof *job->parts, compare_parts);
    for (int32_t i = 0; !st && i < job->parts_count; i++) {
        const struct external_offset *from = &job->parts[i];
        bool same = i > 0 && str_equal(job->parts[i - 1].topic, from->topic);
        struct str name = same ? call->parts[i - 1].topic : arena_text(call->arena, from->topic);
        if (name.len < 0)
            return ST_NO_MEMORY;
        call->parts[i] =
            (struct backend_committed_part){.topic = name,
                                            .id = listing_find(job->read.listing, name)->facts.id,
                                            .partition = from->partition,
                                            .status = from->status,
                                            .leader_epoch = -1,
                                            .offset = from->status ? -1 : from->offset,
                                            .metadata = STR("")};
        if (job->gives_metadata && !from->status)
            st = offset_metadata_give(job->loop->bridge, call, &call->parts[i].id, &call->parts[i]);
    }
    return st;
}

/* Completes missing offsets from the topic of offsets. */
static void committed_fill(struct committed_job *job) {
    const struct topic_use use = {job->call->user, ACTION_DESCRIBE_TOPIC};
    const struct listing *list = job->read.listing;
    const struct offsets_table *table = offsets_topic_lock(job->loop->bridge);
    for (int32_t i = 0; list && i < job->call->parts_count; i++) {
        struct backend_committed_part *part = &job->call->parts[i];
        if (part->status || part->offset >= 0)
            continue;
        const struct listed_topic *t =
            part->topic.len < 0 ? listing_find_id(list, &part->id) : listing_find(list, part->topic);
        if (t)
            part->status = facts_may(use, &t->facts);
        else
            part->status =
                part->topic.len < 0 ? ST_UNKNOWN_ID : name_may(job->loop->bridge, use, part->topic);
        if (part->status || !t || !job->read.has_offsets || part->partition < 0 ||
            (uint32_t)part->partition >= t->facts.partitions_count)
            continue;
        const struct topic_incarnation topic = {t->name, t->facts.topic_id, t->facts.created_us};
        part->offset = offsets_table_get(table, job->call->group, &topic, (uint32_t)part->partition);
        part->id = t->facts.id;
    }
    offsets_topic_unlock(job->loop->bridge);

    for (int32_t i = 0; job->gives_metadata && i < job->call->parts_count; i++) {
        struct backend_committed_part *part = &job->call->parts[i];
        if (!part->status && part->offset >= 0)
            part->status = offset_metadata_give(job->loop->bridge, job->call, &part->id, part);
    }
}

static void committed_finish(struct committed_job *job, enum status st) {
    if (!st && job->call->all)
        st = committed_give_all(job);
    else if (!st)
        committed_fill(job);
    committed_end(job, st);
}

static void committed_on_topic_read(struct op *op) {
    committed_finish(container_of(op, struct committed_job, read.op), op->status);
}

static void committed_read_topic(struct committed_job *job) {
    job->read.deadline_ms = job->call->deadline_ms;
    job->gives_metadata = external_offsets_supported(job->loop, STR_NULL);
    /* to check permissions and ids; topic_look_up has checked parts */
    const bool has_ids = !job->call->all && job->call->parts_count > 0 && job->call->parts[0].topic.len < 0;
    job->read.needs_listing = (job->call->user || has_ids) && !job->parts;
    offsets_topic_read(job->loop, &job->read, committed_on_topic_read);
}

/*
 * Whether a list of all offsets has this part with its error. Otherwise the whole list fails (D12-13).
 * Java's admin client leaves such a part out. That is safe only while no tool can get the partition's end (D12-44).
 */
static bool list_may_lack(const struct committed_job *job, const struct external_offset *part) {
    return job->is_listed ? job->is_for_mirror : part->is_offline;
}

static void committed_on_read(struct op *op) {
    struct committed_job *job = container_of(op, struct committed_job, external.op);
    bool all = job->call->all, missing = all;
    int32_t found = 0;
    for (int32_t i = 0; i < job->parts_count; i++) {
        const struct external_offset *from = &job->parts[i];
        if (all && from->status && !list_may_lack(job, from)) {
            committed_end(job, from->status);
            return;
        }
        if (all) {
            if (from->status || from->offset >= 0)
                job->parts[found++] = *from;
            continue;
        }
        struct backend_committed_part *to = &job->call->parts[i];
        to->status = from->status;
        to->offset = to->status ? -1 : from->offset;
        to->id = from->id;
        missing |= !to->status && to->offset < 0;
        found += to->offset >= 0;
    }
    job->read.is_for_metadata = !missing;
    if (all)
        job->parts_count = found;
    if (job->is_listed || (all && !listing_find(job->read.listing, STR(OFFSETS_TOPIC))))
        committed_finish(job, ST_OK);
    else if (missing || found > 0)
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

/* Iggy cannot list the offsets of a group, so each partition of a topic that has the group is read. */
static enum status topic_add(struct committed_job *job, int32_t index) {
    const struct listed_topic *topic = &job->read.listing->topics[index];
    enum status st = topic_may(job, topic);
    if (st == ST_DENIED)
        return ST_OK;

    for (uint32_t p = 0; !st && p < topic->facts.partitions_count; p++)
        st = part_add(job, topic->name, (int32_t)p, -1);
    return st;
}

static void committed_read_topics(struct committed_job *job, const struct scanned_topic *topics) {
    enum status st = ST_OK;
    for (const struct scanned_topic *t = topics; !st && t; t = t->next)
        st = topic_add(job, t->topic);
    if (st)
        committed_end(job, st);
    else
        committed_read(job);
}

static void committed_on_scanned(struct op *op) {
    const struct group_scan *scan = container_of(op, struct group_scan, op);
    struct committed_job *job = container_of(op, struct committed_scan, scan.op)->job;
    enum status st = op->status;
    job->read.listing = scan->listing;
    for (int32_t t = 0; !st && t < scan->listing->topics_count; t++)
        st = scan->has_group[t] ? topic_add(job, t) : ST_OK;
    if (st)
        committed_end(job, st);
    else
        committed_read(job);
}

static void committed_scan_topics(struct committed_job *job) {
    job->scan = mem_take_zeroed(1, sizeof *job->scan);
    if (!job->scan) {
        committed_end(job, ST_NO_MEMORY);
        return;
    }

    job->scan->job = job;
    job->scan->scan.group = job->call->group;
    job->scan->scan.deadline_ms = job->call->deadline_ms;
    group_scan_start(job->loop, &job->scan->scan, committed_on_scanned);
}

static void committed_on_index(struct op *op) {
    struct committed_job *job = container_of(op, struct committed_job, lookup.op);
    struct group_index *index = job->lookup.index;
    if (op->status) {
        committed_end(job, op->status);
    } else if (!index) {
        committed_scan_topics(job);
    } else {
        const struct scanned_group *g = group_index_find(index, job->call->group);
        job->read.listing = index->listing;
        index->listing->refs++;
        committed_read_topics(job, g ? g->topics : nullptr);
        group_index_unref(index);
    }
}

static void committed_find_topics(struct committed_job *job) {
    const struct backend_committed *call = job->call;
    job->lookup = (struct group_index_lookup){
        .newer_than_ms = call->asked_ms > 0 ? call->asked_ms : loop_now_ms(job->loop->loop),
        .deadline_ms = call->deadline_ms};
    group_index_get(job->loop, &job->lookup, committed_on_index);
}

void iggy_committed_op(struct backend *backend, struct backend_committed *call) {
    struct bridge_loop *l = bridge_here(bridge_of(backend));
    bool external = external_offsets_supported(l, call->group);
    struct committed_job *job = mem_take_zeroed(1, sizeof *job);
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
    if (st)
        committed_end(job, st);
    else if (!external)
        committed_read_topic(job);
    else if (call->all)
        committed_find_topics(job);
    else
        committed_read(job);
}

void committed_read_listed(struct bridge_loop *l, struct backend_committed *call,
                           const struct offsets_topic_read *read, const struct scanned_topic *topics,
                           bool is_for_mirror) {
    assert(call->all && read->listing);
    op_start(&call->op, NULL);
    const bool is_late = loop_now_ms(l->loop) >= call->deadline_ms;
    struct committed_job *job = is_late ? NULL : mem_take(sizeof *job);
    if (!job) {
        committed_complete(call, is_late ? ST_TIMED_OUT : ST_NO_MEMORY);
        return;
    }

    *job = (struct committed_job){.loop = l,
                                  .call = call,
                                  .read = {.has_offsets = read->has_offsets, .listing = read->listing},
                                  .is_listed = true,
                                  .is_for_mirror = is_for_mirror,
                                  .gives_metadata = is_for_mirror && external_offsets_supported(l, STR_NULL)};
    read->listing->refs++;
    committed_read_topics(job, topics);
}
