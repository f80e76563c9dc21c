/*
 * One Kafka request, from its decoded body to its response.
 *
 * The requests of a connection start in the order of arrival and may run at the same time (enum api_order); responses leave in that order (session.c, B-5). A handler gets a
 * request with a decoded body, starts operations, and ends it with exactly one of request_reply, request_no_reply and request_close, all on the request's
 * loop. That is the connection's loop. Most APIs run on another one if a request names thousands of things (kafka_settings.large_loop):
 *
 *   connection's loop   header -> all earlier requests are answered -+                      +-> response is written -+
 *   large_loop                                                       +-> decode -> handler -+                        +-> free
 */
#ifndef KAFKA_REQUEST_H
#define KAFKA_REQUEST_H

#include "backend/backend.h"
#include "base/arena.h"
#include "base/rbuf.h"
#include "kafka/api.h"
#include "kafka/failure.h"
#include "kafka/missing.h"
#include "kafka/server.h"
#include "net/conn.h"
#include "wire/kerr.h"

struct access_user;
struct fetch_turn;
struct fetch_window;
struct loop_metrics;
struct session;

enum request_state { REQUEST_RUNNING, REQUEST_ANSWERED, REQUEST_SILENT, REQUEST_CLOSES };

struct request {
    struct kafka *kafka;
    const struct kafka_listener *listener; /* clients learn no other address */
    uint64_t connection;                   /* a number that no other connection ever has; at least 1 */
    bool overlaps;                         /* the connection has had several requests in flight */
    struct loop *loop;                     /* of the handler */
    struct quota
        quota; /* counts the memory of the arena, of the response, and of other arenas that name it */
    struct arena arena; /* valid until the request is freed */
    const void *in;     /* the decoded body: use NAME_in(); its texts are in the frame */
    struct rbuf body;   /* what follows the header; after decoding: what is left over (ignored, B-40) */
    const struct api *api;
    int64_t arrived_ms; /* monotonic */
    int64_t started_us; /* clock_us */
    int64_t waited_us;  /* time since then that is not part of the duration in metrics */
    int16_t version;
    int32_t correlation_id;
    struct str client_id;
    const struct access_user *user; /* NULL: the server has no logins */
    struct op *parked; /* op_cancel ends this if the client leaves or the server stops; NULL: nothing */
    void (*on_turn)(struct request *r); /* of request_has_turn */
    void (*at_end)(struct request *r);  /* runs just before the memory is freed; may be NULL */
    void *state;                        /* the handler's, for at_end */
    struct failure_details failure;     /* the handler may set these before it responds */

    struct session *session; /* the rest is for session.c and request.c */
    struct loop *conn_loop;
    struct link link;
    struct frame *frame;
    struct conn_write write;
    int64_t frame_bytes;
    int64_t own_bytes;       /* of the request and of all that quota has counted */
    int64_t reserved_bytes;  /* in the memory budget; at least own_bytes */
    int64_t extra_bytes;     /* its part of kafka.extras_bytes */
    int64_t pipelined_bytes; /* its part of kafka.pipelined_bytes */
    bool over_budget;        /* quota has refused memory */
    bool is_bare;            /* a SASL token without a header, which is handled as SaslAuthenticate v0 */
    bool is_last;            /* the connection closes after the response */
    bool is_reported;        /* failures_report has reported a refusal */
    enum request_state outcome;
    enum request_state ended;     /* the outcome, until the connection's loop knows it */
    const char *close_reason;     /* with REQUEST_CLOSES */
    enum missing_feature missing; /* the feature for which the request is refused */
    struct op move;               /* from one loop to the other */
};

/* Responds with a struct of the API's response schema. The struct may be on the stack; what it points to must stay valid until at_end. */
void request_reply(struct request *r, const void *out);

/* The same at another version of the schema: ApiVersions answers unknown versions in version 0 (B-32). */
void request_reply_as(struct request *r, int16_t version, const void *out);

/* The same, and closes the connection afterwards. */
void request_reply_last(struct request *r, const void *out);

/* Ends without a response: Produce with acks=0. */
void request_no_reply(struct request *r);

/* Closes the connection after the responses to earlier requests. Logs the reason (B-14). */
void request_close(struct request *r, const char *why);
void request_close_version(struct request *r); /* the version is not served (B-33) */

/* False: the client is gone, or its connection closes before it can get this response. */
bool request_has_client(const struct request *r);

/* Whether the handler must stop waiting: the server stops, or the client sends no more requests. */
bool request_must_end(const struct request *r);

/* The same as a flag that any thread may read, for backend_call.waits_unless. Valid as long as the request. */
const _Atomic bool *request_end_flag(const struct request *r);

/*
 * For backend_append.client_has_left. The drain at a stop does not set it. Valid as long as the request, on the
 * connection's loop.
 */
const bool *request_left_flag(const struct request *r);

/* Whether all earlier requests of the connection were answered. False: on_turn runs after that. */
MUST_USE bool request_has_turn(struct request *r, void (*on_turn)(struct request *r));

/*
 * Gives the request ORDER_ALONE. Call it from the handler itself, before anything has taken effect.
 * False: earlier requests are open, and the handler is called again after them.
 */
MUST_USE bool request_go_alone(struct request *r);

/* The counters of the handler's loop (kafka/metrics.h). */
struct loop_metrics *request_metrics(const struct request *r);

int64_t request_rtt_us(const struct request *r); /* conn_rtt_us; 0 if the connection has closed */

/* Counts a response with metadata that may be outdated. Returns their number on the request's connection. */
int32_t request_count_stale(const struct request *r);

/* Notes for the connection whether this gateway is the only one (D4-32). Returns the note before. */
bool request_note_alone(const struct request *r, bool is_alone);

/* Sets `overlaps` in this request and the later ones of its connection, which may be on their way (G-36). */
void request_assume_overlap(struct request *r);

/* Of the request's connection; borrowed until the request is freed. */
struct fetch_turn *request_fetch_turn(const struct request *r);
struct fetch_window *request_fetch_window(const struct request *r);

/* The client's address without port, as Kafka shows it: "/127.0.0.1"; in the arena. */
struct str request_client_host(struct request *r);

/* Whether the backend is backend/stub, which has no topics (D1, D2, D4-8). */
bool request_has_stub(const struct request *r);

/* Takes the frame out of a request that waits for long; the caller frees it. Texts in r->in and the client id are then invalid. */
MUST_USE struct frame *request_detach_frame(struct request *r);

/* Reserves memory that the handler will need. False: there is none; the request is still open. */
MUST_USE bool request_reserve(struct request *r, int64_t bytes);

/*
 * Zeroed memory of the request. NULL: out of memory, and the request has been closed, so the handler returns. Later calls return NULL as well: after several
 * calls it is enough to check the last one.
 */
MUST_USE void *request_take(struct request *r, size_t count, size_t size);
#define request_array(r, type, count) ((type *)request_take((r), (size_t)(count), sizeof(type)))

#define API(key, name, min, max, listed, unserved, needs, ...)                         \
    void name##_handle(struct request *r);                                             \
    static inline const struct name##_req *name##_in(const struct request *r) {        \
        return r->in;                                                                  \
    }                                                                                  \
    static inline void name##_reply(struct request *r, const struct name##_res *out) { \
        request_reply(r, out);                                                         \
    }
#include "kafka/api.def"
#undef API
#endif
