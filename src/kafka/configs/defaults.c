#include "kafka/configs/defaults.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/search.h"

static const char *const rates[] = {"follower.replication.throttled.rate",
                                    "leader.replication.throttled.rate",
                                    "replica.alter.log.dirs.io.max.bytes.per.second"};

struct topic_rules default_rules(const struct kafka *k, struct setting_list stored) {
    struct topic_rules rules = topic_rules_standard();
    topic_rules_set_defaults(&rules, k->settings.topic_defaults, stored, k->node_id);
    return rules;
}

enum status topic_rules_check(struct arena *a, const struct topic_rules *before,
                              const struct topic_rules *after, struct str *problem_out) {
    const int64_t min = after->compaction_lag_ms_min, max = after->compaction_lag_ms_max;
    if (min <= max || (min == before->compaction_lag_ms_min && max == before->compaction_lag_ms_max))
        return ST_OK;

    return config_refuse(a, problem_out,
                         "conflict topic config setting min.compaction.lag.ms (%" PRId64
                         ") > max.compaction.lag.ms (%" PRId64 ")",
                         min, max);
}

/* The settings that can be changed, with room for `more` entries. NULL: out of memory. */
static struct config_entry *changeable(const struct broker_scope *scope, struct arena *a, int32_t more,
                                       int32_t *count_out) {
    struct config_entry *all =
        arena_take_array(a, struct config_entry, topic_configs_count() + (int32_t)COUNT_OF(rates) + more);
    if (!all || topic_configs_show(scope->kafka, a, scope->stored, &(struct backend_topic){0}, all))
        return NULL;

    int32_t count = 0;
    for (int32_t i = 0; i < topic_configs_count(); i++)
        if (all[i].server_name.len >= 0)
            all[count++] = all[i];

    for (size_t i = 0; i < COUNT_OF(rates); i++) {
        all[count] = (struct config_entry){.name = str_of(rates[i]),
                                           .server_name = str_of(rates[i]),
                                           .documentation = STR("No effect: this broker moves no replicas."),
                                           .type = CONFIG_LONG};
        config_entry_layer(scope->kafka, scope->stored, &all[count++]);
    }
    *count_out = count;
    return all;
}

/* Such a default is an option of the embedded log, like RETENTION_MS. Those of an Iggy server are unknown. */
static bool is_of_storage(const struct config_entry *entry) {
    return entry->source == CONFIG_DEFAULT &&
           str_list_has(STR("retention.bytes,retention.ms,segment.bytes,segment.ms"), entry->name);
}

enum status broker_configs_show(const struct broker_scope *scope, const struct kafka_listener *listener,
                                struct arena *a, struct config_entry **out, int32_t *count_out) {
    struct config_entry *fixed = NULL;
    int32_t fixed_count = 0, count = 0, shown = 0;
    if (!scope->is_cluster &&
        server_configs_show(scope->kafka, listener, scope->listed_acls, a, &fixed, &fixed_count))
        return ST_NO_MEMORY;
    struct config_entry *all = changeable(scope, a, fixed_count, &count);
    if (!all)
        return ST_NO_MEMORY;

    for (int32_t i = 0; i < count; i++) {
        struct config_entry entry = all[i];
        entry.name = entry.server_name;
        entry.is_read_only = !scope->kafka->settings.backend->ops->defaults;
        if (scope->is_cluster) {
            entry.value = entry.cluster_value;
            entry.source = CONFIG_OF_CLUSTER;
            entry.node_value = entry.server_value = entry.default_value = STR_NULL;
        } else if (is_of_storage(&all[i])) {
            entry.value = entry.server_value = scope->kafka->settings.keeps_log ? entry.value : STR_NULL;
            entry.source = CONFIG_OF_SERVER;
            entry.default_value = STR_NULL;
        }
        if (entry.value.ptr)
            all[shown++] = entry;
    }

    for (int32_t i = 0; i < fixed_count; i++)
        all[shown++] = fixed[i];
    qsort(all, (size_t)shown, sizeof *all, compare_str);
    *out = all;
    *count_out = shown;
    return ST_OK;
}

/* ---- changes; the texts are Kafka's ---- */

/* Sets the value of a change, whose `before` is filled in. */
static enum status edit_apply(const struct kafka *k, struct arena *a, const struct config_entry *entry,
                              const struct config_edit *edit, struct backend_change *change,
                              struct str *problem_out) {
    if (edit->verb == CONFIG_DELETE) {
        change->value = STR_NULL;
        return ST_OK;
    }

    change->value = edit->value.len > 0 ? str_trimmed(edit->value) : STR("");
    change->check_before = edit->verb != CONFIG_SET;
    if (change->check_before && entry->type != CONFIG_LIST) {
        *problem_out =
            arena_printf(a, "Config value %s is not allowed for config key: %s",
                         edit->verb == CONFIG_APPEND ? "append" : "subtract", entry->server_name.ptr);
        return problem_out->ptr ? ST_UNSUPPORTED : ST_NO_MEMORY;
    }
    if (change->check_before) {
        const struct str old = change->before.ptr ? change->before : entry->default_value;
        enum status st = config_list_edit(a, old, edit, &change->value, problem_out);
        if (st)
            return st;
    }

    const struct backend_setting wanted = {entry->server_name, change->value};
    const int32_t row = topic_config_find(entry->name);
    if (row < 0)
        return config_rate_check(a, &wanted, problem_out);

    const enum status st = topic_default_check(&k->settings, a, row, &wanted, problem_out);
    if (st)
        return st;
    change->value = topic_config_plain(a, row, change->value);
    return change->value.ptr ? ST_OK : ST_NO_MEMORY;
}

