/* Three steps: the syntax of java.util.Properties, variables, and the names of Java's client. */
#include "cli/client/properties.h"

#include <ctype.h>
#include <openssl/ssl.h>
#include <stdlib.h>

#include "base/utf8.h"
#include "cli/client/cert_store.h"
#include "cli/client/properties_variables.h"
#include "cli/client/report.h"

/* ---- syntax ---- */

struct properties_cursor {
    const char *at, *end;
    char *out;      /* has room for 3 bytes for each byte of the text */
    bool is_latin1; /* as Java saves a file; otherwise UTF-8 */
    bool has_bad_escape;
};

static bool is_blank(char c) {
    return c == ' ' || c == '\t' || c == '\f';
}

static bool is_line_end(const struct properties_cursor *c) {
    return c->at == c->end || *c->at == '\n' || *c->at == '\r';
}

/* A backslash at the end of a line, with the blanks that begin the next line. */
static void skip_continuations(struct properties_cursor *c) {
    while (c->at < c->end && *c->at == '\\' &&
           (c->at + 1 == c->end || c->at[1] == '\r' || c->at[1] == '\n')) {
        c->at++;
        c->at += c->at < c->end && *c->at == '\r';
        c->at += c->at < c->end && *c->at == '\n';
        while (c->at < c->end && is_blank(*c->at))
            c->at++;
    }
}

static void skip_blanks(struct properties_cursor *c) {
    while (c->at < c->end && is_blank(*c->at))
        c->at++;
    skip_continuations(c);
}

/* The four digits of \uXXXX. -1: they are not there. */
static int32_t take_unit(struct properties_cursor *c) {
    char digits[5] = "";
    for (int i = 0; i < 4; i++) {
        skip_continuations(c);
        if (c->at == c->end || !isxdigit((uint8_t)*c->at))
            return -1;
        digits[i] = *c->at++;
    }
    return (int32_t)strtol(digits, NULL, 16);
}

/* After \u: one unit, or a surrogate pair. -1: anything else. */
static int32_t take_code_point(struct properties_cursor *c) {
    const int32_t first = take_unit(c);
    if (first < 0xd800 || first > 0xdfff)
        return first;

    skip_continuations(c);
    if (first >= 0xdc00 || c->end - c->at < 2 || memcmp(c->at, "\\u", 2) != 0)
        return -1;
    c->at += 2;

    const int32_t second = take_unit(c);
    return second >= 0xdc00 && second <= 0xdfff ? 0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00) : -1;
}

static void put_code_point(struct properties_cursor *c, int32_t point) {
    static const uint8_t leads[] = {0x00, 0xc0, 0xe0, 0xf0};
    const int follow = (point >= 0x80) + (point >= 0x800) + (point >= 0x10000);
    assert(point >= 0 && point <= 0x10ffff);

    *c->out++ = (char)(leads[follow] | (point >> (6 * follow)));
    for (int i = follow - 1; i >= 0; i--)
        *c->out++ = (char)(0x80 | ((point >> (6 * i)) & 0x3f));
}

static void take_byte(struct properties_cursor *c) {
    assert(c->at < c->end);
    if (c->is_latin1)
        put_code_point(c, (uint8_t)*c->at++);
    else
        *c->out++ = *c->at++;
}

/* After a backslash. Each of the letters stands for the character at the same place of meanings. */
static void take_escaped_letter(struct properties_cursor *c, const char *letters, const char *meanings) {
    const char *known = strchr(letters, *c->at);
    if (known) {
        *c->out++ = meanings[known - letters];
        c->at++;
    } else {
        take_byte(c);
    }
}

/* At a backslash. */
static void take_escape(struct properties_cursor *c) {
    const char *backslash = c->at;
    skip_continuations(c);
    if (c->at != backslash)
        return;

    if (*++c->at != 'u') {
        take_escaped_letter(c, "tnrf", "\t\n\r\f");
        return;
    }

    c->at++;
    const int32_t point = take_code_point(c);
    if (point > 0)
        put_code_point(c, point);
    else
        c->has_bad_escape = true;
}

static struct str take_text(struct properties_cursor *c, bool is_key, bool has_escapes) {
    const char *begin = c->out;
    while (!is_line_end(c) && !(is_key && (is_blank(*c->at) || *c->at == '=' || *c->at == ':'))) {
        if (*c->at == '\\' && has_escapes)
            take_escape(c);
        else
            take_byte(c);
    }

    /* Kafka trims values. */
    const struct str whole = {begin, (int32_t)(c->out - begin)}, text = is_key ? whole : str_trimmed(whole);
    *c->out++ = '\0';
    ((char *)text.ptr)[text.len] = '\0';
    return text;
}

void properties_put(struct backend_setting *items, int32_t *count, struct str key, struct str value) {
    int32_t i = 0;
    while (i < *count && !str_equal(items[i].key, key))
        i++;

    items[i] = (struct backend_setting){key, value};
    *count += i == *count;
}

