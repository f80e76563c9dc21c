/* Logins over real sockets. "good" is the password of everybody. */
#include "kafka/login.h"

#include <arpa/inet.h>
#include <poll.h>
#include <semaphore.h>
#include <sys/socket.h>
#include <unistd.h>

#include "backend/backend.h"
#include "base/be.h"
#include "base/logging.h"
#include "base/mem.h"
#include "kafka/kafka.h"
#include "kafka/service/service.h"
#include "kafka/session.h"
#include "net/listener.h"
#include "net/loop.h"
#include "testing/test.h"
#include "wire/codec.h"

#define WAIT_MS    10000
#define PADDING    100000 /* bytes; more than a request before the login may have */
#define BODY_BYTES 1000   /* of a response; enough for all here */

enum { METADATA = 3, HANDSHAKE = 17, API_VERSIONS = 18, AUTHENTICATE = 36 };

/* ---- the server ---- */

static enum status fake_check(void *, struct access_login *l) {
    if (str_equal(l->password, STR("broken")))
        return ST_NO_MEMORY;
    return str_equal(l->password, STR("good")) ? ST_OK : ST_LOGIN_REFUSED;
}

/* The example of RFC 7677: password "pencil". */
static enum status fake_scram_keys(void *, struct str name, int mechanism, struct scram_keys *out,
                                   uint32_t *user_id_out) {
    *out = (struct scram_keys){.iterations = 4096, .salt_bytes = SCRAM_SALT_BYTES};
    *user_id_out = str_equal(name, STR("alice")) ? 1 : 2;
    return scram_keys_make(&scram_mechanisms[mechanism], STR("pencil"), out);
}

static const struct access_source source = {.scram_keys = fake_scram_keys, .check = fake_check};

static void no_topics(struct backend *, struct backend_topics *t) {
    op_start(&t->op, NULL);
    for (int32_t i = 0; i < t->parts_count; i++)
        t->parts[i].status = ST_NOT_FOUND;
    op_complete(&t->op, ST_OK);
}

static const struct backend_ops no_topics_ops = {.name = "empty", .controller = true, .topics = no_topics};

struct rig {
    struct loop *loop;
    struct budget *budget;
    struct access *access;
    struct kafka *kafka;
    struct backend backend;
    struct op drained;
    sem_t ended;
};

struct rig_options {
    bool logins;
    int64_t login_idle_ms; /* 0: long, so that nothing times out */
    int64_t login_lifetime_ms;
    const char *mechanisms; /* NULL: all */
};

static void rig_open_with(struct rig *rig, struct rig_options options) {
    *rig = (struct rig){.backend = {&no_topics_ops}};
    const struct access_settings access = {.source = &source, .checks_max = 1, .wait_ms = WAIT_MS};
    CHECK_EQ(work_start(1), ST_OK);
    CHECK_EQ(loop_new(0, &rig->loop), ST_OK);
    CHECK_EQ(budget_new(64 << 20, &rig->budget), ST_OK);
    CHECK_EQ(access_new(&access, &rig->access), ST_OK);
    const struct kafka_listener_settings listener = {
        .name = "kafka", .bind_address = "127.0.0.1:0", .has_logins = options.logins};
    const struct kafka_settings settings = {
        .node_id = 1,
        .listeners = &listener,
        .listeners_count = 1,
        .connections_max = 10,
        .request_bytes_max = 1 << 20,
        .idle_ms = 60000,
        .login_idle_ms = options.login_idle_ms ? options.login_idle_ms : 60000,
        .login_lifetime_ms = options.login_lifetime_ms,
        .sasl_mechanisms = options.mechanisms ? kafka_sasl_mechanisms(options.mechanisms) : 0,
        .read_ms = 60000,
        .write_ms = 60000,
        .in_flight_max = 16,
        .partitions_default = 1,
        .cluster_id = "cluster",
        .backend = &rig->backend,
        .budget = rig->budget,
        .loops = &rig->loop,
        .loops_count = 1,
    };
    CHECK_EQ(kafka_new(&settings, &rig->kafka, &(int){0}), ST_OK);
    CHECK_EQ(loop_start(rig->loop), ST_OK);
    kafka_open(rig->kafka, rig->access);
}

