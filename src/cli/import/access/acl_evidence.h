/*
 * Whether a side's list of ACLs is whole. The list alone does not show that: librdkafka returns an empty one for
 * each error in the response, and iggy-gateway-kafka shows a user without the permission its own ACLs. No I/O.
 */
#ifndef IMPORT_ACL_EVIDENCE_H
#define IMPORT_ACL_EVIDENCE_H

#include "users/acl.h"

/* No topic, group or user has this name. */
#define IMPORT_UNUSED_NAME "iggy-gateway-kafka-import-probe"

/* Texts are terminated. A value that the loaded librdkafka lacks is 0. */
struct acl_set {
    struct acl *items;
    int32_t count;
};

/* A broker's setting authorizer.class.name. */
enum authorizer_answer {
    AUTHORIZER_NOT_SHOWN,
    AUTHORIZER_REFUSED, /* the user may not read the broker's settings */
    AUTHORIZER_EMPTY,
    AUTHORIZER_SET,
};

/*
 * Whether the user may change ACLs. The target is asked by a DeleteAcls that matches no ACL, because librdkafka
 * keeps the errors of that call. The source gets only requests that read.
 */
enum alter_answer {
    ALTER_NOT_ASKED,
    ALTER_REFUSED,
    ALTER_ALLOWED,
    ALTER_NOT_SERVED,
};

struct acl_evidence {
    struct acl_set listed; /* in the order of acl_compare */
    enum authorizer_answer authorizer;
    enum alter_answer alter;
    bool says_all_listed, says_own_listed; /* by the setting iggy.listed.acls */
    bool may_describe;                     /* the cluster, by DescribeCluster */
    bool lists_offsets_topic;              /* __consumer_offsets */
};

enum acl_standing {
    ACLS_UNPROVEN,
    ACLS_WHOLE,
    ACLS_NO_AUTHORIZER, /* each client may do everything */
    ACLS_NOT_SERVED,    /* no ACL applies on this listener, but other permissions can */
};

enum acl_standing acl_evidence_standing(const struct acl_evidence *e);

/* Whether the side shows a topic or a setting that iggy-gateway-kafka does not have. */
bool acl_evidence_is_kafka(const struct acl_evidence *e);

/* Whether the side has refused this user a request about the cluster, or says that it would. */
bool acl_evidence_is_restricted(const struct acl_evidence *e);

/* For ACLS_UNPROVEN: whether the user may be a superuser of a side without any ACL. */
bool acl_evidence_may_be_empty(const struct acl_evidence *e);

/* For ACLS_UNPROVEN: the operation on the cluster that gives the proof, "Describe" or "Alter". */
const char *acl_evidence_lacks(const struct acl_evidence *e);

/* Whether the ACL is for all names of its resource type. */
static inline bool acl_is_wildcard(const struct acl *acl) {
    return acl->pattern == ACL_LITERAL && str_equal(acl->name, STR("*"));
}
#endif
