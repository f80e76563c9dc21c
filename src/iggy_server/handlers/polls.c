/*
 * poll_messages 100, poll_messages_deferred 106, wait_for_messages 107, fetch_messages 109: one implementation for one and for many partitions.
 *
 *   command_poll_messages, .. -> poll_begin -> [by time, the last messages, or a partition is not open: backend_offsets] poll_on_offsets
 *     -> poll_reserve -> [the client has not read earlier responses: poll_on_turn] -> [memory] poll_on_memory
 *              ^   -> backend_read -> poll_on_read -> poll_decide -> poll_finish -> [auto commit: work pool] response
 *              |                                           v
 *              +--------------------------- poll_on_wake <- backend_watch: fewer than min_count messages, and time is left
 *
 * A waiting poll holds no records in memory. Batches are sent as they are stored; where a poll begins or ends inside a batch, the batch gets a new
 * header (iggy/cut.h).
 *
 * A read stops at the end of a segment, and on the event loop after about 1 MiB. A poll of one partition then
 * copies the messages and continues with another read, within its reserved memory (poll_read_on, L-46).
 */
#include <sys/param.h>

#include "base/clock.h"
#include "iggy/cut.h"
#include "iggy_server/client.h"
#include "iggy_server/groups.h"
#include "iggy_server/owner.h"
#include "net/loop.h"
#include "store/store_offsets.h"

#define POLL_BYTES_MAX   ((int64_t)32 << 20) /* of a response, also if the client asks for more */
#define READ_BYTES_MIN   ((int64_t)64 << 10)
#define READ_BYTES_EXTRA ((int64_t)1 << 20) /* to read the last batch as a whole, and send a part of it */
#define READ_GROWTH      4
#define MESSAGE_OVERHEAD 64               /* a small Kafka record is this much longer as an Iggy message */
#define STEP_MS          ((int64_t)30000) /* deadline of backend calls that do not wait for new records */

struct poll_part {
    struct iggy_polling strategy;
    struct partition *partition; /* of cmd->topic */
    uint32_t partition_id, code;
    int64_t bytes_max;
    uint64_t owner_generation;
    uint64_t offset; /* of the next read */
    uint64_t end;    /* of the partition before the read */
    struct iggy_cut cut;
};

struct poll {
    struct command *cmd;
    struct iggy_consumer consumer;
    uint32_t consumer_number; /* id of the group, or number of the consumer */
    bool auto_commit, is_fetch;
    bool is_wait; /* the response only says which partitions have a message */
    uint32_t count, min_count;
    int64_t bytes_max, read_bytes;
    int64_t reserved_bytes; /* of server->polls */
    int64_t counted_bytes;  /* in client->polls_bytes */
    int64_t deadline_ms;    /* end of the wait, monotonic */
    struct poll_part *parts;
    int32_t parts_count;
    struct backend_offsets offsets;
    struct backend_read read;
    struct backend_watch watch;
    struct op turn;        /* waits for other polls of the client */
    struct link turn_link; /* in client.polls */
    struct budget_wait memory;
    struct wbuf out;
    struct wbuf latest;    /* with several reads: the last read's messages, borrowed until the next read */
    int64_t earlier_bytes; /* of the other reads, which the backend does not add to the topic's metric */
    struct op committed;
};

static void poll_on_offsets(struct op *op);
static void poll_on_turn(struct op *op);
static void poll_on_memory(struct op *op);
static void poll_on_read(struct op *op);
static void poll_on_next_read(struct op *op);
static void poll_on_wake(struct op *op);
static void poll_answer(struct poll *p);

static int64_t smaller(int64_t a, int64_t b) {
    return a < b ? a : b;
}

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
    if (bytes > p->reserved_bytes) /* the first batch can be larger than expected */
        budget_force(p->cmd->server->polls, bytes - p->reserved_bytes);
    else
        budget_give(p->cmd->server->polls, p->reserved_bytes - bytes);
    p->reserved_bytes = bytes;
    poll_count(p, bytes);
}

static void poll_drop_response(struct poll *p) {
    wbuf_release(&p->out);
    wbuf_release(&p->latest);
    p->earlier_bytes = 0;
}

