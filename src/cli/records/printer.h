/*
 * The output of consume, in the form of Kafka's DefaultMessageFormatter or as JSON lines. The printer collects
 * records, and notes how far each partition is delivered. Main thread.
 */
#ifndef CLI_RECORDS_PRINTER_H
#define CLI_RECORDS_PRINTER_H

#include "cli/admin/tool.h"

/* When the buffer is written up to `end`, the partition's position is next_offset. */
struct printer_mark {
    int32_t end;
    int32_t place; /* in positions; -1: none */
    int64_t next_offset;
    bool is_record;
};

struct record_printer {
    struct admin_tool *tool;
    bool is_json, has_timestamp, has_partition, has_offset, has_headers, has_key, has_value;
    struct str key_separator, line_separator, headers_separator, null_literal;
    int key_bytes, value_bytes, header_bytes; /* of a number that a deserializer reads; 0: any bytes */

    /*
     * Borrowed, or NULL. The printer advances the offsets: in a pipe, past the records that its reader has
     * taken. The owner flushes before it changes the list.
     */
    rd_kafka_topic_partition_list_t *positions;
    int64_t records_max;   /* the limit of --max-messages */
    int64_t taken_count;   /* records that were added, or skipped on request */
    int64_t printed_count; /* of those, the ones that are written whole */
    bool has_stopped;      /* the output is closed or stuck, or a record cannot be printed */

    bool is_pipe;   /* the standard output */
    int pipe_bytes; /* its capacity before the printer reduced it, or 0 */
    char *buffer;
    struct printer_mark *marks;
    int32_t len, room, marks_count, marks_room;
    int32_t last_place;
};

/* Reads the options of the format, and refuses those that are not valid. */
void printer_init(struct record_printer *p, struct admin_tool *t, int64_t records_max);

/* Adds a record, or the event for the end of a partition. Flushes when the buffer is full. */
void printer_add(struct record_printer *p, const rd_kafka_message_t *message);

/* Blocks until all is written, or a signal is overdue. A failure is printed, and sets tool->has_failed. */
void printer_flush(struct record_printer *p);

/* After the last flush, waits up to 10 s for a pipe to be read. Fails like printer_flush if it is closed first. */
void printer_end(struct record_printer *p);
#endif
