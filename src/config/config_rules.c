/* Rules between settings, and warnings. */
#include <inttypes.h>

#include "backend/iggy/iggy_backend.h"
#include "base/address.h"
#include "base/utf8.h"
#include "config/config_impl.h"
#include "config/machine.h"
#include "config/text.h"
#include "kafka/configs/defaults.h"
#include "kafka/kafka.h"

#define MEMORY_BUDGET_MAX (INT64_C(2) << 30)
#define AUTO_THREADS_MAX  8 /* each adds sessions with Iggy, open files, and threads of the work pool */

static bool is_set(const struct config *c, enum config_variable v) {
    return c->sources[v] != FROM_DEFAULT;
}

static bool is_backend_named(const struct config *c) {
    return is_set(c, CONFIG_BACKEND) || is_set(c, CONFIG_BRIDGE_ENABLED);
}

static void settle_auto(struct config *c) {
    if (!is_set(c, CONFIG_NODE_ID))
        c->node_id = c->instance_id + 1;
    if (c->threads == 0) {
        const int cores = machine_cores("/sys/fs/cgroup", "/proc/self/cgroup");
        c->threads = cores < AUTO_THREADS_MAX ? cores : AUTO_THREADS_MAX;
    }
    if (c->memory_budget == 0) {
        c->memory_budget = machine_memory_bytes("/sys/fs/cgroup", "/proc/self/cgroup") / 4;
        if (c->memory_budget > MEMORY_BUDGET_MAX)
            c->memory_budget = MEMORY_BUDGET_MAX;
    }
}

/* Values of Kafka that the other parts cannot use as they are. */
static void settle_kafka_values(struct config *c) {
    if (c->broker_rack && !c->broker_rack[0])
        c->broker_rack = NULL;
    if (c->cluster_id && !c->cluster_id[0])
        c->cluster_id = NULL;

    /* Kafka's keys have no maximum age. Here they must not expire between two loads. */
    const int64_t age_ms = c->oauth_keys_age_secs * 1000;
    if (c->oauth_refresh_ms >= age_ms && !is_set(c, CONFIG_SASL_OAUTHBEARER_JWKS_MAX_AGE_SECS)) {
        c->oauth_refresh_ms = age_ms / 2;
        c->is_limited[CONFIG_SASL_OAUTHBEARER_JWKS_ENDPOINT_REFRESH_MS] = true;
    }
}

bool config_has_iggy_listener(const struct config *c) {
    return c->backend == BACKEND_EMBEDDED && strcmp(c->iggy_listen_addr, "off") != 0;
}

bool config_http_is_remote(const struct config *c) {
    return strcmp(c->http_addr, "off") != 0 &&
           (!address_is_loopback(c->http_addr) || c->http_login == HTTP_LOGIN_ALWAYS);
}

bool config_has_users(const struct config *c) {
    return config_has_iggy_listener(c) ||
           (c->backend == BACKEND_EMBEDDED &&
            (config_http_is_remote(c) || c->sasl_enabled || c->tls_principal_mapping_rules));
}

/* A listener, by the setting that has its address. */
struct listener_place {
    const char *setting, *address;
};

static bool share_a_port(const char *a, const char *b) {
    const struct address one = address_parse(a), other = address_parse(b);
    bool same_host = str_equal(one.host, other.host) || address_is_wildcard(a) || address_is_wildcard(b);
    return same_host && one.port == other.port && one.port != 0;
}

static void check_ports(struct listener_place a, struct listener_place b, struct config_report *report) {
    if (share_a_port(a.address, b.address))
        report_add(report, CONFIG_PREFIX "%s=%s and " CONFIG_PREFIX "%s=%s need different ports", a.setting,
                   a.address, b.setting, b.address);
}

