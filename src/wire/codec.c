/*
 * Reads and writes the structs that the tables of kmsg.c describe. A field is found by its offset in the struct. The table alone knows its C type, so
 * numbers and pointers are copied with memcpy.
 */
#include "wire/codec.h"

#include <endian.h>

#include "base/be.h"

#define STRING_BYTES_MAX 32767

/* Strings, bytes, records and lists all have this layout. len: bytes or elements; -1: null. */
struct span {
    const void *ptr;
    int32_t len;
};
/* In a message another field may follow where a struct span has padding. */
#define SPAN_BYTES (offsetof(struct span, len) + sizeof(int32_t))

/* The number to which DEFAULT() applies: the field's value, or its length or count. */
static const struct {
    uint8_t offset, width; /* bytes; width 0: there is no such number */
} numbers[] = {
    [FK_BOOL] = {0, 1},
    [FK_INT8] = {0, 1},
    [FK_INT16] = {0, 2},
    [FK_INT32] = {0, 4},
    [FK_INT64] = {0, 8},
    [FK_STRING] = {offsetof(struct span, len), 4},
    [FK_BYTES] = {offsetof(struct span, len), 4},
    [FK_RECORDS] = {offsetof(struct span, len), 4},
    [FK_INT8S] = {offsetof(struct span, len), 4},
    [FK_INT32S] = {offsetof(struct span, len), 4},
    [FK_INT64S] = {offsetof(struct span, len), 4},
    [FK_STRINGS] = {offsetof(struct span, len), 4},
    [FK_ARRAY] = {offsetof(struct span, len), 4},
    [FK_SLICES] = {offsetof(struct slices, len), 8},
    [FK_STRUCT] = {0, 0},
};

static const struct field list_string = {.kind = FK_STRING}; /* a string in a list is never null */

static bool carries(const struct field *f, int16_t version) {
    return f->on.first <= version && version <= f->on.last;
}

static bool allows_null(const struct field *f, int16_t version) {
    return f->nullable && version >= f->null_from;
}

bool kmsg_is_flexible(const struct schema *s, int16_t version) {
    return s->flexible_from >= 0 && version >= s->flexible_from;
}

static int64_t load(const uint8_t *at, unsigned width) {
    int16_t i16;
    int32_t i32;
    int64_t i64;
    switch (width) {
    case 1:
        return *(const int8_t *)at;
    case 2:
        memcpy(&i16, at, 2);
        return i16;
    case 4:
        memcpy(&i32, at, 4);
        return i32;
    default:
        memcpy(&i64, at, 8);
        return i64;
    }
}

static void store(uint8_t *at, unsigned width, int64_t value) {
    int16_t i16 = (int16_t)value;
    int32_t i32 = (int32_t)value;
    if (width == 1)
        *at = (uint8_t)value;
    else if (width == 2)
        memcpy(at, &i16, 2);
    else if (width == 4)
        memcpy(at, &i32, 4);
    else
        memcpy(at, &value, 8);
}

/* The size of a list's elements in memory. group_out: their schema; NULL: they are strings or numbers. */
static size_t element_bytes(const struct field *f, const struct schema **group_out) {
    *group_out = f->kind == FK_ARRAY ? f->group() : NULL;
    if (*group_out)
        return (*group_out)->size;
    return f->kind == FK_STRINGS  ? sizeof(struct str)
           : f->kind == FK_INT8S  ? 1
           : f->kind == FK_INT32S ? 4
                                  : 8;
}

static void field_set_default(const struct field *f, uint8_t *msg) {
    if (f->absent != 0)
        store(msg + f->offset + numbers[f->kind].offset, numbers[f->kind].width, f->absent);
}

static bool field_is_default(const struct field *f, const uint8_t *msg) {
    const uint8_t *at = msg + f->offset;
    if (f->kind == FK_UUID)
        return uuid_is_zero((const struct uuid *)at);
    if (f->kind != FK_STRUCT)
        return load(at + numbers[f->kind].offset, numbers[f->kind].width) == f->absent;
    const struct schema *group = f->group();
    const uint8_t *item;
    memcpy(&item, at, sizeof item);
    for (uint16_t i = 0; item && i < group->field_count; i++)
        if (!field_is_default(&group->fields[i], item))
            return false;
    return true;
}

