/* The table of the image's starts, on a container whose directories and files are described by words. */
#include "base/mem.h"
#include "config/config_impl.h"
#include "config/image/image.h"
#include "testing/test.h"

#define WORDS_MAX 40

#define NODE       "KAFKA_PROCESS_ROLES=broker,controller "
#define ZOOKEEPER  "KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092 "
#define LINKS      "IGGY_KAFKA_SERVICE_HOST=10.0.0.1 IGGY_KAFKA_UI_PORT=tcp://10.0.0.2:80 "
#define PORT       "KAFKA_LISTENERS=PLAINTEXT://:9094 "
#define SASL_PORT  "KAFKA_LISTENERS=SASL_PLAINTEXT://:9094 "
#define TLS_PORT   "KAFKA_LISTENERS=SSL://:9094 "
#define AUTHORIZER "KAFKA_AUTHORIZER_CLASS_NAME=any "
#define CERTIFIED  "IGGY_KAFKA_TLS_CERT_FILE=/dev/null IGGY_KAFKA_TLS_KEY_FILE=/dev/null "
#define CLIENT_CA  "IGGY_KAFKA_TLS_CLIENT_CA_FILE=/dev/null "
#define VOLUME     "/var/lib/kafka/data:volume"
#define MOUNTED    "/mnt/shared/config/server.properties:"
#define OPEN_FILE  MOUNTED "authorizer.class.name=any\nsuper.users=User:ANONYMOUS "
#define CHART      "IGGY_KAFKA_BACKEND=iggy CHART_IGGY_PASSWORD_FILE=/secret "

/*
 * given   variables, options, the word `backup`, "DIRECTORY:FACT,..." and "FILE:CONTENT"
 * wanted  a part of the result: "stops: MESSAGES", or "DIRECTORY PORT... MARKER; WARNINGS; VARIABLES"
 */
