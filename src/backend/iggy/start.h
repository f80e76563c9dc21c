#ifndef BACKEND_IGGY_START_H
#define BACKEND_IGGY_START_H

#include "backend/iggy/core/iggy_impl.h"

/*
 * Connect to the Iggy server before any client can connect: log in, create the default stream if it does not exist, check that the topic map
 * hides none of its topics, and find the cluster id. Blocks. Statuses as iggy_backend_new.
 *
 * Sets b->version, b->cluster, and b->settings.cluster_id if that is NULL. b->cluster is the id in the server's login reply.
 * Older servers have none; then it is derived from the number and the creation time of the default stream.
 * Also sets b->stream_created_us.
 * Can replace the login and the topic map in b->settings by the literal ones.
 */
MUST_USE enum status bridge_connect(struct bridge *b, char reason_out[512]);
#endif
