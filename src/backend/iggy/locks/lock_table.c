#include "backend/iggy/locks/lock_table.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/le.h"
#include "base/mem.h"

#define FORMAT_VERSION 1

enum {
    AT_FORMAT = 4,
    AT_ACTION = 5,
    AT_KEY = 6,
    AT_EXPECTED = 22,
    AT_VERSION = 30,
    AT_STARTED = 38,
    AT_ASKED = 46,
};

static const uint8_t magic[AT_FORMAT] = {'l', 'o', 'c', 'k'};

static_assert(AT_ASKED + 1 == LOCK_HEAD_BYTES && LOCK_HEAD_BYTES <= LOG_MARK_BYTES_MAX);

struct uuid lock_key_of(struct str group) {
    XXH128_canonical_t hash;
    XXH128_canonicalFromHash(&hash, XXH3_128bits(group.ptr, (size_t)group.len));

    struct uuid key;
    memcpy(key.b, hash.digest, sizeof key.b);
    return key;
}

int lock_key_compare(const void *key, const void *row) {
    return memcmp(key, row, sizeof(struct uuid));
}

bool lock_holder_equal(const struct lock_holder *a, const struct lock_holder *b) {
    return a->started_wall_us == b->started_wall_us && str_equal(a->address, b->address);
}

const struct lock_row *lock_table_find(const struct lock_table *t, const struct uuid *key) {
    return sorted_find(&t->rows, lock_key_compare, key);
}

/* ---- messages ---- */

static void head_write(const struct lock_change *change, uint8_t out[LOCK_HEAD_BYTES]) {
    memcpy(out, magic, sizeof magic);
    out[AT_FORMAT] = FORMAT_VERSION;
    out[AT_ACTION] = (uint8_t)change->action;
    memcpy(out + AT_KEY, change->row.key.b, sizeof change->row.key.b);
    le_set64(out + AT_EXPECTED, change->expected);
    le_set64(out + AT_VERSION, change->row.version);
    le_set64(out + AT_STARTED, change->row.holder.started_wall_us);
    out[AT_ASKED] = change->row.is_asked;
}

struct bytes lock_change_write(const struct lock_change *change, uint8_t out[LOCK_MESSAGE_BYTES_MAX]) {
    const struct str address = change->row.holder.address;
    assert(address.len > 0 && address.len <= LOCK_ADDRESS_BYTES_MAX);

    head_write(change, out);
    memcpy(out + LOCK_HEAD_BYTES, address.ptr, (size_t)address.len);
    return (struct bytes){out, LOCK_HEAD_BYTES + address.len};
}

/* The address points into the payload. ST_INVALID, ST_UNSUPPORTED. */
static enum status change_read(struct bytes payload, struct lock_change *out) {
    const uint8_t *p = payload.ptr;
    if (payload.len <= AT_FORMAT || memcmp(p, magic, sizeof magic) != 0)
        return ST_INVALID;
    if (p[AT_FORMAT] != FORMAT_VERSION)
        return ST_UNSUPPORTED;
    if (payload.len < LOCK_HEAD_BYTES || payload.len > LOCK_MESSAGE_BYTES_MAX || p[AT_ACTION] > LOCK_EVICT)
        return ST_INVALID;

    const uint64_t version = le_get64(p + AT_VERSION);
    const struct str address = {(const char *)p + LOCK_HEAD_BYTES, payload.len - LOCK_HEAD_BYTES};
    if (p[AT_ACTION] == LOCK_SET &&
        (version == LOCK_VERSION_NONE || version == LOCK_VERSION_ANY || address.len == 0))
        return ST_INVALID;

    *out = (struct lock_change){.action = (enum lock_action)p[AT_ACTION],
                                .expected = le_get64(p + AT_EXPECTED),
                                .row = {.version = version,
                                        .is_asked = p[AT_ASKED] != 0,
                                        .holder = {address, le_get64(p + AT_STARTED)}}};
    memcpy(out->row.key.b, p + AT_KEY, sizeof out->row.key.b);
    return ST_OK;
}

/* ---- changes ---- */

static int64_t row_bytes(const struct lock_row *row) {
    return LOG_MESSAGE_OVERHEAD + LOCK_HEAD_BYTES + row->holder.address.len;
}

static void row_free(struct lock_table *t, struct lock_row *row) {
    t->bytes -= row_bytes(row);
    mem_free(row);
}

static void table_delete(struct lock_table *t, const struct uuid *key) {
    const size_t place = sorted_place(&t->rows, lock_key_compare, key);
    assert(place < t->rows.count && lock_key_compare(key, t->rows.rows[place]) == 0);

    row_free(t, t->rows.rows[place]);
    sorted_take(&t->rows, place, 1);
}

