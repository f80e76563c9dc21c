/* The cache of topics for the coordinator (D11-97), on a loop with a coordinator. */
#include "kafka/groups/topics.h"

#include <errno.h>
#include <semaphore.h>
#include <time.h>

#include "base/clock.h"
#include "base/mem.h"
#include "net/loop.h"
#include "testing/test.h"

#define PATIENCE_S 20
#define START_MS   rig.start_ms /* groups_submit has the real clock: times are from there on */

static struct rig {
    struct backend backend;
    struct loop *loop;
    struct groups *groups;
    struct group_topics *topics;
    int64_t start_ms;
    int32_t asked; /* names, in all lookups */
    int32_t lookups;
    bool unknown; /* every lookup fails */
    bool late_is_there;
} rig;

/* The backend knows "here" (id 2.., three partitions), and later "late" (id 7.., two). */
static void fake_topics(struct backend *, struct backend_topics *call) {
    rig.lookups++;
    rig.asked += call->parts_count;
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_topics_part *part = &call->parts[i];
        bool here = str_equal(part->topic, STR("here")), late = str_equal(part->topic, STR("late"));
        part->found = (struct backend_topic){
            .name = part->topic, .id = {{here ? 2 : 7}}, .partitions_count = here ? 3 : 2};
        part->status = rig.unknown                           ? ST_UNAVAILABLE
                       : here || (late && rig.late_is_there) ? ST_OK
                                                             : ST_NOT_FOUND;
    }
    op_start(&call->op, NULL);
    op_complete(&call->op, ST_OK);
}

static const struct backend_ops fake_ops = {.name = "fake", .topics = fake_topics};

static void fake_random(void *, uint8_t out[16]) {
    static uint8_t last;
    memset(out, ++last, 16);
}

static bool rig_find(void *, struct str name, struct group_topic *out) {
    return group_topics_find(rig.topics, name, out);
}

static void rig_open(void) {
    rig = (struct rig){.backend = {&fake_ops}, .start_ms = clock_ms()};
    CHECK_EQ(loop_new(0, &rig.loop), ST_OK);
    CHECK_EQ(loop_start(rig.loop), ST_OK);
    const struct group_topics_settings settings = {&rig.backend, rig.loop, &rig.groups, NULL};
    CHECK_EQ(group_topics_new(&settings, &rig.topics), ST_OK);
    struct coordinator_settings groups;
    coordinator_settings_default(&groups);
    groups.random = fake_random;
    groups.topic_find = rig_find;
    CHECK_EQ(groups_new(&groups, rig.loop, &rig.groups), ST_OK);
}

static void rig_close(void) {
    loop_stop(rig.loop);
    groups_free(rig.groups);
    group_topics_free(rig.topics);
    loop_free(rig.loop);
}

/* ---- something to do on the coordinator's loop ---- */

struct visit {
    struct op start;
    struct groups_job job;
    void (*body)(struct coordinator *c);
    sem_t ended;
};

static void visit_begin(struct groups_job *job, struct coordinator *c, int64_t) {
    container_of(job, struct visit, job)->body(c);
    groups_job_end(job);
}

static void visit_on_back(struct op *op) {
    sem_post(&container_of(op, struct visit, job.op)->ended);
}

static void visit_start(struct op *op) {
    struct visit *v = container_of(op, struct visit, start);
    groups_submit(rig.groups, &v->job, visit_begin, rig.loop, visit_on_back);
}

static void on_loop(void (*body)(struct coordinator *c)) {
    struct visit v = {.body = body};
    sem_init(&v.ended, 0, 0);
    op_init(&v.start, rig.loop, visit_start);
    loop_post(&v.start);
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += PATIENCE_S;
    int failed;
    do
        failed = sem_timedwait(&v.ended, &until);
    while (failed && errno == EINTR);
    CHECK_EQ(failed, 0);
    sem_destroy(&v.ended);
}

static bool finds(const char *name, int32_t parts) {
    struct group_topic topic = {.parts_count = 0};
    bool found = group_topics_find(rig.topics, str_of(name), &topic);
    return parts == 0 ? !found : found && topic.parts_count == parts;
}