static void rig_open(struct rig *rig, bool logins) {
    rig_open_with(rig, (struct rig_options){.logins = logins});
}

static void rig_on_drained(struct op *op) {
    sem_post(&container_of(op, struct rig, drained)->ended);
}

static void rig_close(struct rig *rig) {
    sem_init(&rig->ended, 0, 0);
    op_init(&rig->drained, rig->loop, rig_on_drained);
    kafka_stop(rig->kafka, 0, &rig->drained);
    while (sem_wait(&rig->ended) != 0)
        continue;
    work_stop();
    loop_stop(rig->loop);
    kafka_free(rig->kafka);
    access_free(rig->access);
    loop_free(rig->loop);
    budget_free(rig->budget);
}

/* ---- a client ---- */

static int client_open(const struct rig *rig) {
    int count, fd = socket(AF_INET, SOCK_STREAM, 0);
    int port = listener_port(kafka_listeners(rig->kafka, &count)->listener);
    const struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    CHECK_EQ(connect(fd, (const struct sockaddr *)&to, sizeof to), 0);
    return fd;
}

/* padding: zero bytes after the body, which the server ignores (B-40) */
static void client_send(int fd, int16_t key, int16_t version, const void *in, size_t padding) {
    struct wbuf body;
    wbuf_init(&body, 1 << 20);
    CHECK_EQ(kmsg_encode(kmsg_request(key), version, in, &body), ST_OK);
    size_t header = kmsg_is_flexible(kmsg_request(key), version) ? 12 : 11;
    size_t len = header + body.bytes + padding;
    uint8_t *frame = mem_take_zeroed(1, 4 + len);
    be_set(frame, 4, len);
    be_set(frame + 4, 2, (uint16_t)key);
    be_set(frame + 6, 2, (uint16_t)version);
    be_set(frame + 12, 2, 1);
    frame[14] = 'c';
    wbuf_flatten(&body, frame + 4 + header);
    CHECK_EQ(send(fd, frame, 4 + len, MSG_NOSIGNAL), (ssize_t)(4 + len));
    mem_free(frame);
    wbuf_release(&body);
}

static size_t client_read(int fd, uint8_t *to, size_t len) {
    size_t have = 0;
    while (have < len) {
        struct pollfd p = {.fd = fd, .events = POLLIN};
        CHECK_EQ(poll(&p, 1, WAIT_MS), 1);
        ssize_t n = recv(fd, to + have, len - have, 0);
        if (n <= 0)
            break;
        have += (size_t)n;
    }
    return have;
}

/* The body of the next response. Returns its length; 0: the connection has closed. */
static size_t client_answer(int fd, uint8_t body[BODY_BYTES]) {
    uint8_t head[8];
    if (client_read(fd, head, sizeof head) == 0)
        return 0;
    size_t len = be_get(head, 4) - 4;
    CHECK(len > 0 && len <= BODY_BYTES);
    CHECK_EQ(client_read(fd, body, len), len);
    return len;
}

/* For responses that begin with an error code. -1: the connection has closed. */
static int client_error(int fd) {
    uint8_t body[BODY_BYTES];
    return client_answer(fd, body) ? (int)be_get(body, 2) : -1;
}

static void send_versions(int fd) {
    client_send(fd, API_VERSIONS, 0, &(struct api_versions_req){0}, 0);
}

static void send_metadata(int fd, size_t padding) {
    client_send(fd, METADATA, 1, &(struct metadata_req){0}, padding);
}

static void send_handshake(int fd, int16_t version, const char *mechanism) {
    client_send(fd, HANDSHAKE, version, &(struct sasl_handshake_req){str_of(mechanism)}, 0);
}

