#include "import/summary.h"

#include <stdio.h>

#include "import/groups.h"

#define NAME_COLUMNS_MIN 5
#define NAME_COLUMNS_MAX 60 /* a longer name moves its own line */

enum offsets_fate { OFFSETS_KEPT, OFFSETS_CHANGED, OFFSETS_STOPPED, OFFSETS_FATES };

static int widened(int width, const char *name) {
    const size_t len = strlen(name);
    return len > (size_t)width && len <= NAME_COLUMNS_MAX ? (int)len : width;
}

int summary_name_width(const struct import_run *r) {
    int width = NAME_COLUMNS_MIN;
    for (int32_t i = 0; i < r->topics_count; i++)
        width = widened(width, r->topics[i].name);
    return width;
}

/* The distance between the sides only grows, so equal ends mean equal offsets of all records. */
static enum offsets_fate fate_of(const struct import_part *p) {
    if (p->is_stopped)
        return OFFSETS_STOPPED;
    return p->saved.progress.source_next == p->saved.progress.planned ? OFFSETS_KEPT : OFFSETS_CHANGED;
}

/* "kept", or "kept in 0-3,5; changed in 4". */
static void print_fates(const struct import_topic *t) {
    static const char *const words[] = {"kept", "changed", "stopped"};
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
    const int width = summary_name_width(r);
    printf("%-*s  %10s  %12s  %s\n", width, "TOPIC", "PARTITIONS", "RECORDS", "OFFSETS");

    for (const struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        int64_t records_count = 0;
        for (int32_t i = 0; i < t->parts_count; i++)
            records_count += t->parts[i].saved.progress.confirmed;

        printf("%-*s  %10d  %12" PRId64 "  ", width, t->name, (int)t->parts_count, records_count);
        print_fates(t);
    }
}

void summary_print_groups(const struct import_run *r) {
    int width = NAME_COLUMNS_MIN;
    for (int32_t i = 0; i < r->groups_count; i++)
        width = widened(width, r->groups[i].name);
    if (r->groups_count > 0)
        printf("\n%-*s  %10s  %s\n", width, "GROUP", "PARTITIONS", "ON THE SOURCE");

    for (const struct moved_group *g = r->groups; g < r->groups + r->groups_count; g++) {
        int len = 0;
        for (; g->name[len]; len++)
            putchar((uint8_t)g->name[len] < ' ' || g->name[len] == 0x7f ? '?' : g->name[len]);
        printf("%*s  %10d  %s\n", len < width ? width - len : 0, "", (int)g->positions_count,
               g->is_active ? "active: stop it before the last run"
               : g->is_idle ? "stopped"
                            : "unknown: stop it before the last run");
    }
    putchar('\n');
}

static const char *plural(int64_t count) {
    return count == 1 ? "" : "s";
}

void summary_print(const struct import_run *r, int64_t elapsed_ms) {
    const struct import_job *job = r->job;
    assert(r->is_complete && job->mode != IMPORT_DRY_RUN);

    if (job->mode == IMPORT_VERIFY && r->errors_count > 0) {
        printf("Not equal: %d difference%s.\n", (int)r->errors_count, plural(r->errors_count));
    } else if (job->mode == IMPORT_VERIFY) {
        printf("Equal: the records of %d topic%s, and the positions of %d group%s.\n", (int)r->topics_count,
               plural(r->topics_count), (int)r->groups_count, plural(r->groups_count));
    } else {
        print_topics(r);
        summary_print_groups(r);
        printf("Copied %" PRId64 " record%s and set %" PRId64 " position%s in %.1f s", job->copied_count,
               plural(job->copied_count), job->positions_set_count, plural(job->positions_set_count),
               (double)elapsed_ms / 1000);

        if (r->errors_count > 0)
            printf(", with %d error%s", (int)r->errors_count, plural(r->errors_count));
        puts(".");
    }
}
