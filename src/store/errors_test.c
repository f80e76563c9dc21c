/* Each test makes a file call fail, and then uses the store further or restarts it. */
#include "testing/test.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/resource.h>
#include <unistd.h>

#include "store/batch_header.h"
#include "store/core/file.h"
#include "store/log_fixture_test.h"
#include "store/partition.h"
#include "store/store_offsets.h"

#define MIB    ((int64_t)1 << 20)
#define STORED ((int64_t)4096)
#define SIZE   ((int32_t)STORED - BATCH_HEADER_BYTES)

/* ---- lost pages ---- */

static void append_after_sync(struct log *l) {
    log_append_many(l, 2, SIZE);
    CHECK_EQ(partition_sync(l->p), ST_OK);
    log_append_many(l, 18, SIZE);
}

/* What a reader finds when the kernel has dropped the pages of a batch that it could not write. */
static void lose_batch(const char *dir, int64_t offset) {
    static const uint8_t zeros[STORED];
    file_put(log_file(dir, 0, "log"), offset * STORED, zeros, sizeof zeros);
}

static void expect_end_after_restart(struct log *l, int64_t end) {
    log_close(l);
    *l = log_open(l->dir, MIB);
    CHECK_EQ(partition_open(l->p, NULL), ST_OK);
    CHECK_EQ(partition_end(l->p), end);

    log_append_many(l, 1, SIZE);
    CHECK_EQ(partition_sync(l->p), ST_OK);
    log_check_all(l, 0, end + 1, SIZE);
    log_close(l);
}

TEST(unsynced_bytes_of_an_earlier_run_are_not_synced_without_a_write) {
    const char *dir = log_dir();
    log_crash(dir, MIB, append_after_sync);
    struct log l = log_open(dir, MIB);
    CHECK_EQ(partition_open(l.p, NULL), ST_OK);

    file_fail_at(FILE_WRITE, 1, EIO);
    CHECK_EQ(partition_sync(l.p), ST_IO);
    file_fail_at(FILE_WRITE, 0, 0);

    CHECK(!partition_is_closed(l.p));
    CHECK_EQ(partition_sync(l.p), ST_OK);
    expect_end_after_restart(&l, 20);
}

TEST(pages_that_are_lost_after_the_start_fail_the_sync_and_the_next_start_cuts_there) {
    const char *dir = log_dir();
    log_crash(dir, MIB, append_after_sync);
    struct log l = log_open(dir, MIB);
    CHECK_EQ(partition_open(l.p, NULL), ST_OK);

    lose_batch(dir, 3);
    CHECK_EQ(partition_sync(l.p), ST_IO);
    CHECK(partition_write_failed(l.p));
    expect_end_after_restart(&l, 3);
}

TEST(pages_that_are_lost_with_a_failed_cut_are_not_trusted_by_the_next_start) {
    const char *dir = log_dir();
    log_crash(dir, MIB, append_after_sync);
    struct log l = log_open(dir, MIB);
    CHECK_EQ(partition_open(l.p, NULL), ST_OK);
    log_append_many(&l, 1, SIZE);

    /* The segment cannot grow by a whole batch, but the index can still be written. */
    struct rlimit before;
    CHECK_EQ(getrlimit(RLIMIT_FSIZE, &before), 0);
    const struct rlimit small = {21 * STORED + 100, before.rlim_max};
    CHECK(signal(SIGXFSZ, SIG_IGN) != SIG_ERR);

    file_fail_at(FILE_CUT, 1, ENOSPC);
    CHECK_EQ(setrlimit(RLIMIT_FSIZE, &small), 0);
    const enum status st = log_append(&l, 1, SIZE, 0);
    CHECK_EQ(setrlimit(RLIMIT_FSIZE, &before), 0);
    file_fail_at(FILE_CUT, 0, 0);
    CHECK_EQ(st, ST_NO_SPACE);

    lose_batch(dir, 3);
    expect_end_after_restart(&l, 3);
}

