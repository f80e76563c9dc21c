/* Settings as people type them. */
#include <unistd.h>

#include "config/config_impl.h"
#include "config/text.h"
#include "testing/test.h"

#define BOM "\xef\xbb\xbf"

static struct config config;
static struct config_report report;

/* A text that begins with a capital is a variable without its prefix, any other text an argument. */
static enum status load(const char *const *texts) {
    static char copies[6][300];
    char *argv[8] = {"gateway"}, *environment[8] = {"HOME=/people/ann"};
    int argc = 1, count = 1;

    for (int i = 0; texts[i]; i++) {
        const bool is_variable = texts[i][0] >= 'A' && texts[i][0] <= 'Z';
        snprintf(copies[i], sizeof copies[i], "%s%s", is_variable ? CONFIG_PREFIX : "", texts[i]);
        *(is_variable ? &environment[count++] : &argv[argc++]) = copies[i];
    }

    config_release(&config);
    enum status st = config_load(argv, environment, &config, &report);
    if (!st)
        config_warnings(&config, &report);
    return st;
}
#define LOAD(...) load((const char *[]){__VA_ARGS__, NULL})

static bool mentions(const char *part) {
    for (int i = 0; i < report.count && i < CONFIG_REPORT_MAX; i++)
        if (strstr(report.lines[i], part))
            return true;
    return false;
}

TEST_COSTLY(every_default_can_have_quotes_blanks_and_line_ends_unless_it_is_strict) {
    static const char *const around[][3] = {
        {"", "\r", "line end"},      {"", "\n", "line end"},
        {" ", "\t", "blank"},        {"\"", "\"", "quotes"},
        {"'", "' \r\n", "line end"}, {BOM, "", "byte order mark"},
        {"", "\xc2\xa0", "space"},   {"\xe2\x80\x9c", "\xe2\x80\x9d", "quotes"}};

    for (int v = 0; v < CONFIG_COUNT; v++) {
        const struct variable *each = &config_variables[v];
        const char *clean = v == CONFIG_TLS_CLIENT_AUTH ? "none" : each->type.default_text;
        const bool is_strict = v == CONFIG_SASL_ENABLED || v == CONFIG_IGGY_TLS_ENABLED;

        for (size_t i = 0; clean && i < COUNT_OF(around); i++) {
            char entry[200];
            snprintf(entry, sizeof entry, "%s=%s%s%s", each->name, around[i][0], clean, around[i][1]);
            CHECK_EQ(LOAD("BACKEND=embedded", entry), is_strict ? ST_INVALID : ST_OK);
            CHECK(is_strict ? mentions(around[i][2]) : strcmp(config.texts[v], clean) == 0);
        }
    }
}

TEST(numbers_times_and_sizes_have_their_exact_values) {
    static const struct {
        const char *entry;
        const int64_t *field;
        int64_t value;
    } rows[] = {
        {"RETENTION_MS=7d", &config.retention_ms, 604800000},
        {"RETENTION_MS=604_800_000", &config.retention_ms, 604800000},
        {"RETENTION_MS=6.048e+08", &config.retention_ms, 604800000},
        {"RETENTION_MS=1.5 h", &config.retention_ms, 5400000},
        {"RETENTION_MS=9223372036854775807", &config.retention_ms, INT64_MAX},
        {"TOPIC_RETENTION_MS=30s\r", &config.retention_ms, 30000},
        {"IDLE_TIMEOUT_SECS=5m", &config.idle_timeout_secs, 300},
        {"IDLE_TIMEOUT_SECS=2000ms", &config.idle_timeout_secs, 2},
        {"OFFSETS_RETENTION_MINUTES=2d", &config.offsets_retention_minutes, 2880},
        {"FSYNC=Interval:5s", &config.fsync.interval_ms, 5000},
        {"RETENTION_BYTES=1Gi", &config.retention_bytes, 1073741824},
        {"RETENTION_BYTES=1 gb", &config.retention_bytes, 1000000000},
        {"RETENTION_BYTES=1.5GB", &config.retention_bytes, 1500000000},
        {"RETENTION_BYTES=-9223372036854775808", &config.retention_bytes, -1},
        {"RETENTION_MS=-2h", &config.retention_ms, -1},
        {"IDLE_TIMEOUT_SECS=-1ms", &config.idle_timeout_secs, INT32_MAX},
        {"MAX_CONNECTIONS= 010", &config.max_connections, 10},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        CHECK_EQ(LOAD(rows[i].entry), ST_OK);
        CHECK_EQ(*rows[i].field, rows[i].value);
    }
}

