#include "values.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/be.h"
#include "base/crc32c.h"
#include "choices.h"
#include "wire/codec.h"
#include "wire/compress.h"

#define USUAL_BYTES      216  /* of 256: the share of values that come from the rules */
#define LONG_LIST_COUNT  2500 /* enough for the broker's loop for large requests */
#define BATCH_HEAD_BYTES 61

#define TOPICS  "@topic|@topic|@topic|new#|other#|"
#define GROUPS  "group#|group#|group#|other#|"
#define BROKERS "1|1|0|2|-1"
#define SETTINGS                                                                                           \
    "retention.ms|cleanup.policy|compression.type|message.timestamp.type|segment.bytes|max.message.bytes|" \
    "min.insync.replicas|min.cleanable.dirty.ratio|preallocate|consumer.session.timeout.ms|"               \
    "consumer.heartbeat.interval.ms|log.retention.ms|log.cleanup.policy|root|unknown"

/*
 * The first rule whose path is part of "struct.field" has the usual values of that field. # stands for the
 * input's number, and a word with @ for a value of struct values.
 */
struct rule {
    const char *path, *values;
};

static const struct rule text_rules[] = {
    {"consumer_group_heartbeat_req.member_id", "first|second|@member|"},
    {"member_id", "@member|@member|@former|first|"},
    {"instance_id", "static|second"},
    {"scram", "ann|bob|nobody|iggy|"},
    {"_config.name", SETTINGS},
    {"configuration_keys", SETTINGS},
    {".value", "60000|1|-1|compact|delete|compact,delete|zstd|LogAppendTime|0.5|true|DEBUG|10000|2000000"},
    {"resource_name", "@topic|group#|1||new#|*|kafka-cluster|ann"},
    {"principal", "User:ann|User:*|User:nobody|User:bob|Group:ann|*"},
    {"host", "*|127.0.0.1|127.0.0.0/8|::1"},
    {"protocol_type", "consumer|consumer|connect|"},
    {"protocol", "range|range|sticky"},
    {"assignor", "uniform|range|unknown"},
    {"regex", "topic#|.*#||(|new#|[a-z]+#"},
    {"mechanism", "PLAIN|SCRAM-SHA-256|SCRAM-SHA-512|OAUTHBEARER|GSSAPI"},
    {"software", "librdkafka|apache-kafka-java|2.0|-"},
    {"cluster_id", "fuzz|other"},
    {"state", "Stable|Empty|Ongoing|unknown"},
    {"types_filter", "classic|consumer|share"},
    {"entity_type", "user|client-id|ip|other"},
    {"quotas", "ann|producer_byte_rate|127.0.0.1|"},
    {"feature", "group.version|metadata.version|unknown"},
    {"quorum", "__cluster_metadata|other"},
    {".path", "/data|"},
    {".group", GROUPS},
    {"key", GROUPS},
    {"topic", TOPICS},
    {"", "text|"},
};

static const struct rule number_rules[] = {
    {".acks", "-1|1|0"},
    {"generation", "@generation|@generation|-1|0"},
    {"member_epoch", "@generation|@generation|0|-1|-2"},
    {"producer_id", "-1|@producer"},
    {"session_id", "0|@session"},
    {"session_epoch", "-1|0|1|2"},
    {"epoch", "-1|0|1"},
    {"max_wait_ms", "0|2|500"},
    {"min_bytes", "1|0|100000"},
    {"bytes", "1048576|100|1|0"},
    {"timeout_ms", "6000|6000|30000|1"},
    {"timestamp", "-1|-2|-3|-4|0|1000"},
    {"offset", "0|1|2|4|-1|100"},
    {"replica_id", "-1|-1|1"},
    {"node_id", BROKERS},
    {"broker_ids", BROKERS},
    {".replicas", BROKERS},
    {"replication_factor", "1|-1|3|0"},
    {"num_partitions", "1|-1|3|0"},
    {".count", "3|4|2|1"},
    {"partition_limit", "2000|1|2"},
    {"resource_type", "2|2|32|4|8|3|1|16|7"},
    {"pattern_type", "3|4|1|2"},
    {"config_operation", "0|1|2|3"},
    {".operation", "3|2|1|4|5|6|7|8|10|11|12"},
    {"permission_type", "3|2|1"},
    {"mechanism", "1|2|0"},
    {"iterations", "4096|8192|1|100000"},
    {"version_level", "1|25|0"},
    {"upgrade_type", "1|2|3"},
    {"endpoint_type", "1|2"},
    {"", "0|1|0|2"},
};

