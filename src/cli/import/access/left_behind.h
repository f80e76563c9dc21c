/* The step of --dry-run that lists what no run copies. See run.h for the result. */
#ifndef IMPORT_LEFT_BEHIND_H
#define IMPORT_LEFT_BEHIND_H

#include "cli/import/run.h"

/* Prints notes, with names where the source and the loaded librdkafka give them. Comes after groups_read. */
MUST_USE bool left_behind_note(struct import_run *r);
#endif
