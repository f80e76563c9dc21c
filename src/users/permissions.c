#include "users/permissions.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/search.h"
#include "iggy/codec.h"

/* For the lists as structs, and sorted copies of them. */
#define SCRATCH_BYTES_MAX (64 * USERS_PERMISSIONS_BYTES_MAX)

enum permission_global {
    GLOBAL_MANAGE_SERVERS = 1 << 0,
    GLOBAL_READ_SERVERS = 1 << 1,
    GLOBAL_MANAGE_USERS = 1 << 2,
    GLOBAL_READ_USERS = 1 << 3,
    GLOBAL_MANAGE_STREAMS = 1 << 4,
    GLOBAL_READ_STREAMS = 1 << 5,
    GLOBAL_MANAGE_TOPICS = 1 << 6,
    GLOBAL_READ_TOPICS = 1 << 7,
    GLOBAL_POLL = 1 << 8,
    GLOBAL_SEND = 1 << 9,
};
enum permission_stream {
    STREAM_MANAGE_STREAM = 1 << 0,
    STREAM_READ_STREAM = 1 << 1,
    STREAM_MANAGE_TOPICS = 1 << 2,
    STREAM_READ_TOPICS = 1 << 3,
    STREAM_POLL = 1 << 4,
    STREAM_SEND = 1 << 5,
};
enum permission_topic {
    TOPIC_MANAGE = 1 << 0,
    TOPIC_READ = 1 << 1,
    TOPIC_POLL = 1 << 2,
    TOPIC_SEND = 1 << 3,
};

struct permissions_topic {
    uint32_t id;
    uint8_t bits; /* enum permission_topic */
};
struct permissions_stream {
    uint32_t id;
    uint8_t bits; /* enum permission_stream */
    uint32_t topics_first, topics_count;
};

/* ---- which permission allows which action ---- */

#define GLOBAL_STREAMS (GLOBAL_MANAGE_STREAMS | GLOBAL_READ_STREAMS)
#define GLOBAL_TOPICS  (GLOBAL_MANAGE_TOPICS | GLOBAL_READ_TOPICS)
#define STREAM_STREAM  (STREAM_MANAGE_STREAM | STREAM_READ_STREAM)
#define STREAM_TOPICS  (STREAM_MANAGE_TOPICS | STREAM_READ_TOPICS)

/* Any one bit in any of the three columns is enough. Iggy protocol: permissions. */
static const struct permission_rule {
    uint16_t global;
    uint8_t stream, topic;
} rules[ACTIONS] = {
    /* clang-format off */
    [ACTION_POLL]          = {GLOBAL_POLL | GLOBAL_TOPICS | GLOBAL_STREAMS,
                              STREAM_POLL | STREAM_STREAM | STREAM_TOPICS,
                              TOPIC_POLL | TOPIC_READ | TOPIC_MANAGE},
    [ACTION_SEND]          = {GLOBAL_SEND | GLOBAL_MANAGE_TOPICS | GLOBAL_MANAGE_STREAMS,
                              STREAM_SEND | STREAM_MANAGE_STREAM | STREAM_MANAGE_TOPICS,
                              TOPIC_SEND | TOPIC_MANAGE},
    [ACTION_READ_TOPIC]    = {GLOBAL_STREAMS | GLOBAL_TOPICS, STREAM_STREAM | STREAM_TOPICS, TOPIC_READ | TOPIC_MANAGE},
    [ACTION_DESCRIBE_TOPIC] = {GLOBAL_STREAMS | GLOBAL_TOPICS | GLOBAL_POLL | GLOBAL_SEND,
                              STREAM_STREAM | STREAM_TOPICS | STREAM_POLL | STREAM_SEND,
                              TOPIC_READ | TOPIC_MANAGE | TOPIC_POLL | TOPIC_SEND},
    [ACTION_READ_TOPICS]   = {GLOBAL_STREAMS | GLOBAL_TOPICS, STREAM_STREAM | STREAM_TOPICS, 0},
    [ACTION_CREATE_TOPIC]  = {GLOBAL_MANAGE_STREAMS | GLOBAL_MANAGE_TOPICS, STREAM_MANAGE_STREAM | STREAM_MANAGE_TOPICS, 0},
    [ACTION_MANAGE_TOPIC]  = {GLOBAL_MANAGE_STREAMS | GLOBAL_MANAGE_TOPICS, STREAM_MANAGE_STREAM | STREAM_MANAGE_TOPICS,
                              TOPIC_MANAGE},
    [ACTION_READ_STREAM]   = {GLOBAL_STREAMS, STREAM_STREAM, 0},
    [ACTION_READ_STREAMS]  = {GLOBAL_STREAMS, 0, 0},
    [ACTION_CREATE_STREAM] = {GLOBAL_MANAGE_STREAMS, 0, 0},
    [ACTION_MANAGE_STREAM] = {GLOBAL_MANAGE_STREAMS, STREAM_MANAGE_STREAM, 0},
    [ACTION_READ_SERVER]   = {GLOBAL_MANAGE_SERVERS | GLOBAL_READ_SERVERS, 0, 0},
    [ACTION_MANAGE_SERVER] = {GLOBAL_MANAGE_SERVERS, 0, 0},
    [ACTION_READ_USERS]    = {GLOBAL_MANAGE_USERS | GLOBAL_READ_USERS, 0, 0},
    [ACTION_MANAGE_USERS]  = {GLOBAL_MANAGE_USERS, 0, 0},
    /* clang-format on */
};