TEST(pages_that_are_lost_while_a_segment_is_closed_fail_its_sync) {
    struct log l = log_open(log_dir(), MIB);
    struct log other = {.t = fixture_topic(l.s, "other", 1)};
    other.p = topic_partition(other.t, 0);
    append_after_sync(&l);
    log_append_many(&other, 1, SIZE); /* the fixture keeps one active segment open */
    topic_unref(other.t);

    lose_batch(l.dir, 3);
    CHECK_EQ(partition_sync(l.p), ST_IO);
    expect_end_after_restart(&l, 3);
}

/* The first call is the sync beside appends, which has not yet got the lock back to close the partition. */
TEST(a_roll_fails_when_another_sync_of_its_segment_got_the_error) {
    struct log l = log_open(log_dir(), 20 * STORED);
    append_after_sync(&l);

    CHECK_EQ(segment_use(l.p->active, true), ST_OK);
    file_fail_at(FILE_SYNC, 1, EIO);
    CHECK_EQ(segment_sync(l.p->active, &l.p->marks.synced), ST_IO);
    file_fail_at(FILE_SYNC, 0, 0);
    segment_done(l.p->active);

    CHECK_EQ(log_append(&l, 1, SIZE, 0), ST_IO);
    CHECK_EQ(partition_segments_count(l.p), 1);
    log_close(&l);
}

/* ---- damage ---- */

TEST_COSTLY(a_changed_byte_in_the_last_batch_after_a_kill_is_damage) {
    for (int64_t at = 0; at < STORED; at += at < BATCH_HEADER_BYTES ? 8 : 1000) {
        const char *dir = log_dir();
        log_crash(dir, MIB, append_after_sync);
        file_flip(log_file(dir, 0, "log"), 19 * STORED + at);

        struct log l = log_open(dir, MIB);
        CHECK_EQ(partition_open(l.p, NULL), ST_CORRUPT);
        CHECK_EQ(file_bytes(log_file(dir, 0, "log")), 20 * STORED);
        log_close(&l);
    }
}

TEST(a_stop_writes_the_index_also_if_only_the_synced_position_has_moved) {
    struct index_marks marks;
    const char *dir = log_dir();
    log_crash(dir, MIB, append_after_sync);

    struct log l = log_open(dir, MIB);
    CHECK_EQ(partition_sync(l.p), ST_OK);
    log_close(&l);

    CHECK_EQ(index_load(AT_FDCWD, log_file(dir, 0, "idx"), 0, NULL, &marks), ST_OK);
    CHECK_EQ(marks.synced.position, 20 * STORED);
}

static void sync_and_note(struct log *l) {
    append_after_sync(l);
    CHECK_EQ(partition_sync(l->p), ST_OK);
    partition_note_synced(l->p);
}

TEST(the_last_sync_is_noted_so_that_a_power_cut_does_not_explain_damage_before_it) {
    const char *dir = log_dir();
    log_crash(dir, MIB, sync_and_note);
    file_flip(log_file(dir, 0, "log"), 20 * STORED - 1);

    struct log l = log_open(dir, MIB);
    l.p->env->boot++;
    CHECK_EQ(partition_open(l.p, NULL), ST_CORRUPT);
    log_close(&l);
}

/* ---- descriptors and clocks ---- */

TEST(a_lack_of_descriptors_fails_a_sync_but_does_not_close_the_partition) {
    struct rlimit usual;
    struct log l = log_open(log_dir(), MIB);
    log_append_many(&l, 1, SIZE);

    CHECK_EQ(getrlimit(RLIMIT_NOFILE, &usual), 0);
    CHECK_EQ(setrlimit(RLIMIT_NOFILE, &(struct rlimit){3, usual.rlim_max}), 0);
    const enum status st = partition_sync(l.p);
    CHECK_EQ(setrlimit(RLIMIT_NOFILE, &usual), 0);
    CHECK_EQ(st, ST_IO);

    log_append_many(&l, 1, SIZE);
    CHECK_EQ(partition_sync(l.p), ST_OK);
    log_close(&l);
}

