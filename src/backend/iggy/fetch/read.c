/*
 *   iggy_read_op -> topic_begin, for each topic: [topic_look_up -> read_on_metadata] -> topic_fetch or topic_poll -> read_topic_done
 *     -> [an answer is unclear: topic_look_up -> read_on_newer_metadata] -> read_map, in the work pool if it is much -> read_finish
 */
#include "backend/iggy/fetch/long_waits.h"
#include "base/logging.h"
#include "base/mem.h"
#include "mapping/message_map.h"
#include "net/loop.h"

#define MAP_INLINE_BYTES    (32 * 1024) /* messages that a loop converts itself, in about 50 us */
#define OLD_METADATA_MS_MAX 30000       /* D2-51 */
#define METADATA_WAIT_MS    2000        /* for newer metadata, if old ones can serve */

static void read_on_metadata(struct op *op);
static void read_on_newer_metadata(struct op *op);
static void read_map(struct reading *r);

/* ---- memory ---- */

static bool same_topic(const struct backend_read_part *a, const struct backend_read_part *b) {
    if (a->topic.len < 0 || b->topic.len < 0)
        return a->topic.len < 0 && b->topic.len < 0 && uuid_equal(&a->id, &b->id);
    return str_equal(a->topic, b->topic);
}

/* Adjacent parts of one topic share a request. */
static struct reading *reading_new(struct bridge_loop *l, struct backend_read *call) {
    size_t count = (size_t)call->parts_count;
    struct reading *r = mem_take_zeroed(1, sizeof *r + count * sizeof r->parts[0]);
    struct read_topic *topics = r ? mem_take_zeroed(count + 1, sizeof *topics) : NULL;
    if (!topics) {
        mem_free(r);
        return NULL;
    }
    r->loop = l;
    r->call = call;
    r->topics = topics;
    r->parts_count = call->parts_count;
    for (int32_t i = 0; i < r->parts_count; i++) {
        struct read_part *p = &r->parts[i];
        p->call = &call->parts[i];
        if (i == 0 || !same_topic(p[-1].call, p->call) ||
            p[-1].topic->parts_count == IGGY_FETCH_PARTITIONS_MAX)
            topics[r->topics_count++] = (struct read_topic){.reading = r, .parts = p};
        p->topic = &topics[r->topics_count - 1];
        p->topic->parts_count++;
    }
    return r;
}

static void topic_drop_answer(struct read_topic *t) {
    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        iggy_request_release(&p->poll.request);
        frame_free(p->frame);
        p->frame = NULL;
        p->page.messages = BYTES_NULL;
    }
    iggy_request_release(&t->request);
    frame_free(t->frame);
    t->frame = NULL;
    t->kept = false;
    mem_free(t->fetch.partitions);
    t->fetch.partitions = NULL;
}

void reading_drop_records(struct reading *r) {
    for (int32_t i = 0; i < r->parts_count; i++) {
        struct read_part *p = &r->parts[i];
        scratch_release(&p->buffer);
        p->batch = BYTES_NULL;
        p->call->records = NULL;
        p->call->records_count = 0;
        p->call->bytes = 0;
    }
    r->call->bytes = 0;
}

void iggy_read_release_op(struct backend *backend, struct backend_read *call) {
    (void)backend;
    struct reading *r = call->backend_state;
    if (!r)
        return;
    reading_drop_records(r);
    for (int32_t i = 0; i < r->topics_count; i++) {
        long_wait_leave(&r->topics[i]);
        topic_drop_answer(&r->topics[i]);
        metadata_unref(r->topics[i].metadata);
    }
    mem_free(r->topics);
    mem_free(r);
    call->backend_state = NULL;
}

/* ---- topic metadata ---- */

/*
 * Whether metadata of any age will do. With FetchMessages, the server detects outdated ones. A poll that is sent in any case only needs the
 * right topic.
 */
