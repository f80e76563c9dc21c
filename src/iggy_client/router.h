/*
 * The way of a loop to Iggy. The caller names a command and its body. The router chooses the session by the
 * kind of work, so that lookups, records, waiting reads and committed offsets do not delay each other. The
 * node, the context and all retries follow from the body (request.h). Use a router only on its loop.
 */
#ifndef IGGY_CLIENT_ROUTER_H
#define IGGY_CLIENT_ROUTER_H

#include "iggy_client/request.h"

struct iggy_router;

/* Everything is borrowed until the router is freed. */
struct iggy_router_settings {
    struct loop *loop;
    struct iggy_cluster *cluster;
    const char *username, *password;
    struct budget *records; /* memory for polled and fetched messages */
    struct budget *answers; /* for all other responses, which must not wait for records */
    struct iggy_client_metrics *metrics;
};

/* Connects to nothing. May be called before the loop runs, as the next function. ST_NO_MEMORY. */
MUST_USE enum status iggy_router_new(const struct iggy_router_settings *settings, struct iggy_router **out);

/* This router also checks the nodes (watcher.h). For one router only. ST_NO_MEMORY. */
MUST_USE enum status iggy_router_watch(struct iggy_router *router);

/*
 * Ends all requests with ST_CANCELED and logs out. Later requests end with ST_UNAVAILABLE. done completes
 * when the caller has closed its writers, too.
 */
void iggy_router_stop(struct iggy_router *router, struct op *done);
void iggy_router_free(struct iggy_router *router); /* after the loop has stopped; takes NULL */

/*
 * Starts a request. code: enum iggy_command_code, or one of request.h. in: the struct of the command's
 * request; NULL: no body. op_cancel ends it at once, or when a frame that is being written is complete.
 */
void iggy_router_call(struct iggy_router *router, struct iggy_request *r, uint32_t code, const void *in);

/* ---- sessions for one producer ---- */

/*
 * Iggy takes one write at a time from each session for a partition. Requests with their own writer do not
 * wait for those of others. It logs in with its first request. NULL: no memory, or the router has stopped.
 */
MUST_USE struct iggy_writer *iggy_writer_new(struct iggy_router *router);

/* The same for requests on which a lease depends. Its logins do not wait for those of other sessions. */
MUST_USE struct iggy_writer *iggy_writer_new_urgent(struct iggy_router *router);

/*
 * The same for polls. Each connection has at most in_flight_max requests without a response, and of these at
 * most bulk_flight_max with is_bulk. The others wait in the session.
 */
MUST_USE struct iggy_writer *iggy_writer_new_limited(struct iggy_router *router, int32_t in_flight_max,
                                                     int32_t bulk_flight_max);

/*
 * The same, but no request waits for its login: without a connection, the request goes through `shared`. So
 * start a write only after the last one to that partition has ended. A request that went through
 * `shared` ends only with that session, which must be closed after this one.
 */
MUST_USE struct iggy_writer *iggy_writer_new_spare(struct iggy_writer *shared);

/* Whether it has a session with Iggy, and no request, not even one that its caller has abandoned. */
bool iggy_writer_has_idle_session(const struct iggy_writer *w);

/* Ends its requests with ST_CANCELED, logs out, and frees it. Takes NULL. */
void iggy_writer_close(struct iggy_writer *w);

/* How many deletions of topics and groups can be under way at once. Further ones wait for them. */
int32_t iggy_router_deletions_max(const struct iggy_router *router);

/* ---- reads ---- */

/*
 * A FetchMessages goes to the primary of its first partition. Put only partitions with the same result of
 * this function into one. Negative: the primary is unknown or down, or may still replay the partition's log
 * (G-70). IGGY_LOCATE waits for that.
 */
int32_t iggy_router_primary(struct iggy_router *router, const struct iggy_get_partition_route_req *partition);

/* For writes, which Iggy itself refuses during a replay. False: IGGY_LOCATE_WRITER looks for the primary. */
bool iggy_router_has_primary(struct iggy_router *router,
                             const struct iggy_get_partition_route_req *partition);

/*
 * Since when the partition is known to have replayed its log; monotonic. Its counters in a response to an earlier
 * request may be too low. INT64_MAX: it is not known. 0: with protocol 0.11.
 */
int64_t iggy_router_replayed_ms(struct iggy_router *router,
                                const struct iggy_get_partition_route_req *partition);

/*
 * The FetchMessages r has ended with this code for a partition: in its section, or as a whole, which counts
 * for each one. True: the primary may have moved, so locate the partition and ask again.
 */
bool iggy_router_refused(struct iggy_router *router, const struct iggy_request *r,
                         const struct iggy_get_partition_route_req *partition, uint32_t code);

/* The poll r has shown this end, which is below the known one. If that lasts, reads go to another node. */
void iggy_router_late_copy(struct iggy_router *router, const struct iggy_request *r, int64_t end);

/* Whether another FetchMessages with a wait would be sent at once. Iggy limits their number. */
bool iggy_router_may_wait(const struct iggy_router *router);

/* The reads without a wait that a new one of this topic would follow; INT32_MAX: there is no connection. */
int32_t iggy_router_reads_count(const struct iggy_router *router, struct str stream, struct str topic);
#endif