static const struct image_case {
    enum image_entry entry;
    const char *given, *wanted;
} cases[] = {
    /* When Kafka's variables apply. */
    {ENTRY_DEFAULT, "", "/data 9093 stays; the Kafka port is 9093"},
    {ENTRY_DEFAULT, NODE, "/data 9092 create"},
    {ENTRY_DEFAULT, NODE "/data:log,marker", "/data 9092 stays"},
    {ENTRY_DEFAULT, NODE "/data:log", "/data 9093 stays; KAFKA_* variables have no effect"},
    {ENTRY_DEFAULT, NODE "IGGY_KAFKA_THREADS=1", "/data 9093 stays"},
    {ENTRY_DEFAULT, NODE "--threads=1", "followed by its present options"},
    {ENTRY_DEFAULT, NODE "--sasl-enabled", "first give them your TLS and SASL"},
    {ENTRY_DEFAULT, NODE "--threads=1 /data:log,marker", "stops: KAFKA_* variables have no effect"},
    {ENTRY_DEFAULT, "/data:log,marker", "/data 9093 remove"},
    {ENTRY_DEFAULT, PORT "/data:log,marker", "/data 9094 stays"},
    {ENTRY_DEFAULT, PORT VOLUME ",log,marker", "/var/lib/kafka/data 9094 stays"},
    {ENTRY_DEFAULT, "KAFKA_ADVERTISED_HOST_NAME=kafka /data:log,marker", "/data 9092 stays"},
    {ENTRY_DEFAULT, PORT "--threads=1 /data:log,marker", "stops: KAFKA_* variables have no effect"},
    {ENTRY_DEFAULT, PORT, "/data 9093 stays; KAFKA_* variables have no effect"},
    {ENTRY_DEFAULT, NODE LINKS VOLUME, "/var/lib/kafka/data 9092 create"},
    {ENTRY_DEFAULT, NODE LINKS VOLUME ",log,marker", "/var/lib/kafka/data 9092 stays"},
    {ENTRY_DEFAULT, NODE "IGGY_KAFKA_PORT=9092", "stops: IGGY_KAFKA_PORT"},
    {ENTRY_NAME, NODE "/data:log,marker", "/data 9093 remove"},
    {ENTRY_PATH, NODE "/data:log,marker", "/data 9093 stays"},
    {ENTRY_RUN, "/data:log", "/data 9092 stays"},
    {ENTRY_NAME, "backup " VOLUME ",log,marker", "/var/lib/kafka/data 9092 stays"},
    {ENTRY_NAME, "backup " SASL_PORT "/data:log", "/data 9093 stays"},
    {ENTRY_NAME, "--check-ready " TLS_PORT "/data:log,marker", "/data 9093 stays"},
    {ENTRY_DEFAULT, "KAFKA_CFG_NODE_ID=1", "Bitnami's variables are not translated"},
    {ENTRY_DEFAULT, "REDPANDA_ENVIRONMENT=test", "Redpanda's settings are not translated"},

    /* Values. */
    {ENTRY_RUN, "KAFKA_NODE_ID=1 KAFKA_BROKER_ID=7", "IGGY_KAFKA_NODE_ID=1"},
    {ENTRY_RUN, "KAFKA_LOG_RETENTION_HOURS=2 KAFKA_LOG_RETENTION_MS=5", "IGGY_KAFKA_RETENTION_MS=5"},
    {ENTRY_RUN, "KAFKA_LOG_ROLL_HOURS=2\r", "IGGY_KAFKA_SEGMENT_MS=2h"},
    {ENTRY_RUN, "KAFKA_CONNECTIONS_MAX_IDLE_MS=5000", "IGGY_KAFKA_IDLE_TIMEOUT_SECS=5000ms"},
    {ENTRY_RUN, "KAFKA_CONNECTIONS_MAX_IDLE_MS=5000 /data:log", "no effect: KAFKA_CONNECTIONS_MAX_IDLE_MS"},
    {ENTRY_DEFAULT, NODE ZOOKEEPER, "no effect: KAFKA_ZOOKEEPER_CONNECT;"},
    {ENTRY_RUN, PORT "KAFKA_PORT=9094 KAFKA_X=1", "no effect: KAFKA_X;"},
    {ENTRY_RUN, PORT "KAFKA_PORT=94", "no effect: KAFKA_PORT;"},
    {ENTRY_RUN, NODE, "no effect: KAFKA_PROCESS_ROLES;"},
    {ENTRY_RUN, PORT "IGGY_KAFKA_LISTENERS=PLAINTEXT://:1", "no effect: KAFKA_LISTENERS;"},
    {ENTRY_RUN, PORT "IGGY_KAFKA_LISTENERS=", "/data 9093 create; the empty IGGY_KAFKA_LISTENERS"},
    {ENTRY_RUN, "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:1 IGGY_KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://b:2",
     "/data 1 create"},

    /* The directory. */
    {ENTRY_DEFAULT, NODE VOLUME ",closed", "cannot read /var/lib/kafka/data, which may have the log"},
    {ENTRY_DEFAULT, VOLUME ",closed", "cannot read /var/lib/kafka/data"},
    {ENTRY_NAME, VOLUME ",closed /data:named", "cannot read /var/lib/kafka/data"},
    {ENTRY_RUN, VOLUME " /data:closed", "cannot read /data"},
    {ENTRY_RUN, "KAFKA_LOG_DIRS=/a,/b /a:volume /b:volume,closed", "cannot read /b"},
    {ENTRY_RUN, VOLUME ",closed /data:log,marker", "/data 9092 stays"},
    {ENTRY_RUN, VOLUME ",closed --data-dir=/own", "/own 9092 stays"},
    {ENTRY_RUN, VOLUME ",closed --backend=stub", "/data 9092 stays"},
    {ENTRY_DEFAULT, NODE VOLUME, "/var/lib/kafka/data 9092 create"},
    {ENTRY_DEFAULT, NODE VOLUME " /data:named", "/data 9092 create; the log is in /data"},
    {ENTRY_DEFAULT, NODE VOLUME ",foreign", "/data 9092 create; the log is in /data, because user"},
    {ENTRY_DEFAULT, NODE "KAFKA_LOG_DIRS=/a,/b /b:volume,foreign", "stops: user"},
    {ENTRY_DEFAULT, NODE VOLUME ",kafka", "stops: /var/lib/kafka/data has the files of Apache Kafka"},
    {ENTRY_DEFAULT, VOLUME ",log,marker", "stops: a new log in /data would hide"},
    {ENTRY_DEFAULT, "IGGY_KAFKA_IGGY_ADDR= " VOLUME ",log", "stops: a new log in /data would hide"},
    {ENTRY_RUN, "IGGY_KAFKA_IGGY_ADDR= " VOLUME, "/var/lib/kafka/data 9092 create"},
    {ENTRY_RUN, "IGGY_KAFKA_IGGY_ADDR= /data:log " VOLUME, "/data 9092 stays"},
    {ENTRY_RUN, "--backend=stub " VOLUME ",kafka", "/data 9092 stays"},

    /* Clusters. */
    {ENTRY_DEFAULT, ZOOKEEPER "KAFKA_BROKER_ID=1", "/data 29092 create"},
    {ENTRY_DEFAULT, ZOOKEEPER "/data:log", "/data 9093 stays"},
    {ENTRY_DEFAULT, "KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181", "/data 9093 stays"},
    {ENTRY_DEFAULT, "KAFKA_ZOOKEEPER_CONNECT=a:1,b:1 KAFKA_ADVERTISED_HOST_NAME=kafka",
     "=PLAINTEXT://kafka:9092"},
    {ENTRY_DEFAULT, ZOOKEEPER "KAFKA_BROKER_ID=2", "stops: KAFKA_BROKER_ID above 1"},
    {ENTRY_DEFAULT, ZOOKEEPER "KAFKA_BROKER_ID=2 /data:log,marker", "/data 29092 stays"},
    {ENTRY_RUN, ZOOKEEPER "KAFKA_BROKER_ID=2", "/data 29092 create; this broker shares no records"},
    {ENTRY_CONFLUENT, "KAFKA_ZOOKEEPER_CONNECT=localhost:2181 KAFKA_BROKER_ID=2", "/data 9092 create"},
    {ENTRY_DEFAULT, NODE "KAFKA_DEFAULT_REPLICATION_FACTOR=3", "stops: KAFKA_DEFAULT_REPLICATION_FACTOR"},
    {ENTRY_RUN, "KAFKA_DEFAULT_REPLICATION_FACTOR=3", "create; this broker shares no records"},
    {ENTRY_RUN, "KAFKA_PROCESS_ROLES=broker", "create; this broker shares no records"},
    {ENTRY_RUN, "KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:1", "stops: KAFKA_CONTROLLER_QUORUM_VOTERS"},

    /* Protection. */
    {ENTRY_DEFAULT, NODE SASL_PORT "--check-config", "/data 9094+sasl stays"},
    {ENTRY_DEFAULT, NODE SASL_PORT "--check-config --threads=1", "stops: a KAFKA_* variable asks for SASL"},
    {ENTRY_DEFAULT, NODE SASL_PORT "--check-config --threads=1 /data:log,marker", "/data 9094+sasl stays"},
    {ENTRY_RUN, CERTIFIED "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT", "stops:"},
    {ENTRY_RUN, CERTIFIED CLIENT_CA "KAFKA_LISTENERS=PLAINTEXT://:1", "stops: IGGY_KAFKA_TLS_CLIENT_CA_FILE"},
    {ENTRY_RUN, "/bitnami/kafka/config/server.properties:closed", "/data 9092 create"},
    {ENTRY_RUN, MOUNTED "closed", "stops: a mounted file is unreadable"},
    {ENTRY_RUN, MOUNTED "log.dirs=C:\\users", "/data 9092 create"},
    {ENTRY_DEFAULT, NODE SASL_PORT, "/data 9094+sasl create"},
    {ENTRY_DEFAULT, NODE TLS_PORT, "also set the container's command"},
    {ENTRY_DEFAULT, NODE TLS_PORT CERTIFIED, "/data 9093+tls stays"},
    {ENTRY_DEFAULT, NODE TLS_PORT "--threads=1", "stops: a KAFKA_* variable asks for TLS"},
    {ENTRY_DEFAULT, NODE SASL_PORT "--sasl-enabled", "/data 9093+sasl stays"},
    {ENTRY_DEFAULT, NODE SASL_PORT "--listeners=PLAINTEXT://:1",
     "/data 1 stays; a listener has less protection"},
    {ENTRY_RUN, "KAFKA_LISTENERS=PLAINTEXT://:1,SASL_PLAINTEXT://:2", "/data 1 2+sasl create"},
    {ENTRY_RUN, "KAFKA_LISTENERS=PLAINTEXT://:1,SSL://:2 KAFKA_CONTROLLER_LISTENER_NAMES=ssl",
     "/data 1 create"},
    {ENTRY_NAME, "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,SSL:SSL", "/data 9093 stays"},
    {ENTRY_NAME, "KAFKA_SECURITY_PROTOCOL=SASL_SSL KAFKA_SASL_MECHANISM=PLAIN", "/data 9093 stays"},
    {ENTRY_RUN, SASL_PORT "IGGY_KAFKA_LISTENERS=", "Remove each empty IGGY_KAFKA_* variable"},
    {ENTRY_RUN, AUTHORIZER SASL_PORT, "/data 9094+sasl create"},
    {ENTRY_RUN, AUTHORIZER "KAFKA_SUPER_USERS=User:a;User:ANONYMOUS", "/data 9092 create"},
    {ENTRY_RUN, AUTHORIZER TLS_PORT CERTIFIED CLIENT_CA, "stops: KAFKA_AUTHORIZER_CLASS_NAME asks for ACLs"},
    {ENTRY_RUN, AUTHORIZER TLS_PORT CERTIFIED CLIENT_CA "--tls-principal-mapping-rules=DEFAULT",
     "9094+tls+mtls create"},
    {ENTRY_RUN, MOUNTED "#listeners=SSL://:1\nnum.partitions=2",
     "/data 9092 create; a mounted file has no effect"},
    {ENTRY_RUN, SASL_PORT MOUNTED "listeners=SASL_PLAINTEXT://:9094", "/data 9094+sasl create"},
    {ENTRY_RUN, OPEN_FILE, "/data 9092 create"},
    {ENTRY_RUN, "KAFKA_SUPER_USERS=User:ANONYMOUS " MOUNTED "authorizer.class.name=any", "/data 9092 create"},
    {ENTRY_DEFAULT, NODE MOUNTED "num.partitions=2",
     "stops: /mnt/shared/config/server.properties is not read"},

    /* The chart. Its file does not exist for config_load, whose error shows that the file was chosen. */
    {ENTRY_DEFAULT, CHART "/secret:same IGGY_KAFKA_IGGY_PASSWORD=same",
     "stops: IGGY_KAFKA_IGGY_PASSWORD_FILE"},
    {ENTRY_DEFAULT, CHART "/secret:vault IGGY_KAFKA_IGGY_PASSWORD=injected",
     "IGGY_KAFKA_IGGY_PASSWORD=injected"},
    {ENTRY_NAME, CHART "backup /secret:new IGGY_KAFKA_IGGY_PASSWORD=old",
     "stops: IGGY_KAFKA_IGGY_PASSWORD_FILE"},
    {ENTRY_DEFAULT, "CHART_POD_IPS=fd00::1", "IGGY_KAFKA_BIND_ADDR=[::]:9093"},
    {ENTRY_DEFAULT, "CHART_POD_IPS=fd00::1 IGGY_KAFKA_LISTENERS=PLAINTEXT://10.0.0.0:1", "//10.0.0.0:1"},
};

