/* TLS contexts of the Kafka and Iggy listeners. The files are read again after SIGHUP, and when they have changed (H-7). */
#ifndef APP_LISTEN_TLS_H
#define APP_LISTEN_TLS_H

#include "config/config.h"

struct tls;

#define LISTEN_TLS_FILES 3
#define LISTEN_TLS_DATES 8 /* that certificates.c watches */

/* Identifies a version of a file. Zeroed: there is no file. */
struct file_stamp {
    uint64_t device, inode;
    int64_t size, changed_s, changed_ns;
};

/* Zeroed: no TLS. */
struct listen_tls {
    struct tls *kafka;   /* owned, as the next one; NULL: there is no certificate */
    struct tls *one_way; /* without client certificates: for Iggy clients, and some Kafka listeners */
    struct file_stamp
        stamps[LISTEN_TLS_FILES]; /* certificate, key, root certificates; from before they were read */

    struct tls *bridge;             /* borrowed; the context with IGGY_TLS_CA_FILE, or NULL */
    struct file_stamp bridge_stamp; /* of that file */
    struct tls *oauth;              /* owned, or NULL; only for the dates of OAuth's CA file */
    struct file_stamp oauth_stamp;
    int64_t looked_ms;                 /* monotonic: the last look for changed files */
    int64_t warned_s;                  /* wall: the last look at the dates */
    int64_t dates_s[LISTEN_TLS_DATES]; /* as of that look */
};

/* Read the files that c names. Logs one error line on failure; then call listen_tls_release. Blocks. */
MUST_USE enum status listen_tls_build(struct listen_tls *t, const struct config *c);

/*
 * Read the files again, for new connections, and log the result. On failure the old files stay in use. Repeats
 * the warnings about dates once a day. Blocks.
 * by_signal  after SIGHUP; false: after listen_tls_pause_s, and only changed files are read
 * Returns whether the listeners use newly read files.
 */
bool listen_tls_reload(struct listen_tls *t, const struct config *c, bool by_signal);

/* Seconds between two calls of listen_tls_reload without a signal; at least 1. */
int64_t listen_tls_pause_s(const struct config *c);

/* Makes listen_tls_reload read IGGY_TLS_CA_FILE into bridge, too. Call this after listen_tls_build. */
void listen_tls_watch_bridge(struct listen_tls *t, const struct config *c, struct tls *bridge);

/* The context of a Kafka listener, borrowed from t. NULL: the listener has no TLS. */
struct tls *listen_tls_context(const struct listen_tls *t, const struct config_listener *l);

/* "off", "on", or "mutual" with client certificates. */
const char *listen_tls_name(const struct config_listener *l);

void listen_tls_release(struct listen_tls *t); /* after the last connection has closed */
#endif
