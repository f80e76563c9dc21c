/*
 * What Kafka clients send, from the socket to the response. The whole broker runs in this process, with a
 * listener for each security protocol. kafka/probe.h judges the responses. In addition, a user without
 * permissions must not read or change topics, ACLs, users or settings.
 *
 * An input is a list of steps. Each has a byte for its kind and connection, a length, and that many bytes of
 * choices (kafka/choices.h).
 *
 * An input has its own topics, groups and client address, and a change of users, ACLs or the broker's settings
 * restarts the broker with an empty log. So earlier inputs show only in lists of all topics or groups.
 */
#include <limits.h>
#include <openssl/evp.h>
#include <poll.h>
#include <stdio.h>

#include "base/be.h"
#include "broker.h"
#include "kafka/api.h"
#include "kafka/choices.h"
#include "kafka/credentials.h"
#include "kafka/probe.h"
#include "kafka/values.h"
#include "wire/codec.h"
#include "wire/header.h"

#define CLIENTS           2
#define STEPS_MAX         40
#define INPUTS_PER_BROKER 200
#define FRAME_BYTES_MAX   (1 << 19)
#define FIRST_ADDRESS     0x7f010000 /* 127.1.0.0 */
#define PAUSE_MS          10
#define POWERLESS_USER    "nobody"

/* Kafka's numbers. */
enum {
    ACL_TOPIC = 2,
    ACL_GROUP = 3,
    ACL_PREFIXED = 4,
    ACL_READ = 3,
    ACL_WRITE = 4,
    ACL_DENY = 2,
    ACL_ALLOW = 3
};
enum { RESOURCE_BROKER = 4, RESOURCE_LOGGER = 8 };

