/* What the source's settings change for a topic on the target. No change stays without a note. */
#ifndef CLI_IMPORT_SETTING_CHANGES_H
#define CLI_IMPORT_SETTING_CHANGES_H

#include "cli/import/run.h"

/*
 * Sets `wanted` of a topic that the target has. A longer retention that was set there stays, and
 * retention.bytes stays above the size of the copied records.
 */
void setting_changes_plan(struct import_run *r, struct import_topic *t);

/* Names the limits by which the target would refuse records that the source takes. */
void setting_changes_note_stricter(struct import_run *r, const struct import_topic *t);
#endif
