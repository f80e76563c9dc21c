/*
 * poll_messages 100, poll_messages_deferred 106, wait_for_messages 107, fetch_messages 109: where a poll
 * begins, and its response. poll.h has the steps.
 */
#include "base/clock.h"
#include "iggy_server/client.h"
#include "iggy_server/groups.h"
#include "iggy_server/handlers/poll.h"
#include "iggy_server/owner.h"
#include "net/loop.h"
#include "store/store_offsets.h"

static void poll_on_offsets(struct op *op);
static void poll_answer(struct poll *p);

static int64_t smaller(int64_t a, int64_t b) {
    return a < b ? a : b;
}

/* ---- where to begin ---- */

/* The response for a client that may not poll the partition for its group. Its SDK then calls sync_group. */
static void answer_not_owned(struct command *cmd) {
    command_answer(cmd, 0, &(struct iggy_poll_messages_res){.partition_id = IGGY_NO_PARTITION});
}

static bool is_missing(uint32_t code) {
    return code == IGGY_ERR_STREAM_ID_NOT_FOUND || code == IGGY_ERR_TOPIC_ID_NOT_FOUND ||
           code == IGGY_ERR_CONSUMER_GROUP_ID_NOT_FOUND || code == IGGY_ERR_CONSUMER_GROUP_NAME_NOT_FOUND;
}

/* NULL: the command has ended. External groups (0.12) only have offsets and cannot poll. */
static struct poll *poll_new(struct command *cmd, const struct iggy_consumer *consumer,
                             const struct iggy_identifier *stream, const struct iggy_identifier *topic,
                             uint32_t parts_count) {
    struct poll *p = command_array(cmd, struct poll, 1);
    if (!p)
        return NULL;
    *p = (struct poll){.cmd = cmd, .consumer = *consumer, .parts_count = (int32_t)parts_count};
    p->memory.memory = &cmd->server->polls;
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

    const bool is_single =
        cmd->type->code == IGGY_CMD_poll_messages || cmd->type->code == IGGY_CMD_poll_messages_deferred;
    if (is_single && consumer->kind == IGGY_CONSUMER_GROUP && is_missing(code))
        answer_not_owned(cmd); /* L-65 */
    else
        command_refuse(cmd, code);
    return NULL;
}

static bool poll_owns(const struct poll *p, uint32_t partition) {
    return p->consumer.kind != IGGY_CONSUMER_GROUP ||
           groups_ownership(p->cmd->server->groups, p->cmd->topic, p->consumer_number,
                            p->cmd->session->number, partition) == OWNERSHIP_POLL;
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

void poll_part_set_offset(const struct poll *p, struct poll_part *part, int64_t found) {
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

uint32_t poll_error(const struct poll *p) {
    uint32_t code = 0;
    for (int32_t i = 0; i < p->parts_count && !p->is_fetch && !code; i++)
        code = p->parts[i].code;
    return code;
}

/* Looks up offsets by time or count. Also opens partitions, because their ends are unknown before. */
static void poll_begin(struct poll *p) {
    struct command *cmd = p->cmd;
    bool look_up = false;
    for (int32_t i = 0; i < p->parts_count; i++) {
        struct poll_part *part = &p->parts[i];
        bool by_time = part->strategy.kind == IGGY_FROM_TIMESTAMP && p->count > 0;
        bool by_count = part->strategy.kind == IGGY_FROM_LAST && p->count > 0;
        part->partition = topic_partition(cmd->topic, (int32_t)part->partition_id);
        if (!part->code && !part->partition)
            part->code = IGGY_ERR_PARTITION_NOT_FOUND;
        p->offsets.parts[i] = (struct backend_offset_part){
            .topic = STR_NULL,
            .id = topic_info(cmd->topic)->id,
            .partition = (int32_t)part->partition_id,
            .status = part->code ? ST_CANCELED : ST_OK,
            .kind = by_time         ? OFFSET_BY_APPEND
                    : by_count      ? OFFSET_BY_COUNT
                    : p->count == 0 ? OFFSET_LATEST
                                    : OFFSET_EARLIEST,
            .append_us = part->strategy.value,
            .count = p->count,
            .offset = -1,
        };
        look_up = look_up || (!part->code &&
                              (by_time || by_count || p->count == 0 || !partition_is_open(part->partition)));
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
    p->offsets.deadline_ms = loop_now_ms(cmd->loop) + POLL_STEP_MS;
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
            poll_part_set_offset(p, part, p->offsets.parts[i].offset);
    }

    /* Messages after the search can be late enough or not. Only a poll that waits gets them. */
    const struct backend_offset_part *searched = &p->offsets.parts[0];
    const bool has_no_match = searched->kind == OFFSET_BY_APPEND && !searched->status && searched->offset < 0;
    if (has_no_match)
        poll_part_set_offset(p, &p->parts[0], searched->searched_end);

    if (poll_error(p)) {
        command_refuse(p->cmd, poll_error(p));
    } else if (p->count == 0 || (has_no_match && p->deadline_ms == 0)) {
        assert(p->parts_count == 1);
        p->parts[0].end = (uint64_t)(has_no_match ? searched->searched_end : searched->offset);
        poll_finish(p, false);
    } else {
        poll_reserve(p);
    }
}

/* ---- the response ---- */

/* A poll never moves an offset back (L-62). If this fails, the consumer gets the messages again. */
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
        (void)store_offset_advance(cmd->server->settings.store, &offset);
    }
    loop_post(&p->committed);
}

