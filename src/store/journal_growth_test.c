/* A journal of many files. A power cut is a crash, after which each segment is cut to the size that was synced. */
#include "testing/test.h"

#include <errno.h>
#include <glob.h>
#include <stdlib.h>
#include <unistd.h>

#include "store/core/file.h"
#include "store/log_fixture_test.h"
#include "store/partition.h"
#include "store/store_impl.h"

#define SEGMENT_BYTES ((int64_t)1 << 30)
#define PARTITIONS    48 /* a checkpoint is due after 3 MiB */
#define SIZE          5000
#define MANY_FILES    4

/* ---- helpers ---- */

/* What a child process knows when it crashes. */
struct cut {
    int64_t end;
    int64_t synced_bytes[PARTITIONS];
};

static int refusals_count;

static void count_refusal(const char *data_dir, const char *cause) {
    CHECK(data_dir[0] && cause[0]);
    refusals_count++;
}

static int files_count(const char *dir) {
    char pattern[256];
    glob_t found = {0};
    path_in(dir, "journal-*", pattern);
    glob(pattern, 0, NULL, &found);

    const int count = (int)found.gl_pathc;
    globfree(&found);
    return count;
}

static void choose(struct log *l, int32_t index) {
    l->p = topic_partition(l->t, index);
}

/* Each partition has one synced batch, and the journal has its first files. */
static void begin(struct log *l) {
    refusals_count = 0;
    l->s->env.settings.on_journal_stunted = count_refusal;
    l->s->env.idle_active.max = PARTITIONS;
    CHECK_EQ(store_topic_grow(l->s, l->t, PARTITIONS), ST_OK);

    for (int32_t i = 0; i < PARTITIONS; i++) {
        choose(l, i);
        log_append_many(l, 1, SIZE);
        CHECK_EQ(partition_sync(l->p), ST_OK);
    }
    (void)store_journal_takes(l->s, l->p);
    CHECK_EQ(store_journal_checkpoint(l->s), ST_OK);
}

/* One block, with a batch of each partition. The journal must take it. */
static void write_block(struct log *l) {
    store_journal_begin(l->s);
    for (int32_t i = 0; i < PARTITIONS; i++) {
        choose(l, i);
        log_append_many(l, 1, SIZE);
        CHECK_EQ(store_journal_add(l->s, l->p), ST_OK);
    }
    CHECK_EQ(store_journal_commit(l->s), ST_OK);
}

static int closed_count(const struct log *l) {
    int count = 0;
    for (int i = 0; i < JOURNAL_FILES_MAX; i++)
        count += atomic_load(&l->s->journal.files[i].state) == JOURNAL_CLOSED;
    return count;
}

/* Until so many files are full. The work that the last of them causes is not done yet. */
static void fill_files(struct log *l, int count) {
    while (closed_count(l) < count) {
        CHECK_EQ(store_journal_checkpoint(l->s), ST_OK);
        write_block(l);
    }
}

static void become_idle(struct log *l) {
    for (int i = 0; i < JOURNAL_FILES_MAX; i++)
        atomic_fetch_sub(&l->s->journal.files[i].used_ms, JOURNAL_IDLE_MS);
    store_journal_review(l->s);
}

static void note_cut(struct log *l) {
    char path[256];
    struct cut cut = {.end = partition_end(l->p)};
    for (int32_t i = 0; i < PARTITIONS; i++)
        cut.synced_bytes[i] = atomic_load(&topic_partition(l->t, i)->active->synced_bytes);

    path_in(l->dir, "cut", path);
    FILE *file = fopen(path, "we");
    CHECK(file && fwrite(&cut, sizeof cut, 1, file) == 1);
    CHECK_EQ(fclose(file), 0);
}

