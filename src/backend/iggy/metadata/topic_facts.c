#include "backend/iggy/metadata/topic_facts.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "backend/iggy/core/abilities.h"
#include "base/le.h"
#include "base/logging.h"
#include "iggy/errors.h"
#include "iggy/tlv.h"

#define US_PER_MS 1000

/* Iggy's rules for segment_size. A topic has at least one segment. */
#define SEGMENT_BYTES_MIN  ((uint64_t)1 << 20)
#define SEGMENT_BYTES_MAX  ((uint64_t)1 << 30)
#define SEGMENT_BYTES_STEP ((uint64_t)512)

static struct uuid derive_id(const struct uuid *cluster, struct str stream, const struct iggy_topic *t) {
    uint8_t in[sizeof cluster->b + 4 + 8 + IGGY_NAME_BYTES_MAX];
    uint8_t *at = in + sizeof cluster->b;
    struct uuid id;
    memcpy(in, cluster->b, sizeof cluster->b);
    le_set32(at, t->id);
    le_set64(at + 4, t->created_at_us);
    memcpy(at + 12, stream.ptr, (size_t)stream.len);
    XXH128_canonicalFromHash((XXH128_canonical_t *)(void *)id.b,
                             XXH3_128bits(in, (size_t)(at + 12 - in) + (size_t)stream.len));
    if (uuid_is_zero(&id))
        id.b[0] = 1; /* zero means "no id" */
    return id;
}

/* The value that a client has set, otherwise the one that the server uses. False: neither is known. */
static bool option_find(const struct iggy_topic *t, struct str key, struct tlv_entry *out, bool *is_set_out) {
    *is_set_out = tlv_check(t->options) == ST_OK && tlv_find(t->options, key, out);
    return *is_set_out || (tlv_check(t->derived) == ST_OK && tlv_find(t->derived, key, out));
}

static uint64_t option_uint(const struct iggy_topic *t, struct str key, bool *is_set_out) {
    struct tlv_entry e;
    uint64_t value = 0;
    return option_find(t, key, &e, is_set_out) && tlv_uint(&e, &value) ? value : 0;
}

static bool option_is(const struct iggy_topic *t, struct str key, struct str value) {
    struct tlv_entry e;
    bool ignored;
    return option_find(t, key, &e, &ignored) &&
           str_equal((struct str){(const char *)e.value.ptr, e.value.len}, value);
}

bool bridge_guards_acks_all(const struct bridge *b, int32_t replicas_count) {
    const enum topic_durability durability = b->settings.durability;
    return replicas_count == 1 && !b->settings.accept_volatile && durability != DURABILITY_REPLICATED &&
           durability != DURABILITY_BUFFERED && !iggy_cluster_is_own_listener(b->settings.cluster);
}

static void facts_set_durability(struct topic_facts *f, const struct bridge *b, uint32_t version,
                                 const struct iggy_topic *t) {
    assert(f->replicas_count >= 1);
    bool ignored;
    const bool saves_each = option_uint(t, STR("messages_required_to_save"), &ignored) == 1;
    f->persisted = option_is(t, STR("durability"), STR("persisted")) ||
                   (option_uint(t, STR("enforce_fsync"), &ignored) == 1 && saves_each);
    f->persists_offsets = option_is(t, STR("consumer_offset_durability"), STR("persisted"));

    /* Releases up to 0.5.0 persist a topic only on request, and give it other options. */
    f->is_persisted_by_default = f->persisted && b->settings.durability == DURABILITY_AUTO &&
                                 protocol_loses_unsynced(version) && !saves_each && f->persists_offsets;

    f->relies_on_replicas = f->replicas_count > 1 && b->settings.durability == DURABILITY_REPLICATED;

    /* Our own listener writes each message to its file before it answers. */
    f->is_buffered = !f->persisted && !iggy_cluster_is_own_listener(b->settings.cluster) &&
                     (protocol_loses_unsynced(version) ? !f->relies_on_replicas : !saves_each);
    f->refuses_acks_all = f->is_buffered && !f->is_internal && bridge_guards_acks_all(b, f->replicas_count);
    f->may_skip_offsets =
        f->replicas_count == 1 && !(f->persisted && protocol_restores_persisted_end(version));
}

