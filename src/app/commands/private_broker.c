#include "app/commands/private_broker.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "app/commands/commands.h"
#include "app/server.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/random.h"
#include "cli/restore/restore_files.h"
#include "net/listener.h"
#include "store/core/file.h"
#include "store/inspect/store_inspect.h"
#include "store/store_users.h"
#include "users/users.h"

#define LOG_FILE      "broker.log"
#define LOG_BYTES_MAX 8192 /* that are printed */
#define USER_NAME     "restore"
#define TEXT_BYTES    3100 /* of an option with a path */

/* In the child. */
static int ready_fd = -1;

pid_t process_fork_bound(void) {
    const pid_t parent = getpid();
    fflush(NULL);

    const pid_t pid = fork();
    if (pid == 0 && (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent))
        _exit(EXIT_FAILURE);
    return pid;
}

/* ---- the child ---- */

struct user_ids {
    uint32_t at[USERS_MAX];
    int count;
};

static enum status note_other_user(void *others, const struct store_user *user) {
    struct user_ids *ids = others;
    if (user->id != USERS_ROOT_ID && ids->count < USERS_MAX)
        ids->at[ids->count++] = user->id;
    return ST_OK;
}

/* The passwords in a backup may have been revoked since, so none of them stays valid. */
static enum status replace_users(struct store *store, const char *password) {
    static struct user_ids others;
    char unused[USERS_PASSWORD_BYTES];
    struct users *users = NULL;

    enum status st = store_each_user(store, note_other_user, &others);
    for (int i = 0; !st && i < others.count; i++)
        st = store_user_remove(store, others.at[i]);
    if (!st)
        st = users_open(store, USER_NAME, password, &users, unused);

    const struct iggy_identifier root = iggy_by_id(USERS_ROOT_ID);
    if (!st && !users_root_is_new(users) &&
        (users_update(users, &root, STR(USER_NAME), 0) ||
         users_reset_password(users, &root, str_of(password))))
        st = ST_IO;
    users_close(users);
    return st;
}

static bool prepare_copy(struct private_data data, const char *password) {
    const char *data_dir = data.data_dir;
    const struct store_settings settings = {.data_dir = data_dir, .catalog_only = true};
    char pause[TEXT_BYTES];
    struct store_error error;
    struct store *store;
    if (store_open(&settings, &store, &error))
        return commands_fail(false, "%s", error.text);

    enum status st = replace_users(store, password);
    if (!st && data.cluster_id[0])
        st = store_value_set(store, STORE_CLUSTER_ID_KEY, data.cluster_id);
    store_close(store);

    snprintf(pause, sizeof pause, "%s/" STORE_PAUSE_FILE, data_dir);
    if (!st)
        st = file_make_empty(AT_FDCWD, pause);
    return !st || commands_fail(false, "%s can't be written: %s", data_dir, store_cause(st));
}

static bool on_ready(const struct config *, bool) {
    return write(ready_fd, "", 1) == 1;
}

static int serve(const struct config *main, const char *data_dir, int port) {
    static struct config config;
    static struct config_report report;
    static char texts[6][TEXT_BYTES];
    const char *literal = main->literals[CONFIG_IGGY_STREAM];
    snprintf(texts[0], TEXT_BYTES, "--data-dir=%s", data_dir);
    snprintf(texts[1], TEXT_BYTES, "--bind-addr=127.0.0.1:%d", port);
    snprintf(texts[2], TEXT_BYTES, "--iggy-stream=%s", literal ? literal : main->iggy_stream);
    snprintf(texts[3], TEXT_BYTES, "--unmappable=%s", main->texts[CONFIG_UNMAPPABLE]);
    snprintf(texts[4], TEXT_BYTES, "--max-frame-size=%" PRId64, main->max_frame_size);
    snprintf(texts[5], TEXT_BYTES, "--memory-budget=%" PRId64, main->memory_budget);

    char *argv[] = {"iggy-gateway-kafka",
                    texts[0],
                    texts[1],
                    texts[2],
                    texts[3],
                    texts[4],
                    texts[5],
                    "--backend=embedded",
                    "--sasl-enabled=true",
                    "--sasl-mechanisms=PLAIN",
                    "--iggy-listen-addr=off",
                    "--http-addr=off",
                    "--threads=1",
                    "--offsets-retention-minutes=2147483647",
                    "--group-max-groups=1000000",
                    NULL};
    char *no_variables[] = {NULL};
    if (config_load(argv, no_variables, &config, &report))
        return commands_fail(EXIT_FAILURE, "%s", report.count ? report.lines[0] : status_text(ST_NO_MEMORY));

    unsetenv("NOTIFY_SOCKET");
    log_setup(LOG_WARN, false);
    return server_run(&config, on_ready);
}

