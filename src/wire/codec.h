/* Converts the bodies of Kafka messages to structs and back, as the tables of wire/kmsg.h describe them. */
#ifndef WIRE_CODEC_H
#define WIRE_CODEC_H

#include "base/arena.h"
#include "base/rbuf.h"
#include "base/wbuf.h"
#include "wire/kmsg.h"

struct decode_limits {
    int32_t elements_max; /* of one list; all lists of a message may have twice as many together (B-41) */
    int32_t string_max;   /* bytes of one string */
};

/*
 * Decode a body to out, a struct of s. Strings, bytes and records are borrowed from the input, lists and structs are in the arena. Missing fields get their
 * defaults. Unknown tagged fields are skipped. Bytes after the body stay in `in`.
 *
 * ST_TRUNCATED    `in` ends too early
 * ST_BAD_LENGTH   a length or count is below -1, over a limit, or (a count) over the number of bytes left; a null where none is allowed; a tagged field that
 *                 is not as long as declared
 * ST_NO_MEMORY    the arena's limit
 * ST_UNSUPPORTED  the table does not describe this version
 */
MUST_USE enum status kmsg_decode(const struct schema *s, int16_t version, const struct decode_limits *limits,
                                 struct rbuf *in, struct arena *a, void *out);

/*
 * Encode msg, a struct of s. The output borrows records and slices, and copies everything else. Errors as wbuf_put, and:
 * ST_BAD_LENGTH   a null where none is allowed; a string over 32767 bytes, which no Java client reads; slices over INT32_MAX bytes, or with a wrong sum
 * ST_UNSUPPORTED  the table does not describe this version
 */
MUST_USE enum status kmsg_encode(const struct schema *s, int16_t version, const void *msg, struct wbuf *out);

/* Set all fields of out, a struct of s, to their defaults. */
void kmsg_init(const struct schema *s, void *out);

/* Whether this version has compact lengths and tagged fields. */
bool kmsg_is_flexible(const struct schema *s, int16_t version);
#endif
