/*
 * struct conn, for conn.c (life and deadlines), conn_read.c, conn_write.c, conn_tls.c, the listener and the connector.
 *
 * It uses uv_poll_t with recv and sendmsg instead of uv_tcp_t. So a body is read directly into its frame, the progress of a response is always known,
 * and one sendmsg sends several responses.
 */
#ifndef NET_CONN_IMPL_H
#define NET_CONN_IMPL_H

#include <uv.h>

#include "base/counter.h"
#include "net/budget.h"
#include "net/conn.h"
#include "net/timer.h"

/* The connections of one listener, or connector, on one loop. */
struct conn_home {
    struct loop *loop;
    const struct conn_protocol *protocol;
    const struct conn_settings *settings;
    void *user;
    struct link conns;                         /* struct conn by link */
    struct counter closed[CONN_CAUSES];        /* connections, by cause */
    struct counter reads_paused;               /* times that a frame waited for memory */
    void (*on_socket_close)(struct conn *c);   /* before the socket is closed; may be NULL */
    void (*on_conn_gone)(struct conn_home *h); /* after a connection was removed from conns */
    void (*on_conn_moved)(struct conn *c);     /* after conn_move has added a connection to conns */
    /* The TLS handshake has ended. Not ST_OK: the connection closes. NULL: on_open follows by itself. */
    void (*on_shaken)(struct conn *c, enum status st);
};

struct conn_tls;

/* What read_timer waits for. */
enum conn_deadline {
    CONN_NO_DEADLINE,
    CONN_IDLE,  /* the next head */
    CONN_READ,  /* the rest of a frame, or of the TLS handshake */
    CONN_LINGER /* the client's FIN after ours */
};

/* Progress of a frame, or of the responses. Only the time without progress is limited (B-11, B-12). */
struct conn_pace {
    int64_t bytes;      /* at the last check */
    int64_t mark_bytes; /* at the last progress */
    int64_t mark_ms;
};

struct conn {
    struct conn_home *home;
    struct link link; /* in home->conns */
    void *user;
    struct op life; /* runs the first and the last step on a loop */
    uv_poll_t poll;
    struct conn_tls *tls; /* owned; NULL: plain */
    int fd;
    int armed;         /* the events that poll waits for; perhaps more than needed, see conn_arm */
    bool handle_open;  /* poll is initialised, and its close callback has not run */
    bool opened;       /* on_open was called */
    bool closing;      /* the socket is closed */
    bool draining;     /* conn_drain was called */
    bool gentle;       /* conn_close_gently was called */
    bool fin_sent;     /* and all responses before it */
    bool written_late; /* a response was refused after the last step was posted */
    bool has_cause;    /* cause is set before the socket is closed */
    enum conn_cause cause;
    char peer[CONN_ADDRESS_BYTES];

    struct conn_home *next_home; /* during conn_move; otherwise NULL */
    void (*on_moved)(struct conn *c);

    bool busy;
    bool paused;
    bool was_paused;     /* since the last receive call into the scratch memory */
    bool has_input;      /* on_first_bytes was called */
    bool reading_ended;  /* no more frames */
    bool end_reported;   /* on_reading_end was called */
    bool peer_ended;     /* the client's FIN was read */
    bool hung_up;        /* on_hangup was called */
    bool truncates;      /* conn_truncate_frames was called */
    uint32_t skip_bytes; /* of the input after the frame */
    int64_t frame_bytes_max;
    struct frame *frame;                          /* that is being read; NULL: none */
    uint32_t frame_bytes, frame_have, frame_room; /* its memory grows from frame_room to frame_bytes */
    struct budget_wait wait;
    int64_t granted_bytes; /* reserved by wait for the next frame in stash */
    uint8_t *stash;        /* owned; input that is not parsed yet; NULL: none */
    uint32_t stash_at, stash_end;
    struct op resume; /* continues with the stash, or with the TLS handshake */
    int64_t idle_ms;
    enum conn_deadline deadline;
    int64_t deadline_ms;
    struct timer read_timer;
    struct conn_pace read_pace;

    struct link writes;   /* struct conn_write by op.link */
    struct op flush;      /* runs at the end of the loop's iteration */
    bool blocked;         /* the kernel's buffer is full: wait for UV_WRITABLE */
    int64_t write_due_ms; /* when write_pace is checked; 0: nothing is queued */
    struct timer write_timer;
    int64_t sent_bytes; /* that the kernel has accepted since the start */
    int64_t sent_ms;    /* when it has last accepted some */
    struct conn_pace write_pace;
};

/* The next step of a client's TLS handshake, now or from `resume` after the loop's next poll. */
void conn_shake_in_turn(struct conn *c);

/* Serve a connection that was accepted from peer. ST_NO_MEMORY: the caller still owns fd. Any thread. */
MUST_USE enum status conn_new(struct conn_home *home, int fd, const char *peer);

