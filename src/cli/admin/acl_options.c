#include "cli/admin/acl_options.h"

#include <stdlib.h>

#include "cli/admin/requests.h"

#define NAME_OF(names, value) ((uint8_t)(value) < COUNT_OF(names) ? (names)[(uint8_t)(value)] : "UNKNOWN")
#define CONFIGS               (OPERATION(DESCRIBE_CONFIGS) | OPERATION(ALTER_CONFIGS))
#define ACLS_COUNT_MAX        100000 /* of one command line */

enum { ACL_TRANSACTIONAL_ID = 5, ACL_TWO_PHASE_COMMIT = 15 };

/* By the values of the protocol. */
static const char *const resource_names[] = {
    "UNKNOWN", "ANY", "TOPIC", "GROUP", "CLUSTER", "TRANSACTIONAL_ID", "DELEGATION_TOKEN", "USER"};
static const char *const pattern_names[] = {"UNKNOWN", "ANY", "MATCH", "LITERAL", "PREFIXED"};
static const char *const permission_names[] = {"UNKNOWN", "ANY", "DENY", "ALLOW"};
static const struct {
    const char *printed, *typed;
} operations[ACL_OPERATIONS] = {
    {"UNKNOWN", ""},
    {"ANY", ""},
    {"ALL", "All"},
    {"READ", "Read"},
    {"WRITE", "Write"},
    {"CREATE", "Create"},
    {"DELETE", "Delete"},
    {"ALTER", "Alter"},
    {"DESCRIBE", "Describe"},
    {"CLUSTER_ACTION", "ClusterAction"},
    {"DESCRIBE_CONFIGS", "DescribeConfigs"},
    {"ALTER_CONFIGS", "AlterConfigs"},
    {"IDEMPOTENT_WRITE", "IdempotentWrite"},
    {"CREATE_TOKENS", "CreateTokens"},
    {"DESCRIBE_TOKENS", "DescribeTokens"},
    {"TWO_PHASE_COMMIT", "TwoPhaseCommit"},
};

/* The sets are of operations. Each resource also has All and Describe. */
static const struct resource_kind {
    enum admin_option option;
    int8_t resource;
    unsigned valid, of_producer, of_consumer;
} kinds[] = {
    {ARG_ACLS_TOPIC, ACL_TOPIC,
     OPERATION(READ) | OPERATION(WRITE) | OPERATION(CREATE) | OPERATION(DELETE) | OPERATION(ALTER) | CONFIGS,
     OPERATION(WRITE) | OPERATION(DESCRIBE) | OPERATION(CREATE), OPERATION(READ) | OPERATION(DESCRIBE)},
    {ARG_ACLS_GROUP, ACL_GROUP, OPERATION(READ) | OPERATION(DELETE) | CONFIGS, 0, OPERATION(READ)},
    {ARG_ACLS_CLUSTER, ACL_CLUSTER,
     OPERATION(CREATE) | OPERATION(ALTER) | OPERATION(CLUSTER_ACTION) | OPERATION(IDEMPOTENT_WRITE) | CONFIGS,
     0, 0},
    {ARG_TRANSACTIONAL_ID, ACL_TRANSACTIONAL_ID, OPERATION(WRITE) | OPERATION(TWO_PHASE_COMMIT),
     OPERATION(WRITE) | OPERATION(DESCRIBE), 0},
};

/* ---- texts ---- */

const char *acl_resource_text(struct admin_tool *t, const struct acl *acl) {
    return TOOL_TEXT(t, "ResourcePattern(resourceType=%s, name=%s, patternType=%s)",
                     NAME_OF(resource_names, acl->resource), tool_shown(t, acl->name),
                     NAME_OF(pattern_names, acl->pattern));
}

const char *acl_entry_text(struct admin_tool *t, const struct acl *acl) {
    const uint8_t operation = (uint8_t)acl->operation;
    return TOOL_TEXT(t, "(principal=%s, host=%s, operation=%s, permissionType=%s)",
                     tool_shown(t, acl->principal), tool_shown(t, acl->host),
                     operations[operation < ACL_OPERATIONS ? operation : 0].printed,
                     NAME_OF(permission_names, acl->permission));
}

void tool_acls_sort(struct tool_acls *acls) {
    int32_t kept = 0;
    if (acls->count > 0)
        qsort(acls->items, (size_t)acls->count, sizeof *acls->items, acl_compare);

    for (int32_t i = 0; i < acls->count; i++)
        if (kept == 0 || acl_compare(&acls->items[kept - 1], &acls->items[i]) != 0)
            acls->items[kept++] = acls->items[i];
    acls->count = kept;
}

/* ---- single options ---- */

/* absent: the only value if the option is not given; NULL: none. */
static struct admin_names values_of(struct admin_tool *t, enum admin_option option, const char *absent) {
    const struct admin_names given = t->args.values[option];
    struct admin_names names = {NEEDED_ARRAY(&t->arena, const char *, given.count + 1), 0};
    if (given.count == 0 && absent)
        names.items[names.count++] = absent;

