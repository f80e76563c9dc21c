/*
 * Checks, reads and builds record batches of magic 2 (KIP-98).
 *
 * A batch is a header of 61 bytes and its records, which may be compressed together:
 *   0 base_offset i64 · 8 batch_length i32 (of what follows) · 12 partition_leader_epoch i32 · 16 magic i8 · 17 crc u32
 *   (CRC-32C of everything from 21 on) · 21 attributes i16 · 23 last_offset_delta i32 · 27 base_timestamp i64
 *   · 35 max_timestamp i64 · 43 producer_id i64 · 51 producer_epoch i16 · 53 base_sequence i32 · 57 records_count i32
 * The CRC does not cover base_offset and the leader epoch, so a server can assign offsets without a new CRC (batch_assign).
 */
#ifndef WIRE_RECORDS_H
#define WIRE_RECORDS_H

#include "base/base.h"
#include "wire/compress.h"

#define BATCH_HEADER_BYTES 61

struct batch {
    int64_t base_offset, base_timestamp, max_timestamp, producer_id;
    int32_t size_bytes; /* with the header */
    int32_t leader_epoch, last_offset_delta, base_sequence, records_count;
    uint32_t crc;
    int16_t attributes, producer_epoch;
    int8_t magic;
    enum codec codec;
    bool log_append_time, transactional, control;
    struct bytes body; /* after the header, as stored; borrowed */
};
#define BATCH_LOG_APPEND_TIME 0x08 /* bits of attributes; the lowest three are the codec */
#define BATCH_TRANSACTIONAL   0x10
#define BATCH_CONTROL         0x20

/*
 * Read the header of the batch at the start of in. Does not check the CRC or the records.
 * ST_TRUNCATED   in has no whole batch
 * ST_BAD_LENGTH  the declared length is impossible
 * ST_BAD_RECORD  magic is not 2 (only out->magic is set), or the codec is unknown (all but codec is set)
 */
MUST_USE enum status batch_read(struct bytes in, struct batch *out);

struct batch_limits {
    int64_t bytes_max;     /* records after decompression (D1-40, D1-42) */
    int64_t slots_max;     /* a record costs 1 + floor(headers / 3) (D1-40) */
    int64_t timestamp_max; /* a later record is refused; INT64_MAX: none is */
    int64_t timestamp_min; /* an earlier record is refused, unless it has no time (-1); 0: none is */
    bool zstd_allowed;     /* false below Produce v7 */
    bool keys_required;
};

static inline bool timestamp_is_early(int64_t timestamp, int64_t timestamp_min) {
    return timestamp < timestamp_min && timestamp_min != 0 && timestamp != -1;
}

struct batch_report {
    struct batch batch;
    struct bytes body;  /* with ST_OK: the records, decompressed; borrowed from the field or from scratch */
    const char *reason; /* without ST_OK: a sentence for error_message; static text */
    int64_t max_timestamp; /* of all records, at least -1; the header should have this one */
    int64_t used_bytes;    /* after decompression, also of a refused batch; at most bytes_max (D1-41) */
    int64_t used_slots;
    bool keyless; /* a record has no key */
    bool early;   /* a record is before timestamp_min */
    bool framed;  /* the field is one whole batch with the right CRC */
};

/*
 * Check the records field of a Produce partition: exactly one batch, and every record in it (D1-6 to D1-12, D1-40 to D1-42). Any thread.
 * Allocates only in scratch and only for compressed batches. As in Kafka, any record attributes, offset deltas, header names, leader epoch and attribute
 * bits 6 and 7 are accepted.
 *
 * ST_BAD_RECORD     not one well-formed batch; a base offset; a producer id without a sequence
 * ST_BAD_CRC        the CRC is wrong
 * ST_BAD_TIMESTAMP  a record is outside timestamp_min and timestamp_max, or LogAppendTime is set without a time
 * ST_NO_KEY         keys are required, and a record has none
 * ST_BAD_CODEC      zstd is not allowed
 * ST_TRANSACTIONAL  a transactional or control batch (D1-9)
 * ST_TOO_BIG        over bytes_max or slots_max
 * ST_NO_MEMORY
 * After the late ST_BAD_TIMESTAMP and ST_NO_KEY the batch is well formed: iterate it to find the refused records.
 */
MUST_USE enum status batch_check(struct bytes records, const struct batch_limits *limits,
                                 struct scratch *scratch, struct batch_report *out);

/* Write the offset and leader epoch that a server assigns. */
void batch_assign(uint8_t *batch, int64_t base_offset, int32_t leader_epoch);
void batch_set_leader_epoch(uint8_t *batch, int32_t leader_epoch);