/* ---- the container ---- */

static char *places[WORDS_MAX];

static const char *facts_of(const char *path) {
    for (char **each = places; *each; each++)
        if (str_equal(str_of(path), (struct str){*each, (int32_t)strcspn(*each, ":")}))
            return strchr(*each, ':') + 1;
    return "";
}

static struct image_directory fake_directory(const char *path) {
    const char *facts = facts_of(path);
    const bool is_data = strcmp(path, "/data") == 0;
    return (struct image_directory){.path = path,
                                    .has_log = strstr(facts, "log"),
                                    .has_marker = strstr(facts, "marker"),
                                    .has_kafka_files = strstr(facts, "kafka"),
                                    .is_mount_point = is_data || strstr(facts, "volume"),
                                    .is_anonymous = is_data && !strstr(facts, "named"),
                                    .is_closed = strstr(facts, "closed"),
                                    .is_writable = !strstr(facts, "foreign") && !strstr(facts, "closed"),
                                    .is_on_volume = strstr(facts, "volume")};
}

static enum status fake_read(const char *path, char **out) {
    const char *content = facts_of(path);
    if (strcmp(content, "closed") == 0)
        return ST_DENIED;
    if (!content[0] || strcmp(content, "unreadable") == 0)
        return content[0] ? ST_INVALID : ST_NOT_FOUND;

