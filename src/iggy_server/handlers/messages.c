/*
 * send_messages 101, flush_unsaved_buffer 102.
 *
 *   command_send_messages -> [large batch: work pool] send_check -> sends_continue: backend_append -> send_on_stored
 *
 * The backend gets the batches of a connection in the order of arrival. It writes partition, offset and append time into the received frame.
 * A response means that the batch is written; with the topic option durability=persisted or enforce_fsync, that it is on stable storage.
 */
#include "iggy/batch.h"
#include "iggy_server/client.h"
#include "net/loop.h"

#define CHECK_ON_LOOP_BYTES (256 * 1024)     /* checksums of this size take about 20 us */
#define SEND_MS             ((int64_t)30000) /* official clients wait for a response this long */

struct sending {
    struct command *cmd;
    struct work work;
    struct op checked;
    struct backend_append append;
    struct backend_append_part part;
    struct link link; /* in client.sends */
    bool is_checked;
    uint32_t code; /* of the check */
};

/* Finds the topic and the partition, and checks the permission. 20, 41, 87. */
static uint32_t send_find_target(struct command *cmd, struct sending *s) {
    const struct iggy_send_target *target = &send_messages_in(cmd)->target;
    const struct iggy_partitioning *p = &target->partitioning;
    if (command_find_topic(cmd, &target->stream, &target->topic))
        return IGGY_ERR_RESOURCE_NOT_FOUND;
    const struct topic_info *info = topic_info(cmd->topic);
    uint32_t code = command_allowed_on(cmd, ACTION_SEND, cmd->topic);
    uint32_t count = (uint32_t)topic_partitions_count(cmd->topic);
    if (code || count == 0)
        return code ? code : IGGY_ERR_RESOURCE_NOT_FOUND;
    uint32_t partition = p->kind == IGGY_BALANCED       ? topic_next_turn(cmd->topic, count)
                         : p->kind == IGGY_MESSAGES_KEY ? iggy_key_partition(p->key, count)
                                                        : p->partition_id;
    if (partition >= count)
        return IGGY_ERR_RESOURCE_NOT_FOUND;
    s->part = (struct backend_append_part){.topic = STR_NULL,
                                           .id = info->id,
                                           .partition = (int32_t)partition,
                                           .records = send_messages_in(cmd)->batch};
    return cmd->version >= IGGY_0_12_0 ? partition_check(cmd, partition, cmd->header.partition_incarnation)
                                       : 0;
}

/* Any thread. 4009, 4036, 4039. */
static uint32_t send_check(const struct command *cmd) {
    const struct iggy_send_messages_req *in = send_messages_in(cmd);
    struct iggy_batch b;
    enum status st = iggy_batch_read(in->batch, cmd->version >= IGGY_0_12_0, &b);
    if (!st && b.size_bytes != in->batch.len)
        st = ST_BAD_RECORD;
    if (!st && b.messages_count != in->target.messages_count)
        return IGGY_ERR_INVALID_MESSAGES_COUNT;
    if (!st)
        st = iggy_batch_check(&b, true);
    return st == ST_OK        ? 0
           : st == ST_BAD_CRC ? IGGY_ERR_INVALID_BATCH_CHECKSUM
                              : IGGY_ERR_INVALID_MESSAGES_SIZE;
}

static void send_on_stored(struct op *op) {
    struct sending *s = container_of(op, struct sending, append.op);
    enum status st = s->part.status;
    if (st) /* a topic that was deleted meanwhile is as unknown as one that never existed */
        command_refuse(s->cmd, st == ST_NOT_FOUND || st == ST_UNKNOWN_ID ? IGGY_ERR_RESOURCE_NOT_FOUND
                                                                         : code_of_status(st));
    if (st)
        return;

    /* The log has written the append time into the batch. As Apache's server, the response repeats it. */
    struct iggy_batch stored;
    if (!iggy_batch_read(s->part.records, true, &stored))
        s->cmd->commit_us = stored.base_timestamp_us;

    const struct topic_info *info = topic_info(s->cmd->topic);
    struct iggy_confirmation confirmation = {
        .stream_id = info->stream_id,
        .topic_id = info->topic_id,
        .partition_id = (uint32_t)s->part.partition,
        .base_offset = (uint64_t)s->part.base_offset,
    };
    command_answer(s->cmd, 0,
                   &(struct iggy_send_messages_res){
                       .offset_known = true, .confirmations = &confirmation, .confirmations_count = 1});
}

/* Stores the batches that were checked, up to the first one that was not. */
static void sends_continue(struct client *c) {
    while (!list_empty(&c->sends)) {
        struct sending *s = container_of(c->sends.next, struct sending, link);
        struct command *cmd = s->cmd;
        if (!s->is_checked)
            return;
        list_remove(&s->link);
        if (s->code) {
            command_refuse(cmd, s->code);
            continue;
        }
        s->append = (struct backend_append){
            .format = FORMAT_IGGY,
            .arena = &cmd->arena,
            .parts = &s->part,
            .parts_count = 1,
            .durable = topic_setting_is(cmd->topic, "iggy.durability", "persisted") ||
                       topic_setting_is(cmd->topic, "iggy.enforce_fsync", "1"),
            .deadline_ms = loop_now_ms(cmd->loop) + SEND_MS,
        };
        op_init(&s->append.op, cmd->loop, send_on_stored);
        backend_append(cmd->server->settings.backend, &s->append);
    }
}

static void check_in_pool(struct work *w) {
    struct sending *s = container_of(w, struct sending, work);
    s->code = send_check(s->cmd);
    loop_post(&s->checked);
}

static void send_on_checked(struct op *op) {
    struct sending *s = container_of(op, struct sending, checked);
    s->is_checked = true;
    sends_continue(s->cmd->client);
}

void command_send_messages(struct command *cmd) {
    struct sending *s = command_array(cmd, struct sending, 1);
    if (!s)
        return;
    s->cmd = cmd;
    uint32_t code = send_find_target(cmd, s);
    if (code) {
        command_refuse(cmd, code);
        return;
    }
    list_push_tail(&cmd->client->sends, &s->link);
    if (s->part.records.len > CHECK_ON_LOOP_BYTES) {
        op_init(&s->checked, cmd->loop, send_on_checked);
        work_submit(WORK_RECORDS, &s->work, check_in_pool);
        return;
    }
    s->code = send_check(cmd);
    s->is_checked = true;
    sends_continue(cmd->client);
}

/* This server has no unsaved buffer. */
void command_flush_unsaved_buffer(struct command *cmd) {
    command_refuse(cmd, IGGY_ERR_FEATURE_UNAVAILABLE);
}
