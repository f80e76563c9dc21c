/*
 * The server's side of the restore of one topic. cli/restore plans and does it.
 *
 *   this process: check and copy the topic -> start the two children -> wait
 *     |- the private broker serves that copy
 *     |- the second program reads from it, and writes to the running broker. Before that, it has
 *     |  this process start and seal the copy of the live topic (kept_topic.h)
 *     `- the cleaner deletes the copy when all others have ended
 */
#include "app/commands/topic_restore.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "app/commands/backup.h"
#include "app/commands/import_command.h"
#include "app/commands/kept_topic.h"
#include "app/commands/stopped_folder.h"
#include "cli/restore/restore_files.h"
#include "mapping/topic_map.h"
#include "store/core/file.h"

#define UNCHANGED ". Nothing was changed"
#define LOOK_MS   20 /* at the free space, while the live topic is copied */

static const char *option_value(const struct invocation *call, const char *name) {
    for (int i = 0; i < COMMAND_OPTIONS_MAX; i++)
        if (call->options[i] && strcmp(call->command->options[i].name, name) == 0)
            return call->options[i];
    return NULL;
}

/* ---- the places ---- */

static bool is_within(const char *path, const char *directory) {
    struct stat outer;
    return stat(directory, &outer) == 0 && file_is_within(path, &outer);
}

/* A variable names the broker only without an address, because the image and many shells always have one. */
static bool names_data_dir(const struct config *config, const struct invocation *call) {
    const enum setting_source source = config->sources[CONFIG_DATA_DIR];
    return source == FROM_OPTION ||
           (source == FROM_ENVIRONMENT && config->backend == BACKEND_EMBEDDED &&
            !option_value(call, "--bootstrap-server") && !option_value(call, "--command-config") &&
            stopped_folder_probe(config->data_dir) != FOLDER_ABSENT);
}

/* Returns 0, or an exit code. */
static int find_data_dir(const struct config *config, const struct invocation *call,
                         struct restore_facts *facts) {
    struct store_origin origin = {0};
    const bool is_in_use = stopped_folder_probe(config->data_dir) == FOLDER_CLOSED;
    facts->must_own_data_dir = names_data_dir(config, call);
    if (facts->must_own_data_dir && !is_in_use)
        return commands_fail(EXIT_USAGE,
                             "--topic restores to a running broker, but none uses %s. Start that broker, or "
                             "name only the address of another, with --bootstrap-server" UNCHANGED,
                             config->data_dir);

    const bool is_readable = is_in_use && !store_origin_read(config->data_dir, &origin);
    if (facts->must_own_data_dir && !is_readable)
        return commands_fail(
            EXIT_FAILURE,
            "%s can't be read. Run the command as root or as the broker's user, or name only "
            "the broker's address, with --bootstrap-server" UNCHANGED,
            config->data_dir);

    if (!is_readable || !realpath(config->data_dir, facts->data_dir))
        facts->data_dir[0] = '\0';
    snprintf(facts->data_cluster_id, sizeof facts->data_cluster_id, "%s",
             config->cluster_id ? config->cluster_id : origin.cluster_id);
    return 0;
}

/* The broker's volume outlasts a container. Otherwise the backup's place is where the user keeps data. */
static int find_keep_dir(const struct invocation *call, bool may_use_data_dir, struct restore_facts *facts) {
    const char *named = option_value(call, "--keep-in");
    if (named && option_value(call, "--discard-live"))
        return commands_fail(EXIT_USAGE, "--keep-in and --discard-live exclude each other");

    char path[PATH_MAX];
    facts->keeps_in_data_dir =
        !named && may_use_data_dir && facts->data_dir[0] && access(facts->data_dir, W_OK) == 0;
    const char *given = named ? named : facts->keeps_in_data_dir ? facts->data_dir : call->operand;
    if (!realpath(given, path))
        return commands_fail(EXIT_FAILURE, "%s: %s" UNCHANGED, given, strerror(errno));

    snprintf(facts->keep_dir, sizeof facts->keep_dir, "%s", given == call->operand ? dirname(path) : path);
    if (is_within(facts->keep_dir, call->operand))
        return commands_fail(EXIT_USAGE, "%s is inside %s. Name another directory with --keep-in",
                             facts->keep_dir, call->operand);
    return 0;
}

