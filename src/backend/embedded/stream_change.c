/*
 * The defaults for topics apply only in Kafka's stream. So a change of that stream changes the rules of the
 * topics in two streams. Where the new rule would delete more, the old one becomes the topic's own setting.
 */
#include <inttypes.h>

#include "backend/embedded/embedded_impl.h"
#include "base/mem.h"

#define STREAM_KEY "kafka.stream" /* the name of Kafka's stream in the last run */

constexpr int32_t KEPT_COUNT_MAX = 5;

/* The settings that one topic gets. */
struct kept_settings {
    struct arena arena;
    struct store_topic_settings all;
    char names[128]; /* of the added ones, each after a comma */
    enum status status;
};

static void keep_text(struct kept_settings *kept, const char *key, const char *value) {
    const struct backend_change change = {.key = str_of(key), .value = str_of(value)};
    if (!kept->status)
        kept->status = settings_change(&kept->all, &kept->arena, &change);

    const size_t len = strlen(kept->names);
    snprintf(kept->names + len, sizeof kept->names - len, ",%s", key);
}

/* Keeps the old value of a limit, such as retention.ms, if the new value is lower. Negative: unlimited. */
static void keep_limit(struct kept_settings *kept, const char *key, int64_t before, int64_t now) {
    if (now < 0 || (before >= 0 && now >= before))
        return;

    char text[24];
    snprintf(text, sizeof text, "%" PRId64, before);
    keep_text(kept, key, text);
}

static void keep_rules(struct kept_settings *kept, const struct topic_rules *before,
                       const struct topic_rules *now) {
    static const char *const policies[2][2] = {{"", "delete"}, {"compact", "compact,delete"}};
    const bool has_limit = now->retention_ms >= 0 || now->retention_bytes >= 0;
    const bool keeps_policy =
        (now->compacts && !before->compacts) || (now->deletes && has_limit && !before->deletes);
    if (keeps_policy)
        keep_text(kept, TOPIC_KEY_POLICY, policies[before->keys_required][before->deletes]);

    const struct topic_rules *policy = keeps_policy ? before : now;
    if (policy->deletes) {
        keep_limit(kept, "retention.ms", before->retention_ms, now->retention_ms);
        keep_limit(kept, "retention.bytes", before->retention_bytes, now->retention_bytes);
    }
    if (policy->compacts) {
        keep_limit(kept, "delete.retention.ms", before->delete_retention_ms, now->delete_retention_ms);
        keep_limit(kept, "min.compaction.lag.ms", before->compaction_lag_ms_min, now->compaction_lag_ms_min);
    }
}

static enum status topic_keep(struct embedded *b, struct topic *t, bool was_kafkas) {
    const struct topic_rules before = rules_in_stream(b, t, was_kafkas),
                             now = rules_in_stream(b, t, !was_kafkas);
    struct kept_settings kept = {};
    arena_init(&kept.arena, nullptr, 0, SIZE_MAX);

    kept.status = topic_settings_copy(t, &kept.arena, KEPT_COUNT_MAX, &kept.all);
    keep_rules(&kept, &before, &now);
    if (!kept.status && kept.names[0])
        kept.status = store_topic_set(b->store, t, &kept.all);
    if (!kept.status && kept.names[0])
        log_line(LOG_INFO, "store",
                 "Kafka's stream changes; a topic keeps its former defaults as its own settings",
                 LNAME("topic", topic_info(t)->name_str), LTEXT("settings", kept.names + 1), LSTREAM(t));

    arena_release(&kept.arena);
    return kept.status;
}

static enum status stream_keep(struct embedded *b, struct str stream, bool was_kafkas) {
    struct topic **topics = nullptr;
    int32_t count = 0;
    enum status st = store_topics(b->store, stream, &topics, &count);

    for (int32_t i = 0; i < count; i++) {
        if (!st)
            st = topic_keep(b, topics[i], was_kafkas);
        topic_unref(topics[i]);
    }
    mem_free(topics);
    return st;
}

enum status embedded_stream_rename(struct backend *backend, const struct stream_info *stream,
                                   struct str name) {
    struct embedded *b = embedded_of(backend);
    struct stream_info other;
    if (store_stream_by_name(b->store, name, &other))
        return ST_EXISTS;

    const bool was_kafkas = str_equal(str_of(stream->name), b->stream);
    const enum status st =
        was_kafkas || str_equal(name, b->stream) ? stream_keep(b, str_of(stream->name), was_kafkas) : ST_OK;
    return st ? st : store_stream_rename(b->store, stream->id, name);
}

enum status stream_change_settle(struct embedded *b) {
    char *former = nullptr;
    enum status st = store_value_get(b->store, STREAM_KEY, &former);
    const bool has_changed = former && !str_equal(str_of(former), b->stream);

    if (has_changed)
        st = stream_keep(b, str_of(former), true);
    if (has_changed && !st)
        st = stream_keep(b, b->stream, false);

    /* The name comes last, so an interrupted change is repeated. A full disk must not stop an upgrade. */
    if (!st && (has_changed || !former)) {
        const enum status saved = store_value_set(b->store, STREAM_KEY, b->stream.ptr);
        st = has_changed ? saved : ST_OK;
    }
    mem_free(former);
    return st;
}
