#include "http_broker.h"

#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "access/peers.h"
#include "app/monitor.h"
#include "app/parts.h"
#include "backend/embedded/embedded.h"
#include "base/be.h"
#include "base/logging.h"
#include "broker.h"
#include "http/http.h"
#include "iggy/batch.h"
#include "kafka/service/service.h"
#include "net/listener.h"
#include "net/loop.h"
#include "net/loop_call.h"
#include "net/work.h"
#include "users/users.h"
#include "wire/codec.h"
#include "wire/header.h"
#include "wire/records.h"

#define SESSION_MS      2000000000 /* so that no member expires during a search */
#define ARENA_BYTES_MAX ((size_t)64 << 20)
#define BYTES(text)     ((struct bytes){(const uint8_t *)(text), sizeof(text) - 1})

static struct {
    struct config configs[LISTENERS_COUNT]; /* shallow copies of one */
    struct monitor monitors[LISTENERS_COUNT];
    struct parts parts;
    struct arena arena; /* of Kafka's responses */
    int kafka_fd;
    struct loop_call drained;
} broker;

/* ---- a Kafka client ---- */

static void kafka_connect(void) {
    int count;
    const int port = listener_port(kafka_listeners(broker.parts.kafka, &count)->listener);
    const struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    broker.kafka_fd = socket(AF_INET, SOCK_STREAM, 0);
    ASSERT_ALWAYS(broker.kafka_fd >= 0);
    ASSERT_ALWAYS(connect(broker.kafka_fd, (const struct sockaddr *)&to, sizeof to) == 0);
}

/* libFuzzer's timer can interrupt the call. */
static void receive_all(uint8_t *to, size_t size) {
    for (size_t done = 0; done < size;) {
        const ssize_t len = recv(broker.kafka_fd, to + done, size - done, 0);
        ASSERT_ALWAYS(len > 0 || (len < 0 && errno == EINTR));
        done += len > 0 ? (size_t)len : 0;
    }
}

/* Returns the decoded response. client: its id, one letter. */
static void *kafka_ask(char client, int16_t key, int16_t version, const void *request) {
    struct wbuf body;
    wbuf_init(&body, ARENA_BYTES_MAX);
    ASSERT_ALWAYS(!kmsg_encode(kmsg_request(key), version, request, &body));

    const size_t head_bytes = 14 + (size_t)request_header_version(key, version);
    const size_t frame_bytes = head_bytes + body.bytes;
    uint8_t *frame = memset(arena_take(&broker.arena, frame_bytes), 0, head_bytes);
    be_set(frame, 4, frame_bytes - 4);
    be_set(frame + 4, 2, (uint16_t)key);
    be_set(frame + 6, 2, (uint16_t)version);
    be_set(frame + 12, 3, 1 << 8 | (uint8_t)client);
    wbuf_flatten(&body, frame + head_bytes);
    wbuf_release(&body);
    ASSERT_ALWAYS(send(broker.kafka_fd, frame, frame_bytes, 0) == (ssize_t)frame_bytes);

    uint8_t prefix[4];
    receive_all(prefix, sizeof prefix);
    const size_t size = be_get(prefix, 4);
    uint8_t *bytes = arena_take(&broker.arena, size);
    receive_all(bytes, size);

    const struct decode_limits limits = {INT16_MAX, INT16_MAX};
    struct rbuf in = {bytes + 4 + response_header_version(key, version), bytes + size};
    void *response = arena_take(&broker.arena, kmsg_response(key)->size);
    ASSERT_ALWAYS(!kmsg_decode(kmsg_response(key), version, &limits, &in, &broker.arena, response));
    return response;
}

/* ---- topics ---- */

static void add_topic(const char *name, int32_t partitions_count, const char *cleanup_policy) {
    struct create_topics_req_config config = {STR("cleanup.policy"), str_of(cleanup_policy)};
    struct create_topics_req_topic topic = {.name = str_of(name),
                                            .num_partitions = partitions_count,
                                            .replication_factor = 1,
                                            .configs = &config,
                                            .configs_count = 1};

    const struct create_topics_req request = {.topics = &topic, .topics_count = 1, .timeout_ms = INT32_MAX};
    const struct create_topics_res *response = kafka_ask('a', 19, 2, &request);
    ASSERT_ALWAYS(response->topics[0].error_code == 0);
}

