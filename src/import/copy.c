/*
 * Records move in chunks. The library reads ahead and writes behind in its own threads.
 *
 *   read a chunk -> change the settings that would refuse or delete it -> commit its map -> send it
 *                                                    each acknowledgement must have the map's offset
 *
 * At the first surprise the producer is destroyed. The next run finds out what has landed.
 */
#include "import/copy.h"

#include <unistd.h>

#include "base/clock.h"
#include "import/reader.h"
#include "import/refused_parts.h"
#include "import/retention.h"
#include "import/topics.h"

#define CHUNK_EVENTS_MAX    20000
#define CHUNK_BYTES_MAX     ((int64_t)4 << 20)
#define UNCONFIRMED_BYTES   ((int64_t)12 << 20)
#define MESSAGE_BYTES       200 /* that the library needs beside a record */
#define ACKNOWLEDGE_WAIT_MS 100
#define FAREWELL_MS         3000 /* for acknowledgements after Ctrl-C or a refusal */
#define REPORT_DELAY_MS     500  /* from the end of a request to its report, at the most */

/* A partition that is being copied. */
struct copy_lane {
    struct import_part *part;
    rd_kafka_topic_t *topic;  /* owned; NULL unless the producer has it */
    struct offset_range last; /* of the map */
    int64_t first_confirmed;  /* at the beginning of the step */
    bool is_in_chunk;

    /* A record of the source whose time the target cannot store. INT64_MAX: none */
    int64_t refused_offset, refused_time_ms;
};

struct copy_work {
    struct import_run *run;
    struct import_job *job;
    int32_t wave; /* of the producer; 0: there is none */
    rd_kafka_t *producer;
    rd_kafka_queue_t *reports;

    struct copy_lane *lanes;
    struct read_span *spans;
    int32_t lanes_count;

    struct read_event chunk[CHUNK_EVENTS_MAX];
    int32_t chunk_count;
    int64_t unconfirmed_bytes;
    bool has_failed;        /* the producer must not go on */
    bool has_sent_odd_time; /* for which record_time_fits_iggy is false */
    bool has_stopped;       /* by itself; it reports all records that it still has */
};

/* ---- acknowledgements ---- */

/* After a refusal, the library fails the records of all other partitions with errors of its own. */
static void on_failure(struct copy_work *w, const struct import_part *p, rd_kafka_resp_err_t error) {
    w->has_failed = w->has_stopped = true;
    if (!side_error_is_of_server(error) && !side_error_is_final(error))
        return;

    refused_parts_add(w->job, p, error);
    run_repeat(w->run, "the target does not take the records of the topic %s, partition %d: %s",
               p->topic->name, (int)p->index, rd_kafka_err2str(error));
}

/* Defers the partitions that have got nowhere, so that the next run copies the others. */
static void on_stall(struct copy_work *w, bool is_out_of_time) {
    for (const struct copy_lane *lane = w->lanes; lane < w->lanes + w->lanes_count; lane++) {
        const struct copy_progress *progress = &lane->part->saved.progress;
        if (progress->confirmed < progress->planned &&
            (is_out_of_time || progress->confirmed == lane->first_confirmed))
            refused_parts_add(w->job, lane->part, RD_KAFKA_RESP_ERR__TIMED_OUT);
    }

    w->has_failed = true;
    w->run->is_out_of_time = is_out_of_time && (w->job->has_stalled || w->job->target.last_reason[0]);
    w->job->has_stalled |= is_out_of_time;
    run_repeat(w->run, "the target takes no records. It may be down, or its disk full; see its log%s%s",
               w->job->target.last_reason[0] ? ". " : "", w->job->target.last_reason);
}

