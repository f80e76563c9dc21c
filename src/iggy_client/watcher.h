/*
 * Asks each node of a cluster for the list of nodes, or pings a single server, once a second, on a connection
 * that has no other use. This shows a new leader, a lost quorum, and nodes that hang, stop, lose their peers or
 * return. While Iggy refuses the gateway's password, it also repeats a login, to find the end of that (G-61).
 * A cluster has at most one watcher. Use it only on its loop.
 */
#ifndef IGGY_CLIENT_WATCHER_H
#define IGGY_CLIENT_WATCHER_H

#include "iggy_client/iggy_client.h"

struct iggy_watcher;

/* settings: of its sessions. Starts when the loop runs; may be called before. ST_NO_MEMORY. */
MUST_USE enum status iggy_watcher_new(const struct iggy_client_settings *settings, struct iggy_watcher **out);

/* Closes its sessions, and then completes done. */
void iggy_watcher_stop(struct iggy_watcher *w, struct op *done);
void iggy_watcher_free(struct iggy_watcher *w); /* after the loop has stopped; takes NULL */
#endif