TEST(texts_and_addresses_have_their_clean_values) {
    static const struct {
        const char *entry, *const *field, *value;
    } rows[] = {
        {"DATA_DIR=~/data", &config.data_dir, "/people/ann/data"},
        {"ADVERTISED_HOST=\"kafka.test\"\r", &config.advertised_host, "kafka.test"},
        {"BIND_ADDR=localhost:9092", &config.kafka[0].address, "127.0.0.1:9092"},
        {"BIND_ADDR=LocalHost:9092", &config.kafka[0].advertised_host, "localhost"},
        {"LISTENERS=PLAINTEXT://localhost:9092", &config.kafka[0].address, "127.0.0.1:9092"},
        {"LISTENERS=PLAINTEXT://localhost:9092", &config.kafka[0].advertised_host, "localhost"},
        {"LISTENERS=PLAINTEXT://0x7f000001:9092", &config.kafka[0].address, "127.0.0.1:9092"}, /* no DNS */
        {"HTTP_ADDR=:8080", &config.http_addr, "0.0.0.0:8080"},
        {"HTTP_ADDR=OFF", &config.http_addr, "off"},
        {"ROOT_PASSWORD=Two Words\r", &config.root_password, "Two Words"},
        {"ROOT_PASSWORD='\"meant\" '", &config.root_password, "\"meant\" "},
        {"ROOT_PASSWORD='a'b'", &config.root_password, "'a'b'"},
        {"ROOT_PASSWORD=ab ", &config.root_password, "ab "},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        CHECK_EQ(LOAD(rows[i].entry), ST_OK);
        CHECK_TEXT(*rows[i].field, rows[i].value);
    }
}

TEST(words_can_have_any_case) {
    static const char *const switches[] = {"FALSE", "True", "0", "1", "No", "yes", "off", "ON"};
    for (size_t i = 0; i < COUNT_OF(switches); i++) {
        char entry[64];
        snprintf(entry, sizeof entry, "AUTO_CREATE_TOPICS=%s", switches[i]);
        CHECK_EQ(LOAD(entry), ST_OK);
        CHECK_EQ(config.auto_create_topics, i % 2);
    }

    CHECK_EQ(LOAD("LOG_LEVEL=WARN", "THREADS=Auto", "COORDINATOR_LOG=False\r", "BROKERS='1@a:1'"), ST_OK);
    CHECK_EQ(config.log_level, 2);
}

TEST(a_doubtful_value_is_refused_with_its_cause) {
    static const char *const rows[][3] = {
        {"whole number", "RETENTION_MS=1.000"},
        {"whole number", "RETENTION_MS=1,000"},
        {"whole number", "RETENTION_MS=9223372036854775808"},
        {"whole number", "RETENTION_MS=9e18d"},
        {"whole number", "MAX_CONNECTIONS=5s"},
        {"ms, s, m, h or d", "RETENTION_MS=1M"},
        {"ms, s, m, h or d", "READ_TIMEOUT_SECS=1500ms"},
        {"such as 64MiB", "RETENTION_BYTES=1G"},
        {"must be a host", "ADVERTISED_HOST=a.test,b.test"},
        {"must be a host", "ADVERTISED_HOST=${HOSTNAME}"},
        {"variable", "DATA_DIR=$HOME/data"},
        {"comment", "DATA_DIR=data # the log"},
        {"quote", "DATA_DIR=\"data"},
        {"only as ~/", "DATA_DIR=~ann/data"},
        {"true or false", "IGGY_TLS_ENABLED=yes"},
        {"ADVERTISED_HOST", "BIND_ADDR=:9092"},
        {"directory", "--config=."},
        {"directory", "ROOT_PASSWORD_FILE=."},
        {"directory", "TLS_CERT_FILE=."},
        {"directory", "TOPIC_MAP_PATH=.", "BACKEND=iggy"},
        {"larger than", "--config=/dev/zero"},
        {"PLAINTEXT of", "--listeners=PLAINTEXT://:1", "SASL_ENABLED=true"},
        {"b of", "--listeners=SASL_PLAINTEXT://:1,b:PLAINTEXT://:2", "SASL_ENABLED=true"},
        {"for clients", "LISTENERS=CONTROLLER://:1"},
        {"needs IGGY_KAFKA_LISTENERS", "LISTENER_SECURITY_PROTOCOL_MAP=A:SSL"},
        {"one protocol", "LISTENERS=A://:1", "LISTENER_SECURITY_PROTOCOL_MAP=A:SSL,A:PLAINTEXT"},
        {"one protocol", "LISTENERS=A:PLAINTEXT://:1", "LISTENER_SECURITY_PROTOCOL_MAP=A:SSL"},
        {"one protocol", "LISTENERS=PLAINTEXT://:1", "LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT=SSL"},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        CHECK_EQ(LOAD(rows[i][1], rows[i][2]), ST_INVALID);
        CHECK(mentions(rows[i][0]));
    }
}

