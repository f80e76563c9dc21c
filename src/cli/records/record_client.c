#include "cli/records/record_client.h"

#include <unistd.h>

#include "cli/client/option_values.h"
#include "properties/syntax.h"

#define LOOK_UP_MS     2000
#define SIGNALED_CODE  128
#define TIMEOUT_MS_MAX 3000000

volatile sig_atomic_t record_stop_signal, record_stop_is_overdue;

/* ---- properties ---- */

enum {
    OF_PRODUCER = 1 << RD_KAFKA_PRODUCER,
    OF_CONSUMER = 1 << RD_KAFKA_CONSUMER,
    OF_BOTH = OF_PRODUCER | OF_CONSUMER,
    IN_FILE = 1 << 2, /* The other keys of a client file tune an application, and are ignored. */
};

/* Java's properties, except those of the connection. The other command's properties have no effect. */
static const struct client_key {
    const char *name;
    const char *library_name; /* NULL: the command itself reads the value */
    int use;
} client_keys[] = {
    {"acks", "acks", OF_PRODUCER | IN_FILE},
    {"batch.size", NULL, OF_PRODUCER},
    {"buffer.memory", NULL, OF_PRODUCER},
    {"compression.type", "compression.type", OF_PRODUCER | IN_FILE},
    {"delivery.timeout.ms", "message.timeout.ms", OF_PRODUCER},
    {"enable.idempotence", NULL, OF_PRODUCER},
    {"linger.ms", "linger.ms", OF_PRODUCER},
    {"max.block.ms", NULL, OF_PRODUCER},
    {"max.in.flight.requests.per.connection", NULL, OF_PRODUCER},
    {"max.request.size", "message.max.bytes", OF_PRODUCER | IN_FILE},
    {"request.timeout.ms", "request.timeout.ms", OF_PRODUCER},
    {"retries", "retries", OF_PRODUCER},

    {"allow.auto.create.topics", "allow.auto.create.topics", OF_CONSUMER | IN_FILE},
    {"auto.commit.interval.ms", NULL, OF_CONSUMER},
    {"auto.offset.reset", NULL, OF_CONSUMER | IN_FILE},
    {"enable.auto.commit", NULL, OF_CONSUMER | IN_FILE},
    {"exclude.internal.topics", NULL, OF_CONSUMER},
    {"fetch.max.bytes", "fetch.max.bytes", OF_CONSUMER},
    {"fetch.max.wait.ms", "fetch.wait.max.ms", OF_CONSUMER},
    {"fetch.min.bytes", "fetch.min.bytes", OF_CONSUMER},
    {"group.id", "group.id", OF_CONSUMER}, /* an application's file must not move its offsets */
    {"heartbeat.interval.ms", "heartbeat.interval.ms", OF_CONSUMER},
    {"isolation.level", "isolation.level", OF_CONSUMER | IN_FILE},
    {"max.partition.fetch.bytes", "max.partition.fetch.bytes", OF_CONSUMER},
    {"max.poll.interval.ms", "max.poll.interval.ms", OF_CONSUMER},
    {"max.poll.records", NULL, OF_CONSUMER}, /* each poll returns one record, which keeps every limit */
    {"session.timeout.ms", "session.timeout.ms", OF_CONSUMER},

    {"client.rack", "client.rack", OF_BOTH},
    {"metadata.max.age.ms", "topic.metadata.refresh.interval.ms", OF_BOTH},
    {"receive.buffer.bytes", "socket.receive.buffer.bytes", OF_BOTH},
    {"retry.backoff.ms", "retry.backoff.ms", OF_BOTH},
    {"send.buffer.bytes", "socket.send.buffer.bytes", OF_BOTH},
};

/* The options that stand for a property, and its value if the option has none. */
static const char *const option_keys[ARGS_COUNT][2] = {
    [ARG_CODEC] = {"compression.type", "gzip"},
    [ARG_ACKS] = {"acks"},
    [ARG_BATCH_BYTES] = {"batch.size"},
    [ARG_LINGER] = {"linger.ms"},
    [ARG_MAX_BLOCK] = {"max.block.ms"},
    [ARG_RETRIES] = {"retries"},
    [ARG_RETRY_BACKOFF] = {"retry.backoff.ms"},
    [ARG_REQUEST_TIMEOUT] = {"request.timeout.ms"},
    [ARG_METADATA_EXPIRY] = {"metadata.max.age.ms"},
    [ARG_BUFFER_BYTES] = {"buffer.memory"},
    [ARG_SOCKET_BYTES] = {"send.buffer.bytes"},
    [ARG_FROM_BEGINNING] = {"auto.offset.reset", "earliest"},
    [ARG_CONSUME_GROUP] = {"group.id"},
    [ARG_ISOLATION] = {"isolation.level"},
};

