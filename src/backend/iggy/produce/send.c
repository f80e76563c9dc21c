/*
 *   send_start -> [first request of the connection: connect] -> topic_look_up -> memory -> convert, large batches in the work pool -> producer_flush
 *   producer_flush -> send_request -> send_on_answer -> send_finish -> send_end
 *                        ^-- topic_look_up <--+  once, if the partition has moved or was recreated
 *
 * A send that is repeated would reach the server after later ones. So after the first such answer, nothing more is sent until everything in
 * flight is answered (producer.draining). The server refuses batches that arrive before the repeated one. They are sent again as well.
 */
#include "backend/iggy/produce/producers.h"
#include "iggy/errors.h"
#include "mapping/record_map.h"
#include "net/loop.h"
#include "wire/records.h"

#define POOL_BYTES_MIN         (64 << 10) /* smaller batches are converted on the loop (D1-44, D1-47) */
#define RECORD_BYTES_MIN       64         /* memory that a record takes at least (D1-43) */
#define REQUEST_BATCHES_MAX    8          /* a request may use the limits of this many batches (D1-41) */
#define TARGET_BYTES_MAX       1024       /* names, partition and count before the batch */
#define CONFIRMATION_BYTES_MAX 512

static void send_on_metadata(struct op *op);
static void send_convert(struct producer_send *s);
static void send_request(struct producer_send *s);
static void send_on_answer(struct op *op);

static int64_t deadline_of(const struct producer_send *s) {
    return s->part->call->append->deadline_ms;
}

static int64_t now_of(const struct producer_send *s) {
    return loop_now_ms(s->producer->loop->loop);
}

static void send_end(struct producer_send *s, enum status st) {
    struct producer *p = s->producer;
    struct producer_part *part = s->part;
    if (p->preparing == s)
        p->preparing = NULL;
    if (s->reserved > 0)
        budget_give(s->budget, s->reserved);
    metadata_unref(s->metadata);
    iggy_request_release(&s->request);
    list_remove(&s->link);
    p->sends_count--;
    producers_return_send(p->loop->producers, s);
    producer_part_end(part, st);
    producer_flush(p);
    producer_run(p);
}

/* ---- preparing ---- */

static void send_look_up(struct producer_send *s, int64_t newer_than_ms) {
    const struct backend_append_part *part = s->part->part;
    s->lookup = (struct topic_lookup){.name = part->topic,
                                      .id = part->id,
                                      .newer_than_ms = newer_than_ms,
                                      .deadline_ms = deadline_of(s),
                                      .use = {s->part->call->append->user, ACTION_SEND}};
    topic_look_up(s->producer->loop, &s->lookup, send_on_metadata);
}

void send_start(struct producer_send *s) {
    s->phase = SEND_PREPARING;
    if (s->part->call->over_budget) {
        send_end(s, ST_OVER_BUDGET);
    } else if (now_of(s) >= deadline_of(s)) {
        send_end(s, ST_TIMED_OUT);
    } else {
        send_look_up(s, 0);
    }
}

static void send_on_memory(struct op *op) {
    struct producer_send *s = container_of(op, struct producer_send, memory.op);
    if (op->status) {
        s->reserved = 0;
        send_end(s, ST_TIMED_OUT);
    } else {
        send_convert(s);
    }
}

void send_on_late(struct producer_send *s) {
    op_cancel(&s->memory.op);
}

/* Large batches have a budget of their own, so that small ones need not wait for them (D1-43, D1-44). */
static void send_reserve(struct producer_send *s) {
    struct bridge *b = s->producer->loop->bridge;
    int64_t bytes_max = b->settings.batch_bytes_max;
    struct batch batch = {.codec = CODEC_NONE};
    if (batch_read(s->part->part->records, &batch) == ST_OK && batch.records_count > 0) {
        int64_t records_bytes = (int64_t)batch.records_count * RECORD_BYTES_MIN;
        s->reserved = batch.body.len > records_bytes ? batch.body.len : records_bytes;
    }
    if (batch.codec != CODEC_NONE || s->reserved > bytes_max)
        s->reserved = bytes_max;
    s->pooled = s->reserved >= POOL_BYTES_MIN || batch.codec != CODEC_NONE;
    s->budget = s->pooled ? b->decoding : b->decoding_small;
    if (budget_try(s->budget, s->reserved)) {
        send_convert(s);
        return;
    }
    op_init(&s->memory.op, s->producer->loop->loop, send_on_memory);
    budget_take(s->budget, &s->memory, s->reserved);
}

static void send_on_metadata(struct op *op) {
    struct producer_send *s = container_of(op, struct producer_send, lookup.op);
    int32_t partition = s->part->part->partition;
    int64_t fresh_ms = now_of(s) - METADATA_FRESH_MS;
    bool rerouted = s->phase == SEND_REROUTED;
    metadata_unref(s->metadata);
    s->metadata = op->status ? NULL : s->lookup.metadata;
    s->producer->rerouted_count -= rerouted;
    if (op->status) {
        send_end(s, op->status);
    } else if (partition >= 0 && (uint32_t)partition < s->metadata->partitions_count) {
        if (rerouted)
            send_request(s);
        else
            send_reserve(s);
    } else if (partition >= 0 && !rerouted && s->metadata->requested_ms < fresh_ms) {
        send_look_up(s, fresh_ms); /* the partition may be new */
    } else {
        send_end(s, ST_NOT_FOUND);
    }
}

