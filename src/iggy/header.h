/* The 256-byte header of every frame. Rows: header.def. Any thread. */
#ifndef IGGY_HEADER_H
#define IGGY_HEADER_H

#include "base/base.h"
#include "base/rbuf.h"
#include "iggy/iggy.h"

/* clang-format off: macros that balance only together */
#define HC_U8                     uint8_t
#define HC_U32                    uint32_t
#define HC_U64                    uint64_t
#define HC_U128                   struct iggy_u128
#define HEADER(name, first)       struct iggy_##name##_header {
#define FIELD(kind, name, offset) HC_##kind name;
#define GAP(offset, size)
#define END(name, last) \
    }                   \
    ;
#include "iggy/header.def"
#undef HEADER
#undef FIELD
#undef GAP
#undef END
/* clang-format on */

struct iggy_header {
    struct iggy_frame_header frame;
    union {
        struct iggy_request_header request;
        struct iggy_reply_header reply;
        struct iggy_eviction_header eviction;
    };
};

/* Decodes any 256 bytes; the caller checks the values. The member of the union depends on frame.kind. */
void iggy_header_decode(const uint8_t in[IGGY_HEADER_BYTES], struct iggy_header *out);
void iggy_header_encode(const struct iggy_header *h, uint8_t out[IGGY_HEADER_BYTES]);

/*
 * Takes the frame at the beginning of `in`. body points into in. frame_bytes_max includes the header and is at most INT32_MAX.
 * ST_AGAIN: the frame is not complete, in is unchanged. ST_BAD_LENGTH: its size is invalid, close the connection.
 */
MUST_USE enum status iggy_frame_next(struct rbuf *in, size_t frame_bytes_max, struct iggy_header *h,
                                     struct bytes *body);

/* Whether client, operation, session and request number fit each other. Iggy's own server drops other requests. */
MUST_USE bool iggy_request_is_sound(const struct iggy_request_header *r);

/* request_checksum of 0.11: XXH3-64 of the body in the low 8 bytes. */
struct iggy_u128 iggy_body_checksum(struct bytes body);

/* 0.11: whether request_checksum fits the body, or is 0. */
MUST_USE bool iggy_request_checksum_is_good(const struct iggy_request_header *r, struct bytes body);
#endif
