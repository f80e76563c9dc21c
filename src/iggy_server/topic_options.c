#include "iggy_server/topic_options.h"

#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "iggy/errors.h"
#include "iggy_server/option_units.h"
#include "iggy_server/options.h"

#define PREFIX          "iggy."
#define RETENTION_MS    "retention.ms"
#define RETENTION_BYTES "retention.bytes"
#define TOPIC_SIZE      PREFIX "max_topic_size"
#define EXACT_EXPIRY    PREFIX "message_expiry"
#define SEGMENT_BYTES   "segment.bytes"
#define SECTOR_BYTES    512 /* segment_size is a multiple of this */
#define KEY_BYTES       64
#define SHOWN_MAX       32 /* options of a topic */

static bool is(const struct option *o, const char *key) {
    return str_equal(o->key, str_of(key));
}

/* ---- settings ---- */

static struct store_setting *setting_find(const struct topic_settings *s, const char *key) {
    for (int32_t i = 0; i < s->count; i++)
        if (strcmp(s->items[i].key, key) == 0)
            return &s->items[i];
    return NULL;
}

static void setting_remove(struct topic_settings *s, const char *key) {
    struct store_setting *found = setting_find(s, key);
    if (found)
        *found = s->items[--s->count];
}

static void setting_put(struct topic_settings *s, const char *key, const char *value) {
    struct store_setting *found = setting_find(s, key);
    if (!found && s->count == s->room) {
        int32_t room = s->room * 2 + 16;
        struct store_setting *items = arena_take_array(s->arena, struct store_setting, room);
        if (items && s->count > 0)
            memcpy(items, s->items, (size_t)s->count * sizeof *items);
        if (items)
            s->items = items;
        s->room = items ? room : s->room;
    }
    struct str key_copy = arena_text(s->arena, str_of(key)), copy = arena_text(s->arena, str_of(value));
    s->no_memory = s->no_memory || (!found && s->count == s->room) || key_copy.len < 0 || copy.len < 0;
    if (s->no_memory)
        return;
    if (!found)
        found = &s->items[s->count++];
    *found = (struct store_setting){key_copy.ptr, copy.ptr};
}

static void setting_put_number(struct topic_settings *s, const char *key, uint64_t n) {
    char text[24];
    snprintf(text, sizeof text, "%llu", (unsigned long long)n);
    setting_put(s, key, text);
}

static void load_one(void *user, const char *key, const char *value) {
    setting_put(user, key, value);
}

void topic_settings_load(struct topic_settings *s, struct arena *a, const struct topic *t) {
    *s = (struct topic_settings){.arena = a, .version = t ? topic_settings_version(t) : 0};
    if (t)
        topic_settings_each(t, load_one, s);
}

/* ---- values ---- */

static bool number_parse(const struct option *o, const struct tlv_entry *e, uint64_t *out) {
    const bool is_time = is(o, "message_expiry"), is_limit = is(o, "max_topic_size");
    const bool is_size = is_limit || is(o, "segment_size") || is(o, "size_of_messages_required_to_save");
    const struct str text = {(const char *)e->value.ptr, e->value.len};
    const struct option any = {.kind = o->kind};

    bool is_number = option_number(&any, e, out);
    if (!is_number && e->value_kind == TLV_STRING && is_time)
        is_number = option_expiry_us(text, out);
    if (!is_number && e->value_kind == TLV_STRING && is_size)
        is_number = is_limit ? option_limit_bytes(text, out) : option_bytes(text, out);

    return is_number &&
           (o->most == 0 || (*out == 0 && is(o, "segment_size")) || (*out >= o->least && *out <= o->most));
}

/* ---- changing ---- */

/* The key under which the store keeps an option. */
static void setting_key(char out[KEY_BYTES], const struct option *o) {
    if (is(o, "segment_size"))
        snprintf(out, KEY_BYTES, SEGMENT_BYTES);
    else
        snprintf(out, KEY_BYTES, PREFIX "%.*s", (int)o->key.len, o->key.ptr);
}

static uint64_t expiry_ms(uint64_t us) {
    return us / 1000 + (us % 1000 != 0);
}

static void put_expiry(struct topic_settings *s, uint64_t us) {
    setting_remove(s, EXACT_EXPIRY);
    if (us != IGGY_NEVER && us % 1000 != 0)
        setting_put_number(s, EXACT_EXPIRY, us);

    if (us == 0)
        setting_remove(s, RETENTION_MS);
    else if (us == IGGY_NEVER)
        setting_put(s, RETENTION_MS, "-1");
    else
        setting_put_number(s, RETENTION_MS, expiry_ms(us));
}

/* The part of max_topic_size that one partition may use. */
static uint64_t partition_share(uint64_t size, uint32_t partitions_count) {
    uint64_t share = size / (partitions_count > 0 ? partitions_count : 1);
    return share == 0 ? 1 : share > INT64_MAX ? INT64_MAX : share;
}

