/* Leader epochs and committed offsets across crashes that lose the end of the log. */
#include "store/epochs.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "store/batch_header.h"
#include "store/core/file.h"
#include "store/log_fixture_test.h"
#include "store/store_impl.h"
#include "store/store_offsets.h"
#include "testing/test.h"

#define SEGMENT_BYTES (1 << 20)
#define PAYLOAD_BYTES 10

static void append_ten(struct log *l) {
    log_append_many(l, 10, PAYLOAD_BYTES);
}

static void keep_records(const char *dir, int64_t count) {
    CHECK_EQ(truncate(log_file(dir, 0, "log"), count * (BATCH_HEADER_BYTES + PAYLOAD_BYTES)), 0);
}

/* Returns the offset that was stored. */
static int64_t commit(struct log *l, int64_t offset, int32_t epoch) {
    struct store_offset o = {
        .owner = STR("kg"), .topic = topic_info(l->t)->id, .offset = offset, .leader_epoch = epoch};
    CHECK_EQ(store_offset_check(l->s, l->p, &o), ST_OK);
    CHECK_EQ(store_offsets_set(l->s, &o, 1), ST_OK);
    return o.offset;
}

static int64_t committed(struct log *l) {
    struct store_offset o;
    CHECK_EQ(store_offset_get(l->s, STR("kg"), &topic_info(l->t)->id, 0, NULL, &o), ST_OK);
    return o.offset;
}

static void append_ten_and_commit(struct log *l) {
    append_ten(l);
    commit(l, 10, 0);
}

TEST(a_second_power_cut_can_end_an_epoch_earlier_than_the_first) {
    const char *dir = log_dir();
    log_crash(dir, SEGMENT_BYTES, append_ten);
    log_crash(dir, SEGMENT_BYTES, append_ten);
    keep_records(dir, 4);
    log_crash(dir, SEGMENT_BYTES, append_ten);

    for (int start = 0; start < 2; start++) {
        struct log l = log_open(dir, SEGMENT_BYTES);
        append_ten(&l);
        CHECK_EQ(store_leader_epoch(l.s), 3);
        CHECK_EQ(partition_epoch_end(l.p, 0), 4);
        CHECK_EQ(partition_epoch_end(l.p, 1), 4);
        CHECK_EQ(partition_epoch_end(l.p, 2), 14);
        CHECK_EQ(partition_epoch_at(l.p, 3), 0);
        CHECK_EQ(partition_epoch_at(l.p, 4), 2);
        CHECK_EQ(partition_epoch_at(l.p, 14), 3);
        log_close(&l);
    }
}

static enum status add_name(void *epochs, int, const char *name) {
    return epochs_add_name(epochs, name);
}

TEST(a_partition_keeps_the_files_of_its_latest_epochs_only) {
    const char *dir = log_dir();
    int fd = -1;
    CHECK_EQ(file_open(AT_FDCWD, dir, O_RDONLY | O_DIRECTORY, &fd), ST_OK);

    for (int32_t epoch = 1; epoch <= EPOCHS_MAX + 3; epoch++) {
        struct epochs e = {0};
        CHECK_EQ(file_each_name(fd, ".", add_name, &e), ST_OK);
        CHECK_EQ(e.count, epoch <= EPOCHS_MAX ? epoch - 1 : EPOCHS_MAX);
        CHECK_EQ(epochs_settle(&e, epoch, epoch), ST_OK);
        CHECK_EQ(epochs_end(&e, epoch - 1, 1000), epoch);
        CHECK_EQ(epochs_save(&e, fd, "."), ST_OK);
        epochs_release(&e);
    }
    file_close(&fd);
}

TEST(no_record_is_appended_before_the_start_of_its_epoch_is_durable) {
    const char *dir = log_dir();
    log_crash(dir, SEGMENT_BYTES, append_ten);
    struct log l = log_open(dir, SEGMENT_BYTES);
    CHECK_EQ(partition_open(l.p, NULL), ST_OK);

    file_fail_at(FILE_SYNC, 1, EIO);
    CHECK_EQ(log_append(&l, 1, PAYLOAD_BYTES, 0), ST_IO);
    file_fail_at(FILE_SYNC, 0, 0);
    CHECK_EQ(partition_end(l.p), 10);
    append_ten(&l);
    log_close(&l);
}

TEST(a_partition_stays_closed_until_its_commits_are_moved_back) {
    for (int restarts = 0; restarts < 2; restarts++) {
        struct log l = {.dir = log_dir()};
        struct store_error error;
        const struct store_settings settings = fixture_settings(l.dir, SEGMENT_BYTES);
        log_crash(l.dir, SEGMENT_BYTES, append_ten_and_commit);
        keep_records(l.dir, 4);

        file_fail_at(FILE_WRITE, 2, ENOSPC); /* after the lock file */
        CHECK_EQ(store_open(&settings, &l.s, &error), ST_OK);
        file_fail_at(FILE_WRITE, 0, 0);
        l.t = store_topic_in(l.s, 1, STR("t"));
        l.p = topic_partition(l.t, 0);
        CHECK(!partition_is_open(l.p));

        if (restarts) {
            const char *dir = l.dir;
            log_close(&l);
            l = log_open(dir, SEGMENT_BYTES);
        }
        append_ten(&l);
        CHECK_EQ(committed(&l), 4);
        log_close(&l);
    }
}

TEST(a_position_among_lost_records_is_committed_as_the_first_new_record) {
    const char *dir = log_dir();
    log_crash(dir, SEGMENT_BYTES, append_ten_and_commit);
    keep_records(dir, 4);
    struct log l = log_open(dir, SEGMENT_BYTES);
    CHECK_EQ(commit(&l, 10, -1), 4);

    append_ten(&l);
    CHECK_EQ(commit(&l, 10, 0), 4);
    CHECK_EQ(commit(&l, 3, 0), 3);
    CHECK_EQ(commit(&l, 10, 1), 10);
    CHECK_EQ(commit(&l, 10, -1), 10);

    l.s->stale_commits_until_ms = 0;
    CHECK_EQ(commit(&l, 10, 0), 10);
    log_close(&l);
}

static void sync_ten(struct log *l) {
    append_ten(l);
    CHECK_EQ(partition_sync(l->p), ST_OK);
}

TEST(after_a_kill_a_client_may_commit_new_records_with_an_old_epoch) {
    const char *dir = log_dir();
    log_crash(dir, SEGMENT_BYTES, sync_ten);
    struct log l = log_open(dir, SEGMENT_BYTES);
    append_ten(&l);
    CHECK_EQ(commit(&l, 15, 0), 15);
    log_close(&l);
}

static void sync_the_segment_but_not_all_folders(struct log *l) {
    append_ten(l);
    file_fail_at(FILE_SYNC, 3, EIO);
    CHECK_EQ(partition_sync(l->p), ST_IO);
}

TEST(folders_that_a_crash_has_left_unsynced_are_synced_by_the_next_run) {
    const char *dir = log_dir();
    log_crash(dir, SEGMENT_BYTES, sync_the_segment_but_not_all_folders);
    struct log l = log_open(dir, SEGMENT_BYTES);
    CHECK_EQ(partition_open(l.p, NULL), ST_OK);
    CHECK(partition_sync_blocks_appends(l.p));
    log_close(&l);
}
