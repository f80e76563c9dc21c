#include "backend/iggy/settings/settings_view.h"

#define HIDDEN_PREFIX   "server."
#define KEY_GIVEN_MS    STR(HIDDEN_PREFIX "retention.ms")
#define KEY_GIVEN_BYTES STR(HIDDEN_PREFIX "retention.bytes")

/* The same rules, with the policy expressed by the two limits. */
static struct topic_rules as_limits(struct topic_rules rules) {
    if (!rules.deletes)
        rules.retention_ms = rules.retention_bytes = -1;
    rules.deletes = true;
    return rules;
}

/* Whether Iggy has another value than a gateway gave it, for example from an Iggy client. */
static bool is_overruled(struct str key, const struct topic_facts *f, const struct topic_rules *rules) {
    return (str_equal(key, KEY_RETENTION_MS) && !topic_expiry_follows(f, rules)) ||
           (str_equal(key, KEY_RETENTION_BYTES) && !topic_size_follows(f, rules));
}

static struct backend_setting as_asked(struct setting_list stored, struct backend_setting item) {
    const struct str asked = setting_value(stored, KEY_RETENTION_MS_LONG);
    if (asked.len >= 0 && str_equal(item.key, KEY_RETENTION_MS) && str_equal(item.value, STR("-1")))
        item.value = asked;
    return item;
}

enum status settings_view(const struct bridge *b, const struct topic_facts *f,
                          const struct settings_entry *entry, struct arena *a, struct backend_topic *out) {
    const enum status st =
        topic_facts_settings(f, b->settings.accept_compact && entry->revision == 0, a, out);
    if (st || entry->revision == 0)
        return st;

    const struct setting_list derived = {out->settings, out->settings_count}, stored = entry->settings;
    out->settings = arena_take_array(a, struct backend_setting, derived.count + stored.count);
    out->settings_count = 0;
    if (!out->settings)
        return ST_NO_MEMORY;

    struct topic_rules rules = settings_log_rules(b->settings_log, NULL);
    topic_rules_set_all(&rules, stored);
    rules = as_limits(rules);
    topic_rules_set(&rules, KEY_RETENTION_MS, setting_value(stored, KEY_GIVEN_MS));
    topic_rules_set(&rules, KEY_RETENTION_BYTES, setting_value(stored, KEY_GIVEN_BYTES));

    for (int32_t i = 0; i < stored.count; i++)
        if (!is_overruled(stored.items[i].key, f, &rules) &&
            !str_begins_with(stored.items[i].key, STR(HIDDEN_PREFIX)))
            out->settings[out->settings_count++] = as_asked(stored, stored.items[i]);

    for (int32_t i = 0; i < derived.count; i++) {
        if (is_overruled(derived.items[i].key, f, &rules))
            out->settings[out->settings_count++] = derived.items[i];
        else if (setting_value(stored, derived.items[i].key).len < 0)
            out->defaults[out->defaults_count++] = derived.items[i];
    }
    assert(out->defaults_count <= FACTS_SETTINGS_MAX);
    return ST_OK;
}

enum status settings_after(struct setting_list before, const struct backend_change *changes, int32_t count,
                           struct arena *a, struct setting_list *out) {
    struct backend_setting *items = arena_take_array(a, struct backend_setting, before.count + count);
    int32_t kept = 0;
    if (!items)
        return ST_NO_MEMORY;

    for (int32_t i = 0; i < before.count; i++)
        if (before.items[i].value.len >= 0 && !change_find(changes, count, before.items[i].key))
            items[kept++] = before.items[i];

    for (int32_t i = 0; i < count; i++) {
        if (changes[i].check_before && !str_equal(setting_value(before, changes[i].key), changes[i].before))
            return ST_AGAIN;
        if (changes[i].value.len >= 0)
            items[kept++] = (struct backend_setting){changes[i].key, changes[i].value};
    }
    *out = (struct setting_list){items, kept};
    return ST_OK;
}

enum status settings_note_limits(struct setting_list *list, const struct topic_rules *rules,
                                 const struct topic_update *update, struct arena *a) {
    const struct topic_rules limits = as_limits(*rules);
    const struct str ms =
        arena_printf(a, "%lld", limits.retention_ms > RETENTION_MS_MAX ? -1 : (long long)limits.retention_ms);
    const struct str bytes = arena_printf(a, "%lld", (long long)limits.retention_bytes);
    if (ms.len < 0 || bytes.len < 0)
        return ST_NO_MEMORY;

    struct backend_change notes[2] = {0};
    int32_t count = 0;
    if (!update || update->sets_expiry)
        notes[count++] = (struct backend_change){.key = KEY_GIVEN_MS, .value = ms};
    if (!update || update->sets_size)
        notes[count++] = (struct backend_change){.key = KEY_GIVEN_BYTES, .value = bytes};
    return settings_after(*list, notes, count, a, list);
}
