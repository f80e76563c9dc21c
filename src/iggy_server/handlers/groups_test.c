/* Consumer groups as clients of both protocols see them. */
#include "base/clock.h"
#include "iggy/batch.h"
#include "iggy_server/groups.h"
#include "iggy_server/peer_test.h"
#include "testing/test.h"

static const uint32_t versions[] = {IGGY_0_11, IGGY_0_12_2};

static struct iggy_identifier named(const char *name) {
    return iggy_by_name(str_of(name));
}

static struct iggy_group_req group_of(const char *name) {
    return (struct iggy_group_req){.stream = named("s"), .topic = named("t"), .group = named(name)};
}

/* A stream s and a topic t with three partitions. */
static void create_topic(struct peer *p) {
    struct iggy_create_stream_req s = {.name = STR("s")};
    struct iggy_create_topic_req t = {.stream = named("s"), .name = STR("t"), .partitions_count = 3};
    CHECK_EQ(peer_call(p, IGGY_CMD_create_stream, &s, NULL), 0);
    CHECK_EQ(peer_call(p, IGGY_CMD_create_topic, &t, NULL), 0);
}

static void delete_topic(struct peer *p) {
    struct iggy_stream_req s = {.stream = named("s")};
    CHECK_EQ(peer_call(p, IGGY_CMD_delete_stream, &s, NULL), 0);
}

static uint32_t create_group(struct peer *p, const char *name, struct iggy_group *out) {
    struct iggy_create_group_req in = {.stream = named("s"), .topic = named("t"), .name = str_of(name)};
    return peer_call(p, IGGY_CMD_create_group, &in, out);
}

/* How many partitions the member has; -1: it is none. */
static int32_t synced(struct peer *p, const char *group) {
    struct iggy_group_req in = group_of(group);
    struct iggy_sync_group_res res;
    CHECK_EQ(peer_call(p, IGGY_CMD_sync_group, &in, &res), 0);
    return res.is_member ? (int32_t)res.partitions_count : -1;
}

static uint32_t members_of(struct peer *p, const char *group) {
    struct iggy_group_req in = group_of(group);
    struct iggy_get_group_res res;
    CHECK_EQ(peer_call(p, IGGY_CMD_get_group, &in, &res), 0);
    CHECK(res.found);
    return res.group.members_count;
}

static void group_life(struct rig *rig, uint32_t version) {
    struct peer p, q;
    struct iggy_group made;
    struct iggy_get_groups_res list;
    struct iggy_get_group_res shown;
    struct iggy_client_details me;
    struct iggy_get_groups_req topic = {.stream = named("s"), .topic = named("t")};
    struct iggy_group_req g = group_of("g"), none = group_of("none");
    peer_open(&p, rig, version, 1);
    peer_log_in(&p);
    peer_open(&q, rig, version, 2);
    peer_log_in(&q);
    create_topic(&p);
    CHECK_EQ(create_group(&p, "g", &made), 0);
    CHECK_EQ(made.id, 0);
    CHECK_EQ(made.partitions_count, 3);
    CHECK_EQ(made.members_count, 0);
    CHECK(str_equal(made.name, STR("g")));
    CHECK_EQ(create_group(&p, "g", NULL), IGGY_ERR_CONSUMER_GROUP_NAME_ALREADY_EXISTS);
    CHECK_EQ(synced(&p, "g"), -1);
    CHECK_EQ(peer_call(&p, IGGY_CMD_join_group, &none, NULL), IGGY_ERR_CONSUMER_GROUP_ID_NOT_FOUND);
    CHECK_EQ(peer_call(&p, IGGY_CMD_leave_group, &none, NULL), IGGY_ERR_CONSUMER_GROUP_ID_NOT_FOUND);
    CHECK_EQ(peer_call(&p, IGGY_CMD_delete_group, &none, NULL), IGGY_ERR_CONSUMER_GROUP_ID_NOT_FOUND);
    CHECK_EQ(peer_call(&p, IGGY_CMD_join_group, &g, NULL), 0);
    CHECK_EQ(peer_call(&q, IGGY_CMD_join_group, &g, NULL), 0);
    CHECK_EQ(synced(&p, "g"), 2);
    CHECK_EQ(synced(&q, "g"), 1);
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_group, &g, &shown), 0);
    CHECK_EQ(shown.members_count, 2);
    CHECK_EQ(shown.members[1].partitions_count, 1);
    CHECK_EQ(shown.members[1].partitions[0].value, 2);
    CHECK_EQ(peer_call(&q, IGGY_CMD_get_me, NULL, &me), 0);
    CHECK_EQ(me.client.groups_count, 1);
    CHECK_EQ(me.groups[0].group_id, 0);
    CHECK_EQ(peer_call(&p, IGGY_CMD_leave_group, &g, NULL), 0);
    CHECK_EQ(peer_call(&p, IGGY_CMD_leave_group, &g, NULL), IGGY_ERR_CONSUMER_GROUP_MEMBER_NOT_FOUND);
    CHECK_EQ(synced(&q, "g"), 3);
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_groups, &topic, &list), 0);
    CHECK_EQ(list.groups_count, 1);
    CHECK_EQ(list.groups[0].members_count, 1);
    CHECK_EQ(peer_call(&p, IGGY_CMD_delete_group, &g, NULL), 0);
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_group, &g, NULL), 0);
    CHECK_EQ(p.body.len, 0);
    CHECK_EQ(synced(&q, "g"), -1);
    delete_topic(&p);
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_groups, &topic, NULL), IGGY_ERR_STREAM_ID_NOT_FOUND);
    peer_close(&p);
    peer_close(&q);
}

