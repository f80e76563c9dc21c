#include "mapping/error_map.h"

#include "iggy/errors.h"

/* The status for each code. send, read and offsets: for these calls, unless they are ST_OK. */
static const struct error_row {
    uint32_t code;
    enum status status, send, read, offsets;
    const char *reason;
} rows[] = {
    {IGGY_ERR_RESOURCE_NOT_FOUND, .status = ST_NOT_FOUND},
    {IGGY_ERR_STREAM_ID_NOT_FOUND, .status = ST_NOT_FOUND},
    {IGGY_ERR_STREAM_NAME_NOT_FOUND, .status = ST_NOT_FOUND},
    {IGGY_ERR_TOPIC_ID_NOT_FOUND, .status = ST_NOT_FOUND},
    {IGGY_ERR_TOPIC_NAME_NOT_FOUND, .status = ST_NOT_FOUND},
    {IGGY_ERR_PARTITION_NOT_FOUND, .status = ST_NOT_FOUND},
    {IGGY_ERR_NO_PARTITIONS, .status = ST_NOT_FOUND},
    {IGGY_ERR_UNAUTHORIZED, .status = ST_DENIED},
    {IGGY_ERR_SHADOW_STREAM_READ_ONLY, .status = ST_DENIED},
    {IGGY_ERR_TIERED_READ_FAILED, .status = ST_IO},
    {IGGY_ERR_CANNOT_APPEND_MESSAGE, .status = ST_IO},
    {IGGY_ERR_CANNOT_READ_MESSAGE, .status = ST_IO},
    {IGGY_ERR_IO_ERROR, .status = ST_IO},
    {IGGY_ERR_INVALID_CREDENTIALS, .status = ST_LOGIN_REFUSED},
    {IGGY_ERR_INVALID_USERNAME, .status = ST_LOGIN_REFUSED},
    {IGGY_ERR_INVALID_PASSWORD, .status = ST_LOGIN_REFUSED},
    {IGGY_ERR_USER_INACTIVE, .status = ST_LOGIN_REFUSED},
    /* The connection was lost. The server may have handled a send or a change. */
    {IGGY_ERR_DISCONNECTED, .status = ST_UNAVAILABLE, .send = ST_TIMED_OUT},
    {IGGY_ERR_CONNECTION_CLOSED, .status = ST_UNAVAILABLE, .send = ST_TIMED_OUT},
    {IGGY_ERR_EMPTY_RESPONSE, .status = ST_UNAVAILABLE, .send = ST_TIMED_OUT},
    {IGGY_ERR_TCP_ERROR, .status = ST_UNAVAILABLE, .send = ST_TIMED_OUT},
    {IGGY_ERR_STALE_CLIENT, .status = ST_UNAVAILABLE, .send = ST_TIMED_OUT},
    {IGGY_ERR_SHARD_COMMUNICATION_ERROR, .status = ST_UNAVAILABLE, .send = ST_TIMED_OUT},
    {IGGY_ERR_TRANSIENT_NOT_COMMITTED, .status = ST_TIMED_OUT, .read = ST_UNAVAILABLE,
     .offsets = ST_UNAVAILABLE},
    {IGGY_ERR_TASK_TIMEOUT, .status = ST_TIMED_OUT, .read = ST_UNAVAILABLE, .offsets = ST_UNAVAILABLE},
    {IGGY_ERR_REQUEST_TOO_OLD, .status = ST_TIMED_OUT, .read = ST_UNAVAILABLE, .offsets = ST_UNAVAILABLE},
    /* Nothing was done. */
    {IGGY_ERR_NOT_CONNECTED, .status = ST_UNAVAILABLE},
    {IGGY_ERR_CLIENT_SHUTDOWN, .status = ST_UNAVAILABLE},
    {IGGY_ERR_TRANSIENT_NOT_ACCEPTED, .status = ST_UNAVAILABLE},
    {IGGY_ERR_UNAUTHENTICATED, .status = ST_UNAVAILABLE},
    {IGGY_ERR_HISTORY_UNAVAILABLE, .status = ST_UNAVAILABLE},
    {IGGY_ERR_LIFECYCLE_BUSY, .status = ST_UNAVAILABLE},
    {IGGY_ERR_EPOCH_ROUTES_REQUIRED, .status = ST_UNAVAILABLE},
    {IGGY_ERR_NOT_PRIMARY, .status = ST_UNAVAILABLE},
    {IGGY_ERR_DEFERRED_POLL_CAPACITY_EXCEEDED, .status = ST_UNAVAILABLE},
    {IGGY_ERR_PARTITION_HISTORY_CHANGED, .status = ST_UNAVAILABLE},
    /* The gateway has checked the client's batch and built Iggy's, so the bytes have changed after that. */
    {IGGY_ERR_INVALID_BATCH_CHECKSUM, .status = ST_REFUSED, .send = ST_UNAVAILABLE},
    {IGGY_ERR_INVALID_TOPIC_NAME, .status = ST_BAD_NAME},
    {IGGY_ERR_STREAM_NAME_ALREADY_EXISTS, .status = ST_EXISTS},
    {IGGY_ERR_TOPIC_NAME_ALREADY_EXISTS, .status = ST_EXISTS},
    {IGGY_ERR_CONSUMER_GROUP_NAME_ALREADY_EXISTS, .status = ST_EXISTS},
    {IGGY_ERR_TOO_MANY_PARTITIONS, .status = ST_BAD_PARTITIONS},
    {IGGY_ERR_INVALID_PARTITIONS_COUNT, .status = ST_BAD_PARTITIONS},
    {IGGY_ERR_INVALID_REPLICATION_FACTOR, .status = ST_BAD_REPLICAS},
    {IGGY_ERR_PARTITIONS_LIMIT_REACHED, .status = ST_POLICY,
     .reason = "The Iggy server has reached its limit of partitions."},
    {IGGY_ERR_TOO_MANY_STREAMS, .status = ST_POLICY,
     .reason = "The Iggy server has reached its limit of streams."},
    {IGGY_ERR_TOO_MANY_TOPICS, .status = ST_POLICY,
     .reason = "The Iggy stream has reached its limit of topics."},
    {IGGY_ERR_PARTITION_RESIZE_DISABLED, .status = ST_POLICY,
     .reason = "The Iggy topic has a fixed number of partitions."},
    {IGGY_ERR_OPTION_NOT_UPDATABLE, .status = ST_POLICY,
     .reason = "The Iggy topic does not allow a change of this limit."},
    {IGGY_ERR_OPTION_NOT_RESETTABLE, .status = ST_POLICY,
     .reason = "The Iggy topic does not allow the removal of this limit."},
    {IGGY_ERR_INVALID_MESSAGES_SIZE, .status = ST_REFUSED, .send = ST_TOO_BIG},
    {IGGY_ERR_TOO_BIG_MESSAGE_PAYLOAD, .status = ST_TOO_BIG, .read = ST_REFUSED},
    {IGGY_ERR_TOO_BIG_USER_HEADERS, .status = ST_TOO_BIG, .read = ST_REFUSED},
    {IGGY_ERR_CONSUMER_OFFSET_NOT_FOUND, .status = ST_NO_GROUP},
    {IGGY_ERR_CONSUMER_GROUP_ID_NOT_FOUND, .status = ST_NO_GROUP},
    {IGGY_ERR_CONSUMER_GROUP_NAME_NOT_FOUND, .status = ST_NO_GROUP},
    {IGGY_ERR_TOO_MANY_CONSUMER_OFFSETS, .status = ST_REFUSED, .offsets = ST_POLICY},
    {IGGY_ERR_PRODUCER_SEQUENCE_OUT_OF_ORDER, .status = ST_BAD_SEQUENCE},
    {IGGY_ERR_PRODUCER_EPOCH_FENCED, .status = ST_FENCED},
    {IGGY_ERR_PRODUCER_UNKNOWN, .status = ST_REFUSED, .send = ST_UNKNOWN_PRODUCER},
};