static void poll_at_end(struct command *cmd) {
    struct poll *p = cmd->state;
    poll_drop_response(p);
    backend_read_release(cmd->server->settings.backend, &p->read);
    poll_set_reserved(p, 0);
}

/* ---- where to begin ---- */

/* NULL: the command was refused. External groups (0.12) only have offsets and cannot poll. */
static struct poll *poll_new(struct command *cmd, const struct iggy_consumer *consumer,
                             const struct iggy_identifier *stream, const struct iggy_identifier *topic,
                             uint32_t parts_count) {
    struct poll *p = command_array(cmd, struct poll, 1);
    if (!p)
        return NULL;
    *p = (struct poll){.cmd = cmd, .consumer = *consumer, .parts_count = (int32_t)parts_count};
    cmd->state = p;
    cmd->at_end = poll_at_end;
    p->parts = command_array(cmd, struct poll_part, parts_count);
    if (p->parts)
        p->read.parts = command_array(cmd, struct backend_read_part, parts_count);
    if (p->read.parts)
        p->offsets.parts = command_array(cmd, struct backend_offset_part, parts_count);
    if (!p->offsets.parts)
        return NULL;
    uint32_t code = consumer->kind == IGGY_EXTERNAL_GROUP
                        ? (uint32_t)IGGY_ERR_INVALID_COMMAND
                        : command_open_topic(cmd, ACTION_POLL, stream, topic);
    p->consumer_number = iggy_consumer_number(&consumer->id);
    if (!code && consumer->kind == IGGY_CONSUMER_GROUP)
        code = groups_find(cmd->server->groups, cmd->topic, &consumer->id, &p->consumer_number);
    if (!code)
        return p;
    command_refuse(cmd, code);
    return NULL;
}

static bool poll_owns(const struct poll *p, uint32_t partition) {
    return p->consumer.kind != IGGY_CONSUMER_GROUP ||
           groups_owns(p->cmd->server->groups, p->cmd->topic, p->consumer_number, p->cmd->session->number,
                       partition);
}

/* The offset after the last one that the consumer has stored. */
static uint64_t next_offset(const struct poll *p, uint32_t partition) {
    char owner[OFFSET_OWNER_BYTES];
    struct store_offset stored;
    enum status st = store_offset_get(
        p->cmd->server->settings.store, offset_owner(owner, p->consumer.kind, p->consumer_number),
        &topic_info(p->cmd->topic)->id, (int32_t)partition, &p->cmd->arena, &stored);
    return st ? 0 : (uint64_t)stored.offset + 1;
}

/* found: the result of a search by time or count; -1: there is no message that late. */
static void part_set_offset(const struct poll *p, struct poll_part *part, int64_t found) {
    uint64_t start = (uint64_t)partition_start(part->partition);
    uint64_t end = (uint64_t)partition_end(part->partition), offset = start;
    switch (part->strategy.kind) {
    case IGGY_FROM_OFFSET:
        offset = part->strategy.value;
        break;
    case IGGY_FROM_TIMESTAMP:
    case IGGY_FROM_LAST:
        offset = found < 0 ? end : (uint64_t)found;
        break;
    case IGGY_FROM_NEXT:
        offset = next_offset(p, part->partition_id);
        break;
    default: /* IGGY_FROM_FIRST */
        break;
    }
    part->offset = offset < start ? start : offset > end ? end : offset;
}

/* The first error of a part. A response to fetch_messages has a place for the error of each part, so there is none for the command. */
static uint32_t poll_error(const struct poll *p) {
    uint32_t code = 0;
    for (int32_t i = 0; i < p->parts_count && !p->is_fetch && !code; i++)
        code = p->parts[i].code;
    return code;
}

static void poll_reserve(struct poll *p);