/* Writes `count` equal records, a millisecond apart, to partition 0. Returns Kafka's error code. */
static int16_t produce(const char *name, int count, enum codec codec, struct bytes key, struct bytes value,
                       int32_t headers_count) {
    static int64_t time_ms = RECORDS_TIME_MS;
    struct record_header headers[40];
    for (size_t i = 0; i < COUNT_OF(headers); i++)
        headers[i] = (struct record_header){STR("trace"), i == 1 ? BYTES_NULL : value};

    struct scratch out = {0}, scratch = {0};
    struct batch_builder builder;
    struct produce_req_partition partition = {.index = 0};
    ASSERT_ALWAYS(!batch_builder_init(&builder, &out, time_ms));
    for (int i = 0; i < count; i++)
        ASSERT_ALWAYS(!batch_builder_add(&builder, time_ms++, -1, key, value, headers, headers_count));
    ASSERT_ALWAYS(!batch_builder_finish(&builder, 0, codec, &scratch, &partition.records));

    struct produce_req_topic topic = {
        .name = str_of(name), .partition_data = &partition, .partition_data_count = 1};
    const struct produce_req request = {STR_NULL, 1, INT32_MAX, &topic, 1};
    const struct produce_res *response = kafka_ask('p', 0, 8, &request);
    scratch_release(&out);
    scratch_release(&scratch);
    return response->responses[0].partition_responses[0].error_code;
}

static void add_topics(void) {
    static char large[70000];
    const struct bytes json =
        BYTES("{\"a\":\"caf\\u00e9 \\ud83d\\ude00\\n\",\"b\":\"{\\\"c\\\":\\\"x\\\\/y caf\\\\u00e9\\\"}\"}");
    const struct bytes text = {memset(large, 'x', sizeof large), sizeof large};
    add_topic("orders", 3, "delete");
    add_topic("large", 1, "delete");
    add_topic("profiles", 1, "compact");
    add_topic(HIDDEN, 2, "delete");

    ASSERT_ALWAYS(!produce("orders", 30, CODEC_NONE, BYTES("key"), BYTES("hello"), 0));
    ASSERT_ALWAYS(!produce("orders", 2, CODEC_GZIP, BYTES("\0\0\0\0\1key"), json, 2));
    ASSERT_ALWAYS(!produce("orders", 2, CODEC_LZ4, BYTES("\0\0\0\0\0\0\0\7"), BYTES("\xff\0\xc3"), 40));
    ASSERT_ALWAYS(!produce("orders", 1, CODEC_SNAPPY, BYTES_NULL, BYTES("caf\xc3\xa9 \"\\"), 1));
    ASSERT_ALWAYS(!produce("large", 1200, CODEC_ZSTD, BYTES_NULL, BYTES("x"), 0));
    for (int i = 0; i < 8; i++)
        ASSERT_ALWAYS(!produce("large", 1, i % 2 ? CODEC_NONE : CODEC_LZ4, text, text, 1));
    ASSERT_ALWAYS(!produce("profiles", 2, CODEC_NONE, BYTES("key"), BYTES_NULL, 0));
    ASSERT_ALWAYS(!produce(HIDDEN, 3, CODEC_NONE, BYTES(HIDDEN), BYTES(HIDDEN), 1));

    /* The console shows these refusals. */
    ASSERT_ALWAYS(produce("profiles", 1, CODEC_NONE, BYTES_NULL, BYTES("no key"), 0));
    ASSERT_ALWAYS(produce("missing", 1, CODEC_NONE, BYTES_NULL, BYTES("no topic"), 0));
}

/* An Iggy client's message, which no Kafka record can stand for: its mapping has an unknown version. */
static void add_message(void) {
    static const char payload_and_headers[] = "m\2\7\0\0\0kafka.v\1\1\0\0\0\2";
    const uint64_t time_us = (uint64_t)RECORDS_TIME_MS * 1000;
    struct iggy_batch_builder builder = {0};
    struct store_batch batch = {
        .max_timestamp = RECORDS_TIME_MS, .records_count = 1, .format = STORE_FORMAT_IGGY};
    uint8_t *body;
    ASSERT_ALWAYS(!iggy_batch_builder_init(&builder, time_us, 0));
    ASSERT_ALWAYS(!iggy_batch_builder_add(&builder, NULL, time_us, 1, sizeof payload_and_headers - 2, &body));
    memcpy(body, payload_and_headers, sizeof payload_and_headers - 1);
    iggy_batch_builder_finish(&builder, &batch.payload);

    struct backend *log = broker.parts.backend;
    struct topic *topic = store_topic_find(embedded_store(log), embedded_stream(log), STR("orders"));
    ASSERT_ALWAYS(!partition_append(topic_partition(topic, 1), &batch, 1));
    topic_unref(topic);
    iggy_batch_builder_release(&builder);
}

/* ---- groups ---- */

