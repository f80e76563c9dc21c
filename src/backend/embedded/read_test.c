/* Reads of many partitions. Each lookup of a topic asks for permission, so the questions count the lookups. */
#include <stdatomic.h>

#include "access/access.h"
#include "backend/embedded/rig_test.h"
#include "testing/test.h"

#define TOPICS_COUNT     3
#define PARTITIONS_COUNT 8
#define PARTS_COUNT      (TOPICS_COUNT * PARTITIONS_COUNT)

static const char *const names[TOPICS_COUNT] = {"orders", "prices", "refunds"};

static struct rig rig;
static struct access_user user;
static struct backend_read_part parts[PARTS_COUNT];
static struct backend_read call;
static _Atomic int32_t questions_count;
static _Atomic bool is_revoked;

static enum status count_question(void *, const struct access_user *, enum user_action, uint32_t, uint32_t) {
    atomic_fetch_add(&questions_count, 1);
    return atomic_load(&is_revoked) ? ST_DENIED : ST_OK;
}

/* The topics alternate, as in a fetch session. Part i has i + 1 records, and is read at its end. */
static void wide_read_open(void) {
    static const struct access_source source = {.may = count_question};
    atomic_store(&is_revoked, false);
    CHECK_EQ(access_new(&(struct access_settings){.source = &source}, &user.access), ST_OK);
    rig_open(&rig, test_dir(), false);
    for (int32_t t = 0; t < TOPICS_COUNT; t++)
        make_topic(&rig, names[t], PARTITIONS_COUNT);

    for (int32_t i = 0; i < PARTS_COUNT; i++) {
        parts[i] = read_part(names[i % TOPICS_COUNT], i / TOPICS_COUNT, i + 1);
        append_records(&rig, names[i % TOPICS_COUNT], i / TOPICS_COUNT, i + 1, 10, TIMESTAMP_MS);
    }
    call = read_of(parts, PARTS_COUNT);
    call.user = &user;
}

static void wide_read_close(void) {
    backend_read_release(rig.backend, &call);
    rig_close(&rig);
    access_free(user.access);
}

static int32_t questions_of_read(void) {
    atomic_store(&questions_count, 0);
    RUN(&rig, read, &call);
    return atomic_load(&questions_count);
}

TEST(a_wide_read_finds_each_topic_once) {
    wide_read_open();
    for (int round = 0; round < 2; round++) {
        CHECK_EQ(questions_of_read(), TOPICS_COUNT);
        for (int32_t i = 0; i < PARTS_COUNT; i++)
            CHECK_EQ(parts[i].high_watermark, i + 1);
    }
    wide_read_close();
}

TEST(a_wide_read_that_is_repeated_loses_all_parts_with_its_permission) {
    wide_read_open();
    RUN(&rig, read, &call);

    atomic_store(&is_revoked, true);
    RUN(&rig, read, &call);
    for (int32_t i = 0; i < PARTS_COUNT; i++)
        CHECK_EQ(parts[i].status, ST_DENIED);
    wide_read_close();
}

TEST(a_missing_partition_of_a_wide_read_fails_alone) {
    wide_read_open();
    const int32_t first_of_topic = 0, last_of_topic = PARTS_COUNT - 1;
    parts[first_of_topic].partition = parts[last_of_topic].partition = PARTITIONS_COUNT;

    for (int round = 0; round < 2; round++) {
        RUN(&rig, read, &call);
        for (int32_t i = 0; i < PARTS_COUNT; i++)
            CHECK_EQ(parts[i].status, i == first_of_topic || i == last_of_topic ? ST_NOT_FOUND : ST_OK);
    }
    wide_read_close();
}
