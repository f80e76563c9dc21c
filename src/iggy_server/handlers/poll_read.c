/*
 * The reads of a poll, their memory, and the wait for messages. poll.h has the steps.
 *
 * A read stops at the end of a segment, and on the event loop after about 1 MiB. A poll of one partition then
 * copies the messages, lets the loop serve its other clients, and continues with another read (L-46).
 */
#include <sys/param.h>

#include "iggy_server/client.h"
#include "iggy_server/handlers/poll.h"
#include "net/loop.h"

/* For a poll that cannot continue: to read the last batch as a whole, and send a part of it. */
#define READ_BYTES_EXTRA ((int64_t)1 << 20)
#define READ_GROWTH      4
#define MESSAGE_OVERHEAD 64 /* a small Kafka record is this much longer as an Iggy message */

/* A FetchMessages cannot continue. If it wants more than this from its only partition, the work pool reads. */
#define FETCH_LOOP_BYTES_MAX ((int64_t)2 << 20)

static void poll_on_turn(struct op *op);
static void poll_on_read(struct op *op);
static void poll_on_next_read(struct op *op);
static void poll_on_wake(struct op *op);

/* ---- memory ---- */

/* Lets the next waiting poll of the client check whether it may continue. */
static void wake_next(struct client *c) {
    struct link *next = list_pop_head(&c->polls);
    if (next)
        op_complete(&container_of(next, struct poll, turn_link)->turn, ST_OK);
}

static void poll_count(struct poll *p, int64_t bytes) {
    struct client *c = p->cmd->client;
    bool less = bytes < p->counted_bytes;
    c->polls_bytes += bytes - p->counted_bytes;
    p->counted_bytes = bytes;
    if (less)
        wake_next(c);
}

static void poll_set_reserved(struct poll *p, int64_t bytes) {
    reservation_set(&p->memory, bytes);
    poll_count(p, bytes);
}

static void poll_drop_response(struct poll *p) {
    wbuf_release(&p->out);
    wbuf_release(&p->latest);
    p->earlier_bytes = 0;
}

/* Frees the records of the last read, which the client has not got. */
static void poll_drop_read(struct poll *p) {
    poll_drop_response(p);
    for (int32_t i = 0; i < p->parts_count; i++)
        p->read.parts[i].bytes = 0;

    backend_read_release(p->cmd->server->settings.backend, &p->read);
    poll_set_reserved(p, 0);
}

void poll_at_end(struct command *cmd) {
    struct poll *p = cmd->state;
    poll_drop_response(p);
    backend_read_release(cmd->server->settings.backend, &p->read);
    poll_set_reserved(p, 0);
}

/* ---- reserving memory ---- */

/* About the size of the wanted messages. */
static int64_t poll_estimate(const struct poll *p) {
    int64_t bytes = 0;
    for (int32_t i = 0; i < p->parts_count; i++) {
        const struct poll_part *part = &p->parts[i];
        if (part->code)
            continue;
        int64_t messages = partition_end(part->partition) - partition_start(part->partition);
        int64_t average = partition_size_bytes(part->partition) / (messages > 0 ? messages : 1);
        int64_t wanted = (average + MESSAGE_OVERHEAD) * MIN(p->count, INT32_MAX);
        int64_t left = partition_bytes_after(part->partition, (int64_t)part->offset) + POLL_READ_BYTES_MIN;
        bytes += MIN(MIN(wanted, left), part->bytes_max);
    }
    return MIN(bytes > POLL_READ_BYTES_MIN ? bytes : POLL_READ_BYTES_MIN, p->bytes_max);
}

static void turn_cancel(struct op *op) {
    struct poll *p = container_of(op, struct poll, turn);
    if (!link_in_list(&p->turn_link))
        return;
    list_remove(&p->turn_link);
    op_complete(op, ST_CANCELED);
}

