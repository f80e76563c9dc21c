#include "backend/iggy/settings/settings_table.h"

#include "base/le.h"
#include "base/mem.h"
#include "base/rbuf.h"
#include "base/utf8.h"

#define LENGTH_BYTES   2
#define TEXT_BYTES_MAX INT16_MAX /* of a string in Kafka's protocol */

enum { AT_VERSION = 3, AT_ID = 4, AT_REVISION = 20, AT_NONCE = 28, AT_COUNT = 36, HEAD_BYTES = 38 };

static const uint8_t magic[AT_ID] = {'k', 't', 's', 1};

/* The texts follow the items. */
struct settings_row {
    struct settings_entry entry;
    size_t bytes;
    uint32_t rivals_count; /* other records with this revision, which came later and did not count */
    bool follows_deletion; /* the record before it has deleted this id */
    struct backend_setting items[];
};

/* ---- records ---- */

static uint8_t *text_write(uint8_t *at, struct str text) {
    ASSERT_ALWAYS(text.len >= 0);
    le_set(at, LENGTH_BYTES, (uint64_t)text.len);
    if (text.len > 0)
        memcpy(at + LENGTH_BYTES, text.ptr, (size_t)text.len);
    return at + LENGTH_BYTES + text.len;
}

enum status settings_record_write(const struct settings_entry *e, struct arena *a, struct bytes *out) {
    const struct backend_setting *items = e->settings.items;
    int64_t bytes = HEAD_BYTES;
    for (int32_t i = 0; i < e->settings.count; i++) {
        if (items[i].key.len > TEXT_BYTES_MAX || items[i].value.len > TEXT_BYTES_MAX)
            return ST_TOO_BIG;
        bytes += 2 * LENGTH_BYTES + items[i].key.len + items[i].value.len;
    }
    if (bytes > SETTINGS_RECORD_BYTES_MAX || e->settings.count > SETTINGS_RECORD_KEYS_MAX)
        return ST_TOO_BIG;

    uint8_t *record = arena_take(a, (size_t)bytes);
    if (!record)
        return ST_NO_MEMORY;
    memcpy(record, magic, sizeof magic);
    memcpy(record + AT_ID, e->id.b, sizeof e->id.b);
    le_set64(record + AT_REVISION, e->revision);
    le_set64(record + AT_NONCE, e->nonce);
    le_set(record + AT_COUNT, LENGTH_BYTES, (uint64_t)e->settings.count);

    uint8_t *at = record + HEAD_BYTES;
    for (int32_t i = 0; i < e->settings.count; i++)
        at = text_write(text_write(at, items[i].key), items[i].value);
    ASSERT_ALWAYS(at == record + bytes);
    *out = (struct bytes){record, (int32_t)bytes};
    return ST_OK;
}

static bool text_read(struct rbuf *in, struct str *out) {
    if (rbuf_left(in) < LENGTH_BYTES)
        return false;
    const size_t len = le_get(in->at, LENGTH_BYTES);
    if (len > TEXT_BYTES_MAX || len > rbuf_left(in) - LENGTH_BYTES)
        return false;

    *out = (struct str){(const char *)in->at + LENGTH_BYTES, (int32_t)len};
    in->at += LENGTH_BYTES + len;
    return utf8_is_valid(out->ptr, len);
}

static bool items_read(struct rbuf in, int32_t count, struct backend_setting *out) {
    for (int32_t i = 0; i < count; i++)
        if (!text_read(&in, &out[i].key) || !text_read(&in, &out[i].value) || out[i].key.len == 0 ||
            setting_value((struct setting_list){out, i}, out[i].key).len >= 0)
            return false;
    return rbuf_left(&in) == 0;
}

static size_t row_bytes(size_t items_count, struct bytes record) {
    return sizeof(struct settings_row) + items_count * sizeof(struct backend_setting) + (size_t)record.len -
           HEAD_BYTES;
}

