#include "broker.h"

#include <ftw.h>
#include <limits.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>

#include "app/server.h"
#include "app/version.h"
#include "base/logging.h"
#include "net/listener.h"

#define VARIABLES_MAX 32

const char version_commit[] = "fuzz";

static struct {
    char directory[PATH_MAX / 2], data_directory[PATH_MAX];
    struct config config;
    bool is_running, was_ready;
    pthread_t thread;
    sem_t ready, stop;
} broker;

/* The sanitizer calls this name. Its header is missing where only the linter of clang is installed. */
int __lsan_is_turned_off(void); /* NOLINT(bugprone-reserved-identifier) */

/*
 * Leaks are searched at the exit, after the stop, and not after each input. A running coordinator has empty
 * arrays whose pointers are at the end of their blocks, and the sanitizer would report those.
 */
int __lsan_is_turned_off(void) {
    return broker.is_running;
}

static void await(sem_t *event) {
    while (sem_wait(event) != 0)
        continue;
}

static int remove_entry(const char *path, const struct stat *, int, struct FTW *) {
    return remove(path);
}

static void remove_tree(const char *path) {
    ASSERT_ALWAYS(nftw(path, remove_entry, 16, FTW_DEPTH | FTW_PHYS) == 0);
}

/* The result false makes server_run stop in the usual way, without a signal. */
static bool broker_on_ready(const struct config *, bool) {
    broker.was_ready = true;
    sem_post(&broker.ready);
    await(&broker.stop);
    return false;
}

static void *broker_main(void *unused) {
    broker.was_ready = false;
    (void)server_run(&broker.config, broker_on_ready);
    ASSERT_ALWAYS(broker.was_ready);
    return unused;
}

static void broker_stop(void) {
    if (!broker.is_running)
        return;

    sem_post(&broker.stop);
    pthread_join(broker.thread, NULL);
    broker.is_running = false;

    config_release(&broker.config);
    remove_tree(broker.data_directory);
}

static void broker_at_exit(void) {
    broker_stop();
    remove_tree(broker.directory);
}

const char *broker_directory(void) {
    if (broker.directory[0])
        return broker.directory;

    const char *parent = getenv("TMPDIR");
    (void)snprintf(broker.directory, sizeof broker.directory, "%s/fuzz-XXXXXX", parent ? parent : "/tmp");
    ASSERT_ALWAYS(mkdtemp(broker.directory));
    (void)snprintf(broker.data_directory, sizeof broker.data_directory, "%s/data", broker.directory);

    /* OpenSSL registers its own clean-up first, so that it runs after the broker's stop. */
    ASSERT_ALWAYS(OPENSSL_init_ssl(0, NULL) == 1 && atexit(broker_at_exit) == 0);
    return broker.directory;
}

int broker_reserve_port(void) {
    int fd, port;
    ASSERT_ALWAYS(listener_reserve("127.0.0.1:0", &fd, &port) == ST_OK);
    return port;
}

void broker_start(char *const *variables) {
    static char data_variable[PATH_MAX], *arguments[] = {"fuzz", NULL};
    static char *environment[VARIABLES_MAX] = {data_variable, "IGGY_KAFKA_IGGY_LISTEN_ADDR=off",
                                               "IGGY_KAFKA_ROOT_PASSWORD=" BROKER_ROOT_PASSWORD,
                                               "IGGY_KAFKA_THREADS=2"};
    static struct config_report report;
    broker_stop();

    (void)snprintf(data_variable, sizeof data_variable, "IGGY_KAFKA_DATA_DIR=%s/data", broker_directory());
    size_t count = 4;
    for (; *variables; variables++) {
        ASSERT_ALWAYS(count < VARIABLES_MAX - 1);
        environment[count++] = *variables;
    }
    environment[count] = NULL;
    ASSERT_ALWAYS(config_load(arguments, environment, &broker.config, &report) == ST_OK);

    log_setup(LOG_WARN, false);
    ASSERT_ALWAYS(sem_init(&broker.ready, 0, 0) == 0 && sem_init(&broker.stop, 0, 0) == 0);
    ASSERT_ALWAYS(pthread_create(&broker.thread, NULL, broker_main, NULL) == 0);
    await(&broker.ready);
    broker.is_running = true;
}
