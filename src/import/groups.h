/* The steps for the positions of consumer groups. See run.h for the results. */
#ifndef IMPORT_GROUPS_H
#define IMPORT_GROUPS_H

#include "import/run.h"

struct group_position {
    struct import_part *part;
    int64_t offset;        /* of the next record */
    struct bytes metadata; /* that the client has committed with it */
};

struct moved_group {
    const char *name;
    bool is_active; /* it has members */
    bool is_idle;   /* it has none. Neither is set for a state or a kind of group that librdkafka lacks */
    struct group_position *positions;
    int32_t positions_count;
    rd_kafka_resp_err_t error; /* of the last call */
    struct verdict_row row;
};

/* Sets the run's groups: those with a position in its topics, or with an error, sorted by name. */
bool groups_read(struct import_run *r) MUST_USE;

/*
 * Gives each group its positions on the target, except in stopped partitions. A group that is active or has
 * moved there gets an error and stays as it is. --verify reports differences, and --dry-run such groups.
 * Two cases get a note, and are differences for --verify: only the target has a position, or the
 * target has deleted a group's next record.
 */
bool groups_carry_over(struct import_run *r) MUST_USE;
#endif
