/*
 * Settings of Apache Kafka, as variables of its images or as lines of server.properties. Unless the image
 * translates them, they have no effect, and the messages name the setting that has. No message shows a
 * value, which could be a secret.
 */
#include <ctype.h>

#include "config/config_impl.h"
#include "config/text.h"

const struct broker_property broker_properties[] = {
    {"advertised.listeners", CONFIG_ADVERTISED_LISTENERS, AS_IT_IS, NULL},
    {"authorizer.class.name", CONFIG_LISTENERS, NOT_TRANSLATED,
     "with SASL_PLAINTEXT or SASL_SSL, so that ACLs apply"},
    {"auto.create.topics.enable", CONFIG_AUTO_CREATE_TOPICS, AS_IT_IS, NULL},
    {"broker.id", CONFIG_NODE_ID, AS_IT_IS, NULL},
    {"broker.rack", CONFIG_BROKER_RACK, AS_IT_IS, NULL},
    {"compression.type", CONFIG_TOPIC_DEFAULTS, AS_IT_IS, NULL},
    {"connections.max.idle.ms", CONFIG_IDLE_TIMEOUT_SECS, IN_MS_IF_NEW, "in seconds"},
    {"connections.max.reauth.ms", CONFIG_SASL_MAX_REAUTH_SECS, IN_MS_IF_NEW, "in seconds"},
    {"default.replication.factor", CONFIG_ACCEPT_ANY_REPLICATION, NOT_TRANSLATED,
     "if clients ask for more copies than the storage has"},
    {"group.consumer.heartbeat.interval.ms", CONFIG_GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS, AS_IT_IS, NULL},
    {"group.consumer.migration.policy", CONFIG_GROUP_CONSUMER_MIGRATION_POLICY, AS_IT_IS, NULL},
    {"group.consumer.session.timeout.ms", CONFIG_GROUP_CONSUMER_SESSION_TIMEOUT_MS, AS_IT_IS, NULL},
    {"group.initial.rebalance.delay.ms", CONFIG_GROUP_INITIAL_REBALANCE_DELAY_MS, AS_IT_IS, NULL},
    {"group.max.session.timeout.ms", CONFIG_GROUP_MAX_SESSION_TIMEOUT_MS, AS_IT_IS, NULL},
    {"group.max.size", CONFIG_GROUP_MAX_SIZE, AS_IT_IS, NULL},
    {"group.min.session.timeout.ms", CONFIG_GROUP_MIN_SESSION_TIMEOUT_MS, AS_IT_IS, NULL},
    {"listener.security.protocol.map", CONFIG_LISTENER_SECURITY_PROTOCOL_MAP, AS_IT_IS, NULL},
    {"listeners", CONFIG_LISTENERS, AS_IT_IS, NULL},
    {"log.cleaner.delete.retention.ms", CONFIG_TOPIC_DEFAULTS, AS_IT_IS, NULL},
    {"log.cleaner.max.compaction.lag.ms", CONFIG_TOPIC_DEFAULTS, AS_IT_IS, NULL},
    {"log.cleaner.min.cleanable.ratio", CONFIG_TOPIC_DEFAULTS, AS_IT_IS, NULL},
    {"log.cleaner.min.compaction.lag.ms", CONFIG_TOPIC_DEFAULTS, AS_IT_IS, NULL},
    {"log.cleanup.policy", CONFIG_TOPIC_DEFAULTS, AS_IT_IS, NULL},
    {"log.dir", CONFIG_DATA_DIR, NOT_TRANSLATED, "as a new folder"},
    {"log.dirs", CONFIG_DATA_DIR, NOT_TRANSLATED, "as one new folder"},
    {"log.flush.interval.messages", CONFIG_FSYNC, AS_FSYNC, "such as always"},
    {"log.flush.interval.ms", CONFIG_FSYNC, NOT_TRANSLATED,
     "such as interval:1000, with which acks=all no longer waits for a sync"},
    {"log.message.timestamp.type", CONFIG_TOPIC_DEFAULTS, AS_IT_IS, NULL},
    {"log.retention.bytes", CONFIG_RETENTION_BYTES, AS_IT_IS, NULL},
    {"log.retention.check.interval.ms", CONFIG_RETENTION_CHECK_MS, IN_MS_IF_NEW, "up to one minute"},
    {"log.retention.hours", CONFIG_RETENTION_MS, IN_HOURS, "with a unit such as 168h"},
    {"log.retention.minutes", CONFIG_RETENTION_MS, IN_MINUTES, "with a unit such as 30m"},
    {"log.retention.ms", CONFIG_RETENTION_MS, AS_IT_IS, NULL},
    {"log.roll.hours", CONFIG_SEGMENT_MS, IN_HOURS, "with a unit such as 168h"},
    {"log.roll.ms", CONFIG_SEGMENT_MS, AS_IT_IS, NULL},
    {"log.segment.bytes", CONFIG_SEGMENT_BYTES, AS_IT_IS, NULL},
    {"max.connections", CONFIG_MAX_CONNECTIONS, AS_IT_IS, NULL},
    {"max.connections.per.ip", CONFIG_MAX_CONNECTIONS_PER_IP, AS_IT_IS, NULL},
    {"message.max.bytes", CONFIG_TOPIC_DEFAULTS, AS_IT_IS, NULL},
    {"min.insync.replicas", CONFIG_TOPIC_DEFAULTS, AS_IT_IS, NULL},
    {"node.id", CONFIG_NODE_ID, AS_IT_IS, NULL},
    {"num.partitions", CONFIG_DEFAULT_PARTITIONS, AS_IT_IS, NULL},
    {"offsets.retention.minutes", CONFIG_OFFSETS_RETENTION_MINUTES, AS_IT_IS, NULL},
    {"sasl.enabled.mechanisms", CONFIG_SASL_MECHANISMS, NOT_TRANSLATED, NULL},
    {"sasl.oauthbearer.allow.unverified.audience", CONFIG_SASL_OAUTHBEARER_ALLOW_UNVERIFIED_AUDIENCE,
     NOT_TRANSLATED, NULL},
    {"sasl.oauthbearer.clock.skew.seconds", CONFIG_SASL_OAUTHBEARER_CLOCK_SKEW_SECS, NOT_TRANSLATED, NULL},
    {"sasl.oauthbearer.expected.audience", CONFIG_SASL_OAUTHBEARER_EXPECTED_AUDIENCE, NOT_TRANSLATED, NULL},
    {"sasl.oauthbearer.expected.issuer", CONFIG_SASL_OAUTHBEARER_EXPECTED_ISSUER, NOT_TRANSLATED, NULL},
    {"sasl.oauthbearer.jwks.endpoint.refresh.ms", CONFIG_SASL_OAUTHBEARER_JWKS_ENDPOINT_REFRESH_MS,
     NOT_TRANSLATED, NULL},
    {"sasl.oauthbearer.jwks.endpoint.url", CONFIG_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL, NOT_TRANSLATED, NULL},
    {"sasl.oauthbearer.sub.claim.name", CONFIG_SASL_OAUTHBEARER_SUB_CLAIM_NAME, NOT_TRANSLATED, NULL},
    {"socket.request.max.bytes", CONFIG_MAX_FRAME_SIZE, AS_IT_IS, NULL},
    {"ssl.client.auth", CONFIG_TLS_CLIENT_AUTH, NOT_TRANSLATED, NULL},
    {"ssl.keystore.location", CONFIG_TLS_CERT_FILE, NOT_TRANSLATED, "and the key, as PEM files"},
    {"ssl.principal.mapping.rules", CONFIG_TLS_PRINCIPAL_MAPPING_RULES, NOT_TRANSLATED, NULL},
    {"ssl.truststore.location", CONFIG_TLS_CLIENT_CA_FILE, NOT_TRANSLATED,
     "as a PEM file, only if clients must have certificates"},
    {"super.users", CONFIG_ROOT_USERNAME, NOT_TRANSLATED, "for one user, without the prefix User:"},
};
const size_t broker_properties_count = COUNT_OF(broker_properties);

