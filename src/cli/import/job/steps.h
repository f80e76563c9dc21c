/* One run, and its steps for the positions of consumer groups. See run.h for the results. */
#ifndef CLI_IMPORT_JOB_STEPS_H
#define CLI_IMPORT_JOB_STEPS_H

#include "cli/import/run.h"

/* Does all steps. The results stay in r until run_release. */
void run_once(struct import_job *job, struct import_run *r);
void run_release(struct import_run *r); /* r may be zeroed */

/* Sets the run's groups: those with a position in its topics, or with an error, sorted by name. */
MUST_USE bool groups_read(struct import_run *r);

/*
 * Gives each group its positions on the target, except in stopped partitions. A group that is active or has
 * moved there gets an error and stays as it is. --verify reports differences, and --dry-run such groups.
 * Two cases get a note, and are differences for --verify: only the target has a position, or the
 * target has deleted a group's next record.
 */
MUST_USE bool groups_carry_over(struct import_run *r);
#endif
