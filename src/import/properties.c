/* Two steps: the syntax of java.util.Properties, then the names that Java's client has for itself. */
#include "import/properties.h"

#include <ctype.h>
#include <stdlib.h>

#include "import/report.h"

/* ---- syntax ---- */

struct properties_cursor {
    const char *at, *end;
    char *out; /* the results are never longer than the text */
};

static bool is_blank(char c) {
    return c == ' ' || c == '\t' || c == '\f';
}

static bool is_line_end(const struct properties_cursor *c) {
    return c->at == c->end || *c->at == '\n' || *c->at == '\r';
}

static void skip_blanks(struct properties_cursor *c) {
    while (c->at < c->end && is_blank(*c->at))
        c->at++;
}

/* The four digits of \uXXXX. -1: they are not there. */
static int32_t take_unit(struct properties_cursor *c) {
    char digits[5] = "";
    for (int i = 0; i < 4; i++) {
        if (c->end - c->at <= i || !isxdigit((uint8_t)c->at[i]))
            return -1;
        digits[i] = c->at[i];
    }

    c->at += 4;
    return (int32_t)strtol(digits, NULL, 16);
}

static void put_code_point(struct properties_cursor *c, int32_t point) {
    if (point >= 0xd800 && point < 0xdc00 && c->end - c->at >= 2 && memcmp(c->at, "\\u", 2) == 0) {
        c->at += 2;
        point = 0x10000 + ((point - 0xd800) << 10) + (take_unit(c) & 0x3ff);
    }

    static const uint8_t leads[] = {0x00, 0xc0, 0xe0, 0xf0};
    const int follow = (point >= 0x80) + (point >= 0x800) + (point >= 0x10000);
    *c->out++ = (char)(leads[follow] | (point >> (6 * follow)));
    for (int i = follow - 1; i >= 0; i--)
        *c->out++ = (char)(0x80 | ((point >> (6 * i)) & 0x3f));
}

/* After a backslash. */
static void take_escape(struct properties_cursor *c) {
    if (is_line_end(c)) {
        c->at += c->at < c->end && *c->at == '\r';
        c->at += c->at < c->end && *c->at == '\n';
        skip_blanks(c);
        return;
    }

    const char letter = *c->at++;
    const int32_t point = letter == 'u' ? take_unit(c) : -1;
    const char *letters = "tnrf", *known = letter ? strchr(letters, letter) : NULL;
    if (point > 0)
        put_code_point(c, point);
    else
        *c->out++ = (char)(known ? "\t\n\r\f"[known - letters] : letter);
}

static struct str take_text(struct properties_cursor *c, bool is_key, bool has_escapes) {
    const char *begin = c->out;
    while (!is_line_end(c) && !(is_key && (is_blank(*c->at) || *c->at == '=' || *c->at == ':'))) {
        const char letter = *c->at++;
        if (letter == '\\' && has_escapes)
            take_escape(c);
        else
            *c->out++ = letter;
    }

    /* Kafka trims values. */
    const struct str text = str_trimmed((struct str){begin, (int32_t)(c->out - begin)});
    *c->out++ = '\0';
    ((char *)text.ptr)[text.len] = '\0';
    return text;
}

/* Appends to items, or replaces the key's earlier value. */
static void put(struct backend_setting *items, int32_t *count, struct str key, struct str value) {
    int32_t i = 0;
    while (i < *count && !str_equal(items[i].key, key))
        i++;

    items[i] = (struct backend_setting){key, value};
    *count += i == *count;
}

static const char *parse(struct arena *a, struct str text, struct setting_list *out) {
    struct backend_setting *items = NEEDED_ARRAY(a, struct backend_setting, PROPERTIES_COUNT_MAX);
    struct properties_cursor c = {text.ptr, text.ptr + text.len, NEEDED_ARRAY(a, char, 3 * text.len + 2)};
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
        const bool is_literal = str_list_has(STR("sasl.username, sasl.password"), key);
        put(items, &count, key, take_text(&c, false, !is_literal));
    }

    *out = (struct setting_list){items, count};
    return NULL;
}

/* ---- Java's names ---- */

/* The value of name="..." in a JAAS entry; null if it has none. */
static struct str jaas_option(struct arena *a, const char *entry, const char *name) {
    char *token = NEEDED_ARRAY(a, char, strlen(entry) + 1);
    bool follows_name = false, follows_sign = false;

    for (const char *at = entry; *at;) {
        if (isspace((uint8_t)*at) || *at == '=' || *at == ';') {
            follows_sign |= *at++ == '=';
            continue;
        }

        const char quote = (char)(*at == '"' || *at == '\'' ? *at++ : '\0');
        size_t len = 0;
        while (*at && (quote ? *at != quote : !isspace((uint8_t)*at) && *at != '=' && *at != ';')) {
            at += quote && *at == '\\' && at[1];
            token[len++] = *at++;
        }
        at += quote && *at;
        token[len] = '\0';

        if (follows_name && follows_sign)
            return str_of(token);
        follows_name = !follows_sign && strcmp(token, name) == 0;
        follows_sign = false;
    }
    return STR_NULL;
}

/* Java accepts PEM in one line, which is what continued lines give. OpenSSL needs the line breaks. */
static struct str pem_with_lines(struct arena *a, struct str pem) {
    char *text = NEEDED_ARRAY(a, char, 3 * pem.len + 1), *out = text;
    bool is_label = false;
    int column = 0;

