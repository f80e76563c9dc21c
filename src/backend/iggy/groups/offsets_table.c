#include "backend/iggy/groups/offsets_table.h"

#include "base/le.h"
#include "base/mem.h"
#include "base/rbuf.h"
#include "base/search.h"

#define MAGIC_BYTES       4
#define ENTRY_BYTES       12 /* partition, offset */
#define KIND_OFFSETS      1
#define KIND_DELETE_GROUP 2
#define KIND_METADATA     3
#define VERSION_MAX       2
#define MESSAGE_BYTES_MAX ((size_t)1 << 30)
#define ROOM_MIN          8
#define BLOCK_OFFSETS     8
#define TOPIC_BYTES       48 /* what offsets_table.bytes counts for a topic, without its name and offsets */

static const uint8_t magic[MAGIC_BYTES - 1] = {'k', 'g', 'o'}; /* the version follows */

/* A gateway that lacks a version neither copies nor trims, so it cannot destroy the rows of that version. */
static uint8_t version_of_kind(uint64_t kind) {
    return kind == KIND_METADATA ? VERSION_MAX : 1;
}

struct offsets_block {
    uint32_t number; /* the first partition, divided by BLOCK_OFFSETS; first, for compare_u32 */
    int64_t offsets[BLOCK_OFFSETS]; /* -1: none */
};

struct topic_offsets {
    struct topic_incarnation topic; /* name owned */
    int32_t count;                  /* partitions with an offset */
    uint32_t room;                  /* partitions that offsets_table.bytes counts */
    uint32_t blocks_count, blocks_room;
    struct offsets_block *blocks; /* owned; by number */
};

struct table_group {
    struct str name;      /* owned */
    struct sorted topics; /* struct topic_offsets, owned, in name order */
};

/* ---- messages ---- */

static enum status put_le(struct offsets_message *w, uint64_t value, unsigned width) {
    uint8_t *at = wbuf_reserve(&w->out, width);
    if (!at)
        return ST_NO_MEMORY;
    le_set(at, width, value);
    return ST_OK;
}

static enum status put_text(struct offsets_message *w, struct str text) {
    enum status st = put_le(w, (uint64_t)text.len, 2);
    return st ? st : wbuf_put(&w->out, text.ptr, (size_t)text.len);
}

static enum status message_begin(struct offsets_message *w, uint8_t kind, struct str group) {
    *w = (struct offsets_message){.topic = {.name = STR_NULL}};
    wbuf_init(&w->out, MESSAGE_BYTES_MAX);
    enum status st = wbuf_put(&w->out, magic, sizeof magic);
    if (!st)
        st = put_le(w, version_of_kind(kind), 1);
    if (!st)
        st = put_le(w, kind, 1);
    return st ? st : put_text(w, group);
}

enum status offsets_message_begin(struct offsets_message *w, struct str group) {
    return message_begin(w, KIND_OFFSETS, group);
}

enum status offsets_message_delete_group(struct offsets_message *w, struct str group) {
    return message_begin(w, KIND_DELETE_GROUP, group);
}

enum status offsets_message_begin_metadata(struct offsets_message *w, struct str group) {
    return message_begin(w, KIND_METADATA, group);
}

enum status offsets_message_put_metadata(struct offsets_message *w, const struct offset_metadata *m) {
    assert(m->partition >= 0 && m->text.len >= 0 && m->text.len <= UINT16_MAX);
    enum status st = wbuf_put(&w->out, m->topic.b, sizeof m->topic.b);
    if (!st)
        st = put_le(w, (uint32_t)m->partition, 4);
    if (!st)
        st = put_le(w, (uint64_t)m->offset, 8);
    if (!st)
        st = put_le(w, (uint32_t)m->leader_epoch, 4);
    return st ? st : put_text(w, m->text);
}

bool topic_is_same(const struct topic_incarnation *a, const struct topic_incarnation *b) {
    return a->topic_id == b->topic_id && a->created_us == b->created_us && str_equal(a->name, b->name);
}

void offsets_message_end(struct offsets_message *w) {
    if (w->count_at)
        le_set(w->count_at, 4, w->count);
    w->count_at = NULL;
    w->topic.name = STR_NULL;
}

