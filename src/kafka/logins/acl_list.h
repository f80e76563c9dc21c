/* Lists of ACLs for the responses and log lines of DescribeAcls, CreateAcls and DeleteAcls. One thread. */
#ifndef KAFKA_ACL_LIST_H
#define KAFKA_ACL_LIST_H

#include "access/acls.h"

/* The filter of a DescribeAcls request, or one of a DeleteAcls request. */
#define ACL_FILTER_OF(from)                                 \
    ((struct acl){.resource = (from)->resource_type_filter, \
                  .name = (from)->resource_name_filter,     \
                  .pattern = (from)->pattern_type_filter,   \
                  .principal = (from)->principal_filter,    \
                  .host = (from)->host_filter,              \
                  .operation = (from)->operation,           \
                  .permission = (from)->permission_type})

/* The caller sets the arena, which gets the items and their texts, and zeroes the rest. */
struct acl_list {
    struct arena *arena;
    struct acl *items;
    int32_t count, room;
};

/* An acl_fn that copies the ACL to a struct acl_list. ST_NO_MEMORY. */
MUST_USE enum status acl_list_add(void *list, const struct acl *acl);

/* Adds an ACL for each of the operations, with the resource of the entry. ST_NO_MEMORY. */
MUST_USE enum status acl_list_add_entry(struct acl_list *list, struct str user, const struct acl_entry *e,
                                        uint32_t operations);

/* Sorts by acl_compare, and drops repeated ACLs. */
void acl_list_sort(struct acl_list *list);

/* Logs one line for each ACL. by: the name of the user who made the change. */
void acl_list_log(const struct acl_list *list, const char *message, const char *by);
#endif