static void poll_on_committed(struct op *op) {
    struct poll *p = container_of(op, struct poll, committed);
    for (int32_t i = 0; i < p->parts_count && p->consumer.kind == IGGY_CONSUMER_GROUP; i++)
        if (p->parts[i].cut.count > 0)
            groups_note_commit(p->cmd->server->groups, p->cmd->topic, p->consumer_number,
                               p->parts[i].partition_id);
    poll_answer(p);
}

/*
 * Records which messages a group member gets. False: a partition was revoked or has moved since the poll began,
 * and its part has an error now (L-64).
 */
static bool poll_claim(struct poll *p) {
    const struct command *cmd = p->cmd;
    const bool may_prefetch = cmd->type->code != IGGY_CMD_poll_messages; /* readers use the polls that wait */
    bool owns_all = true;
    for (int32_t i = 0; i < p->parts_count && p->consumer.kind == IGGY_CONSUMER_GROUP && !p->is_wait; i++) {
        struct poll_part *part = &p->parts[i];
        if (part->cut.count > 0 &&
            !groups_note_poll(cmd->server->groups, cmd->topic, p->consumer_number, cmd->session->number,
                              part->partition_id, (int64_t)part->cut.offset - 1, may_prefetch)) {
            part->code = IGGY_ERR_CONSUMER_GROUP_PARTITION_NOT_OWNED;
            owns_all = false;
        }
    }
    return owns_all;
}

/* A stored offset says that the client has the messages. So no offset is stored when the client has cancelled the poll or has
 * disconnected, or when the server stops. The next poll then finds the same messages. */
void poll_finish(struct poll *p, bool found) {
    bool commits = found && p->auto_commit;
    if (p->cmd->canceled || (commits && command_must_end(p->cmd))) {
        command_refuse(p->cmd, IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
    } else if (!poll_claim(p)) {
        if (p->is_fetch)
            poll_read_again(p); /* without that partition */
        else
            answer_not_owned(p->cmd);
    } else if (commits) {
        op_init(&p->committed, p->cmd->loop, poll_on_committed);
        work_submit(WORK_COMMITS, &p->cmd->work, commit_in_pool);
    } else {
        poll_answer(p);
    }
}

/* Without messages, the end from before the read. A later one would say that the read has missed a message. */
static uint64_t part_current_offset(const struct poll_part *part) {
    if (part->code)
        return 0;

    const uint64_t visible_end = (uint64_t)partition_visible_end(part->partition);
    const uint64_t end = part->cut.count > 0 || visible_end < part->end ? visible_end : part->end;
    return end == 0 ? 0 : end - 1;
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
    if (!owns) {
        answer_not_owned(cmd);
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
                  POLL_READ_BYTES_MIN);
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
