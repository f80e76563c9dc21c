/*
 * The names to ask a source for, so that each hidden topic or group leads to a refusal. No I/O.
 *
 * ACLs treat two names alike if neither has a literal ACL, and both have the same longest prefix with an ACL.
 * So it is enough to ask for each literal name, and for one unused name below each prefix.
 */
#ifndef IMPORT_NAME_PROBES_H
#define IMPORT_NAME_PROBES_H

#include "cli/import/access/acl_evidence.h"
#include "cli/import/access/name_scope.h"

struct name_probe {
    struct str subject; /* a name or a prefix; terminated */
    bool is_prefix;
    bool is_specific;  /* it is selected, and an ACL or the pattern names it */
    const char *asked; /* the name, or an unused one with the prefix */
    bool is_refused;   /* for the caller */
};

struct name_probes {
    struct name_probe *items; /* each subject once; has room for one more */
    int32_t count;
};

/* resource: ACL_TOPIC or ACL_GROUP. Prefixes come last. */
struct name_probes name_probes_plan(struct arena *a, const struct name_scope *scope, int8_t resource,
                                    const struct acl_evidence *evidence);

enum list_proof {
    PROOF_GIVEN,       /* only the specific probes that were refused can stand for hidden names */
    PROOF_LACKS_NAMES, /* the user may not describe names that no ACL mentions */
    PROOF_LACKS_ACLS,  /* an ACL that the user cannot list may hide a name */
};

/* After the caller has set is_refused. */
enum list_proof name_probes_proof(struct name_probes probes, enum acl_standing standing);
#endif
