/*
 * start: process limits -> health checks -> parts.c: threads, TLS files, backend, bound listeners -> run loops -> [join the cluster] -> accept
 * stop:  signal -> drain listeners [and leave the cluster] -> drain backend -> end health checks, work pool and loops -> free everything
 */
#include "app/server.h"

#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include <uv.h>

#include "access/own_user_watch.h"
#include "app/certificates.h"
#include "app/file_shares.h"
#include "app/listen_tls.h"
#include "app/monitor.h"
#include "app/notify.h"
#include "app/parts.h"
#include "app/protections.h"
#include "backend/embedded/embedded.h"
#include "backend/iggy/iggy_backend.h"
#include "base/address.h"
#include "base/logging.h"
#include "config/password_file.h"
#include "iggy_client/password.h"
#include "iggy_server/iggy_server.h"
#include "kafka/service/service.h"
#include "net/listener.h"
#include "net/loop.h"
#include "net/loop_call.h"
#include "net/work.h"
#include "oauth/oauth.h"

#define FILE_NUMBERS_MAX 65536 /* they take 8 bytes each */
#define ARENAS_MAX       4
#define ADDRESS_BYTES    512
#define READY_FIELDS_MAX 13 /* of a line of log_ready, with its note */

/* ---- the process ---- */

static int64_t at_least(int64_t value, int64_t least) {
    return value > least ? value : least;
}

/* Returns the new limit. INT32_MAX: there is none, or it is not known. */
static int32_t raise_open_files(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return INT32_MAX;

    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
    return getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur > INT32_MAX ? INT32_MAX
                                                                               : (int32_t)limit.rlim_cur;
}

static void share_open_files(struct parts *p) {
    const struct config *c = p->config;
    const int32_t files_max = raise_open_files();
    const struct file_shares shares =
        file_shares_of(files_max, c->threads, c->kafka_count, c->max_connections);
    p->store_files_max = shares.partitions;
    p->connections_max = shares.kafka_connections;
    p->iggy_connections_max = shares.iggy_connections;
    if (p->connections_max >= c->max_connections)
        return;

    log_line(c->sources[CONFIG_MAX_CONNECTIONS] == FROM_DEFAULT ? LOG_INFO : LOG_WARN, "app",
             "the limit on open files allows fewer connections than IGGY_KAFKA_MAX_CONNECTIONS",
             LINT("max_connections", c->max_connections), LINT("allowed", p->connections_max),
             LINT("open_files_max", files_max));
}

/* Requests and responses of megabytes are frequent: reuse their memory instead of mapping it each time. */
static void tune_memory(const struct config *c) {
#ifdef __GLIBC__
    (void)mallopt(M_MMAP_THRESHOLD, 4 << 20);
    (void)mallopt(M_TRIM_THRESHOLD, 64 << 20);
    /* Each arena keeps what it has freed. More arenas than cores would only add memory. */
    (void)mallopt(M_ARENA_MAX, c->threads < ARENAS_MAX ? (int)at_least(c->threads, 2) : ARENAS_MAX);
#else
    (void)c;
#endif
}

/* They are blocked in every thread, so that the main thread can wait for them. */
static void awaited_signals(sigset_t *out) {
    sigemptyset(out);
    sigaddset(out, SIGINT);
    sigaddset(out, SIGTERM);
    sigaddset(out, SIGHUP);
    sigaddset(out, SIGUSR1);
    sigaddset(out, SIGUSR2);
}

/*
 * The kernel enlarges its table of open files when it is full. With several threads that can stop an event loop for 10 ms, so the table gets its full
 * size now.
 */
static void reserve_file_numbers(const struct parts *p) {
    int64_t files =
        p->connections_max * p->config->kafka_count + p->iggy_connections_max + p->store_files_max;
    int highest =
        fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, (int)(files < FILE_NUMBERS_MAX ? files : FILE_NUMBERS_MAX));
    if (highest >= 0)
        close(highest);
}

static void prepare_process(struct parts *p) {
    sigset_t awaited;
    awaited_signals(&awaited);
    pthread_sigmask(SIG_BLOCK, &awaited, NULL);
    signal(SIGPIPE, SIG_IGN); /* a write to a closed connection returns an error instead */
    signal(SIGXFSZ, SIG_IGN); /* a write beyond the file size limit, too */
    share_open_files(p);
    reserve_file_numbers(p);
    tune_memory(p->config);
}

