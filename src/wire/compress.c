#include "wire/compress.h"

#include <libdeflate.h>
#include <lz4frame.h>
#include <pthread.h>
#include <snappy-c.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "base/be.h"
#include "base/mem.h"
#include "base/rbuf.h"

/* A declared size is trusted up to this: enough for ordinary ratios, and cheap when it is a lie. */
#define HINT_RATIO_MAX ((size_t)64)
#define ROOM_FIRST     ((size_t)64 * 1024)
#define RATIO_GUESS    ((size_t)8) /* if no size is declared */

#define KEPT_BYTES_MAX ((size_t)1 << 20) /* scratch memory that a thread keeps */

/* Three bytes of snappy copy at most 64 bytes, so no block can inflate to more than this times its length. */
#define SNAPPY_RATIO_MAX 22

#define GZIP_LEVEL         6 /* Java's defaults */
#define ZSTD_LEVEL         3
#define FAST_LEVEL         1 /* of both */
#define XERIAL_HEADER      16
#define XERIAL_BLOCK_BYTES ((size_t)32 * 1024)

static const uint8_t xerial_header[XERIAL_HEADER] = {0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0,
                                                     0,    0,   0,   1,   0,   0,   0,   1};
#define XERIAL_MAGIC_BYTES 8 /* the two version numbers after it may have any value */

static bool is_xerial(struct bytes in) {
    return in.len >= XERIAL_HEADER && memcmp(in.ptr, xerial_header, XERIAL_MAGIC_BYTES) == 0;
}

/* ---- memory ---- */

static size_t smaller(size_t a, size_t b) {
    return a < b ? a : b;
}

/* Room for `bytes`, but at most bytes_max. It grows by at least half. */
static enum status scratch_reserve_below(struct scratch *s, size_t bytes, size_t bytes_max) {
    bytes = smaller(bytes, bytes_max);
    if (bytes <= s->room && s->ptr)
        return ST_OK;
    size_t grown = s->room + s->room / 2;
    bytes = bytes > grown ? bytes : smaller(grown, bytes_max);
    uint8_t *ptr = mem_grow(s->ptr, bytes);
    if (!ptr)
        return ST_NO_MEMORY;
    s->ptr = ptr;
    s->room = bytes;
    return ST_OK;
}

enum status scratch_reserve(struct scratch *s, size_t len) {
    return scratch_reserve_below(s, len, SIZE_MAX);
}

void scratch_release(struct scratch *s) {
    mem_free(s->ptr);
    *s = (struct scratch){0};
}

static size_t trusted_bytes(size_t declared, struct bytes in) {
    return smaller(declared, (size_t)in.len * HINT_RATIO_MAX + ROOM_FIRST);
}

/* ---- contexts, kept for each thread: creating one costs more than inflating a small batch ---- */

struct contexts {
    struct libdeflate_decompressor *deflate_in;
    struct libdeflate_compressor *deflate_out[2]; /* by is_fast */
    LZ4F_dctx *lz4_in;
    ZSTD_DCtx *zstd_in;
    ZSTD_CCtx *zstd_out;
    struct scratch scratch;
};

static pthread_once_t key_once = PTHREAD_ONCE_INIT;
static pthread_key_t key;
static bool key_made;

static void contexts_free(void *ptr) {
    struct contexts *c = ptr;
    libdeflate_free_decompressor(c->deflate_in);
    libdeflate_free_compressor(c->deflate_out[false]);
    libdeflate_free_compressor(c->deflate_out[true]);
    LZ4F_freeDecompressionContext(c->lz4_in);
    ZSTD_freeDCtx(c->zstd_in);
    ZSTD_freeCCtx(c->zstd_out);
    scratch_release(&c->scratch);
    mem_free(c);
}

static void make_key(void) {
    key_made = pthread_key_create(&key, contexts_free) == 0;
}

/* NULL: out of memory. */
static struct contexts *contexts_get(void) {
    pthread_once(&key_once, make_key);
    if (!key_made)
        return NULL;
    struct contexts *c = pthread_getspecific(key);
    if (c)
        return c;
    c = mem_take_zeroed(1, sizeof *c);
    if (c && pthread_setspecific(key, c) != 0) {
        mem_free(c);
        c = NULL;
    }
    return c;
}

struct scratch *scratch_of_thread(void) {
    struct contexts *c = contexts_get();
    return c ? &c->scratch : NULL;
}

void scratch_put_back(struct scratch *s) {
    if (s->room > KEPT_BYTES_MAX)
        scratch_release(s);
}

/* ---- gzip ---- */

