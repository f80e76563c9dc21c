#include "cli/records/printer.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <limits.h>
#include <openssl/evp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "cli/records/record_client.h"

#define FLUSH_BYTES 65536
#define FLUSH_MARKS 8192
#define READER_MS   10000 /* of a wait for the reader of a pipe, before a note or the end */

/* ---- options ---- */

/* Whether a class of Java has this name, in any package. */
static bool is_class(const char *given, const char *name) {
    const char *dot = strrchr(given, '.');
    return strcmp(dot ? dot + 1 : given, name) == 0;
}

static int number_bytes_of(struct admin_tool *t, const char *deserializer) {
    static const struct {
        const char *name;
        int bytes;
    } classes[] = {{"StringDeserializer", 0},
                   {"ShortDeserializer", 2},
                   {"IntegerDeserializer", 4},
                   {"LongDeserializer", 8}};
    if (!deserializer)
        return 0;

    for (size_t i = 0; i < COUNT_OF(classes); i++)
        if (is_class(deserializer, classes[i].name))
            return classes[i].bytes;
    tool_refuse(t, TOOL_TEXT(t, "the deserializer %s is not supported", deserializer));
}

void printer_init(struct record_printer *p, struct admin_tool *t, int64_t records_max) {
    *p = (struct record_printer){.tool = t,
                                 .records_max = records_max,
                                 .is_json = t->args.value[ARG_CONSUME_JSON] != NULL,
                                 .has_value = true,
                                 .key_separator = STR("\t"),
                                 .line_separator = STR("\n"),
                                 .headers_separator = STR(","),
                                 .null_literal = STR("null")};
    struct str key_class = {.ptr = t->args.value[ARG_KEY_DESERIALIZER]};
    struct str value_class = {.ptr = t->args.value[ARG_VALUE_DESERIALIZER]}, header_class = {0};

    const struct record_property known[] = {
        {"print.timestamp", .flag = &p->has_timestamp},
        {"print.partition", .flag = &p->has_partition},
        {"print.offset", .flag = &p->has_offset},
        {"print.headers", .flag = &p->has_headers},
        {"print.key", .flag = &p->has_key},
        {"print.value", .flag = &p->has_value},
        {"key.separator", .text = &p->key_separator},
        {"line.separator", .text = &p->line_separator},
        {"headers.separator", .text = &p->headers_separator},
        {"null.literal", .text = &p->null_literal},
        {"key.deserializer", .text = &key_class},
        {"value.deserializer", .text = &value_class},
        {"headers.deserializer", .text = &header_class},
    };
    if (p->is_json && t->args.value[ARG_FORMATTER_PROPERTY])
        tool_refuse(t, "--json excludes --formatter-property");
    record_properties_read(t, ARG_FORMATTER_PROPERTY, known, COUNT_OF(known));
    p->key_bytes = number_bytes_of(t, key_class.ptr);
    p->value_bytes = number_bytes_of(t, value_class.ptr);
    p->header_bytes = number_bytes_of(t, header_class.ptr);

    struct stat output;
    p->is_pipe = fstat(STDOUT_FILENO, &output) == 0 && S_ISFIFO(output.st_mode);

    const char *formatter = t->args.value[ARG_FORMATTER];
    if (formatter && !is_class(formatter, "DefaultMessageFormatter"))
        tool_refuse(t, TOOL_TEXT(t, "--formatter %s is not supported", formatter));
}

/* ---- the format ---- */

/* Returns the end of the buffer, after which len bytes are free. */
static char *room_for(struct record_printer *p, size_t len) {
    if (len > (size_t)(p->room - p->len) &&
        (len > (size_t)(INT32_MAX - p->len) || !MEM_RESERVE(p->buffer, p->room, p->len + (int32_t)len)))
        needed(NULL);
    return p->buffer + p->len;
}

static void put(struct record_printer *p, const void *bytes, size_t len) {
    if (len == 0)
        return;

    memcpy(room_for(p, len), bytes, len);
    p->len += (int32_t)len;
}

