/*
 * Compresses and decompresses record batches: gzip (with several members), snappy (raw, or with Java's xerial framing), lz4 frames, and zstd (with several
 * frames). All functions may run on any thread, and keep their contexts until the thread ends.
 */
#ifndef WIRE_COMPRESS_H
#define WIRE_COMPRESS_H

#include "base/base.h"

enum codec { CODEC_NONE, CODEC_GZIP, CODEC_SNAPPY, CODEC_LZ4, CODEC_ZSTD };

/* Reusable memory. Zeroed is empty. */
struct scratch {
    uint8_t *ptr;
    size_t len, room;
};
/* Make room for at least len bytes. Keeps content and s->len. ST_NO_MEMORY. */
MUST_USE enum status scratch_reserve(struct scratch *s, size_t len);
void scratch_release(struct scratch *s); /* fine on zeroed and on released */

/* The calling thread's own scratch memory, for short use between two calls. NULL: out of memory. */
struct scratch *scratch_of_thread(void);

/* Call after each use of scratch_of_thread: frees the memory if it has become large. */
void scratch_put_back(struct scratch *s);

/*
 * Decompress in to out, from byte 0 on. codec is not CODEC_NONE.
 * Writes at most bytes_max. Declared sizes are not trusted: they alone get at most 64 times the input and 64 KiB (D1-10, D1-42).
 * Accepts what Kafka 4.4.0 accepts: other bytes after a gzip member, any version numbers in the xerial header, any lz4 block size and checksums.
 * Refuses what Java consumers cannot read: lz4 blocks that depend on each other, bytes after an lz4 frame, and empty xerial blocks.
 *
 * ST_TOO_BIG     over bytes_max, or snappy or zstd declares so
 * ST_BAD_RECORD  cannot be decompressed
 * ST_NO_MEMORY
 * After a failure, out->len is what was decompressed before.
 */
MUST_USE enum status codec_inflate(enum codec codec, struct bytes in, size_t bytes_max, struct scratch *out);

/*
 * Compress in and append it to out, which must not contain in. codec is not CODEC_NONE. The form is that of Java clients: snappy with xerial framing, lz4
 * with independent blocks of 64 KiB. ST_NO_MEMORY: out->len is as before.
 */
MUST_USE enum status codec_deflate(enum codec codec, struct bytes in, struct scratch *out);

/*
 * As codec_deflate, for data that is sent and not stored: gzip and zstd use level 1. Snappy is raw, as
 * librdkafka writes it, because not every client reads Java's form.
 */
MUST_USE enum status codec_deflate_fast(enum codec codec, struct bytes in, struct scratch *out);

/* As codec_deflate, in the form of `like`, which has the same codec: some clients read only raw snappy. */
MUST_USE enum status codec_deflate_like(enum codec codec, struct bytes like, struct bytes in,
                                        struct scratch *out);

const char *codec_name(enum codec codec); /* "none", "gzip", "snappy", "lz4", "zstd" */
#endif
