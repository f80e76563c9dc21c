#include "app/commands/restore_command.h"

#include <limits.h>
#include <pwd.h>
#include <stdlib.h>

#include "app/commands/backup.h"
#include "app/commands/kept_topic.h"
#include "app/commands/topic_restore.h"
#include "config/config_impl.h"

#define TOOL_OPTION(id, name, value, actions, help) {name, value, help},
#define TOOL_ALIAS(...)

/* Returns 0, or an exit code. */
static int check_directory(const struct config *config) {
    /* In the wrong working directory, the default would restore nothing that the broker reads. */
    if (config->sources[CONFIG_DATA_DIR] == FROM_DEFAULT && config_find_log(config->data_dir) == ST_NOT_FOUND)
        return commands_fail(EXIT_USAGE,
                             "the default data directory %s has no log. Name the broker's directory with "
                             "--data-dir or --config",
                             config->data_dir);

    if (config_data_is_of_kafka(config))
        return commands_fail(EXIT_USAGE,
                             "%s has the files of Apache Kafka. Restore into an empty directory or volume",
                             config->data_dir);
    return 0;
}

static const char *advice_after(enum status st) {
    if (st == ST_NO_SPACE)
        return " The disk needs space for the backup beside the present data. Make room, for example by "
               "deleting the data directory's replaced-*, or restore to another disk.";
    if (st == ST_READ_ONLY)
        return " Run the command as root or as the broker's user, on a writable disk.";
    return st == ST_IO ? " Check the path and the disk." : "";
}

static int refuse(enum status st, const struct store_inspection *work, const struct store_restore *restore) {
    fflush(stdout);
    if (restore->is_unfinished)
        return commands_fail(
            EXIT_FAILURE,
            "%s. The restore is unfinished, and no file is lost. Fix the cause and start the "
            "broker, which completes it",
            work->error.text);
    return commands_fail(EXIT_FAILURE, "%s.%s %s", work->error.text, advice_after(st),
                         restore->is_earlier_unfinished
                             ? "This restore has not begun, but an earlier restore is unfinished. The next "
                               "start completes that one"
                             : "Nothing was restored");
}

static void print_earlier(const struct store_restore *restore) {
    if (restore->earlier.end == RESTORE_COMPLETED && !restore->is_earlier_unfinished)
        printf("An interrupted restore was completed first. Any data from before that restore is in %s/%s.\n",
               restore->data_dir, restore->earlier.kept[0] ? restore->earlier.kept : "replaced-*");
}

static void print_result(const struct store_inspection *work, const struct store_restore *restore) {
    char resolved[PATH_MAX];
    const char *path = realpath(restore->data_dir, resolved) ? resolved : restore->data_dir;
    const char *kept = restore->own.kept;
    inspection_print_totals(work, "Restore complete in", path);

    if (kept[0]) {
        printf("The replaced data is in %s/%s.\n"
               "To go back, restore that directory. Delete it when you have checked your records.\n",
               path, kept);
        return;
    }

    const struct passwd *user = getpwuid(restore->owner);
    printf("The directory had no data. Check that the broker uses this path, and runs as %s (uid %u).\n",
           user ? user->pw_name : "its owner", restore->owner);
}

static int restore_directory(const struct config *config, const struct invocation *call) {
    struct store_restore restore = {.data_dir = config->data_dir};
    struct progress_line line = {.label = "Checking, then copying"};
    struct store_inspection work;
    int code = inspection_prepare(config, call, &line, &work);
    if (!code)
        code = check_directory(config);
    if (!code)
        code = kept_topic_refuse(call->operand);
    if (code)
        return code;

    work.data_dir = call->operand;
    const enum status st = store_restore(&work, &restore);
    progress_clear(&line);
    print_earlier(&restore);
    if (st)
        return refuse(st, &work, &restore);

    print_result(&work, &restore);
    return EXIT_SUCCESS;
}

/* --topic is the first option, and all others need it. */
static int run(const struct config *config, const struct invocation *call) {
    if (call->options[0])
        return topic_restore_run(config, call);

    for (int i = 1; i < COMMAND_OPTIONS_MAX; i++)
        if (call->options[i])
            return commands_fail(
                EXIT_USAGE, "%s needs --topic. Without both, restore replaces all data of a stopped broker",
                call->command->options[i].name);
    return restore_directory(config, call);
}

const struct app_command restore_command = {
    .name = "restore",
    .operand = "DIR",
    .summary = "bring back all data, or one topic, from a backup",
    .help =
        "Checks the backup in DIR, and replaces the data in DATA_DIR with a copy of it. This undoes\n"
        "everything since the backup. Stop the broker first, and run the command as root or as its user.\n\n"
        "The replaced data stays in DATA_DIR/replaced-TIME until you delete it. To go back, restore that\n"
        "directory. An interruption leaves the old data or the new data: repeat the command.\n\n"
        "With --topic, only that topic returns, with its settings and committed offsets, and the broker "
        "must\n"
        "run. The command prints its plan, and acts only with --execute. TMPDIR needs room for the topic.\n"
        "The live topic stays in replaced-topic-NAME-TIME, in the broker's DATA_DIR or else beside DIR.\n",
    .options =
        {
#include "cli/admin/options/restore.def"

#include "cli/admin/options/connection.def"
        },
    .creates_log = true,
    .run = run,
};