/* The search is slow under the sanitizers, so its results are cached. */
static const char *usual_values(const struct schema *s, const struct field *f) {
    static struct {
        const struct field *field;
        const char *values;
    } cache[4093];
    const size_t slot = (uintptr_t)f / sizeof *f % COUNT_OF(cache);
    if (cache[slot].field == f)
        return cache[slot].values;

    char path[160];
    (void)snprintf(path, sizeof path, "%s.%s", s->name, f->name);
    const struct rule *rule = f->kind == FK_STRING || f->kind == FK_STRINGS ? text_rules : number_rules;
    while (!strstr(path, rule->path))
        rule++;

    cache[slot].field = f;
    return cache[slot].values = rule->values;
}

/* ---- single values ---- */

static struct str topic_name(struct values *v) {
    if (v->topic.len == 0) {
        v->topic = arena_printf(v->arena, "topic%03u", v->number);
        v->create_topic(v->topic);
    }
    return v->topic;
}

static struct str make_text(struct values *v, struct rbuf *in, const char *usual) {
    static const int32_t lengths[] = {249, 250, 255, 256, 4097, INT16_MAX};
    static char long_text[INT16_MAX];
    const uint8_t kind = choose_byte(in);
    if (kind >= 256 - COUNT_OF(lengths))
        return (struct str){memset(long_text, 'x', sizeof long_text), lengths[UINT8_MAX - kind]};
    if (kind >= USUAL_BYTES)
        return choose_text(in, 48);

    const struct str text = choose_part(&(struct rbuf){&kind, &kind + 1}, usual);
    if (str_equal(text, STR("@topic")))
        return topic_name(v);
    if (text.len > 0 && text.ptr[0] == '@') {
        const struct str member = v->members[str_equal(text, STR("@former"))];
        return member.len > 0 ? member : STR("");
    }
    if (text.len > 0 && text.ptr[text.len - 1] == '#')
        return arena_printf(v->arena, "%.*s%03u", text.len - 1, text.ptr, v->number);
    return text;
}

static int64_t make_number(const struct values *v, struct rbuf *in, const char *usual) {
    static const int64_t edges[] = {-1,        0,         1,         2,         3,
                                    -2,        5,         127,       4096,      1 << 20,
                                    INT16_MAX, INT16_MIN, INT32_MAX, INT32_MIN, INT32_MAX - 1,
                                    INT64_MAX, INT64_MIN, -5,        16,        INT64_MAX - 1};
    const uint8_t kind = choose_byte(in);
    if (kind >= USUAL_BYTES)
        return edges[kind % COUNT_OF(edges)];

    const struct str text = choose_part(&(struct rbuf){&kind, &kind + 1}, usual);
    return str_equal(text, STR("@generation")) ? v->generation
           : str_equal(text, STR("@producer")) ? v->producer_id
           : str_equal(text, STR("@session"))  ? v->session_id
                                               : strtoll(text.ptr, NULL, 10);
}

static struct uuid make_topic_id(struct values *v, struct rbuf *in) {
    const uint8_t kind = choose_byte(in) % 6;
    if (kind >= 4)
        return (struct uuid){{kind % 2}};

    (void)topic_name(v);
    return v->topic_ids[kind == 3];
}

struct bytes values_batch(struct values *v, struct rbuf *in) {
    uint8_t records[] = {16, 0, 0, 0, 2, 'k', 2, 'v', 0, 20, 0, 0, 2, 1, 1, 2, 2, 'h', 2, 'v'};
    size_t len = sizeof records;
    (void)choose_damage(in, records, &len);

    struct bytes body = {records, (int32_t)len};
    struct scratch packed = {0};
    const enum codec codec = choose_one_in(in, 4) ? 1 + choose_byte(in) % CODEC_ZSTD : CODEC_NONE;
    if (codec != CODEC_NONE && codec_deflate(codec, body, &packed) == ST_OK)
        body = (struct bytes){packed.ptr, (int32_t)packed.len};

    len = BATCH_HEAD_BYTES + (size_t)body.len;
    uint8_t *batch = memset(arena_take(v->arena, len), 0, len);
    memcpy(batch + BATCH_HEAD_BYTES, body.ptr, (size_t)body.len);
    scratch_release(&packed);

