/*
 * Logins of Iggy clients.
 *
 * A session belongs to one connection at a time. With protocol 0.11 it ends with its connection. With 0.12 it is kept for SESSIONS_KEPT_MS,
 * so that the client can continue it on another connection (BindSession) and repeat requests that got no response (dedup.h).
 *
 * Any thread. No call blocks for long. Times are monotonic milliseconds.
 */
#ifndef IGGY_SERVER_SESSION_H
#define IGGY_SERVER_SESSION_H

#include "base/arena.h"
#include "iggy_server/dedup.h"
#include "iggy_server/server.h"

#define SESSIONS_MAX          8192            /* then the one that lost its connection first is dropped */
#define SESSIONS_KEPT_MS      (2 * 60 * 1000) /* without a connection */
#define SESSIONS_MEMBER_MS    (5 * 1000)      /* without a connection, until it leaves its consumer groups */
#define SESSION_ADDRESS_BYTES 64

/* From Register to logout, expiry, or a newer login that replaces it. Counted. */
struct client_session {
    struct iggy_u128 client_id;
    uint64_t number;
    uint32_t user_id;
    _Atomic uint32_t client_number; /* of its connection; 0: none */
    struct dedup dedup;
    _Atomic uint32_t refs;

    /* For session.c, under the lock of struct sessions. */
    struct client_session *next; /* in its hash bucket */
    bool ended, left_groups;
    uint32_t version;
    struct iggy_secret secret;
    char address[SESSION_ADDRESS_BYTES];
    struct link unbound_link;
    int64_t unbound_ms;
};

struct session_info {
    uint32_t client_number, user_id;
    uint64_t number;
    char address[SESSION_ADDRESS_BYTES]; /* "IP:port" */
};

/* What a connection sends to log in. Texts are copied. */
struct session_login {
    struct iggy_u128 client_id;
    struct iggy_secret secret; /* 0.12 */
    uint32_t user_id, version;
    uint32_t client_number;
    const char *address;
    struct client_session
        *before; /* the session that the connection has now, which ends unless it is the same; NULL: none */
};

/* first_number: of the first session. ST_NO_MEMORY. */
MUST_USE enum status sessions_new(struct iggy_server *server, uint64_t first_number, struct sessions **out);
void sessions_free(struct sessions *s); /* after all sessions were released; takes NULL */

/*
 * Creates the session of a successful login, held for the caller (session_unref). From protocol 0.12.2 on, a login that repeats the client id and
 * the secret gets that session, as by session_bind. Before that, another connection's session with the same client id ends.
 * ST_DENIED: the client id belongs to another user, or from 0.12.2 on to another connection with another secret. ST_NO_MEMORY.
 */
MUST_USE enum status session_log_in(struct sessions *s, const struct session_login *login,
                                    struct client_session **out);

/*
 * BindSession: moves the session with this client id, number (0: any) and secret to the connection; held for the caller.
 * login.user_id is ignored. ST_NOT_FOUND: there is no such session.
 */
MUST_USE enum status session_bind(struct sessions *s, const struct session_login *login, uint64_t number,
                                  struct client_session **out);

void session_log_out(struct sessions *s, struct client_session *session);

/* The connection was closed. Has no effect if the session has moved to another one. */
void session_leave(struct sessions *s, struct client_session *session, uint32_t client_number,
                   int64_t now_ms);

static inline struct client_session *session_ref(struct client_session *session) {
    atomic_fetch_add(&session->refs, 1);
    return session;
}
void session_unref(struct client_session *session); /* takes NULL */

/* After the end of a session nothing cleans up what is done for it, so the caller must undo that. */
bool session_has_ended(struct sessions *s, struct client_session *session);

static inline bool session_is_of(const struct client_session *session, uint32_t client_number) {
    return atomic_load_explicit(&session->client_number, memory_order_relaxed) == client_number;
}

/* Ends sessions that have had no connection for too long. */
void sessions_sweep(struct sessions *s, int64_t now_ms);

/* Sessions with a connection, in the arena. ST_NO_MEMORY. */
MUST_USE enum status sessions_list(struct sessions *s, struct arena *a, struct session_info **out,
                                   uint32_t *count_out);
bool sessions_find(struct sessions *s, uint32_t client_number, struct session_info *out);
uint32_t sessions_connected(struct sessions *s);
#endif
