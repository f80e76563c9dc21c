#include "cli/client/side.h"

#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/mem.h"
#include "cli/client/report.h"

#define CALL_MS_MAX        30000
#define ATTEMPT_MS         4000
#define WRITE_MS           10000 /* for which a gateway tries to store a batch that is never sent again */
#define STOP_MS            5000
#define LATE_RESULT_MS     2000 /* after the time limit that the library was given */
#define API_PRODUCE        0
#define FIRST_ASK_MS       250
#define REPEAT_PAUSE_US    50000
#define VERSION_WITH_SCRAM 0x02060100
#define TEXT_OF(number)    TEXT_OF_DIGITS(number)
#define TEXT_OF_DIGITS(n)  #n

volatile sig_atomic_t import_is_interrupted, import_ends_in_order, import_is_ending;

/* A key that an older library lacks is left out. */
static const char *const all_clients[][2] = {
    {"client.id", "iggy-gateway-kafka-import"}, {"allow.auto.create.topics", "false"},
    {"reconnect.backoff.max.ms", "1000"},       {"socket.nagle.disable", "true"},
    {"enable.metrics.push", "false"},           {"receive.message.max.bytes", "2147483647"},
};

static const char *const consumers[][2] = {
    {"enable.auto.commit", "false"},
    {"auto.commit.enable", "false"},
    {"enable.auto.offset.store", "false"},
    {"auto.offset.reset", "error"},
    {"enable.partition.eof", "true"},
    {"check.crcs", "true"},
    {"fetch.wait.max.ms", "10"},
    {"fetch.max.bytes", "2097152"},
    {"queued.max.messages.kbytes", "4096"},
    {"queued.min.messages", "20000"},
    {"fetch.queue.backoff.ms", "2"},
    {"fetch.error.backoff.ms", "100"},
};

/*
 * After a record that fails or times out, the library would send the later ones. So a failure stops the
 * producer, and no record times out. sender.c limits the time and the queue.
 */
static const char *const producers[][2] = {
    {"enable.idempotence", "true"},
    {"enable.gapless.guarantee", "true"},
    {"message.timeout.ms", "0"},
    {"batch.size", TEXT_OF(IMPORT_BATCH_BYTES)},
    {"linger.ms", "5"},
    {"compression.level", "1"},
    {"message.max.bytes", "1000000000"},
    {"queue.buffering.max.messages", "10000000"},
    {"queue.buffering.max.kbytes", "2097151"},
};

/*
 * An idempotent producer cannot be without retries. So its retries wait for minutes, and sender.c destroys it
 * when a request has ended without a report.
 */
static const char *const without_retries[][2] = {
    {"request.timeout.ms", TEXT_OF(WRITE_MS)},
    {"retry.backoff.ms", TEXT_OF(SIDE_RETRY_PAUSE_MS)},
    {"retry.backoff.max.ms", TEXT_OF(SIDE_RETRY_PAUSE_MS)},
    {"topic.metadata.refresh.fast.interval.ms", "250"},
};

static void set_all(rd_kafka_conf_t *conf, const char *const (*pairs)[2], size_t count) {
    for (size_t i = 0; i < count; i++)
        rd_kafka_conf_set(conf, pairs[i][0], pairs[i][1], NULL, 0);
}

/* The library's own message is not used, because it can have the value. */
static const char *set_properties(rd_kafka_conf_t *conf, struct setting_list properties) {
    for (int32_t i = 0; i < properties.count; i++)
        if (rd_kafka_conf_set(conf, properties.items[i].key.ptr, properties.items[i].value.ptr, NULL, 0))
            return properties.items[i].key.ptr;
    return NULL;
}

const char *side_refused_key(const struct import_side *s) {
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    const char *key = set_properties(conf, s->properties);
    rd_kafka_conf_destroy(conf);
    return key;
}

/* By OpenSSL's words. librdkafka has one error code for these and for a connection that ends. */
static bool is_about_certificate(const char *reason) {
    return strstr(reason, "certificate verify failed") || strstr(reason, "alert unknown ca") ||
           strstr(reason, "alert bad certificate") || strstr(reason, "alert certificate");
}

