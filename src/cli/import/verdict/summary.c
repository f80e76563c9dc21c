#include "cli/import/verdict/summary.h"

#include <stdio.h>

#include "cli/import/groups.h"

#define NAME_COLUMNS_MIN 5
#define NAME_COLUMNS_MAX 60 /* a longer name moves its own line */

enum offsets_fate { OFFSETS_KEPT, OFFSETS_CHANGED, OFFSETS_STOPPED, OFFSETS_UNKNOWN, OFFSETS_FATES };

static int widened(int width, const char *name) {
    const size_t len = strlen(name);
    return len > (size_t)width && len <= NAME_COLUMNS_MAX ? (int)len : width;
}

static int name_width(const struct import_run *r) {
    int width = NAME_COLUMNS_MIN;
    for (int32_t i = 0; i < r->topics_count; i++)
        width = widened(width, r->topics[i].name);
    return width;
}

/* The distance between the sides only grows, so equal ends mean equal offsets of all records. */
static enum offsets_fate fate_of(const struct import_part *p) {
    if (p->is_stopped)
        return p->row.state == ROW_STOPPED ? OFFSETS_STOPPED : OFFSETS_UNKNOWN;
    return p->saved.progress.source_next == p->saved.progress.planned ? OFFSETS_KEPT : OFFSETS_CHANGED;
}

/* "kept", or "kept in 0-3,5; changed in 4". */
static void print_fates(const struct import_topic *t) {
    static const char *const words[] = {"kept", "changed", "stopped", "unknown"};
    const char *before_word = "";

    for (enum offsets_fate fate = 0; fate < OFFSETS_FATES; fate++) {
        bool is_named = false;
        for (int32_t first = 0, end = 0; first < t->parts_count; first = end + 1) {
            for (end = first; end < t->parts_count && fate_of(&t->parts[end]) == fate;)
                end++;
            if (end == first)
                continue;

            if (!is_named)
                printf("%s%s", before_word, words[fate]);
            if (end - first < t->parts_count)
                printf(is_named ? ",%d" : " in %d", (int)first);
            if (end - first < t->parts_count && end - first > 1)
                printf("-%d", (int)end - 1);
            is_named = true;
            before_word = "; ";
        }
    }
    putchar('\n');
}

static void print_topics(const struct import_run *r) {
    const int width = name_width(r);
    printf("%-*s  %10s  %12s  %s\n", width, "TOPIC", "PARTITIONS", "RECORDS", "OFFSETS");

    for (const struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        int64_t records_count = 0;
        for (int32_t i = 0; i < t->parts_count; i++)
            records_count += t->parts[i].saved.progress.confirmed;

        printf("%-*s  %10d  %12" PRId64 "  ", width, t->name, (int)t->parts_count, records_count);
        print_fates(t);
    }
}

static void print_estimates(const struct import_run *r) {
    const int width = name_width(r);
    int64_t offsets_count = 0, size_bytes = 0, target_bytes = 0;
    printf("%-*s  %10s  %15s  %10s  %s\n", width, "TOPIC", "PARTITIONS", "OFFSETS TO COPY", "ABOUT MB",
           "TARGET");

    for (const struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        const char *plan = t->is_stopped                            ? verdict_state_word(t->row.state)
                           : t->target_parts_count == 0             ? "to create"
                           : t->target_parts_count < t->parts_count ? "to grow"
                                                                    : "exists";
        printf("%-*s  %10d  %15" PRId64 "  %10.1f  %s\n", width, t->name, (int)t->parts_count,
               t->estimate.offsets_count, (double)t->estimate.size_bytes / 1e6, plan);

        offsets_count += t->estimate.offsets_count;
        size_bytes += t->estimate.size_bytes;
        target_bytes += t->row.target_bytes;
    }

    printf("\nA run would copy up to %" PRId64 " records, about %.1f MB without compression.\n",
           offsets_count, (double)size_bytes / 1e6);
    printf("The target needs %s %.1f MB for each replica of them.\n",
           r->job->target.storage == STORAGE_IGGY ? "about" : "up to", (double)target_bytes / 1e6);
}

/* Returns its length. Group ids come from other people's clients. */
static int print_name(const char *name) {
    int len = 0;
    for (; name[len]; len++)
        putchar((uint8_t)name[len] < ' ' || name[len] == 0x7f ? '?' : name[len]);
    return len;
}

static void print_groups(const struct import_run *r) {
    int width = NAME_COLUMNS_MIN;
    for (int32_t i = 0; i < r->groups_count; i++)
        width = widened(width, r->groups[i].name);
    if (r->groups_count > 0)
        printf("\n%-*s  %10s  %s\n", width, "GROUP", "PARTITIONS", "ON THE SOURCE");

    for (const struct moved_group *g = r->groups; g < r->groups + r->groups_count; g++) {
        const int len = print_name(g->name);
        printf("%*s  %10d  %s\n", len < width ? width - len : 0, "", (int)g->positions_count,
               g->is_active ? "active: stop it before the last run"
               : g->is_idle ? "idle"
                            : "unknown: stop it before the last run");
    }
    putchar('\n');
}

static void print_accepted(const struct verdict_row *row) {
    printf("accepted: %s", row->kind == ROW_ACLS ? "" : row->kind == ROW_GROUP ? "group " : "topic ");
    print_name(row->name);
    if (row->kind == ROW_PARTITION)
        printf(", partition %d", (int)row->partition);
    fputs(": ", stdout);
    print_name(row->accepted);
    putchar('\n');
}

void summary_print(const struct import_run *r, const struct verdict_table *table,
                   const struct import_verdict *verdict) {
    if (r->is_complete && table->mode != IMPORT_VERIFY) {
        (table->mode == IMPORT_DRY_RUN ? print_estimates : print_topics)(r);
        print_groups(r);
    }
    if (r->job->verifies_new)
        printf("Verified %" PRId64 " more record%s.\n", r->job->verified_count,
               r->job->verified_count == 1 ? "" : "s");

    for (const struct verdict_row *row = table->rows; row < table->rows + table->rows_count; row++)
        if (row->accepted)
            print_accepted(row);
    puts(verdict->last_line);
}