static enum status topic_open(struct offsets_message *w, const struct topic_incarnation *topic) {
    offsets_message_end(w);
    enum status st = put_text(w, topic->name);
    if (!st)
        st = put_le(w, topic->topic_id, 4);
    if (!st)
        st = put_le(w, topic->created_us, 8);
    if (st)
        return st;
    w->count_at = wbuf_reserve(&w->out, 4);
    w->count = 0;
    w->topic = *topic;
    return w->count_at ? ST_OK : ST_NO_MEMORY;
}

enum status offsets_message_put(struct offsets_message *w, const struct topic_incarnation *topic,
                                uint32_t partition, int64_t offset) {
    enum status st = ST_OK;
    if (w->topic.name.len < 0 || !topic_is_same(&w->topic, topic))
        st = topic_open(w, topic);
    if (!st)
        st = put_le(w, partition, 4);
    if (!st)
        st = put_le(w, (uint64_t)(offset < 0 ? -1 : offset), 8);
    w->count += !st;
    return st;
}

void offsets_message_release(struct offsets_message *w) {
    wbuf_release(&w->out);
}

/* ---- the table ---- */

static int64_t topic_bytes(const struct topic_offsets *t) {
    return TOPIC_BYTES + t->topic.name.len + (int64_t)t->room * (int64_t)sizeof(int64_t);
}

static void topic_drop(struct offsets_table *k, struct table_group *g, struct topic_offsets *t) {
    sorted_take(&g->topics, sorted_place(&g->topics, compare_str, &t->topic.name), 1);
    k->bytes -= topic_bytes(t);
    mem_free((void *)(uintptr_t)t->topic.name.ptr);
    mem_free(t->blocks);
    mem_free(t);
}

static void group_drop(struct offsets_table *k, struct table_group *g) {
    while (g->topics.count > 0)
        topic_drop(k, g, g->topics.rows[g->topics.count - 1]);
    sorted_release(&g->topics);
    sorted_take(&k->groups, sorted_place(&k->groups, compare_str, &g->name), 1);
    k->bytes -= (int64_t)sizeof *g + g->name.len;
    mem_free((void *)(uintptr_t)g->name.ptr);
    mem_free(g);
}

/* Adds the group if it is missing. NULL: no memory. */
static struct table_group *group_of(struct offsets_table *k, struct str name) {
    struct table_group *g = sorted_find(&k->groups, compare_str, &name);
    if (g || sorted_reserve(&k->groups, 1))
        return g;
    g = mem_take_zeroed(1, sizeof *g);
    char *copy = g ? mem_text(name) : NULL;
    if (!copy) {
        mem_free(g);
        return NULL;
    }
    g->name = (struct str){copy, name.len};
    sorted_put(&k->groups, sorted_place(&k->groups, compare_str, &name), g);
    k->bytes += (int64_t)sizeof *g + g->name.len;
    return g;
}

/* Adds the topic if it is missing, and replaces a deleted one of the same name. NULL: no memory. */
static struct topic_offsets *topic_of(struct offsets_table *k, struct table_group *g,
                                      const struct topic_incarnation *topic) {
    struct topic_offsets *t = sorted_find(&g->topics, compare_str, &topic->name);
    if (t && topic_is_same(&t->topic, topic))
        return t;
    if (t)
        topic_drop(k, g, t);
    if (sorted_reserve(&g->topics, 1))
        return NULL;
    t = mem_take_zeroed(1, sizeof *t);
    char *copy = t ? mem_text(topic->name) : NULL;
    if (!copy) {
        mem_free(t);
        return NULL;
    }
    t->topic = *topic;
    t->topic.name = (struct str){copy, topic->name.len};
    sorted_put(&g->topics, sorted_place(&g->topics, compare_str, &topic->name), t);
    k->bytes += topic_bytes(t);
    return t;
}

/* NULL: no block has this partition. */
static struct offsets_block *block_find(const struct topic_offsets *t, uint32_t partition) {
    const uint32_t number = partition / BLOCK_OFFSETS;
    if (number < t->blocks_count && t->blocks[number].number == number)
        return &t->blocks[number];

    return search_find(&number, t->blocks, t->blocks_count, sizeof *t->blocks, compare_u32);
}