void side_take_error(struct import_side *s, rd_kafka_resp_err_t error, const char *reason) {
    if (error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN)
        return;

    /* The library also reports a connection that ends during the login as a failed login. */
    const bool is_cut = strcasestr(reason, "transport failure") || strcasestr(reason, "timed out") ||
                        strstr(reason, "Disconnected");
    if (!s->refuses_login)
        snprintf(s->last_reason, sizeof s->last_reason, "%s", reason);
    s->refuses_login |=
        (error == RD_KAFKA_RESP_ERR__AUTHENTICATION && !is_cut) || is_about_certificate(reason);
}

static void on_error(rd_kafka_t *, int error, const char *reason, void *opaque) {
    side_take_error(opaque, (rd_kafka_resp_err_t)error, reason);
}

/* Produce requests in flight. The library has a thread for each broker. */
static thread_local int64_t broker_open_count;

static rd_kafka_resp_err_t on_request(rd_kafka_t *, int, const char *, int32_t, int16_t api, int16_t, int32_t,
                                      size_t, void *opaque) {
    broker_open_count += api == API_PRODUCE;
    ((struct import_side *)opaque)->open_count += api == API_PRODUCE;
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

/* Also for a request that has failed, or was never sent. */
static rd_kafka_resp_err_t on_response(rd_kafka_t *, int, const char *, int32_t, int16_t api, int16_t,
                                       int32_t, size_t, int64_t round_trip_us, rd_kafka_resp_err_t error,
                                       void *opaque) {
    struct import_side *s = opaque;
    if (api != API_PRODUCE)
        return RD_KAFKA_RESP_ERR_NO_ERROR;

    s->ended_count++;
    if (broker_open_count > 0) {
        if (error || round_trip_us / 1000 >= WRITE_MS / 2)
            s->may_land_until_ms = clock_ms() + WRITE_MS;
        broker_open_count--;
        s->open_count--;
    }
    return RD_KAFKA_RESP_ERR_NO_ERROR;
}

/* NOLINTNEXTLINE(readability-non-const-parameter): the library's type */
static rd_kafka_resp_err_t on_writer(rd_kafka_t *client, const rd_kafka_conf_t *, void *s, char *, size_t) {
    rd_kafka_interceptor_add_on_request_sent(client, "import", on_request, s);
    return rd_kafka_interceptor_add_on_response_received(client, "import", on_response, s);
}

/*
 * The library repeats a batch after NOT_ENOUGH_REPLICAS, and reports only the timeout. Its version 2.0 does not
 * get the broker's message either. Only its debug log has the error. On the library's threads.
 */
static void on_writer_log(const rd_kafka_t *, int, const char *, const char *line) {
    if (strstr(line, rd_kafka_err2str(RD_KAFKA_RESP_ERR_NOT_ENOUGH_REPLICAS)))
        report_note(
            "the broker refuses records with NOT_ENOUGH_REPLICAS, so they are sent again. A gateway does "
            "so for a topic that Iggy keeps in memory: replace the topic by a persisted one, or start "
            "the gateway with IGGY_KAFKA_ACCEPT_VOLATILE=true. On Kafka, check min.insync.replicas");
}

void side_explain_refused_writes(rd_kafka_conf_t *conf) {
    rd_kafka_conf_set(conf, "debug", "msg", NULL, 0);
    rd_kafka_conf_set_log_cb(conf, on_writer_log);
}

static void set_connection(rd_kafka_conf_t *conf, const struct import_side *s) {
    set_all(conf, all_clients, COUNT_OF(all_clients));
    rd_kafka_conf_set(conf, "bootstrap.servers", s->address, NULL, 0);
    if (s->client_id)
        rd_kafka_conf_set(conf, "client.id", s->client_id, NULL, 0);
    set_properties(conf, s->properties);
    rd_kafka_conf_set_log_cb(conf, NULL);
}

rd_kafka_conf_t *side_conf_new(const struct import_side *s) {
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    set_connection(conf, s);
    return conf;
}

rd_kafka_t *side_client(struct import_side *s, enum side_role role) {
    if (s->clients[role])
        return s->clients[role];

    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    if (role == SIDE_WRITER) {
        set_all(conf, producers, COUNT_OF(producers));
        rd_kafka_conf_set_events(conf, RD_KAFKA_EVENT_DR);

        /* A log serves batches as they were sent, and every client has gzip. Iggy stores them uncompressed. */
        rd_kafka_conf_set(conf, "compression.type", s->storage == STORAGE_IGGY ? "none" : "gzip", NULL, 0);
    } else {
        set_all(conf, consumers, COUNT_OF(consumers));
    }
    rd_kafka_conf_set(conf, "isolation.level", role == SIDE_PEEKER ? "read_uncommitted" : "read_committed",
                      NULL, 0);
    set_connection(conf, s);

    if (role == SIDE_WRITER)
        side_explain_refused_writes(conf);
    if (role == SIDE_WRITER && !s->may_resend) {
        set_all(conf, without_retries, COUNT_OF(without_retries));
        rd_kafka_conf_interceptor_add_on_new(conf, "import", on_writer, s);
        s->open_count = s->ended_count = s->reported_count = 0;
    }

    /* Without a group, the library crashes on NOT_COORDINATOR (its issue 5040). The client never joins. */
    if (role == SIDE_GROUPS)
        rd_kafka_conf_set(conf, "group.id", "iggy-gateway-kafka-import", NULL, 0);

    rd_kafka_conf_set_opaque(conf, s);
    rd_kafka_conf_set_error_cb(conf, role == SIDE_GROUPS ? NULL : on_error);
    if (s->adjust)
        s->adjust(conf);

    char reason[SIDE_REASON_BYTES];
    s->clients[role] = rd_kafka_new(role == SIDE_WRITER ? RD_KAFKA_PRODUCER : RD_KAFKA_CONSUMER, conf, reason,
                                    sizeof reason);
    if (!s->clients[role])
        report_fatal("%s-config: %s", s->option, reason);
    return s->clients[role];
}

static void *destroy_client(void *client) {
    rd_kafka_destroy_flags(client, RD_KAFKA_DESTROY_F_NO_CONSUMER_CLOSE);
    return NULL;
}

/* False: a thread is still in the call after wait_ms. */
static bool call_within(void *(*call)(void *), void *argument, int64_t wait_ms) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, call, argument) != 0)
        report_fatal("no thread can be started");

    /* The join measures with the wall clock, and returns early when that is set forward. */
    const int64_t deadline_ms = clock_ms() + wait_ms;
    do {
        const int64_t until_ms = clock_wall_ms() + (deadline_ms - clock_ms());
        const struct timespec until = {.tv_sec = until_ms / 1000, .tv_nsec = until_ms % 1000 * 1000000};
        if (pthread_timedjoin_np(thread, NULL, &until) == 0)
            return true;
    } while (clock_ms() < deadline_ms);

    pthread_detach(thread);
    return false;
}

