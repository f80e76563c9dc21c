#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/acl_options.h"
#include "cli/admin/admin.h"
#include "cli/admin/requests.h"

#define LISTED_KEY "iggy.listed.acls"

static bool has_same_resource(const struct acl *a, const struct acl *b) {
    return a->resource == b->resource && a->pattern == b->pattern && str_equal(a->name, b->name);
}

/* Cuts the ACLs of the first resource off a sorted list. */
static struct tool_acls take_resource(struct tool_acls *rest) {
    assert(rest->count > 0);
    struct tool_acls first = {rest->items, 1};
    while (first.count < rest->count && has_same_resource(first.items, first.items + first.count))
        first.count++;

    *rest = (struct tool_acls){rest->items + first.count, rest->count - first.count};
    return first;
}

static void print_entries(struct admin_tool *t, struct tool_acls acls, const char *before_first) {
    for (int32_t i = 0; i < acls.count; i++)
        printf("%s\t%s\n", i == 0 ? before_first : "", acl_entry_text(t, &acls.items[i]));
}

/* Adds the stored ACLs of the filter's resource to *found. False: the command has failed. */
static bool find(struct admin_tool *t, const struct acl *filter, struct tool_acls *found) {
    const struct describe_acls_req request = {filter->resource, filter->name, filter->pattern,   STR_NULL,
                                              STR_NULL,         ACL_ANY,      ACL_ANY_PERMISSION};
    struct describe_acls_res response;
    do
        tool_request(t, ANY_BROKER, describe_acls_req_schema(), &request, &response);
    while (tool_repeats(t, NULL, (rd_kafka_resp_err_t)response.error_code));
    if (response.error_code)
        return tool_fail(t, "%s", tool_error_text(t, response.error_code, response.error_message));

    int32_t count = found->count;
    for (int32_t i = 0; i < response.resources_count; i++)
        count += response.resources[i].acls_count;
    struct acl *items = NEEDED_ARRAY(&t->arena, struct acl, count);
    for (int32_t i = 0; i < found->count; i++)
        items[i] = found->items[i];
    found->items = items;

    for (int32_t i = 0; i < response.resources_count; i++) {
        const struct describe_acls_res_resource *r = &response.resources[i];
        for (int32_t k = 0; k < r->acls_count; k++)
            items[found->count++] = (struct acl){
                r->resource_type, r->pattern_type,      r->acls[k].operation, r->acls[k].permission_type,
                r->resource_name, r->acls[k].principal, r->acls[k].host};
    }
    tool_acls_sort(found);
    return true;
}

/* ---- list ---- */

/* Which ACLs iggy-gateway-kafka lists for this user (D9-34). Null: another kind of broker. */
static struct str listed_acls(struct admin_tool *t) {
    const int count = t->metadata->broker_cnt;
    struct str key = STR(LISTED_KEY);
    struct describe_configs_req request = {
        NEEDED_ARRAY(&t->arena, struct describe_configs_req_resource, count), .resources_count = count};

    /* The ID of the bootstrap broker is unknown, and that broker refuses the other IDs. */
    for (int i = 0; i < count; i++)
        request.resources[i] = (struct describe_configs_req_resource){
            ENTITY_BROKER, str_of(TOOL_TEXT(t, "%d", (int)t->metadata->brokers[i].id)), {&key, 1}};

    struct describe_configs_res response;
    tool_request(t, ANY_BROKER, describe_configs_req_schema(), &request, &response);
    for (int32_t i = 0; i < response.results_count; i++)
        if (response.results[i].configs_count == 1 && str_equal(response.results[i].configs->name, key))
            return response.results[i].configs->value;
    return STR_NULL;
}

static void print_resources(struct admin_tool *t, struct tool_acls acls) {
    while (acls.count > 0) {
        const struct tool_acls of_resource = take_resource(&acls);
        printf("Current ACLs for resource `%s`:\n", acl_resource_text(t, of_resource.items));
        print_entries(t, of_resource, "");
        putchar('\n');
    }
}