TEST(a_group_is_made_joined_dealt_left_and_deleted) {
    struct rig rig;
    rig_start(&rig, 0, 0);
    for (size_t i = 0; i < COUNT_OF(versions); i++)
        group_life(&rig, versions[i]);
    rig_stop(&rig);
}

TEST(a_logout_leaves_all_groups) {
    struct rig rig;
    struct peer p, q;
    struct iggy_group_req g = group_of("g");
    rig_start(&rig, 0, 0);
    peer_open(&p, &rig, IGGY_0_11, 1);
    peer_log_in(&p);
    peer_open(&q, &rig, IGGY_0_12_2, 2);
    peer_log_in(&q);
    create_topic(&p);
    CHECK_EQ(create_group(&p, "g", NULL), 0);
    CHECK_EQ(peer_call(&p, IGGY_CMD_join_group, &g, NULL), 0);
    CHECK_EQ(peer_call(&q, IGGY_CMD_join_group, &g, NULL), 0);
    CHECK_EQ(members_of(&p, "g"), 2);
    CHECK_EQ(peer_call(&q, IGGY_CMD_logout, NULL, NULL), 0);
    CHECK_EQ(members_of(&p, "g"), 1);
    CHECK_EQ(synced(&p, "g"), 3);
    peer_close(&p);
    peer_close(&q);
    rig_stop(&rig);
}

/* The close is seen on a loop some time after it was done: the other client asks until it has been. */
TEST(a_0_11_client_that_goes_gives_its_partitions_to_the_others) {
    struct rig rig;
    struct peer p, q;
    struct iggy_group_req g = group_of("g");
    rig_start(&rig, 0, 0);
    peer_open(&p, &rig, IGGY_0_11, 1);
    peer_log_in(&p);
    peer_open(&q, &rig, IGGY_0_11, 2);
    peer_log_in(&q);
    create_topic(&p);
    CHECK_EQ(create_group(&p, "g", NULL), 0);
    CHECK_EQ(peer_call(&q, IGGY_CMD_join_group, &g, NULL), 0);
    CHECK_EQ(peer_call(&p, IGGY_CMD_join_group, &g, NULL), 0);
    CHECK_EQ(synced(&p, "g"), 1);
    peer_close(&q);
    int tries = 0;
    while (synced(&p, "g") != 3 && tries++ < 100000)
        ;
    CHECK_EQ(synced(&p, "g"), 3);
    peer_close(&p);
    rig_stop(&rig);
}

