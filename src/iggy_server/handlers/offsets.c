/*
 * get_consumer_offset 120, store_consumer_offset 121, delete_consumer_offset 122, for consumers, groups and external groups (0.12).
 *
 * A consumer or group stores the offset of the last consumed message, which must exist. An external group stores any number, and must exist
 * itself. Offsets of external groups are on stable storage before the response; others if the topic has consumer_offset_durability=persisted.
 */
#include "base/clock.h"
#include "iggy_server/command.h"
#include "iggy_server/describe.h"
#include "iggy_server/groups.h"
#include "iggy_server/owner.h"
#include "iggy_server/session.h"
#include "net/loop.h"
#include "store/store_offsets.h"

/* The offset that a command is about, of cmd->topic. */
struct offset_target {
    struct partition *partition;
    int32_t partition_id;
    uint32_t number; /* of the consumer or group */
    char owner_text[OFFSET_OWNER_BYTES];
    struct str owner;
};

static bool is_group_missing(uint32_t code) {
    return code == IGGY_ERR_CONSUMER_GROUP_ID_NOT_FOUND || code == IGGY_ERR_CONSUMER_GROUP_NAME_NOT_FOUND;
}

/* 0; 1009, 2010, 3007, 41; 5000, 5003: no such group. */
static uint32_t target_find(struct command *cmd, const struct iggy_consumer *consumer,
                            const struct iggy_identifier *stream, const struct iggy_identifier *topic,
                            uint32_t partition_id, struct offset_target *t) {
    uint32_t code = command_open_topic(cmd, ACTION_POLL, stream, topic);
    if (code)
        return code;
    t->partition_id = (int32_t)partition_id;
    t->partition = topic_partition(cmd->topic, t->partition_id);
    if (!t->partition)
        return IGGY_ERR_PARTITION_NOT_FOUND;
    t->number = iggy_consumer_number(&consumer->id);
    if (consumer->kind != IGGY_CONSUMER)
        code = groups_find(cmd->server->groups, cmd->topic, &consumer->id, &t->number);
    t->owner = offset_owner(t->owner_text, consumer->kind, t->number);
    return code;
}

/* As target_find; 6, 87; for a group 20 if its topic is missing, and 5009. */
static uint32_t target_find_for_change(struct command *cmd, const struct iggy_store_consumer_offset_req *in,
                                       struct offset_target *t) {
    if (!in->partition.present)
        return IGGY_ERR_INVALID_IDENTIFIER;
    uint32_t code = target_find(cmd, &in->consumer, &in->stream, &in->topic, in->partition.id, t);
    if (in->consumer.kind != IGGY_CONSUMER &&
        (code == IGGY_ERR_STREAM_ID_NOT_FOUND || code == IGGY_ERR_TOPIC_ID_NOT_FOUND))
        return IGGY_ERR_RESOURCE_NOT_FOUND;
    if (in->consumer.kind == IGGY_CONSUMER_GROUP && code == IGGY_ERR_PARTITION_NOT_FOUND) {
        code = groups_find(cmd->server->groups, cmd->topic, &in->consumer.id, &t->number);
        return code ? code : IGGY_ERR_CONSUMER_GROUP_PARTITION_NOT_OWNED;
    }

    if (!code && cmd->version >= IGGY_0_12_0)
        code = partition_check(cmd, in->partition.id, cmd->header.partition_incarnation);
    if (!code && in->consumer.kind == IGGY_CONSUMER_GROUP &&
        groups_ownership(cmd->server->groups, cmd->topic, t->number, cmd->session->number,
                         in->partition.id) == OWNERSHIP_NONE)
        return IGGY_ERR_CONSUMER_GROUP_PARTITION_NOT_OWNED; /* L-60 */
    return code;
}

static void sync_in_pool(struct work *w) {
    struct command *cmd = container_of(w, struct command, work);
    command_answer(cmd, code_of_status(store_offsets_sync(cmd->server->settings.store)), NULL);
}

/* Ends a change, after a sync if it must be on stable storage. */
static void change_end(struct command *cmd, uint32_t code, uint8_t consumer_kind) {
    if (!code && (consumer_kind == IGGY_EXTERNAL_GROUP ||
                  topic_setting_is(cmd->topic, "iggy.consumer_offset_durability", "persisted")))
        work_submit(WORK_GROUP_SYNCS, &cmd->work, sync_in_pool);
    else
        command_answer(cmd, code, NULL);
}

/* Whether the message exists. 0; 4100. */
static uint32_t check_consumed(const struct iggy_store_consumer_offset_req *in,
                               const struct offset_target *t) {
    if (in->offset > INT64_MAX)
        return IGGY_ERR_INVALID_OFFSET;
    if (in->consumer.kind == IGGY_EXTERNAL_GROUP)
        return 0;
    enum status st = partition_open(t->partition, NULL);
    if (st && st != ST_CORRUPT)
        return code_of_status(st);
    return (int64_t)in->offset < partition_end(t->partition) ? 0 : IGGY_ERR_INVALID_OFFSET;
}

static void store_after_opening(struct work *w);

