/*
 * A connection that librdkafka opens, with TLS and SASL, and that the caller then uses alone. A process has
 * at most one at a time. Main thread; the calls block. Deadlines are times of clock_ms.
 *
 * The library's own calls cannot do the work of configs and acls. No version can name the defaults of all
 * brokers, and each turns an error of DescribeAcls into an empty list. Version 2.0 also lacks transactional
 * IDs, and can only replace all settings of a topic, which loses hidden ones and concurrent changes.
 */
#ifndef CLI_ADMIN_BROKER_LINK_H
#define CLI_ADMIN_BROKER_LINK_H

#include "cli/client/side.h"

/* Closes the earlier link. The next one goes to one of the addresses, with the side's properties. */
void broker_link_start(const struct import_side *side, const char *address);

/*
 * Connects. The first frame to arrive is the response to a request of the library.
 * False: the deadline has passed, or the login is refused. The side has the reason. A further call continues
 * the attempt.
 */
MUST_USE bool broker_link_wait(struct import_side *side, int64_t deadline_ms);

/* Sends or receives exactly size_bytes. Returns NULL, or the reason after which the link is unusable. */
MUST_USE const char *broker_link_send(const void *data, size_t size_bytes, int64_t deadline_ms);
MUST_USE const char *broker_link_receive(void *out, size_t size_bytes, int64_t deadline_ms);
#endif