void topic_facts_of(const struct bridge *b, uint32_t version, struct str stream, const struct iggy_topic *t,
                    struct topic_facts *out) {
    *out = (struct topic_facts){.id = derive_id(&b->cluster, stream, t),
                                .stream = topic_map_stream_number(b->settings.topic_map, stream),
                                .topic_id = t->id,
                                .partitions_count = t->partitions_count,
                                .messages_count = t->messages_count,
                                .size_bytes = t->size_bytes,
                                .created_us = t->created_at_us};
    bool ignored;
    out->message_expiry_us = option_uint(t, STR("message_expiry"), &out->expiry_is_set);
    out->max_topic_size = option_uint(t, STR("max_topic_size"), &out->size_is_set);
    out->segment_size = option_uint(t, STR("segment_size"), &out->segment_is_set);

    struct iggy_place offsets;
    topic_map_find(b->settings.topic_map, STR(OFFSETS_TOPIC), &offsets);
    out->is_internal = str_equal(offsets.topic, t->name) && str_equal(offsets.stream, stream);

    /* With 0.11 every node has a copy. */
    uint64_t replicas = !protocol_has_replication_factor(version)
                            ? (uint64_t)iggy_cluster_nodes_count(b->settings.cluster)
                            : option_uint(t, STR("replication_factor"), &ignored);
    out->replicas_count = replicas >= 1 && replicas <= BACKEND_REPLICAS_MAX ? (int32_t)replicas : 1;
    facts_set_durability(out, b, version, t);

    out->expiry_is_set &= out->message_expiry_us != 0;
    out->size_is_set &= out->max_topic_size != 0;
    out->keeps_options = !protocol_has_update_resource(version);
    if (!protocol_has_retention_options(version)) {
        out->message_expiry_us = t->message_expiry_us;
        out->max_topic_size = t->max_topic_size;
    }
}

void topics_warn_of_buffers(struct bridge *b, struct str names, int64_t count) {
    assert(count > 0);
    if (b->settings.durability == DURABILITY_BUFFERED || atomic_load(&b->has_warned_of_buffers) ||
        atomic_exchange(&b->has_warned_of_buffers, true))
        return;

    log_line(LOG_WARN, "iggy",
             "Iggy keeps the newest records of these topics in memory, and loses them when it is killed",
             LINT("count", count), LSTR("topics", names));
}

/* ---- permissions ---- */

static enum status internal_may(enum user_action action) {
    return action == ACTION_SEND || action == ACTION_CREATE_TOPIC ||
                   action_in_iggy(action) == ACTION_MANAGE_TOPIC
               ? ST_BAD_NAME
               : ST_OK;
}

enum status facts_may(struct topic_use use, const struct topic_facts *f) {
    enum status st = access_may(use.user, use.action, f->stream, f->topic_id);
    return !st && f->is_internal ? internal_may(use.action) : st;
}

enum status name_may(const struct bridge *b, struct topic_use use, struct str name) {
    const struct topic_map *map = b->settings.topic_map;
    struct iggy_place place;
    topic_map_find(map, name, &place);
    enum status st =
        access_may(use.user, use.action, topic_map_stream_number(map, place.stream), ACCESS_NO_TOPIC);
    return !st && str_equal(name, STR(OFFSETS_TOPIC)) ? internal_may(use.action) : st;
}

/* ---- Kafka's settings ---- */

/* The largest segment_size that is not above bytes, or the smallest one. */
static uint64_t segment_within(uint64_t bytes) {
    if (bytes >= SEGMENT_BYTES_MAX)
        return SEGMENT_BYTES_MAX;
    return bytes < SEGMENT_BYTES_MIN ? SEGMENT_BYTES_MIN : bytes / SEGMENT_BYTES_STEP * SEGMENT_BYTES_STEP;
}

static enum status setting_add(struct backend_topic *to, bool is_set, struct arena *a, struct str key,
                               uint64_t value) {
    struct backend_setting *s =
        is_set ? &to->settings[to->settings_count++] : &to->defaults[to->defaults_count++];
    s->key = key;
    s->value = value == IGGY_NEVER ? STR("-1") : arena_printf(a, "%llu", (unsigned long long)value);
    return s->value.len < 0 ? ST_NO_MEMORY : ST_OK;
}

static bool is_unlimited(const struct topic_facts *f) {
    return f->expiry_is_set && f->message_expiry_us == IGGY_NEVER && f->size_is_set &&
           f->max_topic_size == IGGY_NEVER;
}

