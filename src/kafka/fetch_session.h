/*
 * Fetch sessions (D2-5, KIP-227). The server keeps the partitions of a consumer, so that requests and
 * responses name only those that have changed. The handler sees a full request, and its full response is
 * shortened here.
 *
 * A connection has at most one session, which ends with it. All calls are made on the connection's loop.
 */
#ifndef KAFKA_FETCH_SESSION_H
#define KAFKA_FETCH_SESSION_H

#include "kafka/request.h"

#define FETCH_BY_ID_FROM             13    /* the first version of Fetch with topic ids instead of names */
#define FETCH_SESSION_PARTITIONS_MAX 65536 /* as many as a request can have (B-41) */
#define FETCH_SESSIONS_SHARE         8     /* all sessions together take at most 1/8 of the memory budget */

/* Zeroed: the connection has no session. */
struct fetch_session {
    int32_t id;                            /* 0: none */
    int32_t epoch;                         /* of the next request */
    bool has_ids;                          /* its topics have ids, not names */
    bool is_busy;                          /* a request uses the partitions */
    struct session_partitions *partitions; /* owned */
};

/*
 * Begin, continue or close the session, as the Fetch request asks. If the request uses the session, r->in has
 * all its partitions afterwards, each once, and *is_used_out is true. The caller must then call
 * fetch_session_reply for the response, and fetch_session_done when the request is freed.
 * False: the request has been answered with an error, or closed.
 */
MUST_USE bool fetch_session_begin(struct request *r, bool *is_used_out);

/* Respond with the partitions of `out` that have news. `out` has all of r->in, in order; it is changed. */
void fetch_session_reply(struct request *r, struct fetch_res *out);

void fetch_session_done(struct request *r);

/* When the connection has ended, and has no requests. */
void fetch_session_release(struct fetch_session *s, struct kafka *k);
#endif
