/* The client's side of `restore DIR --topic NAME`: the plan, the deletion and the import. Main thread. */
#ifndef CLI_RESTORE_RESTORE_TOOL_H
#define CLI_RESTORE_RESTORE_TOOL_H

/*
 * words: "restore", the backup's path for messages, the directory of restore_files.h, then the options, up to
 * NULL. Returns the exit code, or ends the process.
 */
int restore_tool_run(char **words);
#endif
