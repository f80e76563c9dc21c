/*
 * Divides the limit on open files, so that a flood of connections can stop neither the log nor another listener.
 * No I/O; any thread.
 */
#ifndef APP_FILE_SHARES_H
#define APP_FILE_SHARES_H

#include "base/base.h"

struct file_shares {
    int32_t partitions;
    int64_t kafka_connections; /* of each listener */
    int64_t iggy_connections;
};

/*
 * Of what the event loops leave, a quarter is for partitions, but more than 10,000 only if the connections do not
 * need them. Of the rest a quarter is for Iggy clients, and the Kafka listeners get equal parts. No listener gets
 * more than connections_max.
 */
struct file_shares file_shares_of(int32_t files_max, int64_t threads_count, int64_t listeners_count,
                                  int64_t connections_max);
#endif
