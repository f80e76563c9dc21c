/* The steps for the target's topics and their settings. See run.h for the results. */
#ifndef CLI_IMPORT_TOPICS_H
#define CLI_IMPORT_TOPICS_H

#include "cli/import/run.h"

/* Reads the settings of both sides. */
MUST_USE bool topics_describe(struct import_run *r);

/*
 * Creates missing topics and partitions, and passes on the source's settings if they have changed since the
 * last run. A setting that the target refuses is left out with a note. A dry run only asks and notes.
 */
MUST_USE bool topics_prepare(struct import_run *r);

/*
 * Puts aside the settings that disturb a copy, and returns when all brokers have that change. The state file
 * gets the topics' own settings first. A topic that the target does not let this user change is stopped.
 */
MUST_USE bool topics_open(struct import_run *r, struct import_topic **topics, int32_t count);

/* Sets a topic's retention.bytes on the target. A topic that the target does not let this user change is stopped. */
MUST_USE bool topics_raise_limit(struct import_run *r, struct import_topic *t, int64_t limit_bytes);

/* After the last run: gives every opened topic its own settings again, also those of earlier processes. */
void topics_restore(struct import_run *r);
#endif