TEST_COSTLY(who_may_only_poll_can_not_use_groups_but_ask_for_a_sync) {
    struct rig rig;
    struct peer root, p;
    struct iggy_login_res res;
    struct iggy_group_req g = group_of("g");
    struct iggy_get_groups_req topic = {.stream = named("s"), .topic = named("t")};
    struct iggy_get_partition_route_req route = {.stream = named("s"), .topic = named("t")};
    struct iggy_create_user_req user = {.username = STR("poller"),
                                        .password = STR("password"),
                                        .status = IGGY_USER_ACTIVE,
                                        .has_permissions = true,
                                        .permissions = {.poll_messages = true}};
    rig_start(&rig, 0, 0);
    peer_open(&root, &rig, IGGY_0_12_2, 1);
    peer_log_in(&root);
    create_topic(&root);
    CHECK_EQ(create_group(&root, "g", NULL), 0);
    CHECK_EQ(peer_call(&root, IGGY_CMD_create_user, &user, NULL), 0);
    peer_open(&p, &rig, IGGY_0_12_2, 2);
    peer_send_login(&p, "poller", "password");
    CHECK(peer_read(&p));
    CHECK_EQ(p.code, 0);
    peer_decode(&p, IGGY_CMD_login_password, &res);
    p.session = res.session;
    CHECK_EQ(create_group(&p, "h", NULL), IGGY_ERR_UNAUTHORIZED);
    CHECK_EQ(peer_call(&p, IGGY_CMD_join_group, &g, NULL), IGGY_ERR_UNAUTHORIZED);
    CHECK_EQ(peer_call(&p, IGGY_CMD_leave_group, &g, NULL), IGGY_ERR_UNAUTHORIZED);
    CHECK_EQ(peer_call(&p, IGGY_CMD_delete_group, &g, NULL), IGGY_ERR_UNAUTHORIZED);
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_group, &g, NULL), IGGY_ERR_UNAUTHORIZED);
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_groups, &topic, NULL), IGGY_ERR_UNAUTHORIZED);
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_partition_route, &route, NULL), 0); /* SDKs ask before they poll */
    CHECK_EQ(synced(&p, "g"), -1);
    g.topic = named("elsewhere"); /* what is missing is missing for everyone */
    CHECK_EQ(peer_call(&p, IGGY_CMD_join_group, &g, NULL), IGGY_ERR_TOPIC_ID_NOT_FOUND);
    CHECK_EQ(peer_call(&p, IGGY_CMD_sync_group, &g, NULL), 0);
    CHECK_EQ(p.body.len, 0);
    const struct iggy_update_permissions_req nothing = {.user = named("poller")};
    CHECK_EQ(peer_call(&root, IGGY_CMD_update_permissions, &nothing, NULL), 0);
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_partition_route, &route, NULL), IGGY_ERR_UNAUTHORIZED);
    peer_close(&p);
    peer_close(&root);
    rig_stop(&rig);
}

/* ---- moving a partition to a new member ---- */

/* The group g on a topic with one partition for each of two members. Both partitions have messages. */
struct handover {
    struct rig rig;
    struct peer old, new; /* old is the only member. A join of new takes partition MOVED from it */
};

#define MOVED 1

static struct iggy_consumer group_consumer(void) {
    return (struct iggy_consumer){IGGY_CONSUMER_GROUP, named("g")};
}

static void send_to(struct peer *p, uint32_t partition) {
    struct iggy_batch_builder b = {0};
    struct iggy_send_messages_req in = {
        .target = {.stream = named("s"),
                   .topic = named("t"),
                   .partitioning = {.kind = IGGY_PARTITION_ID, .partition_id = partition},
                   .messages_count = 1}};
    uint8_t *body;
    CHECK_EQ(iggy_batch_builder_init(&b, 1000, 0), ST_OK);
    CHECK_EQ(iggy_batch_builder_add(&b, NULL, 1000, 1, 0, &body), ST_OK);
    *body = 'a';
    iggy_batch_builder_finish(&b, &in.batch);

    CHECK_EQ(peer_call(p, IGGY_CMD_send_messages, &in, NULL), 0);
    iggy_batch_builder_release(&b);
}

