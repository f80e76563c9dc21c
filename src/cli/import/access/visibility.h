/* The step that looks for topics and groups which the source hides from this user. See run.h for the result. */
#ifndef IMPORT_VISIBILITY_H
#define IMPORT_VISIBILITY_H

#include "cli/import/access/name_scope.h"
#include "cli/import/run.h"

/*
 * Comes after groups_read. A selected name that the user may not describe gets an unknown row. A list that may
 * lack other names is marked with run_unproven. A name in --topics that the source lacks is reported.
 */
MUST_USE bool visibility_check(struct import_run *r);

/* The job's selection, in the run's arena. resource: ACL_TOPIC or ACL_GROUP. */
struct name_scope visibility_scope(struct import_run *r, int8_t resource);
#endif
