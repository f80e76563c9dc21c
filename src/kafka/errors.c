#include "kafka/errors.h"

#include "base/utf8.h"
#include "kafka/server.h"

/* The default for all APIs. Others: UNKNOWN_SERVER_ERROR. */
static const int16_t codes[] = {
    [ST_OK] = KERR_NONE,
    [ST_NO_MEMORY] = KERR_NOT_LEADER_OR_FOLLOWER, /* the client retries */
    [ST_BAD_CRC] = KERR_CORRUPT_MESSAGE,          /* D1-8: clients resend */
    [ST_CORRUPT] = KERR_CORRUPT_MESSAGE,
    [ST_BAD_RECORD] = KERR_INVALID_RECORD,
    [ST_BAD_TIMESTAMP] = KERR_INVALID_TIMESTAMP,
    [ST_NO_KEY] = KERR_INVALID_RECORD, /* D6-15 */
    [ST_BAD_CODEC] = KERR_UNSUPPORTED_COMPRESSION_TYPE,
    [ST_TRANSACTIONAL] = KERR_UNSUPPORTED_VERSION, /* D1-1, D1-9 */
    [ST_NOT_FOUND] = KERR_UNKNOWN_TOPIC_OR_PARTITION,
    [ST_UNKNOWN_ID] = KERR_UNKNOWN_TOPIC_ID,
    [ST_EXISTS] = KERR_TOPIC_ALREADY_EXISTS,
    [ST_BAD_NAME] = KERR_INVALID_TOPIC_EXCEPTION,
    [ST_TOO_BIG] = KERR_MESSAGE_TOO_LARGE,
    [ST_OVER_BUDGET] = KERR_NOT_LEADER_OR_FOLLOWER, /* D1-41: the client retries */
    [ST_OUT_OF_RANGE] = KERR_OFFSET_OUT_OF_RANGE,
    [ST_UNAVAILABLE] = KERR_NOT_LEADER_OR_FOLLOWER,
    [ST_NOT_CONTROLLER] = KERR_NOT_CONTROLLER,
    [ST_TIMED_OUT] = KERR_REQUEST_TIMED_OUT,
    [ST_CANCELED] = KERR_REQUEST_TIMED_OUT,
    [ST_NO_SPACE] = KERR_KAFKA_STORAGE_ERROR,
    [ST_READ_ONLY] = KERR_KAFKA_STORAGE_ERROR,
    [ST_IO] = KERR_KAFKA_STORAGE_ERROR,
    [ST_INVALID] = KERR_INVALID_REQUEST,
    [ST_UNSUPPORTED] = KERR_UNSUPPORTED_VERSION,
    [ST_DENIED] = KERR_TOPIC_AUTHORIZATION_FAILED,
    [ST_BAD_PARTITIONS] = KERR_INVALID_PARTITIONS,
    [ST_BAD_REPLICAS] = KERR_INVALID_REPLICATION_FACTOR,
    [ST_POLICY] = KERR_POLICY_VIOLATION,
    [ST_BAD_SEQUENCE] = KERR_OUT_OF_ORDER_SEQUENCE_NUMBER,
    [ST_FENCED] = KERR_INVALID_PRODUCER_EPOCH,
    [ST_UNKNOWN_PRODUCER] = KERR_UNKNOWN_PRODUCER_ID,
    [ST_NOT_COORDINATOR] = KERR_NOT_COORDINATOR,
    [ST_LOADING] = KERR_COORDINATOR_LOAD_IN_PROGRESS,
};

int16_t kerr_of(enum status st) {
    if ((size_t)st >= COUNT_OF(codes) || (st != ST_OK && codes[st] == KERR_NONE))
        return KERR_UNKNOWN_SERVER_ERROR;
    return codes[st];
}

/* The gateway keeps trying a refused password, so for records and offsets the refusal is an outage (F-4). */
static enum status status_for_application(enum status st) {
    return st == ST_LOGIN_REFUSED ? ST_UNAVAILABLE : st;
}

int16_t kerr_of_append(enum status st) {
    if (st == ST_CORRUPT)
        return KERR_KAFKA_STORAGE_ERROR; /* the log is damaged, not the batch */
    if (st == ST_BAD_REPLICAS)
        return KERR_NOT_ENOUGH_REPLICAS; /* D1-60 */
    return kerr_of(status_for_application(st));
}

/*
 * After REQUEST_TIMED_OUT, a Java consumer takes the topic for missing and asks again only after 5 minutes.
 * After NOT_LEADER_OR_FOLLOWER, librdkafka 2.0 fails all records of the topic (D4-18).
 */
int16_t kerr_of_metadata(enum status st) {
    const int16_t code = kerr_of(status_for_application(st));
    return st == ST_TIMED_OUT || code == KERR_NOT_LEADER_OR_FOLLOWER ? KERR_LEADER_NOT_AVAILABLE : code;
}