/* ---- the parent ---- */

/* The error about STORE_PAUSE_FILE is left out, because that file is intended. */
static void print_log(const struct private_broker *b) {
    struct file_image log = {0};
    (void)file_read_image(b->dir_fd, LOG_FILE, LOG_BYTES_MAX, &log);

    struct str rest = {(const char *)log.bytes, (int32_t)log.len}, line;
    while (log.len > 0 && str_next_part(&rest, '\n', &line))
        if (line.len > 0 && !memmem(line.ptr, (size_t)line.len, STORE_PAUSE_FILE, strlen(STORE_PAUSE_FILE)))
            fprintf(stderr, "%.*s\n", line.len, line.ptr);
    mem_free(log.bytes);
}

static enum status write_client_file(int dir_fd, int port, const char *password) {
    char text[256];
    const int len = snprintf(text, sizeof text,
                             "bootstrap.servers=127.0.0.1:%d\nsecurity.protocol=SASL_PLAINTEXT\n"
                             "sasl.mechanism=PLAIN\nsasl.username=" USER_NAME "\nsasl.password=%s\n",
                             port, password);
    assert(len < (int)sizeof text);
    return file_replace(dir_fd, RESTORE_CLIENT_FILE, &(struct file_image){(uint8_t *)text, (size_t)len}, 1);
}

bool private_broker_start(struct private_broker *b, const struct config *config, struct private_data data,
                          int dir_fd) {
    uint64_t secret[2];
    char password[USERS_PASSWORD_BYTES], byte;
    int port_fd = -1, log_fd = -1, port = 0, ready[2] = {-1, -1};
    *b = (struct private_broker){.dir_fd = dir_fd};
    random_fill(secret, sizeof secret);
    snprintf(password, sizeof password, "%016" PRIx64 "%016" PRIx64, secret[0], secret[1]);

    if (!listener_reserve("127.0.0.1:0", &port_fd, &port) && !write_client_file(dir_fd, port, password) &&
        !file_open(dir_fd, LOG_FILE, O_WRONLY | O_CREAT, &log_fd) && pipe2(ready, O_CLOEXEC) == 0)
        b->pid = process_fork_bound();
    else
        b->pid = -1;

    if (b->pid == 0) {
        /* Ctrl-C is for the client, which still needs this broker for its last steps. */
        sigset_t none;
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        (void)setsid();
        dup2(log_fd, STDERR_FILENO);
        ready_fd = ready[1];
        _exit(prepare_copy(data, password) ? serve(config, data.data_dir, port) : EXIT_FAILURE);
    }
    if (b->pid < 0)
        commands_fail(0, "no private broker can be started: %s", strerror(errno));

    file_close(&ready[1]);
    const bool is_ready = b->pid > 0 && read(ready[0], &byte, 1) == 1;
    if (!is_ready)
        print_log(b);

    file_close(&ready[0]);
    file_close(&log_fd);
    file_close(&port_fd);
    return is_ready;
}

bool private_broker_has_ended(struct private_broker *b) {
    if (b->pid <= 0 || waitpid(b->pid, NULL, WNOHANG) != b->pid)
        return false;

    b->pid = 0;
    print_log(b);
    return true;
}

bool private_broker_shut_down(struct private_broker *b) {
    int status = -1;
    if (b->pid > 0 && kill(b->pid, SIGTERM) == 0)
        waitpid(b->pid, &status, 0);

    b->pid = 0;
    if (status != 0)
        print_log(b);
    return status == 0;
}

void private_broker_stop(struct private_broker *b) {
    if (b->pid > 0) {
        kill(b->pid, SIGKILL);
        waitpid(b->pid, NULL, 0);
    }
    b->pid = 0;
}