#define send_token(fd, text) send_bytes((fd), (struct bytes){(const uint8_t *)(text), sizeof(text) - 1})
static void send_bytes(int fd, struct bytes token) {
    client_send(fd, AUTHENTICATE, 1, &(struct sasl_authenticate_req){token}, 0);
}

static void send_text(int fd, const char *token) {
    send_bytes(fd, (struct bytes){(const uint8_t *)token, (int32_t)strlen(token)});
}

static void client_log_in(int fd) {
    send_handshake(fd, 1, "PLAIN");
    CHECK_EQ(client_error(fd), 0);
    send_token(fd, "\0alice\0good");
    CHECK_EQ(client_error(fd), 0);
}

static void expect_service(int fd, size_t padding) {
    uint8_t body[BODY_BYTES];
    send_metadata(fd, padding);
    CHECK(client_answer(fd, body) > 0);
}

static bool versions_list(int fd, int key) {
    uint8_t body[BODY_BYTES];
    send_versions(fd);
    size_t len = client_answer(fd, body);
    for (size_t at = 6; at + 6 <= len; at += 6)
        if ((int)be_get(body + at, 2) == key)
            return true;
    return false;
}

/* ---- */

TEST(a_client_logs_in_and_is_served) {
    struct rig rig;
    rig_open(&rig, true);
    int fd = client_open(&rig);
    CHECK(versions_list(fd, HANDSHAKE));
    CHECK(versions_list(fd, AUTHENTICATE));
    client_log_in(fd);
    expect_service(fd, 0);
    expect_service(fd, PADDING);
    close(fd);
    rig_close(&rig);
}

/* On the loop: the user of the only connection. */
struct look {
    struct op op;
    const struct rig *rig;
    char name[ACCESS_PRINCIPAL_BYTES];
    sem_t ended;
};

static void look_run(struct op *op) {
    struct look *look = container_of(op, struct look, op);
    const struct link *first = look->rig->kafka->per_loop[0].sessions.next;
    const struct access_user *user = login_user(container_of(first, struct session, link));
    snprintf(look->name, sizeof look->name, "%s", user ? user->name : "none");
    sem_post(&look->ended);
}

static void expect_user(const struct rig *rig, const char *name) {
    struct look look = {.rig = rig};
    sem_init(&look.ended, 0, 0);
    op_init(&look.op, rig->loop, look_run);
    loop_post(&look.op);
    while (sem_wait(&look.ended) != 0)
        continue;
    CHECK_TEXT(look.name, name);
}

TEST(a_connection_belongs_to_the_user_that_has_logged_in) {
    struct rig rig;
    rig_open(&rig, true);
    int fd = client_open(&rig);
    send_handshake(fd, 1, "PLAIN");
    CHECK_EQ(client_error(fd), 0);
    expect_user(&rig, "none");
    send_token(fd, "\0alice\0good");
    CHECK_EQ(client_error(fd), 0);
    expect_user(&rig, "alice");
    close(fd);
    rig_close(&rig);
}

TEST(a_client_that_does_not_log_in_is_closed) {
    struct rig rig;
    rig_open_with(&rig, (struct rig_options){.logins = true, .login_idle_ms = 1});
    int fd = client_open(&rig);
    CHECK_EQ(client_error(fd), -1);
    close(fd);
    rig_close(&rig);
}

/* A client that does not wait for the answers: nothing starts before the login is done. */
TEST(requests_behind_a_login_wait_for_it) {
    struct rig rig;
    uint8_t body[BODY_BYTES];
    rig_open(&rig, true);
    int fd = client_open(&rig);
    send_handshake(fd, 1, "PLAIN");
    send_token(fd, "\0alice\0good");
    send_metadata(fd, 0);
    CHECK_EQ(client_error(fd), 0);
    CHECK_EQ(client_error(fd), 0);
    CHECK(client_answer(fd, body) > 0);
    close(fd);
    rig_close(&rig);
}

