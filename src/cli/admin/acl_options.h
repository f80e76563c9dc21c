/* The ACLs that a command line of acls names, and Kafka's words for their values. Main thread. */
#ifndef CLI_ADMIN_ACL_OPTIONS_H
#define CLI_ADMIN_ACL_OPTIONS_H

#include "cli/admin/tool.h"
#include "users/acl.h"

/* In the tool's arena. */
struct tool_acls {
    struct acl *items;
    int32_t count;
};

/*
 * The ACLs to add, or the filters of those to remove or list, after tool_acls_sort. Without a principal, a
 * filter selects all ACLs of its resource. A mistake ends the process through tool_refuse.
 */
struct tool_acls acl_options_read(struct admin_tool *t);

/* The values of an option for principals: trimmed, checked and sorted. */
struct admin_names acl_options_principals(struct admin_tool *t, enum admin_option option);

/* Sorts by acl_compare, and removes duplicates. */
void tool_acls_sort(struct tool_acls *acls);

/* As Kafka's tool prints the resource of an ACL, and the rest of it. */
const char *acl_resource_text(struct admin_tool *t, const struct acl *acl);
const char *acl_entry_text(struct admin_tool *t, const struct acl *acl);
#endif
