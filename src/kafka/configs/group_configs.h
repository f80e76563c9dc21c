/*
 * The settings of consumer groups, for DescribeConfigs and the two AlterConfigs (D9-14 to D9-19): the session timeout and the heartbeat interval of members
 * with group.protocol=consumer. Any thread.
 */
#ifndef KAFKA_GROUP_CONFIGS_H
#define KAFKA_GROUP_CONFIGS_H

#include "kafka/configs/configs.h"
#include "kafka/server.h"

#define GROUP_CONFIGS_COUNT 2

/* All settings of a group, in name order. own: what is set for it. ST_NO_MEMORY. */
MUST_USE enum status group_configs_show(const struct kafka *k, struct arena *a,
                                        const struct backend_group_settings *own,
                                        struct config_entry out[GROUP_CONFIGS_COUNT]);

/*
 * Applies edits to the settings of a group. Deleting an unknown key is accepted.
 * ST_INVALID: unknown key, a value that is not valid, or a session timeout that is not above the heartbeat interval. problem_out is the error_message.
 * ST_NO_MEMORY
 */
MUST_USE enum status group_configs_change(const struct kafka *k, struct arena *a,
                                          const struct backend_group_settings *own,
                                          const struct config_edits *edits,
                                          struct backend_group_settings *out, struct str *problem_out);

/* Replaces the server's times by those of a group. Settings that the server no longer allows are ignored (D9-18). */
void group_configs_apply(const struct kafka *k, const struct backend_group_settings *own,
                         struct group_times *times);
#endif
