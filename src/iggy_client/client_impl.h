/*
 * What the files of this folder share. From top to bottom:
 *
 *   router.c blocking.c   the sessions of a loop; one session for a thread that may block
 *   watcher.c             checks each node
 *   kept_sessions.c       the sessions of checks of passwords, between two checks
 *   iggy_client.c         a session
 *   request.c targets.c   carry out the steps of routing/; the partition that a request is for
 *   overdue.c             a request that was sent, and has no response in time
 *   connection.c          one socket of a session
 *   password.c            the gateway's password, and whether Iggy accepts it
 *   cluster.c routing/    the decisions, shared by all threads
 *   round_trip.c          the distance of a node
 */
#ifndef IGGY_CLIENT_CLIENT_IMPL_H
#define IGGY_CLIENT_CLIENT_IMPL_H

#include <pthread.h>

#include "iggy_client/iggy_client.h"
#include "iggy_client/password.h"
#include "iggy_client/round_trip.h"
#include "net/connect.h"
#include "net/known_host.h"
#include "net/work.h"

#define CLIENT_WRITE_BUCKETS 64

struct own_password {
    iggy_password_read_fn *read; /* set once, as path */
    const char *path;
    char text[IGGY_OWN_PASSWORD_BYTES]; /* of the last read */
    uint32_t generation;                /* how often text has changed */
    bool is_followed, is_reading, is_refused;
    struct work work;
};

/* Between iggy_client_hand_over and the watcher's first client. Zeroed: none. */
struct handed_session {
    struct iggy_identity identity;
    struct iggy_numbers numbers;
    uint32_t history;
};

struct iggy_cluster {
    struct tls *tls;
    const char *tls_name;
    pthread_mutex_t lock; /* protects the next seven */
    struct handed_session handed;
    struct own_password password;
    struct routing routing;
    struct round_trip round_trips[ROUTING_NODES_MAX];
    char failure[IGGY_FAILURE_BYTES];
    int32_t unusable_count;                                             /* nodes of the last list */
    char server_versions[ROUTING_NODES_MAX][IGGY_SERVER_VERSION_BYTES]; /* of each node's last login */
    _Atomic int64_t troubled_ms, restored_ms, round_trip_us;
    _Atomic bool is_own_listener;
    _Atomic bool moved[4096]; /* moved.h; by target_key */
    struct known_host hosts[ROUTING_NODES_MAX];
    char addresses[];
};

/* From the attempt to connect until the socket is closed. */
struct iggy_connection {
    struct iggy_client *client;
    struct routing_attempt attempt;
    struct connector *connector;
    struct connect connect;
    struct conn *conn; /* NULL: not yet, or no longer */
    struct iggy_session session;
    struct link waiting;          /* iggy_request.waiting_link: they continue when it is ready or closed */
    uint32_t password_generation; /* of its login */
    bool was_ready;
    bool speaks_http;                  /* by the first bytes of the server */
    bool is_outdated;                  /* its node has a new epoch */
    bool leaving;                      /* it is being closed */
    int64_t close_ms;                  /* the deadline of its logout */
    int64_t arrived_bytes, sampled_ms; /* conn_arrived_bytes, and when it was read */
    int64_t progress_ms;               /* when it had last grown */
    struct op pump;                    /* hook at the end of the loop's iteration */
    struct timer timer;                /* always set, so that setting it cannot fail */
    struct op gone;
};

struct iggy_client {
    struct iggy_client_settings settings;
    struct iggy_session_config config;
    bool is_own_user;                       /* password.h applies to it */
    char password[IGGY_OWN_PASSWORD_BYTES]; /* for config, after a change */
    struct iggy_identity identity;          /* of the last login */
    uint32_t history;                       /* that of the routing at that login */
    int64_t unbound_ms;                     /* since then the server has refused to bind it; 0: it has not */
    struct iggy_numbers numbers;
    uint32_t next_version; /* that a server has asked for; 0: the cluster's */

    struct iggy_identity repeated; /* of a kept session, without its number; zeroed: none */
    bool repeats_login;            /* the next login uses `repeated` */
    bool is_kept;                  /* by kept_sessions.c: it has no name and password, and never logs in */

    struct iggy_connection *connections[ROUTING_NODES_MAX]; /* owned; by node */
    int32_t connections_count;
    uint64_t ready, ever_ready; /* a bit for each node */

    struct link requests;
    struct link writes[CLIENT_WRITE_BUCKETS]; /* by routing.key, in the order of the calls */
    int32_t requests_count;

    int64_t paused_ms;           /* until then it begins no connection */
    int64_t refused_ms;          /* until then the login counts as refused */
    uint32_t refusal;            /* its code; 0: the name or password has a length that cannot be sent */
    uint32_t refused_generation; /* of the password of that login */
    bool distrusts;              /* the last attempt has failed because of the server's certificate */
    char failure[IGGY_FAILURE_BYTES];

    struct op *closed; /* the caller's; NULL: the client is not being closed */
    struct op gone;
};

