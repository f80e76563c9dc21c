/*
 * A rate limit for log lines that clients cause: a sliding window of one minute. Each client, address or
 * group may use only a share of the window, so that a noisy one does not hide the first line of another.
 */
#ifndef BASE_LOG_WINDOW_H
#define BASE_LOG_WINDOW_H

#include <pthread.h>

#include "base/base.h"

#define LOG_WINDOW_MS    60000
#define LOG_WINDOW_LINES 300 /* in one window, at most */
#define LOG_SHARES_MAX   4

/* The window has at most lines_max lines with this key. lines_max 0: no limit. */
struct log_share {
    uint32_t key;
    int32_t lines_max;
};

/* The members are private. A static window begins as LOG_WINDOW_INIT, and needs no release. */
struct log_window {
    pthread_mutex_t lock;
    int64_t written_count, suppressed_count;
    struct written_line {
        int64_t until_ms;
        uint32_t keys[LOG_SHARES_MAX];
    } lines[LOG_WINDOW_LINES];
};
#define LOG_WINDOW_INIT \
    { .lock = PTHREAD_MUTEX_INITIALIZER }

/* Extends a key, which begins as any number, by a text. A null text equals an empty one. Any thread. */
uint32_t log_key(uint32_t key, struct str text);

/*
 * Whether the window and each share have room for a line, which then counts as written. A key is compared
 * with the earlier keys at the same index. now_ms: monotonic. suppressed_out: with true, the number of
 * refused lines since the last written one. Any thread.
 */
MUST_USE bool log_window_pass(struct log_window *w, const struct log_share shares[LOG_SHARES_MAX],
                              int64_t now_ms, int64_t *suppressed_out);
#endif
