#include "store/partition_state.h"

#include "testing/test.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "store/batch_header.h"
#include "store/core/file.h"
#include "store/log_fixture_test.h"
#include "store/store_impl.h"

#define MIB         ((int64_t)1 << 20)
#define SIZE        100
#define STORED      ((int64_t)SIZE + BATCH_HEADER_BYTES)
#define STATE_BYTES 8

static const struct store_retention least = {.ms = -1, .bytes = 0};

static enum status end_as_state(struct partition *p, struct store_state *out) {
    *out =
        (struct store_state){.offset = partition_end(p), .bytes = mem_take(STATE_BYTES), .len = STATE_BYTES};
    if (!out->bytes)
        return ST_NO_MEMORY;

    memcpy(out->bytes, &out->offset, STATE_BYTES);
    return ST_OK;
}

static struct log open_with_state(const char *dir, int64_t segment_bytes) {
    struct log l = log_open(dir, segment_bytes);
    l.s->env.settings.user_state = end_as_state;
    CHECK_EQ(partition_open(l.p, NULL), ST_OK);
    return l;
}

/* Restart, and return the offset of the state. len: the expected one. */
static int64_t loaded_offset(struct log *l, size_t len, bool is_damaged) {
    struct store_state state;
    log_close(l);
    *l = open_with_state(l->dir, 4 * STORED);

    CHECK_EQ(partition_state_load(l->p, &state), ST_OK);
    CHECK(state.len == len && state.is_damaged == is_damaged);
    CHECK(len == 0 || memcmp(state.bytes, &state.offset, STATE_BYTES) == 0);
    mem_free(state.bytes);
    return state.offset;
}

TEST(a_saved_state_replaces_the_earlier_one_and_syncs_its_batches) {
    struct log l = open_with_state(log_dir(), 4 * STORED);
    for (int64_t end = 3; end <= 9; end += 3) {
        log_append_many(&l, 3, SIZE);
        CHECK(partition_state_lag_bytes(l.p) >= 3 * STORED);
        CHECK_EQ(partition_state_save(l.p), ST_OK);
        CHECK(partition_unsynced_bytes(l.p) == 0 && partition_state_lag_bytes(l.p) == 0);

        CHECK_EQ(file_bytes(log_file(l.dir, end - 3, "producers")), -1);
        CHECK_EQ(loaded_offset(&l, STATE_BYTES, false), end);
    }
    log_close(&l);
}

TEST(no_segment_is_removed_before_a_state_covers_it) {
    for (int way = 0; way < 3; way++) {
        struct log l = open_with_state(log_dir(), 4 * STORED);
        int32_t dropped;
        int64_t start;
        log_append_many(&l, 10, SIZE);

        CHECK_EQ(way == 0   ? partition_retain(l.p, &least, 0, &dropped)
                 : way == 1 ? partition_trim(l.p, 8, &start)
                            : partition_drop(l.p, 2, &dropped),
                 ST_OK);
        CHECK_EQ(partition_stored_start(l.p), 8);
        CHECK_EQ(loaded_offset(&l, STATE_BYTES, false), 10);
        log_close(&l);
    }
}

TEST(a_state_that_cannot_be_written_keeps_segments_unless_the_disk_is_full) {
    struct log l = open_with_state(log_dir(), 4 * STORED);
    int32_t dropped;
    log_append_many(&l, 10, SIZE);

    file_fail_at(FILE_WRITE, 1, EIO);
    CHECK_EQ(partition_retain(l.p, &least, 0, &dropped), ST_IO);
    CHECK_EQ(dropped, 0);
    file_fail_at(FILE_WRITE, 1, ENOSPC);
    CHECK_EQ(partition_retain(l.p, &least, 0, &dropped), ST_OK);
    CHECK_EQ(dropped, 2);
    file_fail_at(FILE_WRITE, 0, 0);

    CHECK_EQ(partition_state_lag_bytes(l.p), INT64_MAX);
    log_close(&l);
}

TEST_COSTLY(any_changed_or_missing_byte_of_a_state_is_noticed_and_the_next_save_mends_it) {
    struct log l = open_with_state(log_dir(), 4 * STORED);
    log_append_many(&l, 10, SIZE);
    CHECK_EQ(partition_state_save(l.p), ST_OK);

    const int64_t bytes = file_bytes(log_file(l.dir, 10, "producers"));
    for (int64_t at = 0; at < 2 * bytes; at++) {
        if (test_skips(at % bytes, bytes, 4))
            continue;

        if (at < bytes)
            file_flip(log_file(l.dir, 10, "producers"), at);
        else
            CHECK_EQ(truncate(log_file(l.dir, 10, "producers"), at - bytes), 0);

        CHECK_EQ(loaded_offset(&l, 0, true), 0);
        CHECK_EQ(partition_state_lag_bytes(l.p), INT64_MAX);
        CHECK_EQ(partition_state_save(l.p), ST_OK);
    }
    CHECK_EQ(loaded_offset(&l, STATE_BYTES, false), 10);
    log_close(&l);
}