    /* Kafka's tool trims all values but those of this option. */
    for (int i = 0; i < given.count; i++) {
        const struct str value = str_of(given.items[i]);
        const struct str kept = option == ARG_TRANSACTIONAL_ID ? value : str_trimmed(value);
        names.items[names.count++] = TOOL_TEXT(t, "%.*s", kept.len, kept.ptr);
    }

    admin_names_sort(&names);
    return names;
}

struct admin_names acl_options_principals(struct admin_tool *t, enum admin_option option) {
    const struct admin_names names = values_of(t, option, NULL);
    for (int i = 0; i < names.count; i++)
        if (!strchr(names.items[i], ':'))
            tool_refuse(
                t, TOOL_TEXT(t, "%s needs a type and a name, such as User:alice", admin_option_name(option)));
    return names;
}

static int8_t pattern_of(struct admin_tool *t) {
    const char *given = t->args.value[ARG_PATTERN_TYPE] ? t->args.value[ARG_PATTERN_TYPE] : "literal";
    const bool adds = t->args.action == DO_CREATE;

    for (int pattern = adds ? ACL_LITERAL : ACL_ANY_PATTERN; pattern <= ACL_PREFIXED; pattern++)
        if (strcasecmp(given, pattern_names[pattern]) == 0)
            return (int8_t)pattern;
    tool_refuse(t, adds ? "with --add, --resource-pattern-type needs literal or prefixed"
                        : "--resource-pattern-type needs literal, prefixed, any or match");
}

/* Those of --operation. */
static unsigned named_operations(struct admin_tool *t, const struct resource_kind *kind) {
    const unsigned valid = kind->valid | OPERATION(ALL) | OPERATION(DESCRIBE);
    const struct admin_names names = values_of(t, ARG_ACLS_OPERATION, "All");
    const char *choices = "All";
    for (int i = ACL_ALL + 1; i < ACL_OPERATIONS; i++)
        if (valid & 1U << i)
            choices = TOOL_TEXT(t, "%s, %s", choices, operations[i].typed);

    unsigned named = 0;
    for (int n = 0; n < names.count; n++) {
        int i = 0;
        while (i < ACL_OPERATIONS && strcasecmp(names.items[n], operations[i].typed) != 0)
            i++;
        if (!(valid & 1U << i))
            tool_refuse(t, TOOL_TEXT(t, "with %s, each --operation needs one of %s",
                                     admin_option_name(kind->option), choices));
        named |= 1U << i;
    }
    return named;
}

/* ---- all options together ---- */

static void check_combination(struct admin_tool *t) {
    const char *const *given = t->args.value;
    const bool has_role = given[ARG_ACLS_PRODUCER] || given[ARG_ACLS_CONSUMER];
    const bool has_principal = given[ARG_ALLOW_PRINCIPAL] || given[ARG_DENY_PRINCIPAL];
    const struct {
        bool is_wrong;
        const char *mistake;
    } rules[] = {
        {given[ARG_ACLS_CLUSTER] && given[ARG_ACLS_CLUSTER][0] &&
             strcmp(given[ARG_ACLS_CLUSTER], ACL_CLUSTER_NAME) != 0,
         "--cluster takes no name but " ACL_CLUSTER_NAME},
        {has_role && (given[ARG_ACLS_OPERATION] || given[ARG_DENY_PRINCIPAL]),
         "--producer and --consumer cannot be used with --operation or --deny-principal"},
        {has_role && !given[ARG_ACLS_TOPIC], "--producer and --consumer need --topic"},
        {given[ARG_ACLS_CONSUMER] && !given[ARG_ACLS_GROUP], "--consumer needs --group"},
        {has_role && !given[ARG_ACLS_PRODUCER] && (given[ARG_ACLS_CLUSTER] || given[ARG_TRANSACTIONAL_ID]),
         "--consumer cannot be used with --cluster or --transactional-id"},
        {given[ARG_ACLS_IDEMPOTENT] && !given[ARG_ACLS_PRODUCER], "--idempotent needs --producer"},
        {t->args.action != DO_LIST && !admin_arguments_count(&t->args, ARG_ACLS_TOPIC, ARG_TRANSACTIONAL_ID),
         "give a resource: --topic, --group, --cluster or --transactional-id"},

        /* Kafka's tool ignores these options here, and so adds or removes more than the command line says. */
        {given[ARG_ALLOW_HOST] && !given[ARG_ALLOW_PRINCIPAL], "--allow-host needs --allow-principal"},
        {given[ARG_DENY_HOST] && !given[ARG_DENY_PRINCIPAL], "--deny-host needs --deny-principal"},
        {!has_principal && (t->args.action == DO_CREATE || has_role || given[ARG_ACLS_OPERATION]),
         "--allow-principal or --deny-principal is missing"},
    };

    for (size_t i = 0; i < COUNT_OF(rules); i++)
        if (rules[i].is_wrong)
            tool_refuse(t, rules[i].mistake);
}

