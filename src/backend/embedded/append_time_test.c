/* Searches and retention by the time that Iggy clients see (L-35, L-44). */
#include "backend/embedded/append_time.h"

#include <fcntl.h>
#include <ftw.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backend/embedded/embedded_impl.h"
#include "backend/embedded/rig_test.h"
#include "base/clock.h"
#include "iggy/batch.h"
#include "testing/test.h"

#define BATCHES 120
#define HOUR_MS ((int64_t)3600000)

struct shown_log {
    int64_t offsets[BATCHES];
    uint64_t times_us[BATCHES];
    int count;
};

static uint64_t dice;

static int64_t roll(int64_t sides) {
    dice = dice * 6364136223846793005U + 1442695040888963407U;
    return (int64_t)(dice >> 33) % sides;
}

/* The judge of a search: the time that a poll of this offset shows. */
static uint64_t shown_us(struct rig *rig, int64_t offset) {
    struct backend_read_part part = read_part("orders", 0, offset);
    struct backend_read read = read_of(&part, 1);
    struct iggy_batch b;
    read.format = FORMAT_IGGY;
    part.bytes_max = 1;
    RUN(rig, read, &read);

    CHECK_EQ(iggy_batch_read(part.records[0], false, &b), ST_OK);
    backend_read_release(rig->backend, &read);
    return b.base_timestamp_us;
}

/* Runs of both formats, with timestamps and origin times of up to an hour before and after the clock. */
static void append_some(struct rig *rig, struct shown_log *log, int count, int64_t kafka_percent) {
    bool is_kafka = roll(100) < kafka_percent;
    for (int i = 0; i < count; i++) {
        is_kafka = roll(4) == 0 ? roll(100) < kafka_percent : is_kafka;
        const int64_t ms = clock_wall_ms() + (roll(10) == 0 ? roll(HOUR_MS) : roll(2) * -roll(HOUR_MS));
        const uint64_t origins_us[] = {(uint64_t)ms * 1000, (uint64_t)ms * 1000};

        const int64_t offset = is_kafka ? append_records(rig, "orders", 0, 2, 30000, ms)
                                        : append_messages(rig, 0, origins_us, 2);
        log->offsets[log->count] = offset;
        log->times_us[log->count++] = shown_us(rig, offset);
    }
}

static int64_t found_at(struct rig *rig, uint64_t wall_us) {
    struct backend_offset_part part = {
        .topic = STR("orders"), .kind = OFFSET_BY_APPEND, .append_us = wall_us};
    struct backend_offsets call = {.parts = &part, .parts_count = 1, .deadline_ms = clock_ms() + LONG_MS};
    RUN(rig, offsets, &call);
    CHECK_EQ(part.status, ST_OK);
    return part.offset;
}

static void check_searches(struct rig *rig, const struct shown_log *log) {
    for (int i = 0; i < 100; i++) {
        const uint64_t wanted_us = log->times_us[roll(log->count)] + (uint64_t)roll(3) - 1;
        int first = 0;
        while (first < log->count && log->times_us[first] < wanted_us)
            first++;
        CHECK_EQ(found_at(rig, wanted_us), first < log->count ? log->offsets[first] : -1);
    }
}

TEST_COSTLY(a_search_finds_the_first_batch_that_is_late_enough_also_after_a_restart) {
    static const int64_t kafka_percents[] = {0, 10, 50, 90, 100};
    for (size_t i = 0; i < COUNT_OF(kafka_percents); i++) {
        struct rig rig;
        struct shown_log log = {0};
        const char *dir = test_dir();
        dice = i;

        rig_open(&rig, dir, false);
        make_topic(&rig, "orders", 1);
        append_some(&rig, &log, BATCHES / 2, kafka_percents[i]);
        check_searches(&rig, &log);
        rig_close(&rig);

        rig_open(&rig, dir, false);
        append_some(&rig, &log, BATCHES / 2, kafka_percents[i]);
        check_searches(&rig, &log);
        rig_close(&rig);
    }
}

static int make_old(const char *path, const struct stat *, int, struct FTW *) {
    return utimensat(AT_FDCWD, path, (const struct timespec[]){{1, 0}, {1, 0}}, 0);
}

TEST(batches_are_found_in_a_copy_that_has_lost_the_times_of_its_files) {
    struct rig rig;
    struct shown_log log = {0};
    const char *dir = test_dir();
    rig_open(&rig, dir, false);
    make_topic(&rig, "orders", 1);
    append_some(&rig, &log, 40, 50);
    append_records(&rig, "orders", 0, 1, 10, 1);
    rig_close(&rig);

    CHECK_EQ(nftw(dir, make_old, 8, FTW_PHYS), 0);
    rig_open(&rig, dir, false);
    check_searches(&rig, &log);
    rig_close(&rig);
}

