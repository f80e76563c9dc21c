#include "backend/iggy/fetch/time_seek.h"

#include <sys/param.h>

#include "base/base.h"
#include "testing/test.h"

/* The proportions of offsets.c, with messages of 16 KiB. */
#define SAMPLE 4
#define PAGE   64
#define MARGIN 512

#define COUNT    (INT64_C(100) * MARGIN)
#define SEARCHES 40
#define NEVER    INT64_MAX

/* The time of the record at an offset. All orders use times from 0 to about the number of records. */
typedef int64_t order_fn(int64_t offset);

struct partition_model {
    order_fn *time_of;
    int64_t end;
    int64_t arrival;
    int64_t gap_from, gap_until; /* these offsets have no message */
    bool scans_all;
    int64_t late_after; /* polls; 0: never */
};

struct search_cost {
    int64_t polls, messages;
};

static bool is_in_gap(const struct partition_model *p, int64_t offset) {
    return offset >= p->gap_from && offset < p->gap_until;
}

static struct time_page read_page(const struct partition_model *p, int64_t from, int64_t count, int64_t ms) {
    struct time_page page = {.match = -1, .greatest_ms = INT64_MIN};
    for (int64_t offset = from; page.count < count && page.match < 0; offset++) {
        offset = is_in_gap(p, offset) ? p->gap_until : offset;
        if (offset >= p->end)
            break;

        page.count++;
        page.next = offset + 1;
        page.greatest_ms = MAX(page.greatest_ms, p->time_of(offset));
        page.match = p->time_of(offset) >= ms ? offset : -1;
    }
    return page;
}

/* As offsets.c does. Returns the offset, or -1. */
static int64_t search(const struct partition_model *p, int64_t ms, struct search_cost *cost) {
    const struct time_plan plan = {.arrival = p->arrival,
                                   .end = p->end,
                                   .messages_count = p->end - (p->gap_until - p->gap_from),
                                   .margin = MARGIN,
                                   .stride_min = MARGIN,
                                   .scans_all = p->scans_all};
    struct time_seek s;
    time_seek_init(&s, &plan);

    for (*cost = (struct search_cost){0};;) {
        const struct time_page page = read_page(p, s.from, s.is_sample ? SAMPLE : PAGE, ms);
        cost->polls++;
        cost->messages += page.count;
        CHECK(cost->polls < 100000);

        if (!s.is_sample && page.match < 0 && (page.count == 0 || page.next >= p->end))
            return -1;
        if (time_seek_step(&s, &page, p->late_after > 0 && cost->polls > p->late_after))
            return page.match;
    }
}

/* Searches for times all over the partition, and beyond it. Returns the highest cost. */
static struct search_cost check_exact(const struct partition_model *p) {
    struct search_cost worst = {0}, cost;
    for (int64_t i = 0; i <= SEARCHES + 1; i++) {
        const int64_t ms = i * (p->end / SEARCHES) - i;
        CHECK_EQ(search(p, ms, &cost), read_page(p, 0, p->end, ms).match);
        worst = (struct search_cost){MAX(worst.polls, cost.polls), MAX(worst.messages, cost.messages)};
    }
    return worst;
}

static int64_t noise(int64_t offset, int64_t range) {
    uint64_t x = ((uint64_t)offset + 1) * UINT64_C(0x9e3779b97f4a7c15);
    x = (x ^ x >> 31) * UINT64_C(0xbf58476d1ce4e5b9);
    return (int64_t)((x >> 20) % (uint64_t)range);
}

static int64_t ascending(int64_t offset) {
    return offset;
}

static int64_t in_steps(int64_t offset) {
    return offset / (COUNT / 7) * (COUNT / 7);
}

static int64_t with_jitter(int64_t offset) {
    return offset + noise(offset, MARGIN / 2);
}

static int64_t with_late_records(int64_t offset) {
    return noise(offset, 20) == 0 ? 0 : offset;
}

static int64_t three_sources_in_turn(int64_t offset) {
    return offset * 3 % COUNT;
}

/* Each source reaches a later time than the one before, so that each one has results. */
static int64_t three_growing_sources(int64_t offset) {
    const int64_t source = offset * 3 / COUNT;
    return offset * 3 % COUNT * (source + 1) / 3;
}