int16_t kerr_of_read(enum status st) {
    if (st == ST_TIMED_OUT || st == ST_CANCELED)
        return KERR_NOT_LEADER_OR_FOLLOWER; /* a Java consumer does not retry REQUEST_TIMED_OUT */
    if (st == ST_BAD_NAME)
        return KERR_UNKNOWN_TOPIC_OR_PARTITION; /* D2-20 */
    if (st == ST_TOO_BIG)
        return KERR_UNKNOWN_SERVER_ERROR; /* consumers do not expect MESSAGE_TOO_LARGE (D2-80) */
    return kerr_of(status_for_application(st));
}

static const int16_t group_codes[] = {
    [GROUP_OK] = KERR_NONE,
    [GROUP_LOADING] = KERR_COORDINATOR_LOAD_IN_PROGRESS,
    [GROUP_NOT_AVAILABLE] = KERR_COORDINATOR_NOT_AVAILABLE,
    [GROUP_NOT_COORDINATOR] = KERR_NOT_COORDINATOR,
    [GROUP_ILLEGAL_GENERATION] = KERR_ILLEGAL_GENERATION,
    [GROUP_INCONSISTENT_PROTOCOL] = KERR_INCONSISTENT_GROUP_PROTOCOL,
    [GROUP_INVALID_ID] = KERR_INVALID_GROUP_ID,
    [GROUP_UNKNOWN_MEMBER] = KERR_UNKNOWN_MEMBER_ID,
    [GROUP_INVALID_SESSION_TIMEOUT] = KERR_INVALID_SESSION_TIMEOUT,
    [GROUP_REBALANCE_IN_PROGRESS] = KERR_REBALANCE_IN_PROGRESS,
    [GROUP_UNSUPPORTED_VERSION] = KERR_UNSUPPORTED_VERSION,
    [GROUP_INVALID_REQUEST] = KERR_INVALID_REQUEST,
    [GROUP_NON_EMPTY] = KERR_NON_EMPTY_GROUP,
    [GROUP_ID_NOT_FOUND] = KERR_GROUP_ID_NOT_FOUND,
    [GROUP_MEMBER_ID_REQUIRED] = KERR_MEMBER_ID_REQUIRED,
    [GROUP_MAX_SIZE_REACHED] = KERR_GROUP_MAX_SIZE_REACHED,
    [GROUP_FENCED_INSTANCE] = KERR_FENCED_INSTANCE_ID,
    [GROUP_FENCED_EPOCH] = KERR_FENCED_MEMBER_EPOCH,
    [GROUP_UNRELEASED_INSTANCE] = KERR_UNRELEASED_INSTANCE_ID,
    [GROUP_UNSUPPORTED_ASSIGNOR] = KERR_UNSUPPORTED_ASSIGNOR,
    [GROUP_STALE_EPOCH] = KERR_STALE_MEMBER_EPOCH,
    [GROUP_INVALID_REGULAR_EXPRESSION] = KERR_INVALID_REGULAR_EXPRESSION,
    [GROUP_CANCELED] = KERR_NOT_COORDINATOR, /* the client finds the coordinator again */
};

int16_t kerr_of_group(enum group_outcome outcome) {
    return group_codes[outcome];
}

int16_t kerr_of_member(enum group_outcome outcome) {
    return outcome == GROUP_LOADING ? KERR_NOT_COORDINATOR : kerr_of_group(outcome);
}

static const int16_t offset_codes[] = {
    [ST_UNAVAILABLE] = KERR_COORDINATOR_LOAD_IN_PROGRESS, /* clients retry */
    [ST_TIMED_OUT] = KERR_COORDINATOR_LOAD_IN_PROGRESS,
    [ST_CANCELED] = KERR_COORDINATOR_LOAD_IN_PROGRESS,
    [ST_OVER_BUDGET] = KERR_COORDINATOR_LOAD_IN_PROGRESS,
    [ST_NO_MEMORY] = KERR_COORDINATOR_LOAD_IN_PROGRESS,
    [ST_NO_SPACE] = KERR_NOT_COORDINATOR,
    [ST_READ_ONLY] = KERR_NOT_COORDINATOR,
    [ST_IO] = KERR_NOT_COORDINATOR,
    [ST_TOO_BIG] = KERR_OFFSET_METADATA_TOO_LARGE,
    [ST_POLICY] = KERR_UNKNOWN_SERVER_ERROR,
    [ST_INVALID] = KERR_UNKNOWN_SERVER_ERROR,
};

int16_t kerr_of_offsets(enum status st) {
    st = status_for_application(st);
    return (size_t)st < COUNT_OF(offset_codes) && offset_codes[st] ? offset_codes[st] : kerr_of(st);
}

int16_t leader_epoch_error(int32_t asked, int32_t current) {
    if (asked == -1 || asked == current)
        return KERR_NONE;
    return asked > current ? KERR_UNKNOWN_LEADER_EPOCH : KERR_FENCED_LEADER_EPOCH;
}

struct str kerr_message_cut(struct str message) {
    return utf8_cut(message, INT16_MAX);
}
