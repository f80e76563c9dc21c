#include "base/log_window.h"

#include "base/crc32c.h"

uint32_t log_key(uint32_t key, struct str text) {
    const uint32_t len = text.len > 0 ? (uint32_t)text.len : 0;
    return crc32c(crc32c(key, &len, sizeof len), len > 0 ? text.ptr : "", len);
}

static bool log_window_has_room(const struct log_window *w, const struct log_share *shares, int64_t now_ms) {
    if (w->lines[w->written_count % LOG_WINDOW_LINES].until_ms > now_ms)
        return false;

    /* From the newest line back. The oldest one has expired, so the walk ends within one round. */
    int32_t used[LOG_SHARES_MAX] = {0};
    for (int64_t at = w->written_count - 1; at >= 0; at--) {
        const struct written_line *line = &w->lines[at % LOG_WINDOW_LINES];
        if (line->until_ms <= now_ms)
            break;

        for (int i = 0; i < LOG_SHARES_MAX; i++)
            if (line->keys[i] == shares[i].key && ++used[i] == shares[i].lines_max)
                return false;
    }
    return true;
}

bool log_window_pass(struct log_window *w, const struct log_share shares[LOG_SHARES_MAX], int64_t now_ms,
                     int64_t *suppressed_out) {
    assert(now_ms >= 0);
    pthread_mutex_lock(&w->lock);

    const bool has_room = log_window_has_room(w, shares, now_ms);
    if (has_room) {
        struct written_line *line = &w->lines[w->written_count++ % LOG_WINDOW_LINES];
        line->until_ms = now_ms + LOG_WINDOW_MS;
        for (int i = 0; i < LOG_SHARES_MAX; i++)
            line->keys[i] = shares[i].key;
        *suppressed_out = w->suppressed_count;
    }
    w->suppressed_count = has_room ? 0 : w->suppressed_count + 1;

    pthread_mutex_unlock(&w->lock);
    return has_room;
}
