#include "cluster/reader.h"

#include <inttypes.h>

#include "base/mem.h"

#define PAGE_MESSAGES  1000
#define SKIP_REPORT_MS 60000

void log_reader_rewind(struct log_reader *reader) {
    reader->last = MARK_NONE;
    reader->is_canceled = true;
    reader->expects_more = false;
    reader->missing_ms = 0;
}

void log_reader_release(struct log_reader *reader) {
    mem_free(reader->sent);
    reader->sent = NULL;
}

/* Pauses double up to poll_ms. */
static void back_off(struct log_reader *reader, int32_t pause_ms_min) {
    reader->pause_ms = MIN(MAX(2 * reader->pause_ms, pause_ms_min), reader->context->settings.poll_ms);
    reader->ready_ms = reader->context->now_ms + reader->pause_ms;
}

/* ---- requests ---- */

bool log_reader_is_ready(struct log_reader *reader) {
    return !reader->is_busy && context_is_due(reader->context, reader->ready_ms);
}

static struct cluster_request begin(struct log_reader *reader, struct cluster_request request) {
    assert(!reader->is_busy);
    reader->is_busy = true;
    reader->is_canceled = false;
    request.partition = reader->partition;
    return request;
}

/* The page begins with the last record read, which proves that the log before that record is unchanged. */
struct cluster_request log_reader_read(struct log_reader *reader, int64_t first_offset) {
    int64_t offset = reader->last.offset >= 0 ? reader->last.offset : first_offset;
    return begin(reader,
                 (struct cluster_request){.verb = CLUSTER_READ, .offset = offset, .count = PAGE_MESSAGES});
}

struct cluster_request log_reader_read_last(struct log_reader *reader, int32_t count) {
    assert(reader->last.offset < 0);
    return begin(reader, (struct cluster_request){.verb = CLUSTER_READ_LAST, .count = count});
}

uint8_t *log_reader_compose(struct log_reader *reader, struct cluster_record r, int64_t more_bytes) {
    struct cluster_context *x = reader->context;
    assert(!reader->sent);
    reader->sent = mem_take((size_t)(more_bytes + r.body.len + FORMAT_HEAD_BYTES_MAX));
    if (!reader->sent) {
        back_off(reader, x->settings.poll_ms);
        x->wake_ms = MIN(x->wake_ms, reader->ready_ms);
        return NULL;
    }

    r.node_id = x->settings.self.node_id;
    r.incarnation = x->settings.incarnation;
    r.serial = ++reader->serial;
    return format_put_record(reader->sent, &r);
}

struct cluster_request log_reader_append(struct log_reader *reader, const uint8_t *end) {
    reader->sent_bytes = (int32_t)(end - reader->sent);
    return begin(reader, (struct cluster_request){.verb = CLUSTER_APPEND,
                                                  .record = {reader->sent, reader->sent_bytes}});
}

/* ---- answers ---- */

static void finish(struct log_reader *reader, enum log_outcome outcome) {
    assert(reader->is_busy);
    reader->is_busy = false;
    log_reader_release(reader);
    if (reader->is_canceled)
        return;

    if (outcome == LOG_CHANGED) {
        context_report(reader->context, CLUSTER_LOG_CHANGED,
                       "partition %d of the cluster log no longer has records that this gateway has read; "
                       "reading the partition again",
                       reader->partition);

        /* The first change is followed at once. A server with wrong offsets would repeat it without end. */
        reader->ready_ms = MAX(reader->ready_ms, MAX(reader->context->now_ms, reader->reread_ms));
        reader->reread_ms = reader->ready_ms + reader->context->settings.hello_ms;
    }
    reader->on_outcome(reader, outcome);
}

/*
 * ST_INVALID: skip the message. A damaged record of a slot may be a link of its chain, but the list needs no
 * single record. Other errors are reported.
 */
