/* The state of the command consume, and its part in a group. Main thread; the calls block. */
#ifndef CLI_RECORDS_CONSUME_H
#define CLI_RECORDS_CONSUME_H

#include "cli/client/name_pattern.h"
#include "cli/records/printer.h"
#include "cli/records/record_client.h"

struct consumed_topic {
    rd_kafka_topic_t *handle;
    int32_t partitions_count; /* that have been started */
};

struct consume_tool {
    struct record_client client; /* first: it is the opaque of the callbacks */
    struct record_printer printer;

    /* From the options. */
    const char *topic, *group;   /* NULL: --include; no group */
    struct name_pattern pattern; /* without a topic */
    bool excludes_internal;
    int32_t partition;    /* -1: all */
    int64_t start_offset; /* an offset, or RD_KAFKA_OFFSET_BEGINNING, _END or _INVALID for "none" */
    int64_t records_max, idle_ms_max;
    int64_t commit_interval_ms; /* -1: nothing is committed */

    struct consumed_topic *topics;
    int32_t topics_count, topics_room;
    bool has_looked;         /* the topics that existed at the start are known */
    rd_kafka_queue_t *queue; /* of all partitions, without a group */

    bool needs_waking;                /* the library pauses after a full queue */
    int64_t burst_count, burst_bytes; /* taken since it was last woken */

    bool is_joining;                            /* subscribed, and without the first assignment */
    bool is_leaving;                            /* membership_end has begun */
    rd_kafka_topic_partition_list_t *committed; /* printer.positions at the last commit, or NULL */
    int64_t commit_due_ms;
};

/* Before record_client_start. */
void membership_configure(struct consume_tool *c);

/* Subscribes to all of c->topics. */
void membership_subscribe(struct consume_tool *c);

/* Commits the printed records if the interval has passed. */
void membership_commit_if_due(struct consume_tool *c, int64_t now_ms);

/* Commits the printed records, and leaves the group. A failed commit is printed, and fails the command. */
void membership_end(struct consume_tool *c);
#endif
