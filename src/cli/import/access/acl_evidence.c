#include "cli/import/access/acl_evidence.h"

#include <assert.h>

static bool has_several_principals(struct acl_set acls) {
    for (int32_t i = 1; i < acls.count; i++)
        if (!str_equal(acls.items[i].principal, acls.items[0].principal))
            return true;
    return false;
}

static bool allows_describing_the_cluster(struct acl_set acls) {
    for (int32_t i = 0; i < acls.count; i++) {
        const struct acl *acl = &acls.items[i];
        if (acl->resource == ACL_CLUSTER && acl->permission == ACL_ALLOW && acl->operation == ACL_DESCRIBE &&
            str_equal(acl->host, STR("*")))
            return true;
    }
    return false;
}

bool acl_evidence_is_kafka(const struct acl_evidence *e) {
    return e->lists_offsets_topic || e->authorizer == AUTHORIZER_EMPTY || e->authorizer == AUTHORIZER_SET;
}

enum acl_standing acl_evidence_standing(const struct acl_evidence *e) {
    if (e->authorizer == AUTHORIZER_EMPTY)
        return ACLS_NO_AUTHORIZER;
    if (e->alter == ALTER_NOT_SERVED)
        return ACLS_NOT_SERVED;

    /* Alter implies Describe. Kafka lists all ACLs or none. */
    if (e->says_all_listed || e->alter == ALTER_ALLOWED || has_several_principals(e->listed) ||
        ((e->listed.count > 0 || e->may_describe) && acl_evidence_is_kafka(e)))
        return ACLS_WHOLE;

    /* Iggy's permission read_servers is listed like this ACL. It shows the settings, but not all ACLs. */
    const bool may_describe = allows_describing_the_cluster(e->listed) && e->authorizer == AUTHORIZER_REFUSED;
    return may_describe ? ACLS_WHOLE : ACLS_UNPROVEN;
}

bool acl_evidence_is_restricted(const struct acl_evidence *e) {
    return e->authorizer == AUTHORIZER_REFUSED || e->alter == ALTER_REFUSED || e->says_own_listed;
}

bool acl_evidence_may_be_empty(const struct acl_evidence *e) {
    assert(acl_evidence_standing(e) == ACLS_UNPROVEN);
    return !acl_evidence_is_restricted(e) && e->alter == ALTER_NOT_ASKED;
}

const char *acl_evidence_lacks(const struct acl_evidence *e) {
    assert(acl_evidence_standing(e) == ACLS_UNPROVEN);
    return allows_describing_the_cluster(e->listed) ? "Alter" : "Describe";
}