static void put_size(struct topic_settings *s, uint64_t size, uint32_t partitions_count) {
    setting_remove(s, TOPIC_SIZE);
    if (size == 0) {
        setting_remove(s, RETENTION_BYTES);
    } else if (size == IGGY_NEVER) {
        setting_put(s, RETENTION_BYTES, "-1");
    } else {
        setting_put_number(s, RETENTION_BYTES, partition_share(size, partitions_count));
        setting_put_number(s, TOPIC_SIZE, size);
    }
}

/* A name in any case, or its number as in a topic's field. NULL: neither. */
static const char *compression_name(const struct tlv_entry *e) {
    static const char *const names[] = {"none", "gzip"};
    for (size_t i = 0; i < COUNT_OF(names); i++)
        if (e->value_kind == TLV_U8 ? e->value.ptr[0] == i + 1
                                    : e->value_kind == TLV_STRING && e->value.len == 4 &&
                                          strncasecmp((const char *)e->value.ptr, names[i], 4) == 0)
            return names[i];
    return NULL;
}

/* One option of the client. 0; 2014, 2018, 4042. */
static uint32_t option_apply(struct topic_settings *s, struct topic_patch *patch, const struct tlv_entry *e,
                             bool *changes) {
    const struct str name = {(const char *)e->key.ptr, e->key.len};
    const struct option *o = option_find(IGGY_RESOURCE_TOPIC, patch->version, name);
    char key[KEY_BYTES], copy[TLV_FIELD_BYTES_MAX + 1];
    struct str text;
    uint64_t n = 0;
    bool is_number = o->kind != TLV_STRING && number_parse(o, e, &n);
    /* In an update of 0.12 the number 0 changes nothing. Only a reset restores the server's default. */
    if (patch->version >= IGGY_0_12_0 && !patch->created && (o->flags & OPTION_RESETS) && is_number && n == 0)
        return 0;
    *changes = true;
    setting_key(key, o);
    if (is(o, "name"))
        return option_text(o, e, &patch->name) ? 0 : IGGY_ERR_INVALID_TOPIC_NAME;
    if (is(o, "compression_algorithm") && compression_name(e)) {
        setting_put(s, key, compression_name(e));
        return 0;
    }
    if (o->kind == TLV_STRING) {
        if (!option_text(o, e, &text))
            return IGGY_ERR_INVALID_OPTION_VALUE;
        snprintf(copy, sizeof copy, "%.*s", (int)text.len, text.ptr);
        setting_put(s, key, copy);
        return 0;
    }
    if (!is_number || (is(o, "segment_size") && n % SECTOR_BYTES != 0))
        return is(o, "replication_factor") ? IGGY_ERR_INVALID_REPLICATION_FACTOR
                                           : IGGY_ERR_INVALID_OPTION_VALUE;
    if (is(o, "message_expiry"))
        put_expiry(s, n);
    else if (is(o, "max_topic_size"))
        put_size(s, n, patch->partitions_count);
    else if (n == 0 &&
             (is(o, "segment_size") || is(o, "size_of_messages_required_to_save"))) /* the server's default */
        setting_remove(s, key);
    else
        setting_put_number(s, key, n);
    return 0;
}

static uint64_t setting_number(const struct topic_settings *s, const char *key, uint64_t otherwise) {
    const struct store_setting *found = setting_find(s, key);
    return found ? strtoull(found->value, NULL, 10) : otherwise;
}

static uint64_t applied_size(const struct topic_settings *s, const struct topic_rules *rules,
                             uint32_t partitions_count) {
    const uint64_t share = (uint64_t)rules->retention_bytes, exact = setting_number(s, TOPIC_SIZE, 0);
    uint64_t size = 0;
    if (!rules->deletes || rules->retention_bytes < 0 ||
        ckd_mul(&size, share, partitions_count > 0 ? partitions_count : 1))
        return IGGY_NEVER;
    return exact > 0 && partition_share(exact, partitions_count) == share ? exact : size > 0 ? size : 1;
}

/* One segment, but no more than Iggy's standard unless the topic has its own size. */
static uint64_t size_min_bytes(const struct topic_settings *s, const struct topic_patch *patch) {
    const uint64_t standard = option_find(IGGY_RESOURCE_TOPIC, patch->version, STR("segment_size"))->number;
    const uint64_t applied = patch->rules ? (uint64_t)patch->rules->segment_bytes : standard;
    return setting_number(s, SEGMENT_BYTES, applied < standard ? applied : standard);
}

