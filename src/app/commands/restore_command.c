#include "app/commands/restore_command.h"

#include <limits.h>
#include <pwd.h>
#include <stdlib.h>

#include "app/commands/backup.h"
#include "config/config_impl.h"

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
    return commands_fail(EXIT_FAILURE, "%s.%s Nothing was restored", work->error.text, advice_after(st));
}

static void print_earlier(const struct store_restore *restore) {
    if (restore->earlier.end == RESTORE_COMPLETED && !restore->is_unfinished)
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

static int run(const struct config *config, const struct invocation *call) {
    struct store_restore restore = {.data_dir = config->data_dir};
    struct progress_line line = {.label = "Checking, then copying"};
    struct store_inspection work;
    int code = inspection_prepare(config, call, &line, &work);
    if (!code)
        code = check_directory(config);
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

const struct app_command restore_command = {
    .name = "restore",
    .operand = "DIR",
    .summary = "replace the data of a stopped broker with a backup",
    .help =
        "Checks the backup in DIR, and replaces the data in DATA_DIR with a copy of it. This undoes\n"
        "everything since the backup. Stop the broker first, and run the command as root or as its user.\n\n"
        "The replaced data stays in DATA_DIR/replaced-TIME until you delete it. To go back, restore that\n"
        "directory. An interruption leaves the old data or the new data: repeat the command.\n",
    .creates_log = true,
    .run = run,
};
