#include "cli/import/sender.h"

#include "base/clock.h"
#include "cli/import/refused_parts.h"

#define UNCONFIRMED_BYTES   ((int64_t)12 << 20)
#define MESSAGE_BYTES       200 /* that the library needs beside a record */
#define ACKNOWLEDGE_WAIT_MS 100
#define FAREWELL_MS         3000 /* for acknowledgements after Ctrl-C or a refusal */
#define REPORT_DELAY_MS     500  /* from the end of a request to its report, at the most */

/* One for each partition of the run. */
struct sender_lane {
    struct import_part *part;
    rd_kafka_topic_t *topic; /* owned; NULL unless the producer has it */
    int64_t first_confirmed; /* when the sender began */
};

/* ---- acknowledgements ---- */

/* After a refusal, the library fails the records of all other partitions with errors of its own. */
static void on_failure(struct record_sender *s, const struct import_part *p, rd_kafka_resp_err_t error) {
    s->has_failed = s->has_stopped = true;
    if (!side_error_is_of_server(error) && !side_error_is_final(error))
        return;

    refused_parts_add(s->run->job, p, error);
    run_repeat(s->run, "the target does not take the records of the topic %s, partition %d: %s",
               p->topic->name, (int)p->index, rd_kafka_err2str(error));
}

/* Defers the partitions that have got nowhere, so that the next run copies the others. */
static void on_stall(struct record_sender *s, bool is_out_of_time) {
    for (const struct sender_lane *lane = s->lanes; lane < s->lanes + s->run->parts_count; lane++) {
        const struct copy_progress *progress = &lane->part->saved.progress;
        if (lane->topic && progress->confirmed < progress->planned &&
            (is_out_of_time || progress->confirmed == lane->first_confirmed))
            refused_parts_add(s->run->job, lane->part, RD_KAFKA_RESP_ERR__TIMED_OUT);
    }

    s->has_failed = true;
    s->run->is_out_of_time =
        is_out_of_time && (s->run->job->has_stalled || s->run->job->target.last_reason[0]);
    s->run->job->has_stalled |= is_out_of_time;
    run_repeat(s->run, "the target takes no records. It may be down, or its disk full; see its log%s%s",
               s->run->job->target.last_reason[0] ? ". " : "", s->run->job->target.last_reason);
}

static void on_report(struct record_sender *s, const rd_kafka_message_t *message) {
    struct import_part *p = message->_private;
    struct copy_progress *progress = &p->saved.progress;
    rd_kafka_headers_t *headers = NULL;
    rd_kafka_message_headers(message, &headers);
    s->unconfirmed_bytes -= message_shape(message, headers).size_bytes + MESSAGE_BYTES;

    /* Only now does a target of unknown storage show that it is Iggy. The next run finds the record. */
    struct import_side *target = &s->run->job->target;
    if (message->err == RD_KAFKA_RESP_ERR_INVALID_RECORD && s->has_sent_odd_time && !target->may_resend) {
        target->storage = STORAGE_IGGY;
        s->has_failed = true;
    } else if (message->err) {
        on_failure(s, p, message->err);
    }
    if (s->has_failed)
        return;

    rd_kafka_timestamp_type_t time_type = RD_KAFKA_TIMESTAMP_NOT_AVAILABLE;
    rd_kafka_message_timestamp(message, &time_type);
    if (message->offset == progress->confirmed && time_type != RD_KAFKA_TIMESTAMP_LOG_APPEND_TIME) {
        progress->confirmed++;
        s->run->job->copied_count++;
        return;
    }

    s->has_failed = true;
    run_repeat(s->run,
               "the target has not stored the record at offset %" PRId64 " of the topic %s, partition %d, "
               "as planned",
               progress->confirmed, p->topic->name, (int)p->index);

    /* An end that went back has taken confirmed records with it. The next run then compares all. */
    if (message->offset >= 0 && message->offset < progress->confirmed)
        progress->confirmed = 0;
}

/* Takes the reports that have come, and waits for the first one. */
static void take_reports(struct record_sender *s, int wait_ms) {
    for (rd_kafka_event_t *event; (event = rd_kafka_queue_poll(s->reports, wait_ms)); wait_ms = 0) {
        for (const rd_kafka_message_t *message; rd_kafka_event_type(event) == RD_KAFKA_EVENT_DR &&
                                                (message = rd_kafka_event_message_next(event));)
            on_report(s, message);

        s->run->job->target.reported_count += rd_kafka_event_type(event) == RD_KAFKA_EVENT_DR;
        if (rd_kafka_event_type(event) == RD_KAFKA_EVENT_ERROR)
            side_take_error(&s->run->job->target, rd_kafka_event_error(event),
                            rd_kafka_event_error_string(event));
        rd_kafka_event_destroy(event);
    }
}

/* How long to wait for the next report. */
static int64_t patience_ms(const struct import_side *target) {
    if (import_is_interrupted)
        return FAREWELL_MS;
    return target->may_resend || target->timeout_ms < SIDE_RETRY_PAUSE_MS / 2 ? target->timeout_ms
                                                                              : SIDE_RETRY_PAUSE_MS / 2;
}

/*
 * False: the producer has failed. A request that has ended without a report waits for its retry. The others
 * may then still end, so that few are left with an unknown outcome.
 */
