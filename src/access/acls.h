/*
 * Iggy permissions as Kafka ACLs, so that Kafka's tools can list and remove them. No I/O, no lock.
 *
 * An Iggy permission belongs to the whole server, to a stream or to a topic. Kafka topics are in one stream, so TOPIC * stands for that stream.
 * Removing TOPIC * also removes the permission for the whole server, which would allow the same.
 */
#ifndef ACCESS_ACLS_H
#define ACCESS_ACLS_H

#include "base/arena.h"
#include "iggy/message.h"
#include "users/acl.h"

/* What one user may do with one resource. Always ALLOW, LITERAL and host "*". */
struct acl_entry {
    int8_t resource;
    struct str name;     /* "*", "kafka-cluster" or a topic */
    uint32_t operations; /* bits: 1 << ACL_READ and so on */
};

/* The topics of Kafka clients, with their ids in Iggy. */
struct acl_topic {
    struct str name;
    uint32_t id;
};
struct acl_topics {
    uint32_t stream_id;
    const struct acl_topic *by_name, *by_id; /* the same topics in two orders; borrowed */
    int32_t count;
};

/* topics: sorted by name; borrowed, and copied into the arena in the other order. ST_NO_MEMORY. */
MUST_USE enum status acl_topics_init(struct acl_topics *t, uint32_t stream_id, const struct acl_topic *topics,
                                     int32_t count, struct arena *a);

/* The ACLs that permissions stand for, in the arena; names are borrowed from topics. ST_NO_MEMORY. */
MUST_USE enum status acls_of(const struct iggy_permissions *p, const struct acl_topics *topics,
                             struct arena *a, struct acl_entry **out, int32_t *count_out);

/* The operations of an entry that a filter selects. Ignores the principal. */
uint32_t acl_selected(const struct acl *filter, const struct acl_entry *e);

/* An ACL of the entry, without an operation. The texts are borrowed. */
struct acl acl_of_entry(const struct acl_entry *e, struct str principal);

/*
 * Revokes the operations of an entry, and those that Iggy cannot allow without them. No effect on groups,
 * which follow from the permissions for topics. False: p did not change.
 */
bool acl_revoke(struct iggy_permissions *p, const struct acl_topics *topics, const struct acl_entry *e);
#endif
