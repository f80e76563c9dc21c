/* The header before a body. Its form depends on the API key and version (B-2 to B-6, KIP-482). */
#ifndef WIRE_HEADER_H
#define WIRE_HEADER_H

#include "base/rbuf.h"
#include "base/wbuf.h"

struct request_header {
    int16_t api_key, api_version;
    int32_t correlation_id;
    struct str client_id; /* borrowed from the input; len -1: null */
};

/* 2 (with tagged fields) for a flexible request, otherwise 1; also for unknown keys. Any thread. */
int16_t request_header_version(int16_t api_key, int16_t api_version);

/* 1 (with tagged fields) for a flexible response, otherwise 0; also for ApiVersions and unknown keys. Any thread. */
int16_t response_header_version(int16_t api_key, int16_t api_version);

/*
 * Read a header, and skip its tagged fields. With at least 8 bytes, out->api_key, api_version and correlation_id are set also after a failure.
 * ST_TRUNCATED. ST_BAD_LENGTH: the length of client_id is below -1.
 */
MUST_USE enum status request_header_decode(struct rbuf *in, struct request_header *out);

/* The same for a known header_version, 1 or 2. */
MUST_USE enum status request_header_decode_as(struct rbuf *in, int16_t header_version,
                                              struct request_header *out);

/* Write the header of the response to (api_key, api_version). Errors as wbuf_put. */
MUST_USE enum status response_header_encode(int16_t api_key, int16_t api_version, int32_t correlation_id,
                                            struct wbuf *out);
#endif
