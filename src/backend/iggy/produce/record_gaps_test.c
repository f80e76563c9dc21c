/* G-8 */
#include "backend/iggy/produce/record_gaps.h"

#include "testing/test.h"
#include "wire/records.h"

static struct record_gaps gaps;
static int64_t now_ms;

struct arrival {
    struct scratch memory;
    struct backend_append_part part;
    struct record_source source;
    struct record_marks marks;
};

/* A request with one record for each value. Its timestamps and codec differ from those of the last one. */
static void arrive_values(struct arrival *a, const uint32_t *values, int32_t count) {
    struct batch_builder b;
    struct scratch scratch = {0};
    int64_t timestamp_ms = 1000 + (int64_t)gaps.requests_count;
    *a = (struct arrival){.part = {.topic = STR("t")}};

    CHECK_EQ(batch_builder_init(&b, &a->memory, timestamp_ms), ST_OK);
    for (int32_t i = 0; i < count; i++) {
        const struct bytes value = {(const uint8_t *)&values[i], sizeof *values};
        CHECK_EQ(batch_builder_add(&b, timestamp_ms, -1, BYTES_NULL, value, NULL, 0), ST_OK);
    }
    CHECK_EQ(
        batch_builder_finish(&b, 0, timestamp_ms % 2 ? CODEC_SNAPPY : CODEC_NONE, &scratch, &a->part.records),
        ST_OK);
    scratch_release(&scratch);
    a->source = record_source_of(&gaps, &(struct backend_append){.connection = 1, .overlaps = true}, now_ms);
}

static struct arrival arrive(const char *letters) {
    struct arrival a;
    uint32_t values[16];
    int32_t count = 0;
    for (; letters[count]; count++)
        values[count] = (uint8_t)letters[count];
    arrive_values(&a, values, count);
    return a;
}

/* As a lane does. st: what the server would answer. Returns whether the batch is stored. */
static bool end(struct arrival a, enum status st) {
    if (record_gaps_before(&gaps, &a.source, &a.part, &a.marks))
        st = ST_UNAVAILABLE;
    record_gaps_note(&gaps, &a.source, &a.part, &a.marks, st, now_ms);
    scratch_release(&a.memory);
    return st == ST_OK;
}

static bool passes(const char *letters) {
    return end(arrive(letters), ST_OK);
}

static void check_no_gap(void) {
    CHECK(gaps.all == NULL);
    CHECK_EQ(gaps.records_count, 0);
}

TEST(failed_records_are_taken_in_their_first_order_however_they_are_batched) {
    end(arrive("ab"), ST_TIMED_OUT);
    CHECK(!passes("cd"));
    CHECK(!passes("abe"));
    CHECK(passes("abc"));
    CHECK(!passes("e"));
    CHECK(passes("def"));
    check_no_gap();
}

TEST(records_that_met_a_full_disk_are_not_overtaken) {
    end(arrive("a"), ST_IO);
    CHECK(!passes("b"));
    CHECK(passes("ab"));
    check_no_gap();
}

TEST(records_that_met_a_refused_password_are_not_overtaken) { /* F-4 */
    end(arrive("a"), ST_LOGIN_REFUSED);
    CHECK(!passes("b"));
    CHECK(passes("ab"));
    check_no_gap();
}

TEST(equal_records_leave_no_gap) {
    end(arrive("abab"), ST_UNAVAILABLE);
    CHECK(!passes("bca"));
    CHECK(passes("aba"));
    CHECK(passes("bbca"));
    check_no_gap();
}

TEST(a_failed_batch_holds_back_only_later_ones) {
    struct arrival first = arrive("a"), second = arrive("b");
    end(arrive("c"), ST_TIMED_OUT);
    CHECK(end(first, ST_OK));
    end(second, ST_TIMED_OUT);
    CHECK(!passes("c"));
    CHECK(passes("bc"));
    check_no_gap();
}

