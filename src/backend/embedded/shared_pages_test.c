/* Records that several connections read, seen through the backend. */
#include "backend/embedded/shared_pages.h"

#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "backend/embedded/embedded_impl.h"
#include "backend/embedded/rig_test.h"
#include "base/clock.h"
#include "base/mem.h"
#include "testing/test.h"
#include "wire/records.h"

#define VALUE_BYTES 5000

/* A read of one partition of the topic "orders". */
struct reading {
    struct backend_read_part part;
    struct backend_read call;
};

static struct rig rig;

static void rig_begin(const char *dir, int32_t partitions_count) {
    rig_open(&rig, dir, false);
    make_topic(&rig, "orders", partitions_count);
    rig_await_upkeep(&rig);
}

static void reading_run(struct reading *r, uint64_t connection, struct backend_read_part part) {
    r->part = part;
    r->call = read_of(&r->part, 1);
    r->call.connection = connection;
    RUN(&rig, read, &r->call);
}

static void reading_release(struct reading *r) {
    backend_read_release(rig.backend, &r->call);
}

static enum status read_once(uint64_t connection, int32_t partition, int64_t offset) {
    struct reading r;
    reading_run(&r, connection, read_part("orders", partition, offset));
    reading_release(&r);
    return r.part.status;
}

static int64_t pages_bytes(void) {
    return embedded_of(rig.backend)->pages.size_bytes;
}

/* The caller frees the copy. */
static uint8_t *records_copy(const struct backend_read_part *part) {
    uint8_t *copy = mem_take((size_t)part->bytes), *at = copy;
    for (int32_t i = 0; i < part->records_count; i++)
        at = mempcpy(at, part->records[i].ptr, (size_t)part->records[i].len);
    CHECK_EQ(at - copy, part->bytes);
    return copy;
}

TEST(two_connections_get_the_same_memory_and_a_single_one_adds_no_page) {
    struct reading a, b;
    rig_begin(test_dir(), 1);
    for (int i = 0; i < 3; i++)
        append_records(&rig, "orders", 0, 2, VALUE_BYTES, TIMESTAMP_MS);

    CHECK_EQ(read_once(1, 0, 0), ST_OK);
    CHECK_EQ(read_once(1, 0, 0), ST_OK);
    CHECK_EQ(pages_bytes(), 0);

    reading_run(&a, 2, read_part("orders", 0, 0));
    reading_run(&b, 3, read_part("orders", 0, 3));
    CHECK_EQ(a.part.records_count, 3);
    CHECK_EQ(b.part.records_count, 2);
    CHECK(a.part.records[1].ptr == b.part.records[0].ptr);

    reading_release(&a);
    reading_release(&b);
    rig_close(&rig);
}

/* Whether the part has the same batches as a read of the store, or at least the first ones. */
static void check_against_store(const struct backend_read_part *part, bool is_first) {
    struct topic *t = store_topic_find(embedded_store(rig.backend), STR("kafka"), STR("orders"));
    struct store_read data;
    CHECK_EQ(partition_read(topic_partition(t, part->partition), part->offset, 2 << 20, true, &data), ST_OK);

    uint8_t *got = records_copy(part);
    int64_t at = 0;
    for (int32_t i = 0; i < data.runs_count && at < part->bytes; i++) {
        struct batch b;
        for (struct bytes left = data.runs[i].bytes; left.len > 0 && at < part->bytes; at += b.size_bytes) {
            CHECK_EQ(batch_read(left, &b), ST_OK);
            CHECK(at + b.size_bytes <= part->bytes && memcmp(got + at, left.ptr, (size_t)b.size_bytes) == 0);
            CHECK(at + b.size_bytes <= part->bytes_max || (at == 0 && is_first));
            left = (struct bytes){left.ptr + b.size_bytes, left.len - b.size_bytes};
        }
    }
    CHECK_EQ(at, part->bytes);
    CHECK(at > 0 || !is_first);

    mem_free(got);
    store_read_release(&data);
    topic_unref(t);
}

