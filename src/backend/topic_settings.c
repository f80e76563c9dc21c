#include "backend/topic_settings.h"

#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>

#define HOUR_MS          ((int64_t)3600 * 1000)
#define NUMBER_BYTES_MAX 64 /* of the text of a number */

struct topic_rules topic_rules_standard(void) {
    return (struct topic_rules){.deletes = true,
                                .retention_ms = -1,
                                .retention_bytes = -1,
                                .segment_bytes = 1 << 30,
                                .segment_ms = HOUR_MS * 24 * 7,
                                .message_bytes_max = 1048588,
                                .before_ms_max = INT64_MAX,
                                .after_ms_max = HOUR_MS,
                                .flush_messages = INT64_MAX,
                                .flush_ms = INT64_MAX,
                                .compaction_lag_ms_max = INT64_MAX,
                                .delete_retention_ms = HOUR_MS * 24,
                                .dirty_ratio_min = 0.5};
}

/* NULL: the setting is not an integer, or has no effect. */
static int64_t *integer_field(struct topic_rules *rules, struct str key) {
    const struct {
        struct str key;
        int64_t *field;
    } integers[] = {
        {STR("delete.retention.ms"), &rules->delete_retention_ms},
        {STR("flush.messages"), &rules->flush_messages},
        {STR("flush.ms"), &rules->flush_ms},
        {STR("max.compaction.lag.ms"), &rules->compaction_lag_ms_max},
        {STR("max.message.bytes"), &rules->message_bytes_max},
        {STR("message.timestamp.after.max.ms"), &rules->after_ms_max},
        {STR("message.timestamp.before.max.ms"), &rules->before_ms_max},
        {STR("min.compaction.lag.ms"), &rules->compaction_lag_ms_min},
        {STR("retention.bytes"), &rules->retention_bytes},
        {STR("retention.ms"), &rules->retention_ms},
        {STR("segment.bytes"), &rules->segment_bytes},
        {STR("segment.ms"), &rules->segment_ms},
        {STR(TOPIC_KEY_REPLICAS), &rules->replicas_count},
    };

    for (size_t i = 0; i < COUNT_OF(integers); i++)
        if (str_equal(key, integers[i].key))
            return integers[i].field;
    return NULL;
}

static void set_number(struct topic_rules *rules, struct str key, struct str value) {
    char text[NUMBER_BYTES_MAX] = "", *end = NULL;
    if (value.len == 0 || value.len >= NUMBER_BYTES_MAX)
        return;
    memcpy(text, value.ptr, (size_t)value.len);

    int64_t *field = integer_field(rules, key);
    if (field) {
        const int64_t number = strtoll(text, &end, 10);
        if (!*end)
            *field = number;
    } else if (str_equal(key, STR("min.cleanable.dirty.ratio"))) {
        const double ratio = strtod(text, &end);
        if (!*end)
            rules->dirty_ratio_min = ratio;
    }
}

static void set_codec(struct topic_rules *rules, struct str name) {
    rules->recodes = false;
    for (enum codec codec = CODEC_NONE; codec <= CODEC_ZSTD; codec++)
        if (str_equal(name, str_of(codec == CODEC_NONE ? "uncompressed" : codec_name(codec)))) {
            rules->recodes = true;
            rules->codec = codec;
        }
}

void topic_rules_set(struct topic_rules *rules, struct str key, struct str value) {
    if (value.len < 0)
        return;

    if (str_equal(key, STR(TOPIC_KEY_POLICY))) {
        rules->deletes = str_list_has(value, STR("delete"));
        rules->keys_required = str_list_has(value, STR("compact"));
    } else if (str_equal(key, STR(TOPIC_KEY_KEEPS_ALL))) {
        rules->keeps_all = true;
    } else if (str_equal(key, STR("message.timestamp.type"))) {
        rules->append_time = str_equal(value, STR("LogAppendTime"));
    } else if (str_equal(key, STR("compression.type"))) {
        set_codec(rules, value);
    } else {
        set_number(rules, key, value);
    }
    rules->compacts = rules->keys_required && !rules->keeps_all;
}

void topic_rules_set_all(struct topic_rules *rules, struct setting_list settings) {
    for (int32_t i = 0; i < settings.count; i++)
        topic_rules_set(rules, settings.items[i].key, settings.items[i].value);
}

void topic_rules_set_defaults(struct topic_rules *rules, struct setting_list start,
                              struct setting_list stored, int32_t node_id) {
    topic_rules_set_all(rules, start);
    topic_rules_set_all(rules, stored);

    char prefix[16];
    const int len = snprintf(prefix, sizeof prefix, SETTING_NODE_PREFIX, (int)node_id);
    for (int32_t i = 0; i < stored.count; i++) {
        const struct str key = stored.items[i].key;
        if (str_begins_with(key, str_of(prefix)))
            topic_rules_set(rules, (struct str){key.ptr + len, key.len - len}, stored.items[i].value);
    }
}

struct str setting_value(struct setting_list settings, struct str key) {
    for (int32_t i = 0; i < settings.count; i++)
        if (str_equal(settings.items[i].key, key))
            return settings.items[i].value;
    return STR_NULL;
}

void topic_rules_limit_times(const struct topic_rules *rules, int64_t now_ms, struct batch_limits *limits) {
    if (rules->append_time || ckd_add(&limits->timestamp_max, now_ms, rules->after_ms_max))
        limits->timestamp_max = INT64_MAX;

    if (rules->append_time || rules->before_ms_max == INT64_MAX ||
        ckd_sub(&limits->timestamp_min, now_ms, rules->before_ms_max))
        limits->timestamp_min = 0;
}
