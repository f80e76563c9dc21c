/*
 * Reads. The parts are read one after the other on the caller's loop, as long as the data is in the page cache and already in the format that the
 * client wants. The first part that would block or exceed LOOP_BYTES_MAX, and all after it, are read in the
 * work pool. Connections that read the same newest records share them (shared_pages.h), and a backlog is read
 * ahead (read_ahead.h).
 *
 * In the pool, a read moves on to the next kind of work only when a part needs that (enum read_stage). So readers
 * of the page cache do not queue behind readers of the disk, with one exception: only a read that may wait gets
 * more than about 1 MiB of one partition from the store. Such a part counts as cold, even if it is cached.
 *
 * If a part needs records that were acknowledged without a sync, the rest of the pass only starts the syncs of
 * such parts. When they have ended, a second pass begins with that part (D2-120).
 */
#include "backend/embedded/convert.h"
#include "backend/embedded/embedded_impl.h"
#include "base/clock.h"
#include "base/mem.h"
#include "net/reservation.h"

#define LOOP_BYTES_MAX ((int64_t)1 << 20) /* that a loop copies and checks for one request */
/* After this many partitions whose next batch did not fit, the response counts as full. */
#define MISSES_MAX 4
/* The most topics that a search compares in one hash chain. Clients choose the names, so a chain can be long. */
#define CHAIN_STEPS_MAX 8
/* A smaller read takes too little time to be worth doing ahead. */
#define AHEAD_BYTES_MIN ((int64_t)128 << 10)

/*
 * A reader skips the wait for a sync if its backlog exceeds twice its response by BACKLOG_BYTES_MIN, and the
 * partition's last wait ended less than BACKLOG_PAUSE_MS ago. With one sync for each response, the reader
 * could never catch up with a busy producer.
 */
#define BACKLOG_BYTES_MIN ((int64_t)1 << 20)
#define BACKLOG_PAUSE_MS  100

/* Where a part is read, and its records. */
struct read_source {
    struct topic *topic; /* held */
    struct partition *partition;
    struct read_source *first;          /* of the parts that name this topic; may be this one */
    struct read_source *bucket, *chain; /* a hash table of the first ones, with a bucket in each source */
    bool may_have_data;                 /* in the rest. Most parts of a wide read have no new records */
    struct store_read data;
    struct bytes *records;      /* owned: the part's slices, if nothing was converted */
    struct read_out converted;  /* otherwise */
    struct page_loan *loan;     /* owned; instead of the three above, if the records are shared */
    struct awaited_end awaited; /* offset 0: this read has not waited for the partition */
};

/* Where a read runs. Each stage may also do the work of the earlier ones. */
enum read_stage {
    READ_ON_LOOP,
    READ_CACHED,  /* converts records, and reads more than LOOP_BYTES_MAX in total */
    READ_OPENING, /* opens partitions */
    READ_COLD,    /* waits for records from the disk, and reads more than LOOP_BYTES_MAX of one part */
};

/* A backend_read from its first call to its release. */
struct read_state {
    struct work work;
    struct embedded *backend;
    struct backend_read *call;
    enum read_stage stage, next_stage;
    int32_t next; /* the part to read */
    int32_t misses;
    bool next_read; /* its data has been read, and has to be converted in the work pool */
    struct sync_wait syncs;
    int32_t first_waiting; /* the first part that waits for a sync; -1: none */
    bool has_waited;       /* this is the second pass */
    struct read_source sources[];
};

static void source_drop_data(struct read_source *s) {
    if (!s->may_have_data)
        return;

    s->may_have_data = false;
    store_read_release(&s->data);
    mem_free(s->records);
    s->records = NULL;
    read_out_release(&s->converted);
    page_loan_free(s->loan);
    s->loan = NULL;
}

static bool parts_share_topic(const struct backend_read_part *a, const struct backend_read_part *b) {
    return a->topic.len == b->topic.len &&
           (a->topic.len < 0 ? uuid_equal(&a->id, &b->id)
                             : a->topic.ptr == b->topic.ptr || str_equal(a->topic, b->topic));
}

/* The source of the first part that names the topic of this one. The parts before it have been entered. */
static struct read_source *source_enter(struct read_state *state, int32_t index) {
    const struct backend_read_part *parts = state->call->parts, *part = &parts[index];
    struct read_source *sources = state->sources, *s = &sources[index];
    if (index > 0 && parts_share_topic(part - 1, part))
        return s[-1].first;