/* Only the response for a single partition is made of several reads. */
static bool poll_continues(const struct poll *p) {
    return !p->is_fetch && !p->is_wait;
}

/*
 * The polls of a client may use a quarter of the memory that others have left. So a client that asks for much
 * and reads nothing does not stop other clients.
 */
static int64_t client_share_bytes(const struct command *cmd) {
    const int64_t bytes = (budget_free_bytes(cmd->server->polls.large) + cmd->client->polls_bytes) / 4;
    return MAX(bytes, POLL_READ_BYTES_MIN);
}

static void poll_read(struct poll *p) {
    struct command *cmd = p->cmd;
    const int64_t extra_bytes = poll_continues(p) ? 0 : READ_BYTES_EXTRA;
    p->read.format = FORMAT_IGGY;
    p->read.parts_count = p->parts_count;
    p->read.memory = &p->memory;
    p->read.bytes_max = MIN(p->read_bytes + extra_bytes, p->memory.bytes);
    p->read.fills_parts = p->is_fetch && p->parts_count == 1 && p->read_bytes > FETCH_LOOP_BYTES_MAX;
    p->read.deadline_ms = loop_now_ms(cmd->loop) + POLL_STEP_MS;

    for (int32_t i = 0; i < p->parts_count; i++) {
        struct poll_part *part = &p->parts[i];
        struct backend_read_part *read = &p->read.parts[i];
        part->end = part->code ? 0 : (uint64_t)partition_acked_end(part->partition);
        read->topic = STR_NULL;
        read->id = topic_info(cmd->topic)->id;
        read->partition = (int32_t)part->partition_id;
        read->bytes_max = (int32_t)(part->bytes_max + READ_BYTES_EXTRA);
        read->offset = part->code ? -1 : (int64_t)part->offset;
    }

    op_init(&p->read.op, cmd->loop, poll_on_read);
    backend_read(cmd->server->settings.backend, &p->read);
}

/* A poll above its client's share waits until the client has read earlier responses. */
void poll_reserve(struct poll *p) {
    struct command *cmd = p->cmd;
    struct client *c = cmd->client;
    const int64_t share = client_share_bytes(cmd);
    if (p->read_bytes == 0) {
        p->bytes_max = MIN(p->bytes_max, share);
        p->read_bytes = poll_estimate(p);
    }
    if (c->polls_bytes != 0 && c->polls_bytes + p->read_bytes > share) {
        op_init(&p->turn, cmd->loop, poll_on_turn);
        op_start(&p->turn, turn_cancel);
        list_push_tail(&c->polls, &p->turn_link);
        cmd->waiting = &p->turn;
        return;
    }

    const int64_t wanted_bytes = p->read_bytes + (poll_continues(p) ? 0 : READ_BYTES_EXTRA);
    p->is_short = reservation_begin(&p->memory, wanted_bytes) < wanted_bytes;
    poll_count(p, p->read_bytes);
    poll_read(p);
}

void poll_read_again(struct poll *p) {
    poll_drop_read(p);
    poll_reserve(p);
}