/*
 * errors.def has neither Iggy's many codes for files, nor DiskUsageLimitReached of its edge builds. A final
 * error would make a producer drop its records, so clients retry a code that is not listed there (F-2).
 */
static enum status status_without_row(uint32_t code, enum iggy_call_kind call) {
    const bool stores = call == IGGY_CALL_SEND || call == IGGY_CALL_OFFSETS;
    return stores && !iggy_error_is_known(code) ? ST_IO : ST_REFUSED;
}

enum status iggy_status_of(uint32_t code, enum iggy_call_kind call) {
    if (code == IGGY_OK)
        return ST_OK;
    if (code == IGGY_ERR_REQUEST_ALREADY_APPLIED)
        return call == IGGY_CALL_READ ? ST_REFUSED : ST_OK;
    const struct error_row *r = rows;
    while (r < rows + COUNT_OF(rows) && r->code != code)
        r++;
    if (r == rows + COUNT_OF(rows))
        return status_without_row(code, call);
    enum status special = call == IGGY_CALL_SEND      ? r->send
                          : call == IGGY_CALL_READ    ? r->read
                          : call == IGGY_CALL_OFFSETS ? r->offsets
                                                      : ST_OK;
    return special ? special : r->status;
}

const char *iggy_policy_reason(uint32_t code) {
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        if (rows[i].code == code)
            return rows[i].reason;
    return NULL;
}
