/* The step that finds where each partition goes on. See run.h for the result. */
#ifndef CLI_IMPORT_RESUME_H
#define CLI_IMPORT_RESUME_H

#include "cli/import/run.h"

/*
 * Reads the ends of both sides, and stops the partitions that do not fit their maps. If the run writes,
 * each other map then ends where its target ends.
 */
MUST_USE bool resume_partitions(struct import_run *r);
#endif
