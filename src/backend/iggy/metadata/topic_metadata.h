/*
 * Metadata of topics, as the Iggy server's get_topic returns it. Each loop has a cache; all functions must be called on the loop.
 */
#ifndef BACKEND_IGGY_TOPIC_METADATA_H
#define BACKEND_IGGY_TOPIC_METADATA_H

#include "backend/iggy/metadata/topic_facts.h"
#include "backend/iggy/metadata/waiters.h"

struct partition_metadata {
    uint64_t messages_count, current_offset, size_bytes;
    struct iggy_partition_context context; /* 0.12, else zeros */
    struct iggy_replicas replicas;         /* the same */
};

/* The members that GetTopic lists. Any thread. */
struct iggy_replicas partition_replicas(const struct iggy_partition *p);

/* How a topic's message counts have changed since the previous get_topic response or listing. */
enum topic_growth {
    GROWTH_UNKNOWN, /* no previous response, or the counts cannot be explained */
    GROWTH_NONE,
    GROWTH_APPENDS /* messages were added, and none was removed */
};

/*
 * Counted. A newer one replaces it in the cache. Only the cached rules change, lacks_wait, and what
 * fetch/lookups.c learns from listings: it also raises the counters, and the sizes of partitions are
 * estimates then.
 */
struct topic_metadata {
    int32_t refs;
    struct str name;          /* Kafka's */
    struct str stream, topic; /* Iggy's */
    struct topic_facts facts;
    uint32_t version;         /* of the server's layouts; 0.12 and newer: partitions have contexts */
    int64_t requested_ms;     /* monotonic; the data is not older */
    int64_t first_seen_ms;    /* monotonic; since when the cache has this topic id */
    struct topic_rules rules; /* with rules_generation: of settings_cached_rules */
    uint64_t rules_generation;
    enum topic_growth growth;
    int64_t listed_ms; /* monotonic; a listing that was requested then has confirmed the counters; 0: none */
    int64_t list_after_ms, list_pause_ms; /* after listings that have not confirmed the counters */
    int64_t other_writer_ms; /* of the listing that has first shown messages of another writer; 0: none */
    int64_t counted_second;  /* in which it was last counted among the quiet topics */
    int64_t grown_ms;        /* monotonic; when the counters were last found changed; 0: never */
    bool lacks_wait;         /* its last watch on this loop has got no wait at the server (D2-97) */
    uint32_t partitions_count;
    struct partition_metadata partitions[];
};

/*
 * Find a topic by name, or by id if name.len is -1. One request at a time for each topic serves all lookups (D2-50, D2-51).
 * op.status  ST_OK: metadata is a counted reference. ST_NOT_FOUND, ST_UNKNOWN_ID, ST_DENIED (also if the topic does not exist), ST_UNAVAILABLE,
 *            ST_TIMED_OUT, ST_LOGIN_REFUSED, ST_CANCELED ...
 */
struct topic_lookup {
    struct waiter;
    struct str name;
    struct uuid id;
    bool any_counts; /* message counts and sizes may be older than newer_than_ms */
    struct topic_use use;
    struct topic_metadata *metadata;
};
void topic_look_up(struct bridge_loop *l, struct topic_lookup *lookup, op_fn *done);

/*
 * For how long cached metadata may show which topics and partitions exist. In a cluster, a client changes a
 * topic through one gateway and uses it at once through another (D2-50).
 */
static inline int64_t metadata_age_ms_max(const struct bridge_loop *l) {
    return l->bridge->log ? 0 : METADATA_FRESH_MS;
}

/* The cached metadata, however old, without a reference; NULL: none. Found as by a lookup. */
struct topic_metadata *metadata_cached(struct bridge_loop *l, struct str name, const struct uuid *id);

/* backend_topic_name. An error often invalidates the metadata, so the cache keeps its name for a while. */
struct str metadata_topic_name(struct backend *b, const struct uuid *id, struct arena *a);
bool metadata_topic_number(struct backend *b, struct str name, uint32_t *out); /* backend_topic_number */

/* The average size of a message, or a guess if there is none. */
int64_t metadata_message_bytes(const struct partition_metadata *p);
/* The offset after the last message, as far as the node that has answered knows it. See metadata/ends.h. */
int64_t metadata_end(const struct partition_metadata *p);

/* Until when the metadata are known to be true, with their counters; monotonic. */
static inline int64_t metadata_true_ms(const struct topic_metadata *m) {
    return m->listed_ms > m->requested_ms ? m->listed_ms : m->requested_ms;
}

/*
 * Whether the counters of a partition of m are from after its replay. Others may be too low, so they can raise an
 * end, but only a read confirms that end (D2-64).
 */
bool metadata_has_replayed(struct bridge_loop *l, const struct topic_metadata *m, int32_t partition);

/* For reports only: the offset of the first message if there are no gaps, otherwise a later one. */
static inline int64_t metadata_start(const struct partition_metadata *p) {
    int64_t end = metadata_end(p);
    return p->messages_count < (uint64_t)end ? end - (int64_t)p->messages_count : 0;
}
/* Whether the partition has reached this end, and keeps no message. */
static inline bool metadata_has_expired(const struct partition_metadata *p, int64_t end) {
    return p->messages_count == 0 && metadata_end(p) >= end;
}

/* Whether all counted messages can lie in the offsets from `start` to before `end`. */
static inline bool metadata_fits_between(const struct partition_metadata *p, int64_t start, int64_t end) {
    return start <= end && p->messages_count <= (uint64_t)(end - start);
}

void metadata_ref(struct topic_metadata *m);
void metadata_unref(struct topic_metadata *m); /* takes NULL */

/*
 * A topic was created, deleted or changed, or an answer contradicts its metadata: the next lookup and the next listing ask the server. On this
 * loop at once, on the others soon. name must not belong to metadata that only the cache refers to.
 */
void metadata_invalidate(struct bridge *b, struct str name);

MUST_USE enum status metadata_cache_new(struct bridge_loop *l, struct metadata_cache **out);
void metadata_cache_free(struct metadata_cache *cache); /* takes NULL */
#endif