TEST(without_a_login_nothing_else_is_answered) {
    struct rig rig;
    rig_open(&rig, true);
    int fd = client_open(&rig);
    send_metadata(fd, 0);
    CHECK_EQ(client_error(fd), -1);
    close(fd);
    fd = client_open(&rig);
    send_token(fd, "\0alice\0good");
    CHECK_EQ(client_error(fd), -1);
    close(fd);
    fd = client_open(&rig);
    client_send(fd, API_VERSIONS, 0, &(struct api_versions_req){0}, PADDING);
    CHECK_EQ(client_error(fd), -1);
    close(fd);
    rig_close(&rig);
}

TEST(a_frame_that_is_too_short_before_the_login_is_not_logged_as_too_large) {
    struct rig rig;
    rig_open(&rig, true);
    log_setup(LOG_DEBUG, false); /* a repeated warning has this level */
    test_stderr_begin();

    const int fd = client_open(&rig);
    CHECK_EQ(send(fd, "\0\0\0\1\1", 5, 0), 5); /* as OAUTHBEARER's answer to a refusal, without headers */
    CHECK(recv(fd, &(char){0}, 1, 0) <= 0);
    close(fd);
    rig_close(&rig);

    const char *text = test_stderr_end();
    log_setup(LOG_INFO, false);
    CHECK(strstr(text, "the length of a request is not valid"));
}

TEST(the_third_question_for_versions_is_refused) {
    struct rig rig;
    rig_open(&rig, true);
    int fd = client_open(&rig);
    for (int i = 0; i < LOGIN_API_VERSIONS_MAX; i++) {
        send_versions(fd);
        CHECK_EQ(client_error(fd), 0);
    }
    send_versions(fd);
    CHECK_EQ(client_error(fd), 34);
    CHECK_EQ(client_error(fd), -1);
    close(fd);
    rig_close(&rig);
}

TEST(another_mechanism_is_refused_with_the_list) {
    static const struct {
        int16_t version;
        const char *mechanism;
        int16_t error;
    } rows[] = {{1, "plain", 33}, {1, "GSSAPI", 33}, {1, "", 33}, {0, "GSSAPI", 33}};
    struct rig rig;
    rig_open(&rig, true);
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        uint8_t body[BODY_BYTES], want[] = "\0?\0\0\0\3\0\5PLAIN\0\15SCRAM-SHA-256\0\15SCRAM-SHA-512";
        want[1] = (uint8_t)rows[i].error;
        int fd = client_open(&rig);
        send_handshake(fd, rows[i].version, rows[i].mechanism);
        CHECK_EQ(client_answer(fd, body), sizeof want - 1);
        CHECK_MEM(body, want, sizeof want - 1);
        CHECK_EQ(client_error(fd), -1);
        close(fd);
    }
    rig_close(&rig);
}

TEST(a_server_may_serve_only_some_mechanisms) {
    static const char want[] = "\0\41\0\0\0\1\0\15SCRAM-SHA-512";
    struct rig rig;
    uint8_t body[BODY_BYTES];
    rig_open_with(&rig, (struct rig_options){.logins = true, .mechanisms = "SCRAM-SHA-512"});
    int fd = client_open(&rig);
    send_handshake(fd, 1, "PLAIN");
    CHECK_EQ(client_answer(fd, body), sizeof want - 1);
    CHECK_MEM(body, want, sizeof want - 1);
    CHECK_EQ(client_error(fd), -1);
    close(fd);
    fd = client_open(&rig);
    send_handshake(fd, 1, "SCRAM-SHA-512");
    CHECK_EQ(client_error(fd), 0);
    close(fd);
    rig_close(&rig);
}

TEST(a_list_of_mechanisms_has_only_names_that_exist) {
    CHECK_EQ(kafka_sasl_mechanisms("PLAIN"), 1);
    CHECK_EQ(kafka_sasl_mechanisms(" SCRAM-SHA-512, PLAIN "), 5);
    CHECK_EQ(kafka_sasl_mechanisms("PLAIN,GSSAPI"), 0);
    CHECK_EQ(kafka_sasl_mechanisms("plain"), 0);
    CHECK_EQ(kafka_sasl_mechanisms("SCRAM-SHA"), 0);
    CHECK_EQ(kafka_sasl_mechanisms(" , "), 0);
    CHECK_EQ(kafka_sasl_mechanisms(""), 0);
}

