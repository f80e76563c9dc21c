#include "cli/import/access/name_line.h"

#include <assert.h>
#include <stdio.h>

void name_line_add(struct name_line *line, const char *name) {
    char *end = line->text + line->shown_bytes;
    const size_t room = sizeof line->text - line->shown_bytes;
    const bool is_first = line->count++ == 0;

    if (is_first ||
        (line->shown_count + 1 == line->count && line->shown_bytes + 2 + strlen(name) <= NAME_LINE_BYTES)) {
        line->shown_bytes +=
            (size_t)snprintf(end, room, "%s%.*s", is_first ? "" : ", ", NAME_LINE_BYTES, name);
        line->shown_count++;
    } else {
        snprintf(end, room, " and %d more", (int)(line->count - line->shown_count));
    }
    assert(line->shown_bytes <= NAME_LINE_BYTES);
}
