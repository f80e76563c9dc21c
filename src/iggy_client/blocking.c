/* Each call posts a step to the loop, and waits until the operation that the step has started is done. */
#include "iggy_client/blocking.h"

#include "iggy_client/client_impl.h"
#include "net/loop.h"

#define LOOP_INDEX 99 /* for its thread's name */

static void run_step(struct blocking *b, op_fn *step) {
    op_init(&b->step, b->loop, step);
    loop_post(&b->step);
    while (sem_wait(&b->ended) != 0)
        continue;
}

/* ---- open ---- */

static void step_open(struct op *op) {
    struct blocking *b = container_of(op, struct blocking, step);
    b->status = iggy_client_new(&b->settings, &b->client);
    sem_post(&b->ended);
}

enum status blocking_open(struct blocking *b, const struct iggy_client_settings *settings) {
    *b = (struct blocking){.settings = *settings};
    sem_init(&b->ended, 0, 0);
    enum status st = loop_new(LOOP_INDEX, &b->loop);
    if (!st)
        st = loop_start(b->loop);
    if (st) {
        loop_free(b->loop);
        b->loop = NULL;
        return st;
    }
    b->settings.loop = b->loop;
    run_step(b, step_open);
    return b->status;
}

/* ---- requests ---- */

static void on_answer(struct op *op) {
    sem_post(&container_of(op, struct blocking, request.op)->ended);
}

static void step_call(struct op *op) {
    struct blocking *b = container_of(op, struct blocking, step);
    op_init(&b->request.op, b->loop, on_answer);
    iggy_client_call(b->client, &b->request, b->code, b->in);
}

void blocking_call(struct blocking *b, uint32_t code, const void *in, int64_t deadline_ms) {
    iggy_request_release(&b->request);
    b->request = (struct iggy_request){
        .deadline_ms = deadline_ms, .is_patient = true, .at_leader = code != IGGY_LOG_IN && b->at_leader};
    b->code = code;
    b->in = in;
    run_step(b, step_call);
}

/* ---- connect ---- */

static void step_copy_login(struct op *op) {
    struct blocking *b = container_of(op, struct blocking, step);
    const struct iggy_client *c = b->client;
    enum status st = b->request.op.status;

    b->status = st == ST_UNAVAILABLE && c->distrusts ? ST_INVALID : st;
    b->version = b->request.version;
    b->session = b->request.session;
    b->user_id = c->identity.user_id;
    b->cluster = c->identity.cluster;
    b->refusal = c->refusal;
    memcpy(b->failed, c->failure, sizeof b->failed);
    sem_post(&b->ended);
}

enum status blocking_connect(struct blocking *b, int64_t deadline_ms) {
    blocking_call(b, IGGY_LOG_IN, NULL, deadline_ms);
    run_step(b, step_copy_login);
    return b->status;
}

/* ---- close ---- */

static void on_closed(struct op *op) {
    sem_post(&container_of(op, struct blocking, closed)->ended);
}

static void step_close(struct op *op) {
    struct blocking *b = container_of(op, struct blocking, step);
    op_init(&b->closed, b->loop, on_closed);
    iggy_client_close(b->client, &b->closed);
}

void blocking_close(struct blocking *b) {
    iggy_request_release(&b->request);
    if (b->client)
        run_step(b, step_close);
    if (b->loop)
        loop_stop(b->loop);
    loop_free(b->loop);
    sem_destroy(&b->ended);
}