static void check_listeners(struct config *c, struct config_report *report) {
    struct listener_place places[CONFIG_LISTENERS_MAX + 2];
    int count = 0;
    for (; count < c->kafka_count; count++)
        places[count] = (struct listener_place){c->listeners && c->listeners[0] ? "LISTENERS" : "BIND_ADDR",
                                                c->kafka[count].address};
    for (int i = 0; i < count && config_has_iggy_listener(c) && !is_set(c, CONFIG_IGGY_LISTEN_ADDR); i++)
        if (share_a_port(places[i].address, c->iggy_listen_addr))
            c->iggy_listen_addr = "off";
    if (config_has_iggy_listener(c))
        places[count++] = (struct listener_place){"IGGY_LISTEN_ADDR", c->iggy_listen_addr};
    for (int i = 0; i < count && !is_set(c, CONFIG_HTTP_ADDR); i++)
        if (share_a_port(places[i].address, c->http_addr))
            c->http_addr = "off";
    if (strcmp(c->http_addr, "off") != 0)
        places[count++] = (struct listener_place){"HTTP_ADDR", c->http_addr};
    for (int i = 0; i < count; i++)
        for (int j = i + 1; j < count; j++)
            check_ports(places[i], places[j], report);
    if (config_has_users(c) && !utf8_is_valid(c->root_username, strlen(c->root_username)))
        report_add(report, "IGGY_KAFKA_ROOT_USERNAME must be valid UTF-8");
}

static void check_security(const struct config *c, struct config_report *report) {
    const char *also_kafka = c->listeners && c->listeners[0] ? "" : ", with which Kafka clients need TLS too";
    bool iggy_tls_text = (c->iggy_tls_domain && c->iggy_tls_domain[0]) || c->iggy_tls_ca_file;
    if (iggy_tls_text && !c->iggy_tls_enabled) /* */
        report_add(report, "%s is set, but IGGY_KAFKA_IGGY_TLS_ENABLED is not true: it has no effect",
                   c->iggy_tls_ca_file ? "IGGY_KAFKA_IGGY_TLS_CA_FILE" : "IGGY_KAFKA_IGGY_TLS_DOMAIN");
    if (c->iggy_tls_enabled && !c->sasl_enabled && c->backend != BACKEND_IGGY) /* */
        report_add(report,
                   "IGGY_KAFKA_IGGY_TLS_ENABLED=true needs a connection to Iggy: "
                   "remove it, or set IGGY_KAFKA_BACKEND=iggy and IGGY_KAFKA_IGGY_PASSWORD for a gateway%s",
                   config_storage_risk(c, CONFIG_BACKEND));
    if (c->backend == BACKEND_IGGY && !c->iggy_password) /* */
        report_add(
            report, "IGGY_KAFKA_IGGY_PASSWORD must be set when IGGY_KAFKA_BACKEND is iggy%s",
            is_backend_named(c)
                ? ""
                : ", which IGGY_KAFKA_IGGY_ADDR chooses; for a local log, add IGGY_KAFKA_BACKEND=embedded");
    if (!c->tls_cert_file != !c->tls_key_file)
        report_add(report, "IGGY_KAFKA_TLS_CERT_FILE and IGGY_KAFKA_TLS_KEY_FILE must be set together");
    if (c->tls_client_ca_file && !c->tls_cert_file)
        report_add(report, "IGGY_KAFKA_TLS_CLIENT_CA_FILE needs IGGY_KAFKA_TLS_CERT_FILE");
    if (c->http_tls && !c->tls_cert_file)
        report_add(report, "IGGY_KAFKA_HTTP_TLS=true needs IGGY_KAFKA_TLS_CERT_FILE%s", also_kafka);
    if (c->iggy_listen_tls && !c->tls_cert_file)
        report_add(report, "IGGY_KAFKA_IGGY_LISTEN_TLS=true needs IGGY_KAFKA_TLS_CERT_FILE%s", also_kafka);
}

static void check_logins(const struct config *c, struct config_report *report) {
    if (!c->sasl_mechanisms || !config_has_effect(c, CONFIG_SASL_MECHANISMS))
        return;
    if (kafka_sasl_mechanisms(c->sasl_mechanisms) == 0)
        report_add(report,
                   "IGGY_KAFKA_SASL_MECHANISMS=%s must be a list of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and "
                   "OAUTHBEARER",
                   c->sasl_mechanisms);
    else if (c->backend != BACKEND_EMBEDDED && strstr(c->sasl_mechanisms, "SCRAM"))
        report_add(report,
                   "IGGY_KAFKA_SASL_MECHANISMS=%s: SCRAM needs IGGY_KAFKA_BACKEND=embedded; to keep using "
                   "Iggy, remove SCRAM from the list",
                   c->sasl_mechanisms);
}

