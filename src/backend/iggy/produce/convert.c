/*
 *   conversion_start -> [wait for memory] -> conversion_begin -> [work pool] -> conversion_finish
 *
 * The size of a compressed batch is known only afterwards. So it first gets a trial with a small limit. If
 * that fails, the conversion is freed, and the lane starts another one with the memory of the largest batch.
 */
#include "backend/iggy/core/abilities.h"
#include "backend/iggy/produce/lanes.h"
#include "base/mem.h"
#include "mapping/record_map.h"
#include "net/loop.h"
#include "wire/records.h"

#define POOL_BYTES_MIN      (128 << 10) /* smaller batches are converted on the loop (D1-44, D1-47) */
#define RECORD_BYTES_MIN    64          /* memory that a record takes at least (D1-43) */
#define REQUEST_BATCHES_MAX 8           /* a request may use the limits of this many batches (D1-41) */
#define TRIALS_PER_BATCH    16          /* a trial reserves batch_bytes_max divided by this (D1-43) */

static struct bridge_loop *loop_of(const struct conversion *c) {
    return c->part->call->producer->loop;
}

static bool call_is_over_budget(const struct producer_call *call) {
    const struct iggy_backend_settings *settings = &call->producer->loop->bridge->settings;
    return call->used_bytes > settings->batch_bytes_max * REQUEST_BATCHES_MAX ||
           call->used_slots > settings->slots_max * REQUEST_BATCHES_MAX;
}

/* ---- on the loop or in the work pool ---- */

/* D1-6 .. D1-12, D1-40 */
static enum status batch_convert(struct conversion *c, struct scratch *scratch) {
    const struct iggy_backend_settings *settings = &loop_of(c)->bridge->settings;
    struct backend_append_part *part = c->part->part;
    struct batch_report report = {.reason = NULL};
    const struct batch_limits limits = {.bytes_max = c->is_trial ? c->reserved : settings->batch_bytes_max,
                                        .slots_max = settings->slots_max,
                                        .timestamp_min = part->timestamp_min,
                                        .timestamp_max = part->timestamp_max,
                                        .zstd_allowed = c->part->call->append->zstd_allowed};

    if (c->part->is_too_big) {
        part->reason = "The batch is larger than max.message.bytes of the topic";
        part->size_setting = "max.message.bytes";
        return ST_TOO_BIG;
    }

    enum status st = batch_check(part->records, &limits, scratch, &report);
    part->reason = report.reason;
    c->used_bytes = report.used_bytes;
    c->used_slots = report.used_slots;
    if (st)
        return st;

    struct bytes body = report.batch.body;
    if (report.batch.codec != CODEC_NONE)
        body = (struct bytes){scratch->ptr, (int32_t)scratch->len};

    /* A join changes the checksums, so a batch that is likely to be joined is hashed only then. */
    c->builder.is_unsealed = body.len < WINDOW_BYTES_MIN / 2;
    st = records_to_messages_at(&report.batch, body, c->with_producer, part->append_ms, c->producer_key,
                                &c->builder, &c->bytes, &part->reason);
    if (st)
        return st;

    if (SEND_HEAD_BYTES_MAX + (int64_t)c->bytes.len > settings->send_bytes_max) {
        part->reason =
            "The records are larger than one send to the Iggy server may be (IGGY_MAX_MESSAGE_SIZE).";
        part->size_setting = "IGGY_KAFKA_IGGY_MAX_MESSAGE_SIZE";
        return ST_TOO_BIG;
    }
    part->reason = NULL;
    return iggy_batch_read(c->bytes, c->with_producer, &c->batch);
}

static enum status conversion_run(struct conversion *c) {
    struct scratch *scratch = scratch_of_thread();
    if (!scratch)
        return ST_NO_MEMORY;

    enum status st = batch_convert(c, scratch);
    scratch_put_back(scratch);
    return st;
}

static void conversion_work(struct work *w) {
    struct conversion *c = container_of(w, struct conversion, work);
    op_complete(&c->done, conversion_run(c));
}

/* ---- on the loop ---- */

/* Counts the batch towards the limits of its request, and keeps the memory that it really has. */
static void conversion_finish(struct conversion *c, enum status st) {
    struct producer_call *call = c->part->call;
    if (!c->part->is_counted) {
        call->used_bytes += c->used_bytes;
        call->used_slots += c->used_slots;
        c->part->is_counted = true;
    }
    c->status = !st && call_is_over_budget(call) ? ST_OVER_BUDGET : st;
    c->phase = CONVERSION_DONE;
    c->goes_alone = c->batch.producer.present && !retries_allow_joined_stamps(loop_of(c)->bridge);

    if (c->status)
        iggy_batch_builder_release(&c->builder);
    int64_t bytes = c->status ? 0 : c->bytes.len;
    if (bytes > c->reserved)
        budget_force(c->budget, bytes - c->reserved);
    else
        budget_give(c->budget, c->reserved - bytes);
    c->reserved = bytes;
}

