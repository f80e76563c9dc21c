#include "iggy_server/topic_options.h"

#include <stdio.h>
#include <stdlib.h>

#include "iggy/errors.h"
#include "iggy_server/options.h"

#define PREFIX          "iggy."
#define RETENTION_MS    "retention.ms"
#define RETENTION_BYTES "retention.bytes"
#define TOPIC_SIZE      PREFIX "max_topic_size"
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

/* ---- values with units ---- */

struct unit {
    const char *name;
    uint64_t factor;
};

/* clang-format off */
static const struct unit time_units[] = { /* microseconds */
    {"us", 1}, {"ms", 1000}, {"s", 1000000}, {"sec", 1000000}, {"second", 1000000},
    {"m", 60000000}, {"min", 60000000}, {"minute", 60000000}, {"h", 3600000000u}, {"hour", 3600000000u},
    {"d", 86400000000u}, {"day", 86400000000u}, {"w", 604800000000u}, {"week", 604800000000u}, {NULL, 0}};
static const struct unit size_units[] = { /* bytes */
    {"b", 1}, {"kb", 1000}, {"mb", 1000000}, {"gb", 1000000000}, {"tb", 1000000000000u},
    {"kib", 1024}, {"mib", 1048576}, {"gib", 1073741824}, {"tib", 1099511627776u}, {NULL, 0}};
/* clang-format on */

/* In any case, and with a plural s after names of at least 3 letters. */
static const struct unit *unit_find(const struct unit *units, const char *name, size_t len) {
    for (const struct unit *u = units; u->name; u++) {
        size_t own = strlen(u->name);
        bool plural = len == own + 1 && own > 2 && (name[own] == 's' || name[own] == 'S');
        if ((len == own || plural) && strncasecmp(u->name, name, own) == 0)
            return u;
    }
    return NULL;
}

/* "7 days", "1h 30m", "1 GiB". */
static bool units_parse(const struct unit *units, const char *text, uint64_t *out) {
    const char *at = text + strspn(text, " ");
    *out = 0;
    while (*at) {
        char *end;
        if (*at < '0' || *at > '9')
            return false;
        uint64_t n = strtoull(at, &end, 10);
        const char *name = end + strspn(end, " ");
        size_t len = strcspn(name, " 0123456789");
        const struct unit *unit = unit_find(units, name, len);
        if (!unit || __builtin_mul_overflow(n, unit->factor, &n) || __builtin_add_overflow(*out, n, out))
            return false;
        at = name + len + strspn(name + len, " ");
    }
    return at != text;
}

static bool number_parse(const struct option *o, const struct tlv_entry *e, uint64_t *out) {
    bool is_time = is(o, "message_expiry");
    bool is_size =
        is(o, "max_topic_size") || is(o, "segment_size") || is(o, "size_of_messages_required_to_save");
    const struct option any = {.kind = o->kind};
    if (option_number(o, e, out) || (is(o, "segment_size") && option_number(&any, e, out) && *out == 0))
        return true;
    if (e->value_kind != TLV_STRING || (!is_time && !is_size))
        return false;
    char text[TLV_FIELD_BYTES_MAX + 1];
    snprintf(text, sizeof text, "%.*s", (int)e->value.len, (const char *)e->value.ptr);
    if (strcmp(text, "never_expire") == 0 || strcmp(text, "unlimited") == 0)
        *out = IGGY_NEVER;
    else if (strcmp(text, "server_default") == 0)
        *out = 0;
    else if (!units_parse(is_time ? time_units : size_units, text, out))
        return false;
    return o->most == 0 || (*out == 0 && is(o, "segment_size")) || (*out >= o->least && *out <= o->most);
}

/* ---- changing ---- */

/* The key under which the store keeps an option. */
static void setting_key(char out[KEY_BYTES], const struct option *o) {
    if (is(o, "segment_size"))
        snprintf(out, KEY_BYTES, SEGMENT_BYTES);
    else
        snprintf(out, KEY_BYTES, PREFIX "%.*s", (int)o->key.len, o->key.ptr);
}

static void put_expiry(struct topic_settings *s, uint64_t us) {
    if (us == 0)
        setting_remove(s, RETENTION_MS);
    else if (us == IGGY_NEVER)
        setting_put(s, RETENTION_MS, "-1");
    else
        setting_put_number(s, RETENTION_MS, us / 1000 + (us % 1000 != 0));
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
    else if (is(o, "segment_size") && n == 0) /* the server's default */
        setting_remove(s, key);
    else
        setting_put_number(s, key, n);
    return 0;
}

static uint64_t setting_number(const struct topic_settings *s, const char *key, uint64_t otherwise) {
    const struct store_setting *found = setting_find(s, key);
    return found ? strtoull(found->value, NULL, 10) : otherwise;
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
    const struct option *segment = option_find(IGGY_RESOURCE_TOPIC, patch->version, STR("segment_size"));
    bool fits =
        setting_number(s, TOPIC_SIZE, IGGY_NEVER) >= setting_number(s, SEGMENT_BYTES, segment->number);
    return fits ? 0 : IGGY_ERR_INVALID_TOPIC_SIZE;
}

/* ---- showing ---- */

/* Reads the value of an option. False: no client has set it, and the outputs are unchanged. */
static bool option_value(const struct topic_settings *s, uint32_t partitions_count, const struct option *o,
                         const char **text_out, uint64_t *number_out) {
    char key[KEY_BYTES];
    setting_key(key, o);
    const struct store_setting *found = setting_find(s, key);
    const struct store_setting *ms = setting_find(s, RETENTION_MS), *bytes = setting_find(s, RETENTION_BYTES);
    if (is(o, "message_expiry") && ms) {
        int64_t n = strtoll(ms->value, NULL, 10);
        *number_out = n < 0 || n > INT64_MAX / 1000 ? IGGY_NEVER : (uint64_t)n * 1000;
    } else if (is(o, "max_topic_size") && bytes) {
        int64_t n = strtoll(bytes->value, NULL, 10);
        uint64_t exact = found ? strtoull(found->value, NULL, 10) : 0;
        bool is_exact = found && partition_share(exact, partitions_count) == (uint64_t)n;
        if (n < 0 ||
            __builtin_mul_overflow((uint64_t)n, partitions_count > 0 ? partitions_count : 1, number_out))
            *number_out = IGGY_NEVER;
        else if (is_exact)
            *number_out = exact;
    } else if (found && !is(o, "message_expiry") && !is(o, "max_topic_size")) {
        *number_out = strtoull(found->value, NULL, 10);
        if (found->value[0])
            *text_out = found->value;
    } else {
        return false;
    }
    return true;
}

struct shown {
    struct tlv_entry entry;
    uint8_t number[8]; /* the entry's value, if it is a number */
    bool is_set;       /* by a client */
};

enum status topic_options_show(const struct topic *t, uint32_t version, struct arena *a,
                               struct iggy_topic *out) {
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
        show->is_set = option_value(&s, out->partitions_count, o, &text, &number);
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
