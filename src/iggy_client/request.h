/* One request to Iggy, from its call to its response, through all retries. Use it only on its loop. */
#ifndef IGGY_CLIENT_REQUEST_H
#define IGGY_CLIENT_REQUEST_H

#include "base/arena.h"
#include "base/histogram.h"
#include "iggy/session.h"
#include "iggy_client/cluster.h"
#include "iggy_client/routing/routing.h"
#include "net/conn.h"
#include "net/timer.h"

/* A response has at most this size, and at most budget_largest of its session's budget. */
#define IGGY_RESPONSE_BYTES_MAX ((int64_t)256 * 1024 * 1024)

struct iggy_client;
struct iggy_connection;
struct iggy_writer;

/* Shared by all clients of a loop. Zeroed memory is valid. */
struct iggy_client_metrics {
    struct counter reconnects;
    struct histogram requests[IGGY_COMMANDS_COUNT]; /* from the call to the response; by place */
};

/* Codes that are no commands of Iggy. They end with ST_OK and without a payload. */
enum {
    IGGY_LOG_IN = 0x10000, /* no body: waits until the session is logged in */
    IGGY_LOCATE,        /* body iggy_get_partition_route_req: waits until the partition can be read (G-70) */
    IGGY_LOCATE_WRITER, /* the same body: waits until the partition has a primary */
};

/* The result of iggy_request.revise. */
enum iggy_revision {
    IGGY_UNCHANGED,
    IGGY_CHANGED,
    IGGY_WITHDRAWN, /* the request ends with ST_CANCELED, and is not sent */
};

/*
 * Embedded in the caller's struct. Zero it, set the first group of fields, start it (router.h), and release
 * it after op is done. The body and all that it refers to are borrowed until then.
 *
 * Refusals that may pass are repeated, at the right node. The writes of one session to one partition are sent
 * one at a time, in the order of the calls, and so are its changes of metadata. A write that may have been
 * executed is repeated only where the server recognizes it. A write that fails does not stop later ones, and
 * they pass a change of metadata that Iggy blocks (G-18).
 *
 * With protocol 0.12, Iggy refuses a write in doubt once a later one of its session and partition is stored
 * (G-72). A poll, a GetConsumerOffset and IGGY_LOCATE wait until their partition has replayed its log (G-70). A
 * FetchMessages does not wait: it ends with TRANSIENT_NOT_ACCEPTED and needs_locate.
 *
 * In a cluster with 0.12, a write that is not patient can end before its deadline if its primary stalls (G-73).
 *
 * The deadline ends the caller's wait, not the connection. A write that is under way outlasts its deadline
 * until the node's kernel has it or the connection is reset, so it is never delivered after a timeout (G-23).
 *
 * op.status  ST_OK             there is a response: see code. It can be the last of many refusals
 *            ST_UNAVAILABLE    no connection or no primary, or the protocol version has changed; not executed
 *            ST_TIMED_OUT      the deadline has passed, or the outcome is unknown; see may_have_landed
 *            ST_LOGIN_REFUSED  not executed
 *            ST_CANCELED       by op_cancel, or because the session was closed; see may_have_landed
 *            ST_UNSUPPORTED    the protocol version has no such command
 *            ST_INVALID, ST_TOO_BIG, ST_NO_MEMORY  it could not be encoded
 */
struct iggy_request {
    struct op op;        /* op_init'ed by the caller */
    int64_t deadline_ms; /* monotonic */

    /*
     * NULL, or called just before each try is written, unless an earlier one may have been executed. It may
     * change the body, the tail and this field, but not the partition. It must not start or cancel a request.
     */
    enum iggy_revision (*revise)(struct iggy_request *r);

    /*
     * 0.12: the partition as GetTopic has shown it. If it was created again, code is HISTORY_UNAVAILABLE.
     * Zeroed: the request gets the context of the present partition. FetchMessages has contexts in its body.
     */
    struct iggy_partition_context context;

    /* Zeroed, or those of the partition, for a read that must show each acknowledged write (G-74). */
    struct iggy_replicas replicas;
    bool is_patient;  /* wait for a primary until the deadline, not only for ROUTING_MOVE_MS */
    bool seeks_write; /* a poll for a write with an unknown result; G-47 says how long it waits */
    bool at_leader;   /* a read of metadata that no follower may answer; it waits as for a primary */
    bool for_offsets; /* a send or poll of committed offsets: it does not wait behind records */
    int32_t copy;     /* 0.11: only the nth node of the cluster, from 1, may answer this read; 0: any node */
    struct iggy_writer *writer;     /* a session of its own (router.h), or NULL */
    struct iggy_writer *substitute; /* NULL, or used if `writer` has no connection to the node of `copy` */
    const struct bytes *tail;       /* tail_count pieces that continue the last field of the body */
    int32_t tail_count;

    /* A response that is too large counts as lost. With this flag, payload is its first part (D2-80). */
    bool accepts_truncated;
    bool is_bulk; /* one of very many for one client, which later requests may overtake (B-74) */

    uint32_t code, version; /* out: Iggy's error code, 0: success; version: of the layouts */
    bool may_have_landed;   /* the server may have executed it */
    bool needs_locate;      /* a FetchMessages was not sent, because a partition may still replay its log */
    struct bytes payload;   /* of the response, in frame: valid until iggy_request_release */
    struct iggy_reply_header header;
    const struct iggy_command *command;
    struct frame *frame; /* owned */

    struct iggy_client *client; /* from here on the client's own */
    struct iggy_client
        *informed;    /* NULL, or another session: nodes must know this change before they answer it */
    uint32_t wanted;  /* the command's code */
    const void *in;   /* NULL: no body */
    int64_t began_us; /* clock_us */
    int64_t sent_us;  /* of the last try */
    struct routing_call routing;
    struct link link;                   /* in client->requests */
    struct link order_link;             /* of a write, in client->writes */
    bool is_behind;                     /* an earlier write has not ended */
    struct link waiting_link;           /* in connection->waiting */
    struct timer timer;                 /* always set, so that setting it cannot fail */
    struct iggy_connection *connection; /* that has `call`, or NULL */
    enum routing_action action;         /* of `call` */
    bool may_stall;                     /* routing_may_stall for that action */
    struct iggy_call call;
    struct conn_write write;  /* of `call`, which it borrows: the next step follows it */
    struct iggy_u128 sent_by; /* the client id of the last try, */
    uint64_t sent_number;     /* and its number */
    bool over;                /* outcome is final */
    enum status outcome;
};

/* Decodes the payload of a successful request. Texts and bytes point into the frame. As iggy_decode. */
MUST_USE enum status iggy_request_decode(const struct iggy_request *r, struct arena *a, void *out);

/* The offset of the first message of an answered SendMessages (D1-21). -1: the answer has no offset. */
int64_t iggy_request_base_offset(const struct iggy_request *r);

/* Whether the request is at the server, and no response on its connection is arriving or waits for memory. */
bool iggy_request_is_unanswered(const struct iggy_request *r);

/* Passes the frame to the caller, so that payload stays valid after the release. NULL: there is none. */
MUST_USE struct frame *iggy_request_take_frame(struct iggy_request *r);
void iggy_request_release(struct iggy_request *r); /* also zeroed or released */
#endif