void kmsg_init(const struct schema *s, void *out) {
    memset(out, 0, s->size);
    for (uint16_t i = 0; i < s->field_count; i++)
        field_set_default(&s->fields[i], out);
}

/* ---- decode ---- */

struct decoder {
    struct rbuf in;
    struct arena *arena;
    const struct decode_limits *limits;
    int64_t elements_left; /* of all lists that follow */
    int16_t version;
    bool flexible;
};

static enum status decode_group(struct decoder *d, const struct schema *s, uint8_t *out);

/* A length or count; -1: null. width: bytes of the number where the message is not flexible. */
static enum status decode_len(struct decoder *d, const struct field *f, unsigned width, int32_t *out) {
    uint32_t compact = 0;
    uint64_t plain = 0;
    enum status st = d->flexible ? rbuf_uvarint(&d->in, &compact) : rbuf_be(&d->in, width, &plain);
    int64_t len = d->flexible ? (int64_t)compact - 1 : width == 2 ? (int16_t)plain : (int32_t)plain;
    if (st)
        return st;
    if (len > INT32_MAX || len < -1 || (len == -1 && !allows_null(f, d->version)))
        return ST_BAD_LENGTH;
    *out = (int32_t)len;
    return ST_OK;
}

static inline enum status decode_int(struct decoder *d, unsigned width, uint8_t *at) {
    size_t left = rbuf_left(&d->in);
    uint64_t value;
    if (left < width)
        return ST_TRUNCATED;
    if (left >= sizeof value) { /* one load for all widths is faster than a loop */
        memcpy(&value, d->in.at, sizeof value);
        value = be64toh(value) >> (64 - 8 * width);
    } else {
        value = be_get(d->in.at, width);
    }
    d->in.at += width;
    store(at, width, (int64_t)value);
    return ST_OK;
}

/* A string, bytes or records; they stay in the input. */
static enum status decode_span(struct decoder *d, const struct field *f, uint8_t *at) {
    struct span s = {0};
    enum status st = decode_len(d, f, f->kind == FK_STRING ? 2 : 4, &s.len);
    if (st)
        return st;
    if (f->kind == FK_STRING && s.len > d->limits->string_max)
        return ST_BAD_LENGTH;
    if (s.len > 0 && (size_t)s.len > rbuf_left(&d->in))
        return ST_TRUNCATED;
    if (s.len >= 0) {
        s.ptr = d->in.at;
        d->in.at += s.len;
    }
    memcpy(at, &s, SPAN_BYTES);
    return ST_OK;
}

static enum status decode_slices(struct decoder *d, const struct field *f, struct slices *out) {
    struct bytes *all = arena_take_array(d->arena, struct bytes, 1);
    if (!all)
        return ST_NO_MEMORY;
    enum status st = decode_span(d, f, (uint8_t *)all);
    *out = (struct slices){.items = all, .count = all->len > 0, .len = all->len};
    return st;
}

/* A count that is too large is refused before memory is taken (B-41, B-46). */
static enum status decode_list(struct decoder *d, const struct field *f, uint8_t *at) {
    const struct schema *group;
    const size_t size = element_bytes(f, &group);
    const size_t wire_bytes_min = group ? 1 : f->kind != FK_STRINGS ? size : d->flexible ? 1 : 2;
    struct span list = {0};
    enum status st = decode_len(d, f, 4, &list.len);
    if (!st && list.len > 0) {
        if (list.len > d->limits->elements_max || list.len > d->elements_left ||
            (size_t)list.len > rbuf_left(&d->in) / wire_bytes_min)
            return ST_BAD_LENGTH;
        d->elements_left -= list.len;
        list.ptr = arena_take_many(d->arena, (size_t)list.len, size);
        if (!list.ptr)
            return ST_NO_MEMORY;
    }
    memcpy(at, &list, SPAN_BYTES);
    uint8_t *item = (uint8_t *)(uintptr_t)list.ptr;
    for (int32_t i = 0; !st && i < list.len; i++, item += size)
        st = group                   ? decode_group(d, group, item)
             : f->kind == FK_STRINGS ? decode_span(d, &list_string, item)
                                     : decode_int(d, (unsigned)size, item);
    return st;
}