/* NULL: no memory. */
static struct offsets_block *block_add(struct topic_offsets *t, uint32_t partition) {
    assert(!block_find(t, partition));

    /* Most topics need one block, and MEM_RESERVE would begin with eight. */
    if (t->blocks_count == t->blocks_room) {
        const uint32_t room = t->blocks_room > 0 ? 2 * t->blocks_room : 1;
        struct offsets_block *blocks = mem_grow(t->blocks, room * sizeof *blocks);
        if (!blocks)
            return NULL;
        t->blocks = blocks;
        t->blocks_room = room;
    }

    struct offsets_block *block = &t->blocks[t->blocks_count++];
    for (; block > t->blocks && block[-1].number > partition / BLOCK_OFFSETS; block--)
        *block = block[-1];

    block->number = partition / BLOCK_OFFSETS;
    memset(block->offsets, 0xff, sizeof block->offsets); /* -1 */
    return block;
}

static enum status offset_set(struct offsets_table *k, struct topic_offsets *t, uint32_t partition,
                              int64_t offset) {
    struct offsets_block *block = block_find(t, partition);
    if (!block && offset < 0)
        return ST_OK;
    if (!block)
        block = block_add(t, partition);
    if (!block)
        return ST_NO_MEMORY;

    if (offset >= 0 && partition >= t->room) {
        const uint32_t room = t->room * 2 > ROOM_MIN ? t->room * 2 : ROOM_MIN;
        k->bytes -= topic_bytes(t);
        t->room = room > partition ? room : partition + 1;
        k->bytes += topic_bytes(t);
    }

    int64_t *stored = &block->offsets[partition % BLOCK_OFFSETS];
    t->count += (offset >= 0) - (*stored >= 0);
    *stored = offset < 0 ? -1 : offset;
    return ST_OK;
}

int64_t offsets_table_growth_max(struct str group, struct str topic, uint32_t partitions_count) {
    const struct topic_offsets largest = {.topic.name = topic, .room = ROOM_MIN + 2 * partitions_count};
    return (int64_t)sizeof(struct table_group) + group.len + topic_bytes(&largest);
}

/* ---- applying ---- */

static bool get_le(struct rbuf *in, unsigned width, uint64_t *out) {
    if (rbuf_left(in) < width)
        return false;
    *out = le_get(in->at, width);
    in->at += width;
    return true;
}

static bool get_text(struct rbuf *in, uint64_t len_max, struct str *out) {
    uint64_t len;
    if (!get_le(in, 2, &len) || len < 1 || len > len_max || rbuf_left(in) < len)
        return false;
    *out = (struct str){(const char *)in->at, (int32_t)len};
    in->at += len;
    return true;
}

static bool get_topic(struct rbuf *in, struct topic_incarnation *topic, uint64_t *count) {
    uint64_t id;
    if (!get_text(in, UINT16_MAX, &topic->name) || !get_le(in, 4, &id) ||
        !get_le(in, 8, &topic->created_us) || !get_le(in, 4, count))
        return false;
    topic->topic_id = (uint32_t)id;
    return *count <= rbuf_left(in) / ENTRY_BYTES;
}

/* Checks all entries first, so that a malformed message changes nothing. */
static bool entries_are_good(struct rbuf in) {
    struct topic_incarnation topic;
    uint64_t count, partition, offset;
    while (rbuf_left(&in) > 0) {
        if (!get_topic(&in, &topic, &count))
            return false;
        for (; count > 0; count--)
            if (!get_le(&in, 4, &partition) || !get_le(&in, 8, &offset) || partition >= TABLE_PARTITIONS_MAX)
                return false;
    }
    return true;
}

static enum status topic_apply(struct offsets_table *k, struct table_group *g,
                               const struct topic_incarnation *topic, struct rbuf *in, uint64_t count) {
    const struct topic_offsets *known = sorted_find(&g->topics, compare_str, &topic->name);
    if (known && known->topic.created_us > topic->created_us) { /* from a gateway with outdated metadata */
        in->at += count * ENTRY_BYTES;
        return ST_OK;
    }
    struct topic_offsets *t = topic_of(k, g, topic);
    enum status st = t ? ST_OK : ST_NO_MEMORY;
    for (; !st && count > 0; count--) {
        uint64_t partition, offset;
        if (!get_le(in, 4, &partition) || !get_le(in, 8, &offset))
            return ST_INVALID;
        st = offset_set(k, t, (uint32_t)partition, (int64_t)offset);
    }
    if (!st && t->count == 0)
        topic_drop(k, g, t);
    return st;
}

