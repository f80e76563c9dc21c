#include "cli/import/setting_changes.h"
#include "cli/import/topic_notes.h"

/* A negative retention means no limit. As an unsigned number it is above all limits. */
static bool is_longer_retention(const struct import_topic *t, struct str key) {
    const struct topic_rules *source = &t->source_rules, *target = &t->own_rules;
    if (str_equal(key, STR("retention.bytes")))
        return (uint64_t)target->retention_bytes > (uint64_t)source->retention_bytes;
    return str_equal(key, STR("retention.ms")) &&
           (uint64_t)target->retention_ms > (uint64_t)source->retention_ms;
}

void setting_changes_plan(struct import_run *r, struct import_topic *t) {
    assert(t->target_parts_count > 0);
    const struct setting_list former = settings_parse(&r->arena, t->saved.carried ? t->saved.carried : "");

    for (const struct backend_setting *own = t->own.items; own < t->own.items + t->own.count; own++) {
        const struct str key = own->key, before = setting_value(former, key),
                         now = setting_value(t->carried, key);
        if ((before.ptr && str_equal(own->value, before)) || (now.ptr && str_equal(own->value, now)))
            continue;

        const bool is_changed = now.ptr && !(before.ptr && str_equal(before, now));
        if (!is_changed || is_longer_retention(t, key))
            t->wanted = settings_with(&r->arena, t->wanted, *own);
        if (is_changed)
            topic_notes_add(r, t->name, ": the target's %.*s=%.*s %s the source's %.*s", key.len, key.ptr,
                            own->value.len, own->value.ptr,
                            is_longer_retention(t, key) ? "stays, in place of" : "is replaced by", now.len,
                            now.ptr);
    }

    const struct topic_rules rules = settings_rules(t->wanted);
    const int64_t limit = settings_size_limit(&rules), raised = decide_size_limit(limit, t->kept_bytes_max);
    t->is_raised = raised != limit;
    if (t->is_raised)
        t->wanted = settings_with_number(&r->arena, t->wanted, STR("retention.bytes"), raised);
}

void setting_changes_note_stricter(struct import_run *r, const struct import_topic *t) {
    const struct topic_rules *source = &t->source_rules, *target = &t->own_rules;
    const struct {
        const char *key;
        int64_t source, target;
    } limits[] = {
        {"max.message.bytes", source->message_bytes_max, target->message_bytes_max},
        {"message.timestamp.after.max.ms", source->after_ms_max, target->after_ms_max},
        {"message.timestamp.before.max.ms", source->before_ms_max, target->before_ms_max},
    };

    for (size_t i = 0; i < COUNT_OF(limits); i++)
        if (limits[i].target < limits[i].source)
            topic_notes_add(r, t->name,
                            ": %s is %" PRId64 " on the target, and %" PRId64
                            " on the source. Producers can be refused after the switch",
                            limits[i].key, limits[i].target, limits[i].source);
}
