/*
 * A socket that receives frames with a length prefix and sends responses.
 *
 *   head complete -> memory reserved, reading pauses while there is none -> body read -> on_frame
 *
 * Everything here runs on the connection's loop, except frame_free. Rules: B-1 to B-12.
 */
#ifndef NET_CONN_H
#define NET_CONN_H

#include "base/base.h"
#include "base/wbuf.h"
#include "net/op.h"

struct budget;
struct conn;
struct tls;

/* One request with its head: Kafka's length prefix, or an Iggy header. Owned by the receiver of on_frame. */
struct frame {
    uint8_t *data; /* writable, because base offsets are changed in place */
    uint32_t size_bytes;
    int64_t reserved_bytes; /* of the budget */
    struct budget *budget;
    uint32_t skipped_bytes; /* that followed size_bytes (conn_truncate_frames) */
};
void frame_free(struct frame *f); /* also returns the reservation; takes NULL. Any thread. */

enum conn_limit {
    CONN_TOO_LARGE,    /* frame_bytes has refused a head */
    CONN_SENDS_SLOWLY, /* the rest of a frame does not arrive */
    CONN_READS_SLOWLY  /* the client does not read its responses */
};

/* Why a connection was closed. */
enum conn_cause {
    CONN_CLIENT_CLOSED,
    CONN_IDLE_TIMEOUT,
    CONN_READ_TIMEOUT,
    CONN_WRITE_TIMEOUT,
    CONN_FRAME_REFUSED, /* the length of a request is not valid, or over the limit */
    CONN_REQUEST_REFUSED,
    CONN_TLS_FAILED,
    CONN_SHUTDOWN,
    CONN_NO_MEMORY,
    CONN_IO_ERROR,
    CONN_CAUSES
};
const char *conn_cause_name(enum conn_cause cause); /* "client_closed" */

struct conn_protocol {
    uint32_t head_bytes; /* 1 to 256; the length of the frame is in its first head_bytes */
    /*
     * A frame of at most this size gets all its memory at once. 0 for clients, which are not trusted (B-1).
     */
    uint32_t trusted_bytes_max;
    /* The size of a frame with its head; at most 0: not acceptable, and the connection closes. */
    int64_t (*frame_bytes)(const uint8_t *head, int64_t frame_bytes_max);
    void (*on_open)(struct conn *c);                   /* the first call; usually calls conn_set_user */
    void (*on_frame)(struct conn *c, struct frame *f); /* owns f */
    /* The first bytes of a connection, before they are parsed. This function may be NULL. */
    void (*on_first_bytes)(struct conn *c, struct bytes first);
    /* The connection is about to be closed for a limit. head: what was refused, or NULL. This function may be NULL. */
    void (*on_limit)(struct conn *c, enum conn_limit limit, const uint8_t *head);
    /* The client has closed its side while reading was paused. Its last requests may be unread. At most once, before on_reading_end. */
    void (*on_hangup)(struct conn *c);
    /* No more frames come: end of input, error, deadline or drain. Once, before on_closed. Responses can still be sent after the end of the input,
     * and in a drain. */
    void (*on_reading_end)(struct conn *c);
    /* the last call; all writes have completed, and c is freed afterwards */
    void (*on_closed)(struct conn *c);
};

struct conn_settings {
    int64_t frame_bytes_max; /* without the head; below 2 GiB */
    int64_t idle_ms;         /* for the next head while the connection is not busy (B-10) */
    int64_t read_ms;         /* without progress in a body; waiting for memory does not count (B-11) */
    int64_t write_ms;        /* without progress in the responses (B-12) */
    struct budget *budget;   /* memory of the frames; borrowed, must outlive them */
    struct budget *answers;  /* memory of the responses; borrowed; NULL: not counted */
    struct tls *tls;         /* borrowed; NULL: plain. The handshake, before on_open, has read_ms */
};

void conn_set_user(struct conn *c, void *user);
void *conn_user(const struct conn *c);
struct loop *conn_loop(const struct conn *c);

#define CONN_ADDRESS_BYTES 64
const char *conn_peer(const struct conn *c); /* "127.0.0.1:50123"; valid as long as c */

/* The address that the client has connected to; "?": unknown. One system call. */
void conn_local(const struct conn *c, char out[CONN_ADDRESS_BYTES]);

/*
 * The subject of the client's verified certificate, as Java prints it: "CN=alice,O=Example".
 * ST_NOT_FOUND: there is no certificate; ST_INVALID: the subject is too long, or not valid.
 */
#define CONN_SUBJECT_BYTES 1024
MUST_USE enum status conn_subject(const struct conn *c, char out[CONN_SUBJECT_BYTES]);

/* The kernel's smoothed round-trip time; 0: unknown. One system call. */
int64_t conn_rtt_us(const struct conn *c);

/* Whether requests wait for their responses. The idle deadline only runs while there are none. */
void conn_set_busy(struct conn *c, bool busy);

/* Other limits from now on; they are smaller before a login. */
void conn_set_idle_ms(struct conn *c, int64_t idle_ms);
void conn_set_frame_bytes_max(struct conn *c, int64_t bytes_max);

/*
 * From now on, a frame above frame_bytes_max or budget_largest does not close the connection. on_frame gets
 * the part that fits, and then the rest is skipped. The protocol's frame_bytes must stay below 4 GiB.
 */
void conn_truncate_frames(struct conn *c);

/*
 * After conn_pause, on_frame is not called, and no read or idle deadline runs. conn_resume never calls on_frame itself. A frame that was interrupted
 * by the pause gets its whole read_ms again.
 */
void conn_pause(struct conn *c);
void conn_resume(struct conn *c);
bool conn_is_paused(const struct conn *c);

/* One response. Embedded by its user, who fills out; the connection releases out before op.done runs. */
struct conn_write {
    /* After op_init. ST_OK: the kernel has all of it. ST_IO, ST_TIMED_OUT, ST_CANCELED: the response is lost. */
    struct op op;
    struct wbuf out;
    int32_t piece; /* progress; private to conn, as the next two */
    size_t piece_done;
    int64_t end_bytes; /* of the stream, once the kernel has all of it */
};

/* Queue a response. All responses of one loop iteration are sent with as few system calls as possible. */
void conn_write(struct conn *c, struct conn_write *w);

/* Grows while the peer's kernel acknowledges bytes. One system call. */
int64_t conn_arrived_bytes(const struct conn *c);

/* Whether a frame has begun to arrive, or waits for memory. */
bool conn_is_receiving(const struct conn *c);

/* Whether the peer's kernel has acknowledged this write; NULL: all writes. One system call. */
bool conn_has_delivered(const struct conn *c, const struct conn_write *w);

/*
 * Whether a close, or the end of the process, resets the connection. Otherwise the kernel keeps sending the
 * unacknowledged bytes for minutes.
 */
void conn_set_resets(const struct conn *c, bool resets);

/* Close at once. Queued responses complete with ST_CANCELED. on_closed is called later. May be repeated. */
void conn_close(struct conn *c);

/* For on_reading_end, if no request is open: conn_close, except in a drain, which chooses how to close. */
void conn_close_idle(struct conn *c);

/*
 * Send the queued responses and FIN, and discard input until the client's FIN or for write_ms. Closing with unread input would reset the connection,
 * and the client could lose the last response (B-60). No more frames come, and later responses complete with ST_CANCELED. May be repeated.
 */
void conn_close_gently(struct conn *c);
#endif