static void join(struct peer *p) {
    const struct iggy_group_req g = group_of("g");
    CHECK_EQ(peer_call(p, IGGY_CMD_join_group, &g, NULL), 0);
}

static void handover_start(struct handover *h, uint32_t version) {
    const struct iggy_partitions_req one = {.stream = named("s"), .topic = named("t"), .partitions_count = 1};
    rig_start(&h->rig, 0, 0);
    peer_open(&h->old, &h->rig, version, 1);
    peer_log_in(&h->old);
    peer_open(&h->new, &h->rig, version, 2);
    peer_log_in(&h->new);

    create_topic(&h->old);
    CHECK_EQ(peer_call(&h->old, IGGY_CMD_delete_partitions, &one, NULL), 0);
    for (uint32_t i = 0; i < 4; i++)
        send_to(&h->old, i % 2);
    CHECK_EQ(create_group(&h->old, "g", NULL), 0);
    join(&h->old);
}

static void handover_stop(struct handover *h) {
    peer_close(&h->old);
    peer_close(&h->new);
    rig_stop(&h->rig);
}

static struct iggy_poll_messages_req poll_of(uint32_t partition) {
    return (struct iggy_poll_messages_req){.consumer = group_consumer(),
                                           .stream = named("s"),
                                           .topic = named("t"),
                                           .partition = {.present = true, .id = partition},
                                           .strategy = {.kind = IGGY_FROM_NEXT},
                                           .count = 10};
}

/* The number of messages; -1: the response asks for a sync_group. */
static int32_t polled(struct peer *p, struct iggy_poll_messages_req in) {
    struct iggy_poll_messages_res res;
    CHECK_EQ(peer_call(p, IGGY_CMD_poll_messages, &in, &res), 0);
    return res.partition_id == IGGY_NO_PARTITION ? -1 : (int32_t)res.messages_count;
}

static uint32_t commit(struct peer *p, uint64_t offset) {
    const struct iggy_store_consumer_offset_req in = {.consumer = group_consumer(),
                                                      .stream = named("s"),
                                                      .topic = named("t"),
                                                      .partition = {.present = true, .id = MOVED},
                                                      .offset = offset,
                                                      .ack = IGGY_ACK_QUORUM};
    return peer_call(p, IGGY_CMD_store_consumer_offset, &in, NULL);
}

TEST(a_polled_partition_moves_when_its_last_message_is_committed) {
    for (size_t i = 0; i < COUNT_OF(versions); i++) {
        struct handover h;
        struct iggy_get_group_res shown;
        const struct iggy_group_req g = group_of("g");
        handover_start(&h, versions[i]);
        CHECK_EQ(polled(&h.old, poll_of(MOVED)), 2);
        join(&h.new);

        CHECK_EQ(commit(&h.old, 0), 0);
        CHECK_EQ(synced(&h.old, "g"), 1);
        CHECK_EQ(synced(&h.new, "g"), 0);
        CHECK_EQ(polled(&h.old, poll_of(MOVED)), -1);
        CHECK_EQ(polled(&h.new, poll_of(MOVED)), -1);
        CHECK_EQ(commit(&h.new, 1), IGGY_ERR_CONSUMER_GROUP_PARTITION_NOT_OWNED);
        CHECK_EQ(peer_call(&h.old, IGGY_CMD_get_group, &g, &shown), 0);
        CHECK(shown.members[0].partitions_count == 2 && shown.members[1].partitions_count == 0);

        CHECK_EQ(commit(&h.old, 1), 0);
        CHECK_EQ(synced(&h.new, "g"), 1);
        CHECK_EQ(polled(&h.new, poll_of(MOVED)), 0);
        CHECK_EQ(commit(&h.old, 1), IGGY_ERR_CONSUMER_GROUP_PARTITION_NOT_OWNED);
        handover_stop(&h);
    }
}

