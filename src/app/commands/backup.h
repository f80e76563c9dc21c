/* The commands that read a whole data folder, with or without a running server. */
#ifndef APP_COMMANDS_BACKUP_H
#define APP_COMMANDS_BACKUP_H

#include "app/commands/commands.h"
#include "app/commands/progress.h"
#include "store/inspect/store_inspect.h"

#define EXIT_CORRUPTION 3 /* the command is done, but the directory needs a repair */

extern const struct app_command backup_command, verify_command;

/* The arguments for any directory; the result borrows both. */
struct store_inspection inspection_of(const char *data_dir, struct progress_line *line);

/* Fill in the arguments for the configured directory; *out borrows the line. Returns 0, or an exit code. */
int inspection_prepare(const struct config *config, const struct invocation *call, struct progress_line *line,
                       struct store_inspection *out);

/* Print "RESULT DIRECTORY: 2 topics, ..." to stdout. */
void inspection_print_totals(const struct store_inspection *work, const char *result, const char *directory);
#endif