enum status topic_facts_settings(const struct topic_facts *f, bool accept_compact, struct arena *a,
                                 struct backend_topic *out) {
    uint64_t us = f->message_expiry_us, size = f->max_topic_size;
    enum status st = ST_OK;
    out->settings = arena_take_array(a, struct backend_setting, FACTS_SETTINGS_MAX);
    out->defaults = arena_take_array(a, struct backend_setting, FACTS_SETTINGS_MAX);
    out->settings_count = out->defaults_count = 0;
    if (!out->settings || !out->defaults)
        return ST_NO_MEMORY;
    if (size != IGGY_NEVER && f->partitions_count > 0)
        size /= f->partitions_count;
    if (f->max_topic_size != 0)
        st = setting_add(out, f->size_is_set, a, STR("retention.bytes"), size);
    if (!st && us != IGGY_NEVER && us > US_PER_MS && us % US_PER_MS != 0)
        out->settings[out->settings_count++] = (struct backend_setting){STR("retention.ms"), STR_NULL};
    else if (!st && us != 0)
        st = setting_add(out, f->expiry_is_set, a, STR("retention.ms"),
                         us == IGGY_NEVER ? us : us / US_PER_MS);
    /* A size that follows from retention.bytes was not chosen by the client. */
    bool is_derived = f->size_is_set && size < SEGMENT_BYTES_MAX && f->segment_size == segment_within(size);
    if (!st && f->segment_size != 0)
        st = setting_add(out, f->segment_is_set && !is_derived, a, STR("segment.bytes"), f->segment_size);
    if (!st && f->persisted)
        st = setting_add(out, !f->is_persisted_by_default, a, STR("flush.messages"), 1);
    if (!st && accept_compact && is_unlimited(f))
        out->settings[out->settings_count++] =
            (struct backend_setting){STR("cleanup.policy"), STR("compact")};
    return st;
}

bool setting_asks_for_sync(struct backend_setting setting) {
    struct topic_rules rules = topic_rules_standard();
    topic_rules_set(&rules, setting.key, setting.value);
    return rules_ask_for_sync(&rules);
}

static void view_overrule_default(struct backend_topic *view, struct str key, struct str value) {
    assert(view->defaults_count < FACTS_SETTINGS_MAX);
    if (setting_value((struct setting_list){view->settings, view->settings_count}, key).len < 0)
        view->defaults[view->defaults_count++] = (struct backend_setting){key, value};
}

void topic_view_correct(const struct topic_facts *f, const struct topic_rules *defaults,
                        struct backend_topic *view) {
    if (!defaults->deletes && facts_have_retention(f))
        view_overrule_default(view, STR(TOPIC_KEY_POLICY),
                              defaults->keys_required ? STR("compact,delete") : STR("delete"));
    if (f->persisted)
        return;

    int32_t kept = 0;
    for (int32_t i = 0; i < view->settings_count; i++)
        if (!setting_asks_for_sync(view->settings[i]))
            view->settings[kept++] = view->settings[i];
    view->settings_count = kept;

    const struct str never = STR("9223372036854775807");
    if (defaults->flush_messages == 1)
        view_overrule_default(view, STR("flush.messages"), never);
    if (defaults->flush_ms == 0)
        view_overrule_default(view, STR("flush.ms"), never);
}

/* ---- Iggy's options ---- */

struct topic_rules bridge_rules(const struct bridge *b) {
    struct topic_rules rules = topic_rules_standard();
    rules.retention_ms = b->settings.retention_ms < 0 ? RETENTION_OF_IGGY : b->settings.retention_ms;
    rules.retention_bytes = b->settings.retention_bytes < 0 ? RETENTION_OF_IGGY : b->settings.retention_bytes;
    rules.segment_bytes = rules.message_bytes_max = rules.after_ms_max = INT64_MAX;
    return rules;
}

static uint8_t *option_write(uint8_t *at, struct str key, uint8_t kind, const void *value, int32_t len) {
    const struct tlv_entry e = {.key_kind = TLV_STRING,
                                .value_kind = kind,
                                .key = {(const uint8_t *)key.ptr, key.len},
                                .value = {value, len}};
    return tlv_write(at, &e);
}

/* kind: TLV_U64 or TLV_U32 */
static uint8_t *option_write_uint(uint8_t *at, struct str key, uint8_t kind, uint64_t value) {
    uint8_t number[sizeof value];
    le_set64(number, value);
    return option_write(at, key, kind, number, kind == TLV_U32 ? 4 : 8);
}

/* retention.ms -1 is unlimited. Iggy has no expiry of 0, so that becomes the shortest one. */
static uint64_t expiry_us(int64_t ms) {
    return ms < 0 || ms > RETENTION_MS_MAX ? IGGY_NEVER : (uint64_t)(ms > 0 ? ms : 1) * US_PER_MS;
}

