/* The plan, on stdout. */
#include <stdio.h>
#include <time.h>

#include "base/clock.h"
#include "cli/import/group_calls.h"
#include "cli/restore/plan.h"

static const char *number(struct restore_plan *p, int64_t value) {
    return TOOL_TEXT(&p->tool, "%" PRId64, value);
}

/* "0-41" for the offsets from start to before end. */
static const char *span_text(struct restore_plan *p, int64_t start, int64_t end) {
    return start < end ? TOOL_TEXT(&p->tool, "%" PRId64 "-%" PRId64, start, end - 1) : "empty";
}

/* Unless it has only its heading. */
static void print_table(const struct tool_table *table) {
    if (table->first == table->last)
        return;

    tool_table_print(table);
    putchar('\n');
}

static void print_partitions(struct restore_plan *p) {
    const struct import_topic *saved = &p->backup.topic, *now = &p->broker.topic;
    struct tool_table table = {0};
    TOOL_ROW(&p->tool, &table, "PARTITION", "OFFSETS-NOW", "IN-BACKUP", "RESTORED");

    for (int32_t i = 0; i < saved->parts_count || i < now->parts_count; i++) {
        const bool is_saved = i < saved->parts_count;
        TOOL_ROW(&p->tool, &table, number(p, i),
                 i < now->parts_count ? span_text(p, now->parts[i].target.start, now->parts[i].target.end)
                                      : "-",
                 is_saved ? span_text(p, saved->parts[i].source.start, saved->parts[i].source.end) : "-",
                 is_saved ? span_text(p, 0, p->tallies[i].records_count) : "-");
    }
    print_table(&table);
}

/* A topic's own value, or else the default that it follows. */
static const char *setting_text(struct restore_plan *p, struct setting_list own,
                                struct setting_list effective, struct str key) {
    const struct str value = setting_value(own, key), inherited = setting_value(effective, key);
    if (value.len >= 0)
        return TOOL_TEXT(&p->tool, "%.*s", value.len, value.ptr);
    return inherited.len >= 0 ? TOOL_TEXT(&p->tool, "default (%.*s)", inherited.len, inherited.ptr)
                              : "default";
}

static void print_settings(struct restore_plan *p) {
    const struct import_topic *now = &p->broker.topic;
    struct arena *a = &p->tool.arena;
    const struct setting_list all =
        settings_with_all(a, settings_with_all(a, p->retention, p->own), now->own);
    const struct setting_list sorted = settings_parse(a, settings_text(a, all));
    struct tool_table table = {0};
    TOOL_ROW(&p->tool, &table, "SETTING", "NOW", "RESTORED");

    for (const struct backend_setting *s = sorted.items; s < sorted.items + sorted.count; s++)
        TOOL_ROW(&p->tool, &table, TOOL_TEXT(&p->tool, "%.*s", s->key.len, s->key.ptr),
                 now->parts_count > 0 ? setting_text(p, now->own, now->effective, s->key) : "-",
                 setting_text(p, p->own, p->retention, s->key));
    print_table(&table);
}

/* NULL: none. Calls with one cursor must come in the order of the partitions. */
static const struct group_position *position_at(const struct moved_group *g, int32_t index, int32_t *cursor) {
    const bool has_one = g && *cursor < g->positions_count && g->positions[*cursor].part->index == index;
    return has_one ? &g->positions[(*cursor)++] : NULL;
}

/* Returns whether the group loses a committed offset. */
static bool add_group(struct restore_plan *p, struct tool_table *table, const char *name) {
    const struct moved_group *saved = group_names_find(p->backup.groups, name);
    const struct moved_group *now = group_names_find(p->broker.groups, name);
    int32_t saved_cursor = 0, now_cursor = 0;
    bool loses = false;

    for (int32_t i = 0; i < p->backup.topic.parts_count || i < p->broker.topic.parts_count; i++) {
        const struct group_position *from = position_at(saved, i, &saved_cursor);
        const struct group_position *replaced = position_at(now, i, &now_cursor);
        if (from || replaced)
            TOOL_ROW(&p->tool, table, name, number(p, i), replaced ? number(p, replaced->offset) : "-",
                     from ? number(p, from->offset) : "-",
                     from ? number(p, plan_restored_offset(p, from)) : "-");
        loses |= replaced && !from;
    }
    return loses;
}

/* Returns whether a group loses a committed offset. */
static bool print_groups(struct restore_plan *p) {
    const struct group_names saved = p->backup.groups, now = p->broker.groups;
    struct admin_names names = {NEEDED_ARRAY(&p->tool.arena, const char *, saved.count + now.count), 0};
    for (int32_t i = 0; i < saved.count + now.count; i++) {
        const struct moved_group *g = i < saved.count ? &saved.items[i] : &now.items[i - saved.count];
        if (g->positions_count > 0)
            names.items[names.count++] = g->name;
    }
    admin_names_sort(&names);

    struct tool_table table = {0};
    bool loses = false;
    TOOL_ROW(&p->tool, &table, "GROUP", "PARTITION", "COMMITTED-NOW", "IN-BACKUP", "RESTORED");
    for (int i = 0; i < names.count; i++)
        loses |= add_group(p, &table, names.items[i]);

    print_table(&table);
    return loses;
}

