#include "cli/import/access/name_probes.h"

#include "cli/import/access/access_test.h"

#define ON(resource, name) RULE(ALLOW, READ, "User:a", resource, name)

static struct name_probes plan(struct arena *a, const char *included, const char *excluded,
                               struct acl_set acls) {
    const struct name_scope scope = scope_of(a, included, excluded);
    return name_probes_plan(a, &scope, ACL_TOPIC,
                            &(struct acl_evidence){.listed = acls, .alter = ALTER_ALLOWED});
}

/* A probe that is not specific ends with '?'. */
static void check_probes(const char *included, const char *excluded, const char *expected) {
    struct arena a = unlimited_arena();
    const struct acl_set acls =
        RULES(&a, ON(TOPIC, "*"), ON(TOPIC, "orders"), RULE(DENY, ALL, "User:b", TOPIC, "orders"),
              ON(TOPIC, "pay*"), ON(TOPIC, "no topic"), ON(GROUP, "shop"));
    const struct name_probes probes = plan(&a, included, excluded, acls);

    const char *text = "";
    for (const struct name_probe *p = probes.items; p < probes.items + probes.count; p++)
        text = arena_printf(&a, "%s%s%s%s ", text, p->subject.ptr, p->is_prefix ? "*" : "",
                            p->is_specific ? "" : "?")
                   .ptr;
    CHECK_TEXT(text, expected);
    arena_release(&a);
}

TEST(each_selected_name_and_prefix_is_probed_once) {
    check_probes(".*", NULL, "orders *? pay* ");
    check_probes(".*", "orders|pay.*", "*? ");
    check_probes("pay-eu.*|shop.*", NULL, "pay-eu* shop*? ");
    check_probes("a|payments", NULL, "a payments ");
}

TEST(a_prefix_that_may_have_selected_names_is_probed_too) {
    check_probes(".*-eu", NULL, "*? pay*? ");
}

TEST(the_unused_name_avoids_longer_prefixes) {
    struct arena a = unlimited_arena();
    const struct name_probes probes = plan(&a, ".*", NULL, RULES(&a, ON(TOPIC, "iggy*"), ON(TOPIC, "a*")));

    CHECK_EQ(probes.items[0].subject.len, 0);
    CHECK_EQ(probes.items[0].asked[0], 'b');
    arena_release(&a);
}

TEST(the_unused_name_below_a_long_prefix_is_valid) {
    char prefix[250] = "";
    memset(prefix, 'x', sizeof prefix - 1);
    struct acl acl = {.resource = ACL_TOPIC, .pattern = ACL_PREFIXED, .name = str_of(prefix)};
    struct arena a = unlimited_arena();

    CHECK_TEXT(plan(&a, ".*", NULL, (struct acl_set){&acl, 1}).items[1].asked, prefix);
    arena_release(&a);
}

TEST(only_a_list_of_names_is_proven_without_all_acls) {
    struct name_probe items[] = {{.is_specific = true, .is_refused = true},
                                 {.is_prefix = true},
                                 {.is_prefix = true, .is_refused = true}};

    CHECK_EQ(name_probes_proof((struct name_probes){items, 1}, ACLS_UNPROVEN), PROOF_GIVEN);
    CHECK_EQ(name_probes_proof((struct name_probes){items, 2}, ACLS_UNPROVEN), PROOF_LACKS_ACLS);
    CHECK_EQ(name_probes_proof((struct name_probes){items, 2}, ACLS_WHOLE), PROOF_GIVEN);
    CHECK_EQ(name_probes_proof((struct name_probes){items, 3}, ACLS_WHOLE), PROOF_LACKS_NAMES);
}