static void on_report(struct copy_work *w, const rd_kafka_message_t *message) {
    struct import_part *p = message->_private;
    struct copy_progress *progress = &p->saved.progress;
    rd_kafka_headers_t *headers = NULL;
    rd_kafka_message_headers(message, &headers);
    w->unconfirmed_bytes -= message_shape(message, headers).size_bytes + MESSAGE_BYTES;

    /* Only now does a target of unknown storage show that it is Iggy. The next run finds the record. */
    struct import_side *target = &w->job->target;
    if (message->err == RD_KAFKA_RESP_ERR_INVALID_RECORD && w->has_sent_odd_time && !target->may_resend) {
        target->storage = STORAGE_IGGY;
        w->has_failed = true;
    } else if (message->err) {
        on_failure(w, p, message->err);
    }
    if (w->has_failed)
        return;

    rd_kafka_timestamp_type_t time_type = RD_KAFKA_TIMESTAMP_NOT_AVAILABLE;
    rd_kafka_message_timestamp(message, &time_type);
    if (message->offset == progress->confirmed && time_type != RD_KAFKA_TIMESTAMP_LOG_APPEND_TIME) {
        progress->confirmed++;
        w->job->copied_count++;
        return;
    }

    w->has_failed = true;
    run_repeat(w->run,
               "the target has not stored the record at offset %" PRId64 " of the topic %s, partition %d, "
               "as planned",
               progress->confirmed, p->topic->name, (int)p->index);

    /* An end that went back has taken confirmed records with it. The next run then compares all. */
    if (message->offset >= 0 && message->offset < progress->confirmed)
        progress->confirmed = 0;
}