static bool topic_takes_any_age(const struct read_topic *t) {
    struct bridge_loop *l = t->reading->loop;
    if (!t->metadata)
        return l->bridge->version >= IGGY_0_12_1;
    if (metadata_fetches(t->metadata))
        return true;
    const struct topic_metadata *latest = metadata_cached(l, t->metadata->name, NULL);
    if (latest && uuid_equal(&latest->facts.id, &t->metadata->facts.id))
        for (int32_t i = 0; i < t->parts_count; i++)
            if (t->parts[i].ask_anyway)
                return true;
    return false;
}

/* Metadata that can serve if the server does not answer (D2-51), or NULL. */
static struct topic_metadata *topic_old_metadata(const struct read_topic *t) {
    const struct backend_read_part *part = t->parts[0].call;
    struct bridge_loop *l = t->reading->loop;
    struct topic_metadata *old = t->metadata;
    if (!old)
        old = metadata_cached(l, part->topic, &part->id);
    if (!old || t->refreshed || loop_now_ms(l->loop) - old->requested_ms > OLD_METADATA_MS_MAX)
        return NULL;
    for (int32_t i = 0; i < t->parts_count; i++)
        if (t->parts[i].call->partition < 0 || (uint32_t)t->parts[i].call->partition >= old->partitions_count)
            return NULL;
    return old;
}

static void topic_refresh_metadata(struct read_topic *t, int64_t newer_than_ms, op_fn *done) {
    struct reading *r = t->reading;
    struct loop *loop = r->loop->loop;
    int64_t soon_ms = loop_now_ms(loop) + METADATA_WAIT_MS;
    t->lookup = (struct topic_lookup){
        .name = t->parts[0].call->topic,
        .id = t->parts[0].call->id,
        .newer_than_ms = newer_than_ms,
        .deadline_ms = r->call->deadline_ms,
        .use = {r->call->user, ACTION_POLL},
    };
    if (!r->judging && soon_ms < t->lookup.deadline_ms && topic_old_metadata(t))
        t->lookup.deadline_ms = soon_ms;
    topic_look_up(r->loop, &t->lookup, done);
}

static void topic_set_metadata(struct read_topic *t, struct topic_metadata *metadata) {
    metadata_unref(t->metadata);
    t->metadata = metadata;
}

/* Refuses partitions that do not exist. Returns false if newer metadata may show a missing one. */
static bool topic_check_partitions(struct read_topic *t) {
    bool all = true;
    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        int32_t partition = p->call->partition;
        if (p->settled || (partition >= 0 && (uint32_t)partition < t->metadata->partitions_count))
            continue;
        all = false;
        if (partition < 0 || t->refreshed) {
            p->status = ST_NOT_FOUND;
            p->settled = true;
        }
    }
    return all;
}

/* ---- a round ---- */

static void topic_request(struct read_topic *t) {
    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        if (p->settled || p->call->offset >= 0)
            continue;
        p->status = ST_OUT_OF_RANGE;
        p->settled = true;
    }
    if (metadata_fetches(t->metadata))
        topic_fetch(t);
    else
        topic_poll(t);
}

/* Uses a FetchMessages that still waits at the server, from an earlier round. False: there is none. */
static bool topic_use_long_wait(struct read_topic *t) {
    if (t->reading->call->comes_back)
        long_wait_find(t);
    if (!t->wait)
        return false;
    if (long_wait_is_answered(t)) {
        long_wait_take(t);
        if (!fetch_take(t))
            return false;
    } else { /* the server has no new messages */
        for (int32_t i = 0; i < t->parts_count; i++) {
            t->parts[i].settled = t->parts[i].answered = true;
            t->parts[i].end = t->parts[i].call->offset;
        }
    }
    read_topic_done(t);
    return true;
}

static void topic_begin(struct read_topic *t) {
    if (t->kept) {
        t->kept = false;
        read_topic_done(t);
        return;
    }
    t->refreshed = false;
    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        p->status = ST_OK;
        p->settled = p->answered = p->unclear = false;
        p->end = -1;
        p->page = (struct message_page){.messages = BYTES_NULL};
    }
    if (topic_use_long_wait(t))
        return;
    t->any_age = topic_takes_any_age(t);
    if (t->metadata && t->any_age && topic_check_partitions(t))
        topic_request(t);
    else
        topic_refresh_metadata(t, t->any_age ? 0 : loop_now_ms(t->reading->loop->loop) - METADATA_FRESH_MS,
                               read_on_metadata);
}