static void commit(const char *group, const char *name, int64_t offset) {
    struct offset_commit_req_partition partition = {.committed_offset = offset,
                                                    .committed_metadata = STR("")};
    struct offset_commit_req_topic topic = {
        .name = str_of(name), .partitions = &partition, .partitions_count = 1};

    const struct offset_commit_req request = {str_of(group), -1, STR(""), STR_NULL, -1, &topic, 1};
    const struct offset_commit_res *response = kafka_ask('c', 8, 2, &request);
    ASSERT_ALWAYS(response->topics[0].partitions[0].error_code == 0);
}

/* The member subscribes to "orders" and "missing", and gets two partitions of "orders". */
static void join_classic(const char *group, const char *protocol_type) {
    struct join_group_req_protocol protocol = {STR("range"),
                                               BYTES("\0\0\0\0\0\2\0\6orders\0\7missing\xff\xff\xff\xff")};
    const struct join_group_req join = {
        str_of(group),         SESSION_MS, SESSION_MS, STR(""),        STR("static"),
        str_of(protocol_type), &protocol,  1,          STR("a reason")};
    const struct join_group_res *joined = kafka_ask('c', 11, 8, &join);
    ASSERT_ALWAYS(joined->error_code == 0);

    struct sync_group_req_assignment assignment = {
        joined->member_id, BYTES("\0\0\0\0\0\1\0\6orders\0\0\0\2\0\0\0\0\0\0\0\1\xff\xff\xff\xff")};
    const struct sync_group_req sync = {.group_id = join.group_id,
                                        .generation_id = joined->generation_id,
                                        .member_id = joined->member_id,
                                        .assignments = &assignment,
                                        .assignments_count = 1};
    const struct sync_group_res *synced = kafka_ask('c', 14, 0, &sync);
    ASSERT_ALWAYS(synced->error_code == 0);
}

static void join_consumer(const char *group, const char *member, const char *topic, struct str pattern) {
    struct str name = str_of(topic);
    const struct consumer_group_heartbeat_req request = {.group_id = str_of(group),
                                                         .member_id = str_of(member),
                                                         .instance_id = STR_NULL,
                                                         .rack_id = STR_NULL,
                                                         .rebalance_timeout_ms = SESSION_MS,
                                                         .subscribed_topic_names = {&name, 1},
                                                         .subscribed_topic_regex = pattern,
                                                         .server_assignor = STR_NULL};

    const struct consumer_group_heartbeat_res *response = kafka_ask('m', 68, 1, &request);
    ASSERT_ALWAYS(response->error_code == 0);
}

static void add_groups(void) {
    commit("billing", "orders", 5);
    commit("billing", HIDDEN, 1);
    commit("b\xff\n\"", "large", 5000);
    commit(HIDDEN, "orders", 0);

    join_classic("billing", "consumer");
    join_classic("builders", "connect");
    join_consumer("both", "one", "orders", STR_NULL);
    join_consumer("both", "two", "large", STR("ord.*"));
    join_consumer("blind", "one", HIDDEN, STR("none.*"));
}

/* ---- users ---- */

static void add_users(void) {
    static const char *const names[] = {"ann", "bob"};
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        const struct iggy_create_user_req user = {
            .username = str_of(names[i]), .password = STR("sesame12"), .status = IGGY_USER_ACTIVE};
        uint32_t id;
        ASSERT_ALWAYS(users_create(broker.parts.users, &user, &id) == 0);
    }

    const struct {
        int8_t resource, pattern, operation;
        const char *name, *principal;
    } grants[] = {{ACL_TOPIC, ACL_LITERAL, ACL_READ, "orders", "User:ann"},
                  {ACL_TOPIC, ACL_LITERAL, ACL_DESCRIBE, "profiles", "User:ann"},
                  {ACL_GROUP, ACL_PREFIXED, ACL_DESCRIBE, "b", "User:ann"},
                  {ACL_GROUP, ACL_LITERAL, ACL_READ, HIDDEN, "User:eve"},
                  {ACL_CLUSTER, ACL_LITERAL, ACL_DESCRIBE_CONFIGS, ACL_CLUSTER_NAME, "User:ann"}};
    for (size_t i = 0; i < COUNT_OF(grants); i++) {
        const struct acl acl = {.resource = grants[i].resource,
                                .pattern = grants[i].pattern,
                                .operation = grants[i].operation,
                                .permission = ACL_ALLOW,
                                .name = str_of(grants[i].name),
                                .principal = str_of(grants[i].principal),
                                .host = STR("*")};
        ASSERT_ALWAYS(!users_add_acls(broker.parts.users, &acl, 1));
    }
}

/* ---- life ---- */

static void on_drained(struct op *) {
    loop_call_end(&broker.drained);
}