/* Ignores the case, and takes '_' and '-' for a dot. NULL: not found. */
static const struct broker_property *property_find(struct str name) {
    for (const struct broker_property *p = broker_properties; p < broker_properties + broker_properties_count;
         p++) {
        bool is_equal = strlen(p->name) == (size_t)name.len;
        for (int32_t i = 0; is_equal && i < name.len; i++)
            is_equal = p->name[i] == (strchr("_-", name.ptr[i]) ? '.' : tolower((unsigned char)name.ptr[i]));
        if (is_equal)
            return p;
    }
    return NULL;
}

static void property_advice(const struct broker_property *p, enum setting_source style,
                            char out[CONFIG_ADVICE_BYTES]) {
    char ours[CONFIG_NAME_BYTES];
    variable_spell(config_variables[p->ours].name, style, ours);

    if (p->ours == CONFIG_TOPIC_DEFAULTS)
        (void)snprintf(out, CONFIG_ADVICE_BYTES, "add %s=VALUE to %s", p->name, ours);
    else
        (void)snprintf(out, CONFIG_ADVICE_BYTES, "set %s%s%s", ours, p->note ? ", " : "",
                       p->note ? p->note : "");
}

static struct str without_prefix(struct str name, struct str prefix) {
    return str_begins_with(name, prefix) ? (struct str){name.ptr + prefix.len, name.len - prefix.len} : name;
}

