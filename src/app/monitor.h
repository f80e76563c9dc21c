/* The HTTP listener with /live, /ready, /metrics and the console. */
#ifndef APP_MONITOR_H
#define APP_MONITOR_H

#include <stdatomic.h>

#include "app/metrics.h"
#include "config/config.h"

#define MONITOR_WAITS_FOR_IGGY "starting: Iggy is unreachable" /* a reason for monitor_waits */

struct console;
struct http;

enum monitor_phase { MONITOR_STARTING, MONITOR_SERVING, MONITOR_STOPPING };

/* Zeroed before monitor_start. */
struct monitor {
    const struct config *config; /* borrowed */
    struct http *http;           /* owned; NULL: HTTP_ADDR is off, or its default port is in use */
    _Atomic enum monitor_phase phase;
    _Atomic(const char *) waits_for; /* static text; NULL: nothing */
    int64_t started_ms;              /* wall clock */
    const struct parts *parts;       /* borrowed; set before MONITOR_SERVING */
    struct surveys surveys;          /* for /metrics and the console; set with http and parts */
    struct console *console;         /* owned */
    char console_url[144];           /* set with http */
};

/*
 * Bind HTTP_ADDR and begin to answer; /ready says "starting". Logs an error if the address cannot be used. If it is the default address, this is only
 * a warning, and the result is ST_OK. Statuses as http_new. c must be valid until monitor_release.
 */
MUST_USE enum status monitor_start(struct monitor *m, const struct config *c);

/* /ready shows this reason, a static text, until clients are served. */
void monitor_waits(struct monitor *m, const char *reason);

/* Clients are served from now on. Until monitor_release the loops must run and parts must be valid. */
void monitor_serving(struct monitor *m, const struct parts *parts);

/* From now on /ready says that the server stops. */
void monitor_stopping(struct monitor *m);

/* Wait until the console and /metrics no longer use the backend. After monitor_stopping. */
void monitor_drain(struct monitor *m);

/* With HTTP_TLS: use the present TLS files from now on. Logs a failure. */
void monitor_reload_tls(struct monitor *m);

/* Close the listener, after all responses. m may be zeroed, or released already. */
void monitor_release(struct monitor *m);

/* For --check-live and --check-ready: print the response of the server at HTTP_ADDR. Returns the exit code, 0 or 1. */
MUST_USE int monitor_ask(const struct config *c, const char *path);
#endif
