/* The state of the command consume, and its parts. Main thread; the calls block. */
#ifndef CLI_RECORDS_CONSUME_H
#define CLI_RECORDS_CONSUME_H

#include "cli/client/name_pattern.h"
#include "cli/records/printer.h"
#include "cli/records/record_client.h"

#define CONSUME_SILENT_MS 2000 /* of a wait, before a note */

struct consumed_partition {
    bool is_assigned;           /* this process reads it */
    bool is_at_end;             /* with stops_at_end for good, and otherwise until its next record */
    int64_t end_offset;         /* with stops_at_end: as it was at the start */
    struct last_search *search; /* owned; NULL: its records are printed */
};

struct consumed_topic {
    const char *name;
    rd_kafka_topic_t *handle; /* without a group */
    struct consumed_partition *partitions;
    int32_t partitions_count, partitions_room;
};

struct consume_tool {
    struct record_client client; /* first: it is the opaque of the callbacks */
    struct record_printer printer;

    /* From the options. */
    const char *topic, *group;    /* NULL: --include; no group */
    struct name_pattern pattern;  /* without a topic */
    struct name_pattern as_regex; /* the same, but each dot matches any character; for a note */
    bool excludes_internal, stops_at_end;
    int32_t partition;    /* -1: all */
    int32_t last_count;   /* of each partition; 0: no --last */
    int64_t start_offset; /* an offset, or RD_KAFKA_OFFSET_BEGINNING, _END or _INVALID for "none" */
    int64_t records_max, idle_ms_max;
    int64_t commit_interval_ms; /* -1: nothing is committed */

    struct consumed_topic *topics;
    int32_t topics_count, topics_room, recent_topic;
    bool has_looked;         /* the topics that existed at the start are known */
    rd_kafka_queue_t *queue; /* of all partitions, without a group */
    int64_t received_count;  /* records that were printed, skipped or searched */

    bool needs_waking;                /* the library pauses after a full queue */
    int64_t burst_count, burst_bytes; /* taken since it was last woken */

    rd_kafka_conf_t *cooperative_conf;          /* for a second client; NULL: that client is in use */
    bool is_joining;                            /* subscribed, and waiting for an assignment */
    bool is_leaving;                            /* the client is being closed */
    rd_kafka_topic_partition_list_t *committed; /* printer.positions at the last commit, or NULL */
    int64_t commit_due_ms;
};

/* ---- consume_topics.c ---- */

/*
 * Asks for the topics, and starts to read or subscribes to the new ones. False: the response is missing or
 * incomplete. A start offset that the log lacks ends the process, as do ends that cannot be found.
 */
bool consume_look(struct consume_tool *c);

/* The state of a partition of a known topic. The pointer is valid until the next call or look. */
struct consumed_partition *consume_partition(struct consume_tool *c, const char *topic, int32_t index);

/* "TOPIC, partition N" for an assigned partition that is not at its end, in a static buffer; or NULL. */
const char *consume_unfinished(const struct consume_tool *c);

/* Takes a record, or the event for the end of a partition, and prints it if the options select it. */
void consume_take(struct consume_tool *c, const rd_kafka_message_t *message);

/* ---- consume_last.c ---- */

/*
 * Begins the search for the last `count` records, at least 1, between two offsets. Returns the offset from
 * which the caller reads.
 */
int64_t last_search_start(struct consumed_partition *p, int64_t log_start_offset, int32_t count);

/*
 * Takes a record or an end, as consume_take. Returns the offset that the caller seeks to, or -1 to read on.
 * With the offset of the first record to print, it frees p->search.
 */
int64_t last_search_take(struct consumed_partition *p, const rd_kafka_message_t *message);

/* ---- membership.c ---- */

/* The last change of the conf before record_client_start. */
void membership_configure(struct consume_tool *c);

/* Subscribes to all of c->topics. */
void membership_subscribe(struct consume_tool *c);

/* Replaces the client by one with the assignor cooperative-sticky. False: that has been done already. */
bool membership_turn_cooperative(struct consume_tool *c);

/* Commits the printed records if the interval has passed. */
void membership_commit_if_due(struct consume_tool *c, int64_t now_ms);

/* Commits the printed records, and leaves the group. A failed commit is printed, and fails the command. */
void membership_end(struct consume_tool *c);
#endif
