/* The last step of --dry-run. See run.h for the result. */
#ifndef IMPORT_PREVIEW_H
#define IMPORT_PREVIEW_H

#include "import/run.h"

/* Prints the topics and groups that a run would copy, and what it would not. Sizes come from samples. */
bool preview_print(struct import_run *r) MUST_USE;
#endif