static enum status table_set(struct lock_table *t, const struct lock_row *from, bool replaces) {
    const struct str address = from->holder.address;
    if (!replaces && t->rows.count >= LOCK_ROWS_MAX)
        return ST_POLICY;
    struct lock_row *row =
        sorted_reserve(&t->rows, 1) ? NULL : mem_take_zeroed(1, sizeof *row + (size_t)address.len);
    if (!row)
        return ST_NO_MEMORY;

    *row = *from;
    row->holder.address.ptr = memcpy(row + 1, address.ptr, (size_t)address.len);
    if (replaces)
        table_delete(t, &row->key);
    sorted_put(&t->rows, sorted_place(&t->rows, lock_key_compare, &row->key), row);
    t->bytes += row_bytes(row);
    return ST_OK;
}

static void table_evict(struct lock_table *t, const struct lock_holder *holder) {
    size_t kept = 0;
    for (size_t i = 0; i < t->rows.count; i++) {
        struct lock_row *row = t->rows.rows[i];
        if (lock_holder_equal(&row->holder, holder))
            row_free(t, row);
        else
            t->rows.rows[kept++] = row;
    }
    t->rows.count = kept;
}

static enum status table_apply(void *table, struct bytes payload) {
    struct lock_change change;
    const enum status st = change_read(payload, &change);
    if (st || change.action == LOCK_MARK)
        return st ? st : ST_AGAIN;

    const struct lock_row *old = lock_table_find(table, &change.row.key);
    if (change.expected != LOCK_VERSION_ANY && change.expected != (old ? old->version : LOCK_VERSION_NONE))
        return ST_AGAIN;

    if (change.action == LOCK_SET)
        return table_set(table, &change.row, old != NULL);
    if (change.action == LOCK_EVICT)
        table_evict(table, &change.row.holder);
    else if (old)
        table_delete(table, &change.row.key);
    return ST_OK;
}

/* ---- copies ---- */

static bool table_has(const struct lock_table *t, const struct lock_row *row) {
    const struct lock_row *own = lock_table_find(t, &row->key);
    return own && own->version == row->version && own->is_asked == row->is_asked &&
           lock_holder_equal(&own->holder, &row->holder);
}

static bool table_check_copy(void *table, struct bytes payload) {
    struct lock_change change;
    if (change_read(payload, &change) || change.action == LOCK_MARK)
        return false;
    if (change.action == LOCK_DELETE)
        return lock_table_find(table, &change.row.key) != NULL;
    return change.action != LOCK_SET || !table_has(table, &change.row);
}

static enum status table_copy_row(const struct log_rows *rows, size_t number, struct log_copies *out) {
    const struct lock_table *table = rows->table, *shadow = rows->shadow;
    const bool deletes = number < shadow->rows.count;
    const struct lock_row *row =
        deletes ? shadow->rows.rows[number] : table->rows.rows[number - shadow->rows.count];
    if (deletes ? lock_table_find(table, &row->key) != NULL : table_has(shadow, row))
        return ST_OK;

    const struct lock_change copy = {deletes ? LOCK_DELETE : LOCK_SET, LOCK_VERSION_ANY, *row};
    uint8_t *payload = arena_take(&out->memory, LOCK_MESSAGE_BYTES_MAX);
    return payload ? log_copies_add(out, lock_change_write(&copy, payload)) : ST_NO_MEMORY;
}

static enum status table_copy(const void *table, const void *shadow, struct log_copies *out) {
    const struct lock_table *t = table, *s = shadow;
    return log_copies_walk(out, &(struct log_rows){t, s, s->rows.count + t->rows.count, table_copy_row});
}

/* ---- the rest of struct table_kind ---- */

static int64_t table_bytes(const void *table) {
    return ((const struct lock_table *)table)->bytes;
}

static size_t table_rows_count(const void *table) {
    return ((const struct lock_table *)table)->rows.count;
}

static void table_release(void *table) {
    struct lock_table *t = table;
    for (size_t i = 0; i < t->rows.count; i++)
        row_free(t, t->rows.rows[i]);

    assert(t->bytes == 0);
    sorted_release(&t->rows);
}

static int32_t table_mark(uint64_t nonce, uint8_t out[LOG_MARK_BYTES_MAX]) {
    head_write(&(struct lock_change){.action = LOCK_MARK, .row.version = nonce}, out);
    return LOCK_HEAD_BYTES;
}

const struct table_kind lock_table_kind = {.size = sizeof(struct lock_table),
                                           .apply = table_apply,
                                           .check_copy = table_check_copy,
                                           .copy = table_copy,
                                           .bytes = table_bytes,
                                           .rows_count = table_rows_count,
                                           .release = table_release,
                                           .mark = table_mark};