/* ---- logins that expire (KIP-368) ---- */

#define LIFETIME_MS 3600000

/* The response to a token of PLAIN: error code, message, no bytes, lifetime. Returns the lifetime, or -1 for an error. */
static int64_t token_lifetime_ms(int fd) {
    uint8_t body[BODY_BYTES];
    size_t len = client_answer(fd, body);
    return len >= 10 && be_get(body, 2) == 0 ? (int64_t)be_get(body + len - 8, 8) : -1;
}

TEST(a_client_logs_in_again_while_it_works) {
    struct rig rig;
    rig_open_with(&rig, (struct rig_options){.logins = true, .login_lifetime_ms = LIFETIME_MS});
    int fd = client_open(&rig);
    for (int i = 0; i < 3; i++) {
        send_handshake(fd, 1, "PLAIN");
        CHECK_EQ(client_error(fd), 0);
        send_token(fd, "\0alice\0good");
        CHECK_EQ(token_lifetime_ms(fd), LIFETIME_MS);
        expect_service(fd, PADDING);
        expect_user(&rig, "alice");
    }
    send_token(fd, "\0alice\0good"); /* without a handshake */
    CHECK_EQ(client_error(fd), 34);
    expect_service(fd, 0);
    close(fd);
    rig_close(&rig);
}

TEST(a_connection_cannot_change_its_user) {
    struct rig rig;
    rig_open_with(&rig, (struct rig_options){.logins = true, .login_lifetime_ms = LIFETIME_MS});
    int fd = client_open(&rig);
    client_log_in(fd);
    send_handshake(fd, 1, "PLAIN");
    CHECK_EQ(client_error(fd), 0);
    send_token(fd, "\0bob\0good");
    CHECK_EQ(client_error(fd), 58);
    CHECK_EQ(client_error(fd), -1);
    close(fd);
    rig_close(&rig);
}

TEST(after_its_lifetime_a_login_must_be_renewed) {
    struct rig rig;
    rig_open_with(&rig, (struct rig_options){.logins = true, .login_lifetime_ms = 1});
    int fd = client_open(&rig);
    client_log_in(fd);
    usleep(5000);
    client_log_in(fd);
    usleep(5000);
    send_metadata(fd, 0);
    CHECK_EQ(client_error(fd), -1);
    close(fd);
    rig_close(&rig);
}

TEST(only_a_refused_password_is_answered_as_one) {
    static const char text[] = "Authentication failed: Invalid username or password";
    uint8_t body[BODY_BYTES];
    struct rig rig;
    rig_open(&rig, true);
    int fd = client_open(&rig);
    send_handshake(fd, 1, "PLAIN");
    CHECK_EQ(client_error(fd), 0);
    send_token(fd, "\0alice\0broken"); /* the server could not check it, so the client must try again */
    CHECK_EQ(client_error(fd), -1);
    close(fd);
    fd = client_open(&rig);
    send_handshake(fd, 1, "PLAIN");
    CHECK_EQ(client_error(fd), 0);
    send_token(fd, "\0alice\0wrong");
    CHECK_EQ(client_answer(fd, body), 2 + 2 + strlen(text) + 4 + 8);
    CHECK_EQ(be_get(body, 2), 58);
    CHECK_MEM(body + 4, text, strlen(text));
    CHECK_EQ(client_error(fd), -1);
    close(fd);
    rig_close(&rig);
}

