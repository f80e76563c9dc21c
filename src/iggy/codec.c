/* Interprets the tables of message.c. A row gives the offset of its struct member; the kind of the row gives the member's type. */
#include "iggy/codec.h"

#include "base/le.h"
#include "base/utf8.h"

/* Bytes of a number, or of the length or count before the value. Of other kinds: the fewest bytes that they take. */
static const uint8_t widths[] = {
    [IK_U8] = 1,       [IK_U16] = 2,          [IK_U32] = 4,     [IK_U64] = 8,     [IK_F32] = 4,
    [IK_BOOL] = 1,     [IK_U128] = 16,        [IK_SECRET] = 32, [IK_NAME8] = 1,   [IK_TEXT8] = 1,
    [IK_TEXT32] = 4,   [IK_BYTES8] = 1,       [IK_BYTES16] = 2, [IK_BYTES32] = 4, [IK_IDENTIFIER] = 3,
    [IK_CONSUMER] = 4, [IK_PARTITION] = 5,    [IK_POLLING] = 9, [IK_SIZED] = 4,   [IK_LIST] = 4,
    [IK_LIST8] = 1,    [IK_PARTITIONING] = 2, [IK_CHAIN] = 1,   [IK_ZEROS] = 0,
};

/* Whether the body has the field: it depends on the version, and on the value of an earlier field. */
static bool is_present(const struct iggy_field *f, uint32_t version, const uint8_t *msg) {
    if (version < f->on.first || version > f->on.last)
        return false;
    uint8_t value = f->when != 0 ? msg[f->when_offset] : 0;
    return f->when == 0 || (value < 32 && (f->when >> value & 1));
}

static bool is_within(const struct iggy_field *f, uint64_t value) {
    return f->most == 0 || (f->least <= value && value <= f->most);
}

union number {
    uint8_t u8;
    uint16_t u16;
    uint32_t u32;
    uint64_t u64;
};

static uint64_t number_load(const uint8_t *at, unsigned width) {
    union number n;
    memcpy(&n, at, width);
    return width == 1 ? n.u8 : width == 2 ? n.u16 : width == 4 ? n.u32 : n.u64;
}

static void number_store(uint8_t *at, unsigned width, uint64_t value) {
    union number n;
    if (width == 1)
        n.u8 = (uint8_t)value;
    else if (width == 2)
        n.u16 = (uint16_t)value;
    else if (width == 4)
        n.u32 = (uint32_t)value;
    else
        n.u64 = value;
    memcpy(at, &n, width);
}

/* The fewest bytes that a part takes, at least 1. This limits the count of a list. */
static size_t schema_bytes_min(const struct iggy_schema *s, uint32_t version) {
    size_t bytes = 0;
    for (const struct iggy_field *f = s->fields, *end = f + s->field_count; f < end; f++) {
        if (version < f->on.first || version > f->on.last || f->when != 0)
            continue;
        bytes += f->kind == IK_INLINE         ? schema_bytes_min(f->part(), version)
                 : f->kind == IK_NAME8        ? 2
                 : f->kind < COUNT_OF(widths) ? widths[f->kind]
                                              : 0;
    }
    return bytes > 0 ? bytes : 1;
}

/* ---- decode ---- */

struct iggy_decoder {
    struct rbuf in;
    struct arena *arena;
    uint32_t version;
};

static enum status decode_part(struct iggy_decoder *d, const struct iggy_schema *s, uint8_t *out);

static enum status decode_number(struct iggy_decoder *d, unsigned width, uint64_t *out) {
    if (rbuf_left(&d->in) < width)
        return ST_TRUNCATED;
    *out = le_get(d->in.at, width);
    d->in.at += width;
    return ST_OK;
}

static enum status decode_view(struct iggy_decoder *d, uint64_t len, struct bytes *out) {
    if (len > rbuf_left(&d->in))
        return ST_TRUNCATED;
    *out = (struct bytes){d->in.at, (int32_t)len};
    if (len > 0)
        d->in.at += len;
    return ST_OK;
}

/* Bytes after their length. */
static enum status decode_bytes(struct iggy_decoder *d, const struct iggy_field *f, struct bytes *out) {
    uint64_t len;
    enum status st = decode_number(d, widths[f->kind], &len);
    return st ? st : decode_view(d, len, out);
}

