/*
 * The size of the responses of one connection if the backend's storage is far away (D2-3). Each read then
 * costs a round trip, so a response has what the consumer takes in a time that the backend names: the
 * window. The measured rate keeps it small for a slow consumer, and on a slow link.
 *
 * No I/O, no clock and no allocation. A window belongs to the loop that runs its connection's Fetch.
 */
#ifndef KAFKA_FETCH_WINDOW_H
#define KAFKA_FETCH_WINDOW_H

#include "backend/backend.h"

/* A window only counts as far as all responses of the server together stay below this size. */
#define FETCH_WINDOWS_BYTES_MAX ((int64_t)48 << 20)

/* Zeroed: there was no response. */
struct fetch_window {
    int64_t bytes;
    int64_t answered_us; /* monotonic */
};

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
