/*
 * A gateway's position in one partition, and its open request. Turns confirmations and pages into records in
 * the order of the log, notices a log that has changed, and paces retries.
 */
#ifndef CLUSTER_READER_H
#define CLUSTER_READER_H

#include "cluster/context.h"
#include "cluster/format.h"

enum log_outcome {
    LOG_CONFIRMED,  /* an append is stored */
    LOG_ADVANCED,   /* a page had new records */
    LOG_NO_NEWS,    /* a page had none, which proves nothing */
    LOG_FAILED,     /* a request has failed */
    LOG_CHANGED,    /* the partition has lost records that were read; the reader has reported that */
    LOG_UNREADABLE, /* reported already */
};

struct log_reader {
    struct cluster_context *context;
    int32_t partition;

    /* An answer gives its records, then its outcome. log_reader_rewind cancels the remaining calls. */
    void (*on_record)(struct log_reader *reader, const struct cluster_record *r);
    void (*on_outcome)(struct log_reader *reader, enum log_outcome outcome);

    struct log_mark last; /* the last record read */
    uint64_t serial;      /* of the last record sent */
    bool must_read_back;  /* no confirmation replaces a read */
    bool expects_more;    /* records after `last` are known to exist */

    bool is_busy, is_canceled;
    uint8_t *sent; /* owned; the record of the open append */
    int32_t sent_bytes;
    int64_t ready_ms;
    int32_t pause_ms;
    int64_t reread_ms;      /* the next LOG_CHANGED starts no request before this time */
    int64_t skip_report_ms; /* no skipped message is reported before this time */
    int32_t missing_ms;     /* the sum of the pauses after pages that lacked a known record */
};

/* Drop the position, and ignore the answer to the open request. */
void log_reader_rewind(struct log_reader *reader);
void log_reader_release(struct log_reader *reader);

/* Whether a request may start now. */
bool log_reader_is_ready(struct log_reader *reader);

/* Continue after the position; without a position, begin at first_offset. */
struct cluster_request log_reader_read(struct log_reader *reader, int64_t first_offset);
struct cluster_request log_reader_read_last(struct log_reader *reader, int32_t count);

/*
 * Encodes a record of this gateway with the next serial, and returns room for more_bytes of body. Pass the
 * end of the body to log_reader_append. NULL: out of memory; the reader pauses.
 */
MUST_USE uint8_t *log_reader_compose(struct log_reader *reader, struct cluster_record r, int64_t more_bytes);
struct cluster_request log_reader_append(struct log_reader *reader, const uint8_t *end);

/* The answers, as in cluster.h. */
void log_reader_appended(struct log_reader *reader, int64_t offset);
void log_reader_page(struct log_reader *reader, const struct cluster_message *messages, int32_t count);
void log_reader_failed(struct log_reader *reader);
#endif
