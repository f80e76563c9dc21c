/* Sets a password in the data folder of a stopped server, without a login. Calls block. Main thread. */
#ifndef APP_COMMANDS_STOPPED_FOLDER_H
#define APP_COMMANDS_STOPPED_FOLDER_H

#include "base/base.h"

enum folder_use {
    FOLDER_ABSENT,  /* the path is no data folder */
    FOLDER_STOPPED, /* no process has locked it */
    FOLDER_CLOSED,  /* a server uses it, or this account may not read it */
};

/* Changes and creates nothing. */
enum folder_use stopped_folder_probe(const char *data_dir);

/*
 * Replaces the hash and the SCRAM keys of a user. A process of root becomes the folder's owner for good.
 * Prints the cause of a failure, and returns an exit code.
 */
MUST_USE int stopped_folder_set_password(const char *data_dir, const char *name, const char *password);
#endif
