/* groups --reset-offsets. */
#ifndef CLI_ADMIN_RESET_H
#define CLI_ADMIN_RESET_H

#include "cli/admin/tool.h"

/* Checks the options, connects, and prints the new offsets of each group. Only --execute commits them. */
void admin_reset_offsets(struct admin_tool *t);
#endif