static const struct permissions_stream *stream_find(const struct permissions *p, uint32_t id) {
    return search_find(&id, p->streams, p->streams_count, sizeof *p->streams, compare_u32);
}

static uint8_t topic_bits(const struct permissions *p, const struct permissions_stream *s, uint32_t id) {
    const struct permissions_topic *t =
        search_find(&id, p->topics + s->topics_first, s->topics_count, sizeof *t, compare_u32);
    return t ? t->bits : 0;
}

bool permissions_allow(const struct permissions *p, enum user_action action, uint32_t stream_id,
                       uint32_t topic_id) {
    const struct permission_rule *rule = &rules[action];
    if (!p)
        return false;
    if (p->global & rule->global)
        return true;
    if (!rule->stream && !rule->topic)
        return false;
    const struct permissions_stream *s = stream_find(p, stream_id);
    if (!s)
        return false;
    return (s->bits & rule->stream) || (rule->topic && (topic_bits(p, s, topic_id) & rule->topic));
}

bool permissions_next_topic(const struct permissions *p, enum user_action action, uint32_t stream_id,
                            uint32_t *at, uint32_t *topic_id_out) {
    const struct permissions_stream *s = p ? stream_find(p, stream_id) : NULL;
    while (s && *at < s->topics_count) {
        const struct permissions_topic *t = &p->topics[s->topics_first + (*at)++];
        if (t->bits & rules[action].topic) {
            *topic_id_out = t->id;
            return true;
        }
    }
    return false;
}

bool permissions_allow_somewhere(const struct permissions *p, enum user_action action, uint32_t stream_id) {
    uint32_t at = 0, topic_id;
    return permissions_allow(p, action, stream_id, ACCESS_NO_TOPIC) ||
           permissions_next_topic(p, action, stream_id, &at, &topic_id);
}

/* ---- building ---- */

static unsigned bit(bool is_set, unsigned value) {
    return is_set ? value : 0;
}

static uint16_t global_bits(const struct iggy_permissions *p) {
    return (uint16_t)(bit(p->manage_servers, GLOBAL_MANAGE_SERVERS) |
                      bit(p->read_servers, GLOBAL_READ_SERVERS) | bit(p->manage_users, GLOBAL_MANAGE_USERS) |
                      bit(p->read_users, GLOBAL_READ_USERS) | bit(p->manage_streams, GLOBAL_MANAGE_STREAMS) |
                      bit(p->read_streams, GLOBAL_READ_STREAMS) |
                      bit(p->manage_topics, GLOBAL_MANAGE_TOPICS) | bit(p->read_topics, GLOBAL_READ_TOPICS) |
                      bit(p->poll_messages, GLOBAL_POLL) | bit(p->send_messages, GLOBAL_SEND));
}

static uint8_t stream_bits(const struct iggy_stream_permissions *s) {
    return (uint8_t)(bit(s->manage_stream, STREAM_MANAGE_STREAM) | bit(s->read_stream, STREAM_READ_STREAM) |
                     bit(s->manage_topics, STREAM_MANAGE_TOPICS) | bit(s->read_topics, STREAM_READ_TOPICS) |
                     bit(s->poll_messages, STREAM_POLL) | bit(s->send_messages, STREAM_SEND));
}

static uint8_t bits_of_topic(const struct iggy_topic_permissions *t) {
    return (uint8_t)(bit(t->manage_topic, TOPIC_MANAGE) | bit(t->read_topic, TOPIC_READ) |
                     bit(t->poll_messages, TOPIC_POLL) | bit(t->send_messages, TOPIC_SEND));
}

/* For pointers to entries of one list, which begin with their id. Entries with the same id keep their order. */
static int compare_entries(const void *a, const void *b) {
    const uint32_t *x = *(const uint32_t *const *)a, *y = *(const uint32_t *const *)b;
    int order = compare_u32(x, y);
    return order != 0 ? order : (x > y) - (x < y);
}

/* A copy of a list, sorted by id. Of several entries with the same id, only the last one is kept. Changes *count. NULL: out of memory. */
static void *sorted_copy(struct arena *a, const void *list, size_t entry_bytes, uint32_t *count) {
    const uint32_t **order = arena_take_array(a, const uint32_t *, *count);
    char *copy = arena_take_many(a, *count, entry_bytes);
    if (!order || !copy)
        return NULL;
    for (uint32_t i = 0; i < *count; i++)
        order[i] = (const void *)((const char *)list + i * entry_bytes);
    qsort(order, *count, sizeof *order, compare_entries);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < *count; i++)
        if (i + 1 == *count || *order[i] != *order[i + 1])
            memcpy(copy + kept++ * entry_bytes, order[i], entry_bytes);
    *count = kept;
    return copy;
}

