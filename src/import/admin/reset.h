/* groups --reset-offsets. */
#ifndef IMPORT_ADMIN_RESET_H
#define IMPORT_ADMIN_RESET_H

#include "import/admin/tool.h"

/* Checks the options, connects, and prints the new offsets of each group. Only --execute commits them. */
void admin_reset_offsets(struct admin_tool *t);
#endif