static enum status decode_sized(struct iggy_decoder *d, const struct iggy_field *f, uint8_t *at) {
    struct bytes view;
    enum status st = decode_bytes(d, f, &view);
    if (st)
        return st;
    struct rbuf after = d->in;
    d->in = (struct rbuf){view.ptr, view.ptr + view.len};
    st = decode_part(d, f->part(), at);
    if (st == ST_TRUNCATED || (!st && rbuf_left(&d->in) > 0))
        st = ST_BAD_LENGTH;
    d->in = after;
    return st;
}

static void list_store(const struct iggy_field *f, uint8_t *msg, uint8_t *items, uint32_t count) {
    memcpy(msg + f->offset, &items, sizeof items);
    memcpy(msg + f->count_offset, &count, sizeof count);
}

static enum status decode_counted(struct iggy_decoder *d, const struct iggy_field *f, uint8_t *msg) {
    const struct iggy_schema *part = f->part();
    uint64_t count = f->kind == IK_TIMES ? number_load(msg + f->times_offset, 4) : 0;
    enum status st = f->kind == IK_TIMES ? ST_OK : decode_number(d, widths[f->kind], &count);
    if (st || count == 0)
        return st;
    if (count > rbuf_left(&d->in) / schema_bytes_min(part, d->version))
        return ST_BAD_LENGTH;
    uint8_t *items = arena_take_many(d->arena, (size_t)count, part->size);
    if (!items)
        return ST_NO_MEMORY;
    list_store(f, msg, items, (uint32_t)count);
    for (size_t i = 0; i < count && !st; i++)
        st = decode_part(d, part, items + i * part->size);
    return st;
}

/* Whether another part follows in a list without a count. */
static enum status decode_more(struct iggy_decoder *d, const struct iggy_field *f, bool *out) {
    uint64_t flag = rbuf_left(&d->in) > 0;
    enum status st = f->kind == IK_CHAIN ? decode_number(d, 1, &flag) : ST_OK;
    *out = flag != 0;
    return st;
}

/* The array doubles when it is full, so the arena holds at most twice the list. */
static enum status decode_uncounted(struct iggy_decoder *d, const struct iggy_field *f, uint8_t *msg) {
    const struct iggy_schema *part = f->part();
    uint8_t *items = NULL;
    uint32_t count = 0, room = 0;
    bool more;
    enum status st = decode_more(d, f, &more);
    while (!st && more) {
        if (count == room) {
            room = room > 0 ? 2 * room : 4;
            uint8_t *grown = arena_take_many(d->arena, room, part->size);
            if (!grown)
                return ST_NO_MEMORY;
            if (count > 0)
                memcpy(grown, items, (size_t)count * part->size);
            items = grown;
        }
        st = decode_part(d, part, items + (size_t)count++ * part->size);
        if (!st)
            st = decode_more(d, f, &more);
    }
    if (!st)
        list_store(f, msg, items, count);
    return st;
}

/* long: one case for each kind. msg is zero where f is. */
static enum status decode_field(struct iggy_decoder *d, const struct iggy_field *f, uint8_t *msg) {
    void *at = msg + f->offset;
    uint64_t number;
    struct bytes view;
    enum status st;
    switch ((enum iggy_field_kind)f->kind) {
    case IK_U8:
    case IK_U16:
    case IK_U32:
    case IK_U64:
    case IK_F32:
        st = decode_number(d, widths[f->kind], &number);
        if (!st && !is_within(f, number))
            st = ST_INVALID;
        if (!st)
            number_store(at, widths[f->kind], number);
        return st;
    case IK_BOOL:
        st = decode_number(d, 1, &number);
        *(bool *)at = !st && number != 0;
        return st;
    case IK_FOUND: /* decode_part handles it */
        return ST_OK;
    case IK_U128:
    case IK_SECRET:
        st = decode_view(d, widths[f->kind], &view);
        if (!st)
            memcpy(at, view.ptr, (size_t)view.len);
        return st;
    case IK_NAME8:
    case IK_TEXT8:
    case IK_TEXT32:
    case IK_BYTES8:
    case IK_BYTES16:
    case IK_BYTES32:
        st = decode_bytes(d, f, &view);
        if (!st)
            memcpy(at, &view, sizeof view); /* struct bytes and struct str have the same layout */
        if (!st && f->kind == IK_NAME8 && (view.len < 1 || !utf8_is_valid(view.ptr, (size_t)view.len)))
            st = ST_INVALID;
        return st;
    case IK_REST:
        return decode_view(d, rbuf_left(&d->in), at);
    case IK_IDENTIFIER:
        return iggy_identifier_decode(&d->in, at);
    case IK_CONSUMER:
        return iggy_consumer_decode(&d->in, d->version, at);
    case IK_PARTITION:
        return iggy_maybe_partition_decode(&d->in, at);
    case IK_PARTITIONING:
        return iggy_partitioning_decode(&d->in, at);
    case IK_POLLING:
        return iggy_polling_decode(&d->in, at);
    case IK_INLINE:
        return decode_part(d, f->part(), at);
    case IK_SIZED:
        return decode_sized(d, f, at);
    case IK_LIST:
    case IK_LIST8:
    case IK_TIMES:
        return decode_counted(d, f, msg);
    case IK_CHAIN:
    case IK_UNTIL_END:
        return decode_uncounted(d, f, msg);
    case IK_ZEROS:
        return decode_view(d, f->zeros, &view);
    }
    return ST_INVALID;
}

