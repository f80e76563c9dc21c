/* Each call posts a step to the loop, and waits until the operation that the step has started is done. */
#include "iggy_client/blocking.h"

#include "iggy_client/client_impl.h"
#include "net/loop.h"

#define LOOP_INDEX 99 /* for its thread's name */

/* ---- open ---- */

static void step_open(struct op *op) {
    struct blocking *b = container_of(op, struct blocking, step.begin);
    b->status = iggy_client_new(&b->settings, &b->client);
    if (!b->status && b->settings.kept)
        kept_sessions_prepare(b->settings.kept, b->client);
    loop_call_end(&b->step);
}

static enum status loop_open(struct blocking *b) {
    if (b->settings.kept) {
        b->loop = kept_sessions_loop(b->settings.kept);
        return ST_OK;
    }

    enum status st = loop_new(LOOP_INDEX, &b->loop);
    if (!st)
        st = loop_start(b->loop);
    if (st) {
        loop_free(b->loop);
        b->loop = NULL;
    }
    return st;
}

enum status blocking_open(struct blocking *b, const struct iggy_client_settings *settings) {
    *b = (struct blocking){.settings = *settings};
    loop_call_init(&b->step);
    const enum status st = loop_open(b);
    if (st)
        return st;

    b->settings.loop = b->loop;
    loop_call_run(&b->step, b->loop, step_open);
    return b->status;
}

/* ---- requests ---- */

static void on_answer(struct op *op) {
    loop_call_end(&container_of(op, struct blocking, request.op)->step);
}

static void step_call(struct op *op) {
    struct blocking *b = container_of(op, struct blocking, step.begin);
    op_init(&b->request.op, b->loop, on_answer);
    iggy_client_call(b->client, &b->request, b->code, b->in);
}

void blocking_call(struct blocking *b, uint32_t code, const void *in, int64_t deadline_ms) {
    iggy_request_release(&b->request);
    b->request = (struct iggy_request){
        .deadline_ms = deadline_ms, .is_patient = true, .at_leader = code != IGGY_LOG_IN && b->at_leader};
    b->code = code;
    b->in = in;
    loop_call_run(&b->step, b->loop, step_call);
}

/* ---- connect ---- */

static void step_copy_login(struct op *op) {
    struct blocking *b = container_of(op, struct blocking, step.begin);
    const struct iggy_client *c = b->client;
    enum status st = b->request.op.status;

    if (st == ST_LOGIN_REFUSED && !refusal_is_about_credentials(c->refusal))
        st = ST_REFUSED;
    b->status = st == ST_UNAVAILABLE && c->distrusts ? ST_INVALID : st;
    b->version = b->request.version;
    b->user_id = c->identity.user_id;
    b->cluster = c->identity.cluster;
    memcpy(b->failed, c->failure, sizeof b->failed);
    loop_call_end(&b->step);
}

enum status blocking_connect(struct blocking *b, int64_t deadline_ms) {
    blocking_call(b, IGGY_LOG_IN, NULL, deadline_ms);
    loop_call_run(&b->step, b->loop, step_copy_login);
    return b->status;
}

/* ---- close ---- */

static void on_closed(struct op *op) {
    loop_call_end(&container_of(op, struct blocking, closed)->step);
}

static void step_close(struct op *op) {
    struct blocking *b = container_of(op, struct blocking, step.begin);
    if (b->settings.kept && kept_sessions_take(b->settings.kept, b->client)) {
        loop_call_end(&b->step);
        return;
    }

    if (b->hands_over)
        iggy_client_hand_over(b->client);
    op_init(&b->closed, b->loop, on_closed);
    iggy_client_close(b->client, &b->closed);
}

void blocking_close(struct blocking *b) {
    iggy_request_release(&b->request);
    if (b->client)
        loop_call_run(&b->step, b->loop, step_close);
    if (b->loop && !b->settings.kept) {
        loop_stop(b->loop);
        loop_free(b->loop);
    }
    loop_call_release(&b->step);
}
