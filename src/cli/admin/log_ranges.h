/* The start and the end of many partitions, with two requests for each leader. Main thread; the call blocks. */
#ifndef CLI_ADMIN_LOG_RANGES_H
#define CLI_ADMIN_LOG_RANGES_H

#include "cli/admin/tool.h"

struct log_range {
    rd_kafka_resp_err_t error; /* LEADER_NOT_AVAILABLE: the partition is offline */
    int64_t start, end;        /* without an error; end is the offset of the next record */
};

struct topic_ranges {
    struct log_range *items; /* by the index of the partition */
    int32_t count;
};

/*
 * One result for each name, in the tool's arena, with the partitions that t->metadata has at the call.
 * After --timeout, no further attempt begins. Can replace t->metadata, so the names must not borrow from it.
 * The process ends as in tool_request.
 */
struct topic_ranges *log_ranges_read(struct admin_tool *t, struct admin_names topics);
#endif