    for (int32_t i = 0; i < pem.len; i++) {
        if (strncmp(pem.ptr + i, "-----", 5) == 0) {
            if (!is_label && column > 0)
                *out++ = '\n';
            out = stpcpy(out, is_label ? "-----\n" : "-----");
            is_label = !is_label;
            column = 0;
            i += 4;
        } else if (is_label) {
            *out++ = pem.ptr[i];
        } else if (!isspace((uint8_t)pem.ptr[i])) {
            *out++ = pem.ptr[i];
            column = (column + 1) % 64;
            if (column == 0)
                *out++ = '\n';
        }
    }
    return str_of(text);
}

static bool is_for_connection(struct str key) {
    const struct str java_only =
        STR("security.providers, ssl.enabled.protocols, ssl.protocol, ssl.provider, ssl.keystore.type,"
            "ssl.truststore.type, ssl.truststore.password, ssl.keymanager.algorithm,"
            "ssl.trustmanager.algorithm, ssl.secure.random.implementation");
    const struct str others = STR("client.id, broker.address.family, enable.ssl.certificate.verification");
    if (str_list_has(java_only, key) || str_begins_with(key, STR("sasl.login.refresh.")))
        return false;

    /* A key is named in errors, so a stray piece of a secret must not pass for one. */
    if (strspn(key.ptr, "abcdefghijklmnopqrstuvwxyz0123456789.") != (size_t)key.len)
        return false;
    return str_begins_with(key, STR("security.")) || str_begins_with(key, STR("sasl.")) ||
           str_begins_with(key, STR("ssl.")) || str_list_has(others, key);
}

struct properties_result {
    struct arena *arena;
    struct backend_setting *items;
    int32_t count;
};

static void give(struct properties_result *r, const char *key, struct str value) {
    put(r->items, &r->count, str_of(key), value);
}

static const char *translate_login(struct properties_result *r, const char *entry) {
    const struct str user = jaas_option(r->arena, entry, "username");
    const struct str password = jaas_option(r->arena, entry, "password");
    if (!strstr(entry, "PlainLoginModule") && !strstr(entry, "ScramLoginModule"))
        return "sasl.jaas.config: only PlainLoginModule and ScramLoginModule are understood; replace it by "
               "librdkafka's keys, such as sasl.kerberos.principal or sasl.oauthbearer.client.id";
    if (user.len < 0 || password.len < 0)
        return "sasl.jaas.config: it needs username=\"...\" and password=\"...\"";

    give(r, "sasl.username", user);
    give(r, "sasl.password", password);
    return NULL;
}

static const char *translate(struct properties_result *r, struct setting_list all, struct backend_setting s) {
    const char *key = s.key.ptr;
    const struct str keys_type = setting_value(all, STR("ssl.keystore.type"));
    const struct str trust_type = setting_value(all, STR("ssl.truststore.type"));

    if (strcmp(key, "sasl.jaas.config") == 0)
        return translate_login(r, s.value.ptr);

    if (strcmp(key, "ssl.truststore.location") == 0) {
        if (!str_equal_ignoring_case(trust_type, STR("PEM")))
            return "ssl.truststore.location: only PEM can be read; save the output of \"keytool -list -rfc "
                   "-keystore FILE\", name that file here, and set ssl.truststore.type=PEM";
        give(r, "ssl.ca.location", s.value);
    } else if (strcmp(key, "ssl.keystore.location") == 0 && str_equal_ignoring_case(keys_type, STR("PEM"))) {
        give(r, "ssl.certificate.location", s.value);
        give(r, "ssl.key.location", s.value);
    } else if (strcmp(key, "ssl.keystore.location") == 0 &&
               (str_equal_ignoring_case(keys_type, STR("JKS")) ||
                (keys_type.len < 0 && strstr(s.value.ptr, ".jks")))) {
        return "ssl.keystore.location: JKS cannot be read; convert it with \"keytool -importkeystore "
               "-deststoretype PKCS12\", and set ssl.keystore.type=PKCS12";
    } else if (strcmp(key, "ssl.truststore.certificates") == 0) {
        give(r, "ssl.ca.pem", pem_with_lines(r->arena, s.value));
    } else if (strcmp(key, "ssl.keystore.certificate.chain") == 0) {
        give(r, "ssl.certificate.pem", pem_with_lines(r->arena, s.value));
    } else if (strcmp(key, "ssl.keystore.key") == 0) {
        give(r, "ssl.key.pem", pem_with_lines(r->arena, s.value));
    } else if (strcmp(key, "ssl.endpoint.identification.algorithm") == 0 && s.value.len == 0) {
        give(r, key, STR("none"));
    } else if (is_for_connection(s.key)) {
        give(r, key, s.value);
    }
    return NULL;
}

const char *properties_read(struct arena *a, struct str text, struct setting_list *out) {
    if (text.len > PROPERTIES_BYTES_MAX || memchr(text.ptr, '\0', (size_t)text.len))
        return "it is not a text file in UTF-8 of at most 1 MiB";

    struct setting_list all = {0};
    const char *problem = parse(a, text, &all);

    struct properties_result r = {a, NEEDED_ARRAY(a, struct backend_setting, all.count + 2), 0};
    for (int32_t i = 0; !problem && i < all.count; i++)
        problem = translate(&r, all, all.items[i]);
    assert(r.count <= all.count + 2);

    if (!problem)
        *out = (struct setting_list){r.items, r.count};
    return problem;
}
