#include "simulation.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <uv.h>

#include "base/clock.h"
#include "base/random.h"
#include "net/loop.h"
#include "net/loop_call.h"
#include "net/loop_impl.h"
#include "net/work.h"

#define THREADS_MAX     8
#define BEGIN_US        ((int64_t)1000 * 1000000)
#define WALL_OFFSET_US  ((int64_t)1700000000 * 1000000)
#define DURATION_US_MAX ((int64_t)3600 * 1000000) /* a longer simulation hangs */
#define STEP_US         50                        /* the duration of a step that does something */
#define BUSY_STEPS_MAX  20000                     /* in a row; more are a busy loop */

/* A pthread_t is an index of `threads`. */
struct simulated_thread {
    void *(*main)(void *); /* NULL: free */
    void *argument;
    struct loop *loop; /* NULL: it is no loop */
    int64_t due_us;    /* of the loop's next iteration */
};

static thread_local bool is_simulated;

static struct {
    const struct simulated_peer *peer;
    int64_t now_us;
    uint64_t random;
    int busy_steps_count;
    struct link work; /* struct work, oldest first */
    struct simulated_thread threads[THREADS_MAX];
    struct loop *starting; /* inside loop_start */
    int timed_waits_left;  /* inside simulation_run_threads; otherwise 0 */
} simulation;

void simulation_begin(const struct simulated_peer *peer) {
    memset(&simulation, 0, sizeof simulation);
    simulation.peer = peer;
    simulation.now_us = BEGIN_US;
    list_init(&simulation.work);
    is_simulated = true;
}

void simulation_end(void) {
    ASSERT_ALWAYS(list_empty(&simulation.work));
    for (int i = 0; i < THREADS_MAX; i++)
        ASSERT_ALWAYS(!simulation.threads[i].main);
    is_simulated = false;
}

/* ---- steps ---- */

static int64_t due_after(int wait_ms) {
    return wait_ms < 0 ? INT64_MAX : simulation.now_us + (int64_t)wait_ms * 1000;
}

/* Returns whether the loop had something to do. */
static bool thread_step(struct simulated_thread *t) {
    struct pollfd events = {.fd = uv_backend_fd(loop_uv(t->loop)), .events = POLLIN};
    if (t->due_us > simulation.now_us && poll(&events, 1, 0) <= 0)
        return false;

    t->due_us = due_after(loop_run_once(t->loop));
    return true;
}

void simulation_step(int64_t until_ms) {
    int64_t due_us = due_after(simulation.peer->step());
    struct link *first = list_pop_head(&simulation.work);
    bool is_busy = first || due_us == simulation.now_us;
    if (first) {
        struct work *w = container_of(first, struct work, link);
        w->run(w);
    }

    for (struct simulated_thread *t = simulation.threads; t < simulation.threads + THREADS_MAX; t++) {
        if (t->loop) {
            is_busy |= thread_step(t);
            due_us = MIN(due_us, t->due_us);
        }
    }

    if (until_ms < INT64_MAX / 1000)
        due_us = MIN(due_us, until_ms * 1000);
    simulation.busy_steps_count = is_busy ? simulation.busy_steps_count + 1 : 0;
    simulation.now_us = is_busy ? simulation.now_us + STEP_US : MAX(due_us, simulation.now_us);
    ASSERT_ALWAYS(simulation.busy_steps_count < BUSY_STEPS_MAX);
    ASSERT_ALWAYS(simulation.now_us < BEGIN_US + DURATION_US_MAX);
}

void simulation_sleep(int64_t duration_ms) {
    const int64_t until_ms = clock_ms() + duration_ms;
    while (clock_ms() < until_ms)
        simulation_step(until_ms);
}

void simulation_run_threads(void) {
    for (struct simulated_thread *t = simulation.threads; t < simulation.threads + THREADS_MAX; t++) {
        if (t->main && !t->loop) {
            simulation.timed_waits_left = 2;
            t->main(t->argument);
            ASSERT_ALWAYS(simulation.timed_waits_left == 0);
        }
    }
}

/* ---- replaced files ---- */

void work_submit(enum work_kind, struct work *w, work_fn *run) {
    w->run = run;
    list_push_tail(&simulation.work, &w->link);
}

void random_fill(void *out, size_t len) {
    for (uint8_t *at = out; len-- > 0; at++) {
        simulation.random = simulation.random * 6364136223846793005U + 1442695040888963407U;
        *at = (uint8_t)(simulation.random >> 56);
    }
}

/* ---- the clock ---- */