static enum status offsets_apply(struct offsets_table *k, struct str group, struct rbuf in) {
    struct topic_incarnation topic;
    uint64_t count;
    if (!entries_are_good(in))
        return ST_INVALID;
    struct table_group *g = group_of(k, group);
    enum status st = g ? ST_OK : ST_NO_MEMORY;
    while (!st && rbuf_left(&in) > 0 && get_topic(&in, &topic, &count))
        st = topic_apply(k, g, &topic, &in, count);
    if (g && g->topics.count == 0)
        group_drop(k, g);
    return st;
}

static bool get_metadata(struct rbuf *in, struct offset_metadata *out) {
    uint64_t partition, offset, epoch, len;
    if (rbuf_left(in) < sizeof out->topic.b)
        return false;
    memcpy(out->topic.b, in->at, sizeof out->topic.b);
    in->at += sizeof out->topic.b;

    if (!get_le(in, 4, &partition) || !get_le(in, 8, &offset) || !get_le(in, 4, &epoch) ||
        !get_le(in, 2, &len) || rbuf_left(in) < len || partition >= TABLE_PARTITIONS_MAX)
        return false;
    *out = (struct offset_metadata){out->topic, (int32_t)partition, (int32_t)epoch, (int64_t)offset,
                                    (struct str){(const char *)in->at, (int32_t)len}};
    in->at += len;
    return true;
}

static bool metadata_are_good(struct rbuf in) {
    for (struct offset_metadata m; rbuf_left(&in) > 0;)
        if (!get_metadata(&in, &m))
            return false;
    return true;
}

static enum status metadata_apply(struct offsets_table *k, struct str group, struct rbuf in) {
    enum status st = metadata_are_good(in) ? ST_OK : ST_INVALID;
    for (struct offset_metadata m; !st && get_metadata(&in, &m);)
        st = offset_metadata_set(&k->metadata, group, &m);
    return st;
}

static bool metadata_differ(const struct offsets_table *k, struct str group, struct rbuf in) {
    for (struct offset_metadata m; get_metadata(&in, &m);)
        if (offset_metadata_differs(&k->metadata, group, &m))
            return true;
    return false;
}

static bool get_head(struct rbuf *in, uint64_t *kind, struct str *group) {
    if (rbuf_left(in) < MAGIC_BYTES || memcmp(in->at, magic, sizeof magic) != 0)
        return false;
    const uint8_t version = in->at[sizeof magic];
    in->at += MAGIC_BYTES;
    return get_le(in, 1, kind) && version == version_of_kind(*kind) &&
           get_text(in, TABLE_GROUP_BYTES_MAX, group);
}

bool offsets_message_is_newer(struct bytes message) {
    return message.len >= MAGIC_BYTES && memcmp(message.ptr, magic, sizeof magic) == 0 &&
           message.ptr[sizeof magic] > VERSION_MAX;
}

struct str offsets_message_group(struct bytes message) {
    struct rbuf in = rbuf_of(message);
    uint64_t kind;
    struct str group;
    return get_head(&in, &kind, &group) ? group : STR_NULL;
}

int32_t offsets_message_mark(uint8_t out[OFFSETS_MARK_BYTES]) {
    memcpy(out, magic, sizeof magic);
    out[sizeof magic] = version_of_kind(KIND_OFFSETS);
    out[MAGIC_BYTES] = KIND_OFFSETS;
    le_set(out + MAGIC_BYTES + 1, 2, 1);
    out[MAGIC_BYTES + 3] = '-';
    return OFFSETS_MARK_BYTES;
}