/* out is zeroed */
static enum status decode_part(struct iggy_decoder *d, const struct iggy_schema *s, uint8_t *out) {
    for (const struct iggy_field *f = s->fields, *end = f + s->field_count; f < end; f++) {
        if (!is_present(f, d->version, out))
            continue;
        if (f->kind == IK_FOUND) {
            bool found = rbuf_left(&d->in) > 0;
            *(bool *)(out + f->offset) = found;
            if (!found)
                return ST_OK;
        }
        enum status st = decode_field(d, f, out);
        if (st)
            return st;
    }
    return ST_OK;
}

enum status iggy_decode(const struct iggy_schema *s, uint32_t version, struct bytes body, struct arena *a,
                        void *out) {
    if (!iggy_version_is_known(version))
        return ST_UNSUPPORTED;
    memset(out, 0, s->size);
    struct iggy_decoder d = {.in = rbuf_of(body), .arena = a, .version = version};
    enum status st = decode_part(&d, s, out);
    return !st && rbuf_left(&d.in) > 0 ? ST_TRAILING : st;
}

enum status iggy_decode_body(const struct iggy_schema *s, uint32_t version, struct bytes body,
                             struct arena *a, void *out) {
    const enum status st = iggy_decode(s, version, body, a, out);
    return st == ST_TRAILING ? ST_OK : st;
}

/* ---- encode ---- */

struct iggy_encoder {
    struct wbuf *out; /* NULL: only count bytes */
    size_t bytes;
    uint32_t version;
};

static enum status encode_part(struct iggy_encoder *e, const struct iggy_schema *s, const uint8_t *msg);

static enum status put(struct iggy_encoder *e, const void *ptr, size_t len) {
    e->bytes += len;
    return e->out && len > 0 ? wbuf_put(e->out, ptr, len) : ST_OK;
}

static enum status put_number(struct iggy_encoder *e, unsigned width, uint64_t value) {
    uint8_t le[8];
    le_set64(le, value);
    return put(e, le, width);
}

static enum status encode_bytes(struct iggy_encoder *e, const struct iggy_field *f, const void *at) {
    unsigned width = widths[f->kind];
    struct bytes b; /* or a struct str */
    memcpy(&b, at, sizeof b);
    if (b.len < 0 || (width < 4 && b.len >> 8 * width != 0) ||
        (f->kind == IK_NAME8 && (b.len < 1 || !utf8_is_valid(b.ptr, (size_t)b.len))))
        return ST_INVALID;
    enum status st = put_number(e, width, (uint64_t)b.len);
    return st ? st : put(e, b.ptr, (size_t)b.len);
}

static enum status encode_rest(struct iggy_encoder *e, const struct bytes *b) {
    if (b->len < 0)
        return ST_INVALID;
    e->bytes += (size_t)b->len;
    return e->out && b->len > 0 ? wbuf_borrow(e->out, b->ptr, (size_t)b->len) : ST_OK;
}

