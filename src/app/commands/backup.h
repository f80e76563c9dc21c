/* The commands that read a whole data folder, with or without a running server. */
#ifndef APP_COMMANDS_BACKUP_H
#define APP_COMMANDS_BACKUP_H

#include "app/commands/commands.h"

extern const struct app_command backup_command, verify_command;
#endif
