/* Three steps: the syntax of java.util.Properties, variables, and the names of Java's client. */
#include "cli/client/properties.h"

#include <ctype.h>
#include <openssl/ssl.h>
#include <stdlib.h>

#include "cli/client/cert_store.h"
#include "cli/client/option_values.h"
#include "cli/client/properties_variables.h"
#include "cli/client/report.h"

bool properties_value_has(struct setting_list list, const char *key, const char *part) {
    const struct str value = setting_value(list, str_of(key));
    return value.len >= 0 && strcasestr(value.ptr, part);
}

/* ---- Java's names ---- */

static struct str jaas_option(struct arena *a, struct str entry, const char *name) {
    return properties_jaas_option(entry, name, NEEDED_ARRAY(a, char, 3 * entry.len + 2));
}

static bool is_for_connection(struct str key) {
    const struct str java_only =
        STR("security.providers, ssl.protocol, ssl.provider, ssl.keymanager.algorithm,"
            "ssl.trustmanager.algorithm, ssl.secure.random.implementation, sasl.login.connect.timeout.ms,"
            "sasl.login.read.timeout.ms, sasl.login.retry.backoff.ms, sasl.login.retry.backoff.max.ms,"
            "sasl.kerberos.ticket.renew.jitter, sasl.kerberos.ticket.renew.window.factor");
    const struct str others = STR("client.id, broker.address.family, enable.ssl.certificate.verification");
    if (str_list_has(java_only, key) || str_begins_with(key, STR("sasl.login.refresh.")))
        return false;

    /* A key is named in errors, so a stray piece of a secret must not pass for one. */
    if (strspn(key.ptr, "abcdefghijklmnopqrstuvwxyz0123456789.") != (size_t)key.len)
        return false;
    return str_begins_with(key, STR("security.")) || str_begins_with(key, STR("sasl.")) ||
           str_begins_with(key, STR("ssl.")) || str_list_has(others, key);
}

static bool is_codec_choice(struct backend_setting s) {
    return str_list_has(STR("compression.type, compression.codec"), s.key) &&
           str_list_has(STR("none, gzip, snappy, lz4, zstd"), s.value);
}

struct properties_result {
    struct arena *arena;
    struct backend_setting *items, *notes;
    int32_t count, notes_count;
    bool uses_tls;
};

static void give(struct properties_result *r, const char *key, struct str value) {
    properties_put(r->items, &r->count, str_of(key), value);
}

static void add_note(struct properties_result *r, struct str key, const char *text) {
    properties_put(r->notes, &r->notes_count, key, str_of(text));
}

#define OTHER_LOGINS "a listener with PLAIN, SCRAM or client certificates"

static bool has_mechanism(struct setting_list all, const char *name) {
    return properties_value_has(all, "security.protocol", "SASL") &&
           (properties_value_has(all, "sasl.mechanism", name) ||
            properties_value_has(all, "sasl.mechanisms", name));
}

/* Logins that need a class of Java. The advice names only keys that the loaded library has. */
static const char *unsupported_login(struct setting_list all, struct str features) {
    const char *jaas = "sasl.jaas.config";
    if (has_mechanism(all, "AWS_MSK_IAM") || properties_value_has(all, jaas, ".IAMLoginModule") ||
        properties_value_has(all, "sasl.login.callback.handler.class", ".msk.auth.iam."))
        return "the import cannot log in with IAM of Amazon MSK; turn on SASL/SCRAM or mutual TLS for the "
               "cluster, and use that port";

    const bool has_oauth_module = properties_value_has(all, jaas, ".OAuthBearerLoginModule");
    const bool is_oauth = has_oauth_module || has_mechanism(all, "OAUTHBEARER");
    if (is_oauth && !str_list_has(features, STR("oidc")))
        return "the loaded librdkafka cannot fetch tokens for OAuth; use " OTHER_LOGINS
               ", or load a library that was built with libcurl: LD_PRELOAD=/path/librdkafka.so.1";
    if (has_oauth_module || (is_oauth && !properties_value_has(all, "sasl.oauthbearer.method", "oidc")))
        return "for OAuth, remove sasl.jaas.config and sasl.login.callback.handler.class, and set "
               "sasl.oauthbearer.method=oidc, sasl.oauthbearer.client.id, sasl.oauthbearer.client.secret and "
               "sasl.oauthbearer.token.endpoint.url";

    const bool has_kerberos_module = properties_value_has(all, jaas, ".Krb5LoginModule");
    if ((has_kerberos_module || has_mechanism(all, "GSSAPI")) && !str_list_has(features, STR("sasl_gssapi")))
        return "the loaded librdkafka was built without Kerberos; use " OTHER_LOGINS;
    if (has_kerberos_module)
        return "for Kerberos, remove sasl.jaas.config, and set sasl.kerberos.principal and "
               "sasl.kerberos.keytab. That needs kinit and the GSSAPI module of Cyrus SASL (Debian: "
               "krb5-user, libsasl2-modules-gssapi-mit)";
    return NULL;
}