/* Whatever the cause was, the next conversion finds the client's error, under the real limits. */
static void trial_fail(struct producer_part *part) {
    assert(part->conversion->is_trial);
    part->call->has_failed_trial = true;
    part->part->reason = NULL;
    part->conversion->phase = CONVERSION_DONE;
    conversion_drop(part);
}

static void conversion_on_done(struct op *op) {
    struct conversion *c = container_of(op, struct conversion, done);
    struct producer_part *part = c->part;

    if (c->is_trial && op->status)
        trial_fail(part);
    else
        conversion_finish(c, op->status);

    if (loop_now_ms(part->call->producer->loop->loop) >= part->call->append->deadline_ms)
        lane_on_late(part);
    else
        lane_run(part->lane);
}

static void conversion_begin(struct conversion *c) {
    retries_prepare(c);
    c->phase = CONVERSION_RUNNING;
    c->with_producer = protocol_has_producers(iggy_cluster_version(loop_of(c)->bridge->settings.cluster));

    if (call_is_over_budget(c->part->call)) {
        conversion_finish(c, ST_OVER_BUDGET);
    } else if (!c->is_pooled) {
        conversion_finish(c, conversion_run(c));
    } else {
        op_init(&c->done, loop_of(c)->loop, conversion_on_done);
        op_start(&c->done, NULL);
        work_submit(WORK_RECORDS, &c->work, conversion_work);
    }
}

static void conversion_on_memory(struct op *op) {
    struct conversion *c = container_of(op, struct conversion, memory.op);
    struct producer_part *part = c->part;

    if (op->status) {
        c->reserved = 0;
        conversion_finish(c, ST_TIMED_OUT);
    } else if (c->is_trial && part->call->has_failed_trial) {
        trial_fail(part);
    } else {
        conversion_begin(c);
    }
    lane_run(part->lane);
}

/* Large batches have a budget of their own, so that small ones need not wait for them (D1-43, D1-44). */
static void conversion_plan(struct conversion *c, const struct bridge *b) {
    struct batch batch = {.codec = CODEC_NONE};
    if (batch_read(c->part->part->records, &batch) == ST_OK && batch.records_count > 0) {
        int64_t records_bytes = (int64_t)batch.records_count * RECORD_BYTES_MIN;
        c->reserved = batch.body.len > records_bytes ? batch.body.len : records_bytes;
    }

    /* A request gets no trial after one has failed, which limits the work that is done twice. */
    const int64_t trial_bytes = b->settings.batch_bytes_max / TRIALS_PER_BATCH;
    c->is_trial = batch.codec != CODEC_NONE && c->reserved <= trial_bytes && !c->part->call->has_failed_trial;
    if (c->is_trial)
        c->reserved = trial_bytes;
    else if (batch.codec != CODEC_NONE || c->reserved > b->settings.batch_bytes_max)
        c->reserved = b->settings.batch_bytes_max;

    c->is_pooled = c->reserved >= POOL_BYTES_MIN || batch.codec != CODEC_NONE;
    c->budget = c->is_pooled ? b->decoding : b->decoding_small;
}

bool conversion_start(struct producer_part *part, bool is_ahead) {
    const struct bridge *b = part->call->producer->loop->bridge;
    struct conversion *c = mem_take_zeroed(1, sizeof *c);
    assert(!part->conversion);
    if (!c)
        return false;

    c->part = part;
    conversion_plan(c, b);

    /* This much stays for the first batches of other lanes. */
    int64_t kept_bytes = c->is_pooled ? b->settings.batch_bytes_max : b->settings.batch_bytes_max / 2;
    bool may_take = !is_ahead || budget_free_bytes(c->budget) - c->reserved >= kept_bytes;

    if (may_take && budget_try(c->budget, c->reserved)) {
        conversion_begin(c);
    } else if (is_ahead) {
        mem_free(c);
        return false;
    } else {
        op_init(&c->memory.op, loop_of(c)->loop, conversion_on_memory);
        budget_take(c->budget, &c->memory, c->reserved);
    }
    part->conversion = c;
    return true;
}

void conversion_drop(struct producer_part *part) {
    struct conversion *c = part->conversion;
    if (!c)
        return;

    assert(c->phase >= CONVERSION_DONE && !c->row);
    part->conversion = NULL;
    iggy_batch_builder_release(&c->builder);
    budget_give(c->budget, c->reserved);
    mem_free(c);
}
