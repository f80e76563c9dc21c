#include "net/work.h"

#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "net/helper_test.h"
#include "testing/test.h"

struct numbered_work {
    struct work w;
    int number;
};
static int order[1000];
static int order_count;

static void note_order(struct work *w) {
    order[order_count++] = container_of(w, struct numbered_work, w)->number;
}

TEST(work_stop_runs_all_that_was_submitted_in_the_order_of_submission) {
    static struct numbered_work w[1000];
    memset(w, 0, sizeof w);
    order_count = 0;
    CHECK_EQ(work_start(1), ST_OK);
    for (int i = 0; i < 1000; i++) {
        w[i].number = i;
        work_submit(WORK_RECORDS, &w[i].w, note_order);
    }
    work_stop();
    CHECK_EQ(order_count, 1000);
    for (int i = 0; i < 1000; i++)
        CHECK_EQ(order[i], i);
}

static void submit_bulk_and_then_others(struct work *) {
    static struct numbered_work w[100];
    for (int i = 0; i < 100; i++) {
        w[i] = (struct numbered_work){.w.is_bulk = i < 97, .number = i};
        work_submit(WORK_RECORDS, &w[i].w, note_order);
    }
}

TEST(bulk_work_and_other_work_take_turns) {
    static const int first[] = {0, 97, 1, 98, 2, 99, 3, 4};
    struct work start = {0};
    order_count = 0;
    CHECK_EQ(work_start(1), ST_OK);
    work_submit(WORK_RECORDS, &start, submit_bulk_and_then_others);
    work_stop();

    CHECK_EQ(order_count, 100);
    CHECK_MEM(order, first, sizeof first);
}

struct again {
    struct work w;
    int runs;
    struct gate over;
};

static void again_run(struct work *w) {
    struct again *a = container_of(w, struct again, w);
    if (++a->runs < 100)
        work_submit(WORK_RECORDS, w, again_run);
    else
        gate_add(&a->over, 1);
}

TEST(work_may_submit_itself_from_its_own_run) {
    struct again a = {.over = GATE_INIT};
    CHECK_EQ(work_start(3), ST_OK);
    work_submit(WORK_RECORDS, &a.w, again_run);
    CHECK(gate_wait(&a.over, 1));
    work_stop();
    CHECK_EQ(a.runs, 100);
}

static struct gate arrived = GATE_INIT;
static int missed;

static void meet(struct work *) {
    gate_add(&arrived, 1);
    if (!gate_wait(&arrived, 3))
        missed++;
}

TEST(as_many_pieces_run_at_once_as_there_are_threads) {
    struct work w[3] = {0};
    CHECK_EQ(work_start(3), ST_OK);
    for (int i = 0; i < 3; i++)
        work_submit(WORK_RECORDS, &w[i], meet);
    work_stop();
    CHECK_EQ(missed, 0);
}

struct to_loop {
    struct op op;
    struct work w;
    struct gate *done;
};

static void to_loop_run(struct work *w) {
    op_complete(&container_of(w, struct to_loop, w)->op, ST_OK);
}

static void to_loop_done(struct op *op) {
    gate_add(container_of(op, struct to_loop, op)->done, 1);
}

TEST(a_thousand_pieces_complete_ops_on_a_loop) {
    static struct to_loop t[1000];
    struct gate done = GATE_INIT;
    struct loop *loop;
    memset(t, 0, sizeof t);
    loops_run(&loop, 1);
    CHECK_EQ(work_start(4), ST_OK);
    for (int i = 0; i < 1000; i++) {
        t[i].done = &done;
        op_init(&t[i].op, loop, to_loop_done);
        op_start(&t[i].op, NULL);
        work_submit(WORK_RECORDS, &t[i].w, to_loop_run);
    }
    CHECK(gate_wait(&done, 1000));
    work_stop();
    loops_stop(&loop, 1);
}

static void count_run(struct work *) {
    gate_add(&arrived, 1);
}

TEST(work_for_a_pool_that_sleeps_wakes_it) {
    struct work w = {0};
    arrived.value = 0;
    CHECK_EQ(work_start(2), ST_OK);
    for (int i = 0; i < 100; i++) {
        work_submit(WORK_RECORDS, &w, count_run);
        CHECK(gate_wait(&arrived, i + 1));
    }
    work_stop();
}

/* A piece that occupies its thread until the test lets it go. */
struct blocker {
    struct work w;
    struct gate *release;
};

static void block_run(struct work *w) {
    CHECK(gate_wait(container_of(w, struct blocker, w)->release, 1));
}

