/*
 * What this process has learned about an Iggy server or cluster: its nodes, routes and pauses
 * (routing/routing.h). All clients share one. Any thread; its lock is never held during I/O.
 */
#ifndef IGGY_CLIENT_CLUSTER_H
#define IGGY_CLIENT_CLUSTER_H

#include "base/address.h"
#include "iggy_client/routing/reach.h"

struct iggy_cluster;
struct tls;

struct iggy_cluster_settings {
    const char *addresses; /* copied; 1 to 32 times "host:port", separated by commas */
    struct tls *tls;       /* borrowed; NULL: without TLS */
    const char *tls_name;  /* borrowed; NULL: the host of each node */
};

/* Connects to nothing. ST_INVALID: the addresses. ST_NO_MEMORY. */
MUST_USE enum status iggy_cluster_new(const struct iggy_cluster_settings *settings,
                                      struct iggy_cluster **out);
void iggy_cluster_free(struct iggy_cluster *c); /* after all its clients; takes NULL */

/* The addresses of the settings, for messages. Valid as long as c. */
const char *iggy_cluster_addresses(const struct iggy_cluster *c);

/* The protocol version of the newest connection, on which layouts depend; 0: there was none. */
uint32_t iggy_cluster_version(struct iggy_cluster *c);

/* Whether the last login has reached this program's own Iggy listener, of any release. Takes no lock. */
bool iggy_cluster_is_own_listener(struct iggy_cluster *c);

/* Including nodes that are down; 1 for a single server. */
int32_t iggy_cluster_nodes_count(struct iggy_cluster *c);

struct iggy_node_view {
    char address[ADDRESS_TEXT_BYTES];
    const char *state; /* "up", "down", "outvoted", or "unknown" for an address that is not in use */
    uint8_t replica;   /* its id, if it is a member */
};

/* The members of a cluster, or else the addresses of the settings. Returns their number. */
int32_t iggy_cluster_nodes(struct iggy_cluster *c, struct iggy_node_view out[IGGY_NODES_MAX]);

/* The iggy_replica_bit of each member that has stopped or started since that monotonic time. 0 with 0.11. */
uint32_t iggy_cluster_restarted(struct iggy_cluster *c, int64_t since_ms);

/* False: the nodes have had no common leader for longer than an election takes; why_out says so in English. */
MUST_USE bool iggy_cluster_has_quorum(struct iggy_cluster *c, char *why_out, size_t why_bytes);

/* Whether an election could explain why writes have failed since that time. False for a single server. */
bool iggy_cluster_may_be_electing(struct iggy_cluster *c, int64_t since_ms);

/*
 * How many members this process can use; none without a quorum, and of a single server. A node that has just
 * failed or returned counts only in nodes_max, because other gateways notice that a little earlier or later.
 */
struct iggy_reach iggy_cluster_reach(struct iggy_cluster *c);

/* Decides how long requests wait for a silent node (G-26). With CLUSTER=on, call it at least once a second. */
void iggy_cluster_set_contact(struct iggy_cluster *c, enum iggy_contact contact);

/* When a connection has last failed or was lost, or else when c was made; monotonic. */
int64_t iggy_cluster_troubled_ms(struct iggy_cluster *c);

/* When Iggy was last found with an older or a new data directory (G-71); monotonic. 0: never. Takes no lock. */
int64_t iggy_cluster_restored_ms(struct iggy_cluster *c);

/*
 * The network's round trip to the node that has answered last (round_trip.h); 0: none has. It follows a
 * much longer way within two seconds. Takes no lock.
 */
int64_t iggy_cluster_round_trip_us(struct iggy_cluster *c);

#define IGGY_FAILURE_BYTES 192

/* Why the last connection has failed, in English; "": a later one has succeeded. */
void iggy_cluster_failure(struct iggy_cluster *c, char out[IGGY_FAILURE_BYTES]);
#endif