/* fn ends with note_cut. */
static void check_power_cut_after(void (*fn)(struct log *l)) {
    char path[256];
    struct cut cut = {0};
    const char *dir = log_dir();
    log_crash(dir, SEGMENT_BYTES, fn);

    path_in(dir, "cut", path);
    FILE *file = fopen(path, "re");
    CHECK(file && fread(&cut, sizeof cut, 1, file) == 1);
    CHECK_EQ(fclose(file), 0);
    for (int32_t i = 0; i < PARTITIONS; i++) {
        snprintf(path, sizeof path, "%s/topics/1/1/%d/%020d.log", dir, i, 0);
        CHECK_EQ(truncate(path, cut.synced_bytes[i]), 0);
    }

    struct log l = log_open(dir, SEGMENT_BYTES);
    CHECK_EQ(store_journal_checkpoint(l.s), ST_OK);
    CHECK_EQ(files_count(dir), 0);
    for (int32_t i = 0; i < PARTITIONS; i++) {
        choose(&l, i);
        CHECK_EQ(partition_open(l.p, NULL), ST_OK);
        CHECK_EQ(partition_end(l.p), cut.end);
        log_check_all(&l, 0, cut.end, SIZE);
    }
    log_close(&l);
}

/* ---- growing and shrinking ---- */

TEST(the_journal_adds_files_until_a_checkpoint_pays_and_deletes_idle_ones) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    begin(&l);
    fill_files(&l, MANY_FILES - 1);
    CHECK_EQ(files_count(l.dir), MANY_FILES);
    CHECK(partition_unsynced_bytes(l.p) > JOURNAL_PARTITION_BYTES);

    CHECK(store_journal_is_due(l.s));
    CHECK_EQ(store_journal_checkpoint(l.s), ST_OK);
    CHECK_EQ(partition_unsynced_bytes(l.p), 0);

    become_idle(&l);
    CHECK(store_journal_is_due(l.s));
    CHECK_EQ(store_journal_checkpoint(l.s), ST_OK);
    CHECK(!store_journal_is_due(l.s));
    CHECK_EQ(files_count(l.dir), JOURNAL_FILES_MIN);

    write_block(&l);
    log_close(&l);
    CHECK_EQ(files_count(l.dir), 0);
    CHECK_EQ(refusals_count, 0);
}

static void grow_on_a_full_disk(struct log *l) {
    begin(l);
    fill_files(l, 1);
    file_fail_at(FILE_WRITE, 2, ENOSPC);
    CHECK_EQ(store_journal_checkpoint(l->s), ST_OK);
    file_fail_at(FILE_WRITE, 0, 0);
    CHECK(files_count(l->dir) == JOURNAL_FILES_MIN && closed_count(l) == 0);

    for (int i = 0; i < 12; i++) {
        write_block(l);
        CHECK_EQ(store_journal_checkpoint(l->s), ST_OK);
    }
    CHECK(files_count(l->dir) == JOURNAL_FILES_MIN && refusals_count == 1);
    note_cut(l);
}

TEST_COSTLY(a_journal_that_cannot_grow_says_so_once_and_takes_every_block) {
    check_power_cut_after(grow_on_a_full_disk);
}

static struct {
    enum file_call call;
    int64_t nth;
    int full_files_count;
} fault;

/* The first full file lets the journal grow. The third one begins a checkpoint, which then doubles and deletes. */
static void fail_in_work(struct log *l) {
    begin(l);
    fill_files(l, fault.full_files_count);
    file_fail_at(fault.call, fault.nth, EIO);
    (void)store_journal_checkpoint(l->s);

    store_journal_make_room(l->s);
    (void)store_journal_checkpoint(l->s);
    note_cut(l);
}

TEST_COSTLY(a_journal_of_many_files_loses_nothing_if_its_work_fails_at_any_sync) {
    fault.call = FILE_SYNC;
    fault.full_files_count = 1;
    for (fault.nth = 1; fault.nth <= 2; fault.nth++) /* of the new file, and of its name */
        check_power_cut_after(fail_in_work);

    /* One for each partition, two for each file, and one that is never reached. */
    const int64_t count = PARTITIONS + 2 * MANY_FILES + 1;
    fault.full_files_count = MANY_FILES - 1;
    for (fault.nth = 1; fault.nth <= count; fault.nth++)
        if (!test_skips(fault.nth - 1, count, 25))
            check_power_cut_after(fail_in_work);
}

