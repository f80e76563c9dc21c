#include "cli/admin/reset.h"

#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text_file.h"
#include "cli/admin/group_requests.h"
#include "cli/admin/values.h"
#include "cli/client/option_values.h"

struct plan_line {
    struct plan_line *next;
    struct planned_offset planned;
};

struct offset_reset {
    enum admin_option mode;  /* from ARG_TO_EARLIEST to ARG_FROM_FILE */
    int64_t number;          /* the mode's offset, shift, or wall time in ms */
    struct plan_line *lines; /* of --from-file */
};

/* ---- options ---- */

static struct plan_line *read_plan(struct admin_tool *t, const char *path) {
    char *text;
    const char *why;
    if (text_file_read(path, &text, &why))
        tool_refuse(t, TOOL_TEXT(t, "--from-file %s: %s", path, why));

    struct plan_line *first = NULL, **end = &first;
    char *rest = TOOL_TEXT(t, "%s", text);
    text_free(text);
    for (int number = 1; rest; number++) {
        char *line = strsep(&rest, "\n");
        line += str_begins_with(str_of(line), STR(TEXT_MARK)) ? strlen(TEXT_MARK) : 0;
        for (size_t len = strlen(line); len > 0 && strchr(" \t", line[len - 1]);)
            line[--len] = '\0';
        if (!line[0])
            continue;

        *end = NEEDED_ARRAY(&t->arena, struct plan_line, 1);
        if (!admin_parse_plan_line(line, &(*end)->planned) ||
            (!(*end)->planned.group && t->args.values[ARG_GROUP].count != 1))
            tool_refuse(t,
                        TOOL_TEXT(t,
                                  "line %d of %s needs GROUP,TOPIC,PARTITION,OFFSET, where GROUP is optional "
                                  "with one --group, and no number is negative",
                                  number, path));
        end = &(*end)->next;
    }
    return first;
}

static struct offset_reset read_options(struct admin_tool *t) {
    const char *const *given = t->args.value;
    if (admin_arguments_count(&t->args, ARG_TO_EARLIEST, ARG_FROM_FILE) != 1)
        tool_refuse(t, "--reset-offsets needs exactly one target, such as --to-earliest");
    if (!given[ARG_FROM_FILE] && admin_arguments_count(&t->args, ARG_RESET_TOPIC, ARG_ALL_TOPICS) != 1)
        tool_refuse(t, "--reset-offsets needs either --topic or --all-topics");
    if (given[ARG_DRY_RUN] && given[ARG_EXECUTE])
        tool_refuse(t, "--dry-run cannot be used with --execute");

    struct offset_reset r = {.mode = ARG_TO_EARLIEST};
    while (!given[r.mode])
        r.mode++;

    if (r.mode == ARG_TO_OFFSET || r.mode == ARG_SHIFT_BY)
        r.number = tool_number(t, r.mode, INT64_MIN, INT64_MAX, 0);
    if (r.mode == ARG_TO_DATETIME && !admin_parse_datetime(given[r.mode], &r.number))
        tool_refuse(t, "--to-datetime needs a time from 1970 on, such as 2026-05-01T12:00:00.000 or "
                       "2026-05-01T14:00:00.000+02:00");
    if (r.mode == ARG_BY_DURATION && !admin_parse_duration(given[r.mode], &r.number))
        tool_refuse(t, "--by-duration needs a duration such as PT15M or P1DT12H");
    if (r.mode == ARG_BY_DURATION)
        r.number = clock_wall_ms() - r.number;
    if (r.mode == ARG_BY_DURATION && r.number < 0)
        tool_refuse(
            t, "--by-duration leads to a time before 1970; --to-earliest resets to the log start offset");
    if (r.mode == ARG_FROM_FILE)
        r.lines = read_plan(t, given[r.mode]);
    return r;
}

/* ---- the new offsets ---- */

