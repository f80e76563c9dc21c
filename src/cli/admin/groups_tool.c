#include <stdio.h>

#include "cli/admin/admin.h"
#include "cli/admin/group_requests.h"
#include "cli/admin/reset.h"

/* ---- list ---- */

/* A bit for each state of --state. */
static unsigned selected_states(struct admin_tool *t) {
    if (!t->args.value[ARG_STATE] || !t->args.value[ARG_STATE][0])
        return ~0U;

    unsigned states = 0;
    char *rest = TOOL_TEXT(t, "%s", t->args.value[ARG_STATE]);
    for (const char *word; (word = strtok_r(rest, ", ", &rest));) {
        const rd_kafka_consumer_group_state_t state = rd_kafka_consumer_group_state_code(word);
        if (state == RD_KAFKA_CONSUMER_GROUP_STATE_UNKNOWN)
            tool_refuse(t, "--state takes Stable, Empty, PreparingRebalance, CompletingRebalance and Dead");
        states |= 1U << state;
    }
    return states;
}

static void list_groups(struct admin_tool *t) {
    const unsigned states = selected_states(t);
    const bool shows_state = t->args.value[ARG_STATE] != NULL;
    tool_connect(t);

    struct tool_table table = {.widths = {25}};
    if (shows_state)
        TOOL_ROW(t, &table, "GROUP", "STATE");

    const struct admin_names names = admin_groups_select(t);
    for (int i = 0; i < names.count; i++) {
        const rd_kafka_consumer_group_state_t state = admin_group_listed_state(t, names.items[i]);
        if (!(states & (1U << state)))
            continue;

        /* The library has no names for Assigning and Reconciling. */
        struct admin_group g = {.state_name = rd_kafka_consumer_group_state_name(state)};
        if (!shows_state || state != RD_KAFKA_CONSUMER_GROUP_STATE_UNKNOWN ||
            admin_group_describe(t, names.items[i], &g))
            TOOL_ROW(t, &table, names.items[i], shows_state ? g.state_name : NULL);
    }
    tool_table_print(&table);
}

/* ---- describe ---- */

static const char *number_cell(struct admin_tool *t, int64_t number) {
    return number < 0 ? "-" : TOOL_TEXT(t, "%" PRId64, number);
}

static struct tool_table offsets_table(struct admin_tool *t, const struct admin_group *g) {
    struct tool_table table = {.widths = {15, 15, 10, 15, 15, 15, 15, 15}};
    rd_kafka_topic_partition_list_t *rows = admin_group_offsets(t, g->name, true);
    if (!rows)
        return table;

    for (size_t i = 0; i < g->members_count; i++) {
        const rd_kafka_topic_partition_list_t *assigned = g->members[i].assigned;
        for (const rd_kafka_topic_partition_t *p = assigned->elems; p < assigned->elems + assigned->cnt; p++)
            admin_partition_put(rows, p->topic, p->partition)->opaque = &g->members[i];
    }
    rd_kafka_topic_partition_list_sort(rows, NULL, NULL);

    const rd_kafka_topic_partition_list_t *ends = admin_log_offsets(t, rows, RD_KAFKA_OFFSET_END);
    TOOL_ROW(t, &table, "GROUP", "TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-END-OFFSET", "LAG",
             "CONSUMER-ID", "HOST", "CLIENT-ID");

    for (const rd_kafka_topic_partition_t *p = rows->elems; ends && p < rows->elems + rows->cnt; p++) {
        const struct admin_member *m = p->opaque;
        const int64_t end = admin_offset_in(ends, p);
        const char *lag = end < 0 || p->offset < 0 ? "-" : TOOL_TEXT(t, "%" PRId64, end - p->offset);
        TOOL_ROW(t, &table, g->name, p->topic, number_cell(t, p->partition),
                 p->err ? "?" : number_cell(t, p->offset), number_cell(t, end), lag, m ? m->id : "-",
                 m ? m->host : "-", m ? m->client_id : "-");
    }
    return table;
}

/* "a:0,1;b:0" */
static const char *assignment_cell(struct admin_tool *t, const rd_kafka_topic_partition_list_t *list) {
    size_t size_bytes = 1, len = 0;
    for (int i = 0; i < list->cnt; i++)
        size_bytes += strlen(list->elems[i].topic) + sizeof ";:-2147483648";

    char *text = NEEDED_ARRAY(&t->arena, char, size_bytes);
    for (const rd_kafka_topic_partition_t *p = list->elems; p < list->elems + list->cnt; p++) {
        if (len > 0 && strcmp(p[-1].topic, p->topic) == 0)
            len += (size_t)snprintf(text + len, size_bytes - len, ",%d", (int)p->partition);
        else
            len += (size_t)snprintf(text + len, size_bytes - len, ";%s:%d", p->topic, (int)p->partition);
    }
    return len > 0 ? text + 1 : "-";
}

static struct tool_table members_table(struct admin_tool *t, const struct admin_group *g) {
    const bool is_verbose = t->args.value[ARG_VERBOSE] != NULL;
    bool has_static = false;
    for (size_t i = 0; i < g->members_count; i++)
        has_static |= g->members[i].instance_id[0] != '\0';