static void list(struct admin_tool *t, struct tool_acls filters, struct admin_names principals) {
    struct tool_acls found = {0};
    for (int32_t i = 0; i < filters.count; i++)
        if (!find(t, &filters.items[i], &found))
            return;

    if (principals.count == 0)
        print_resources(t, found);
    for (int p = 0; p < principals.count; p++) {
        struct tool_acls own = {NEEDED_ARRAY(&t->arena, struct acl, found.count), 0};
        for (int32_t i = 0; i < found.count; i++)
            if (str_equal(found.items[i].principal, str_of(principals.items[p])))
                own.items[own.count++] = found.items[i];

        printf("ACLs for principal `%s`\n", tool_printable(t, principals.items[p]));
        print_resources(t, own);
    }

    const struct str listed = listed_acls(t);
    if (str_equal(listed, STR("own")))
        tool_fail(t, "The broker lists only this user's own ACLs. For all ACLs, name a user with Describe on "
                     "the cluster in --command-config");
    if (str_equal(listed, STR("none")))
        report_note("the Iggy backend stores no ACLs. This list shows only this user's permissions in Iggy");
}

/* ---- add ---- */

/* Prints the ACLs of one resource, and appends those that do not exist yet. False: the command has failed. */
static bool plan_resource(struct admin_tool *t, struct tool_acls wanted, struct tool_acls *missing) {
    struct tool_acls stored = {0}, added = {missing->items + missing->count, 0};
    if (!find(t, wanted.items, &stored))
        return false;

    const char *resource = acl_resource_text(t, wanted.items);
    for (const struct acl *acl = wanted.items; acl < wanted.items + wanted.count; acl++) {
        if (stored.count > 0 && bsearch(acl, stored.items, (size_t)stored.count, sizeof *acl, acl_compare))
            printf("Acl (pattern=%s, entry=%s) already exists.\n", resource, acl_entry_text(t, acl));
        else
            added.items[added.count++] = *acl;
    }

    if (added.count > 0) {
        printf("Adding ACLs for resource `%s`: \n", resource);
        print_entries(t, added, " ");
        putchar('\n');
    }
    missing->count += added.count;
    return true;
}

static void add(struct admin_tool *t, struct tool_acls wanted) {
    struct tool_acls missing = {NEEDED_ARRAY(&t->arena, struct acl, wanted.count), 0};
    while (wanted.count > 0)
        if (!plan_resource(t, take_resource(&wanted), &missing))
            return;
    if (missing.count == 0)
        return;

    const struct create_acls_req request = {
        NEEDED_ARRAY(&t->arena, struct create_acls_req_creation, missing.count), missing.count};
    for (int32_t i = 0; i < missing.count; i++) {
        const struct acl *a = &missing.items[i];
        request.creations[i] = (struct create_acls_req_creation){
            a->resource, a->name, a->pattern, a->principal, a->host, a->operation, a->permission};
    }

    struct create_acls_res response;
    do {
        tool_request(t, ANY_BROKER, create_acls_req_schema(), &request, &response);
        tool_expect_results(response.results_count, missing.count);
    } while (tool_repeats(t, NULL, (rd_kafka_resp_err_t)response.results->error_code));

    for (int32_t i = 0; i < missing.count; i++) {
        const struct create_acls_res_result *r = &response.results[i];
        if (r->error_code)
            tool_fail(t, "%s of %s is not added: %s", acl_entry_text(t, &missing.items[i]),
                      acl_resource_text(t, &missing.items[i]),
                      tool_error_text(t, r->error_code, r->error_message));
        else if (acl_matches_no_client(&missing.items[i]))
            report_note("%s may match no client: a principal is User:NAME, and a host is an IP address or *",
                        acl_entry_text(t, &missing.items[i]));
    }
}

/* ---- remove ---- */

