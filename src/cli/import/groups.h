/* Consumer groups and their positions. job/steps.h has the steps that read and write them. */
#ifndef CLI_IMPORT_GROUPS_H
#define CLI_IMPORT_GROUPS_H

#include "cli/import/run.h"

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
#endif
