/* The step that copies records. See run.h for the result. */
#ifndef CLI_IMPORT_COPY_H
#define CLI_IMPORT_COPY_H

#include "cli/import/run.h"

/*
 * Copies each partition up to the source's end that the run has seen, and returns when the target has
 * acknowledged all. Each partition's map must end where its target ends.
 */
MUST_USE bool copy_records(struct import_run *r);
#endif
