/* Input: socket -> the loop's scratch memory, or the frame's memory if much of the frame is missing -> on_frame. */
#include <errno.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "base/mem.h"
#include "net/conn_impl.h"
#include "net/loop.h"
#include "net/loop_impl.h"

#define READ_ROUNDS_MAX   3 /* receive calls for one event, so that a fast sender does not delay others */
#define FRAME_BYTES_FIRST ((uint32_t)4 * 1024) /* memory grows only as the input arrives (B-1) */
#define FRAME_GROWTH      4
#define DIRECT_BYTES_MIN  ((uint32_t)8 * 1024)
#define DIRECT_BYTES_MAX  ((uint32_t)128 * 1024) /* a receive call takes at most 0.1 ms */
#define SMALL_FRAME_BYTES ((uint32_t)64 * 1024)  /* larger frames wait for memory in another queue */

/* Of the first receive call after a pause. Another pause is likely, and then the rest stays in the stash. */
#define RESUMED_BYTES_MAX ((size_t)8 * 1024)

void frame_free(struct frame *f) {
    if (!f)
        return;
    budget_give(f->budget, f->reserved_bytes);
    mem_free(f); /* with the data, which follows it */
}

bool conn_reads(const struct conn *c) {
    return !c->closing && !c->reading_ended && !c->paused && !c->wait.op.pending &&
           !link_in_list(&c->resume.link); /* the stash comes first */
}

bool conn_is_receiving(const struct conn *c) {
    return c->frame || c->wait.op.pending;
}

/* ---- frames ---- */

void conn_truncate_frames(struct conn *c) {
    c->truncates = true;
}

/* Reserve memory. ST_AGAIN: reading pauses until there is memory; then the same call succeeds. */
static enum status conn_reserve(struct conn *c, int64_t bytes) {
    struct budget *budget = c->home->settings->budget;
    int64_t missing = bytes - c->granted_bytes;
    if (missing > 0 && !budget_try_for(budget, c->wait.use, missing)) {
        budget_take(budget, &c->wait, missing);
        counter_add(&c->home->reads_paused, 1);
        return ST_AGAIN;
    }
    c->granted_bytes = missing < 0 ? -missing : 0;
    return ST_OK;
}

/* Make room for at least `have` bytes of the frame. Statuses as conn_reserve, and ST_NO_MEMORY. */
static enum status conn_frame_grow(struct conn *c, uint32_t have) {
    if (have <= c->frame_room)
        return ST_OK;
    bool is_trusted = c->frame_bytes <= c->home->protocol->trusted_bytes_max;
    uint32_t least = is_trusted || c->frame_bytes < FRAME_BYTES_FIRST ? c->frame_bytes : FRAME_BYTES_FIRST;
    uint32_t room = have < c->frame_bytes / FRAME_GROWTH ? have * FRAME_GROWTH : c->frame_bytes;
    if (room < least)
        room = least;
    enum status st = conn_reserve(c, room - c->frame_room);
    if (st)
        return st;
    struct frame *f = mem_grow(c->frame, sizeof *f + room);
    if (!f) {
        c->granted_bytes += room - c->frame_room; /* returned when the connection closes */
        return ST_NO_MEMORY;
    }
    *f = (struct frame){(uint8_t *)(f + 1), c->frame_bytes, room, c->home->settings->budget, 0};
    c->frame = f;
    c->frame_room = room;
    return ST_OK;
}

/* Begin the frame whose head is the first of len bytes. Statuses as conn_frame_grow; ST_TOO_BIG: the head is not acceptable. */
static enum status conn_frame_begin(struct conn *c, const uint8_t *head, size_t len) {
    const struct conn_protocol *protocol = c->home->protocol;
    const int64_t largest = budget_largest(c->home->settings->budget);
    const int64_t whole = protocol->frame_bytes(head, c->truncates ? UINT32_MAX : c->frame_bytes_max);
    const int64_t fitting = MIN(largest, protocol->head_bytes + c->frame_bytes_max);
    const int64_t bytes = c->truncates ? MIN(whole, fitting) : whole;
    if (bytes < protocol->head_bytes || bytes > INT32_MAX || bytes > largest) {
        conn_report_limit(c, CONN_TOO_LARGE, head);
        return ST_TOO_BIG;
    }
    c->frame_bytes = (uint32_t)bytes;
    c->frame_have = 0;
    c->frame_room = 0;
    if (c->wait.use != BUDGET_FINISH)
        c->wait.use = bytes <= SMALL_FRAME_BYTES ? BUDGET_SMALL : BUDGET_LARGE;