/* ---- the start ---- */

/* This program as it was started, since a clone does not have it in PATH. */
static void print_command(const char *before, const char *command, const char *address, const char *rest) {
    const char *program =
        strchr(program_invocation_name, '\'') ? "iggy-gateway-kafka" : program_invocation_name;
    const char *quote = strpbrk(program, " \t\"\\$`&;|<>()*?[]{}#!") ? "'" : "";
    fprintf(stderr, "%s%s%s%s %s --bootstrap-server %s %s\n", before, quote, program, quote, command, address,
            rest);
}

/* Prints the console's address, and commands to try. Only for a start in a terminal: a service would fill its log. */
static void print_first_steps(const struct parts *p) {
    const struct config *c = p->config;
    bool commands_work = c->backend != BACKEND_STUB && !c->kafka[0].has_tls && !c->kafka[0].has_logins &&
                         !config_limits_anonymous(c, &c->kafka[0]);
    bool logs_text = c->log_format == 0;
    char address[ADDRESS_BYTES];
    int count;
    if (!logs_text || c->is_for_tests || !isatty(STDERR_FILENO))
        return;
    if (p->monitor->http)
        fprintf(stderr, "\nThe console is at %s\n", p->monitor->console_url);
    if (!commands_work)
        return;
    const struct kafka_listener *l = kafka_listeners(p->kafka, &count);
    address_print(l->advertised_host, l->advertised_port, address, sizeof address);
    if (!c->auto_create_topics) {
        fprintf(
            stderr,
            "\nThe server listens on %s. Ctrl-C stops it.\n"
            "Clients must create a topic before they use it, unless you start with --auto-create-topics.\n",
            address);
        print_command("To create one: ", "topics", address, "--create --topic NAME\n");
        return;
    }
    fprintf(stderr, "\nThe server listens on %s. Ctrl-C stops it. In another terminal, try:\n\n", address);
    print_command("    echo hello | ", "produce", address, "--topic greetings");
    print_command("    ", "consume", address, "--topic greetings --from-beginning --max-messages 1\n");
}

static void add_note(struct log_field fields[READY_FIELDS_MAX + 1], const char *note) {
    int count = 0;
    while (fields[count].kind != LOG_FIELD_END)
        count++;

    assert(count < READY_FIELDS_MAX);
    fields[count] = LTEXT("note", note);
    fields[count + 1] = (struct log_field){0};
}

/* A line for each listener. The first one also describes the server. */
static void log_ready(const struct parts *p) { /* */
    const struct config *c = p->config;
    int count;
    const struct kafka_listener *listeners = kafka_listeners(p->kafka, &count);
    for (int i = 0; i < count; i++) {
        const struct config_listener *l = &c->kafka[i];
        char bound[128], advertised[ADDRESS_BYTES];
        address_print(address_parse(l->address).host, listener_port(listeners[i].listener), bound,
                      sizeof bound);
        address_print(listeners[i].advertised_host, listeners[i].advertised_port, advertised,
                      sizeof advertised);

        struct log_field fields[READY_FIELDS_MAX + 1] = {
            LTEXT("address", bound),
            LTEXT("advertised", advertised),
            LTEXT("tls", listen_tls_name(l)),
            LTEXT("logins", l->has_logins ? "SASL" : "off"),
            LTEXT("listener", l->name),
            i > 0 ? (struct log_field){0} : LTEXT("backend", p->backend->ops->name),
            LTEXT("data_dir", c->backend == BACKEND_EMBEDDED ? c->data_dir : "none"),
            LTEXT("cluster_id", parts_cluster_id(p)),
            LINT("instance_id", c->instance_id),
            LINT("threads", c->threads),
            LINT("memory_budget", c->memory_budget),
            LTEXT("version", KGW_VERSION)};

        /* Containers and proxies advertise another port on purpose, so this is no warning. */
        if (listeners[i].advertised_port != listener_port(listeners[i].listener))
            add_note(fields, "clients connect to the advertised port, so a port mapping or a proxy must "
                             "forward it to this listener");
        if (log_enabled(LOG_INFO))
            log_write(LOG_INFO, "app", "listening for Kafka clients", fields);
    }
}