static void put(struct coordinator *c, const char *name, enum status status, int32_t parts) {
    struct backend_topics_part part = {
        .topic = str_of(name), .status = status, .found = {.id = {{5}}, .partitions_count = parts}};
    group_topics_put(rig.topics, c, &part, 1, START_MS);
}

/* The partitions that a member of group "g" which reads "late" has; it joins with the first call. -1: as before. */
static int32_t member_parts(struct coordinator *c, int32_t epoch);

static int32_t given;
static void member_done(struct group_call *call) {
    const struct group_consumer_heartbeat *h = container_of(call, struct group_consumer_heartbeat, call);
    struct group_parts parts = h->assignment;
    struct group_part part;
    CHECK_EQ(call->outcome, GROUP_OK);
    given = h->has_assignment ? 0 : -1;
    while (h->has_assignment && group_parts_next(&parts, &part))
        given++;
}

static int32_t member_parts(struct coordinator *c, int32_t epoch) {
    const struct str topic = STR("late");
    struct group_consumer_heartbeat h = {.call.done = member_done,
                                         .group = STR("g"),
                                         .member = STR("m"),
                                         .instance = STR_NULL,
                                         .rack = STR_NULL,
                                         .client_id = STR("c"),
                                         .host = STR("h"),
                                         .epoch = epoch,
                                         .rebalance_ms = epoch == 0 ? 1000 : -1,
                                         .topics = &topic,
                                         .topics_count = epoch == 0 ? 1 : -1,
                                         .regex = STR_NULL,
                                         .assignor = STR_NULL,
                                         .owned_count = epoch == 0 ? 0 : -1};
    group_topics_put(rig.topics, c, NULL, 0, START_MS);
    coordinator_consumer_heartbeat(c, &h, START_MS);
    return given;
}

/* ---- answers of the backend ---- */

static void body_put(struct coordinator *c) {
    CHECK(finds("t", 0));
    put(c, "t", ST_OK, 4);
    CHECK(finds("t", 4));
    put(c, "t", ST_OK, 5);
    CHECK(finds("t", 5));
    put(c, "t", ST_UNAVAILABLE, 0);
    put(c, "t", ST_TIMED_OUT, 0);
    CHECK(finds("t", 5));
    put(c, "t", ST_NOT_FOUND, 0);
    CHECK(finds("t", 0));
}

TEST(a_failed_lookup_changes_nothing) { /* D11-97 */
    rig_open();
    on_loop(body_put);
    rig_close();
}

static void body_no_id(struct coordinator *c) {
    struct backend_topics_part part = {.topic = STR("t"), .found = {.partitions_count = 3}};
    group_topics_put(rig.topics, c, &part, 1, START_MS);
    CHECK(finds("t", 0));
    part.topic = STR("a b");
    group_topics_put(rig.topics, c, &part, 1, START_MS);
    CHECK(finds("a b", 0));
}

TEST(a_topic_without_id_or_with_a_bad_name_does_not_exist) {
    rig_open();
    on_loop(body_no_id);
    rig_close();
}

/* ---- lookups ---- */

static int64_t refresh_ms;

static void body_find_here(struct coordinator *) {
    struct group_topic topic;
    (void)group_topics_find(rig.topics, STR("here"), &topic);
}

static void body_refresh(struct coordinator *) {
    group_topics_refresh(rig.topics, refresh_ms);
}

static void refresh(int64_t now_ms) {
    refresh_ms = now_ms;
    on_loop(body_refresh);
    for (int i = 0; i < 4; i++) /* the lookup and its result were posted before these */
        on_loop(body_find_here);
}

static void body_here_is_known(struct coordinator *) {
    CHECK(finds("here", 3));
}

