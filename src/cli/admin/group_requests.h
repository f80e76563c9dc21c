/* The requests of the command groups. False or NULL: tool_fail has printed the error. */
#ifndef CLI_ADMIN_GROUP_REQUESTS_H
#define CLI_ADMIN_GROUP_REQUESTS_H

#include "cli/admin/tool.h"

struct admin_member {
    const char *id, *instance_id, *host, *client_id; /* instance_id: "" for a dynamic member */
    rd_kafka_topic_partition_list_t *assigned;       /* sorted */

    /* Only in a group of the consumer protocol; otherwise target is NULL. */
    rd_kafka_topic_partition_list_t *target; /* sorted */
    int32_t epoch, target_epoch;
};

struct admin_group {
    const char *name, *coordinator, *assignor, *state_name;
    rd_kafka_consumer_group_state_t state; /* DEAD: the group does not exist. UNKNOWN: only the name has it */
    int32_t coordinator_id;                /* -1: unknown */
    struct admin_member *members;
    size_t members_count;
};

/* The sorted names of --group, or without that option those of all consumer groups. */
struct admin_names admin_groups_select(struct admin_tool *t);

/* The state in the list of groups, which is requested once. DEAD: not listed. A failure ends the process. */
rd_kafka_consumer_group_state_t admin_group_listed_state(struct admin_tool *t, const char *name);

bool admin_group_describe(struct admin_tool *t, const char *name, struct admin_group *out);

/* The committed offsets. may_lack: an offline partition is no failure, and has its error in the list. */
rd_kafka_topic_partition_list_t *admin_group_offsets(struct admin_tool *t, const char *name, bool may_lack);

bool admin_group_commit(struct admin_tool *t, const char *name,
                        const rd_kafka_topic_partition_list_t *offsets);
bool admin_group_delete(struct admin_tool *t, const char *name);

/*
 * The offsets at a wall time in ms, or at RD_KAFKA_OFFSET_BEGINNING or _END. A partition that does not exist
 * or has no leader is left out. After the time of the last record, the offset is negative.
 */
rd_kafka_topic_partition_list_t *
admin_log_offsets(struct admin_tool *t, const rd_kafka_topic_partition_list_t *partitions, int64_t at);

/* The offset that a list has for the partition p. Negative: none. */
int64_t admin_offset_in(const rd_kafka_topic_partition_list_t *list, const rd_kafka_topic_partition_t *p);

/* The entry of a partition, which is added if the list lacks it. */
rd_kafka_topic_partition_t *admin_partition_put(rd_kafka_topic_partition_list_t *list, const char *topic,
                                                int32_t index);
#endif
