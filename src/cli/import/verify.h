/* The steps that only --verify and --verify-new have. */
#ifndef CLI_IMPORT_VERIFY_H
#define CLI_IMPORT_VERIFY_H

#include "cli/import/run.h"

/* Compares the numbers of partitions, and the settings that can lose records. */
void verify_topics(struct import_run *r);

/* Marks the partitions in which the comparison has found records that are not copied yet. */
void verify_ends(struct import_run *r);
#endif
