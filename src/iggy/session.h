/*
 * One connection of a client's session with Iggy, without its socket. The caller passes in received bytes and
 * the time, and gets frames to write and events. Allocates only for the bodies of logins, reads no clock. All
 * calls for one session must come from one thread at a time.
 *
 *   iggy_session_connected -> login -> list of nodes -> READY -> END: close the socket, and call
 *                          -> BindSession (0.12) ----->               iggy_session_disconnected
 *
 * Calls are sent once, in the order of iggy_session_call, and answered in any order. Bulk calls have their own
 * queue, which takes turns with the other. The caller decides whether and where to repeat a call.
 *
 * After each input, tick and iggy_session_call:
 *   while (iggy_session_next(s, &in, &event)) ..
 *   while ((call = iggy_session_output(s, now))) write call->head, then call->body
 *
 * The newest protocol version is tried first. A refusal says which versions the server accepts (Eviction 14), or that it could not read the login
 * (status 4, Eviction 15), which means 0.11. After END, `version` is the one for the next connection.
 */
#ifndef IGGY_SESSION_H
#define IGGY_SESSION_H

#include "base/list.h"
#include "base/rbuf.h"
#include "base/wbuf.h"
#include "iggy/commands.h"

/* Times in ms. Texts are borrowed while the session exists. */
struct iggy_session_config {
    struct str username, password;
    struct str token; /* if not empty: instead of those two */
    struct str sdk_name, sdk_version;
    int32_t in_flight_max; /* sent calls without a response */
    int64_t reply_ms;      /* of silence after a login, bind or ping; official clients: 30,000 */
    int64_t heartbeat_ms;  /* a ping after this time without a request, or without a response; 5,000 */
};

enum iggy_call_state {
    IGGY_CALL_IDLE, /* not in a session */
    IGGY_CALL_QUEUED,
    IGGY_CALL_SENT,
    IGGY_CALL_FAILED, /* its event is still to come */
};

/* One request. The caller fills in the fields above the line, and must not change the call or its body until its event. */
struct iggy_call {
    const struct iggy_command *command;
    struct wbuf body;                      /* as encoded for the session's version */
    struct iggy_partition_context context; /* 0.12: for sends, polls and offsets */
    uint64_t number; /* 0: the session sets a new one. Otherwise that of an earlier try in this session */
    bool is_bulk;    /* one of very many, which later calls may overtake */

    uint8_t head[IGGY_HEADER_BYTES]; /* what to write in front of body */
    enum iggy_call_state state;
    struct link link;
    int64_t sent_ms;
    bool was_sent;
};

enum iggy_phase {
    IGGY_OFFLINE,
    IGGY_LOGGING_IN,
    IGGY_BINDING,
    IGGY_LISTING, /* the nodes */
    IGGY_READY,
    IGGY_LOGGING_OUT,
    IGGY_ENDING, /* after END */
};

/* Why a connection ends. */
enum iggy_end {
    IGGY_END_BROKEN,  /* by the socket, or by bytes that are no response */
    IGGY_END_SILENT,  /* the server has sent nothing for too long */
    IGGY_END_VERSION, /* the server needs another version */
    IGGY_END_SESSION, /* the session has ended, so BindSession is impossible */
    IGGY_END_BUSY,    /* the login or BindSession got end_code; a later one may succeed */
    IGGY_END_REFUSED, /* the login got end_code; do not try again */
};

enum iggy_event_kind {
    IGGY_EVENT_READY,  /* calls are sent from now on. outcome.payload: the nodes; empty after BindSession */
    IGGY_EVENT_ANSWER, /* a response: outcome and header; call belongs to the caller again */
    IGGY_EVENT_FAILED, /* call has no response; if it was sent, the server may have executed it */
    IGGY_EVENT_END,    /* close the socket; session->end says why */
};

struct iggy_event {
    enum iggy_event_kind kind;
    struct iggy_call *call;
    struct iggy_outcome outcome; /* payload: points into the input */
    struct iggy_reply_header header;
};

#define IGGY_SESSION_CANCELS_MAX  64 /* deferred requests of one client at a server */
#define IGGY_SERVER_VERSION_BYTES 64

