/* Finds what the identifiers of a command name, checks permissions, and chooses error codes for statuses. */
#include "base/le.h"
#include "base/utf8.h"
#include "iggy_server/client.h"

uint32_t command_find_stream(struct command *cmd, const struct iggy_identifier *id, struct stream_info *out) {
    struct store *store = cmd->server->settings.store;
    bool found = id->kind == IGGY_BY_ID ? store_stream_by_id(store, id->id, out)
                                        : store_stream_by_name(store, id->name, out);
    return found ? 0 : IGGY_ERR_STREAM_ID_NOT_FOUND;
}

uint32_t command_find_topic(struct command *cmd, const struct iggy_identifier *stream,
                            const struct iggy_identifier *topic) {
    struct store *store = cmd->server->settings.store;
    struct stream_info info;
    uint32_t code = command_find_stream(cmd, stream, &info);
    if (code)
        return code;
    cmd->topic = topic->kind == IGGY_BY_ID ? store_topic_by_number(store, info.id, topic->id)
                                           : store_topic_in(store, info.id, topic->name);
    return cmd->topic ? 0 : IGGY_ERR_TOPIC_ID_NOT_FOUND;
}

enum verdict command_verdict(struct command *cmd, struct question q) {
    const struct str name = q.name;
    if (q.stream_id != backend_stream_id(cmd->server->settings.backend))
        q.name = STR_NULL;

    const enum verdict verdict = users_decide(cmd->server->users, cmd->user_id, cmd->client->host, &q);
    if (verdict != VERDICT_ALLOWED) {
        utf8_copy(name, cmd->refused_name, sizeof cmd->refused_name);
        cmd->refused = q;
        cmd->refused.name = q.name.len < 0 ? STR_NULL : str_of(cmd->refused_name);
        cmd->has_refused = true;
    }
    return verdict;
}

uint32_t command_allowed(struct command *cmd, enum user_action action, uint32_t stream_id) {
    const struct question q = {action, stream_id, ACCESS_NO_TOPIC, STR("")};
    return command_verdict(cmd, q) == VERDICT_ALLOWED ? 0 : IGGY_ERR_UNAUTHORIZED;
}

static enum verdict topic_verdict(struct command *cmd, enum user_action action, const struct topic *t) {
    const struct topic_info *info = topic_info(t);
    return command_verdict(cmd, (struct question){action, info->stream_id, info->topic_id, info->name_str});
}

uint32_t command_allowed_on(struct command *cmd, enum user_action action, const struct topic *t) {
    return topic_verdict(cmd, action, t) == VERDICT_ALLOWED ? 0 : IGGY_ERR_UNAUTHORIZED;
}

bool command_is_denied(struct command *cmd, enum user_action action, const struct topic *t) {
    return topic_verdict(cmd, action, t) == VERDICT_DENIED;
}

uint32_t command_open_topic(struct command *cmd, enum user_action action,
                            const struct iggy_identifier *stream, const struct iggy_identifier *topic) {
    uint32_t code = command_find_topic(cmd, stream, topic);
    if (code)
        return code;
    return command_allowed_on(cmd, action, cmd->topic);
}

/* Unique for each partition of each topic that ever existed. Never 0, which means any. */
static uint64_t incarnation_of(const struct topic *t, uint32_t partition) {
    const struct uuid *id = &topic_info(t)->id;
    uint64_t mixed = (le_get64(id->b) ^ (le_get64(id->b + 8) * UINT64_C(0x9e3779b97f4a7c15))) +
                     ((uint64_t)partition + 1) * UINT64_C(0xbf58476d1ce4e5b9);
    mixed ^= mixed >> 31;
    return mixed != 0 ? mixed : 1;
}

struct iggy_partition_context partition_context(struct command *cmd, uint32_t partition) {
    return (struct iggy_partition_context){.incarnation = incarnation_of(cmd->topic, partition),
                                           .metadata_op = atomic_load(&cmd->server->metadata_op)};
}