/* A power cut could undo the name, and the blocks would be lost with it. */
TEST_COSTLY(a_file_of_the_journal_is_not_used_after_a_failed_sync_of_its_name) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    begin(&l);
    fill_files(&l, 1);
    file_fail_at(FILE_SYNC, 2, EIO); /* after that of the new file's zeros */
    CHECK_EQ(store_journal_checkpoint(l.s), ST_IO);
    file_fail_at(FILE_SYNC, 0, 0);
    CHECK(refusals_count == 1 && files_count(l.dir) == JOURNAL_FILES_MIN);
    CHECK_EQ(atomic_load(&l.s->journal.usable_count), 1);
    log_close(&l);

    l = log_open(log_dir(), SEGMENT_BYTES);
    begin(&l);
    fill_files(&l, MANY_FILES - 1);
    const struct journal_file *first = &l.s->journal.files[0];
    const uint64_t old_seed = first->seed;

    file_fail_at(FILE_SYNC, PARTITIONS + 2, EIO); /* after those of the partitions and of the doubled file */
    CHECK_EQ(store_journal_checkpoint(l.s), ST_IO);
    file_fail_at(FILE_SYNC, 0, 0);
    CHECK(first->seed != old_seed);
    CHECK_EQ(atomic_load(&first->state), JOURNAL_CLOSED);
    log_close(&l);
}

TEST_COSTLY(a_new_partition_gets_nothing_from_any_file_of_the_journal) {
    struct journal_index x = {0};
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    begin(&l);
    fill_files(&l, 2);
    write_block(&l);

    CHECK_EQ(store_topic_shrink(l.s, l.t, 1), ST_OK);
    CHECK_EQ(store_topic_grow(l.s, l.t, 2), ST_OK);
    CHECK_EQ(journal_index_load(&x, l.s->env.dir_fd), ST_OK);
    CHECK(x.files_count > JOURNAL_FILES_MIN && x.count == 0);
    journal_index_release(&x);
    log_close(&l);
}

/* ---- threads ---- */

static atomic_bool is_over;

static void *help(void *store) {
    while (!atomic_load(&is_over)) {
        store_journal_help(store);
        usleep(100);
    }
    return NULL;
}

static void *checkpoint(void *store) {
    while (!atomic_load(&is_over)) {
        if (store_journal_checkpoint(store))
            abort();
        usleep(100);
    }
    return NULL;
}

/* store_journal_takes is true a moment before a file is READY. A CURRENT one stays until it is full. */
static bool claims_file(struct store *s) {
    store_journal_begin(s);
    const bool has_file = s->journal.current != NULL;
    CHECK_EQ(store_journal_commit(s), ST_OK);
    return has_file;
}

static void write_beside_checkpoints(struct log *l) {
    pthread_t threads[3];
    begin(l);
    for (size_t i = 0; i < COUNT_OF(threads); i++)
        CHECK_EQ(pthread_create(&threads[i], NULL, i == 0 ? checkpoint : help, l->s), 0);

    for (int i = 0; i < 40; i++) {
        while (!claims_file(l->s))
            usleep(100);
        write_block(l);
    }

    atomic_store(&is_over, true);
    for (size_t i = 0; i < COUNT_OF(threads); i++)
        CHECK_EQ(pthread_join(threads[i], NULL), 0);
    note_cut(l);
}

TEST_COSTLY(the_journal_loses_nothing_while_several_threads_sync_for_its_checkpoints) {
    check_power_cut_after(write_beside_checkpoints);
}

static void *help_once(void *store) {
    store_journal_help(store);
    return NULL;
}

/* Only the helper syncs, and its third sync fails. */
static void help_in_vain(struct store *s) {
    pthread_t thread;
    file_fail_at(FILE_SYNC, 3, EUCLEAN);
    CHECK_EQ(pthread_create(&thread, NULL, help_once, s), 0);
    CHECK_EQ(pthread_join(thread, NULL), 0);
    file_fail_at(FILE_SYNC, 0, 0);
}

TEST_COSTLY(a_failed_sync_of_a_helper_fails_the_checkpoint_of_the_journal) {
    struct log l = log_open(log_dir(), SEGMENT_BYTES);
    begin(&l);
    write_block(&l);

    CHECK_EQ(journal_sync_all(l.s, l.t->partitions, PARTITIONS, help_in_vain), ST_IO);
    CHECK_EQ(file_last_error(), EUCLEAN);
    CHECK(partition_is_journaled(l.p));
    log_close(&l);
}
