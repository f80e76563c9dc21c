/* users list, add, grant, revoke, passwd and delete. */
#ifndef APP_COMMANDS_USER_COMMANDS_H
#define APP_COMMANDS_USER_COMMANDS_H

#include "app/commands/commands.h"

extern const struct app_command users_list_command, users_add_command, users_grant_command,
    users_revoke_command, users_passwd_command, users_delete_command;
#endif
