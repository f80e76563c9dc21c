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

#include "kafka/fetch_session.h"
#include "kafka/fetch_turn.h"
#include "kafka/fetch_window.h"
#include "kafka/login.h"
#include "kafka/request.h"

#define SESSION_NAME_BYTES 64
#define FRAME_PREFIX       4 /* bytes of the length at the beginning of each request and response (B-1) */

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
    struct login login;
    struct fetch_session fetch_session;
    struct fetch_turn fetch_turn;
    struct fetch_window fetch_window;
    char name[SESSION_NAME_BYTES]; /* client id of the first request, cut; terminated */
    bool ending;                   /* the server reads no more requests from this connection */
    _Atomic bool is_canceled;      /* by session_cancel; any thread reads it */
    bool leaving;                  /* the client sends no more requests */
    bool closing;                  /* a response that closes the connection was reached */
    bool will_close;               /* such a response waits; no later batch may pass its request (G-6) */
    bool overlaps;                 /* it has had several requests in flight */
    bool may_expect_logins;        /* librdkafka has only asked for ApiVersions, which listed no logins */
    const struct request *alone;   /* later requests wait until its response is written; NULL: none */
};

extern const struct conn_protocol session_protocol; /* for the listener */

/* The client's address, for logs. */
static inline const char *session_peer(const struct session *s) {
    return s->conn ? conn_peer(s->conn) : "gone";
}

/* Call this when a request has its outcome: sends every finished response at the head of the queue. */
void session_advance(struct session *s);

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

/* Logs a warning, once for each client id and reason, and then at debug level. */
void session_warn(struct session *s, const struct session_warning *w);

/* Cancels what the requests wait for. */
void session_cancel(struct session *s);

/* ---- request.c, for session.c ---- */

#define REQUEST_OWN_BYTES ((int64_t)5120) /* reserved for each request besides its frame */

/* Takes the frame over. NULL: no memory; the frame stays the caller's. */
struct request *request_new(struct session *s, struct frame *f, int64_t now_ms) MUST_USE;

/* Reads header and body, and calls the handler. */
void request_run(struct request *r);

/* After the response was written. */
void request_free(struct request *r);
#endif