/* Change the header, and update its CRC. */
void batch_set_max_timestamp(uint8_t *batch, int32_t size_bytes, int64_t max_timestamp);
/* for all records (LogAppendTime) */
void batch_set_append_time(uint8_t *batch, int32_t size_bytes, int64_t append_ms);

/*
 * Write the batch with another codec to out, which must not contain body. Only length, attributes and CRC change. Any thread.
 * batch must have been checked; body is batch_report.body. ST_TOO_BIG: over 2 GiB. ST_NO_MEMORY.
 */
MUST_USE enum status batch_recode(const uint8_t *batch, struct bytes body, enum codec codec,
                                  struct scratch *out);

/* As batch_recode, for a whole uncompressed batch, and with codec_deflate_fast. */
MUST_USE enum status batch_compress_fast(struct bytes batch, enum codec codec, struct scratch *out);

/* As batch_recode, for a batch from batch_read: other records, with the same codec, offsets and producer. */
MUST_USE enum status batch_replace_records(const struct batch *b, struct bytes body, int32_t records_count,
                                           int64_t max_timestamp, struct scratch *out);

/* Append the bytes that one call of records_next has accepted, with this offset delta. ST_NO_MEMORY. */
MUST_USE enum status record_copy(struct bytes record, int32_t offset_delta, struct scratch *out);

/* Its fields are borrowed; len -1: null. */
struct record {
    int64_t timestamp_delta, offset_delta;
    struct bytes key, value;
    struct bytes headers; /* for record_header_next */
    int32_t headers_count;
    int8_t attributes;
};

struct record_header {
    struct str key;
    struct bytes value; /* len -1: null */
};

struct records_iter {
    const uint8_t *at, *end;
    int32_t left;
};

/* Milliseconds. With LogAppendTime all records have the time of the batch. Overflows wrap, as in Java. */
static inline int64_t record_timestamp(const struct batch *b, const struct record *r) {
    return b->log_append_time ? b->max_timestamp
                              : (int64_t)((uint64_t)b->base_timestamp + (uint64_t)r->timestamp_delta);
}

/*
 * The decompressed records of a batch, for records_iter_init. Borrowed from the batch, or from scratch until its next use.
 * ST_TOO_BIG: over bytes_max. ST_BAD_RECORD: cannot be decompressed. ST_NO_MEMORY.
 */
MUST_USE enum status batch_records(const struct batch *b, int64_t bytes_max, struct scratch *scratch,
                                   struct bytes *body_out);
void records_iter_init(struct records_iter *it, struct bytes body, int32_t records_count);

/* The next record, with its headers checked. ST_NOT_FOUND: there are no more. ST_BAD_RECORD: not well formed; stop here. */
MUST_USE enum status records_next(struct records_iter *it, struct record *out);

/* The next of record->headers_count headers. `at` starts as record->headers and is advanced. ST_BAD_RECORD. */
MUST_USE enum status record_header_next(struct bytes *at, struct record_header *out);

/* Builds a batch: init, add each record, finish. Fields below records_count may be changed before finish. */
struct batch_builder {
    struct scratch *out; /* borrowed; the batch is built from byte 0 on */
    int64_t base_timestamp, max_timestamp;
    int32_t records_count;
    int32_t last_offset_delta;           /* of the last record */
    int32_t leader_epoch, base_sequence; /* -1 */
    int64_t producer_id;                 /* -1 */
    int16_t producer_epoch;              /* -1 */
    int16_t attributes;                  /* without the codec; 0 */
};
/* base_timestamp: Java's producer takes that of the first record. ST_NO_MEMORY. */
MUST_USE enum status batch_builder_init(struct batch_builder *b, struct scratch *out, int64_t base_timestamp);
/*
 * offset_delta below 0: the record's number in the batch. Header keys are never null.
 * ST_TOO_BIG: the batch would be over 2 GiB. ST_NO_MEMORY. After a failure the batch is as before the call.
 */
MUST_USE enum status batch_builder_add(struct batch_builder *b, int64_t timestamp, int32_t offset_delta,
                                       struct bytes key, struct bytes value,
                                       const struct record_header *headers, int32_t headers_count);
/* Write the header and compress. batch_out points into out. scratch is only used with a codec. ST_NO_MEMORY. */
MUST_USE enum status batch_builder_finish(struct batch_builder *b, int64_t base_offset, enum codec codec,
                                          struct scratch *scratch, struct bytes *batch_out);
#endif
