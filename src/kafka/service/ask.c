#include "kafka/service/ask.h"

#include "kafka/server.h"
#include "net/loop.h"

static void ask_on_wake(struct op *op) {
    loop_call_end(&container_of(op, struct ask, op)->call);
}

static void ask_begin(struct op *op) {
    struct ask *a = container_of(op, struct ask, call.begin);
    op_init(&a->op, op->loop, ask_on_wake);
    a->start(a->kafka, a);

    if (a->ends_at_once)
        ask_on_wake(&a->op);
}

static void ask_wait(struct kafka *k, struct ask *a, ask_start_fn *start, bool ends_at_once) {
    a->start = start;
    a->ends_at_once = ends_at_once;
    a->kafka = k;

    loop_call_init(&a->call);
    loop_call_run(&a->call, k->settings.loops[0], ask_begin);
    loop_call_release(&a->call);
}

void ask(struct kafka *k, struct ask *a, ask_start_fn *start) {
    ask_wait(k, a, start, false);
}

void ask_on_loop(struct kafka *k, struct ask *a, ask_start_fn *run) {
    ask_wait(k, a, run, true);
}

#define START(call)                                    \
    void ask_##call(struct kafka *k, struct ask *a) {  \
        backend_##call(k->settings.backend, &a->call); \
    }
START(check)
START(usage)
START(groups)
START(topics)
START(offsets)
START(read)

void ask_login(struct kafka *k, struct ask *a) {
    access_log_in(k->access, &a->login);
}
