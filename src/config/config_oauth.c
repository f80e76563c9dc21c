/* The rules between the settings of OAUTHBEARER. */
#include "config/config_impl.h"
#include "kafka/kafka.h"
#include "oauth/key_source.h"

#define SOURCE     CONFIG_PREFIX "SASL_OAUTHBEARER_JWKS_ENDPOINT_URL"
#define ALLOWED    CONFIG_PREFIX "SASL_OAUTHBEARER_ALLOWED_URLS"
#define AUDIENCE   CONFIG_PREFIX "SASL_OAUTHBEARER_EXPECTED_AUDIENCE"
#define UNVERIFIED CONFIG_PREFIX "SASL_OAUTHBEARER_ALLOW_UNVERIFIED_AUDIENCE"

/* Whether a list that is separated by commas has an entry. */
static bool has_entry(const char *list) {
    return list && list[strspn(list, " \t,")];
}

static bool is_allowed(const struct config *c) {
    return c->oauth_allowed_urls && str_list_has(str_of(c->oauth_allowed_urls), str_of(c->oauth_source));
}

void config_check_oauth(const struct config *c, struct config_report *report) {
    const bool is_listed = c->sasl_mechanisms && strstr(c->sasl_mechanisms, "OAUTHBEARER");
    if (!c->oauth_source) {
        if (is_listed && c->sasl_enabled)
            report_add(report, CONFIG_PREFIX "SASL_MECHANISMS=%s: OAUTHBEARER needs " SOURCE,
                       c->sasl_mechanisms);
        return;
    }

    /* The value is not shown, because it may have a password. */
    const enum key_source_kind kind = key_source_kind(c->oauth_source);
    if (kind == KEY_SOURCE_UNSAFE || (kind == KEY_SOURCE_PLAIN && !is_allowed(c)))
        report_add(report,
                   SOURCE " must be a file or an https:// URL without a user name; http:// needs a loopback "
                          "address, or the same URL in " ALLOWED);
    if (!c->oauth_issuer)
        report_add(report, SOURCE " needs " CONFIG_PREFIX "SASL_OAUTHBEARER_EXPECTED_ISSUER");
    if (c->oauth_audiences ? !has_entry(c->oauth_audiences) : !c->oauth_allows_any_audience)
        report_add(report, SOURCE " needs " AUDIENCE "; if the provider's tokens have none, set " UNVERIFIED
                                  "=true instead");
    if (c->oauth_mapping_rules)
        config_check_mapping_rules(c, CONFIG_SASL_OAUTHBEARER_PRINCIPAL_MAPPING_RULES, report);

    /* A warning would leave a server open whose operator relies on tokens. */
    if (!c->sasl_enabled)
        report_add(report, SOURCE " needs " CONFIG_PREFIX "SASL_ENABLED=true, or a listener with SASL_SSL or "
                                  "SASL_PLAINTEXT");
    if (c->backend == BACKEND_STUB)
        report_add(report, SOURCE " needs a backend that keeps records");
    if (c->sasl_mechanisms && !is_listed)
        report_add(report, SOURCE " needs OAUTHBEARER in " CONFIG_PREFIX "SASL_MECHANISMS");

    if (c->oauth_refresh_ms >= c->oauth_keys_age_secs * 1000)
        report_add(report, CONFIG_PREFIX
                   "SASL_OAUTHBEARER_JWKS_ENDPOINT_REFRESH_MS must be shorter than " CONFIG_PREFIX
                   "SASL_OAUTHBEARER_JWKS_MAX_AGE_SECS: keys would expire between two loads");
}

void config_warn_of_oauth(const struct config *c, struct config_report *report) {
    if (!c->oauth_source)
        return;

    if (key_source_kind(c->oauth_source) == KEY_SOURCE_PLAIN)
        report_add(report, "the OAuth provider's keys are loaded without TLS: whoever can change that "
                           "traffic can forge tokens");
    else if (c->oauth_allowed_urls)
        report_add(
            report,
            "IGGY_KAFKA_SASL_OAUTHBEARER_ALLOWED_URLS has no effect: the keys are not loaded by plain HTTP");

    if (c->oauth_allows_any_audience && c->oauth_audiences)
        report_add(report, "IGGY_KAFKA_SASL_OAUTHBEARER_ALLOW_UNVERIFIED_AUDIENCE has no effect beside an "
                           "expected audience");
}

bool config_takes_only_tokens(const struct config *c) {
    bool is_so = c->sasl_mechanisms &&
                 kafka_sasl_mechanisms(c->sasl_mechanisms) == kafka_sasl_mechanisms("OAUTHBEARER");
    for (int i = 0; i < c->kafka_count; i++)
        is_so &= c->kafka[i].has_logins;

    assert(!is_so || c->oauth_source);
    return is_so;
}
