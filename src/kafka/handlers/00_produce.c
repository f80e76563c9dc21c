/*
 * Produce, v3-v13: stores record batches.
 *
 *   produce_handle -> backend_append -> produce_on_stored: answer
 *
 * - Each partition has its own error code, in the order of the request. An error in one does not affect the others (D1-15, D1-20).
 * - acks 0 has no response. If a partition fails, the connection is closed instead, so that the client notices (D1-22).
 * - One record batch v2 for each partition (KIP-98). No transactions: a transactional id gets 35 for all partitions (D1-1).
 * - Versions 0-2 are listed but not served: the connection is closed (B-31, B-36). The stub is less strict.
 */
#include <inttypes.h>

#include "base/clock.h"
#include "kafka/brokers.h"
#include "kafka/errors.h"
#include "kafka/metrics.h"
#include "kafka/missing.h"
#include "kafka/request.h"
#include "kafka/topic_name.h"
#include "wire/records.h"

#define PRODUCE_WAIT_MS_MAX 20000 /* D1-3 */
#define STORAGE_ERROR_FROM  4
#define ZSTD_FROM           7
#define IDS_FROM            13
/* Refused records are named in batches of up to this size and number for a whole request. Other batches are refused without naming their records. */
#define NAMED_BYTES_MAX   ((int64_t)1 << 20) /* after decompression */
#define NAMED_RECORDS_MAX 10000

struct produce {
    struct request *request;
    struct backend_append append; /* a part for each partition of the request */
    struct produce_res out;
    int64_t named_bytes; /* of the batches whose refused records are named */
    int32_t named_records;
};

/* ---- the answer ---- */

static void produce_answer(struct produce *p, bool has_failed) {
    struct request *r = p->request;
    if (produce_in(r)->acks != 0) {
        produce_reply(r, &p->out);
    } else if (!has_failed) {
        request_no_reply(r);
    } else {
        failures_report(r, r->version, &p->out);
        request_close(r, "acks 0 and a partition failed");
    }
}

/* The text for each record for which its batch was refused (KIP-467): it is too late, or has no key. */
static struct str record_complaint(struct produce *p, const struct backend_append_part *part) {
    if (part->status == ST_BAD_TIMESTAMP)
        return STR("Timestamp is too far ahead of the server's clock");
    if (part->topic.len < 0)
        return STR("Compacted topic cannot accept message without key");
    struct str text = arena_printf(
        &p->request->arena, "Compacted topic cannot accept message without key in topic partition %.*s-%d",
        part->topic.len, part->topic.ptr, part->partition);
    return text.ptr ? text : STR_NULL;
}

static void produce_name_records(struct produce *p, const struct backend_append_part *part,
                                 struct produce_res_partition *out) {
    const struct str complaint = record_complaint(p, part);
    struct scratch scratch = {0};
    struct batch batch;
    struct bytes body;
    struct records_iter it;
    struct record record;
    if (batch_read(part->records, &batch) || batch.records_count > NAMED_RECORDS_MAX - p->named_records ||
        p->named_bytes >= NAMED_BYTES_MAX)
        return;
    p->named_records += batch.records_count;
    if (batch_records(&batch, NAMED_BYTES_MAX - p->named_bytes, &scratch, &body)) {
        p->named_bytes = NAMED_BYTES_MAX;
        goto done;
    }
    p->named_bytes += body.len;
    out->record_errors =
        arena_take_array(&p->request->arena, struct produce_res_record_error, batch.records_count);
    if (!out->record_errors)
        goto done;
    records_iter_init(&it, body, batch.records_count);
    for (int32_t i = 0; records_next(&it, &record) == ST_OK; i++) {
        const int64_t time = record_timestamp(&batch, &record);
        struct str text = complaint;
        if (part->status == ST_BAD_TIMESTAMP && timestamp_is_early(time, part->timestamp_min))
            text = STR("Timestamp is too far behind the server's clock");
        else if (part->status == ST_NO_KEY ? record.key.len >= 0 : time <= part->timestamp_max)
            continue;

        out->record_errors[out->record_errors_count++] =
            (struct produce_res_record_error){.batch_index = i, .batch_index_error_message = text};
    }

done:
    scratch_release(&scratch);
}