static void store_offset(struct command *cmd, bool may_open) {
    const struct iggy_store_consumer_offset_req *in = store_consumer_offset_in(cmd);
    struct offset_target t;
    uint32_t code = target_find_for_change(cmd, in, &t);
    if (!code && !may_open && !partition_is_open(t.partition)) {
        topic_unref(cmd->topic);
        cmd->topic = NULL;
        work_submit(WORK_OPENINGS, &cmd->work, store_after_opening);
        return;
    }

    if (!code)
        code = check_consumed(in, &t);
    if (!code) {
        struct store_offset offset = {
            .owner = t.owner,
            .topic = topic_info(cmd->topic)->id,
            .partition = t.partition_id,
            .offset = (int64_t)in->offset,
            .leader_epoch = -1,
            .kind = STORE_OFFSET_LAST_READ,
            .committed_ms = clock_wall_ms(),
        };

        /* The offsets of external groups are those of Kafka: the next record to read. */
        struct store *store = cmd->server->settings.store;
        enum status st = in->consumer.kind == IGGY_EXTERNAL_GROUP
                             ? store_offset_check(store, t.partition, &offset)
                             : ST_OK;
        if (!st)
            st = store_offsets_set(store, &offset, 1);
        code = st == ST_POLICY ? IGGY_ERR_TOO_MANY_CONSUMER_OFFSETS : code_of_status(st);
    }
    if (!code && in->consumer.kind == IGGY_CONSUMER_GROUP)
        groups_note_commit(cmd->server->groups, cmd->topic, t.number, in->partition.id);
    change_end(cmd, code, in->consumer.kind);
}

static void store_after_opening(struct work *w) {
    store_offset(container_of(w, struct command, work), true);
}

void command_store_consumer_offset(struct command *cmd) {
    store_offset(cmd, false);
}

void command_delete_consumer_offset(struct command *cmd) {
    const struct iggy_delete_consumer_offset_req *in = delete_consumer_offset_in(cmd);
    const struct iggy_store_consumer_offset_req same = {
        .consumer = in->consumer, .stream = in->stream, .topic = in->topic, .partition = in->partition};
    struct offset_target t;
    int32_t count = 0;
    uint32_t code = target_find_for_change(cmd, &same, &t);
    if (!code)
        code = code_of_status(store_offsets_remove(cmd->server->settings.store, t.owner,
                                                   &topic_info(cmd->topic)->id, t.partition_id, &count));
    if (!code && count == 0)
        code = IGGY_ERR_CONSUMER_OFFSET_NOT_FOUND;
    change_end(cmd, code, in->consumer.kind);
}

/* cmd->state: the response, without the end of the partition. */
static void get_answer(struct command *cmd) {
    struct iggy_get_consumer_offset_res *answer = cmd->state;
    const struct partition *p = topic_partition(cmd->topic, (int32_t)answer->partition_id);
    const int64_t end = p ? partition_visible_end(p) : 0;
    answer->current_offset = end > 0 ? (uint64_t)end - 1 : 0;
    command_answer(cmd, 0, answer);
}

/* A response, and its way from the work pool to the loop. */
struct found_offset {
    struct iggy_get_consumer_offset_res answer;
    struct command *cmd;
    struct op on_loop;
};

static void get_on_found(struct op *op) {
    const struct found_offset *found = container_of(op, struct found_offset, on_loop);
    const int32_t index = (int32_t)found->answer.partition_id;
    describe_await_ends(found->cmd, index, index + 1, get_answer);
}

/* is_checked: the call does not block (store_offsets_are_checked). */
static void get_offset(struct command *cmd, bool is_checked) {
    const struct iggy_get_consumer_offset_req *in = get_consumer_offset_in(cmd);
    struct offset_target t;
    struct store_offset stored;
    uint32_t code = target_find(cmd, &in->consumer, &in->stream, &in->topic, in->partition.id, &t);
    enum status st = ST_OK;
    if (!code && !is_checked)
        st = store_offsets_check(cmd->server->settings.store, &topic_info(cmd->topic)->id, t.partition_id);
    if (!code && !st)
        st = store_offset_get(cmd->server->settings.store, t.owner, &topic_info(cmd->topic)->id,
                              t.partition_id, &cmd->arena, &stored);
    if (is_group_missing(code) || st == ST_NOT_FOUND) {
        command_not_found(cmd);
        return;
    }
    if (code || st) {
        command_refuse(cmd, code ? code : code_of_status(st));
        return;
    }

    struct found_offset *found = command_array(cmd, struct found_offset, 1);
    if (!found)
        return;
    found->answer = (struct iggy_get_consumer_offset_res){
        .found = true, .partition_id = in->partition.id, .stored_offset = (uint64_t)stored.offset};
    found->cmd = cmd;
    cmd->state = &found->answer;
    op_init(&found->on_loop, cmd->loop, get_on_found);
    loop_post(&found->on_loop);
}

static void get_in_pool(struct work *w) {
    get_offset(container_of(w, struct command, work), false);
}

void command_get_consumer_offset(struct command *cmd) {
    if (store_offsets_are_checked(cmd->server->settings.store))
        get_offset(cmd, true);
    else
        work_submit(WORK_OPENINGS, &cmd->work, get_in_pool);
}
