/*
 * Kafka's ACLs as rows of the catalog; users/acl.h gives them their meaning. All calls block, and can be made
 * on any thread. Errors: ST_IO, ST_NO_SPACE, ST_READ_ONLY, ST_CORRUPT, ST_NO_MEMORY.
 */
#ifndef STORE_STORE_ACLS_H
#define STORE_STORE_ACLS_H

#include "store/store.h"

/* One binding, with Kafka's numbers. The texts are borrowed. */
struct acl {
    int8_t resource, pattern, operation, permission;
    struct str name, principal, host;
};

/* Gets one ACL of a list, borrowed until it returns. Another status than ST_OK ends the list. */
typedef enum status acl_fn(void *arg, const struct acl *acl);

/* Calls fn for each row, and returns its status. fn must not call the store. */
MUST_USE enum status store_each_acl(struct store *s, acl_fn *fn, void *arg);

/* Each call is one transaction, on stable storage at the return. Existing or missing rows are no error. */
MUST_USE enum status store_acls_add(struct store *s, const struct acl *acls, size_t count);
MUST_USE enum status store_acls_remove(struct store *s, const struct acl *acls, size_t count);

/* For a start: store_acls_add, and in the same transaction store_value_set(key, ""). May use all of the reserve. */
MUST_USE enum status store_acls_add_marked(struct store *s, const struct acl *acls, size_t count,
                                           const char *key);

/* Reads the catalog without opening the store, also beside a running broker. False also if it is unreadable. */
bool store_dir_has_acls(const char *data_dir);
#endif
