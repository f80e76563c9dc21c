#include "net/reservation.h"

#include "net/helper_test.h"
#include "testing/test.h"

#define KIB       ((int64_t)1 << 10)
#define MIB       ((int64_t)1 << 20)
#define ALL_BYTES (128 * MIB)
#define CROWD     1000

static struct records_memory memory;
static struct reservation crowd[CROWD];

static void memory_open(void) {
    CHECK_EQ(records_memory_init(&memory, ALL_BYTES, "tests"), ST_OK);
    for (int i = 0; i < CROWD; i++)
        crowd[i] = (struct reservation){.memory = &memory};
}

static void memory_close(void) {
    for (int i = 0; i < CROWD; i++)
        reservation_set(&crowd[i], 0);
    CHECK_EQ(records_memory_used_bytes(&memory), 0);
    records_memory_release(&memory);
}

/* A read of a backlog whose batches have this size. False: it would wait. */
static bool read_backlog(struct reservation *r, int64_t batch_bytes) {
    const int64_t bytes_max = reservation_begin(r, MIB);
    if (!reservation_fit(r, batch_bytes))
        return false;

    reservation_set(r, batch_bytes > bytes_max ? batch_bytes : bytes_max / batch_bytes * batch_bytes);
    return true;
}

TEST(responses_of_any_size_that_nobody_reads_leave_room_for_smaller_ones) {
    for (int64_t batch_bytes = 128; batch_bytes <= 4 * ALL_BYTES; batch_bytes *= 2) {
        memory_open();
        for (int i = 1; i < CROWD; i++)
            (void)read_backlog(&crowd[i], batch_bytes);

        CHECK(records_memory_used_bytes(&memory) <= (batch_bytes < ALL_BYTES ? ALL_BYTES : batch_bytes));
        CHECK(read_backlog(&crowd[0], batch_bytes < 4 * MIB ? batch_bytes / 2 : 2 * MIB));
        memory_close();
    }
}

TEST(a_read_gets_less_instead_of_waiting_and_never_less_than_the_minimum) {
    memory_open();
    const int64_t before = reservation_short_reads_count();
    CHECK_EQ(reservation_begin(&crowd[0], 90 * MIB), 90 * MIB);
    CHECK_EQ(reservation_begin(&crowd[4], 8 * MIB), 3 * MIB);
    CHECK_EQ(reservation_begin(&crowd[5], 3 * MIB), 3 * MIB);
    CHECK_EQ(reservation_begin(&crowd[1], MIB), 128 * KIB);
    CHECK_EQ(reservation_short_reads_count(), before + 2);
    CHECK_EQ(reservation_begin(&crowd[2], 100), 100);

    reservation_set(&crowd[1], ALL_BYTES);
    CHECK_EQ(reservation_begin(&crowd[3], MIB), RESERVATION_BYTES_MIN);
    CHECK(reservation_fit(&crowd[3], RESERVATION_BYTES_MIN));
    memory_close();
}

TEST(after_a_refused_batch_no_other_one_fits_until_the_next_read) {
    memory_open();
    CHECK_EQ(reservation_begin(&crowd[0], 96 * MIB), 96 * MIB);
    CHECK(!read_backlog(&crowd[1], 8 * MIB));
    CHECK(reservation_lacks(&crowd[1]));
    CHECK(!reservation_fit(&crowd[1], 1));

    CHECK(read_backlog(&crowd[1], KIB));
    CHECK(!reservation_lacks(&crowd[1]));
    CHECK(reservation_fit(NULL, INT64_MAX));
    memory_close();
}

TEST(a_further_read_keeps_the_memory_of_the_earlier_ones) {
    memory_open();
    CHECK_EQ(reservation_begin(&crowd[0], 90 * MIB), 90 * MIB);
    crowd[0].kept_bytes = 90 * MIB;
    CHECK(reservation_fit(&crowd[0], 6 * MIB));
    CHECK(!reservation_fit(&crowd[0], 7 * MIB));
    CHECK_EQ(records_memory_used_bytes(&memory), 96 * MIB);
    memory_close();
}

static struct loop *loop;
static struct gate ended = GATE_INIT;

static void on_memory(struct op *op) {
    gate_add(&ended, reservation_resume(container_of(op, struct reservation, wait.op)));
}

static void start_wait(void *arg) {
    reservation_wait(arg, MIB, loop, on_memory);
}

TEST(a_waiting_batch_comes_first_and_holds_up_no_small_read) {
    memory_open();
    loops_run(&loop, 1);
    CHECK_EQ(reservation_begin(&crowd[0], 90 * MIB), 90 * MIB);
    CHECK(!read_backlog(&crowd[1], 8 * MIB));
    loop_call(loop, start_wait, &crowd[1]);

    CHECK(read_backlog(&crowd[2], KIB));
    CHECK_EQ(crowd[2].bytes, 128 * KIB);

    reservation_set(&crowd[0], 0);
    CHECK(gate_wait(&ended, 1));
    loops_stop(&loop, 1);
    CHECK_EQ(crowd[1].bytes, 8 * MIB);
    CHECK(reservation_fit(&crowd[1], 8 * MIB));
    memory_close();
}

TEST_OOM(records_memory_init_survives_a_failing_allocation) {
    struct records_memory m = {0};
    (void)records_memory_init(&m, MIB, "tests");
    records_memory_release(&m);
}
