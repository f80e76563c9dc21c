/* LISTENERS, ADVERTISED_LISTENERS and their short form. */
#include <stdio.h>

#include "config/config_impl.h"
#include "testing/test.h"

static struct config config;
static struct config_report report;

/* At most five options. Either argument may be NULL. */
static enum status load(char *const *options, char **environment) {
    char *argv[7] = {"gateway"}, *none[] = {NULL};
    config_release(&config);
    for (int i = 0; options && options[i]; i++)
        argv[i + 1] = options[i];
    return config_load(argv, environment ? environment : none, &config, &report);
}

static bool reported(const char *line) {
    for (int i = 0; i < report.count && i < CONFIG_REPORT_MAX; i++)
        if (strcmp(report.lines[i], line) == 0)
            return true;
    for (int i = 0; i < report.count && i < CONFIG_REPORT_MAX; i++)
        print_message("instead of \"%s\": %s\n", line, report.lines[i]);
    return false;
}

static void listener_is(int i, const char *name, const char *address, const char *host, int port) {
    const struct config_listener *l = &config.kafka[i];
    CHECK(i < config.kafka_count);
    CHECK_TEXT(l->name, name);
    CHECK_TEXT(l->address, address);
    CHECK_TEXT(l->advertised_host ? l->advertised_host : "", host);
    CHECK_EQ(l->advertised_port, port);
}

TEST(the_short_form_is_one_listener) {
    char *options[] = {"--bind-addr=0.0.0.0:9000", "--advertised-host=broker", "--advertised-port=9001",
                       NULL};
    CHECK_EQ(load(options, NULL), ST_OK);
    CHECK_EQ(config.kafka_count, 1);
    listener_is(0, "kafka", "0.0.0.0:9000", "broker", 9001);
    CHECK(!config.kafka[0].has_tls);
    char *environment[] = {"IGGY_KAFKA_LISTENERS=", NULL};
    CHECK_EQ(load(NULL, environment), ST_OK); /* empty, as Apache's gateway accepts it */
    listener_is(0, "kafka", "127.0.0.1:9093", "", 0);
}

TEST(listeners_are_written_as_on_kafka) {
    char cert[300], key[300];
    snprintf(cert, sizeof cert, "--tls-cert-file=%s", "/dev/null"); /* any path that can be read */
    snprintf(key, sizeof key, "--tls-key-file=%s", "/dev/null");
    char *options[] = {
        "--listeners= PLAINTEXT://127.0.0.1:9092 , internal:plaintext://[::1]:0,SSL://0.0.0.0:9094",
        "--advertised-listeners=SSL://kafka.example.com:443,INTERNAL://[2001:db8::1]:9095", cert, key, NULL};
    CHECK_EQ(load(options, NULL), ST_OK);
    CHECK_EQ(config.kafka_count, 3);
    listener_is(0, "PLAINTEXT", "127.0.0.1:9092", "", 0);
    listener_is(1, "internal", "[::1]:0", "2001:db8::1", 9095);
    listener_is(2, "SSL", "0.0.0.0:9094", "kafka.example.com", 443);
    CHECK(!config.kafka[0].has_tls && !config.kafka[1].has_tls && config.kafka[2].has_tls);
    CHECK_TEXT(config.advertised_listeners,
               options[1] + strlen("--advertised-listeners=")); /* as it was written */
}

