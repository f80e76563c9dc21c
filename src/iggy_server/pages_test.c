/* Lists of 0.12.3, as a client walks through them. */
#include "base/le.h"
#include "iggy_server/peer_test.h"
#include "testing/test.h"

#define TOPICS_COUNT 2500
#define PAGE         1000

static void open_ready(struct peer *p, struct rig *rig) {
    rig_start(rig, 0, 0);
    peer_open(p, rig, IGGY_0_12_3, 1);
    peer_log_in(p);
}

static void close_ready(struct peer *p, struct rig *rig) {
    peer_close(p);
    rig_stop(rig);
}

static void make_topics(struct rig *rig, int count) {
    struct store *store = rig->server->settings.store;
    char name[16];
    CHECK_EQ(store_stream_ensure(store, STR("s")), ST_OK);
    for (int i = 0; i < count; i++) {
        struct topic *t;
        snprintf(name, sizeof name, "t%04d", i);
        const struct store_topic_new want = {.stream = STR("s"), .name = str_of(name), .partitions_count = 1};
        CHECK_EQ(store_topic_create(store, &want, &t), ST_OK);
        topic_unref(t);
    }
}

/* Topics "t0000", "t0001", ..: which one it is. */
static int number_of(struct str name) {
    int n = 0;
    CHECK_EQ(name.len, 5);
    for (int i = 1; i < 5; i++)
        n = n * 10 + name.ptr[i] - '0';
    return n;
}

static void delete_topic(struct peer *p, int number) {
    char name[16];
    snprintf(name, sizeof name, "t%04d", number);
    const struct iggy_topic_req in = {.stream = iggy_by_name(STR("s")), .topic = iggy_by_name(str_of(name))};
    CHECK_EQ(peer_call(p, IGGY_CMD_delete_topic, &in, NULL), 0);
}

struct walk {
    struct peer *p;
    uint8_t order, descending;
    uint8_t cursor[UINT8_MAX];
    int32_t cursor_len;
    int last; /* number of the last topic that came */
    bool seen[TOPICS_COUNT];
};

/* One page: how many topics. */
static uint32_t walk_page(struct walk *w) {
    const struct iggy_get_topics_req in = {.stream = iggy_by_name(STR("s")),
                                           .page = {.order = w->order,
                                                    .descending = w->descending,
                                                    .entries_max = PAGE,
                                                    .cursor = {w->cursor, w->cursor_len}}};
    struct iggy_get_topics_res res;
    CHECK_EQ(peer_call(w->p, IGGY_CMD_get_topics, &in, &res), 0);
    for (uint32_t i = 0; i < res.topics_count; i++) {
        int number = number_of(res.topics[i].name);
        CHECK(!w->seen[number]);
        CHECK(w->last < 0 || (w->descending ? number < w->last : number > w->last));
        w->seen[number] = true;
        w->last = number;
    }
    w->cursor_len = res.next.len;
    memcpy(w->cursor, res.next.ptr, (size_t)res.next.len);
    return res.topics_count;
}

/* Topics were made in the order of their numbers, so that both orders are the same. Between two pages some go: the one that the cursor names,
 * and others on both sides of it. */
TEST_COSTLY(a_walk_finds_each_topic_that_stays_once_in_both_orders_and_directions) {
    struct rig rig;
    struct peer p;
    bool there[TOPICS_COUNT];
    int left = TOPICS_COUNT;
    open_ready(&p, &rig);
    make_topics(&rig, TOPICS_COUNT);
    memset(there, true, sizeof there);
    for (uint8_t way = 0; way < 4; way++) {
        struct walk w = {.p = &p, .order = way / 2, .descending = way % 2, .last = -1};
        int pages = 0, found = 0, before = left;
        do {
            found += (int)walk_page(&w);
            pages++;
            const int gone[] = {w.last, 7 + way, TOPICS_COUNT - 9 - way};
            for (size_t i = 0; w.cursor_len > 0 && i < COUNT_OF(gone); i++) {
                if (there[gone[i]]) {
                    delete_topic(&p, gone[i]);
                    there[gone[i]] = false;
                    left--;
                }
            }
        } while (w.cursor_len > 0);
        CHECK_EQ(pages, 3);
        CHECK(found >= left && found <= before);
        for (int i = 0; i < TOPICS_COUNT; i++)
            CHECK(!there[i] || w.seen[i]);
    }
    close_ready(&p, &rig);
}

