#include "kafka/logins/acl_list.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/logging.h"

enum status acl_list_add(void *list, const struct acl *acl) {
    struct acl_list *to = list;
    if (to->count == to->room) {
        struct acl *items = arena_take_array(to->arena, struct acl, (size_t)to->room * 2 + 1);
        if (!items)
            return ST_NO_MEMORY;
        if (to->count > 0)
            memcpy(items, to->items, (size_t)to->count * sizeof *items);
        to->items = items;
        to->room = to->room * 2 + 1;
    }

    struct acl copy = *acl;
    copy.name = arena_text(to->arena, acl->name);
    copy.principal = arena_text(to->arena, acl->principal);
    copy.host = arena_text(to->arena, acl->host);
    if (copy.name.len < 0 || copy.principal.len < 0 || copy.host.len < 0)
        return ST_NO_MEMORY;

    to->items[to->count++] = copy;
    return ST_OK;
}

enum status acl_list_add_entry(struct acl_list *list, struct str user, const struct acl_entry *e,
                               uint32_t operations) {
    char principal[ACL_TEXT_BYTES_MAX + 1];
    if (!operations)
        return ST_OK;

    (void)snprintf(principal, sizeof principal, "User:%.*s", user.len, user.ptr);
    struct acl acl = acl_of_entry(e, str_of(principal));
    enum status st = ST_OK;
    for (acl.operation = 0; !st && acl.operation < ACL_OPERATIONS; acl.operation++)
        if (operations & 1U << acl.operation)
            st = acl_list_add(list, &acl);
    return st;
}

void acl_list_sort(struct acl_list *list) {
    if (list->count == 0)
        return;
    qsort(list->items, (size_t)list->count, sizeof *list->items, acl_compare);

    int32_t kept = 1;
    for (int32_t i = 1; i < list->count; i++)
        if (acl_compare(&list->items[kept - 1], &list->items[i]) != 0)
            list->items[kept++] = list->items[i];
    list->count = kept;
}

void acl_list_log(const struct acl_list *list, const char *message, const char *by) {
    static const char *const resources[ACL_RESOURCES] = {[ACL_TOPIC] = "Topic", "Group",           "Cluster",
                                                         "TransactionalId",     "DelegationToken", "User"};
    /* clang-format off */
    static const char *const operations[ACL_OPERATIONS] = {
        [ACL_ALL] = "All", "Read", "Write", "Create", "Delete", "Alter", "Describe", "ClusterAction",
        "DescribeConfigs", "AlterConfigs", "IdempotentWrite", "CreateTokens", "DescribeTokens", "TwoPhaseCommit"};
    /* clang-format on */

    for (int32_t i = 0; i < list->count; i++) {
        const struct acl *acl = &list->items[i];
        assert(!acl_problem(acl));
        log_line(LOG_INFO, "kafka", message, LSTR("principal", acl->principal),
                 LTEXT("permission", acl->permission == ACL_DENY ? "Deny" : "Allow"),
                 LTEXT("operation", operations[acl->operation]), LTEXT("resource", resources[acl->resource]),
                 LTEXT("pattern", acl->pattern == ACL_PREFIXED ? "prefixed" : "literal"),
                 LSTR("name", acl->name), LSTR("host", acl->host), LTEXT("by", by));
    }
}