/* ---- the copy ---- */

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
static int copy_topic(const struct config *config, const struct invocation *call, const char *copy,
                      struct restore_facts *facts) {
    struct store_selection selection = {.topic = option_value(call, "--topic"),
                                        .stream = config->iggy_stream,
                                        .literal_stream = config->literals[CONFIG_IGGY_STREAM]};

    /* A backup is one of the embedded log, whatever backend the running broker has. */
    struct progress_line line = {.label = "Checking"};
    struct store_inspection work = inspection_of(call->operand, &line);
    struct store_origin origin = {0};
    work.selection = &selection;

    enum status st = store_backup(&work, copy);
    if (!st)
        st = store_origin_read(call->operand, &origin);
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

    static_assert(sizeof facts->cluster_id == sizeof origin.cluster_id);
    memcpy(facts->cluster_id, origin.cluster_id, sizeof facts->cluster_id);
    facts->written_wall_ms = origin.written_wall_ms;
    facts->log_bytes = work.log_bytes;
    facts->keeps_all = selection.keeps_all;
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

/* What the client needs while it runs. */
struct client_service {
    const struct invocation *call;
    struct restore_facts *facts; /* kept.parent is its keep_dir */
    struct private_broker backup;
    struct kept_topic kept;
    int link_fd, signals_fd; /* owned; -1: not open */
    bool has_lost_copy;      /* the client was killed for that, before it had changed anything */
};

/* NULL: the cause is printed. */
static const char *take_step(struct client_service *s, const struct keep_request *request) {
    switch (request->step) {
    case KEEP_LEAVE:
        return find_keep_dir(s->call, false, s->facts) ? NULL : s->facts->keep_dir;
    case KEEP_OPEN:
        return kept_topic_open(&s->kept, request->cluster_id) ? s->kept.scratch.path : NULL;
    case KEEP_SEAL:
        return kept_topic_seal(&s->kept) ? s->kept.path : NULL;
    }
    return NULL;
}

static void serve_request(struct client_service *s) {
    struct keep_request request;
    char path[PATH_MAX] = "";
    if (recv(s->link_fd, &request, sizeof request, 0) != sizeof request) {
        file_close(&s->link_fd);
        return;
    }

    const char *result = take_step(s, &request);
    if (result)
        snprintf(path, sizeof path, "%s", result);
    (void)send(s->link_fd, path, sizeof path, MSG_NOSIGNAL); /* a client that has ended needs none */
}

/* The first signal lets the client end in order, and the next one kills it. Returns its status. */
static int await_client(pid_t client, struct client_service *s) {
    int status = 0;
    for (int stops_count = 0; waitpid(client, &status, WNOHANG) == 0;) {
        struct pollfd ready[] = {{s->signals_fd, POLLIN, 0}, {s->link_fd, POLLIN, 0}};
        struct signalfd_siginfo received = {0};
        (void)poll(ready, COUNT_OF(ready), s->kept.broker.pid > 0 ? LOOK_MS : -1);
        if (ready[0].revents)
            (void)!read(s->signals_fd, &received, sizeof received);

        const bool has_lost_broker = private_broker_has_ended(&s->backup);
        if (has_lost_broker)
            commands_fail(0, "the broker that serves the backup has ended");
        if (received.ssi_signo == SIGINT || received.ssi_signo == SIGTERM || has_lost_broker)
            kill(client, stops_count++ == 0 ? SIGTERM : SIGKILL);

        if (!s->has_lost_copy && kept_topic_has_failed(&s->kept)) {
            s->has_lost_copy = true;
            private_broker_stop(&s->kept.broker);
            kill(client, SIGKILL);
        } else if (!s->has_lost_copy && ready[1].revents) {
            serve_request(s);
        }
    }
    return status;
}

static int run_client(const struct config *config, const struct scratch_dir *scratch,
                      struct client_service *s) {
    struct restore_facts *facts = s->facts;
    sigset_t signals, before;
    sigemptyset(&signals);
    sigaddset(&signals, SIGCHLD);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, &before);

    int ends[2];
    s->signals_fd = signalfd(-1, &signals, SFD_CLOEXEC);
    if (s->signals_fd < 0 || socketpair(AF_UNIX, SOCK_SEQPACKET, 0, ends) != 0)
        return commands_fail(EXIT_FAILURE, "can't start a process: %s" UNCHANGED, strerror(errno));
    s->link_fd = ends[0];
    facts->link_fd = ends[1];

    const struct file_image image = {(uint8_t *)facts, sizeof *facts};
    const pid_t client =
        file_replace(scratch->dir_fd, RESTORE_FACTS_FILE, &image, 1) ? -1 : process_fork_bound();
    if (client < 0)
        return commands_fail(EXIT_FAILURE, "can't start a process: %s. Check that %s has room" UNCHANGED,
                             strerror(errno), scratch_dir_parent());
    if (client == 0) {
        close(s->link_fd);
        sigprocmask(SIG_SETMASK, &before, NULL);
        _exit(exec_client(config, s->call, scratch->path));
    }

    file_close(&facts->link_fd);
    const int status = await_client(client, s);
    if (WIFEXITED(status))
        return WEXITSTATUS(status);
    if (s->has_lost_copy)
        return commands_fail(EXIT_FAILURE, "the topic can't be restored yet" UNCHANGED);
    return commands_fail(EXIT_FAILURE, "the restore was interrupted (%s). Run the same command again",
                         strsignal(WTERMSIG(status)));
}

