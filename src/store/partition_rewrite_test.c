/* Replacing sealed segments. A batch here is one update of the key offset % KEYS. */
#include "store/partition_rewrite.h"

#include "testing/test.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/le.h"
#include "store/batch_header.h"
#include "store/core/file.h"
#include "store/log_fixture_test.h"
#include "store/partition.h"

enum { SIZE = 5000, STORED = SIZE + BATCH_HEADER_BYTES, SEGMENT_BYTES = 4 * 1024 * 1024 };
enum { KEYS = 5, PER_SEGMENT = 10, SEALED_END = 3 * PER_SEGMENT, END = SEALED_END + 1 };

/* The payload begins with the offset, which is also the timestamp. */
static void append_updates(struct log *l, int32_t count) {
    CHECK_EQ(partition_open(l->p, NULL), ST_OK);
    for (int32_t i = 0; i < count; i++) {
        uint8_t payload[SIZE] = {0};
        const int64_t offset = partition_end(l->p);
        le_set64(payload, (uint64_t)offset);
        const struct store_batch b = {{payload, SIZE}, offset, offset, 1, STORE_FORMAT_KAFKA};
        CHECK_EQ(partition_append(l->p, &b, 1), ST_OK);
    }
}

static void append_segment(struct log *l, int32_t count) {
    append_updates(l, count);
    CHECK_EQ(partition_seal(l->p), ST_OK);
}

/* Three sealed segments, and one update in the active one. */
static struct log filled_log(void) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    for (int i = 0; i < 3; i++)
        append_segment(&l, PER_SEGMENT);
    append_updates(&l, 1);
    return l;
}

static void reopen(struct log *l) {
    log_close(l);
    *l = log_open(l->dir, SEGMENT_BYTES);
    CHECK_EQ(partition_open(l->p, NULL), ST_OK);
}

static int64_t own_offset(struct bytes payload) {
    return (int64_t)le_get64(payload.ptr);
}

struct test_cleaner {
    struct log *log;
    int64_t to;
    int64_t all_before;                        /* earlier updates all stay */
    enum status (*interrupt)(struct log *log); /* called at the last batch */
};

static enum status keep_latest(void *user, const struct sealed_batch *b, struct rewrite *w) {
    const struct test_cleaner *c = user;
    const int64_t offset = own_offset(b->batch.payload);
    bool stays = b->must_stay || offset + KEYS >= c->to || offset < c->all_before;
    enum status st = stays ? rewrite_put(w, &b->batch) : ST_OK;
    return !st && c->interrupt && offset == c->to - 1 ? c->interrupt(c->log) : st;
}

static enum status clean_with(struct test_cleaner c) {
    return partition_rewrite(c.log->p, &(struct store_rewrite){.to = c.to, .fn = keep_latest, .user = &c});
}

static enum status clean(struct log *l) {
    return clean_with((struct test_cleaner){.log = l, .to = SEALED_END});
}

/* The update that a reader gets at an offset. -1: an error. */
static int64_t update_at(struct log *l, int64_t offset) {
    struct store_read r;
    if (partition_read(l->p, offset, 1, true, &r))
        return -1;
    int64_t found = r.runs_count == 1 ? own_offset(r.runs[0].bytes) : -1;
    found = r.next_offset == found + 1 ? found : -1;
    store_read_release(&r);
    return found;
}

static int64_t update_at_time(struct log *l, int64_t timestamp_ms) {
    struct store_read r;
    int64_t base;
    if (partition_find_time(l->p, 0, timestamp_ms, &base, &r))
        return -1;
    const int64_t found = own_offset(r.runs[0].bytes);
    store_read_release(&r);
    return found;
}

/* The log has exactly the updates from `first` on, and finds them by each offset and time. */
static void check_log(struct log *l, int64_t first) {
    CHECK_EQ(partition_end(l->p), END);
    for (int64_t offset = END - 1; offset >= partition_start(l->p); offset--) {
        CHECK_EQ(update_at(l, offset), offset > first ? offset : first);
        CHECK_EQ(update_at_time(l, offset), offset > first ? offset : first);
    }
    CHECK(!partition_damage(l->p, &(struct store_damage){0}));
}

