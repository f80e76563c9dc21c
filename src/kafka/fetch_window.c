#include "kafka/fetch_window.h"

#include <sys/param.h>

/* From a response to the next window. A response from a cache does not show how fast the link is. */
#define GROWTH_MAX 8

#define DISTANT_US    20000 /* a shorter pause can be that of a nearby client on a busy machine */
#define WINDOW_PAUSES 16
#define WINDOW_US_MAX 700000

/*
 * A probe costs a distant client one round trip. The first ones come early, because a new Java process is slow
 * at its handshake: the responses 4, 8 and 16, and then every 16th.
 */
#define PROBE_FIRST    4
#define PROBE_INTERVAL 16

void fetch_window_greet(struct fetch_window *window, int64_t now_us) {
    /* Later, ApiVersions is a ping, and the next request need not wait for its response. */
    if (window->pause_us == 0 && window->answered_us == 0)
        window->greeted_us = now_us;
}

void fetch_window_on_request(struct fetch_window *window, bool is_fetch, int64_t now_us) {
    const bool was_distant = window->pause_us >= DISTANT_US;
    if (window->greeted_us != 0)
        window->pause_us = MAX(now_us - window->greeted_us, 1);
    else if (is_fetch && window->answered_us != 0)
        window->pause_us = MIN(window->pause_us, MAX(now_us - window->answered_us, 1));

    window->greeted_us = 0;
    if (was_distant && window->pause_us < DISTANT_US)
        window->bytes = 0;
}

/* The window for the distance to the client, in microseconds. 0: it is near. */
static int64_t client_window_us(const struct fetch_window *window) {
    return window->pause_us < DISTANT_US ? 0 : MIN(window->pause_us * WINDOW_PAUSES, WINDOW_US_MAX);
}

static bool is_probe_number(int64_t number) {
    return number % PROBE_INTERVAL == 0 || (number >= PROBE_FIRST && PROBE_INTERVAL % number == 0);
}

int64_t fetch_window_bytes(const struct fetch_window *window, const struct backend_read *read,
                           int64_t others_bytes) {
    const int64_t bytes = window->is_probe ? 0 : MIN(window->bytes, FETCH_WINDOWS_BYTES_MAX - others_bytes);

    /* More than the partitions may have would only be missing from the windows of others. */
    int64_t allowed_bytes = 0;
    for (int32_t i = 0; i < read->parts_count && allowed_bytes < bytes; i++)
        allowed_bytes += read->parts[i].bytes_max;
    return MAX(MIN(bytes, allowed_bytes), 0);
}

void fetch_window_end(struct fetch_window *window, int64_t bytes, struct backend_distance distance,
                      int64_t now_us) {
    assert(bytes >= 0 && bytes <= UINT32_MAX && distance.window_us >= 0 && distance.window_us <= INT32_MAX);

    /* A distant storage needs its window, wherever the client is. */
    const bool was_probe = window->is_probe;
    window->responses_count++;
    window->is_probe = is_probe_number(window->responses_count + 1) && distance.window_us == 0;

    /* The time that grows with the size: of the consumer, the link and the storage. */
    const int64_t took_us = window->answered_us != 0 ? now_us - window->answered_us - distance.wait_us : 0;
    const int64_t window_us = MAX(distance.window_us, client_window_us(window));
    const int64_t by_rate = MIN(bytes * window_us / MAX(took_us, 1), bytes * GROWTH_MAX);

    /* It shrinks by halves, because some clients ask for a few of their partitions in between. */
    if (!was_probe)
        window->bytes = MIN(MAX(by_rate, window->bytes / 2), FETCH_WINDOWS_BYTES_MAX);
    window->answered_us = now_us;
}