void side_finish(const struct import_side *s, void *(*call)(void *), void *argument) {
    if (!call_within(call, argument, STOP_MS + s->timeout_ms))
        report_fatal("librdkafka hangs. Run the same command again before applications use the target");
}

void side_drop(struct import_side *s, enum side_role role) {
    /* A client that has waited for a dead coordinator often never ends, so nothing waits for that kind. */
    if (s->clients[role] && role != SIDE_WRITER)
        call_within(destroy_client, s->clients[role], role == SIDE_GROUPS ? 0 : STOP_MS);
    else if (s->clients[role])
        side_finish(s, destroy_client, s->clients[role]);

    s->clients[role] = NULL;
    s->waves[role] = 0;

    /* The next client's threads may not reuse the memory of these. */
    mem_trim();
}

const rd_kafka_metadata_t *side_metadata(struct import_side *s, enum side_role role, int64_t wait_ms) {
    const int64_t deadline_ms = clock_ms() + wait_ms;
    rd_kafka_t *client = side_client(s, role);
    const rd_kafka_metadata_t *metadata = NULL;

    /* Errors of connections arrive only between calls, so the first calls are short. */
    for (int ask_ms = FIRST_ASK_MS;; ask_ms += FIRST_ASK_MS) {
        const rd_kafka_resp_err_t error = rd_kafka_metadata(client, 1, NULL, &metadata, ask_ms);
        if (role != SIDE_WRITER)
            rd_kafka_poll(client, 0);

        if (!error) {
            s->refuses_login = false;
            s->last_reason[0] = '\0';
            return metadata;
        }
        if (!s->refuses_login && side_may_repeat(error, deadline_ms))
            continue;

        if (!s->last_reason[0])
            snprintf(s->last_reason, sizeof s->last_reason, "%s", rd_kafka_err2str(error));
        return NULL;
    }
}

