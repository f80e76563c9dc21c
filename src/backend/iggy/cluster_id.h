/*
 * The id of the Kafka cluster. All gateways in front of one Iggy server share it: it is the first message of the topic `cluster_id` in the stream
 * `<default stream>.meta`, as in Apache Iggy's own gateway.
 */
#ifndef BACKEND_IGGY_CLUSTER_ID_H
#define BACKEND_IGGY_CLUSTER_ID_H

#include "backend/iggy/core/iggy_impl.h"
#include "iggy_client/blocking.h"

#define CLUSTER_ID_BYTES_MAX 255

/*
 * Read the id. If there is none, store one, and read the one that was stored first. If that is not allowed,
 * or if the message is not text, log a warning and derive the id from b->cluster, as other gateways do.
 * is_new  store a random id. Otherwise the derived one, which clients may have seen already
 * ST_UNAVAILABLE, ST_TIMED_OUT: the server does not answer; a later call may succeed
 */
MUST_USE enum status cluster_id_find(const struct bridge *b, struct blocking *server, bool is_new,
                                     int64_t deadline_ms, char out[CLUSTER_ID_BYTES_MAX + 1]);
#endif