uint32_t partition_check(const struct command *cmd, uint32_t partition, uint64_t incarnation) {
    bool same = incarnation == 0 || incarnation == incarnation_of(cmd->topic, partition);
    return same ? 0 : IGGY_ERR_HISTORY_UNAVAILABLE;
}

uint32_t code_of_status(enum status st) {
    static const uint16_t codes[] = {
        /* clang-format off */
        [ST_NOT_FOUND] = IGGY_ERR_RESOURCE_NOT_FOUND,
        [ST_UNKNOWN_ID] = IGGY_ERR_RESOURCE_NOT_FOUND,
        [ST_BAD_NAME] = IGGY_ERR_INVALID_IDENTIFIER,
        [ST_BAD_LENGTH] = IGGY_ERR_INVALID_MESSAGES_SIZE,
        [ST_BAD_RECORD] = IGGY_ERR_INVALID_MESSAGES_SIZE,
        [ST_TRUNCATED] = IGGY_ERR_INVALID_MESSAGES_SIZE,
        [ST_TRAILING] = IGGY_ERR_INVALID_MESSAGES_SIZE,
        [ST_BAD_CRC] = IGGY_ERR_INVALID_BATCH_CHECKSUM,
        [ST_BAD_TIMESTAMP] = IGGY_ERR_INVALID_MESSAGE_TIMESTAMP_DELTA,
        [ST_TOO_BIG] = IGGY_ERR_TOO_BIG_MESSAGE_PAYLOAD,
        [ST_OUT_OF_RANGE] = IGGY_ERR_INVALID_OFFSET,
        [ST_CORRUPT] = IGGY_ERR_CANNOT_READ_MESSAGE,
        [ST_UNMAPPABLE] = IGGY_ERR_CANNOT_READ_MESSAGE,
        [ST_NO_SPACE] = IGGY_ERR_CANNOT_APPEND_MESSAGE,
        [ST_READ_ONLY] = IGGY_ERR_CANNOT_APPEND_MESSAGE,
        [ST_IO] = IGGY_ERR_IO_ERROR,
        [ST_NO_MEMORY] = IGGY_ERR_TRANSIENT_NOT_ACCEPTED,
        [ST_OVER_BUDGET] = IGGY_ERR_TRANSIENT_NOT_ACCEPTED,
        [ST_UNAVAILABLE] = IGGY_ERR_TRANSIENT_NOT_ACCEPTED,
        [ST_AGAIN] = IGGY_ERR_TRANSIENT_NOT_ACCEPTED,
        [ST_TIMED_OUT] = IGGY_ERR_TRANSIENT_NOT_COMMITTED,
        [ST_CANCELED] = IGGY_ERR_TRANSIENT_NOT_COMMITTED,
        [ST_IN_USE] = IGGY_ERR_LIFECYCLE_BUSY,
        [ST_INVALID] = IGGY_ERR_INVALID_COMMAND,
        [ST_UNSUPPORTED] = IGGY_ERR_FEATURE_UNAVAILABLE,
        [ST_BAD_CODEC] = IGGY_ERR_FEATURE_UNAVAILABLE,
        [ST_TRANSACTIONAL] = IGGY_ERR_FEATURE_UNAVAILABLE,
        [ST_DENIED] = IGGY_ERR_UNAUTHORIZED,
        [ST_BAD_PARTITIONS] = IGGY_ERR_TOO_MANY_PARTITIONS,
        [ST_POLICY] = IGGY_ERR_PARTITIONS_LIMIT_REACHED,
        [ST_BAD_SEQUENCE] = IGGY_ERR_PRODUCER_SEQUENCE_OUT_OF_ORDER,
        [ST_FENCED] = IGGY_ERR_PRODUCER_EPOCH_FENCED,
        [ST_UNKNOWN_PRODUCER] = IGGY_ERR_PRODUCER_UNKNOWN,
        [ST_NO_GROUP] = IGGY_ERR_CONSUMER_GROUP_ID_NOT_FOUND,
        /* clang-format on */
    };
    uint32_t code = (size_t)st < COUNT_OF(codes) ? codes[st] : 0;
    return code || st == ST_OK ? code : IGGY_ERR_ERROR;
}