    *out = mem_text(str_of(content));
    return *out ? ST_OK : ST_NO_MEMORY;
}

static bool fake_is_own_host(const char *host) {
    return strcmp(host, "localhost") == 0;
}

static void print_lines(FILE *to, const struct config_report *report) {
    for (int i = 0; i < report->count && i < CONFIG_REPORT_MAX; i++)
        (void)fprintf(to, " %s;", report->lines[i]);
}

static void print_start(FILE *to, const struct config *config, const struct image_plan *plan) {
    static const char *const markers[] = {"stays", "create", "remove"};
    (void)fputs(config->data_dir, to);
    for (const struct config_listener *l = config->kafka; l < config->kafka + config->kafka_count; l++)
        (void)fprintf(to, " %d%s%s%s", address_parse(l->address).port, l->has_tls ? "+tls" : "",
                      l->has_logins ? "+sasl" : "", l->asks_certificates ? "+mtls" : "");

    (void)fprintf(to, " %s;", markers[plan->marker]);
    struct config_report warnings = plan->warnings;
    config_warn_of_kafka(config, plan->environment, &warnings);
    print_lines(to, &warnings);
    for (char **entry = plan->environment; *entry; entry++)
        (void)fprintf(to, " %s", *entry);
}

/* The result is valid until the next call. */
static const char *decide(enum image_entry entry, const char *given) {
    static const struct image_system system = {fake_directory, fake_read, fake_is_own_host};
    static char result[8192], text[1024];
    char *argv[WORDS_MAX] = {"gateway"}, *environment[WORDS_MAX] = {0};
    char **option = argv + 1, **variable = environment, **place = places;
    struct image_call call = {.entry = entry, .argv = argv, .environment = environment, .system = &system};

    (void)snprintf(text, sizeof text,
                   "IGGY_KAFKA_DATA_DIR=/data IGGY_KAFKA_BIND_ADDR=0.0.0.0:9093 "
                   "IGGY_KAFKA_ADVERTISED_HOST=localhost IGGY_KAFKA_HTTP_ADDR=0.0.0.0:9096 %s",
                   given);
    for (char *rest = text, *word; (word = strsep(&rest, " "));) {
        if (word[0] == '/')
            *place++ = word;
        else if (word[0] == '-')
            *option++ = word;
        else if (strchr(word, '='))
            *variable++ = word;
        else
            call.has_command |= word[0] != '\0';
    }
    *place = NULL;

    struct image_plan plan;
    struct config config = {0};
    struct config_report report;
    FILE *to = fmemopen(result, sizeof result, "w");
    CHECK(to);
    if (image_decide(&call, &plan, &config, &report)) {
        (void)fputs("stops:", to);
        print_lines(to, &report);
    } else {
        print_start(to, &config, &plan);
    }

    (void)fclose(to);
    config_release(&config);
    arena_release(&plan.arena);
    return result;
}

