/* The rules of each topic, and the defaults below them. */
#include "backend/embedded/embedded_impl.h"
#include "base/mem.h"

#define NAMES_BYTES_MAX 3000 /* fits into a log line */

/* ---- lists of settings ---- */

struct backend_setting *settings_to_backend(const struct store_topic_settings *from, struct arena *a) {
    struct backend_setting *items = arena_take_array(a, struct backend_setting, from->count);
    for (int32_t i = 0; items && i < from->count; i++)
        items[i] = (struct backend_setting){str_of(from->items[i].key), str_of(from->items[i].value)};
    return items;
}

enum status settings_change(struct store_topic_settings *s, struct arena *a,
                            const struct backend_change *change) {
    int32_t i = 0;
    while (i < s->count && !str_equal(str_of(s->items[i].key), change->key))
        i++;
    const struct str now = i < s->count ? str_of(s->items[i].value) : STR_NULL;
    if (change->check_before && !str_equal(now, change->before))
        return ST_AGAIN;

    if (i < s->count)
        s->items[i] = s->items[--s->count];
    if (change->value.len < 0)
        return ST_OK;

    const struct store_setting added = {arena_text(a, change->key).ptr, arena_text(a, change->value).ptr};
    s->items[s->count++] = added;
    return added.key && added.value ? ST_OK : ST_NO_MEMORY;
}

/* ---- rules ---- */

static struct topic_rules rules_of_options(const struct embedded_settings *settings) {
    struct topic_rules rules = topic_rules_standard();
    rules.retention_ms = settings->retention_ms;
    rules.retention_bytes = settings->retention_bytes;
    rules.segment_bytes = settings->segment_bytes;
    rules.segment_ms = settings->segment_ms;
    rules.message_bytes_max = settings->message_bytes_max;
    return rules;
}

static void rule_set(void *rules, const char *key, const char *value) {
    topic_rules_set(rules, str_of(key), str_of(value));
}

struct topic_rules rules_in_stream(struct embedded *b, const struct topic *t, bool is_kafkas) {
    struct topic_rules rules = rules_of_options(&b->settings);

    /* Kafka clients do not see other streams, so their defaults must not delete records there. */
    pthread_mutex_lock(&b->defaults.lock);
    if (is_kafkas)
        rules = b->defaults.rules;
    rules.segment_bytes = b->defaults.rules.segment_bytes; /* the store has one default */
    pthread_mutex_unlock(&b->defaults.lock);

    topic_settings_each(t, rule_set, &rules);
    return rules;
}

struct topic_rules rules_of_topic(struct embedded *b, const struct topic *t) {
    return rules_in_stream(b, t, topic_is_kafkas(b, t));
}

struct topic_rules embedded_topic_rules(struct backend *b, const struct topic *t) {
    return rules_of_topic(embedded_of(b), t);
}

uint64_t rules_version(const struct embedded *b, const struct topic *t) {
    return topic_settings_version(t) + atomic_load(&b->defaults.version);
}

enum status rules_report_kept(struct embedded *b) {
    struct topic **topics;
    char names[NAMES_BYTES_MAX] = "";
    int32_t count, kept = 0, len = 0;
    enum status st = store_topics(b->store, b->stream, &topics, &count);
    if (st)
        return st;

    for (int32_t i = 0; i < count; i++) {
        const struct topic_rules rules = rules_of_topic(b, topics[i]);
        const struct str name = topic_info(topics[i])->name_str;
        if (rules.keys_required && rules.keeps_all) {
            kept++;
            if (len + name.len + 1 < NAMES_BYTES_MAX)
                len += snprintf(names + len, sizeof names - (size_t)len, "%s%s", len ? "," : "", name.ptr);
        }
        topic_unref(topics[i]);
    }
    mem_free(topics);

    if (kept > 0)
        log_line(LOG_WARN, "store",
                 "topics of an earlier release are not compacted until their cleanup.policy is set again",
                 LINT("count", kept), LTEXT("topics", names),
                 LTEXT("solution", "iggy-gateway-kafka configs --bootstrap-server HOST:PORT --alter "
                                   "--topic NAME --add-config cleanup.policy=compact (or [compact,delete])"));
    return ST_OK;
}

/* ---- defaults ---- */

void defaults_init(struct stored_defaults *d) {
    pthread_mutex_init(&d->changes, NULL);
    pthread_mutex_init(&d->lock, NULL);
}

void defaults_release(struct stored_defaults *d) {
    arena_release(&d->arena);
    pthread_mutex_destroy(&d->lock);
    pthread_mutex_destroy(&d->changes);
}

/* Makes the list effective. Its arena is exchanged for that of the previous list. */
static void defaults_publish(struct embedded *b, struct setting_list list, struct arena *a) {
    struct stored_defaults *d = &b->defaults;
    struct topic_rules rules = rules_of_options(&b->settings);
    topic_rules_set_defaults(&rules, b->settings.topic_defaults, list, b->settings.node_id);

    pthread_mutex_lock(&d->lock);
    const struct arena previous = d->arena;
    d->arena = *a;
    d->list = list;
    d->rules = rules;
    pthread_mutex_unlock(&d->lock);
    *a = previous;

    atomic_fetch_add(&d->version, 1);
    store_segment_defaults(b->store, rules.segment_bytes, rules.segment_ms);
}

enum status defaults_update(struct embedded *b, const struct backend_change *changes, int32_t count) {
    struct arena a;
    struct store_topic_settings stored;
    arena_init(&a, NULL, 0, SIZE_MAX);
    pthread_mutex_lock(&b->defaults.changes);

    enum status st = store_defaults_get(b->store, &a, count, &stored);
    for (int32_t i = 0; !st && i < count; i++)
        st = settings_change(&stored, &a, &changes[i]);
    const struct backend_setting *items = st ? NULL : settings_to_backend(&stored, &a);
    if (!st && !items)
        st = ST_NO_MEMORY;

    if (!st && count > 0)
        st = store_defaults_set(b->store, &stored);
    if (!st)
        defaults_publish(b, (struct setting_list){items, stored.count}, &a);

    pthread_mutex_unlock(&b->defaults.changes);
    arena_release(&a);
    return st;
}

enum status embedded_defaults(struct backend *b, struct arena *a, struct setting_list *out) {
    struct stored_defaults *d = &embedded_of(b)->defaults;
    pthread_mutex_lock(&d->lock);
    struct backend_setting *items = arena_take_array(a, struct backend_setting, d->list.count);
    enum status st = items ? ST_OK : ST_NO_MEMORY;

    for (int32_t i = 0; !st && i < d->list.count; i++) {
        items[i].key = arena_text(a, d->list.items[i].key);
        items[i].value = arena_text(a, d->list.items[i].value);
        if (!items[i].key.ptr || !items[i].value.ptr)
            st = ST_NO_MEMORY;
    }

    if (!st)
        *out = (struct setting_list){items, d->list.count};
    pthread_mutex_unlock(&d->lock);
    return st;
}
