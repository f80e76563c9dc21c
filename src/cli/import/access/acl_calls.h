/*
 * Admin calls for ACLs. They block and repeat nothing. Results are in the run's arena.
 * False: the call has failed and has deferred a row. The run goes on.
 */
#ifndef IMPORT_ACL_CALLS_H
#define IMPORT_ACL_CALLS_H

#include "cli/import/access/acl_evidence.h"
#include "cli/import/run.h"

#define ACLS_ROW_NAME "acls"

/*
 * Lists a side's ACLs, and changes none. Asks for out->alter if the other answers prove nothing, or if the run may
 * create ACLs there. The answers beside the list are cached for 30 s, because --follow calls this each second.
 * kind: of the row to defer, ROW_ACLS or ROW_LIST.
 */
MUST_USE bool acl_calls_survey(struct import_run *r, struct import_side *side, enum verdict_kind kind,
                               struct acl_evidence *out);

/* Creates ACLs on the target. Sets refusals_out[i] to the reason if the target refuses ACL i. */
MUST_USE bool acl_calls_create(struct import_run *r, struct acl_set acls, const char **refusals_out);

/* NULL: the metadata lacks this topic. */
const rd_kafka_metadata_topic_t *listed_topic_named(const rd_kafka_metadata_t *metadata, const char *name);
#endif
