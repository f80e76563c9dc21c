#include "kafka/failure_rules.h"

#include "kafka/request.h"

#define NO_TOPIC    "The topic or partition does not exist."
#define NO_MEMBER   "The client is not in the group: it expired, left or never joined, or the broker restarted."
#define OLD_MEMBER  "The group has rebalanced since the member joined."
#define SEE_THE_LOG "An earlier line of the broker's log may have the cause."

/* The first row that matches applies. Without one, Kafka's retriable codes are transient, and others warn. */
static const struct failure_row {
    int16_t code;
    void (*api)(struct request *r); /* NULL: each API */
    struct failure_rule rule;
} rows[] = {
    {KERR_UNSUPPORTED_VERSION, api_versions_handle, {SEVERITY_NONE, NULL, NULL}},
    {KERR_REBOOTSTRAP_REQUIRED, NULL, {SEVERITY_TRANSIENT, NULL, NULL}},
    {KERR_UNKNOWN_SERVER_ERROR, NULL, {SEVERITY_WARNING, SEE_THE_LOG, NULL}},
    {KERR_KAFKA_STORAGE_ERROR, NULL, {SEVERITY_TRANSIENT, SEE_THE_LOG, NULL}},

    /* Records */
    {KERR_UNKNOWN_TOPIC_OR_PARTITION, produce_handle, {SEVERITY_INFO, NO_TOPIC, NULL}},
    {KERR_UNKNOWN_TOPIC_OR_PARTITION, fetch_handle, {SEVERITY_INFO, NO_TOPIC, NULL}},
    {KERR_UNKNOWN_TOPIC_OR_PARTITION, offset_commit_handle, {SEVERITY_INFO, NO_TOPIC, NULL}},
    {KERR_UNKNOWN_TOPIC_OR_PARTITION, NULL, {SEVERITY_TRANSIENT, NO_TOPIC, NULL}},
    {KERR_UNKNOWN_TOPIC_ID, produce_handle, {SEVERITY_INFO, NO_TOPIC, NULL}},
    {KERR_UNKNOWN_TOPIC_ID, fetch_handle, {SEVERITY_INFO, NO_TOPIC, NULL}},
    {KERR_UNKNOWN_TOPIC_ID, offset_commit_handle, {SEVERITY_INFO, NO_TOPIC, NULL}},
    {KERR_CORRUPT_MESSAGE, produce_handle, {SEVERITY_WARNING, "The batch is corrupt.", NULL}},
    {KERR_CORRUPT_MESSAGE, NULL, {SEVERITY_WARNING, SEE_THE_LOG, NULL}},
    {KERR_INVALID_REQUIRED_ACKS, NULL, {SEVERITY_WARNING, "The value of acks must be all, 1 or 0.", "acks"}},
    {KERR_UNSUPPORTED_COMPRESSION_TYPE,
     NULL,
     {SEVERITY_WARNING, "The codec is unknown, or needs a newer version of the request.",
      "compression.type"}},
    {KERR_OUT_OF_ORDER_SEQUENCE_NUMBER,
     NULL,
     {SEVERITY_INFO, "An earlier batch of this producer was not stored.", NULL}},
    {KERR_UNKNOWN_PRODUCER_ID, NULL, {SEVERITY_INFO, "The broker has no state of this producer.", NULL}},
    {KERR_INVALID_PRODUCER_EPOCH,
     NULL,
     {SEVERITY_INFO, "The producer has already written with a newer epoch.", NULL}},
    {KERR_OFFSET_OUT_OF_RANGE,
     fetch_handle,
     {SEVERITY_INFO, "The offset is deleted, or beyond the end of the partition.", "auto.offset.reset"}},
    {KERR_OFFSET_OUT_OF_RANGE,
     NULL,
     {SEVERITY_WARNING, "The offset is beyond the end of the partition.", NULL}},
    {KERR_FETCH_SESSION_ID_NOT_FOUND, NULL, {SEVERITY_NONE, NULL, NULL}},
    {KERR_INVALID_FETCH_SESSION_EPOCH, NULL, {SEVERITY_NONE, NULL, NULL}},

    /* Groups */
    {KERR_MEMBER_ID_REQUIRED, NULL, {SEVERITY_NONE, NULL, NULL}},
    {KERR_STALE_MEMBER_EPOCH, NULL, {SEVERITY_NONE, NULL, NULL}},
    {KERR_REBALANCE_IN_PROGRESS, offset_commit_handle, {SEVERITY_INFO, "The group is rebalancing.", NULL}},
    {KERR_REBALANCE_IN_PROGRESS, NULL, {SEVERITY_NONE, NULL, NULL}},
    {KERR_UNKNOWN_MEMBER_ID, NULL, {SEVERITY_INFO, NO_MEMBER, NULL}},
    {KERR_ILLEGAL_GENERATION, NULL, {SEVERITY_INFO, OLD_MEMBER, NULL}},
    {KERR_FENCED_MEMBER_EPOCH, NULL, {SEVERITY_INFO, OLD_MEMBER, NULL}},
    {KERR_INCONSISTENT_GROUP_PROTOCOL,
     NULL,
     {SEVERITY_WARNING, "The client shares no assignor or protocol type with the members of the group.",
      "partition.assignment.strategy"}},
    {KERR_UNSUPPORTED_ASSIGNOR, NULL, {SEVERITY_WARNING, NULL, "group.remote.assignor"}},
    {KERR_INVALID_SESSION_TIMEOUT,
     NULL,
     {SEVERITY_WARNING, "The client's session.timeout.ms is outside the broker's limits.", NULL}},
    {KERR_INVALID_GROUP_ID, NULL, {SEVERITY_WARNING, "The group id is empty or too long.", "group.id"}},
    {KERR_OFFSET_METADATA_TOO_LARGE,
     NULL,
     {SEVERITY_WARNING, "The metadata of a committed offset is too long.", NULL}},
    {KERR_FENCED_INSTANCE_ID,
     NULL,
     {SEVERITY_WARNING, "Another client has the same instance id.", "group.instance.id"}},
    {KERR_UNRELEASED_INSTANCE_ID, NULL, {SEVERITY_WARNING, NULL, "group.instance.id"}},
    {KERR_GROUP_ID_NOT_FOUND, consumer_group_heartbeat_handle, {SEVERITY_WARNING, NULL, "group.protocol"}},
    {KERR_GROUP_ID_NOT_FOUND, offset_commit_handle, {SEVERITY_WARNING, "The group does not exist.", NULL}},
    {KERR_GROUP_ID_NOT_FOUND, NULL, {SEVERITY_NONE, NULL, NULL}},

    /* Administration */
    {KERR_INVALID_TOPIC_EXCEPTION,
     NULL,
     {SEVERITY_WARNING, "The name is not valid, is internal, or collides with that of another topic.", NULL}},
    {KERR_TOPIC_ALREADY_EXISTS, NULL, {SEVERITY_NONE, NULL, NULL}},
    {KERR_RESOURCE_NOT_FOUND, NULL, {SEVERITY_NONE, NULL, NULL}},
    {KERR_ELECTION_NOT_NEEDED, NULL, {SEVERITY_NONE, NULL, NULL}},
    {KERR_NO_REASSIGNMENT_IN_PROGRESS, NULL, {SEVERITY_NONE, NULL, NULL}},
    {KERR_SECURITY_DISABLED, NULL, {SEVERITY_NONE, NULL, NULL}},
    {KERR_NON_EMPTY_GROUP, NULL, {SEVERITY_INFO, "The group has members.", NULL}},
    {KERR_GROUP_SUBSCRIBED_TO_TOPIC,
     NULL,
     {SEVERITY_INFO, "A member of the group subscribes to the topic.", NULL}},
};