/* Looks up offsets by time or count. Also opens partitions, because their ends are unknown before. */
static void poll_begin(struct poll *p) {
    struct command *cmd = p->cmd;
    bool look_up = false;
    for (int32_t i = 0; i < p->parts_count; i++) {
        struct poll_part *part = &p->parts[i];
        bool by_time = part->strategy.kind == IGGY_FROM_TIMESTAMP;
        bool by_count = part->strategy.kind == IGGY_FROM_LAST;
        part->partition = topic_partition(cmd->topic, (int32_t)part->partition_id);
        if (!part->code && !part->partition)
            part->code = IGGY_ERR_PARTITION_NOT_FOUND;
        p->offsets.parts[i] = (struct backend_offset_part){
            .topic = STR_NULL,
            .id = topic_info(cmd->topic)->id,
            .partition = (int32_t)part->partition_id,
            .status = part->code ? ST_CANCELED : ST_OK,
            .kind = by_time    ? OFFSET_BY_APPEND
                    : by_count ? OFFSET_BY_COUNT
                               : OFFSET_EARLIEST,
            .append_us = part->strategy.value,
            .count = p->count,
            .offset = -1,
        };
        look_up = look_up || (!part->code && (by_time || by_count || !partition_is_open(part->partition)));
    }
    if (poll_error(p)) {
        command_refuse(cmd, poll_error(p));
        return;
    }
    op_init(&p->offsets.op, cmd->loop, poll_on_offsets);
    if (!look_up) {
        poll_on_offsets(&p->offsets.op);
        return;
    }
    p->offsets.parts_count = p->parts_count;
    p->offsets.deadline_ms = loop_now_ms(cmd->loop) + STEP_MS;
    backend_offsets(cmd->server->settings.backend, &p->offsets);
}

static void poll_on_offsets(struct op *op) {
    struct poll *p = container_of(op, struct poll, offsets.op);
    for (int32_t i = 0; i < p->parts_count; i++) {
        struct poll_part *part = &p->parts[i];
        if (part->code)
            continue;
        part->code = code_of_status(p->offsets.parts[i].status);
        if (!part->code)
            part_set_offset(p, part, p->offsets.parts[i].offset);
    }
    poll_reserve(p);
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
        int64_t wanted = (average + MESSAGE_OVERHEAD) * smaller(p->count, INT32_MAX);
        int64_t left = partition_bytes_after(part->partition, (int64_t)part->offset) + READ_BYTES_MIN;
        bytes += smaller(smaller(wanted, left), part->bytes_max);
    }
    return smaller(bytes > READ_BYTES_MIN ? bytes : READ_BYTES_MIN, p->bytes_max);
}

static void turn_cancel(struct op *op) {
    struct poll *p = container_of(op, struct poll, turn);
    if (!link_in_list(&p->turn_link))
        return;
    list_remove(&p->turn_link);
    op_complete(op, ST_CANCELED);
}

/*
 * The polls of a client may use a quarter of the memory that others have left. So a client that asks for much and reads nothing does not stop other
 * clients. A poll above this limit waits until the client has read earlier responses.
 */
