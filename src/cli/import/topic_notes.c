#include "cli/import/topic_notes.h"

#include <stdarg.h>
#include <stdio.h>

#define TEXT_BYTES  1024
#define REPEATS_MAX 3  /* topics that each get their own line */
#define NAMES_MAX   10 /* that a note shows */

struct topic_note {
    struct topic_note *next;
    const char *text, *names[NAMES_MAX];
    const char *last; /* the partitions of a topic can repeat its note */
    int32_t count;
};

void topic_notes_add(struct import_run *r, const char *topic, const char *format, ...) {
    char text[TEXT_BYTES];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    assert(text[0] == ':' || text[0] == ' ');

    struct topic_note **at = &r->topic_notes;
    while (*at && strcmp((*at)->text, text) != 0)
        at = &(*at)->next;
    if (!*at) {
        *at = NEEDED_ARRAY(&r->arena, struct topic_note, 1);
        (*at)->text = needed_text(&r->arena, text).ptr;
    }

    struct topic_note *note = *at;
    if (note->last && strcmp(note->last, topic) == 0)
        return;
    if (note->count < NAMES_MAX)
        note->names[note->count] = topic;
    note->last = topic;
    note->count++;
}

static void print_once(struct import_run *r, const struct topic_note *note) {
    const char *names = note->names[0];
    for (int32_t i = 1; i < note->count && i < NAMES_MAX; i++)
        names = needed((char *)arena_printf(&r->arena, "%s, %s", names, note->names[i]).ptr);

    if (note->count > NAMES_MAX)
        report_note("each of %d topics (%s and %d more)%s", (int)note->count, names,
                    (int)(note->count - NAMES_MAX), note->text);
    else
        report_note("each of %d topics (%s)%s", (int)note->count, names, note->text);
}

void topic_notes_print(struct import_run *r) {
    for (const struct topic_note *note = r->topic_notes; note; note = note->next) {
        if (note->count > REPEATS_MAX)
            print_once(r, note);
        for (int32_t i = 0; note->count <= REPEATS_MAX && i < note->count; i++)
            report_note("topic %s%s", note->names[i], note->text);
    }
    r->topic_notes = NULL;
}
