#include "backend/iggy/groups/offsets_kind.h"

#define OFFSET_BYTES_MAX 30 /* in a message, with the head of its topic but without the name */
#define METADATA_BYTES   34 /* in a message, without the text */

static enum status kind_apply(void *table, struct bytes payload) {
    return offsets_message_is_newer(payload) ? ST_UNSUPPORTED : offsets_table_apply(table, payload);
}

static bool kind_check_copy(void *table, struct bytes payload) {
    return offsets_table_differs(table, payload);
}

/* ---- copies ---- */

/* The offsets of one group that `other` does not have. */
struct group_copy {
    const struct offsets_table *other;
    struct str group;
    bool deletes;
    int64_t room; /* bytes */
    bool has_message;
    struct offsets_message message;
};

/* ST_AGAIN: the message is full. */
static enum status offset_copy(void *user, const struct topic_incarnation *topic, uint32_t partition,
                               int64_t offset) {
    struct group_copy *c = user;
    const int64_t other = offsets_table_get(c->other, c->group, topic, partition);
    if (c->deletes ? other >= 0 : other == offset)
        return ST_OK;

    if (c->has_message && (int64_t)c->message.out.bytes + OFFSET_BYTES_MAX + topic->name.len > c->room)
        return ST_AGAIN;

    const enum status st = c->has_message ? ST_OK : offsets_message_begin(&c->message, c->group);
    c->has_message = true;
    return st ? st : offsets_message_put(&c->message, topic, partition, c->deletes ? -1 : offset);
}

static enum status group_copy_finish(struct group_copy *c, struct log_copies *out) {
    offsets_message_end(&c->message);
    uint8_t *payload = arena_take(&out->memory, c->message.out.bytes);
    if (!payload)
        return ST_NO_MEMORY;

    wbuf_flatten(&c->message.out, payload);
    return log_copies_add(out, (struct bytes){payload, (int32_t)c->message.out.bytes});
}

/* As offset_copy. */
static enum status metadata_copy(struct group_copy *c, struct offset_metadata m) {
    const struct offset_metadata_table *other = &c->other->metadata;
    if (c->deletes ? offset_metadata_find(other, c->group, &m.topic, m.partition) != nullptr
                   : !offset_metadata_differs(other, c->group, &m))
        return ST_OK;

    m.text = c->deletes ? STR("") : m.text;
    if (c->has_message && (int64_t)c->message.out.bytes + METADATA_BYTES + m.text.len > c->room)
        return ST_AGAIN;

    const enum status st = c->has_message ? ST_OK : offsets_message_begin_metadata(&c->message, c->group);
    c->has_message = true;
    return st ? st : offsets_message_put_metadata(&c->message, &m);
}

/* The groups with offsets, and then those with metadata. */
static size_t kind_rows_count(const void *table) {
    const struct offsets_table *t = table;
    return t->groups.count + t->metadata.groups.count;
}

static enum status group_copy_fill(struct group_copy *c, const struct offsets_table *from, size_t number) {
    if (number < from->groups.count) {
        c->group = offsets_table_group(from, number);
        return offsets_table_each(from, c->group, offset_copy, c);
    }

    const struct offset_metadata_group *g = from->metadata.groups.rows[number - from->groups.count];
    enum status st = ST_OK;
    c->group = g->name;
    for (size_t i = 0; !st && i < g->rows.count; i++)
        st = metadata_copy(c, *(const struct offset_metadata *)g->rows.rows[i]);
    return st;
}

/* Deletions come first: offsets of a later topic with the same name would keep the others out. */
static enum status row_copy(const struct log_rows *rows, size_t number, struct log_copies *out) {
    const struct offsets_table *table = rows->table, *shadow = rows->shadow;
    const bool deletes = number < kind_rows_count(shadow);
    struct group_copy c = {.other = deletes ? table : shadow,
                           .deletes = deletes,
                           .room = out->bytes_max - out->bytes - LOG_MESSAGE_OVERHEAD};

    const enum status st = deletes ? group_copy_fill(&c, shadow, number)
                                   : group_copy_fill(&c, table, number - kind_rows_count(shadow));
    const enum status finished =
        c.has_message && (!st || st == ST_AGAIN) ? group_copy_finish(&c, out) : ST_OK;
    offsets_message_release(&c.message);
    return finished ? finished : st;
}

static enum status kind_copy(const void *table, const void *shadow, struct log_copies *out) {
    const size_t count = kind_rows_count(shadow) + kind_rows_count(table);
    return log_copies_walk(out, &(struct log_rows){table, shadow, count, row_copy});
}

/* ---- sizes ---- */

/* An offset takes 8 bytes in memory, and 12 in a message. */
static int64_t kind_bytes(const void *table) {
    const struct offsets_table *t = table;
    return t->bytes + t->bytes / 2 + t->metadata.bytes + (int64_t)kind_rows_count(t) * LOG_MESSAGE_OVERHEAD;
}

static void kind_release(void *table) {
    offsets_table_clear(table);
}

static int32_t kind_mark(uint64_t, uint8_t out[LOG_MARK_BYTES_MAX]) {
    return offsets_message_mark(out);
}

const struct table_kind offsets_table_kind = {.size = sizeof(struct offsets_table),
                                              .apply = kind_apply,
                                              .check_copy = kind_check_copy,
                                              .copy = kind_copy,
                                              .bytes = kind_bytes,
                                              .rows_count = kind_rows_count,
                                              .release = kind_release,
                                              .mark = kind_mark};