/* libFuzzer measures an input's time in its handler of SIGALRM, during which that signal is blocked. */
static bool is_in_alarm(void) {
    sigset_t blocked;
    return pthread_sigmask(SIG_BLOCK, NULL, &blocked) == 0 && sigismember(&blocked, SIGALRM);
}

/* Also libuv calls this definition. */
int clock_gettime(clockid_t id, struct timespec *out) {
    if (!is_simulated || (id == CLOCK_REALTIME && is_in_alarm()))
        return (int)syscall(SYS_clock_gettime, id, out);

    const int64_t now_us = simulation.now_us + (id == CLOCK_REALTIME ? WALL_OFFSET_US : 0);
    *out = (struct timespec){now_us / 1000000, now_us % 1000000 * 1000};
    return 0;
}

/* ---- threads ---- */

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the names of the linker's --wrap */
#define WRAPPED(name) typeof(name) __real_##name, __wrap_##name
WRAPPED(loop_start);
WRAPPED(loop_call_wait);
WRAPPED(pthread_create);
WRAPPED(pthread_join);
WRAPPED(pthread_cond_wait);
WRAPPED(usleep);
WRAPPED(uv_getaddrinfo);
int __wrap_connect(int fd, const struct sockaddr *to, socklen_t len);

enum status __wrap_loop_start(struct loop *loop) {
    simulation.starting = loop;
    return __real_loop_start(loop);
}

int __wrap_pthread_create(pthread_t *out, const pthread_attr_t *attributes, void *(*main)(void *),
                          void *argument) {
    if (!is_simulated)
        return __real_pthread_create(out, attributes, main, argument);

    *out = 0;
    while (simulation.threads[*out].main)
        ASSERT_ALWAYS(++*out < THREADS_MAX);
    simulation.threads[*out] = (struct simulated_thread){main, argument, simulation.starting, 0};
    simulation.starting = NULL;
    return 0;
}

/* A loop ends as in loop_main: after its sockets, and then after everything that was posted. */
int __wrap_pthread_join(pthread_t thread, void **result) {
    if (!is_simulated)
        return __real_pthread_join(thread, result);

    struct simulated_thread *t = &simulation.threads[thread];
    while (t->loop && uv_loop_alive(loop_uv(t->loop)))
        simulation_step(INT64_MAX);
    if (t->loop)
        (void)loop_run_once(t->loop);
    *t = (struct simulated_thread){0};
    return 0;
}

/* The caller checks its condition again, as after a spurious wake-up. */
int __wrap_pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *lock) {
    if (!is_simulated)
        return __real_pthread_cond_wait(condition, lock);

    pthread_mutex_unlock(lock);
    simulation_step(INT64_MAX);
    return pthread_mutex_lock(lock);
}

bool __wrap_loop_call_wait(struct loop_call *call, int64_t deadline_ms) {
    if (deadline_ms == LOOP_CALL_NO_DEADLINE)
        return __real_loop_call_wait(call, deadline_ms);
    if (simulation.timed_waits_left > 0)
        return --simulation.timed_waits_left == 0;

    while (call->ends_count == 0 && clock_ms() < deadline_ms)
        simulation_step(deadline_ms);
    return call->ends_count > 0 && __real_loop_call_wait(call, LOOP_CALL_NO_DEADLINE);
}

int __wrap_usleep(useconds_t duration_us) {
    if (!is_simulated)
        return __real_usleep(duration_us);

    simulation_sleep(duration_us / 1000);
    return 0;
}

/* ---- the network ---- */

/* A response can name any host. So no name is looked up, and no connection leaves the process. */
int __wrap_uv_getaddrinfo(uv_loop_t *, uv_getaddrinfo_t *, uv_getaddrinfo_cb, const char *, const char *,
                          const struct addrinfo *) {
    return UV_EAI_NONAME;
}

int __wrap_connect(int fd, const struct sockaddr *to, socklen_t len) {
    struct sockaddr_in address; /* an IPv6 address has its port at the same place */
    int pair[2];
    ASSERT_ALWAYS(is_simulated && len >= sizeof address);
    memcpy(&address, to, sizeof address);
    ASSERT_ALWAYS(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) == 0);

    /* One end gets an automatic name, because two equal ends look like a socket that is connected to itself. */
    const struct sockaddr automatic = {.sa_family = AF_UNIX};
    ASSERT_ALWAYS(bind(pair[1], &automatic, sizeof automatic.sa_family) == 0 && dup2(pair[0], fd) == fd);
    close(pair[0]);

    const bool is_accepted = simulation.peer->accept(pair[1], ntohs(address.sin_port));
    errno = is_accepted ? 0 : ECONNREFUSED;
    return is_accepted ? 0 : -1;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
