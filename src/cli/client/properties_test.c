#include "cli/client/properties.h"

#include <stdio.h>

#include "testing/test.h"

#define PLAIN "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "
#define ENV                   \
    "config.providers=file, " \
    "e\nconfig.providers.e.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n"
#define ALICE "sasl.username=alice|sasl.password="

/* A file, and its settings as "key=value|key=value|", or a part of the refusal. */
struct properties_row {
    const char *text, *expected;
};

static const char *features = "";

static const char *variable(const char *name, const char *allowlist) {
    static const char *const all[][2] = {
        {"A", "s3cret"}, {"LINE", "x\\t\n"}, {"EMPTY", ""}, {"AGAIN", "${env:A}"}};
    for (size_t i = 0; i < COUNT_OF(all); i++)
        if (strcmp(name, all[i][0]) == 0 && (!allowlist || strcmp(allowlist, name) == 0))
            return all[i][1];
    return NULL;
}

/* The result is valid until the next call. Notes follow the settings as "note:key|". */
static const char *outcome(struct str text, bool *is_refused_out) {
    static char result[1000];
    const struct properties_context context = {.features = str_of(features), .variable = variable};
    struct arena a;
    struct client_properties read = {0};
    arena_init(&a, NULL, 0, SIZE_MAX);

    const char *problem = properties_read(&a, &context, text, &read);
    const struct setting_list list = read.settings;
    int len = snprintf(result, sizeof result, "%s", problem ? problem : "");
    for (int32_t i = 0; i < list.count && len < (int)sizeof result; i++)
        len += snprintf(result + len, sizeof result - (size_t)len, "%s=%s|", list.items[i].key.ptr,
                        list.items[i].value.ptr);
    for (int32_t i = 0; i < read.notes.count && len < (int)sizeof result; i++)
        len += snprintf(result + len, sizeof result - (size_t)len, "note:%s|", read.notes.items[i].key.ptr);

    arena_release(&a);
    *is_refused_out = problem != NULL;
    return result;
}

static void check_read(const struct properties_row *rows, size_t count) {
    for (size_t i = 0; i < count; i++) {
        bool is_refused = false;
        CHECK_TEXT(outcome(str_of(rows[i].text), &is_refused), rows[i].expected);
        CHECK(!is_refused);
    }
}

static void check_refused(struct str text, const char *expected) {
    bool is_refused = false;
    const char *found = outcome(text, &is_refused);
    if (!is_refused || !strstr(found, expected) || strstr(found, "s3cret"))
        fail_msg("not \"%s\", but \"%s\"", expected, found);
}

TEST(the_syntax_is_that_of_java) {
    static const struct properties_row rows[] = {
        {"", ""},
        {"client.id=a", "client.id=a|"},
        {" \tclient.id : a b \t\n", "client.id=a b|"},
        {"client.id\\ =a", ""},
        {"client.id a", "client.id=a|"},
        {"client.id==a#b", "client.id==a#b|"},
        {"client.id=a\nclient.id=b", "client.id=b|"},
        {"#client.id=a\\\nclient.id=b\n !client.id=c", "client.id=b|"},
        {"client.id=a\\\n   b\\\r\n\tc\\\r#d", "client.id=abc#d|"},
        {"client.id=a\\\n\nssl.ca.location=b", "client.id=a|ssl.ca.location=b|"},
        {"client.id=a\\\\\nssl.ca.location=b\\", "client.id=a\\|ssl.ca.location=b|"},
        {"client.\\\n  id \\\n  = \\\n  a", "client.id=a|"},
        {"\\\n client.id=a", "client.id=a|"},
        {"client.id=a\\tb\\nc\\:\\=\\q", "client.id=a\tb\nc:=q|"},
        {"client.id=\\u0041\\u00E9\\u20\\\n  ac\\ud83d\\ude00",
         "client.id=A\xc3\xa9\xe2\x82\xac\xf0\x9f\x98\x80|"},
    };
    check_read(rows, COUNT_OF(rows));
}

TEST(a_file_is_read_as_editors_save_it) {
    static const struct properties_row rows[] = {
        {"\xef\xbb\xbf"
         "client.id=a\r\n\r\nssl.ca.location=b\r\n",
         "client.id=a|ssl.ca.location=b|"},
        {"client.id=a\rssl.ca.location=b\r", "client.id=a|ssl.ca.location=b|"},
        {"client.id=gr\xc3\xbcn", "client.id=gr\xc3\xbcn|"},
    };
    check_read(rows, COUNT_OF(rows));
}