static size_t files_count(const struct log *l, const char *suffix) {
    char pattern[256];
    glob_t found = {0};
    snprintf(pattern, sizeof pattern, "%s/topics/1/1/0/*%s", l->dir, suffix);
    const size_t count = glob(pattern, 0, NULL, &found) == 0 ? found.gl_pathc : 0;
    globfree(&found);
    return count;
}

static void check_no_leftovers(struct log *l) {
    CHECK_EQ(files_count(l, ".new") + files_count(l, ".merge"), 0);
    CHECK_EQ(files_count(l, ".log"), partition_segments_count(l->p));
    CHECK(files_count(l, ".idx") <= files_count(l, ".log"));
}

TEST(sealed_segments_become_one_file_whose_headers_cover_the_gaps) {
    struct log l = filled_log();
    for (int64_t offset = 0; offset < PER_SEGMENT; offset++) /* leaves hints */
        CHECK_EQ(update_at(&l, offset), offset);

    struct test_cleaner c = {.log = &l, .to = SEALED_END};
    struct store_rewrite job = {.to = SEALED_END, .fn = keep_latest, .user = &c};
    CHECK_EQ(partition_rewrite(l.p, &job), ST_OK);
    CHECK_EQ(job.old_bytes, SEALED_END * STORED);
    CHECK_EQ(job.new_bytes, KEYS * STORED);

    for (int run = 0; run < 2; run++) {
        CHECK_EQ(partition_start(l.p), 0);
        CHECK_EQ(partition_size_bytes(l.p), (KEYS + 1) * STORED);
        check_log(&l, SEALED_END - KEYS);
        check_no_leftovers(&l);
        reopen(&l);
    }
    log_close(&l);
}

TEST(a_file_that_would_not_change_needs_no_write) {
    struct log l = filled_log();
    CHECK_EQ(clean(&l), ST_OK);

    file_fail_at(FILE_WRITE, 1, ENOSPC);
    enum status st = clean(&l);
    file_fail_at(FILE_WRITE, 0, 0);
    CHECK_EQ(st, ST_OK);
    log_close(&l);
}

TEST(a_long_unchanged_beginning_is_copied_and_the_time_of_the_last_append_is_kept) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    for (int64_t i = 0; i < 2; i++) {
        const struct timespec times[] = {{1000 + i, 0}, {1000 + i, 0}};
        append_segment(&l, 300);
        CHECK_EQ(utimensat(AT_FDCWD, log_file(l.dir, i * 300, "log"), times, 0), 0);
    }
    CHECK_EQ(clean_with((struct test_cleaner){.log = &l, .to = 600, .all_before = 550}), ST_OK);

    for (int64_t offset = 599; offset >= 0; offset--)
        CHECK_EQ(update_at(&l, offset), offset >= 550 && offset < 595 ? 595 : offset);
    int64_t ms;
    CHECK_EQ(file_written_ms(AT_FDCWD, log_file(l.dir, 0, "log"), &ms), ST_OK);
    CHECK_EQ(ms, 1001000);
    log_close(&l);
}

static enum status keep_all(void *, const struct sealed_batch *b, struct rewrite *w) {
    return rewrite_put(w, &b->batch);
}

TEST_COSTLY(segments_are_joined_only_within_the_size_the_period_and_the_range) {
    const struct {
        int32_t segment_bytes, period_ms, to, segments_count;
    } cases[] = {
        {30 * STORED, 0, END, 2},    {30 * STORED - 1, 0, END, 3}, {SEGMENT_BYTES, 20, END, 3},
        {SEGMENT_BYTES, 10, END, 4}, {SEGMENT_BYTES, 0, 11, 3},    {SEGMENT_BYTES, 0, 10, 4},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct log l = filled_log();
        log_close(&l);
        l = log_open(l.dir, cases[i].segment_bytes);

        struct store_rewrite job = {.to = cases[i].to, .period_ms = cases[i].period_ms, .fn = keep_all};
        CHECK_EQ(partition_rewrite(l.p, &job), ST_OK);
        CHECK_EQ(partition_segments_count(l.p), cases[i].segments_count);
        check_log(&l, 0);
        log_close(&l);
    }
}

TEST(one_file_replaces_at_most_32_segments) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    for (int i = 0; i < 34; i++)
        append_segment(&l, 1);
    CHECK_EQ(partition_rewrite(l.p, &(struct store_rewrite){.to = 34, .fn = keep_all}), ST_OK);
    CHECK_EQ(file_bytes(log_file(l.dir, 32, "log")), 2 * STORED);
    log_close(&l);
}