/* The result of a login. With 0.12, further connections to any node can use it. Zeroed: none. */
struct iggy_identity {
    struct iggy_u128 client, checksum_seed, cluster;
    struct iggy_secret secret;
    uint64_t session; /* 0: none */
    uint32_t user_id;
};

/* Shared by all connections of a session. Zeroed memory is valid. */
struct iggy_numbers {
    uint64_t last_request;
    uint64_t watermark; /* P12: the highest commit seen in a metadata reply */
};

struct iggy_session {
    const struct iggy_session_config *config;
    enum iggy_phase phase;
    uint32_t version;
    struct iggy_identity identity;
    bool repeats_login; /* set by the caller: a login uses the client id and the secret of `identity` */
    struct iggy_numbers *numbers;
    struct link queued, queued_bulk, sent, failed;
    bool was_bulk; /* the call that was sent last */
    int32_t in_flight;
    int32_t
        bulk_flight_max;  /* sent bulk calls without a response; the caller may change it. 0: no own limit */
    struct iggy_call own; /* login, bind, cluster metadata, ping or logout: one at a time */
    struct iggy_call cancel;
    uint64_t cancels[IGGY_SESSION_CANCELS_MAX]; /* numbers of calls to cancel at the server */
    int32_t cancels_count;
    int64_t last_sent_ms;
    int64_t heard_ms; /* of the first tick after the last response to an open call */
    bool has_heard;   /* since the last tick */
    bool end_due;     /* the event is still to come */
    enum iggy_end end;
    uint32_t end_code;
    uint32_t accepted_min, accepted_max; /* the protocols that the server's refusal names; 0: none */
    char server_version[IGGY_SERVER_VERSION_BYTES]; /* of this connection's login, cut to fit; "": none */
};

#define IGGY_SESSION_RANDOM_BYTES 64

/* Zeroed memory becomes a session that is offline. config and numbers are borrowed while it exists. */
void iggy_session_init(struct iggy_session *s, const struct iggy_session_config *config, uint32_t version,
                       struct iggy_numbers *numbers);

/* Calls that are left end without an event. */
void iggy_session_release(struct iggy_session *s);

/*
 * The socket is connected. Binds it to s->identity, if the caller has set one, and logs in otherwise.
 * random  unpredictable bytes, for client id, secret and request ids
 * ST_NO_MEMORY, ST_INVALID (a name, password or token that cannot be sent): close the connection
 */
MUST_USE enum status iggy_session_connected(struct iggy_session *s,
                                            const uint8_t random[IGGY_SESSION_RANDOM_BYTES], int64_t now_ms);

/* The socket is closed, and no frame will be written. Each call gets a FAILED event. */
void iggy_session_disconnected(struct iggy_session *s);

/* Ends the session at the server, for all its connections. END follows. The phase must be READY. */
void iggy_session_log_out(struct iggy_session *s);

/* Queues a call. It has no deadline: it ends with an ANSWER or a FAILED event, or is cancelled. */
void iggy_session_call(struct iggy_session *s, struct iggy_call *call);

/*
 * Ends a call without an event; a late response is dropped. 0.12: a deferred poll or a fetch is cancelled at the server too, at most 64 between two
 * rounds of output.
 */
void iggy_session_cancel(struct iggy_session *s, struct iggy_call *call);

/* A sent call ends without an event, and `heir`, which is zeroed, gets its response. */
void iggy_session_hand_over(struct iggy_call *call, struct iggy_call *heir);

/* The queued call that is sent next, if there is room for it now; else NULL. Its body may still be replaced. */
struct iggy_call *iggy_session_upcoming(const struct iggy_session *s);

/*
 * The next frame to write, in this order; NULL: none now. Copy the frames of &s->own and &s->cancel, which are valid until the next call of one of these
 * functions. A response can arrive before its request was written completely; the caller must notice that.
 */
MUST_USE struct iggy_call *iggy_session_output(struct iggy_session *s, int64_t now_ms);

/* The next event, from the frames in `in`, which moves on. False: none, read more. */
MUST_USE bool iggy_session_next(struct iggy_session *s, struct rbuf *in, struct iggy_event *out);

/* Handles silence and heartbeats. Returns when to call it again at the latest; INT64_MAX: no need. */
int64_t iggy_session_tick(struct iggy_session *s, int64_t now_ms);
#endif