static const struct {
    int16_t code;
    const char *text;
} general_causes[] = {
    {KERR_NOT_LEADER_OR_FOLLOWER,
     "The partition cannot be served now: its storage is unreachable or loading, or memory is short."},
    {KERR_LEADER_NOT_AVAILABLE, "The topic cannot be looked up now: its storage is unreachable or busy."},
    {KERR_REQUEST_TIMED_OUT, "The storage or the user's permissions were not available in time."},
    {KERR_NOT_CONTROLLER, "The storage cannot make this change now."},
    {KERR_COORDINATOR_LOAD_IN_PROGRESS, "The state that the request needs is not loaded yet."},
    {KERR_COORDINATOR_NOT_AVAILABLE, "No broker can serve the group now."},
    {KERR_NOT_COORDINATOR, "This broker does not coordinate the group now."},
    {KERR_FENCED_LEADER_EPOCH, "The client's leader epoch is older than the broker's."},
    {KERR_UNKNOWN_LEADER_EPOCH, "The client's leader epoch is newer than the broker's."},
    {KERR_UNKNOWN_TOPIC_ID, NO_TOPIC},
    {KERR_FETCH_SESSION_TOPIC_ID_ERROR, "The fetch session mixes names and ids of topics."},
    {KERR_REBOOTSTRAP_REQUIRED, "The client expects another cluster or broker at this address."},
    {KERR_UNSUPPORTED_VERSION, "The broker does not support this version or feature of the request."},
    {KERR_INVALID_REQUEST, "A field of the request is not valid."},
};

const char *failure_general_cause(int16_t code) {
    for (size_t i = 0; i < COUNT_OF(general_causes); i++)
        if (general_causes[i].code == code)
            return general_causes[i].text;
    return "";
}

struct failure_rule failure_rule_of(const struct api *api, int16_t code) {
    assert(code != KERR_NONE);
    for (const struct failure_row *row = rows; row < rows + COUNT_OF(rows); row++)
        if (row->code == code && (!row->api || row->api == api->handle))
            return row->rule;

    return (struct failure_rule){.severity = kerr_is_retriable(code) ? SEVERITY_TRANSIENT : SEVERITY_WARNING,
                                 .cause = refusal_text(code).ptr};
}
