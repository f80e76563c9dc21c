/* The command produce. */
#include <ctype.h>
#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text_file.h"
#include "base/utf8.h"
#include "cli/records/lines.h"
#include "cli/records/record_client.h"
#include "cli/records/records.h"

#define REQUEST_BYTES    1048576 /* Java's max.request.size */
#define BUFFER_BYTES     (32 << 20)
#define BATCH_BYTES      1000000
#define JAVA_BATCH_BYTES 16384
#define LIMIT_WAIT_MS    5000 /* for the topic's max.message.bytes */
#define READ_BYTES       (LINE_ROOM_BYTES / TEXT_GROWTH_MAX)
#define DELIVERY_MS      60000
#define PENDING_MAX      1024
#define BUCKETS_COUNT    64
#define IN_FLIGHT_MAX    5
#define SILENT_MS        2000 /* of the wait for the topic, before a note */
#define TOPIC_PAUSE_US   20000
#define STICKY_LINES     1000 /* of those without a key, that go to one partition */
#define NAMED_LINES_MAX  10   /* further lines that fail are only counted */

/* Bytes of the standard input, before they are decoded. */
struct raw_input {
    struct text_decoder decoder;
    uint8_t bytes[READ_BYTES];
    int32_t len; /* between two reads, that of an incomplete character */
};

struct produce_tool {
    struct record_client client; /* first: it is the opaque of the callbacks */
    rd_kafka_conf_t *spare_conf; /* for a producer with smaller batches; NULL from the first record */
    bool needs_decoding;
    struct raw_input raw;
    struct line_input input;
    struct line_form form;
    rd_kafka_topic_t *topic; /* from the first record */
    int64_t lines_count, failed_count;

    /* For choose_partition. The library calls it from its own thread only with the topic's exclusive lock. */
    int32_t sticky_partition, sticky_left_count;
    _Atomic int32_t partitions_count; /* that it has last seen, or 0 */

    /* Records without headers, which borrow from the input. One call for many saves locks and clock reads. */
    rd_kafka_message_t pending[PENDING_MAX];
    int pending_count;
};

/* ---- options ---- */

/* Kafka's tool takes a regular expression. Only those that mean one fixed text are accepted. */
static struct str fixed_text_of(struct admin_tool *t, struct str pattern) {
    char *text = TOOL_TEXT(t, "%s", pattern.ptr), *end = text;
    bool is_fixed = pattern.len > 0;

    for (const char *at = pattern.ptr; *at && is_fixed; at++) {
        const bool is_escaped = *at == '\\' && ispunct((unsigned char)at[1]);
        is_fixed = is_escaped || !strchr("\\.[{()*+?^$|", *at);
        at += is_escaped;
        *end++ = *at;
    }

    if (!is_fixed)
        tool_refuse(t,
                    "a regular expression in headers.separator is not supported. Give a fixed text, with a "
                    "backslash before a character such as |");
    return (struct str){text, (int32_t)(end - text)};
}

static void read_form(struct produce_tool *p) {
    struct admin_tool *t = &p->client.tool;
    struct line_form *f = &p->form;
    *f = (struct line_form){.key_separator = STR("\t"),
                            .headers_delimiter = STR("\t"),
                            .headers_key_separator = STR(":"),
                            .headers_separator = STR(","),
                            .null_marker = STR_NULL};
    p->input.separator = STR_NULL;

    const struct record_property known[] = {
        {"parse.key", .flag = &f->has_key},
        {"parse.headers", .flag = &f->has_headers},
        {"ignore.error", .flag = &f->ignores_errors},
        {"key.separator", .text = &f->key_separator},
        {"headers.delimiter", .text = &f->headers_delimiter},
        {"headers.separator", .text = &f->headers_separator},
        {"headers.key.separator", .text = &f->headers_key_separator},
        {"null.marker", .text = &f->null_marker},
        {"line.separator", .text = &p->input.separator},
    };
    record_properties_read(t, ARG_READER_PROPERTY, known, COUNT_OF(known));
    p->needs_decoding = p->input.separator.len < 0;
    f->headers_separator = fixed_text_of(t, f->headers_separator);

    const struct str marks[] = {f->headers_delimiter, f->headers_separator, f->headers_key_separator,
                                f->null_marker};
    for (size_t i = 0; i < COUNT_OF(marks); i++)
        for (size_t j = 0; j < i; j++)
            if (str_equal(marks[i], marks[j]))
                tool_refuse(t, "headers.delimiter, headers.separator, headers.key.separator and null.marker "
                               "must differ");
    if (str_equal(f->key_separator, f->null_marker))
        tool_refuse(t, "key.separator and null.marker must differ");
}

