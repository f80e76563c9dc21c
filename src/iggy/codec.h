/* Encodes and decodes the bodies of iggy/message.h. Decoded texts and bytes point into the body, lists are in the arena. Any thread. */
#ifndef IGGY_CODEC_H
#define IGGY_CODEC_H

#include "base/arena.h"
#include "base/wbuf.h"
#include "iggy/message.h"

/*
 * Decodes a whole body of a protocol version into out (a struct of s, overwritten). Fields that the version does not have are zero. A count is accepted
 * only if the rest of the body can hold so many items.
 *
 * ST_TRUNCATED    the body ends too early
 * ST_BAD_LENGTH   a count or length does not fit the body
 * ST_TRAILING     there are bytes after the end
 * ST_INVALID      an unknown kind, number, length or text
 * ST_NO_MEMORY    the arena's limit
 * ST_UNSUPPORTED  an unknown version
 */
MUST_USE enum status iggy_decode(const struct iggy_schema *s, uint32_t version, struct bytes body,
                                 struct arena *a, void *out);

/* The same for the body of a request or reply. As in Iggy, bytes after its end are ignored: a newer peer may append a field. */
MUST_USE enum status iggy_decode_body(const struct iggy_schema *s, uint32_t version, struct bytes body,
                                      struct arena *a, void *out);

/*
 * Appends msg. REST fields are borrowed by out, everything else is copied. Errors as wbuf_put, ST_UNSUPPORTED, and ST_INVALID: iggy_decode would refuse
 * the body, or a list is not as long as the member that counts it.
 */
MUST_USE enum status iggy_encode(const struct iggy_schema *s, uint32_t version, const void *msg,
                                 struct wbuf *out);
#endif
