/* When segments are sealed by age, and which ones retention deletes. */
#include "testing/test.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "store/batch_header.h"
#include "store/log_fixture_test.h"

#define MIB (1024 * 1024)

/* A store whose segments age, on the fixture's clock. */
static struct log open_aging(const char *dir, int64_t segment_ms) {
    struct log l = {.dir = dir};
    struct store_error error;
    struct store_settings settings = fixture_settings(dir, MIB);
    struct store_topic_new want = {.stream = STR("kafka"), .name = STR("t"), .partitions_count = 1};
    settings.segment_ms = segment_ms;
    CHECK_EQ(store_open(&settings, &l.s, &error), ST_OK);
    CHECK_EQ(store_stream_ensure(l.s, STR("kafka")), ST_OK);
    enum status st = store_topic_create(l.s, &want, &l.t);
    if (st)
        l.t = store_topic_find(l.s, STR("kafka"), STR("t"));
    l.p = topic_partition(l.t, 0);
    return l;
}

TEST(a_segment_is_sealed_when_its_first_batch_is_too_old_also_after_a_restart) {
    const char *dir = log_dir();
    int32_t dropped;
    struct store_retention keep = {.ms = -1, .bytes = -1};
    fixture_wall_ms = 1000000;
    struct log l = open_aging(dir, 1000);
    log_append_many(&l, 2, 10);
    fixture_wall_ms += 1000;
    log_append_many(&l, 1, 10);
    fixture_wall_ms += 1;
    log_append_many(&l, 1, 10);
    CHECK_EQ(file_bytes(log_file(dir, 3, "log")), 10 + BATCH_HEADER_BYTES);
    log_close(&l);
    fixture_wall_ms += 1000;
    l = open_aging(dir, 1000);
    CHECK_EQ(partition_retain(l.p, &keep, fixture_wall_ms, &dropped), ST_OK);
    CHECK_EQ(file_bytes(log_file(dir, 4, "log")), -1);
    CHECK_EQ(partition_retain(l.p, &keep, fixture_wall_ms + 1, &dropped), ST_OK);
    CHECK_EQ(file_bytes(log_file(dir, 4, "log")), 0);
    CHECK_EQ(partition_retain(l.p, &keep, fixture_wall_ms + 5000, &dropped),
             ST_OK); /* an empty one isn't old */
    CHECK_EQ(partition_end(l.p), 4);
    log_append_many(&l, 1, 10);
    log_check_all(&l, 0, 5, 10);
    log_close(&l);
}

static void set_limits(struct log *l, const char *segment_bytes, const char *segment_ms) {
    struct store_setting items[] = {{(char *)(uintptr_t) "segment.bytes", (char *)(uintptr_t)segment_bytes},
                                    {(char *)(uintptr_t) "segment.ms", (char *)(uintptr_t)segment_ms}};
    const struct store_topic_settings settings = {items, segment_bytes ? 2 : 0, topic_settings_version(l->t)};
    CHECK_EQ(store_topic_set(l->s, l->t, &settings), ST_OK);
}

TEST(the_settings_of_a_topic_say_when_its_segments_are_sealed) { /* D9-9 */
    const char *dir = log_dir();
    fixture_wall_ms = 1000000;
    struct log l = open_aging(dir, 1000);
    set_limits(&l, "300", "5000");
    log_append_many(&l, 3, 100);
    CHECK_EQ(partition_segments_count(l.p), 2);
    fixture_wall_ms += 5000;
    log_append_many(&l, 1, 10);
    CHECK_EQ(partition_segments_count(l.p), 2);
    log_close(&l);
    l = open_aging(dir, 1000);
    fixture_wall_ms += 1;
    log_append_many(&l, 1, 10);
    CHECK_EQ(partition_segments_count(l.p), 3);
    set_limits(&l, NULL, NULL);
    log_append_many(&l, 5, 100);
    CHECK_EQ(partition_segments_count(l.p), 3);
    fixture_wall_ms += 1001;
    log_append_many(&l, 1, 10);
    CHECK_EQ(partition_segments_count(l.p), 4);
    log_close(&l);
}

/* ---- retention ---- */

TEST(a_quiet_partition_is_emptied_when_its_newest_record_has_expired) { /* D9-9 */
    const char *dir = log_dir();
    int32_t dropped;
    const struct store_retention keep = {.ms = 100, .bytes = -1};
    struct log l = log_open(dir, MIB);
    for (int i = 0; i < 3; i++)
        CHECK_EQ(log_append(&l, 1, 100, 1000 + i), ST_OK);
    CHECK_EQ(partition_retain(l.p, &keep, 1102, &dropped), ST_OK);
    CHECK_EQ(partition_start(l.p), 0);
    CHECK_EQ(partition_retain(l.p, &keep, 1103, &dropped), ST_OK);
    CHECK_EQ(dropped, 1);
    for (int round = 0; round < 2; round++) {
        CHECK_EQ(partition_open(l.p, NULL), ST_OK);
        CHECK_EQ(partition_start(l.p), 3);
        CHECK_EQ(partition_end(l.p), 3);
        CHECK_EQ(partition_retain(l.p, &keep, 5000, &dropped), ST_OK);
        CHECK_EQ(dropped, 0); /* an empty segment stays */
        log_close(&l);
        l = log_open(dir, MIB);
    }
    log_append_many(&l, 1, 100);
    log_check_all(&l, 3, 4, 100);
    log_close(&l);
}