static void set_number(struct record_client *c, const char *key, int64_t number, int64_t max) {
    record_client_set(c, key, TOOL_TEXT(&c->tool, "%" PRId64, number < 1 ? 1 : number > max ? max : number));
}

/* The library's reading of a number that the conf has. */
static int64_t conf_number(const struct record_client *c, const char *key) {
    char text[32] = "";
    size_t size = sizeof text;
    rd_kafka_conf_get(c->conf, key, text, &size);
    return (int64_t)strtod(text, NULL);
}

/*
 * As with Java's client, a short input without keys goes to one partition, and so keeps its order. The
 * library's own sticky choice scatters the records until its threads have taken over the partitions.
 */
static int32_t choose_partition(const rd_kafka_topic_t *topic, const void *key, size_t key_len,
                                int32_t partitions_count, void *opaque, void *line) {
    struct produce_tool *p = opaque;
    atomic_store_explicit(&p->partitions_count, partitions_count, memory_order_relaxed);
    if (key)
        return rd_kafka_msg_partitioner_murmur2(topic, key, key_len, partitions_count, opaque, line);

    if (p->sticky_left_count == 0 || p->sticky_partition >= partitions_count) {
        p->sticky_partition = rd_kafka_msg_partitioner_random(topic, NULL, 0, partitions_count, opaque, line);
        p->sticky_left_count = STICKY_LINES;
    }
    p->sticky_left_count--;
    return p->sticky_partition;
}

static void configure(struct produce_tool *p) {
    struct record_client *c = &p->client;
    set_number(c, "batch.size", record_client_number(c, "batch.size", BATCH_BYTES), INT32_MAX);
    if (!record_client_given(c, "delivery.timeout.ms"))
        set_number(c, "message.timeout.ms", DELIVERY_MS + conf_number(c, "linger.ms"), INT32_MAX);

    /* This conf exists because message.timeout.ms is set. */
    rd_kafka_topic_conf_t *topic_conf = rd_kafka_conf_get_default_topic_conf(c->conf);
    assert(topic_conf);
    rd_kafka_topic_conf_set_opaque(topic_conf, p);
    rd_kafka_topic_conf_set_partitioner_cb(topic_conf, choose_partition);
    record_client_set(c, "sticky.partitioning.linger.ms", "0");

    if (!record_client_given(c, "max.request.size"))
        set_number(c, "message.max.bytes", REQUEST_BYTES, INT32_MAX);
    p->input.line_bytes_max = (int32_t)conf_number(c, "message.max.bytes");

    /* The largest record must fit into the queue, or the command would wait for room forever. */
    const int64_t buffer_bytes = record_client_number(c, "buffer.memory", BUFFER_BYTES);
    const int64_t queue_bytes =
        buffer_bytes > p->input.line_bytes_max ? buffer_bytes : p->input.line_bytes_max;
    set_number(c, "queue.buffering.max.kbytes", queue_bytes / 1024 + 1, INT32_MAX / 1024);

    /* Without idempotence, a retry keeps the order only if no later request is in flight. */
    const bool is_idempotent = record_client_flag(c, "enable.idempotence", true) &&
                               conf_number(c, "request.required.acks") == -1 && conf_number(c, "retries") > 0;
    record_client_set(c, "enable.idempotence", is_idempotent ? "true" : "false");
    set_number(c, "max.in.flight",
               record_client_number(c, "max.in.flight.requests.per.connection", IN_FLIGHT_MAX),
               is_idempotent ? IN_FLIGHT_MAX : 1);
}

/* ---- records ---- */

