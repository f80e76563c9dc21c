/* Read-ahead, seen through the backend. Each response has one batch with one record. */
#include "backend/embedded/read_ahead.h"

#include <unistd.h>

#include "access/access.h"
#include "backend/embedded/compact.h"
#include "backend/embedded/embedded_impl.h"
#include "backend/embedded/rig_test.h"
#include "base/clock.h"
#include "base/mem.h"
#include "testing/test.h"
#include "wire/records.h"

#define VALUE_BYTES   150000
#define BATCHES_COUNT 12 /* two segments */
#define AHEAD_OFFSET  2

static struct rig rig;
static struct read_ahead *ahead;
static struct topic *topic;
static struct access_user user;
static _Atomic bool is_revoked;

struct response {
    enum status status;
    int64_t offset, timestamp_ms;
};

static enum status may_until_revoked(void *, const struct access_user *, enum user_action, uint32_t,
                                     uint32_t) {
    return atomic_load(&is_revoked) ? ST_DENIED : ST_OK;
}

static struct response fetch_at(uint64_t connection, int64_t offset) {
    struct backend_read_part part = read_part("orders", 0, offset);
    struct backend_read call = read_of(&part, 1);
    part.bytes_max = VALUE_BYTES + 1000;
    call.connection = connection;
    call.user = &user;
    RUN(&rig, read, &call);

    struct response response = {.status = part.status, .offset = -1};
    struct batch b;
    if (part.bytes > 0) {
        CHECK_EQ(batch_read(part.records[0], &b), ST_OK);
        response = (struct response){part.status, b.base_offset, b.max_timestamp};
        call.next_part = &part;
    }

    backend_read_release(rig.backend, &call);
    return response;
}

static void fetch_twice(uint64_t connection) {
    for (int64_t offset = 0; offset < AHEAD_OFFSET; offset++)
        CHECK_EQ(fetch_at(connection, offset).offset, offset);
}

static void topic_fill(int64_t timestamp_ms) {
    const struct bytes batch = make_keyed_batch(1, VALUE_BYTES, timestamp_ms);
    make_topic(&rig, "orders", 1);
    for (int i = 0; i < BATCHES_COUNT; i++) {
        batch_assign((uint8_t *)batch.ptr, 0, 0);
        append_one(&rig, "orders", 0, batch, FORMAT_KAFKA);
    }
    free_batch(batch);
}

static void set_times(int64_t soon_ms, int64_t keep_ms) {
    pthread_mutex_lock(&ahead->lock);
    ahead->soon_ms = soon_ms;
    ahead->keep_ms = keep_ms;
    pthread_mutex_unlock(&ahead->lock);
}

/* Run a check after AHEAD_OFFSET was read ahead for connection 1, unless the file system lacks RWF_NOWAIT. */
static void with_read_ahead(void (*check)(void)) {
    static const struct access_source source = {.may = may_until_revoked};
    atomic_store(&is_revoked, false);
    CHECK_EQ(access_new(&(struct access_settings){.source = &source}, &user.access), ST_OK);
    rig_open(&rig, test_dir(), false);
    rig_await_upkeep(&rig);
    ahead = &embedded_of(rig.backend)->ahead;
    set_times(INT64_MAX, INT64_MAX);

    topic_fill(TIMESTAMP_MS);
    topic = store_topic_find(embedded_store(rig.backend), STR("kafka"), STR("orders"));
    fetch_twice(1);

    struct store_read data;
    const bool is_possible = partition_read(topic_partition(topic, 0), 0, 1, false, &data) == ST_OK;
    store_read_release(&data);
    CHECK_EQ(ahead->reads_count, is_possible);
    if (is_possible)
        check();

    topic_unref(topic);
    rig_close(&rig);
    access_free(user.access);
}