static void put_text(struct record_printer *p, struct str text) {
    put(p, text.ptr, (size_t)text.len);
}

static void put_number(struct record_printer *p, const char *label, int64_t number) {
    char text[64];
    const int len = snprintf(text, sizeof text, "%s%" PRId64, label, number);
    put(p, text, (size_t)len);
}

static int put_dumped(const char *bytes, size_t len, void *printer) {
    put(printer, bytes, len);
    return 0;
}

/* A JSON string holds only UTF-8. Other bytes become an object, which no text can be mistaken for. */
static void put_json_bytes(struct record_printer *p, const void *bytes, size_t len) {
    if (utf8_is_valid(bytes, len)) {
        json_t *text = needed(json_stringn_nocheck(bytes, len));
        if (json_dump_callback(text, put_dumped, p, JSON_ENCODE_ANY) != 0)
            needed(NULL);
        json_decref(text);
        return;
    }

    put_text(p, STR("{\"base64\":\""));
    unsigned char *encoded = (unsigned char *)room_for(p, len / 3 * 4 + 5);
    p->len += EVP_EncodeBlock(encoded, bytes, (int)len);
    put_text(p, STR("\"}"));
}

/* False: the field does not have the size of its number. */
static bool put_field(struct record_printer *p, const void *field, size_t len, int number_bytes) {
    if (!field) {
        put_text(p, p->null_literal);
        return true;
    }
    if (number_bytes == 0) {
        (p->is_json ? put_json_bytes : put)(p, field, len);
        return true;
    }
    if (len != (size_t)number_bytes)
        return false;

    const uint8_t *bytes = field;
    uint64_t number = bytes[0] & 0x80 ? UINT64_MAX : 0;
    for (size_t i = 0; i < len; i++)
        number = number << 8 | bytes[i];
    put_number(p, "", (int64_t)number);
    return true;
}

static bool put_headers(struct record_printer *p, const rd_kafka_message_t *message) {
    rd_kafka_headers_t *headers = NULL;
    const rd_kafka_resp_err_t error = rd_kafka_message_headers(message, &headers);
    if (error || rd_kafka_header_cnt(headers) == 0) {
        put_text(p, p->is_json ? STR("") : STR("NO_HEADERS"));
        return !error || error == RD_KAFKA_RESP_ERR__NOENT;
    }

    const char *name = NULL;
    const void *value = NULL;
    for (size_t i = 0, len = 0; !rd_kafka_header_get_all(headers, i, &name, &value, &len); i++) {
        if (i > 0)
            put_text(p, p->headers_separator);
        put_text(p, p->is_json ? STR("{\"key\":") : STR(""));
        put_field(p, name, strlen(name), 0);
        put_text(p, p->is_json ? STR(",\"value\":") : STR(":"));
        if (!put_field(p, value, len, p->header_bytes))
            return false;
        put_text(p, p->is_json ? STR("}") : STR(""));
    }
    return true;
}

static void put_timestamp(struct record_printer *p, const rd_kafka_message_t *message) {
    rd_kafka_timestamp_type_t type;
    const int64_t wall_ms = rd_kafka_message_timestamp(message, &type);

    if (type == RD_KAFKA_TIMESTAMP_NOT_AVAILABLE)
        put_text(p, STR("NO_TIMESTAMP"));
    else
        put_number(p, type == RD_KAFKA_TIMESTAMP_CREATE_TIME ? "CreateTime:" : "LogAppendTime:", wall_ms);
}

/* Writes the separator before each column but the first. Returns is_shown. */
static bool begins_column(struct record_printer *p, bool is_shown, int *columns_count) {
    if (is_shown && (*columns_count)++ > 0)
        put_text(p, p->key_separator);
    return is_shown;
}