TEST(a_state_beyond_the_end_of_the_log_is_deleted) {
    struct log l = open_with_state(log_dir(), 4 * STORED);
    log_append_many(&l, 3, SIZE);
    CHECK_EQ(partition_state_save(l.p), ST_OK);
    log_close(&l);

    CHECK_EQ(unlink(log_file(l.dir, 0, "idx")), 0);
    CHECK_EQ(truncate(log_file(l.dir, 0, "log"), STORED), 0);
    l = open_with_state(l.dir, 4 * STORED);
    log_append_many(&l, 2, SIZE);

    CHECK_EQ(loaded_offset(&l, 0, false), 0);
    log_close(&l);
}

TEST(a_log_whose_state_was_deleted_is_not_read_as_an_older_one) {
    struct store_state loaded;
    struct log l = open_with_state(log_dir(), 60 * MIB);
    log_append_many(&l, 41, (int32_t)MIB - BATCH_HEADER_BYTES);
    CHECK_EQ(partition_state_save(l.p), ST_OK);
    log_close(&l);

    CHECK_EQ(unlink(log_file(l.dir, 0, "idx")), 0);
    CHECK_EQ(truncate(log_file(l.dir, 0, "log"), 40 * MIB), 0);
    l = open_with_state(l.dir, 60 * MIB);

    CHECK_EQ(partition_state_load(l.p, &loaded), ST_OK);
    CHECK(loaded.offset == 0 && loaded.len == 0 && !loaded.is_damaged);
    CHECK_EQ(partition_state_lag_bytes(l.p), INT64_MAX);
    log_close(&l);
}

TEST_COSTLY(without_a_saved_state_a_whole_log_is_read_but_of_an_older_program_only_the_end) {
    for (int64_t segment_bytes = 30 * MIB; segment_bytes <= 60 * MIB; segment_bytes *= 2) {
        struct log l = open_with_state(log_dir(), segment_bytes);
        log_append_many(&l, 40, (int32_t)MIB - BATCH_HEADER_BYTES);
        CHECK_EQ(loaded_offset(&l, 0, false), 0);

        CHECK_EQ(unlink(log_file(l.dir, 0, "producers")), 0);
        CHECK_EQ(loaded_offset(&l, 0, false), 8);
        log_close(&l);
    }
}

static void append_40_mib_after_a_sync(struct log *l) {
    log_append_many(l, 1, SIZE);
    CHECK_EQ(partition_sync(l->p), ST_OK);
    log_append_many(l, 40, (int32_t)MIB - BATCH_HEADER_BYTES);
}

TEST_COSTLY(a_power_cut_that_keeps_unsynced_batches_but_not_the_empty_state_does_not_shorten_the_load) {
    const char *dir = log_dir();
    log_crash(dir, 60 * MIB, append_40_mib_after_a_sync);

    struct log l = open_with_state(dir, 60 * MIB);
    CHECK_EQ(loaded_offset(&l, 0, false), 0);
    log_close(&l);
}

static struct log inherited; /* by the child of as_nobody */

static bool loads_from_the_beginning(const char *dir) {
    struct store_state state;
    inherited.s->env.settings.user_state = end_as_state;
    return partition_open(inherited.p, NULL) == ST_OK && file_bytes(log_file(dir, 0, "producers")) < 0 &&
           partition_state_load(inherited.p, &state) == ST_OK && state.offset == 0;
}

TEST_COSTLY(a_start_that_cannot_create_the_empty_state_does_not_shorten_the_load) {
    const char *dir = log_dir();
    log_crash(dir, 60 * MIB, append_40_mib_after_a_sync);
    inherited = log_open(dir, 60 * MIB);

    static const char *const folders[] = {".", "topics", "topics/1", "topics/1/1", "topics/1/1/0"};
    for (size_t i = 0; i < COUNT_OF(folders); i++)
        CHECK_EQ(fchmodat(inherited.s->env.dir_fd, folders[i], 0555, 0), 0);
    CHECK(chmod(log_file(dir, 0, "log"), 0666) == 0 && chmod(log_file(dir, 0, "idx"), 0666) == 0);
    const bool has_loaded = as_nobody(loads_from_the_beginning, dir);

    for (size_t i = 0; i < COUNT_OF(folders); i++)
        CHECK_EQ(fchmodat(inherited.s->env.dir_fd, folders[i], 0755, 0), 0);
    CHECK(has_loaded);
    log_close(&inherited);
}

TEST(the_lag_of_a_state_does_not_count_a_closed_segment_whole) {
    struct log l = open_with_state(log_dir(), MIB);
    struct log other = {.t = fixture_topic(l.s, "other", 1)};
    other.p = topic_partition(other.t, 0);
    log_append_many(&l, 10, SIZE);
    CHECK_EQ(partition_state_save(l.p), ST_OK);

    log_append_many(&l, 1, SIZE);
    log_append_many(&other, 1, SIZE); /* the fixture keeps one active segment open */
    CHECK_EQ(partition_state_lag_bytes(l.p), STORED);
    topic_unref(other.t);
    log_close(&l);
}