/*
 * One member. libdeflate needs room for all of it, so it starts again with twice the room when that was too little. That costs at most as much as one more
 * pass over the final size, and libdeflate is three times as fast as zlib.
 */
static enum status gzip_member(struct contexts *c, struct rbuf *in, size_t bytes_max, struct scratch *out) {
    for (;;) {
        size_t used = 0, produced = 0, room = smaller(out->room, bytes_max);
        enum libdeflate_result rc = libdeflate_gzip_decompress_ex(
            c->deflate_in, in->at, rbuf_left(in), out->ptr + out->len, room - out->len, &used, &produced);
        if (rc == LIBDEFLATE_SUCCESS) {
            in->at += used;
            out->len += produced;
            return ST_OK;
        }
        if (rc != LIBDEFLATE_INSUFFICIENT_SPACE)
            return ST_BAD_RECORD;
        if (room == bytes_max)
            return ST_TOO_BIG;
        enum status st = scratch_reserve_below(out, out->room * 2 + ROOM_FIRST, bytes_max);
        if (st)
            return st;
    }
}

/* As in Java, bytes after a member are ignored unless they are a gzip header. */
static bool gzip_member_follows(const struct rbuf *in) {
    const size_t header_bytes = 10;
    return rbuf_left(in) >= header_bytes && in->at[0] == 0x1f && in->at[1] == 0x8b && in->at[2] == 8;
}

static enum status gzip_inflate(struct contexts *c, struct bytes in, size_t bytes_max, struct scratch *out) {
    if (!c->deflate_in && !(c->deflate_in = libdeflate_alloc_decompressor()))
        return ST_NO_MEMORY;
    const uint8_t *tail = in.ptr + in.len;
    size_t declared = in.len < 4 ? 0
                                 : (size_t)tail[-4] | (size_t)tail[-3] << 8 | (size_t)tail[-2] << 16 |
                                       (size_t)tail[-1] << 24;
    enum status st = scratch_reserve_below(out, trusted_bytes(declared, in), bytes_max);
    struct rbuf left = rbuf_of(in);
    do {
        if (!st)
            st = gzip_member(c, &left, bytes_max, out);
    } while (!st && gzip_member_follows(&left));
    return st;
}

static enum status gzip_deflate(struct contexts *c, struct bytes in, bool is_fast, struct scratch *out) {
    struct libdeflate_compressor **kept = &c->deflate_out[is_fast];
    if (!*kept && !(*kept = libdeflate_alloc_compressor(is_fast ? FAST_LEVEL : GZIP_LEVEL)))
        return ST_NO_MEMORY;
    size_t most = libdeflate_gzip_compress_bound(*kept, (size_t)in.len);
    enum status st = scratch_reserve(out, out->len + most);
    if (st)
        return st;
    out->len += libdeflate_gzip_compress(*kept, in.ptr, (size_t)in.len, out->ptr + out->len, most);
    return ST_OK;
}

/* ---- snappy ---- */

static enum status snappy_block(const uint8_t *block, size_t len, size_t bytes_max, struct scratch *out) {
    size_t declared;
    if (snappy_uncompressed_length((const char *)block, len, &declared) != SNAPPY_OK)
        return ST_BAD_RECORD;
    if (declared > bytes_max - out->len)
        return ST_TOO_BIG;
    if (declared > len * SNAPPY_RATIO_MAX)
        return ST_BAD_RECORD;
    enum status st = scratch_reserve_below(out, out->len + declared, bytes_max);
    if (st)
        return st;
    if (snappy_uncompress((const char *)block, len, (char *)out->ptr + out->len, &declared) != SNAPPY_OK)
        return ST_BAD_RECORD;
    out->len += declared;
    return ST_OK;
}

static enum status snappy_inflate(struct contexts *, struct bytes in, size_t bytes_max, struct scratch *out) {
    if (!is_xerial(in))
        return snappy_block(in.ptr, (size_t)in.len, bytes_max, out);
    struct rbuf left = {in.ptr + XERIAL_HEADER, in.ptr + in.len};
    enum status st = scratch_reserve_below(out, (size_t)in.len * 2, bytes_max);
    while (!st && rbuf_left(&left) > 0) {
        uint64_t len;
        if (rbuf_be(&left, 4, &len) || len > rbuf_left(&left))
            return ST_BAD_RECORD;
        st = snappy_block(left.at, len, bytes_max, out);
        left.at += len;
    }
    return st;
}