/* Takes the reports that have come, and waits for the first one. */
static void take_reports(struct copy_work *w, int wait_ms) {
    for (rd_kafka_event_t *event; (event = rd_kafka_queue_poll(w->reports, wait_ms)); wait_ms = 0) {
        for (const rd_kafka_message_t *message; rd_kafka_event_type(event) == RD_KAFKA_EVENT_DR &&
                                                (message = rd_kafka_event_message_next(event));)
            on_report(w, message);

        w->job->target.reported_count += rd_kafka_event_type(event) == RD_KAFKA_EVENT_DR;
        if (rd_kafka_event_type(event) == RD_KAFKA_EVENT_ERROR)
            side_take_error(&w->job->target, rd_kafka_event_error(event), rd_kafka_event_error_string(event));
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
static bool await_reports(struct copy_work *w, int64_t unconfirmed_bytes_max) {
    const struct import_side *target = &w->job->target;
    int64_t progress_ms = clock_ms(), idle_ms = progress_ms;
    take_reports(w, 0);

    while (!w->has_failed && w->unconfirmed_bytes >
                                 (target->ended_count > target->reported_count ? 0 : unconfirmed_bytes_max)) {
        const int64_t before_bytes = w->unconfirmed_bytes;
        take_reports(w, ACKNOWLEDGE_WAIT_MS);

        const int64_t now_ms = clock_ms();
        if (w->unconfirmed_bytes < before_bytes)
            progress_ms = idle_ms = now_ms;
        if (target->ended_count <= target->reported_count || target->ended_count < target->sent_count)
            idle_ms = now_ms;

        const bool is_out_of_time = now_ms - progress_ms >= patience_ms(target);
        if (is_out_of_time || now_ms - idle_ms >= REPORT_DELAY_MS)
            on_stall(w, is_out_of_time);
    }
    return !w->has_failed;
}

/* One of the last reports has the reason why the producer has stopped. */
static void await_reason(struct copy_work *w) {
    const int64_t deadline_ms = clock_ms() + FAREWELL_MS;
    while (w->has_stopped && !w->run->trouble && w->unconfirmed_bytes > 0 && clock_ms() < deadline_ms)
        take_reports(w, ACKNOWLEDGE_WAIT_MS);

    char reason[SIDE_REASON_BYTES] = "";
    const rd_kafka_resp_err_t error = rd_kafka_fatal_error(w->producer, reason, sizeof reason);

    /* The user may not get a producer id. */
    for (int32_t i = 0; error == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED && i < w->lanes_count; i++)
        refused_parts_add(w->job, w->lanes[i].part, error);
    run_repeat(w->run, "the producer for the target has stopped. %s", reason);
}

/* ---- waves ---- */

static void end_wave(struct copy_work *w) {
    if (w->wave == 0)
        return;
    if (!await_reports(w, 0))
        await_reason(w);

    for (struct copy_lane *lane = w->lanes; lane < w->lanes + w->lanes_count; lane++) {
        if (lane->topic)
            rd_kafka_topic_destroy(lane->topic);
        lane->topic = NULL;
    }
    rd_kafka_queue_destroy(w->reports);
    w->wave = 0;
}

static bool enter_wave(struct copy_work *w, int32_t wave) {
    if (wave == w->wave)
        return true;
    end_wave(w);
    if (w->has_failed)
        return false;

    w->producer = side_wave_client(&w->job->target, SIDE_WRITER, wave);
    if (!w->producer)
        return run_repeat(w->run, "the target does not answer");
    w->reports = rd_kafka_queue_get_main(w->producer);
    w->wave = wave;

    for (struct copy_lane *lane = w->lanes; lane < w->lanes + w->lanes_count; lane++)
        if (lane->part->topic->wave == wave)
            lane->topic = needed(rd_kafka_topic_new(w->producer, lane->part->topic->name, NULL));
    return true;
}

/* ---- a chunk, whose records are of one wave ---- */

static enum read_outcome read_chunk(struct copy_work *w, struct span_reader *reader) {
    enum read_outcome result = READ_EVENT;
    for (int64_t bytes = 0; w->chunk_count < CHUNK_EVENTS_MAX && bytes < CHUNK_BYTES_MAX;) {
        struct read_event *event = &w->chunk[w->chunk_count];
        result = span_reader_next(reader, w->chunk_count == 0, event);
        if (result != READ_EVENT)
            break;

        w->chunk_count++;
        bytes += event->shape.size_bytes;
    }
    return result;
}

static bool is_taken(const struct read_event *e) {
    const struct copy_lane *lane = e->span->context;
    return !lane->part->is_stopped && (e->message ? e->message->offset : e->span->to) < lane->refused_offset;
}

/* Replaces a time that the target cannot store, or ends the partition's copy before its record. */
static void check_time(struct copy_work *w, struct read_event *e) {
    struct copy_lane *lane = e->span->context;
    struct import_part *p = lane->part;
    if (record_time_fits_iggy(e->shape.time_ms))
        return;

    if (w->job->target.storage != STORAGE_IGGY) {
        w->has_sent_odd_time = true;
    } else if (name_pattern_matches(w->job->replaced_times, p->topic->name)) {
        if (p->saved.id == 0)
            part_save(w->run, p);

        const struct accepted_span known = state_last_accepted(w->job->state, p->saved.id, ACCEPTED_TIMES);
        const int64_t offset = e->message->offset,
                      first = known.end > 0 && known.first < offset ? known.first : offset;
        state_save_accepted(w->job->state, p->saved.id,
                            (struct accepted_span){ACCEPTED_TIMES, first, offset + 1});
        e->shape.time_ms = clock_wall_ms();
    } else {
        lane->refused_offset = e->message->offset;
        lane->refused_time_ms = e->shape.time_ms;
    }
}

static void stop_if_refused(struct copy_work *w, const struct copy_lane *lane) {
    if (lane->refused_offset < INT64_MAX && !lane->part->is_stopped)
        run_stop_part(w->run, lane->part,
                      "the record at offset %" PRId64 " has the time %" PRId64
                      ", which Iggy cannot store as milliseconds. "
                      "To give such records the time of the copy, copy with --replace-times=%s",
                      lane->refused_offset, lane->refused_time_ms, lane->part->topic->name);
}

static bool prepare_topics_for_chunk(struct copy_work *w) {
    const int64_t now_wall_ms = clock_wall_ms();
    for (struct read_event *e = w->chunk; e < w->chunk + w->chunk_count; e++) {
        struct import_part *p = e->span->part;
        if (e->message && is_taken(e))
            check_time(w, e);
        if (!is_taken(e))
            continue;

        retention_count(w->run, e);
        if (e->message && settings_disturb(&p->topic->target_rules, e->shape, now_wall_ms) &&
            !topics_open(w->run, &p->topic, 1))
            return false;
    }

    for (const struct read_event *e = w->chunk; e < w->chunk + w->chunk_count; e++)
        if (e->span->part->size.is_changed && !retention_make_room(w->run, e->span->part))
            return false;
    return true;
}

static void plan(struct copy_work *w, const struct read_event *e) {
    struct copy_lane *lane = e->span->context;
    struct import_part *p = lane->part;
    struct copy_progress *progress = &p->saved.progress;
    const struct topic_rules *rules = &p->topic->source_rules;

    const int64_t next = part_next(p), offset = e->message ? e->message->offset : e->span->to;
    if (offset < next) {
        w->has_failed = true;
        run_repeat(w->run, "the offsets of the topic %s go back on the source", p->topic->name);
        return;
    }
    if (offset > next && rules->compacts)
        progress->needs_check |= decide_tombstone_risk(progress, rules->delete_retention_ms, clock_wall_ms());

    if (progress->source_next == OFFSET_NONE)
        progress->whole_ms = w->run->begin_wall_ms;
    if (p->saved.id == 0)
        part_save(w->run, p);

    struct offset_range closed;
    if (e->message && offset_range_append(&lane->last, offset, &closed))
        state_save_range(w->job->state, p->saved.id, closed);

    progress->planned = lane->last.target + lane->last.count;
    progress->source_next = offset + (e->message != NULL);
    lane->is_in_chunk = true;
}

static void save_plan(struct copy_work *w) {
    int64_t offsets_count = 0;
    for (const struct read_event *e = w->chunk; e < w->chunk + w->chunk_count && !w->has_failed; e++) {
        const int64_t before = part_next(e->span->part);
        if (is_taken(e))
            plan(w, e);
        offsets_count += part_next(e->span->part) - before;
    }
    report_progress(offsets_count);

    for (const struct read_event *e = w->chunk; e < w->chunk + w->chunk_count; e++) {
        struct copy_lane *lane = e->span->context;
        if (!lane->is_in_chunk)
            continue;

        if (lane->last.count > 0)
            state_save_range(w->job->state, lane->part->saved.id, lane->last);
        part_save(w->run, lane->part);
        lane->is_in_chunk = false;
    }
    state_commit(w->job->state);
}

static void send_record(struct copy_work *w, const struct read_event *e) {
    const struct copy_lane *lane = e->span->context;
    const struct record_shape shape = e->shape;
    rd_kafka_message_t *message = e->message;
    rd_kafka_headers_t *headers = NULL;
    if (e->headers)
        rd_kafka_message_detach_headers(message, &headers);

    const rd_kafka_resp_err_t error = rd_kafka_producev(
        w->producer, RD_KAFKA_V_RKT(lane->topic), RD_KAFKA_V_PARTITION(lane->part->index),
        RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY), RD_KAFKA_V_KEY(message->key, message->key_len),
        RD_KAFKA_V_VALUE(message->payload, message->len), RD_KAFKA_V_HEADERS(headers),
        RD_KAFKA_V_TIMESTAMP(shape.time_ms), RD_KAFKA_V_OPAQUE(lane->part), RD_KAFKA_V_END);
    if (!error) {
        w->unconfirmed_bytes += shape.size_bytes + MESSAGE_BYTES;
        w->job->has_sent = true;
        w->job->timeless_count += !record_time_is_kept(shape.time_ms);
        return;
    }

    if (headers)
        rd_kafka_headers_destroy(headers);
    on_failure(w, lane->part, error);

    /* If the library has refused only this record, it would go on with the earlier ones. */
    w->has_stopped = error == RD_KAFKA_RESP_ERR__FATAL;
}

/* False: no further chunk may follow. */
static bool copy_chunk(struct copy_work *w) {
    if (w->chunk_count == 0)
        return w->wave == 0 || await_reports(w, UNCONFIRMED_BYTES);

    const bool may_send = !w->run->trouble && enter_wave(w, w->chunk[0].span->part->topic->wave) &&
                          prepare_topics_for_chunk(w) && await_reports(w, UNCONFIRMED_BYTES);
    if (may_send)
        save_plan(w);

    for (const struct read_event *e = w->chunk; e < w->chunk + w->chunk_count; e++) {
        if (!e->message)
            continue;

        if (may_send && !w->has_failed && is_taken(e))
            send_record(w, e);
        else if (may_send && !w->has_failed)
            stop_if_refused(w, e->span->context);
        rd_kafka_message_destroy(e->message);
    }

    w->chunk_count = 0;
    return may_send && !w->has_failed;
}

/* ---- the step ---- */

static bool open_topics_for_all(struct import_run *r) {
    struct import_topic **topics = NEEDED_ARRAY(&r->arena, struct import_topic *, r->topics_count);
    int32_t count = 0;

    for (const struct import_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if (part_is_behind(p) && part_next(p) < p->source.end &&
            settings_disturb_all(&p->topic->target_rules) && (count == 0 || topics[count - 1] != p->topic))
            topics[count++] = p->topic;
    return count == 0 || topics_open(r, topics, count);
}

/* Returns the number of offsets to read. */
static int64_t make_lanes(struct copy_work *w) {
    struct import_run *r = w->run;
    int64_t offsets_count = 0;
    w->lanes = NEEDED_ARRAY(&r->arena, struct copy_lane, r->parts_count);
    w->spans = NEEDED_ARRAY(&r->arena, struct read_span, r->parts_count);

    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (!part_is_behind(p))
            continue;

        struct copy_lane *lane = &w->lanes[w->lanes_count];
        *lane = (struct copy_lane){.part = p,
                                   .first_confirmed = p->saved.progress.confirmed,
                                   .refused_offset = INT64_MAX,
                                   .last = state_range_at_target(w->job->state, p->saved.id, INT64_MAX)};
        ASSERT_ALWAYS(p->saved.progress.confirmed == p->saved.progress.planned);
        ASSERT_ALWAYS(lane->last.target + lane->last.count == p->saved.progress.planned);

        w->spans[w->lanes_count++] = (struct read_span){p, part_next(p), p->source.end, lane};
        offsets_count += p->source.end - part_next(p);
    }
    return offsets_count;
}

static void finish(struct copy_work *w) {
    end_wave(w);
    report_end_progress();

    for (const struct copy_lane *lane = w->lanes; lane < w->lanes + w->lanes_count; lane++) {
        struct import_part *p = lane->part;
        struct copy_progress *progress = &p->saved.progress;
        if (progress->source_next >= p->source.end && progress->confirmed == progress->planned)
            progress->whole_ms = w->run->begin_wall_ms;

        p->target.end = progress->confirmed;
        part_save(w->run, p);
    }
    state_commit(w->job->state);

    if (w->has_failed)
        side_drop(&w->job->target, SIDE_WRITER);
}

static bool has_work(const struct import_run *r) {
    for (const struct import_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if (part_is_behind(p))
            return true;
    return false;
}

bool copy_records(struct import_run *r) {
    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if (!retention_make_room(r, p))
            return false;

    if (!has_work(r))
        return true;
    if (!open_topics_for_all(r))
        return false;

    struct copy_work *w = NEEDED_ARRAY(&r->arena, struct copy_work, 1);
    w->run = r;
    w->job = r->job;
    report_begin_progress("copying", make_lanes(w));

    struct span_reader *reader = span_reader_new(r, &r->job->source, w->spans, w->lanes_count);
    enum read_outcome result;
    do
        result = read_chunk(w, reader);
    while (copy_chunk(w) && result != READ_DONE && result != READ_FAILED);
    span_reader_free(reader);

    finish(w);
    return result == READ_DONE && !r->trouble;
}
