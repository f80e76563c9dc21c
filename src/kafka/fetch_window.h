/*
 * The size of the responses of one connection if each Fetch costs a long round trip: to the backend's storage
 * (D2-56), or to a client behind a proxy (D2-92). A response then has what the consumer takes in several
 * round trips: the window. The measured rate keeps it small for a slow consumer, and on a slow link.
 *
 * The kernel measures only the round trip to a proxy. But no *pause*, the time from a response to the request
 * that had to wait for it, is shorter than the round trip to the client. A pause between two Fetches also has
 * the consumer's work, so a slow consumer nearby would look distant. Two things make that rare:
 *
 * - The pause after ApiVersions has no such work. A connection without that pause counts as near.
 * - A large response lengthens the next pause, which would confirm an error. So some responses get no window.
 *
 * A nearby consumer that pauses after ApiVersions and before every Fetch cannot be told from a distant one. It
 * keeps its window, within the limits by its rate and by FETCH_WINDOWS_BYTES_MAX.
 *
 * No I/O, no clock and no allocation. A window belongs to the loop of its connection. Times are monotonic.
 */
#ifndef KAFKA_FETCH_WINDOW_H
#define KAFKA_FETCH_WINDOW_H

#include "backend/backend.h"

/* A window only counts as far as all responses of the server together stay below this size. */
#define FETCH_WINDOWS_BYTES_MAX ((int64_t)48 << 20)

/* Zeroed: there was no response. */
struct fetch_window {
    int64_t bytes;
    int64_t greeted_us;  /* of the response to ApiVersions, until the next request; otherwise 0 */
    int64_t answered_us; /* of the last response to a Fetch */
    int64_t pause_us;    /* the shortest one; 0: none is known */
    int64_t responses_count;
    bool is_probe; /* the next response gets no window */
};

/* After a response to ApiVersions. */
void fetch_window_greet(struct fetch_window *window, int64_t now_us);

/* When any request of the connection arrives. */
void fetch_window_on_request(struct fetch_window *window, bool is_fetch, int64_t now_us);

/*
 * How much the next read may have; it can be 0.
 * others_bytes  what the other Fetches of the server have reserved, or have not sent yet
 */
int64_t fetch_window_bytes(const struct fetch_window *window, const struct backend_read *read,
                           int64_t others_bytes);

/* Updates the window after a response. bytes: its records, before compression. */
void fetch_window_end(struct fetch_window *window, int64_t bytes, struct backend_distance distance,
                      int64_t now_us);
#endif
