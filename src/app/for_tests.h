/* The option --for-tests: a server that belongs to the process that has started it (docs/TESTING.md). */
#ifndef APP_FOR_TESTS_H
#define APP_FOR_TESTS_H

#include "config/config.h"

/*
 * Runs the server in a child process until SIGINT, SIGTERM, or the end of the parent or of the server.
 * Replaces each port 0 in config with a free port. Call it once, before there are other threads.
 * Returns in both processes, with the exit code of server_run, or 128 plus the signal that killed the server.
 */
MUST_USE int for_tests_run(struct config *config);
#endif