/* text: NAME, or NAME:0,1. */
static bool add_topic(struct admin_tool *t, const char *text, rd_kafka_topic_partition_list_t *plan) {
    char *indexes = TOOL_TEXT(t, "%s", text);
    const char *name = strsep(&indexes, ":");
    const rd_kafka_metadata_topic_t *topic = tool_topic(t, name);
    if (!topic || topic->err)
        return tool_fail(t, "Topic '%s' %s.", name, topic ? "is not available" : "does not exist");

    for (int i = 0; !indexes && i < topic->partition_cnt; i++)
        admin_partition_put(plan, name, i);

    while (indexes) {
        int64_t index = 0;
        if (!option_parse_number(strsep(&indexes, ","), 0, INT32_MAX, &index))
            tool_refuse(t, "--topic needs NAME, or NAME:0,1 for some partitions");
        admin_partition_put(plan, name, (int32_t)index);
    }
    return true;
}

/* As in Kafka's tool, a file overrides --topic and --all-topics. */
static bool add_partitions(struct admin_tool *t, const struct offset_reset *r, const char *group,
                           const rd_kafka_topic_partition_list_t *committed,
                           rd_kafka_topic_partition_list_t *plan) {
    if (r->mode == ARG_FROM_FILE) {
        for (const struct plan_line *line = r->lines; line; line = line->next) {
            const struct planned_offset *p = &line->planned;
            if (!p->group || strcmp(p->group, group) == 0)
                admin_partition_put(plan, p->topic, (int32_t)p->partition)->offset = p->offset;
        }
        return plan->cnt > 0 || tool_fail(t, "No reset plan for group %s found.", group);
    }

    for (int i = 0; t->args.value[ARG_ALL_TOPICS] && i < committed->cnt; i++)
        admin_partition_put(plan, committed->elems[i].topic, committed->elems[i].partition);

    const struct admin_names topics = t->args.values[ARG_RESET_TOPIC];
    for (int i = 0; i < topics.count; i++)
        if (!add_topic(t, topics.items[i], plan))
            return false;
    return true;
}

static int64_t within_log(const rd_kafka_topic_partition_t *p, int64_t offset, int64_t start, int64_t end) {
    const int64_t nearest = offset > end ? end : offset < start ? start : offset;
    if (nearest != offset)
        report_note("the offset %" PRId64 " is outside the log of %s-%d, so %" PRId64 " is used", offset,
                    p->topic, (int)p->partition, nearest);
    return nearest;
}

static bool set_offsets(struct admin_tool *t, const struct offset_reset *r,
                        const rd_kafka_topic_partition_list_t *committed,
                        rd_kafka_topic_partition_list_t *plan) {
    const bool is_timed = r->mode == ARG_TO_DATETIME || r->mode == ARG_BY_DURATION;
    assert(!is_timed || r->number >= 0); /* negative times have special meanings in ListOffsets */
    const int64_t from = is_timed && r->number > 0 ? r->number : RD_KAFKA_OFFSET_BEGINNING;

    /* The ends come first, so that a reset by time skips no record that arrives between the two requests. */
    const rd_kafka_topic_partition_list_t *ends = admin_log_offsets(t, plan, RD_KAFKA_OFFSET_END);
    const rd_kafka_topic_partition_list_t *starts = ends ? admin_log_offsets(t, plan, from) : NULL;
    if (!starts)
        return false;

    for (rd_kafka_topic_partition_t *p = plan->elems; p < plan->elems + plan->cnt; p++) {
        const int64_t start = admin_offset_in(starts, p), end = admin_offset_in(ends, p);
        const int64_t current = admin_offset_in(committed, p);
        const bool has_start =
            start >= 0 || (is_timed && rd_kafka_topic_partition_list_find(starts, p->topic, p->partition));
        if (end < 0 || !has_start)
            return tool_fail(t, "The partition %s-%d does not exist or has no leader.", p->topic,
                             (int)p->partition);
        if (r->mode == ARG_SHIFT_BY && current < 0)
            return tool_fail(t, "The partition %s-%d has no committed offset to shift.", p->topic,
                             (int)p->partition);

        if (r->mode == ARG_SHIFT_BY)
            p->offset =
                within_log(p, r->number > INT64_MAX - current ? INT64_MAX : current + r->number, start, end);
        else if (r->mode == ARG_TO_OFFSET || r->mode == ARG_FROM_FILE)
            p->offset = within_log(p, r->mode == ARG_TO_OFFSET ? r->number : p->offset, start, end);
        else if (r->mode == ARG_TO_CURRENT)
            p->offset = current < 0 ? end : current;
        else
            p->offset = r->mode == ARG_TO_LATEST || start < 0 ? end : start;
        assert(p->offset >= 0);
    }
    return true;
}

