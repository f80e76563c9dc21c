/*
 * Partitions that an operator of Iggy has moved to other nodes, where this client cannot follow (error 98).
 * The cluster keeps a mark for each. Partitions can share a mark, so only a request proves a move. Any thread.
 */
#ifndef IGGY_CLIENT_MOVED_H
#define IGGY_CLIENT_MOVED_H

#include "iggy_client/request.h"

/* Logs and marks the partition of a request that has just got that error. Its body must still be valid. */
void moved_note(const struct iggy_request *r);

/* False: no request for the partition has got that error since moved_unmark. */
bool moved_is_marked(struct iggy_cluster *c, const struct iggy_get_partition_route_req *partition);

/* Call this after Iggy has answered a request for the partition without that error. */
void moved_unmark(struct iggy_cluster *c, const struct iggy_get_partition_route_req *partition);
#endif
