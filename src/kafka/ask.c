#include "kafka/ask.h"

#include <errno.h>

#include "kafka/server.h"
#include "net/loop.h"

static void ask_on_wake(struct op *op) {
    sem_post(&container_of(op, struct ask, op)->ended);
}

static void ask_begin(struct op *op) {
    struct ask *a = container_of(op, struct ask, begin);
    op_init(&a->op, op->loop, ask_on_wake);
    a->start(a->kafka, a);

    if (a->ends_at_once)
        ask_on_wake(&a->op);
}

static void ask_wait(struct kafka *k, struct ask *a, ask_start_fn *start, bool ends_at_once) {
    a->start = start;
    a->ends_at_once = ends_at_once;
    a->kafka = k;
    sem_init(&a->ended, 0, 0);

    op_init(&a->begin, k->settings.loops[0], ask_begin);
    loop_post(&a->begin);
    while (sem_wait(&a->ended) != 0 && errno == EINTR)
        continue;
    sem_destroy(&a->ended);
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
START(committed)
START(topics)
START(offsets)
START(read)

void ask_login(struct kafka *k, struct ask *a) {
    access_log_in(k->access, &a->login);
}