/* The bits of an index of ports. */
enum { LISTENER_SASL = 1, LISTENER_TLS = 2, LISTENERS = 4 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int ports[LISTENERS];
static unsigned inputs_count; /* of this broker */
static bool is_changed;       /* users, ACLs or settings of the broker */

/* The present input. */
static struct {
    struct arena arena;
    struct values values;
    struct probe clients[CLIENTS];
    int32_t requests_count;
    int32_t unanswered_count; /* of the requests that can change what later inputs find */
    bool has_sent_acls;
    bool has_succeeded; /* the last response */
} run;

/* ---- responses ---- */

static const void *field_of(const struct schema *s, const void *body, const char *name) {
    for (const struct field *f = s->fields; f < s->fields + s->field_count; f++)
        if (strcmp(f->name, name) == 0)
            return (const uint8_t *)body + f->offset;
    return NULL;
}

/* Whether an element of a list, at any depth, has no error. Among resources, only brokers and loggers count. */
static bool has_success(const struct schema *s, const void *body) {
    for (const struct field *f = s->fields; f < s->fields + s->field_count; f++) {
        const struct int8s *list = (const void *)((const uint8_t *)body + f->offset);
        for (int32_t i = 0; f->kind == FK_ARRAY && i < list->count; i++) {
            const void *item = list->items + (size_t)i * f->group()->size;
            const int16_t *error = field_of(f->group(), item, "error_code");
            const int8_t *type = field_of(f->group(), item, "resource_type");
            const bool counts = !type || *type == RESOURCE_BROKER || *type == RESOURCE_LOGGER;
            if (error ? *error == 0 && counts : has_success(f->group(), item))
                return true;
        }
    }
    return false;
}

static bool is_global_change(int16_t key) {
    return key == KEY_CREATE_ACLS || key == KEY_ALTER_SCRAM || key == KEY_ALTER_CONFIGS ||
           key == KEY_INCREMENTAL_ALTER_CONFIGS;
}

static void on_response(struct probe *c, int16_t key, const void *body) {
    const struct schema *s = kmsg_response(key);
    values_learn(&run.values, s, body);

    const bool is_global = is_global_change(key);
    run.unanswered_count -= is_global || key == KEY_DELETE_ACLS;
    run.has_succeeded = has_success(s, body);

    const bool uses_topic = key == KEY_PRODUCE || key == KEY_FETCH || key == KEY_CREATE_TOPICS ||
                            key == KEY_DELETE_TOPICS || key == KEY_DELETE_RECORDS ||
                            key == KEY_CREATE_PARTITIONS;
    if (c->is_powerless && !run.has_sent_acls && (is_global || uses_topic || key == KEY_DELETE_ACLS))
        ASSERT_ALWAYS(!run.has_succeeded);

    if (is_global)
        is_changed |= run.has_succeeded;
    const struct delete_acls_res *deleted = body;
    for (int32_t i = 0; key == KEY_DELETE_ACLS && i < deleted->filter_results_count; i++)
        is_changed |= deleted->filter_results[i].matching_acls_count > 0;
}

/* ---- requests ---- */

static enum expectation expectation_of(int16_t key, const void *body) {
    const bool may_be_silent = key == KEY_PRODUCE && (!body || ((const struct produce_req *)body)->acks == 0);
    return may_be_silent || key == KEY_SASL_AUTHENTICATE ? EXPECT_NOTHING : EXPECT_RESPONSE;
}

static void send_frame(struct probe *c, struct rbuf *in, struct bytes frame, enum expectation expects) {
    const int16_t key = (int16_t)(frame.len >= 2 ? be_get(frame.ptr, 2) : 0);
    run.has_sent_acls |= key == KEY_CREATE_ACLS;
    run.unanswered_count += is_global_change(key) || key == KEY_DELETE_ACLS;
    probe_send(c, frame, expects, choose_one_in(in, 16) ? choose_byte(in) : 0);
}

/* A frame whose content is not known. */
static void send_damaged(struct probe *c, struct rbuf *in, struct bytes frame) {
    const int16_t key = (int16_t)(frame.len >= 2 ? be_get(frame.ptr, 2) : 0);
    send_frame(c, in, frame, c->is_bare ? EXPECT_NOTHING : expectation_of(key, NULL));
}

static void put_header(struct wbuf *w, struct rbuf *in, int16_t key, int16_t version) {
    const struct str id = choose_one_in(in, 16) ? choose_text(in, 200) : STR("fuzz");
    const int16_t shown = (int16_t)(choose_one_in(in, 32) ? (int8_t)choose_byte(in) : version);
    ASSERT_ALWAYS(!wbuf_put_be(w, (uint16_t)key, 2) && !wbuf_put_be(w, (uint16_t)shown, 2));
    ASSERT_ALWAYS(!wbuf_put_be(w, (uint32_t)++run.requests_count, 4));
    ASSERT_ALWAYS(!wbuf_put_be(w, id.len > 0 ? (uint16_t)id.len : UINT16_MAX, 2));
    ASSERT_ALWAYS(id.len == 0 || !wbuf_put(w, id.ptr, (size_t)id.len));

    const struct str tags = choose_one_in(in, 16) ? STR("\2\0\1x\7\0") : STR("\0");
    ASSERT_ALWAYS(request_header_version(key, version) < 2 || !wbuf_put(w, tags.ptr, (size_t)tags.len));
}

/* The input chooses the header, and may damage the frame. A body that is too large is not sent. */
static void send_request(struct probe *c, struct rbuf *in, int16_t key, int16_t version, const void *body,
                         enum expectation expects) {
    struct wbuf w;
    wbuf_init(&w, FRAME_BYTES_MAX);
    put_header(&w, in, key, version);

