#include "app/commands/progress.h"

#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"

#define INTERVAL_MS 100

const char *progress_size_text(int64_t bytes, char out[PROGRESS_SIZE_BYTES]) {
    static const char *const units[] = {"bytes", "KiB", "MiB", "GiB", "TiB"};
    double size = (double)bytes;
    size_t unit = 0;
    for (; size >= 1024 && unit + 1 < COUNT_OF(units); unit++)
        size /= 1024;

    snprintf(out, PROGRESS_SIZE_BYTES, "%.*f %s", unit > 0, size, units[unit]);
    return out;
}

void progress_show(struct progress_line *p, int64_t done_bytes, int64_t total_bytes) {
    char total[PROGRESS_SIZE_BYTES];
    assert(done_bytes >= 0);
    if (clock_ms() < p->due_ms)
        return;
    p->due_ms = clock_ms() + INTERVAL_MS;
    if (!isatty(STDERR_FILENO))
        return;

    const int percent = done_bytes < total_bytes ? (int)(done_bytes * 100 / total_bytes) : 100;
    p->width =
        fprintf(stderr, "\r%s: %3d%% of %s", p->label, percent, progress_size_text(total_bytes, total));
}

void progress_clear(struct progress_line *p) {
    if (p->width > 0)
        fprintf(stderr, "\r%*s\r", p->width, "");
    p->width = 0;
}