rd_kafka_t *side_wave_client(struct import_side *s, enum side_role role, int32_t wave) {
    assert(wave > 0);
    if (s->waves[role] != 0 && s->waves[role] != wave)
        side_drop(s, role);

    /* The library would look for new topics only after a second. The run itself updates a reader. */
    if (role == SIDE_WRITER || !s->clients[role]) {
        const rd_kafka_metadata_t *metadata = side_metadata(s, role, side_call_ms(s));
        if (!metadata)
            return NULL;
        rd_kafka_metadata_destroy(metadata);
    }

    s->waves[role] = wave;
    return s->clients[role];
}

void side_report_failure(const struct import_side *s) {
    if (!s->refuses_login) {
        report_error("the %s at %s does not answer: %s. Check %s, and security.protocol in %s-config",
                     s->name, s->address, s->last_reason, s->option, s->option);
        return;
    }
    if (is_about_certificate(s->last_reason)) {
        report_error("TLS with the %s fails: %s. Check the certificates in %s-config", s->name,
                     s->last_reason, s->option);
        return;
    }
    report_error("the %s refuses the login from %s-config: %s", s->name, s->option, s->last_reason);

    const bool uses_scram =
        str_begins_with(setting_value(s->properties, STR("sasl.mechanism")), STR("SCRAM")) ||
        str_begins_with(setting_value(s->properties, STR("sasl.mechanisms")), STR("SCRAM"));
    if (uses_scram && rd_kafka_version() < VERSION_WITH_SCRAM)
        report_note("librdkafka %s cannot log in to a recent Apache Kafka with SCRAM, even with the right "
                    "password. If the broker is Apache Kafka, use version 2.6.1 or newer: "
                    "LD_PRELOAD=/path/librdkafka.so.1",
                    rd_kafka_version_str());
}

int side_call_ms(const struct import_side *s) {
    return s->timeout_ms < CALL_MS_MAX ? (int)s->timeout_ms : CALL_MS_MAX;
}

int side_attempt_ms(const struct import_side *s) {
    const int attempt_ms = ATTEMPT_MS << s->failed_runs_count;
    return attempt_ms < side_call_ms(s) ? attempt_ms : side_call_ms(s);
}

void side_end_run(struct import_side *s, bool has_succeeded) {
    s->failed_runs_count = has_succeeded ? 0 : s->failed_runs_count + (side_attempt_ms(s) < side_call_ms(s));
}

bool side_error_is_final(rd_kafka_resp_err_t error) {
    switch (error) {
    case RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED:
    case RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED:
    case RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED:
    case RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE:
    case RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE:
    case RD_KAFKA_RESP_ERR_INVALID_RECORD:
    case RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP:
    case RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION:
    case RD_KAFKA_RESP_ERR_INVALID_CONFIG:
    case RD_KAFKA_RESP_ERR_INVALID_PARTITIONS:
    case RD_KAFKA_RESP_ERR_INVALID_REPLICATION_FACTOR:
    case RD_KAFKA_RESP_ERR_INVALID_REQUEST:
    case RD_KAFKA_RESP_ERR_POLICY_VIOLATION:
    case RD_KAFKA_RESP_ERR_INVALID_GROUP_ID:
    case RD_KAFKA_RESP_ERR_UNKNOWN_MEMBER_ID:
    case RD_KAFKA_RESP_ERR_OFFSET_METADATA_TOO_LARGE:
    case RD_KAFKA_RESP_ERR_INVALID_COMMIT_OFFSET_SIZE:
    case RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE:
    case RD_KAFKA_RESP_ERR__INVALID_ARG:
    case RD_KAFKA_RESP_ERR__BAD_MSG:
    case RD_KAFKA_RESP_ERR__BAD_COMPRESSION:
    case RD_KAFKA_RESP_ERR__NOT_IMPLEMENTED:
        return true;
    default:
        return false;
    }
}

