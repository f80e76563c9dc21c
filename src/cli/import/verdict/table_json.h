/* The output of --json. docs/reference/IMPORT.md has its format. */
#ifndef IMPORT_TABLE_JSON_H
#define IMPORT_TABLE_JSON_H

#include "cli/import/verdict.h"

/* Prints one object on stdout, with a line for each row. */
void table_json_print(const struct verdict_table *table, const struct import_verdict *verdict);
#endif
