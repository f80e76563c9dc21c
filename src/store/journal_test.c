/* The journal. A power cut is a crash, after which the segment is cut to the size that was synced. */
#include "testing/test.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <unistd.h>

#include "base/mem.h"
#include "store/batch_header.h"
#include "store/core/file.h"
#include "store/inspect/store_inspect.h"
#include "store/log_fixture_test.h"
#include "store/store_impl.h"

#define SEGMENT_BYTES ((int64_t)1 << 30)
#define SIZE          1000
#define STORED        (BATCH_HEADER_BYTES + SIZE)
#define LARGE         200000

/* ---- helpers ---- */

static enum status journal_one(struct log *l) {
    store_journal_begin(l->s);
    const enum status added = store_journal_add(l->s, l->p), committed = store_journal_commit(l->s);
    return added ? added : committed;
}

/* One synced batch, and a journal that is ready. */
static void begin_with(struct log *l, int32_t size) {
    log_append_many(l, 1, size);
    CHECK_EQ(partition_sync(l->p), ST_OK);

    (void)store_journal_takes(l->s, l->p);
    CHECK_EQ(store_journal_checkpoint(l->s), ST_OK);
    CHECK(store_journal_takes(l->s, l->p));
}

/* Batch 0 is synced. Then four blocks have two batches each. Batch 9 is only in the page cache. */
static void journal_nine(struct log *l) {
    begin_with(l, SIZE);
    for (int i = 0; i < 4; i++) {
        log_append_many(l, 2, SIZE);
        CHECK_EQ(journal_one(l), ST_OK);
    }
    log_append_many(l, 1, SIZE);
}

static void keep_bytes(const char *dir, int64_t bytes) {
    CHECK_EQ(truncate(log_file(dir, 0, "log"), bytes), 0);
}

static const char *nine_after_power_cut(void) {
    const char *dir = log_dir();
    log_crash(dir, SEGMENT_BYTES, journal_nine);
    keep_bytes(dir, STORED);
    return dir;
}

/* used_out, if not NULL: the path of the file that has blocks. Returns the bytes of all files. */
static int64_t find_files(const char *dir, char used_out[256]) {
    char pattern[256];
    glob_t found = {0};
    int64_t bytes = 0;
    path_in(dir, "journal-*", pattern);
    glob(pattern, 0, NULL, &found);

    for (size_t i = 0; i < found.gl_pathc; i++) {
        char first = 0;
        const int fd = open(found.gl_pathv[i], O_RDONLY | O_CLOEXEC);
        CHECK_EQ(read(fd, &first, 1), 1);
        close(fd);
        if (used_out && first != 0)
            snprintf(used_out, 256, "%s", found.gl_pathv[i]);
        bytes += file_bytes(found.gl_pathv[i]);
    }
    globfree(&found);
    return bytes;
}

static void flip_in_block(const char *dir, int block, int byte) {
    char path[256] = "";
    find_files(dir, path);
    file_flip(path, (int64_t)block * JOURNAL_PAGE_BYTES + byte);
}

static void check_has(const char *dir, int64_t end, int32_t size) {
    struct log l = log_open(dir, SEGMENT_BYTES);
    CHECK_EQ(partition_open(l.p, NULL), ST_OK);
    CHECK_EQ(partition_end(l.p), end);

    log_check_all(&l, 0, end, size);
    log_close(&l);
}

/* ---- the format ---- */

