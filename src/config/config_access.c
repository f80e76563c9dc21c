/* Who can use each Kafka listener: client certificates, clients without a login, and the warnings. */
#include "config/config_impl.h"
#include "kafka/principals.h"

static bool is_anonymous(const struct config_listener *l) {
    return !l->has_logins && !l->asks_certificates;
}

static bool has_only_certificates(const struct config_listener *l) {
    return !l->has_logins && l->asks_certificates;
}

static bool has_certificates_and_logins(const struct config_listener *l) {
    return l->has_logins && l->asks_certificates;
}

static bool has_clear_logins(const struct config_listener *l) {
    return l->has_logins && !l->has_tls;
}

static bool is_anonymous_and_remote(const struct config_listener *l) {
    return is_anonymous(l) && !address_is_loopback(l->address);
}

static int count_listeners(const struct config *c, bool (*matches)(const struct config_listener *)) {
    int count = 0;
    for (int i = 0; i < c->kafka_count; i++)
        count += matches(&c->kafka[i]);
    return count;
}

bool config_certificates_name_users(const struct config *c, const struct config_listener *l) {
    return c->backend != BACKEND_STUB && c->tls_principal_mapping_rules && has_only_certificates(l);
}

bool config_limits_anonymous(const struct config *c, const struct config_listener *l) {
    return c->backend != BACKEND_STUB && c->anonymous_rights == ANONYMOUS_READ_WRITE && is_anonymous(l);
}

bool config_checks_clients(const struct config *c) {
    return count_listeners(c, is_anonymous) < c->kafka_count;
}

/* ---- client certificates ---- */

/* A wrong name is an error, because the listener that was meant would admit everyone. */
static void take_named_listeners(struct config *c, struct config_report *report) {
    struct str rest = str_of(c->tls_client_auth_listeners), name;
    assert(rest.len > 0);
    if (!c->tls_client_ca_file)
        report_add(report, "IGGY_KAFKA_TLS_CLIENT_AUTH_LISTENERS needs IGGY_KAFKA_TLS_CLIENT_CA_FILE, and "
                           "another IGGY_KAFKA_TLS_CLIENT_AUTH than none");

    while (str_next_part(&rest, ',', &name)) {
        struct config_listener *l = config_find_listener(c, str_trimmed(name));
        if (l && l->has_tls)
            l->asks_certificates = true;
        else
            report_add(
                report,
                "IGGY_KAFKA_TLS_CLIENT_AUTH_LISTENERS: \"%.*s\" is not the name of a listener with TLS",
                (int)name.len, name.ptr);
    }
}

void config_check_mapping_rules(const struct config *c, int v, struct config_report *report) {
    const char *problem = status_text(ST_NO_MEMORY);
    struct principals *read = NULL;

    if (principals_new(c->texts[v], &read, &problem))
        report_add(report, CONFIG_PREFIX "%s: %s", config_variables[v].name, problem);
    principals_free(read);
}

void config_settle_certificates(struct config *c, struct config_report *report) {
    if (c->tls_client_auth == CLIENT_AUTH_NONE)
        c->tls_client_ca_file = NULL;
    else if (c->sources[CONFIG_TLS_CLIENT_AUTH] != FROM_DEFAULT && !c->tls_client_ca_file)
        report_add(report, "IGGY_KAFKA_TLS_CLIENT_AUTH=%s needs IGGY_KAFKA_TLS_CLIENT_CA_FILE",
                   c->texts[CONFIG_TLS_CLIENT_AUTH]);

    if (c->tls_client_auth_listeners)
        take_named_listeners(c, report);
    else
        for (int i = 0; i < c->kafka_count; i++)
            c->kafka[i].asks_certificates = c->kafka[i].has_tls && c->tls_client_ca_file;

    if (c->kafka_count == 2 && !(c->listeners && c->listeners[0])) /* */
        c->kafka[1].asks_certificates |= c->kafka[0].asks_certificates;

    if (c->tls_principal_mapping_rules && c->backend != BACKEND_STUB)
        config_check_mapping_rules(c, CONFIG_TLS_PRINCIPAL_MAPPING_RULES, report);
}