/* The fields of iggy/identifier.h. */
static enum status encode_small(struct iggy_encoder *e, const struct iggy_field *f, const void *at) {
    uint8_t room[IGGY_FIELD_BYTES_MAX];
    size_t len = f->kind == IK_IDENTIFIER     ? iggy_identifier_encode(at, room)
                 : f->kind == IK_CONSUMER     ? iggy_consumer_encode(at, e->version, room)
                 : f->kind == IK_PARTITION    ? iggy_maybe_partition_encode(at, room)
                 : f->kind == IK_PARTITIONING ? iggy_partitioning_encode(at, room)
                                              : iggy_polling_encode(at, room);
    return len > 0 ? put(e, room, len) : ST_INVALID;
}

/* Encodes the part twice, first to learn its length. */
static enum status encode_sized(struct iggy_encoder *e, const struct iggy_field *f, const uint8_t *at) {
    struct iggy_encoder counter = {.version = e->version};
    enum status st = encode_part(&counter, f->part(), at);
    if (!st)
        st = put_number(e, 4, counter.bytes);
    return st ? st : encode_part(e, f->part(), at);
}

static enum status encode_list(struct iggy_encoder *e, const struct iggy_field *f, const uint8_t *msg) {
    const struct iggy_schema *part = f->part();
    const uint8_t *items;
    memcpy(&items, msg + f->offset, sizeof items);
    uint64_t count = number_load(msg + f->count_offset, 4);
    bool chain = f->kind == IK_CHAIN;
    enum status st = ST_OK;
    if ((f->kind == IK_LIST8 && count > UINT8_MAX) ||
        (f->kind == IK_TIMES && count != number_load(msg + f->times_offset, 4)))
        return ST_INVALID;
    if (f->kind == IK_LIST || f->kind == IK_LIST8)
        st = put_number(e, widths[f->kind], count);
    for (size_t i = 0; !st && i < count; i++) {
        if (chain)
            st = put_number(e, 1, 1);
        if (!st)
            st = encode_part(e, part, items + i * part->size);
    }
    return st || !chain ? st : put_number(e, 1, 0);
}

static enum status encode_field(struct iggy_encoder *e, const struct iggy_field *f, const uint8_t *msg) {
    static const uint8_t zeros[8];
    const void *at = msg + f->offset;
    uint64_t number;
    switch ((enum iggy_field_kind)f->kind) {
    case IK_U8:
    case IK_U16:
    case IK_U32:
    case IK_U64:
    case IK_F32:
        number = number_load(at, widths[f->kind]);
        return is_within(f, number) ? put_number(e, widths[f->kind], number) : ST_INVALID;
    case IK_BOOL:
        return put_number(e, 1, *(const bool *)at);
    case IK_FOUND:
        return ST_OK;
    case IK_U128:
    case IK_SECRET:
        return put(e, at, widths[f->kind]);
    case IK_NAME8:
    case IK_TEXT8:
    case IK_TEXT32:
    case IK_BYTES8:
    case IK_BYTES16:
    case IK_BYTES32:
        return encode_bytes(e, f, at);
    case IK_REST:
        return encode_rest(e, at);
    case IK_IDENTIFIER:
    case IK_CONSUMER:
    case IK_PARTITION:
    case IK_PARTITIONING:
    case IK_POLLING:
        return encode_small(e, f, at);
    case IK_INLINE:
        return encode_part(e, f->part(), at);
    case IK_SIZED:
        return encode_sized(e, f, at);
    case IK_LIST:
    case IK_LIST8:
    case IK_TIMES:
    case IK_CHAIN:
    case IK_UNTIL_END:
        return encode_list(e, f, msg);
    case IK_ZEROS:
        ASSERT_ALWAYS(f->zeros <= sizeof zeros);
        return put(e, zeros, f->zeros);
    }
    return ST_INVALID;
}

static enum status encode_part(struct iggy_encoder *e, const struct iggy_schema *s, const uint8_t *msg) {
    for (const struct iggy_field *f = s->fields, *end = f + s->field_count; f < end; f++) {
        if (!is_present(f, e->version, msg))
            continue;
        if (f->kind == IK_FOUND && !*(const bool *)(msg + f->offset))
            return ST_OK;
        enum status st = encode_field(e, f, msg);
        if (st)
            return st;
    }
    return ST_OK;
}

enum status iggy_encode(const struct iggy_schema *s, uint32_t version, const void *msg, struct wbuf *out) {
    if (!iggy_version_is_known(version))
        return ST_UNSUPPORTED;
    struct iggy_encoder e = {.out = out, .version = version};
    return encode_part(&e, s, msg);
}
