/* Warnings about the root user of the embedded log: a well-known password, and settings that are ignored. */
#ifndef APP_ROOT_USER_H
#define APP_ROOT_USER_H

#include "config/config.h"
#include "users/users.h"

/*
 * For --check-config, which does not open the data folder: prints a warning if ROOT_PASSWORD is well known and
 * a listener is not on a loopback address. ./run sets that password only if this warning does not appear.
 */
void root_user_check_settings(const struct config *c, FILE *to);

/* Logs the warnings of a start, by the stored name and password. Blocks for up to two checks of a password. */
void root_user_warn(const struct config *c, struct users *users);
#endif
