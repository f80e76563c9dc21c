/*
 * A session with Iggy for a thread that may block and is no event loop: each call returns when it is over. The
 * session has an event loop of its own, and is routed like all others (request.h).
 */
#ifndef IGGY_CLIENT_BLOCKING_H
#define IGGY_CLIENT_BLOCKING_H

#include "iggy_client/iggy_client.h"
#include "net/loop_call.h"

struct blocking {
    struct loop *loop;          /* owned, as the client; with settings.kept it is borrowed */
    struct iggy_client *client; /* used on its loop only */
    struct iggy_client_settings settings;
    struct op closed;
    struct iggy_request request; /* the last one, until the next */
    uint32_t code;
    const void *in;
    struct loop_call step; /* what runs next on the loop */
    enum status status;    /* of the last step */
    bool at_leader;        /* the caller may set it after blocking_open, for all requests (request.h) */
    bool hands_over;       /* the same: blocking_close calls iggy_client_hand_over */

    /* After blocking_connect. */
    uint32_t version;
    uint32_t user_id;
    struct iggy_u128 cluster;
    char failed[IGGY_FAILURE_BYTES]; /* why there is no connection; "": there is one */
};

/* settings: loop is filled in; texts are borrowed. Call blocking_close also after a failure. ST_NO_MEMORY */
MUST_USE enum status blocking_open(struct blocking *b, const struct iggy_client_settings *settings);

/*
 * Statuses as of a request. deadline_ms: monotonic, as below.
 * ST_LOGIN_REFUSED  the name or password is wrong
 * ST_REFUSED        the server refuses the login for another reason, such as the protocol
 * ST_INVALID        the server's certificate is not good
 */
MUST_USE enum status blocking_connect(struct blocking *b, int64_t deadline_ms);

/* One request; in: as iggy_client_call. It connects if need be. Afterwards b->request has the answer, or the reason why there is none. */
void blocking_call(struct blocking *b, uint32_t code, const void *in, int64_t deadline_ms);

/* Logs out, unless the session is kept or handed over. */
void blocking_close(struct blocking *b);
#endif