/* max_topic_size for retention.bytes; below 0: unlimited. */
static uint64_t topic_size(int64_t retention_bytes, uint32_t partitions_count) {
    int64_t count = partitions_count > 0 ? (int64_t)partitions_count : 1;
    return retention_bytes < 0 || retention_bytes > INT64_MAX / count ? IGGY_NEVER
                                                                      : (uint64_t)(retention_bytes * count);
}

bool topic_expiry_follows(const struct topic_facts *f, const struct topic_rules *rules) {
    if (rules->deletes && rules->retention_ms == RETENTION_OF_IGGY)
        return !f->expiry_is_set || (f->keeps_options && f->message_expiry_us == IGGY_NEVER);
    return f->message_expiry_us == expiry_us(rules->deletes ? rules->retention_ms : -1);
}

/* Iggy refuses a size limit below one segment. */
static uint64_t size_allowed(const struct topic_facts *f, uint64_t size) {
    uint64_t segment = f->segment_size > 0 ? f->segment_size : SEGMENT_BYTES_MIN;
    return size < segment ? segment : size;
}

/* A limit that was raised to one segment has grown with the partitions since. */
bool topic_size_follows(const struct topic_facts *f, const struct topic_rules *rules) {
    if (rules->deletes && rules->retention_bytes == RETENTION_OF_IGGY && !f->size_is_set)
        return true;

    uint64_t size = topic_size(rules->deletes ? rules->retention_bytes : -1, f->partitions_count);
    if (size == IGGY_NEVER || f->partitions_count == 0)
        return f->max_topic_size == size;
    return f->max_topic_size >= size &&
           f->max_topic_size / f->partitions_count <= size_allowed(f, (uint64_t)rules->retention_bytes);
}

/* Without "delete", Kafka would only compact the topic, so Iggy must keep all messages. */
static uint8_t *options_write_unlimited(uint8_t *at) {
    at = option_write_uint(at, STR("message_expiry"), TLV_U64, IGGY_NEVER);
    return option_write_uint(at, STR("max_topic_size"), TLV_U64, IGGY_NEVER);
}

static uint8_t *options_write_retention(uint8_t *at, const struct topic_rules *rules,
                                        const struct topic_plan *plan) {
    int64_t ms = rules->retention_ms, bytes = rules->retention_bytes, wanted = rules->segment_bytes;
    bool limits_time = ms != RETENTION_OF_IGGY, limits_size = bytes != RETENTION_OF_IGGY;
    bool has_segment = wanted != INT64_MAX, deletes = rules->deletes;

    uint64_t segment = segment_within((uint64_t)(deletes && bytes >= 0 && bytes < wanted ? bytes : wanted));
    if (has_segment || segment < SEGMENT_BYTES_MAX)
        at = option_write_uint(at, STR("segment_size"), TLV_U64, segment);
    if (!deletes)
        return options_write_unlimited(at);

    uint64_t size = topic_size(bytes, (uint32_t)plan->partitions_count);
    if (limits_time)
        at = option_write_uint(at, STR("message_expiry"), TLV_U64, expiry_us(ms));
    if (limits_size)
        at = option_write_uint(at, STR("max_topic_size"), TLV_U64, size < segment ? segment : size);
    return at;
}

static bool bridge_persists(const struct bridge *b, uint32_t version) {
    if (b->settings.durability == DURABILITY_AUTO)
        return protocol_loses_unsynced(version);
    return b->settings.durability == DURABILITY_PERSISTED;
}

/*
 * Iggy keeps messages in memory until a partition has messages_required_to_save of them, however old they are.
 * Iggy 0.10 loses unsynced messages despite that option, so it gets it only with TOPIC_DURABILITY=replicated.
 */
static uint8_t *options_write_durability(uint8_t *at, const struct bridge *b,
                                         const struct topic_rules *rules) {
    const uint32_t version = iggy_cluster_version(b->settings.cluster);
    const bool persists = bridge_persists(b, version) || rules_ask_for_sync(rules);

    /* With only one of the two durabilities, a restarted cluster needs all replicas to elect a primary. */
    if (persists) {
        at = option_write(at, STR("durability"), TLV_STRING, "persisted", 9);
        at = option_write(at, STR("consumer_offset_durability"), TLV_STRING, "persisted", 9);
    }

    const bool saves_each = protocol_loses_unsynced(version)
                                ? !persists && b->settings.durability == DURABILITY_REPLICATED
                                : persists || b->settings.durability != DURABILITY_BUFFERED;
    if (saves_each)
        at = option_write_uint(at, STR("messages_required_to_save"), TLV_U32, 1);
    return at;
}

