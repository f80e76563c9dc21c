/*
 * The server's side of the restore of one topic. cli/restore plans and does it.
 *
 *   this process: check and copy the topic -> start the two children -> wait
 *     |- the private broker serves that copy
 *     |- the second program reads from it, and writes to the running broker
 *     `- the cleaner deletes the copy when the three others have ended
 */
#include "app/commands/topic_restore.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "app/commands/backup.h"
#include "app/commands/import_command.h"
#include "app/commands/private_broker.h"
#include "app/commands/scratch_dir.h"
#include "app/commands/stopped_folder.h"
#include "cli/restore/restore_files.h"
#include "mapping/topic_map.h"
#include "store/core/file.h"

#define UNCHANGED ". Nothing was changed"

static const char *option_value(const struct invocation *call, const char *name) {
    for (int i = 0; i < COMMAND_OPTIONS_MAX; i++)
        if (call->options[i] && strcmp(call->command->options[i].name, name) == 0)
            return call->options[i];
    return NULL;
}

/* ---- the copy ---- */

static bool holds_scratch_dir(const char *backup) {
    char outer[PATH_MAX], inner[PATH_MAX];
    if (!realpath(backup, outer) || !realpath(scratch_dir_parent(), inner))
        return false;

    const size_t len = strlen(outer);
    return strncmp(inner, outer, len) == 0 && (inner[len] == '/' || !inner[len]);
}

static int refuse_missing(const char *backup, struct store_selection *s) {
    for (char *at = s->other_stream; *at; at++) /* clients choose the names */
        if ((uint8_t)*at < ' ' || *at == 0x7f)
            *at = '?';

    if (!s->other_stream[0])
        return commands_fail(EXIT_FAILURE,
                             "%s has no topic %s. Check the name, or use another backup" UNCHANGED, backup,
                             s->topic);
    return commands_fail(EXIT_FAILURE,
                         "%s has the topic %s in the stream %s, not in %s. If that is the broker's stream, "
                         "give its settings with --config, or --iggy-stream" UNCHANGED,
                         backup, s->topic, s->other_stream, s->stream);
}

/* Returns 0, or an exit code. */
static int copy_topic(const struct config *config, const struct invocation *call,
                      const struct scratch_dir *scratch, const char *copy) {
    struct store_selection selection = {.topic = option_value(call, "--topic"),
                                        .stream = config->iggy_stream,
                                        .literal_stream = config->literals[CONFIG_IGGY_STREAM]};

    /* A backup is one of the embedded log, whatever backend the running broker has. */
    static struct config of_backup = {.backend = BACKEND_EMBEDDED};
    struct progress_line line = {.label = "Checking"};
    struct store_inspection work;
    of_backup.data_dir = call->operand;
    (void)inspection_prepare(&of_backup, call, &line, &work);
    work.selection = &selection;

    enum status st = store_backup(&work, copy);
    if (!st && selection.keeps_all)
        st = file_make_empty(scratch->dir_fd, RESTORE_MARK_FILE);
    progress_clear(&line);

    if (selection.is_missing)
        return refuse_missing(call->operand, &selection);
    if (st == ST_NO_SPACE)
        return commands_fail(EXIT_FAILURE,
                             "%s has no room for a temporary copy of the topic. Make room, or name another "
                             "directory in TMPDIR" UNCHANGED,
                             scratch_dir_parent());
    if (st)
        return commands_fail(EXIT_FAILURE, "%s" UNCHANGED,
                             work.error.text[0] ? work.error.text : store_cause(st));
    if (work.damaged_count > 0)
        return commands_fail(EXIT_FAILURE,
                             "%s is corrupt. Use another backup, or run `" STORE_REPAIR_COMMAND
                             " --data-dir=COPY` on a copy of it, and restore from that" UNCHANGED,
                             call->operand);
    return 0;
}

/* ---- the client ---- */