static const struct client_key *find_key(struct str name) {
    for (size_t i = 0; i < COUNT_OF(client_keys); i++)
        if (str_equal(name, str_of(client_keys[i].name)))
            return &client_keys[i];
    return NULL;
}

static bool is_of_connection(struct str key) {
    return str_begins_with(key, STR("security.")) || str_begins_with(key, STR("sasl.")) ||
           str_begins_with(key, STR("ssl.")) || str_list_has(STR("client.id, bootstrap.servers"), key);
}

/* Both parts are terminated. No message shows a value, which can be a password. */
static struct backend_setting split_property(struct admin_tool *t, enum admin_option option,
                                             const char *text) {
    const char *sign = strchr(text, '=');
    if (!sign)
        tool_refuse(t, TOOL_TEXT(t, "%s needs KEY=VALUE", admin_option_name(option)));
    return (struct backend_setting){str_of(TOOL_TEXT(t, "%.*s", (int)(sign - text), text)), str_of(sign + 1)};
}

[[noreturn]] static void refuse_key(struct admin_tool *t, enum admin_option option, struct str key) {
    tool_refuse(t, TOOL_TEXT(t, "%s %s is not supported", admin_option_name(option), key.ptr));
}

void record_properties_read(struct admin_tool *t, enum admin_option option,
                            const struct record_property *known, size_t known_count) {
    for (int i = 0; i < t->args.values[option].count; i++) {
        const struct backend_setting s = split_property(t, option, t->args.values[option].items[i]);
        size_t at = 0;
        while (at < known_count && strcmp(known[at].key, s.key.ptr) != 0)
            at++;

        if (at == known_count)
            refuse_key(t, option, s.key);
        if (!known[at].flag) {
            *known[at].text = s.value;
            continue;
        }

        *known[at].flag = str_equal_ignoring_case(str_trimmed(s.value), STR("true"));
        if (!*known[at].flag && !str_equal_ignoring_case(str_trimmed(s.value), STR("false")))
            report_note("%s is neither true nor false, which means false, as in Kafka's tool", known[at].key);
    }
}

/* Fills c->given, and returns the properties of the connection. */
static struct setting_list read_command_line(struct record_client *c) {
    struct admin_tool *t = &c->tool;
    struct backend_setting *connection =
        NEEDED_ARRAY(&t->arena, struct backend_setting, t->args.given_count + 1);
    int32_t connection_count = 0;

    for (int i = 0; i < t->args.given_count; i++) {
        const struct admin_given g = t->args.given[i];
        const char *const *key = option_keys[g.option];
        if (key[0])
            properties_put(c->given, &c->given_count, str_of(key[0]), str_of(g.value[0] ? g.value : key[1]));
        if (g.option != ARG_PRODUCER_PROPERTY && g.option != ARG_CONSUMER_PROPERTY)
            continue;

        const struct backend_setting s = split_property(t, g.option, g.value);
        if (is_of_connection(s.key))
            properties_put(connection, &connection_count, s.key, s.value);
        else if (find_key(s.key))
            properties_put(c->given, &c->given_count, s.key, s.value);
        else
            refuse_key(t, g.option, s.key);
    }
    return (struct setting_list){connection, connection_count};
}

const char *record_client_given(const struct record_client *c, const char *key) {
    assert(find_key(str_of(key)));
    const struct str value = setting_value((struct setting_list){c->given, c->given_count}, str_of(key));
    return value.len >= 0 ? value.ptr : NULL;
}

bool record_client_flag(struct record_client *c, const char *key, bool absent) {
    const char *value = record_client_given(c, key);
    if (!value)
        return absent;

    /* The short forms are librdkafka's. */
    const bool is_true = !strcasecmp(value, "true") || !strcasecmp(value, "t") || !strcmp(value, "1");
    if (!is_true && strcasecmp(value, "false") != 0 && strcasecmp(value, "f") != 0 && strcmp(value, "0") != 0)
        tool_refuse(&c->tool, TOOL_TEXT(&c->tool, "%s needs true or false", key));
    return is_true;
}

int64_t record_client_number(struct record_client *c, const char *key, int64_t absent) {
    const char *value = record_client_given(c, key);
    int64_t number = absent;
    if (value && !option_parse_number(value, 0, INT64_MAX, &number))
        tool_refuse(&c->tool, TOOL_TEXT(&c->tool, "%s needs a number that is not negative", key));
    return number;
}

void record_client_set(struct record_client *c, const char *key, const char *value) {
    const rd_kafka_conf_res_t result = rd_kafka_conf_set(c->conf, key, value, NULL, 0);
    ASSERT_ALWAYS(result == RD_KAFKA_CONF_OK);
}

