/* Finding offsets, by time or at the ends of a partition. A result waits until it is visible (D2-120). */
#include <sys/param.h>

#include "backend/embedded/append_time.h"
#include "backend/embedded/convert.h"
#include "backend/embedded/embedded_impl.h"
#include "base/mem.h"
#include "mapping/message_map.h"

struct record_search {
    struct backend_offset_part *part; /* offset -1: nothing found yet */
    int64_t wanted_ms;
    int64_t start; /* of the log. A batch may contain deleted records before it */
};

/* Look at one record. True: the search is finished. */
static bool record_ends_search(struct record_search *q, int64_t timestamp_ms, int64_t offset) {
    struct backend_offset_part *part = q->part;
    bool greatest = part->kind == OFFSET_MAX_TIME;
    bool better =
        greatest ? part->offset < 0 || timestamp_ms > part->timestamp_ms : timestamp_ms >= q->wanted_ms;
    if (offset < q->start || !better)
        return false;
    part->offset = offset;
    part->timestamp_ms = timestamp_ms;
    return !greatest;
}

/* Search one stored batch. ST_NOT_FOUND: looked at all its records. */
static enum status search_records(const struct batch *batch, struct record_search *q) {
    struct bytes body = BYTES_NULL;
    struct records_iter it;
    struct record record;
    struct scratch *scratch = scratch_of_thread();
    if (!scratch)
        return ST_NO_MEMORY;
    enum status st = batch_records(batch, STORED_BATCH_BYTES_MAX, scratch, &body);
    if (!st)
        records_iter_init(&it, body, batch->records_count);
    while (!st && (st = records_next(&it, &record)) == ST_OK)
        if (record_ends_search(q, record_timestamp(batch, &record), batch->base_offset + record.offset_delta))
            break;
    scratch_put_back(scratch);
    return st;
}

/* The same for messages, by the timestamps of their records. Messages that cannot be records are skipped. */
static enum status search_messages(const struct iggy_batch *batch, struct record_search *q) {
    struct message_map map = {0};
    struct iggy_messages_iter it;
    struct iggy_message m;
    enum status st = ST_OK;
    iggy_messages_init(&it, batch);
    while (!st && (st = iggy_messages_next(&it, &m)) == ST_OK) {
        int64_t ms;
        st = message_map_time(&map, batch, &m, &ms);
        if (!st && record_ends_search(q, ms, (int64_t)(batch->base_offset + m.offset_delta)))
            break;
        st = st == ST_UNMAPPABLE ? ST_OK : st;
    }
    message_map_release(&map);
    return st;
}

/* The store finds a batch by its greatest timestamp. If that belongs to a deleted record at the start of the log, continue with the next batches. */
static enum status offset_by_time(struct partition *p, struct backend_offset_part *part) {
    bool greatest = part->kind == OFFSET_MAX_TIME;
    struct record_search q = {.part = part, .wanted_ms = part->timestamp_ms, .start = partition_start(p)};
    enum status st = ST_NOT_FOUND;
    part->timestamp_ms = -1;
    for (int64_t from = q.start, base_offset = -1; st == ST_NOT_FOUND && base_offset < q.start;) {
        struct store_read found = {0};
        struct any_batch b;
        st = partition_find_time(p, from, greatest ? INT64_MAX : q.wanted_ms, &base_offset, &found);
        if (st)
            break;
        st = any_batch_read(found.runs[0].bytes, found.runs[0].format, &b);
        if (!st)
            st = b.is_kafka ? search_records(&b.kafka, &q) : search_messages(&b.iggy, &q);
        if (st && st != ST_NOT_FOUND && st != ST_NO_MEMORY)
            st = ST_CORRUPT;
        from = found.next_offset;
        store_read_release(&found);
    }
    return st == ST_NOT_FOUND ? ST_OK : st; /* no record matches: offset -1 */
}

static enum status offset_by_count(struct partition *p, bool has_gaps, struct backend_offset_part *part) {
    if (has_gaps)
        return gaps_find_last(p, part->count, &part->offset);

    int64_t start = partition_start(p), end = partition_acked_end(p);
    part->offset = end - start > part->count ? end - part->count : start;
    return ST_OK;
}