/* ---- converting ---- */

/* Checks the batch, counts it towards the limits of the request (D1-6 .. D1-12, D1-40, D1-41), and converts it. */
static enum status batch_convert(struct producer_send *s, struct scratch *scratch) {
    const struct iggy_backend_settings *settings = &s->producer->loop->bridge->settings;
    struct producer_call *call = s->part->call;
    struct backend_append_part *part = s->part->part;
    struct batch_report report = {.reason = NULL};
    const struct batch_limits limits = {.bytes_max = settings->batch_bytes_max,
                                        .slots_max = settings->slots_max,
                                        .timestamp_max = INT64_MAX,
                                        .zstd_allowed = call->append->zstd_allowed};
    enum status st = batch_check(part->records, &limits, scratch, &report);
    part->reason = report.reason;
    call->used_bytes += report.used_bytes;
    call->used_slots += report.used_slots;
    call->over_budget = call->used_bytes > settings->batch_bytes_max * REQUEST_BATCHES_MAX ||
                        call->used_slots > settings->slots_max * REQUEST_BATCHES_MAX;
    if (st || call->over_budget)
        return st ? st : ST_OVER_BUDGET;
    struct bytes body = report.batch.body;
    if (report.batch.codec != CODEC_NONE)
        body = (struct bytes){scratch->ptr, (int32_t)scratch->len};
    st = records_to_messages(&report.batch, body, s->with_producer, &s->builder, &s->batch, &part->reason);
    if (st)
        return st;
    part->reason = NULL;
    s->body.target.messages_count = (uint32_t)report.batch.records_count;
    if (IGGY_HEADER_BYTES + TARGET_BYTES_MAX + (int64_t)s->batch.len <= settings->send_bytes_max)
        return ST_OK;
    part->reason = "The records are larger than one send to the Iggy server may be.";
    return ST_TOO_BIG;
}

/* On the loop or in the work pool. */
static void convert_run(struct producer_send *s) {
    struct scratch *scratch = scratch_of_thread();
    s->status = scratch ? batch_convert(s, scratch) : ST_NO_MEMORY;
    if (scratch)
        scratch_put_back(scratch);
}

static void convert_work(struct work *w) {
    struct producer_send *s = container_of(w, struct producer_send, work);
    convert_run(s);
    op_complete(&s->converted, ST_OK);
}

static void send_on_converted(struct op *op) {
    struct producer_send *s = container_of(op, struct producer_send, converted);
    struct producer *p = s->producer;
    int64_t bytes = s->status ? 0 : s->batch.len;
    s->part->call->converting = false;
    if (bytes > s->reserved)
        budget_force(s->budget, bytes - s->reserved);
    else
        budget_give(s->budget, s->reserved - bytes);
    s->reserved = bytes;
    if (s->status) {
        send_end(s, s->status);
        return;
    }
    s->phase = SEND_READY;
    producer_flush(p);
    producer_run(p);
}

static void send_convert(struct producer_send *s) {
    struct producer *p = s->producer;
    s->phase = SEND_CONVERTING;
    s->with_producer = iggy_cluster_version(p->loop->bridge->settings.cluster) >= IGGY_0_12_0;
    s->part->call->converting = true;
    p->preparing = NULL;
    if (!s->pooled) {
        convert_run(s);
        send_on_converted(&s->converted);
        return;
    }
    op_init(&s->converted, p->loop->loop, send_on_converted);
    op_start(&s->converted, NULL);
    work_submit(WORK_RECORDS, &s->work, convert_work);
    producer_run(p);
}

/* ---- sending ---- */

/* Whether an earlier send for the same partition is not finished. */
static bool send_follows_another(const struct producer_send *s) {
    for (struct link *l = s->producer->sends.next; l != &s->link; l = l->next) {
        const struct producer_send *before = container_of(l, struct producer_send, link);
        if (before->part->part->partition == s->part->part->partition &&
            str_equal(before->metadata->name, s->metadata->name))
            return true;
    }
    return false;
}

/* Whether an earlier batch of the producer has failed. Then this one must fail, too (G-6). */
static bool send_has_gap(const struct producer_send *s) {
    return sequence_gaps_before(&s->producer->loop->producers->gaps, s->part->call->append->connection,
                                s->part->part, now_of(s));
}