    /* In a fetch session, the partitions of a topic do not stay together. */
    const uint32_t hash = read_part_topic_hash(part);
    struct read_source **bucket = &sources[hash % (uint32_t)state->call->parts_count].bucket;
    struct read_source *other = *bucket;
    for (int step = 0; other && step < CHAIN_STEPS_MAX; step++, other = other->chain)
        if (parts_share_topic(&parts[other - sources], part))
            return other;

    s->chain = *bucket;
    *bucket = s;
    return s;
}

/*
 * All loops share the locks of the registry and of the users. So a part takes the topic and the permission from
 * the first part of that topic, if that has had no error in this read. A request that has waited for records
 * asks for permission again. Statuses as part_topic.
 */
static enum status source_find(struct read_state *state, struct read_source *s,
                               struct backend_read_part *part) {
    struct embedded *b = state->backend;
    const struct access_user *user = state->call->user;
    if (!s->first)
        s->first = source_enter(state, state->next);
    assert(s->first <= s);

    const bool is_found = s->first < s && !state->call->parts[s->first - state->sources].status;
    struct topic *allowed = is_found ? s->first->topic : NULL;
    if (s->topic && !topic_deleted(s->topic))
        return s->topic == allowed ? ST_OK : topic_may(b, user, ACTION_POLL, s->topic);

    source_drop_data(s);
    s->awaited.offset = 0;
    topic_unref(s->topic);
    if (allowed && !topic_deleted(allowed)) {
        s->partition = topic_partition(allowed, part->partition);
        s->topic = s->partition ? topic_ref(allowed) : NULL;
        return s->partition ? ST_OK : ST_NOT_FOUND;
    }

    s->topic = part_topic(b, user, ACTION_POLL, part, &s->partition);
    return part->status;
}

static void part_drop_records(struct backend_read_part *part) {
    part->records = NULL;
    part->records_count = 0;
    part->bytes = 0;
}

/* Return the data as it was read. */
static enum status part_take(struct backend_read_part *part, struct read_source *s) {
    const struct store_read *data = &s->data;
    if (data->runs_count == 0)
        return ST_OK;
    s->records = mem_take((size_t)data->runs_count * sizeof *s->records);
    if (!s->records)
        return ST_NO_MEMORY;
    for (int32_t i = 0; i < data->runs_count; i++)
        s->records[i] = data->runs[i].bytes;
    part->records = s->records;
    part->records_count = data->runs_count;
    part->bytes = data->bytes;
    return ST_OK;
}

/* Return the data in the call's format. Blocks. */
static enum status part_convert(struct read_state *state, struct backend_read_part *part,
                                struct read_source *s, int64_t bytes_max) {
    struct embedded *b = state->backend;
    struct convert c = {.format = state->call->format,
                        .topic_id = topic_info(s->topic)->id,
                        .partition = part->partition,
                        .log = s->partition,
                        .offset = part->offset,
                        .bytes_max = bytes_max,
                        .skip = b->settings.skip_unmappable};
    enum status st = convert_read(&c, &s->data, &s->converted);
    if (c.skipped_count > 0)
        log_line_limited(LOG_WARN, "store", "messages that can't be Kafka records were passed over",
                         LNAME("topic", topic_info(s->topic)->name_str), LINT("partition", part->partition),
                         LINT("messages", c.skipped_count),
                         LINT("messages_since_start",
                              atomic_fetch_add(&b->skipped_count, c.skipped_count) + c.skipped_count));
    if (st == ST_UNMAPPABLE)
        log_line_limited(LOG_WARN, "store", "a message that can't be a Kafka record stops the partition",
                         LNAME("topic", topic_info(s->topic)->name_str), LINT("partition", part->partition),
                         LINT("offset", part->offset), LTEXT("setting", "IGGY_KAFKA_UNMAPPABLE"));
    if (!s->converted.borrows)
        store_read_release(&s->data);
    if (st)
        return st;
    part->records = s->converted.slices;
    part->records_count = s->converted.count;
    part->bytes = s->converted.bytes;
    return ST_OK;
}