static void fail_line(struct produce_tool *p, int64_t number, rd_kafka_resp_err_t error, bool may_be_stored) {
    p->client.tool.has_failed = true;
    if (p->failed_count++ >= NAMED_LINES_MAX)
        return;

    /* A fatal error purges the records that wait, and is the cause of their failure. */
    const rd_kafka_resp_err_t fatal = rd_kafka_fatal_error(p->client.kafka, NULL, 0);
    if (fatal && (error == RD_KAFKA_RESP_ERR__FATAL || error == RD_KAFKA_RESP_ERR__PURGE_QUEUE ||
                  error == RD_KAFKA_RESP_ERR__PURGE_INFLIGHT))
        error = fatal;

    const char *reason = rd_kafka_err2str(error);
    if (may_be_stored)
        report_error("line %" PRId64
                     " may not be stored: %s. Read the end of the topic before you send it again",
                     number, reason);
    else
        report_error(
            "line %" PRId64 " is not stored: %s. %s", number, reason,
            error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE
                ? "Check the property max.request.size, and that the record fits into the topic's "
                  "max.message.bytes. If the user lacks DescribeConfigs there, --batch-size must fit too"
            : error == RD_KAFKA_RESP_ERR_INVALID_RECORD
                ? "A compacted topic needs a key in each record"
                : record_client_advice(&p->client, error, "Check the broker's log, and send it again"));
}

static void on_delivery(rd_kafka_t *, const rd_kafka_message_t *message, void *opaque) {
    if (message->err)
        fail_line(opaque, (intptr_t)message->_private, message->err,
                  !side_error_is_final(message->err) &&
                      rd_kafka_message_status(message) != RD_KAFKA_MSG_STATUS_NOT_PERSISTED);
}

/* As in Kafka's tool, only a record creates the topic. */
static void wait_for_topic(struct produce_tool *p) {
    struct record_client *c = &p->client;
    const char *name = c->tool.args.value[ARG_PRODUCE_TOPIC];
    const int64_t begin_ms = clock_ms();
    p->topic = rd_kafka_topic_new(c->kafka, name, NULL);
    if (!p->topic)
        tool_refuse(&c->tool, "the name in --topic is too long");

    int32_t partitions_count = 0;
    for (rd_kafka_resp_err_t error;
         (error = record_topic_look_up(c, c->kafka, p->topic, &partitions_count));) {
        if (clock_ms() - begin_ms >= c->tool.side.timeout_ms || record_stop_is_overdue)
            report_fatal("nothing is sent, because the topic %s is not available: %s. If it does not exist, "
                         "create it with iggy-gateway-kafka topics --create",
                         name, rd_kafka_err2str(error));
        if (clock_ms() - begin_ms >= SILENT_MS)
            report_note("waiting for the topic %s: %s. If it does not exist, create it with "
                        "iggy-gateway-kafka topics --create",
                        name, rd_kafka_err2str(error));
        usleep(clock_ms() - begin_ms < SILENT_MS ? TOPIC_PAUSE_US : RECORD_POLL_MS * 1000);
    }
}

/* The topic's max.message.bytes, which can be the broker's default. 0: the broker does not show it. */
static int64_t topic_limit_bytes(struct produce_tool *p) {
    rd_kafka_t *kafka = p->client.kafka;
    struct admin_call call = {kafka, rd_kafka_AdminOptions_new(kafka, RD_KAFKA_ADMIN_OP_ANY),
                              rd_kafka_queue_new(kafka), NULL, LIMIT_WAIT_MS};
    rd_kafka_AdminOptions_set_request_timeout(call.options, LIMIT_WAIT_MS, NULL, 0);
    rd_kafka_ConfigResource_t *topic =
        needed(rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, rd_kafka_topic_name(p->topic)));
    rd_kafka_DescribeConfigs(kafka, &topic, 1, call.options, call.queue);

    size_t count = 0;
    const rd_kafka_ConfigResource_t **results =
        admin_call_wait(&call) ? NULL : rd_kafka_DescribeConfigs_result_resources(call.result, &count);
    const char *text = count > 0 ? broker_setting(results[0], "max.message.bytes") : NULL;
    const int64_t limit_bytes = text ? strtoll(text, NULL, 10) : 0;

    admin_call_release(&call);
    rd_kafka_ConfigResource_destroy(topic);
    return limit_bytes;
}

/*
 * The library does not split a batch that is too large, and a producer's batch.size cannot change. The limit
 * is known only when the topic exists, so a lower one replaces the producer before it has any record.
 */