static void poll_reserve(struct poll *p) {
    struct command *cmd = p->cmd;
    struct client *c = cmd->client;
    int64_t share = (budget_free_bytes(cmd->server->polls) + c->polls_bytes) / 4;
    share = share > READ_BYTES_MIN ? share : READ_BYTES_MIN;
    if (p->read_bytes == 0) {
        p->bytes_max = smaller(p->bytes_max, share);
        p->read_bytes = poll_estimate(p);
    }
    if (c->polls_bytes != 0 && c->polls_bytes + p->read_bytes > share) {
        op_init(&p->turn, cmd->loop, poll_on_turn);
        op_start(&p->turn, turn_cancel);
        list_push_tail(&c->polls, &p->turn_link);
        cmd->waiting = &p->turn;
        return;
    }
    poll_count(p, p->read_bytes);
    op_init(&p->memory.op, cmd->loop, poll_on_memory);
    cmd->waiting = &p->memory.op;
    budget_take(cmd->server->polls, &p->memory, p->read_bytes);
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
    struct poll *p = container_of(op, struct poll, memory.op);
    struct command *cmd = p->cmd;
    cmd->waiting = NULL;
    if (op->status) { /* the client has disconnected, or the server stops */
        poll_count(p, 0);
        command_refuse(cmd, IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
        return;
    }
    p->reserved_bytes = p->read_bytes;
    p->read.format = FORMAT_IGGY;
    p->read.parts_count = p->parts_count;
    p->read.bytes_max = p->read_bytes + READ_BYTES_EXTRA;
    p->read.deadline_ms = loop_now_ms(cmd->loop) + STEP_MS;
    for (int32_t i = 0; i < p->parts_count; i++) {
        struct poll_part *part = &p->parts[i];
        struct backend_read_part *read = &p->read.parts[i];
        part->end = part->code ? 0 : (uint64_t)partition_end(part->partition);
        read->topic = STR_NULL;
        read->id = topic_info(cmd->topic)->id;
        read->partition = (int32_t)part->partition_id;
        read->bytes_max = (int32_t)(smaller(part->bytes_max, p->read_bytes) + READ_BYTES_EXTRA);
        read->offset = part->code ? -1 : (int64_t)part->offset;
    }
    op_init(&p->read.op, cmd->loop, poll_on_read);
    backend_read(cmd->server->settings.backend, &p->read);
}

/* Adds the wanted messages of a part to the response, as far as earlier parts leave room. The first message always fits. */
static enum status part_cut(struct poll *p, struct poll_part *part, const struct backend_read_part *read) {
    int64_t left = p->bytes_max - (int64_t)p->out.bytes;
    enum status st = read->status;
    if (st || (left <= 0 && p->out.bytes > 0))
        return st;
    part->cut = (struct iggy_cut){
        .offset = part->offset,
        .count_max = p->count,
        .bytes_max = smaller(left, part->bytes_max),
        .no_producer = p->cmd->version < IGGY_0_12_2,
    };
    for (int32_t i = 0; i < read->records_count && !st; i++)
        st = iggy_cut_add(&part->cut, read->records[i], &p->out);
    return st;
}

/* Makes the response of the records that were read. found_out: messages; failed_out: some part has an error, in its code. */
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
                part_set_offset(p, part, (int64_t)part->offset);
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
            part->cut.offset < (uint64_t)partition_end(part->partition) && part->cut.bytes < part->bytes_max)
            return true;
    }
    return false;
}

/* Whether a deletion has moved a part's offset since its read began. An empty response would hide the remaining messages. */
static bool poll_is_overtaken(const struct poll *p) {
    for (int32_t i = 0; i < p->parts_count; i++)
        if (!p->parts[i].code && (int64_t)p->parts[i].offset > p->read.parts[i].offset)
            return true;
    return false;
}

/* Whether the response ends because of a limit. Then there are more messages, and waiting makes no sense. */
static bool poll_is_full(const struct poll *p) {
    for (int32_t i = 0; i < p->parts_count; i++) {
        const struct poll_part *part = &p->parts[i];
        if (!part->code && (part->cut.full || part->cut.offset < part->end))
            return true;
    }
    return false;
}

static void poll_finish(struct poll *p, bool found);

/* After the last read: retries with more memory, responds, or waits. found and failed are as in poll_cut. */
static void poll_decide(struct poll *p, uint64_t found, bool failed) {
    struct command *cmd = p->cmd;
    if ((found < p->count && poll_wants_more(p)) || (found == 0 && poll_is_overtaken(p))) {
        p->read_bytes = smaller(p->read_bytes * READ_GROWTH, p->bytes_max);
        poll_drop_response(p);
        poll_set_reserved(p, 0);
        poll_reserve(p);
        return;
    }
    if (found >= p->min_count || loop_now_ms(cmd->loop) >= p->deadline_ms || failed ||
        (found > 0 && poll_is_full(p)) || command_must_end(cmd)) {
        poll_finish(p, found > 0);
        return;
    }
    poll_drop_response(p);
    poll_set_reserved(p, 0);
    p->watch = (struct backend_watch){.read = &p->read, .bytes_min = 1, .deadline_ms = p->deadline_ms};
    op_init(&p->watch.op, cmd->loop, poll_on_wake);
    cmd->waiting = &p->watch.op;
    backend_watch(cmd->server->settings.backend, &p->watch);
}