TEST(shared_records_equal_those_of_the_store_at_any_offset_and_limit) {
    unsigned seed = 1;
    int64_t ends[2] = {0};
    rig_begin(test_dir(), 2);

    for (int step = 0; step < 600; step++) {
        struct backend_read_part parts[2];
        for (int32_t i = 0; i < 2; i++) {
            const int32_t count = 1 + rand_r(&seed) % 4, value_bytes = 1 << rand_r(&seed) % 15;
            if (step % 4 == 0)
                ends[i] = append_records(&rig, "orders", i, count, value_bytes, TIMESTAMP_MS) + count;
            parts[i] = read_part("orders", i, ends[i] - 1 - rand_r(&seed) % (ends[i] < 40 ? ends[i] : 40));
            parts[i].bytes_max = 1 << rand_r(&seed) % 19;
        }

        struct backend_read call = read_of(parts, 2);
        call.connection = 1 + (uint64_t)rand_r(&seed) % 3;
        call.bytes_max = (int64_t)1 << (10 + rand_r(&seed) % 10);
        RUN(&rig, read, &call);
        check_against_store(&parts[0], true);
        check_against_store(&parts[1], false);
        CHECK(parts[1].bytes == 0 || call.bytes <= call.bytes_max);
        backend_read_release(rig.backend, &call);
    }
    CHECK(pages_bytes() > 0);
    rig_close(&rig);
}

/* Some file systems lack RWF_NOWAIT. There a read ends with the pages that exist. */
static bool reads_without_waiting(void) {
    struct topic *t = store_topic_find(embedded_store(rig.backend), STR("kafka"), STR("orders"));
    struct store_read data;
    const enum status st = partition_read(topic_partition(t, 0), 0, 1, false, &data);

    store_read_release(&data);
    topic_unref(t);
    return st == ST_OK;
}

TEST(a_read_continues_after_a_page_with_the_newer_batches) {
    struct reading r;
    rig_begin(test_dir(), 1);
    for (uint64_t connection = 1; connection <= 4; connection++) {
        append_records(&rig, "orders", 0, 1, VALUE_BYTES, TIMESTAMP_MS);
        reading_run(&r, connection, read_part("orders", 0, 0));
        CHECK_EQ(r.part.records_count, connection < 2 || reads_without_waiting() ? connection : 2);
        reading_release(&r);
    }
    rig_close(&rig);
}

TEST(slow_readers_keep_their_records_and_the_pages_stay_within_the_limit) {
    enum { BATCH_BYTES = 900000, PARTITIONS = SHARED_PAGES_BYTES_MAX / BATCH_BYTES + 3 };
    struct reading slow[PARTITIONS];
    rig_begin(test_dir(), PARTITIONS);

    for (int32_t i = 0; i < PARTITIONS; i++) {
        append_records(&rig, "orders", i, 1, BATCH_BYTES, TIMESTAMP_MS + i);
        CHECK_EQ(read_once(1, i, 0), ST_OK);
        reading_run(&slow[i], 2, read_part("orders", i, 0));
        CHECK(pages_bytes() > 0 && pages_bytes() <= SHARED_PAGES_BYTES_MAX);
    }

    shared_pages_trim(&embedded_of(rig.backend)->pages);
    for (int32_t i = 0; i < PARTITIONS; i++) {
        check_against_store(&slow[i].part, true);
        reading_release(&slow[i]);
    }

    embedded_of(rig.backend)->upkeep.run(embedded_of(rig.backend));
    CHECK_EQ(pages_bytes(), 0);
    rig_close(&rig);
}

TEST(a_response_holds_no_page_that_it_has_no_batch_of) {
    enum { PARTITIONS = 4 };
    struct backend_read_part parts[PARTITIONS];
    rig_begin(test_dir(), PARTITIONS);
    for (int32_t i = 0; i < PARTITIONS; i++) {
        append_records(&rig, "orders", i, 1, 500000, TIMESTAMP_MS);
        CHECK_EQ(read_once(1, i, 0), ST_OK);
        parts[i] = read_part("orders", i, 0);
        parts[i].bytes_max = 100000;
    }

    struct backend_read call = read_of(parts, PARTITIONS);
    call.connection = 2;
    RUN(&rig, read, &call);
    CHECK_EQ(call.bytes, parts[0].bytes);
    shared_pages_trim(&embedded_of(rig.backend)->pages);
    CHECK(pages_bytes() < 2 * call.bytes);
    backend_read_release(rig.backend, &call);
    rig_close(&rig);
}

TEST(pages_of_a_sealed_segment_are_not_served) {
    struct reading before, after;
    rig_begin(test_dir(), 1);
    append_records(&rig, "orders", 0, 1, VALUE_BYTES, TIMESTAMP_MS);
    CHECK_EQ(read_once(1, 0, 0), ST_OK);
    reading_run(&before, 2, read_part("orders", 0, 0));

    for (int i = 0; i < 2; i++) /* more than a segment */
        append_records(&rig, "orders", 0, 1, 600000, TIMESTAMP_MS);

    reading_run(&after, 3, read_part("orders", 0, 0));
    CHECK(after.part.bytes > 0 && after.part.records[0].ptr != before.part.records[0].ptr);
    reading_release(&before);
    reading_release(&after);
    rig_close(&rig);
}

