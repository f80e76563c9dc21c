/* The steps that look at both sides and change neither. See run.h for the results. */
#ifndef CLI_IMPORT_SURVEY_H
#define CLI_IMPORT_SURVEY_H

#include "cli/import/run.h"

/* Connects, checks that the state file belongs to these clusters, and lists topics and partitions. */
MUST_USE bool survey_topics(struct import_run *r);

/* Of a side whose SIDE_READER has metadata. In the arena; empty: it has none. */
const char *survey_cluster_id(struct import_run *r, struct import_side *side);

/* NULL: the run does not have it. */
struct import_part *survey_find_part(const struct import_run *r, const char *topic, int32_t index);

/* ---- survey_offsets.c ---- */

/* Defers the partitions that have no leader in a side's metadata. */
void survey_defer_leaderless(struct import_run *r, const struct import_side *side,
                             const rd_kafka_metadata_t *metadata);

/* The last three are only for the source; import_part explains them. */
enum survey_question { ASK_START, ASK_END, ASK_OPEN_END, ASK_LATER_END, ASK_UNEXPIRED };

/*
 * Sets that offset of these partitions on one side. Leaves out those that are stopped, and those that the
 * target lacks. Defers those that stay without a leader.
 */
MUST_USE bool survey_offsets(struct import_run *r, struct import_side *side, enum survey_question question,
                             struct import_part *parts, int32_t count);

/* ASK_START on both sides. */
MUST_USE bool survey_starts(struct import_run *r, struct import_part *parts, int32_t count);
#endif
