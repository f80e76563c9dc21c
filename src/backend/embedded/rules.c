/* The rules of each topic, and the defaults below them. */
#include "backend/embedded/embedded_impl.h"

static void rule_set(void *rules, const char *key, const char *value) {
    topic_rules_set(rules, str_of(key), str_of(value));
}

struct topic_rules rules_of_topic(struct embedded *b, const struct topic *t) {
    struct topic_rules rules = topic_rules_standard();
    rules.retention_ms = b->settings.retention_ms;
    rules.retention_bytes = b->settings.retention_bytes;
    rules.segment_bytes = b->settings.segment_bytes;
    rules.segment_ms = b->settings.segment_ms;
    rules.message_bytes_max = b->settings.message_bytes_max;

    topic_settings_each(t, rule_set, &rules);
    return rules;
}
