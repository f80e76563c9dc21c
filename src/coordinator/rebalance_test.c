/* The reasons of rebalances (D11-120), and the limits of their history (D11-121). */
#include "coordinator/consumer_rig_test.h"
#include "coordinator/group.h"

#include "testing/test.h"

static void begin(struct rig *r) {
    rig_settings(r);
    topics_clear(r);
    topic_set("t", 2);
    rig_start(r);
}

/* Oldest first: "1 joined+2;2 partitions t;3 session_timeout 10000;" */
static const char *history(const struct rig *r, const char *group) {
    static char text[1000];
    struct rebalance_event events[REBALANCE_EVENTS_MAX];
    const struct group_describe describe = {.members.group = group_find(r->c, str_of(group))};

    text[0] = 0;
    for (int32_t i = group_rebalance_events(&describe, events); i-- > 0;) {
        const struct rebalance_reason *reason = &events[i].reason;
        text_add(text, sizeof text, "%d %s", (int)events[i].number, rebalance_cause_name(reason->cause));
        if (events[i].others_count > 0)
            text_add(text, sizeof text, "+%d", (int)events[i].others_count);
        if (reason->topic.len > 0)
            text_add(text, sizeof text, " %.*s", reason->topic.len, reason->topic.ptr);
        if (reason->timeout_ms > 0)
            text_add(text, sizeof text, " %d", reason->timeout_ms);
        text_add(text, sizeof text, ";");
    }
    return text;
}

TEST(a_classic_rebalance_keeps_its_start_and_each_removal) {
    static struct joined x[3];
    struct rig r;
    begin(&r);
    stable_group(&r, x, 3);

    struct joined again;
    CHECK_EQ(JOIN(&r, &again, .member = x[0].id, .session_ms = 600000), WAITS);
    for (int i = 0; i < 25; i++) {
        BEAT(&r, .member = x[1].id, .generation = 1);
        rig_wait(&r, 5000);
    }
    CHECK_TEXT(history(&r, "g"),
               "1 joined+2;2 requested;2 session_timeout 10000;2 join_timeout 60000;3 sync_timeout 60000;");
    rig_end(&r);
}

TEST(a_rebalance_of_a_consumer_group_names_what_changed) {
    struct beaten a, b;
    struct rig r;
    begin(&r);
    CHECK_EQ(CBEAT(&r, &a, .member = "a", .topics = "t", .rebalance_ms = 1000), GROUP_OK);
    CHECK_EQ(CBEAT(&r, &a, .member = "a", .epoch = 1, .topics = "t,u"), GROUP_OK);

    for (int32_t i = 1; i <= 3; i++) {
        topic_set("u", i % 3);
        coordinator_topics_changed(r.c);
        CHECK_EQ(CBEAT(&r, &a, .member = "a", .epoch = a.h.member_epoch), GROUP_OK);
    }
    CHECK_EQ(CBEAT(&r, &b, .member = "b", .topics = "t"), GROUP_OK);
    rig_wait(&r, 45000);

    CHECK_TEXT(history(&r, "g"), "1 joined;2 subscription;3 topic_found u;4 partitions u;5 topic_deleted u;"
                                 "6 joined;7 revoke_timeout 1000;8 session_timeout 45000;");
    rig_end(&r);
}

TEST(the_rebalances_of_an_empty_group_survive_a_change_of_protocol) {
    struct joined x;
    struct beaten a;
    struct rig r;
    begin(&r);
    stable_group(&r, &x, 1);

    CHECK_EQ(LEAVE(&r, .member = x.id), GROUP_OK);
    CHECK_EQ(CBEAT(&r, &a, .member = "a", .topics = "t"), GROUP_OK);
    CHECK_TEXT(history(&r, "g"), "1 joined;2 left;3 joined;");
    rig_end(&r);
}

TEST(a_rebalance_is_recent_for_ten_minutes) {
    struct beaten a;
    struct rig r;
    begin(&r);

    for (int minute = 1; minute <= 15; minute++) {
        CHECK_EQ(CBEAT(&r, &a, .member = "a", .topics = "t"), GROUP_OK);
        CHECK_EQ(CBEAT(&r, &a, .member = "a", .epoch = -1), GROUP_OK);
        coordinator_tick(r.c, r.now += 60000);

        const struct rebalance_counts n = group_rebalance_counts(group_find(r.c, STR("g")));
        CHECK_EQ(n.total, 2L * minute);
        CHECK_EQ(n.recent, minute < 9 ? 2 * minute : 18);
    }
    CHECK(strncmp(history(&r, "g"), "21 joined;", 10) == 0);
    rig_end(&r);
}

static void ignore_response(struct group_call *) {
}

static void join_with_long_reason(struct rig *r, struct group_join *join, const char *group) {
    static const char reason[30000];
    static const struct group_protocol protocol = {{"range", 5}, {NULL, 0}};
    *join = (struct group_join){.call.done = ignore_response,
                                .group = str_of(group),
                                .member = STR(""),
                                .instance = STR_NULL,
                                .reason = {reason, sizeof reason},
                                .session_ms = 10000,
                                .protocol_type = STR("other"),
                                .protocols = &protocol,
                                .protocols_count = 1};
    coordinator_join(r->c, join, r->now);
}

TEST_COSTLY(ten_thousand_joins_of_one_rebalance_are_one_event) {
    static struct group_join joins[10000];
    struct rig r;
    begin(&r);

    for (size_t i = 0; i < COUNT_OF(joins); i++)
        join_with_long_reason(&r, &joins[i], "g");
    CHECK_TEXT(history(&r, "g"), "1 joined+9999;");
    CHECK(r.c->events_bytes < 1000);

    coordinator_shutdown(r.c, r.now);
    rig_end(&r);
}

TEST_COSTLY(the_oldest_rebalances_of_many_groups_are_evicted) {
    struct rig r;
    begin(&r);

    for (int i = 0; i < 100000; i++) {
        struct group_join join;
        char group[16];
        snprintf(group, sizeof group, "%05d", i);
        join_with_long_reason(&r, &join, group);
        coordinator_cancel(r.c, &join.call, r.now);
    }
    CHECK_EQ(counts(&r).groups, 100000);
    CHECK(r.c->events_bytes <= REBALANCE_EVENTS_BYTES_MAX);
    CHECK_TEXT(history(&r, "00000"), "");
    CHECK_TEXT(history(&r, "99999"), "1 joined;1 disconnected;");
    rig_end(&r);
}