bool properties_value_has(struct setting_list list, const char *key, const char *part) {
    const struct str value = setting_value(list, str_of(key));
    return value.len >= 0 && strcasestr(value.ptr, part);
}

static const char *parse(struct arena *a, struct str text, struct setting_list *out) {
    struct backend_setting *items = NEEDED_ARRAY(a, struct backend_setting, PROPERTIES_COUNT_MAX);
    struct properties_cursor c = {.at = text.ptr,
                                  .end = text.ptr + text.len,
                                  .out = NEEDED_ARRAY(a, char, 3 * text.len + 2),
                                  .is_latin1 = !utf8_is_valid(text.ptr, (size_t)text.len)};
    int32_t count = 0;
    if (str_begins_with(text, STR("\xef\xbb\xbf")))
        c.at += 3;

    for (; c.at < c.end; c.at += c.at < c.end) {
        skip_blanks(&c);
        if (is_line_end(&c) || *c.at == '#' || *c.at == '!') {
            while (!is_line_end(&c))
                c.at++;
            continue;
        }
        if (count == PROPERTIES_COUNT_MAX)
            return "it has too many keys";

        const struct str key = take_text(&c, true, true);
        skip_blanks(&c);
        c.at += c.at < c.end && (*c.at == '=' || *c.at == ':');

        /* Only librdkafka has these keys, and its files have no escapes. */
        const bool is_literal =
            str_list_has(STR("sasl.username, sasl.password, sasl.oauthbearer.client.secret"), key);
        properties_put(items, &count, key, take_text(&c, false, !is_literal));
    }

    *out = (struct setting_list){items, count};
    return c.has_bad_escape ? "it has a \\u that is no character; write a backslash as \\\\" : NULL;
}

/* ---- Java's names ---- */

/* After a backslash between quotes, as java.io.StreamTokenizer reads it. */
static void take_jaas_escape(struct properties_cursor *c) {
    const size_t digits_max = *c->at <= '3' ? 3 : 2, digits_count = strspn(c->at, "01234567");
    if (digits_count == 0) {
        take_escaped_letter(c, "abfnrtv", "\a\b\f\n\r\t\v");
        return;
    }

    int32_t point = 0;
    for (size_t i = 0; i < digits_count && i < digits_max; i++)
        point = point * 8 + (*c->at++ - '0');
    put_code_point(c, point);
}

/* A word, or a text in quotes. */
static struct str take_jaas_token(struct properties_cursor *c) {
    const char *begin = c->out;
    const char quote = (char)(*c->at == '"' || *c->at == '\'' ? *c->at++ : '\0');

    while (*c->at && (quote ? *c->at != quote : !isspace((uint8_t)*c->at) && !strchr("=;", *c->at))) {
        if (quote && *c->at == '\\' && c->at[1]) {
            c->at++;
            take_jaas_escape(c);
        } else {
            take_byte(c);
        }
    }

    c->at += quote && *c->at;
    *c->out++ = '\0';
    return str_of(begin);
}

/* The last value of name="..." in a JAAS entry, which is terminated; null if it has none. */
static struct str jaas_option(struct arena *a, struct str entry, const char *name) {
    struct properties_cursor c = {
        .at = entry.ptr, .end = entry.ptr + entry.len, .out = NEEDED_ARRAY(a, char, 3 * entry.len + 2)};
    struct str value = STR_NULL;
    bool follows_name = false, follows_sign = false;

    while (c.at < c.end) {
        if (isspace((uint8_t)*c.at) || *c.at == '=' || *c.at == ';') {
            follows_sign |= *c.at++ == '=';
        } else if (strncmp(c.at, "/*", 2) == 0) {
            const char *close = strstr(c.at + 2, "*/");
            c.at = close ? close + 2 : c.end;
        } else if (strncmp(c.at, "//", 2) == 0) {
            c.at += strcspn(c.at, "\r\n");
        } else {
            const struct str token = take_jaas_token(&c);
            if (follows_name && follows_sign)
                value = token;
            follows_name = !follows_sign && str_equal(token, str_of(name));
            follows_sign = false;
        }
    }
    return value;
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
            resolved.problem = "its variable is empty; give it a value, or remove the ${...}";
        if (resolved.problem && !is_dispensable(*all, s.key))
            return needed((char *)arena_printf(r->arena, "%s: %s", s.key.ptr, resolved.problem).ptr);

        if (resolved.note)
            add_note(r, s.key, resolved.note);
        items[i].value = resolved.value;
    }

    all->items = items;
    return NULL;
}

const char *properties_read(struct arena *a, const struct properties_context *context, struct str text,
                            struct client_properties *out) {
    if (text.len > PROPERTIES_BYTES_MAX || memchr(text.ptr, '\0', (size_t)text.len))
        return "it is not a text file in UTF-8 of at most 1 MiB";

    struct setting_list all = {0};
    const char *problem = parse(a, text, &all);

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

    if (!problem)
        *out = (struct client_properties){{r.items, r.count}, {r.notes, r.notes_count}};
    return problem;
}