static enum status keep_least(void *user, const struct sealed_batch *b, struct rewrite *w) {
    return b->must_stay ? keep_all(user, b, w) : ST_OK;
}

TEST(a_batch_stays_where_the_gap_would_not_fit_into_a_header) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    for (int i = 0; i < 8; i++)
        CHECK_EQ(log_append(&l, 1000000000, SIZE, i), ST_OK);
    CHECK_EQ(partition_seal(l.p), ST_OK);
    CHECK_EQ(partition_rewrite(l.p, &(struct store_rewrite){.to = INT64_MAX, .fn = keep_least}), ST_OK);

    reopen(&l);
    int32_t count = 0;
    for (int64_t offset = 0; offset < 8000000000; count++) {
        struct store_read r;
        CHECK_EQ(partition_read(l.p, offset, 1, true, &r), ST_OK);
        offset = r.next_offset;
        store_read_release(&r);
    }
    CHECK_EQ(count, 6);
    log_close(&l);
}

static enum status expect_next(void *user, const struct sealed_batch *b) {
    int64_t *next = user;
    CHECK_EQ(own_offset(b->batch.payload), *next);
    ++*next;
    return ST_OK;
}

TEST(a_scan_shows_no_batch_that_a_power_cut_could_take) {
    struct log l = filled_log();
    for (int64_t from = 0; from <= SEALED_END; from++) {
        int64_t next = from;
        CHECK_EQ(partition_scan(l.p, from, expect_next, &next), ST_OK);
        CHECK_EQ(next, SEALED_END);
    }

    file_fail_at(FILE_SYNC, 1, EIO);
    enum status st = partition_seal(l.p);
    file_fail_at(FILE_SYNC, 0, 0);
    CHECK_EQ(st, ST_IO);
    CHECK_EQ(partition_scan(l.p, 0, expect_next, &(int64_t){-1}), ST_CORRUPT);
    CHECK_EQ(clean(&l), ST_CORRUPT);
    log_close(&l);
}

/* ---- faults ---- */

enum { SYNC_AFTER_RENAME = 4, SYNCS = 5 };

static enum status clean_failing(struct log *l, enum file_call call, int64_t nth) {
    file_fail_at(call, nth, ENOSPC);
    enum status st = clean(l);
    file_fail_at(call, 0, 0);
    return st;
}

TEST_COSTLY(a_full_disk_at_each_step_leaves_the_old_or_the_new_log_and_the_next_pass_succeeds) {
    for (int restarts = 0; restarts < 2; restarts++) {
        for (int64_t nth = 0; nth <= SYNCS + 1; nth++) {
            struct log l = filled_log();
            enum status st = nth ? clean_failing(&l, FILE_SYNC, nth) : clean_failing(&l, FILE_WRITE, 1);
            CHECK_EQ(st, nth <= SYNCS ? ST_NO_SPACE : ST_OK);
            if (restarts)
                reopen(&l);
            if (restarts || nth < SYNC_AFTER_RENAME)
                check_no_leftovers(&l);
            check_log(&l, nth < SYNC_AFTER_RENAME ? 0 : SEALED_END - KEYS);

            CHECK_EQ(clean(&l), ST_OK);
            check_log(&l, SEALED_END - KEYS);
            check_no_leftovers(&l);
            append_updates(&l, 1);
            log_close(&l);
        }
    }
}

/* The new file has its name, and the replaced files still exist. */
static struct log half_merged_log(void) {
    struct log l = filled_log();
    CHECK_EQ(clean_failing(&l, FILE_SYNC, SYNC_AFTER_RENAME), ST_NO_SPACE);
    CHECK_EQ(files_count(&l, ".log"), 4);
    CHECK_EQ(files_count(&l, ".merge"), 1);
    return l;
}

TEST(a_crash_before_the_rename_leaves_the_old_segments) {
    struct log l = filled_log();
    for (int has_marker = 0; has_marker < 2; has_marker++) {
        file_put(log_file(l.dir, 0, "log.new"), 0, "IGKB", 4);
        if (has_marker)
            file_put(log_file(l.dir, 0, "merge"), 0, "", 0);
        reopen(&l);
        check_log(&l, 0);
        check_no_leftovers(&l);
    }
    log_close(&l);
}