static enum status decode_struct(struct decoder *d, const struct field *f, uint8_t *at) {
    int8_t marker = 1; /* below 0: null */
    enum status st = f->nullable ? decode_int(d, 1, (uint8_t *)&marker) : ST_OK;
    if (st || marker < 0)
        return st;
    const struct schema *group = f->group();
    uint8_t *item = arena_take(d->arena, group->size);
    if (!item)
        return ST_NO_MEMORY;
    memcpy(at, &item, sizeof item);
    return decode_group(d, group, item);
}

/* msg is zeroed where f lies. */
static enum status decode_field(struct decoder *d, const struct field *f, uint8_t *msg) {
    uint8_t *at = msg + f->offset;
    enum status st;
    switch ((enum field_kind)f->kind) {
    case FK_BOOL:
        st = decode_int(d, 1, at);
        *at = *at != 0; /* any other byte in a C bool is undefined */
        return st;
    case FK_INT8:
        return decode_int(d, 1, at);
    case FK_INT16:
        return decode_int(d, 2, at);
    case FK_INT32:
        return decode_int(d, 4, at);
    case FK_INT64:
        return decode_int(d, 8, at);
    case FK_UUID:
        if (rbuf_left(&d->in) < sizeof(struct uuid))
            return ST_TRUNCATED;
        memcpy(at, d->in.at, sizeof(struct uuid));
        d->in.at += sizeof(struct uuid);
        return ST_OK;
    case FK_STRING:
    case FK_BYTES:
    case FK_RECORDS:
        return decode_span(d, f, at);
    case FK_SLICES:
        return decode_slices(d, f, (struct slices *)(void *)at);
    case FK_INT8S:
    case FK_INT32S:
    case FK_INT64S:
    case FK_STRINGS:
    case FK_ARRAY:
        return decode_list(d, f, at);
    case FK_STRUCT:
        return decode_struct(d, f, at);
    }
    return ST_BAD_LENGTH;
}

/* One tagged field. Its content must be as long as its size says. An unknown one is skipped (B-44). */
static enum status decode_tag(struct decoder *d, const struct schema *s, uint8_t *out) {
    uint32_t tag, size;
    enum status st = rbuf_uvarint(&d->in, &tag);
    if (!st)
        st = rbuf_uvarint(&d->in, &size);
    if (st)
        return st;
    if (size > rbuf_left(&d->in))
        return ST_TRUNCATED;
    const uint8_t *end = d->in.end, *next = d->in.at + size;
    for (const struct field *f = s->fields; f < s->fields + s->field_count; f++)
        if (f->tag >= 0 && (uint32_t)f->tag == tag && carries(f, d->version)) {
            d->in.end = next;
            st = decode_field(d, f, out);
            d->in.end = end;
            return st || d->in.at == next ? st : ST_BAD_LENGTH;
        }
    d->in.at = next;
    return ST_OK;
}

/* out is zeroed. */
static enum status decode_group(struct decoder *d, const struct schema *s, uint8_t *out) {
    enum status st = ST_OK;
    uint32_t tags_count = 0;
    for (const struct field *f = s->fields, *end = f + s->field_count; !st && f < end; f++)
        if (f->tag < 0 && carries(f, d->version))
            st = decode_field(d, f, out);
        else
            field_set_default(f, out);
    if (!st && d->flexible)
        st = rbuf_uvarint(&d->in, &tags_count);
    for (uint32_t i = 0; !st && i < tags_count; i++)
        st = decode_tag(d, s, out);
    return st;
}

