/* Iggy's permissions by Iggy's names, as the users commands read and print them. Main thread. */
#ifndef APP_COMMANDS_PERMISSION_NAMES_H
#define APP_COMMANDS_PERMISSION_NAMES_H

#include "iggy/message.h"

/*
 * Checks a comma-separated list of global permissions.
 * Returns 0, or EXIT_USAGE after it has printed the first unknown name and the nearest known one.
 */
MUST_USE int permission_names_check(const char *list);

/* Sets the global permissions of a checked list to is_granted. The rest of p stays as it is. */
void permission_names_apply(const char *list, bool is_granted, struct iggy_permissions *p);

/*
 * Prints indented lines to stdout: the global permissions, then each stream and topic that has any.
 * p  NULL for the superuser, who has all permissions although the embedded log stores none for that user
 */
void permission_names_print(const struct iggy_permissions *p);
#endif
