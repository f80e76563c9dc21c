#include "cli/import/reader.h"

#include "base/clock.h"
#include "base/mem.h"
#include "cli/import/survey.h"

#define WAIT_MS              2
#define VERSION_WITH_BACKOFF 0x02020000
#define LEADER_CHECK_MS      2000 /* of silence */
#define GAP_CHECKS_MAX       100  /* of a reader, at a server that may or may not be a gateway */

struct open_span {
    const struct read_span *span;
    rd_kafka_topic_t *topic; /* owned */
    bool is_at_end;          /* its last record has been returned */
    int64_t next;            /* the offset of the next record, unless there is a gap */
};

struct span_reader {
    struct import_run *run;
    struct import_side *side;
    int32_t wave; /* of the open spans; 0: none yet */
    rd_kafka_t *client;
    rd_kafka_queue_t *queue; /* owned; NULL before the first wave */

    const struct read_span *waiting, *waiting_end;
    struct open_span open[READER_OPEN_MAX];
    int32_t open_count;
    int32_t latest; /* of open: where the last message belonged */

    int64_t progress_ms; /* 0: a message has come since the last wait */
    int64_t checked_ms;  /* when the leaders were last looked up, or the silence began */
    bool may_have_paused;
    int32_t gap_checks_count;
};

struct span_reader *span_reader_new(struct import_run *r, struct import_side *side,
                                    const struct read_span *spans, int32_t count) {
    struct span_reader *reader = needed(mem_take_zeroed(1, sizeof *reader));
    reader->run = r;
    reader->side = side;
    reader->waiting = spans;
    reader->waiting_end = spans + count;
    return reader;
}

static void drop_queue(struct span_reader *reader) {
    if (reader->queue)
        rd_kafka_queue_destroy(reader->queue);
    reader->queue = NULL;
}

static void begin_wave(struct span_reader *reader) {
    assert(reader->open_count == 0);
    drop_queue(reader);
    reader->wave = reader->waiting->part->topic->wave;
    reader->client = side_wave_client(reader->side, SIDE_READER, reader->wave);

    if (reader->client)
        reader->queue = rd_kafka_queue_new(reader->client);
    else
        run_repeat(reader->run, "the %s does not answer", reader->side->name);
}

static void open_more(struct span_reader *reader) {
    while (reader->open_count < READER_OPEN_MAX && reader->waiting < reader->waiting_end &&
           reader->waiting->part->topic->wave == reader->wave) {
        const struct read_span *span = reader->waiting++;
        if (span->part->is_stopped)
            continue;

        struct open_span *open = &reader->open[reader->open_count++];
        *open = (struct open_span){span,
                                   needed(rd_kafka_topic_new(reader->client, span->part->topic->name, NULL)),
                                   span->from >= span->to && !reader->run->reads_empty_spans, span->from};
        if (!open->is_at_end)
            rd_kafka_consume_start_queue(open->topic, span->part->index, span->from, reader->queue);
    }
}

static void *stop_fetching(void *argument) {
    const struct open_span *open = argument;
    rd_kafka_consume_stop(open->topic, open->span->part->index);
    return NULL;
}

static void close_span(struct span_reader *reader, struct open_span *open) {
    assert(reader->open_count > 0);
    if (open->span->from < open->span->to)
        side_finish(reader->side, stop_fetching, open);
    rd_kafka_topic_destroy(open->topic);

    *open = reader->open[--reader->open_count];
    reader->latest = 0;
}

void span_reader_free(struct span_reader *reader) {
    while (reader->open_count > 0)
        close_span(reader, &reader->open[0]);

    drop_queue(reader);
    mem_free(reader);
}

static struct open_span *find_span(struct span_reader *reader, const rd_kafka_message_t *message) {
    for (int32_t n = 0, i = reader->latest; n < reader->open_count; n++, i = (i + 1) % reader->open_count) {
        struct open_span *open = &reader->open[i];
        if (open->topic == message->rkt && open->span->part->index == message->partition) {
            reader->latest = i;
            return open;
        }
    }
    return NULL;
}