static void read_on_metadata(struct op *op) {
    struct read_topic *t = container_of(op, struct read_topic, lookup.op);
    int64_t now = loop_now_ms(t->reading->loop->loop);
    bool no_answer = op->status == ST_UNAVAILABLE || op->status == ST_TIMED_OUT;
    struct topic_metadata *old = no_answer ? topic_old_metadata(t) : NULL;
    if (old) {
        metadata_ref(old);
        topic_set_metadata(t, old);
        for (int32_t i = 0; i < t->parts_count; i++)
            t->parts[i].ask_anyway = true;
        topic_request(t);
        return;
    }
    if (op->status) {
        read_topic_fail(t, op->status);
        read_topic_done(t);
        return;
    }
    topic_set_metadata(t, t->lookup.metadata);
    if (t->any_age && !topic_takes_any_age(t) && t->metadata->requested_ms < now - METADATA_FRESH_MS) {
        t->any_age = false;
        topic_refresh_metadata(t, now - METADATA_FRESH_MS, read_on_metadata);
    } else if (!topic_check_partitions(t) && !t->refreshed) {
        t->refreshed = true;
        topic_refresh_metadata(t, now, read_on_metadata);
    } else {
        topic_request(t);
    }
}

void read_topic_refresh(struct read_topic *t) {
    t->refreshed = true;
    metadata_invalidate(t->reading->loop->bridge, t->metadata->name);
    topic_refresh_metadata(t, loop_now_ms(t->reading->loop->loop), read_on_metadata);
}

static void part_end(struct read_part *p, enum status st) {
    p->status = st == ST_NOT_FOUND && p->call->topic.len < 0 ? ST_UNKNOWN_ID : st; /* D2-20 */
    p->settled = true;
}

void read_part_fail(struct read_part *p, enum status st) {
    part_end(p, st);
    if (st == ST_NOT_FOUND)
        metadata_invalidate(p->topic->reading->loop->bridge, p->topic->metadata->name);
}

void read_topic_fail(struct read_topic *t, enum status st) {
    for (int32_t i = 0; i < t->parts_count; i++)
        if (!t->parts[i].settled)
            part_end(&t->parts[i], st);
    if (st == ST_NOT_FOUND && t->metadata)
        metadata_invalidate(t->reading->loop->bridge, t->metadata->name);
}

/* ---- what an answer means ---- */

void read_part_answer(struct read_part *p, const struct message_page *page) {
    struct read_topic *t = p->topic;
    int64_t offset = p->call->offset;
    p->settled = p->answered = true;
    p->page = *page;
    if (page->last_offset >= INT64_MAX)
        p->page.last_offset = INT64_MAX - 1;
    p->end = (int64_t)p->page.last_offset + 1;
    if (page->count > 0) {
        struct page_iter messages = {.left = page->messages};
        struct iggy_message m;
        uint64_t first;
        t->message_bytes = page->messages.len > 0 ? page->messages.len / (int64_t)page->count + 1 : 0;
        p->unconfirmed = false;
        /* page_next skips malformed messages; the first batch must have a good one. */
        if (page_next(&messages, &m, &first) ||
            messages.left.len + messages.batch.size_bytes < page->messages.len) {
            p->status = ST_REFUSED;
        } else if (first > (uint64_t)offset && !t->reading->loop->bridge->settings.read_below_start) {
            p->status = ST_OUT_OF_RANGE; /* D2-23, D2-24 */
            p->page.messages = BYTES_NULL;
        }
        return;
    }
    p->page.messages = BYTES_NULL;
    p->unconfirmed = p->woken;
    if (page->last_offset > 0) {
        p->unclear = offset > p->end || (offset < p->end && !t->has_messages);
    } else { /* the partition is empty, or has only the message 0 */
        p->end = offset;
        p->unclear =
            offset > 1 || (offset == 1 && t->metadata->partitions[p->call->partition].messages_count == 0);
    }
}

