/* The commands import, topics and groups, which replace this process by the program of src/cli. */
#ifndef APP_COMMANDS_IMPORT_COMMAND_H
#define APP_COMMANDS_IMPORT_COMMAND_H

#include "app/commands/commands.h"

extern const struct app_command import_command, topics_command, groups_command;
extern const struct app_command produce_command, consume_command;
#endif
