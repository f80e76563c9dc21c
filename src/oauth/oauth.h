/*
 * Checks the access tokens of one OAuth provider (D13-29). A thread of its own loads the provider's keys: at
 * the start, periodically, and for a token with an unknown key. The checks run on the caller's loop.
 *
 *   oauth_check_token -> the key is known -> done
 *                     -> waits for a load that begins after it -> done
 */
#ifndef OAUTH_OAUTH_H
#define OAUTH_OAUTH_H

#include <stdio.h>

#include "net/op.h"
#include "net/timer.h"
#include "oauth/token.h"

#define OAUTH_REASON_BYTES 512
#define OAUTH_PAUSE_MS     3000 /* from the beginning of one load to that of the next, at least */
#define OAUTH_WAIT_MS      9000 /* of a check for keys; KafkaJS gives up after 10 s */

struct oauth;

/* The texts are borrowed. */
struct oauth_settings {
    struct token_rules rules;
    const char *source;  /* of the keys; not KEY_SOURCE_UNSAFE */
    const char *ca_file; /* for a URL; NULL: the authorities of the system */
    int64_t refresh_ms;  /* between two loads */
    int64_t age_ms_max;  /* the keys are unusable so long after their last load */
};

/*
 * Reads a file of keys at once, but makes no connection. Before other threads use libcurl.
 * ST_INVALID: the JWKS file, the CA file or a library is unusable, and reason says why; ST_NO_MEMORY.
 */
MUST_USE enum status oauth_new(const struct oauth_settings *settings, struct oauth **out,
                               char reason[OAUTH_REASON_BYTES]);

/* For --check-config, in place of oauth_start: logs a warning if a file of keys has no usable one. */
void oauth_warn_of_file(struct oauth *o);

/* Starts the thread. Once, before the first check. ST_NO_MEMORY. */
MUST_USE enum status oauth_start(struct oauth *o);

/* After the last check has ended. Blocks until a download is over. Takes NULL. */
void oauth_free(struct oauth *o);

/* Whether any load so far has given a usable key. Any thread. */
bool oauth_has_had_key(const struct oauth *o);

/* Asks for a load of the keys. Any thread. */
void oauth_reload(struct oauth *o);

/*
 * The caller sets op and text, which must stay valid until op is done. op.status:
 *   ST_OK             token is set, and the provider has signed it
 *   ST_LOGIN_REFUSED  fault says why. The texts of token are the client's claims
 *   others            the keys are not available, or the check was canceled; the client should retry
 */
struct oauth_check {
    struct op op;
    struct str text;

    enum token_fault fault;
    struct token token;
    int64_t ends_ms; /* monotonic: the end of the session, with ST_OK */

    struct oauth *oauth;  /* private, as the next ones */
    int64_t loads_before; /* had begun when the check began */
    struct link link;
    struct timer timer;
    struct op hop;
    enum status given_up; /* ST_OK: it may wait */
};

/* On check->op.loop. op_cancel ends the wait. */
void oauth_check_token(struct oauth *o, struct oauth_check *check);

/* As in base/metrics.h. Any thread. */
void oauth_write_metrics(struct oauth *o, FILE *to);
#endif