static void warn_of_retention(struct restore_plan *p) {
    const struct topic_rules rules = settings_rules(p->retention);
    bool may_be_too_large = false;
    for (int32_t i = 0; i < p->backup.topic.parts_count; i++)
        may_be_too_large |= p->tallies[i].size_bytes > settings_size_limit(&rules);

    if (p->expired_count > 0)
        printf("Warning: %" PRId64 " of the %" PRId64
               " records are older than retention.ms, so the broker can "
               "delete them at once. To keep them, add --keep-expired.\n",
               p->expired_count, p->records_count);
    if (may_be_too_large)
        puts("Warning: without compression, a partition is larger than retention.bytes, so the broker may "
             "delete "
             "its oldest records at once. To keep them, add --keep-expired.");

    const bool has_age = setting_value(p->retention, STR("retention.ms")).len >= 0;
    const bool has_size = setting_value(p->retention, STR("retention.bytes")).len >= 0;
    if (!(has_age && has_size) && rules.deletes)
        printf(
            "Warning: the broker does not show its default for %s, so restored records may expire at once. "
            "To keep them in any case, add --keep-expired.\n",
            has_age ? "retention.bytes" : "retention.ms");

    /* A backup has the defaults that clients have set, but not those of the broker's own settings. */
    if (settings_rules(p->backup.topic.effective).keys_required && !rules.keys_required)
        puts(
            "Warning: the topic was compacted because of a default of its broker, which this broker does not "
            "show. Set its cleanup.policy after the restore, and add --keep-expired until then.");
    if (rules.keys_required && p->facts.keeps_all)
        puts("Warning: the topic is from a release without compaction, and has kept all records in spite of "
             "its cleanup.policy. The restored topic will be compacted.");
}

/* "2026-03-02T09:14:05Z (3 d 2 h 10 min ago)". */
static const char *time_text(struct restore_plan *p, int64_t wall_ms) {
    char text[48] = "";
    struct tm parts;
    if (gmtime_r(&(time_t){wall_ms / 1000}, &parts))
        strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts);

    const int64_t minutes = (clock_wall_ms() - wall_ms) / 60000;
    if (minutes < 0)
        return TOOL_TEXT(&p->tool, "%s (in the future)", text);
    return TOOL_TEXT(&p->tool, "%s (%" PRId64 " d %d h %d min ago)", text, minutes / 1440,
                     (int)(minutes / 60 % 24), (int)(minutes % 60));
}

static void print_origin(struct restore_plan *p) {
    const char *origin = tool_printable(&p->tool, plan_origin(p));
    if (strcmp(plan_origin(p), p->cluster_id) == 0)
        printf("The backup is of this broker's cluster, %s.\n", origin);
    else
        printf("The backup is of the cluster %s, but the broker's is %s.\n", origin,
               tool_printable(&p->tool, p->cluster_id));

    printf("Its files were written at %s.\n", time_text(p, p->facts.written_wall_ms));
    if (p->newest_wall_ms > 0)
        printf("Its newest record has the time %s.\n", time_text(p, p->newest_wall_ms));
    putchar('\n');
}

static void print_fate_of_live(const struct restore_plan *p) {
    if (p->broker.topic.parts_count == 0) {
        puts("The broker does not list the topic, so nothing is deleted.");
        return;
    }

    if (plan_keeps_live(p))
        printf("The live topic is copied to a new directory in %s, with its settings and committed offsets, "
               "and then deleted.\n",
               p->facts.keep_dir);
    else
        puts(
            "Warning: the live topic is deleted without a copy. Its records and commits since the backup are "
            "lost.");
    puts("Iggy's permissions and consumer offsets for it are lost. ACLs stay.");
}

void plan_print(struct restore_plan *p) {
    const struct import_topic *saved = &p->backup.topic;
    bool shifts = false;
    for (int32_t i = 0; i < saved->parts_count; i++)
        shifts |= p->tallies[i].records_count != saved->parts[i].source.end;

    printf("Plan: restore the topic %s from %s to the broker at %s.\n", p->name, p->backup_path,
           p->job.target.address);
    print_origin(p);
    print_partitions(p);
    print_settings(p);
    const bool loses_offsets = print_groups(p);

    printf("The backup has %" PRId64 " record%s.\n", p->records_count, p->records_count == 1 ? "" : "s");
    print_fate_of_live(p);

    if (loses_offsets)
        puts("Warning: a group without a restored offset continues where its auto.offset.reset says.");
    if (shifts)
        puts("Warning: offsets shift, because the restored records are numbered from 0, without gaps. "
             "Committed "
             "offsets shift with their records, but offsets that applications store elsewhere do not.");
    if (p->timeless_count > 0)
        printf("Warning: %" PRId64
               " records have no usable timestamp, and may get the time of the restore.\n",
               p->timeless_count);
    warn_of_retention(p);
    fflush(stdout);
}
