/*
 * The open connections of the HTTP server. At a limit, a new connection replaces the one that has waited
 * longest for its client. So slow or idle clients cannot keep out a health check. Any thread.
 */
#ifndef HTTP_PLACES_H
#define HTTP_PLACES_H

#include <pthread.h>

#include "base/base.h"
#include "base/list.h"

#define PLACES_MAX            64
#define PLACES_OF_ADDRESS_MAX 16 /* so that one machine cannot use all threads */
#define PLACE_RANK_MAX        2  /* each rank has one more place of an address, and two more of all */
#define PLACE_PEER_BYTES      64

struct places {
    pthread_mutex_t lock; /* also for the fields of each place */
    struct link all;      /* struct place; the one that has waited longest comes first */
};

struct place;

void places_init(struct places *all);
void places_release(struct places *all); /* after the last place_leave */

/*
 * Adds a connection, and shuts down the socket of the one that it replaces.
 * fd    borrowed until place_leave
 * peer  its IP address
 * NULL: no memory, or all others are being answered. Then fd was shut down.
 */
MUST_USE struct place *place_take(struct places *all, int fd, const char *peer);

/*
 * A connection is not replaced between these two calls, while its page is written. False: the remaining
 * places are kept for a higher rank (http.h). Both take NULL, as place_leave.
 */
MUST_USE bool place_begin_answer(struct places *all, struct place *p, int rank);
void place_end_answer(struct places *all, struct place *p);

/* Before the socket is closed. Frees the place, and without TLS logs a client that sent other bytes than a request. */
void place_leave(struct places *all, struct place *p, bool has_tls);
#endif