static void open_topic(struct produce_tool *p) {
    struct record_client *c = &p->client;
    assert(p->spare_conf && p->pending_count == 0);
    wait_for_topic(p);

    /* A batch can grow a little if the broker compresses it. */
    const int64_t limit_bytes = topic_limit_bytes(p);
    const int64_t batch_bytes = limit_bytes > 0 ? limit_bytes - limit_bytes / 32
                                                : record_client_number(c, "batch.size", JAVA_BATCH_BYTES);
    c->conf = p->spare_conf;
    p->spare_conf = NULL;
    if (batch_bytes >= conf_number(c, "batch.size")) {
        rd_kafka_conf_destroy(c->conf);
        c->conf = NULL;
        return;
    }

    rd_kafka_topic_destroy(p->topic);
    rd_kafka_destroy(c->kafka);
    set_number(c, "batch.size", batch_bytes, INT32_MAX);

    char reason[SIDE_REASON_BYTES];
    c->kafka = rd_kafka_new(RD_KAFKA_PRODUCER, c->conf, reason, sizeof reason);
    if (!c->kafka)
        report_fatal("nothing is sent, because the producer cannot start: %s", reason);
    c->conf = NULL;
    wait_for_topic(p);
}

static void *pointer_of(struct str part) {
    return part.len < 0 ? NULL : (void *)part.ptr;
}

static size_t size_of(struct str part) {
    return part.len < 0 ? 0 : (size_t)part.len;
}

/*
 * Sorts the pending records by partition, and keeps the order within each. The library's copies of one batch
 * then lie together in memory, which saves most of its cache misses. Records without a key need no sorting.
 */
static void group_pending(struct produce_tool *p) {
    static rd_kafka_message_t unsorted[PENDING_MAX];
    const int32_t partitions_count = p->partitions_count;
    int next[BUCKETS_COUNT + 1] = {0};
    if (partitions_count < 2)
        return;

    for (int i = 0; i < p->pending_count; i++) {
        rd_kafka_message_t *m = &unsorted[i];
        *m = p->pending[i];
        if (!m->key)
            return;

        m->partition =
            rd_kafka_msg_partitioner_murmur2(p->topic, m->key, m->key_len, partitions_count, NULL, NULL);
        next[m->partition % BUCKETS_COUNT + 1]++;
    }

    for (int i = 0; i < BUCKETS_COUNT; i++)
        next[i + 1] += next[i];
    assert(next[BUCKETS_COUNT] == p->pending_count);

    for (int i = 0; i < p->pending_count; i++)
        p->pending[next[unsorted[i].partition % BUCKETS_COUNT]++] = unsorted[i];
}

/* A full queue refuses all later records of a call too, so the order is kept. */
static void enqueue_pending(struct produce_tool *p) {
    group_pending(p);
    for (int done = 0; done < p->pending_count;) {
        rd_kafka_produce_batch(p->topic, RD_KAFKA_PARTITION_UA, RD_KAFKA_MSG_F_COPY, p->pending + done,
                               p->pending_count - done);
        for (; done < p->pending_count && p->pending[done].err != RD_KAFKA_RESP_ERR__QUEUE_FULL; done++)
            if (p->pending[done].err)
                fail_line(p, (intptr_t)p->pending[done]._private, p->pending[done].err, false);

        if (done < p->pending_count)
            rd_kafka_poll(p->client.kafka, RECORD_POLL_MS);
    }
    p->pending_count = 0;
}

static void enqueue_with_headers(struct produce_tool *p, const rd_kafka_message_t *m, struct str text) {
    rd_kafka_headers_t *headers = rd_kafka_headers_new(1);
    for (struct str name, value; line_next_header(&p->form, &text, &name, &value);)
        rd_kafka_header_add(headers, name.ptr, name.len, pointer_of(value), (ssize_t)size_of(value));

    rd_kafka_resp_err_t error;
    while ((error = rd_kafka_producev(
                p->client.kafka, RD_KAFKA_V_RKT(p->topic), RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY),
                RD_KAFKA_V_KEY(m->key, m->key_len), RD_KAFKA_V_VALUE(m->payload, m->len),
                RD_KAFKA_V_OPAQUE(m->_private), RD_KAFKA_V_HEADERS(headers), RD_KAFKA_V_END)) ==
           RD_KAFKA_RESP_ERR__QUEUE_FULL)
        rd_kafka_poll(p->client.kafka, RECORD_POLL_MS);

    if (error) {
        rd_kafka_headers_destroy(headers);
        fail_line(p, p->lines_count, error, false);
    }
}

