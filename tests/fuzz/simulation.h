/*
 * Runs event loops, the work pool and blocking calls on one thread, on a simulated clock, and without a
 * network. So an input always takes the same course, and a timeout of seconds takes no time. The linker
 * replaces net/work.c, base/random.c, clock_gettime, and the calls in SIMULATED of targets.cmake.
 *
 * The simulation takes steps while a caller waits. If nothing is ready, the clock jumps to the next timer.
 * Code that stays busy without progress aborts the process.
 */
#ifndef FUZZ_SIMULATION_H
#define FUZZ_SIMULATION_H

#include "base/base.h"

/* The other end of all connections. */
struct simulated_peer {
    /* Takes ownership of fd, a socket of a pair. False: the connection is refused, whatever its host. */
    bool (*accept)(int fd, int port);

    /* Does what is ready. Returns the milliseconds until more is due; 0: it has done something; -1: never. */
    int (*step)(void);
};

/* Between these two calls, the calling thread is simulated. At the end, all its threads must have ended. */
void simulation_begin(const struct simulated_peer *peer);
void simulation_end(void);

/* One step, which moves the clock at most to until_ms. Not on a loop. */
void simulation_step(int64_t until_ms);
void simulation_sleep(int64_t duration_ms);

/*
 * A thread that is no loop runs only inside this call, from its beginning. It must repeat its work until a
 * loop_call_wait with a deadline returns true, which happens after one round.
 */
void simulation_run_threads(void);
#endif