TEST(a_segment_that_was_begun_in_the_future_ages_from_now_on) {
    static const struct store_retention all = {.ms = -1, .bytes = -1};
    const int64_t now_ms = fixture_wall_ms;
    int32_t dropped;
    struct log l = log_open(log_dir(), MIB);
    store_segment_defaults(l.s, MIB, 1000);

    fixture_wall_ms = now_ms + 1000000;
    log_append_many(&l, 1, SIZE);
    for (int64_t passed_ms = 1001; passed_ms >= 0; passed_ms -= 1001) {
        fixture_wall_ms = now_ms - passed_ms;
        CHECK_EQ(partition_retain(l.p, &all, fixture_wall_ms, &dropped), ST_OK);
        CHECK_EQ(partition_segments_count(l.p), passed_ms > 0 ? 1 : 2);
    }
    log_close(&l);
}

/* ---- cost ---- */

/* A step that went through the list from its beginning would crash at the segment that is taken out. */
TEST(a_step_of_a_search_by_time_does_not_visit_the_earlier_segments) {
    struct store_read found;
    int64_t offset = -1;
    struct log l = log_open(log_dir(), STORED);
    log_append_many(&l, 32, SIZE);

    struct segment *early = l.p->segments[3];
    l.p->segments[3] = NULL;
    CHECK_EQ(partition_find_time(l.p, 20, 31, &offset, &found), ST_OK);
    l.p->segments[3] = early;

    CHECK_EQ(offset, 31);
    store_read_release(&found);
    log_close(&l);
}

/* ---- committed offsets ---- */

static void commit(struct log *l, int32_t partition, int64_t offset) {
    const struct store_offset o = {.owner = STR("kg"),
                                   .topic = topic_info(l->t)->id,
                                   .partition = partition,
                                   .offset = offset,
                                   .kind = STORE_OFFSET_NEXT};
    CHECK_EQ(store_offsets_set(l->s, &o, 1), ST_OK);
}

/* -1: none. */
static int64_t committed(struct log *l, int32_t partition) {
    struct store_offset o;
    const struct uuid *id = &topic_info(l->t)->id;
    CHECK_EQ(store_offsets_check(l->s, id, partition), ST_OK);
    return store_offset_get(l->s, STR("kg"), id, partition, NULL, &o) ? -1 : o.offset;
}

TEST(a_partition_that_is_added_again_has_no_commit_of_the_removed_one) {
    struct log l = log_open(log_dir(), MIB);
    CHECK_EQ(store_topic_grow(l.s, l.t, 2), ST_OK);
    commit(&l, 1, 7);

    /* The catalog's writes succeed, and the removal of the commit does not reach the file. */
    int nth = 0;
    do
        file_fail_at(FILE_WRITE, ++nth, EIO);
    while (store_topic_shrink(l.s, l.t, 1) == ST_IO);
    CHECK_EQ(topic_partitions_count(l.t), 1);
    file_fail_at(FILE_WRITE, 0, 0);
    CHECK_EQ(store_topic_grow(l.s, l.t, 2), ST_OK);

    log_close(&l);
    l = log_open(l.dir, MIB);
    CHECK_EQ(committed(&l, 1), -1);
    log_close(&l);
}

static void commit_before_upkeep(struct log *l) {
    commit(l, 0, 0);
    store_upkeep(l->s);
}

TEST(after_upkeep_a_changed_byte_in_the_last_commit_is_damage) {
    char path[256];
    struct store *s;
    struct store_error error;
    const char *dir = log_dir();
    log_crash(dir, MIB, commit_before_upkeep);

    path_in(dir, "offsets.log", path);
    file_flip(path, 100);
    const struct store_settings settings = fixture_settings(dir, MIB);
    CHECK_EQ(store_open(&settings, &s, &error), ST_CORRUPT);
}

enum { MANY = 202 };

static void commit_lost_records(struct log *l) {
    CHECK_EQ(store_topic_grow(l->s, l->t, MANY), ST_OK);
    for (int32_t i = 0; i < MANY; i++)
        commit(l, i, 5);
}

TEST(a_start_leaves_most_partitions_closed_and_their_commits_move_back_before_they_are_read) {
    const char *dir = log_dir();
    log_crash(dir, MIB, commit_lost_records);
    struct log l = log_open(dir, MIB);

    for (int32_t i = MANY - 2; i < MANY; i++) {
        CHECK(!store_offsets_are_checked(l.s) && !partition_is_open(topic_partition(l.t, i)));
        CHECK_EQ(committed(&l, i), 0);
    }
    CHECK(store_offsets_are_checked(l.s));
    log_close(&l);
}
