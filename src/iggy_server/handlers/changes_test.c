/* The list of changes, as a client follows it. */
#include "iggy/codec.h"
#include "iggy_server/peer_test.h"
#include "testing/test.h"

#define STREAMS    ((uint8_t)1)
#define TOPICS     ((uint8_t)2)
#define PARTITIONS ((uint8_t)3)

static const struct bytes all_groups;
static const uint8_t topics_group = TOPICS;
static struct rig rig;
static struct peer peer;

static void begin(void) {
    rig_start(&rig, 0, 0);
    peer_open(&peer, &rig, IGGY_0_12_3, 1);
    peer_log_in(&peer);
}

static void end(void) {
    peer_close(&peer);
    rig_stop(&rig);
}

static struct store *log_of_rig(void) {
    return rig.server->settings.store;
}

static struct topic *make_topic(const char *name) {
    struct topic *t;
    const struct store_topic_new want = {.stream = STR("s"), .name = str_of(name), .partitions_count = 1};
    CHECK_EQ(store_stream_ensure(log_of_rig(), want.stream), ST_OK);
    CHECK_EQ(store_topic_create(log_of_rig(), &want, &t), ST_OK);
    return t;
}

static uint32_t ask(struct iggy_get_metadata_changes_req in, struct iggy_get_metadata_changes_res *res) {
    if (in.records_max == 0)
        in.records_max = 1000;
    return peer_call(&peer, IGGY_CMD_get_metadata_changes, &in, res);
}

/* What follows a cursor, which moves on. */
static void follow(struct iggy_change_cursor *cursor, struct bytes groups, uint32_t records_max,
                   struct iggy_get_metadata_changes_res *res) {
    const struct iggy_get_metadata_changes_req in = {
        .start = IGGY_CHANGES_AFTER, .cursor = *cursor, .groups = groups, .records_max = records_max};
    CHECK_EQ(ask(in, res), 0);
    CHECK_EQ(res->status, IGGY_CHANGES_OK);
    CHECK(res->has_next && !res->is_state);
    *cursor = res->next;
}

static struct iggy_change_cursor newest(void) {
    struct iggy_get_metadata_changes_res res;
    CHECK_EQ(ask((struct iggy_get_metadata_changes_req){.start = IGGY_CHANGES_NEWEST}, &res), 0);
    CHECK_EQ(res.status, IGGY_CHANGES_OK);
    CHECK_EQ(res.records_count, 0);
    CHECK(res.has_next && res.has_log);
    CHECK_MEM(&res.next.log, &res.log, sizeof res.log);
    return res.next;
}

static void read_body(const struct iggy_schema *schema, struct bytes body, void *out) {
    CHECK_EQ(iggy_decode(schema, IGGY_0_12_3, body, &peer.arena, out), ST_OK);
}

TEST(a_client_that_follows_sees_each_change_once_and_in_order) {
    static const uint8_t kinds[] = {IGGY_STREAM_CREATED,     IGGY_TOPIC_CREATED, IGGY_PARTITIONS_CHANGED,
                                    IGGY_PARTITIONS_CHANGED, IGGY_TOPIC_CHANGED, IGGY_TOPIC_CHANGED,
                                    IGGY_TOPIC_DELETED};
    struct iggy_get_metadata_changes_res res;
    struct iggy_topic_change created, renamed;
    struct iggy_partitions_change shrunk;
    struct iggy_topic_deletion deleted;
    begin();
    struct iggy_change_cursor cursor = newest();
    follow(&cursor, all_groups, 0, &res);
    CHECK_EQ(res.records_count, 0);
    struct topic *t = make_topic("orders");
    CHECK_EQ(store_topic_grow(log_of_rig(), t, 4), ST_OK);
    CHECK_EQ(store_topic_shrink(log_of_rig(), t, 2), ST_OK);
    const struct store_topic_settings none = {.version = topic_settings_version(t)};
    CHECK_EQ(store_topic_set(log_of_rig(), t, &none), ST_OK);
    CHECK_EQ(store_topic_rename(log_of_rig(), t, STR("sales")), ST_OK);
    CHECK_EQ(store_topic_delete(log_of_rig(), t), ST_OK);
    follow(&cursor, all_groups, 0, &res);
    CHECK_EQ(res.records_count, COUNT_OF(kinds));
    CHECK(!res.more);
    for (size_t i = 0; i < COUNT_OF(kinds); i++) {
        CHECK_EQ(res.records[i].kind, kinds[i]);
        CHECK_EQ(res.records[i].op, res.records[0].op + i);
        CHECK(!iggy_u128_is_zero(&res.records[i].checksum));
    }
    read_body(iggy_topic_change_schema(), res.records[1].body, &created);
    read_body(iggy_partitions_change_schema(), res.records[3].body, &shrunk);
    read_body(iggy_topic_change_schema(), res.records[5].body, &renamed);
    read_body(iggy_topic_deletion_schema(), res.records[6].body, &deleted);
    CHECK(str_equal(created.name, STR("orders")));
    CHECK_EQ(created.key.created_op, res.records[1].op);
    CHECK_EQ(created.key.stream.created_op, res.records[0].op);
    CHECK_EQ(created.options.unknown, 1);
    CHECK_EQ(shrunk.partitions_count, 2);
    CHECK_EQ(shrunk.removed_count, 2);
    CHECK_EQ(shrunk.removed[1].value, 3);
    CHECK(str_equal(renamed.name, STR("sales")) && str_equal(deleted.name, STR("sales")));
    CHECK_EQ(deleted.key.created_op, created.key.created_op);
    topic_unref(t);
    follow(&cursor, all_groups, 0, &res);
    CHECK_EQ(res.records_count, 0);
    end();
}