/* Gives the log the numbers and the setting behind the first refused batch. */
static void produce_explain(struct request *r, const struct backend_append_part *part, const int16_t *code) {
    struct failure_details *d = &r->failure;
    struct batch batch;
    if (d->code)
        return;

    const char *reason = part->reason ? part->reason : status_text(part->status);
    if (part->status == ST_TOO_BIG) {
        d->cause = arena_printf(&r->arena, "%s%s The request has %d bytes for the partition.", reason,
                                reason[strlen(reason) - 1] == '.' ? "" : ".", part->records.len);
        d->setting = part->size_setting ? part->size_setting : "IGGY_KAFKA_MAX_FRAME_SIZE";
    } else if (part->status == ST_BAD_REPLICAS) {
        d->cause = str_of(reason); /* a response before v8 has no message */
        d->setting = "IGGY_KAFKA_ACCEPT_VOLATILE";
    } else if (part->status == ST_NO_KEY) {
        d->cause = STR("A record has no key, and the topic is compacted.");
        d->setting = "cleanup.policy";
    } else if (part->status == ST_BAD_TIMESTAMP && !batch_read(part->records, &batch) &&
               !batch.log_append_time) {
        const bool is_ahead = batch.max_timestamp > part->timestamp_max;
        d->cause = arena_printf(&r->arena,
                                "A timestamp is too far %s the broker's clock. The batch has %" PRId64
                                ", and the clock shows %" PRId64 " ms.",
                                is_ahead ? "ahead of" : "behind",
                                is_ahead ? batch.max_timestamp : batch.base_timestamp, clock_wall_ms());
        d->setting = is_ahead ? "message.timestamp.after.max.ms" : "message.timestamp.before.max.ms";
    }
    d->code = d->setting ? code : NULL;
}

static void produce_count(const struct produce *p) {
    const int64_t now_us = clock_us(), took_us = now_us - p->request->started_us;
    int64_t values[TRAFFIC_VALUES] = {
        [TRAFFIC_PRODUCES] = 1, [TRAFFIC_PRODUCE_US] = took_us, [TRAFFIC_PRODUCE_US_MAX] = took_us};

    for (int32_t i = 0; i < p->append.parts_count; i++) {
        struct batch batch;
        if (p->append.parts[i].status || batch_read(p->append.parts[i].records, &batch))
            continue;
        values[TRAFFIC_RECORDS_IN] += batch.records_count;
        values[TRAFFIC_BYTES_IN] += batch.size_bytes;
    }
    traffic_add(metrics_traffic(request_metrics(p->request)), now_us, values);
}

static void produce_on_stored(struct op *op) {
    struct produce *p = container_of(op, struct produce, append.op);
    const struct backend_append_part *part = p->append.parts;
    bool has_failed = false;
    for (int32_t t = 0; t < p->out.responses_count; t++) {
        struct produce_res_topic *topic = &p->out.responses[t];
        for (int32_t i = 0; i < topic->partition_responses_count; i++, part++) {
            struct produce_res_partition *out = &topic->partition_responses[i];
            has_failed |= part->status != ST_OK;
            out->error_code = kerr_of_append(part->status);
            if (out->error_code == KERR_KAFKA_STORAGE_ERROR && p->request->version < STORAGE_ERROR_FROM)
                out->error_code = KERR_NOT_LEADER_OR_FOLLOWER; /* D1-35 */
            out->base_offset = part->status ? -1 : part->base_offset;
            out->log_append_time_ms = part->status ? -1 : part->append_ms;
            out->log_start_offset = part->start_offset;
            if (part->status && part->reason)
                out->error_message = str_of(part->reason);
            if (part->status)
                produce_explain(p->request, part, &out->error_code);
            if (part->status == ST_TRANSACTIONAL)
                missing_warn(p->request, MISSING_TRANSACTIONS);
            if (part->status == ST_BAD_TIMESTAMP || part->status == ST_NO_KEY)
                produce_name_records(p, part, out);
        }
    }
    produce_count(p);
    /* The stub refuses everything, and keeps connections that expect no response. */
    produce_answer(p, has_failed && !request_has_stub(p->request));
}

/* ---- the request ---- */

