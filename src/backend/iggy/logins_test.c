/* Logins that an Iggy server checks (access/iggy_access.h), and what its users may do. */
#include "access/iggy_access.h"

#include <unistd.h>

#include "backend/iggy/testing/fake_server_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "testing/test.h"

#define ALWAYS 1000000

static struct fake_server server;
static struct iggy_cluster *cluster;
static struct topic_map map;
static struct iggy_access *logins;
static const struct access_user alice = {.id = 2, .name = "alice"}, bob = {.id = 3, .name = "bob"};

static void add_user(int place, const char *name, struct iggy_permissions permissions) {
    fake_lock(&server);
    struct fake_user *user = &server.users[place];
    *user = (struct fake_user){.permissions = permissions};
    snprintf(user->name, sizeof user->name, "%s", name);
    fake_unlock(&server);
}

/* username: of the gateway; NULL: it has none. */
static void open_logins(uint32_t version, const char *username) {
    fake_start(&server, version);
    fake_add_topic(&server, "other", "t", 1);
    fake_add_topic(&server, "kafka", "t", 1);
    add_user(0, "gateway", (struct iggy_permissions){.manage_streams = true, .read_users = true});
    map = (struct topic_map){0};
    CHECK_EQ(topic_map_set(&map, STR_NULL, STR("default_stream"), STR("kafka")), ST_OK);
    CHECK_EQ(topic_map_seal(&map), ST_OK);
    cluster = fake_cluster(&server);
    const struct iggy_access_settings settings = {
        .cluster = cluster, .username = username, .password = "secret", .topic_map = username ? &map : NULL};
    CHECK_EQ(iggy_access_new(&settings, &logins), ST_OK);
}

static void close_logins(void) {
    iggy_access_free(logins);
    iggy_cluster_free(cluster);
    fake_stop(&server);
    topic_map_release(&map);
}

static enum status log_in(const char *name, const char *password) {
    struct access_login login = {.name = str_of(name), .password = str_of(password)};
    return iggy_access.check(logins, &login);
}

static enum status may(const struct access_user *user, enum user_action action, uint32_t topic_id) {
    return iggy_access.may(logins, user, action, 0, topic_id);
}

/* Until the users were read again, from the beginning. */
static void expect_refresh(void) {
    fake_expect(&server, IGGY_CMD_get_streams, fake_seen(&server, IGGY_CMD_get_streams) + 2);
}

TEST(the_server_checks_each_login_and_one_connection_stays) {
    open_logins(IGGY_NEWEST, NULL);
    add_user(1, "alice", (struct iggy_permissions){.poll_messages = true});
    for (int i = 1; i <= 2; i++) {
        CHECK_EQ(log_in("alice", "secret"), ST_OK);
        CHECK_EQ(fake_seen(&server, IGGY_CMD_login_password), i);
        CHECK_EQ(fake_seen(&server, IGGY_CMD_logout), 0);
    }
    fake_expect_conns(&server, 1);
    CHECK_EQ(may(&alice, ACTION_POLL, ACCESS_NO_TOPIC), ST_OK);
    CHECK_EQ(may(&alice, ACTION_SEND, ACCESS_NO_TOPIC), ST_DENIED);
    CHECK_EQ(may(&bob, ACTION_POLL, ACCESS_NO_TOPIC), ST_UNAVAILABLE); /* has never logged in */
    CHECK(iggy_access.is_active(logins, &alice) && !iggy_access.is_active(logins, &bob));
    close_logins();
}

TEST(an_older_server_checks_logins_too) {
    open_logins(IGGY_0_11, NULL);
    add_user(1, "alice", (struct iggy_permissions){.poll_messages = true});
    CHECK_EQ(log_in("alice", "secret"), ST_OK);
    int tries = fake_seen(&server, IGGY_CMD_login_password);
    CHECK_EQ(log_in("alice", "secret"), ST_OK);
    CHECK_EQ(fake_seen(&server, IGGY_CMD_login_password), tries + 1); /* the version is known now */
    close_logins();
}

TEST(only_a_wrong_name_or_password_is_a_refusal) {
    char long_name[ACCESS_NAME_BYTES + 1] = "";
    memset(long_name, 'a', ACCESS_NAME_BYTES);
    open_logins(IGGY_NEWEST, NULL);
    add_user(1, "alice", (struct iggy_permissions){0});
    CHECK_EQ(log_in("alice", "wrong"), ST_LOGIN_REFUSED);
    CHECK_EQ(log_in("", ""), ST_LOGIN_REFUSED);
    CHECK_EQ(log_in(long_name, "secret"), ST_LOGIN_REFUSED);
    fake_refuse(&server, IGGY_CMD_login_password, 0, ALWAYS); /* hangs up */
    CHECK_EQ(log_in("alice", "secret"), ST_UNAVAILABLE);
    fake_refuse(&server, IGGY_CMD_login_password, IGGY_ERR_INVALID_COMMAND, 1);
    CHECK_EQ(log_in("alice", "secret"), ST_UNAVAILABLE);
    fake_refuse(&server, IGGY_CMD_get_user, IGGY_ERR_INVALID_COMMAND, 1);
    CHECK(log_in("alice", "secret") != ST_LOGIN_REFUSED);
    CHECK_EQ(log_in("alice", "secret"), ST_OK);
    close_logins();
}