    const enum status st = conn_frame_grow(c, len < c->frame_bytes ? (uint32_t)len : c->frame_bytes);
    if (!st) /* after ST_AGAIN, the head is parsed again */
        c->skip_bytes = (uint32_t)(whole - bytes);
    return st;
}

/* len more bytes of the frame have been read. */
static void conn_frame_add(struct conn *c, uint32_t len) {
    c->frame_have += len;
    if (c->frame_have < c->frame_bytes)
        return;
    struct frame *f = c->frame;
    f->skipped_bytes = c->skip_bytes;
    c->frame = NULL;
    c->deadline = CONN_NO_DEADLINE;
    budget_finished(f->budget, &c->wait);
    c->home->protocol->on_frame(c, f);
}

/* Make room for the next bytes, at p, of the current or a new frame. False: it waits for memory, or the connection closes. */
static bool conn_make_room(struct conn *c, const uint8_t *p, size_t len) {
    enum status st = c->frame ? ST_OK : conn_frame_begin(c, p, len);
    size_t missing = c->frame_bytes - c->frame_have;
    if (!st)
        st = conn_frame_grow(c, c->frame_have + (uint32_t)(len < missing ? len : missing));
    if (st && st != ST_AGAIN)
        conn_close_as(c, st == ST_TOO_BIG ? ST_CANCELED : st);
    return st == ST_OK;
}

/* Returns how many of the len bytes at p belong to frames now. If c is closing afterwards, p may be freed. */
static size_t conn_parse(struct conn *c, const uint8_t *p, size_t len) {
    if (!c->has_input && len > 0 && c->home->protocol->on_first_bytes) {
        c->has_input = true;
        c->home->protocol->on_first_bytes(c, (struct bytes){p, (int32_t)len});
    }

    size_t used = 0;
    while (used < len && conn_reads(c)) {
        const uint32_t skipped = c->frame ? 0 : (uint32_t)MIN(len - used, c->skip_bytes);
        c->skip_bytes -= skipped;
        used += skipped;

        if (!c->frame && len - used < c->home->protocol->head_bytes)
            break;
        if (!conn_make_room(c, p + used, len - used))
            break;
        size_t missing = c->frame_bytes - c->frame_have;
        uint32_t part = (uint32_t)(len - used < missing ? len - used : missing);
        memcpy(c->frame->data + c->frame_have, p + used, part);
        used += part;
        conn_frame_add(c, part);
    }
    return used;
}

/* ---- the stash: input that cannot be parsed yet ---- */

static void conn_stash_drop(struct conn *c) {
    mem_free(c->stash);
    c->stash = NULL;
    c->stash_at = c->stash_end = 0;
}

static void conn_stash_keep(struct conn *c, const uint8_t *p, size_t len) {
    if (len == 0 || c->closing || c->reading_ended)
        return;
    c->stash = mem_take(len);
    if (!c->stash) {
        conn_close_as(c, ST_NO_MEMORY);
        return;
    }
    memcpy(c->stash, p, len);
    c->stash_end = (uint32_t)len;
}

static void conn_go_on(struct conn *c) {
    if (c->stash && conn_reads(c)) {
        size_t used = conn_parse(c, c->stash + c->stash_at, c->stash_end - c->stash_at);
        if (c->stash) {
            c->stash_at += (uint32_t)used;
            if (c->stash_at == c->stash_end)
                conn_stash_drop(c);
        }
    }
    conn_deadline_update(c);
    conn_arm(c, 0);
}

static void conn_on_resume(struct op *op) {
    struct conn *c = container_of(op, struct conn, resume);
    if (conn_tls_is_shaking(c)) {
        conn_shake_in_turn(c);
        return;
    }

    conn_go_on(c);
    if (conn_tls_has_more(c) && conn_reads(c)) {
        conn_read(c);
        conn_arm(c, 0);
    }
}

void conn_read_more(struct conn *c) {
    if (conn_tls_has_more(c) && conn_reads(c))
        loop_post_later(&c->resume); /* a fast sender always has more */
}

void conn_pause(struct conn *c) {
    c->paused = c->was_paused = true;
    conn_deadline_update(c);
}

bool conn_is_paused(const struct conn *c) {
    return c->paused;
}

