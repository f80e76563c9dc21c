/* The results of a complete run, on stdout. */
#ifndef IMPORT_SUMMARY_H
#define IMPORT_SUMMARY_H

#include "import/run.h"

/* The table after a copy, or the verdict of --verify. elapsed_ms: of the whole command. */
void summary_print(const struct import_run *r, int64_t elapsed_ms);

/* A table of the groups, if there are any. */
void summary_print_groups(const struct import_run *r);

/* Of a column with the names of the topics. */
int summary_name_width(const struct import_run *r);
#endif
