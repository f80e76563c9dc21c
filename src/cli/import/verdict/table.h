/* Collects the rows of a run. */
#ifndef IMPORT_TABLE_H
#define IMPORT_TABLE_H

#include "cli/import/run.h"

/* In the run's arena. A topic has the worst state of its partitions. No row of an incomplete run is copied. */
struct verdict_table table_of(struct import_run *r);
#endif
