#include "cluster/format.h"

#include "base/le.h"

/* ---- decoding: input that ends too early becomes BYTES_NULL, and gives zeros from then on ---- */

static struct bytes take(struct bytes *in, uint64_t len) {
    if (in->len < 0 || len > (uint64_t)in->len) {
        *in = BYTES_NULL;
        return (struct bytes){0};
    }

    struct bytes part = {in->ptr, (int32_t)len};
    *in = (struct bytes){in->ptr + len, in->len - part.len};
    return part;
}

static uint64_t take_number(struct bytes *in, unsigned width) {
    struct bytes part = take(in, width);
    return le_get(part.ptr, (unsigned)part.len);
}

static struct str take_text(struct bytes *in) {
    struct bytes part = take(in, take_number(in, 2));
    return (struct str){(const char *)part.ptr, part.len};
}

static bool is_valid(const struct slot_change *change) {
    if (change->action == SLOT_DELETE_GROUP)
        return change->key.len <= 0 && change->value.len <= 0;
    return change->action == SLOT_SET || (change->action == SLOT_DELETE_KEY && change->value.len <= 0);
}

bool format_next_change(struct bytes *body, struct slot_change *out) {
    struct bytes in = *body;
    out->action = (enum slot_action)take_number(&in, 1);
    out->group = take_text(&in);
    out->key = take(&in, take_number(&in, 2));
    out->value = take(&in, take_number(&in, 4));
    if (in.len < 0 || !is_valid(out))
        return false;

    *body = in;
    return true;
}

bool format_next_listener(struct bytes *body, struct cluster_listener *out) {
    struct bytes in = *body;
    out->name = take_text(&in);
    out->host = take_text(&in);
    out->port = (int32_t)take_number(&in, 2);
    if (in.len < 0)
        return false;

    *body = in;
    return true;
}

static bool decode_list_fields(struct bytes in, struct cluster_record *r) {
    r->joined = (int64_t)take_number(&in, 8);
    r->twin = take_number(&in, 8);
    r->era = take_number(&in, 8);
    r->held = (uint16_t)take_number(&in, 2);
    r->refused = (uint16_t)take_number(&in, 2);
    r->body = in;

    struct cluster_listener listener;
    int32_t count = 0;
    for (; count < CLUSTER_LISTENERS_MAX && format_next_listener(&in, &listener); count++) {
        if (str_equal(listener.name, FORMAT_VIEW)) {
            r->view = (struct bytes){(const uint8_t *)listener.host.ptr, listener.host.len};
            r->sent_ms = (uint16_t)listener.port;
            r->reach = r->view.len > 0 ? r->view.ptr[0] >> FORMAT_REACH_SHIFT : 0;
        }
    }
    return in.len == 0 && r->type >= FORMAT_JOIN && r->type <= FORMAT_BYE && r->joined >= -1;
}

static bool decode_slot_fields(struct bytes in, struct cluster_record *r) {
    r->previous.offset = (int64_t)take_number(&in, 8);
    r->previous.id = take_number(&in, 8);
    r->base = (int64_t)take_number(&in, 8);
    r->body = in;

    struct slot_change change;
    while (r->type == FORMAT_WRITE && format_next_change(&in, &change))
        continue;
    return in.len == 0 && (r->type == FORMAT_CLAIM || r->type == FORMAT_WRITE) && r->base >= -1 &&
           r->base <= r->previous.offset;
}

enum status format_decode(int32_t partition, const struct cluster_message *message,
                          struct cluster_record *out) {
    struct bytes in = message->record;
    const uint64_t version = take_number(&in, 1);
    if (in.len < 0)
        return ST_CORRUPT;
    if (version != FORMAT_VERSION)
        return version > FORMAT_VERSION && version <= FORMAT_VERSION_LAST ? ST_UNSUPPORTED : ST_INVALID;

    struct cluster_record r = {.type = (enum format_type)take_number(&in, 1)};
    r.node_id = (int32_t)take_number(&in, 4);
    r.incarnation = take_number(&in, 8);
    r.serial = take_number(&in, 8);
    r.mark = (struct log_mark){message->offset, r.incarnation + r.serial};

    bool is_whole = partition == 0 ? decode_list_fields(in, &r) : decode_slot_fields(in, &r);
    if (!is_whole || r.node_id < 0 || r.incarnation == 0 || message->offset < 0)
        return ST_CORRUPT;
    *out = r;
    return ST_OK;
}

/* ---- encoding: null is stored as empty ---- */

static int64_t length(int32_t len) {
    return len > 0 ? len : 0;
}

int64_t format_change_bytes(const struct slot_change *change) {
    if (change->group.len > UINT16_MAX || change->key.len > UINT16_MAX)
        return -1;
    return 9 + length(change->group.len) + length(change->key.len) + length(change->value.len);
}

int64_t format_listener_bytes(const struct cluster_listener *listener) {
    if (listener->name.len > UINT16_MAX || listener->host.len > UINT16_MAX ||
        (uint32_t)listener->port > UINT16_MAX)
        return -1;
    return 6 + length(listener->name.len) + length(listener->host.len);
}

static uint8_t *put_number(uint8_t *at, unsigned width, uint64_t value) {
    le_set(at, width, value);
    return at + width;
}

static uint8_t *put_bytes(uint8_t *at, unsigned length_width, const void *ptr, int32_t len) {
    at = put_number(at, length_width, (uint64_t)length(len));
    return len > 0 ? mempcpy(at, ptr, (size_t)len) : at;
}

uint8_t *format_put_record(uint8_t *at, const struct cluster_record *r) {
    at = put_number(at, 1, FORMAT_VERSION);
    at = put_number(at, 1, r->type);
    at = put_number(at, 4, (uint32_t)r->node_id);
    at = put_number(at, 8, r->incarnation);
    at = put_number(at, 8, r->serial);

    if (r->type <= FORMAT_BYE) {
        at = put_number(at, 8, (uint64_t)r->joined);
        at = put_number(at, 8, r->twin);
        at = put_number(at, 8, r->era);
        at = put_number(at, 2, r->held);
        at = put_number(at, 2, r->refused);
    } else {
        at = put_number(at, 8, (uint64_t)r->previous.offset);
        at = put_number(at, 8, r->previous.id);
        at = put_number(at, 8, (uint64_t)r->base);
    }
    return put_bytes(at, 0, r->body.ptr, r->body.len);
}

uint8_t *format_put_change(uint8_t *at, const struct slot_change *change) {
    ASSERT_ALWAYS(is_valid(change));
    at = put_number(at, 1, change->action);
    at = put_bytes(at, 2, change->group.ptr, change->group.len);
    at = put_bytes(at, 2, change->key.ptr, change->key.len);
    return put_bytes(at, 4, change->value.ptr, change->value.len);
}

uint8_t *format_put_listener(uint8_t *at, const struct cluster_listener *listener) {
    at = put_bytes(at, 2, listener->name.ptr, listener->name.len);
    at = put_bytes(at, 2, listener->host.ptr, listener->host.len);
    return put_number(at, 2, (uint64_t)listener->port);
}
