/*
 * The first request only gets a cursor, the newest one. Data that is requested after the cursor came can be confirmed: if no change follows the
 * cursor, it was still true when the request was sent. After a change the feed begins again with a new cursor.
 */
#include "backend/iggy/metadata/feed.h"

#include "base/mem.h"
#include "net/loop.h"

#define TRUST_MS         ((int64_t)30000) /* data is confirmed at most this long: another node of a cluster may lag */
#define REFUSED_PAUSE_MS ((int64_t)60000) /* between requests of a user who may not read the feed */
#define ANSWER_BYTES_MAX ((size_t)4096)

struct feed {
    struct bridge_loop *loop;
    bool has_cursor;
    struct iggy_change_cursor cursor;
    int64_t cursor_ms; /* when the cursor came: data that was requested later is not older than the cursor */
    int64_t sent_ms;   /* the last request */
    int64_t true_ms;   /* no change follows the cursor until then */
    int64_t not_before_ms; /* for the next request */
    struct link waiters;
    struct iggy_get_metadata_changes_req body;
    struct iggy_request request;
};

static bool feed_covers(const struct feed *f, int64_t requested_ms) {
    return f->has_cursor && requested_ms > f->cursor_ms &&
           loop_now_ms(f->loop->loop) - requested_ms < TRUST_MS;
}

int64_t feed_true_ms(const struct bridge_loop *l, int64_t requested_ms) {
    const struct feed *f = l->feed;
    return feed_covers(f, requested_ms) && f->true_ms > requested_ms ? f->true_ms : requested_ms;
}

static void feed_read(struct feed *f, const struct iggy_get_metadata_changes_res *res) {
    bool changed = !f->has_cursor || res->records_count > 0;
    f->has_cursor = res->status == IGGY_CHANGES_OK && res->has_next && !res->more;
    f->cursor = res->next;
    if (changed)
        f->cursor_ms = loop_now_ms(f->loop->loop);
    else
        f->true_ms = f->sent_ms;
}

static void feed_on_answer(struct op *op) {
    struct feed *f = container_of(op, struct feed, request.op);
    struct iggy_get_metadata_changes_res res;
    struct arena a;
    struct link waiters;
    arena_init(&a, NULL, 0, ANSWER_BYTES_MAX);
    if (!op->status && !f->request.code && !iggy_request_decode(&f->request, &a, &res)) {
        feed_read(f, &res);
    } else {
        f->has_cursor = false;
        if (op->status == ST_OK || op->status == ST_UNSUPPORTED)
            f->not_before_ms = loop_now_ms(f->loop->loop) + REFUSED_PAUSE_MS;
    }
    arena_release(&a);
    iggy_request_release(&f->request);
    list_init(&waiters);
    list_move_all(&waiters, &f->waiters);
    for (struct link *l; (l = list_pop_head(&waiters));) {
        struct waiter *w = container_of(l, struct waiter, link);
        w->retry(w);
    }
}

static void feed_request(struct feed *f) {
    static const uint8_t groups[] = {IGGY_CHANGES_STREAMS, IGGY_CHANGES_TOPICS, IGGY_CHANGES_PARTITIONS};
    f->sent_ms = loop_now_ms(f->loop->loop);
    f->body = (struct iggy_get_metadata_changes_req){.start = f->has_cursor ? IGGY_CHANGES_AFTER
                                                                            : IGGY_CHANGES_NEWEST,
                                                     .records_max = 1,
                                                     .groups = {groups, sizeof groups}};
    if (f->has_cursor)
        f->body.cursor = f->cursor;
    bridge_control_call(f->loop, &f->request, f->sent_ms + CALL_MS, IGGY_CMD_get_metadata_changes, &f->body,
                        feed_on_answer);
}

bool feed_wait(int64_t requested_ms, struct waiter *w, void (*retry)(struct waiter *w)) {
    struct feed *f = w->loop->feed;
    int64_t now_ms = loop_now_ms(f->loop->loop);
    bool covers = feed_covers(f, requested_ms);
    if (w->newer_than_ms >= now_ms)
        return false;
    if (!f->request.op.pending && (covers || !f->has_cursor)) {
        if (now_ms < f->not_before_ms)
            return false;
        feed_request(f);
    }
    if (covers) {
        w->retry = retry;
        waiter_join(&f->waiters, w);
    }
    return covers;
}

enum status feed_new(struct bridge_loop *l, struct feed **out) {
    *out = mem_take_zeroed(1, sizeof **out);
    if (!*out)
        return ST_NO_MEMORY;
    (*out)->loop = l;
    list_init(&(*out)->waiters);
    return ST_OK;
}

void feed_free(struct feed *f) {
    mem_free(f);
}