/*
 * Decides an unclear answer by newer metadata (D2-24, D2-25). Iggy 0.11 also shows an end of 0 or 1 for a partition that it is loading, so
 * an offset beyond that end is not out of range (D2-26).
 */
static void part_judge(struct read_part *p, const struct topic_metadata *metadata) {
    int64_t offset = p->call->offset;
    if ((uint32_t)p->call->partition >= metadata->partitions_count) {
        p->status = ST_NOT_FOUND;
        return;
    }
    const struct partition_metadata *seen = &metadata->partitions[p->call->partition];
    bool loading = metadata->version < IGGY_0_12_0 && metadata_end(seen) <= 1;
    bool was_below = p->page.last_offset > 0 && offset <= (int64_t)p->page.last_offset;
    p->end = metadata_end(seen);
    if (offset > p->end)
        p->status = loading ? ST_UNAVAILABLE : ST_OUT_OF_RANGE;
    else if (offset < metadata_start(seen) && !p->topic->reading->loop->bridge->settings.read_below_start)
        p->status = ST_OUT_OF_RANGE;
    else if (offset < p->end && offset >= metadata_start(seen) && was_below)
        p->status = ST_UNAVAILABLE;
}

static void read_on_newer_metadata(struct op *op) {
    struct read_topic *t = container_of(op, struct read_topic, lookup.op);
    if (!op->status)
        topic_set_metadata(t, t->lookup.metadata);
    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        if (p->unclear && op->status)
            p->status = op->status;
        else if (p->unclear)
            part_judge(p, t->metadata);
        p->unclear = false;
    }
    read_topic_done(t);
}

/* Call this when a topic is done. After the last one, unclear answers are decided, and then the messages are converted. */
static void reading_advance(struct reading *r) {
    if (--r->waiting > 0)
        return;
    bool decided = r->judging;
    r->judging = true;
    r->waiting = 1;
    for (int32_t i = 0; !decided && i < r->topics_count; i++) {
        struct read_topic *t = &r->topics[i];
        bool unclear = false;
        for (int32_t k = 0; k < t->parts_count; k++)
            unclear |= t->parts[k].unclear;
        if (!unclear)
            continue;
        r->waiting++;
        topic_refresh_metadata(t, loop_now_ms(r->loop->loop), read_on_newer_metadata);
    }
    if (--r->waiting == 0)
        read_map(r);
}

void read_topic_done(struct read_topic *t) {
    /* topic_look_up checks the user, but the metadata or the answer may come from an earlier request. */
    struct topic_use use = {t->reading->call->user, ACTION_POLL};
    enum status st = t->metadata ? facts_may(use, &t->metadata->facts) : ST_OK;
    for (int32_t i = 0; st && i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        p->status = st;
        p->settled = true;
        p->unclear = false;
        p->page.messages = BYTES_NULL;
    }
    reading_advance(t->reading);
}

/* ---- messages to records ---- */

static void part_map(struct read_part *p, struct message_map *map, int64_t bytes_max, bool skip) {
    struct bytes left = p->page.messages;
    enum status st = ST_OK;
    map->skipped_count = 0;
    message_map_init(map, &p->buffer, p->call->offset, skip);
    while (!st && left.len > 0) {
        struct iggy_batch b;
        st = iggy_batch_read(left, true, &b) ? ST_BAD_RECORD : message_map_add(map, &b, bytes_max);
        if (!st)
            left = (struct bytes){left.ptr + b.size_bytes, left.len - b.size_bytes};
    }
    p->skipped_count = map->skipped_count;
    enum status finished = message_map_finish(map, &p->batch);
    if (!finished) {
        p->end = map->next_offset > p->end ? map->next_offset : p->end;
        return;
    }
    p->batch = BYTES_NULL;
    if (finished != ST_NOT_FOUND)
        st = finished;
    if (st != ST_OK && st != ST_OVER_BUDGET)
        p->status = st == ST_BAD_RECORD ? ST_REFUSED : st;
}

