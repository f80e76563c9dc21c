#include "cli/import/access/acl_plan.h"

#include "cli/import/access/access_test.h"

enum { ACL_UNKNOWN };

static struct acl_facts facts_of(struct arena *a, const char *topics, struct acl_set source) {
    return (struct acl_facts){.source = source,
                              .target = {source.items, 0},
                              .topics = scope_of(a, topics, "shop-secret"),
                              .groups = scope_of(a, ".*", NULL),
                              .takes_others = strcmp(topics, ".*") == 0,
                              .principal = STR("User:mover")};
}

static const char *names_of(struct arena *a, struct acl_set acls) {
    const char *text = "";
    for (int32_t i = 0; i < acls.count; i++)
        text = arena_printf(a, "%s%s ", text, acls.items[i].name.ptr).ptr;
    return text;
}

TEST(denials_come_first_then_topics_and_groups_then_the_cluster) {
    struct arena a = unlimited_arena();
    const struct acl_facts facts =
        facts_of(&a, ".*",
                 RULES(&a, RULE(ALLOW, READ, "User:a", TOPIC, "t"), RULE(ALLOW, READ, "User:a", GROUP, "g"),
                       RULE(DENY, READ, "User:a", TOPIC, "d"), RULE(ALLOW, CREATE, "User:a", CLUSTER, "c")));
    const struct acl_plan plan = acl_plan_of(&a, &facts);

    const char *const expected[ACL_STAGES] = {"d ", "t g ", "c "};
    for (int stage = 0; stage < ACL_STAGES; stage++)
        CHECK_TEXT(names_of(&a, plan.missing[stage]), expected[stage]);
    arena_release(&a);
}

TEST(a_selection_takes_the_denials_that_limit_its_prefixes) {
    struct arena a = unlimited_arena();
    const struct acl_facts facts = facts_of(
        &a, "shop-.*",
        RULES(&a, RULE(ALLOW, READ, "User:a", TOPIC, "sh*"), RULE(DENY, READ, "User:a", TOPIC, "shop-secret"),
              RULE(DENY, READ, "User:a", TOPIC, "ship*"), RULE(ALLOW, READ, "User:b", TOPIC, "ships"),
              RULE(DENY, READ, "User:a", TOPIC, "pay"), RULE(DENY, WRITE, "User:a", TOPIC, "*"),
              RULE(ALLOW, ALL, "User:a", CLUSTER, "c")));
    const struct acl_plan plan = acl_plan_of(&a, &facts);

    CHECK_TEXT(names_of(&a, plan.wanted), "* shop-secret sh ship ");
    CHECK_TEXT(names_of(&a, plan.unselected), "pay ships c ");
    arena_release(&a);
}

TEST(the_acls_of_an_excluded_group_stay_behind) {
    struct arena a = unlimited_arena();
    struct acl_facts facts = facts_of(
        &a, "t",
        RULES(&a, RULE(ALLOW, READ, "User:a", TOPIC, "t"), RULE(ALLOW, READ, "User:b", GROUP, "billing")));
    facts.groups = scope_of(&a, ".*", "billing");
    CHECK_TEXT(names_of(&a, acl_plan_of(&a, &facts).wanted), "t ");

    facts.topics = scope_of(&a, "other", NULL);
    CHECK_EQ(acl_plan_of(&a, &facts).wanted.count, 0);
    arena_release(&a);
}

TEST(acls_are_compared_in_both_directions) {
    struct arena a = unlimited_arena();
    struct acl_facts facts = facts_of(
        &a, "t.*",
        RULES(&a, RULE(ALLOW, READ, "User:a", TOPIC, "t1"), RULE(ALLOW, READ, "User:a", TOPIC, "t2")));
    facts.target =
        RULES(&a, RULE(ALLOW, READ, "User:a", TOPIC, "t1"), RULE(ALLOW, WRITE, "User:a", TOPIC, "t2"),
              RULE(ALLOW, READ, "User:a", TOPIC, "other"), RULE(ALLOW, ALL, "User:mover", TOPIC, "*"));
    const struct acl_plan plan = acl_plan_of(&a, &facts);

    CHECK_TEXT(names_of(&a, plan.missing[STAGE_NAMES]), "t2 ");
    CHECK_TEXT(names_of(&a, plan.extra), "t2 ");
    arena_release(&a);
}

TEST(an_acl_that_the_library_cannot_create_is_an_obstacle_where_it_matters) {
    struct arena a = unlimited_arena();
    struct acl_facts facts = facts_of(
        &a, ".*",
        RULES(&a, RULE(ALLOW, WRITE, "User:a", UNKNOWN, "tx"), RULE(DENY, UNKNOWN, "User:a", TOPIC, "t")));
    CHECK_TEXT(names_of(&a, acl_plan_of(&a, &facts).needless), "tx ");

    facts.target_is_kafka = true;
    CHECK_EQ(acl_plan_of(&a, &facts).missing_count, 2);
    CHECK(acl_plan_obstacle(&facts, &facts.source.items[0]) &&
          acl_plan_obstacle(&facts, &facts.source.items[1]));
    CHECK_TEXT(acl_in_words(&a, &facts.source.items[0]), "Allow Write for User:a on resource tx");
    arena_release(&a);
}

TEST(a_denial_that_would_lock_the_import_out_is_an_obstacle) {
    struct arena a = unlimited_arena();
    struct acl denial = RULE(DENY, WRITE, "User:*", TOPIC, "t"),
               grant = RULE(ALLOW, ALTER, "User:mover", CLUSTER, "c");
    struct acl_facts facts = facts_of(&a, ".*", (struct acl_set){&denial, 1});
    CHECK(!acl_plan_obstacle(&facts, &denial));

    facts.target = (struct acl_set){&grant, 1};
    CHECK(acl_plan_obstacle(&facts, &denial));
    CHECK(!acl_plan_obstacle(&facts, &(struct acl)RULE(DENY, WRITE, "User:other", TOPIC, "t")));
    CHECK(!acl_plan_obstacle(&facts, &(struct acl)RULE(DENY, DELETE, "User:*", TOPIC, "t")));
    arena_release(&a);
}

TEST(a_denial_for_another_type_of_principal_is_an_obstacle_except_on_kafka) {
    struct arena a = unlimited_arena();
    struct acl denial = RULE(DENY, READ, "Group:guests", TOPIC, "t");
    struct acl_facts facts = facts_of(&a, ".*", (struct acl_set){&denial, 1});
    CHECK(acl_is_unenforced(&denial) && acl_plan_obstacle(&facts, &denial));

    facts.target_is_kafka = true;
    CHECK(!acl_plan_obstacle(&facts, &denial));
    arena_release(&a);
}