/* Clients with the right password: tests/server/test_logins.py. */
TEST(a_login_by_scram_without_the_password_or_with_a_malformed_token_is_refused) {
    static const char *const tokens[][2] = {
        {"n,,n=alice,r=abc", "c=biws,r=abc,p=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="},
        {"n,,n=alice,r=abc", ""},
        {"n,,n=alice", NULL},
    };
    struct rig rig;
    uint8_t body[BODY_BYTES];
    for (size_t i = 0; i < COUNT_OF(tokens); i++) {
        rig_open(&rig, true);
        int fd = client_open(&rig);
        send_handshake(fd, 1, "SCRAM-SHA-256");
        CHECK_EQ(client_error(fd), 0);
        send_text(fd, tokens[i][0]);
        if (tokens[i][1]) {
            size_t len = client_answer(fd, body);
            CHECK(memmem(body, len, "r=abc", 5) &&
                  memmem(body, len, ",s=AAAAAAAAAAAAAAAAAAAAAA==,i=4096", 34));
            send_text(fd, tokens[i][1]);
        }
        CHECK_EQ(client_error(fd), 58);
        CHECK_EQ(client_error(fd), -1);
        close(fd);
        rig_close(&rig);
    }
}

/* The connection ends between two tokens: nothing leaks. */
TEST(a_client_may_leave_in_the_middle_of_a_login_by_scram) {
    struct rig rig;
    uint8_t body[BODY_BYTES];
    rig_open(&rig, true);
    int fd = client_open(&rig);
    send_handshake(fd, 1, "SCRAM-SHA-512");
    CHECK_EQ(client_error(fd), 0);
    send_text(fd, "n,,n=alice,r=abc");
    CHECK(client_answer(fd, body) > 0);
    close(fd);
    rig_close(&rig);
}

TEST(another_request_instead_of_a_token_ends_the_login) {
    struct rig rig;
    uint8_t body[BODY_BYTES];
    rig_open(&rig, true);
    int fd = client_open(&rig);
    send_handshake(fd, 1, "PLAIN");
    CHECK_EQ(client_error(fd), 0);
    send_handshake(fd, 1, "PLAIN");
    CHECK_EQ(client_error(fd), 34);
    CHECK_EQ(client_error(fd), -1);
    close(fd);
    fd = client_open(&rig);
    send_handshake(fd, 1, "PLAIN");
    CHECK_EQ(client_error(fd), 0);
    send_metadata(fd, 0); /* its response has no place for the error */
    CHECK(client_answer(fd, body) > 0);
    CHECK_EQ(client_error(fd), -1);
    close(fd);
    rig_close(&rig);
}

TEST(a_second_login_is_refused_and_changes_nothing) {
    struct rig rig;
    for (int logins = 0; logins <= 1; logins++) {
        rig_open(&rig, logins);
        int fd = client_open(&rig);
        if (logins)
            client_log_in(fd);
        send_handshake(fd, 1, "PLAIN");
        CHECK_EQ(client_error(fd), 34);
        send_token(fd, "\0alice\0good");
        CHECK_EQ(client_error(fd), 34);
        expect_service(fd, 0);
        CHECK_EQ(versions_list(fd, HANDSHAKE), logins);
        CHECK_EQ(versions_list(fd, AUTHENTICATE), logins);
        close(fd);
        rig_close(&rig);
    }
}

TEST(a_token_of_plain_has_a_name_and_a_password) { /* RFC 4616 */
    static const struct {
        struct str token;
        bool good;
    } rows[] = {
        {STR("\0alice\0secret"), true},
        {STR("alice\0alice\0secret"), true},
        {STR("bob\0alice\0secret"), false},
        {STR("alice\0secret"), false},
        {STR("\0alice\0sec\0ret"), false},
        {STR("\0alice\0"), false},
        {STR("\0\0secret"), false},
        {STR("\0\0"), false},
        {STR(""), false},
        {STR("\0al\xff\0secret"), false},
        {STR("\0alice\0secre\xc3"), false},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        struct str name = STR_NULL, password = STR_NULL;
        const struct bytes token = {(const uint8_t *)rows[i].token.ptr, rows[i].token.len};
        CHECK_EQ(plain_split(token, &name, &password), rows[i].good);
        if (rows[i].good) {
            CHECK(str_equal(name, STR("alice")));
            CHECK(str_equal(password, STR("secret")));
        }
    }
    struct str name, password;
    CHECK(!plain_split(BYTES_NULL, &name, &password));
}
