/* The results of the last run, on stdout. */
#ifndef IMPORT_SUMMARY_H
#define IMPORT_SUMMARY_H

#include "cli/import/run.h"

/* The tables of a complete copy or dry run, the accepted gaps and changes, and the last line. */
void summary_print(const struct import_run *r, const struct verdict_table *table,
                   const struct import_verdict *verdict);
#endif
