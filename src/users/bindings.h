/*
 * All ACLs in memory, indexed so that a lookup takes a few binary searches. No I/O and no lock: several
 * threads may read at the same time, and a change needs the set alone. A zeroed set is empty.
 */
#ifndef USERS_BINDINGS_H
#define USERS_BINDINGS_H

#include "base/sorted.h"
#include "users/acl.h"

/* For each type of resource: literal names, prefixes and "*", each for single users and for User:*. */
#define BINDINGS_SECTIONS (ACL_RESOURCES * 3 * 2)

struct bindings {
    struct sorted by_name; /* owns the rows; by section, name, user and network */
    struct sorted by_user; /* the same rows; by resource type, permission, operation, user and network */
    size_t starts[BINDINGS_SECTIONS + 1]; /* of each section in by_name */
};

void bindings_release(struct bindings *set);

/* ---- changes: in steps, so that only the last one needs the set alone, and that one cannot fail ---- */

/* Copies an ACL without acl_problem to the end of a batch, which begins as a zeroed set. ST_NO_MEMORY. */
MUST_USE enum status bindings_collect(struct bindings *batch, const struct acl *acl);

/* Sorts the batch, and drops its repeated ACLs and those that the set has. */
void bindings_prepare(const struct bindings *set, struct bindings *batch);

/* Makes room for a prepared batch. This is a change of the set. ST_NO_MEMORY. */
MUST_USE enum status bindings_reserve(struct bindings *set, const struct bindings *batch);

/* Moves the ACLs of the batch into the reserved room. The caller still releases the batch. */
void bindings_merge(struct bindings *set, struct bindings *batch);

/* Marks an ACL for bindings_sweep, if the set has it. Other threads may read meanwhile. */
void bindings_mark(struct bindings *set, const struct acl *acl);

/* Removes the marked ACLs. */
void bindings_sweep(struct bindings *set);

/* ---- lookups ---- */

/* Calls fn for each ACL that the filter selects, and returns its status. */
MUST_USE enum status bindings_each(const struct bindings *set, const struct acl *filter, acl_fn *fn,
                                   void *arg);

struct acl_client {
    struct str user; /* without "User:" */
    struct acl_host host;
};

/* The ACLs of one resource, for one client. */
struct acl_match {
    uint32_t allowed, denied; /* sets of operations; `allowed` has Kafka's implied ones too */
    bool is_named;            /* by a literal or prefixed ACL of any principal */

    /* For explanations. The ACLs are borrowed until the set changes; NULL: none. */
    uint32_t sought;          /* a set of operations */
    const struct acl *denial; /* denies one of `sought` */
    const struct acl *naming; /* makes is_named true */
};

/* An empty name matches only the ACLs for "*". */
struct acl_match bindings_match(const struct bindings *set, const struct acl_client *client, int8_t resource,
                                struct str name);

/* The same, and finds an ACL that denies one of a set of operations. */
struct acl_match bindings_find_denial(const struct bindings *set, const struct acl_client *client,
                                      int8_t resource, struct str name, uint32_t operations);

/* As bindings_match, without the ACLs for prefixes and for "*". */
struct acl_match bindings_match_literal(const struct bindings *set, const struct acl_client *client,
                                        int8_t resource, struct str name);

/* Whether an ACL allows ACL_READ or ACL_WRITE on some name of a topic for which no ACL denies it. */
bool bindings_allow_some_topic(const struct bindings *set, const struct acl_client *client, int8_t operation);
#endif
