/* G-40. env: PRODUCER_SEED (the first; a failure prints its own), TAIL_SEARCHES */
#include "backend/iggy/produce/tail_search.h"

#include <sys/param.h>

#include "testing/test.h"

#define MESSAGE_BYTES 1000

/* A partition as Iggy's polls show it. The producer has two batches of one message. */
struct polled_log {
    int64_t stored_end, shown_end;
    struct number_range unused, corrupt;
    int64_t page_count_max;
    int64_t earlier, last;
};

static bool contains(struct number_range r, int64_t offset) {
    return r.from <= offset && offset < r.until;
}

static struct tail_page page_of(const struct polled_log *log, const struct tail_search *s) {
    const int64_t first = contains(log->unused, s->poll.from) ? log->unused.until : s->poll.from;
    struct tail_page page = {{first, first}, .message_bytes = MESSAGE_BYTES};

    int64_t at = first;
    for (int64_t left = MIN(s->poll.until - s->poll.from, log->page_count_max); left > 0; left--, at++) {
        at = contains(log->unused, at) ? log->unused.until : at;
        if (at >= log->stored_end || contains(log->corrupt, at))
            break;

        if ((at == log->earlier || at == log->last) && at < s->wanted.until)
            page.found_offset = at;
        page.offsets.until = at + 1;
        page.bytes += MESSAGE_BYTES;
    }

    page.has_failed = page.bytes == 0;
    return page;
}

/* Returns the highest find. Each poll must begin at an unknown offset, which is known afterwards. */
static int64_t search(const struct polled_log *log, uint64_t seed) {
    struct range_set known = {0};
    struct number_range unread;
    struct tail_search s;
    tail_search_init(&s, (struct number_range){0, log->shown_end}, MESSAGE_BYTES);

    for (enum tail_result result = TAIL_POLLS; result == TAIL_POLLS;) {
        const struct number_range asked = {s.poll.from, s.poll.from + 1};
        const struct tail_page page = page_of(log, &s);
        const bool was_unknown = range_set_last_missing(&known, asked, &unread);

        result = tail_search_step(&s, &known, &page);
        if (!was_unknown || range_set_last_missing(&known, asked, &unread))
            fail_msg("seed %d: the poll at %d has no effect", (int)seed, (int)asked.from);
    }
    return s.wanted.from;
}

static int64_t below(uint32_t *random, int64_t limit) {
    *random = *random * 1664525 + 1013904223;
    return (*random >> 8) % limit;
}

enum log_fault { SHORT_PAGES = 1, FALSE_END = 2, CORRUPT_BATCH = 4, UNUSED_OFFSETS = 8, ALL_FAULTS = 15 };

static struct polled_log log_with(unsigned faults, uint32_t random) {
    struct polled_log log = {.page_count_max = faults & SHORT_PAGES ? 50 + below(&random, 300) : INT64_MAX};
    log.earlier = 1 + below(&random, 100000);
    log.last = log.earlier + 1 + below(&random, 200);

    log.unused.from = log.last + 1 + below(&random, 300);
    log.unused.until = log.unused.from + (faults & UNUSED_OFFSETS ? below(&random, 65537) : 0);
    log.stored_end = log.unused.until + below(&random, 300);
    log.shown_end = log.stored_end + (faults & FALSE_END ? 1 << below(&random, 17) : 0);

    if (faults & CORRUPT_BATCH) {
        log.corrupt.from = log.stored_end - below(&random, 800);
        log.corrupt.until = log.corrupt.from + below(&random, 400);
    }
    return log;
}

TEST(each_poll_shrinks_the_unknown_range_and_the_last_batch_is_found) {
    const uint64_t first = test_number("PRODUCER_SEED", 1), count = test_number("TAIL_SEARCHES", 4000);
    for (uint64_t seed = first; seed < first + count; seed++) {
        const unsigned faults = seed & ALL_FAULTS;
        const struct polled_log log = log_with(faults, (uint32_t)seed);
        const int64_t found = search(&log, seed);

        /* Iggy's responses do not show what lies between a corrupt batch and other missing messages. */
        const bool may_be_hidden = contains(log.corrupt, log.last) ||
                                   (faults & CORRUPT_BATCH && faults & (FALSE_END | UNUSED_OFFSETS));
        if (found != log.last && !may_be_hidden)
            fail_msg("seed %d: found %d instead of %d", (int)seed, (int)found, (int)log.last);
    }
}

TEST(a_large_and_old_short_page_does_not_end_the_search) {
    struct range_set known = {0};
    struct tail_search s;
    tail_search_init(&s, (struct number_range){0, 100000}, MESSAGE_BYTES);
    struct tail_page page = {s.poll, .message_bytes = MESSAGE_BYTES, .appended_us = 2 * TAIL_AGE_US};
    CHECK_EQ(tail_search_step(&s, &known, &page), TAIL_POLLS);

    page = (struct tail_page){{s.poll.from, s.poll.from + 40}, 0, TAIL_BYTES_MAX, .message_bytes = 1 << 20};
    CHECK_EQ(tail_search_step(&s, &known, &page), TAIL_POLLS);
    CHECK_EQ(s.poll.until - s.poll.from, 4);

    page = (struct tail_page){s.poll, .message_bytes = MESSAGE_BYTES};
    CHECK_EQ(tail_search_step(&s, &known, &page), TAIL_DONE);
}
