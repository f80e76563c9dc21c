#include "net/loop_call.h"

#include "base/clock.h"
#include "net/loop.h"
#include "testing/test.h"

struct noted_call {
    struct loop_call call;
    struct loop *ran_on;
};

static void note_loop(struct op *op) {
    struct noted_call *noted = container_of(op, struct noted_call, call.begin);
    noted->ran_on = loop_current();
    loop_call_end(&noted->call);
}

TEST(a_loop_call_returns_after_its_function_has_run_on_the_loop) {
    struct noted_call noted = {.ran_on = NULL};
    struct loop *loop = NULL;
    CHECK_EQ(loop_new(0, &loop), ST_OK);
    CHECK_EQ(loop_start(loop), ST_OK);

    loop_call_init(&noted.call);
    loop_call_run(&noted.call, loop, note_loop);
    CHECK(noted.ran_on == loop);

    loop_call_release(&noted.call);
    loop_stop(loop);
    loop_free(loop);
}

TEST(each_end_of_a_loop_call_serves_one_wait_and_the_next_one_ends_at_its_deadline) {
    struct loop_call call;
    loop_call_init(&call);
    loop_call_end(&call);
    loop_call_end(&call);
    CHECK(loop_call_wait(&call, 0) && loop_call_wait(&call, LOOP_CALL_NO_DEADLINE));

    const int64_t deadline_ms = clock_ms() + 20;
    CHECK(!loop_call_wait(&call, deadline_ms));
    CHECK(clock_ms() >= deadline_ms);
    loop_call_release(&call);
}
