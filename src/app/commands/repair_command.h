/* The command that removes corruption from the data directory of a stopped server. */
#ifndef APP_COMMANDS_REPAIR_COMMAND_H
#define APP_COMMANDS_REPAIR_COMMAND_H

#include "app/commands/commands.h"

extern const struct app_command repair_command;
#endif
