/* The step for --acls. See run.h for the result. */
#ifndef IMPORT_ACLS_H
#define IMPORT_ACLS_H

#include "cli/import/run.h"

/*
 * Creates the ACLs of the selection that the target lacks, and deletes none. --verify compares them, and
 * --dry-run looks for obstacles. Comes last, because the new ACLs apply to the import too.
 */
MUST_USE bool acls_carry_over(struct import_run *r);
#endif
