#include "app/commands/repair_command.h"

#include <inttypes.h>
#include <stdlib.h>

#include "app/commands/backup.h"
#include "app/commands/kept_topic.h"
#include "users/acl.h"
#include "users/users.h"

enum { OPTION_APPLY, OPTION_FROM };

static bool accepts_acl(const struct acl *acl) {
    return !acl_problem(acl);
}

static void print_result(const struct store_inspection *work, const struct store_repair *repair) {
    printf("\n%s %s. Damaged files: %" PRId64 ". Lost offsets: %" PRId64 "%s.",
           repair->applies ? "Repaired" : "Plan for", work->data_dir, work->damaged_count, work->lost_count,
           work->has_other_loss ? ", and the other losses above" : "");
    if (repair->backup_dir)
        printf(" Restored offsets: %" PRId64 ".", work->restored_count);
    if (work->earlier_lost_count > 0)
        printf(" Offsets in earlier gaps: %" PRId64 ".", work->earlier_lost_count);
    putchar('\n');

    if (repair->applies)
        printf("The original files and this report are in %s/%s, until you delete it.\n", work->data_dir,
               repair->originals);
    else
        puts("Nothing was changed. Add --apply to repair.");
    if (!repair->backup_dir && (work->lost_count > 0 || work->has_other_loss))
        puts("--from=BACKUP restores what a backup has.");
}

static const char *advice_after(enum status st) {
    if (st == ST_NO_SPACE)
        return ". Make room or move the directories repair-* away, and repeat the command";
    return st == ST_READ_ONLY ? ". All files must belong to the server's user" : "";
}

static int run(const struct config *config, const struct invocation *call) {
    struct store_repair repair = {
        .applies = call->options[OPTION_APPLY] != NULL,
        .backup_dir = call->options[OPTION_FROM],
        .stream = config->iggy_stream,
        .accepts_user = users_row_is_valid,
        .accepts_acl = accepts_acl,
    };
    struct progress_line line = {.label = repair.applies ? "Repairing" : "Checking"};
    struct store_inspection work;
    int code = inspection_prepare(config, call, &line, &work);
    if (!code && repair.backup_dir)
        code = kept_topic_refuse(repair.backup_dir);
    if (code)
        return code;

    const enum status st = store_repair(&work, &repair);
    progress_clear(&line);
    if (st)
        return commands_fail(EXIT_FAILURE, "%s%s", work.error.text, advice_after(st));

    if (work.damaged_count > 0)
        print_result(&work, &repair);
    else
        inspection_print_totals(&work, "Nothing to repair in", work.data_dir);
    if (repair.is_paused)
        printf("Retention and compaction %s paused. Check topic settings, users, passwords and ACLs, then "
               "delete %s/" STORE_PAUSE_FILE ".\n",
               repair.applies || work.damaged_count == 0 ? "are" : "will be", work.data_dir);
    return work.damaged_count > 0 && !repair.applies ? EXIT_CORRUPTION : EXIT_SUCCESS;
}

const struct app_command repair_command = {
    .name = "repair",
    .summary = "remove corruption while the server is stopped",
    .help =
        "Checks DATA_DIR as verify does, and prints a plan: the corrupt or missing files, the lost offsets\n"
        "with their times, and the affected groups. Other records keep their offsets. Without --apply\n"
        "nothing changes, and the exit code is 3 if a repair is needed. Repeat an interrupted repair.\n",
    .options =
        {
            [OPTION_APPLY] = {"--apply", NULL,
                              "change the files; the originals stay in DATA_DIR/repair-TIME"},
            [OPTION_FROM] = {"--from", "BACKUP",
                             "take lost records, commits and catalog rows from this backup"},
        },
    .run = run,
};
