/* The rules between the settings of OAUTHBEARER. */
#include "app/config_impl.h"
#include "oauth/oauth.h"

#define SOURCE CONFIG_PREFIX "SASL_OAUTHBEARER_JWKS_ENDPOINT_URL"

/* Whether a list that is separated by commas has an entry. */
static bool has_entry(const char *list) {
    return list && list[strspn(list, " \t,")];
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
    if (!oauth_source_is_safe(c->oauth_source))
        report_add(report, SOURCE " must be a file or an https:// URL without a user name; http:// is only "
                                  "allowed for a loopback address");
    if (!c->oauth_issuer)
        report_add(report, SOURCE " needs " CONFIG_PREFIX "SASL_OAUTHBEARER_EXPECTED_ISSUER");
    if (!has_entry(c->oauth_audiences))
        report_add(report, SOURCE " needs " CONFIG_PREFIX "SASL_OAUTHBEARER_EXPECTED_AUDIENCE");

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