    struct tool_table table = {.widths = {15, 15, 17, 15, 15, 15, 15, 20, 15}};
    TOOL_ROW(t, &table, "GROUP", "CONSUMER-ID", has_static ? "GROUP-INSTANCE-ID" : NULL, "HOST", "CLIENT-ID",
             "#PARTITIONS", is_verbose ? "CURRENT-EPOCH" : NULL, is_verbose ? "CURRENT-ASSIGNMENT" : NULL,
             is_verbose ? "TARGET-EPOCH" : NULL, is_verbose ? "TARGET-ASSIGNMENT" : NULL);

    const char *none = is_verbose ? "-" : NULL;
    for (size_t i = 0; i < g->members_count; i++) {
        const struct admin_member *m = &g->members[i];
        const bool has_epochs = is_verbose && m->target;
        TOOL_ROW(t, &table, g->name, m->id, has_static ? m->instance_id : NULL, m->host, m->client_id,
                 number_cell(t, m->assigned->cnt), has_epochs ? number_cell(t, m->epoch) : none,
                 is_verbose ? assignment_cell(t, m->assigned) : NULL,
                 has_epochs ? number_cell(t, m->target_epoch) : none,
                 has_epochs ? assignment_cell(t, m->target) : none);
    }
    return table;
}

static struct tool_table state_table(struct admin_tool *t, const struct admin_group *g) {
    struct tool_table table = {.widths = {15, 25, 20, 20}};
    TOOL_ROW(t, &table, "GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE", "#MEMBERS");
    TOOL_ROW(t, &table, g->name, g->coordinator, g->assignor[0] ? g->assignor : "-", g->state_name,
             number_cell(t, (int64_t)g->members_count));
    return table;
}

static bool describe_group(struct admin_tool *t, const char *name) {
    struct admin_group g;
    if (!admin_group_describe(t, name, &g))
        return false;
    if (g.state == RD_KAFKA_CONSUMER_GROUP_STATE_DEAD)
        return tool_fail(t, "Consumer group '%s' does not exist.", name);

    fflush(stdout);
    if (g.state == RD_KAFKA_CONSUMER_GROUP_STATE_EMPTY)
        fprintf(stderr, "\nConsumer group '%s' has no active members.\n", tool_printable(t, name));
    else if (g.state != RD_KAFKA_CONSUMER_GROUP_STATE_STABLE)
        fprintf(stderr, "\nWarning: Consumer group '%s' is rebalancing.\n", tool_printable(t, name));

    const struct tool_table table = t->args.value[ARG_MEMBERS] ? members_table(t, &g)
                                    : t->args.value[ARG_STATE] ? state_table(t, &g)
                                                               : offsets_table(t, &g);
    if (table.first != table.last || t->args.value[ARG_MEMBERS]) {
        putchar('\n');
        tool_table_print(&table);
    }
    return true;
}

static void describe_groups(struct admin_tool *t) {
    const char *const *given = t->args.value;
    if (admin_arguments_count(&t->args, ARG_OFFSETS, ARG_STATE) > 1)
        tool_refuse(t, "--offsets, --members and --state exclude each other");
    if (given[ARG_STATE] && given[ARG_STATE][0])
        tool_refuse(t, "--state takes a value only with --list");
    if (given[ARG_VERBOSE] && !given[ARG_MEMBERS])
        tool_refuse(t, "--verbose is supported only with --members");
    tool_connect(t);

    const struct admin_names names = admin_groups_select(t);
    for (int i = 0; i < names.count; i++)
        describe_group(t, names.items[i]);
}

/* ---- delete ---- */

static void delete_groups(struct admin_tool *t) {
    tool_connect(t);
    const struct admin_names names = admin_groups_select(t);
    int deleted_count = 0;
    for (int i = 0; i < names.count; i++)
        if (admin_group_delete(t, names.items[i]))
            names.items[deleted_count++] = names.items[i];
    if (t->has_failed && deleted_count == 0)
        return;

    fputs(t->has_failed ? "\nThese consumer groups were deleted successfully: "
                        : "Deletion of requested consumer groups (",
          stdout);
    for (int i = 0; i < deleted_count; i++)
        printf("%s'%s'", i ? ", " : "", tool_printable(t, names.items[i]));
    puts(t->has_failed ? "" : ") was successful.");
}

int groups_tool_run(char **words) {
    static struct admin_tool tool;
    tool_init(&tool, words, "\nError: ");
    if (tool.args.action != DO_LIST && admin_arguments_count(&tool.args, ARG_GROUP, ARG_ALL_GROUPS) != 1)
        tool_refuse(&tool, "give either --group or --all-groups");

    if (tool.args.action == DO_LIST)
        list_groups(&tool);
    else if (tool.args.action == DO_DESCRIBE)
        describe_groups(&tool);
    else if (tool.args.action == DO_DELETE)
        delete_groups(&tool);
    else
        admin_reset_offsets(&tool);
    return tool.has_failed;
}
