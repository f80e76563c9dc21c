/* The root user at a start: its well-known password, and settings that are ignored. */
#ifndef APP_ROOT_USER_H
#define APP_ROOT_USER_H

#include "config/config.h"
#include "users/users.h"

struct access;

/*
 * For --check-config, which checks no stored password: prints a warning if ROOT_PASSWORD is well known and a
 * listener is not on a loopback address. ./run sets that password only if this warning does not appear.
 */
void root_user_check_settings(const struct config *c, FILE *to);

/* Logs a warning if ROOT_USERNAME is not the stored name. */
void root_user_warn(const struct config *c, struct users *users);

/*
 * Lets ROOT_PASSWORD replace the well-known password. Unless the settings name that password, listeners for
 * other machines then refuse it. Call this before the first login; it blocks for a few checks of a password.
 * users: NULL without users of the embedded log. Logs an error, and returns ST_NO_MEMORY or ST_IO.
 */
MUST_USE enum status root_user_protect(const struct config *c, struct users *users, struct access *access);
#endif