static void http_broker_stop(void) {
    struct parts *p = &broker.parts;
    struct op drain;
    close(broker.kafka_fd);
    loop_call_init(&broker.drained);
    op_init(&drain, p->loops[0], on_drained);
    kafka_stop(p->kafka, 0, &drain);
    loop_call_wait(&broker.drained, LOOP_CALL_NO_DEADLINE);

    for (int i = 0; i < LISTENERS_COUNT; i++) {
        monitor_stopping(&broker.monitors[i]);
        if (i != LISTENER_STARTING)
            monitor_drain(&broker.monitors[i]);
        monitor_release(&broker.monitors[i]);
    }

    embedded_stop(p->backend);
    work_stop();
    for (int i = 0; i < p->loops_count; i++)
        loop_stop(p->loops[i]);
    parts_release(p);
    memset(p, 0, sizeof *p); /* so that the leak check finds what is left */
}

static void http_broker_configure(void) {
    static char data_dir[PATH_MAX];
    static struct config_report report;
    static char *arguments[] = {"fuzz", NULL};
    static char *variables[] = {data_dir,
                                "IGGY_KAFKA_BIND_ADDR=127.0.0.1:0",
                                "IGGY_KAFKA_HTTP_ADDR=127.0.0.1:0",
                                "IGGY_KAFKA_HTTP_LOGIN=always",
                                "IGGY_KAFKA_IGGY_LISTEN_ADDR=off",
                                "IGGY_KAFKA_ROOT_PASSWORD=sesame1",
                                "IGGY_KAFKA_THREADS=1",
                                "IGGY_KAFKA_FSYNC=never",
                                "IGGY_KAFKA_RETENTION_MS=-1",
                                "IGGY_KAFKA_IDLE_TIMEOUT_SECS=2000000",
                                "IGGY_KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0",
                                "IGGY_KAFKA_GROUP_MAX_SESSION_TIMEOUT_MS=2000000000",
                                "IGGY_KAFKA_GROUP_CONSUMER_SESSION_TIMEOUT_MS=2000000000",
                                NULL};
    (void)snprintf(data_dir, sizeof data_dir, "IGGY_KAFKA_DATA_DIR=%s/log", broker_directory());
    ASSERT_ALWAYS(!config_load(arguments, variables, &broker.configs[LISTENER_STRICT], &report));

    broker.configs[LISTENER_OPEN] = broker.configs[LISTENER_STRICT];
    broker.configs[LISTENER_OPEN].http_login = HTTP_LOGIN_REMOTE;
    broker.configs[LISTENER_STARTING] = broker.configs[LISTENER_OPEN];
}

/* The steps of server_run. That function has only one HTTP listener, and does not expose the users. */
static void http_broker_start(void) {
    struct parts *p = &broker.parts;
    log_setup(LOG_ERROR, false);
    (void)signal(SIGPIPE, SIG_IGN);
    http_broker_configure();
    for (int i = 0; i < LISTENERS_COUNT; i++)
        ASSERT_ALWAYS(!monitor_start(&broker.monitors[i], &broker.configs[i]));

    *p = (struct parts){.config = &broker.configs[LISTENER_STRICT],
                        .monitor = broker.monitors,
                        .connections_max = 64,
                        .store_files_max = 256};
    ASSERT_ALWAYS(!parts_build(p));
    for (int i = 0; i < p->loops_count; i++)
        ASSERT_ALWAYS(!loop_start(p->loops[i]));
    embedded_start(p->backend);
    kafka_open(p->kafka, p->access);
    monitor_serving(&broker.monitors[LISTENER_OPEN], p);
    monitor_serving(&broker.monitors[LISTENER_STRICT], p);
    ASSERT_ALWAYS(atexit(http_broker_stop) == 0);

    arena_init(&broker.arena, NULL, 0, ARENA_BYTES_MAX);
    kafka_connect();
    kafka_ask('a', 18, 3,
              &(struct api_versions_req){.client_software_name = STR("fuzz"),
                                         .client_software_version = STR("1.0")});
    add_topics();
    add_message();
    add_groups();
    add_users();
    arena_release(&broker.arena);
}

int http_broker_port(enum http_listener listener) {
    if (!broker.parts.config)
        http_broker_start();
    return http_port(broker.monitors[listener].http);
}

/* ---- no waits ---- */

/* A refused login is answered at once. Its block still holds for the next request. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the names of the linker's --wrap */
typeof(peers_refuse) __real_peers_refuse, __wrap_peers_refuse;

int64_t __wrap_peers_refuse(struct peers *p, uint64_t address, struct peer_login login, int64_t now_ms) {
    (void)__real_peers_refuse(p, address, login, now_ms);
    return 0;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