TEST(a_partition_that_was_polled_with_auto_commit_moves_at_once) {
    struct handover h;
    struct iggy_poll_messages_req in = poll_of(MOVED);
    in.auto_commit = true;
    handover_start(&h, IGGY_0_11);
    CHECK_EQ(polled(&h.old, in), 2);

    join(&h.new);
    CHECK_EQ(polled(&h.new, poll_of(MOVED)), 0);
    handover_stop(&h);
}

TEST(a_purge_ends_a_revocation) {
    struct handover h;
    const struct iggy_topic_req topic = {.stream = named("s"), .topic = named("t")};
    handover_start(&h, IGGY_0_11);
    CHECK_EQ(polled(&h.old, poll_of(MOVED)), 2);
    join(&h.new);
    CHECK_EQ(synced(&h.new, "g"), 0);

    CHECK_EQ(peer_call(&h.new, IGGY_CMD_purge_topic, &topic, NULL), 0);
    CHECK_EQ(synced(&h.new, "g"), 1);
    handover_stop(&h);
}

TEST(a_partition_that_is_deleted_and_recreated_awaits_no_commit) {
    struct handover h;
    const struct iggy_partitions_req one = {.stream = named("s"), .topic = named("t"), .partitions_count = 1};
    handover_start(&h, IGGY_0_11);
    CHECK_EQ(polled(&h.old, poll_of(MOVED)), 2);
    CHECK_EQ(peer_call(&h.new, IGGY_CMD_delete_partitions, &one, NULL), 0);
    CHECK_EQ(peer_call(&h.new, IGGY_CMD_create_partitions, &one, NULL), 0);

    join(&h.new);
    CHECK_EQ(synced(&h.new, "g"), 1);
    handover_stop(&h);
}

TEST(only_the_messages_of_a_poll_that_can_wait_count_as_prefetched) {
    const struct iggy_poll_messages_deferred_req deferred = {
        .poll = poll_of(MOVED), .min_count = 1, .bytes_max = 1 << 20};
    const struct iggy_identifier g = named("g");
    for (int can_wait = 0; can_wait < 2; can_wait++) {
        struct handover h;
        handover_start(&h, IGGY_0_12_2);
        if (can_wait)
            CHECK_EQ(peer_call(&h.old, IGGY_CMD_poll_messages_deferred, &deferred, NULL), 0);
        else
            CHECK_EQ(polled(&h.old, deferred.poll), 2);

        struct topic *t = store_topic_find(h.rig.server->settings.store, STR("s"), STR("t"));
        CHECK_EQ(
            groups_join(h.rig.server->groups, t, &g, h.new.session, clock_ms() - ASSIGNMENT_PREFETCHED_MS),
            0);
        topic_unref(t);
        CHECK_EQ(synced(&h.new, "g"), can_wait);
        handover_stop(&h);
    }
}

/* Starts a request of the old owner that waits, moves the partition, and ends the wait with a message in it. */
static void wait_during_handover(struct handover *h, uint32_t command, const void *in, void *out) {
    peer_send(&h->old, command, ++h->old.number, in);
    CHECK_EQ(synced(&h->old, "g"), 2); /* so the server has begun the request before it */
    join(&h->new);
    send_to(&h->new, MOVED);

    CHECK(peer_read(&h->old));
    CHECK_EQ(h->old.code, 0);
    peer_decode(&h->old, command, out);
}

TEST(a_waiting_poll_gets_no_message_of_a_partition_that_has_moved) {
    struct handover h;
    struct iggy_poll_messages_res res;
    struct iggy_poll_messages_deferred_req in = {.poll = poll_of(MOVED),
                                                 .wait_us = 60000000,
                                                 .min_count = 3,
                                                 .bytes_max = 1 << 20,
                                                 .request_timeout_us = 70000000};
    in.poll.auto_commit = true;
    handover_start(&h, IGGY_0_12_2);

    wait_during_handover(&h, IGGY_CMD_poll_messages_deferred, &in, &res);
    CHECK(res.partition_id == IGGY_NO_PARTITION && res.messages_count == 0);
    CHECK_EQ(polled(&h.new, poll_of(MOVED)), 3);
    handover_stop(&h);
}