static _Atomic bool is_expelled;

static void server_on_expelled(void) {
    atomic_store(&is_expelled, true);
    kill(getpid(), SIGUSR2); /* wakes wait_for_stop */
}

static bool stop_is_pending(void) {
    sigset_t pending;
    return sigpending(&pending) == 0 && (sigismember(&pending, SIGINT) || sigismember(&pending, SIGTERM));
}

static enum status join_cluster(struct parts *p) {
    struct gateway_listener listeners[CONFIG_LISTENERS_MAX];
    int count;
    const struct kafka_listener *bound = kafka_listeners(p->kafka, &count);
    for (int i = 0; i < count; i++)
        listeners[i] =
            (struct gateway_listener){bound[i].name, bound[i].advertised_host, bound[i].advertised_port};

    const struct iggy_membership membership = {
        .self = {(int32_t)p->config->node_id, listeners, count,
                 str_of(p->config->broker_rack ? p->config->broker_rack : "")},
        .is_canceled = stop_is_pending,
        .on_expelled = server_on_expelled};
    char reason[512];
    monitor_waits(p->monitor, "starting: joining the cluster");
    enum status st = iggy_backend_join(p->backend, &membership, reason);

    if (st == ST_CANCELED)
        log_line(LOG_INFO, "app", "stopped before joining the cluster");
    else if (st)
        log_line(LOG_ERROR, "app", "can't join the cluster", LTEXT("reason", reason));
    if (st)
        iggy_backend_stop(p->backend);
    return st;
}

static enum status watch_own_user(struct parts *p) {
    const struct iggy_backend_settings *bridge = iggy_backend_chosen(p->backend);
    const struct own_user_watch_settings settings = {.cluster = p->iggy_cluster,
                                                     .username = bridge->username,
                                                     .password = bridge->password,
                                                     .stream = bridge->topic_map->default_stream,
                                                     .password_file = p->config->iggy_password_file,
                                                     .first_password = p->config->iggy_password,
                                                     .read_password = password_file_reread};

    const enum status st = own_user_watch_new(&settings, &p->own_user_watch);
    if (st)
        log_line(LOG_ERROR, "app", "can't start a thread", LTEXT("reason", status_text(st)));
    return st;
}

static enum status server_open(struct parts *p) {
    const struct config *c = p->config;
    for (int i = 0; i < p->loops_count; i++) {
        enum status st = loop_start(p->loops[i]);
        if (st) {
            log_line(LOG_ERROR, "app", "can't start a thread", LTEXT("reason", status_text(st)));
            return st;
        }
    }
    if (c->backend == BACKEND_EMBEDDED)
        embedded_start(p->backend);
    if (c->backend == BACKEND_IGGY) {
        iggy_backend_load_settings(p->backend);
        iggy_backend_watch_stream(p->backend);
    }
    enum status st = c->backend == BACKEND_IGGY ? watch_own_user(p) : ST_OK;
    if (!st && c->cluster)
        st = join_cluster(p);
    if (st)
        return st;
    kafka_open(p->kafka, p->access);
    monitor_serving(p->monitor, p);
    log_ready(p);
    if (p->iggy_server) {
        char bound[128];
        iggy_server_open(p->iggy_server, p->users, p->access);
        address_print(address_parse(c->iggy_listen_addr).host, iggy_server_port(p->iggy_server), bound,
                      sizeof bound);
        log_line(LOG_INFO, "app", "listening for Iggy clients", LTEXT("address", bound),
                 LTEXT("tls", c->iggy_listen_tls ? "on" : "off"),
                 LTEXT("versions", c->texts[CONFIG_IGGY_LISTEN_VERSIONS]));
    }
    print_first_steps(p);
    notify_send(getenv("NOTIFY_SOCKET"), "READY=1");
    return ST_OK;
}

/* ---- the end ---- */

/*
 * Blocks until SIGINT, SIGTERM or is_expelled. From then on, each of the two signals ends the process at
 * once, except with --for-tests.
 */