static bool await_reports(struct record_sender *s, int64_t unconfirmed_bytes_max) {
    const struct import_side *target = &s->run->job->target;
    int64_t progress_ms = clock_ms(), idle_ms = progress_ms;
    take_reports(s, 0);

    while (!s->has_failed && s->unconfirmed_bytes >
                                 (target->ended_count > target->reported_count ? 0 : unconfirmed_bytes_max)) {
        const int64_t before_bytes = s->unconfirmed_bytes;
        take_reports(s, ACKNOWLEDGE_WAIT_MS);

        const int64_t now_ms = clock_ms();
        if (s->unconfirmed_bytes < before_bytes)
            progress_ms = idle_ms = now_ms;
        if (target->ended_count <= target->reported_count || target->open_count > 0)
            idle_ms = now_ms;

        const bool is_out_of_time = now_ms - progress_ms >= patience_ms(target);
        if (is_out_of_time || now_ms - idle_ms >= REPORT_DELAY_MS)
            on_stall(s, is_out_of_time);
    }
    return !s->has_failed;
}

/* Lets the requests in flight end. One of the last reports has the reason why the producer has stopped. */
static void await_reason(struct record_sender *s) {
    const int64_t deadline_ms = clock_ms() + FAREWELL_MS;
    while (s->has_stopped && s->unconfirmed_bytes > 0 && clock_ms() < deadline_ms)
        take_reports(s, ACKNOWLEDGE_WAIT_MS);

    char reason[SIDE_REASON_BYTES] = "";
    const rd_kafka_resp_err_t error = rd_kafka_fatal_error(s->producer, reason, sizeof reason);

    /* The user may not get a producer id. */
    for (int32_t i = 0; error == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED && i < s->run->parts_count;
         i++)
        refused_parts_add(s->run->job, s->lanes[i].part, error);
    run_repeat(s->run, "the producer for the target has stopped. %s", reason);
}

/* ---- waves ---- */

static void end_wave(struct record_sender *s) {
    if (s->wave == 0)
        return;
    if (!await_reports(s, 0))
        await_reason(s);

    for (struct sender_lane *lane = s->lanes; lane < s->lanes + s->run->parts_count; lane++) {
        if (lane->topic)
            rd_kafka_topic_destroy(lane->topic);
        lane->topic = NULL;
    }
    rd_kafka_queue_destroy(s->reports);
    s->wave = 0;
}

bool sender_enter_wave(struct record_sender *s, int32_t wave) {
    if (wave == s->wave)
        return true;
    end_wave(s);
    if (s->has_failed)
        return false;

    s->producer = side_wave_client(&s->run->job->target, SIDE_WRITER, wave);
    if (!s->producer)
        return run_repeat(s->run, "the target does not answer");
    s->reports = rd_kafka_queue_get_main(s->producer);
    s->wave = wave;

    for (struct sender_lane *lane = s->lanes; lane < s->lanes + s->run->parts_count; lane++)
        if (lane->part->topic->wave == wave && part_is_behind(lane->part))
            lane->topic = needed(rd_kafka_topic_new(s->producer, lane->part->topic->name, NULL));
    return true;
}

/* ---- records ---- */

void sender_send(struct record_sender *s, const struct read_event *e) {
    const struct sender_lane *lane = &s->lanes[e->span->part - s->run->parts];
    assert(lane->topic && !s->has_failed);

    const struct record_shape shape = e->shape;
    rd_kafka_message_t *message = e->message;
    rd_kafka_headers_t *headers = NULL;
    if (e->headers)
        rd_kafka_message_detach_headers(message, &headers);

    const rd_kafka_resp_err_t error = rd_kafka_producev(
        s->producer, RD_KAFKA_V_RKT(lane->topic), RD_KAFKA_V_PARTITION(lane->part->index),
        RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY), RD_KAFKA_V_KEY(message->key, message->key_len),
        RD_KAFKA_V_VALUE(message->payload, message->len), RD_KAFKA_V_HEADERS(headers),
        RD_KAFKA_V_TIMESTAMP(shape.time_ms), RD_KAFKA_V_OPAQUE(lane->part), RD_KAFKA_V_END);
    if (!error) {
        s->unconfirmed_bytes += shape.size_bytes + MESSAGE_BYTES;
        s->has_sent_odd_time |= !record_time_fits_iggy(shape.time_ms);
        s->run->job->has_sent = true;
        s->run->job->timeless_count += !record_time_is_kept(shape.time_ms);
        return;
    }

    if (headers)
        rd_kafka_headers_destroy(headers);
    on_failure(s, lane->part, error);

    /* If the library has refused only this record, it would go on with the earlier ones. */
    s->has_stopped = error == RD_KAFKA_RESP_ERR__FATAL;
}

bool sender_await_room(struct record_sender *s) {
    return s->wave == 0 || await_reports(s, UNCONFIRMED_BYTES);
}

void sender_init(struct record_sender *s, struct import_run *r) {
    *s = (struct record_sender){.run = r,
                                .lanes = NEEDED_ARRAY(&r->arena, struct sender_lane, r->parts_count)};
    for (int32_t i = 0; i < r->parts_count; i++)
        s->lanes[i] = (struct sender_lane){&r->parts[i], NULL, r->parts[i].saved.progress.confirmed};
}

void sender_release(struct record_sender *s) {
    end_wave(s);
    if (s->has_failed)
        side_drop(&s->run->job->target, SIDE_WRITER);
}