TEST(a_block_of_the_journal_has_these_bytes) {
    static const uint8_t golden[] = "IGKJ\1\0\0\0"
                                    "CHECKSUM"
                                    "\x3e\0\0\0\7\x10\0\0"
                                    "0123456789abcdef\3\0\0\0\4\1\0\0\5\0\0\0\1\0\0\0\2\0\0\0hi";
    struct journal_range range = {.segment_base = 0x100000005, .partition = 3, .position = 260, .bytes = 2};
    memcpy(range.topic.b, "0123456789abcdef", sizeof range.topic.b);
    const int32_t used = sizeof golden - 1;
    uint8_t block[JOURNAL_PAGE_BYTES];
    memset(block, 'h', sizeof block);
    block[used - 1] = 'i';

    journal_entry_write(block + JOURNAL_BLOCK_HEADER_BYTES, &range);
    journal_block_finish(block, used, 7, 4096);
    CHECK_MEM(block, golden, 8);
    CHECK_MEM(block + 16, golden + 16, sizeof golden - 16);
    CHECK_EQ(journal_block_used(block), used);

    CHECK(journal_block_is_good(block, used, 7, 4096));
    CHECK(!journal_block_is_good(block, used, 8, 4096));
    CHECK(!journal_block_is_good(block, used, 7, 8192));

    for (int32_t len = 0; len <= used - JOURNAL_BLOCK_HEADER_BYTES; len++) {
        struct bytes entries = {block + JOURNAL_BLOCK_HEADER_BYTES, len};
        struct journal_range found;
        CHECK_EQ(journal_entry_read(&entries, &found), len == used - JOURNAL_BLOCK_HEADER_BYTES);
    }
}

TEST(only_the_exact_name_is_that_of_a_journal_file) {
    uint64_t seed = 0;
    CHECK(journal_seed_of_name("journal-f0000000000000ab", &seed));
    CHECK_EQ(seed, 0xf0000000000000ab);

    CHECK(!journal_seed_of_name("journal-ab", &seed));
    CHECK(!journal_seed_of_name("journal-f0000000000000ab.bak", &seed));
    CHECK(!journal_seed_of_name("journal", &seed));
}

/* ---- writing ---- */

TEST(the_journal_has_no_files_until_it_is_needed_and_after_a_stop) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    CHECK(!store_journal_is_due(l.s));
    CHECK_EQ(store_journal_checkpoint(l.s), ST_OK);
    CHECK_EQ(find_files(l.dir, NULL), 0);

    journal_nine(&l);
    CHECK_EQ(find_files(l.dir, NULL), 2 << 20);
    CHECK(partition_is_journaled(l.p));

    log_close(&l);
    CHECK_EQ(find_files(l.dir, NULL), 0);
    check_has(l.dir, 10, SIZE);
}

TEST(the_journal_refuses_a_new_segment_and_a_large_range) {
    struct log l = log_open(log_dir(), (int64_t)3 * LARGE);
    begin_with(&l, SIZE);

    log_append_many(&l, 2, LARGE);
    CHECK(!store_journal_takes(l.s, l.p));
    CHECK_EQ(journal_one(&l), ST_UNAVAILABLE);

    log_append_many(&l, 1, LARGE);
    CHECK_EQ(partition_segments_count(l.p), 2);
    CHECK_EQ(journal_one(&l), ST_UNAVAILABLE);

    CHECK_EQ(partition_sync(l.p), ST_OK);
    log_append_many(&l, 1, LARGE);
    CHECK_EQ(journal_one(&l), ST_OK);
    log_close(&l);
}

TEST(the_journal_refuses_bytes_that_have_changed_in_the_segment) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    begin_with(&l, SIZE);
    log_append_many(&l, 1, SIZE);

    file_flip(log_file(l.dir, 0, "log"), 2 * STORED - 1);
    CHECK_EQ(journal_one(&l), ST_CORRUPT);
    log_close(&l);
}

TEST(a_full_journal_refuses_until_a_checkpoint_which_lets_it_grow) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    begin_with(&l, LARGE);
    do
        log_append_many(&l, 1, LARGE);
    while (journal_one(&l) == ST_OK);
    CHECK_EQ(partition_end(l.p), 1 + 4 + 4 + 1);

    CHECK(store_journal_is_due(l.s));
    CHECK_EQ(store_journal_checkpoint(l.s), ST_OK);
    CHECK(!store_journal_is_due(l.s));
    CHECK_EQ(partition_unsynced_bytes(l.p), 0);
    CHECK_EQ(find_files(l.dir, NULL), 4 << 20);

    log_append_many(&l, 1, LARGE);
    CHECK_EQ(journal_one(&l), ST_OK);
    log_close(&l);
}