TEST(each_start_of_the_image_has_the_result_of_its_row) {
    int wrong_count = 0;
    for (const struct image_case *row = cases; row < cases + COUNT_OF(cases); row++) {
        const char *result = decide(row->entry, row->given);
        if (!strstr(result, row->wanted)) {
            print_error("entry %d with %s\n  wanted: %s\n  found:  %s\n", row->entry, row->given, row->wanted,
                        result);
            wrong_count++;
        }
    }
    CHECK_EQ(wrong_count, 0);
}

/* Whether a warning in the result says that the variable of the word "NAME=value" has no effect. */
static bool is_called_ineffective(const char *result, struct str word) {
    if (!str_begins_with(word, STR("KAFKA_")))
        return false;
    if (strstr(result, "KAFKA_* variables have no effect"))
        return true;

    char name[CONFIG_NAME_BYTES];
    (void)snprintf(name, sizeof name, " %.*s", (int)strcspn(word.ptr, "="), word.ptr);
    for (struct str rest = str_of(result), line; str_next_part(&rest, ';', &line);) {
        const char *found = memmem(line.ptr, (size_t)line.len, name, strlen(name));
        if (found && strchr(" ;", found[strlen(name)]) && memmem(line.ptr, (size_t)line.len, "no effect", 9))
            return true;
    }
    return false;
}

/* Returns whether the start serves, and has such variables. */
static bool check_without_ineffective(enum image_entry entry, const char *given) {
    char first[8192], kept[1024] = "";
    bool has_removed = false;
    (void)snprintf(first, sizeof first, "%s", decide(entry, given));
    if (str_begins_with(str_of(first), STR("stops:")))
        return false;

    for (struct str rest = str_of(given), word; str_next_part(&rest, ' ', &word);) {
        if (is_called_ineffective(first, word))
            has_removed = true;
        else
            (void)snprintf(kept + strlen(kept), sizeof kept - strlen(kept), "%.*s ", word.len, word.ptr);
    }

    /* The directory, the ports, their protection and the marker. */
    if (has_removed && strncmp(first, decide(entry, kept), strcspn(first, ";") + 1) != 0)
        fail_msg("entry %d with %s: %s\nwith %s: %s", entry, given, first, kept, decide(entry, kept));
    return has_removed;
}

