#include "cli/import/access/acl_evidence.h"

#include "cli/import/access/access_test.h"

#define STANDING(...) acl_evidence_standing(&(struct acl_evidence){__VA_ARGS__})

TEST(an_empty_list_of_acls_needs_other_evidence) {
    CHECK_EQ(STANDING(.authorizer = AUTHORIZER_SET, .alter = ALTER_REFUSED, .lists_offsets_topic = true),
             ACLS_UNPROVEN);
    CHECK_EQ(STANDING(.authorizer = AUTHORIZER_NOT_SHOWN), ACLS_UNPROVEN);
    CHECK_EQ(STANDING(.authorizer = AUTHORIZER_EMPTY), ACLS_NO_AUTHORIZER);
    CHECK_EQ(STANDING(.alter = ALTER_ALLOWED), ACLS_WHOLE);
    CHECK_EQ(STANDING(.alter = ALTER_NOT_SERVED), ACLS_NOT_SERVED);
}

TEST(the_acls_of_one_principal_are_the_whole_list_only_on_kafka) {
    struct acl acls[] = {RULE(ALLOW, READ, "User:a", TOPIC, "*"), RULE(ALLOW, READ, "User:b", TOPIC, "*")};

    CHECK_EQ(STANDING(.listed = {acls, 1}, .authorizer = AUTHORIZER_REFUSED), ACLS_UNPROVEN);
    CHECK_EQ(STANDING(.listed = {acls, 1}, .authorizer = AUTHORIZER_SET), ACLS_WHOLE);
    CHECK_EQ(STANDING(.listed = {acls, 1}, .lists_offsets_topic = true), ACLS_WHOLE);
    CHECK_EQ(STANDING(.listed = {acls, 2}), ACLS_WHOLE);
}

TEST(iggys_read_servers_does_not_pass_for_describe_on_the_cluster) {
    struct acl acl = RULE(ALLOW, DESCRIBE, "User:a", CLUSTER, ACL_CLUSTER_NAME);

    CHECK_EQ(STANDING(.listed = {&acl, 1}, .authorizer = AUTHORIZER_REFUSED), ACLS_WHOLE);
    CHECK_EQ(STANDING(.listed = {&acl, 1}), ACLS_UNPROVEN);
    CHECK_TEXT(acl_evidence_lacks(&(struct acl_evidence){.listed = {&acl, 1}}), "Alter");
    CHECK_TEXT(acl_evidence_lacks(&(struct acl_evidence){0}), "Describe");
}

TEST(reading_requests_can_prove_an_empty_list) {
    CHECK_EQ(STANDING(.says_all_listed = true), ACLS_WHOLE);
    CHECK_EQ(STANDING(.may_describe = true, .authorizer = AUTHORIZER_SET), ACLS_WHOLE);
    CHECK_EQ(STANDING(.may_describe = true),
             ACLS_UNPROVEN); /* on iggy-gateway-kafka, read_servers gives that too */
    CHECK_EQ(STANDING(.authorizer = AUTHORIZER_SET), ACLS_UNPROVEN);
}