bool side_may_repeat(rd_kafka_resp_err_t error, int64_t deadline_ms) {
    if (side_error_is_final(error) || import_is_interrupted || clock_ms() >= deadline_ms)
        return false;

    usleep(REPEAT_PAUSE_US);
    return true;
}

/* ---- admin calls ---- */

static struct admin_call begin_call(struct import_side *s, int wait_ms) {
    rd_kafka_t *client = side_client(s, SIDE_READER);
    const struct admin_call call = {client, rd_kafka_AdminOptions_new(client, RD_KAFKA_ADMIN_OP_ANY),
                                    rd_kafka_queue_new(client), NULL, wait_ms};

    rd_kafka_AdminOptions_set_request_timeout(call.options, wait_ms, NULL, 0);
    rd_kafka_AdminOptions_set_operation_timeout(call.options, side_call_ms(s), NULL, 0);
    return call;
}

struct admin_call admin_call_begin(struct import_side *s) {
    return begin_call(s, side_call_ms(s));
}

struct admin_call admin_call_begin_attempt(struct import_side *s) {
    return begin_call(s, side_attempt_ms(s));
}

rd_kafka_resp_err_t admin_call_wait(struct admin_call *call) {
    assert(!call->result);
    const int64_t deadline_ms = clock_ms() + call->wait_ms + LATE_RESULT_MS;

    while (!call->result && clock_ms() < deadline_ms)
        call->result = rd_kafka_queue_poll(call->queue, LATE_RESULT_MS);
    return call->result ? rd_kafka_event_error(call->result) : RD_KAFKA_RESP_ERR__TIMED_OUT;
}

void admin_call_release(struct admin_call *call) {
    rd_kafka_event_destroy(call->result);
    rd_kafka_queue_destroy(call->queue);
    rd_kafka_AdminOptions_destroy(call->options);
}

const char *broker_setting(const rd_kafka_ConfigResource_t *resource, const char *name) {
    size_t count = 0;
    const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(resource, &count);

    for (size_t i = 0; i < count; i++)
        if (strcmp(rd_kafka_ConfigEntry_name(entries[i]), name) == 0)
            return rd_kafka_ConfigEntry_value(entries[i]);
    return NULL;
}

rd_kafka_resp_err_t admin_call_describe_broker(struct admin_call *call, int32_t broker_id, const char *key,
                                               const rd_kafka_ConfigResource_t **out) {
    char name[16];
    snprintf(name, sizeof name, "%d", (int)broker_id);
    rd_kafka_ConfigResource_t *broker = needed(rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_BROKER, name));
    if (key)
        rd_kafka_ConfigResource_set_config(broker, key, "");
    rd_kafka_DescribeConfigs(call->client, &broker, 1, call->options, call->queue);
    rd_kafka_ConfigResource_destroy(broker);

    size_t count = 0;
    const rd_kafka_resp_err_t error = admin_call_wait(call);
    const rd_kafka_ConfigResource_t **results =
        error ? NULL : rd_kafka_DescribeConfigs_result_resources(call->result, &count);
    *out = results && count == 1 ? results[0] : NULL;
    return error;
}

rd_kafka_resp_err_t side_find_storage(struct import_side *s, int32_t broker_id) {
    assert(!s->clients[SIDE_WRITER]);
    struct admin_call call = admin_call_begin_attempt(s);
    const rd_kafka_ConfigResource_t *broker = NULL;
    const rd_kafka_resp_err_t error = admin_call_describe_broker(&call, broker_id, NULL, &broker);

    if (broker) {
        const char *protocol = broker_setting(broker, "iggy.protocol.version");
        const bool has_log =
            broker_setting(broker, "log.segment.bytes") && broker_setting(broker, "log.retention.bytes") &&
            (broker_setting(broker, "log.roll.ms") || broker_setting(broker, "log.roll.hours"));
        s->storage = protocol ? STORAGE_IGGY : has_log ? STORAGE_LOG : STORAGE_UNKNOWN;
        s->may_resend = protocol ? strcmp(protocol, "0.11") != 0 : has_log;
    }

    admin_call_release(&call);
    return side_error_is_final(error) ? RD_KAFKA_RESP_ERR_NO_ERROR : error;
}