TEST(a_page_has_only_names_that_contain_the_text) {
    struct rig rig;
    struct peer p;
    struct iggy_get_topics_res res;
    open_ready(&p, &rig);
    make_topics(&rig, 30);
    const struct iggy_get_topics_req in = {.stream = iggy_by_name(STR("s")),
                                           .page = {.entries_max = PAGE, .name_part = STR("02")}};
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_topics, &in, &res), 0);
    CHECK_EQ(res.topics_count, 11); /* t0002, t0020 to t0029 */
    CHECK_EQ(res.next.len, 0);
    close_ready(&p, &rig);
}

/* ---- the other lists ---- */

TEST(streams_users_groups_and_partitions_come_in_pages_too) {
    struct rig rig;
    struct peer p;
    struct iggy_get_streams_res streams;
    struct iggy_get_users_res users;
    struct iggy_get_groups_res groups;
    struct iggy_get_partitions_res partitions;
    open_ready(&p, &rig);
    make_topics(&rig, 1);
    const struct iggy_create_stream_req stream = {.name = STR("another")};
    const struct iggy_create_user_req user = {
        .username = STR("alice"), .password = STR("secret"), .status = IGGY_USER_ACTIVE};
    struct iggy_create_group_req group = {
        .stream = iggy_by_name(STR("s")), .topic = iggy_by_name(STR("t0000")), .name = STR("g")};
    const struct iggy_partitions_req more = {
        .stream = group.stream, .topic = group.topic, .partitions_count = 2};
    CHECK_EQ(peer_call(&p, IGGY_CMD_create_stream, &stream, NULL), 0);
    CHECK_EQ(peer_call(&p, IGGY_CMD_create_user, &user, NULL), 0);
    CHECK_EQ(peer_call(&p, IGGY_CMD_create_group, &group, NULL), 0);
    group.name = STR("h");
    CHECK_EQ(peer_call(&p, IGGY_CMD_create_group, &group, NULL), 0);
    CHECK_EQ(peer_call(&p, IGGY_CMD_create_partitions, &more, NULL), 0);

    const struct iggy_page newest = {.order = IGGY_ORDER_CREATED, .descending = 1, .entries_max = 1};
    const struct iggy_list_req list = {newest};
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_streams, &list, &streams), 0);
    CHECK_EQ(streams.streams_count, 1);
    CHECK(str_equal(streams.streams[0].name, STR("another")));
    CHECK_EQ(streams.next.len, 17);
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_users, &list, &users), 0);
    CHECK_EQ(users.users_count, 1);
    CHECK(str_equal(users.users[0].username, STR("alice")));
    CHECK_EQ(users.next.len, 17);
    /* These two have no times: they are in the order of their ids. */
    const struct iggy_get_groups_req of_groups = {group.stream, group.topic, newest};
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_groups, &of_groups, &groups), 0);
    CHECK_EQ(groups.groups_count, 1);
    CHECK(str_equal(groups.groups[0].name, STR("h")));
    CHECK_EQ(groups.next.len, 9);
    const struct iggy_get_partitions_req of_partitions = {group.stream, group.topic, newest};
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_partitions, &of_partitions, &partitions), 0);
    CHECK_EQ(partitions.partitions_count, 1);
    CHECK_EQ(partitions.partitions[0].id, 2);
    CHECK_EQ(partitions.next.len, 9);
    close_ready(&p, &rig);
}