enum status kmsg_decode(const struct schema *s, int16_t version, const struct decode_limits *limits,
                        struct rbuf *in, struct arena *a, void *out) {
    if (version < s->versions.first || version > s->versions.last)
        return ST_UNSUPPORTED;
    struct decoder d = {.in = *in,
                        .arena = a,
                        .limits = limits,
                        .elements_left = (int64_t)limits->elements_max * 2,
                        .version = version,
                        .flexible = kmsg_is_flexible(s, version)};
    memset(out, 0, s->size);
    enum status st = decode_group(&d, s, out);
    in->at = d.in.at;
    return st;
}

/* ---- encode ---- */

#define ROOM_BYTES ((size_t)512)

/* Small writes are collected in room, and then copied to the output at once. */
struct encoder {
    struct wbuf *out; /* NULL: only count the bytes */
    size_t bytes;     /* counted while out is NULL */
    uint32_t used;    /* bytes of room */
    int16_t version;
    bool flexible;
    uint8_t *room; /* ROOM_BYTES */
};

static enum status encode_group(struct encoder *e, const struct schema *s, const uint8_t *msg);

static enum status encoder_flush(struct encoder *e) {
    size_t used = e->used;
    e->used = 0;
    return used > 0 ? wbuf_put(e->out, e->room, used) : ST_OK;
}

/* borrow: the output may refer to these bytes instead of copying them. */
static enum status put(struct encoder *e, const void *ptr, size_t len, bool borrow) {
    if (!e->out) {
        e->bytes += len;
        return ST_OK;
    }
    if (borrow || len > ROOM_BYTES - e->used) {
        enum status st = encoder_flush(e);
        if (st || borrow || len > ROOM_BYTES)
            return st ? st : borrow ? wbuf_borrow(e->out, ptr, len) : wbuf_put(e->out, ptr, len);
    }
    if (len > 0)
        memcpy(e->room + e->used, ptr, len);
    e->used += (uint32_t)len;
    return ST_OK;
}

/* Stores eight bytes, of which only width count: one branch and one store for all widths. */
static enum status put_be(struct encoder *e, uint64_t value, unsigned width) {
    if (!e->out) {
        e->bytes += width;
        return ST_OK;
    }
    if (ROOM_BYTES - e->used < 8) {
        enum status st = encoder_flush(e);
        if (st)
            return st;
    }
    uint64_t be = htobe64(value << (64 - 8 * width));
    memcpy(e->room + e->used, &be, 8);
    e->used += width;
    return ST_OK;
}

static enum status put_uvarint(struct encoder *e, uint32_t value) {
    for (; value >= 0x80; value >>= 7) {
        enum status st = put_be(e, (value & 0x7f) | 0x80, 1);
        if (st)
            return st;
    }
    return put_be(e, value, 1);
}

static enum status put_len(struct encoder *e, const struct field *f, unsigned width, int64_t len) {
    if (len < -1 || len > INT32_MAX || (len == -1 && !allows_null(f, e->version)))
        return ST_BAD_LENGTH;
    return e->flexible ? put_uvarint(e, (uint32_t)(len + 1)) : put_be(e, (uint64_t)len, width);
}

static enum status encode_span(struct encoder *e, const struct field *f, const uint8_t *at) {
    struct span s;
    memcpy(&s, at, SPAN_BYTES);
    if (f->kind == FK_STRING && s.len > STRING_BYTES_MAX)
        return ST_BAD_LENGTH;
    enum status st = put_len(e, f, f->kind == FK_STRING ? 2 : 4, s.len);
    return st || s.len <= 0 ? st : put(e, s.ptr, (size_t)s.len, f->kind == FK_RECORDS);
}

static enum status encode_slices(struct encoder *e, const struct field *f, const struct slices *s) {
    enum status st = put_len(e, f, 4, s->len);
    int64_t left = s->len;
    for (int32_t i = 0; !st && s->len > 0 && i < s->count; i++)
        if (s->items[i].len > 0) {
            left -= s->items[i].len;
            st = put(e, s->items[i].ptr, (size_t)s->items[i].len, true);
        }
    return st || s->len <= 0 || left == 0 ? st : ST_BAD_LENGTH;
}

