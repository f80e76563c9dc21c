#include "backend/iggy/fetch/time_summary.h"

#include "testing/test.h"

static struct time_summaries table;

/* Each message fills a new stretch. */
static struct timed_message message_at(int64_t offset, int64_t time_ms) {
    return (struct timed_message){{offset, (uint64_t)offset}, time_ms, STRETCH_BYTES};
}

/* The times ascend, but the one at a third of the messages is the greatest. */
static struct time_summary *scan(uint64_t partition, int64_t count, struct link *user) {
    struct time_summary *s = time_summaries_join(&table, (struct cache_key){partition, 0}, user);
    for (int64_t i = 0; s && i < count; i++) {
        const struct timed_message m = message_at(i, i == count / 3 ? count : i);
        if (i == 0)
            time_summary_set_start(s, &m);
        else
            time_summary_add(s, &m);
    }
    return s;
}

static void check_in_stretch(const struct time_summary *s, int64_t time_ms, int64_t offset) {
    const int32_t index = time_summary_find(s, time_ms);
    CHECK(index >= 0 && s->stretches[index].first.offset <= offset);
    CHECK(offset < time_summary_stretch_end(s, index));
}

static void check_scanned(const struct time_summary *s, int64_t count) {
    for (int64_t ms = 0; ms <= count; ms += count / 50 + 1)
        check_in_stretch(s, ms, ms < count / 3 ? ms : count / 3);
    CHECK_EQ(time_summary_find(s, count + 1), -1);
    CHECK_EQ(time_summary_greatest_ms(s), count);
}

TEST(a_time_summary_merges_its_stretches_at_their_limit) { /* D3-7 */
    struct link user;
    time_summaries_init(&table, SUMMARIES_BYTES_MAX);
    struct time_summary *s = scan(0, INT64_C(5) * STRETCHES_MAX, &user);
    CHECK(s->stretches_count > STRETCHES_MAX / 2 && s->stretches_count <= STRETCHES_MAX);
    check_scanned(s, INT64_C(5) * STRETCHES_MAX);

    time_summary_leave(s, &user);
    time_summaries_release(&table);
}

TEST(time_summaries_stay_right_at_their_memory_limit) { /* D3-7 */
    enum { LIMIT = 16384, COUNT = 200, PARTITIONS = 100 };
    struct link user;
    time_summaries_init(&table, LIMIT);
    for (uint64_t p = 0; p < PARTITIONS; p++) {
        struct time_summary *s = scan(p, COUNT, &user);
        CHECK(table.size_bytes <= LIMIT);
        check_scanned(s, COUNT);
        time_summary_leave(s, &user);
    }

    int kept_count = 0;
    for (uint64_t p = PARTITIONS; p-- > 0;) {
        struct time_summary *s = scan(p, 0, &user);
        if (s->stretches_count > 0) {
            check_scanned(s, COUNT);
            kept_count++;
        }
        time_summary_leave(s, &user);
    }
    CHECK(kept_count > 1 && kept_count < PARTITIONS);
    time_summaries_release(&table);
}

TEST(a_time_summary_follows_retention_and_starts_over_at_another_first_message) { /* D3-7 */
    const struct timed_message others[] = {message_at(9, 0), {{10, 77}, 0, 1}, message_at(30, 0)};
    for (size_t i = 0; i < COUNT_OF(others); i++) {
        struct link user;
        time_summaries_init(&table, SUMMARIES_BYTES_MAX);
        struct time_summary *s = scan(0, 27, &user);
        const uint64_t generation = s->generation;

        const struct timed_message first = message_at(10, 10);
        time_summary_set_start(s, &first);
        CHECK_EQ(s->generation, generation);
        CHECK_EQ(time_summary_greatest_ms(s), 26);
        check_in_stretch(s, 0, 10);

        time_summary_set_start(s, &others[i]);
        CHECK(s->generation != generation && fingerprint_equal(s->last, others[i].fingerprint));
        CHECK_EQ(time_summary_greatest_ms(s), 0);
        time_summary_leave(s, &user);
        time_summaries_release(&table);
    }
}

static void scan_without_memory(void) {
    struct link user;
    time_summaries_init(&table, SUMMARIES_BYTES_MAX);
    struct time_summary *s = scan(0, 100, &user);
    if (s) {
        check_scanned(s, 100);
        time_summary_leave(s, &user);
    }
    time_summaries_release(&table);
}

TEST(a_time_summary_stays_right_after_any_failed_allocation) {
    test_oom(scan_without_memory);
}