/* The command line wins over the file. A value of the file that the library refuses is left out. */
static void apply_key(struct record_client *c, const struct client_key *key) {
    const struct str in_file = setting_value(c->tool.side.all_properties, str_of(key->name));
    const char *typed = record_client_given(c, key->name);
    const char *value = typed ? typed : (key->use & IN_FILE) && in_file.len > 0 ? in_file.ptr : NULL;
    if (!value)
        return;

    char reason[SIDE_REASON_BYTES];
    if (!key->library_name || !rd_kafka_conf_set(c->conf, key->library_name, value, reason, sizeof reason))
        properties_put(c->given, &c->given_count, str_of(key->name), str_of(value));
    else if (typed)
        tool_refuse(&c->tool, TOOL_TEXT(&c->tool, "the value of %s is not valid: %.*s", key->name,
                                        (int)strcspn(reason, "\n"), reason));
    else
        report_note("--command-config: %s is ignored, because its value is not valid", key->name);
}

/* ---- the client ---- */

static void on_error(rd_kafka_t *, int error, const char *reason, void *opaque) {
    struct import_side *side = &((struct record_client *)opaque)->tool.side;
    side_take_error(side, (rd_kafka_resp_err_t)error, reason);

    if (error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN)
        report_note("all connections to the brokers have ended; connecting again");
}

void record_client_init(struct record_client *c, char **words, rd_kafka_type_t type) {
    struct admin_tool *t = &c->tool;
    *c = (struct record_client){.type = type};
    tool_init(t, words, "");

    c->given = NEEDED_ARRAY(&t->arena, struct backend_setting, COUNT_OF(client_keys));
    tool_choose_broker(t, read_command_line(c));
    if (type == RD_KAFKA_PRODUCER) {
        const int64_t timeout_ms = record_client_number(c, "max.block.ms", t->side.timeout_ms);
        t->side.timeout_ms = timeout_ms < TIMEOUT_MS_MAX ? timeout_ms : TIMEOUT_MS_MAX;
    }

    /* Where the defaults of librdkafka, or those of the other commands, are not Java's. */
    c->conf = side_conf_new(&t->side);
    record_client_set(c, "allow.auto.create.topics", "true");
    record_client_set(c, "isolation.level", "read_uncommitted");
    rd_kafka_conf_set_opaque(c->conf, c);
    rd_kafka_conf_set_error_cb(c->conf, on_error);

    for (size_t i = 0; i < COUNT_OF(client_keys); i++)
        if (client_keys[i].use & (1 << type))
            apply_key(c, &client_keys[i]);
}

static void on_signal(int number) {
    if (number == SIGALRM) {
        record_stop_is_overdue = 1;
    } else {
        record_stop_signal = number;
        (void)signal(SIGINT, SIG_DFL);
        (void)signal(SIGTERM, SIG_DFL);
    }
    alarm(1);
}

void record_client_start(struct record_client *c) {
    assert(c->conf && !c->kafka);
    tool_connect(&c->tool);

    char reason[SIDE_REASON_BYTES];
    c->kafka = rd_kafka_new(c->type, c->conf, reason, sizeof reason);
    if (!c->kafka)
        tool_refuse(&c->tool, reason);
    c->conf = NULL;

    /* Without SA_RESTART, so that a blocked read or write returns. The library's threads take no signals. */
    const struct sigaction action = {.sa_handler = on_signal};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGALRM, &action, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
}

const char *record_client_advice(const struct record_client *c, rd_kafka_resp_err_t error,
                                 const char *other) {
    if (error == RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED)
        return "The user needs the permission Read on the group";

    /* A broker refuses a producer ID with the cluster's error if the user may write to no topic. */
    if (error != RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED &&
        error != RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED)
        return other;
    return c->type == RD_KAFKA_PRODUCER
               ? "The user needs the permission Write on the topic, and Create if it does not exist"
               : "The user needs the permission Read on the topic, and Create if it does not exist";
}

rd_kafka_resp_err_t record_topic_look_up(const struct record_client *c, rd_kafka_t *kafka,
                                         rd_kafka_topic_t *topic, int32_t *partitions_count_out) {
    const rd_kafka_metadata_t *metadata = NULL;
    rd_kafka_resp_err_t error = rd_kafka_metadata(kafka, 0, topic, &metadata, LOOK_UP_MS);
    if (error)
        return error;

    error = metadata->topic_cnt == 1 ? metadata->topics[0].err : RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
    if (side_error_is_final(error))
        report_fatal("the topic %s cannot be used: %s. %s", rd_kafka_topic_name(topic),
                     rd_kafka_err2str(error), record_client_advice(c, error, "Check its name"));

    if (!error)
        *partitions_count_out = metadata->topics[0].partition_cnt;
    rd_kafka_metadata_destroy(metadata);
    return error;
}

int record_client_exit_code(const struct record_client *c) {
    return c->tool.has_failed ? 1 : record_stop_signal ? SIGNALED_CODE + record_stop_signal : 0;
}
