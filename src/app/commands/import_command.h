/* The commands that are Kafka clients. They replace this process by the program of src/cli. */
#ifndef APP_COMMANDS_IMPORT_COMMAND_H
#define APP_COMMANDS_IMPORT_COMMAND_H

#include "app/commands/commands.h"

extern const struct app_command import_command, topics_command, groups_command;
extern const struct app_command configs_command, acls_command;
extern const struct app_command produce_command, consume_command;

/*
 * Replaces this process by that program, with the local broker of these settings. words: the command's name,
 * then its arguments, up to NULL. Returns an exit code after an error, which it has printed.
 */
int import_program_exec(const struct config *config, bool has_properties, char *const *words);
#endif