TEST(a_password_of_librdkafka_has_no_escapes) {
    static const struct properties_row rows[] = {
        {"sasl.password=a\\tb\\u\\\nsasl.username=c\\d", "sasl.password=a\\tb\\u\\|sasl.username=c\\d|"},
    };
    check_read(rows, COUNT_OF(rows));
}

TEST(a_jaas_entry_gives_user_and_password) {
    static const struct properties_row rows[] = {
        {PLAIN "username=\"alice\" password=\"a b;='c\";", ALICE "a b;='c|"},
        {PLAIN "\\\n  password = 'username' \\\n  username = alice ;", ALICE "username|"},
        {PLAIN "username='alice' password=\"a\\\\\"b\\\\\\\\c\\\\td\\\\101\";", ALICE "a\"b\\c\tdA|"},
        {PLAIN "username='alice' password='a//b' /* password='c' */; // password='d'", ALICE "a//b|"},
        {PLAIN "username='alice' password='old' password='new';", ALICE "new|"},
        {"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username='alice' "
         "password='b';",
         ALICE "b|"},
    };
    check_read(rows, COUNT_OF(rows));
}

TEST(the_inline_stores_of_java_get_the_names_of_librdkafka) {
    static const struct properties_row rows[] = {
        {"ssl.truststore.certificates=-----BEGIN X----- \\\n AA \\\n BB -----END X----- -----BEGIN "
         "X-----CC-----END X-----",
         "ssl.ca.pem=-----BEGIN X-----\nAABB\n-----END X-----\n-----BEGIN X-----\nCC\n-----END X-----\n|"},
        {"ssl.endpoint.identification.algorithm=", "ssl.endpoint.identification.algorithm=none|"},
        {"ssl.truststore.location=\nssl.keystore.location=\nsasl.jaas.config=", ""},
    };
    check_read(rows, COUNT_OF(rows));
}

TEST(keys_that_could_break_the_copy_are_left_out) {
    static const struct properties_row rows[] = {
        {"bootstrap.servers=a:1\nacks=0\nenable.idempotence=false\nisolation.level=read_uncommitted\n"
         "group.id=g\ntransactional.id=t\nplugin.library.paths=p\ndebug=all\nssl.protocol=TLSv1.3\n"
         "producer.security.protocol=PLAINTEXT\nsecurity.protocol=SSL",
         "security.protocol=SSL|"},
    };
    check_read(rows, COUNT_OF(rows));
}