TEST(groups_times_and_the_number_of_records_limit_an_answer) {
    struct iggy_get_metadata_changes_res res;
    begin();
    struct iggy_change_cursor cursor = newest(), first = cursor;
    for (int i = 0; i < 3; i++)
        topic_unref(make_topic((const char *[]){"a", "b", "c"}[i]));
    for (int i = 0; i < 3; i++) {
        follow(&cursor, (struct bytes){&topics_group, 1}, 1, &res);
        CHECK_EQ(res.records_count, 1);
        CHECK_EQ(res.records[0].group, TOPICS);
        CHECK_EQ(res.next.op, res.records[0].op);
        CHECK_EQ(res.more, i < 2);
    }
    struct iggy_get_metadata_changes_req in = {
        .start = IGGY_CHANGES_AFTER, .cursor = first, .has_since = 1, .since_us = INT64_MAX};
    CHECK_EQ(ask(in, &res), 0);
    CHECK_EQ(res.records_count, 0);
    CHECK_EQ(res.next.op, cursor.op);
    in = (struct iggy_get_metadata_changes_req){
        .start = IGGY_CHANGES_AFTER, .cursor = first, .has_until = 1, .until_us = 1};
    CHECK_EQ(ask(in, &res), 0);
    CHECK_EQ(res.records_count, 0);
    CHECK_EQ(res.next.op, first.op);
    end();
}

TEST_COSTLY(a_cursor_of_another_start_or_older_than_what_is_kept_says_so) {
    struct iggy_get_metadata_changes_res res;
    begin();
    struct iggy_change_cursor old = newest(), other = old;
    other.log.b[0] ^= 1;
    CHECK_EQ(ask((struct iggy_get_metadata_changes_req){.start = IGGY_CHANGES_AFTER, .cursor = other}, &res),
             0);
    CHECK_EQ(res.status, IGGY_CHANGES_RESET);
    CHECK(!res.has_next);
    struct topic *t = make_topic("orders");
    for (int i = 0; i <= STORE_CHANGES_MAX; i++) {
        const struct store_topic_settings none = {.version = topic_settings_version(t)};
        CHECK_EQ(store_topic_set(log_of_rig(), t, &none), ST_OK);
    }
    topic_unref(t);
    CHECK_EQ(ask((struct iggy_get_metadata_changes_req){.start = IGGY_CHANGES_AFTER, .cursor = old}, &res),
             0);
    CHECK_EQ(res.status, IGGY_CHANGES_EXPIRED);
    CHECK_EQ(ask((struct iggy_get_metadata_changes_req){.start = IGGY_CHANGES_OLDEST}, &res), 0);
    CHECK_EQ(res.status, IGGY_CHANGES_OK);
    CHECK_EQ(res.records[0].op, res.oldest_op);
    CHECK_EQ(res.newest_op - res.oldest_op, STORE_CHANGES_MAX - 1);
    CHECK(res.more);
    end();
}

TEST(a_walk_over_what_there_is_ends_with_a_cursor_to_follow) {
    uint8_t token[128];
    struct iggy_get_metadata_changes_res res;
    int32_t token_len = 0, streams = 0, topics = 0, partitions = 0;
    begin();
    for (int i = 0; i < 3; i++)
        topic_unref(make_topic((const char *[]){"a", "b", "c"}[i]));
    struct iggy_change_cursor cursor = newest();
    do {
        struct iggy_get_metadata_changes_req in = {
            .start = IGGY_CHANGES_STATE, .records_max = 2, .token = {token, token_len}};
        CHECK_EQ(ask(in, &res), 0);
        CHECK(res.is_state && res.items_count <= 2 && res.records_count == 0);
        CHECK(res.more == (res.token.len > 0) && res.has_next != res.more);
        for (uint32_t i = 0; i < res.items_count; i++) {
            streams += res.items[i].group == STREAMS;
            topics += res.items[i].group == TOPICS;
            partitions += res.items[i].group == PARTITIONS;
        }
        token_len = res.token.len;
        memcpy(token, res.token.ptr, (size_t)token_len);
    } while (token_len > 0);
    CHECK_EQ(topics, 3);
    CHECK_EQ(partitions, 3);
    CHECK(streams >= 1);
    CHECK_MEM(&res.next, &cursor, sizeof cursor);
    end();
}

