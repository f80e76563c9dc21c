#include "cli/import/settings.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/search.h"
#include "cli/client/report.h"

#define BATCH_OVERHEAD_BYTES 4096
#define CLOCK_MARGIN_MS      ((int64_t)10 * 60 * 1000) /* for the target's clock, and the time in a queue */
#define LARGEST_BATCH        "2147483647"
#define NO_TIME_LIMIT        "9223372036854775807"
#define CLOCK_SKEW_MS        60000

/* What a record takes beside its key, value and headers (docs/internals/MAPPING.md). */
#define LOG_RECORD_BYTES  10
#define LOG_HEADER_BYTES  2
#define IGGY_RECORD_BYTES 66
#define IGGY_KEY_BYTES    19
#define IGGY_HEADER_BYTES 18
#define IGGY_RARE_BYTES   64 /* an envelope or kafka.value, and kafka.ts */

bool settings_is_carried(struct str key, enum setting_origin origin) {
    /* The two sides can have different defaults for these. */
    if (str_list_has(STR("cleanup.policy, message.timestamp.type, retention.bytes, retention.ms"), key))
        return true;

    /* These name brokers of the source. */
    if (str_list_has(STR("follower.replication.throttled.replicas, leader.replication.throttled.replicas"),
                     key))
        return false;

    /* Of a broker's settings, only those that applications notice. */
    const struct str noticed =
        STR("compression.type, delete.retention.ms, max.compaction.lag.ms, max.message.bytes,"
            "message.timestamp.after.max.ms, message.timestamp.before.max.ms, min.compaction.lag.ms");
    return origin == ORIGIN_TOPIC || (origin == ORIGIN_BROKER && str_list_has(noticed, key));
}

struct setting_list settings_with_all(struct arena *a, struct setting_list list, struct setting_list more) {
    struct backend_setting *items = NEEDED_ARRAY(a, struct backend_setting, list.count + more.count);
    int32_t count = 0;

    for (int32_t i = 0; i < list.count; i++) {
        bool is_replaced = false;
        for (int32_t k = 0; k < more.count; k++)
            is_replaced |= str_equal(list.items[i].key, more.items[k].key);
        if (!is_replaced)
            items[count++] = list.items[i];
    }

    for (int32_t k = 0; k < more.count; k++)
        if (more.items[k].value.len >= 0)
            items[count++] = more.items[k];
    return (struct setting_list){items, count};
}

struct setting_list settings_with(struct arena *a, struct setting_list list, struct backend_setting setting) {
    return settings_with_all(a, list, (struct setting_list){&setting, 1});
}

struct setting_list settings_with_number(struct arena *a, struct setting_list list, struct str key,
                                         int64_t value) {
    const char *text = needed((char *)arena_printf(a, "%" PRId64, value).ptr);
    return settings_with(a, list, (struct backend_setting){key, str_of(text)});
}

const char *settings_text(struct arena *a, struct setting_list list) {
    struct backend_setting *items = NEEDED_ARRAY(a, struct backend_setting, list.count);
    size_t bytes = 1;
    for (int32_t i = 0; i < list.count; i++) {
        assert(list.items[i].value.len >= 0);
        items[i] = list.items[i];
        bytes += (size_t)items[i].key.len + (size_t)items[i].value.len + 2;
    }
    qsort(items, (size_t)list.count, sizeof *items, compare_str);

    char *text = NEEDED_ARRAY(a, char, bytes), *at = text;
    for (int32_t i = 0; i < list.count; i++) {
        char *line = at;
        at += snprintf(at, bytes - (size_t)(at - text), "%.*s=%.*s", items[i].key.len, items[i].key.ptr,
                       items[i].value.len, items[i].value.ptr);

        /* Kafka reads a line break in a value as white space. */
        while ((line = strchr(line, '\n')))
            *line = ' ';
        *at++ = '\n';
    }
    return text;
}

struct setting_list settings_parse(struct arena *a, const char *text) {
    struct setting_list list = {0};
    struct str rest = str_of(text), line;

    while (str_next_part(&rest, '\n', &line)) {
        const char *sign = line.len > 0 ? memchr(line.ptr, '=', (size_t)line.len) : NULL;
        if (!sign)
            continue;

        const int32_t key_len = (int32_t)(sign - line.ptr);
        const struct backend_setting setting = {{line.ptr, key_len}, {sign + 1, line.len - key_len - 1}};
        list = settings_with(a, list, setting);
    }
    return list;
}

struct topic_rules settings_rules(struct setting_list effective) {
    struct topic_rules rules = topic_rules_standard();
    rules.after_ms_max = INT64_MAX;
    rules.message_bytes_max = INT32_MAX;

    topic_rules_set_all(&rules, effective);
    return rules;
}

