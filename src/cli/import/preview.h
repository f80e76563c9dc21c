/* The last step of --dry-run. See run.h for the result. */
#ifndef CLI_IMPORT_PREVIEW_H
#define CLI_IMPORT_PREVIEW_H

#include "cli/import/run.h"

/* Sets each topic's estimate from samples, and notes what a run would not copy. */
MUST_USE bool preview_estimate(struct import_run *r);
#endif
