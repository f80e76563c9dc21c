/* Each line is formatted on the stack and written with one call. No thread waits for the reader of stderr. */
#include "base/logging.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/utf8.h"

#define LINE_MAX_BYTES   4096 /* PIPE_BUF on Linux: such a write to a pipe is atomic */
#define TAIL_BYTES       64 /* reserved for "truncated", "lost_lines", the end of the JSON object and the newline */
#define CLIENT_TEXT_MAX  64
#define TEXT_BYTES_PLAIN "-._:/@+,[]*%"

static enum log_level level_least = LOG_INFO;
static bool as_json;
static const char *prefixes[LOG_ERROR + 1] = {"", "", "", ""};

const char *const log_level_names[] = {"debug", "info", "warn", "error"};

struct line {
    char bytes[LINE_MAX_BYTES];
    size_t len, max;
    bool full; /* the last field did not fit */
};

/* JOURNAL_STREAM has the device and inode of the journal's socket, and is inherited (systemd.exec). */
const char *log_journal_prefix(enum log_level level) {
    static const char *const priorities[] = {"<7>", "<6>", "<4>", "<3>"};
    const char *stream = getenv("JOURNAL_STREAM");
    struct stat output;
    char own[48];
    if (!stream || fstat(STDERR_FILENO, &output) != 0)
        return "";

    snprintf(own, sizeof own, "%ju:%ju", (uintmax_t)output.st_dev, (uintmax_t)output.st_ino);
    return strcmp(own, stream) == 0 ? priorities[level] : "";
}

void log_setup(enum log_level least, bool json) {
    for (enum log_level level = LOG_DEBUG; level <= LOG_ERROR; level++)
        prefixes[level] = log_journal_prefix(level);
    level_least = least;
    as_json = json;
}

bool log_enabled(enum log_level level) {
    return level >= level_least;
}

static void line_put(struct line *l, const char *ptr, size_t len) {
    if (l->full || len > l->max - l->len) {
        l->full = true;
        return;
    }
    memcpy(l->bytes + l->len, ptr, len);
    l->len += len;
}

static __attribute__((format(printf, 2, 3))) void line_printf(struct line *l, const char *format, ...) {
    char piece[64];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(piece, sizeof piece, format, args);
    va_end(args);
    line_put(l, piece, (size_t)len < sizeof piece ? (size_t)len : sizeof piece - 1);
}

/* Length of the UTF-8 character at p. 0: not valid, or a control character (C0, DEL, C1). */
static size_t character_bytes(const uint8_t *p, size_t left) {
    uint8_t least, most;
    size_t len = (size_t)(utf8_follow(p[0], &least, &most) + 1);
    bool is_control = p[0] < 0x20 || p[0] == 0x7f || (p[0] == 0xc2 && left > 1 && p[1] < 0xa0);
    return !is_control && len <= left && utf8_is_valid(p, len) ? len : 0;
}

static void line_put_escape(struct line *l, uint8_t b) {
    if (b == '\n' || b == '\r' || b == '\t')
        line_printf(l, "\\%c", b == '\n' ? 'n' : b == '\r' ? 'r' : 't');
    else if (!as_json)
        line_printf(l, "\\x%02x", b);
    else if (b < 0x80)
        line_printf(l, "\\u%04x", b);
    else
        line_printf(l, "\\ufffd"); /* JSON can only hold UTF-8 */
}

/* In quotes, at most bytes_max, with an ellipsis for the rest. */
static void line_put_quoted(struct line *l, struct str text, size_t bytes_max) {
    const uint8_t *p = (const uint8_t *)text.ptr;
    size_t len = text.len > 0 ? (size_t)text.len : 0;
    line_put(l, "\"", 1);
    for (size_t at = 0; at < len;) {
        size_t one = character_bytes(p + at, len - at);
        if (at + (one > 0 ? one : 1) > bytes_max) {
            line_put(l, "...", 3);
            break;
        }
        if (one == 1 && (p[at] == '"' || p[at] == '\\'))
            line_put(l, "\\", 1);
        if (one > 0)
            line_put(l, text.ptr + at, one);
        else
            line_put_escape(l, p[at]);
        at += one > 0 ? one : 1;
    }
    line_put(l, "\"", 1);
}

static bool is_plain(struct str text) {
    for (int32_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        bool alnum = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
        if (!alnum && (c == '\0' || !strchr(TEXT_BYTES_PLAIN, c)))
            return false;
    }
    return text.len > 0;
}