static enum status decode(const struct log_reader *reader, const struct cluster_message *m,
                          struct cluster_record *out) {
    const char *effect = reader->partition == 0 ? "this gateway cannot be part of the cluster"
                                                : "this gateway does not serve the groups of that partition";
    enum status st = format_decode(reader->partition, m, out);
    if (st == ST_INVALID || (st == ST_CORRUPT && reader->partition == 0)) {
        out->mark = (struct log_mark){m->offset, 0};
        return ST_INVALID;
    }

    if (st == ST_UNSUPPORTED)
        context_report(reader->context, CLUSTER_UNREADABLE,
                       "the record at offset %" PRId64 " in partition %d of the cluster log has the unknown "
                       "version %d (this program reads version %d): %s; upgrade the gateway",
                       m->offset, reader->partition, m->record.ptr[0], FORMAT_VERSION, effect);
    else if (st)
        context_report(reader->context, CLUSTER_UNREADABLE,
                       "the record at offset %" PRId64 " in partition %d of the cluster log is damaged: %s",
                       m->offset, reader->partition, effect);
    return st;
}

static void skip(struct log_reader *reader, struct log_mark mark) {
    const struct cluster_context *x = reader->context;
    reader->last = mark;
    reader->pause_ms = reader->missing_ms = 0;
    if (x->now_ms < reader->skip_report_ms)
        return;

    reader->skip_report_ms = x->now_ms + SKIP_REPORT_MS;
    context_report(x, CLUSTER_SKIPPED,
                   "the message at offset %" PRId64 " in partition %d of the cluster log is no record of a "
                   "gateway, and is skipped; no other program should write to that topic",
                   mark.offset, reader->partition);
}

static void deliver(struct log_reader *reader, const struct cluster_record *r) {
    reader->last = r->mark;
    reader->pause_ms = reader->missing_ms = 0;
    reader->on_record(reader, r);
}

/* Whether no record can lie between the position and this offset. */
static bool is_next(const struct log_reader *reader, int64_t offset) {
    return !reader->must_read_back && reader->last.offset >= 0 && offset - 1 == reader->last.offset;
}

void log_reader_appended(struct log_reader *reader, int64_t offset) {
    bool is_reused = offset >= 0 && offset <= reader->last.offset;

    if (!reader->is_canceled && is_next(reader, offset)) {
        struct cluster_message own = {offset, {reader->sent, reader->sent_bytes}};
        struct cluster_record r;
        ASSERT_ALWAYS(format_decode(reader->partition, &own, &r) == ST_OK);
        deliver(reader, &r);
    }
    finish(reader, is_reused ? LOG_CHANGED : LOG_CONFIRMED);
}

/* A follower that lags lacks records for a moment; a log that has lost its tail lacks them for good. */
static enum log_outcome judge_no_news(struct log_reader *reader, int32_t count) {
    bool is_missing = reader->expects_more || (count == 0 && reader->last.offset >= 0);
    back_off(reader, 2);
    reader->missing_ms = is_missing ? reader->missing_ms + reader->pause_ms : 0;
    return reader->missing_ms > reader->context->settings.silence_ms ? LOG_CHANGED : LOG_NO_NEWS;
}

static enum log_outcome take_page(struct log_reader *reader, const struct cluster_message *messages,
                                  int32_t count) {
    const struct log_mark known = reader->last;
    bool has_news = false;

    for (int32_t i = 0; i < count && !reader->is_canceled; i++) {
        struct cluster_record r;
        const enum status st = decode(reader, &messages[i], &r);
        if (st && st != ST_INVALID)
            return LOG_UNREADABLE;
        if (i == 0 && known.offset >= 0 && !mark_equal(r.mark, known))
            return LOG_CHANGED;

        if (r.mark.offset > reader->last.offset) {
            if (st)
                skip(reader, r.mark);
            else
                deliver(reader, &r);
            has_news = true;
        }
    }
    return has_news ? LOG_ADVANCED : judge_no_news(reader, count);
}

void log_reader_page(struct log_reader *reader, const struct cluster_message *messages, int32_t count) {
    finish(reader, take_page(reader, messages, count));
}

void log_reader_failed(struct log_reader *reader) {
    back_off(reader, reader->context->settings.poll_ms / 8 + 1);
    finish(reader, LOG_FAILED);
}