TEST(a_wrong_listener_is_refused_with_what_is_right) {
    static const struct {
        const char *listeners, *advertised, *line;
    } rows[] = {
        {"127.0.0.1:9092", "",
         "IGGY_KAFKA_LISTENERS: \"127.0.0.1:9092\" must be like PLAINTEXT://127.0.0.1:9092, or with a name "
         "before "
         "the protocol, internal:PLAINTEXT://127.0.0.1:9092"},
        {"PLAINTEXT://127.0.0.1:9092,", "",
         "IGGY_KAFKA_LISTENERS: \"\" must be like PLAINTEXT://127.0.0.1:9092, or with a name before the "
         "protocol, "
         "internal:PLAINTEXT://127.0.0.1:9092"},
        {"internal://127.0.0.1:9092", "",
         "IGGY_KAFKA_LISTENERS: internal is not a protocol; use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL, "
         "or a "
         "name before the protocol, as in internal:PLAINTEXT://127.0.0.1:9092, or "
         "IGGY_KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"},
        {"PLAINTEXT://127.0.0.1:1,plaintext://127.0.0.1:2", "",
         "IGGY_KAFKA_LISTENERS has two listeners with the name plaintext; give one another name, as in "
         "internal:PLAINTEXT://127.0.0.1:9092"},
        {"PLAINTEXT://10.0.5:9092", "",
         "IGGY_KAFKA_LISTENERS: the address \"10.0.5\" of PLAINTEXT must be an IP address and a "
         "port, such "
         "as 127.0.0.1:9093, or have a host name that this machine can look up"},
        {"PLAINTEXT://127.0.0.1:1,a:PLAINTEXT://127.0.0.1:1", "",
         "IGGY_KAFKA_LISTENERS=127.0.0.1:1 and IGGY_KAFKA_LISTENERS=127.0.0.1:1 need different ports"},
        {"PLAINTEXT://127.0.0.1:8090", "",
         "IGGY_KAFKA_LISTENERS=127.0.0.1:8090 and IGGY_KAFKA_IGGY_LISTEN_ADDR=127.0.0.1:8090 need different "
         "ports"},
        {"PLAINTEXT://0.0.0.0:9092", "",
         "IGGY_KAFKA_LISTENERS: PLAINTEXT listens on every address of the machine: "
         "IGGY_KAFKA_ADVERTISED_LISTENERS "
         "must name the host that clients connect to, as in PLAINTEXT://kafka.example.com:9092"},
        {"SSL://127.0.0.1:9092", "",
         "IGGY_KAFKA_LISTENERS: SSL needs a certificate: set IGGY_KAFKA_TLS_CERT_FILE"},
        {"PLAINTEXT://127.0.0.1:9092", "SSL://a:1",
         "IGGY_KAFKA_ADVERTISED_LISTENERS: IGGY_KAFKA_LISTENERS has no listener SSL"},
        {"PLAINTEXT://127.0.0.1:9092", "PLAINTEXT://0.0.0.0:1",
         "IGGY_KAFKA_ADVERTISED_LISTENERS: the address \"0.0.0.0:1\" of PLAINTEXT must be a host that "
         "clients can reach, "
         "and a port, such as kafka.example.com:9092"},
        {"", "PLAINTEXT://a:1",
         "IGGY_KAFKA_ADVERTISED_LISTENERS needs IGGY_KAFKA_LISTENERS; with IGGY_KAFKA_BIND_ADDR, set "
         "IGGY_KAFKA_ADVERTISED_HOST instead, and for another port IGGY_KAFKA_ADVERTISED_PORT"},
        {"a:SSL://127.0.0.1:1,b:SSL://127.0.0.1:2,c:SSL://127.0.0.1:3,d:SSL://127.0.0.1:4,e:SSL://"
         "127.0.0.1:5,"
         "f:SSL://127.0.0.1:6,g:SSL://127.0.0.1:7,h:SSL://127.0.0.1:8,i:SSL://127.0.0.1:9",
         "", "IGGY_KAFKA_LISTENERS has more than 8 listeners"},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        char listeners[400], advertised[400];
        snprintf(listeners, sizeof listeners, "--listeners=%s", rows[i].listeners);
        snprintf(advertised, sizeof advertised, "--advertised-listeners=%s", rows[i].advertised);
        char *options[] = {listeners, advertised, "--iggy-listen-addr=127.0.0.1:8090", NULL};
        CHECK_EQ(load(options, NULL), ST_INVALID);
        CHECK(reported(rows[i].line));
    }
}

TEST(a_certificate_that_no_listener_uses_is_warned_about) {
    char cert[300], key[300];
    snprintf(cert, sizeof cert, "--tls-cert-file=%s", "/dev/null");
    snprintf(key, sizeof key, "--tls-key-file=%s", "/dev/null");
    char *options[] = {"--listeners=PLAINTEXT://127.0.0.1:9092", cert, key, NULL};
    CHECK_EQ(load(options, NULL), ST_OK);
    config_warnings(&config, &report);
    CHECK(reported(
        "IGGY_KAFKA_TLS_CERT_FILE has no effect: IGGY_KAFKA_LISTENERS has no listener with the protocol "
        "SSL or SASL_SSL. Add one, or remove this setting together with IGGY_KAFKA_TLS_KEY_FILE"));
}