/* Returns 0, or an exit code. */
static int check_call(const struct invocation *call) {
    if (!topic_map_is_kafka_name(str_of(option_value(call, "--topic"))))
        return commands_fail(EXIT_USAGE, "--topic needs the name of one topic, not a pattern or a list");
    if (is_within(scratch_dir_parent(), call->operand))
        return commands_fail(EXIT_FAILURE,
                             "%s is inside %s. Name another directory for temporary files in TMPDIR",
                             scratch_dir_parent(), call->operand);

    /* The deletion would also remove the topic from this directory, and a repetition would find nothing. */
    if (stopped_folder_probe(call->operand) == FOLDER_CLOSED)
        return commands_fail(EXIT_FAILURE,
                             "%s is in use by a broker, or this user may not read it. Name a backup, and run "
                             "the command as root or as its owner" UNCHANGED,
                             call->operand);
    return 0;
}

int topic_restore_run(const struct config *config, const struct invocation *call) {
    static struct restore_facts facts;
    const char *topic = option_value(call, "--topic");
    assert(topic && call->operand);

    int code = check_call(call);
    if (!code)
        code = find_data_dir(config, call, &facts);
    if (!code)
        code = find_keep_dir(call, true, &facts);
    if (code)
        return code;

    struct scratch_dir scratch;
    struct client_service service = {.call = call,
                                     .facts = &facts,
                                     .kept = {.config = config, .topic = topic, .parent = facts.keep_dir},
                                     .link_fd = -1,
                                     .signals_fd = -1};
    char copy[SCRATCH_PATH_BYTES + sizeof "/copy"];
    (void)signal(SIGCHLD, SIG_DFL); /* if the parent ignores SIGCHLD, the exit code would be lost */

    code = scratch_dir_init(&scratch, scratch_dir_parent(), "TMPDIR") ? 0 : EXIT_FAILURE;
    snprintf(copy, sizeof copy, "%s/copy", scratch.path);
    if (!code)
        code = copy_topic(config, call, copy, &facts);

    /* With the backup's own cluster id, the import would take both brokers for one. */
    const struct private_data data = {.data_dir = copy, .cluster_id = "backup-for-restore"};
    if (!code && !private_broker_start(&service.backup, config, data, scratch.dir_fd))
        code =
            commands_fail(EXIT_FAILURE, "the copy in %s can't be served. Check that there is room" UNCHANGED,
                          scratch_dir_parent());
    if (!code)
        code = run_client(config, &scratch, &service);

    private_broker_stop(&service.backup);
    kept_topic_finish(&service.kept, !code && option_value(call, "--execute"));
    file_close(&service.link_fd);
    file_close(&service.signals_fd);
    scratch_dir_release(&scratch);
    return code;
}