/* Return records that other connections read as well. False: the store must be read, unless s has the data. */
static bool part_borrow(struct read_state *state, struct backend_read_part *part, struct read_source *s,
                        int64_t room, int64_t end, bool wait) {
    const struct backend_read *r = state->call;
    const struct shared_page_query request = {
        .partition = s->partition,
        .pages = &writer_of(s->partition)->pages,
        .connection = r->connection,
        .offset = part->offset,
        .end = end,
        .bytes_max = room,
        .wait = wait,
        .is_first = r->bytes == 0,
        .is_optional = r->bytes > 0 && room < part->bytes_max && room < LOOP_BYTES_MAX,
    };
    if (r->format != FORMAT_KAFKA || s->data.runs_count > 0)
        return false;
    s->loan = shared_pages_borrow(&state->backend->pages, &request, &s->data);
    if (!s->loan)
        return false;

    state->misses += s->loan->size_bytes == 0 && room < part->bytes_max;
    part->records = s->loan->slices;
    part->records_count = s->loan->slices_count;
    part->bytes = s->loan->size_bytes;
    return true;
}

/* Whether the call's memory has room for these records. Only its first ones can exceed its limit. */
static bool read_has_memory(const struct backend_read *r, int64_t bytes) {
    return r->bytes > 0 || reservation_fit(r->memory, bytes);
}

/* The same before a read. A batch that the loop can read is small enough to be read in vain. */
static bool read_may_begin(const struct backend_read *r, struct partition *p, int64_t offset, bool wait) {
    const int64_t bytes = wait && r->bytes == 0 ? partition_batch_bytes(p, offset) : 0;
    return read_has_memory(r, bytes > STORE_NOWAIT_BYTES_MAX ? bytes : 0);
}

/* Read at most room bytes. The first batch of the whole call may be larger (KIP-74). */
static enum status part_fill(struct read_state *state, struct backend_read_part *part, struct read_source *s,
                             int64_t room, bool wait) {
    bool first = state->call->bytes == 0;
    enum status st = ST_OK;
    if (s->data.runs_count == 0)
        st = gaps_read(s->partition, part->offset, room, first, wait, &s->data);
    if (st == ST_OVER_BUDGET) {
        state->misses += room < part->bytes_max;
        return ST_OK;
    }
    assert(first || s->data.bytes <= room);
    if (st || read_is_of(&s->data, state->call->format))
        return st ? st : part_take(part, s);
    if (!read_has_memory(state->call, s->data.bytes))
        return ST_UNAVAILABLE;
    if (state->stage == READ_ON_LOOP) {
        state->next_read = true;
        state->next_stage = READ_CACHED;
        return ST_AGAIN;
    }
    st = part_convert(state, part, s, room);
    if (!st && !first && part->bytes > room) {
        state->misses += room < part->bytes_max;
        source_drop_data(s);
        part_drop_records(part);
    }
    return st;
}

/* Gets the records of a part that has some. ST_UNAVAILABLE: there is no memory for the call's first batch. */
static enum status part_get(struct read_state *state, struct backend_read_part *part, struct read_source *s,
                            int64_t room, int64_t end, bool wait) {
    const struct backend_read *r = state->call;
    if (!read_may_begin(r, s->partition, part->offset, wait))
        return ST_UNAVAILABLE;

    s->may_have_data = true;
    if (r->bytes == 0 && s->data.runs_count == 0)
        read_ahead_take(&state->backend->ahead,
                        (struct predicted_read){r->connection, s->partition, part->offset, room}, &s->data);
    const enum status st =
        part_borrow(state, part, s, room, end, wait) ? ST_OK : part_fill(state, part, s, room, wait);
    if (!reservation_lacks(r->memory) && (st || read_has_memory(r, part->bytes)))
        return st;

    source_drop_data(s);
    part_drop_records(part);
    return ST_UNAVAILABLE;
}

/*
 * Returns the offset up to which the partition must be synced before this read, or 0 if no sync is needed.
 * The backlog excludes the last visible batch, because a response can exceed its limits by one batch.
 */
static int64_t part_end_to_await(const struct backend_read *r, const struct backend_read_part *part,
                                 struct partition *p) {
    const int64_t acked_end = partition_acked_end(p), visible_end = partition_visible_end(p);
    if (acked_end <= visible_end || part->offset < partition_start(p) || part->offset > partition_end(p))
        return 0;
    if (part->offset >= visible_end ||
        clock_ms() - atomic_load(&writer_of(p)->awaited_ms) >= BACKLOG_PAUSE_MS)
        return acked_end;

    /* In the files, small batches take up to twice their size. */
    const int64_t room = r->bytes_max < part->bytes_max ? r->bytes_max : part->bytes_max;
    const int64_t backlog =
        partition_bytes_after(p, part->offset) - partition_bytes_after(p, visible_end - 1);
    return backlog > 2 * room + BACKLOG_BYTES_MIN ? 0 : acked_end;
}