    const int64_t time_ms = make_number(v, in, "1000|0|-1"), producer_id = make_number(v, in, "-1|@producer");
    be_set(batch + 8, 4, len - 12);
    batch[16] = 2; /* magic */
    batch[22] = (uint8_t)codec;
    be_set(batch + 23, 4, 1); /* last offset delta */
    be_set(batch + 27, 8, (uint64_t)time_ms);
    be_set(batch + 35, 8, (uint64_t)time_ms);
    be_set(batch + 43, 8, (uint64_t)producer_id);
    be_set(batch + 51, 2, (uint64_t)make_number(v, in, producer_id < 0 ? "-1" : "0|0|1"));   /* epoch */
    be_set(batch + 53, 4, (uint64_t)make_number(v, in, producer_id < 0 ? "-1" : "0|2|4|1")); /* sequence */
    be_set(batch + 57, 4, 2);                                                                /* records */

    size_t kept = len;
    (void)choose_damage(in, batch, &kept);
    be_set(batch + 17, 4, crc32c(0, batch + 21, len - 21) + choose_one_in(in, 32));
    return (struct bytes){batch, (int32_t)kept};
}

/* A consumer's subscription or assignment, in version 0, with the input's topic. */
static struct str make_consumer_bytes(struct values *v, bool is_assignment) {
    const struct str topic = topic_name(v);
    const struct str rest = is_assignment ? STR("\0\0\0\1\0\0\0\0\xff\xff\xff\xff") : STR("\xff\xff\xff\xff");
    const int32_t len = 8 + topic.len + rest.len;

    uint8_t *bytes = arena_take(v->arena, (size_t)len);
    be_set(bytes, 6, 1);
    be_set(bytes + 6, 2, (uint64_t)topic.len);
    memcpy(bytes + 8, topic.ptr, (size_t)topic.len);
    memcpy(bytes + 8 + topic.len, rest.ptr, (size_t)rest.len);
    return (struct str){(const char *)bytes, len};
}

static struct bytes make_bytes(struct values *v, struct rbuf *in, const struct field *f) {
    static const char filler[64] = "a salt, or a salted password of either length";
    const bool is_assignment = strcmp(f->name, "assignment") == 0;
    const uint8_t kind = choose_byte(in);
    const struct str text = kind >= USUAL_BYTES ? choose_text(in, 64)
                            : is_assignment || strcmp(f->name, "metadata") == 0
                                ? make_consumer_bytes(v, is_assignment)
                                : (struct str){filler, kind % 2 ? 64 : 32};

    size_t len = (size_t)text.len;
    uint8_t *bytes = memcpy(arena_take(v->arena, len + 1), text.ptr, len);
    (void)choose_damage(in, bytes, &len);
    return (struct bytes){bytes, (int32_t)len};
}

/* ---- structs and lists ---- */

static size_t number_bytes(enum field_kind kind) {
    static const uint8_t widths[] = {[FK_INT8] = 1,  [FK_INT16] = 2,  [FK_INT32] = 4, [FK_INT64] = 8,
                                     [FK_INT8S] = 1, [FK_INT32S] = 4, [FK_INT64S] = 8};
    return widths[kind];
}

static void number_store(void *at, size_t bytes, int64_t number) {
    static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the first bytes are the lowest");
    memcpy(at, &number, bytes);
}

struct making {
    struct values *values;
    struct rbuf *in;
    int16_t version;
};

static void fill_struct(const struct making *m, const struct schema *s, uint8_t *out);

/* A long list repeats its only element. */
static struct int8s make_list(const struct making *m, const struct schema *s, const struct field *f) {
    static const int32_t counts[] = {1, 1, 2, 0, 1, 3, 0, 2};
    const uint8_t kind = choose_byte(m->in);
    const bool is_long = kind == UINT8_MAX && !m->values->has_long_list;
    m->values->has_long_list |= is_long;

    const int32_t count = is_long ? LONG_LIST_COUNT : counts[kind % COUNT_OF(counts)];
    const size_t size = f->kind == FK_ARRAY     ? f->group()->size
                        : f->kind == FK_STRINGS ? sizeof(struct str)
                                                : number_bytes(f->kind);
    uint8_t *items = arena_take_many(m->values->arena, (size_t)count + 1, size);