int32_t topic_options_write(const struct bridge *b, const struct topic_plan *plan,
                            uint8_t out[TOPIC_OPTIONS_BYTES_MAX]) {
    struct topic_rules rules = plan->defaults ? *plan->defaults : bridge_rules(b);
    topic_rules_set_all(&rules, (struct setting_list){plan->settings, plan->settings_count});

    uint8_t *at = options_write_durability(options_write_retention(out, &rules, plan), b, &rules);
    if (plan->replicas_count > 0 &&
        protocol_has_replication_factor(iggy_cluster_version(b->settings.cluster)))
        at = option_write_uint(at, STR("replication_factor"), TLV_U32, (uint64_t)plan->replicas_count);
    assert(at - out <= TOPIC_OPTIONS_BYTES_MAX);
    return (int32_t)(at - out);
}

/* ---- updates ---- */

static void update_set(struct topic_update *out, struct str key, uint64_t value) {
    uint8_t *end = option_write_uint(out->options + out->options_len, key, TLV_U64, value);
    out->options_len = (int32_t)(end - out->options);
}

static void update_reset(struct topic_update *out, uint32_t version, struct str key) {
    if (!protocol_has_update_resource(version))
        update_set(out, key, IGGY_NEVER);
    out->reset[out->reset_count++] = (struct iggy_reset_option){key};
}

bool topic_update_continue(struct topic_update *update, uint32_t version) {
    if (protocol_has_update_resource(version) || update->reset_count == 0)
        return false;

    update->options_len = 0;
    for (uint32_t i = 0; i < update->reset_count; i++)
        update_set(update, update->reset[i].key, 0);
    update->reset_count = 0;
    return true;
}

const struct backend_change *change_find(const struct backend_change *changes, int32_t count,
                                         struct str key) {
    for (int32_t i = 0; i < count; i++)
        if (str_equal(changes[i].key, key))
            return &changes[i];
    return NULL;
}

/*
 * The removal of a setting that the topic does not have changes nothing. An own limit is not in effect if the
 * default policy was compact at the topic's last change.
 */
static bool changes_concern(const struct topic_changes *c, struct str key, bool is_in_effect) {
    const struct backend_change *change = change_find(c->changes, c->count, key);
    for (int32_t i = 0; i < c->shown.count; i++)
        if (str_equal(c->shown.items[i].key, key) &&
            (change || (!is_in_effect && c->shown.items[i].value.len >= 0)))
            return true;
    return !c->before.deletes || !c->after.deletes || (change && change->value.len >= 0);
}

void topic_update_write(const struct topic_facts *f, uint32_t version, const struct topic_changes *changes,
                        struct topic_update *out) {
    const struct topic_rules *rules = &changes->after;
    *out = (struct topic_update){
        .sets_expiry = changes_concern(changes, KEY_RETENTION_MS, topic_expiry_follows(f, &changes->before)),
        .sets_size = changes_concern(changes, KEY_RETENTION_BYTES, topic_size_follows(f, &changes->before))};
    if (!rules->deletes) {
        if (!is_unlimited(f))
            out->options_len = (int32_t)(options_write_unlimited(out->options) - out->options);
        return;
    }

    if (out->sets_expiry) {
        if (rules->retention_ms == RETENTION_OF_IGGY)
            update_reset(out, version, STR("message_expiry"));
        else
            update_set(out, STR("message_expiry"), expiry_us(rules->retention_ms));
    }
    if (out->sets_size) {
        if (rules->retention_bytes == RETENTION_OF_IGGY)
            update_reset(out, version, STR("max_topic_size"));
        else
            update_set(out, STR("max_topic_size"),
                       size_allowed(f, topic_size(rules->retention_bytes, f->partitions_count)));
    }
}

uint64_t topic_size_for(const struct topic_facts *f, uint32_t partitions_count) {
    uint64_t size = f->max_topic_size;
    if (size == 0 || size > INT64_MAX || f->partitions_count == 0)
        return size;

    uint64_t needed = topic_size((int64_t)(size / f->partitions_count), partitions_count);
    return needed > size ? needed : size;
}

void topic_update_size(uint64_t size_bytes, struct topic_update *out) {
    *out = (struct topic_update){.options_len = 0};
    update_set(out, STR("max_topic_size"), size_bytes);
}
