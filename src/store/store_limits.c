#include "store/store_limits.h"

#include "store/offsets.h"
#include "store/store_impl.h"

#define OFFSETS_MEMORY_BYTES_MAX ((int64_t)1 << 30) /* about 8 million offsets */

struct limit store_offsets_limit = {.name = "committed_offsets", .max = OFFSETS_MEMORY_BYTES_MAX};
struct limit store_streams_limit = {.name = "streams", .max = STORE_STREAMS_MAX};
struct limit store_parts_limit = {.name = "partitions", .max = STORE_PARTS_MAX};
struct limit store_names_limit = {.name = "topic_names", .max = TOPIC_NAMES_MAX};
struct limit store_retired_limit = {.name = "deleted_partitions", .max = TOPIC_RETIRED_MAX};

static int32_t larger(int32_t a, int32_t b) {
    return a > b ? a : b;
}

void store_write_limits(struct store *s, FILE *to) {
    pthread_rwlock_rdlock(&s->offsets->lock);
    const int64_t offsets_bytes = s->offsets->table.memory_bytes;
    pthread_rwlock_unlock(&s->offsets->lock);

    int32_t most_names = 0, most_retired = 0;
    pthread_rwlock_rdlock(&s->registry.lock);
    for (const struct topic *t = s->registry.by_id; t; t = t->by_id.next) {
        most_names = larger(most_names, t->names_count);
        most_retired = larger(most_retired, t->retired_count);
    }
    pthread_rwlock_unlock(&s->registry.lock);

    limit_write(&store_offsets_limit, offsets_bytes, to);
    limit_write(&store_streams_limit, registry_streams_count(&s->registry), to);
    limit_write(&store_parts_limit, s->parts_count, to);
    limit_write(&store_names_limit, most_names, to);
    limit_write(&store_retired_limit, most_retired, to);
}

int32_t store_most_topics(struct store *s, uint32_t ignored_stream_id) {
    int32_t most = 0;

    pthread_rwlock_rdlock(&s->registry.lock);
    for (const struct stream *stream = s->registry.streams; stream; stream = stream->by_id.next)
        if (stream->id != ignored_stream_id)
            most = larger(most, stream->topics_count);
    pthread_rwlock_unlock(&s->registry.lock);
    return most;
}