static enum status encode_list(struct encoder *e, const struct field *f, const uint8_t *at) {
    const struct schema *group;
    const size_t size = element_bytes(f, &group);
    struct span list;
    memcpy(&list, at, SPAN_BYTES);
    enum status st = put_len(e, f, 4, list.len);
    const uint8_t *item = list.ptr;
    for (int32_t i = 0; !st && i < list.len; i++, item += size)
        st = group                   ? encode_group(e, group, item)
             : f->kind == FK_STRINGS ? encode_span(e, &list_string, item)
                                     : put_be(e, (uint64_t)load(item, (unsigned)size), (unsigned)size);
    return st;
}

static enum status encode_struct(struct encoder *e, const struct field *f, const uint8_t *at) {
    const uint8_t *item;
    memcpy(&item, at, sizeof item);
    if (!item && !allows_null(f, e->version))
        return ST_BAD_LENGTH;
    enum status st = f->nullable ? put_be(e, item ? 1 : 0xff, 1) : ST_OK;
    return st || !item ? st : encode_group(e, f->group(), item);
}

static enum status encode_field(struct encoder *e, const struct field *f, const uint8_t *msg) {
    const uint8_t *at = msg + f->offset;
    switch ((enum field_kind)f->kind) {
    case FK_BOOL:
    case FK_INT8:
    case FK_INT16:
    case FK_INT32:
    case FK_INT64:
        return put_be(e, (uint64_t)load(at, numbers[f->kind].width), numbers[f->kind].width);
    case FK_UUID:
        return put(e, at, sizeof(struct uuid), false);
    case FK_STRING:
    case FK_BYTES:
    case FK_RECORDS:
        return encode_span(e, f, at);
    case FK_SLICES:
        return encode_slices(e, f, (const struct slices *)(const void *)at);
    case FK_INT8S:
    case FK_INT32S:
    case FK_INT64S:
    case FK_STRINGS:
    case FK_ARRAY:
        return encode_list(e, f, at);
    case FK_STRUCT:
        return encode_struct(e, f, at);
    }
    return ST_BAD_LENGTH;
}

/* Tag, size and content. The content is encoded twice, the first time only to count its bytes. */
static enum status encode_tag(struct encoder *e, const struct field *f, const uint8_t *msg) {
    struct encoder counter = {.version = e->version, .flexible = e->flexible};
    enum status st = encode_field(&counter, f, msg);
    if (!st && counter.bytes > INT32_MAX)
        st = ST_BAD_LENGTH;
    if (!st)
        st = put_uvarint(e, (uint32_t)f->tag);
    if (!st)
        st = put_uvarint(e, (uint32_t)counter.bytes);
    return st ? st : encode_field(e, f, msg);
}

static bool has_tag(const struct encoder *e, const struct field *f, const uint8_t *msg) {
    return f->tag >= 0 && carries(f, e->version) && !field_is_default(f, msg);
}

static enum status encode_group(struct encoder *e, const struct schema *s, const uint8_t *msg) {
    const struct field *end = s->fields + s->field_count;
    enum status st = ST_OK;
    uint32_t tags_count = 0;
    for (const struct field *f = s->fields; !st && f < end; f++)
        if (f->tag < 0 && carries(f, e->version))
            st = encode_field(e, f, msg);
        else if (e->flexible)
            tags_count += has_tag(e, f, msg);
    if (!st && e->flexible)
        st = put_uvarint(e, tags_count);
    for (const struct field *f = s->fields; !st && tags_count > 0 && f < end; f++)
        if (has_tag(e, f, msg))
            st = encode_tag(e, f, msg);
    return st;
}

enum status kmsg_encode(const struct schema *s, int16_t version, const void *msg, struct wbuf *out) {
    if (version < s->versions.first || version > s->versions.last)
        return ST_UNSUPPORTED;
    uint8_t room[ROOM_BYTES];
    struct encoder e = {
        .out = out, .version = version, .flexible = kmsg_is_flexible(s, version), .room = room};
    enum status st = encode_group(&e, s, msg);
    return st ? st : encoder_flush(&e);
}