TEST(a_power_cut_after_the_rename_may_leave_any_of_the_replaced_files) {
    for (int deleted = 0; deleted < 4; deleted++) {
        struct log l = half_merged_log();
        for (int64_t i = 1; i <= 2; i++)
            if (deleted & i)
                CHECK_EQ(unlink(log_file(l.dir, i * PER_SEGMENT, "log")), 0);
        reopen(&l);
        check_log(&l, SEALED_END - KEYS);
        check_no_leftovers(&l);
        log_close(&l);
    }
}

TEST(recovery_deletes_no_replaced_file_before_the_rename_is_synced) {
    struct log l = half_merged_log();
    log_close(&l);
    l = log_open(l.dir, SEGMENT_BYTES);

    file_fail_at(FILE_SYNC, 1, EIO);
    enum status opened = partition_open(l.p, NULL), dropped = partition_drop(l.p, 1, NULL);
    file_fail_at(FILE_SYNC, 0, 0);
    CHECK_EQ(opened, ST_OK);
    CHECK_EQ(dropped, ST_IO);
    CHECK_EQ(files_count(&l, ".log"), 4);
    check_log(&l, SEALED_END - KEYS);
    log_close(&l);
}

static enum status expire_sealed(struct log *l) {
    return partition_retain(l->p, &(struct store_retention){.ms = -1, .bytes = 1}, 0, &(int32_t){0});
}

TEST(replaced_files_do_not_return_after_retention_has_removed_their_replacement) {
    struct log l = half_merged_log();
    CHECK_EQ(expire_sealed(&l), ST_OK);
    reopen(&l);
    CHECK_EQ(partition_start(l.p), SEALED_END);
    check_no_leftovers(&l);
    log_close(&l);
}

TEST(a_damaged_replacement_deletes_nothing_until_it_is_restored) {
    struct log l = half_merged_log();
    file_flip(log_file(l.dir, 0, "log"), STORED + 100);
    reopen(&l);
    CHECK(partition_damage(l.p, &(struct store_damage){0}));
    CHECK_EQ(clean(&l), ST_CORRUPT);
    CHECK_EQ(files_count(&l, ".log"), 4);
    CHECK_EQ(update_at(&l, SEALED_END - KEYS + 1), SEALED_END - KEYS + 1);

    file_flip(log_file(l.dir, 0, "log"), STORED + 100);
    reopen(&l);
    check_log(&l, SEALED_END - KEYS);
    check_no_leftovers(&l);
    log_close(&l);
}

TEST_COSTLY(a_damaged_segment_is_reported_and_never_replaced) {
    enum { HEADER, PAYLOAD, TOO_SHORT, TOO_LONG, NEXT_MISSING, KINDS };
    for (int kind = 0; kind < KINDS; kind++) {
        struct log l = filled_log();
        const char *path = log_file(l.dir, PER_SEGMENT, "log");
        if (kind == TOO_SHORT || kind == TOO_LONG)
            CHECK_EQ(truncate(path, file_bytes(path) + (kind == TOO_LONG ? 1 : -STORED)), 0);
        else if (kind == NEXT_MISSING)
            CHECK_EQ(unlink(log_file(l.dir, SEALED_END - PER_SEGMENT, "log")), 0);
        else
            file_flip(path, kind == HEADER ? 20 : STORED + 100);
        CHECK_EQ(unlink(log_file(l.dir, PER_SEGMENT, "idx")), 0);
        reopen(&l);

        struct store_damage damage;
        const int64_t bytes = partition_size_bytes(l.p);
        CHECK_EQ(partition_scan(l.p, 0, expect_next, &(int64_t){0}), ST_CORRUPT);
        CHECK_EQ(clean(&l), ST_CORRUPT);
        CHECK(partition_damage(l.p, &damage));
        CHECK_TEXT(damage.file, path);
        CHECK_EQ(partition_size_bytes(l.p), bytes);
        CHECK_EQ(files_count(&l, ".new"), 0);
        log_close(&l);
    }
}

static struct log oom_log;

static void pass_without_memory(void) {
    enum status st = clean(&oom_log);
    if (!st)
        st = partition_mark_clean(oom_log.p, SEALED_END, (struct store_aging){0});
    CHECK(st == ST_OK || st == ST_NO_MEMORY);
}