static void append(struct admin_tool *t, struct tool_acls *acls, struct acl acl) {
    if (acls->count == ACLS_COUNT_MAX)
        tool_refuse(t,
                    TOOL_TEXT(t, "the options name more than %d ACLs; use several commands", ACLS_COUNT_MAX));

    /* The room doubles at each power of two. */
    if ((acls->count & (acls->count - 1)) == 0) {
        struct acl *items = NEEDED_ARRAY(&t->arena, struct acl, 2 * acls->count + 1);
        for (int32_t i = 0; i < acls->count; i++)
            items[i] = acls->items[i];
        acls->items = items;
    }
    acls->items[acls->count++] = acl;
}

/* Each principal with each of its hosts, as ACLs without a resource and an operation. */
static void append_subjects(struct admin_tool *t, int8_t permission, struct tool_acls *subjects) {
    const bool allows = permission == ACL_ALLOW;
    const struct admin_names principals =
        acl_options_principals(t, allows ? ARG_ALLOW_PRINCIPAL : ARG_DENY_PRINCIPAL);
    const struct admin_names hosts = values_of(t, allows ? ARG_ALLOW_HOST : ARG_DENY_HOST, "*");

    for (int p = 0; p < principals.count; p++)
        for (int h = 0; h < hosts.count; h++)
            append(t, subjects,
                   (struct acl){.permission = permission,
                                .principal = str_of(principals.items[p]),
                                .host = str_of(hosts.items[h])});
}

/* The operations that the command line has for a kind of resource. 0: it has no ACL of that kind. */
static unsigned operations_of(struct admin_tool *t, const struct resource_kind *kind, int8_t pattern,
                              bool has_subjects) {
    const char *const *given = t->args.value;
    const bool is_cluster = kind->resource == ACL_CLUSTER;
    if (is_cluster && given[ARG_ACLS_IDEMPOTENT])
        return OPERATION(IDEMPOTENT_WRITE);
    if (!given[kind->option])
        return 0;

    /* Kafka's tool leaves out the same resources. */
    if (is_cluster && pattern != ACL_LITERAL) {
        report_note("--cluster is ignored, because --resource-pattern-type is not literal");
        return 0;
    }
    if (!given[ARG_ACLS_PRODUCER] && !given[ARG_ACLS_CONSUMER])
        return has_subjects ? named_operations(t, kind) : OPERATION(ANY);

    const unsigned of_roles = (given[ARG_ACLS_PRODUCER] ? kind->of_producer : 0) |
                              (given[ARG_ACLS_CONSUMER] ? kind->of_consumer : 0);
    if (!of_roles)
        report_note("%s is ignored, because --producer has no ACL for it", admin_option_name(kind->option));
    return of_roles;
}

/* One ACL for each subject and operation. */
static void append_resource(struct admin_tool *t, struct tool_acls subjects, unsigned operations_set,
                            struct acl resource, struct tool_acls *acls) {
    for (int32_t s = 0; s < subjects.count; s++) {
        resource.permission = subjects.items[s].permission;
        resource.principal = subjects.items[s].principal;
        resource.host = subjects.items[s].host;

        /* NOLINTNEXTLINE(bugprone-too-small-loop-variable): the bound is a small constant */
        for (resource.operation = 0; resource.operation < ACL_OPERATIONS; resource.operation++)
            if (operations_set & 1U << resource.operation)
                append(t, acls, resource);
    }
}

struct tool_acls acl_options_read(struct admin_tool *t) {
    check_combination(t);
    const int8_t pattern = pattern_of(t);

    struct tool_acls subjects = {0}, acls = {0};
    append_subjects(t, ACL_ALLOW, &subjects);
    append_subjects(t, ACL_DENY, &subjects);
    const bool has_subjects = subjects.count > 0;
    const struct acl all = {ACL_ANY_RESOURCE, ACL_ANY_PATTERN, ACL_ANY, ACL_ANY_PERMISSION,
                            STR_NULL,         STR_NULL,        STR_NULL};
    if (!has_subjects)
        append(t, &subjects, all);

    for (const struct resource_kind *kind = kinds; kind < kinds + COUNT_OF(kinds); kind++) {
        const unsigned set = operations_of(t, kind, pattern, has_subjects);
        struct acl resource = {ACL_CLUSTER, ACL_LITERAL, .name = STR(ACL_CLUSTER_NAME)};
        if (kind->resource == ACL_CLUSTER) {
            append_resource(t, subjects, set, resource, &acls);
            continue;
        }

        const struct admin_names names = values_of(t, kind->option, NULL);
        for (int i = 0; i < names.count; i++) {
            resource = (struct acl){kind->resource, pattern, .name = str_of(names.items[i])};
            append_resource(t, subjects, set, resource, &acls);
        }
    }

    if (acls.count == 0 && t->args.action != DO_LIST)
        tool_refuse(t, "--cluster needs --resource-pattern-type literal");
    if (acls.count == 0)
        append(t, &acls, all);

    tool_acls_sort(&acls);
    return acls;
}
