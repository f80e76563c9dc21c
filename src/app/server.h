/* Runs the server with a loaded configuration. */
#ifndef APP_SERVER_H
#define APP_SERVER_H

#include "config/config.h"

#define EXIT_SETTINGS 2 /* a setting is wrong, or a file that a setting names */

/*
 * Start, serve until SIGINT or SIGTERM, let requests finish, and sync the log. A second signal ends the
 * process at once, except with --for-tests. Call it once, before there are other threads.
 * Returns the exit code. 0: stopped by a signal. 1 or EXIT_SETTINGS: the start failed, with one error line
 * (B-50, B-51).
 * on_ready  runs on the calling thread when all listeners serve clients; may be NULL. False fails the start
 */
MUST_USE int server_run(const struct config *config, bool (*on_ready)(const struct config *, bool has_http));
#endif