/* A copy of p with sorted lists, in the arena. */
static enum status permissions_sort(const struct iggy_permissions *p, struct arena *a,
                                    struct iggy_permissions *out, uint32_t *topics_count_out) {
    *out = *p;
    *topics_count_out = 0;
    out->streams = sorted_copy(a, p->streams, sizeof *p->streams, &out->streams_count);
    if (!out->streams)
        return ST_NO_MEMORY;
    for (uint32_t i = 0; i < out->streams_count; i++) {
        struct iggy_stream_permissions *s = &out->streams[i];
        s->topics = sorted_copy(a, s->topics, sizeof *s->topics, &s->topics_count);
        if (!s->topics)
            return ST_NO_MEMORY;
        *topics_count_out += s->topics_count;
    }
    return ST_OK;
}

/* In the format of the protocol. */
static enum status permissions_encode(const struct iggy_permissions *p, struct bytes *out) {
    struct wbuf w;
    wbuf_init(&w, USERS_PERMISSIONS_BYTES_MAX);
    enum status st = iggy_encode(iggy_permissions_schema(), IGGY_NEWEST, p, &w);
    uint8_t *flat = st ? NULL : mem_take(w.bytes);
    if (!st && !flat)
        st = ST_NO_MEMORY;
    if (!st) {
        wbuf_flatten(&w, flat);
        *out = (struct bytes){flat, (int32_t)w.bytes};
    }
    wbuf_release(&w);
    return st;
}

/* Whether the encoded permissions are at most USERS_PERMISSIONS_BYTES_MAX. */
static bool permissions_fit(const struct iggy_permissions *p) {
    const size_t stream_bytes = 12, topic_bytes = 9;
    size_t bytes = 11 + (size_t)p->streams_count * stream_bytes;
    for (uint32_t i = 0; i < p->streams_count && bytes <= USERS_PERMISSIONS_BYTES_MAX; i++)
        bytes += (size_t)p->streams[i].topics_count * topic_bytes;
    return bytes <= USERS_PERMISSIONS_BYTES_MAX;
}

static void permissions_fill(struct permissions *p, const struct iggy_permissions *from) {
    uint32_t topics = 0;
    p->global = global_bits(from);
    for (uint32_t i = 0; i < from->streams_count; i++) {
        const struct iggy_stream_permissions *s = &from->streams[i];
        p->streams[i] = (struct permissions_stream){.id = s->stream_id,
                                                    .bits = stream_bits(s),
                                                    .topics_first = topics,
                                                    .topics_count = s->topics_count};
        for (uint32_t k = 0; k < s->topics_count; k++)
            p->topics[topics++] =
                (struct permissions_topic){.id = s->topics[k].topic_id, .bits = bits_of_topic(&s->topics[k])};
    }
    p->streams_count = from->streams_count;
}

enum status permissions_new(const struct iggy_permissions *p, struct permissions **out) {
    if (!permissions_fit(p))
        return ST_TOO_BIG;
    struct permissions *made = mem_take_zeroed(1, sizeof *made);
    if (!made)
        return ST_NO_MEMORY;
    struct arena a;
    struct iggy_permissions sorted;
    uint32_t topics_count;
    arena_init(&a, NULL, 0, SCRATCH_BYTES_MAX);
    enum status st = permissions_sort(p, &a, &sorted, &topics_count);
    if (!st)
        st = permissions_encode(&sorted, &made->wire);
    if (st)
        goto fail;
    made->streams = mem_take_zeroed(sorted.streams_count + 1, sizeof *made->streams);
    made->topics = mem_take_zeroed(topics_count + 1, sizeof *made->topics);
    st = ST_NO_MEMORY;
    if (!made->streams || !made->topics)
        goto fail;
    permissions_fill(made, &sorted);
    arena_release(&a);
    *out = made;
    return ST_OK;
fail:
    arena_release(&a);
    permissions_free(made);
    return st;
}

enum status permissions_load(struct bytes wire, struct permissions **out) {
    struct arena a;
    struct iggy_permissions p;
    arena_init(&a, NULL, 0, SCRATCH_BYTES_MAX);
    enum status st = iggy_decode(iggy_permissions_schema(), IGGY_NEWEST, wire, &a, &p);
    if (!st)
        st = permissions_new(&p, out);
    arena_release(&a);
    return st == ST_OK || st == ST_NO_MEMORY ? st : ST_CORRUPT;
}

void permissions_free(struct permissions *p) {
    if (!p)
        return;
    mem_free(p->streams);
    mem_free(p->topics);
    mem_free((void *)(uintptr_t)p->wire.ptr);
    mem_free(p);
}

enum status permissions_show(const struct permissions *p, struct arena *a, struct iggy_permissions *out) {
    return iggy_decode(iggy_permissions_schema(), IGGY_NEWEST, p->wire, a, out);
}