    if (kmsg_encode(kmsg_request(key), version, body, &w) == ST_OK) {
        size_t len = w.bytes;
        uint8_t *frame = arena_take(&run.arena, len);
        wbuf_flatten(&w, frame);
        if (choose_damage(in, frame, &len) || (int16_t)be_get(frame + 2, 2) != version || c->is_bare)
            send_damaged(c, in, (struct bytes){frame, (int32_t)len});
        else
            send_frame(c, in, (struct bytes){frame, (int32_t)len}, expects);
    }
    wbuf_release(&w);
}

/* ---- logins ---- */

static void send_token(struct probe *c, struct rbuf *in, struct credentials *credentials, bool is_known) {
    const struct str text = credentials_token(credentials, in, c->challenge, &run.arena);
    size_t len = (size_t)text.len;
    uint8_t *token = memcpy(arena_take(&run.arena, len), text.ptr, len);
    const bool is_damaged = choose_damage(in, token, &len);
    credentials->is_unusual |= is_damaged;

    /* Only the last token of a login can be accepted. */
    const bool is_scram =
        credentials->mechanism == MECHANISM_SCRAM_256 || credentials->mechanism == MECHANISM_SCRAM_512;
    const bool is_last = !is_scram || credentials->tokens_count > 1;
    enum expectation expects =
        credentials->is_unusual || (is_last && !is_known) ? EXPECT_NOTHING : EXPECT_RESPONSE;
    if (credentials->is_wrong && is_last && !is_damaged)
        expects = EXPECT_REFUSAL;

    const struct sasl_authenticate_req body = {{token, (int32_t)len}};
    c->challenge = STR("");
    if (c->is_bare)
        send_frame(c, in, body.auth_bytes, expects);
    else
        send_request(c, in, KEY_SASL_AUTHENTICATE, (int16_t)(2 - choose_byte(in) % 3), &body, expects);
    probe_await(c);
}

static struct str choose_user(struct rbuf *in) {
    return choose_one_in(in, 16)
               ? choose_text(in, UINT8_MAX)
               : choose_part(in, BROKER_ROOT_NAME "|ann|" POWERLESS_USER "|ann|bob|a,b=|a=2Cb=3D");
}

/* On a connection that has a user, this is a re-authentication. */
static void log_in(struct probe *c, struct rbuf *in) {
    static const char *const names[MECHANISMS] = {"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"};
    struct credentials credentials = {.mechanism = choose_byte(in) % MECHANISMS};
    credentials.user = choose_user(in);
    credentials.is_wrong = choose_one_in(in, 8);
    const bool is_powerless = str_equal(credentials.user, STR(POWERLESS_USER));
    const bool is_known = is_powerless || str_equal(credentials.user, STR(BROKER_ROOT_NAME)) ||
                          str_equal(credentials.user, STR("ann"));

    const struct sasl_handshake_req handshake = {str_of(names[credentials.mechanism])};
    send_request(c, in, KEY_SASL_HANDSHAKE, (int16_t)!choose_one_in(in, 4), &handshake, EXPECT_RESPONSE);
    probe_await(c);

    /* The input may stop between two tokens. */
    const bool was_asked = c->needs_login && c->pending_count == 0;
    while (c->needs_login && !c->has_ended && c->pending_count == 0 && credentials.tokens_count < 2 &&
           !choose_one_in(in, 16))
        send_token(c, in, &credentials, is_known && !is_changed);
    c->is_powerless |= was_asked && !c->needs_login && is_powerless && !credentials.is_unusual;
}

static void open_at(struct probe *c, int listener, SSL *tls) {
    *c = (struct probe){
        .arena = &run.arena, .tls = tls, .needs_login = listener & LISTENER_SASL, .on_response = on_response};
    probe_open(c, FIRST_ADDRESS + inputs_count, ports[listener]);
}

/* TLS is slow, and therefore rare. Now and then the client errs about it. */
static void step_connect(struct probe *c, struct rbuf *in) {
    const uint8_t kind = choose_byte(in);
    const int listener = kind % 2 * LISTENER_SASL + (kind % 16 >= 14) * LISTENER_TLS;
    const bool has_tls = listener & LISTENER_TLS, errs = kind >= 236 && kind < 240;
    probe_close(c, choose_one_in(in, 4));

    open_at(c, listener, has_tls != errs ? credentials_tls(in, choose_user(in)) : NULL);
    if (has_tls && errs) {
        const struct str text = choose_text(in, UINT8_MAX);
        probe_send_unframed(c, (struct bytes){(const uint8_t *)text.ptr, text.len});
        probe_close(c, false);
    } else if (c->needs_login && !choose_one_in(in, 4)) {
        log_in(c, in);
    }
}

/* ---- what each input finds ---- */

static void must_answer(struct probe *c, int16_t key, const void *body) {
    const int16_t version = api_find(key)->version_max;
    send_request(c, &(struct rbuf){0}, key, version, body, EXPECT_RESPONSE);
    probe_await(c);
    ASSERT_ALWAYS(!c->has_ended && c->pending_count == 0);
}

static void must_succeed(struct probe *c, int16_t key, const void *body) {
    must_answer(c, key, body);
    ASSERT_ALWAYS(run.has_succeeded);
}

/* Two partitions, and two records in the first, unless the input has changed ACLs or defaults. */
static void create_topic(struct str name) {
    struct probe c;
    open_at(&c, 0, NULL);

    struct create_topics_req_topic topic = {.name = name, .num_partitions = 2, .replication_factor = 1};
    must_answer(&c, KEY_CREATE_TOPICS, &(struct create_topics_req){&topic, 1, .timeout_ms = INT32_MAX});

    struct produce_req_partition partition = {.records = values_batch(&run.values, &(struct rbuf){0})};
    struct produce_req_topic data = {name, run.values.topic_ids[0], &partition, 1};
    must_answer(&c, KEY_PRODUCE, &(struct produce_req){STR_NULL, 1, INT32_MAX, &data, 1});
    probe_close(&c, true);
}

static struct create_acls_req_creation acl_of_ann(int8_t type, const char *prefix, int8_t operation,
                                                  int8_t permission) {
    return (struct create_acls_req_creation){type,     str_of(prefix), ACL_PREFIXED, STR("User:ann"),
                                             STR("*"), operation,      permission};
}

/* ann may read and write the input's first topic, and use its first group. */
static void create_users(void) {
    struct probe c;
    open_at(&c, LISTENER_SASL, NULL);
    log_in(&c, &(struct rbuf){0});
    ASSERT_ALWAYS(!c.needs_login);

    const struct str password = STR(BROKER_ROOT_PASSWORD), names[] = {STR("ann"), STR(POWERLESS_USER)};
    for (int8_t mechanism = 1; mechanism <= 2; mechanism++) {
        uint8_t salted[EVP_MAX_MD_SIZE];
        unsigned len = 0;
        ASSERT_ALWAYS(EVP_Digest(password.ptr, (size_t)password.len, salted, &len,
                                 mechanism == 1 ? EVP_sha256() : EVP_sha512(), NULL) == 1);

        struct alter_user_scram_credentials_req_upsertion users[COUNT_OF(names)];
        for (size_t i = 0; i < COUNT_OF(names); i++)
            users[i] = (struct alter_user_scram_credentials_req_upsertion){
                names[i], mechanism, 4096, {salted, 16}, {salted, (int32_t)len}};
        must_succeed(&c, KEY_ALTER_SCRAM,
                     &(struct alter_user_scram_credentials_req){NULL, 0, users, COUNT_OF(users)});
    }

    struct create_acls_req_creation acls[] = {acl_of_ann(ACL_TOPIC, "topic", ACL_READ, ACL_ALLOW),
                                              acl_of_ann(ACL_TOPIC, "topic", ACL_WRITE, ACL_ALLOW),
                                              acl_of_ann(ACL_GROUP, "group", ACL_READ, ACL_ALLOW),
                                              acl_of_ann(ACL_GROUP, "other", ACL_READ, ACL_DENY)};
    must_succeed(&c, KEY_CREATE_ACLS, &(struct create_acls_req){acls, COUNT_OF(acls)});
    probe_close(&c, true);
}

static void start_broker(void) {
    static char listeners[200], files[4][PATH_MAX];
    static char *const variables[] = {
        listeners,
        files[0],
        files[1],
        files[2],
        files[3],
        "IGGY_KAFKA_HTTP_ADDR=off",
        "IGGY_KAFKA_NODE_ID=1",
        "IGGY_KAFKA_CLUSTER_ID=fuzz",
        "IGGY_KAFKA_MEMORY_BUDGET=64MiB",
        "IGGY_KAFKA_AUTO_CREATE_TOPICS=true",
        "IGGY_KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0",
        "IGGY_KAFKA_PRE_AUTH_TIMEOUT_SECS=3600",
        "IGGY_KAFKA_SASL_MAX_REAUTH_SECS=3600",
        "IGGY_KAFKA_TLS_CLIENT_AUTH=requested",
        "IGGY_KAFKA_TLS_PRINCIPAL_MAPPING_RULES=RULE:^CN=([^,+]*).*$/$1/L,RULE:^O=a.*$/ann/",
        "IGGY_KAFKA_SASL_OAUTHBEARER_EXPECTED_ISSUER=issuer",
        "IGGY_KAFKA_SASL_OAUTHBEARER_EXPECTED_AUDIENCE=kafka",
        "IGGY_KAFKA_SASL_OAUTHBEARER_CLOCK_SKEW_SECS=0",
        "IGGY_KAFKA_SASL_OAUTHBEARER_PRINCIPAL_MAPPING_RULES=RULE:^([^@]+)(@example)?$/$1/",
        NULL};

    if (!listeners[0]) {
        const char *directory = broker_directory();
        credentials_write(directory);
        (void)snprintf(files[0], PATH_MAX, "IGGY_KAFKA_TLS_CERT_FILE=%s/cert.pem", directory);
        (void)snprintf(files[1], PATH_MAX, "IGGY_KAFKA_TLS_CLIENT_CA_FILE=%s/cert.pem", directory);
        (void)snprintf(files[2], PATH_MAX, "IGGY_KAFKA_TLS_KEY_FILE=%s/key.pem", directory);
        (void)snprintf(files[3], PATH_MAX,
                       "IGGY_KAFKA_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL=file://%s/jwks.json", directory);

        for (int i = 0; i < LISTENERS; i++)
            ports[i] = broker_reserve_port();
        (void)snprintf(listeners, sizeof listeners,
                       "IGGY_KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:%d,SASL_PLAINTEXT://127.0.0.1:%d,"
                       "SSL://127.0.0.1:%d,SASL_SSL://127.0.0.1:%d",
                       ports[0], ports[1], ports[2], ports[3]);
    }

    broker_start(variables);
    inputs_count = 1;
    is_changed = false;
    create_users();
    is_changed = false;
}

/* ---- steps ---- */

/* The first byte is an API key, or selects the next one that is served. So a new API changes few inputs. */
static void step_request(struct probe *c, struct rbuf *in, int times, bool awaits) {
    int32_t count = 0;
    const struct api *api = api_all(&count), *last = api + count - 1;
    for (const int key = choose_byte(in) % 80; api < last && api->key < key;)
        api++;

    const int16_t version =
        (int16_t)(api->version_max - choose_byte(in) % (api->version_max - api->version_min + 1));
    run.values.has_long_list = times > 1;
    const void *body = values_make(&run.values, in, api->request(), version);

    for (int i = 0; i < times; i++)
        send_request(c, in, api->key, version, body, expectation_of(api->key, body));
    if (awaits)
        probe_await(c);
}

enum step {
    STEP_CONNECT = 9,
    STEP_CONNECT_TOO,
    STEP_LOG_IN,
    STEP_PIPELINE,
    STEP_BURST,
    STEP_FRAME,
    STEP_OTHER,
    STEPS
};

static void step_run(struct probe *c, enum step step, struct rbuf *in) {
    const struct bytes whole = {in->at, (int32_t)rbuf_left(in)};
    if (step == STEP_CONNECT || step == STEP_CONNECT_TOO) {
        step_connect(c, in);
        return;
    }
    if (!c->is_open || c->has_ended)
        step_connect(c, &(struct rbuf){0});

    if (step < STEP_CONNECT || step == STEP_PIPELINE) {
        step_request(c, in, 1, step != STEP_PIPELINE);
    } else if (step == STEP_BURST) {
        step_request(c, in, 20, true); /* more than IGGY_KAFKA_MAX_IN_FLIGHT */
    } else if (step == STEP_LOG_IN) {
        log_in(c, in);
    } else if (step == STEP_FRAME) {
        send_damaged(c, &(struct rbuf){0}, whole);
        probe_await(c);
    } else if (whole.len == 0) {
        (void)poll(NULL, 0, PAUSE_MS);
    } else { /* too short for a request that changes something */
        probe_send_unframed(c, (struct bytes){whole.ptr, MIN(whole.len, 16)});
        probe_close(c, false);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    arena_init(&run.arena, NULL, 0, SIZE_MAX);
    run.values = (struct values){.arena = &run.arena};
    if (inputs_count++ % INPUTS_PER_BROKER == 0 || is_changed)
        start_broker();
    run.values = (struct values){.arena = &run.arena, .number = inputs_count, .create_topic = create_topic};
    run.requests_count = run.unanswered_count = 0;
    run.has_sent_acls = false;

    struct rbuf in = {data, size > 0 ? data + size : data};
    for (int i = 0; i < STEPS_MAX && rbuf_left(&in) >= 2; i++) {
        const uint8_t kind = choose_byte(&in);
        const struct str choices = choose_text(&in, 127);
        struct rbuf own = {(const uint8_t *)choices.ptr, (const uint8_t *)choices.ptr + choices.len};
        step_run(&run.clients[kind / STEPS % CLIENTS], kind % STEPS, &own);
    }

    for (int i = 0; i < CLIENTS; i++)
        probe_close(&run.clients[i], false);
    is_changed |= run.unanswered_count > 0;
    arena_release(&run.arena);
    return 0;
}
