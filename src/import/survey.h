/* The steps that look at both sides and change neither. See run.h for the results. */
#ifndef IMPORT_SURVEY_H
#define IMPORT_SURVEY_H

#include "import/run.h"

/* Connects, checks that the state file belongs to these clusters, and lists topics and partitions. */
bool survey_topics(struct import_run *r) MUST_USE;

/* NULL: the run does not have it. */
struct import_part *survey_find_part(const struct import_run *r, const char *topic, int32_t index);

enum survey_question { ASK_START, ASK_END, ASK_OPEN_END };

/*
 * Sets that offset of these partitions on one side. Leaves out those that are stopped, and those that the
 * target lacks. Waits for leaders.
 */
bool survey_offsets(struct import_run *r, struct import_side *side, enum survey_question question,
                    struct import_part *parts, int32_t count) MUST_USE;
#endif