static void poll_on_turn(struct op *op) {
    struct poll *p = container_of(op, struct poll, turn);
    struct client *c = p->cmd->client;
    p->cmd->waiting = NULL;
    if (op->status) {
        command_refuse(p->cmd, IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
        return;
    }
    poll_reserve(p);
    if (!link_in_list(&p->turn_link))
        wake_next(c); /* there may be enough memory for more than one */
}

/* ---- reading ---- */

static void poll_on_memory(struct op *op) {
    struct poll *p = container_of(op, struct poll, memory.wait.op);
    p->cmd->waiting = NULL;
    if (!reservation_resume(&p->memory)) { /* the client has disconnected, or the server stops */
        poll_count(p, 0);
        command_refuse(p->cmd, IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
        return;
    }

    p->is_short = !poll_continues(p); /* another poll would have to give up this memory to get more */
    poll_read(p);
}

static void poll_wait_for_memory(struct poll *p) {
    struct command *cmd = p->cmd;
    if (command_must_end(cmd)) {
        command_refuse(cmd, IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
        return;
    }

    cmd->waiting = &p->memory.wait.op;
    reservation_wait(&p->memory, p->read_bytes, cmd->loop, poll_on_memory);
    poll_count(p, p->memory.wait.bytes);
}

/* Adds the wanted messages of a part, as far as earlier parts leave room. The first message always fits. */
static enum status part_cut(struct poll *p, struct poll_part *part, const struct backend_read_part *read) {
    int64_t left = p->bytes_max - (int64_t)p->out.bytes;
    enum status st = read->status;
    if (st || (left <= 0 && p->out.bytes > 0))
        return st;
    part->cut = (struct iggy_cut){
        .offset = part->offset,
        .count_max = p->count,
        .bytes_max = MIN(left, part->bytes_max),
        .no_producer = p->cmd->version < IGGY_0_12_2,
    };
    for (int32_t i = 0; i < read->records_count && !st; i++)
        st = iggy_cut_add(&part->cut, read->records[i], &p->out);
    return st;
}

/* Makes the response of what was read. found_out: messages; failed_out: some part has an error in its code. */
static enum status poll_cut(struct poll *p, uint64_t *found_out, bool *failed_out) {
    assert(p->out.bytes == 0 && p->earlier_bytes == 0);
    wbuf_init(&p->out, SIZE_MAX);
    *found_out = 0;
    *failed_out = false;
    for (int32_t i = 0; i < p->parts_count; i++) {
        struct poll_part *part = &p->parts[i];
        part->cut = (struct iggy_cut){.offset = part->offset};
        if (!part->code) {
            enum status st = part_cut(p, part, &p->read.parts[i]);
            if (st == ST_OUT_OF_RANGE) { /* retention has deleted the offset: continue with the oldest */
                poll_part_set_offset(p, part, (int64_t)part->offset);
                st = ST_OK;
            }
            if (st == ST_NO_MEMORY || st == ST_BAD_RECORD)
                return st;
            part->code = code_of_status(st);
        }
        *failed_out = *failed_out || part->code;
        *found_out += part->cut.count;
    }
    return ST_OK;
}

/* Whether a larger read would return more of the wanted messages. */
static bool poll_wants_more(const struct poll *p) {
    for (int32_t i = 0; i < p->parts_count && p->read_bytes < p->bytes_max; i++) {
        const struct poll_part *part = &p->parts[i];
        if (!part->code && !part->cut.full && part->cut.count_max > 0 &&
            (int64_t)part->cut.offset < p->read.parts[i].high_watermark && part->cut.bytes < part->bytes_max)
            return true;
    }
    return false;
}

/* Whether a deletion has moved a part's offset during its read. An empty response would hide messages. */
static bool poll_is_overtaken(const struct poll *p) {
    for (int32_t i = 0; i < p->parts_count; i++)
        if (!p->parts[i].code && (int64_t)p->parts[i].offset > p->read.parts[i].offset)
            return true;
    return false;
}

/* Whether a limit ends the response. Then there are more messages, and waiting makes no sense. */
static bool poll_is_full(const struct poll *p) {
    for (int32_t i = 0; i < p->parts_count; i++) {
        const struct poll_part *part = &p->parts[i];
        if (!part->code && (part->cut.full || part->cut.offset < part->end))
            return true;
    }
    return false;
}

/*
 * Lets the watch end only when the messages after those that were found can satisfy the poll: by their number,
 * or by filling the response. A compressed batch is smaller in the log, so the found sizes give a second limit.
 */
static void poll_watch_for_more(struct poll *p, int64_t found) {
    assert(found > 0 && found < p->min_count && p->out.bytes > 0);
    int64_t records = p->min_count - found, bytes = p->bytes_max - (int64_t)p->out.bytes;
    for (int32_t i = 0; i < p->parts_count; i++) {
        const struct poll_part *part = &p->parts[i];
        records = MIN(records, (int64_t)p->count - part->cut.count + 1);
        bytes = MIN(bytes, part->bytes_max - part->cut.bytes);
        p->read.parts[i].offset = (int64_t)part->cut.offset;
    }

    p->watch.bytes_min = MAX(bytes, 1);
    p->watch.records_min = MIN(records, p->watch.bytes_min * found / (int64_t)p->out.bytes + 1);
}

static void poll_wait(struct poll *p, uint64_t found) {
    struct command *cmd = p->cmd;
    p->watch = (struct backend_watch){.read = &p->read, .bytes_min = 1, .deadline_ms = p->deadline_ms};
    if (found > 0)
        poll_watch_for_more(p, (int64_t)found);

    poll_drop_response(p);
    poll_set_reserved(p, 0);
    op_init(&p->watch.op, cmd->loop, poll_on_wake);
    cmd->waiting = &p->watch.op;
    backend_watch(cmd->server->settings.backend, &p->watch);
}

/* A slow client holds no more memory than its response needs. */
static void poll_end_reads(struct poll *p, bool found) {
    poll_set_reserved(p, p->memory.kept_bytes + p->read.bytes);
    poll_finish(p, found);
}

/* After the last read: retries with more memory, responds, or waits. found and failed are as in poll_cut. */
static void poll_decide(struct poll *p, uint64_t found, bool failed) {
    struct command *cmd = p->cmd;
    const bool may_grow = found == 0 || (!p->is_short && !poll_continues(p));
    if ((found < p->count && may_grow && poll_wants_more(p)) || (found == 0 && poll_is_overtaken(p))) {
        p->read_bytes = MIN(p->read_bytes * READ_GROWTH, p->bytes_max);
        poll_read_again(p);
    } else if (found >= p->min_count || loop_now_ms(cmd->loop) >= p->deadline_ms || failed ||
               (found > 0 && poll_is_full(p)) || command_must_end(cmd)) {
        poll_end_reads(p, found > 0);
    } else {
        poll_wait(p, found);
    }
}

/* Reserves more if the messages so far were larger than expected, and the memory is free. */
static void poll_grow(struct poll *p) {
    const struct iggy_cut *cut = &p->parts[0].cut;
    const int64_t rest_bytes = (cut->bytes / cut->count + 1) * cut->count_max;
    const int64_t others_bytes = p->cmd->client->polls_bytes - p->counted_bytes;
    const int64_t share_bytes = client_share_bytes(p->cmd);
    const int64_t bytes_max = MIN(p->bytes_max, share_bytes - others_bytes);
    const int64_t bytes = MIN(cut->bytes + MIN(rest_bytes, cut->bytes * READ_GROWTH), bytes_max);
    if (bytes <= p->read_bytes || !reservation_grow(&p->memory, bytes))
        return;

    p->read_bytes = bytes;
    poll_count(p, p->memory.bytes);
}

/* Whether the last read added messages and stopped before the partition's end, and there is memory for more. */
static bool poll_can_read_on(struct poll *p) {
    const struct iggy_cut *cut = &p->parts[0].cut;
    const struct backend_read_part *read = &p->read.parts[0];
    if (!poll_continues(p) || p->is_short || cut->full || cut->count_max == 0 ||
        (int64_t)cut->offset <= read->offset || (int64_t)cut->offset >= read->high_watermark)
        return false;

    assert(cut->count > 0);
    poll_grow(p);
    return cut->bytes < p->read_bytes;
}

/* Appends p->latest to the response with wbuf_put or wbuf_borrow. False: the command was refused. */
static bool poll_add_latest(struct poll *p, enum status (*add)(struct wbuf *, const void *, size_t)) {
    enum status st = ST_OK;
    for (int32_t i = 0; i < p->latest.pieces_count && !st; i++)
        st = add(&p->out, p->latest.pieces[i].iov_base, p->latest.pieces[i].iov_len);

    if (st)
        command_refuse(p->cmd, code_of_status(st));
    return !st;
}

static void poll_on_sockets_served(struct op *op) {
    struct poll *p = container_of(op, struct poll, read.op);
    op_init(&p->read.op, p->cmd->loop, poll_on_next_read);
    backend_read(p->cmd->server->settings.backend, &p->read);
}

/* Copies p->latest into the response, because the next read frees its memory, and starts that read soon. */
static void poll_read_on(struct poll *p) {
    const struct iggy_cut *cut = &p->parts[0].cut;
    if (!poll_add_latest(p, wbuf_put))
        return;
    assert(p->parts_count == 1 && (int64_t)p->out.bytes == cut->bytes);
    wbuf_release(&p->latest);
    p->earlier_bytes += p->read.bytes;

    p->memory.kept_bytes = cut->bytes;
    p->read.bytes_max = p->read_bytes - cut->bytes;
    p->read.parts[0].offset = (int64_t)cut->offset;
    op_init(&p->read.op, p->cmd->loop, poll_on_sockets_served);
    loop_post_later(&p->read.op);
}

/*
 * Each wait is followed by a read, and each read by this check. So no response has a message that was written
 * after its user lost the permission (L-48). False: the command was refused.
 */
static bool poll_is_still_allowed(struct poll *p) {
    const uint32_t code = command_allowed_on(p->cmd, ACTION_POLL, p->cmd->topic);
    if (code) {
        poll_drop_read(p);
        command_refuse(p->cmd, code);
    }
    return !code;
}

static void poll_on_read(struct op *op) {
    struct poll *p = container_of(op, struct poll, read.op);
    if (!poll_is_still_allowed(p))
        return;
    if (reservation_lacks(&p->memory)) {
        poll_wait_for_memory(p);
        return;
    }

    uint64_t found;
    bool failed;
    poll_count(p, MAX(p->read.bytes, p->counted_bytes));
    const enum status st = poll_cut(p, &found, &failed);

    if (st || poll_error(p)) {
        command_refuse(p->cmd, st ? code_of_status(st) : poll_error(p));
    } else if (poll_can_read_on(p)) {
        p->latest = p->out;
        wbuf_init(&p->out, SIZE_MAX);
        poll_read_on(p);
    } else {
        poll_decide(p, found, failed);
    }
}

static void poll_on_next_read(struct op *op) {
    struct poll *p = container_of(op, struct poll, read.op);
    const struct backend_read_part *read = &p->read.parts[0];
    if (!poll_is_still_allowed(p))
        return;
    poll_count(p, MAX(p->memory.bytes, p->counted_bytes));

    struct iggy_cut cut = p->parts[0].cut;
    enum status st = read->status;
    wbuf_init(&p->latest, SIZE_MAX);
    for (int32_t i = 0; i < read->records_count && !st; i++)
        st = iggy_cut_add(&cut, read->records[i], &p->latest);

    /*
     * Respond with the messages of the earlier reads. The client's next poll gets the error. If the offset
     * was deleted, that poll begins at the new log start offset instead. If memory is short, it waits.
     */
    if (st) {
        poll_end_reads(p, true);
        return;
    }

    p->parts[0].cut = cut;
    if (poll_can_read_on(p))
        poll_read_on(p);
    else if (poll_add_latest(p, wbuf_borrow))
        poll_decide(p, cut.count, false);
}

static void poll_on_wake(struct op *op) {
    struct poll *p = container_of(op, struct poll, watch.op);
    p->cmd->waiting = NULL;
    if (op->status != ST_OK)
        p->deadline_ms = 0; /* respond with what is there now */
    p->read_bytes = poll_estimate(p);
    poll_reserve(p);
}
