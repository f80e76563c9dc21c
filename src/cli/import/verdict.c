#include "cli/import/verdict.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

/* Sums over a table. An unproven list counts in no state. */
struct verdict_totals {
    int64_t counts[ROW_STATES][ROW_KINDS];
    bool has[ROW_STATES];
    int64_t lag, differences_count, accepted_count;
    bool is_unproven, is_restricted;
};

const char *verdict_kind_word(enum verdict_kind kind) {
    static const char *const words[ROW_KINDS] = {"topic", "partition", "group", "acls", "list", "run"};
    return words[kind];
}

const char *verdict_state_word(enum verdict_state state) {
    static const char *const words[ROW_STATES] = {"copied", "excluded", "behind", "unknown", "stopped"};
    return words[state];
}

static struct verdict_totals totals_of(const struct verdict_table *table) {
    struct verdict_totals t = {0};
    for (const struct verdict_row *row = table->rows; row < table->rows + table->rows_count; row++) {
        assert(row->lag == 0 || (row->lag > 0 && row->state >= ROW_BEHIND));
        t.is_unproven |= row->is_unproven;
        t.is_restricted |= row->is_restricted;
        if (row->is_unproven)
            continue;

        t.counts[row->state][row->kind]++;
        t.has[row->state] = true;
        t.lag += row->lag;
        t.accepted_count += row->accepted != NULL;
        t.differences_count += row->state == ROW_UNKNOWN ? 0 : row->errors_count;
    }
    return t;
}

static bool has_failed(const struct verdict_totals *t) {
    return t->has[ROW_STOPPED] || t->has[ROW_UNKNOWN];
}

static const char *word_of(enum import_mode mode, const struct verdict_totals *t) {
    if (has_failed(t))
        return t->has[ROW_STOPPED] ? "stopped" : "unknown";
    if (mode == IMPORT_DRY_RUN)
        return "previewed";
    if (t->has[ROW_BEHIND])
        return "behind";
    if (t->is_unproven)
        return "unproven";
    if (mode != IMPORT_VERIFY)
        return "copied";
    return t->accepted_count > 0 ? "accepted" : "equal";
}

/* ---- texts, of VERDICT_TEXT_BYTES ---- */

__attribute__((format(printf, 2, 3))) static void add(char *text, const char *format, ...) {
    const size_t len = strlen(text);
    va_list args;
    va_start(args, format);
    vsnprintf(text + len, VERDICT_TEXT_BYTES - len, format, args);
    va_end(args);
}

static void add_count(char *text, const char *before, int64_t count, const char *noun) {
    add(text, "%s%" PRId64 " %s%s", before, count, noun, count == 1 ? "" : "s");
}

/* "2 partitions of 1 topic, 3 groups" between two texts, if any row has this state. */
static void add_rows(char *text, const struct verdict_totals *t, enum verdict_state state, const char *before,
                     const char *after) {
    const int64_t *counts = t->counts[state];
    const size_t len = strlen(text);

    if (counts[ROW_PARTITION] > 0) {
        add_count(text, before, counts[ROW_PARTITION], "partition");
        before = " of ";
    }
    for (enum verdict_kind kind = ROW_TOPIC; kind < ROW_RUN; kind++) {
        if (kind == ROW_PARTITION || counts[kind] == 0) {
            before = strlen(text) > len ? ", " : before;
            continue;
        }

        if (kind == ROW_TOPIC || kind == ROW_GROUP)
            add_count(text, before, counts[kind], verdict_kind_word(kind));
        else
            add(text, "%s%s", before, kind == ROW_ACLS ? "ACLs" : "which topics or groups to copy");
        before = ", ";
    }

    if (strlen(text) > len)
        add(text, "%s", after);
}

static void add_comparison(char *text, const struct verdict_totals *t) {
    if (t->differences_count > 0) {
        add_count(text, "Not equal: ", t->differences_count, "difference");
    } else if (has_failed(t) || t->has[ROW_BEHIND]) {
        add(text, "Not verified: the comparison is incomplete");
    } else {
        add(text, t->is_restricted ? "Not verified: the user is restricted. No difference in"
                  : t->is_unproven || t->accepted_count > 0 ? "No difference in"
                                                            : "Equal:");
        add_count(text, " the records of ", t->counts[ROW_COPIED][ROW_TOPIC], "topic");
        add_count(text, ", and the positions of ", t->counts[ROW_COPIED][ROW_GROUP], "group");
        if (t->accepted_count > 0)
            add(text, ", except for %" PRId64 " accepted %s", t->accepted_count,
                t->accepted_count == 1 ? "gap or change" : "gaps or changes");
    }
    add(text, ".");
}

static void add_last_line(char *text, const struct verdict_table *table, const struct verdict_totals *t) {
    const bool is_finished = t->counts[ROW_UNKNOWN][ROW_RUN] == 0;
    if (table->mode == IMPORT_VERIFY) {
        add_comparison(text, t);
    } else if (table->mode == IMPORT_DRY_RUN) {
        add(text, is_finished ? "Nothing was changed." : "Not finished: nothing was changed.");
    } else {
        add_count(text, is_finished ? "Copied " : "Not finished: copied ", table->copied_count, "record");
        add_count(text, " and set ", table->positions_set_count, "position");
        add(text, " in %.1f s.", (double)table->elapsed_ms / 1000);
    }

    add_rows(text, t, ROW_STOPPED, " Stopped: ", ".");
    add_rows(text, t, ROW_UNKNOWN, " Unknown: ", ".");
    if (table->mode != IMPORT_DRY_RUN)
        add_rows(text, t, ROW_BEHIND, " Behind: ", ".");
    if (table->mode != IMPORT_DRY_RUN && t->lag > 0)
        add(text, " The lag is %s%" PRId64 ".", has_failed(t) ? "at least " : "", t->lag);

    if (table->mode == IMPORT_VERIFY)
        add_rows(text, t, ROW_EXCLUDED, " Excluded: ", ".");
    if (t->is_unproven)
        add(text, " It is not proven that this user sees all topics and groups.");
}

static int exit_code_of(enum import_mode mode, const struct verdict_totals *t) {
    /* A single copy beside running applications always ends behind. */
    const bool must_catch_up = mode == IMPORT_FOLLOW || mode == IMPORT_VERIFY;
    if (has_failed(t) || (must_catch_up && t->has[ROW_BEHIND]) || (mode == IMPORT_VERIFY && t->is_restricted))
        return 1;
    return mode == IMPORT_VERIFY && t->is_unproven ? EXIT_UNPROVEN : 0;
}

struct import_verdict verdict_of(const struct verdict_table *table) {
    const struct verdict_totals t = totals_of(table);
    struct import_verdict v = {
        .word = word_of(table->mode, &t), .exit_code = exit_code_of(table->mode, &t), .lag = t.lag};
    add_last_line(v.last_line, table, &t);

    add(v.status, "lag %s%" PRId64 ", %" PRId64 " records copied", has_failed(&t) ? "at least " : "", t.lag,
        table->copied_count);
    add_rows(v.status, &t, ROW_STOPPED, "; stopped: ", "");
    add_rows(v.status, &t, ROW_UNKNOWN, "; unknown: ", "");
    return v;
}