static enum status part_find(struct embedded *b, const struct topic *t, struct partition *p,
                             int64_t deadline_ms, struct backend_offset_part *part) {
    enum status st = partition_open(p, NULL);
    if (st && st != ST_CORRUPT)
        return st;
    switch (part->kind) {
    case OFFSET_EARLIEST:
    case OFFSET_LATEST:
        part->offset = part->kind == OFFSET_EARLIEST ? partition_start(p) : partition_acked_end(p);
        part->timestamp_ms = -1;
        return ST_OK;
    case OFFSET_BY_TIME:
    case OFFSET_MAX_TIME:
        return offset_by_time(p, part);
    case OFFSET_EPOCH_END: {
        const int64_t epoch_end = partition_epoch_end(p, part->leader_epoch), end = partition_acked_end(p);
        part->offset = MIN(epoch_end, end);
        return ST_OK;
    }
    case OFFSET_BY_COUNT:
        return offset_by_count(p, rules_of_topic(b, t).compacts, part);
    case OFFSET_BY_APPEND:
        return append_time_find(b, t, p, deadline_ms, part);
    }
    return ST_INVALID;
}

/* A part whose result is not visible yet. */
struct waiting_part {
    struct topic *topic; /* held; NULL: the part does not wait */
    struct partition *partition;
    struct awaited_end end;
};

/* A backend_offsets until it is done. */
struct offsets_job {
    struct work work;
    struct embedded *backend;
    struct backend_offsets *call;
    struct sync_wait syncs;
    struct waiting_part parts[];
};

/* The end of the records that a result speaks of. */
static int64_t result_end(const struct backend_offset_part *part) {
    if (part->kind == OFFSET_BY_APPEND && part->offset < 0)
        return part->searched_end;
    return part->offset + (part->kind == OFFSET_BY_TIME || part->kind == OFFSET_MAX_TIME);
}

static void offsets_end(struct op *op) {
    struct offsets_job *job = container_of(op, struct offsets_job, syncs.op);
    struct backend_offsets *call = job->call;
    for (int32_t i = 0; i < call->parts_count; i++) {
        const struct waiting_part *waiting = &job->parts[i];
        if (waiting->topic && waiting->end.offset > partition_visible_end(waiting->partition)) {
            call->parts[i].status = partition_deleted(waiting->partition) ? ST_NOT_FOUND : ST_IO;
            call->parts[i].offset = -1;
        }
        topic_unref(waiting->topic);
    }

    mem_free(job);
    op_complete(&call->op, ST_OK);
}

static void offsets_run(struct work *work) {
    struct offsets_job *job = container_of(work, struct offsets_job, work);
    struct embedded *b = job->backend;
    struct backend_offsets *call = job->call;
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_offset_part *part = &call->parts[i];
        struct partition *p;
        part->offset = -1;
        struct topic *t = part->status ? NULL : part_topic(b, call->user, ACTION_DESCRIBE_TOPIC, part, &p);
        if (t)
            part->status = part_find(b, t, p, call->deadline_ms, part);
        if (t && !part->status)
            part->leader_epoch = partition_epoch_at(p, part->offset);
        if (t && part->status == ST_CORRUPT)
            report_damage(b, t, p);

        if (t && !part->status && result_end(part) > partition_visible_end(p)) {
            job->parts[i] = (struct waiting_part){.topic = topic_ref(t), .partition = p};
            sync_wait_add(b, &job->syncs, t, p, result_end(part), &job->parts[i].end);
        }
        topic_unref(t);
    }

    op_init(&job->syncs.op, call->op.loop, offsets_end);
    if (!sync_wait_end(&job->syncs))
        offsets_end(&job->syncs.op);
}

static bool part_is_search(struct embedded *b, struct backend_offset_part part) {
    if (part.status)
        return false;
    if (part.kind != OFFSET_BY_COUNT)
        return part.kind == OFFSET_BY_TIME || part.kind == OFFSET_MAX_TIME || part.kind == OFFSET_BY_APPEND;

    struct topic *t = part_topic(b, NULL, ACTION_DESCRIBE_TOPIC, &part, NULL);
    const bool has_gaps = t && rules_of_topic(b, t).compacts;
    topic_unref(t);
    return has_gaps;
}

/* The ends and the epochs of an open partition are in memory. A search reads records. */
static enum work_kind offsets_work_kind(struct embedded *b, const struct backend_offsets *call) {
    bool opens = false;
    for (int32_t i = 0; i < call->parts_count; i++) {
        const struct backend_offset_part *part = &call->parts[i];
        if (part_is_search(b, *part))
            return WORK_COLD_READS;
        opens = opens || part_needs_opening(b, part);
    }
    return opens ? WORK_OPENINGS : WORK_RECORDS;
}

void embedded_offsets(struct backend *b, struct backend_offsets *call) {
    struct offsets_job *job =
        mem_take_zeroed(1, sizeof *job + (size_t)call->parts_count * sizeof job->parts[0]);
    op_start(&call->op, NULL);
    if (!job) {
        PARTS_FAIL(call, ST_UNAVAILABLE);
        op_complete(&call->op, ST_OK);
        return;
    }

    job->backend = embedded_of(b);
    job->call = call;
    work_submit(offsets_work_kind(job->backend, call), &job->work, offsets_run);
}