/* Any thread. The first records of the call are returned even if they exceed the limits (KIP-74). */
static void reading_map(struct reading *r) {
    struct message_map map = {0};
    bool skip = r->loop->bridge->settings.skip_unmappable;
    int64_t bytes = 0;
    for (int32_t i = 0; i < r->parts_count; i++) {
        struct read_part *p = &r->parts[i];
        int64_t left = r->call->bytes_max - bytes;
        if (p->status || p->page.messages.len <= 0 || (bytes > 0 && left <= 0))
            continue;
        left = left < p->call->bytes_max ? left : p->call->bytes_max;
        part_map(p, &map, left > 0 ? left : 0, skip);
        if (bytes > 0 && p->batch.len > left)
            p->batch = BYTES_NULL;
        bytes += p->batch.len > 0 ? p->batch.len : 0;
    }
    message_map_release(&map);
}

static void part_finish(struct read_part *p) {
    struct backend_read_part *call = p->call;
    if (p->skipped_count > 0)
        log_line_limited(LOG_WARN, "bridge", "messages skipped that can't be Kafka records",
                         LSTR("topic", p->topic->metadata->name), LINT("partition", call->partition),
                         LINT("messages", p->skipped_count));
    else if (p->status == ST_UNMAPPABLE)
        log_line_limited(LOG_WARN, "bridge", "a message that can't be a Kafka record stops the partition",
                         LSTR("topic", p->topic->metadata->name), LINT("partition", call->partition),
                         LINT("offset", call->offset));
    if (p->status == ST_TIMED_OUT || p->status == ST_CANCELED || p->status == ST_NO_MEMORY)
        p->status = ST_UNAVAILABLE; /* D2-27 */
    call->status = p->status;
    call->start_offset = -1;
    call->high_watermark = p->status ? -1 : p->end;
    p->ask_anyway = p->woken = false;
    if (p->status || p->batch.len <= 0)
        return;
    call->records = &p->batch;
    call->records_count = 1;
    call->bytes = p->batch.len;
    p->topic->reading->call->bytes += call->bytes;
}

static void read_finish(struct reading *r) {
    for (int32_t i = 0; i < r->topics_count; i++)
        topic_drop_answer(&r->topics[i]);
    for (int32_t i = 0; i < r->parts_count; i++)
        part_finish(&r->parts[i]);
    op_complete(&r->call->op, ST_OK);
}

static void read_work(struct work *w) {
    struct reading *r = container_of(w, struct reading, work);
    reading_map(r);
    loop_post(&r->mapped);
}

static void read_on_mapped(struct op *op) {
    read_finish(container_of(op, struct reading, mapped));
}

int64_t reading_bytes(const struct reading *r) {
    int64_t bytes = 0;
    for (int32_t i = 0; i < r->parts_count; i++)
        bytes += r->parts[i].page.messages.len > 0 ? r->parts[i].page.messages.len : 0;
    return bytes;
}

static void read_map(struct reading *r) {
    if (reading_bytes(r) > MAP_INLINE_BYTES) {
        op_init(&r->mapped, r->loop->loop, read_on_mapped);
        work_submit(WORK_RECORDS, &r->work, read_work);
        return;
    }
    reading_map(r);
    read_finish(r);
}

void iggy_read_op(struct backend *backend, struct backend_read *call) {
    struct reading *r = call->backend_state;
    op_start(&call->op, NULL);
    if (!r)
        r = reading_new(bridge_here(bridge_of(backend)), call);
    if (!r) {
        for (int32_t i = 0; i < call->parts_count; i++) {
            struct backend_read_part *p = &call->parts[i];
            p->status = ST_UNAVAILABLE;
            p->high_watermark = p->start_offset = -1;
        }
        op_complete(&call->op, ST_OK);
        return;
    }
    call->backend_state = r;
    reading_drop_records(r);
    r->judging = false;
    r->waiting = r->topics_count + 1;
    for (int32_t i = 0; i < r->topics_count; i++)
        topic_begin(&r->topics[i]);
    reading_advance(r);
}