/* Each record ends within delivery.timeout.ms. */
static void flush(struct produce_tool *p) {
    enqueue_pending(p);
    while (rd_kafka_flush(p->client.kafka, RECORD_POLL_MS) == RD_KAFKA_RESP_ERR__TIMED_OUT) {
        /* The library purges once after a fatal error, and misses a record that is between its queues. */
        if (rd_kafka_fatal_error(p->client.kafka, NULL, 0))
            rd_kafka_purge(p->client.kafka, RD_KAFKA_PURGE_F_QUEUE);
        if (record_stop_is_overdue)
            report_note("waiting for the broker to confirm the last records; a second signal does not wait");
    }
}

/* False: the command stops at this line. */
static bool send_line(struct produce_tool *p, struct str line) {
    struct line_record record;
    const char *problem = line_parse(&p->form, line, &record);
    if (problem) {
        report_error("the input cannot be parsed: %s on line number %" PRId64
                     ". Only the lines before it are sent; correct that line, or "
                     "--reader-property",
                     problem, p->lines_count);
        p->client.tool.has_failed = true;
        return false;
    }

    if (!p->topic)
        open_topic(p);
    if (record.headers.len >= 0 || p->pending_count == PENDING_MAX)
        enqueue_pending(p);

    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the line's number is all that a delivery report needs */
    const rd_kafka_message_t message = {._private = (void *)(intptr_t)p->lines_count,
                                        .key = pointer_of(record.key),
                                        .key_len = size_of(record.key),
                                        .payload = pointer_of(record.value),
                                        .len = size_of(record.value)};
    if (record.headers.len >= 0)
        enqueue_with_headers(p, &message, record.headers);
    else
        p->pending[p->pending_count++] = message;
    return true;
}

/* Sends the complete lines of the input. False: the command stops. */
static bool send_lines(struct produce_tool *p, bool is_at_end) {
    const bool is_sync = p->client.tool.args.value[ARG_SYNC] != NULL;
    struct str line;

    for (enum line_outcome outcome; (outcome = line_input_next(&p->input, is_at_end, &line)) != LINE_NONE;) {
        p->lines_count++;
        if (outcome == LINE_TOO_LONG)
            fail_line(p, p->lines_count, RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE, false);
        else if (!send_line(p, line))
            return false;

        if (is_sync)
            flush(p);
        if (is_sync && p->failed_count > 0)
            return false;
    }

    /* After a fatal error, the producer refuses all records. */
    enqueue_pending(p);
    return !is_at_end && !rd_kafka_fatal_error(p->client.kafka, NULL, 0);
}

/* ---- the input ---- */

/*
 * Takes read_len more bytes in raw->bytes, and writes their text to out, which has LINE_ROOM_BYTES.
 * Returns its length. -1: the input is not text, and the error is printed.
 */
static int32_t decode(struct produce_tool *p, struct raw_input *raw, int32_t read_len, bool is_last,
                      char *out) {
    struct bytes rest = {raw->bytes, raw->len + read_len};
    int32_t len = 0;
    const char *problem = text_decoder_take(&raw->decoder, &rest, is_last, out, &len);
    if (!problem) {
        memmove(raw->bytes, rest.ptr, (size_t)rest.len);
        raw->len = rest.len;
        return len;
    }

    struct admin_tool *t = &p->client.tool;
    report_error("line %" PRId64 " of the input: %s. %s. To send any bytes unchanged, give --reader-property "
                 "line.separator=$'\\n'",
                 raw->decoder.lines_count + 1, problem,
                 p->lines_count == 0
                     ? "Nothing is sent"
                     : TOOL_TEXT(t, "Only the lines up to %" PRId64 " are sent", p->lines_count));
    t->has_failed = true;
    return -1;
}