static void check_groups(const struct config *c, struct config_report *report) {
    if (c->group_min_session_timeout_ms > c->group_max_session_timeout_ms)
        report_add(report,
                   "IGGY_KAFKA_GROUP_MIN_SESSION_TIMEOUT_MS=%" PRId64
                   " is more than IGGY_KAFKA_GROUP_MAX_SESSION_TIMEOUT_MS=%" PRId64
                   ": no member could join a group",
                   c->group_min_session_timeout_ms, c->group_max_session_timeout_ms);
    if (c->group_consumer_heartbeat_interval_ms >= c->group_consumer_session_timeout_ms)
        report_add(report,
                   "IGGY_KAFKA_GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS=%" PRId64
                   " must be less than IGGY_KAFKA_GROUP_CONSUMER_SESSION_TIMEOUT_MS=%" PRId64
                   ": sessions would end between two heartbeats",
                   c->group_consumer_heartbeat_interval_ms, c->group_consumer_session_timeout_ms);
}

static void check_backend(const struct config *c, struct config_report *report) {
    if (c->topic_map_path && c->backend == BACKEND_EMBEDDED)
        report_add(report, "IGGY_KAFKA_TOPIC_MAP_PATH=%s: the embedded log has no topic map yet",
                   c->topic_map_path);
}

static void settle_topic_defaults(struct config *c, struct config_report *report) {
    const bool is_bridge = c->backend == BACKEND_IGGY;
    const struct kafka_settings accepted = {.accept_compact = !is_bridge || c->accept_compact,
                                            .accept_any_replication = c->accept_any_replication};
    struct str problem = STR_NULL;
    if (!c->topic_defaults || !config_has_effect(c, CONFIG_TOPIC_DEFAULTS))
        return;

    arena_init(&c->arena, NULL, 0, SIZE_MAX);
    enum status st = kafka_topic_defaults(&accepted, &c->arena, c->topic_defaults, &c->defaults, &problem);
    if (st)
        report_add(report, "IGGY_KAFKA_TOPIC_DEFAULTS: %s", problem.ptr ? problem.ptr : status_text(st));
}

void config_apply_rules(struct config *c, struct config_report *report) {
    settle_auto(c);
    settle_kafka_values(c);
    config_settle_listeners(c, report);
    check_listeners(c, report);
    check_security(c, report);
    check_logins(c, report);
    config_check_oauth(c, report);
    config_settle_certificates(c, report);
    check_groups(c, report);
    check_backend(c, report);
    settle_topic_defaults(c, report);
}

/* Also before the listeners are settled. */
static bool has_logins(const struct config *c) {
    const char *map = c->listener_security_protocol_map;
    if (c->sasl_enabled || c->kafka_count > 0 || !c->listeners)
        return c->sasl_enabled;
    return strcasestr(c->listeners, "SASL_") || (map && strcasestr(map, "SASL_"));
}

bool config_has_effect(const struct config *c, int v) {
    if (v == CONFIG_IGGY_ADDR && c->backend == BACKEND_STUB)
        return has_logins(c); /* the Iggy server checks them */
    if (v == CONFIG_OFFSETS_RETENTION_MINUTES && c->cluster)
        return true;
    if (v == CONFIG_GROUP_OWNERS && c->backend != BACKEND_STUB && c->anonymous_rights == ANONYMOUS_READ_WRITE)
        return true;
    switch (config_variables[v].used_by) {
    case LOG:
        return c->backend != BACKEND_STUB;
    case EMBEDDED:
        return c->backend == BACKEND_EMBEDDED;
    case IGGY:
        return c->backend == BACKEND_IGGY;
    case SASL:
        return has_logins(c) || c->texts[CONFIG_TLS_PRINCIPAL_MAPPING_RULES];
    case OAUTH:
        return c->texts[CONFIG_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL];
    default:
        return true;
    }
}

/* Only in a name, a password or a path could the removed characters be meant. */
static void warn_of_literal(const struct config *c, int v, struct config_report *report) {
    const enum value_kind kind = config_variables[v].type.kind;
    const bool is_path = kind == VALUE_PATH || kind == VALUE_FILE;
    const char *name = config_variables[v].name, *typed = c->literals[v] ? c->literals[v] : c->texts[v];
    if (!typed || !config_has_effect(c, v) || !(is_path || kind == VALUE_TEXT || kind == VALUE_SECRET))
        return;

    if (!is_path && !utf8_is_valid(typed, strlen(typed)))
        report_add(report, CONFIG_PREFIX "%s is not UTF-8, which clients send: save the value as UTF-8",
                   name);

    const char *flaw = is_path && value_path_flaw(typed) ? value_path_flaw(typed) : text_flaw(str_of(typed));
    if (flaw && !c->literals[v])
        report_add(report, CONFIG_PREFIX "%s has %s, and is used literally, because %s", name, flaw,
                   is_path ? "that path exists" : "the rest is too short");
    else if (flaw && !is_path)
        report_add(report, CONFIG_PREFIX "%s has %s around its value; only the value counts%s", name, flaw,
                   kind == VALUE_SECRET ? ", but a password that was stored literally stays valid" : "");
}

