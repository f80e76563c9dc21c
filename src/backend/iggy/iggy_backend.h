/*
 * The bridge: an Iggy server or cluster behind the backend interface. Each Kafka record is one Iggy message at the same offset (docs/internals/MAPPING.md).
 * Each event loop has its own connections, topic metadata and producers. Iggy 0.11 and 0.12 are supported.
 */
#ifndef BACKEND_IGGY_IGGY_BACKEND_H
#define BACKEND_IGGY_IGGY_BACKEND_H

#include "backend/backend.h"
#include "backend/coordination.h"
#include "mapping/topic_map.h"
#include "net/budget.h"

struct iggy_cluster;

#define IGGY_START_PAUSE_MS 1000

struct iggy_backend_settings {
    struct iggy_cluster *cluster; /* borrowed */
    const char *username, *password;
    const struct topic_map *topic_map;  /* borrowed; sealed */
    int64_t send_bytes_max;             /* of one send: the server's message_bus.max_message_size */
    int64_t batch_bytes_max, slots_max; /* D1-40 */
    int32_t produce_sessions; /* connections for one producer each; 0: the producers of a loop share one */
    int64_t produce_session_idle_ms;
    int64_t beyond_end_ms; /* until a read beyond the end is out of range (D2-26) */
    bool read_below_start; /* a read before the start of the log begins at the start (FETCH_BELOW_START) */
    bool skip_unmappable;
    bool accept_compact; /* a topic without limits and without stored settings counts as compacted (D6-14) */
    /* For new topics, where the client sets nothing. -1: the Iggy server's default. Bytes are for one partition. */
    int64_t retention_ms, retention_bytes;
    struct setting_list topic_defaults; /* borrowed; with node_id, for topic_rules_set_defaults */
    int32_t node_id;
    bool persist_topics;         /* new topics are created with durability=persisted */
    bool accept_any_replication; /* a replication factor that the server refuses is replaced by its default */
    const char *cluster_id;      /* NULL: the one that is stored on the Iggy server (cluster_id.h) */
    int64_t start_ms;            /* how long iggy_backend_new tries to reach the server */
    /* Called between two attempts; waits for IGGY_START_PAUSE_MS. Returns false to end the start. NULL: there is only one attempt. */
    bool (*start_pause)(void *start_user);
    void *start_user;
    struct budget *budget; /* borrowed */
    struct loop **loops;   /* borrowed */
    int loops_count;
    bool has_cluster_log; /* CLUSTER=on. The last loop is the coordinator's, and serves no connections */

    /* The settings as they were typed, if that differs. Borrowed; each may be NULL. */
    const char *literal_username, *literal_password; /* used if the server refuses the login */
    const struct topic_map *literal_map;             /* used if its default stream exists */
};

/*
 * Connect, log in and check the default stream, before any client can connect. Blocks, at most for start_ms while the server does not answer.
 * Copies texts.
 * reason_out  on failure: one sentence with the address and the cause, never the password
 * ST_LOGIN_REFUSED; ST_UNAVAILABLE; ST_TIMED_OUT; ST_INVALID: the server's certificate, its version, or the topic map; ST_DENIED: the user may not
 * create the stream; ST_CANCELED: start_pause has ended the start; ST_NO_MEMORY
 */
enum status iggy_backend_new(const struct iggy_backend_settings *settings, struct backend **out,
                             char reason_out[512]) MUST_USE;

/* With the login and the topic map that the start has chosen. Valid as long as the backend. */
const struct iggy_backend_settings *iggy_backend_chosen(const struct backend *b);

const char *iggy_backend_cluster_id(const struct backend *b); /* valid as long as the backend */
uint32_t iggy_backend_version(const struct backend *b);       /* enum iggy_version, at the start */

/*
 * Read the stored settings of topics. Call it once, while the loops run and before clients can connect.
 * Blocks for at most 5 s. After a failure, which is logged, the requests of clients repeat the read.
 */
void iggy_backend_load_settings(struct backend *b);

/* This gateway as a member of the cluster. */
struct iggy_membership {
    struct gateway self;
    bool (*is_canceled)(void); /* called by iggy_backend_join while it waits */

    /* On a loop, after an error line: the gateway is no longer a member, and the process should end. */
    void (*on_expelled)(void);
};

/*
 * With has_cluster_log: enter the list of gateways. Call it once, while the loops run and before clients can
 * connect. Blocks, at most for start_ms. Slots are taken over afterwards. Copies membership.
 * reason_out  on failure, except with ST_CANCELED: one sentence
 * ST_REFUSED: the node id is in use, a permission is missing, or the list is unreadable; ST_TIMED_OUT;
 * ST_CANCELED; ST_INVALID: the listeners do not fit into a record; ST_NO_MEMORY
 */
enum status iggy_backend_join(struct backend *b, const struct iggy_membership *membership,
                              char reason_out[512]) MUST_USE;

/*
 * Once after a successful join: release all slots and leave the list. Blocks for at most 4 s; 21 s while the
 * last gateway flushes the mirror of offsets.
 */
void iggy_backend_leave(struct backend *b);

/* Log out and close all connections, within 5 s. Call it while the loops run, after the listener has drained. Blocks. */
void iggy_backend_stop(struct backend *b);
void iggy_backend_free(struct backend *b); /* after the loops have stopped; takes NULL */
#endif