TEST(changed_permissions_hold_without_another_login) {
    struct iggy_topic_permissions topic = {.topic_id = 1, .poll_messages = true};
    struct iggy_stream_permissions stream = {.stream_id = 1, .topics = &topic, .topics_count = 1};
    open_logins(IGGY_NEWEST, "gateway");
    add_user(1, "alice", (struct iggy_permissions){.streams = &stream, .streams_count = 1});
    CHECK_EQ(log_in("alice", "secret"), ST_OK);
    CHECK_EQ(may(&alice, ACTION_POLL, 1), ST_OK);
    CHECK_EQ(may(&alice, ACTION_POLL, 2), ST_DENIED);
    CHECK_EQ(may(&alice, ACTION_POLL, ACCESS_NO_TOPIC), ST_DENIED);
    CHECK_EQ(may(&alice, ACTION_POLL, ACCESS_ANY_TOPIC), ST_OK);
    CHECK_EQ(may(&alice, ACTION_SEND, ACCESS_ANY_TOPIC), ST_DENIED);

    add_user(1, "alice", (struct iggy_permissions){.send_messages = true});
    expect_refresh();
    CHECK_EQ(may(&alice, ACTION_POLL, 1), ST_DENIED);
    CHECK_EQ(may(&alice, ACTION_SEND, 1), ST_OK);
    CHECK(iggy_access.is_active(logins, &alice));

    add_user(1, "", (struct iggy_permissions){.send_messages = true});
    expect_refresh();
    CHECK_EQ(may(&alice, ACTION_SEND, 1), ST_DENIED);
    CHECK(!iggy_access.is_active(logins, &alice));
    close_logins();
}

TEST(a_gateway_that_may_not_read_users_knows_them_from_their_logins) {
    open_logins(IGGY_NEWEST, "gateway");
    add_user(1, "alice", (struct iggy_permissions){.send_messages = true});
    CHECK_EQ(log_in("alice", "secret"), ST_OK);
    fake_refuse(&server, IGGY_CMD_get_user, IGGY_ERR_UNAUTHORIZED, ALWAYS);
    add_user(1, "alice", (struct iggy_permissions){0});
    expect_refresh();
    CHECK_EQ(may(&alice, ACTION_SEND, 1), ST_OK);
    fake_refuse(&server, IGGY_CMD_get_user, 0, 0);
    CHECK_EQ(log_in("alice", "secret"), ST_OK);
    CHECK_EQ(may(&alice, ACTION_SEND, 1), ST_DENIED);
    close_logins();
}

TEST(a_login_gets_the_permissions_of_the_user_of_its_session) {
    struct access_login login = {.name = STR("typed"), .password = STR("secret")};
    open_logins(IGGY_NEWEST, "gateway");
    add_user(1, "alice", (struct iggy_permissions){.poll_messages = true});
    fake_lock(&server);
    server.users[1].alias = "typed";
    fake_unlock(&server);

    CHECK_EQ(iggy_access.check(logins, &login), ST_OK);
    expect_refresh();
    CHECK_EQ(may(&login.user, ACTION_POLL, 1), ST_OK);
    CHECK_EQ(may(&login.user, ACTION_SEND, 1), ST_DENIED);
    close_logins();
}

TEST(a_connection_of_a_deleted_user_gets_nothing_from_a_new_one_with_that_name_and_id) {
    open_logins(IGGY_NEWEST, "gateway");
    add_user(1, "alice", (struct iggy_permissions){.poll_messages = true});
    CHECK_EQ(log_in("alice", "secret"), ST_OK);

    fake_lock(&server);
    server.users[1].created_us++;
    fake_unlock(&server);
    expect_refresh();
    CHECK_EQ(may(&alice, ACTION_POLL, 1), ST_DENIED);
    CHECK(!iggy_access.is_active(logins, &alice));
    close_logins();
}

TEST(a_late_response_about_a_deleted_user_does_not_replace_the_next_one_with_that_id) {
    open_logins(IGGY_NEWEST, "gateway");
    add_user(1, "alice", (struct iggy_permissions){0});
    CHECK_EQ(log_in("alice", "secret"), ST_OK);

    const int64_t began_ms = clock_wall_ms();
    fake_hold(&server, IGGY_CMD_get_user);
    fake_lock(&server);
    while (server.held_count == 0)
        fake_wait_for_change(&server, began_ms);
    server.hold = IGGY_CMD_get_streams; /* no further refresh reads a user */
    const int refreshes_count = server.seen[IGGY_CMD_get_streams];
    fake_unlock(&server);

    usleep(20000); /* the login reads at a later tick of the clock */
    CHECK_EQ(log_in("alice", "secret"), ST_OK);
    add_user(1, "", (struct iggy_permissions){0}); /* for the held request */
    fake_lock(&server);
    fake_decide(&server, 0, FAKE_DONE, 0);
    fake_unlock(&server);

    fake_expect(&server, IGGY_CMD_get_streams, refreshes_count + 1);
    CHECK(iggy_access.is_active(logins, &alice));
    fake_let_go(&server);
    close_logins();
}

TEST(a_list_of_streams_that_stalls_at_one_page_is_given_up) {
    open_logins(IGGY_0_12_3, "gateway");
    fake_lock(&server);
    server.repeats_cursor = true;
    server.seen[IGGY_CMD_get_streams] = 0;
    fake_unlock(&server);

    /* The stop waits for the refresh that is running. */
    fake_expect(&server, IGGY_CMD_get_streams, 2);
    close_logins();
}
