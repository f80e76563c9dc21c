/*
 * The 48 bytes before each stored batch. The header has its own checksum, so that its length can be used even if the payload is damaged.
 * Format: docs/internals/STORE.md.
 */
#ifndef STORE_BATCH_HEADER_H
#define STORE_BATCH_HEADER_H

#include "base/base.h"
#include "store/store.h"

#define BATCH_HEADER_BYTES 48
#define BATCH_MAGIC        "IGKB"
#define BATCH_MAGIC_BYTES  4

struct batch_header {
    uint8_t format;
    uint32_t payload_bytes; /* at most INT32_MAX */
    uint32_t records_count; /* 1 .. INT32_MAX */
    int64_t base_offset;
    int64_t max_timestamp;
    uint64_t payload_check;
    uint32_t synced_to; /* position in the segment up to which all was synced when this was written */
};

void batch_header_write(uint8_t out[BATCH_HEADER_BYTES], const struct store_batch *b, uint32_t synced_to);

/* False: not a header, damaged, or of another version. */
MUST_USE bool batch_header_read(const uint8_t in[BATCH_HEADER_BYTES], struct batch_header *out);

/* Whether the payload has the right checksum. */
MUST_USE bool batch_payload_is_good(const struct batch_header *h, const uint8_t *payload);

static inline int64_t batch_stored_bytes(const struct batch_header *h) {
    return BATCH_HEADER_BYTES + (int64_t)h->payload_bytes;
}
static inline int64_t batch_next_offset(const struct batch_header *h) {
    return h->base_offset + h->records_count;
}
#endif
