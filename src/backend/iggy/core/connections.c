/* The loops of a bridge, and requests. All other files of the bridge build on these functions. */
#include <sys/param.h>

#include "backend/iggy/core/iggy_impl.h"
#include "base/logging.h"
#include "base/mem.h"
#include "iggy/errors.h"
#include "net/loop.h"

#define REPEAT_PAUSE_MS 200

/* ---- loops ---- */

struct bridge_loop *bridge_here(struct bridge *b) {
    struct loop *loop = loop_current();
    for (int i = 0; i < b->settings.loops_count; i++)
        if (b->per_loop[i].loop == loop)
            return &b->per_loop[i];
    assert(false); /* backends are called on their loops only */
    return NULL;
}

struct cross_loop_call {
    struct op op;
    struct bridge_loop *loop;
    bridge_loop_fn *fn;
    int32_t partition;
    int32_t name_len;
    char name[];
};

static void cross_loop_run(struct op *op) {
    struct cross_loop_call *call = container_of(op, struct cross_loop_call, op);
    call->fn(call->loop, (struct str){call->name, call->name_len}, call->partition);
    mem_free(call);
}

void bridge_run_on(struct bridge_loop *l, bridge_loop_fn *fn, struct str name, int32_t partition) {
    if (l->loop == loop_current()) {
        fn(l, name, partition);
        return;
    }
    struct cross_loop_call *call = mem_take_zeroed(1, sizeof *call + (size_t)name.len);
    if (!call)
        return;
    call->loop = l;
    call->fn = fn;
    call->partition = partition;
    call->name_len = name.len;
    memcpy(call->name, name.ptr, (size_t)name.len);
    op_init(&call->op, l->loop, cross_loop_run);
    loop_post(&call->op);
}

/* ---- requests ---- */

void bridge_call(struct bridge_loop *l, struct iggy_request *r, uint32_t code, const void *body,
                 op_fn *done) {
    op_init(&r->op, l->loop, done);
    iggy_router_call(l->router, r, code, body);
}

void bridge_control_call(struct bridge_loop *l, struct iggy_request *r, int64_t deadline_ms, uint32_t code,
                         const void *body, op_fn *done) {
    iggy_request_release(r);
    *r = (struct iggy_request){.deadline_ms = deadline_ms};
    bridge_call(l, r, code, body, done);
}

static void pause_on_time(struct timer *t) {
    struct call_pause *pause = container_of(t, struct call_pause, timer);
    list_remove(&pause->link);
    pause->again(pause);
}

bool call_pause_start(struct bridge_loop *l, struct call_pause *pause, int64_t due_ms, call_pause_fn *again) {
    if (l->stopping || timer_set(loop_timers(l->loop), &pause->timer, pause_on_time, due_ms))
        return false;

    pause->again = again;
    list_push_tail(&l->pauses, &pause->link);
    return true;
}

bool bridge_repeats(struct bridge_loop *l, const struct backend_call *call, enum status *st,
                    struct call_pause *pause, call_pause_fn *again) {
    const int64_t now_ms = loop_now_ms(l->loop);
    if (*st != ST_UNAVAILABLE || !call->waits_unless)
        return false;

    if (now_ms >= call->deadline_ms) {
        *st = ST_TIMED_OUT;
        return false;
    }
    return !atomic_load(call->waits_unless) &&
           call_pause_start(l, pause, MIN(now_ms + REPEAT_PAUSE_MS, call->deadline_ms), again);
}

void bridge_end_pauses(struct bridge_loop *l) {
    assert(l->stopping);
    while (!list_empty(&l->pauses)) {
        struct timer *t = &container_of(l->pauses.next, struct call_pause, link)->timer;
        timer_clear(loop_timers(l->loop), t);
        pause_on_time(t);
    }
}

static enum status status_of_answer(const struct iggy_request *r, enum iggy_call_kind call) {
    enum status st = iggy_status_of(r->code, call);
    if (st == ST_IO && call != IGGY_CALL_READ)
        log_line_limited(LOG_WARN, "iggy", "the Iggy server can't store data: its disk may be full",
                         LTEXT("command", r->command ? r->command->name : "?"), LINT("code", r->code),
                         LTEXT("error", iggy_error_name(r->code)));
    else if (st == ST_REFUSED || st == ST_IO || r->code == IGGY_ERR_INVALID_BATCH_CHECKSUM)
        log_line_limited(LOG_WARN, "iggy", "the Iggy server refused a request",
                         LTEXT("command", r->command ? r->command->name : "?"), LINT("code", r->code),
                         LTEXT("error", iggy_error_name(r->code)));
    return st;
}

enum status bridge_status(const struct iggy_request *r, enum iggy_call_kind call) {
    bool changes = call == IGGY_CALL_SEND || call == IGGY_CALL_ADMIN;
    switch (r->op.status) {
    case ST_OK: {
        const enum status st = status_of_answer(r, call);
        const bool is_in_doubt = st == ST_UNAVAILABLE && call == IGGY_CALL_ADMIN && r->may_have_landed &&
                                 iggy_command_plane(r->command) != IGGY_PLANE_READ;
        return is_in_doubt ? ST_TIMED_OUT : st;
    }
    case ST_TIMED_OUT:
        return changes ? ST_TIMED_OUT : ST_UNAVAILABLE;
    case ST_CANCELED:
        return r->may_have_landed && changes ? ST_TIMED_OUT : ST_UNAVAILABLE;
    case ST_INVALID:
        return ST_REFUSED;
    case ST_UNSUPPORTED: /* a read was chosen for the protocol before a rollback of Iggy */
        return call == IGGY_CALL_READ ? ST_UNAVAILABLE : ST_REFUSED;
    default:
        return r->op.status;
    }
}
