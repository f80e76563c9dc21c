/*
 * The idempotent producers that this gateway has written for or read in the log, and their partitions. Iggy has
 * no command that lists producers (D18-4), and with protocol 0.11 it does not recognize retries (G-22).
 * All loops share the table. Hold its lock for all but the first two functions, and to use a row.
 */
#ifndef BACKEND_IGGY_SEEN_PRODUCERS_H
#define BACKEND_IGGY_SEEN_PRODUCERS_H

#include <pthread.h>

#include "backend/backend.h"
#include "backend/iggy/produce/last_batches.h"
#include "base/sorted.h"

/* Rows. At the limit, the one that has been inactive longest is removed. */
#define SEEN_PRODUCERS_MAX 32768
#define SEEN_ACTIVE_MS     ((int64_t)300 * 1000)

#define ISSUED_IDS_MAX 4096 /* at the limit, a new id replaces the oldest */

struct seen_key {
    uint64_t partition; /* seen_partition_key */
    uint64_t producer;  /* as in mapping/message_id.h; 0: the row of the partition itself */
};

/* A lane's wait for a read or for another write. op.status: that of the read. */
struct seen_wait {
    struct op op;
    struct link link; /* in seen_row.waits */
};

struct seen_row {
    struct seen_key key;
    struct link link; /* in recent */
    int64_t active_ms;
    int32_t uses_count; /* above 0, the row stays also after the lock is released */
    union {
        struct {
            struct last_batches last;
            int64_t stored_us; /* of this gateway's last write, which has set the next two; 0: none */
            struct uuid topic_id;
            struct backend_producer producer;
        };
        struct {
            struct partition_tail tail;
            struct link waits;
            int64_t message_bytes; /* page_message_bytes of the last page that was read; 0: none */
            int64_t next_check_us; /* no poll checks the permission earlier, because one has failed */
            int32_t lookups_count; /* of writes without a result */
            bool is_reading;
            bool is_denied;    /* the last poll of a read */
            bool is_unsettled; /* a write without a result may still land */
        };
    };
};

struct seen_producers {
    pthread_mutex_t lock;
    struct sorted rows;       /* struct seen_row *, by key; owned */
    struct link recent;       /* the longest inactive first */
    int64_t crowded_until_ms; /* until then, the table may lack a producer that is active */

    /* The producer ids that this process has issued in one term, as a ring. */
    int64_t issued_ids[ISSUED_IDS_MAX];
    int64_t issued_count, issued_term;
};

MUST_USE enum status seen_producers_new(struct seen_producers **out); /* ST_NO_MEMORY */
void seen_producers_free(struct seen_producers *s);                   /* takes NULL */

/* Part of the stored message ids. It hashes the topic's name, because loops learn a new topic id late. */
uint64_t seen_partition_key(struct str topic, int32_t partition);

struct seen_row *seen_find(const struct seen_producers *s, struct seen_key key); /* NULL: none */

/* Finds or adds a row. Only one for a write replaces an active row. NULL: no room, or no memory. */
struct seen_row *seen_take(struct seen_producers *s, struct seen_key key, int64_t now_ms, bool is_write);

/* Adds a new producer id. Those of other terms are removed. */
void seen_issue(struct seen_producers *s, int64_t id, int64_t term);
bool seen_was_issued(const struct seen_producers *s, int64_t id, int64_t term);

/* Ends the waits of a partition's row. */
void seen_wake(struct seen_row *partition, enum status st);

/* Copies the producers of part->partition, which exists, into the arena and sets them in part. ST_NO_MEMORY. */
MUST_USE enum status seen_producers_list(const struct seen_producers *s, struct str topic,
                                         const struct uuid *topic_id, struct arena *a,
                                         struct backend_producers_part *part);
#endif