/* False: a field does not fit its deserializer, and the buffer has a part of the record. */
static bool put_record(struct record_printer *p, const rd_kafka_message_t *m) {
    int count = 0;
    if (begins_column(p, p->has_timestamp, &count))
        put_timestamp(p, m);
    if (begins_column(p, p->has_partition, &count))
        put_number(p, "Partition:", m->partition);
    if (begins_column(p, p->has_offset, &count))
        put_number(p, "Offset:", m->offset);

    if ((begins_column(p, p->has_headers, &count) && !put_headers(p, m)) ||
        (begins_column(p, p->has_key, &count) && !put_field(p, m->key, m->key_len, p->key_bytes)) ||
        (begins_column(p, p->has_value, &count) && !put_field(p, m->payload, m->len, p->value_bytes)))
        return false;

    if (count > 0)
        put_text(p, p->line_separator);
    return true;
}

/* The same as a JSON object. */
static bool put_json_record(struct record_printer *p, const rd_kafka_message_t *m) {
    const char *topic = rd_kafka_topic_name(m->rkt);
    put_text(p, STR("{\"topic\":"));
    put_json_bytes(p, topic, strlen(topic));
    put_number(p, ",\"partition\":", m->partition);
    put_number(p, ",\"offset\":", m->offset);

    const int64_t wall_ms = rd_kafka_message_timestamp(m, NULL);
    if (wall_ms == -1)
        put_text(p, STR(",\"timestamp\":null"));
    else
        put_number(p, ",\"timestamp\":", wall_ms);

    put_text(p, STR(",\"key\":"));
    bool fits = put_field(p, m->key, m->key_len, p->key_bytes);
    put_text(p, STR(",\"headers\":["));
    fits &= put_headers(p, m);
    put_text(p, STR("],\"value\":"));
    fits &= put_field(p, m->payload, m->len, p->value_bytes);
    put_text(p, STR("}\n"));
    return fits;
}

/* ---- the output ---- */

/* Records come in runs of one partition, so the search starts at the last result. */
static int32_t place_of(struct record_printer *p, const rd_kafka_message_t *message) {
    const int count = p->positions ? p->positions->cnt : 0;
    for (int i = 0; i < count; i++) {
        const int32_t place = (p->last_place + i) % count;
        const rd_kafka_topic_partition_t *each = &p->positions->elems[place];
        if (each->partition == message->partition &&
            strcmp(each->topic, rd_kafka_topic_name(message->rkt)) == 0)
            return p->last_place = place;
    }
    return -1;
}

void printer_add(struct record_printer *p, const rd_kafka_message_t *message) {
    assert(!p->has_stopped && (!message->err || message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF));
    const bool is_record = !message->err;
    const int32_t begin = p->len;

    if (is_record && !(p->is_json ? put_json_record : put_record)(p, message)) {
        p->len = begin;
        printer_flush(p);
        report_error("the record at offset %" PRId64 " of %s, partition %d, does not fit the deserializer. "
                     "Choose another one, or skip such records with --skip-message-on-error",
                     message->offset, rd_kafka_topic_name(message->rkt), (int)message->partition);

        if (!p->tool->args.value[ARG_SKIP_ON_ERROR])
            p->has_stopped = p->tool->has_failed = true;
        if (p->has_stopped)
            return;
    }

    /* The end of a partition can be beyond its last record, for example after a transaction's marker. */
    if (p->marks_count == p->marks_room && !MEM_RESERVE(p->marks, p->marks_room, p->marks_count + 1))
        needed(NULL);
    p->marks[p->marks_count++] =
        (struct printer_mark){p->len, place_of(p, message), message->offset + is_record, is_record};
    p->taken_count += is_record;

    if (p->len >= FLUSH_BYTES || p->marks_count >= FLUSH_MARKS)
        printer_flush(p);
}

static void fail_output(struct record_printer *p, int error) {
    report_error("the standard output cannot be written: %s", strerror(error));
    p->tool->has_failed = true;
}

/* The bytes that remain in the pipe. FIONREAD also works after the reader has closed the pipe. */
static int unread_bytes(void) {
    int count = 0;
    return ioctl(STDOUT_FILENO, FIONREAD, &count) == 0 ? count : 0;
}