TEST(a_name_that_a_group_uses_is_looked_up_and_again_when_it_is_old) { /* D11-97 */
    rig_open();
    refresh(START_MS);
    CHECK_EQ(rig.lookups, 0);
    refresh(START_MS + GROUP_TOPICS_REFRESH_MS); /* the call above has used the name */
    CHECK_EQ(rig.lookups, 1);
    CHECK_EQ(rig.asked, 1);
    on_loop(body_here_is_known);
    refresh(START_MS + 3 * GROUP_TOPICS_REFRESH_MS);
    CHECK_EQ(rig.lookups, 1);
    refresh(START_MS + GROUP_TOPICS_KNOWN_MS + PATIENCE_S * 1000);
    CHECK_EQ(rig.lookups, 2);
    CHECK_EQ(rig.asked, 2);
    rig_close();
}

static void body_missing(struct coordinator *c) {
    CHECK_EQ(member_parts(c, 0), 0);
    group_topics_refresh(rig.topics, START_MS);
}

static void body_still_missing(struct coordinator *c) {
    CHECK_EQ(member_parts(c, 1), -1);
    rig.late_is_there = true;
    group_topics_invalidate(rig.topics);
    group_topics_refresh(rig.topics, START_MS + GROUP_TOPICS_REFRESH_MS - 1); /* too soon */
}

static void body_look_again(struct coordinator *c) {
    CHECK_EQ(member_parts(c, 1), -1);
    group_topics_refresh(rig.topics, START_MS + GROUP_TOPICS_REFRESH_MS);
}

static int32_t seen;
static void body_member(struct coordinator *c) {
    seen = member_parts(c, 1);
}

TEST(a_created_topic_reaches_the_members_that_wait_for_it) { /* D11-97 */
    rig_open();
    on_loop(body_missing);
    on_loop(body_still_missing);
    CHECK_EQ(rig.lookups, 1);
    on_loop(body_look_again);
    seen = -1;
    for (int i = 0; i < 4 && seen < 0; i++)
        on_loop(body_member);
    CHECK_EQ(seen, 2);
    CHECK_EQ(rig.lookups, 2);
    rig_close();
}

static void body_unwanted(struct coordinator *c) {
    put(c, "never-asked-for", ST_NOT_FOUND, 0);
    put(c, "t", ST_OK, 1);
    group_topics_refresh(rig.topics, START_MS + GROUP_TOPICS_UNUSED_MS + 1);
}

TEST(a_name_that_no_group_uses_is_removed) { /* D11-97 */
    rig_open();
    on_loop(body_unwanted);
    CHECK_EQ(rig.lookups, 0);
    rig_close();
}

static void body_stopped(struct coordinator *c) {
    group_topics_put(rig.topics, c, NULL, 0, START_MS);
    CHECK(finds("here", 0));
    group_topics_stop(rig.topics);
    group_topics_refresh(rig.topics, START_MS);
}

TEST(a_stopping_server_looks_up_no_names) {
    rig_open();
    on_loop(body_stopped);
    CHECK_EQ(rig.lookups, 0);
    rig_close();
}

static void body_fill(struct coordinator *c) {
    char name[32];
    put(c, "kept", ST_OK, 9);
    for (int i = 0; i < GROUP_TOPICS_MAX + 10; i++) {
        snprintf(name, sizeof name, "missing-%d", i);
        CHECK(finds(name, 0));
    }
    CHECK(finds("kept", 9));
    group_topics_refresh(rig.topics, START_MS);
}

TEST(names_without_topic_make_room_and_are_looked_up_in_rounds) { /* D11-97 */
    rig_open();
    on_loop(body_fill);
    CHECK_EQ(rig.lookups, 1);
    CHECK(rig.asked <= GROUP_TOPICS_LOOKUP_MAX);
    rig_close();
}

TEST_OOM(a_table_without_memory_says_so) {
    const struct group_topics_settings settings = {&rig.backend, NULL, &rig.groups, NULL};
    struct group_topics *t;
    struct group_topic topic;
    if (group_topics_new(&settings, &t) != ST_OK)
        return;
    CHECK(!group_topics_find(t, STR("a"), &topic));
    CHECK(!group_topics_find(t, STR("b"), &topic));
    group_topics_free(t);
}

TEST(invalidate_and_free_accept_null) {
    group_topics_invalidate(NULL);
    group_topics_free(NULL);
}