static enum status row_new(struct bytes record, struct settings_row **out) {
    if (record.len < AT_ID || memcmp(record.ptr, magic, AT_VERSION) != 0)
        return ST_INVALID;
    if (record.ptr[AT_VERSION] != magic[AT_VERSION])
        return ST_UNSUPPORTED;
    if (record.len < HEAD_BYTES || record.len > SETTINGS_RECORD_BYTES_MAX)
        return ST_INVALID;
    const size_t count = le_get(record.ptr + AT_COUNT, LENGTH_BYTES), len = (size_t)record.len - HEAD_BYTES;
    if (count > SETTINGS_RECORD_KEYS_MAX)
        return ST_INVALID;

    const size_t bytes = row_bytes(count, record);
    struct settings_row *row = mem_take(bytes);
    if (!row)
        return ST_NO_MEMORY;
    row->bytes = bytes;
    row->rivals_count = 0;
    row->entry = (struct settings_entry){.revision = le_get64(record.ptr + AT_REVISION),
                                         .nonce = le_get64(record.ptr + AT_NONCE),
                                         .settings = {row->items, (int32_t)count}};
    memcpy(row->entry.id.b, record.ptr + AT_ID, sizeof row->entry.id.b);

    const uint8_t *texts = memcpy(row->items + count, record.ptr + HEAD_BYTES, len);
    if (!items_read((struct rbuf){texts, texts + len}, (int32_t)count, row->items)) {
        mem_free(row);
        return ST_INVALID;
    }
    *out = row;
    return ST_OK;
}

uint64_t settings_record_nonce(struct bytes record) {
    assert(record.len >= HEAD_BYTES);
    return le_get64(record.ptr + AT_NONCE);
}

/* ---- the table ---- */

/* A row begins with its id. */
static int compare_id(const void *a, const void *b) {
    return memcmp(a, b, sizeof(struct uuid));
}

static bool is_rival(const struct settings_entry *known, const struct settings_entry *other) {
    return other->revision == known->revision && other->nonce != known->nonce;
}

static enum status table_admit(struct settings_table *t, const struct settings_row *row,
                               const struct settings_row *old) {
    if (old && row->entry.revision <= old->entry.revision)
        return ST_AGAIN;
    if (t->bytes - (old ? old->bytes : 0) + row->bytes > SETTINGS_TABLE_BYTES_MAX)
        return ST_POLICY;
    return sorted_reserve(&t->rows, 1);
}

enum status settings_table_apply(struct settings_table *t, struct bytes record, uint64_t *nonce_out) {
    struct settings_row *row = NULL;
    enum status st = row_new(record, &row);
    if (st)
        return st;
    *nonce_out = row->entry.nonce;

    if (row->entry.revision == REVISION_MARK) {
        mem_free(row);
        return ST_AGAIN;
    }

    const size_t place = sorted_place(&t->rows, compare_id, &row->entry.id);
    struct settings_row *old = sorted_find(&t->rows, compare_id, &row->entry.id);
    row->follows_deletion = t->has_just_deleted && uuid_equal(&t->deleted_id, &row->entry.id);
    t->has_just_deleted = row->entry.revision == REVISION_DELETED;
    t->deleted_id = row->entry.id;
    if (old)
        old->rivals_count += is_rival(&old->entry, &row->entry);

    st = table_admit(t, row, old);
    if (!st && old) {
        sorted_take(&t->rows, place, 1);
        t->bytes -= old->bytes;
        mem_free(old);
    }

    if (st || row->entry.revision == REVISION_DELETED) {
        mem_free(row);
    } else {
        sorted_put(&t->rows, place, row);
        t->bytes += row->bytes;
    }
    return st;
}

struct settings_entry settings_table_find(const struct settings_table *t, const struct uuid *id) {
    const struct settings_row *row = sorted_find(&t->rows, compare_id, id);
    return row ? row->entry : (struct settings_entry){.id = *id};
}

bool settings_table_would_grow(const struct settings_table *t, const struct settings_entry *e,
                               struct bytes record) {
    assert(record.len >= HEAD_BYTES);
    const struct settings_row *old = sorted_find(&t->rows, compare_id, &e->id);
    return e->revision != REVISION_DELETED &&
           (!old || row_bytes((size_t)e->settings.count, record) > old->bytes);
}