/* Java has the names of IANA. Words of OpenSSL's own syntax stay as they are. */
static const char *translate_ciphers(struct properties_result *r, struct backend_setting s) {
    char *rest = (char *)needed_text(r->arena, s.value.ptr).ptr;
    char *list = NEEDED_ARRAY(r->arena, char, 2 * s.value.len + 2), *end = list;
    bool has_tls13 = false;

    while (rest) {
        char *word = strsep(&rest, ",: \t");
        if (strncmp(word, "SSL_", 4) == 0) /* Java's prefix for the oldest suites */
            memcpy(word, (const char[]){'T', 'L', 'S'}, 3);

        /* Only the suites of TLS 1.3 have the same name in OpenSSL. */
        const char *name = strncmp(word, "TLS_", 4) == 0 ? OPENSSL_cipher_name(word) : word;
        ASSERT_ALWAYS(strlen(name) <= 2 * strlen(word));
        if (strncmp(name, "TLS_", 4) == 0)
            has_tls13 |= !strstr(name, "_SCSV");
        else if (*name && strcmp(name, "(NONE)") != 0)
            end = stpcpy(stpcpy(end, end > list ? ":" : ""), name);
    }

    if (end > list)
        give(r, s.key.ptr, str_of(list));
    else if (has_tls13)
        add_note(r, s.key,
                 "librdkafka cannot choose among the suites of TLS 1.3, so OpenSSL's defaults apply");
    else if (r->uses_tls)
        return "ssl.cipher.suites: OpenSSL has none of these suites; remove the key";
    return NULL;
}

static const char *translate_login(struct properties_result *r, struct str entry) {
    const struct str user = jaas_option(r->arena, entry, "username");
    const struct str password = jaas_option(r->arena, entry, "password");
    if (!strstr(entry.ptr, "PlainLoginModule") && !strstr(entry.ptr, "ScramLoginModule"))
        return "sasl.jaas.config: only PlainLoginModule and ScramLoginModule are understood; "
               "use " OTHER_LOGINS;
    if (user.len < 0 || password.len < 0)
        return "sasl.jaas.config: it needs username=\"...\" and password=\"...\"";
    if (str_equal_ignoring_case(jaas_option(r->arena, entry, "tokenauth"), STR("true")))
        return "sasl.jaas.config: librdkafka cannot log in with a delegation token; name a user instead";

    give(r, "sasl.username", user);
    give(r, "sasl.password", password);
    return NULL;
}

/* Whether a later line names another file for the key or the certificate of a key store in PEM. */
static bool has_split_key_store(struct setting_list all) {
    for (int32_t i = all.count - 1; i >= 0 && !str_equal(all.items[i].key, STR("ssl.keystore.location")); i--)
        if (all.items[i].value.len > 0 &&
            str_list_has(STR("ssl.key.location, ssl.certificate.location"), all.items[i].key))
            return properties_value_has(all, "ssl.keystore.type", "PEM");
    return false;
}

