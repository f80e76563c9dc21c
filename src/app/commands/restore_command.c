#include "app/commands/restore_command.h"

#include "app/commands/topic_restore.h"

#define TOOL_OPTION(id, name, value, actions, help) {name, value, help},

static int run(const struct config *config, const struct invocation *call) {
    return call->options[0] ? topic_restore_run(config, call)
                            : commands_fail(EXIT_USAGE, "restore needs --topic");
}

const struct app_command restore_command = {
    .name = "restore",
    .operand = "DIR",
    .summary = "return one topic from a backup to a running broker",
    .help = "Prints the plan, and with --execute replaces the topic with that of the backup in DIR.\n",
    .options =
        {
#include "cli/admin/options/restore.def"

#include "cli/admin/options/connection.def"
        },
    .run = run,
};
