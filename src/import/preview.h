/* The last step of --dry-run. See run.h for the result. */
#ifndef IMPORT_PREVIEW_H
#define IMPORT_PREVIEW_H

#include "import/run.h"

/* Sets each topic's estimate from samples, and notes what a run would not copy. */
bool preview_estimate(struct import_run *r) MUST_USE;
#endif