static enum status snappy_deflate(struct contexts *, struct bytes in, bool, struct scratch *out) {
    size_t left = (size_t)in.len, blocks = left / XERIAL_BLOCK_BYTES + 1, to = out->len;
    size_t most = XERIAL_HEADER + blocks * (4 + snappy_max_compressed_length(XERIAL_BLOCK_BYTES));
    enum status st = scratch_reserve(out, to + most);
    if (st)
        return st;
    memcpy(out->ptr + to, xerial_header, XERIAL_HEADER);
    to += XERIAL_HEADER;
    for (const uint8_t *at = in.ptr; left > 0;) {
        size_t part = smaller(left, XERIAL_BLOCK_BYTES), len = out->room - to - 4;
        if (snappy_compress((const char *)at, part, (char *)out->ptr + to + 4, &len) != SNAPPY_OK)
            return ST_NO_MEMORY;
        be_set(out->ptr + to, 4, len);
        to += 4 + len;
        at += part;
        left -= part;
    }
    out->len = to;
    return ST_OK;
}

/* ---- lz4 ---- */

static enum status lz4_frame(struct contexts *c, struct rbuf *in, size_t bytes_max, struct scratch *out) {
    for (size_t left_hint = 1; left_hint > 0;) {
        if (out->len == out->room) {
            size_t room = out->room < ROOM_FIRST ? ROOM_FIRST : out->room * 2;
            enum status st = scratch_reserve_below(out, room, bytes_max);
            if (st)
                return st;
        }
        /* At the limit, an end mark and checksums may still follow. A byte of room outside tells them from more data. */
        uint8_t beyond;
        bool full = out->len >= bytes_max;
        size_t used = rbuf_left(in), produced = full ? 1 : smaller(out->room, bytes_max) - out->len;
        left_hint =
            LZ4F_decompress(c->lz4_in, full ? &beyond : out->ptr + out->len, &produced, in->at, &used, NULL);
        if (LZ4F_isError(left_hint))
            return ST_BAD_RECORD;
        if (full && produced > 0)
            return ST_TOO_BIG;
        in->at += used;
        out->len += produced;
        if (left_hint > 0 && used == 0 && produced == 0)
            return ST_BAD_RECORD; /* truncated */
    }
    return ST_OK;
}

/* Whether Java can read the frame: the standard magic, independent blocks, no dictionary. The library checks the rest. */
static bool lz4_frame_is_plain(struct bytes in) {
    static const uint8_t magic[4] = {0x04, 0x22, 0x4d, 0x18};
    const uint8_t independent = 0x20, dictionary = 0x01;
    return in.len > 4 && memcmp(in.ptr, magic, 4) == 0 &&
           (in.ptr[4] & (independent | dictionary)) == independent;
}

static enum status lz4_inflate(struct contexts *c, struct bytes in, size_t bytes_max, struct scratch *out) {
    if (!lz4_frame_is_plain(in))
        return ST_BAD_RECORD;
    if (!c->lz4_in && LZ4F_isError(LZ4F_createDecompressionContext(&c->lz4_in, LZ4F_VERSION)))
        return ST_NO_MEMORY;
    enum status st = scratch_reserve_below(out, (size_t)in.len * RATIO_GUESS / 2, bytes_max);
    struct rbuf left = rbuf_of(in);
    if (!st)
        st = lz4_frame(c, &left, bytes_max, out);
    if (!st && rbuf_left(&left) > 0)
        st = ST_BAD_RECORD;
    if (st) {
        /* After a reset, liblz4 1.9.4 keeps the size that a broken frame declared, and the next frame fails. */
        LZ4F_freeDecompressionContext(c->lz4_in);
        c->lz4_in = NULL;
    }
    return st;
}

static enum status lz4_deflate(struct contexts *, struct bytes in, bool, struct scratch *out) {
    const LZ4F_preferences_t form = {
        .frameInfo = {.blockSizeID = LZ4F_max64KB, .blockMode = LZ4F_blockIndependent}};
    size_t most = LZ4F_compressFrameBound((size_t)in.len, &form);
    enum status st = scratch_reserve(out, out->len + most);
    if (st)
        return st;
    size_t rc = LZ4F_compressFrame(out->ptr + out->len, most, in.ptr, (size_t)in.len, &form);
    if (LZ4F_isError(rc))
        return ST_NO_MEMORY;
    out->len += rc;
    return ST_OK;
}

/* ---- zstd ---- */

/*
 * Decompresses whole frames into the output, and again with twice the room when that was too little. Unlike zstd's stream functions this needs no window
 * of its own. So a frame may declare a window of any size (levels 20 to 22 do), and costs at most bytes_max.
 */
