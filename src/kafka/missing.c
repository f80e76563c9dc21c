#include "kafka/missing.h"

#include "base/logging.h"
#include "kafka/session.h"

static const struct {
    const char *name, *solution;
} features[MISSING_COUNT] = {
    [MISSING_TRANSACTIONS] = {"transactions",
                              "remove transactional.id, or switch transactions off in the program; Kafka "
                              "Streams needs processing.guarantee=at_least_once"},
    [MISSING_SHARE_GROUPS] = {"share groups", "use a consumer group"},
    [MISSING_STREAMS_GROUPS] = {"streams groups", "set group.protocol=classic"},
    [MISSING_QUOTAS] = {"quotas", "remove the quota; IGGY_KAFKA_MAX_CONNECTIONS_PER_IP limits connections"},
    [MISSING_DELEGATION_TOKENS] = {"delegation tokens", "use a password, a certificate or OAUTHBEARER"},
    [MISSING_CLIENT_METRICS] = {"client metrics", "read the metrics from the client itself"},
    [MISSING_TIERED_STORAGE] = {"tiered storage", "remove remote.storage.enable"},
    [MISSING_OFFSETS_TOPIC] = {"the topic __consumer_offsets",
                               "read committed offsets with iggy-gateway-kafka groups or an admin client, "
                               "or the lag from /metrics"},
    [MISSING_PARTITIONS] = {"more than 1000 partitions in a topic",
                            "use fewer partitions, or several topics"},
    [MISSING_REPLICAS] = {"more replicas than the storage has",
                          "lower the replication factor and min.insync.replicas, or set "
                          "IGGY_KAFKA_ACCEPT_ANY_REPLICATION"},
    [MISSING_REASSIGNMENT] = {"reassignment of partitions",
                              "it needs several gateways in front of Iggy, with IGGY_KAFKA_CLUSTER=on"},
    [MISSING_COMPACTION] =
        {"compaction in front of Iggy",
         "use the embedded log, or set IGGY_KAFKA_ACCEPT_COMPACT, which keeps all records"},
    [MISSING_DELETE_RECORDS] = {"DeleteRecords in front of Iggy", "set retention.ms or retention.bytes"},
    [MISSING_ACLS] = {"stored ACLs",
                      "use a listener with authentication on the embedded log; in front of Iggy, grant "
                      "permissions with Iggy's tools"},
    [MISSING_SCRAM] = {"SCRAM credentials",
                       "use a listener with authentication on the embedded log; in front of Iggy, use PLAIN"},
};

/* Ranges of Kafka's API keys. */
static const struct {
    int16_t first, last;
    enum missing_feature feature;
} apis[] = {
    {21, 21, MISSING_DELETE_RECORDS},    {24, 28, MISSING_TRANSACTIONS}, {29, 31, MISSING_ACLS},
    {38, 41, MISSING_DELEGATION_TOKENS}, {65, 65, MISSING_TRANSACTIONS}, {71, 72, MISSING_CLIENT_METRICS},
    {76, 79, MISSING_SHARE_GROUPS},      {83, 87, MISSING_SHARE_GROUPS}, {88, 89, MISSING_STREAMS_GROUPS},
    {90, 92, MISSING_SHARE_GROUPS},
};

enum missing_feature missing_of_api(int16_t key) {
    for (size_t i = 0; i < COUNT_OF(apis); i++)
        if (key >= apis[i].first && key <= apis[i].last)
            return apis[i].feature;
    return MISSING_NOTHING;
}

const char *missing_name(enum missing_feature feature) {
    assert(feature > MISSING_NOTHING && feature < MISSING_COUNT);
    return features[feature].name;
}

const char *missing_solution(enum missing_feature feature) {
    assert(feature > MISSING_NOTHING && feature < MISSING_COUNT);
    return features[feature].solution;
}

/* Whether the subject was not logged for this client lately, and there is room for a further line. */
static bool is_due(const struct request *r, const char *subject) {
    static struct log_window window = LOG_WINDOW_INIT;
    int64_t unused;
    return session_may_log(r->session, &window, r->client_id, log_key(0, str_of(subject)), 0, &unused);
}

void missing_warn(struct request *r, enum missing_feature feature) {
    if (feature == MISSING_NOTHING)
        return;

    r->missing = feature;
    if (is_due(r, missing_name(feature)))
        log_line(LOG_WARN, "kafka", "a client needs a feature that this server lacks",
                 LTEXT("feature", missing_name(feature)), LSTR("client", r->client_id),
                 LTEXT("api", r->api->name), LTEXT("solution", missing_solution(feature)),
                 LTEXT("peer", session_peer(r->session)));
}

void missing_warn_of_cut(const struct request *r, const char *name, int64_t asked, int64_t used) {
    assert(used < asked);
    if (is_due(r, name))
        log_line(LOG_WARN, "kafka", "a client's value is above a limit, and was reduced", LTEXT("name", name),
                 LINT("asked", asked), LINT("used", used), LSTR("client", r->client_id));
}
