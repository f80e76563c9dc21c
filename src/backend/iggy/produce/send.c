/*
 *   lane_send -> send_request -> send_on_answer -> send_end
 *                    ^-- topic_look_up <--+  once, if the partition has a new history
 *
 * The router repeats all other refusals that may pass.
 */
#include "backend/iggy/fetch/fetch.h"
#include "backend/iggy/produce/lanes.h"
#include "iggy/errors.h"

/* A write has the deadline of its first part. Those that join it lose at most this much of their time. */
#define JOINED_LOSS_MS_MAX 1000

static void send_on_answer(struct op *op);

static int64_t deadline_of(const struct producer_part *part) {
    return part->call->append->deadline_ms;
}

/* ---- joining (G-7) ---- */

static bool part_may_join(const struct producer_part *first, struct producer_part *part) {
    const struct conversion *c = part->conversion;
    int64_t loss_ms = deadline_of(part) - deadline_of(first);

    return c && c->phase == CONVERSION_DONE && !c->status && !c->goes_alone &&
           !first->conversion->goes_alone &&
           uuid_equal(&part->metadata->facts.id, &first->metadata->facts.id) && loss_ms >= 0 &&
           loss_ms <= JOINED_LOSS_MS_MAX && part_refusal(part) == ST_OK;
}

static uint64_t batch_latest_us(const struct iggy_batch *batch) {
    struct iggy_messages_iter it;
    struct iggy_message m;
    uint32_t delta_us = 0;

    iggy_messages_init(&it, batch);
    while (iggy_messages_next(&it, &m) == ST_OK)
        delta_us = m.timestamp_delta_us > delta_us ? m.timestamp_delta_us : delta_us;
    return batch->origin_timestamp_us + delta_us;
}

/* The first parts of a lane that fit into one batch of Iggy. */
struct join {
    int32_t count;
    int64_t bytes;
    uint64_t earliest_us, latest_us;
};

/* False: it does not fit. */
static bool join_add(struct join *j, const struct iggy_batch *batch, int64_t bytes_max) {
    if (j->bytes + batch->frames.len > bytes_max)
        return false;

    uint64_t earliest_us = batch->origin_timestamp_us, latest_us = batch_latest_us(batch);
    earliest_us = earliest_us < j->earliest_us ? earliest_us : j->earliest_us;
    latest_us = latest_us > j->latest_us ? latest_us : j->latest_us;
    if (latest_us - earliest_us > IGGY_BATCH_SPAN_US_MAX)
        return false;

    *j = (struct join){j->count + 1, j->bytes + batch->frames.len, earliest_us, latest_us};
    return true;
}

static struct join join_plan(const struct lane *lane) {
    const struct producer_part *first = lane_first(lane);
    struct producer_part *part = lane_after(lane, &first->link);
    struct join j = {.bytes = IGGY_BATCH_HEADER_BYTES, .earliest_us = UINT64_MAX};
    int64_t bytes_max = lane->producer->loop->bridge->settings.send_bytes_max - SEND_HEAD_BYTES_MAX;
    bytes_max = bytes_max < JOINED_BYTES_MAX ? bytes_max : JOINED_BYTES_MAX;

    for (; part && part_may_join(first, part); part = lane_after(lane, &part->link)) {
        if (j.count == 0 && !join_add(&j, &first->conversion->batch, bytes_max))
            break;

        struct join longer = j;
        if (!join_add(&longer, &part->conversion->batch, bytes_max) || !retries_may_join(part))
            break;
        j = longer;
    }
    return j;
}

static enum status messages_copy(const struct iggy_batch *batch, struct iggy_batch_builder *to) {
    struct iggy_messages_iter it;
    struct iggy_message m;

    iggy_messages_init(&it, batch);
    while (iggy_messages_next(&it, &m) == ST_OK) {
        uint8_t *body;
        enum status st = iggy_batch_builder_add(to, &m.id, batch->origin_timestamp_us + m.timestamp_delta_us,
                                                m.payload.len, m.headers.len, &body);
        if (st)
            return st;
        memcpy(body, m.payload.ptr, (size_t)m.payload.len + (size_t)m.headers.len);
    }
    return ST_OK;
}

/* Adds further parts to the write. Without memory for that, the first one goes alone. */
static void send_join(struct lane *lane) {
    const struct join j = join_plan(lane);
    if (j.count < 2)
        return;

    const struct producer_part *part = lane_first(lane);
    enum status st = iggy_batch_builder_init(&lane->joined, j.earliest_us, (size_t)j.bytes);
    for (int32_t i = 0; !st && i < j.count; i++, part = lane_after(lane, &part->link))
        st = messages_copy(&part->conversion->batch, &lane->joined);

    if (st) {
        part = lane_after(lane, &lane_first(lane)->link);
        for (int32_t i = 1; i < j.count; i++, part = lane_after(lane, &part->link))
            retries_end_write(part, false);
        return;
    }

    iggy_batch_builder_finish(&lane->joined, &lane->body.batch);
    ASSERT_ALWAYS(lane->body.batch.len == j.bytes);
    lane->body.target.messages_count = lane->joined.messages_count;
    lane->sent_count = j.count;
}

/* ---- the request ---- */