static int wait_for_stop(struct parts *p) {
    const struct timespec pause = {.tv_sec = listen_tls_pause_s(p->config)};
    sigset_t awaited, stopping;
    int signal_number = 0;
    awaited_signals(&awaited);
    certificates_warn(&p->listen_tls, p->config); /* Iggy has presented its certificate by now */
    while (signal_number != SIGINT && signal_number != SIGTERM) {
        signal_number = sigtimedwait(&awaited, NULL, &pause);
        if (atomic_load(&is_expelled))
            break;
        if ((signal_number == SIGHUP || (signal_number < 0 && errno == EAGAIN)) &&
            listen_tls_reload(&p->listen_tls, p->config, signal_number == SIGHUP))
            monitor_reload_tls(p->monitor);
        if (signal_number == SIGHUP && p->oauth)
            oauth_reload(p->oauth);
        if (signal_number == SIGUSR1 || signal_number == SIGUSR2)
            log_line(LOG_INFO, "app", "signal ignored",
                     LTEXT("signal", signal_number == SIGUSR1 ? "SIGUSR1" : "SIGUSR2"));
    }
    if (p->config->is_for_tests) /* the supervisor repeats signals, and limits the time of the stop */
        return signal_number;
    signal(SIGINT, SIG_DFL);
    signal(SIGTERM, SIG_DFL);
    sigemptyset(&stopping);
    sigaddset(&stopping, SIGINT);
    sigaddset(&stopping, SIGTERM);
    pthread_sigmask(SIG_UNBLOCK, &stopping, NULL);
    return signal_number;
}

static struct loop_call drained;

static void server_on_drained(struct op *) {
    loop_call_end(&drained);
}

static void server_close(struct parts *p) { /* B-50 */
    int64_t drain_ms = p->config->shutdown_drain_timeout_secs * 1000;
    struct op kafka_drain, iggy_drain;
    monitor_stopping(p->monitor);
    notify_send(getenv("NOTIFY_SOCKET"), "STOPPING=1");
    op_init(&kafka_drain, p->loops[0], server_on_drained);
    op_init(&iggy_drain, p->loops[0], server_on_drained);
    kafka_stop(p->kafka, drain_ms, &kafka_drain);
    if (p->config->cluster)
        iggy_backend_leave(p->backend);
    if (p->iggy_server) {
        iggy_server_stop(p->iggy_server, drain_ms, &iggy_drain);
        loop_call_wait(&drained, LOOP_CALL_NO_DEADLINE);
    }
    loop_call_wait(&drained, LOOP_CALL_NO_DEADLINE);
    monitor_drain(p->monitor);
    if (p->config->backend == BACKEND_EMBEDDED)
        embedded_stop(p->backend);
    if (p->config->backend == BACKEND_IGGY)
        iggy_backend_stop(p->backend);
}

int server_run(const struct config *config, bool (*on_ready)(const struct config *, bool has_http)) {
    struct monitor monitor = {0};
    struct parts p = {.config = config, .monitor = &monitor};
    prepare_process(&p);
    loop_call_init(&drained);
    enum status st = monitor_start(&monitor, config);
    p.has_wrong_file = st == ST_CORRUPT;
    if (!st)
        st = parts_build(&p);
    if (!st)
        st = protections_apply(&p);
    if (!st && (st = server_open(&p)))
        _exit(st != ST_CANCELED); /* no connection was accepted, so there is nothing to save */
    const bool is_declined = !st && on_ready && !on_ready(config, monitor.http != NULL);
    if (!st && !is_declined) {
        int signal_number = wait_for_stop(&p);
        log_line(LOG_INFO, "app", "stopping",
                 atomic_load(&is_expelled) ? LTEXT("reason", "no longer a member of the cluster")
                                           : LTEXT("signal", signal_number == SIGINT ? "SIGINT" : "SIGTERM"));
    }
    if (!st)
        server_close(&p);
    monitor_release(&monitor);
    own_user_watch_free(p.own_user_watch);
    iggy_password_unfollow(p.iggy_cluster);
    if (p.work_started)
        work_stop();
    /* extra_loop is the last one, because it frees the requests that it has run. */
    for (int i = 0; !st && i < p.loops_count; i++)
        loop_stop(p.loops[i]);
    parts_release(&p);
    if (!st)
        log_line(LOG_INFO, "app", "stopped");
    if (p.has_wrong_file)
        return EXIT_SETTINGS;
    return (st && st != ST_CANCELED) || is_declined || atomic_load(&is_expelled) ? 1 : 0;
}