TEST(the_variables_that_a_start_calls_ineffective_can_be_removed) {
    int checked_count = 0;
    for (const struct image_case *row = cases; row < cases + COUNT_OF(cases); row++)
        checked_count += check_without_ineffective(row->entry, row->given);
    CHECK(checked_count > 0);
}

TEST_COSTLY(ineffective_variables_can_be_removed_with_each_entry_and_log) {
    static const char *const logs[] = {"", "/data:log", "/data:log,marker", (VOLUME ",log,marker")};

    for (size_t i = 0; i < COUNT_OF(cases) * COUNT_OF(logs); i++) {
        char given[512];
        (void)snprintf(given, sizeof given, "%s %s", cases[i / COUNT_OF(logs)].given,
                       logs[i % COUNT_OF(logs)]);
        for (enum image_entry entry = ENTRY_DEFAULT; entry <= ENTRY_RUN; entry++)
            check_without_ineffective(entry, given);
    }
}

static void check_is_closed(enum image_entry entry, const char *given) {
    const char *result = decide(entry, given);
    if (!strstr(result, "stops:") && !strstr(result, "+sasl") && !strstr(result, "+mtls"))
        fail_msg("entry %d with %s: %s", entry, given, result);
}

TEST_COSTLY(no_start_of_the_image_drops_a_protection) {
    static const char *const asked[] = {
        SASL_PORT,
        "\xef\xbb\xbfKAFKA_LISTENERS=\"sasl_ssl://:9094\"\r",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SASL_PLAINTEXT",
        "KAFKA_ADVERTISED_LISTENERS=A://kafka:1 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=B:SSL,\na:\tSASL_SSL",
        (TLS_PORT "KAFKA_SSL_CLIENT_AUTH=required"),
        "KAFKA_LISTENERS=A_B:SSL://:1 KAFKA_LISTENER_NAME_A__B_SSL_CLIENT_AUTH=REQUIRED",
        (AUTHORIZER "KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND=true"),
        "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:9092",
        "KAFKA_CFG_LISTENERS=SSL://:9092 KAFKA_TLS_CLIENT_AUTH=required",
        (MOUNTED "listeners:CONTROLLER://:1,\\\r\n\tSASL_SSL\\://\\:2"),
        (MOUNTED "listener.security.protocol.map=PLAINTEXT:SASL_SSL KAFKA_LISTENERS=PLAINTEXT://:1"),
        (MOUNTED "unreadable"),
        (OPEN_FILE "KAFKA_SUPER_USERS=User:admin"),
        (OPEN_FILE "KAFKA_SUPER_USERS="),
        (MOUNTED "listeners=A://:1\nlistener.security.protocol.map=A:PLAINTEXT "
                 "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,A:SASL_PLAINTEXT"),
        "/etc/kafka/server.properties:authorizer.class.name=any",
    };
    static const char *const own[] = {"",
                                      NODE,
                                      (NODE CERTIFIED),
                                      "--root-password=secret",
                                      "IGGY_KAFKA_LISTENERS=",
                                      "--backend=stub",
                                      "--bind-addr=0.0.0.0:1",
                                      "--for-tests"};
    static const char *const logs[] = {"", "/data:log", "/data:log,marker", (VOLUME ",log")};

    for (size_t i = 0; i < COUNT_OF(asked) * COUNT_OF(own) * COUNT_OF(logs); i++) {
        char given[512];
        (void)snprintf(given, sizeof given, "%s %s %s", asked[i % COUNT_OF(asked)],
                       own[i / COUNT_OF(asked) % COUNT_OF(own)], logs[i / COUNT_OF(asked) / COUNT_OF(own)]);
        for (enum image_entry entry = ENTRY_PATH; entry <= ENTRY_RUN; entry++)
            check_is_closed(entry, given);
    }
}

TEST_OOM_COSTLY(a_lack_of_memory_opens_no_listener_of_the_image) {
    check_is_closed(ENTRY_DEFAULT, NODE SASL_PORT VOLUME);
    check_is_closed(ENTRY_RUN, MOUNTED "listeners=SASL_PLAINTEXT://:1");
}
