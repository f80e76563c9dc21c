/*
 * What the command prints on stderr while it works. Control characters become '?', because names come from
 * other people's clients. Main thread.
 */
#ifndef CLI_CLIENT_REPORT_H
#define CLI_CLIENT_REPORT_H

#include "base/arena.h"

#define REPORT_FORMAT __attribute__((format(printf, 1, 2)))

/* A line that does not fail the command. A text is printed once, however many runs repeat it. Any thread. */
void report_note(const char *format, ...) REPORT_FORMAT;

/* The same for an error. The caller counts it. */
void report_error(const char *format, ...) REPORT_FORMAT;

/* Prints an error and ends the process with 1. That is as safe as a kill, which a run survives anywhere. */
[[noreturn]] void report_fatal(const char *format, ...) REPORT_FORMAT;

/*
 * From now on, a line ends before its first sentence or clause that names an option, unless it begins with that
 * one. This is for a command that runs the import, but lacks its options.
 */
void report_omit_options(void);

/* Replaces each control character by '?'. */
void report_hide_controls(char *line);

/* The result of an allocation, if it is not NULL. Otherwise the process ends. */
void *needed(void *allocation) __attribute__((returns_nonnull));

/* Zeroed elements and terminated texts in an arena; as needed. */
#define NEEDED_ARRAY(arena, type, count) ((type *)needed(arena_take_array(arena, type, count)))
struct str needed_text(struct arena *a, const char *text);

/* Begins the progress of a step with `total` records. label is borrowed until report_end_progress. */
void report_begin_progress(const char *label, int64_t total);

/* Adds to the work that is done. Shows a bar on a terminal, and elsewhere a line every 5 s. */
void report_progress(int64_t more);

void report_end_progress(void);

/*
 * Shows the status of --follow. A thread marks it as unknown while it is not renewed, because
 * the main thread can wait for a server for long. NULL ends that.
 */
void report_following(const char *status);
#endif