static int remove_index(const char *path, const struct stat *, int, struct FTW *) {
    return strstr(path, ".idx") ? unlink(path) : 0;
}

/* How often the search for an Iggy batch pauses in the log at dir, which must have one at this offset. */
static int pauses_count(const char *dir, int64_t offset) {
    struct rig rig;
    rig_open(&rig, dir, false);
    struct embedded *b = embedded_of(rig.backend);
    struct topic *t = store_topic_find(b->store, b->stream, STR("orders"));
    const struct store_search wanted = {0, INT64_MAX, INT64_MIN, STORE_FORMAT_IGGY};
    struct store_read data = {0};
    int64_t found = -1;

    int count = 0;
    while (partition_search(topic_partition(t, 0), &wanted, &found, &data) == ST_AGAIN)
        count++;
    CHECK_EQ(found, offset);

    store_read_release(&data);
    topic_unref(t);
    rig_close(&rig);
    return count;
}

TEST_COSTLY(a_search_reads_kafka_batches_in_steps_unless_their_index_has_the_hint) {
    struct rig rig;
    const char *dir = test_dir();
    rig_open(&rig, dir, false);
    make_topic(&rig, "orders", 1);
    for (int i = 0; i < 140; i++)
        append_records(&rig, "orders", 0, 1, 500000, TIMESTAMP_MS);
    const int64_t offset = append_messages(&rig, 0, &(uint64_t){ORIGIN_US}, 1);
    rig_close(&rig);
    CHECK_EQ(pauses_count(dir, offset), 0);

    CHECK_EQ(nftw(dir, remove_index, 8, FTW_PHYS), 0);
    CHECK_EQ(pauses_count(dir, offset), 1);
}

/* Whether the message of a stopped rig survives a check of retention that lies later_ms ahead. */
static bool is_kept(struct rig *rig, int64_t later_ms) {
    struct embedded *b = embedded_of(rig->backend);
    struct topic *t = store_topic_find(b->store, b->stream, STR("orders"));
    struct partition *p = topic_partition(t, 0);
    const struct store_retention keep = {.ms = HOUR_MS, .bytes = -1, .appended_ms = append_time_at};
    int32_t dropped = 0;

    CHECK_EQ(partition_retain(p, &keep, clock_wall_ms() + later_ms, &dropped), ST_OK);
    const bool has_messages = partition_start(p) < partition_end(p);
    topic_unref(t);
    return has_messages;
}

TEST(an_iggy_batch_expires_by_its_append_and_a_kafka_batch_after_it_by_its_timestamp) {
    static const struct {
        int64_t origin_ms, kafka_ms, kept_ms, gone_ms; /* kafka_ms 0: no Kafka batch */
    } rows[] = {
        {-48 * HOUR_MS, 0, HOUR_MS / 2, 2 * HOUR_MS},
        {48 * HOUR_MS, 0, HOUR_MS / 2, 2 * HOUR_MS},
        {-48 * HOUR_MS, -48 * HOUR_MS, HOUR_MS / 2, 2 * HOUR_MS},
        {48 * HOUR_MS, -48 * HOUR_MS, HOUR_MS / 2, 2 * HOUR_MS},
        {48 * HOUR_MS, HOUR_MS * 3 / 4, HOUR_MS * 3 / 2, 2 * HOUR_MS},
    };

    for (size_t run = 0; run < 2 * COUNT_OF(rows); run++) {
        const size_t i = run / 2;
        const char *dir = test_dir();
        struct rig rig;
        rig_open(&rig, dir, false);
        make_topic(&rig, "orders", 1);
        append_messages(&rig, 0, &(uint64_t){(uint64_t)(clock_wall_ms() + rows[i].origin_ms) * 1000}, 1);
        if (rows[i].kafka_ms)
            append_records(&rig, "orders", 0, 1, 10, clock_wall_ms() + rows[i].kafka_ms);

        if (run % 2) { /* as in a backup, no index shows the formats */
            rig_close(&rig);
            CHECK_EQ(nftw(dir, remove_index, 8, FTW_PHYS), 0);
            rig_open(&rig, dir, false);
        }
        rig_stop(&rig);

        CHECK(is_kept(&rig, rows[i].kept_ms));
        CHECK(!is_kept(&rig, rows[i].gone_ms));
        rig_release(&rig);
    }
}
