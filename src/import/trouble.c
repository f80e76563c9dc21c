/* How the steps of a run report trouble. run.h explains the two kinds. */
#include <stdarg.h>
#include <stdio.h>

#include "import/run.h"

#define TEXT_BYTES 1500

void run_fail(struct import_run *r, const char *format, ...) {
    char text[TEXT_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);

    report_error("%s", text);
    r->errors_count++;
}

void run_stop_topic(struct import_run *r, struct import_topic *t, const char *format, ...) {
    char text[TEXT_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);

    run_fail(r, "topic %s: %s", t->name, text);
    t->is_stopped = true;
    for (int32_t i = 0; i < t->parts_count; i++)
        t->parts[i].is_stopped = true;
}

void run_stop_part(struct import_run *r, struct import_part *p, const char *format, ...) {
    char text[TEXT_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);

    if (!p->is_stopped)
        run_fail(r, "topic %s, partition %d: %s", p->topic->name, (int)p->index, text);
    p->is_stopped = true;
}

bool run_repeat(struct import_run *r, const char *format, ...) {
    char text[TEXT_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);

    if (!r->trouble)
        r->trouble = needed_text(&r->arena, text).ptr;
    return false;
}

void run_advise_new_copy(void) {
    report_note(
        "to copy such a topic anew, delete it on the target, and run this command again. That deletes "
        "what applications have written there, and records that the source no longer has");
}