/*
 * The same in steps, for the connector. On the loop.
 * conn_make       NULL: no memory, and the caller still owns fd
 * conn_start      begins the TLS handshake. False: the connection closes without on_open
 * conn_open_soon  calls on_open later, also if the connection has been closed by then
 */
MUST_USE struct conn *conn_make(struct conn_home *home, int fd, const char *peer);
MUST_USE bool conn_start(struct conn *c);
void conn_open_soon(struct conn *c);

/* For listener_move. On its way, c is in the list of no home, so a drain does not find it. */
void conn_move(struct conn *c, struct conn_home *to, void (*on_moved)(struct conn *c));

/*
 * Read no more frames, and close when all responses are sent. A client may not have read its last response for
 * CONN_DRAIN_LINGER_MS, so within that time the close is gentle, and waits as long for the client (B-50).
 */
#define CONN_DRAIN_LINGER_MS ((int64_t)1000)
void conn_drain(struct conn *c);
void conn_drain_check(struct conn *c); /* after a step that may have been the last one */

/*
 * A transfer is checked at least every CONN_PACE_MS. Within patience_ms it must make CONN_PROGRESS_BYTES of progress, and between two checks
 * CONN_PACE_BYTES while other requests wait for memory. Both functions return the time of the next check; 0: the transfer is too slow.
 */
#define CONN_PACE_MS        ((int64_t)5000)
#define CONN_PACE_BYTES     ((int64_t)64 * 1024)
#define CONN_PROGRESS_BYTES ((int64_t)4 * 1024)
int64_t conn_pace_begin(struct conn_pace *p, int64_t bytes, int64_t now_ms, int64_t patience_ms);
int64_t conn_pace_check(struct conn_pace *p, int64_t bytes, int64_t now_ms, int64_t patience_ms,
                        bool memory_is_short);

/* Report that c is about to be closed for a limit. */
void conn_report_limit(struct conn *c, enum conn_limit limit, const uint8_t *head);

/* Close at once; queued responses complete with st. May be repeated. */
void conn_close_as(struct conn *c, enum status st);

/* Post the last step if c is closed and nothing refers to it. */
void conn_end_if_closed(struct conn *c);

/* Set the deadline that fits the state. A deadline of the same kind continues. */
void conn_deadline_update(struct conn *c);

/* t fires at due_ms or earlier, and must then set itself again. So moving a deadline to a later time costs nothing. */
void conn_timer_set(struct conn *c, struct timer *t, timer_fn *fire, int64_t due_ms);

/*
 * Let poll wait for the events that are needed now; seen: the events that it has just reported. An event that is no longer needed stays armed until
 * it happens, so a short pause costs no system call.
 */
void conn_arm(struct conn *c, int seen);

/* conn_read.c */
void conn_read_init(struct conn *c);
bool conn_reads(const struct conn *c); /* frames can be read now */
void conn_read(struct conn *c);        /* the socket is readable, and conn_reads */
void conn_read_more(struct conn *c);   /* with TLS: read what poll does not see */
void conn_discard(struct conn *c);     /* the socket is readable, and its input is not needed */
void conn_stop_reading(struct conn *c);
void conn_report_end(struct conn *c); /* call on_reading_end, once */

/* Why a handshake has failed, if the server has closed or reset the connection. */
#define TLS_SERVER_CLOSED "the server closed the connection; check that it uses TLS on this port"

/*
 * conn_tls.c. Without TLS the functions that do not need it return false, or do nothing.
 * conn_tls_new      name: of the server, if this side connects; NULL: this side accepts. ST_NO_MEMORY
 * conn_tls_shake    ST_AGAIN: continue when the socket is ready; ST_INVALID: the certificate is not valid; ST_IO. See conn_tls_failed for the reason
 * conn_tls_recv     as recv. Input can remain in OpenSSL if out was filled; conn_tls_has_more tells
 * conn_tls_send     as send. After EAGAIN, the next call must begin with the same bytes
 * conn_tls_say_end  sends close_notify if the kernel takes it now. Its loss does no harm, because frames have lengths
 */
MUST_USE enum status conn_tls_new(struct conn *c, const char *name);
void conn_tls_free(struct conn *c);
bool conn_tls_is_shaking(const struct conn *c);
bool conn_tls_has_sent(const struct conn *c);
bool conn_tls_wants_write(const struct conn *c);
bool conn_tls_has_more(const struct conn *c);
const char *conn_tls_failed(const struct conn *c);
MUST_USE enum status conn_tls_shake(struct conn *c);
MUST_USE ssize_t conn_tls_recv(struct conn *c, void *out, size_t len);
MUST_USE ssize_t conn_tls_send(struct conn *c, const void *data, size_t len);
void conn_tls_say_end(struct conn *c);

/* conn_write.c */
void conn_write_init(struct conn *c);
void conn_flush(struct conn *c);
void conn_drop_writes(struct conn *c, enum status st);
#endif
