/* The runs of one process. */
#ifndef IMPORT_JOB_H
#define IMPORT_JOB_H

#include "cli/import/run.h"

/*
 * Runs until a run is complete, or with --follow until a signal and once more, and prints the results. A run
 * with trouble is repeated until --timeout has passed without progress. Returns the exit code.
 */
int job_run(struct import_job *job);
#endif
