/* Finds out which topics have a consumer group, or which Kafka groups the topics have. Asks the server about many topics at the same time. On a loop. */
#ifndef BACKEND_IGGY_GROUP_SCAN_H
#define BACKEND_IGGY_GROUP_SCAN_H

#include "backend/iggy/metadata/listing.h"
#include "base/sorted.h"
#include "net/fan_out.h"

#define SCAN_CALLS_MAX 32

struct scanned_topic {
    struct scanned_topic *next;
    int32_t topic; /* in the listing */
};

struct scanned_group {
    struct str name;              /* Kafka's */
    struct scanned_topic *topics; /* with with_topics: those that have the group, in any order */
};

/* The topics are shared between these calls: each asks about one topic after the other. */
struct scan_call {
    struct group_scan *scan;
    int32_t topic;   /* in the listing */
    struct str name; /* of the Kafka group; len -1: the call lists groups */
    char iggy_name[IGGY_NAME_BYTES_MAX];
    bool deleting;
    struct list_cursor cursor;
    struct iggy_get_groups_req groups;
    struct iggy_group_req group;
    struct iggy_request request;
};

/*
 * in   group          a Kafka group; len -1: find all groups
 *      wanted         without a group: find only these, as in struct backend_groups
 *      delete_group   delete it from each topic that has it
 *      with_topics    also list the topics of each group
 *      arena          for names
 *      deadline_ms    monotonic
 * out  op.status      ST_OK: all topics were asked; topics that were deleted meanwhile have no groups. ST_UNAVAILABLE, ST_TIMED_OUT, ST_DENIED ...
 *      listing        the topics; a counted reference, also with errors, or NULL
 *      has_group      for each topic of the listing. The caller frees it with mem_free
 *      topics_found   how many have the group
 *      names          of all groups: struct scanned_group, sorted. The caller calls sorted_release
 */
struct group_scan {
    struct op op;
    struct str group;
    const struct str *wanted;
    int32_t wanted_count;
    bool delete_group, with_topics;
    struct arena *arena;
    int64_t deadline_ms;
    struct listing *listing;
    bool *has_group;
    int32_t topics_found;
    struct sorted names;

    /* private */
    struct bridge_loop *loop;
    struct listing_lookup lookup;
    struct fan_out fan; /* distributes the topics to the calls */
    enum status status;
    struct scan_call calls[SCAN_CALLS_MAX];
};
/* s is zeroed except for its input. */
void group_scan_start(struct bridge_loop *l, struct group_scan *s, op_fn *done);

/* Adds a copy of the name to s->names, unless it is there. NULL: no memory. */
MUST_USE struct scanned_group *group_scan_add_name(struct group_scan *s, struct str name);
#endif
