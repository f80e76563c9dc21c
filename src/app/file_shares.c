#include "app/file_shares.h"

#include <sys/param.h>

#define OTHER_FILES_COUNT 256 /* sealed segments, the catalog, the loops of OTHER_THREADS_MAX threads */
#define OTHER_THREADS_MAX 8
#define LOOP_FILES_COUNT  5     /* of each further thread */
#define CONNECTIONS_MIN   64    /* of each listener, under any limit on open files */
#define STORE_FILES_FIRST 10000 /* partitions get more only if the connections do not need them */

static int64_t connections_of(int64_t share, int64_t connections_max) {
    return MIN(MAX(share, CONNECTIONS_MIN), connections_max);
}

struct file_shares file_shares_of(int32_t files_max, int64_t threads_count, int64_t listeners_count,
                                  int64_t connections_max) {
    assert(files_max >= 0 && listeners_count > 0);
    const int64_t loop_files = MAX(threads_count - OTHER_THREADS_MAX, 0) * LOOP_FILES_COUNT;
    const int64_t files = MAX(files_max - loop_files, 0);

    const int64_t wanted_sockets = 4 * MAX(connections_max, (connections_max * listeners_count + 2) / 3);
    const int64_t partitions =
        MIN(files / 4, MAX(files - OTHER_FILES_COUNT - wanted_sockets, STORE_FILES_FIRST));

    const int64_t sockets = files - partitions - OTHER_FILES_COUNT;
    return (struct file_shares){.partitions = (int32_t)partitions,
                                .kafka_connections =
                                    connections_of(sockets / 4 * 3 / listeners_count, connections_max),
                                .iggy_connections = connections_of(sockets / 4, connections_max)};
}
