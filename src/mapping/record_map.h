/*
 * Kafka records as Iggy messages, one message for each record, in the format of Apache's own gateway (docs/internals/MAPPING.md).
 * The reverse is mapping/message_map.h. Any thread.
 */
#ifndef MAPPING_RECORD_MAP_H
#define MAPPING_RECORD_MAP_H

#include "base/base.h"
#include "iggy/batch.h"
#include "wire/records.h"

/*
 * Makes one Iggy batch of a client's Kafka batch. Each call gives the messages new ids (E-2).
 * b, body        a batch that batch_check has accepted, and its records from batch_records
 * with_producer  includes the batch's producer id, epoch and sequence, if it has them (0.12)
 * batch_out      borrowed from out, until out is used again
 * reason_out     after an error, one sentence for error_message; static text
 * ST_BAD_RECORD: a timestamp below -1, or too large for microseconds in 64 bits (D1-12); ST_TOO_BIG: a message with more than 64,000,000 bytes
 * of payload (E-22), or a batch over 2 GiB; ST_NO_MEMORY.
 */
MUST_USE enum status records_to_messages(const struct batch *b, struct bytes body, bool with_producer,
                                         struct iggy_batch_builder *out, struct bytes *batch_out,
                                         const char **reason_out);

/*
 * The same with two options.
 * append_ms  for a topic with LogAppendTime: all messages get it, and a marker (E-4). -1: as above
 * producer   from message_producer: the ids have it, and the sequence numbers. 0: as above
 */
MUST_USE enum status records_to_messages_at(const struct batch *b, struct bytes body, bool with_producer,
                                            int64_t append_ms, uint64_t producer,
                                            struct iggy_batch_builder *out, struct bytes *batch_out,
                                            const char **reason_out);

/*
 * Makes Iggy batches of a batch in the embedded log, as an Iggy server would store them. It accepts each batch that batch_check accepts:
 * times that messages cannot have are stored in kafka.ts, and offset deltas that do not ascend are replaced by the number of the record.
 * A record gets the same id each time (E-2). Fields are private, except topic_id and partition.
 */
struct records_map {
    const struct batch *b;     /* borrowed, as its body */
    bool stored;               /* in the embedded log */
    bool by_number;            /* the offset deltas cannot be used */
    uint64_t start_us, end_us; /* the time window for messages of one batch (E-3) */
    size_t names_bytes;        /* what the keys and headers of all records gain as user headers */
    struct records_iter it;
    int32_t number;          /* of the next record */
    int64_t from_offset;     /* earlier records are left out */
    int32_t envelopes_count; /* in the unfinished Iggy batch */
    struct uuid topic_id;    /* for the ids; 0 after init */
    uint32_t partition;      /* for the ids and the batch header; 0 after init */
};

/* b, body: as above, with its offset in the log. ST_BAD_RECORD: malformed. */
MUST_USE enum status records_map_init(struct records_map *m, const struct batch *b, struct bytes body,
                                      int64_t from_offset);

/*
 * The next Iggy batch, without producer section. Its append time is the latest time of the Kafka batch.
 * bytes_max  size limit, >= 0; the first message may exceed it
 * ST_NOT_FOUND: there are no more; ST_TOO_BIG: a message over 2 GiB; ST_NO_MEMORY: may be repeated.
 */
MUST_USE enum status records_map_next(struct records_map *m, int64_t bytes_max,
                                      struct iggy_batch_builder *out, struct bytes *batch_out);

/* How many envelopes the functions above have made in this process (E-20). */
int64_t records_enveloped_count(void);
#endif
