/* Iggy messages as Kafka records, whether this gateway or another Iggy client wrote them (E-10, E-11). The reverse of mapping/record_map.h. */
#ifndef MAPPING_MESSAGE_MAP_H
#define MAPPING_MESSAGE_MAP_H

#include "base/base.h"
#include "iggy/batch.h"
#include "wire/records.h"

/* Makes one Kafka batch of Iggy batches: init, add, finish. May be used again; release at the end. Fields are read-only, except skipped_count and marks_append_times. */
struct message_map {
    struct scratch *out; /* borrowed; holds the batch */
    struct batch_builder batch;
    int64_t base_offset;
    int64_t next_offset;   /* of the first message that was not mapped yet */
    int64_t skipped_count; /* messages that are no records; init does not reset it */
    bool skip;
    bool begun;
    bool marks_append_times;       /* messages with LogAppendTime need a batch for each time */
    bool has_server_time;          /* a record may have got its append time as its timestamp; init keeps it */
    struct record_header *headers; /* owned; of one record */
    size_t headers_room;
};

/*
 * from_offset  leaves out earlier messages
 * skip         leave out and count messages that are no records (E-12). false: stop at the first (H-15)
 * m            zeroed, or used before
 */
void message_map_init(struct message_map *m, struct scratch *out, int64_t from_offset, bool skip);

/*
 * Adds the messages of one batch. Its checksums are not checked. Batches must come in the order of their offsets.
 * bytes_max       size limit of the Kafka batch; its first record may exceed it (KIP-74)
 * ST_OVER_BUDGET  the next message would exceed bytes_max or 2^31 offsets, or needs another batch for its time
 * ST_UNMAPPABLE   the next message is no record; not with skip
 * ST_BAD_RECORD   b is malformed, or its offsets exceed 2^63
 * ST_NO_MEMORY    the same batch may be added again
 * After an error, the messages before it are in the batch. After errors other than ST_NO_MEMORY, only message_map_finish may follow.
 */
MUST_USE enum status message_map_add(struct message_map *m, const struct iggy_batch *b, int64_t bytes_max);

/* The same for the messages of b from `rest` on. That stays before the first message that was not added. */
MUST_USE enum status message_map_add_rest(struct message_map *m, const struct iggy_batch *b,
                                          struct iggy_messages_iter *rest, int64_t bytes_max);

/*
 * The uncompressed batch, at the offset of its first message (E-13). It has no records if all messages were skipped, so that readers continue
 * after them. batch_out is borrowed from out. ST_NOT_FOUND: no message was added.
 */
MUST_USE enum status message_map_finish(struct message_map *m, struct bytes *batch_out);
void message_map_release(struct message_map *m); /* takes zeroed and released ones */

/* The time of a message's record, in ms. m: zeroed, or between finish and init. ST_UNMAPPABLE: it is no record; ST_NO_MEMORY. */
MUST_USE enum status message_map_time(struct message_map *m, const struct iggy_batch *b,
                                      const struct iggy_message *in, int64_t *ms_out);

/* The latest of these times in a batch; INT64_MIN: it has no records. ST_BAD_RECORD: malformed; ST_NO_MEMORY. */
MUST_USE enum status message_map_max_time(struct message_map *m, const struct iggy_batch *b, int64_t *ms_out);

/* What compaction needs of a message. */
struct message_summary {
    struct bytes key; /* of its record; without kafka.v the header kafka.key. Borrowed; len -1: no key */
    int64_t timestamp_ms;
    bool value_is_null;
};

/* m and the statuses as for message_map_time. */
MUST_USE enum status message_map_summary(struct message_map *m, const struct iggy_batch *b,
                                         const struct iggy_message *in, struct message_summary *out);
#endif