TEST(a_partition_that_does_not_fit_waits_for_the_next_block_of_the_journal) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    struct topic *t = fixture_topic(l.s, "many", 6);
    for (int32_t i = 0; i < 6; i++) {
        l.p = topic_partition(t, i);
        begin_with(&l, SIZE);
        log_append_many(&l, 1, LARGE);
    }

    store_journal_begin(l.s);
    for (int32_t i = 0; i < 6; i++)
        CHECK_EQ(store_journal_add(l.s, topic_partition(t, i)), i < 5 ? ST_OK : ST_AGAIN);
    CHECK_EQ(store_journal_commit(l.s), ST_OK);

    CHECK(!partition_is_journaled(l.p));
    CHECK_EQ(journal_one(&l), ST_OK);
    topic_unref(t);
    log_close(&l);
}

static void fail_one_block(struct log *l) {
    begin_with(l, SIZE);
    log_append_many(l, 1, SIZE);
    file_fail_at(FILE_WRITE, 1, EIO);
    CHECK_EQ(journal_one(l), ST_IO);

    file_fail_at(FILE_WRITE, 0, 0);
    log_append_many(l, 1, SIZE);
    CHECK_EQ(journal_one(l), ST_OK);
}

TEST(the_next_block_of_the_journal_has_the_bytes_of_a_failed_one) {
    const char *dir = log_dir();
    log_crash(dir, SEGMENT_BYTES, fail_one_block);
    keep_bytes(dir, STORED);
    check_has(dir, 3, SIZE);
}

TEST(the_journal_stays_after_a_failed_sync_of_a_segment) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    journal_nine(&l);
    file_fail_at(FILE_SYNC, 1, EIO);
    CHECK_EQ(partition_sync(l.p), ST_IO);
    file_fail_at(FILE_SYNC, 0, 0);

    CHECK_EQ(journal_empty(l.s), ST_IO);
    log_close(&l);
    keep_bytes(l.dir, STORED);
    check_has(l.dir, 9, SIZE);
}

/* ---- after a crash ---- */

TEST_COSTLY(the_journal_restores_a_segment_that_was_cut_anywhere) {
    for (int64_t bytes = STORED; bytes < (int64_t)10 * STORED; bytes += STORED + 331) {
        const char *dir = log_dir();
        log_crash(dir, SEGMENT_BYTES, journal_nine);
        keep_bytes(dir, bytes);
        check_has(dir, 9, SIZE);
    }
}

TEST(the_journal_repairs_a_hole_and_keeps_later_batches) {
    const char *dir = log_dir();
    log_crash(dir, SEGMENT_BYTES, journal_nine);
    file_put(log_file(dir, 0, "log"), 4096, (uint8_t[4096]){0}, 4096);
    check_has(dir, 10, SIZE);
}

static void only_open(struct log *l) {
    CHECK_EQ(partition_open(l->p, NULL), ST_OK);
    CHECK_EQ(partition_end(l->p), 9);
    CHECK(!store_journal_takes(l->s, l->p));
}

TEST(the_journal_outlives_a_second_power_cut_before_its_checkpoint) {
    const char *dir = nine_after_power_cut();
    log_crash(dir, SEGMENT_BYTES, only_open);
    keep_bytes(dir, STORED);
    check_has(dir, 9, SIZE);
}

