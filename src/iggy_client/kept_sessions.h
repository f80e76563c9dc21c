/*
 * The sessions that checks of passwords have opened (G-3). Iggy 0.10 writes to each partition after the end of
 * a session, but a login that repeats a client id and its secret gets the earlier session. So after a check, its
 * connection stays open and sends pings, and the next check of that name repeats the identity.
 *
 * Each check is a login on a new connection, and Iggy verifies its password. No password is kept, and a kept
 * connection carries no request. Nothing is kept before protocol 0.12.2, or in front of this program's own listener,
 * where the end of a session costs nothing.
 *
 * To use it, set iggy_client_settings.kept for blocking_open.
 */
#ifndef IGGY_CLIENT_KEPT_SESSIONS_H
#define IGGY_CLIENT_KEPT_SESSIONS_H

#include "base/base.h"

struct kept_sessions;

/* Starts a thread with an event loop, on which the checks run too. ST_NO_MEMORY, ST_IO. */
MUST_USE enum status kept_sessions_new(struct kept_sessions **out);

/*
 * Logs out of all sessions, and blocks for up to 2 s. Call it after the last check has closed, and before the
 * cluster and the budget of the checks are freed. Takes NULL.
 */
void kept_sessions_free(struct kept_sessions *s);
#endif