/* Whether the file is UTF-8 with LF from this place on. Decoding would only copy it, and is much slower. */
static bool is_clean_file(off_t at, char *room) {
    for (ssize_t len; (len = pread(STDIN_FILENO, room, LINE_ROOM_BYTES, at)) != 0; at += len) {
        if (len > 0)
            len = utf8_cut((struct str){room, (int32_t)len}, LINE_ROOM_BYTES - 1).len;
        if (len <= 0 || !utf8_is_valid(room, (size_t)len) || memchr(room, '\0', (size_t)len) ||
            memchr(room, '\r', (size_t)len))
            return false;
    }
    return true;
}

/* A file can be read twice, so a fault in it is found before any line is sent. False: it is printed. */
static bool check_file(struct produce_tool *p) {
    static struct raw_input raw;
    struct stat file;
    off_t at = lseek(STDIN_FILENO, 0, SEEK_CUR);
    if (!p->needs_decoding || at < 0 || fstat(STDIN_FILENO, &file) != 0 || !S_ISREG(file.st_mode))
        return true;

    char *unused = needed(line_input_room(&p->input));
    p->needs_decoding = !is_clean_file(at, unused);
    if (!p->needs_decoding)
        return true;

    /* send_input reports a read that fails. */
    for (ssize_t len;
         (len = pread(STDIN_FILENO, raw.bytes + raw.len, (size_t)(READ_BYTES - raw.len), at)) >= 0; at += len)
        if (decode(p, &raw, (int32_t)len, len == 0, unused) < 0 || len == 0)
            break;

    text_decoder_release(&raw.decoder);
    return !p->client.tool.has_failed;
}

/* Until the input ends, a line cannot be parsed, or a signal comes. */
static void send_input(struct produce_tool *p) {
    const bool has_prompt = isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
    int64_t prompted_count = -1;

    while (!record_stop_signal) {
        if (has_prompt && prompted_count < p->lines_count)
            (void)!write(STDOUT_FILENO, ">", 1);
        prompted_count = p->lines_count;

        /* A failure is reported also while no input comes. */
        rd_kafka_poll(p->client.kafka, 0);
        if (poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, RECORD_POLL_MS) <= 0)
            continue;

        char *room = needed(line_input_room(&p->input));
        const ssize_t len = read(STDIN_FILENO, p->needs_decoding ? (char *)p->raw.bytes + p->raw.len : room,
                                 (size_t)(READ_BYTES - p->raw.len));
        if (len < 0 && (errno == EINTR || errno == EAGAIN))
            continue;
        if (len < 0) {
            report_error("the standard input cannot be read after line %" PRId64 ": %s", p->lines_count,
                         strerror(errno));
            p->client.tool.has_failed = true;
            return;
        }

        /* Ctrl-C also ends the writer of a pipe, perhaps in the middle of a line. */
        const bool is_at_end = len == 0 && !record_stop_signal;
        const int32_t added =
            p->needs_decoding ? decode(p, &p->raw, (int32_t)len, is_at_end, room) : (int32_t)len;
        if (added < 0)
            return;

        p->input.end += added;
        if (!send_lines(p, is_at_end))
            return;
    }
}

int produce_tool_run(char **words) {
    static struct produce_tool p;
    record_client_init(&p.client, words, RD_KAFKA_PRODUCER);
    if (!p.client.tool.args.value[ARG_PRODUCE_TOPIC])
        tool_refuse(&p.client.tool, "give --topic");

    read_form(&p);
    configure(&p);
    rd_kafka_conf_set_dr_msg_cb(p.client.conf, on_delivery);
    side_explain_refused_writes(p.client.conf);
    if (!check_file(&p))
        return 1;

    p.spare_conf = rd_kafka_conf_dup(p.client.conf);
    record_client_start(&p.client);

    send_input(&p);
    flush(&p);

    char reason[SIDE_REASON_BYTES];
    if (rd_kafka_fatal_error(p.client.kafka, reason, sizeof reason)) {
        report_error("the producer has stopped after line %" PRId64
                     ": %s. Fix the cause, and send the rest of the input",
                     p.lines_count, reason);
        p.client.tool.has_failed = true;
    }
    if (p.failed_count > 0)
        report_error("lines that have failed: %" PRId64 " of %" PRId64, p.failed_count, p.lines_count);
    if (p.failed_count > 0 && p.client.tool.side.refuses_login)
        side_report_failure(&p.client.tool.side);

    text_decoder_release(&p.raw.decoder);
    line_input_release(&p.input);
    return record_client_exit_code(&p.client);
}