TEST(a_topic_that_is_created_again_has_none_of_the_old_pages) {
    struct reading old, fresh;
    rig_begin(test_dir(), 1);
    append_records(&rig, "orders", 0, 1, VALUE_BYTES, TIMESTAMP_MS);
    CHECK_EQ(read_once(1, 0, 0), ST_OK);
    reading_run(&old, 2, read_part("orders", 0, 0));

    struct backend_delete_part part = {.topic = STR("orders")};
    struct backend_delete call = {.parts = &part, .parts_count = 1, .deadline_ms = clock_ms() + LONG_MS};
    RUN(&rig, delete, &call);
    CHECK_EQ(read_once(3, 0, 0), ST_NOT_FOUND);

    make_topic(&rig, "orders", 1);
    append_records(&rig, "orders", 0, 1, 10, TIMESTAMP_MS);
    CHECK_EQ(read_once(1, 0, 0), ST_OK);
    reading_run(&fresh, 2, read_part("orders", 0, 0));
    check_against_store(&fresh.part, true);

    reading_release(&old);
    reading_release(&fresh);
    rig_close(&rig);
}

/* Change a byte in the last batch of the only segment. */
static void segment_damage_end(const char *dir) {
    char pattern[256];
    glob_t found;
    snprintf(pattern, sizeof pattern, "%s/topics/*/*/*/*.log", dir);
    CHECK_EQ(glob(pattern, 0, NULL, &found), 0);

    const int fd = open(found.gl_pathv[0], O_WRONLY | O_CLOEXEC);
    /* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions): a failed open fails this check */
    CHECK_EQ(pwrite(fd, "x", 1, lseek(fd, -100, SEEK_END)), 1);
    close(fd);
    globfree(&found);
}

TEST(a_damaged_batch_does_not_enter_a_page) { /* D2-36 */
    const char *dir = test_dir();
    struct reading r;
    rig_begin(dir, 1);
    for (int i = 0; i < 2; i++)
        append_records(&rig, "orders", 0, 1, VALUE_BYTES, TIMESTAMP_MS);
    segment_damage_end(dir);

    for (uint64_t connection = 1; connection <= 3; connection++) {
        reading_run(&r, connection, read_part("orders", 0, 0));
        CHECK_EQ(r.part.records_count, 1);
        reading_release(&r);
        CHECK_EQ(read_once(connection, 0, 1), ST_CORRUPT);
    }
    CHECK(pages_bytes() > 0);
    rig_close(&rig);
}

TEST(iggy_batches_after_a_page_are_converted_by_the_next_read) {
    const uint64_t origin_us = ORIGIN_US;
    struct reading r;
    struct batch b;
    rig_begin(test_dir(), 1);
    append_records(&rig, "orders", 0, 1, VALUE_BYTES, TIMESTAMP_MS);
    CHECK_EQ(read_once(1, 0, 0), ST_OK);
    CHECK_EQ(read_once(2, 0, 0), ST_OK);
    append_messages(&rig, 0, &origin_us, 1);

    for (int64_t offset = 0; offset < 2; offset++) {
        reading_run(&r, 3 + (uint64_t)offset, read_part("orders", 0, offset));
        CHECK_EQ(r.part.records_count, 1);
        CHECK_EQ(batch_read(r.part.records[0], &b), ST_OK);
        CHECK_EQ(b.base_offset, offset);
        reading_release(&r);
    }
    rig_close(&rig);
}

TEST(a_shared_read_survives_each_failing_allocation) {
    struct reading r;
    rig_begin(test_dir(), 1);
    append_records(&rig, "orders", 0, 1, VALUE_BYTES, TIMESTAMP_MS);
    CHECK_EQ(read_once(100, 0, 0), ST_OK);

    for (int64_t nth = 1; !mem_fail_pending(); nth++) {
        shared_pages_trim(&embedded_of(rig.backend)->pages);
        mem_fail_at(nth);
        reading_run(&r, (uint64_t)nth, read_part("orders", 0, 0));
        CHECK_EQ(r.part.status == ST_OK, r.part.bytes > VALUE_BYTES);
        reading_release(&r);
    }
    mem_fail_at(0);
    rig_close(&rig);
}