static enum status zstd_inflate(struct contexts *c, struct bytes in, size_t bytes_max, struct scratch *out) {
    if (!c->zstd_in && !(c->zstd_in = ZSTD_createDCtx()))
        return ST_NO_MEMORY;
    unsigned long long declared = ZSTD_getFrameContentSize(in.ptr, (size_t)in.len);
    bool is_declared =
        declared != ZSTD_CONTENTSIZE_UNKNOWN && declared != ZSTD_CONTENTSIZE_ERROR && declared > 0;
    if (is_declared && declared > bytes_max)
        return ST_TOO_BIG;
    size_t bytes = is_declared ? trusted_bytes(declared, in) : (size_t)in.len * RATIO_GUESS + ROOM_FIRST;
    for (;; bytes = out->room * 2) {
        enum status st = scratch_reserve_below(out, bytes, bytes_max);
        if (st)
            return st;
        size_t room = smaller(out->room, bytes_max);
        size_t rc = ZSTD_decompressDCtx(c->zstd_in, out->ptr, room, in.ptr, (size_t)in.len);
        if (!ZSTD_isError(rc)) {
            out->len = rc;
            return ST_OK;
        }
        if (ZSTD_getErrorCode(rc) != ZSTD_error_dstSize_tooSmall)
            return ZSTD_getErrorCode(rc) == ZSTD_error_memory_allocation ? ST_NO_MEMORY : ST_BAD_RECORD;
        if (room == bytes_max)
            return ST_TOO_BIG;
    }
}

static enum status zstd_deflate(struct contexts *c, struct bytes in, bool is_fast, struct scratch *out) {
    if (!c->zstd_out && !(c->zstd_out = ZSTD_createCCtx()))
        return ST_NO_MEMORY;
    size_t most = ZSTD_compressBound((size_t)in.len);
    enum status st = scratch_reserve(out, out->len + most);
    if (st)
        return st;
    size_t rc = ZSTD_compressCCtx(c->zstd_out, out->ptr + out->len, most, in.ptr, (size_t)in.len,
                                  is_fast ? FAST_LEVEL : ZSTD_LEVEL);
    if (ZSTD_isError(rc))
        return ST_NO_MEMORY;
    out->len += rc;
    return ST_OK;
}

/* ---- all codecs ---- */

static const struct {
    const char *name;
    enum status (*inflate)(struct contexts *c, struct bytes in, size_t bytes_max, struct scratch *out);
    enum status (*deflate)(struct contexts *c, struct bytes in, bool is_fast, struct scratch *out);
} codecs[] = {
    [CODEC_NONE] = {"none", NULL, NULL},
    [CODEC_GZIP] = {"gzip", gzip_inflate, gzip_deflate},
    [CODEC_SNAPPY] = {"snappy", snappy_inflate, snappy_deflate},
    [CODEC_LZ4] = {"lz4", lz4_inflate, lz4_deflate},
    [CODEC_ZSTD] = {"zstd", zstd_inflate, zstd_deflate},
};

enum status codec_inflate(enum codec codec, struct bytes in, size_t bytes_max, struct scratch *out) {
    ASSERT_ALWAYS(codec > CODEC_NONE && codec < COUNT_OF(codecs));
    out->len = 0;
    if (in.len <= 0)
        return ST_BAD_RECORD;
    struct contexts *c = contexts_get();
    return c ? codecs[codec].inflate(c, in, bytes_max, out) : ST_NO_MEMORY;
}

static enum status deflate_with(enum codec codec, struct bytes in, bool is_fast, struct scratch *out) {
    ASSERT_ALWAYS(codec > CODEC_NONE && codec < COUNT_OF(codecs));
    struct contexts *c = contexts_get();
    return c ? codecs[codec].deflate(c, in, is_fast, out) : ST_NO_MEMORY;
}

enum status codec_deflate(enum codec codec, struct bytes in, struct scratch *out) {
    return deflate_with(codec, in, false, out);
}

enum status codec_deflate_fast(enum codec codec, struct bytes in, struct scratch *out) {
    if (codec == CODEC_SNAPPY)
        return codec_deflate_like(codec, BYTES_NULL, in, out);
    return deflate_with(codec, in, true, out);
}

enum status codec_deflate_like(enum codec codec, struct bytes like, struct bytes in, struct scratch *out) {
    if (codec != CODEC_SNAPPY || is_xerial(like))
        return codec_deflate(codec, in, out);

    size_t len = snappy_max_compressed_length((size_t)in.len);
    if (scratch_reserve(out, out->len + len) ||
        snappy_compress((const char *)in.ptr, (size_t)in.len, (char *)out->ptr + out->len, &len) != SNAPPY_OK)
        return ST_NO_MEMORY;
    out->len += len;
    return ST_OK;
}

const char *codec_name(enum codec codec) {
    return (size_t)codec < COUNT_OF(codecs) ? codecs[codec].name : "unknown";
}
