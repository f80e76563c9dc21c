/* A damaged batch in a sealed segment is never skipped or deleted silently, with or without an index. */
#include "testing/test.h"

#include <fcntl.h>
#include <unistd.h>

#include "store/batch_header.h"
#include "store/index.h"
#include "store/log_fixture_test.h"

#define SIZE   100
#define STORED ((int64_t)BATCH_HEADER_BYTES + SIZE)
#define SEALED 10 /* batches in the first segment; the timestamp of each is its offset */

static const int64_t BAD_BYTES[] = {20, STORED - 1}; /* in a batch's header, and in its payload */

static const char *filled_folder(void) {
    const char *dir = log_dir();
    struct log l = log_open(dir, SEALED * STORED);
    log_append_many(&l, SEALED + 5, SIZE);
    log_close(&l);
    return dir;
}

/* A search that succeeds must find the batch with this timestamp. */
static enum status find_time(struct log *l, int64_t from, int64_t timestamp_ms) {
    struct store_read r;
    int64_t offset = -1;
    const enum status st = partition_find_time(l->p, from, timestamp_ms, &offset, &r);
    store_read_release(&r);

    CHECK(st || offset == timestamp_ms);
    return st;
}

/* damaged: the offset of that batch, or -1 */
static void check_batches(const char *dir, int64_t damaged) {
    struct log l = log_open(dir, SEALED * STORED);
    for (int64_t offset = 0; offset <= SEALED; offset++) {
        const enum status expected = offset == damaged ? ST_CORRUPT : ST_OK;
        CHECK_EQ(find_time(&l, offset > damaged ? damaged + 1 : 0, offset), expected);
        if (offset == damaged || damaged < 0)
            CHECK_EQ(partition_damage(l.p, &(struct store_damage){0}), damaged >= 0);
        CHECK_EQ(log_check(&l, offset, SIZE), expected);
    }
    log_close(&l);
}

TEST_COSTLY(a_damaged_batch_fails_by_offset_and_by_time_until_its_repair) {
    const char *dir = filled_folder();
    for (int64_t batch = 0; batch < SEALED; batch++)
        for (size_t i = 0; i < COUNT_OF(BAD_BYTES); i++) {
            if (test_skips(batch, SEALED, SEALED))
                continue;

            file_flip(log_file(dir, 0, "log"), batch * STORED + BAD_BYTES[i]);
            check_batches(dir, batch);

            CHECK_EQ(unlink(log_file(dir, 0, "idx")), 0);
            check_batches(dir, batch);
            CHECK_EQ(file_bytes(log_file(dir, 0, "idx")), -1);

            file_flip(log_file(dir, 0, "log"), batch * STORED + BAD_BYTES[i]);
            check_batches(dir, -1);
        }
}

TEST(an_index_that_an_earlier_release_began_after_damage_hides_no_repaired_batch) {
    const char *dir = filled_folder();
    const struct index x = {.entries = &(struct index_entry){1, STORED, INT64_MIN}, .count = 1};
    struct index_marks marks;
    CHECK_EQ(index_load(AT_FDCWD, log_file(dir, 0, "idx"), 0, NULL, &marks), ST_OK);
    CHECK_EQ(index_save(AT_FDCWD, log_file(dir, 0, "idx"), 0, &x, 0, &marks, false), ST_OK);

    check_batches(dir, -1);
}

TEST(damage_to_its_newest_batch_does_not_make_a_segment_expire) {
    for (size_t i = 0; i < COUNT_OF(BAD_BYTES); i++) {
        const char *dir = filled_folder();
        file_flip(log_file(dir, 0, "log"), (SEALED - 1) * STORED + BAD_BYTES[i]);
        CHECK_EQ(unlink(log_file(dir, 0, "idx")), 0);

        struct log l = log_open(dir, SEALED * STORED);
        int32_t dropped = 0;
        CHECK_EQ(partition_open(l.p, NULL), ST_OK);
        CHECK_EQ(partition_retain(l.p, &(struct store_retention){.ms = 1, .bytes = -1}, SEALED, &dropped),
                 ST_OK);
        CHECK_EQ(dropped, 0);
        log_close(&l);
    }
}
