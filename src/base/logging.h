/*
 * Log lines on stderr: time level component "message" key=value ..., or one JSON object for each line.
 * If nobody reads stderr, lines are dropped. The next line that can be written has their number as lost_lines=N.
 */
#ifndef BASE_LOGGING_H
#define BASE_LOGGING_H

#include "base/base.h"

enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARN, LOG_ERROR };

/* Call it once, at the start. Until then the level is info and the format is text. */
void log_setup(enum log_level least, bool json);
bool log_enabled(enum log_level level);

/* The priority before each line, such as "<4>", if stderr is systemd's journal. Otherwise "". Static text. */
const char *log_journal_prefix(enum log_level level);

/* Made by the macros below. An array of fields ends with a zeroed one. */
struct log_field {
    const char *key;
    enum { LOG_FIELD_END, LOG_FIELD_INT, LOG_FIELD_TEXT, LOG_FIELD_CLIENT } kind;
    int64_t number;
    struct str text;
};
#define LINT(k, v) ((struct log_field){.key = (k), .kind = LOG_FIELD_INT, .number = (int64_t)(v)})
/* A terminated text of this program or its operator. */
#define LTEXT(k, v) ((struct log_field){.key = (k), .kind = LOG_FIELD_TEXT, .text = str_of(v)})
/* A struct str from a client, cut to 64 bytes. */
#define LSTR(k, v) ((struct log_field){.key = (k), .kind = LOG_FIELD_CLIENT, .text = (v)})
/* The same, cut to 255 bytes, so that the name of a topic is whole. */
#define LNAME(k, v) ((struct log_field){.key = (k), .kind = LOG_FIELD_CLIENT, .number = 255, .text = (v)})

/* log_line(LOG_WARN, "net", "connection refused: too many", LINT("limit", n), LTEXT("peer", p)); Any thread. */
#define log_line(level, component, message, ...)                                  \
    do {                                                                          \
        if (log_enabled(level))                                                   \
            log_write((level), (component), (message),                            \
                      (const struct log_field[]){__VA_ARGS__ __VA_OPT__(, ){0}}); \
    } while (0)
void log_write(enum log_level level, const char *component, const char *message,
               const struct log_field *fields);

extern const char *const log_level_names[LOG_ERROR + 1]; /* "debug" */

/* Number of lines with this level, also dropped ones. Any thread. */
int64_t log_lines(enum log_level level);

#define LOG_LIMIT_MS 1000

/* As log_line, but each call site writes at most one line in LOG_LIMIT_MS, with suppressed=N for the lines before it. */
struct log_limit {
    _Atomic int64_t next_ms;
    _Atomic int64_t suppressed;
};
#define log_line_limited(level, component, message, ...)                                           \
    do {                                                                                           \
        static struct log_limit log_limit_here;                                                    \
        int64_t log_suppressed_;                                                                   \
        if (log_enabled(level) && log_limit_pass(&log_limit_here, LOG_LIMIT_MS, &log_suppressed_)) \
            log_write((level), (component), (message),                                             \
                      (const struct log_field[]){                                                  \
                          __VA_ARGS__ __VA_OPT__(, ) LINT("suppressed", log_suppressed_), {0}});   \
    } while (0)
/* Whether period_ms has passed since the last line. suppressed_out: how many lines were suppressed since then. */
bool log_limit_pass(struct log_limit *limit, int64_t period_ms, int64_t *suppressed_out);
#endif
