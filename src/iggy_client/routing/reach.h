/* What iggy_client/cluster.h shares with the routing. */
#ifndef IGGY_CLIENT_ROUTING_REACH_H
#define IGGY_CLIENT_ROUTING_REACH_H

#include <stdint.h>

#define IGGY_NODES_MAX 32 /* of a cluster, and addresses in the settings */

/* The nodes that store a partition. Zeroed: not known. */
struct iggy_replicas {
    uint32_t ids;         /* iggy_replica_bit of each */
    int32_t write_quorum; /* how many of them must have a write */
};

/* 0 for a replica id that no cluster has. */
static inline uint32_t iggy_replica_bit(uint8_t id) {
    return id < IGGY_NODES_MAX ? (uint32_t)1 << id : 0;
}

/* The result of iggy_cluster_reach. */
struct iggy_reach {
    int32_t nodes_min, nodes_max;
};

/* The argument of iggy_cluster_set_contact. */
enum iggy_contact {
    IGGY_ALONE,      /* no other gateway is known */
    IGGY_IN_CONTACT, /* with the cluster log */
    IGGY_CUT_OFF,    /* the others may have taken over */
};
#endif