TEST(retention_by_bytes_drops_the_oldest_while_the_rest_is_not_smaller) {
    const char *dir = log_dir();
    int64_t segment = 10 * (1000 + BATCH_HEADER_BYTES);
    int32_t dropped;
    struct store_read r;
    struct log l = log_open(dir, segment);
    log_append_many(&l, 45, 1000);
    struct store_retention keep = {.ms = -1, .bytes = segment * 2 + segment / 2};
    CHECK_EQ(partition_retain(l.p, &keep, 0, &dropped), ST_OK);
    CHECK_EQ(dropped, 2);
    CHECK_EQ(partition_start(l.p), 20);
    CHECK_EQ(file_bytes(log_file(dir, 10, "log")), -1);
    CHECK_EQ(file_bytes(log_file(dir, 10, "idx")), -1);
    CHECK_EQ(partition_read(l.p, 19, 1, true, &r), ST_OUT_OF_RANGE);
    log_check_all(&l, 20, 45, 1000);
    keep.bytes = 0;
    CHECK_EQ(partition_retain(l.p, &keep, 0, &dropped), ST_OK);
    CHECK_EQ(dropped, 2); /* never the active one */
    CHECK_EQ(partition_start(l.p), 40);
    log_close(&l);
    l = log_open(dir, segment);
    CHECK_EQ(log_check(&l, 40, 1000), ST_OK);
    CHECK_EQ(partition_start(l.p), 40);
    CHECK_EQ(partition_end(l.p), 45);
    log_close(&l);
}

/* D9-9: by the greatest timestamp in a segment. */
TEST(retention_by_time_drops_segments_whose_newest_batch_is_too_old) {
    const char *dir = log_dir();
    int64_t segment = 10 * (100 + BATCH_HEADER_BYTES);
    int32_t dropped;
    struct store_retention keep = {.ms = 100, .bytes = -1};
    struct log l = log_open(dir, segment);
    for (int i = 0; i < 35; i++)
        CHECK_EQ(log_append(&l, 1, 100, i == 15 ? 5000 : 1000 + i), ST_OK);
    for (int round = 0; round < 2; round++) { /* from memory, then from the files */
        CHECK_EQ(partition_retain(l.p, &keep, 1000 + 9 + 100, &dropped), ST_OK);
        CHECK_EQ(dropped, 0);
        log_close(&l);
        l = log_open(dir, segment);
    }
    CHECK_EQ(partition_retain(l.p, &keep, 1000 + 9 + 101, &dropped), ST_OK);
    CHECK_EQ(dropped, 1);
    CHECK_EQ(partition_retain(l.p, &keep, 4000, &dropped), ST_OK);
    CHECK_EQ(dropped, 0); /* the second has 5000, and the third waits for it */
    CHECK_EQ(partition_retain(l.p, &keep, 5101, &dropped), ST_OK);
    CHECK_EQ(dropped, 3);
    CHECK_EQ(partition_start(l.p), 35);
    log_close(&l);
}

TEST(a_segment_without_timestamps_is_as_old_as_its_file) {
    const char *dir = log_dir();
    int32_t dropped;
    struct store_retention keep = {.ms = 100000, .bytes = -1};
    struct log l = log_open(dir, 150);
    CHECK_EQ(log_append(&l, 1, 100, -1), ST_OK);
    CHECK_EQ(log_append(&l, 1, 100, INT64_MIN), ST_OK);
    CHECK_EQ(log_append(&l, 1, 100, -1), ST_OK);
    struct timespec times[2] = {{.tv_sec = 5000}, {.tv_sec = 5000}};
    CHECK_EQ(utimensat(AT_FDCWD, log_file(dir, 0, "log"), times, 0), 0);
    CHECK_EQ(partition_retain(l.p, &keep, 5000 * 1000 + 100000, &dropped), ST_OK);
    CHECK_EQ(dropped, 0);
    CHECK_EQ(partition_retain(l.p, &keep, 5000 * 1000 + 100001, &dropped), ST_OK);
    CHECK_EQ(dropped, 1);
    CHECK_EQ(partition_start(l.p), 1);
    log_close(&l);
}

TEST(a_reader_may_finish_what_retention_takes_away) {
    const char *dir = log_dir();
    int32_t dropped;
    struct store_read r;
    struct store_retention keep = {.ms = -1, .bytes = 0};
    struct log l = log_open(dir, 10 * (1000 + BATCH_HEADER_BYTES));
    log_append_many(&l, 15, 1000);
    CHECK_EQ(partition_read(l.p, 0, MIB, true, &r), ST_OK);
    CHECK_EQ(partition_retain(l.p, &keep, 0, &dropped), ST_OK);
    CHECK_EQ(dropped, 1);
    CHECK_EQ(r.bytes, 10000);
    CHECK(payload_is(r.runs[0].bytes.ptr, 0, 1000));
    store_read_release(&r);
    log_close(&l);
}
