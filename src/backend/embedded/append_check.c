/* Checks a batch before it is written, and gives it the form that is stored. */
#include "backend/embedded/append.h"
#include "backend/embedded/convert.h"
#include "base/clock.h"
#include "mapping/message_map.h"
#include "net/loop.h"

#define REQUEST_CAPS 8 /* a request may decompress this many times the limit of a batch (D1-41) */
/* Up to this size a batch is decompressed without a reservation: each thread of the pool has one batch at a time. */
#define UNRESERVED_BYTES ((int64_t)4 << 20)

/* The bytes that a loop decompresses: of one batch, and between two polls of its sockets. */
#define LOOP_BATCH_BYTES_MAX ((int64_t)256 << 10)
#define LOOP_POLL_BYTES_MAX  ((int64_t)256 << 10) /* the last batch can exceed it */

static thread_local struct {
    uint64_t polls_count;
    int64_t bytes; /* since that poll, compressed and decompressed */
} decompressed;

static bool is_over_budget(struct append_call *call, const struct embedded_settings *settings) {
    return atomic_load(&call->used_bytes) > settings->batch_bytes_max * REQUEST_CAPS ||
           atomic_load(&call->used_slots) > settings->slots_max * REQUEST_CAPS;
}

/* Set the timestamp of a good batch: the greatest of its records, or now (D1-12). */
static enum status set_time(const struct partition_writer *w, struct append_item *item,
                            const struct batch_report *report) {
    item->max_timestamp = report->max_timestamp;
    if (w->rules.append_time && report->batch.log_append_time) {
        item->part->reason = "A producer can't say when its records are appended";
        return ST_BAD_TIMESTAMP;
    }
    if (w->rules.append_time) {
        item->max_timestamp = item->part->append_ms = clock_wall_ms();
        batch_set_append_time(item->batch, item->size_bytes, item->max_timestamp);
    } else if (report->max_timestamp != report->batch.max_timestamp) {
        batch_set_max_timestamp(item->batch, item->size_bytes, report->max_timestamp);
    }
    return ST_OK;
}

/* Compress a good batch again if the topic has another codec (D1-16). */
static enum status recode(const struct partition_writer *w, struct append_item *item,
                          const struct batch_report *report) {
    if (!w->rules.recodes || w->rules.codec == report->batch.codec)
        return ST_OK;
    enum status st = batch_recode(item->batch, report->body, w->rules.codec, &item->recoded);
    if (!st && (int64_t)item->recoded.len > w->rules.message_bytes_max)
        st = ST_TOO_BIG;
    if (st == ST_TOO_BIG) {
        item->part->reason = "In the compression of the topic the batch is larger than is allowed";
        item->part->size_setting = "max.message.bytes";
    }
    if (st)
        return st;
    item->batch = item->recoded.ptr;
    item->size_bytes = (int32_t)item->recoded.len;
    return ST_OK;
}

/*
 * Call batch_check. The few batches that are larger than UNRESERVED_BYTES after decompression are checked a second time, with reserved memory that the
 * caller releases. ST_OVER_BUDGET: there is too little memory now.
 */
static enum status check_with_budget(const struct embedded_settings *settings, struct bytes records,
                                     struct batch_limits *limits, struct scratch *scratch,
                                     struct batch_report *report, int64_t *reserved_out) {
    const int64_t most = settings->batch_bytes_max;
    const int64_t unreserved = most < UNRESERVED_BYTES ? most : UNRESERVED_BYTES;
    *reserved_out = 0;
    limits->bytes_max = records.len > unreserved ? records.len : unreserved;
    enum status st = batch_check(records, limits, scratch, report);
    if (st != ST_TOO_BIG || limits->bytes_max >= most)
        return st;
    if (!budget_grow(settings->budget, most)) {
        report->reason = NULL;
        return ST_OVER_BUDGET;
    }
    *reserved_out = limits->bytes_max = most;
    return batch_check(records, limits, scratch, report);
}

/*
 * Call batch_check for a compressed batch. Each failure is ST_AGAIN: the lower limit may have caused it, so only
 * the pool can tell the client's error.
 */
