/* Which ACLs --acls creates on the target, and in which order. No I/O. */
#ifndef IMPORT_ACL_PLAN_H
#define IMPORT_ACL_PLAN_H

#include "cli/import/access/acl_evidence.h"
#include "cli/import/access/name_scope.h"

/* A stage begins when the target has stored all of the earlier ones, so no Allow comes before its limits. */
enum acl_stage {
    STAGE_DENIALS,
    STAGE_NAMES,  /* of topics and groups */
    STAGE_OTHERS, /* with allow.everyone.if.no.acl.found, the cluster's first ACL locks out other users */
    ACL_STAGES
};

struct acl_facts {
    struct acl_set source, target; /* both whole, in the order of acl_compare */
    struct name_scope topics, groups;
    bool takes_others;    /* the ACLs of the cluster, of transactional ids and so on */
    bool target_is_kafka; /* otherwise the rules of iggy-gateway-kafka are assumed */
    struct str principal; /* of the import on the target; empty: unknown */
};

struct acl_plan {
    struct acl_set wanted;              /* the source's ACLs that go with the selection */
    struct acl_set missing[ACL_STAGES]; /* those of them that the target lacks */
    int32_t missing_count;
    struct acl_set unselected;
    struct acl_set
        needless;         /* librdkafka cannot create them, and the target serves nothing that needs them */
    struct acl_set extra; /* in the selection, only on the target, and not of the import's principal */
};

struct acl_plan acl_plan_of(struct arena *a, const struct acl_facts *facts);

/* Why a missing ACL must not or cannot be created, and the way forward. Static text; NULL: no obstacle. */
const char *acl_plan_obstacle(const struct acl_facts *facts, const struct acl *acl);

/* Whether iggy-gateway-kafka stores this ACL, but applies it to no client. */
bool acl_is_unenforced(const struct acl *acl);

/* Whether an ACL of any principal is for this topic or group. */
bool acl_set_covers(struct acl_set acls, int8_t resource, const char *name);

/* "Allow Read for User:a on topic b" */
const char *acl_in_words(struct arena *a, const struct acl *acl);
#endif
