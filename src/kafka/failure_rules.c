#include "kafka/failure_rules.h"

#include "kafka/request.h"

#define NO_TOPIC    "The topic or partition does not exist."
#define NO_MEMBER   "The member is not in the group: its session or its max.poll.interval.ms may have expired."
#define OLD_MEMBER  "The group has rebalanced since the member joined."
#define SEE_THE_LOG "An earlier line of the broker's log may have the cause."

/* The first row that matches applies. Without one, Kafka's retriable codes are transient, and others warn. */
static const struct failure_row {
    int16_t code;
    void (*api)(struct request *r); /* NULL: each API */
    struct failure_rule rule;
} rows[] = {
#define ROW(code, api, ...) {KERR_##code, api, {.severity = SEVERITY_##__VA_ARGS__}},
    /* clang-format off: a table */
    ROW(UNSUPPORTED_VERSION, api_versions_handle, NONE) ROW(REBOOTSTRAP_REQUIRED, NULL, TRANSIENT)
        ROW(UNKNOWN_SERVER_ERROR, NULL, WARNING, SEE_THE_LOG)
            ROW(KAFKA_STORAGE_ERROR, NULL, TRANSIENT, SEE_THE_LOG)

    /* Records */
    ROW(UNKNOWN_TOPIC_OR_PARTITION, produce_handle, INFO, NO_TOPIC) ROW(UNKNOWN_TOPIC_OR_PARTITION,
                                                                        fetch_handle, INFO, NO_TOPIC)
        ROW(UNKNOWN_TOPIC_OR_PARTITION, offset_commit_handle, INFO, NO_TOPIC)
            ROW(UNKNOWN_TOPIC_OR_PARTITION, NULL, TRANSIENT, NO_TOPIC) ROW(CORRUPT_MESSAGE, NULL, WARNING,
                                                                           "The batch is corrupt.")
                ROW(INVALID_REQUIRED_ACKS, NULL, WARNING, "The value of acks must be all, 1 or 0.", "acks")
                    ROW(UNSUPPORTED_COMPRESSION_TYPE, NULL, WARNING,
                        "The codec is unknown, or needs a newer version of the request.", "compression.type")
                        ROW(OUT_OF_ORDER_SEQUENCE_NUMBER, NULL, INFO,
                            "An earlier batch of this producer was not stored.")
                            ROW(UNKNOWN_PRODUCER_ID, NULL, INFO, "The broker has no state of this producer.")
                                ROW(INVALID_PRODUCER_EPOCH, NULL, INFO,
                                    "The producer has already written with a newer epoch.")
                                    ROW(OFFSET_OUT_OF_RANGE, fetch_handle, INFO,
                                        "The offset is deleted, or beyond the end of the partition.",
                                        "auto.offset.reset") ROW(FETCH_SESSION_ID_NOT_FOUND, NULL, NONE)
                                        ROW(INVALID_FETCH_SESSION_EPOCH, NULL, NONE)

    /* Groups */
    ROW(MEMBER_ID_REQUIRED, NULL, NONE) ROW(STALE_MEMBER_EPOCH, NULL, NONE) ROW(
        REBALANCE_IN_PROGRESS, offset_commit_handle, INFO,
        "The group is rebalancing.") ROW(REBALANCE_IN_PROGRESS, NULL, NONE)
        ROW(UNKNOWN_MEMBER_ID, offset_commit_handle, WARNING,
            "The client is no member of the group: its session or max.poll.interval.ms expired, or it never "
            "joined.") ROW(UNKNOWN_MEMBER_ID, NULL, INFO, NO_MEMBER)
            ROW(ILLEGAL_GENERATION, NULL, INFO, OLD_MEMBER) ROW(FENCED_MEMBER_EPOCH, NULL, INFO, OLD_MEMBER)
                ROW(INCONSISTENT_GROUP_PROTOCOL, NULL, WARNING,
                    "The client shares no assignor or protocol type with the members of the group.",
                    "partition.assignment.strategy") ROW(UNSUPPORTED_ASSIGNOR, NULL, WARNING, NULL,
                                                         "group.remote.assignor")
                    ROW(INVALID_SESSION_TIMEOUT, NULL, WARNING,
                        "The client's session.timeout.ms is outside the broker's limits.")
                        ROW(INVALID_GROUP_ID, NULL, WARNING, "The group id is empty or too long.", "group.id")
                            ROW(FENCED_INSTANCE_ID, NULL, WARNING, "Another client has the same instance id.",
                                "group.instance.id")
                                ROW(UNRELEASED_INSTANCE_ID, NULL, WARNING, NULL, "group.instance.id")
                                    ROW(GROUP_ID_NOT_FOUND, consumer_group_heartbeat_handle, WARNING, NULL,
                                        "group.protocol") ROW(GROUP_ID_NOT_FOUND, offset_commit_handle,
                                                              WARNING, "The group does not exist.")
                                        ROW(GROUP_ID_NOT_FOUND, NULL, NONE)

    /* Administration */
    ROW(INVALID_TOPIC_EXCEPTION, NULL, WARNING, "The name is not valid, or the topic is internal.")
        ROW(TOPIC_ALREADY_EXISTS, NULL, NONE) ROW(RESOURCE_NOT_FOUND, NULL, NONE)
            ROW(ELECTION_NOT_NEEDED, NULL, NONE) ROW(NO_REASSIGNMENT_IN_PROGRESS, NULL, NONE) ROW(
                SECURITY_DISABLED, NULL, NONE) ROW(NON_EMPTY_GROUP, NULL, INFO, "The group has members.")
                ROW(GROUP_SUBSCRIBED_TO_TOPIC, NULL, INFO, "A member of the group subscribes to the topic.")
/* clang-format on */
#undef ROW
};

struct failure_rule failure_rule_of(const struct api *api, int16_t code) {
    assert(code != KERR_NONE);
    for (const struct failure_row *row = rows; row < rows + COUNT_OF(rows); row++)
        if (row->code == code && (!row->api || row->api == api->handle))
            return row->rule;

    return (struct failure_rule){.severity = kerr_is_retriable(code) ? SEVERITY_TRANSIENT : SEVERITY_WARNING,
                                 .cause = refusal_text(code).ptr};
}