static int64_t two_sources_of_which_one_lags(int64_t offset) {
    return noise(offset / 37, 2) == 0 ? offset : offset - INT64_C(5) * MARGIN;
}

static int64_t descending(int64_t offset) {
    return COUNT - offset;
}

static int64_t shuffled(int64_t offset) {
    return noise(offset, COUNT);
}

static int64_t with_one_outlier(int64_t offset) {
    return offset == COUNT / 3 ? NEVER : offset;
}

TEST(a_sampled_search_of_ascending_times_is_exact_and_reads_three_margins) { /* D3-7 */
    order_fn *const orders[] = {ascending, in_steps, with_jitter, with_late_records};
    for (size_t i = 0; i < COUNT_OF(orders); i++) {
        const struct partition_model p = {.time_of = orders[i], .end = COUNT};
        CHECK(check_exact(&p).messages <= INT64_C(3) * MARGIN);
    }
}

TEST(a_sampled_search_needs_two_more_polls_for_twice_the_size) { /* D3-7 */
    for (int64_t doublings = 0; doublings <= 30; doublings += 5) {
        const struct partition_model p = {.time_of = ascending, .end = COUNT << doublings};
        struct search_cost cost;
        CHECK_EQ(search(&p, p.end - 10, &cost), p.end - 10);
        CHECK(cost.polls <= 60 + 2 * doublings);
        CHECK(cost.messages <= INT64_C(3) * MARGIN);
    }
}

TEST(a_sampled_search_scans_where_the_times_of_a_source_end) { /* D3-7 */
    order_fn *const orders[] = {three_sources_in_turn, three_growing_sources};
    for (size_t i = 0; i < COUNT_OF(orders); i++) {
        const struct partition_model p = {.time_of = orders[i], .end = COUNT};
        CHECK(check_exact(&p).messages <= INT64_C(8) * MARGIN);
    }
}

TEST(a_sampled_search_finds_the_leading_one_of_two_mixed_sources) { /* D3-7 */
    for (int64_t arrival = 0; arrival <= COUNT; arrival += COUNT)
        check_exact(&(struct partition_model){
            .time_of = two_sources_of_which_one_lags, .end = COUNT, .arrival = arrival});
}

TEST(a_sampled_search_scans_times_that_are_not_sorted_and_reads_them_once) { /* D3-7 */
    order_fn *const orders[] = {descending, shuffled};
    for (size_t i = 0; i < COUNT_OF(orders); i++) {
        const struct partition_model p = {.time_of = orders[i], .end = COUNT};
        CHECK(check_exact(&p).messages <= COUNT + COUNT / 20);

        /* Only a few records have one of the greatest times. */
        struct search_cost cost;
        for (int64_t ms = COUNT - 20; ms <= COUNT; ms++)
            CHECK_EQ(search(&p, ms, &cost), read_page(&p, 0, COUNT, ms).match);
    }
}

TEST(a_sampled_search_crosses_a_gap_and_a_deleted_start) {
    for (int64_t gap_from = 0; gap_from <= COUNT / 4; gap_from += COUNT / 4) {
        const struct partition_model p = {
            .time_of = ascending, .end = COUNT, .gap_from = gap_from, .gap_until = COUNT / 2};
        CHECK(check_exact(&p).messages <= INT64_C(3) * MARGIN);
    }
}

TEST(a_sampled_search_misses_an_outlier_that_a_full_scan_finds) { /* D3-7 */
    struct partition_model p = {.time_of = with_one_outlier, .end = COUNT};
    struct search_cost cost;
    CHECK_EQ(search(&p, COUNT - 1, &cost), COUNT - 1);

    p.scans_all = true;
    CHECK_EQ(search(&p, COUNT - 1, &cost), COUNT / 3);
}

TEST(a_sampled_search_takes_the_rest_as_sorted_when_it_is_late) { /* D3-5, D3-7 */
    struct search_cost cost;
    const struct partition_model sorted = {
        .time_of = ascending, .end = COUNT, .scans_all = true, .late_after = 3};
    CHECK(check_exact(&sorted).polls <= 30);

    const struct partition_model unsorted = {.time_of = shuffled, .end = COUNT, .late_after = 30};
    CHECK_EQ(search(&unsorted, NEVER, &cost), -1);
    CHECK(cost.polls <= 60);
}
