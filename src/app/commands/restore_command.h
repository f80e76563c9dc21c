/* The command that replaces the data of a stopped broker with a backup. */
#ifndef APP_COMMANDS_RESTORE_COMMAND_H
#define APP_COMMANDS_RESTORE_COMMAND_H

#include "app/commands/commands.h"

extern const struct app_command restore_command;
#endif
