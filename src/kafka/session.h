/*
 * The requests of one connection, in the order in which they arrived.
 *
 *   frame -> request starts -> ... -> has its outcome -> all earlier requests are answered -> response is written -> request is freed
 *
 * Up to in_flight_max requests run at the same time. Then the connection is not read until the first of them is answered (B-5).
 *
 * librdkafka sends one Produce request for each partition, and does not wait for responses. Requests that stay
 * in the socket cannot join a write, so with admits_small_extras, only their memory limits Produce requests.
 * A second limit slows producers down: once the pipelined requests of all connections reach it, a
 * connection is read only while it has less than its share (B-62).
 */
#ifndef KAFKA_SESSION_H
#define KAFKA_SESSION_H

#include "base/log_window.h"
#include "base/logging.h"
#include "kafka/clients.h"
#include "kafka/fetch_session.h"
#include "kafka/fetch_turn.h"
#include "kafka/fetch_window.h"
#include "kafka/login.h"
#include "kafka/placement.h"
#include "kafka/request.h"

#define SESSION_NAME_BYTES 160 /* the ids of Kafka Streams are long, and differ at their end */
#define FRAME_PREFIX       4   /* bytes of the length at the beginning of each request and response (B-1) */

struct session {
    struct kafka *kafka;
    const struct kafka_listener *listener;
    struct loop_metrics *metrics; /* of its loop */
    struct conn *conn;            /* NULL after it has closed; the session is freed with its last request */
    uint64_t number;              /* request.connection */
    struct link requests;
    struct link link; /* in kafka_loop.sessions */
    int32_t in_flight;
    int64_t in_flight_bytes;     /* of the frames of these requests */
    int32_t pipelined_count;     /* of these requests, those in kafka.pipelined_bytes */
    bool is_producing;           /* the newest request is a Produce request */
    _Atomic int32_t stale_count; /* request_count_stale */
    _Atomic bool was_alone;      /* request_note_alone */
    _Atomic bool may_overlap;    /* request_assume_overlap */
    struct placement placement;
    struct frame *held; /* owned; the frame that starts after the move to placement.loop; NULL: none */
    struct login login;
    struct fetch_session fetch_session;
    struct fetch_turn fetch_turn;
    struct fetch_window fetch_window;
    char name[SESSION_NAME_BYTES];         /* client id of the first request, cut; terminated */
    char peer[CONN_ADDRESS_BYTES];         /* of conn_peer */
    char library[48], library_version[48]; /* from ApiVersions, cut; "": not known */
    struct client_entry *client;           /* of session_client */
    bool ending;                           /* the server reads no more requests from this connection */
    _Atomic bool is_canceled;              /* by session_cancel; any thread reads it */
    bool leaving;                          /* the client sends no more requests */
    bool closing;                          /* a response that closes the connection was reached */
    bool will_close;             /* such a response waits; no later batch may pass its request (G-6) */
    bool overlaps;               /* it has had several requests in flight */
    bool is_librdkafka;          /* or a client around it, by the name in ApiVersions */
    bool may_expect_logins;      /* librdkafka has only asked for ApiVersions, which listed no logins */
    const struct request *alone; /* later requests wait until its response is written; NULL: none */
};

extern const struct conn_protocol session_protocol; /* for the listener */

/* The client's address, for logs. */
static inline const char *session_peer(const struct session *s) {
    return s->peer;
}

/* Call this when a request has its outcome: sends every finished response at the head of the queue. */
void session_advance(struct session *s);

/* Cancels what the requests wait for. */
void session_cancel(struct session *s);

/* ---- session_report.c; on the connection's loop, or on that of a request that runs alone ---- */

/* Adds the connection to the table of clients, once. NULL: not authenticated yet, or no memory. */
struct client_entry *session_client(struct session *s);

/* Shows an error in the console. */
void session_note_error(struct session *s, const struct client_error *e);

/*
 * As log_window_pass, with the shares of B-71: a client gets one line in a window for each kind of error and
 * each subject, such as a topic. Both are from log_key.
 */
MUST_USE bool session_may_log(const struct session *s, struct log_window *w, struct str client_id,
                              uint32_t kind, uint32_t subject, int64_t *suppressed_out);

/* For a failed authentication: as log_limit_pass, but a client's first line for a reason need not wait. */
MUST_USE bool session_may_log_refusal(const struct session *s, struct log_limit *limit, const char *reason,
                                      int64_t *suppressed_out);

/* Why the connection closes. */
struct session_warning {
    const char *why;
    const char *setting; /* the one to raise; NULL: none */
    enum missing_feature missing;
    const char *api; /* NULL: not known */
    int16_t version;
    int64_t bytes;            /* size of the request */
    struct str asked, served; /* the client's choice, and the choices that it has; served empty: none */
};

/* Logs a warning, once a minute for each client and reason, and otherwise at debug level. */
void session_warn(struct session *s, const struct session_warning *w);

/* ---- request.c, for session.c ---- */

#define REQUEST_OWN_BYTES ((int64_t)5120) /* reserved for each request besides its frame */

/* Takes the frame over. NULL: no memory; the frame stays the caller's. */
MUST_USE struct request *request_new(struct session *s, struct frame *f, int64_t now_ms);

/* Reads header and body, and calls the handler. */
void request_run(struct request *r);

/* After the response was written. */
void request_free(struct request *r);
#endif