static const char *translate(struct properties_result *r, struct setting_list all, struct backend_setting s) {
    const char *key = s.key.ptr;

    /* An empty value is no value, with one exception. */
    if (s.value.len == 0) {
        if (strcmp(key, "ssl.endpoint.identification.algorithm") == 0)
            give(r, key, STR("none"));
        return NULL;
    }
    if (strcmp(key, "sasl.jaas.config") == 0)
        return translate_login(r, s.value);

    /* librdkafka's errors show the values of some keys. */
    if (is_for_connection(s.key) && !strstr(key, "password") && strstr(s.value.ptr, "password="))
        return "a password stands in the value of another key; give each key a line of its own";

    /* Connect, MirrorMaker and Spring have such files. Without the check, the login would be left out. */
    const char *suffix = strstr(key, ".security.protocol");
    if (suffix && !suffix[strlen(".security.protocol")] &&
        setting_value(all, STR("security.protocol")).len < 0)
        return "security.protocol has a prefix; remove it there and from the keys for the login and TLS";

    if (strcmp(key, "ssl.cipher.suites") == 0)
        return translate_ciphers(r, s);

    if (strcmp(key, "ssl.enabled.protocols") == 0) {
        if (r->uses_tls && !str_list_has(s.value, STR("TLSv1.2")))
            add_note(r, s.key, "librdkafka cannot choose the version of TLS, so OpenSSL's defaults apply");
    } else if (strcmp(key, "ssl.keystore.location") == 0 && has_split_key_store(all)) {
        give(r, "ssl.certificate.location", s.value);
        give(r, "ssl.key.location", s.value);
    } else if (strcmp(key, "ssl.truststore.certificates") == 0) {
        give(r, "ssl.ca.pem", cert_store_wrap_pem(r->arena, s.value));
    } else if (strcmp(key, "ssl.keystore.certificate.chain") == 0) {
        give(r, "ssl.certificate.pem", cert_store_wrap_pem(r->arena, s.value));
    } else if (strcmp(key, "ssl.keystore.key") == 0) {
        give(r, "ssl.key.pem", cert_store_wrap_pem(r->arena, s.value));
    } else if (is_for_connection(s.key) || is_codec_choice(s)) {
        give(r, key, s.value);
    }
    return NULL;
}

/* Whether the connection works with any value of the key. Java too keeps a reference that it cannot resolve. */
static bool is_dispensable(struct setting_list all, struct str key) {
    const bool may_use_tls = properties_value_has(all, "security.protocol", "SSL") ||
                             properties_value_has(all, "security.protocol", "${");
    return str_equal(key, STR("client.id")) || (!may_use_tls && str_begins_with(key, STR("ssl.")));
}

/* Whether an empty value turns off TLS, or changes which servers are trusted. */
static bool protects_connection(struct str key) {
    return str_list_has(
        STR("security.protocol, ssl.truststore.location, ssl.truststore.certificates,"
            "ssl.ca.location, ssl.ca.pem, ssl.crl.location, ssl.endpoint.identification.algorithm"),
        key);
}

/* Only in the keys that are used: the variables of an application's other keys need not be set. */
static const char *resolve_variables(struct properties_result *r, const struct properties_context *context,
                                     struct setting_list *all) {
    struct backend_setting *items = NEEDED_ARRAY(r->arena, struct backend_setting, all->count);
    for (int32_t i = 0; i < all->count; i++) {
        const struct backend_setting s = items[i] = all->items[i];
        if (!is_for_connection(s.key))
            continue;

        struct resolved_value resolved = properties_resolve(r->arena, context, *all, s.value);
        if (!resolved.problem && resolved.value.len == 0 && s.value.len > 0 && protects_connection(s.key))
            resolved.problem =
                "its variable is empty; give it a value, or write the value itself into the file";
        if (resolved.problem && !is_dispensable(*all, s.key))
            return needed((char *)arena_printf(r->arena, "%s: %s", s.key.ptr, resolved.problem).ptr);

        if (resolved.note)
            add_note(r, s.key, resolved.note);
        items[i].value = resolved.value;
    }

    all->items = items;
    return NULL;
}

/* In lower case, and without all other characters. */
static const char *letters_of(struct arena *a, struct str text) {
    char *letters = NEEDED_ARRAY(a, char, text.len + 1);
    int32_t len = 0;
    for (int32_t i = 0; i < text.len; i++)
        if (isalpha((unsigned char)text.ptr[i]))
            letters[len++] = (char)tolower((unsigned char)text.ptr[i]);

    letters[len] = '\0';
    return letters;
}