TEST(a_checkpoint_replays_the_journal_to_partitions_that_nobody_has_opened) {
    struct log l = log_open(nine_after_power_cut(), SEGMENT_BYTES);
    CHECK(!partition_is_open(l.p));
    CHECK(store_journal_is_due(l.s));

    CHECK_EQ(store_journal_checkpoint(l.s), ST_OK);
    CHECK_EQ(partition_end(l.p), 9);
    CHECK_EQ(partition_unsynced_bytes(l.p), 0);
    CHECK_EQ(find_files(l.dir, NULL), 0);
    log_close(&l);
}

TEST(a_replay_of_the_journal_on_a_full_disk_is_tried_again) {
    struct log l = log_open(nine_after_power_cut(), SEGMENT_BYTES);
    file_fail_at(FILE_WRITE, 1, ENOSPC);
    CHECK_EQ(partition_open(l.p, NULL), ST_NO_SPACE);
    CHECK_EQ(store_journal_checkpoint(l.s), ST_NO_SPACE);

    file_fail_at(FILE_WRITE, 0, 0);
    CHECK_EQ(partition_open(l.p, NULL), ST_OK);
    CHECK_EQ(partition_end(l.p), 9);
    log_close(&l);
}

TEST_COSTLY(a_replay_of_the_journal_without_memory_loses_nothing) {
    bool has_failed = true;
    for (int64_t nth = 1; has_failed; nth++) {
        struct log l = log_open(nine_after_power_cut(), SEGMENT_BYTES);
        mem_fail_at(nth);
        const enum status st = store_journal_checkpoint(l.s);
        has_failed = !mem_fail_pending();
        mem_fail_at(0);

        CHECK(st == ST_OK || (has_failed && st == ST_NO_MEMORY));
        log_close(&l);
        check_has(l.dir, 9, SIZE);
    }
}

TEST_COSTLY(a_torn_last_block_of_the_journal_is_ignored_but_not_in_silence) {
    const int places[] = {0, 4, 8, 16, 20, 2000};
    for (size_t i = 0; i < COUNT_OF(places); i++) {
        struct store_damage damage;
        const char *dir = nine_after_power_cut();
        flip_in_block(dir, 3, places[i]);

        struct log l = log_open(dir, SEGMENT_BYTES);
        CHECK(!store_journal_damage(l.s, &damage) && store_journal_was_torn(l.s));
        log_close(&l);
        check_has(dir, 7, SIZE);
    }
}

TEST(a_damaged_journal_refuses_the_start_and_stays_for_a_repair) {
    const char *dir = nine_after_power_cut();
    const struct store_settings settings = fixture_settings(dir, SEGMENT_BYTES);
    struct store_error error;
    struct store *s = NULL;

    flip_in_block(dir, 1, 40);
    CHECK_EQ(store_open(&settings, &s, &error), ST_CORRUPT);
    CHECK(strstr(error.text, "damaged journal") && strstr(error.text, "accept-loss"));

    flip_in_block(dir, 1, 40);
    check_has(dir, 9, SIZE);
}

TEST(a_partition_with_a_gap_from_a_damaged_journal_refuses_appends) {
    struct store_damage damage;
    const char *dir = nine_after_power_cut();
    flip_in_block(dir, 1, 0);
    accept_loss(dir);

    struct log l = log_open(dir, SEGMENT_BYTES);
    CHECK(store_journal_damage(l.s, &damage));
    CHECK_EQ(damage.byte, JOURNAL_PAGE_BYTES);

    CHECK_EQ(partition_open(l.p, NULL), ST_CORRUPT);
    CHECK_EQ(log_append(&l, 1, SIZE, 0), ST_CORRUPT);
    log_check_all(&l, 0, 3, SIZE);
    log_close(&l);
}

/* The recycled file still has the blocks of its first use after the new ones. */
static void recycle_and_reuse(struct log *l) {
    journal_nine(l);
    CHECK_EQ(journal_empty(l->s), ST_OK);
    log_append_many(l, 1, SIZE);
    CHECK_EQ(journal_one(l), ST_OK);

    CHECK_EQ(journal_empty(l->s), ST_OK);
    log_append_many(l, 1, SIZE);
    CHECK_EQ(journal_one(l), ST_OK);
}

