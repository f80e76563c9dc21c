#include "config/toml_advice.h"

#include <stdio.h>

#include "config/config_impl.h"
#include "config/text.h"

#define TYPES "must be a text, a whole number, true or false"

static bool takes_list(int v) {
    static const int lists[] = {CONFIG_LISTENERS,
                                CONFIG_ADVERTISED_LISTENERS,
                                CONFIG_LISTENER_SECURITY_PROTOCOL_MAP,
                                CONFIG_TOPIC_DEFAULTS,
                                CONFIG_SASL_MECHANISMS,
                                CONFIG_TLS_CLIENT_AUTH_LISTENERS,
                                CONFIG_TLS_PRINCIPAL_MAPPING_RULES,
                                CONFIG_SASL_OAUTHBEARER_EXPECTED_AUDIENCE,
                                CONFIG_SASL_OAUTHBEARER_PRINCIPAL_MAPPING_RULES,
                                CONFIG_SASL_OAUTHBEARER_ALLOWED_URLS};
    for (size_t i = 0; i < COUNT_OF(lists); i++)
        if (lists[i] == v)
            return true;
    return config_variables[v].type.kind == VALUE_NODES;
}

/* Whether the setting refuses the text as it would from any source. Then why has the cause. */
static bool refuses(int v, const char *text, const char *home, char why[VALUE_WHY_BYTES]) {
    const struct value_type type = variable_type(v);
    union {
        int64_t number;
        const char *text;
        struct value_fsync fsync;
    } field;
    char *clean = NULL;

    enum status st = value_clean(&type, text, home, &clean, why);
    if (!st)
        st = value_parse(&type, clean, &field, why);
    text_free(clean);
    return st == ST_INVALID;
}

void toml_advice(int v, const char *key, const char *text, enum toml_form form, const char *home,
                 char out[TOML_ADVICE_BYTES]) {
    char why[VALUE_WHY_BYTES];
    assert(form != TOML_FORM_GOOD &&
           (text != NULL) == (form == TOML_FORM_BARE || form == TOML_FORM_OTHER_TYPE));
    const bool is_refused = text && refuses(v, text, home, why);

    if (form == TOML_FORM_BARE && is_refused)
        snprintf(out, TOML_ADVICE_BYTES, "the value of %s is not TOML, and not valid: %s", key, why);
    else if (form == TOML_FORM_BARE)
        snprintf(out, TOML_ADVICE_BYTES, "%s", TOML_QUOTES_ADVICE);
    else if (is_refused)
        snprintf(out, TOML_ADVICE_BYTES, "%s: %s", key, why);
    else if (text)
        snprintf(out, TOML_ADVICE_BYTES, "%s " TYPES "; %s", key, TOML_QUOTES_ADVICE);
    else if (form == TOML_FORM_LIST && takes_list(v))
        snprintf(out, TOML_ADVICE_BYTES,
                 "%s " TYPES "; write the list as one text, with commas: key = \"a,b\"", key);
    else
        snprintf(out, TOML_ADVICE_BYTES, "%s " TYPES, key);
}