uint32_t topic_settings_apply(struct topic_settings *s, struct topic_patch *patch) {
    const struct iggy_update_resource_req request = {.scope = IGGY_RESOURCE_TOPIC,
                                                     .options = patch->options,
                                                     .reset =
                                                         (struct iggy_reset_option *)(uintptr_t)patch->reset,
                                                     .reset_count = patch->reset_count};
    struct bytes left = patch->options;
    struct tlv_entry e;
    bool changes = patch->created || patch->version < IGGY_0_12_0 || patch->reset_count > 0;
    patch->name = STR_NULL;

    /* A limit of Kafka's can be below one segment. Clients see it, so they may send it back, or scale it. */
    const uint64_t applied =
        patch->rules ? applied_size(s, patch->rules, patch->partitions_count) : IGGY_NEVER;
    const uint64_t size_before = setting_number(s, TOPIC_SIZE, applied);

    uint32_t code = options_check(&request, patch->version, patch->created);
    while (!code && tlv_next(&left, &e) == ST_OK)
        code = option_apply(s, patch, &e, &changes);
    if (code || !changes)
        return code ? code : IGGY_ERR_INVALID_COMMAND;
    for (uint32_t i = 0; i < patch->reset_count; i++) {
        if (str_equal(patch->reset[i].key, STR("message_expiry")))
            put_expiry(s, 0);
        else
            put_size(s, 0, 1);
    }
    if (s->no_memory)
        return IGGY_ERR_TRANSIENT_NOT_ACCEPTED;

    const uint64_t least = size_min_bytes(s, patch);
    return setting_number(s, TOPIC_SIZE, IGGY_NEVER) >= least || size_before < least
               ? 0
               : IGGY_ERR_INVALID_TOPIC_SIZE;
}

/* ---- showing ---- */

static uint64_t applied_expiry_us(const struct topic_settings *s, const struct topic_rules *rules) {
    const uint64_t ms = (uint64_t)rules->retention_ms, exact = setting_number(s, EXACT_EXPIRY, 0);
    if (!rules->deletes || rules->retention_ms < 0 || ms > IGGY_NEVER / 1000)
        return IGGY_NEVER;
    return exact > 0 && expiry_ms(exact) == ms ? exact : ms > 0 ? ms * 1000 : 1; /* 0 is the default */
}

/* Reads the value that applies, unless it is the option's standard. Returns whether a client has set it. */
static bool option_value(const struct topic_settings *s, const struct topic_rules *rules,
                         uint32_t partitions_count, const struct option *o, const char **text_out,
                         uint64_t *number_out) {
    if (is(o, "message_expiry")) {
        *number_out = applied_expiry_us(s, rules);
        return setting_find(s, RETENTION_MS);
    }
    if (is(o, "max_topic_size")) {
        *number_out = applied_size(s, rules, partitions_count);
        return setting_find(s, RETENTION_BYTES);
    }

    char key[KEY_BYTES];
    setting_key(key, o);
    const struct store_setting *found = setting_find(s, key);
    if (found)
        *number_out = strtoull(found->value, NULL, 10);
    else if (is(o, "segment_size"))
        *number_out = (uint64_t)rules->segment_bytes;
    if (found && found->value[0])
        *text_out = found->value;
    return found;
}

struct shown {
    struct tlv_entry entry;
    uint8_t number[8]; /* the entry's value, if it is a number */
    bool is_set;       /* by a client */
};

enum status topic_options_show(const struct topic *t, const struct topic_rules *rules, uint32_t version,
                               struct arena *a, struct iggy_topic *out) {
    struct topic_settings s;
    struct shown shown[SHOWN_MAX];
    size_t all_count, count = 0, bytes = 0;
    const struct option *all = options_all(&all_count);
    topic_settings_load(&s, a, t);
    for (const struct option *o = all; o < all + all_count && count < SHOWN_MAX; o++) {
        if (o->scope != IGGY_RESOURCE_TOPIC || !option_is_on(o, version) ||
            o->standard == OPTION_STANDARD_NONE)
            continue;
        const char *text = o->text.ptr;
        uint64_t number = o->number;
        struct shown *show = &shown[count++];
        show->is_set = option_value(&s, rules, out->partitions_count, o, &text, &number);
        show->entry = (struct tlv_entry){
            .key_kind = TLV_STRING, .value_kind = o->kind, .key = {(const uint8_t *)o->key.ptr, o->key.len}};
        if (o->kind == TLV_STRING)
            show->entry.value = (struct bytes){(const uint8_t *)text, (int32_t)strlen(text)};
        else
            show->entry.value =
                (struct bytes){show->number, (int32_t)option_number_bytes(o->kind, number, show->number)};
        bytes += tlv_bytes((size_t)o->key.len, (size_t)show->entry.value.len);
        /* 0.11 has fields for these as well. */
        if (is(o, "message_expiry"))
            out->message_expiry_us = number;
        else if (is(o, "max_topic_size"))
            out->max_topic_size = number;
        else if (is(o, "compression_algorithm"))
            out->compression = strcmp(text, "gzip") == 0 ? 2 : 1;
    }
    uint8_t *at = arena_take(a, bytes);
    if (s.no_memory || !at)
        return ST_NO_MEMORY;
    for (int pass = 0; pass < 2; pass++) { /* first what clients have set */
        uint8_t *block = at;
        for (size_t i = 0; i < count; i++)
            if (shown[i].is_set == (pass == 0))
                at = tlv_write(at, &shown[i].entry);
        *(pass == 0 ? &out->options : &out->derived) = (struct bytes){block, (int32_t)(at - block)};
    }
    return ST_OK;
}