TEST(a_recycled_file_of_the_journal_has_only_its_new_blocks) {
    struct journal_index x = {0};
    const char *dir = log_dir();
    log_crash(dir, SEGMENT_BYTES, recycle_and_reuse);

    const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    CHECK_EQ(journal_index_load(&x, fd), ST_OK);
    CHECK(x.count == 1 && x.entries[0].range.position == 11 * STORED);
    CHECK(x.files_count == 2 && !x.files[0].is_torn && !x.files[1].is_torn);
    journal_index_release(&x);
    close(fd);

    keep_bytes(dir, (int64_t)11 * STORED);
    check_has(dir, 12, SIZE);
}

static void remove_partition(struct log *l) {
    journal_nine(l);
    CHECK_EQ(store_topic_shrink(l->s, l->t, 0), ST_OK);
}

static void add_partition(struct log *l) {
    CHECK_EQ(store_topic_grow(l->s, l->t, 1), ST_OK);
    l->p = topic_partition(l->t, 0);
    log_append_many(l, 1, SIZE);
    CHECK_EQ(partition_sync(l->p), ST_OK);
}

static void replace_partition(struct log *l) {
    remove_partition(l);
    add_partition(l);
}

TEST_COSTLY(a_new_partition_gets_nothing_from_the_journal_of_a_removed_one) {
    const char *dir = log_dir();
    log_crash(dir, SEGMENT_BYTES, replace_partition);
    check_has(dir, 1, SIZE);

    dir = log_dir();
    log_crash(dir, SEGMENT_BYTES, remove_partition);
    log_crash(dir, SEGMENT_BYTES, add_partition);
    check_has(dir, 1, SIZE);
}

/* ---- backup and verify ---- */

static void ignore_progress(void *, int64_t, int64_t) {
}

static void keep_first_text(void *first, const char *text) {
    if (*(char *)first == '\0')
        snprintf(first, 256, "%s", text);
}

static struct store_inspection inspection_of(const char *dir, char damage_out[256]) {
    damage_out[0] = '\0';
    return (struct store_inspection){.data_dir = dir,
                                     .files_max = 8,
                                     .user = damage_out,
                                     .progress = ignore_progress,
                                     .damage = keep_first_text};
}

TEST(a_backup_has_the_records_that_are_only_in_the_journal) {
    char damage[256];
    const char *dir = nine_after_power_cut(), *copy = log_dir();
    struct store_inspection call = inspection_of(dir, damage);
    CHECK_EQ(store_backup(&call, copy), ST_OK);
    CHECK_EQ(file_bytes(log_file(dir, 0, "log")), STORED);
    CHECK_EQ(find_files(copy, NULL), 0);

    call = inspection_of(copy, damage);
    CHECK_EQ(store_verify(&call), ST_OK);
    CHECK_EQ(call.damaged_count, 0);
    check_has(copy, 9, SIZE);
}

static enum status write_zeros(int64_t, int32_t, uint8_t out[STORE_GAP_BYTES]) {
    memset(out, 0, STORE_GAP_BYTES);
    return ST_OK;
}

TEST(verify_names_a_damaged_block_of_the_journal_and_the_partition_with_the_gap) {
    char damage[256];
    const char *dir = nine_after_power_cut();
    flip_in_block(dir, 2, 100);

    struct store_inspection call = inspection_of(dir, damage);
    CHECK_EQ(store_verify(&call), ST_OK);
    CHECK_EQ(call.damaged_count, 2);
    CHECK(strstr(damage, "journal-") && strstr(damage, "the block at byte 8192 is damaged"));

    call = inspection_of(dir, damage);
    call.write_gap = write_zeros;
    CHECK_EQ(store_backup(&call, log_dir()), ST_OK);
    CHECK_EQ(call.damaged_count, 2);
    CHECK_EQ(call.lost_count, 2);
}