bool offsets_table_differs(const struct offsets_table *k, struct bytes message) {
    struct rbuf in = rbuf_of(message);
    struct topic_incarnation topic;
    uint64_t kind, count, partition, offset;
    struct str group;
    if (!get_head(&in, &kind, &group))
        return false;
    if (kind == KIND_METADATA)
        return metadata_are_good(in) && metadata_differ(k, group, in);
    if (!entries_are_good(in))
        return false;
    if (kind != KIND_OFFSETS)
        return kind == KIND_DELETE_GROUP && rbuf_left(&in) == 0 && offsets_table_has(k, group);

    while (rbuf_left(&in) > 0 && get_topic(&in, &topic, &count)) {
        /* Also a deletion replaces an earlier topic of that name, but such offsets are of no use. */
        for (; count > 0 && get_le(&in, 4, &partition) && get_le(&in, 8, &offset); count--)
            if (offsets_table_get(k, group, &topic, (uint32_t)partition) !=
                ((int64_t)offset < 0 ? -1 : (int64_t)offset))
                return true;
    }
    return false;
}

enum status offsets_table_apply(struct offsets_table *k, struct bytes message) {
    struct rbuf in = rbuf_of(message);
    uint64_t kind;
    struct str group;
    if (!get_head(&in, &kind, &group))
        return ST_INVALID;
    if (kind == KIND_OFFSETS)
        return offsets_apply(k, group, in);
    if (kind == KIND_METADATA)
        return metadata_apply(k, group, in);
    if (kind != KIND_DELETE_GROUP || rbuf_left(&in) > 0)
        return ST_INVALID;
    struct table_group *g = sorted_find(&k->groups, compare_str, &group);
    if (g)
        group_drop(k, g);
    offset_metadata_drop_group(&k->metadata, group);
    return ST_OK;
}

/* ---- reading ---- */

/* NULL: the group has no offset for this topic. */
static const struct topic_offsets *topic_find(const struct offsets_table *k, struct str group,
                                              const struct topic_incarnation *topic) {
    const struct table_group *g = sorted_find(&k->groups, compare_str, &group);
    const struct topic_offsets *t = g ? sorted_find(&g->topics, compare_str, &topic->name) : NULL;
    return t && topic_is_same(&t->topic, topic) ? t : NULL;
}

bool offsets_table_has_room(const struct offsets_table *k, struct str group,
                            const struct topic_incarnation *topic, uint32_t partition) {
    const struct topic_offsets *t = topic_find(k, group, topic);
    return t && partition < t->room;
}

int64_t offsets_table_get(const struct offsets_table *k, struct str group,
                          const struct topic_incarnation *topic, uint32_t partition) {
    const struct topic_offsets *t = topic_find(k, group, topic);
    const struct offsets_block *block = t ? block_find(t, partition) : NULL;
    return block ? block->offsets[partition % BLOCK_OFFSETS] : -1;
}

enum status offsets_table_each(const struct offsets_table *k, struct str group, offsets_table_fn *fn,
                               void *user) {
    const struct table_group *g = sorted_find(&k->groups, compare_str, &group);
    enum status st = ST_OK;
    for (size_t i = 0; g && i < g->topics.count; i++) {
        const struct topic_offsets *t = g->topics.rows[i];
        for (uint32_t b = 0; !st && b < t->blocks_count; b++) {
            const struct offsets_block *block = &t->blocks[b];
            for (uint32_t p = 0; !st && p < BLOCK_OFFSETS; p++)
                if (block->offsets[p] >= 0)
                    st = fn(user, &t->topic, block->number * BLOCK_OFFSETS + p, block->offsets[p]);
        }
    }
    return st;
}

bool offsets_table_has(const struct offsets_table *k, struct str group) {
    return sorted_find(&k->groups, compare_str, &group) || offset_metadata_of_group(&k->metadata, group);
}

int64_t offsets_table_bytes(const struct offsets_table *k) {
    return k->bytes + k->metadata.bytes;
}

struct str offsets_table_group(const struct offsets_table *k, size_t number) {
    return ((const struct table_group *)k->groups.rows[number])->name;
}

void offsets_table_clear(struct offsets_table *k) {
    while (k->groups.count > 0)
        group_drop(k, k->groups.rows[k->groups.count - 1]);
    sorted_release(&k->groups);
    k->bytes = 0;
    offset_metadata_clear(&k->metadata);
}