static enum status check_on_loop(struct bytes records, struct batch_limits *limits, struct scratch *scratch,
                                 struct batch_report *report) {
    const uint64_t polls_count = loop_polls_count(loop_current());
    if (decompressed.polls_count != polls_count) {
        decompressed.polls_count = polls_count;
        decompressed.bytes = 0;
    }
    if (decompressed.bytes >= LOOP_POLL_BYTES_MAX)
        return ST_AGAIN;

    limits->bytes_max = LOOP_BATCH_BYTES_MAX;
    const enum status st = batch_check(records, limits, scratch, report);
    decompressed.bytes += records.len + (st ? LOOP_BATCH_BYTES_MAX : report->used_bytes);
    return st ? ST_AGAIN : ST_OK;
}

static bool is_compressed(struct bytes records) {
    struct batch b;
    return batch_read(records, &b) == ST_OK && b.codec != CODEC_NONE;
}

/* Check a Kafka batch and the request's budget (D1-6..D1-12, D1-40, D1-41), and convert it to the form that is stored. */
static enum status check_kafka(const struct partition_writer *w, struct append_item *item) {
    struct append_call *call = item->call;
    struct backend_append_part *part = item->part;
    const struct embedded_settings *settings = &w->backend->settings;
    if (is_over_budget(call, settings))
        return ST_OVER_BUDGET;
    if (part->records.len > w->rules.message_bytes_max) {
        part->reason = "The batch is larger than max.message.bytes of the topic";
        part->size_setting = "max.message.bytes";
        return ST_TOO_BIG;
    }
    struct batch_limits limits = {
        .slots_max = settings->slots_max,
        .zstd_allowed = call->append->zstd_allowed,
        .keys_required = w->rules.keys_required,
    };
    topic_rules_limit_times(&w->rules, clock_wall_ms(), &limits);
    part->timestamp_min = limits.timestamp_min;
    part->timestamp_max = limits.timestamp_max;

    struct batch_report report;
    struct scratch *scratch = scratch_of_thread();
    int64_t reserved = 0;
    if (!scratch)
        return ST_NO_MEMORY;

    assert(settings->batch_bytes_max >= LOOP_BATCH_BYTES_MAX);
    enum status st = loop_current() && is_compressed(part->records)
                         ? check_on_loop(part->records, &limits, scratch, &report)
                         : check_with_budget(settings, part->records, &limits, scratch, &report, &reserved);
    if (st == ST_AGAIN) {
        scratch_put_back(scratch);
        return st;
    }

    part->reason = report.reason;
    atomic_fetch_add(&call->used_bytes, report.used_bytes);
    atomic_fetch_add(&call->used_slots, report.used_slots);
    if (!st && is_over_budget(call, settings))
        st = ST_OVER_BUDGET;
    if (!st) {
        item->records_count = report.batch.last_offset_delta + 1;
        item->size_bytes = report.batch.size_bytes;
        st = set_time(w, item, &report);
    }
    if (!st)
        st = recode(w, item, &report);
    scratch_put_back(scratch);
    if (reserved > 0)
        budget_give(settings->budget, reserved);
    item->was_read = report.framed && st != ST_BAD_CODEC && st != ST_TOO_BIG;
    return st;
}

/* The caller has checked the Iggy batch already. */
static enum status check_iggy(struct append_item *item) {
    struct any_batch b;
    struct message_map map = {0};
    enum status st = any_batch_read(item->part->records, STORE_FORMAT_IGGY, &b);
    if (st || b.size_bytes != item->part->records.len)
        return ST_BAD_RECORD;
    item->was_read = true;
    item->records_count = b.numbered.count;
    item->size_bytes = b.size_bytes;
    item->append_us = b.iggy.base_timestamp_us = (uint64_t)clock_wall_us();
    st = message_map_max_time(&map, &b.iggy, &item->max_timestamp);
    message_map_release(&map);
    return st;
}

enum status append_item_check(const struct partition_writer *w, struct append_item *item) {
    if (clock_ms() >= item->call->append->deadline_ms)
        return ST_TIMED_OUT; /* D1-3 */
    return item_format(item) == STORE_FORMAT_IGGY ? check_iggy(item) : check_kafka(w, item);
}