int64_t settings_size_limit(const struct topic_rules *rules) {
    return rules->deletes && rules->retention_bytes >= 0 ? rules->retention_bytes : INT64_MAX;
}

int64_t settings_age_limit(const struct topic_rules *rules) {
    return rules->deletes && rules->retention_ms >= 0 ? rules->retention_ms : INT64_MAX;
}

bool settings_keep_less(const struct topic_rules *rules, const struct topic_rules *others) {
    return settings_age_limit(rules) < settings_age_limit(others) ||
           (rules->compacts && !others->keys_required);
}

int64_t settings_expiry_ms(const struct topic_rules *rules, int64_t now_wall_ms) {
    const int64_t age_ms = settings_age_limit(rules);
    if (age_ms == INT64_MAX)
        return INT64_MIN;
    return now_wall_ms - age_ms + (age_ms / 100 < CLOCK_SKEW_MS ? age_ms / 100 : CLOCK_SKEW_MS);
}

struct setting_list settings_with_time_limit(struct arena *a, struct setting_list carried,
                                             const struct topic_rules *source) {
    if (source->after_ms_max <= topic_rules_standard().after_ms_max)
        return carried;
    return settings_with_number(a, carried, STR("message.timestamp.after.max.ms"), source->after_ms_max);
}

int64_t record_stored_bytes(struct record_shape record, enum target_storage storage) {
    const int64_t headers_count = record.headers_count;
    const int64_t own_bytes =
        record.size_bytes - RECORD_OVERHEAD_BYTES - headers_count * HEADER_OVERHEAD_BYTES;
    assert(own_bytes >= 0);

    if (storage == STORAGE_LOG)
        return own_bytes + LOG_RECORD_BYTES + headers_count * LOG_HEADER_BYTES;
    return own_bytes + IGGY_RECORD_BYTES + (record.has_key ? IGGY_KEY_BYTES : 0) +
           headers_count * IGGY_HEADER_BYTES;
}

int64_t record_stored_bytes_max(struct record_shape record, enum target_storage storage) {
    /* gzip and lz4 enlarge random bytes by less than 1 in 255. */
    return storage == STORAGE_LOG ? record.size_bytes + record.size_bytes / 255
                                  : record_stored_bytes(record, storage) + IGGY_RARE_BYTES;
}

bool settings_disturb_all(const struct topic_rules *rules) {
    return rules->append_time || rules->message_bytes_max < IMPORT_BATCH_BYTES + BATCH_OVERHEAD_BYTES;
}

bool settings_disturb(const struct topic_rules *rules, struct record_shape record, int64_t now_wall_ms) {
    if (settings_disturb_all(rules) || (rules->keys_required && !record.has_key))
        return true;
    if (record.size_bytes + BATCH_OVERHEAD_BYTES > rules->message_bytes_max)
        return true;

    const int64_t ahead_ms = (record.time_ms > 0 ? record.time_ms : 0) - now_wall_ms;
    return ahead_ms > rules->after_ms_max - CLOCK_MARGIN_MS ||
           -ahead_ms > rules->before_ms_max - CLOCK_MARGIN_MS;
}

struct setting_list settings_to_open(struct arena *a, struct setting_list effective) {
    const struct topic_rules rules = settings_rules(effective);
    const struct {
        bool is_needed;
        struct backend_setting setting;
    } changes[] = {
        {rules.append_time, {STR("message.timestamp.type"), STR("CreateTime")}},
        {rules.before_ms_max < INT64_MAX, {STR("message.timestamp.before.max.ms"), STR(NO_TIME_LIMIT)}},
        {rules.after_ms_max < INT64_MAX, {STR("message.timestamp.after.max.ms"), STR(NO_TIME_LIMIT)}},
        {rules.message_bytes_max < INT32_MAX, {STR("max.message.bytes"), STR(LARGEST_BATCH)}},

        /* Without "compact", retention would begin to delete. */
        {rules.keys_required, {STR(TOPIC_KEY_POLICY), STR("delete")}},
        {rules.keys_required, {STR("retention.ms"), STR("-1")}},
        {rules.keys_required, {STR("retention.bytes"), STR("-1")}},
    };

    struct setting_list list = {0};
    for (size_t i = 0; i < COUNT_OF(changes); i++)
        if (changes[i].is_needed)
            list = settings_with(a, list, changes[i].setting);
    return list;
}

struct setting_list settings_lifted(struct arena *a, struct setting_list effective) {
    const struct str keys =
        STR("max.message.bytes, message.timestamp.after.max.ms, message.timestamp.before.max.ms");
    struct setting_list list = {0};

    for (int32_t i = 0; i < effective.count; i++)
        if (str_list_has(keys, effective.items[i].key))
            list = settings_with(a, list, effective.items[i]);
    return list;
}
