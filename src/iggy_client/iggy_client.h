/*
 * One session with Iggy, with a connection to each node that its requests need. With 0.12 the first
 * connection logs in, and the others continue that session. With 0.11 each one logs in. Use a client only on
 * its loop.
 */
#ifndef IGGY_CLIENT_IGGY_CLIENT_H
#define IGGY_CLIENT_IGGY_CLIENT_H

#include "iggy_client/request.h"

struct kept_sessions;

/* Everything is borrowed until the client is closed. */
struct iggy_client_settings {
    struct loop *loop;
    struct iggy_cluster *cluster;
    const char *username, *password;
    int32_t in_flight_max;               /* requests without a response, on each connection */
    int32_t bulk_flight_max;             /* the same for those with is_bulk; 0: by the round trip (B-74) */
    struct budget *budget;               /* memory for responses */
    struct iggy_client_metrics *metrics; /* may be NULL */
    bool quiet;                          /* do not log failures: the caller does */
    bool watches;                        /* it is a session of the watcher */
    enum login_rank rank; /* with LOGIN_CHECK, a close during the login is a refusal, not an outage */

    /* With LOGIN_SPARE: the client that takes the requests for which this one has no connection. */
    struct iggy_client *shared;

    /* NULL, or with LOGIN_CHECK and blocking_open: these keep the session for the next check (kept_sessions.h). */
    struct kept_sessions *kept;
};

/* Does not connect yet. ST_NO_MEMORY. */
MUST_USE enum status iggy_client_new(const struct iggy_client_settings *settings, struct iggy_client **out);

/* Ends all requests with ST_CANCELED, and logs out, within 2 s. The client is freed when done runs. */
void iggy_client_close(struct iggy_client *c, struct op *done);

/*
 * Call it just before iggy_client_close, for a client of the gateway's own user. With protocol 0.12 the session
 * then does not end, and the watcher continues it (G-3).
 */
void iggy_client_hand_over(struct iggy_client *c);

/* Starts a request. code: enum iggy_command_code. in: the struct of the command's request; NULL: no body. */
void iggy_client_call(struct iggy_client *c, struct iggy_request *r, uint32_t code, const void *in);
#endif
