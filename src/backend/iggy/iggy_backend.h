/*
 * The bridge: an Iggy server or cluster behind the backend interface. Each Kafka record is one Iggy message at the same offset (docs/internals/MAPPING.md).
 * Each event loop has its own connections, topic metadata and producers. Iggy 0.11 and 0.12 are supported.
 */
#ifndef BACKEND_IGGY_IGGY_BACKEND_H
#define BACKEND_IGGY_IGGY_BACKEND_H

#include "backend/backend.h"
#include "backend/iggy/core/backend_settings.h"

/*
 * Connect, log in and check the default stream, before any client can connect. Blocks, at most for start_ms while the server does not answer.
 * Copies texts.
 * reason_out  on failure: one sentence with the address and the cause, never the password
 * ST_LOGIN_REFUSED; ST_UNAVAILABLE; ST_TIMED_OUT; ST_REFUSED: the server's version; ST_INVALID: its certificate, or the topic map; ST_DENIED: the user may not
 * create the stream; ST_CANCELED: start_pause has ended the start; ST_NO_MEMORY
 */
MUST_USE enum status iggy_backend_new(const struct iggy_backend_settings *settings, struct backend **out,
                                      char reason_out[512]);

/* With the login and the topic map that the start has chosen. Valid as long as the backend. */
const struct iggy_backend_settings *iggy_backend_chosen(const struct backend *b);

const char *iggy_backend_cluster_id(const struct backend *b); /* valid as long as the backend */

/*
 * Read the stored settings of topics. Call it once, while the loops run and before clients can connect.
 * Blocks for at most 5 s. After a failure, which is logged, the requests of clients repeat the read.
 */
void iggy_backend_load_settings(struct backend *b);

/* Begin to count the default stream's topics (D6-23), and to watch replicas (D4-31). Once, while the loops run. */
void iggy_backend_watch_stream(struct backend *b);

/*
 * With has_cluster_log: enter the list of gateways. Call it once, while the loops run and before clients can
 * connect. Blocks, at most for start_ms. Slots are taken over afterwards. Copies membership.
 * reason_out  on failure, except with ST_CANCELED: one sentence
 * ST_REFUSED: the node id is in use, a permission is missing, or the list is unreadable; ST_TIMED_OUT;
 * ST_CANCELED; ST_INVALID: the listeners do not fit into a record; ST_NO_MEMORY
 */
MUST_USE enum status iggy_backend_join(struct backend *b, const struct iggy_membership *membership,
                                       char reason_out[512]);

/* With has_cluster_log: whether that log was deleted, so the gateway needs a restart (G-63). Any thread. */
bool iggy_backend_has_lost_log(struct backend *b);

/*
 * Once after a successful join: release all slots and leave the list. Blocks for at most 4 s; 21 s while the
 * last gateway flushes the mirror of offsets.
 */
void iggy_backend_leave(struct backend *b);

/* Log out and close all connections, within 5 s. Call it while the loops run, after the listener has drained. Blocks. */
void iggy_backend_stop(struct backend *b);
void iggy_backend_free(struct backend *b); /* after the loops have stopped; takes NULL */
#endif
