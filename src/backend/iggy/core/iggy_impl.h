/*
 * The state that all folders of the bridge share. Each event loop has its own connections and caches, which
 * only that loop uses. A folder includes only folders that are listed below it:
 *
 *   testing/      a fake server for the unit tests
 *   backend/iggy  start, stop, health, metrics, and the table of the backend's calls
 *   topics/       calls that create, delete, grow, configure and describe topics
 *   produce/      Produce
 *   commits/      committed offsets in the cluster log (CLUSTER=on)
 *   fetch/        Fetch and ListOffsets
 *   groups/       committed offsets in Iggy's groups, or in a topic
 *   settings/     Kafka's settings of topics and groups, in a log of their own
 *   locks/        which gateway serves a group (without CLUSTER=on)
 *   pages/        the page cache, and the reads that consumers share
 *   topic_log/    a table in an Iggy topic, for the offsets, the settings and the locks
 *   cluster/      the log of groups and gateways (CLUSTER=on)
 *   metadata/     cached topics, listings, lookups, and the ends of partitions
 *   core/         loops, requests, polls, sends, and the abilities of each protocol version
 */
#ifndef BACKEND_IGGY_IGGY_IMPL_H
#define BACKEND_IGGY_IGGY_IMPL_H

#include <stdatomic.h>

#include "backend/iggy/core/backend_settings.h"
#include "base/cache.h"
#include "iggy_client/router.h"
#include "mapping/error_map.h"
#include "net/loop_call.h"
#include "net/timer.h"
#include "net/work.h"

#define CALL_MS           ((int64_t)15000) /* one request to the server, including the time to connect (F-1) */
#define METADATA_FRESH_MS ((int64_t)100)   /* cached metadata may be this old (D2-50) */

struct bridge_loop;
struct cluster_log;
struct commits;
struct ends;
struct feed;
struct fetch_loop;
struct group_indexer;
struct group_renewal;
struct last_commits;
struct listings;
struct external_offsets;
struct offsets_topic;
struct other_streams;
struct page_cache;
struct page_loop;
struct producers;
struct replica_watch;
struct seen_producers;
struct metadata_cache;
struct settings_log;
struct shared_listing;
struct stream_room;
struct topic_names;
struct turns;

struct bridge {
    struct backend base;
    struct backend_ops ops;
    struct iggy_backend_settings settings;    /* texts owned */
    struct uuid cluster;                      /* what topic ids are derived from */
    uint32_t version;                         /* at the start */
    uint64_t stream_created_us;               /* of the default stream at the start, by Iggy's clock */
    uint64_t log_created_us;                  /* the same of the cluster log's topic */
    uint32_t stream_topics_count;             /* of the default stream at the start */
    _Atomic bool has_warned_of_buffers;       /* topics_warn_of_buffers */
    struct seen_producers *seen_producers;    /* owned; produce/seen_producers.h */
    struct budget *decoding, *decoding_small; /* D1-43: owned; what mapped records may hold at once */
    /* Owned. For answers to sends, lookups and changes, which must not wait for memory: they free some. */
    struct budget *answers;
    struct ends *ends;                     /* owned; metadata/ends.h */
    struct page_cache *pages;              /* owned; pages/page_cache.h */
    struct cluster_log *log;               /* owned; cluster/cluster_log.h. NULL without CLUSTER=on */
    struct commits *commits;               /* owned; commits/commits.h. NULL without CLUSTER=on */
    struct settings_log *settings_log;     /* owned; settings/settings_log.h */
    struct stream_room *stream_room;       /* owned; metadata/stream_room.h */
    struct replica_watch *replica_watch;   /* owned; metadata/replica_watch.h */
    struct turns *turns;                   /* owned; topics/turns.h */
    struct group_renewal *group_renewal;   /* owned; settings/group_settings.h */
    struct offsets_topic *offsets_topic;   /* owned; groups/offsets_topic.h */
    struct last_commits *last_commits;     /* owned; groups/last_commits.h */
    struct other_streams *other_streams;   /* owned; metadata/other_streams.h */
    struct shared_listing *shared_listing; /* owned; metadata/shared_listing.h */
    struct topic_names *topic_names;       /* owned; metadata/topic_names.h */
    _Atomic int32_t waits_count;           /* requests of all loops that wait at the server for messages */
    struct bridge_loop *per_loop;          /* owned; settings.loops_count of them */
    struct loop_call closed;               /* ended by each loop that has closed its connections */
};