void conn_resume(struct conn *c) {
    if (!c->paused)
        return;
    c->paused = false;
    if (!c->stash) {
        conn_read_more(c);
        conn_deadline_update(c);
        conn_arm(c, 0);
    } else if (!link_in_list(&c->resume.link)) {
        loop_post(&c->resume);
    }
}

static void conn_on_budget(struct op *op) {
    struct conn *c = container_of(op, struct conn, wait.op);
    if (op->status == ST_OK && c->reading_ended)
        budget_give(c->wait.budget, c->wait.bytes);
    else if (op->status == ST_OK)
        c->granted_bytes += c->wait.bytes;
    if (c->reading_ended)
        budget_finished(c->wait.budget, &c->wait);
    if (c->closing) {
        conn_end_if_closed(c);
        return;
    }
    conn_go_on(c);
    conn_read_more(c);
}

/* ---- the socket ---- */

/* The number of bytes from a receive call. 0: there are none now, or reading has ended. */
static size_t conn_received(struct conn *c, ssize_t n) {
    if (n > 0)
        return (size_t)n;
    if (n == 0) {
        c->peer_ended = true;
        conn_stop_reading(c);
        conn_report_end(c);
    } else if (errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR) {
        conn_close_as(c, ST_IO);
    }
    return 0;
}

static ssize_t conn_recv(struct conn *c, void *out, size_t len) {
    return c->tls ? conn_tls_recv(c, out, len) : recv(c->fd, out, len, 0);
}

/* Receive once, as the next function. True: there may be more input. */
static bool conn_read_into_frame(struct conn *c) {
    if (!conn_make_room(c, NULL, 1))
        return false;
    uint32_t room = c->frame_room - c->frame_have;
    if (room > DIRECT_BYTES_MAX)
        room = DIRECT_BYTES_MAX;
    size_t n = conn_received(c, conn_recv(c, c->frame->data + c->frame_have, room));
    if (n > 0)
        conn_frame_add(c, (uint32_t)n);
    return n == room;
}

static bool conn_read_into_scratch(struct conn *c) {
    uint8_t *scratch = loop_scratch(conn_loop(c));
    size_t old = c->stash_end - c->stash_at;
    if (old > 0)
        memcpy(scratch, c->stash + c->stash_at, old);

    const size_t room = MIN(LOOP_SCRATCH_BYTES - old, c->was_paused ? RESUMED_BYTES_MAX : SIZE_MAX);
    size_t n = conn_received(c, conn_recv(c, scratch + old, room));
    if (n == 0)
        return false;

    c->was_paused = false;
    conn_stash_drop(c);
    size_t used = conn_parse(c, scratch, old + n);
    conn_stash_keep(c, scratch + used, old + n - used);
    return n == room;
}

void conn_read(struct conn *c) {
    bool more = true;
    for (int round = 0; more && round < READ_ROUNDS_MAX && conn_reads(c); round++)
        more = c->frame && c->frame_bytes - c->frame_have >= DIRECT_BYTES_MIN ? conn_read_into_frame(c)
                                                                              : conn_read_into_scratch(c);
    conn_read_more(c);
    conn_deadline_update(c);
}

/* Without decryption, also with TLS. */
void conn_discard(struct conn *c) {
    size_t n = LOOP_SCRATCH_BYTES;
    for (int round = 0; n == LOOP_SCRATCH_BYTES && round < READ_ROUNDS_MAX; round++)
        n = conn_received(c, recv(c->fd, loop_scratch(conn_loop(c)), LOOP_SCRATCH_BYTES, 0));
    if (c->peer_ended && c->fin_sent)
        conn_close(c);
}

void conn_read_init(struct conn *c) {
    op_init(&c->resume, conn_loop(c), conn_on_resume);
    op_init(&c->wait.op, conn_loop(c), conn_on_budget);
}

void conn_stop_reading(struct conn *c) {
    c->reading_ended = true;
    frame_free(c->frame);
    c->frame = NULL;
    conn_stash_drop(c);
    list_remove(&c->resume.link);
    op_cancel(&c->wait.op);
    if (!c->wait.op.pending)
        budget_finished(c->home->settings->budget, &c->wait);
    if (c->granted_bytes > 0) {
        budget_give(c->home->settings->budget, c->granted_bytes);
        c->granted_bytes = 0;
    }
}

void conn_report_end(struct conn *c) {
    if (c->end_reported)
        return;
    c->end_reported = true;
    c->home->protocol->on_reading_end(c);
}
