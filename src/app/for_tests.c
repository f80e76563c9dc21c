/*
 * the tests --- supervisor: owns the ports and the temporary folder --- server: prints its addresses
 *
 * A process that is killed cannot clean up, so there are two. The one that lives longer deletes the folder.
 */
#include "app/for_tests.h"

#include <errno.h>
#include <ftw.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <jansson.h>

#include "app/server.h"
#include "base/clock.h"
#include "base/logging.h"
#include "net/listener.h"

#define PARENT_CHECK_NS  100000000
#define STOP_MS          10000 /* beyond the drain timeout; then the server is killed */
#define OPEN_FOLDERS_MAX 16
#define EXIT_SIGNALED    128

/* ---- the folder ---- */

static bool has_temporary_folder(const struct config *c) {
    return c->backend == BACKEND_EMBEDDED && c->has_temporary_data_dir;
}

static int remove_entry(const char *path, const struct stat *, int, struct FTW *) {
    return remove(path);
}

static void remove_temporary_folder(const struct config *c) {
    if (!has_temporary_folder(c))
        return;

    if (nftw(c->data_dir, remove_entry, OPEN_FOLDERS_MAX, FTW_DEPTH | FTW_PHYS) != 0 && errno != ENOENT)
        log_line(LOG_WARN, "app", "can't delete the temporary folder", LTEXT("folder", c->data_dir),
                 LTEXT("reason", strerror(errno)));
}

/* ---- the addresses ---- */

/* Replaces port 0 in *address with a port that stays reserved until the process ends. */
static bool reserve_port(const char **address, char room[ADDRESS_TEXT_BYTES]) {
    const struct address asked = address_parse(*address);
    if (asked.port != 0)
        return true;

    int fd, port;
    const enum status st = listener_reserve(*address, &fd, &port);
    if (st) {
        log_line(LOG_ERROR, "app", "can't reserve a free port", LTEXT("address", *address),
                 LTEXT("reason", st == ST_IO ? strerror(errno) : status_text(st)));
        return false;
    }

    address_print(asked.host, port, room, ADDRESS_TEXT_BYTES);
    *address = room;
    return true;
}

static bool reserve_ports(struct config *c) {
    static char kafka[CONFIG_LISTENERS_MAX][ADDRESS_TEXT_BYTES];
    static char iggy[ADDRESS_TEXT_BYTES], http[ADDRESS_TEXT_BYTES];
    for (int i = 0; i < c->kafka_count; i++)
        if (!reserve_port(&c->kafka[i].address, kafka[i]))
            return false;

    return reserve_port(&c->http_addr, http) &&
           (!config_has_iggy_listener(c) || reserve_port(&c->iggy_listen_addr, iggy));
}

static json_t *advertised_json(const struct config_listener *l) {
    const struct address bound = address_parse(l->address);
    char text[ADDRESS_TEXT_BYTES];
    assert(bound.port > 0);

    address_print(l->advertised_host ? str_of(l->advertised_host) : bound.host,
                  l->advertised_port ? l->advertised_port : bound.port, text, sizeof text);
    return json_string(text);
}

static bool print_addresses(const struct config *c, bool has_http) {
    json_t *listeners = json_object();
    for (int i = 0; i < c->kafka_count; i++)
        json_object_set_new(listeners, c->kafka[i].name, advertised_json(&c->kafka[i]));

    json_t *line = json_pack("{s:o, s:s?, s:s?, s:o}", "bootstrap_servers", advertised_json(&c->kafka[0]),
                             "iggy_address", config_has_iggy_listener(c) ? c->iggy_listen_addr : NULL,
                             "http_address", has_http ? c->http_addr : NULL, "listeners", listeners);

    /* A parent that ended before the supervisor could note its process id shows only as a broken pipe. */
    const bool is_printed =
        json_dumpf(line, stdout, JSON_COMPACT) == 0 && putchar('\n') != EOF && fflush(stdout) == 0;
    if (!is_printed)
        log_line(LOG_ERROR, "app", "can't print the addresses", LTEXT("reason", strerror(errno)));

    json_decref(line);
    return is_printed;
}

/* ---- the two processes ---- */

static int serve(const struct config *c, pid_t supervisor) {
    /* In a session of its own, the server outlives a SIGKILL to the process group of the tests. */
    (void)setsid();
    (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
    const int code = getppid() == supervisor ? server_run(c, print_addresses) : EXIT_FAILURE;

    if (getppid() != supervisor)
        remove_temporary_folder(c);
    return code;
}

struct supervisor {
    pid_t parent;
    sigset_t signals; /* blocked, and awaited */
    int64_t stop_ms;  /* how long the server may take to stop */
    bool restarts, ends;
};

/* Waits until the server has ended, and returns its exit code. */
static int supervisor_watch(struct supervisor *s, pid_t server) {
    const struct timespec pause = {.tv_nsec = PARENT_CHECK_NS};
    int64_t kill_at_ms = INT64_MAX;
    int status = 0;
    assert(server > 0 && !s->ends);
    s->restarts = false;

    while (waitpid(server, &status, WNOHANG) == 0) {
        const int received = sigtimedwait(&s->signals, NULL, &pause);
        if (received == SIGHUP)
            kill(server, SIGHUP);

        /* A pipe from the parent would stay open in its forks, and PR_SET_PDEATHSIG fires when a thread ends. */
        s->ends |= received == SIGINT || received == SIGTERM || getppid() != s->parent;
        s->restarts |= received == SIGUSR1;

        if ((s->ends || s->restarts) && kill_at_ms == INT64_MAX) {
            kill(server, SIGTERM);
            kill_at_ms = clock_ms() + s->stop_ms;
        }
        if (clock_ms() >= kill_at_ms)
            kill(server, SIGKILL);
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_SIGNALED + WTERMSIG(status);
}

static void supervisor_init(struct supervisor *s, const struct config *c) {
    static const int awaited[] = {SIGCHLD, SIGHUP, SIGINT, SIGTERM, SIGUSR1, SIGUSR2};
    *s = (struct supervisor){.parent = getppid(), .stop_ms = c->shutdown_drain_timeout_secs * 1000 + STOP_MS};

    sigemptyset(&s->signals);
    for (size_t i = 0; i < COUNT_OF(awaited); i++)
        sigaddset(&s->signals, awaited[i]);
    sigprocmask(SIG_BLOCK, &s->signals, NULL);

    (void)signal(SIGCHLD, SIG_DFL); /* if the parent ignores SIGCHLD, the exit code would be lost */
    (void)signal(SIGPIPE, SIG_IGN);
}

int for_tests_run(struct config *config) {
    const pid_t self = getpid();
    struct supervisor s;
    supervisor_init(&s, config);
    if (!reserve_ports(config))
        return EXIT_FAILURE;

    if (has_temporary_folder(config) && mkdir(config->data_dir, S_IRWXU) != 0) {
        log_line(LOG_ERROR, "app", "can't create the temporary folder", LTEXT("folder", config->data_dir),
                 LTEXT("reason", strerror(errno)));
        return EXIT_FAILURE;
    }

    int code;
    do {
        const pid_t server = fork();
        if (server == 0)
            return serve(config, self);

        if (server < 0)
            log_line(LOG_ERROR, "app", "can't start a process", LTEXT("reason", strerror(errno)));
        code = server < 0 ? EXIT_FAILURE : supervisor_watch(&s, server);
    } while (code == 0 && s.restarts && !s.ends);

    remove_temporary_folder(config);
    return code;
}