struct bridge_metrics {
    struct iggy_client_metrics clients;
    struct counter produce_sessions; /* connections for one producer each, now */
    struct counter sends_in_doubt;
    struct counter fetches_below_start;
};

struct bridge_loop {
    struct bridge *bridge;
    struct loop *loop;
    struct bridge_metrics metrics; /* summed by metrics.c */
    struct iggy_router *router;
    struct producers *producers;               /* producers.h: the connections that send (G-1) */
    struct metadata_cache *metadata;           /* topic_metadata.h */
    struct page_loop *pages;                   /* page_loop.h */
    struct fetch_loop *fetch;                  /* fetch_loop.h */
    struct listings *listings;                 /* listing.h: lists of all topics */
    struct feed *feed;                         /* feed.h: whether topics have changed */
    struct external_offsets *external_offsets; /* external_offsets.h */
    struct group_indexer *group_indexer;       /* group_index.h */
    struct link topic_commits;                 /* groups/offsets_topic.c: in the order of the calls */
    struct link metadata_commits[64];          /* groups/offset_metadata.c: the same, by group */
    struct link pauses;                        /* struct call_pause */
    struct cache stalls;                       /* stalls.c */
    bool stopping;                             /* no connection is made any more */
    struct op stop_op, router_stopped, reads_stopped;
};

static inline struct bridge *bridge_of(struct backend *b) {
    return container_of(b, struct bridge, base);
}

/* ---- connections.c ---- */

struct bridge_loop *bridge_here(struct bridge *b); /* the current loop's */

/* Call fn on l: at once if that is the current loop, otherwise soon. Without memory fn is not called on another loop. */
typedef void bridge_loop_fn(struct bridge_loop *l, struct str name, int32_t partition);
void bridge_run_on(struct bridge_loop *l, bridge_loop_fn *fn, struct str name, int32_t partition);

/* iggy_router_call, after r was zeroed and its deadline_ms and options were set. */
void bridge_call(struct bridge_loop *l, struct iggy_request *r, uint32_t code, const void *body, op_fn *done);

/* The same without options. r is zeroed or has ended; its answer is released. */
void bridge_control_call(struct bridge_loop *l, struct iggy_request *r, int64_t deadline_ms, uint32_t code,
                         const void *body, op_fn *done);

/* Before a step is repeated. Zeroed memory is valid; the fields are private. */
struct call_pause;
typedef void call_pause_fn(struct call_pause *pause);
struct call_pause {
    struct timer timer;
    struct link link; /* in bridge_loop.pauses */
    call_pause_fn *again;
};

/* `again` runs at due_ms (monotonic), or when the loop stops. False: it is stopping, or there is no memory. */
MUST_USE bool call_pause_start(struct bridge_loop *l, struct call_pause *pause, int64_t due_ms,
                               call_pause_fn *again);

/*
 * Whether a step of the call that has ended with *st is repeated, because of call->waits_unless. Then `again`
 * runs after a pause. Otherwise *st is final: at the deadline of such a call, ST_UNAVAILABLE becomes ST_TIMED_OUT.
 */
MUST_USE bool bridge_repeats(struct bridge_loop *l, const struct backend_call *call, enum status *st,
                             struct call_pause *pause, call_pause_fn *again);

/* When the loop stops: each step that pauses gets its last attempt now. */
void bridge_end_pauses(struct bridge_loop *l);

/*
 * The result of a request that has ended: its op.status, or the status for its code (mapping/error_map.h). Without an answer: ST_TIMED_OUT for a
 * send or a change that may have been made, otherwise ST_UNAVAILABLE. Logs unknown codes, at most once a second.
 */
enum status bridge_status(const struct iggy_request *r, enum iggy_call_kind call);
#endif