TEST(each_listener_says_whether_its_clients_log_in) {
    char *options[] = {"--listeners=PLAINTEXT://127.0.0.1:9092,SASL_PLAINTEXT://127.0.0.1:9093",
                       "--iggy-listen-addr=off", NULL};
    char *stub[] = {"--listeners=SASL_PLAINTEXT://127.0.0.1:9093", "--backend=stub", "--iggy-addr=iggy:8090",
                    NULL};
    CHECK_EQ(load(options, NULL), ST_OK);
    CHECK(!config.kafka[0].has_logins && config.kafka[1].has_logins);
    CHECK(config_has_users(&config));
    config_warnings(&config, &report);
    CHECK(reported("Kafka clients log in without TLS: their passwords can be read on the way"));
    CHECK_EQ(load(stub, NULL), ST_OK);
    CHECK(!config_has_users(&config));
    CHECK(config_has_effect(&config, CONFIG_IGGY_ADDR)); /* the server there checks the logins */
}

TEST(both_forms_of_listeners_together_are_refused) { /* */
    static const struct {
        char *entry;
        const char *line;
    } rows[] = {
        {"IGGY_KAFKA_ADVERTISED_PORT=1", "IGGY_KAFKA_LISTENERS and IGGY_KAFKA_ADVERTISED_PORT cannot be set "
                                         "together: with IGGY_KAFKA_LISTENERS, "
                                         "IGGY_KAFKA_ADVERTISED_LISTENERS has the addresses"},
        {"IGGY_KAFKA_SASL_ENABLED=false", "IGGY_KAFKA_LISTENERS and IGGY_KAFKA_SASL_ENABLED cannot be set "
                                          "together: with IGGY_KAFKA_LISTENERS, the "
                                          "protocols say where clients log in"},
    };
    char *option[] = {"--listeners=PLAINTEXT://127.0.0.1:9092", NULL};
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        char *environment[] = {"IGGY_KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:9092", rows[i].entry, NULL};
        CHECK_EQ(load(NULL, environment), ST_INVALID);
        CHECK(reported(rows[i].line));
        CHECK_EQ(load(option, environment),
                 ST_OK); /* an option replaces the environment, as that of the image */
    }
}

TEST(the_variable_listeners_replaces_the_variables_of_the_short_form) { /* */
    char *environment[] = {"IGGY_KAFKA_BIND_ADDR=0.0.0.0:9093", "IGGY_KAFKA_ADVERTISED_HOST=localhost",
                           "IGGY_KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:9092", NULL};
    CHECK_EQ(load(NULL, environment), ST_OK);
    CHECK_EQ(config.kafka_count, 1);
    CHECK_TEXT(config.kafka[0].address, "127.0.0.1:9092");
    CHECK(!config.kafka[0].advertised_host);

    config_warnings(&config, &report);
    CHECK_EQ(report.count, 0); /* these are the image's values */

    environment[0] = "IGGY_KAFKA_BIND_ADDR=0.0.0.0:9094";
    environment[1] = "IGGY_KAFKA_ADVERTISED_HOST=broker";
    CHECK_EQ(load(NULL, environment), ST_OK);
    config_warnings(&config, &report);
    CHECK(reported("IGGY_KAFKA_BIND_ADDR has no effect beside IGGY_KAFKA_LISTENERS"));
    CHECK(reported("IGGY_KAFKA_ADVERTISED_HOST has no effect beside IGGY_KAFKA_LISTENERS"));

    char *option[] = {"--bind-addr=127.0.0.1:9094", NULL};
    CHECK_EQ(load(option, environment), ST_INVALID);
    CHECK(reported("IGGY_KAFKA_LISTENERS and IGGY_KAFKA_BIND_ADDR cannot be set together: with "
                   "IGGY_KAFKA_LISTENERS, the addresses stand there"));
}

