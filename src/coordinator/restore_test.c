/* Groups that are exported, restored, paused and dropped: D11-100 to D11-103. */
#include "base/be.h"
#include "base/crc32c.h"
#include "base/mem.h"
#include "coordinator/consumer_rig_test.h"
#include "coordinator/saved_rig_test.h"
#include "coordinator/state.h"
#include "testing/test.h"

static struct rig rig;
static struct joined joined[2];
static struct beaten beaten;
static enum group_outcome place;

static enum group_outcome place_of(void *, struct str group, int64_t) {
    return group.ptr[0] == 'g' ? place : GROUP_OK;
}

static void begin(void) {
    rig_settings(&rig);
    topics_clear(&rig);
    topic_set("t", 4);
    saved_clear(&rig);
    place = GROUP_OK;
    rig.settings.place = place_of;
    rig_start(&rig);
}

static void begin_classic(void) {
    begin();
    stable_group(&rig, joined, 2);
    CHECK_EQ(saved_sync(&rig, true), 1);
}

/* The static member a has to release two partitions within 20 s. b subscribes with a pattern. */
static void begin_consumer(void) {
    begin();
    CHECK_EQ(CBEAT(&rig, &beaten, .member = "a", .instance = "i", .topics = "t", .rebalance_ms = 20000),
             GROUP_OK);
    CHECK_EQ(CBEAT(&rig, &beaten, .member = "b", .regex = "t.*"), GROUP_OK);
    CHECK_EQ(CBEAT(&rig, &beaten, .member = "a", .epoch = 1), GROUP_OK);
    CHECK_EQ(saved_sync(&rig, true), 1);
}

static void members_expire_after(int64_t ms) {
    rig_wait(&rig, ms - 1);
    CHECK_EQ(counts(&rig).members, 2);
    rig_wait(&rig, 2);
    CHECK(counts(&rig).members < 2);
    rig_end(&rig);
}

TEST(restored_members_get_their_whole_timeouts_whatever_the_limits_are) {
    begin_classic();
    rig_wait(&rig, 9000);
    rig.settings.members_max = rig.settings.members_per_group_max = 1;
    saved_restart(&rig);
    CHECK_EQ(CHECK_COMMIT(&rig, .member = joined[1].id, .generation = 1), GROUP_OK);
    members_expire_after(10000);

    begin_consumer();
    rig_wait(&rig, 19000);
    saved_restart(&rig);
    members_expire_after(20000);
}

static bool topic_not_known(void *, struct str, struct group_topic *out) {
    out->parts_count = -1;
    return false;
}

TEST(a_restored_group_does_not_change_before_or_after_its_topics_are_known) {
    begin_consumer();
    const struct coordinator_settings known = rig.settings;
    rig.settings.topic_find = topic_not_known;
    patterns_set(false, false);
    saved_restart(&rig);

    for (int i = 0; i < 2; i++) {
        CHECK_EQ(CBEAT(&rig, &beaten, .member = "a", .instance = "i", .epoch = 1, .topics = "t"), GROUP_OK);
        CHECK_EQ(CBEAT(&rig, &beaten, .member = "b", .epoch = 2, .regex = "t.*"), GROUP_OK);
        CHECK_EQ(beaten.h.call.save_first.len, 0);
        CHECK_EQ(saved_sync(&rig, true), 0);
        CHECK(saved_is_current(&rig));

        rig.c->settings = known;
        patterns_set(true, false);
        coordinator_topics_changed(rig.c);
    }
    rig_end(&rig);
}

TEST(heartbeats_commits_and_a_shutdown_save_nothing) {
    begin_classic();
    CHECK_EQ(BEAT(&rig, .member = joined[0].id, .generation = 1), GROUP_OK);
    CHECK_EQ(CHECK_COMMIT(&rig, .member = joined[0].id, .generation = 1), GROUP_OK);
    coordinator_shutdown(rig.c, rig.now);
    CHECK_EQ(saved_sync(&rig, true), 0);
    rig_end(&rig);
}

