#include "base/log_window.h"

#include "testing/test.h"

/* The suppressed lines before this one, or -1 if it is refused. */
static int64_t pass(struct log_window *w, uint32_t client, uint32_t address, int64_t now_ms) {
    const struct log_share shares[LOG_SHARES_MAX] = {{client, 2}, {address, 5}};
    int64_t suppressed;
    return log_window_pass(w, shares, now_ms, &suppressed) ? suppressed : -1;
}

TEST(a_noisy_source_uses_only_its_share_of_the_log_window) {
    struct log_window w = LOG_WINDOW_INIT;
    for (int i = 0; i < 1000; i++)
        CHECK(pass(&w, 1, 1, i) == (i < 2 ? 0 : -1));
    CHECK(pass(&w, 2, 1, 1000) == 998);

    for (uint32_t client = 3; client < 1000; client++)
        CHECK(pass(&w, client, 1, 1000) == (client < 5 ? 0 : -1));
    CHECK(pass(&w, 1000, 2, 1000) > 0);

    CHECK(pass(&w, 1, 1, LOG_WINDOW_MS - 1) == -1);
    CHECK(pass(&w, 1, 1, LOG_WINDOW_MS) == 1);
}

TEST(the_log_window_limits_the_lines_of_all_sources) {
    struct log_window w = LOG_WINDOW_INIT;
    int written = 0;
    for (uint32_t ms = 0; ms < 3 * LOG_WINDOW_MS; ms++)
        written += pass(&w, ms, ms, ms) >= 0;
    CHECK(written == 3 * LOG_WINDOW_LINES);
}

TEST(a_log_key_keeps_its_texts_apart) {
    CHECK(log_key(log_key(0, STR("ab")), STR("c")) != log_key(log_key(0, STR("a")), STR("bc")));
    CHECK(log_key(7, STR_NULL) == log_key(7, STR("")));
}