/* ---- cluster.c ---- */

static inline struct routing *cluster_lock(struct iggy_cluster *c) {
    pthread_mutex_lock(&c->lock);
    return &c->routing;
}

static inline void cluster_unlock(struct iggy_cluster *c) {
    pthread_mutex_unlock(&c->lock);
}

struct iggy_address cluster_address(struct iggy_cluster *c, int32_t node);

/* A login at a node has named the server's version. Logs each version once, and warns of an upgrade. */
void cluster_take_server_version(struct iggy_cluster *c, int32_t node, const char *version,
                                 const char *protocol);

/* The response of a node to GetClusterMetadata. False: it is empty or malformed. */
bool cluster_take_nodes(struct iggy_cluster *c, int32_t node, uint32_t version, struct bytes payload,
                        int64_t now_ms);

/* ---- password.c ---- */

/* Whether the name or password was wrong. Other refusals are problems of the server. */
bool refusal_is_about_credentials(uint32_t code);

/* The result of a connection's login. */
void password_on_refusal(const struct iggy_connection *k, uint32_t code);
void password_on_success(const struct iggy_connection *k);

enum refusal_state {
    REFUSAL_NONE,    /* the client may log in */
    REFUSAL_PENDING, /* its requests wait, because the password file is being read */
    REFUSAL_FINAL,   /* its requests fail */
};

/* What follows from the client's last refused login. */
enum refusal_state client_refusal(const struct iggy_client *c, int64_t now_ms);

/* ---- kept_sessions.c; on its loop ---- */

struct loop *kept_sessions_loop(const struct kept_sessions *s); /* any thread */

/* For a new client: its login repeats the identity that is kept for its name, if there is one. */
void kept_sessions_prepare(struct kept_sessions *s, struct iggy_client *c);

/* Takes ownership of a client whose caller has finished. False: it is not kept, and the caller closes it. */
MUST_USE bool kept_sessions_take(struct kept_sessions *s, struct iggy_client *c);

/* ---- iggy_client.c ---- */

/*
 * The connection to a node, which is begun if necessary. While a login elsewhere is young, it is the
 * connection of that login. NULL: no connection may be begun now, or no memory.
 */
struct iggy_connection *client_connection(struct iggy_client *c, int32_t node);

/* Drops all connections, so that iggy_client_close does not end the session. */
void client_disconnect(struct iggy_client *c);

/* Posts the last step when the client is being closed and nothing of it is left. */
void client_check_gone(struct iggy_client *c);

/* ---- connection.c ---- */

/* Begins a connection, and enters it in c->connections. ST_NO_MEMORY. */
MUST_USE enum status connection_start(struct iggy_client *c, const struct routing_attempt *attempt,
                                      uint32_t version);

bool connection_is_ready(const struct iggy_connection *k);

/* Lets the connection handle what is due, at the end of this iteration. */
void connection_wake(struct iggy_connection *k);

/* All three end with the connection freed, never inside the call. A logout needs one that is ready. */
void connection_drop(struct iggy_connection *k);
void connection_give_up(struct iggy_connection *k); /* a drop because of silence */
void connection_log_out(struct iggy_connection *k);

/* ---- request.c ---- */

/* Takes the next step of a request that no connection has. */
void request_continue(struct iggy_request *r);

/* Starts the op, and enters the request in its client. False: no memory, and it has ended. */
MUST_USE bool request_start(struct iggy_client *c, struct iggy_request *r);
void request_set_timer(struct iggy_request *r, int64_t due_ms);

/* Before a request's call is written. False: it is withdrawn or cannot be encoded, and has left the session. */
MUST_USE bool request_on_upcoming(struct iggy_call *call);

/* The session's events. f: goes to the request if its response is in it; then it is NULL. */
void request_on_answer(const struct iggy_event *e, struct frame **f);
void request_on_failed(const struct iggy_event *e);
void request_on_written(struct op *op); /* of iggy_request.write */

/* ---- overdue.c ---- */

/* The timer of a request that a connection has. */
void request_on_overdue(struct iggy_request *r);

/* Whether it only holds the place of a write whose caller has stopped waiting. */
bool request_is_abandoned(const struct iggy_request *r);

/* ---- targets.c ---- */

/* The partition of a request, or the first one of a FetchMessages. False: it names none. */
MUST_USE bool target_of(uint32_t code, const void *in, struct iggy_get_partition_route_req *out);

static inline bool target_is_located(uint32_t code) {
    return code == IGGY_LOCATE || code == IGGY_LOCATE_WRITER;
}

/* Whether each partition of a FetchMessages has replayed its log at the request's node. With the lock. */
bool targets_have_replayed(const struct routing *routing, const struct iggy_request *r);

/* For routing_call.key. */
uint64_t target_key(const struct iggy_get_partition_route_req *target);

/* Fills in r->routing from the request. ST_INVALID: it lacks its partition, or a context in its body. */
MUST_USE enum status target_describe(struct iggy_request *r);
#endif