#define AHEAD_TEST(name)               \
    static void check_##name(void);    \
    TEST(name) {                       \
        with_read_ahead(check_##name); \
    }                                  \
    static void check_##name(void)

AHEAD_TEST(the_next_fetch_gets_the_records_that_were_read_ahead) { /* D2-91 */
    const struct bytes batch = ahead->slots[1].records.data.runs[0].bytes;
    batch_set_max_timestamp((uint8_t *)batch.ptr, batch.len, TIMESTAMP_MS + 1);

    CHECK(fetch_at(1 + READ_AHEAD_SLOTS, AHEAD_OFFSET).timestamp_ms == TIMESTAMP_MS);
    CHECK(fetch_at(1, AHEAD_OFFSET).timestamp_ms == TIMESTAMP_MS + 1);
}

AHEAD_TEST(the_end_of_the_log_is_not_read_ahead) {
    for (int64_t offset = AHEAD_OFFSET; offset < BATCHES_COUNT - 1; offset++)
        CHECK_EQ(fetch_at(1, offset).offset, offset);
    CHECK_EQ(ahead->reads_count, 0);
}

AHEAD_TEST(a_seek_gets_its_own_offset_and_ends_the_read_ahead) {
    static const int64_t offsets[] = {3, 2, 0, 0, 4};
    for (size_t i = 0; i < COUNT_OF(offsets); i++) {
        CHECK_EQ(fetch_at(1, offsets[i]).offset, offsets[i]);
        CHECK_EQ(ahead->reads_count, 0);
    }
}

AHEAD_TEST(a_consumer_that_seeks_again_and_again_wastes_few_reads) {
    int32_t wasted_count = 0;
    for (int i = 0; i < 48; i++) {
        fetch_twice(1);
        wasted_count += ahead->reads_count;
    }
    CHECK_EQ(wasted_count, 1 + 48 / 16);
}

AHEAD_TEST(nothing_is_read_ahead_for_a_slow_consumer) {
    set_times(-1, INT64_MAX);
    CHECK_EQ(fetch_at(1, AHEAD_OFFSET).offset, AHEAD_OFFSET);
    CHECK_EQ(ahead->reads_count, 0);
}

AHEAD_TEST(read_ahead_is_not_served_after_delete_records) {
    struct backend_trim_part part = {.topic = STR("orders"), .offset = AHEAD_OFFSET + 1};
    struct backend_trim call = {.parts = &part, .parts_count = 1, .deadline_ms = clock_ms() + LONG_MS};
    RUN(&rig, trim, &call);
    CHECK_EQ(fetch_at(1, AHEAD_OFFSET).status, ST_OUT_OF_RANGE);
}

AHEAD_TEST(read_ahead_is_not_served_after_retention) {
    const struct store_retention keep = {.ms = -1, .bytes = 1};
    int32_t dropped = 0;
    CHECK_EQ(partition_retain(topic_partition(topic, 0), &keep, clock_wall_ms(), &dropped), ST_OK);
    CHECK_EQ(fetch_at(1, AHEAD_OFFSET).status, ST_OUT_OF_RANGE);
}

AHEAD_TEST(read_ahead_is_not_served_after_compaction) {
    const _Atomic bool stopping = false;
    struct compaction compaction = {.partition = topic_partition(topic, 0),
                                    .progress = &(struct compaction_progress){0},
                                    .rules = topic_rules_standard(),
                                    .map_bytes_max = 1 << 20,
                                    .map_bytes = &(struct counter){0},
                                    .stopping = &stopping,
                                    .now_wall_ms = clock_wall_ms};
    CHECK_EQ(compaction_run(&compaction), ST_OK);
    CHECK(fetch_at(1, AHEAD_OFFSET).offset > AHEAD_OFFSET);
}

AHEAD_TEST(read_ahead_is_not_served_from_a_topic_that_was_created_again) {
    struct backend_delete_part part = {.topic = STR("orders")};
    struct backend_delete call = {.parts = &part, .parts_count = 1, .deadline_ms = clock_ms() + LONG_MS};
    RUN(&rig, delete, &call);
    CHECK_EQ(fetch_at(1, AHEAD_OFFSET).status, ST_NOT_FOUND);

    topic_fill(TIMESTAMP_MS + 1);
    CHECK_EQ(fetch_at(1, AHEAD_OFFSET).timestamp_ms, TIMESTAMP_MS + 1);
}

AHEAD_TEST(read_ahead_is_not_served_after_the_permission_was_revoked) {
    atomic_store(&is_revoked, true);
    const struct response response = fetch_at(1, AHEAD_OFFSET);
    CHECK_EQ(response.status, ST_DENIED);
    CHECK_EQ(response.offset, -1);
}

AHEAD_TEST(read_ahead_of_stopped_consumers_has_a_limit_and_expires) {
    for (uint64_t connection = 2; connection < READ_AHEAD_SLOTS + 10; connection++)
        fetch_twice(connection);
    CHECK_EQ(budget_free_bytes(rig.budget), RIG_BUDGET_BYTES - READ_AHEAD_READS_MAX * STORE_NOWAIT_BYTES_MAX);

    set_times(INT64_MAX, 0);
    for (const int64_t due_ms = clock_ms() + LONG_MS; ahead->reads_count > 0 && clock_ms() < due_ms;)
        usleep(1000);
    CHECK_EQ(budget_free_bytes(rig.budget), RIG_BUDGET_BYTES);
}

AHEAD_TEST(nothing_is_read_ahead_beyond_the_memory_budget) {
    budget_force(rig.budget, RIG_BUDGET_BYTES - STORE_NOWAIT_BYTES_MAX);
    fetch_twice(2);
    CHECK_EQ(ahead->reads_count, 1);
}

AHEAD_TEST(read_ahead_survives_each_failing_allocation) {
    for (int64_t nth = 1; nth < 10; nth++) {
        const uint64_t connection = 1 + (uint64_t)nth;
        fetch_twice(connection);
        mem_fail_at(nth);
        const struct response response = fetch_at(connection, AHEAD_OFFSET);
        mem_fail_at(0);

        CHECK_EQ(response.offset, response.status ? -1 : AHEAD_OFFSET);
        CHECK_EQ(fetch_at(connection, AHEAD_OFFSET + 1).offset, AHEAD_OFFSET + 1);
        CHECK_EQ(fetch_at(connection, 0).offset, 0);
    }
}
