/*
 * Warnings for what Kafka has and this server lacks (D18-12). Many clients show only the name of an error code,
 * so the log names the client, the feature and the way out. On the handler's loop.
 */
#ifndef KAFKA_MISSING_H
#define KAFKA_MISSING_H

#include "base/base.h"

struct request;

enum missing_feature {
    MISSING_NOTHING,
    MISSING_TRANSACTIONS,
    MISSING_SHARE_GROUPS,
    MISSING_STREAMS_GROUPS,
    MISSING_QUOTAS,
    MISSING_DELEGATION_TOKENS,
    MISSING_CLIENT_METRICS,
    MISSING_TIERED_STORAGE,
    MISSING_OFFSETS_TOPIC,
    MISSING_PARTITIONS,
    MISSING_REPLICAS,
    MISSING_REASSIGNMENT,
    MISSING_COMPACTION,
    MISSING_DELETE_RECORDS,
    MISSING_ACLS,
    MISSING_SCRAM,
    MISSING_COUNT
};

/*
 * The request is refused for lack of this feature. Logs a warning, at most once a minute for a feature and a
 * client id. No effect for MISSING_NOTHING.
 */
void missing_warn(struct request *r, enum missing_feature feature);

/* The feature of an API that is not served, or MISSING_NOTHING. */
enum missing_feature missing_of_api(int16_t key);

/* Static texts; not for MISSING_NOTHING. */
const char *missing_name(enum missing_feature feature);
const char *missing_solution(enum missing_feature feature);

/* The server uses less than the request asks for. name: static; of the client's setting. Limited as above. */
void missing_warn_of_cut(const struct request *r, const char *name, int64_t asked, int64_t used);
#endif
