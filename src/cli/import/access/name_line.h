/* Names for one line of output. No I/O. */
#ifndef IMPORT_NAME_LINE_H
#define IMPORT_NAME_LINE_H

#include "base/base.h"

#define NAME_LINE_BYTES 1000 /* of the names that are shown */

/* Begins zeroed. */
struct name_line {
    char text[NAME_LINE_BYTES + sizeof " and 2147483647 more"]; /* "a, b and 7 more" */
    size_t shown_bytes;
    int32_t count, shown_count;
};

/* The first name is always shown, and cut if necessary. */
void name_line_add(struct name_line *line, const char *name);
#endif