TEST(records_that_are_refused_for_good_are_not_waited_for) {
    end(arrive("a"), ST_TOO_BIG);
    check_no_gap();
    end(arrive("bc"), ST_UNAVAILABLE);
    end(arrive("b"), ST_BAD_RECORD);
    CHECK(passes("c"));
    check_no_gap();
}

TEST(a_record_gap_lasts_while_the_client_retries) {
    for (int i = 0; i < 3; i++) {
        end(arrive("a"), ST_UNAVAILABLE);
        now_ms += RECORD_GAP_MS - 1;
        record_gaps_sweep(&gaps, now_ms);
        CHECK(!passes("b"));
    }
    now_ms++;
    CHECK(passes("c"));
    check_no_gap();
}

TEST(a_record_gap_is_of_one_connection_and_partition) {
    end(arrive("a"), ST_UNAVAILABLE);
    struct arrival others[] = {arrive("b"), arrive("b"), arrive("b")};
    others[0].source.connection = 2;
    others[1].part.partition = 1;
    others[2].part.topic = STR("u");
    for (size_t i = 0; i < COUNT_OF(others); i++)
        CHECK(end(others[i], ST_OK));

    record_gaps_sweep(&gaps, now_ms + 60000);
    check_no_gap();
}

TEST(a_client_that_waits_for_each_response_has_no_record_gap) {
    struct arrival a = arrive("a");
    a.source = record_source_of(&gaps, &(struct backend_append){.connection = 1}, now_ms);
    end(a, ST_UNAVAILABLE);
    check_no_gap();
}

TEST_COSTLY(a_record_gap_ends_at_its_limit) {
    static uint32_t values[GAP_RECORDS_MAX];
    struct arrival a;
    for (uint32_t i = 0; i < GAP_RECORDS_MAX; i++)
        values[i] = 1000 + i;
    arrive_values(&a, values, GAP_RECORDS_MAX);
    end(a, ST_UNAVAILABLE);
    CHECK_EQ(gaps.records_count, GAP_RECORDS_MAX);

    CHECK(!passes("a"));
    check_no_gap();
}

/* ---- a producer that sends its oldest unsent records whenever it likes, and reads responses late ---- */

enum { RECORDS = 100, BATCH_MAX = 4, FLIGHT_MAX = 6 };

struct flight {
    uint32_t values[BATCH_MAX];
    int32_t count;
    bool is_stored;
};

static uint32_t below(uint32_t *random, uint32_t limit) {
    *random = *random * 1664525 + 1013904223;
    return (*random >> 8) % limit;
}

TEST(records_are_stored_in_order_whenever_a_producer_retries) {
    for (uint32_t seed = 1; seed <= 100; seed++) {
        struct flight flights[FLIGHT_MAX];
        bool is_sent[RECORDS] = {false};
        uint32_t random = seed, stored = 0, sent = 0, read = 0;

        for (int steps = 0; stored < RECORDS; steps++) {
            CHECK(steps < 100000);
            if (sent - read == FLIGHT_MAX || (sent > read && below(&random, 2) == 0)) {
                const struct flight *f = &flights[read++ % FLIGHT_MAX];
                for (int32_t i = 0; i < f->count; i++)
                    is_sent[f->values[i]] = f->is_stored;
                continue;
            }

            struct flight f = {.count = 0};
            int32_t wanted = 1 + (int32_t)below(&random, BATCH_MAX);
            for (uint32_t n = 0; n < RECORDS && f.count < wanted; n++) {
                if (!is_sent[n])
                    f.values[f.count++] = n;
                is_sent[n] = true;
            }
            if (f.count == 0)
                continue;

            struct arrival a;
            arrive_values(&a, f.values, f.count);
            f.is_stored = end(a, below(&random, 8) == 0 ? ST_UNAVAILABLE : ST_OK);
            for (int32_t i = 0; f.is_stored && i < f.count; i++)
                if (f.values[i] != stored++)
                    fail_msg("seed %u: record %u is stored too early", seed, f.values[i]);
            flights[sent++ % FLIGHT_MAX] = f;
        }
        check_no_gap();
    }
}
