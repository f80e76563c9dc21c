#include "import/properties.h"

#include <stdio.h>

#include "testing/test.h"

#define PLAIN "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "
#define ALICE "sasl.username=alice|sasl.password="

/* A file, and its settings as "key=value|key=value|", or a part of the refusal. */
struct properties_row {
    const char *text, *expected;
};

/* The result is valid until the next call. */
static const char *outcome(struct str text, bool *is_refused_out) {
    static char result[1000];
    struct arena a;
    struct setting_list list = {0};
    arena_init(&a, NULL, 0, SIZE_MAX);

    const char *problem = properties_read(&a, text, &list);
    int len = snprintf(result, sizeof result, "%s", problem ? problem : "");
    for (int32_t i = 0; i < list.count && len < (int)sizeof result; i++)
        len += snprintf(result + len, sizeof result - (size_t)len, "%s=%s|", list.items[i].key.ptr,
                        list.items[i].value.ptr);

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
        {"client.id=gr\xfcn", "client.id=gr\xc3\xbcn|"},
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

TEST(the_stores_of_java_get_the_names_of_librdkafka) {
    static const struct properties_row rows[] = {
        {"ssl.truststore.location=/t\nssl.truststore.type=PEM\nssl.truststore.password=x",
         "ssl.ca.location=/t|"},
        {"ssl.keystore.type=pem\nssl.keystore.location=/k",
         "ssl.certificate.location=/k|ssl.key.location=/k|"},
        {"ssl.keystore.type=PKCS12\nssl.keystore.location=/k.jks\nssl.keystore.password=x",
         "ssl.keystore.location=/k.jks|ssl.keystore.password=x|"},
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
        {"ssl.truststore.location=/s3cret.jks", "ssl.truststore.type=PEM"},
        {"ssl.keystore.location=/s3cret.jks", "JKS"},
        {"ssl.keystore.location=/s3cret\nssl.keystore.type=jks", "JKS"},
        {"sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required keyTab='s3cret';",
         "only Plain"},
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
    check_refused(STR("\xff\xfek\0=\0v\0"), "UTF-8");
}

TEST(size_and_keys_have_limits) {
    static char text[PROPERTIES_BYTES_MAX + 1];
    bool is_refused = true;
    memset(text, '\xe9', sizeof text);
    outcome((struct str){text, PROPERTIES_BYTES_MAX}, &is_refused);
    CHECK(!is_refused);
    check_refused((struct str){text, PROPERTIES_BYTES_MAX + 1}, "1 MiB");

    int len = 0;
    for (int i = 0; i <= PROPERTIES_COUNT_MAX; i++)
        len += snprintf(text + len, sizeof text - (size_t)len, "k%d\n", i);
    check_refused((struct str){text, len}, "too many keys");
}