TEST(a_page_that_cannot_be_is_refused_and_one_of_nothing_is_empty) {
    static const uint8_t by_id[9] = {1}, by_time[17] = {2}, unknown[9] = {3};
    static const struct iggy_page bad[] = {
        {.entries_max = 1, .cursor = {by_time, sizeof by_time}},
        {.entries_max = 1, .cursor = {by_id, 8}},
        {.entries_max = 1, .cursor = {unknown, sizeof unknown}},
        {.entries_max = 1, .order = IGGY_ORDER_CREATED, .cursor = {by_id, sizeof by_id}},
    };
    const struct iggy_page all = {.entries_max = PAGE};
    struct rig rig;
    struct peer p;
    struct iggy_get_topics_res res;
    open_ready(&p, &rig);
    make_topics(&rig, 1);
    const struct iggy_identifier s = iggy_by_name(STR("s")), t = iggy_by_name(STR("t0000")),
                                 none = iggy_by_name(STR("none"));
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        const struct iggy_get_topics_req in = {s, bad[i]};
        CHECK_EQ(peer_call(&p, IGGY_CMD_get_topics, &in, NULL), IGGY_ERR_INVALID_COMMAND);
    }
    const struct iggy_get_topics_req missing = {none, all};
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_topics, &missing, &res), 0);
    CHECK_EQ(p.payload.len, 5);
    const struct iggy_get_partitions_req no_topic = {s, none, all},
                                         by_name = {s, t, {.entries_max = 1, .name_part = STR("x")}};
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_partitions, &no_topic, NULL), IGGY_ERR_STREAM_ID_NOT_FOUND);
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_partitions, &by_name, NULL), IGGY_ERR_INVALID_COMMAND);
    const struct iggy_get_groups_req no_groups = {s, none, all};
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_groups, &no_groups, NULL), IGGY_ERR_TOPIC_ID_NOT_FOUND);
    close_ready(&p, &rig);
}

/* Before 0.12.3 such a request was refused with 41. */
TEST_COSTLY(a_list_has_what_its_user_may_read) {
    struct rig rig;
    struct peer root, p;
    struct iggy_get_streams_res streams;
    struct iggy_get_topics_res topics;
    struct iggy_topic_permissions topic = {.topic_id = 1, .read_topic = true};
    struct iggy_stream_permissions stream = {.topics = &topic, .topics_count = 1};
    const struct iggy_create_user_req user = {.username = STR("alice"),
                                              .password = STR("secret"),
                                              .status = IGGY_USER_ACTIVE,
                                              .has_permissions = true,
                                              .permissions = {.streams = &stream, .streams_count = 1}};
    const struct iggy_list_req list = {{.entries_max = PAGE}};
    const struct iggy_get_topics_req in = {iggy_by_name(STR("s")), list.page};
    open_ready(&root, &rig);
    make_topics(&rig, 3);
    CHECK_EQ(peer_call(&root, IGGY_CMD_get_streams, &list, &streams), 0);
    for (uint32_t i = 0; i < streams.streams_count; i++)
        if (str_equal(streams.streams[i].name, STR("s")))
            stream.stream_id = streams.streams[i].id;
    CHECK_EQ(peer_call(&root, IGGY_CMD_create_user, &user, NULL), 0);
    peer_open(&p, &rig, IGGY_0_12_3, 2);
    peer_send_login(&p, "alice", "secret");
    CHECK(peer_read(&p));
    struct iggy_login_res login;
    peer_decode(&p, IGGY_CMD_login_password, &login);
    p.session = login.session;
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_streams, &list, &streams), 0);
    CHECK_EQ(streams.streams_count, 0);
    CHECK_EQ(peer_call(&p, IGGY_CMD_get_topics, &in, &topics), 0);
    CHECK_EQ(topics.topics_count, 1);
    CHECK_EQ(topics.topics[0].id, 1);
    peer_close(&p);
    close_ready(&root, &rig);
}
