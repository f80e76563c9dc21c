/* One line on stderr that shows how far long work has come, if stderr is a terminal. One thread. */
#ifndef APP_COMMANDS_PROGRESS_H
#define APP_COMMANDS_PROGRESS_H

#include "base/base.h"

#define PROGRESS_SIZE_BYTES 24

/* The caller sets the label, and zeroes the other members. */
struct progress_line {
    const char *label; /* borrowed */
    int64_t due_ms;    /* of the next update */
    int width;         /* of the text on the terminal */
};

/* Update the line, at most ten times a second. done_bytes may pass total_bytes. */
void progress_show(struct progress_line *p, int64_t done_bytes, int64_t total_bytes);

/* Erase the line. Call this before any other output. */
void progress_clear(struct progress_line *p);

/* Write a size as "12.3 MiB". Returns out. */
const char *progress_size_text(int64_t bytes, char out[PROGRESS_SIZE_BYTES]);
#endif
