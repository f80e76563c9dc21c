/*
 * Output for a socket: copied bytes and borrowed memory, in order. Borrowed memory is never copied.
 */
#ifndef BASE_WBUF_H
#define BASE_WBUF_H

#include <sys/uio.h>

#include "base/quota.h"

struct wbuf_chunk;

struct wbuf {
    struct iovec *pieces; /* owned array; the pieces are in chunks, or borrowed */
    int32_t pieces_count, pieces_room;
    struct wbuf_chunk *chunks; /* owned; newest first */
    uint8_t *at, *end;         /* free part of the newest chunk */
    size_t bytes;              /* of all pieces */
    size_t bytes_max;          /* limit on bytes */
    struct quota *quota; /* borrowed; counts the chunks; set after wbuf_init; NULL: no limit but bytes_max */
    bool own_open;       /* the last piece ends at `at`, and can grow */
};

/* An empty buffer. bytes_max includes borrowed memory. */
void wbuf_init(struct wbuf *w, size_t bytes_max);

/* Append a copy. ST_TOO_BIG: over bytes_max; ST_NO_MEMORY. After an error only wbuf_release is allowed, also below. */
MUST_USE enum status wbuf_put(struct wbuf *w, const void *ptr, size_t len);

/* Append a big-endian integer of 1 to 8 bytes. Statuses as wbuf_put. */
MUST_USE enum status wbuf_put_be(struct wbuf *w, uint64_t value, unsigned width);

/* Append len bytes, at most 64, which the caller fills in later. NULL: an error as in wbuf_put. */
MUST_USE uint8_t *wbuf_reserve(struct wbuf *w, size_t len);

/* Append memory that stays valid until the buffer is released. Short pieces are copied. Statuses as wbuf_put. */
MUST_USE enum status wbuf_borrow(struct wbuf *w, const void *ptr, size_t len);

/* Copy all w->bytes to out. */
void wbuf_flatten(const struct wbuf *w, uint8_t *out);

void wbuf_release(struct wbuf *w); /* w may be zeroed, or released already */
#endif
