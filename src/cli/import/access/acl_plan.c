#include "cli/import/access/acl_plan.h"

#include <assert.h>
#include <stdlib.h>

#include "cli/client/report.h"

static bool has(struct acl_set acls, const struct acl *acl) {
    return acls.count > 0 && bsearch(acl, acls.items, (size_t)acls.count, sizeof *acl, acl_compare);
}

static bool matches(const struct acl *acl, struct str name) {
    return acl->pattern == ACL_PREFIXED ? str_begins_with(name, acl->name)
                                        : acl_is_wildcard(acl) || str_equal(name, acl->name);
}

bool acl_set_covers(struct acl_set acls, int8_t resource, const char *name) {
    const struct str text = str_of(name);
    for (int32_t i = 0; i < acls.count; i++)
        if (acls.items[i].resource == resource && matches(&acls.items[i], text))
            return true;
    return false;
}

/* ---- the selection ---- */

static bool is_selected(const struct acl_facts *facts, const struct acl *acl) {
    if (acl->resource != ACL_TOPIC && acl->resource != ACL_GROUP)
        return facts->takes_others;

    const struct name_scope *scope = acl->resource == ACL_TOPIC ? &facts->topics : &facts->groups;
    if (acl_is_wildcard(acl))
        return name_scope_reaches(scope, STR(""));
    return acl->pattern == ACL_LITERAL ? scope->selects(scope->job, acl->name.ptr)
                                       : name_scope_reaches(scope, acl->name);
}

/* A prefix or a wildcard also allows names outside the selection, so their denials must go with it. */
static bool limits_one_of(struct acl_set wide, const struct acl *acl) {
    return acl->permission != ACL_ALLOW && acl_set_covers(wide, acl->resource, acl->name.ptr);
}

static enum acl_stage stage_of(const struct acl *acl) {
    if (acl->permission != ACL_ALLOW)
        return STAGE_DENIALS;
    return acl->resource == ACL_GROUP || acl->resource == ACL_TOPIC ? STAGE_NAMES : STAGE_OTHERS;
}

static struct acl_set with_room(struct arena *a, int32_t count) {
    return (struct acl_set){NEEDED_ARRAY(a, struct acl, count), 0};
}

static void add(struct acl_set *to, const struct acl *acl) {
    to->items[to->count++] = *acl;
}

struct acl_plan acl_plan_of(struct arena *a, const struct acl_facts *facts) {
    const struct acl_set source = facts->source, target = facts->target;
    struct acl_plan plan = {.wanted = with_room(a, source.count),
                            .unselected = with_room(a, source.count),
                            .needless = with_room(a, source.count),
                            .extra = with_room(a, target.count)};
    for (int stage = 0; stage < ACL_STAGES; stage++)
        plan.missing[stage] = with_room(a, source.count);

    struct acl_set wide = with_room(a, source.count);
    for (const struct acl *acl = source.items; acl < source.items + source.count; acl++)
        if (acl->permission == ACL_ALLOW && (acl->pattern == ACL_PREFIXED || acl_is_wildcard(acl)) &&
            is_selected(facts, acl))
            add(&wide, acl);

    for (const struct acl *acl = source.items; acl < source.items + source.count; acl++) {
        const bool is_served =
            facts->target_is_kafka || (acl->resource >= ACL_TOPIC && acl->resource <= ACL_CLUSTER);
        if (!is_selected(facts, acl) && !limits_one_of(wide, acl))
            add(&plan.unselected, acl);
        else
            add(!is_served && acl_filter_problem(acl) ? &plan.needless : &plan.wanted, acl);
    }
    assert(plan.wanted.count + plan.unselected.count + plan.needless.count == source.count);

    for (const struct acl *acl = plan.wanted.items; acl < plan.wanted.items + plan.wanted.count; acl++) {
        if (has(target, acl))
            continue;
        add(&plan.missing[stage_of(acl)], acl);
        plan.missing_count++;
    }

    for (const struct acl *acl = target.items; acl < target.items + target.count; acl++)
        if (!has(source, acl) && is_selected(facts, acl) && !str_equal(acl->principal, facts->principal))
            add(&plan.extra, acl);
    return plan;
}

/* ---- obstacles ---- */

/* No denial applies to a super user. An operator grants Alter on the cluster only to other users. */
static bool is_subject_to_acls(const struct acl_facts *facts) {
    for (const struct acl *acl = facts->target.items; acl < facts->target.items + facts->target.count; acl++)
        if (acl->resource == ACL_CLUSTER && acl->permission == ACL_ALLOW &&
            (acl->operation == ACL_ALTER || acl->operation == ACL_ALL) &&
            str_equal(acl->principal, facts->principal) && !has(facts->source, acl))
            return true;
    return false;
}

static bool locks_out(const struct acl_facts *facts, const struct acl *denial) {
    static const uint32_t used[ACL_RESOURCES] = {
        [ACL_TOPIC] = ~OPERATION(DELETE),
        [ACL_GROUP] = OPERATION(ALL) | OPERATION(READ) | OPERATION(DESCRIBE),
        [ACL_CLUSTER] = OPERATION(ALL) | OPERATION(ALTER) | OPERATION(DESCRIBE),
    };
    assert(!acl_filter_problem(denial));

    return (str_equal(denial->principal, facts->principal) || str_equal(denial->principal, STR("User:*"))) &&
           (used[denial->resource] & 1U << denial->operation) && is_selected(facts, denial) &&
           is_subject_to_acls(facts);
}

const char *acl_plan_obstacle(const struct acl_facts *facts, const struct acl *acl) {
    if (acl_filter_problem(acl))
        return "the loaded librdkafka lacks its resource type or operation. Create it on the target with "
               "iggy-gateway-kafka acls, or with kafka-acls.sh for a delegation token or a user";
    if (acl->permission == ACL_ALLOW)
        return NULL;

    if (!facts->target_is_kafka && acl_user(acl->principal).len < 0)
        return "iggy-gateway-kafka would not enforce it, because it has only principals of the form "
               "User:NAME. On the "
               "target, deny each of these users with iggy-gateway-kafka acls, and then add this ACL too";
    if (locks_out(facts, acl))
        return "it can lock the import out of the target. Put the root user or a super user into --to-config";
    return NULL;
}

bool acl_is_unenforced(const struct acl *acl) {
    const struct str user = acl_user(acl->principal);
    return user.len < 0 || str_equal(user, STR("ANONYMOUS")) ||
           acl_network_of(acl->host).bits > ACL_HOST_BITS;
}

/* ---- words ---- */

const char *acl_in_words(struct arena *a, const struct acl *acl) {
    static const char *const resources[] = {"topic", "group", "cluster", "transactional id"};
    static const char *const operations[] = {
        "All",      "Read",          "Write",           "Create",       "Delete",         "Alter",
        "Describe", "ClusterAction", "DescribeConfigs", "AlterConfigs", "IdempotentWrite"};
    const size_t resource = (size_t)(acl->resource - ACL_TOPIC),
                 operation = (size_t)(acl->operation - ACL_ALL);
    const bool has_host = !str_equal(acl->host, STR("*"));

    const struct str text =
        arena_printf(a, "%s %s for %s%s%s on %s %s%s", acl->permission == ACL_ALLOW ? "Allow" : "Deny",
                     operation < COUNT_OF(operations) ? operations[operation] : "an operation",
                     acl->principal.ptr, has_host ? " from " : "", has_host ? acl->host.ptr : "",
                     resource < COUNT_OF(resources) ? resources[resource] : "resource", acl->name.ptr,
                     acl->pattern == ACL_PREFIXED ? "*" : "");
    return needed((char *)text.ptr);
}
