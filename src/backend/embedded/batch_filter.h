/*
 * Takes records out of stored batches, Kafka's and Iggy's: read a batch, mark records as removed, write the
 * rest. The records that stay keep their offsets, times and bytes. No I/O. One thread at a time.
 */
#ifndef BACKEND_EMBEDDED_BATCH_FILTER_H
#define BACKEND_EMBEDDED_BATCH_FILTER_H

#include "backend/embedded/convert.h"
#include "backend/embedded/key_map.h"
#include "mapping/message_map.h"

/* A record or a message. */
struct filter_record {
    struct key_hash key; /* if has_key */
    int64_t offset;
    int64_t timestamp_ms; /* INT64_MIN: a message that cannot be a record */
    struct bytes encoded;
    bool has_key;
    bool is_tombstone; /* has a key, and the value null */
    bool is_removed;   /* set by the caller */
};

/* Zeroed is empty. The memory is used again for each batch. */
struct batch_filter {
    uint64_t seed; /* of key_hash_of */
    struct any_batch header;
    struct filter_record *records; /* owned; by offset */
    int32_t records_count;
    /* Private: */
    int32_t records_room;
    struct store_batch source;
    struct scratch inflated, body, rest, empty;
    struct message_map messages;
};

/* Fill header and records. The payload is borrowed until the next read. ST_CORRUPT, ST_NO_MEMORY. */
MUST_USE enum status batch_filter_read(struct batch_filter *f, const struct store_batch *b);

/*
 * The batch without the removed records, in its format and codec; borrowed until the next read. A Kafka batch
 * ends where it did, an Iggy batch after its last message. ST_NOT_FOUND: no record stays; ST_NO_MEMORY.
 */
MUST_USE enum status batch_filter_rest(struct batch_filter *f, struct store_batch *out);

/*
 * A Kafka batch without records for the batch's own offsets from `from` on, with their producer and sequence
 * numbers. Iggy's format has no empty batch. Borrowed until the next read. ST_NO_MEMORY.
 */
MUST_USE enum status batch_filter_empty(struct batch_filter *f, int64_t from, int32_t leader_epoch,
                                        struct store_batch *out);

void batch_filter_release(struct batch_filter *f);
#endif
