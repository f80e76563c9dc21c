/* Admin calls for groups. They block, and repeat while a coordinator moves or loads. Results: in the arena. */
#ifndef IMPORT_GROUP_CALLS_H
#define IMPORT_GROUP_CALLS_H

#include "import/groups.h"

/* Sorted by name, each once, without positions. */
struct group_names {
    struct moved_group *items;
    int32_t count;
};

rd_kafka_resp_err_t group_calls_list(struct import_run *r, struct import_side *side, struct group_names *out);

/* NULL: it is not listed. */
const struct moved_group *group_names_find(struct group_names names, const char *name);

/* Sets the group's positions in the run's partitions, in the order of the run's `parts`. */
rd_kafka_resp_err_t group_calls_read(struct import_run *r, struct import_side *side, struct moved_group *g);

/* Commits the positions on the target. After an error, some of them may be stored. */
rd_kafka_resp_err_t group_calls_write(struct import_run *r, const struct moved_group *g);
#endif
