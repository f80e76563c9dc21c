/* Batches of both formats, Kafka's and Iggy's, and how one becomes the other for a reader. */
#ifndef BACKEND_EMBEDDED_CONVERT_H
#define BACKEND_EMBEDDED_CONVERT_H

#include "backend/backend.h"
#include "backend/embedded/producer_states.h"
#include "iggy/batch.h"
#include "store/store.h"
#include "wire/records.h"

/* No stored batch is larger after decompression: the limit for appends is smaller. */
#define STORED_BATCH_BYTES_MAX ((int64_t)256 << 20)

/* The header of a batch, and what the headers of both formats have in common. */
struct any_batch {
    bool is_kafka, is_numbered;
    struct batch kafka;             /* if is_kafka */
    struct iggy_batch iggy;         /* otherwise */
    struct numbered_batch numbered; /* if is_numbered */
    int32_t size_bytes;
    int64_t base_offset, next_offset;
};
/* Read the header at the start of bytes. format: STORE_FORMAT_*. ST_CORRUPT: there is no whole batch. */
MUST_USE enum status any_batch_read(struct bytes bytes, uint8_t format, struct any_batch *out);
/* The same for a batch that compaction may have changed: the end of an Iggy batch is in its last message. */
MUST_USE enum status any_batch_read_stored(struct bytes bytes, uint8_t format, struct any_batch *out);

/* Slices of batches in one format, and their memory. Zeroed is empty. */
struct read_out {
    struct bytes *slices; /* owned array; the bytes are in `made`, or borrowed from the store_read */
    int32_t count, room;
    void **made; /* owned, and each element */
    int32_t made_count, made_room;
    int64_t bytes; /* in all slices */
    bool borrows;  /* a slice is borrowed */
    uint8_t *chunk;
    size_t chunk_left; /* free bytes at chunk, into which small batches are copied */
};
void read_out_release(struct read_out *out);

/* Whether all runs of a read have this format already. */
MUST_USE bool read_is_of(const struct store_read *data, enum backend_format format);

struct convert {
    enum backend_format format; /* to convert to */
    struct uuid topic_id;       /* for the ids of new Iggy messages */
    int32_t partition;
    const struct partition *log; /* has the leader epochs for new Kafka batches; NULL: epoch 0 */
    int64_t offset;              /* records before it may be left out. Moves on */
    int64_t bytes_max;           /* of all slices; the first batch may be larger */
    bool skip; /* leave out messages that cannot be Kafka records (H-15). false: stop before the first one */
    int64_t skipped_count; /* out */
};

/*
 * Convert a read into an empty out, which stays empty if compaction has left no record from c->offset on.
 * ST_UNMAPPABLE: the first message cannot be a record, and skip is false; ST_CORRUPT: the first batch;
 * ST_NO_MEMORY.
 */
MUST_USE enum status convert_read(struct convert *c, const struct store_read *data, struct read_out *out);
#endif