static void line_put_field(struct line *l, const struct log_field *f) {
    line_put(l, as_json ? ",\"" : " ", as_json ? 2 : 1);
    line_put(l, f->key, strlen(f->key));
    line_put(l, as_json ? "\":" : "=", as_json ? 2 : 1);
    if (f->kind == LOG_FIELD_INT)
        line_printf(l, "%" PRId64, f->number);
    else if (f->kind == LOG_FIELD_CLIENT)
        line_put_quoted(l, f->text, f->number > 0 ? (size_t)f->number : CLIENT_TEXT_MAX);
    else if (!as_json && is_plain(f->text))
        line_put(l, f->text.ptr, (size_t)f->text.len);
    else
        line_put_quoted(l, f->text, LINE_MAX_BYTES);
}

static void line_put_head(struct line *l, enum log_level level, const char *component, const char *message) {
    int64_t now_ms = clock_wall_ms();
    time_t now_s = (time_t)(now_ms / 1000);
    struct tm t;
    gmtime_r(&now_s, &t);
    line_put(l, prefixes[level], strlen(prefixes[level]));
    line_put(l, "{\"time\":\"", as_json ? 9 : 0);
    line_printf(l, "%04d-%02d-%02dT%02d:%02d:%02d.%03dZ", t.tm_year + 1900, t.tm_mon + 1, t.tm_mday,
                t.tm_hour, t.tm_min, t.tm_sec, (int)(now_ms % 1000));
    if (as_json) {
        line_printf(l, "\",\"level\":\"%s\",\"component\":\"%s\",\"message\":", log_level_names[level],
                    component);
    } else {
        line_printf(l, " %-5s %s ", log_level_names[level], component);
    }
    line_put_quoted(l, str_of(message), LINE_MAX_BYTES / 2);
}

/* Whether the line was written. Output that is ready takes one line without blocking; with the lock, no other thread fills it before. */
static bool line_send(const struct line *l) {
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    struct pollfd output = {.fd = STDERR_FILENO, .events = POLLOUT};
    ssize_t n = -1;
    pthread_mutex_lock(&lock);
    if (poll(&output, 1, 0) > 0) {
        do
            n = write(STDERR_FILENO, l->bytes, l->len);
        while (n < 0 && errno == EINTR);
    }
    pthread_mutex_unlock(&lock);
    return n >= 0;
}

static _Atomic int64_t lines_count[LOG_ERROR + 1];

int64_t log_lines(enum log_level level) {
    return atomic_load(&lines_count[level]);
}

void log_write(enum log_level level, const char *component, const char *message,
               const struct log_field *fields) {
    atomic_fetch_add(&lines_count[level], 1);
    static _Atomic int64_t lost_lines;
    struct line l;
    l.len = 0;
    l.max = sizeof l.bytes - TAIL_BYTES;
    l.full = false;
    line_put_head(&l, level, component, message);
    for (; fields->kind != LOG_FIELD_END && !l.full; fields++) {
        size_t before = l.len;
        line_put_field(&l, fields);
        if (l.full)
            l.len = before; /* no half values */
    }
    bool cut = l.full;
    l.full = false;
    l.max = sizeof l.bytes;
    if (cut)
        line_put(&l, as_json ? ",\"truncated\":true" : " truncated=true", as_json ? 17 : 15);
    int64_t lost = atomic_exchange(&lost_lines, 0);
    if (lost > 0)
        line_printf(&l, as_json ? ",\"lost_lines\":%" PRId64 : " lost_lines=%" PRId64, lost);
    line_put(&l, as_json ? "}\n" : "\n", as_json ? 2 : 1);
    if (!line_send(&l))
        atomic_fetch_add(&lost_lines, lost + 1);
}

bool log_limit_pass(struct log_limit *limit, int64_t period_ms, int64_t *suppressed_out) {
    int64_t now_ms = clock_ms();
    int64_t next_ms = atomic_load_explicit(&limit->next_ms, memory_order_relaxed);
    if (now_ms < next_ms || !atomic_compare_exchange_strong(&limit->next_ms, &next_ms, now_ms + period_ms)) {
        atomic_fetch_add(&limit->suppressed, 1);
        return false;
    }
    *suppressed_out = atomic_exchange(&limit->suppressed, 0);
    return true;
}
