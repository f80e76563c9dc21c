/*
 * The envelope: a whole Kafka record as the payload of an Iggy message, if Iggy's user headers cannot hold it (E-20, E-21).
 *
 *   u8 flags (1: has a key, 2: has a value) · u32 key length, key · u32 value length, value · u32 header count
 *   · for each header: u32 name length, name, u8 1: has a value, u32 value length, value; little-endian, length 0 of missing fields
 * Keeps the order of headers, and repeated names. Any thread.
 */
#ifndef MAPPING_ENVELOPE_H
#define MAPPING_ENVELOPE_H

#include "base/base.h"
#include "wire/records.h"

/* The size of r's envelope. records_next must have checked its headers. */
int64_t envelope_bytes(const struct record *r);

/* Writes the envelope. `at` has envelope_bytes(r) bytes. Returns its end. */
uint8_t *envelope_write(uint8_t *at, const struct record *r);

/* Borrowed. len -1: null. */
struct envelope {
    struct bytes key, value;
    struct bytes headers; /* for envelope_header_next */
    uint32_t headers_count;
};

/* Reads and checks a whole payload. ST_BAD_RECORD: malformed (E-12). */
MUST_USE enum status envelope_read(struct bytes payload, struct envelope *out);

/* The next of headers_count headers, after envelope_read. */
void envelope_header_next(struct bytes *at, struct record_header *out);
#endif