TEST(a_request_for_changes_that_makes_no_sense_is_refused) {
    static const uint8_t nine = 9, users = 6;
    static const struct {
        struct iggy_get_metadata_changes_req in;
        uint32_t code;
    } bad[] = {
        {{.groups = {&nine, 1}}, IGGY_ERR_INVALID_COMMAND},
        {{.groups = {&users, 1}}, IGGY_ERR_FEATURE_UNAVAILABLE},
        {{.start = IGGY_CHANGES_STATE, .groups = {&topics_group, 1}}, IGGY_ERR_INVALID_COMMAND},
        {{.start = IGGY_CHANGES_STATE, .has_since = 1}, IGGY_ERR_INVALID_COMMAND},
        {{.start = IGGY_CHANGES_STATE, .token = {&nine, 1}}, IGGY_ERR_INVALID_COMMAND},
        {{.start = IGGY_CHANGES_NEWEST, .has_until = 1}, IGGY_ERR_INVALID_COMMAND},
        {{.has_since = 1, .since_us = 2, .has_until = 1, .until_us = 1}, IGGY_ERR_INVALID_COMMAND},
    };
    begin();
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        CHECK_EQ(ask(bad[i].in, NULL), bad[i].code);
    end();
}

TEST_COSTLY(only_who_may_manage_servers_reads_changes) {
    struct peer reader;
    struct iggy_login_res login;
    const struct iggy_create_user_req user = {.username = STR("alice"),
                                              .password = STR("secret"),
                                              .status = IGGY_USER_ACTIVE,
                                              .has_permissions = true,
                                              .permissions = {.read_servers = true, .manage_streams = true}};
    const struct iggy_get_metadata_changes_req in = {.records_max = 1};
    begin();
    CHECK_EQ(peer_call(&peer, IGGY_CMD_create_user, &user, NULL), 0);
    peer_open(&reader, &rig, IGGY_0_12_3, 2);
    peer_send_login(&reader, "alice", "secret");
    CHECK(peer_read(&reader));
    peer_decode(&reader, IGGY_CMD_login_password, &login);
    reader.session = login.session;
    CHECK_EQ(peer_call(&reader, IGGY_CMD_get_metadata_changes, &in, NULL), IGGY_ERR_UNAUTHORIZED);
    peer_close(&reader);
    end();
}

TEST_COSTLY(a_topic_that_an_acl_hides_is_in_no_change_and_no_state) {
    const struct iggy_create_user_req user = {
        .username = STR("follower"), .password = STR("secret"), .status = IGGY_USER_ACTIVE};
    const struct acl acls[] = {
        {ACL_CLUSTER, ACL_LITERAL, ACL_CLUSTER_ACTION, ACL_ALLOW, STR(ACL_CLUSTER_NAME), STR("User:*"),
         STR("*")},
        {ACL_TOPIC, ACL_LITERAL, ACL_DESCRIBE, ACL_DENY, STR("payroll"), STR("User:*"), STR("*")}};
    const struct store_topic_new hidden = {
        .stream = STR("kafka"), .name = STR("payroll"), .partitions_count = 1};
    struct iggy_get_metadata_changes_res res;
    begin();
    CHECK_EQ(peer_call(&peer, IGGY_CMD_create_user, &user, NULL), 0);
    CHECK_EQ(users_add_acls(rig.users, acls, COUNT_OF(acls)), ST_OK);
    peer_close(&peer);
    peer_open(&peer, &rig, IGGY_0_12_3, 2);
    peer_log_in_as(&peer, "follower", "secret");

    struct iggy_change_cursor cursor = newest();
    CHECK_EQ(store_topic_create(log_of_rig(), &hidden, NULL), ST_OK);
    topic_unref(make_topic("payroll")); /* in a stream without ACLs */

    follow(&cursor, (struct bytes){&topics_group, 1}, 0, &res);
    CHECK_EQ(res.records_count, 1);
    CHECK_EQ(ask((struct iggy_get_metadata_changes_req){.start = IGGY_CHANGES_STATE}, &res), 0);
    CHECK_EQ(res.items_count, 4); /* two streams, one topic and its partitions */
    end();
}
