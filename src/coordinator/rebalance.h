/* Why a group rebalances: the events that the coordinator reports, and keeps in memory (D11-120). */
#ifndef COORDINATOR_REBALANCE_H
#define COORDINATOR_REBALANCE_H

#include "base/base.h"

#define REBALANCE_EVENTS_MAX       10         /* kept for one group */
#define REBALANCE_EVENTS_BYTES_MAX (16 << 20) /* kept for all groups */
#define REBALANCE_RECENT_MINUTES   10

enum rebalance_cause {
    REBALANCE_NONE,
    REBALANCE_JOINED,
    REBALANCE_RETURNED,
    REBALANCE_REQUESTED,
    REBALANCE_SUBSCRIPTION,
    REBALANCE_ASSIGNOR,
    REBALANCE_LEFT,
    REBALANCE_REMOVED,
    REBALANCE_REPLACED,
    REBALANCE_DISCONNECTED,
    REBALANCE_REFUSED,
    REBALANCE_SESSION_TIMEOUT,
    REBALANCE_JOIN_TIMEOUT,
    REBALANCE_SYNC_TIMEOUT,
    REBALANCE_REVOKE_TIMEOUT,
    REBALANCE_TOPIC_FOUND,
    REBALANCE_TOPIC_DELETED,
    REBALANCE_PARTITIONS,
    REBALANCE_PATTERN,
    REBALANCE_UPGRADE,
    REBALANCE_DOWNGRADE,
    REBALANCE_NO_MEMORY,
    REBALANCE_RESTORED,
    REBALANCE_CAUSES_COUNT,
};

/* A name for scripts ("left"), and a sentence ("a member left"). Static texts; any thread. */
const char *rebalance_cause_name(enum rebalance_cause cause);
const char *rebalance_cause_text(enum rebalance_cause cause);

/* The texts are borrowed. One that does not apply is empty or null. */
struct rebalance_reason {
    enum rebalance_cause cause;
    int32_t timeout_ms; /* that the member has exceeded; 0: none */
    struct str member, instance, client_id, host;
    struct str client_reason; /* from JoinGroup or LeaveGroup (KIP-800); it can name any topic */
    struct str topic;
};

/* An event has started a rebalance, or changed the members during one. Its texts have at most 255 bytes. */
struct rebalance_event {
    struct rebalance_reason reason;
    int64_t at_ms;
    int64_t number;       /* of the rebalance, as rebalance_counts.total */
    int64_t others_count; /* later events of this rebalance with the same cause */
    bool is_classic;      /* the group's type at that time */
};

/* Rebalances that have started since this coordinator created or restored the group. */
struct rebalance_counts {
    int64_t total;
    int64_t recent; /* in the last REBALANCE_RECENT_MINUTES, of which the current minute is one */
};
#endif
