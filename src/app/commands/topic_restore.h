/* `restore DIR --topic NAME`: returns one topic from a backup to a running broker. */
#ifndef APP_COMMANDS_TOPIC_RESTORE_H
#define APP_COMMANDS_TOPIC_RESTORE_H

#include "app/commands/commands.h"

/*
 * Returns the exit code. The command's options must be those of restore.def and connection.def in
 * cli/admin/options, and --topic must be given. Call it once, before there are other threads.
 */
int topic_restore_run(const struct config *config, const struct invocation *call);
#endif