/* If a member joins after the check of the state, the broker refuses the commit. */
static bool reset_group(struct admin_tool *t, const struct offset_reset *r, const char *name,
                        rd_kafka_topic_partition_list_t *plan) {
    if (t->args.value[ARG_EXPORT] && t->args.values[ARG_GROUP].count != 1 && strpbrk(name, "\r\n"))
        return tool_fail(t, "The name '%s' has a line break. Export this group alone, with --group.", name);

    struct admin_group g;
    if (!admin_group_describe(t, name, &g))
        return false;
    if (g.state != RD_KAFKA_CONSUMER_GROUP_STATE_EMPTY && g.state != RD_KAFKA_CONSUMER_GROUP_STATE_DEAD)
        return tool_fail(
            t, "Assignments can only be reset if the group '%s' is inactive, but the current state is %s.",
            name, g.state_name);

    const rd_kafka_topic_partition_list_t *committed = admin_group_offsets(t, name, false);
    if (!committed || !add_partitions(t, r, name, committed, plan))
        return false;
    if (plan->cnt == 0) {
        report_note("the group %s has no committed offsets", name);
        return true;
    }

    rd_kafka_topic_partition_list_sort(plan, NULL, NULL);
    return set_offsets(t, r, committed, plan) &&
           (!t->args.value[ARG_EXECUTE] || admin_group_commit(t, name, plan));
}

/* ---- output ---- */

static void export_line(struct admin_tool *t, const char *group, const rd_kafka_topic_partition_t *p) {
    if (t->args.values[ARG_GROUP].count != 1) {
        const char *quote = strpbrk(group, ",\" ") ? "\"" : "";
        fputs(quote, stdout);
        for (const char *c = isatty(STDOUT_FILENO) ? tool_printable(t, group) : group; *c; c++)
            printf("%s%c", *c == '"' ? quote : "", *c);
        printf("%s,", quote);
    }
    printf("%s,%d,%" PRId64 "\n", tool_printable(t, p->topic), (int)p->partition, p->offset);
}

void admin_reset_offsets(struct admin_tool *t) {
    const struct offset_reset r = read_options(t);
    tool_connect(t);
    if (!t->args.value[ARG_EXECUTE] && !t->args.value[ARG_DRY_RUN])
        report_note("nothing is changed without --execute");

    struct tool_table table = {.widths = {15, 15, 10}};
    TOOL_ROW(t, &table, "GROUP", "TOPIC", "PARTITION", "NEW-OFFSET");

    const struct admin_names names = admin_groups_select(t);
    for (int i = 0; i < names.count; i++) {
        rd_kafka_topic_partition_list_t *plan = rd_kafka_topic_partition_list_new(1);
        if (!reset_group(t, &r, names.items[i], plan))
            continue;

        for (const rd_kafka_topic_partition_t *p = plan->elems; p < plan->elems + plan->cnt; p++) {
            if (t->args.value[ARG_EXPORT])
                export_line(t, names.items[i], p);
            else
                TOOL_ROW(t, &table, names.items[i], p->topic, TOOL_TEXT(t, "%d", (int)p->partition),
                         TOOL_TEXT(t, "%" PRId64, p->offset));
        }
    }

    if (!t->args.value[ARG_EXPORT] && (table.first != table.last || !t->has_failed)) {
        putchar('\n');
        tool_table_print(&table);
    }
}