/* Whether the line names brokers in another form: spring.kafka.bootstrap-servers, export KAFKA_BROKERS, JSON. */
static bool resembles_address(struct arena *a, struct backend_setting s) {
    /* The value of an ordinary property can be any text, such as the path /opt/kafka/broker/ca.pem. */
    const bool is_property = memchr(s.key.ptr, '.', (size_t)s.key.len) != NULL;
    const char *key = letters_of(a, s.key), *value = is_property ? "" : letters_of(a, s.value);
    return strstr(key, "bootstrapserver") || strstr(key, "brokerlist") || strstr(key, "brokers") ||
           strstr(value, "bootstrapserver") || strstr(value, "brokerlist") || strstr(value, "kafkabrokers");
}

/* An empty host would mean localhost. */
static bool has_empty_host(const char *list) {
    return list[0] == ':' || strstr(list, ",:") || strstr(list, " :") || strstr(list, "/:");
}

/* Its problem is no error of the file, because an option can name the broker. */
static void read_address(struct arena *a, const struct properties_context *context, struct setting_list all,
                         struct client_properties *out) {
    const struct str servers = setting_value(all, STR("bootstrap.servers"));
    const struct str alias = setting_value(all, STR("metadata.broker.list"));
    const struct str value = servers.len >= 0 ? servers : alias;

    if (servers.len >= 0 && alias.len >= 0 && !str_equal(servers, alias)) {
        out->address_problem = "bootstrap.servers and metadata.broker.list differ";
    } else if (value.len >= 0) {
        const struct resolved_value resolved = properties_resolve(a, context, all, value);
        out->address = resolved.problem || (strstr(value.ptr, "${") && has_empty_host(resolved.value.ptr))
                           ? NULL
                           : option_parse_addresses(a, resolved.value.ptr);
        if (resolved.problem)
            out->address_problem =
                needed((char *)arena_printf(a, "bootstrap.servers: %s", resolved.problem).ptr);
        else if (!out->address)
            out->address_problem = "bootstrap.servers needs HOST:PORT, or several with commas";
    }

    for (int32_t i = 0; value.len < 0 && i < all.count; i++)
        if (resembles_address(a, all.items[i]))
            out->address_problem = "the key of the broker's address must be exactly bootstrap.servers";
    assert(!out->address || !out->address_problem);
}

static struct setting_list with_overrides(struct arena *a, struct setting_list all,
                                          struct setting_list more) {
    struct backend_setting *items = NEEDED_ARRAY(a, struct backend_setting, all.count + more.count + 1);
    for (int32_t i = 0; i < all.count; i++)
        items[i] = all.items[i];

    for (int32_t i = 0; i < more.count; i++)
        properties_put(items, &all.count, more.items[i].key, more.items[i].value);
    return (struct setting_list){items, all.count};
}

const char *properties_read(struct arena *a, const struct properties_context *context, struct str text,
                            struct client_properties *out) {
    struct setting_list all = {0};
    const char *problem = properties_parse(a, text, &all);
    all = with_overrides(a, all, context->overrides);

    struct properties_result r = {.arena = a,
                                  .items = NEEDED_ARRAY(a, struct backend_setting, all.count + 1),
                                  .notes = NEEDED_ARRAY(a, struct backend_setting, all.count)};
    if (!problem)
        problem = resolve_variables(&r, context, &all);
    if (!problem)
        problem = unsupported_login(all, context->features);

    r.uses_tls = properties_value_has(all, "security.protocol", "SSL");
    for (int32_t i = 0; !problem && i < all.count; i++)
        problem = translate(&r, all, all.items[i]);
    assert(r.count <= all.count + 1 && r.notes_count <= all.count);

    if (problem)
        return problem;

    *out = (struct client_properties){
        .settings = {r.items, r.count}, .all = all, .notes = {r.notes, r.notes_count}};
    read_address(a, context, all, out);
    return NULL;
}