TEST(an_empty_file_and_a_password_in_latin_1_are_warned_about) {
    CHECK_EQ(LOAD("--config=/dev/null", "ROOT_PASSWORD=gr\xfcn"), ST_OK);
    CHECK(mentions("/dev/null has no settings"));
    CHECK(mentions("ROOT_PASSWORD is not UTF-8"));
}

TEST(listeners_with_logins_agree_with_sasl_enabled) {
    CHECK_EQ(LOAD("--listeners=SASL_PLAINTEXT://:1", "SASL_ENABLED=true"), ST_OK);
    CHECK(config.kafka[0].has_logins);
}

TEST(the_listeners_of_a_compose_file_for_kafka_keep_their_names) {
    char machine[256] = "";
    CHECK_EQ(gethostname(machine, sizeof machine - 1), 0);
    CHECK_EQ(LOAD("LISTENERS=INTERNAL://:9092,CONTROLLER://:9093,EXTERNAL://0.0.0.0:9094",
                  "ADVERTISED_LISTENERS=EXTERNAL://kafka.test:443,CONTROLLER://kafka.test:9093",
                  "LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT, "
                  "internal:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT"),
             ST_OK);

    CHECK_EQ(config.kafka_count, 2);
    CHECK(mentions("CONTROLLER is not opened"));
    CHECK_TEXT(config.kafka[0].name, "INTERNAL");
    CHECK_TEXT(config.kafka[0].address, "0.0.0.0:9092");
    CHECK_TEXT(config.kafka[0].advertised_host, machine);
    CHECK_TEXT(config.kafka[1].name, "EXTERNAL");
    CHECK_TEXT(config.kafka[1].advertised_host, "kafka.test");
    CHECK(!config.kafka[0].has_logins && config.kafka[1].has_logins);
}

TEST(the_settings_of_logins_are_checked_for_a_listener_of_the_map) {
    CHECK_EQ(LOAD("LISTENERS=A://:1", "LISTENER_SECURITY_PROTOCOL_MAP=A:SASL_PLAINTEXT", "GROUP_OWNERS=x"),
             ST_INVALID);
    CHECK(mentions("GROUP_OWNERS"));
}

TEST(only_the_default_http_address_yields_its_port) {
    static const char *const others[] = {"BIND_ADDR=127.0.0.1:9096", "LISTENERS=PLAINTEXT://:9096",
                                         "IGGY_LISTEN_ADDR=localhost:9096"};
    for (size_t i = 0; i < COUNT_OF(others); i++) {
        CHECK_EQ(LOAD(others[i]), ST_OK);
        CHECK_TEXT(config.http_addr, "off");
        CHECK(mentions("metrics are off"));
        CHECK_EQ(LOAD(others[i], "HTTP_ADDR=127.0.0.1:9096"), ST_INVALID);
    }
}

TEST(a_byte_order_mark_does_not_hide_the_first_variable) {
    char *argv[] = {"gateway", NULL}, *environment[] = {BOM "IGGY_KAFKA_SASL_ENABLED=true", NULL};
    config_release(&config);
    CHECK_EQ(config_load(argv, environment, &config, &report), ST_OK);
    CHECK(config.sasl_enabled);
}

TEST(a_mistake_beside_a_password_does_not_show_the_password) {
    static const char *const rows[][3] = {
        {"--root-pasword", "coffee"},
        {"--root-password", "two", "coffee"},
        {"--root-password coffee"},
        {"--root-password", "--coffee"},
        {"-root-password=coffee"},
        {"-p", "coffee"},
        {"BACKEND=iggy", "IGGY_ADDR=iggy://ann:coffee@iggy.test:8090"},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        CHECK_EQ(LOAD(rows[i][0], rows[i][1], rows[i][2]), ST_INVALID);
        CHECK(!mentions("coffee"));
    }
}

TEST(the_size_that_must_equal_iggys_is_read_as_iggy_reads_it) {
    CHECK_EQ(LOAD("BACKEND=iggy", "IGGY_PASSWORD=x", "IGGY_MAX_MESSAGE_SIZE=64M"), ST_OK);
    CHECK_EQ(config.iggy_max_message_size, 64000000);
    CHECK_EQ(LOAD("BACKEND=iggy", "IGGY_PASSWORD=x", "IGGY_MAX_MESSAGE_SIZE=64 MiB"), ST_OK);
    CHECK_EQ(config.iggy_max_message_size, 64 << 20);

    CHECK_EQ(LOAD("BACKEND=iggy", "IGGY_PASSWORD=x", "IGGY_MAX_MESSAGE_SIZE=64X"), ST_INVALID);
    CHECK_EQ(LOAD("MAX_FRAME_SIZE=64M"), ST_INVALID);
}