TEST(recovery_of_a_merge_and_a_pass_survive_any_failed_allocation) {
    for (int is_half = 0; is_half < 2; is_half++) {
        oom_log = is_half ? half_merged_log() : filled_log();
        log_close(&oom_log);
        oom_log = log_open(oom_log.dir, SEGMENT_BYTES);
        test_oom(pass_without_memory);
        CHECK_EQ(clean(&oom_log), ST_OK);
        check_log(&oom_log, SEALED_END - KEYS);
        check_no_leftovers(&oom_log);
        log_close(&oom_log);
    }
}

/* ---- other calls during a rewrite ---- */

static enum status trim_within_first(struct log *l) {
    return partition_trim(l->p, 3, &(int64_t){0});
}

static enum status trim_first(struct log *l) {
    return partition_trim(l->p, PER_SEGMENT + 3, &(int64_t){0});
}

static enum status purge(struct log *l) {
    return partition_drop(l->p, -1, NULL);
}

static enum status stop_cleaner(struct log *l) {
    return files_count(l, ".new") == 1 ? ST_POLICY : ST_INVALID;
}

TEST_COSTLY(a_rewrite_gives_way_to_retention_trims_purges_and_a_stop) {
    const struct {
        enum status (*interrupt)(struct log *log);
        enum status st;
        int32_t start;
    } cases[] = {
        {trim_within_first, ST_OK, 3}, {trim_first, ST_AGAIN, PER_SEGMENT + 3},
        {purge, ST_AGAIN, END},        {expire_sealed, ST_AGAIN, SEALED_END},
        {stop_cleaner, ST_POLICY, 0},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct log l = filled_log();
        CHECK_EQ(clean_with((struct test_cleaner){&l, SEALED_END, 0, cases[i].interrupt}), cases[i].st);
        check_no_leftovers(&l);

        reopen(&l);
        CHECK_EQ(partition_start(l.p), cases[i].start);
        check_log(&l, cases[i].st ? 0 : SEALED_END - KEYS);
        log_close(&l);
    }
}

static enum status recreate_partition(struct log *l) {
    CHECK_EQ(store_topic_shrink(l->s, l->t, 0), ST_OK);
    CHECK_EQ(store_topic_grow(l->s, l->t, 1), ST_OK);
    l->p = topic_partition(l->t, 0);
    append_updates(l, END);
    return ST_OK;
}

static enum status delete_topic(struct log *l) {
    return store_topic_delete(l->s, l->t);
}

TEST(a_rewrite_of_a_deleted_partition_touches_no_file) {
    struct log l = filled_log();
    CHECK_EQ(clean_with((struct test_cleaner){&l, SEALED_END, 0, recreate_partition}), ST_NOT_FOUND);
    reopen(&l);
    check_log(&l, 0);

    CHECK_EQ(partition_seal(l.p), ST_OK);
    CHECK_EQ(clean_with((struct test_cleaner){&l, END, 0, delete_topic}), ST_NOT_FOUND);
    CHECK_EQ(partition_mark_clean(l.p, END, (struct store_aging){0}), ST_NOT_FOUND);
    CHECK(!exists(l.dir, "topics/1/1"));
    log_close(&l);
}

static void append_after_crash(struct log *l) {
    append_segment(l, PER_SEGMENT);
}

TEST_COSTLY(leader_epochs_keep_their_offsets_in_a_joined_file) {
    const char *dir = log_dir();
    for (int i = 0; i < 3; i++)
        log_crash(dir, SEGMENT_BYTES, append_after_crash);
    struct log l = log_open(dir, SEGMENT_BYTES);
    CHECK_EQ(clean(&l), ST_OK);

    reopen(&l);
    CHECK_EQ(partition_segments_count(l.p), 2);
    for (int32_t epoch = 0; epoch < 3; epoch++)
        CHECK_EQ(partition_epoch_end(l.p, epoch), (epoch + 1) * PER_SEGMENT);
    log_close(&l);
}

struct test_readers {
    struct log *log;
    _Atomic bool stopping;
    _Atomic int32_t wrong_count;
};

/* An update may be skipped only if its key has a later one. */
static bool is_right(struct log *l, int64_t offset, int64_t found) {
    return found == offset || (found > offset && found + KEYS <= partition_end(l->p));
}