TEST(a_waiting_fetch_gets_only_the_partitions_that_have_not_moved) {
    struct handover h;
    struct iggy_fetch_messages_res res;
    struct iggy_fetch_partition partitions[] = {
        {.partition_id = MOVED, .strategy = {.kind = IGGY_FROM_NEXT}, .bytes_max = 1 << 20},
        {.partition_id = 0, .strategy = {.kind = IGGY_FROM_NEXT}, .bytes_max = 1 << 20},
    };
    const struct iggy_fetch_messages_req in = {.consumer = group_consumer(),
                                               .stream = named("s"),
                                               .topic = named("t"),
                                               .wait_us = 60000000,
                                               .request_timeout_us = 70000000,
                                               .min_count = 5,
                                               .count = 10,
                                               .bytes_max = 1 << 20,
                                               .auto_commit = true,
                                               .partitions = partitions,
                                               .partitions_count = COUNT_OF(partitions)};
    handover_start(&h, IGGY_0_12_2);

    wait_during_handover(&h, IGGY_CMD_fetch_messages, &in, &res);
    CHECK_EQ(res.sections[0].status, IGGY_ERR_CONSUMER_GROUP_PARTITION_NOT_OWNED);
    CHECK_EQ(res.sections[0].messages_count, 0);
    CHECK_EQ(res.sections[1].messages_count, 2);
    CHECK_EQ(res.sections[1].batches_bytes, res.batches.len);
    CHECK_EQ(polled(&h.new, poll_of(MOVED)), 3);
    handover_stop(&h);
}

/* ---- clients that do not own the partition ---- */

TEST(only_the_owner_changes_a_groups_offset_and_that_is_checked_first) {
    struct handover h;
    const struct iggy_delete_consumer_offset_req in = {.consumer = group_consumer(),
                                                       .stream = named("s"),
                                                       .topic = named("t"),
                                                       .partition = {.present = true, .id = MOVED},
                                                       .ack = IGGY_ACK_QUORUM};
    handover_start(&h, IGGY_0_11);
    CHECK_EQ(commit(&h.old, 99), IGGY_ERR_INVALID_OFFSET);
    CHECK_EQ(commit(&h.new, 99), IGGY_ERR_CONSUMER_GROUP_PARTITION_NOT_OWNED);

    CHECK_EQ(commit(&h.old, 0), 0);
    CHECK_EQ(peer_call(&h.new, IGGY_CMD_delete_consumer_offset, &in, NULL),
             IGGY_ERR_CONSUMER_GROUP_PARTITION_NOT_OWNED);
    CHECK_EQ(peer_call(&h.old, IGGY_CMD_delete_consumer_offset, &in, NULL), 0);
    CHECK_EQ(peer_call(&h.old, IGGY_CMD_delete_consumer_offset, &in, NULL),
             IGGY_ERR_CONSUMER_OFFSET_NOT_FOUND);
    handover_stop(&h);
}

TEST(a_poll_of_a_missing_group_topic_or_stream_asks_for_a_sync) {
    struct handover h;
    struct iggy_poll_messages_req in = poll_of(0);
    handover_start(&h, IGGY_0_11);

    in.consumer.id = named("none");
    CHECK_EQ(polled(&h.old, in), -1);
    in.consumer.id = iggy_by_id(9);
    CHECK_EQ(polled(&h.old, in), -1);
    in.topic = named("none");
    CHECK_EQ(polled(&h.old, in), -1);
    in.stream = named("none");
    CHECK_EQ(polled(&h.old, in), -1);

    in.consumer.kind = IGGY_CONSUMER;
    CHECK_EQ(peer_call(&h.old, IGGY_CMD_poll_messages, &in, NULL), IGGY_ERR_STREAM_ID_NOT_FOUND);
    handover_stop(&h);
}
