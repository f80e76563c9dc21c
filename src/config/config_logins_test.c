/* SASL mechanisms, and certificates of clients. */
#include <stdio.h>

#include "config/config.h"
#include "testing/test.h"

static struct config config;
static struct config_report report;

static bool reported(const char *line) {
    for (int i = 0; i < report.count && i < CONFIG_REPORT_MAX; i++)
        if (strcmp(report.lines[i], line) == 0)
            return true;
    return false;
}

static enum status load(char *const *options) {
    char *argv[8] = {"gateway"}, *none[] = {NULL};
    config_release(&config);
    for (int i = 0; options[i]; i++)
        argv[i + 1] = options[i];
    return config_load(argv, none, &config, &report);
}

/* The same with TLS, and with root certificates for clients. At most three options; NULL: none. */
static enum status load_mutual(char *a, char *b, char *c) {
    char cert[300], key[300], roots[300];
    snprintf(cert, sizeof cert, "--tls-cert-file=%s", "/dev/null");
    snprintf(key, sizeof key, "--tls-key-file=%s", "/dev/null");
    snprintf(roots, sizeof roots, "--tls-client-ca-file=%s", "/dev/null");
    return load((char *[]){cert, key, roots, a, b, c, NULL});
}

TEST(only_mechanisms_that_exist_are_accepted) {
    CHECK_EQ(load((char *[]){"--sasl-enabled", "--sasl-mechanisms=PLAIN,SCRAM-SHA-512", NULL}), ST_OK);
    CHECK_EQ(load((char *[]){"--sasl-enabled", "--sasl-mechanisms=PLAIN,GSSAPI", NULL}), ST_INVALID);
    CHECK(reported("IGGY_KAFKA_SASL_MECHANISMS=PLAIN,GSSAPI must be a list of PLAIN, SCRAM-SHA-256, "
                   "SCRAM-SHA-512 and OAUTHBEARER"));
}

TEST(certificates_of_clients_are_required_requested_or_not_wanted) {
    static char rules[] = "--tls-principal-mapping-rules=RULE:CN=(.*)/$1/L,DEFAULT";
    CHECK_EQ(load_mutual(NULL, NULL, NULL), ST_OK);
    CHECK_EQ(config.tls_client_auth, CLIENT_AUTH_REQUIRED);
    CHECK(!config_certificates_name_users(&config, &config.kafka[0]));
    CHECK_EQ(load_mutual(rules, "--tls-client-auth=requested", "--iggy-listen-addr=off"), ST_OK);
    CHECK(config_certificates_name_users(&config, &config.kafka[0]));
    CHECK(config_has_users(&config));
    CHECK_EQ(load_mutual(rules, "--tls-client-auth=none", NULL), ST_OK);
    CHECK(config.tls_client_ca_file == NULL);
    CHECK(!config_certificates_name_users(&config, &config.kafka[0]));
    CHECK_EQ(load_mutual("--tls-client-auth=requested", NULL, NULL), ST_OK);
    CHECK(config_certificates_name_users(&config, &config.kafka[0]));
    CHECK_EQ(load_mutual("--tls-client-auth=requested", "--group-owners=prefx", NULL), ST_INVALID);
    CHECK_EQ(load_mutual("--tls-principal-mapping-rules=RULE:(/x/", NULL, NULL), ST_INVALID);
    CHECK(reported("IGGY_KAFKA_TLS_PRINCIPAL_MAPPING_RULES: missing closing )"));
    CHECK_EQ(load((char *[]){"--tls-client-auth=required", NULL}), ST_INVALID);
    CHECK(reported("IGGY_KAFKA_TLS_CLIENT_AUTH=required needs IGGY_KAFKA_TLS_CLIENT_CA_FILE"));
}

TEST(certificates_that_give_all_permissions_beside_logins_are_warned_about) {
    static const char mighty[] =
        "Kafka clients of the SSL listener may do everything with any certificate: "
        "for the permissions of users, add IGGY_KAFKA_TLS_PRINCIPAL_MAPPING_RULES=DEFAULT";
    static char listeners[] = "--listeners=SSL://127.0.0.1:9093,SASL_SSL://127.0.0.1:9094";
    static char rules[] = "--tls-principal-mapping-rules=DEFAULT";
    CHECK_EQ(load_mutual(listeners, NULL, NULL), ST_OK);
    config_warnings(&config, &report);
    CHECK(reported(mighty));
    CHECK_EQ(load_mutual(listeners, rules, NULL), ST_OK);
    config_warnings(&config, &report);
    CHECK(!reported(mighty));
    CHECK_EQ(load((char *[]){rules, NULL}), ST_OK); /* the default of Apache's gateway */
    config_warnings(&config, &report);
    CHECK(reported(
        "IGGY_KAFKA_TLS_PRINCIPAL_MAPPING_RULES has no effect: without SASL, no Kafka client is asked for "
        "a certificate"));
}

TEST(only_listeners_with_tls_can_be_named_for_certificates) { /* H-7 */
    static char listeners[] = "--listeners=a:SSL://:1,b:SSL://:2,SASL_SSL://:3,PLAINTEXT://:4";
    CHECK_EQ(load_mutual(listeners, "--tls-client-auth-listeners=B, sasl_ssl", NULL), ST_OK);
    for (int i = 0; i < config.kafka_count; i++)
        CHECK_EQ(config.kafka[i].asks_certificates, i == 1 || i == 2);

    CHECK_EQ(load_mutual(listeners, "--tls-client-auth-listeners=a,SSL", NULL), ST_INVALID);
    CHECK(reported("IGGY_KAFKA_TLS_CLIENT_AUTH_LISTENERS: \"SSL\" is not the name of a listener with TLS"));
    CHECK_EQ(load_mutual(listeners, "--tls-client-auth-listeners=PLAINTEXT", NULL), ST_INVALID);
    CHECK_EQ(load_mutual(listeners, "--tls-client-auth-listeners=,", NULL), ST_INVALID);
    CHECK_EQ(load_mutual(listeners, "--tls-client-auth-listeners= ", NULL), ST_INVALID);
    CHECK_EQ(load_mutual(listeners, "--tls-client-auth-listeners=a", "--tls-client-auth=none"), ST_INVALID);

    CHECK_EQ(load_mutual(listeners, NULL, NULL), ST_OK);
    config_warnings(&config, &report);
    CHECK(reported("Kafka clients of the SASL_SSL listener need a certificate, too: if their password is "
                   "enough, add IGGY_KAFKA_TLS_CLIENT_AUTH_LISTENERS=a,b"));
}