/* In the first pass: starts the sync that the part needs. True: the part is left to the second pass. */
static bool part_awaits_sync(struct read_state *state, const struct backend_read_part *part,
                             struct read_source *s) {
    if (state->has_waited || state->next_read)
        return false;

    const int64_t end = part_end_to_await(state->call, part, s->partition);
    if (end > 0)
        sync_wait_add(state->backend, &state->syncs, s->topic, s->partition, end, &s->awaited);
    if (end > 0 && state->first_waiting < 0)
        state->first_waiting = state->next;
    return state->first_waiting >= 0;
}

static enum status part_read(struct read_state *state, struct backend_read_part *part, struct read_source *s,
                             bool wait) {
    struct backend_read *r = state->call;
    if (state->stage < READ_OPENING && !partition_is_open(s->partition)) {
        state->next_stage = READ_OPENING;
        return ST_AGAIN;
    }
    enum status st = partition_open(s->partition, NULL);
    if (st && st != ST_CORRUPT) /* batches before the damage can be read */
        return st;
    if (part_awaits_sync(state, part, s))
        return ST_OK;

    int64_t room = r->bytes_max - r->bytes < part->bytes_max ? r->bytes_max - r->bytes : part->bytes_max;
    int64_t start = partition_start(s->partition), end = partition_visible_end(s->partition);
    /* Acknowledged records may follow, so this is not the end (D2-36). After a failed sync, a restart serves them. */
    if (st && part->offset >= end)
        return partition_write_failed(s->partition) ? ST_IO : ST_CORRUPT;
    if (part->offset < start || part->offset > partition_end(s->partition))
        return ST_OUT_OF_RANGE;
    if (part->offset >= end && s->awaited.offset > end) /* the sync could not begin */
        return ST_IO;
    if (part->offset < end && (r->bytes == 0 || (room > 0 && state->misses < MISSES_MAX))) {
        /* Without waiting, the store returns only about 1 MiB. READ_COLD fills a larger part. */
        const bool must_fill = r->fills_parts || state->stage != READ_ON_LOOP;
        if (!wait && must_fill && !state->next_read && room > LOOP_BYTES_MAX &&
            partition_bytes_after(s->partition, part->offset) > LOOP_BYTES_MAX)
            return ST_AGAIN;

        st = part_get(state, part, s, room > 0 ? room : 0, end, wait);
        if (st)
            return st;
    }

    /* The store also returns batches that became visible after `end` was read. */
    part->high_watermark = part->bytes > 0 ? partition_visible_end(s->partition) : end;
    part->start_offset = start;
    r->bytes += part->bytes;
    return ST_OK;
}

static void part_clear(struct backend_read_part *part) {
    part_drop_records(part);
    part->high_watermark = part->start_offset = -1;
}

/* Read the parts from state->next on. False: the next one would block. */
static bool read_parts(struct read_state *state, bool wait) {
    struct backend_read *r = state->call;
    for (; state->next < r->parts_count; state->next++) {
        struct backend_read_part *part = &r->parts[state->next];
        struct read_source *s = &state->sources[state->next];
        if (state->stage == READ_ON_LOOP && r->bytes >= LOOP_BYTES_MAX) {
            state->next_stage = READ_CACHED;
            return false;
        }
        if (!state->next_read)
            source_drop_data(s);
        if (!state->has_waited)
            s->awaited.offset = 0;
        part_clear(part);
        enum status st = source_find(state, s, part);
        if (!st)
            st = part_read(state, part, s, wait);
        if (st == ST_AGAIN && !wait)
            return false;
        state->next_read = false;
        part->status = st;
        if (st == ST_CORRUPT)
            report_damage(state->backend, s->topic, s->partition);
    }
    return true;
}

static void read_run(struct work *w);

static void read_on_synced(struct op *op) {
    struct read_state *state = container_of(op, struct read_state, syncs.op);
    assert(!state->has_waited && state->first_waiting >= 0);
    state->has_waited = true;
    state->next = state->first_waiting;
    state->stage = READ_ON_LOOP;
    read_run(&state->work);
}