/* The error for all partitions, before any of them is checked. */
static int16_t produce_refusal(struct request *r) {
    const struct produce_req *in = produce_in(r);
    if (in->transactional_id.len > 0) {
        missing_warn(r, MISSING_TRANSACTIONS);
        return KERR_UNSUPPORTED_VERSION;
    }
    bool is_known = in->acks >= -1 && in->acks <= 1;
    return is_known || request_has_stub(r) ? KERR_NONE : KERR_INVALID_REQUIRED_ACKS;
}

/*
 * Each gateway serves each partition, and Produce has no leader epoch. So a producer that has seen only this
 * gateway would not ask for the others, and could stand when it dies (D4-32). With acks=0 it would not retry.
 */
static bool producer_must_refresh(const struct request *r) {
    if (produce_in(r)->acks == 0 || !brokers_are_several(r))
        return false;

    const bool is_alone = !brokers_have_others(r);
    return request_note_alone(r, is_alone) && !is_alone;
}

/* The parts, and a response of the same shape as the request. */
static void produce_fill(struct produce *p, struct produce_res_partition *out, int16_t refusal) {
    struct request *r = p->request;
    const struct produce_req *in = produce_in(r);
    struct backend_append_part *part = p->append.parts;
    for (int32_t t = 0; t < in->topic_data_count; t++) {
        const struct produce_req_topic *topic = &in->topic_data[t];
        bool has_name = r->version < IDS_FROM;
        bool is_refused = has_name && !topic_name_is_valid(topic->name) && !request_has_stub(r); /* D1-5 */
        if (topic->partition_data_count == 0)
            continue; /* left out of the response, as on Kafka */
        p->out.responses[p->out.responses_count++] =
            (struct produce_res_topic){topic->name, topic->topic_id, out, topic->partition_data_count};
        for (int32_t i = 0; i < topic->partition_data_count; i++, part++, out++) {
            part->topic = has_name ? topic->name : STR_NULL;
            part->id = topic->topic_id;
            part->partition = topic->partition_data[i].index;
            part->records = topic->partition_data[i].records;
            part->status = is_refused ? ST_BAD_NAME : ST_OK;
            *out = (struct produce_res_partition){.index = part->partition,
                                                  .error_code = refusal,
                                                  .base_offset = -1,
                                                  .log_append_time_ms = -1,
                                                  .log_start_offset = -1,
                                                  .error_message = STR_NULL};
        }
    }
}

void produce_handle(struct request *r) {
    const struct produce_req *in = produce_in(r);
    const int16_t refusal = produce_refusal(r);
    int32_t count = 0;
    for (int32_t t = 0; t < in->topic_data_count; t++)
        count += in->topic_data[t].partition_data_count;
    struct produce *p = request_array(r, struct produce, 1);
    struct backend_append_part *parts = request_array(r, struct backend_append_part, count);
    struct produce_res_partition *out = request_array(r, struct produce_res_partition, count);
    struct produce_res_topic *topics = request_array(r, struct produce_res_topic, in->topic_data_count);
    if (!topics)
        return;
    bool has_timeout = in->timeout_ms > 0 && in->timeout_ms < PRODUCE_WAIT_MS_MAX;
    p->request = r;
    p->out.responses = topics;
    p->append.user = r->user;
    p->append.arena = &r->arena;
    p->append.parts = parts;
    p->append.parts_count = count;
    p->append.durable = in->acks == -1;
    p->append.zstd_allowed = r->version >= ZSTD_FROM;
    p->append.deadline_ms = r->arrived_ms + (has_timeout ? in->timeout_ms : PRODUCE_WAIT_MS_MAX);
    p->append.is_refused = !refusal && producer_must_refresh(r);
    if (p->append.is_refused)
        request_assume_overlap(r);
    p->append.overlaps = r->overlaps && in->acks != 0;
    p->append.connection = r->connection;
    p->append.client_has_left = in->acks != 0 ? request_left_flag(r) : NULL;
    produce_fill(p, out, refusal);
    if (refusal) {
        produce_answer(p, true);
        return;
    }
    op_init(&p->append.op, r->loop, produce_on_stored);
    backend_append(r->kafka->settings.backend, &p->append);
}
