/* Reads spans of committed records from one side, many partitions at a time, without a group. Main thread. */
#ifndef CLI_IMPORT_READER_H
#define CLI_IMPORT_READER_H

#include "cli/import/run.h"
#include "cli/import/settings.h"

#define READER_OPEN_MAX 256 /* spans that are read at the same time */

/* The offsets from `from` to below `to`, which is at most the partition's end. One for each partition. `to` may be lowered behind a record that was read. */
struct read_span {
    struct import_part *part;
    int64_t from, to;
    void *context; /* for the caller */
};

/* A record, or the end of a span. */
struct read_event {
    const struct read_span *span;
    rd_kafka_message_t *message; /* the caller destroys it; NULL: the span has ended */
    rd_kafka_headers_t *headers; /* of the message; NULL: none */
    struct record_shape shape;
};

enum read_outcome {
    READ_EVENT,
    READ_LATER, /* nothing has arrived yet */
    READ_DONE,
    READ_FAILED, /* the run has ended */
};

struct span_reader;

/* Borrows the spans, sorted as `parts`. A span of a partition that is or gets stopped ends early, without an event. */
struct span_reader *span_reader_new(struct import_run *r, struct import_side *side,
                                    const struct read_span *spans, int32_t count);

/*
 * The records of one span come in their order.
 * may_wait  for some milliseconds. Only then can the next wave begin, so the caller must hold no message
 */
enum read_outcome span_reader_next(struct span_reader *reader, bool may_wait, struct read_event *out);

void span_reader_free(struct span_reader *reader);

typedef void span_record_fn(const struct read_event *record);

/* Reads all spans with one call. on_record borrows the message. False: the run has ended. */
MUST_USE bool spans_read(struct import_run *r, struct import_side *side, const struct read_span *spans,
                         int32_t count, span_record_fn *on_record);

/* The size counts key, value, headers, and their lengths at the most. */
struct record_shape message_shape(const rd_kafka_message_t *message, const rd_kafka_headers_t *headers);
#endif