TEST(a_protocol_map_beside_the_internal_listener_must_agree_with_both_listeners) { /* */
    char *environment[] = {"IGGY_KAFKA_INTERNAL_LISTENER=kafka:19093", NULL};
    char *plain = "--listener-security-protocol-map=CONTROLLER:SSL,kafka:PLAINTEXT,INTERNAL:PLAINTEXT";
    CHECK_EQ(load((char *[]){plain, NULL}, environment), ST_OK);
    CHECK(config.kafka_count == 2 && !config.kafka[0].has_logins && !config.kafka[1].has_logins);

    char *sasl = "--listener-security-protocol-map=internal:SASL_PLAINTEXT";
    char *tls = "--listener-security-protocol-map=kafka:SSL";
    char *cert = "--tls-cert-file=/dev/null", *key = "--tls-key-file=/dev/null";
    CHECK_EQ(load((char *[]){sasl, "--sasl-enabled", NULL}, environment), ST_OK);
    CHECK_EQ(load((char *[]){tls, cert, key, NULL}, environment), ST_OK);

    CHECK(load((char *[]){plain, cert, key, NULL}, environment) != ST_OK);
    CHECK(report.count == 2 && strstr(report.lines[1], "agree with the protocol SSL,"));

    CHECK(load((char *[]){sasl, NULL}, environment) != ST_OK);
    CHECK(report.count == 2 && strstr(report.lines[1], "agree with the protocol PLAINTEXT,"));
}

TEST(the_internal_listener_follows_the_first_or_gives_way) { /* */
    char *environment[] = {"IGGY_KAFKA_INTERNAL_LISTENER=kafka:19093", NULL};
    CHECK_EQ(load((char *[]){"--bind-addr=[::1]:9000", "--advertised-port=1", "--sasl-enabled", NULL},
                  environment),
             ST_OK);
    listener_is(1, "internal", "[::1]:19093", "kafka", 19093);
    CHECK(config.kafka[1].has_logins && !config.kafka[1].has_tls);

    char *mutual[] = {"--tls-cert-file=/dev/null", "--tls-key-file=/dev/null",
                      "--tls-client-ca-file=/dev/null", "--tls-client-auth-listeners=kafka", NULL};
    CHECK_EQ(load(mutual, environment), ST_OK);
    CHECK(config.kafka[1].has_tls && config.kafka[1].asks_certificates);

    char *others[] = {"--bind-addr=127.0.0.1:19093", "--http-addr=127.0.0.1:19093",
                      "--iggy-listen-addr=127.0.0.1:19093"};
    for (size_t i = 0; i < COUNT_OF(others); i++) {
        CHECK_EQ(load((char *[]){others[i], NULL}, environment), ST_OK);
        config_warnings(&config, &report);
        CHECK(config.kafka_count == 1 &&
              reported("IGGY_KAFKA_INTERNAL_LISTENER has no effect: another listener has its port"));
    }

    char *wrong[] = {"--internal-listener=kafka", "--internal-listener=0.0.0.0:1",
                     "--internal-listener=kafka:0"};
    for (size_t i = 0; i < COUNT_OF(wrong); i++)
        CHECK_EQ(load((char *[]){wrong[i], NULL}, NULL), ST_INVALID);
    CHECK_EQ(load((char *[]){"--internal-listener=", NULL}, environment), ST_OK);
    CHECK_EQ(config.kafka_count, 1);
}

TEST(listeners_that_repeat_the_two_keep_what_they_advertise) { /* */
    static const struct {
        char *listeners, *advertised;
        const char *first_host, *second_host;
        int second_port;
    } rows[] = {
        {"--listeners=kafka:PLAINTEXT://10.0.0.5:9093,internal:PLAINTEXT://10.0.0.5:19093", NULL, "localhost",
         "kafka", 19093},
        {"--listeners=kafka:PLAINTEXT://10.0.0.5:9093,internal:PLAINTEXT://0.0.0.0:19092", NULL, "localhost",
         "kafka", 19093},
        {"--listeners=kafka:PLAINTEXT://10.0.0.5:9093,internal:PLAINTEXT://10.0.0.5:19092", NULL, "", "", 0},
        {"--listeners=kafka:PLAINTEXT://10.0.0.5:9093,internal:PLAINTEXT://10.0.0.5:19093",
         "--advertised-listeners=", "", "", 0},
    };
    char *environment[] = {"IGGY_KAFKA_INTERNAL_LISTENER=kafka:19093", "IGGY_KAFKA_ADVERTISED_HOST=localhost",
                           NULL};

    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        CHECK_EQ(load((char *[]){rows[i].listeners, rows[i].advertised, NULL}, environment), ST_OK);
        listener_is(0, "kafka", "10.0.0.5:9093", rows[i].first_host, rows[i].first_host[0] ? 9093 : 0);
        listener_is(1, "internal", config.kafka[1].address, rows[i].second_host, rows[i].second_port);
    }
}
