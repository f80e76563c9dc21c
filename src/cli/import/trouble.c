/* How the steps of a run report trouble. run.h explains the kinds. */
#include "cli/import/run.h"

#define BEHIND_LINES_MAX 20 /* beside running applications, nearly everything is behind */

struct verdict_row *run_new_row(struct import_run *r, enum verdict_kind kind, const char *name) {
    struct other_row *other = NEEDED_ARRAY(&r->arena, struct other_row, 1);
    *other = (struct other_row){r->other_rows, {.kind = kind, .name = needed_text(&r->arena, name).ptr}};

    r->other_rows = other;
    r->other_rows_count++;
    return &other->row;
}

void row_worsen(struct verdict_row *row, enum verdict_state state, const char *reason) {
    if (state <= row->state)
        return;

    row->state = state;
    row->reason = reason;
    row->is_deferred = false;
}

void run_mark(struct import_run *r, struct verdict_row *row, enum verdict_state state, const char *format,
              ...) {
    FORMAT_TEXT(format);
    assert(state >= ROW_BEHIND);
    if (state > row->state)
        row_worsen(row, state, needed_text(&r->arena, text).ptr);
    row->errors_count++;
    r->errors_count++;

    if (state != ROW_BEHIND || r->behind_lines_count++ < BEHIND_LINES_MAX)
        report_error("%s", text);
    else
        report_note("further partitions or groups are behind; --json lists all");
}

void run_add_row(struct import_run *r, enum verdict_kind kind, const char *name, enum verdict_state state,
                 const char *format, ...) {
    FORMAT_TEXT(format);
    struct verdict_row *row = run_new_row(r, kind, name);

    if (state == ROW_COPIED)
        row->reason = needed_text(&r->arena, text).ptr;
    else
        run_mark(r, row, state, "%s", text);
}

void run_fail(struct import_run *r, const char *format, ...) {
    FORMAT_TEXT(format);
    run_mark(r, &r->row, ROW_UNKNOWN, "%s", text);
}

void run_unproven(struct import_run *r, const char *list, bool is_restricted, const char *format, ...) {
    FORMAT_TEXT(format);
    struct verdict_row *row = run_new_row(r, ROW_LIST, list);
    row_worsen(row, ROW_UNKNOWN, needed_text(&r->arena, text).ptr);
    row->is_unproven = true;
    row->is_restricted = is_restricted;

    report_note("%s", text);
}

void run_accept(struct import_run *r, struct verdict_row *row, const char *format, ...) {
    FORMAT_TEXT(format);
    row->accepted = row->accepted ? needed((char *)arena_printf(&r->arena, "%s; %s", row->accepted, text).ptr)
                                  : needed_text(&r->arena, text).ptr;
}

void run_defer(struct import_run *r, struct verdict_row *row, const char *format, ...) {
    FORMAT_TEXT(format);
    if (row->state >= ROW_UNKNOWN)
        return;

    row_worsen(row, ROW_UNKNOWN, needed_text(&r->arena, text).ptr);
    row->is_deferred = true;
    if (r->deferred_count++ == 0)
        report_note("%s; trying again after the other topics and groups", text);
}

/* ---- topics and partitions ---- */

void topic_skip(struct import_topic *t) {
    assert(t->row.state >= ROW_BEHIND);
    t->is_stopped = true;

    for (struct import_part *p = t->parts; p < t->parts + t->parts_count; p++) {
        p->is_stopped = true;
        row_worsen(&p->row, t->row.state, t->row.reason);
    }
}

void run_stop_topic(struct import_run *r, struct import_topic *t, const char *format, ...) {
    FORMAT_TEXT(format);
    run_mark(r, &t->row, ROW_STOPPED, "topic %s: %s", t->name, text);
    topic_skip(t);
}

void run_stop_part(struct import_run *r, struct import_part *p, const char *format, ...) {
    FORMAT_TEXT(format);
    if (!p->is_stopped)
        run_mark(r, &p->row, ROW_STOPPED, "topic %s, partition %d: %s", p->topic->name, (int)p->index, text);
    p->is_stopped = true;
}

void run_defer_part(struct import_run *r, struct import_part *p, const char *format, ...) {
    FORMAT_TEXT(format);
    if (!p->is_stopped)
        run_defer(r, &p->row, "topic %s, partition %d: %s", p->topic->name, (int)p->index, text);
    p->is_stopped = true;
}

bool run_repeat(struct import_run *r, const char *format, ...) {
    FORMAT_TEXT(format);
    if (!r->trouble)
        r->trouble = needed_text(&r->arena, text).ptr;
    return false;
}

void run_advise_new_copy(void) {
    report_note(
        "to start over with such a topic, delete it on the target, and run this command again. That deletes "
        "what applications have written there, and records that the source no longer has. To keep the topic "
        "as it is and finish the others, name it in --exclude-topics.");
}