static void send_request(struct lane *lane) {
    const struct producer_part *first = lane_first(lane);
    lane->request = (struct iggy_request){.writer = lane->producer->writer,
                                          .deadline_ms = deadline_of(first),
                                          .context = first->metadata->partitions[lane->partition].context};
    bridge_call(lane->producer->loop, &lane->request, IGGY_CMD_send_messages, &lane->body, send_on_answer);
}

void lane_send(struct lane *lane) {
    const struct producer_part *part = lane_first(lane);
    assert(!lane->is_busy && part->conversion->phase == CONVERSION_DONE && !part->conversion->status);

    lane->body.target.stream = lane->place.stream;
    lane->body.target.topic = lane->place.topic;
    lane->body.target.partitioning =
        (struct iggy_partitioning){.kind = IGGY_PARTITION_ID, .partition_id = lane->place.partition_id};
    lane->body.target.messages_count = part->conversion->batch.messages_count;
    lane->body.batch = part->conversion->bytes;
    lane->sent_count = 1;
    send_join(lane);

    for (int32_t i = 0; i < lane->sent_count; i++, part = lane_after(lane, &part->link))
        part->conversion->phase = CONVERSION_SENT;
    lane->is_busy = true;
    lane->is_repeated = false;
    send_request(lane);
}

/* ---- the result ---- */

static void send_release(struct lane *lane) {
    iggy_request_release(&lane->request);
    iggy_batch_builder_release(&lane->joined);
    lane->is_busy = false;
    lane_run(lane);
}

/* Nothing of a joined write was stored, and not all parts may be to blame. Each is sent alone. */
static void send_split(struct lane *lane) {
    const struct producer_part *part = lane_first(lane);
    for (int32_t i = 0; i < lane->sent_count; i++, part = lane_after(lane, &part->link)) {
        part->conversion->phase = CONVERSION_DONE;
        part->conversion->goes_alone = true;
        retries_end_write(part, false);
    }
    send_release(lane);
}

static void send_end(struct lane *lane, enum status st) {
    int64_t offset = st ? -1 : iggy_request_base_offset(&lane->request);
    if (!st)
        bridge_appended(lane->producer->loop->bridge, lane_first(lane)->metadata, lane->partition,
                        &lane->request, offset, lane->body.target.messages_count);

    for (int32_t i = 0; i < lane->sent_count; i++) {
        struct producer_part *part = lane_first(lane);
        ASSERT_ALWAYS(part && part->conversion->phase == CONVERSION_SENT);
        part->part->base_offset = offset;
        if (offset >= 0)
            offset += part->conversion->batch.messages_count;
        retries_end_write(part, st == ST_OK);
        part_end(part, st);
    }
    send_release(lane);
}

static void send_on_metadata(struct op *op) {
    struct lane *lane = container_of(op, struct lane, lookup.op);
    struct producer_part *part = lane_first(lane);
    if (op->status) {
        send_end(lane, op->status);
        return;
    }

    metadata_unref(part->metadata);
    part->metadata = lane->lookup.metadata;
    if ((uint32_t)lane->partition < part->metadata->partitions_count)
        send_request(lane);
    else
        send_end(lane, ST_NOT_FOUND);
}

/* The topic may be another one now, so its id and the user's permission are checked again. */
static void send_look_up(struct lane *lane) {
    const struct producer_part *part = lane_first(lane);
    assert(lane->sent_count == 1);

    iggy_request_release(&lane->request);
    lane->is_repeated = true;
    lane->lookup = (struct topic_lookup){.name = part->part->topic,
                                         .id = part->part->id,
                                         .newer_than_ms = part->metadata->requested_ms,
                                         .deadline_ms = deadline_of(part),
                                         .use = {part->call->append->user, ACTION_SEND}};
    topic_look_up(lane->producer->loop, &lane->lookup, send_on_metadata);
}

/* D1-33, D1-34. Where the server has forgotten the outcome, sequence numbers make a repetition safe. */
static enum status send_status(const struct lane *lane) {
    const struct iggy_request *r = &lane->request;
    enum status st = bridge_status(r, IGGY_CALL_SEND);

    if (r->code == IGGY_ERR_REQUEST_TOO_OLD && lane_first(lane)->conversion->batch.producer.present)
        return ST_TIMED_OUT;
    return st == ST_UNAVAILABLE && r->may_have_landed ? ST_TIMED_OUT : st;
}

static void send_on_answer(struct op *op) {
    struct lane *lane = container_of(op, struct lane, request.op);
    struct bridge_loop *l = lane->producer->loop;
    const struct topic_metadata *metadata = lane_first(lane)->metadata;
    enum status st = send_status(lane);
    bool is_outdated = lane->request.code == IGGY_ERR_HISTORY_UNAVAILABLE;
    bool may_repeat = !lane->request.may_have_landed && !lane->is_repeated;

    /* Another request may have refreshed the metadata already. */
    if ((is_outdated || st == ST_NOT_FOUND) && metadata_cached(l, metadata->name, NULL) == metadata)
        metadata_invalidate(l->bridge, metadata->name);
    if (st == ST_TIMED_OUT && lane->request.may_have_landed)
        counter_add(&l->metrics.sends_in_doubt, lane->sent_count);

    if (may_repeat && lane->sent_count > 1 && (is_outdated || st == ST_TOO_BIG || st == ST_REFUSED))
        send_split(lane);
    else if (may_repeat && is_outdated)
        send_look_up(lane);
    else
        send_end(lane, st);
}
