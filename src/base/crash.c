/* The handler does not allocate or use the log: the thread that crashed may hold the locks of both. */
#include "base/crash.h"

#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/uio.h>
#include <unistd.h>

#ifdef __GLIBC__
#include <execinfo.h>
#endif

#include "base/logging.h"

#define FRAMES_MAX         64
#define STACK_BYTES        65536
#define REPORT_SECONDS_MAX 5

static const char *const fatal_signals[] = {
    [SIGSEGV] = "SIGSEGV", [SIGBUS] = "SIGBUS",   [SIGILL] = "SIGILL",
    [SIGFPE] = "SIGFPE",   [SIGABRT] = "SIGABRT",
};
static bool installed;
static const char *prefix = ""; /* log_journal_prefix, which a handler may not call */

void assertion_failed(const char *file, int line, const char *condition) {
    log_line(LOG_ERROR, "base", "assertion failed", LTEXT("file", file), LINT("line", line),
             LTEXT("condition", condition));
    abort();
}

/* A full pipe must not keep a broken process alive. */
static bool stderr_has_room(void) {
    struct pollfd output = {.fd = STDERR_FILENO, .events = POLLOUT};
    return poll(&output, 1, 0) > 0;
}

static bool print_heading(int signal_number) {
    char thread[16] = "";
    prctl(PR_GET_NAME, thread);

    const char *words[] = {prefix,
                           "iggy-gateway-kafka ",
                           KGW_VERSION,
                           " crashed: ",
                           fatal_signals[signal_number],
                           " in thread ",
                           thread,
                           "\n"};
    struct iovec parts[COUNT_OF(words)];
    for (size_t i = 0; i < COUNT_OF(words); i++)
        parts[i] = (struct iovec){(void *)words[i], strlen(words[i])};

    return stderr_has_room() && writev(STDERR_FILENO, parts, COUNT_OF(parts)) > 0;
}

static void print_backtrace(int frames_max) {
#ifdef __GLIBC__
    void *frames[FRAMES_MAX];
    int count = backtrace(frames, FRAMES_MAX);

    for (int i = 0; i < count && i < frames_max && stderr_has_room(); i++)
        backtrace_symbols_fd(&frames[i], 1, STDERR_FILENO);
#else
    (void)frames_max;
#endif
}

static void on_fatal_signal(int signal_number) {
    static atomic_flag reporting = ATOMIC_FLAG_INIT;

    if (atomic_flag_test_and_set(&reporting)) {
        sleep(REPORT_SECONDS_MAX); /* the first thread ends the process after its report */
    } else {
        alarm(REPORT_SECONDS_MAX); /* the unwinder can hang in damaged memory */
        if (print_heading(signal_number))
            print_backtrace(FRAMES_MAX);
    }

    /* The signal is blocked until the handler returns, so a core file shows the place of the fault. */
    signal(signal_number, SIG_DFL);
    raise(signal_number);
}

void crash_setup_thread(void) {
    if (!installed)
        return;

    void *stack = mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (stack != MAP_FAILED)
        sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = STACK_BYTES}, NULL);
}

void crash_setup(void) {
    prefix = log_journal_prefix(LOG_ERROR);
    assert(!installed);

    struct sigaction present;
    if (sigaction(SIGSEGV, NULL, &present) != 0 || present.sa_handler != SIG_DFL)
        return;

    print_backtrace(0); /* the first backtrace loads the unwinder, which allocates */
    installed = true;
    crash_setup_thread();

    struct sigaction action = {.sa_handler = on_fatal_signal, .sa_flags = SA_ONSTACK};
    for (int number = 0; number < (int)COUNT_OF(fatal_signals); number++) {
        if (fatal_signals[number])
            sigaction(number, &action, NULL);
    }
}