static void send_request(struct producer_send *s) {
    struct producer *p = s->producer;
    uint32_t partition = (uint32_t)s->part->part->partition;
    s->body.target.stream = iggy_by_name(s->metadata->stream);
    s->body.target.topic = iggy_by_name(s->metadata->topic);
    s->body.target.partitioning =
        (struct iggy_partitioning){.kind = IGGY_PARTITION_ID, .partition_id = partition};
    s->body.batch = s->batch;
    s->request = (struct iggy_request){.writer = p->client,
                                       .deadline_ms = deadline_of(s),
                                       .context = s->metadata->partitions[partition].context};
    s->phase = SEND_SENT;
    p->sent_count++;
    bridge_call(p->loop, &s->request, IGGY_CMD_send_messages, &s->body, send_on_answer);
}

/* The offset of the first record (D1-21); -1: the answer does not contain it. */
static int64_t base_offset_of(const struct iggy_request *r) {
    struct iggy_send_messages_res res;
    _Alignas(max_align_t) uint8_t memory[CONFIRMATION_BYTES_MAX];
    struct arena a;
    int64_t offset = -1;
    arena_init(&a, memory, sizeof memory, CONFIRMATION_BYTES_MAX);
    if (iggy_request_decode(r, &a, &res) == ST_OK && res.offset_known && res.confirmations_count > 0 &&
        res.confirmations[0].base_offset <= INT64_MAX)
        offset = (int64_t)res.confirmations[0].base_offset;
    arena_release(&a);
    return offset;
}

/* The partition has moved or was recreated. Another request may have refreshed the metadata already. */
static void route_invalidate(struct producer_send *s) {
    struct bridge_loop *l = s->producer->loop;
    if (metadata_cached(l, s->metadata->name, NULL) == s->metadata)
        metadata_invalidate(l->bridge, s->metadata->name);
}

/* Whether the server refused the batch because an earlier one is missing. */
static bool send_is_out_of_order(const struct producer_send *s) {
    uint32_t code = s->request.op.status == ST_OK ? s->request.code : 0;
    return code == IGGY_ERR_PRODUCER_SEQUENCE_OUT_OF_ORDER || code == IGGY_ERR_PRODUCER_UNKNOWN;
}

static void send_finish(struct producer_send *s, enum status st) {
    struct bridge *b = s->producer->loop->bridge;
    bool checked = st || s->with_producer; /* by the server; 0.11 does not check sequence numbers */
    if ((!checked || send_is_out_of_order(s)) && send_has_gap(s))
        st = ST_TIMED_OUT;
    if (!st) {
        int64_t base = s->part->part->base_offset = base_offset_of(&s->request);
        bridge_appended(b, s->metadata, s->part->part->partition,
                        base < 0 ? -1 : base + s->body.target.messages_count);
    } else if (st == ST_NOT_FOUND || iggy_error_retry(s->request.code) == IGGY_RETRY_NEW_ROUTE) {
        route_invalidate(s);
    }
    if (st == ST_TIMED_OUT && s->request.may_have_landed)
        counter_add(&s->producer->loop->metrics.sends_in_doubt, 1);
    send_end(s, st);
}

/* send_end calls this function again, so it returns after each send that ends. */
void producer_flush(struct producer *p) {
    p->draining = p->draining && p->sent_count + p->rerouted_count > 0;
    for (struct link *l = p->sends.next; l != &p->sends; l = l->next) {
        struct producer_send *s = container_of(l, struct producer_send, link);
        if (s->phase == SEND_EARLY && !send_follows_another(s)) {
            send_finish(s, ST_OK);
            return;
        }
    }
    for (struct link *l = p->sends.next; l != &p->sends && !p->draining; l = l->next) {
        struct producer_send *s = container_of(l, struct producer_send, link);
        if (s->phase == SEND_SENT || s->phase == SEND_EARLY)
            continue;
        if (s->phase != SEND_READY)
            break;
        if (send_has_gap(s) && !send_follows_another(s)) {
            send_end(s, ST_TIMED_OUT);
            return;
        }
        send_request(s);
    }
}

static void send_on_answer(struct op *op) {
    struct producer_send *s = container_of(op, struct producer_send, request.op);
    struct producer *p = s->producer;
    bool late = now_of(s) >= deadline_of(s);
    bool new_route = op->status == ST_OK && iggy_error_retry(s->request.code) == IGGY_RETRY_NEW_ROUTE;
    p->sent_count--;
    if (new_route && !s->rerouted && !late) {
        s->rerouted = true;
        s->phase = SEND_REROUTED;
        p->rerouted_count++;
        p->draining = true;
        route_invalidate(s);
        iggy_request_release(&s->request);
        send_look_up(s, s->metadata->requested_ms);
        return;
    }
    if (send_is_out_of_order(s) && send_follows_another(s)) { /* send it again after the earlier ones */
        if (late) {
            send_end(s, ST_TIMED_OUT);
            return;
        }
        iggy_request_release(&s->request);
        s->phase = SEND_READY;
        p->draining = true;
        producer_flush(p);
        return;
    }
    enum status st = bridge_status(&s->request, IGGY_CALL_SEND);
    if (!st && send_follows_another(s)) { /* G-6 */
        s->phase = SEND_EARLY;
        producer_flush(p);
    } else {
        send_finish(s, st);
    }
}
