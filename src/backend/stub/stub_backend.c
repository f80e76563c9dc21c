#include "backend/stub/stub_backend.h"

#include "base/mem.h"

static void stub_done(struct op *op) {
    op_start(op, NULL);
    op_complete(op, ST_OK);
}

/* A call that only sets the status of its parts. */
#define STUB_CALL(name, st)                                                   \
    static void stub_##name(struct backend *b, struct backend_##name *call) { \
        (void)b;                                                              \
        PARTS_FAIL(call, st);                                                 \
        stub_done(&call->op);                                                 \
    }
STUB_CALL(create, ST_NOT_CONTROLLER)
STUB_CALL(delete, ST_NOT_CONTROLLER)
STUB_CALL(grow, ST_NOT_CONTROLLER)
STUB_CALL(configure, ST_NOT_CONTROLLER)
STUB_CALL(commit, ST_UNAVAILABLE)

static void stub_topics(struct backend *, struct backend_topics *t) {
    t->topics = NULL;
    t->topics_count = 0;
    t->status = ST_OK;
    for (int32_t i = 0; i < t->parts_count; i++)
        if (!t->parts[i].status)
            t->parts[i].status = t->parts[i].topic.len < 0 ? ST_UNKNOWN_ID : ST_NOT_FOUND;
    stub_done(&t->op);
}

static void stub_append(struct backend *, struct backend_append *a) {
    for (int32_t i = 0; i < a->parts_count; i++)
        a->parts[i].base_offset = a->parts[i].start_offset = a->parts[i].append_ms = -1;
    PARTS_FAIL(a, ST_UNAVAILABLE);
    stub_done(&a->op);
}

static void stub_read(struct backend *, struct backend_read *r) {
    r->bytes = 0;
    for (int32_t i = 0; i < r->parts_count; i++) {
        r->parts[i].records_count = 0;
        r->parts[i].bytes = 0;
        r->parts[i].high_watermark = r->parts[i].start_offset = -1;
    }
    PARTS_FAIL(r, ST_UNAVAILABLE);
    stub_done(&r->op);
}

static void stub_read_release(struct backend *, struct backend_read *) {
}

static void stub_watch(struct backend *, struct backend_watch *w) {
    op_start(&w->op, NULL);
    op_complete(&w->op, ST_TIMED_OUT);
}

static void stub_offsets(struct backend *, struct backend_offsets *o) {
    for (int32_t i = 0; i < o->parts_count; i++)
        o->parts[i].offset = -1;
    PARTS_FAIL(o, ST_UNAVAILABLE);
    stub_done(&o->op);
}

static void stub_producers(struct backend *, struct backend_producers *p) {
    PARTS_FAIL(p, ST_NOT_FOUND);
    stub_done(&p->op);
}

static void stub_trim(struct backend *, struct backend_trim *t) {
    for (int32_t i = 0; i < t->parts_count; i++)
        t->parts[i].start_offset = -1;
    PARTS_FAIL(t, ST_UNAVAILABLE);
    stub_done(&t->op);
}

static void stub_committed(struct backend *, struct backend_committed *c) {
    c->status = ST_UNAVAILABLE;
    for (int32_t i = 0; i < c->parts_count; i++)
        c->parts[i].offset = -1;
    PARTS_FAIL(c, ST_UNAVAILABLE);
    stub_done(&c->op);
}

static void stub_groups(struct backend *, struct backend_groups *g) {
    g->groups = NULL;
    g->groups_count = 0;
    g->status = ST_UNAVAILABLE;
    stub_done(&g->op);
}

static void stub_check(struct backend *, struct backend_check *c) {
    c->summary = NULL;
    c->problem[0] = '\0';
    stub_done(&c->op);
}

static void stub_usage(struct backend *, struct backend_usage *u) {
    u->status = ST_OK;
    u->place = STR("none");
    u->topics_count = 0;
    stub_done(&u->op);
}

enum status stub_backend_new(struct backend **out) {
    static const struct backend_ops ops = {
        .name = "stub",
        .topics = stub_topics,
        .create = stub_create,
        .delete = stub_delete,
        .grow = stub_grow,
        .configure = stub_configure,
        .append = stub_append,
        .read = stub_read,
        .read_release = stub_read_release,
        .watch = stub_watch,
        .offsets = stub_offsets,
        .trim = stub_trim,
        .producers = stub_producers,
        .commit = stub_commit,
        .committed = stub_committed,
        .groups = stub_groups,
        .check = stub_check,
        .usage = stub_usage,
    };
    struct backend *b = mem_take_zeroed(1, sizeof *b);
    if (!b)
        return ST_NO_MEMORY;
    b->ops = &ops;
    *out = b;
    return ST_OK;
}

void stub_backend_free(struct backend *b) {
    mem_free(b);
}
