#include "cli/client/report.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/clock.h"

#define LINE_BYTES       2048
#define PRINTED_SLOTS    65536 /* a text that loses its slot to another is printed again */
#define TERMINAL_STEP_MS 100
#define LOG_STEP_MS      5000
#define STALE_MS         5000
#define BAR_COLUMNS      20

static bool omits_options;

/* Under the lock of stderr. */
static uint64_t printed[PRINTED_SLOTS];
static bool shows_status;
static int64_t status_due_ms, progress_shown_ms;
static struct {
    bool is_on;
    int64_t since_ms; /* 0: the thread is not started */
} following;

static struct {
    const char *label;
    int64_t total, done, begin_ms, due_ms;
} step;

static void erase_status(void) {
    if (shows_status)
        fputs("\r\033[K", stderr);
    shows_status = false;
}

void report_hide_controls(char *line) {
    for (char *c = line; *c; c++)
        if ((uint8_t)*c < ' ' || *c == 0x7f)
            *c = '?';
}

void report_omit_options(void) {
    omits_options = true;
}

static void cut_before_option(char *line) {
    for (char *at = strstr(line, " --"); at && at > line; at--) {
        if (at[0] == ' ' && (at[-1] == '.' || at[-1] == ';')) {
            at[-1] = '\0';
            return;
        }
    }
}

__attribute__((format(printf, 2, 0))) static void print_once(const char *kind, const char *format,
                                                             va_list args) {
    char line[LINE_BYTES];
    vsnprintf(line, sizeof line, format, args);
    report_hide_controls(line);
    if (omits_options)
        cut_before_option(line);

    const uint64_t hash = XXH3_64bits(line, strlen(line));
    flockfile(stderr);
    if (printed[hash % PRINTED_SLOTS] != hash) {
        printed[hash % PRINTED_SLOTS] = hash;
        erase_status();
        fprintf(stderr, "%s: %s\n", kind, line);
    }
    funlockfile(stderr);
}

void report_note(const char *format, ...) {
    va_list args;
    va_start(args, format);
    print_once("note", format, args);
    va_end(args);
}

void report_error(const char *format, ...) {
    va_list args;
    va_start(args, format);
    print_once("error", format, args);
    va_end(args);
}

void report_fatal(const char *format, ...) {
    va_list args;
    va_start(args, format);
    print_once("error", format, args);
    va_end(args);

    fflush(stdout);
    _exit(1);
}

void *needed(void *allocation) {
    if (!allocation)
        report_fatal("out of memory");
    return allocation;
}

struct str needed_text(struct arena *a, const char *text) {
    const struct str copy = arena_text(a, str_of(text));
    if (copy.len < 0)
        report_fatal("out of memory");
    return copy;
}

/* ---- progress ---- */

/* A line that the next one replaces on a terminal. Elsewhere at most one in 5 s is printed. With the lock. */
REPORT_FORMAT static void show_status(const char *format, ...) {
    const bool is_terminal = isatty(STDERR_FILENO);
    if (!is_terminal && clock_ms() < status_due_ms)
        return;
    status_due_ms = clock_ms() + LOG_STEP_MS;

    char line[LINE_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);

    /* A line that wraps could not be erased. */
    struct winsize window = {0};
    const bool has_width = is_terminal && ioctl(STDERR_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_col > 0;
    erase_status();
    fprintf(stderr, "%.*s", has_width ? window.ws_col - 1 : LINE_BYTES, line);

    shows_status = is_terminal;
    if (!is_terminal)
        fputc('\n', stderr);
}

static void *watch_status(void *unused) {
    for (;;) {
        sleep(1);
        flockfile(stderr);

        const int64_t now_ms = clock_ms(), age_ms = now_ms - following.since_ms;
        if (following.is_on && age_ms >= STALE_MS && now_ms - progress_shown_ms >= STALE_MS)
            show_status("following: lag unknown, last measured %" PRId64 " s ago", age_ms / 1000);
        funlockfile(stderr);
    }
    return unused;
}

void report_following(const char *status) {
    pthread_t thread;
    flockfile(stderr);
    if (status && following.since_ms == 0 && pthread_create(&thread, NULL, watch_status, NULL) != 0)
        report_fatal("out of memory");

    following.is_on = status != NULL;
    following.since_ms = clock_ms();
    if (status)
        show_status("following: %s", status);
    funlockfile(stderr);
}

void report_begin_progress(const char *label, int64_t total) {
    assert(total >= 0);
    step.label = label;
    step.total = total;
    step.done = 0;
    step.begin_ms = clock_ms();
    step.due_ms = step.begin_ms + (isatty(STDERR_FILENO) ? TERMINAL_STEP_MS : LOG_STEP_MS);
}

void report_progress(int64_t more) {
    const int64_t now_ms = clock_ms();
    step.done += more;
    if (more == 0 || now_ms < step.due_ms || step.done <= 0 || step.done > step.total)
        return;
    step.due_ms = now_ms + TERMINAL_STEP_MS;

    const double share = (double)step.done / (double)step.total;
    const double rate = (double)step.done * 1000 / (double)(now_ms - step.begin_ms);
    const int64_t left_s = (int64_t)((double)(step.total - step.done) / rate);

    char bar[BAR_COLUMNS + 4] = "";
    if (isatty(STDERR_FILENO))
        snprintf(bar, sizeof bar, "[%-*.*s] ", BAR_COLUMNS, (int)(share * BAR_COLUMNS),
                 "####################");

    flockfile(stderr);
    progress_shown_ms = now_ms;
    show_status("%s %s%3.0f%%, %.0f records/s, %" PRId64 ":%02d left", step.label, bar, share * 100, rate,
                left_s / 60, (int)(left_s % 60));
    funlockfile(stderr);
}

void report_end_progress(void) {
    flockfile(stderr);
    erase_status();
    funlockfile(stderr);
    step.total = 0;
}