enum status broker_configs_change(const struct broker_scope *scope, struct arena *a,
                                  const struct config_edits *edits, struct backend_configure_part *out,
                                  struct str *problem_out) {
    const struct kafka *k = scope->kafka;
    int32_t count = 0;
    const struct config_entry *all = changeable(scope, a, 0, &count);
    struct backend_change *changes = arena_take_array(a, struct backend_change, count);
    if (!all || !changes)
        return ST_NO_MEMORY;

    for (int32_t i = 0; i < count; i++) {
        changes[i].before = scope->is_cluster ? all[i].cluster_value : all[i].node_value;
        changes[i].value = edits->replaces ? STR_NULL : changes[i].before;
    }

    for (const struct config_edit *e = edits->items; e < edits->items + edits->count; e++) {
        int32_t i = 0;
        while (i < count && !str_equal(all[i].server_name, e->key))
            i++;

        enum status st = ST_OK;
        if (i < count && k->settings.backend->ops->defaults)
            st = edit_apply(k, a, &all[i], e, &changes[i], problem_out);
        else if (e->verb != CONFIG_DELETE)
            st = config_refuse(a, problem_out, "Cannot update these configs dynamically: [%.*s]", e->key.len,
                               e->key.ptr);
        if (st)
            return st;
    }

    *out = (struct backend_configure_part){.topic = STR(""), .is_defaults = true, .changes = changes};
    for (int32_t i = 0; i < count; i++) {
        if (str_equal(changes[i].value, changes[i].before))
            continue;

        changes[i].key = scope->is_cluster
                             ? all[i].name
                             : arena_printf(a, SETTING_NODE_PREFIX "%s", (int)k->node_id, all[i].name.ptr);
        if (!changes[i].key.ptr)
            return ST_NO_MEMORY;
        changes[out->changes_count++] = changes[i];
    }
    return ST_OK;
}

/* ---- TOPIC_DEFAULTS ---- */

/* Takes a value from the front of rest. The value ends at the last comma before the next '='. */
static struct str value_take(struct str *rest) {
    const char *equals = memchr(rest->ptr, '=', (size_t)rest->len);
    const char *comma = equals ? memrchr(rest->ptr, ',', (size_t)(equals - rest->ptr)) : NULL;
    struct str value = {rest->ptr, comma ? (int32_t)(comma - rest->ptr) : rest->len};
    *rest = comma ? (struct str){comma + 1, rest->len - value.len - 1} : STR("");

    value = str_trimmed(value);
    if (value.len >= 2 && value.ptr[0] == '[' && value.ptr[value.len - 1] == ']')
        value = str_trimmed((struct str){value.ptr + 1, value.len - 2});
    return value;
}

/* Replaces the forms that a Kafka broker accepts, but topic_rules_set does not read. */
static struct str value_plain(struct str name, struct str value) {
    if (value.len < 2)
        return value;

    /* Java's suffixes for a double and a float. */
    if (str_equal(name, STR("min.cleanable.dirty.ratio")) && strchr("dDfF", value.ptr[value.len - 1]))
        value.len--;

    /* The value is a part of a terminated text, and no digit follows it. */
    char *end = NULL;
    const bool is_negative = strtoll(value.ptr, &end, 10) < 0 && end == value.ptr + value.len;
    return is_negative && str_equal(name, STR("retention.ms")) ? STR("-1") : value;
}

enum status kafka_topic_defaults(const struct kafka_settings *settings, struct arena *a, const char *text,
                                 struct setting_list *out, struct str *problem_out) {
    struct backend_setting *items = arena_take_array(a, struct backend_setting, topic_configs_count());
    struct str rest = str_trimmed(str_of(text)), key;
    *out = (struct setting_list){items, 0};
    if (!items)
        return ST_NO_MEMORY;

    while (rest.len > 0 && str_next_part(&rest, '=', &key)) {
        key = arena_text(a, str_trimmed(key));
        if (!key.ptr)
            return ST_NO_MEMORY;

        const struct str name = topic_default_name(key);
        if (rest.len < 0)
            return config_refuse(a, problem_out, "'%s' must have the form name=value", key.ptr);
        if (!name.ptr)
            return config_refuse(a, problem_out, "'%s' is not a default of topics", key.ptr);
        if (setting_value(*out, name).ptr)
            return config_refuse(a, problem_out, "%s is set twice", name.ptr);

        const struct backend_setting given = {key, value_plain(name, value_take(&rest))};
        enum status st = topic_default_check(settings, a, topic_config_find(name), &given, problem_out);
        if (st)
            return st;
        const struct str value = topic_config_plain(a, topic_config_find(name), given.value);
        if (!value.ptr)
            return ST_NO_MEMORY;
        assert(out->count < topic_configs_count());
        items[out->count++] = (struct backend_setting){name, value};
    }

    const struct topic_rules standard = topic_rules_standard();
    struct topic_rules rules = standard;
    topic_rules_set_all(&rules, *out);
    return topic_rules_check(a, &standard, &rules, problem_out);
}