/*
 * Before version 2.2, librdkafka pauses for up to a second when its queue has been full. Any request ends
 * that pause on its connection, so each leader gets one.
 */
static void wake_fetchers(struct span_reader *reader) {
    if (!reader->may_have_paused || rd_kafka_version() >= VERSION_WITH_BACKOFF)
        return;
    reader->may_have_paused = false;

    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(reader->open_count);
    for (const struct open_span *open = reader->open; open < reader->open + reader->open_count; open++) {
        const struct import_part *p = open->span->part;
        rd_kafka_topic_partition_list_add(list, p->topic->name, p->index)->offset = RD_KAFKA_OFFSET_END;
    }

    rd_kafka_offsets_for_times(reader->client, list, 1000);
    rd_kafka_topic_partition_list_destroy(list);
}

/* The library waits without an error for a partition that has no leader, or whose topic was deleted. */
static enum read_outcome on_silence(struct span_reader *reader) {
    struct import_run *r = reader->run;
    struct import_side *side = reader->side;
    rd_kafka_poll(reader->client, 0);
    wake_fetchers(reader);

    if (reader->progress_ms == 0)
        reader->progress_ms = reader->checked_ms = clock_ms();
    const bool is_late = clock_ms() - reader->progress_ms >= side->timeout_ms;
    if (!is_late && clock_ms() - reader->checked_ms < LEADER_CHECK_MS)
        return READ_LATER;

    const rd_kafka_metadata_t *metadata = side_metadata(side, SIDE_READER, is_late ? LEADER_CHECK_MS : 0);
    reader->checked_ms = clock_ms();
    if (metadata) {
        survey_defer_leaderless(r, side, metadata);
        rd_kafka_metadata_destroy(metadata);
    } else if (is_late) {
        r->is_out_of_time = true;
        run_repeat(r, "the %s sends no records. %s", side->name, side->last_reason);
        return READ_FAILED;
    }

    for (int32_t i = 0; is_late && i < reader->open_count; i++) {
        run_defer_part(r, reader->open[i].span->part, "the %s sends no records of it", side->name);
        r->job->has_stalled = true;
        reader->progress_ms = 0;
    }
    return READ_LATER;
}

static void on_error(struct span_reader *reader, struct import_part *p, rd_kafka_resp_err_t error,
                     const char *reason) {
    if (error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED)
        run_stop_topic(reader->run, p->topic, "the %s does not let this user read it", reader->side->name);
    else if (side_error_is_final(error))
        run_stop_part(reader->run, p, "its records on the %s cannot be read: %s", reader->side->name, reason);
    else if (error != RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET)
        run_defer_part(reader->run, p, "the %s does not send it: %s", reader->side->name, reason);
    else /* retention is ahead of the reader, and would delete more while the partition waits */
        run_repeat(reader->run, "the %s does not send the topic %s, partition %d: %s", reader->side->name,
                   p->topic->name, (int)p->index, reason);
}

/*
 * A gateway can answer an offset below the start with the first record, and no error (D2-24, D2-79). So only
 * the start tells deleted records from a gap. Other servers have too many gaps to ask at each one.
 * False: the run has ended.
 */
static bool check_gap(struct span_reader *reader, const struct open_span *open) {
    struct import_side *side = reader->side;
    if (side->storage == STORAGE_LOG || reader->gap_checks_count == GAP_CHECKS_MAX)
        return true;
    reader->gap_checks_count += side->storage == STORAGE_UNKNOWN;

    const struct import_part *p = open->span->part;
    int64_t start = 0, end = 0;
    rd_kafka_resp_err_t error = rd_kafka_query_watermark_offsets(reader->client, p->topic->name, p->index,
                                                                 &start, &end, side_attempt_ms(side));
    if (!error && start > open->next)
        error = RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE;

    return !error || run_repeat(reader->run, "the %s does not send the topic %s, partition %d: %s",
                                side->name, p->topic->name, (int)p->index, rd_kafka_err2str(error));
}