static void warn_of_forms(const struct config *c, struct config_report *report) {
    bool has_keys = false;
    for (int v = 0; v < CONFIG_COUNT; v++) {
        warn_of_literal(c, v, report);
        has_keys |= c->file_lines[v] > 0;
    }

    if (c->file && !has_keys)
        report_add(report, "%s has no settings (--config)", c->file);
}

/* What would give the setting v an effect. SASL_ENABLED is an error beside LISTENERS. */
static const char *effect_needs(const struct config *c, int v) {
    static const char *const needs[] = {[LOG] = "a backend that keeps records",
                                        [EMBEDDED] = "IGGY_KAFKA_BACKEND=embedded",
                                        [IGGY] = "IGGY_KAFKA_BACKEND=iggy",
                                        [SASL] = "IGGY_KAFKA_SASL_ENABLED=true",
                                        [OAUTH] = "IGGY_KAFKA_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL"};
    if (v == CONFIG_OFFSETS_RETENTION_MINUTES && c->backend == BACKEND_IGGY)
        return "IGGY_KAFKA_CLUSTER=on";
    if (config_variables[v].used_by == SASL && c->listeners && c->listeners[0])
        return "a listener with SASL_PLAINTEXT or SASL_SSL in IGGY_KAFKA_LISTENERS";
    return needs[config_variables[v].used_by];
}

/* The remedy that keeps the backend comes first, because clients would miss their topics on another one. */
static void warn_of_unused(const struct config *c, int v, struct config_report *report) {
    const char *needs = effect_needs(c, v), *remedy = "", *risk = "";
    assert(needs);

    if (c->backend != BACKEND_STUB && str_begins_with(str_of(needs), STR("IGGY_KAFKA_BACKEND="))) {
        /* Without DATA_DIR, a log in the default directory would choose the backend. */
        const bool can_choose = v == CONFIG_DATA_DIR && !is_backend_named(c);
        remedy = can_choose ? ": replace it with IGGY_KAFKA_BACKEND=iggy" : ": remove it";
        risk = config_storage_risk(c, CONFIG_BACKEND);
    }

    report_add(report, "IGGY_KAFKA_%s has no effect without %s%s%s", config_variables[v].name, needs, remedy,
               risk);
}

void config_warnings(const struct config *c, struct config_report *report) {
    memset(report, 0, sizeof *report);
    bool has_tls = c->iggy_listen_tls || c->http_tls;
    for (int i = 0; i < c->kafka_count; i++)
        has_tls |= c->kafka[i].has_tls;
    config_warn_of_listeners(c, report);
    warn_of_forms(c, report);
    config_warn_of_limits(c, report);
    config_warn_of_image(c, report);
    config_warn_of_oauth(c, report);
    if (c->backend == BACKEND_STUB && !is_backend_named(c))
        report_add(report,
                   "this server only authenticates clients, and stores nothing: for topics in Iggy, add "
                   "IGGY_KAFKA_IGGY_PASSWORD; for a local log, IGGY_KAFKA_BACKEND=embedded");
    if (c->tls_cert_file && !has_tls)
        report_add(report,
                   "IGGY_KAFKA_TLS_CERT_FILE has no effect: IGGY_KAFKA_LISTENERS has no listener with "
                   "the protocol SSL or SASL_SSL. Add one, or remove this setting together with "
                   "IGGY_KAFKA_TLS_KEY_FILE");
    config_warn_of_access(c, report);
    if (c->has_lone_broker)
        report_add(report,
                   "with one node in IGGY_KAFKA_BROKERS, offsets do not expire and members of groups are "
                   "not stored: for both, add IGGY_KAFKA_CLUSTER=on");
    for (int v = 0; v < CONFIG_COUNT; v++)
        if (config_is_chosen(c, v) && !config_has_effect(c, v))
            warn_of_unused(c, v, report);
}
