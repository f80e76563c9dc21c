/*
 * The metadata and assignments that members of the protocol type "consumer" exchange through JoinGroup and SyncGroup: Kafka's
 * ConsumerProtocolSubscription and ConsumerProtocolAssignment.
 */
#ifndef COORDINATOR_SUBSCRIPTION_H
#define COORDINATOR_SUBSCRIPTION_H

#include "base/rbuf.h"

#define CONSUMER_TYPE "consumer" /* the protocol type */

/* From clients, so it may be malformed. */
struct subscription {
    struct rbuf in;
    int32_t left;  /* topics */
    bool is_whole; /* not malformed so far */
    int16_t version;
};

struct subscription subscription_of(struct bytes metadata);

/* The next topic, borrowed from the metadata; false: there are no more. */
bool subscription_next(struct subscription *s, struct str *topic_out);

/* An iterator over partitions of topics: those that a member owns, or those that the leader assigned. */
struct topic_parts {
    struct rbuf in;
    int32_t left;
    bool is_whole;
};

/* After the last topic of a subscription. Versions below 1 have none: such members release all partitions before they join. */
struct topic_parts subscription_owned(const struct subscription *s);
struct topic_parts assignment_of(struct bytes assignment); /* of length 0: none */

/* The next topic, and its partitions as big-endian numbers of 4 bytes, both borrowed; false: there are no more. */
bool topic_parts_next(struct topic_parts *p, struct str *topic_out, struct bytes *parts_out);

/* Whether user data of at least one byte follows the partitions. False for a malformed assignment. */
bool assignment_has_user_data(struct bytes assignment);
#endif