    for (int32_t i = 0; i < count; i++) {
        void *item = items + (size_t)i * size;
        if (is_long && i > 0)
            memcpy(item, items, size);
        else if (f->kind == FK_ARRAY)
            fill_struct(m, f->group(), item);
        else if (f->kind == FK_STRINGS)
            *(struct str *)item = make_text(m->values, m->in, usual_values(s, f));
        else
            number_store(item, size, make_number(m->values, m->in, usual_values(s, f)));
    }
    return (struct int8s){(int8_t *)items, count};
}

static void fill_field(const struct making *m, const struct schema *s, const struct field *f, void *at) {
    /* Ids of transactions and of static members change what a request means, so they are mostly null. */
    const bool is_rare = strstr(f->name, "transactional_id") || strstr(f->name, "instance_id") ||
                         strstr(f->name, "regex") || f->kind == FK_STRUCT;
    const bool is_null = f->nullable && m->version >= f->null_from && choose_one_in(m->in, 4) != is_rare;

    if (f->kind == FK_BOOL) {
        *(bool *)at = choose_one_in(m->in, 2);
    } else if (f->kind <= FK_INT64) {
        number_store(at, number_bytes(f->kind), make_number(m->values, m->in, usual_values(s, f)));
    } else if (f->kind == FK_UUID) {
        *(struct uuid *)at = make_topic_id(m->values, m->in);
    } else if (f->kind == FK_STRING) {
        *(struct str *)at = is_null ? STR_NULL : make_text(m->values, m->in, usual_values(s, f));
    } else if (f->kind == FK_BYTES) {
        *(struct bytes *)at = is_null ? BYTES_NULL : make_bytes(m->values, m->in, f);
    } else if (f->kind == FK_RECORDS) {
        *(struct bytes *)at = is_null ? BYTES_NULL : values_batch(m->values, m->in);
    } else if (f->kind == FK_STRUCT) {
        *(void **)at = is_null ? NULL : values_make(m->values, m->in, f->group(), m->version);
    } else {
        assert(f->kind != FK_SLICES); /* only responses have them */
        const struct int8s list = is_null ? (struct int8s){NULL, -1} : make_list(m, s, f);
        ((struct int8s *)at)->items = list.items;
        ((struct int8s *)at)->count = list.count;
    }
}

static void fill_struct(const struct making *m, const struct schema *s, uint8_t *out) {
    kmsg_init(s, out);
    for (const struct field *f = s->fields; f < s->fields + s->field_count; f++)
        if (m->version >= f->on.first && m->version <= f->on.last && (f->tag < 0 || choose_one_in(m->in, 4)))
            fill_field(m, s, f, out + f->offset);
}

void *values_make(struct values *v, struct rbuf *in, const struct schema *s, int16_t version) {
    void *body = arena_take(v->arena, s->size);
    fill_struct(&(struct making){v, in, version}, s, body);
    return body;
}

/* ---- responses ---- */

static void learn_field(struct values *v, const struct field *f, const void *at) {
    const struct str *text = at;
    if (f->kind == FK_STRING && text->len > 0 && strcmp(f->name, "member_id") == 0 &&
        !str_equal(*text, v->members[0])) {
        v->members[1] = v->members[0];
        v->members[0] = arena_text(v->arena, *text);
    }

    if (f->kind == FK_INT32 && *(const int32_t *)at > 0) {
        if (strcmp(f->name, "generation_id") == 0 || strcmp(f->name, "member_epoch") == 0)
            v->generation = *(const int32_t *)at;
        if (strcmp(f->name, "session_id") == 0)
            v->session_id = *(const int32_t *)at;
    }
    if (f->kind == FK_INT64 && *(const int64_t *)at >= 0 && strcmp(f->name, "producer_id") == 0)
        v->producer_id = *(const int64_t *)at;
}

/* Topic ids come only from CreateTopics, because lists also show the topics of earlier inputs. */
void values_learn(struct values *v, const struct schema *s, const void *body) {
    for (const struct field *f = s->fields; f < s->fields + s->field_count; f++)
        learn_field(v, f, (const uint8_t *)body + f->offset);

    const struct create_topics_res *created = body;
    if (s == create_topics_res_schema() && created->topics_count > 0)
        v->topic_ids[!str_equal(created->topics[0].name, v->topic)] = created->topics[0].topic_id;
}