static void *read_all_the_time(void *user) {
    struct test_readers *r = user;
    struct log *l = r->log;
    for (int64_t i = 0; !atomic_load(&r->stopping); i++) {
        const int64_t offset = partition_end(l->p) - END + i % END;
        if (!is_right(l, offset, update_at(l, offset)) || !is_right(l, offset, update_at_time(l, offset)) ||
            partition_bytes_after(l->p, offset) < STORED)
            atomic_fetch_add(&r->wrong_count, 1);
    }
    return NULL;
}

TEST_COSTLY(readers_beside_rewrites_miss_no_latest_update_and_find_no_damage) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    struct test_readers readers = {.log = &l};
    pthread_t threads[2];
    l.p->env->idle_sealed.max = 0; /* each read opens its file by the path */
    append_segment(&l, END);
    for (size_t i = 0; i < COUNT_OF(threads); i++)
        CHECK_EQ(pthread_create(&threads[i], NULL, read_all_the_time, &readers), 0);

    enum status st = ST_OK;
    for (uint64_t pass = 0; !st && pass < test_number("REWRITE_PASSES", 25); pass++) {
        append_segment(&l, PER_SEGMENT);
        append_segment(&l, 2);
        st = clean_with((struct test_cleaner){.log = &l, .to = partition_end(l.p)});
    }

    atomic_store(&readers.stopping, true);
    for (size_t i = 0; i < COUNT_OF(threads); i++)
        pthread_join(threads[i], NULL);
    CHECK_EQ(st, ST_OK);
    CHECK_EQ(readers.wrong_count, 0);
    CHECK(!partition_damage(l.p, &(struct store_damage){0}));
    log_close(&l);
}

/* ---- marks ---- */

static struct store_cleaning cleaning_at(struct log *l, int64_t now_wall_ms, int64_t age_ms) {
    struct store_cleaning c;
    CHECK_EQ(partition_cleaning(l->p, (struct store_aging){now_wall_ms, age_ms}, &c), ST_OK);
    return c;
}

TEST(a_mark_divides_clean_from_dirty_bytes_also_after_a_restart) {
    struct log l = filled_log();
    CHECK_EQ(cleaning_at(&l, 0, 0).dirty_bytes, SEALED_END * STORED);
    CHECK_EQ(partition_mark_clean(l.p, 17, (struct store_aging){1000, INT64_MAX}), ST_OK);
    CHECK_EQ(partition_mark_clean(l.p, 17, (struct store_aging){1050, INT64_MAX}), ST_OK);
    reopen(&l);

    const struct store_cleaning found = cleaning_at(&l, 1099, 100);
    const struct store_cleaning expected = {
        0, 17, SEALED_END, (int64_t)17 * STORED, (int64_t)13 * STORED, STORED, fixture_wall_ms};
    CHECK_MEM(&found, &expected, sizeof found);
    CHECK_EQ(cleaning_at(&l, 1100, 100).aged_end, 17);

    CHECK_EQ(purge(&l), ST_OK);
    CHECK_EQ(cleaning_at(&l, 0, 100).clean_end, END);
    log_close(&l);
}

TEST(under_steady_passes_marks_stay_few_and_age_never_early_and_at_most_an_eighth_late) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    append_segment(&l, 80);
    for (int64_t now = 1; now <= 80; now++) {
        CHECK_EQ(partition_mark_clean(l.p, now, (struct store_aging){now, 32}), ST_OK);
        const int64_t aged_end = cleaning_at(&l, now, 32).aged_end;
        CHECK((aged_end == 0 || aged_end <= now - 32) && aged_end >= now - 36);
        CHECK(files_count(&l, ".clean") <= 10);
    }
    log_close(&l);
}

TEST(a_mark_after_the_end_of_a_log_that_was_cut_by_hand_is_deleted) {
    struct log l = filled_log();
    CHECK_EQ(partition_mark_clean(l.p, SEALED_END, (struct store_aging){0}), ST_OK);
    log_close(&l);
    CHECK_EQ(unlink(log_file(l.dir, SEALED_END, "log")), 0);
    CHECK_EQ(unlink(log_file(l.dir, SEALED_END, "idx")), 0);

    l = log_open(l.dir, SEGMENT_BYTES);
    CHECK_EQ(partition_open(l.p, NULL), ST_OK);
    CHECK_EQ(cleaning_at(&l, 0, 0).clean_end, 0);
    CHECK_EQ(files_count(&l, ".clean"), 0);
    log_close(&l);
}