/* Asks about the filters of one resource. Ends the process if no answer can come. */
static bool is_confirmed(struct admin_tool *t, struct tool_acls filters) {
    const char *resource = acl_resource_text(t, filters.items);
    if (filters.items->principal.len < 0) {
        printf("Are you sure you want to delete all ACLs for resource filter `%s`? (y/n)\n", resource);
    } else {
        puts("Are you sure you want to remove ACLs: ");
        print_entries(t, filters, " ");
        printf(" from resource filter `%s`? (y/n)\n", resource);
    }
    fflush(stdout);

    static char *answer;
    static size_t room;
    if (getline(&answer, &room, stdin) < 0)
        report_fatal(
            "the input has ended without an answer, and no ACL is removed. In a script, give --force");

    const bool is_yes = str_equal_ignoring_case(str_trimmed(str_of(answer)), STR("y"));
    if (!is_yes)
        report_note("the ACLs of %s stay, because the answer is not y", resource);
    return is_yes;
}

static void report_removal(struct admin_tool *t, const struct acl *filter,
                           const struct delete_acls_res_filter *result) {
    const char *what = acl_resource_text(t, filter);
    if (filter->principal.len >= 0)
        what = TOOL_TEXT(t, "%s of %s", acl_entry_text(t, filter), what);

    if (result->error_code)
        tool_fail(t, "%s is not removed: %s", what,
                  tool_error_text(t, result->error_code, result->error_message));
    else if (result->matching_acls_count == 0)
        report_note("no ACL matches %s%s; see acls --list", what,
                    t->stalls_count > 0 ? " now. An attempt without a response may have removed some" : "");

    for (int32_t i = 0; i < result->matching_acls_count; i++) {
        const struct delete_acls_res_acl *a = &result->matching_acls[i];
        if (a->error_code)
            tool_fail(t, "An ACL of %s for %s is not removed: %s", tool_shown(t, a->principal),
                      tool_shown(t, a->resource_name), tool_error_text(t, a->error_code, a->error_message));
    }
}

/* All questions come before the first removal. */
static void remove_acls(struct admin_tool *t, struct tool_acls filters) {
    struct acl *confirmed = NEEDED_ARRAY(&t->arena, struct acl, filters.count);
    struct delete_acls_req request = {NEEDED_ARRAY(&t->arena, struct delete_acls_req_filter, filters.count),
                                      0};
    while (filters.count > 0) {
        const struct tool_acls asked = take_resource(&filters);
        if (!t->args.value[ARG_ACLS_FORCE] && !is_confirmed(t, asked))
            continue;

        for (const struct acl *a = asked.items; a < asked.items + asked.count; a++) {
            confirmed[request.filters_count] = *a;
            request.filters[request.filters_count++] = (struct delete_acls_req_filter){
                a->resource, a->name, a->pattern, a->principal, a->host, a->operation, a->permission};
        }
    }
    if (request.filters_count == 0)
        return;

    struct delete_acls_res response;
    do {
        tool_request(t, ANY_BROKER, delete_acls_req_schema(), &request, &response);
        tool_expect_results(response.filter_results_count, request.filters_count);
    } while (tool_repeats(t, NULL, (rd_kafka_resp_err_t)response.filter_results->error_code));

    for (int32_t i = 0; i < request.filters_count; i++)
        report_removal(t, &confirmed[i], &response.filter_results[i]);
}

/* ---- the command ---- */

int acls_tool_run(char **words) {
    static struct admin_tool tool;
    struct admin_tool *t = &tool;
    tool_init(t, words, "Error while executing ACL command: ");

    const struct tool_acls named = acl_options_read(t);
    const struct admin_names principals = acl_options_principals(t, ARG_PRINCIPAL);
    tool_connect(t);

    if (t->args.action == DO_LIST)
        list(t, named, principals);
    else if (t->args.action == DO_CREATE)
        add(t, named);
    else
        remove_acls(t, named);
    return t->has_failed;
}
