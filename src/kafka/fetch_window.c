#include "kafka/fetch_window.h"

#include <sys/param.h>

/* From a response to the next window. A response from a cache does not show how fast the link is. */
#define GROWTH_MAX 8

int64_t fetch_window_bytes(const struct fetch_window *window, const struct backend_read *read,
                           int64_t others_bytes) {
    const int64_t bytes = MIN(window->bytes, FETCH_WINDOWS_BYTES_MAX - others_bytes);

    /* More than the partitions may have would only be missing from the windows of others. */
    int64_t allowed_bytes = 0;
    for (int32_t i = 0; i < read->parts_count && allowed_bytes < bytes; i++)
        allowed_bytes += read->parts[i].bytes_max;
    return MAX(MIN(bytes, allowed_bytes), 0);
}

void fetch_window_end(struct fetch_window *window, int64_t bytes, struct backend_distance distance,
                      int64_t now_us) {
    assert(bytes >= 0 && bytes <= UINT32_MAX && distance.window_us >= 0 && distance.window_us <= INT32_MAX);

    /* The time that grows with the size: of the consumer, the link and the storage. */
    const int64_t took_us = window->answered_us != 0 ? now_us - window->answered_us - distance.wait_us : 0;
    const int64_t by_rate = MIN(bytes * distance.window_us / MAX(took_us, 1), bytes * GROWTH_MAX);

    /* It shrinks by halves, because some clients ask for a few of their partitions in between. */
    window->bytes = MIN(MAX(by_rate, window->bytes / 2), FETCH_WINDOWS_BYTES_MAX);
    window->answered_us = now_us;
}