TEST(an_empty_group_is_stored_until_it_is_removed) {
    for (int omits = 0; omits < 2; omits++) {
        begin_classic();
        rig.c->settings.omits_empty = omits;
        rig_wait(&rig, 20000);
        saved_sync(&rig, true);
        saved_restart(&rig);
        CHECK_TEXT(listed(&rig, NULL), omits ? "" : "g Empty 'consumer' classic;");

        rig_wait(&rig, rig.settings.empty_keep_ms);
        saved_sync(&rig, true);
        CHECK_EQ(saved_state().len, 0);
        rig_end(&rig);
    }
}

static void load_for(int64_t ms) {
    place = GROUP_LOADING;
    CHECK_EQ(BEAT(&rig, .member = "a"), GROUP_LOADING);
    rig_wait(&rig, ms);
    place = GROUP_OK;
    coordinator_moved(rig.c, rig.now);
}

TEST(no_member_expires_while_its_group_is_loading) {
    for (int64_t ms = 5000; ms <= 500000; ms *= 100) {
        begin_classic();
        load_for(ms);
        members_expire_after(10000);

        begin_consumer();
        load_for(ms);
        members_expire_after(20000);
    }
}

TEST(a_group_of_another_server_is_dropped_and_refused) {
    static struct joined waiting;
    begin_classic();
    CHECK_EQ(JOIN(&rig, &waiting, .group = "g"), WAITS);

    place = GROUP_NOT_COORDINATOR;
    coordinator_moved(rig.c, rig.now);
    CHECK_EQ(waiting.j.call.outcome, GROUP_NOT_COORDINATOR);
    CHECK_EQ(counts(&rig).bytes, 0);
    CHECK_EQ(saved_sync(&rig, true), 0);

    CHECK_EQ(JOIN(&rig, &waiting, .group = "g"), GROUP_NOT_COORDINATOR);
    CHECK_EQ(CBEAT(&rig, &beaten, .member = "a", .topics = "t"), GROUP_NOT_COORDINATOR);
    CHECK_EQ(CHECK_COMMIT(&rig, .fetch = true), GROUP_NOT_COORDINATOR);
    CHECK_EQ(deleted(&rig, "g", true), GROUP_NOT_COORDINATOR);
    CHECK_TEXT(listed(&rig, (const char *[]){"g", "own", NULL}), "own Empty '' classic;");
    rig_end(&rig);
}

/* Into a new coordinator, which must be empty after an error. */
static enum status restored(const uint8_t *state, int32_t len, int failing_allocation) {
    rig_start(&rig);
    mem_fail_at(failing_allocation);
    enum status st = coordinator_restore(rig.c, STR("g"), (struct bytes){state, len}, rig.now);
    mem_fail_at(0);

    CHECK_EQ(counts(&rig).bytes > 0, st == ST_OK);
    rig_end(&rig);
    return st;
}

static void check_failures(void) {
    uint8_t state[1000] = {0};
    const int32_t len = saved_state().len;
    memcpy(state, saved_state().ptr, (size_t)len);
    rig_end(&rig);

    enum status st = ST_NO_MEMORY;
    for (int nth = 1; st == ST_NO_MEMORY; nth++)
        st = restored(state, len, nth);
    CHECK_EQ(st, ST_OK);

    for (int32_t i = 0; i < len; i++) {
        state[i]++;
        CHECK_EQ(restored(state, len, 0), i == 0 ? ST_UNSUPPORTED : ST_CORRUPT);
        state[i]--;
    }

    for (int32_t cut = 0; cut <= len + 1; cut++) {
        if (cut >= STATE_HEADER_BYTES)
            be_set(state + 1, 4, crc32c(0, state + STATE_HEADER_BYTES, (size_t)cut - STATE_HEADER_BYTES));
        CHECK_EQ(restored(state, cut, 0), cut == len ? ST_OK : ST_CORRUPT);
    }
}

TEST(a_cut_a_changed_byte_or_a_lack_of_memory_restores_nothing) {
    begin_classic();
    check_failures();
    begin_consumer();
    check_failures();
}