void settings_table_release(struct settings_table *t) {
    for (size_t i = 0; i < t->rows.count; i++)
        mem_free(t->rows.rows[i]);
    sorted_release(&t->rows);
    *t = (struct settings_table){0};
}

/* ---- the table in a topic log ---- */

static enum status kind_apply(void *table, struct bytes record) {
    uint64_t nonce = 0;
    return settings_table_apply(table, record, &nonce);
}

static bool kind_check_copy(void *table, struct bytes record) {
    struct settings_table *t = table;
    struct settings_row *row = NULL;
    const enum status st = row_new(record, &row);
    if (st)
        return st == ST_NO_MEMORY;

    const struct settings_entry copy = row->entry;
    struct settings_row *known = sorted_find(&t->rows, compare_id, &copy.id);
    mem_free(row);
    if (!known)
        return copy.revision != REVISION_DELETED;

    known->rivals_count += is_rival(&known->entry, &copy);
    return copy.revision > known->entry.revision;
}

static enum status copy_add(struct log_copies *out, const struct settings_entry *e) {
    struct bytes record = BYTES_NULL;
    const enum status st = settings_record_write(e, &out->memory, &record);
    return st ? st : log_copies_add(out, record);
}

static enum status copy_deletion(struct log_copies *out, const struct uuid *id) {
    return copy_add(out, &(struct settings_entry){.id = *id, .revision = REVISION_DELETED});
}

/*
 * A copy keeps its revision, so it cannot overrule a later change. But a reader that begins after a record
 * and before its rival takes the rival, and would then ignore the copy. So that copy follows a deletion.
 */
static enum status row_copy(const struct settings_row *row, const struct settings_row *shadow,
                            struct log_copies *out) {
    const bool is_same =
        shadow && shadow->entry.revision == row->entry.revision && shadow->entry.nonce == row->entry.nonce;
    const bool is_blocked = shadow && !is_same && shadow->entry.revision >= row->entry.revision;
    const bool has_earlier_rivals =
        row->rivals_count > (is_same ? shadow->rivals_count : 0) && !(is_same && shadow->follows_deletion);
    if (is_same && !has_earlier_rivals)
        return ST_OK;

    const enum status st = is_blocked || has_earlier_rivals ? copy_deletion(out, &row->entry.id) : ST_OK;
    return st ? st : copy_add(out, &row->entry);
}

static enum status row_copy_at(const struct log_rows *rows, size_t number, struct log_copies *out) {
    const struct settings_table *t = rows->table, *shadow = rows->shadow;
    if (number < shadow->rows.count) {
        const struct settings_row *row = shadow->rows.rows[number];
        return sorted_find(&t->rows, compare_id, &row->entry.id) ? ST_OK : copy_deletion(out, &row->entry.id);
    }

    const struct settings_row *row = t->rows.rows[number - shadow->rows.count];
    return row_copy(row, sorted_find(&shadow->rows, compare_id, &row->entry.id), out);
}

static enum status kind_copy(const void *table, const void *shadow, struct log_copies *out) {
    const struct settings_table *t = table, *s = shadow;
    return log_copies_walk(out, &(struct log_rows){t, s, s->rows.count + t->rows.count, row_copy_at});
}

static int64_t kind_bytes(const void *table) {
    return (int64_t)((const struct settings_table *)table)->bytes;
}

static size_t kind_rows_count(const void *table) {
    return ((const struct settings_table *)table)->rows.count;
}

static void kind_release(void *table) {
    settings_table_release(table);
}

/* Each mark has its own nonce, so that no two have the same payload. */
static int32_t kind_mark(uint64_t nonce, uint8_t out[LOG_MARK_BYTES_MAX]) {
    memset(out, 0, HEAD_BYTES);
    memcpy(out, magic, sizeof magic);
    le_set64(out + AT_NONCE, nonce);
    return HEAD_BYTES;
}

const struct table_kind settings_table_kind = {.size = sizeof(struct settings_table),
                                               .apply = kind_apply,
                                               .check_copy = kind_check_copy,
                                               .copy = kind_copy,
                                               .bytes = kind_bytes,
                                               .rows_count = kind_rows_count,
                                               .release = kind_release,
                                               .mark = kind_mark};
