/*
 * The ISR and the offline state of one Iggy partition, for Metadata (D4-29, D4-30).
 *
 * GetTopic lists the members of a partition, and those that its primary has last reported in sync. The second
 * list is also empty after a creation and during an election. So a list below the write quorum changes nothing
 * until it has lasted. This file has no I/O and no clock. Times are monotonic.
 */
#ifndef BACKEND_IGGY_METADATA_REPLICA_STATE_H
#define BACKEND_IGGY_METADATA_REPLICA_STATE_H

#include "backend/backend.h"

#define OUTAGE_MS          ((int64_t)10000) /* longer than an election, and than the start of a new partition */
#define OUTAGE_NO_SPARE_MS ((int64_t)2000) /* longer than the move of a primary */

/* Iggy lists a member as in sync until it has trailed for 30 s, and that report takes some seconds. */
#define CATCH_UP_MS ((int64_t)35000)

/* Zeroed: all replicas are in sync. */
struct replica_state {
    int64_t short_since_ms; /* of the first report in a row that is below the write quorum; 0: none */
    uint8_t missing_count;  /* replicas that are not in sync */
    bool is_offline;        /* then all are missing */
};

/* One response of GetTopic about the partition. */
struct replica_report {
    int32_t members_count, in_sync_count; /* 0 to 255 */
    bool has_node_down;                   /* the gateway cannot connect to one of its members */
    int64_t known_ms;                     /* the partition has existed at least since this time */
    int64_t blind_ms;                     /* when Iggy last could not be asked; 0: never */
    int64_t now_ms;                       /* above 0 */
};

/* The state after the report. */
struct replica_state replica_state_next(struct replica_state state, const struct replica_report *report);

/* The replicas to show as not in sync. restarted_count: the members that may still have to catch up (D4-33). */
uint8_t replica_state_missing(struct replica_state state, int32_t members_count, int32_t restarted_count);
#endif