/* In the child. Returns only after an error. */
static int exec_client(const struct config *config, const struct invocation *call, const char *scratch) {
    static struct arena arena = {.bytes_max = SIZE_MAX};
    char *words[COMMAND_OPTIONS_MAX + 4] = {"restore", (char *)call->operand, (char *)scratch};
    int count = 3;

    for (int i = 0; i < COMMAND_OPTIONS_MAX; i++) {
        const struct command_option *option = &call->command->options[i];
        if (!call->options[i])
            continue;

        words[count] =
            (char *)arena_printf(&arena, "%s%s%s", option->name, option->value ? "=" : "", call->options[i])
                .ptr;
        if (!words[count++])
            return commands_fail(EXIT_FAILURE, "%s", status_text(ST_NO_MEMORY));
    }
    return import_program_exec(config, option_value(call, "--command-config") != NULL, words);
}

/* The first signal lets the client end in order, and the next one kills it. Returns its status. */
static int await_client(pid_t client, struct private_broker *broker, const sigset_t *signals) {
    int status = 0;
    for (int stops_count = 0; waitpid(client, &status, WNOHANG) == 0;) {
        const int received = sigwaitinfo(signals, NULL);
        const bool has_lost_broker = private_broker_has_ended(broker);
        if (has_lost_broker)
            commands_fail(0, "the broker that serves the backup has ended");

        if (received == SIGINT || received == SIGTERM || has_lost_broker)
            kill(client, stops_count++ == 0 ? SIGTERM : SIGKILL);
    }
    return status;
}

static int run_client(const struct config *config, const struct invocation *call, const char *scratch,
                      struct private_broker *broker) {
    sigset_t signals, before;
    sigemptyset(&signals);
    sigaddset(&signals, SIGCHLD);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, &before);

    const pid_t client = process_fork_bound();
    if (client < 0)
        return commands_fail(EXIT_FAILURE, "can't start a process: %s" UNCHANGED, strerror(errno));
    if (client == 0) {
        sigprocmask(SIG_SETMASK, &before, NULL);
        _exit(exec_client(config, call, scratch));
    }

    const int status = await_client(client, broker, &signals);
    if (WIFEXITED(status))
        return WEXITSTATUS(status);
    return commands_fail(EXIT_FAILURE, "the restore was interrupted (%s). Run the same command again",
                         strsignal(WTERMSIG(status)));
}

int topic_restore_run(const struct config *config, const struct invocation *call) {
    const char *topic = option_value(call, "--topic");
    assert(topic && call->operand);
    if (!topic_map_is_kafka_name(str_of(topic)))
        return commands_fail(EXIT_USAGE, "--topic needs the name of one topic, not a pattern or a list");
    if (holds_scratch_dir(call->operand))
        return commands_fail(EXIT_FAILURE,
                             "%s is inside %s. Name another directory for temporary files in TMPDIR",
                             scratch_dir_parent(), call->operand);

    /* The deletion would also remove the topic from this directory, and a repetition would find nothing. */
    if (stopped_folder_probe(call->operand) == FOLDER_CLOSED)
        return commands_fail(EXIT_FAILURE,
                             "%s is in use by a broker, or this user may not read it. Name a backup, and run "
                             "the command as root or as its owner" UNCHANGED,
                             call->operand);

    struct scratch_dir scratch;
    struct private_broker broker = {0};
    char copy[SCRATCH_PATH_BYTES + sizeof "/copy"];
    (void)signal(SIGCHLD, SIG_DFL); /* if the parent ignores SIGCHLD, the exit code would be lost */

    int code = scratch_dir_init(&scratch) ? 0 : EXIT_FAILURE;
    snprintf(copy, sizeof copy, "%s/copy", scratch.path);
    if (!code)
        code = copy_topic(config, call, &scratch, copy);
    if (!code && !private_broker_start(&broker, config, copy, scratch.dir_fd, RESTORE_CLIENT_FILE))
        code =
            commands_fail(EXIT_FAILURE, "the copy in %s can't be served. Check that there is room" UNCHANGED,
                          scratch_dir_parent());
    if (!code)
        code = run_client(config, call, scratch.path, &broker);

    private_broker_stop(&broker);
    scratch_dir_release(&scratch);
    return code;
}