/* True: it is a record of the span. A span can end in offsets without records, which only the EOF shows. */
static bool take_message(struct span_reader *reader, struct open_span *open, rd_kafka_message_t *message,
                         struct read_event *out) {
    const struct read_span *span = open->span;
    if (message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF) {
        open->is_at_end |= message->offset >= span->to;
        return false;
    }
    if (message->err) {
        on_error(reader, span->part, message->err, rd_kafka_message_errstr(message));
        return false;
    }

    if (message->offset > open->next && open->next < span->to && !check_gap(reader, open))
        return false;
    open->next = message->offset + 1;

    rd_kafka_headers_t *headers = NULL;
    const rd_kafka_resp_err_t error = rd_kafka_message_headers(message, &headers);
    if (error && error != RD_KAFKA_RESP_ERR__NOENT)
        on_error(reader, span->part, RD_KAFKA_RESP_ERR__BAD_MSG, "the headers of a record are malformed");

    *out = (struct read_event){span, message, headers, message_shape(message, headers)};
    open->is_at_end |= message->offset + 1 >= span->to;
    return message->offset >= span->from && message->offset < span->to && !span->part->is_stopped;
}

/* Closes a span that has ended, if there is one among the first `count` from the latest. */
static bool end_span(struct span_reader *reader, int32_t count, struct read_event *out) {
    for (int32_t n = 0; n < count; n++) {
        struct open_span *open = &reader->open[(reader->latest + n) % reader->open_count];
        if (open->is_at_end || open->span->part->is_stopped) {
            *out = (struct read_event){.span = open->span};
            close_span(reader, open);
            return true;
        }
    }
    return false;
}

enum read_outcome span_reader_next(struct span_reader *reader, bool may_wait, struct read_event *out) {
    for (bool is_silent = false;;) {
        if (reader->run->trouble || import_is_interrupted)
            return READ_FAILED;
        open_more(reader);
        if (reader->open_count == 0 && reader->waiting == reader->waiting_end)
            return READ_DONE;
        if (reader->open_count == 0 && !may_wait)
            return READ_LATER;
        if (reader->open_count == 0) {
            begin_wave(reader);
            continue;
        }

        if (end_span(reader, is_silent ? reader->open_count : 1, out)) {
            if (!out->span->part->is_stopped)
                return READ_EVENT;
            continue;
        }
        if (is_silent)
            return may_wait ? on_silence(reader) : READ_LATER;

        rd_kafka_message_t *message = rd_kafka_consume_queue(reader->queue, may_wait ? WAIT_MS : 0);
        is_silent = !message;
        if (!message)
            continue;

        struct open_span *open = find_span(reader, message);
        reader->progress_ms = 0;
        reader->may_have_paused = true;
        if (open && take_message(reader, open, message, out))
            return READ_EVENT;
        rd_kafka_message_destroy(message);
    }
}

bool spans_read(struct import_run *r, struct import_side *side, const struct read_span *spans, int32_t count,
                span_record_fn *on_record) {
    struct span_reader *reader = span_reader_new(r, side, spans, count);
    struct read_event event;
    enum read_outcome result;

    while ((result = span_reader_next(reader, true, &event)) == READ_EVENT || result == READ_LATER) {
        if (result == READ_EVENT && event.message) {
            on_record(&event);
            rd_kafka_message_destroy(event.message);
        }
    }

    span_reader_free(reader);
    return result == READ_DONE;
}

struct record_shape message_shape(const rd_kafka_message_t *message, const rd_kafka_headers_t *headers) {
    size_t bytes = message->key_len + message->len + RECORD_OVERHEAD_BYTES, value_bytes = 0;
    const char *name = NULL;
    const void *value = NULL;

    for (size_t i = 0; headers && !rd_kafka_header_get_all(headers, i, &name, &value, &value_bytes); i++)
        bytes += strlen(name) + value_bytes + HEADER_OVERHEAD_BYTES;
    return (struct record_shape){(int64_t)bytes, rd_kafka_message_timestamp(message, NULL),
                                 message->key != NULL, headers ? (int32_t)rd_kafka_header_cnt(headers) : 0};
}
