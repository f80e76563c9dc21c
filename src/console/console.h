/* The read-only console: the files of its page, and its API (docs/internals/CONSOLE_API.md). */
#ifndef CONSOLE_CONSOLE_H
#define CONSOLE_CONSOLE_H

#include "http/http.h"

struct access_user;
struct console;
struct iggy_cluster;
struct kafka;
struct surveys;
struct topic_map;

struct console_settings {
    struct kafka *kafka; /* borrowed until console_stop, as the next two */
    struct surveys *surveys;
    struct iggy_cluster *iggy;         /* NULL: this is no bridge */
    const struct topic_map *topic_map; /* borrowed; NULL: this is no bridge */
    struct str stream; /* borrowed; of all topics, without a topic_map. Length 0: the backend has none */
    bool needs_login;  /* also for local requests (http.h) */
    int64_t started_wall_ms;
};

/* ST_NO_MEMORY. */
MUST_USE enum status console_new(struct console **out);
void console_free(struct console *c); /* takes NULL; a started console must be stopped first */

/* The API answers between these two calls. console_stop waits for running requests, some seconds at most. */
void console_start(struct console *c, const struct console_settings *settings);
void console_stop(struct console *c);

/* As http_site_fn. not_ready: why clients are not served, or NULL. Blocks; any thread but a loop. */
int console_answer(struct console *c, const char *not_ready, const struct http_request *r, const char *path,
                   const char **type_out, FILE *to);

/* Checks a login as the Kafka port does. Returns the HTTP status 200, 401, 429 or 503. Blocks. */
int console_log_in(struct kafka *k, const struct http_request *r, struct str name, struct str password,
                   struct access_user *out);
#endif
