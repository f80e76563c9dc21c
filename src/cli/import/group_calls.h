/* Admin calls for groups. They block, and repeat while a coordinator moves or loads. Results: in the arena. */
#ifndef CLI_IMPORT_GROUP_CALLS_H
#define CLI_IMPORT_GROUP_CALLS_H

#include "cli/import/groups.h"

/*
 * All groups, without positions. A broker lists only the groups that it coordinates. So the list is whole only
 * if each coordinator was there, and none has moved meanwhile. After an error, *out has what is known.
 */
rd_kafka_resp_err_t group_calls_list(struct import_run *r, struct import_side *side, struct group_names *out);

/* NULL: it is not listed. */
const struct moved_group *group_names_find(struct group_names names, const char *name);

/* Sets each group's error, and its positions in the run's partitions, in the order of the run's `parts`. */
void group_calls_read(struct import_run *r, struct import_side *side, struct moved_group *groups,
                      int32_t count);

/* Commits positions on the target, and sets each group's error. After an error, some of them may be stored. */
void group_calls_write(struct import_run *r, struct moved_group *groups, int32_t count);
#endif