/* Whether the last read added messages, stopped before the partition's end, and left reserved memory. */
static bool poll_can_read_on(const struct poll *p) {
    const struct iggy_cut *cut = &p->parts[0].cut;
    const struct backend_read_part *read = &p->read.parts[0];
    return !p->is_fetch && !p->is_wait && !cut->full && cut->count_max > 0 && cut->bytes < p->read_bytes &&
           (int64_t)cut->offset > read->offset && (int64_t)cut->offset < read->high_watermark;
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

/* Copies p->latest into the response, because the next read frees its memory, and starts that read. */
static void poll_read_on(struct poll *p) {
    const struct iggy_cut *cut = &p->parts[0].cut;
    if (!poll_add_latest(p, wbuf_put))
        return;
    assert(p->parts_count == 1 && (int64_t)p->out.bytes == cut->bytes);
    wbuf_release(&p->latest);
    p->earlier_bytes += p->read.bytes;

    p->read.bytes_max = p->read_bytes - cut->bytes + READ_BYTES_EXTRA;
    p->read.parts[0].offset = (int64_t)cut->offset;
    op_init(&p->read.op, p->cmd->loop, poll_on_next_read);
    backend_read(p->cmd->server->settings.backend, &p->read);
}

static void poll_on_read(struct op *op) {
    struct poll *p = container_of(op, struct poll, read.op);
    uint64_t found;
    bool failed;
    poll_set_reserved(p, MAX(p->read.bytes, p->reserved_bytes));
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
    poll_set_reserved(p, MAX((int64_t)p->out.bytes + p->read.bytes, p->reserved_bytes));

    struct iggy_cut cut = p->parts[0].cut;
    enum status st = read->status;
    wbuf_init(&p->latest, SIZE_MAX);
    for (int32_t i = 0; i < read->records_count && !st; i++)
        st = iggy_cut_add(&cut, read->records[i], &p->latest);

    /*
     * Respond with the messages of the earlier reads. The client's next poll gets the error. If the offset
     * was deleted, that poll begins at the new log start offset instead.
     */
    if (st) {
        poll_finish(p, true);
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

    uint32_t code = command_allowed_on(p->cmd, ACTION_POLL, p->cmd->topic); /* may have changed in the wait */
    if (code)
        command_refuse(p->cmd, code);
    else
        poll_reserve(p);
}

/* ---- the response ---- */

/* If this fails, the consumer gets the messages again after the next start of the server. */
static void commit_in_pool(struct work *w) {
    struct command *cmd = container_of(w, struct command, work);
    struct poll *p = cmd->state;
    char owner[OFFSET_OWNER_BYTES];
    struct store_offset offset = {
        .owner = offset_owner(owner, p->consumer.kind, p->consumer_number),
        .topic = topic_info(cmd->topic)->id,
        .leader_epoch = -1,
        .kind = STORE_OFFSET_LAST_READ,
        .committed_ms = clock_wall_ms(),
    };
    for (int32_t i = 0; i < p->parts_count; i++) {
        const struct poll_part *part = &p->parts[i];
        if (part->code || part->cut.count == 0)
            continue;
        offset.partition = (int32_t)part->partition_id;
        offset.offset = (int64_t)part->cut.offset - 1;
        (void)!store_offsets_set(cmd->server->settings.store, &offset, 1);
    }
    loop_post(&p->committed);
}

static void poll_on_committed(struct op *op) {
    poll_answer(container_of(op, struct poll, committed));
}

/* A stored offset says that the client has the messages. So no offset is stored when the client has cancelled the poll or has
 * disconnected, or when the server stops. The next poll then finds the same messages. */
static void poll_finish(struct poll *p, bool found) {
    bool commits = found && p->auto_commit;
    if (p->cmd->canceled || (commits && command_must_end(p->cmd))) {
        command_refuse(p->cmd, IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
    } else if (commits) {
        op_init(&p->committed, p->cmd->loop, poll_on_committed);
        work_submit(WORK_COMMITS, &p->cmd->work, commit_in_pool);
    } else {
        poll_answer(p);
    }
}

/* Without messages, the end from before the read. A later one would say that the read has missed a message. */
static uint64_t part_current_offset(const struct poll_part *part) {
    const uint64_t end = part->cut.count > 0 ? (uint64_t)partition_end(part->partition) : part->end;
    return part->code || end == 0 ? 0 : end - 1;
}

static void fetch_answer(struct poll *p) {
    struct command *cmd = p->cmd;
    struct iggy_fetch_section *sections = command_array(cmd, struct iggy_fetch_section, p->parts_count);
    if (!sections)
        return;
    for (int32_t i = 0; i < p->parts_count; i++) {
        const struct poll_part *part = &p->parts[i];
        sections[i] = (struct iggy_fetch_section){
            .partition_id = part->partition_id,
            .status = part->code,
            .current_offset = part_current_offset(part),
            .messages_count = part->cut.count,
            .next_offset = part->cut.offset,
            .batches_bytes = (uint32_t)part->cut.bytes,
        };
        if (part->partition)
            sections[i].context = partition_context(cmd, part->partition_id);
        sections[i].context.owner_generation = part->owner_generation;
    }
    const struct iggy_fetch_messages_res answer = {.sections = sections,
                                                   .sections_count = (uint32_t)p->parts_count};
    command_answer_tail(cmd, &answer, &p->out);
}

static void wait_answer(struct poll *p) {
    struct iggy_wait_for_messages_res answer = {
        .partitions = command_array(p->cmd, struct iggy_number, p->parts_count)};
    if (!answer.partitions)
        return;
    for (int32_t i = 0; i < p->parts_count; i++)
        if (p->parts[i].cut.count > 0)
            answer.partitions[answer.partitions_count++].value = p->parts[i].partition_id;
    command_answer(p->cmd, 0, &answer);
}

static void poll_answer(struct poll *p) {
    if (p->earlier_bytes > 0)
        topic_add_read(p->cmd->topic, p->earlier_bytes);

    if (p->is_wait) {
        wait_answer(p);
    } else if (p->is_fetch) {
        fetch_answer(p);
    } else {
        const struct poll_part *part = &p->parts[0];
        const struct iggy_poll_messages_res answer = {
            .partition_id = part->partition_id,
            .current_offset = part_current_offset(part),
            .messages_count = part->cut.count,
            .context = partition_context(p->cmd, part->partition_id),
        };
        command_answer_tail(p->cmd, &answer, &p->out);
    }
}

/* ---- the commands ---- */

static void poll_single(struct command *cmd, const struct iggy_poll_messages_req *in, uint64_t wait_us,
                        uint32_t min_count, int64_t bytes_max) {
    struct poll *p = poll_new(cmd, &in->consumer, &in->stream, &in->topic, 1);
    if (!p)
        return;
    struct poll_part *part = &p->parts[0];
    part->partition_id = in->partition.id; /* 0 if the client names none */
    bool owns = in->consumer.kind == IGGY_CONSUMER_GROUP && !in->partition.present
                    ? groups_next_partition(cmd->server->groups, cmd->topic, p->consumer_number,
                                            cmd->session->number, &part->partition_id)
                    : poll_owns(p, part->partition_id);
    if (!owns || in->count == 0) { /* a group member without the partition must call sync_group again */
        command_answer(
            cmd, 0,
            &(struct iggy_poll_messages_res){.partition_id = owns ? part->partition_id : IGGY_NO_PARTITION});
        return;
    }
    part->strategy = in->strategy;
    part->bytes_max = p->bytes_max = smaller(bytes_max, POLL_BYTES_MAX);
    if (cmd->version >= IGGY_0_12_0)
        part->code = partition_check(cmd, part->partition_id, cmd->header.partition_incarnation);
    p->count = in->count;
    p->min_count = min_count;
    p->auto_commit = in->auto_commit;
    p->deadline_ms = wait_us > 0 ? loop_now_ms(cmd->loop) + (int64_t)(wait_us / 1000) : 0;
    poll_begin(p);
}

void command_poll_messages(struct command *cmd) {
    poll_single(cmd, poll_messages_in(cmd), 0, 0, POLL_BYTES_MAX);
}

/* The client must wait for the response at least a second longer than the server waits for messages. */
static bool wait_is_valid(uint64_t wait_us, uint64_t timeout_us) {
    return wait_us <= IGGY_POLL_WAIT_US_MAX && timeout_us <= IGGY_POLL_TIMEOUT_US_MAX &&
           (wait_us == 0 || timeout_us >= wait_us + 1000000);
}

void command_poll_messages_deferred(struct command *cmd) {
    const struct iggy_poll_messages_deferred_req *in = poll_messages_deferred_in(cmd);
    if (!wait_is_valid(in->wait_us, in->request_timeout_us) || in->min_count == 0 ||
        in->min_count > in->poll.count || in->bytes_max < IGGY_POLL_BYTES_MIN)
        command_refuse(cmd, IGGY_ERR_INVALID_COMMAND);
    else
        poll_single(cmd, &in->poll, in->wait_us, in->min_count, in->bytes_max);
}

/* Whether there are 1 to IGGY_FETCH_PARTITIONS_MAX partitions, all different. item_bytes: of a struct that begins with the partition's id. */
static bool partitions_are_valid(const void *partitions, size_t item_bytes, uint32_t count) {
    const char *items = partitions;
    for (uint32_t i = 0; i < count && count <= IGGY_FETCH_PARTITIONS_MAX; i++)
        for (uint32_t k = 0; k < i; k++)
            if (memcmp(items + i * item_bytes, items + k * item_bytes, sizeof(uint32_t)) == 0)
                return false;
    return count > 0 && count <= IGGY_FETCH_PARTITIONS_MAX;
}

/* A partition of a command for several. */
static void part_init(const struct poll *p, struct poll_part *part, uint32_t partition_id,
                      const struct iggy_polling *strategy, int64_t bytes_max) {
    part->partition_id = partition_id;
    part->strategy = *strategy;
    part->bytes_max = smaller(bytes_max, POLL_BYTES_MAX);
    if (strategy->kind != IGGY_FROM_OFFSET && strategy->kind != IGGY_FROM_NEXT)
        part->code = IGGY_ERR_INVALID_COMMAND;
    else if (partition_id >= (uint32_t)topic_partitions_count(p->cmd->topic))
        part->code = IGGY_ERR_PARTITION_NOT_FOUND;
    else if (!poll_owns(p, partition_id))
        part->code = IGGY_ERR_CONSUMER_GROUP_PARTITION_NOT_OWNED;
}

/* Reads one message of each partition, and drops it. */
void command_wait_for_messages(struct command *cmd) {
    const struct iggy_wait_for_messages_req *in = wait_for_messages_in(cmd);
    if (!wait_is_valid(in->wait_us, in->request_timeout_us) || in->request_timeout_us == 0 ||
        !partitions_are_valid(in->partitions, sizeof *in->partitions, in->partitions_count)) {
        command_refuse(cmd, IGGY_ERR_INVALID_COMMAND);
        return;
    }
    struct poll *p = poll_new(cmd, &in->consumer, &in->stream, &in->topic, in->partitions_count);
    if (!p)
        return;
    p->is_wait = true;
    p->bytes_max = POLL_BYTES_MAX;
    p->count = p->min_count = 1;
    p->deadline_ms = in->wait_us > 0 ? loop_now_ms(cmd->loop) + (int64_t)(in->wait_us / 1000) : 0;
    for (uint32_t i = 0; i < in->partitions_count; i++)
        part_init(p, &p->parts[i], in->partitions[i].partition_id, &in->partitions[i].strategy,
                  READ_BYTES_MIN);
    poll_begin(p);
}

void command_fetch_messages(struct command *cmd) {
    const struct iggy_fetch_messages_req *in = fetch_messages_in(cmd);
    if (!wait_is_valid(in->wait_us, in->request_timeout_us) || in->count == 0 ||
        !partitions_are_valid(in->partitions, sizeof *in->partitions, in->partitions_count)) {
        command_refuse(cmd, IGGY_ERR_INVALID_COMMAND);
        return;
    }
    struct poll *p = poll_new(cmd, &in->consumer, &in->stream, &in->topic, in->partitions_count);
    if (!p)
        return;
    p->is_fetch = true;
    p->bytes_max = smaller(in->bytes_max, POLL_BYTES_MAX);
    p->count = in->count;
    p->min_count = in->min_count;
    p->auto_commit = in->auto_commit;
    p->deadline_ms = in->wait_us > 0 ? loop_now_ms(cmd->loop) + (int64_t)(in->wait_us / 1000) : 0;
    for (uint32_t i = 0; i < in->partitions_count; i++) {
        const struct iggy_fetch_partition *from = &in->partitions[i];
        struct poll_part *part = &p->parts[i];
        part_init(p, part, from->partition_id, &from->strategy, from->bytes_max);
        if (!part->code)
            part->code = partition_check(cmd, from->partition_id, from->incarnation);
        part->owner_generation = from->owner_generation;
    }
    poll_begin(p);
}