TEST(a_kind_whose_threads_are_all_blocked_does_not_delay_another) {
    for (int blocked = 0; blocked < WORK_KINDS_COUNT; blocked++) {
        struct blocker blockers[8] = {0}; /* more than any kind has threads here */
        struct work others[WORK_KINDS_COUNT] = {0};
        struct gate release = GATE_INIT;
        arrived.value = 0;
        CHECK_EQ(work_start(2), ST_OK);
        for (size_t i = 0; i < COUNT_OF(blockers); i++) {
            blockers[i].release = &release;
            work_submit((enum work_kind)blocked, &blockers[i].w, block_run);
        }
        for (int kind = 0; kind < WORK_KINDS_COUNT; kind++)
            if (kind != blocked)
                work_submit((enum work_kind)kind, &others[kind], count_run);
        CHECK(gate_wait(&arrived, WORK_KINDS_COUNT - 1));
        gate_add(&release, 1);
        work_stop();
    }
}

static int process_threads_count(void) {
    char line[256];
    int count = 0;
    FILE *status = fopen("/proc/self/status", "re");
    while (status && fgets(line, sizeof line, status))
        if (strncmp(line, "Threads:", 8) == 0)
            count = (int)strtol(line + 8, NULL, 10);

    CHECK(status && fclose(status) == 0);
    return count;
}

TEST(a_pool_without_work_has_few_threads) {
    const int before = process_threads_count();
    CHECK_EQ(work_start(100), ST_OK);
    CHECK(process_threads_count() <= before + WORK_KINDS_COUNT + 1); /* a sanitizer may add one */
    work_stop();
}

TEST(all_work_runs_if_the_system_refuses_more_threads) {
    struct work all[20] = {0};
    pthread_attr_t usual, impossible;
    arrived.value = 0;
    CHECK_EQ(work_start(4), ST_OK);

    CHECK_EQ(pthread_getattr_default_np(&usual), 0);
    CHECK_EQ(pthread_attr_init(&impossible), 0);
    CHECK_EQ(pthread_attr_setstacksize(&impossible, (size_t)1 << 60), 0);
    CHECK_EQ(pthread_setattr_default_np(&impossible), 0);

    for (size_t i = 0; i < COUNT_OF(all); i++)
        work_submit(WORK_RECORDS, &all[i], count_run);
    work_stop();

    CHECK_EQ(pthread_setattr_default_np(&usual), 0);
    pthread_attr_destroy(&usual);
    pthread_attr_destroy(&impossible);
    CHECK_EQ(arrived.value, 20);
}

struct hashing {
    struct work w;
    _Atomic int *running, *too_many;
};

static void hashing_run(struct work *w) {
    struct hashing *h = container_of(w, struct hashing, w);
    if (atomic_fetch_add(h->running, 1) >= 4)
        atomic_store(h->too_many, 1);
    sched_yield();
    atomic_fetch_sub(h->running, 1);
}

TEST(at_most_four_passwords_are_hashed_at_the_same_time) {
    static struct hashing all[1000];
    _Atomic int running = 0, too_many = 0;
    memset(all, 0, sizeof all);
    CHECK_EQ(work_start(16), ST_OK);
    for (size_t i = 0; i < COUNT_OF(all); i++) {
        all[i].running = &running;
        all[i].too_many = &too_many;
        work_submit(WORK_PASSWORDS, &all[i].w, hashing_run);
    }
    work_stop();
    CHECK_EQ(too_many, 0);
}

struct tour {
    struct work w;
    int stops;
};

static void tour_run(struct work *w) {
    struct tour *t = container_of(w, struct tour, w);
    if (++t->stops < 100)
        work_submit((enum work_kind)(t->stops % WORK_KINDS_COUNT), w, tour_run);
}

TEST(work_stop_also_runs_what_one_kind_submits_to_another) {
    struct tour t = {.stops = 0};
    CHECK_EQ(work_start(1), ST_OK);
    work_submit(WORK_RECORDS, &t.w, tour_run);
    work_stop();
    CHECK_EQ(t.stops, 100);
}

struct late {
    struct work w;
    _Atomic bool is_queued, must_end;
};

static void late_run(struct work *w) {
    atomic_store(&container_of(w, struct late, w)->is_queued, false);
}

/* As a loop whose client has left: each piece of work is followed by the next. */
static void *late_main(void *arg) {
    struct late *late = arg;
    while (!atomic_load(&late->must_end)) {
        if (!atomic_exchange(&late->is_queued, true))
            work_submit(WORK_RECORDS, &late->w, late_run);
        sched_yield();
    }
    return NULL;
}

TEST(work_stop_returns_while_another_thread_still_submits) {
    struct late late = {.is_queued = false};
    pthread_t thread;
    CHECK_EQ(pthread_create(&thread, NULL, late_main, &late), 0);
    for (int round = 0; round < 100; round++) {
        CHECK_EQ(work_start(1), ST_OK);
        work_stop();
    }

    atomic_store(&late.must_end, true);
    pthread_join(thread, NULL);
    CHECK_EQ(work_start(1), ST_OK);
    work_stop();
    CHECK(!atomic_load(&late.is_queued));
}

TEST_OOM(work_start_survives_a_failing_allocation) {
    enum status st = work_start(2);
    if (st) {
        CHECK_EQ(st, ST_NO_MEMORY);
        return;
    }
    work_stop();
}