/*
 * Waits until the pipe is empty. False: the reader has closed the pipe, or record_stop_is_overdue is set. With
 * is_last the wait also ends after READER_MS, because a parent may read only after this process has exited.
 */
static bool wait_for_reader(struct record_printer *p, bool is_last) {
    const int64_t late_ms = clock_ms() + READER_MS;
    struct pollfd output = {.fd = STDOUT_FILENO, .events = POLLOUT};

    while (unread_bytes() > 0) {
        const bool is_closed = output.revents & POLLERR, is_late = clock_ms() >= late_ms;
        if (is_closed)
            fail_output(p, EPIPE);
        else if (is_late && p->positions)
            report_note(
                "the reader of the pipe has not taken a record, which therefore is not committed. Read "
                "the output while this command runs, or send it to a file");
        if (is_closed || record_stop_is_overdue || (is_late && is_last))
            return false;

        /* Only a pipe of one page is empty whenever it is writable. */
        if (output.revents & POLLOUT)
            poll(NULL, 0, 1);
        poll(&output, 1, RECORD_POLL_MS);
    }
    return true;
}

/*
 * A pipe takes up to PIPE_BUF bytes whole or not at all, so a signal cuts only a larger record. A reader such
 * as head takes all that the pipe holds, and drops the rest. So records that are committed go one at a time.
 */
static int32_t write_end(const struct record_printer *p, int32_t done, int32_t *mark) {
    if (!p->is_pipe)
        return p->len;

    while (p->marks[*mark].end <= done ||
           (!p->positions && *mark + 1 < p->marks_count && p->marks[*mark + 1].end - done <= PIPE_BUF))
        ++*mark;
    assert(*mark < p->marks_count);
    return p->marks[*mark].end;
}

/* Returns the bytes that were delivered. */
static int32_t write_buffer(struct record_printer *p) {
    const bool waits = p->is_pipe && p->positions;
    if (waits && p->pipe_bytes == 0) {
        const int capacity_bytes = fcntl(STDOUT_FILENO, F_GETPIPE_SZ);
        p->pipe_bytes = fcntl(STDOUT_FILENO, F_SETPIPE_SZ, PIPE_BUF) > 0 ? capacity_bytes : 0;
    }

    int32_t done = 0, mark = 0;
    while (done < p->len) {
        const ssize_t len =
            write(STDOUT_FILENO, p->buffer + done, (size_t)(write_end(p, done, &mark) - done));
        const bool is_last = done + len == p->len && p->taken_count == p->records_max;
        if (len > 0 && waits && !wait_for_reader(p, is_last))
            break;
        done += len > 0 ? (int32_t)len : 0;

        if (len < 0 && errno == EAGAIN) {
            poll(&(struct pollfd){.fd = STDOUT_FILENO, .events = POLLOUT}, 1, RECORD_POLL_MS);
        } else if (len < 0 && errno != EINTR) {
            fail_output(p, errno);
            break;
        }
        if (record_stop_is_overdue)
            break;
    }
    return done;
}

void printer_flush(struct record_printer *p) {
    const int32_t done = write_buffer(p);
    p->has_stopped |= done < p->len;

    int32_t whole = 0;
    for (int32_t i = 0; i < p->marks_count && p->marks[i].end <= done; i++) {
        const struct printer_mark mark = p->marks[i];
        whole = mark.end;
        p->printed_count += mark.is_record;
        if (mark.place >= 0)
            p->positions->elems[mark.place].offset = mark.next_offset;
    }

    if (done < p->len && done > whole && !p->tool->has_failed)
        report_note("the last record is cut off, because the standard output takes no more");
    p->len = p->marks_count = 0;
}

void printer_end(struct record_printer *p) {
    assert(p->len == 0);
    if (p->pipe_bytes > 0)
        fcntl(STDOUT_FILENO, F_SETPIPE_SZ, p->pipe_bytes);
    if (p->is_pipe && !p->positions && p->printed_count > 0 && !p->has_stopped && !record_stop_signal)
        wait_for_reader(p, true);
}