static void read_run(struct work *w) {
    static const enum work_kind kinds[] = {
        [READ_CACHED] = WORK_RECORDS, [READ_OPENING] = WORK_OPENINGS, [READ_COLD] = WORK_COLD_READS};
    struct read_state *state = container_of(w, struct read_state, work);

    state->next_stage = READ_COLD; /* unless a part stops for another reason than the disk */
    if (read_parts(state, state->stage == READ_COLD)) {
        op_init(&state->syncs.op, state->call->op.loop, read_on_synced);
        if (!sync_wait_end(&state->syncs))
            op_complete(&state->call->op, ST_OK);
        return;
    }

    assert(state->next_stage > state->stage);
    state->stage = state->next_stage;
    work_submit(kinds[state->stage], w, read_run);
}

void embedded_read(struct backend *backend, struct backend_read *r) {
    struct read_state *state = r->backend_state;
    op_start(&r->op, NULL);
    if (!state)
        state = mem_take_zeroed(1, sizeof *state + (size_t)r->parts_count * sizeof state->sources[0]);
    r->bytes = 0;
    if (!state) {
        for (int32_t i = 0; i < r->parts_count; i++) {
            part_clear(&r->parts[i]);
            r->parts[i].status = ST_UNAVAILABLE;
        }
        op_complete(&r->op, ST_OK);
        return;
    }
    r->backend_state = state;
    state->backend = embedded_of(backend);
    state->call = r;
    state->next = state->misses = 0;
    state->first_waiting = -1;
    state->has_waited = false;
    state->stage = READ_ON_LOOP;
    read_run(&state->work);
}

/* The topic of the client's next read, held. NULL: that read is unknown, small, large, or better shared. */
static struct topic *read_predict(const struct read_state *state, struct predicted_read *out) {
    const struct backend_read *r = state->call;
    const struct backend_read_part *part = r->next_part;
    if (!part || r->bytes < AHEAD_BYTES_MIN)
        return NULL;

    assert(part >= r->parts && part < r->parts + r->parts_count && !part->status);
    const struct read_source *s = &state->sources[part - r->parts];
    *out = (struct predicted_read){
        .connection = r->connection,
        .partition = s->partition,
        .offset = part->bytes > 0 ? s->data.next_offset : part->offset,
        .bytes_max = part->bytes_max < r->bytes_max ? part->bytes_max : r->bytes_max,
    };

    /* Read-ahead fetches about 1 MiB at most, so skip it if the client asks for more of this partition. */
    if (out->bytes_max > LOOP_BYTES_MAX)
        return NULL;

    /* Converted or borrowed records need not end where s->data ends. */
    if (out->bytes_max < AHEAD_BYTES_MIN || (part->bytes > 0 && !s->records))
        return NULL;
    if (shared_pages_apply(&writer_of(s->partition)->pages, s->partition, r->connection, out->offset) &&
        partition_bytes_after(s->partition, out->offset) <= SHARED_PAGES_BYTES_MAX)
        return NULL;
    return topic_ref(s->topic);
}

void embedded_read_release(struct backend *backend, struct backend_read *r) {
    struct read_state *state = r->backend_state;
    if (!state)
        return;

    struct predicted_read next;
    struct topic *next_topic = read_predict(state, &next);
    for (int32_t i = 0; i < r->parts_count; i++) {
        if (r->parts[i].bytes > 0) { /* the client got them; otherwise read_drop_records was called */
            topic_add_read(state->sources[i].topic, r->parts[i].bytes);
            atomic_store(&writer_of(state->sources[i].partition)->pages.last_reader, r->connection);
        }
        source_drop_data(&state->sources[i]);
        topic_unref(state->sources[i].topic);
    }
    mem_free(state);
    r->backend_state = NULL;

    /* Last, so that it reuses the memory of the response, which is still in the processor's cache. */
    if (next_topic)
        read_ahead_predict(&embedded_of(backend)->ahead, next_topic, next);
    topic_unref(next_topic);
}

void read_drop_records(struct backend_read *r) {
    struct read_state *state = r->backend_state;
    for (int32_t i = 0; state && i < r->parts_count; i++) {
        source_drop_data(&state->sources[i]);
        part_drop_records(&r->parts[i]);
    }
    r->bytes = 0;
}

struct partition *read_partition(const struct backend_read *r, int32_t part) {
    const struct read_state *state = r->backend_state;
    return state && r->parts[part].status == ST_OK ? state->sources[part].partition : NULL;
}