TEST(a_refusal_says_what_to_change_and_has_no_value) {
    static const struct properties_row rows[] = {
        {"sasl.jaas.config=com.example.OwnLoginModule required token='s3cret';", "only Plain"},
        {ENV "sasl.password=s3cret${e:UNSET}", "sasl.password: the variable UNSET is not set"},
        {ENV "sasl.password=${e:A:-s3cret}", "without a path or a default"},
        {ENV "sasl.password=${file:/s3cret:key}", "only the class EnvVarConfigProvider"},
        {ENV "config.providers.e.param.allowlist.pattern=B\nsasl.password=${e:A}", "does not match"},
        {"security.protocol=SSL\nssl.cipher.suites=TLS_s3cret", "none of these suites"},
        {PLAIN "\n username='a' password='s3cret';", "it needs username"},
        {PLAIN "username='a' password='s3cret' tokenauth='true';", "delegation token"},
        {"sasl.mechanism=PLAIN sasl.password=s3cret", "a line of its own"},
        {"spring.kafka.security.protocol=s3cret", "prefix"},
        {"ssl.key.password=s3cret\\users", "backslash"},
        {"ssl.key.password=s3cret\\u0000", "backslash"},
        {"ssl.key.password=s3cret\\ud83d\\u0041", "backslash"},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        check_refused(str_of(rows[i].text), rows[i].expected);
}

TEST(variables_are_replaced_once_and_before_the_jaas_entry_is_read) {
    static const struct properties_row rows[] = {
        {ENV "sasl.password=a${e:A}b${e::A}${e:EMPTY}", "sasl.password=as3cretbs3cret|"},
        {ENV PLAIN "username='alice' password='${e:A}';", ALICE "s3cret|"},
        {ENV "sasl.password=${e:LINE}", "sasl.password=x\\t|"},
        {ENV "group.id=${e:UNSET}\nclient.id=${e:UNSET}", "client.id=${e:UNSET}|"},
        {"sasl.password=${env:A}${env:AGAIN}", "sasl.password=s3cret${env:A}|"},
    };
    check_read(rows, COUNT_OF(rows));
}

TEST(an_empty_variable_does_not_turn_off_tls_or_its_checks) {
    check_refused(STR("security.protocol=${env:EMPTY}"), "security.protocol: its variable is empty");
    check_refused(STR(ENV "security.protocol=SSL\nssl.truststore.location=${e:EMPTY}"), "is empty");
    check_refused(STR("security.protocol=SSL\nssl.endpoint.identification.algorithm=${env:EMPTY}"),
                  "is empty");

    static const struct properties_row rows[] = {
        {"security.protocol=SSL\nssl.key.password=${env:EMPTY}\nssl.truststore.location=",
         "security.protocol=SSL|"},
        {"ssl.truststore.location=${env:EMPTY}", ""},
    };
    check_read(rows, COUNT_OF(rows));
}

TEST(a_password_that_only_looks_like_a_variable_is_kept) {
    static const struct properties_row rows[] = {
        {"sasl.password=$A${A}${}${x:A}${env:A", "sasl.password=$A${A}${}${x:A}${env:A|"},
        {"sasl.password=${env:UNSET}", "sasl.password=${env:UNSET}|note:sasl.password|"},
        {"config.providers=\nsasl.password=${env:A}${:A}", "sasl.password=${env:A}${:A}|"},
        {ENV "sasl.password=${env:A}", "sasl.password=${env:A}|"},
    };
    check_read(rows, COUNT_OF(rows));
}

TEST(cipher_suites_get_the_names_of_openssl_and_a_limit_without_effect_is_named) {
    static const struct properties_row rows[] = {
        {"ssl.cipher.suites=TLS_AES_256_GCM_SHA384, TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,TLS_,"
         "SSL_RSA_WITH_AES_128_CBC_SHA,TLS_EMPTY_RENEGOTIATION_INFO_SCSV",
         "ssl.cipher.suites=ECDHE-RSA-AES256-GCM-SHA384:AES128-SHA|"},
        {"ssl.cipher.suites=HIGH:!aNULL:@SECLEVEL=2", "ssl.cipher.suites=HIGH:!aNULL:@SECLEVEL=2|"},
        {"ssl.cipher.suites=TLS_AES_256_GCM_SHA384", "note:ssl.cipher.suites|"},
        {"security.protocol=SSL\nssl.enabled.protocols=TLSv1.3, TLSv1.2", "security.protocol=SSL|"},
        {"security.protocol=SSL\nssl.enabled.protocols=TLSv1.3",
         "security.protocol=SSL|note:ssl.enabled.protocols|"},
    };
    check_read(rows, COUNT_OF(rows));
}

TEST(the_advice_for_a_login_follows_the_features_of_the_library) {
    static const char *const rows[][3] = {
        {"sasl.jaas.config=a.Krb5LoginModule required keyTab='s3cret';", "sasl.kerberos.keytab",
         "without Kerberos"},
        {"sasl.jaas.config=a.OAuthBearerLoginModule required clientSecret='s3cret';", "method=oidc",
         "cannot fetch"},
        {"security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER", "method=oidc", "cannot fetch"},
        {"sasl.jaas.config=a.IAMLoginModule required;", "IAM", "IAM"},
        {"sasl.jaas.config=a.OAuthBearerLoginModule required;\nsasl.login.callback.handler.class="
         "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler",
         "IAM", "IAM"},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        features = "sasl_gssapi,sasl_oauthbearer,oidc";
        check_refused(str_of(rows[i][0]), rows[i][1]);

        features = "sasl_oauthbearer";
        check_refused(str_of(rows[i][0]), rows[i][2]);
    }
}

TEST(the_keys_have_a_limit) {
    static char text[PROPERTIES_BYTES_MAX + 1];
    int len = 0;
    for (int i = 0; i <= PROPERTIES_COUNT_MAX; i++)
        len += snprintf(text + len, sizeof text - (size_t)len, "k%d\n", i);
    check_refused((struct str){text, len}, "too many keys");
}
