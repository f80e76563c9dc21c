/* The embedded log behind backend.h: records of Kafka and Iggy clients in one data folder (store/store.h). */
#ifndef BACKEND_EMBEDDED_EMBEDDED_H
#define BACKEND_EMBEDDED_EMBEDDED_H

#include "backend/backend.h"
#include "backend/topic_settings.h"
#include "net/budget.h"
#include "store/store.h"

/* When a batch is synced (docs/internals/STORE.md). With the first two, readers get only synced batches. */
enum fsync_policy {
    FSYNC_ACKS,     /* before the response to acks=all */
    FSYNC_ALWAYS,   /* before every response */
    FSYNC_INTERVAL, /* every fsync_interval_ms */
    FSYNC_NEVER,    /* when the kernel decides */
};

struct embedded_settings {
    const char *data_dir;
    /* For topics without their own settings; -1: unlimited. */
    int64_t segment_bytes, segment_ms, retention_ms, retention_bytes;
    int64_t upkeep_ms;                  /* between two checks of retention, at most a minute; 0: a minute */
    int64_t compaction_bytes;           /* of the key map, at least 4 KiB; 0: nothing is compacted */
    struct setting_list topic_defaults; /* borrowed; this and the next are for topic_rules_set_defaults */
    int32_t node_id;
    int32_t files_max; /* struct store_settings */
    enum fsync_policy fsync;
    int64_t fsync_interval_ms;
    const char *stream;                 /* the Iggy stream with the Kafka topics */
    const char *literal_stream;         /* replaces stream if it exists; may be NULL */
    int64_t message_bytes_max;          /* of a batch as it is sent, in topics without max.message.bytes */
    int64_t batch_bytes_max, slots_max; /* of a batch after decompression (D1-40) */
    struct budget *budget;              /* borrowed */
    bool skip_unmappable;               /* Kafka clients skip messages that cannot be records (H-15) */
    const char *cluster_id;             /* NULL: the one stored in the data folder, or a new one */
    struct loop *home;                  /* runs the timers for retention and interval syncs */
};

/* Open the data folder, before the loops start. Statuses and error as store_open. The settings are copied. */
MUST_USE enum status embedded_new(const struct embedded_settings *settings, struct backend **out,
                                  struct store_error *error);

/* These live as long as the backend. */
const char *embedded_cluster_id(const struct backend *b);
struct uuid embedded_cluster(const struct backend *b); /* topic ids are derived from it */
struct store *embedded_store(struct backend *b);
struct str embedded_stream(struct backend *b); /* the name of the stream with Kafka's topics */

/* What applies to a topic of any stream now: its settings, and the defaults below them. Allowed on a loop. */
struct topic_rules embedded_topic_rules(struct backend *b, const struct topic *t);

/*
 * As store_stream_rename. If the stream gets or loses the name of Kafka's stream, its topics first keep the
 * rules that delete less (L-35). Blocks.
 */
MUST_USE enum status embedded_stream_rename(struct backend *b, const struct stream_info *stream,
                                            struct str name);

/* Start the timers, and open all partitions in the background. After the loops have started. Any thread. */
void embedded_start(struct backend *b);

/* Stop the background work, and queue a sync of all partitions for work_stop. After the listeners have stopped. Blocks. */
void embedded_stop(struct backend *b);

void embedded_free(struct backend *b); /* after the work pool and the loops have stopped; takes NULL */
#endif
