/* The input of iggy_backend_new and iggy_backend_join. Other modules get it through iggy_backend.h. */
#ifndef BACKEND_IGGY_CORE_BACKEND_SETTINGS_H
#define BACKEND_IGGY_CORE_BACKEND_SETTINGS_H

#include "backend/backend.h"
#include "backend/coordination.h"
#include "mapping/topic_map.h"
#include "net/budget.h"

struct iggy_cluster;

#define IGGY_START_PAUSE_MS 1000

/* TOPIC_DURABILITY (D6-20) and FETCH_BELOW_START (D2-24), in the order of the choices in config/config.def. */
enum topic_durability { DURABILITY_REPLICATED, DURABILITY_PERSISTED, DURABILITY_BUFFERED, DURABILITY_AUTO };
enum below_start { BELOW_START_ERROR, BELOW_START_READ, BELOW_START_AUTO };

struct iggy_backend_settings {
    struct iggy_cluster *cluster; /* borrowed */
    const char *username, *password;
    const struct topic_map *topic_map;  /* borrowed; sealed */
    int64_t send_bytes_max;             /* of one send: the server's message_bus.max_message_size */
    int64_t batch_bytes_max, slots_max; /* D1-40 */
    int32_t produce_sessions; /* connections for one producer each; 0: the producers of a loop share one */
    bool join_idempotent_batches; /* with protocol 0.12 (G-49) */
    int64_t produce_session_idle_ms;
    int64_t beyond_end_ms; /* until a read beyond the end is out of range (D2-26) */
    enum below_start below_start;
    bool skip_unmappable;
    bool accept_compact; /* a topic without limits and without stored settings counts as compacted (D6-14) */
    /* Defaults of new topics. -1: the Iggy server's default. Bytes are for one partition. */
    int64_t retention_ms, retention_bytes;
    struct setting_list topic_defaults; /* borrowed; with node_id, for topic_rules_set_defaults */
    int32_t node_id;
    enum topic_durability durability; /* of new topics */
    bool accept_volatile;             /* acks=all for a topic that Iggy keeps in memory (D1-60) */
    bool accept_any_replication; /* a replication factor that the server refuses is replaced by its default */
    const char *cluster_id;      /* NULL: the one that is stored on the Iggy server (cluster_id.h) */
    int64_t start_ms;            /* how long iggy_backend_new tries to reach the server */
    /*
     * Called between two attempts; waits for IGGY_START_PAUSE_MS. Returns false to end the start.
     * NULL: there is only one attempt.
     */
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

/* This gateway as a member of the cluster. */
struct iggy_membership {
    struct gateway self;
    bool (*is_canceled)(void); /* called by iggy_backend_join while it waits */

    /* On a loop, after an error line: the gateway is no longer a member, and the process should end. */
    void (*on_expelled)(void);
};
#endif