bool kafka_setting_advice(struct str name, enum setting_source style, char out[CONFIG_ADVICE_BYTES]) {
    name = without_prefix(name, style == FROM_OPTION ? STR("--") : STR(CONFIG_PREFIX));
    const struct broker_property *p = property_find(without_prefix(name, STR("CFG_")));
    if (p)
        property_advice(p, style, out);
    return p != NULL;
}

static bool has_logins(const struct config *c) {
    bool found = false;
    for (int i = 0; i < c->kafka_count; i++)
        found |= c->kafka[i].has_logins || config_certificates_name_users(c, &c->kafka[i]);
    return found;
}

/* NULL: the variable is not one of Kafka's images. */
static const struct broker_property *variable_property(struct str name) {
    const struct str bare = without_prefix(name, STR("KAFKA_"));
    return bare.len == name.len ? NULL : property_find(without_prefix(bare, STR("CFG_")));
}

bool kafka_variable_is_known(struct str name) {
    return variable_property(name) != NULL;
}

void config_warn_of_kafka(const struct config *c, char *const *environment, struct config_report *report) {
    for (; *environment; environment++) {
        const char *entry = text_clean(str_of(*environment)).ptr;
        const struct str name = {entry, (int32_t)strcspn(entry, "=")};
        const struct broker_property *p = variable_property(name);
        if (!p)
            continue;

        char advice[CONFIG_ADVICE_BYTES];
        property_advice(p, FROM_ENVIRONMENT, advice);
        const bool is_authorizer = p->ours == CONFIG_LISTENERS && p->note;
        if (is_authorizer && has_logins(c))
            snprintf(advice, sizeof advice, "ACLs apply on each listener with logins");
        if (c->sources[p->ours] == FROM_DEFAULT || p->ours == CONFIG_TOPIC_DEFAULTS || is_authorizer)
            report_add(report, "%.*s is a setting of Apache Kafka, and has no effect here: %s%s", name.len,
                       name.ptr, advice, config_storage_risk(c, p->ours));
        else
            report_add(report,
                       "%.*s is a setting of Apache Kafka, and has no effect here: " CONFIG_PREFIX
                       "%s counts",
                       name.len, name.ptr, config_variables[p->ours].name);
    }
}

bool kafka_properties_report(const char *path, const char *text, struct config_report *report) {
    struct config_report found = {0};
    bool has_dotted_name = false;

    struct str rest = str_of(text), line;
    for (int number = 1; str_next_part(&rest, '\n', &line); number++) {
        struct str name;
        if (!str_next_part(&line, '=', &name))
            continue;

        /* Kafka's names have no underscore, but those of Kafka can stand in a text of our own file. */
        name = str_trimmed(name);
        if (memchr(name.ptr, '_', (size_t)name.len) &&
            variable_find(name.ptr, (size_t)name.len, FROM_FILE) >= 0)
            return false;

        const struct broker_property *p = property_find(name);
        if (!p)
            continue;

        char advice[CONFIG_ADVICE_BYTES];
        property_advice(p, FROM_FILE, advice);
        report_add(&found, "%s, line %d: for %s, %s", path, number, p->name, advice);
        has_dotted_name |= memchr(name.ptr, '.', (size_t)name.len) != NULL;
    }
    if (!has_dotted_name)
        return false;

    report_add(report,
               "%s has settings of Apache Kafka, but --config needs a TOML file with those of this server",
               path);
    for (int i = 0; i < found.count && i < CONFIG_REPORT_MAX; i++)
        report_add(report, "%s", found.lines[i]);
    return true;
}
