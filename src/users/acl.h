/*
 * One of Kafka's ACLs (store/store_acls.h): its values, its host, and the filters that select it. A filter is
 * a struct acl too, in which texts of length -1 match everything. No I/O, no lock.
 */
#ifndef USERS_ACL_H
#define USERS_ACL_H

#include "store/store_acls.h"

#define ACLS_MAX           50000 /* of all users together */
#define ACL_TEXT_BYTES_MAX 255   /* of a name, a principal or a host */
#define ACL_CLUSTER_NAME   "kafka-cluster"

/* A literal ACL for this group lets its principal's topic ACLs count for all groups that no ACL names. */
#define ACL_UNNAMED_GROUPS "__unnamed_groups"

/* Kafka's values. ACLs for transactions, tokens and users are stored and listed, but no request needs one. */
enum { ACL_ANY_RESOURCE = 1, ACL_TOPIC, ACL_GROUP, ACL_CLUSTER, ACL_RESOURCES = 8 };
enum { ACL_ANY_PATTERN = 1, ACL_MATCH, ACL_LITERAL, ACL_PREFIXED };
enum { ACL_ANY_PERMISSION = 1, ACL_DENY, ACL_ALLOW };
enum {
    ACL_ANY = 1,
    ACL_ALL,
    ACL_READ,
    ACL_WRITE,
    ACL_CREATE,
    ACL_DELETE,
    ACL_ALTER,
    ACL_DESCRIBE,
    ACL_CLUSTER_ACTION,
    ACL_DESCRIBE_CONFIGS,
    ACL_ALTER_CONFIGS,
    ACL_IDEMPOTENT_WRITE,
    ACL_OPERATIONS = 16
};

/* A set of operations has one bit for each. */
#define OPERATION(name) (1U << ACL_##name)

/* The address of a client, in network order. IPv4 has the form ::ffff:a.b.c.d. Zeroed ("::"): unknown. */
struct acl_host {
    uint8_t ip[16];
};

/* The addresses whose first `bits` bits are those of `first`. The other bits of `first` are zero. */
#define ACL_HOST_BITS 128
struct acl_network {
    uint8_t bits; /* above ACL_HOST_BITS: no address */
    struct acl_host first;
};

/* peer: "IP:port", "[IP]:port" or an IP address. Any other text gives the address "::". */
struct acl_host acl_host_of(const char *peer);

/* The network of at most ACL_HOST_BITS bits that contains the host. */
struct acl_network acl_network_around(struct acl_host host, uint8_t bits);

/* The host of an ACL: "*", an address, or ADDRESS/BITS. Any other text gives a network without addresses. */
struct acl_network acl_network_of(struct str host);

/* The NAME of "User:NAME"; length -1: another principal. */
struct str acl_user(struct str principal);

/* Whether the principal or the host has a form that none of our clients has. Such an ACL can be stored. */
bool acl_matches_no_client(const struct acl *acl);

/* Why an ACL cannot be stored, or a filter cannot be used; NULL: no problem. Static text. */
const char *acl_problem(const struct acl *acl);
const char *acl_filter_problem(const struct acl *filter);

/* Whether the filter selects the ACL, as in Kafka's DescribeAcls and DeleteAcls. */
bool acl_selects(const struct acl *filter, const struct acl *acl);

/* A total order for qsort, in which the ACLs of one resource stand together. */
int acl_compare(const void *a, const void *b);
#endif