/* ---- warnings ---- */

static void warn_of_anonymous(const struct config *c, struct config_report *report) {
    /* A loopback address protects the embedded log, but not an Iggy server. */
    const bool is_open =
        count_listeners(c, c->backend == BACKEND_IGGY ? is_anonymous : is_anonymous_and_remote) > 0;
    if (is_open && c->anonymous_rights == ANONYMOUS_ALL)
        report_add(report, "Kafka clients do not log in: everyone who can connect can read, write and delete "
                           "all topics");
    else if (is_open)
        report_add(report,
                   "Kafka clients do not log in: everyone who can connect can read and write all topics");

    const bool has_anonymous = count_listeners(c, is_anonymous) > 0;
    const bool is_chosen = c->sources[CONFIG_ANONYMOUS_RIGHTS] != FROM_DEFAULT;
    if (has_anonymous && !is_chosen && config_checks_clients(c))
        report_add(report,
                   "one listener checks its clients, but those of another can delete topics without a "
                   "login: to prevent that, add IGGY_KAFKA_ANONYMOUS_RIGHTS=read-write");

    /* Without principals, the setting also lets a data directory with ACLs start (app/protections.c). */
    const bool waives_acls = c->backend == BACKEND_EMBEDDED && c->anonymous_rights == ANONYMOUS_ALL &&
                             !c->tls_principal_mapping_rules &&
                             count_listeners(c, has_only_certificates) == c->kafka_count;
    if (!has_anonymous && is_chosen && !waives_acls)
        report_add(report, "IGGY_KAFKA_ANONYMOUS_RIGHTS has no effect: each listener asks for a login or a "
                           "certificate");
}

static void warn_of_mapping_rules(const struct config *c, struct config_report *report) {
    const bool could_name_users = count_listeners(c, has_only_certificates) > 0;

    /* Apache's gateway asks for certificates only with TLS_CLIENT_AUTH, and they always name users there. */
    const bool expects_users = c->sasl_enabled || c->sources[CONFIG_TLS_CLIENT_AUTH] != FROM_DEFAULT;
    if (could_name_users && expects_users && !c->tls_principal_mapping_rules)
        report_add(report,
                   "Kafka clients of the SSL listener may do everything with any certificate: for the "
                   "permissions of users, add IGGY_KAFKA_TLS_PRINCIPAL_MAPPING_RULES=DEFAULT");

    if (!could_name_users && c->sources[CONFIG_TLS_PRINCIPAL_MAPPING_RULES] != FROM_DEFAULT)
        report_add(report,
                   "IGGY_KAFKA_TLS_PRINCIPAL_MAPPING_RULES has no effect: without SASL, no Kafka client "
                   "is asked for a certificate");
}

/* Kafka and Apache's gateway ask for certificates only on listeners without SASL. */
static void warn_of_certificates_with_logins(const struct config *c, struct config_report *report) {
    if (c->tls_client_auth_listeners || c->tls_client_auth != CLIENT_AUTH_REQUIRED ||
        count_listeners(c, has_certificates_and_logins) == 0)
        return;

    char names[CONFIG_LISTENERS_BYTES];
    size_t len = 0;
    for (int i = 0; i < c->kafka_count; i++) {
        if (has_only_certificates(&c->kafka[i]))
            len += (size_t)snprintf(names + len, sizeof names - len, ",%s", c->kafka[i].name);
        assert(len < sizeof names); /* the names are parts of LISTENERS */
    }

    if (len > 0)
        report_add(report,
                   "Kafka clients of the SASL_SSL listener need a certificate, too: if their password is "
                   "enough, add IGGY_KAFKA_TLS_CLIENT_AUTH_LISTENERS=%s",
                   names + 1);
}

void config_warn_of_access(const struct config *c, struct config_report *report) {
    if (c->backend != BACKEND_STUB) {
        warn_of_anonymous(c, report);
        warn_of_mapping_rules(c, report);
    }

    warn_of_certificates_with_logins(c, report);
    if (count_listeners(c, has_clear_logins) > 0)
        report_add(report, "Kafka clients log in without TLS: their passwords can be read on the way");
}
