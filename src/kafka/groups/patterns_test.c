/* Which topics the patterns of consumer groups match: D11-99. On a loop with a coordinator, matching in the pool. */
#include "kafka/groups/patterns.h"

#include <errno.h>
#include <semaphore.h>
#include <time.h>

#include "access/access.h"
#include "base/clock.h"
#include "base/mem.h"
#include "net/loop.h"
#include "net/work.h"
#include "testing/test.h"

#define PATIENCE_S 60
#define START_MS   rig.start_ms /* groups_submit has the real clock: times are from there on */
#define TOPICS_MAX 2000

static struct rig {
    struct backend backend;
    struct loop *loop;
    struct groups *groups;
    struct group_topics *topics;
    struct group_patterns *patterns;
    int64_t start_ms;
    struct backend_topic known[TOPICS_MAX];
    int32_t known_count;
    enum status status;
    _Atomic int32_t lists;
    struct access_user user; /* of the patterns, if it has an access */
    _Atomic bool knows_user;
} rig;

static void fake_topics(struct backend *, struct backend_topics *call) {
    for (int32_t i = 0; i < call->parts_count; i++) /* kafka/groups/topics.h asks too */
        call->parts[i].status = ST_UNAVAILABLE;
    rig.lists += call->all;
    call->topics = rig.known;
    call->topics_count = rig.known_count;
    call->status = rig.status;
    op_start(&call->op, NULL);
    op_complete(&call->op, ST_OK);
}

static const struct backend_ops fake_ops = {.name = "fake", .topics = fake_topics};

static void fake_random(void *, uint8_t out[16]) {
    memset(out, 1, 16);
}

/* "a,b": with one partition each, in that order. */
static void topics_are(const char *names) {
    rig.known_count = 0;
    while (*names) {
        const char *comma = strchr(names, ',');
        int32_t len = comma ? (int32_t)(comma - names) : (int32_t)strlen(names);
        rig.known[rig.known_count++] =
            (struct backend_topic){.name = {names, len}, .id = {{1}}, .partitions_count = 1};
        names += len + (comma != NULL);
    }
}

static void rig_open(const char *names) {
    memset(&rig, 0, sizeof rig);
    rig.backend.ops = &fake_ops;
    rig.start_ms = clock_ms();
    topics_are(names);
    CHECK_EQ(work_start(1), ST_OK);
    CHECK_EQ(loop_new(0, &rig.loop), ST_OK);
    CHECK_EQ(loop_start(rig.loop), ST_OK);
    const struct group_topics_settings settings = {&rig.backend, rig.loop, &rig.groups, &rig.user.access};
    CHECK_EQ(group_topics_new(&settings, &rig.topics), ST_OK);
    rig.patterns = group_topics_patterns(rig.topics);
    struct coordinator_settings groups;
    coordinator_settings_default(&groups);
    groups.random = fake_random;
    CHECK_EQ(groups_new(&groups, rig.loop, &rig.groups), ST_OK);
}

static void rig_close(void) {
    work_stop();
    loop_stop(rig.loop);
    groups_free(rig.groups);
    group_topics_free(rig.topics);
    loop_free(rig.loop);
}

/* ---- something to do on the coordinator's loop ---- */

struct visit {
    struct op start;
    struct groups_job job;
    const char *pattern; /* to find */
    int64_t refresh_ms;  /* or the time of a refresh */
    enum status offered;
    int64_t version; /* in and out */
    enum group_pattern found;
    char names[300]; /* "a,b,"; "-": not set */
    sem_t ended;
};

static void visit_find(struct visit *v) {
    struct group_matches matches = {.version = v->version, .count = -1};
    struct arena arena;
    arena_init(&arena, NULL, 0, SIZE_MAX);
    struct str pattern = group_patterns_of(&arena, rig.user.access ? &rig.user : NULL, str_of(v->pattern));
    group_patterns_prepare(rig.patterns, pattern, v->offered, START_MS);
    v->found = group_patterns_find(rig.patterns, pattern, &matches);
    arena_release(&arena);
    v->version = matches.version;
    strcpy(v->names, matches.count < 0 ? "-" : "");
    for (int32_t i = 0; i < matches.count; i++)
        snprintf(v->names + strlen(v->names), sizeof v->names - strlen(v->names), "%.*s,",
                 matches.names[i].len, matches.names[i].ptr);
}

static void visit_begin(struct groups_job *job, struct coordinator *, int64_t) {
    struct visit *v = container_of(job, struct visit, job);
    if (v->pattern)
        visit_find(v);
    else
        group_topics_refresh(rig.topics, v->refresh_ms);
    groups_job_end(job);
}

static void visit_on_back(struct op *op) {
    sem_post(&container_of(op, struct visit, job.op)->ended);
}

static void visit_start(struct op *op) {
    struct visit *v = container_of(op, struct visit, start);
    groups_submit(rig.groups, &v->job, visit_begin, rig.loop, visit_on_back);
}

static void visit(struct visit *v) {
    sem_init(&v->ended, 0, 0);
    op_init(&v->start, rig.loop, visit_start);
    loop_post(&v->start);
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += PATIENCE_S;
    int failed;
    do
        failed = sem_timedwait(&v->ended, &until);
    while (failed && errno == EINTR);
    CHECK_EQ(failed, 0);
    sem_destroy(&v->ended);
}

static struct visit found;

static enum group_pattern find(const char *pattern, enum status offered, int64_t version) {
    found = (struct visit){.pattern = pattern, .offered = offered, .version = version};
    visit(&found);
    return found.found;
}

static void refresh(int64_t now_ms) {
    struct visit v = {.refresh_ms = now_ms};
    visit(&v);
}

/* Asks until it is another version than that, or refused. */
static void find_until(const char *pattern, int64_t version) {
    int64_t until_ms = clock_ms() + PATIENCE_S * 1000;
    do {
        CHECK(clock_ms() < until_ms);
        find(pattern, ST_OK, version);
    } while (found.found == GROUP_PATTERN_NOT_KNOWN_YET ||
             (found.found == GROUP_PATTERN_KNOWN && found.version == version));
}

/* ---- rules ---- */

TEST(a_pattern_is_matched_in_the_next_round_and_returned_if_the_version_differs) {
    rig_open("a,b,ba");
    CHECK_EQ(find("b.*", ST_OK, 0), GROUP_PATTERN_NOT_KNOWN_YET);
    refresh(START_MS);
    find_until("b.*", 0);
    CHECK_EQ(found.found, GROUP_PATTERN_KNOWN);
    CHECK_TEXT(found.names, "b,ba,");
    CHECK_EQ(find("b.*", ST_OK, found.version), GROUP_PATTERN_KNOWN);
    CHECK_TEXT(found.names, "-");
    CHECK_EQ(rig.lists, 1);
    rig_close();
}

TEST(new_and_deleted_topics_are_seen_after_some_time_or_an_invalidation) { /* D11-97 */
    rig_open("a,b");
    find("b.*", ST_OK, 0);
    refresh(START_MS);
    find_until("b.*", 0);
    int64_t version = found.version;
    topics_are("a,b,bb");
    refresh(START_MS + GROUP_PATTERNS_CHANGED_MS);
    CHECK_EQ(rig.lists, 1); /* not invalidated yet */
    group_topics_invalidate(rig.topics);
    refresh(START_MS + GROUP_PATTERNS_CHANGED_MS);
    find_until("b.*", version);
    CHECK_TEXT(found.names, "b,bb,");
    version = found.version;
    topics_are("bb");
    refresh(START_MS + GROUP_PATTERNS_CHANGED_MS + GROUP_PATTERNS_LIST_MS - 1);
    CHECK_EQ(rig.lists, 2);
    refresh(START_MS + PATIENCE_S * 1000);
    find_until("b.*", version);
    CHECK_TEXT(found.names, "bb,");
    CHECK_EQ(rig.lists, 3);
    rig_close();
}

TEST(other_topics_do_not_change_the_version_of_a_pattern) {
    rig_open("a,b,x");
    find("b.*", ST_OK, 0);
    find(".*", ST_OK, 0);
    refresh(START_MS);
    find_until("b.*", 0);
    int64_t version = found.version;
    find_until(".*", 0);
    int64_t all_version = found.version;
    topics_are("b,c,d,x"); /* the places of bits are other ones */
    refresh(START_MS + PATIENCE_S * 1000);
    find_until(".*", all_version);
    CHECK_TEXT(found.names, "b,c,d,x,");
    CHECK_EQ(find("b.*", ST_OK, version), GROUP_PATTERN_KNOWN);
    CHECK_EQ(found.version, version);
    CHECK_EQ(find("b.*", ST_OK, 0), GROUP_PATTERN_KNOWN);
    CHECK_TEXT(found.names, "b,");
    rig_close();
}

TEST(a_failed_listing_changes_nothing) { /* D11-97 */
    rig_open("a");
    find(".*", ST_OK, 0);
    refresh(START_MS);
    find_until(".*", 0);
    int64_t version = found.version;
    topics_are("a,b");
    rig.status = ST_UNAVAILABLE;
    refresh(START_MS + GROUP_PATTERNS_LIST_MS);
    while (rig.lists < 2)
        find(".*", ST_OK, version);
    CHECK_EQ(find(".*", ST_OK, version), GROUP_PATTERN_KNOWN);
    CHECK_EQ(found.version, version);
    rig.status = ST_OK;
    refresh(START_MS + 2 * GROUP_PATTERNS_LIST_MS);
    find_until(".*", version);
    CHECK_TEXT(found.names, "a,b,");
    rig_close();
}

TEST(topics_without_id_or_with_a_bad_name_are_not_matched) {
    rig_open("a b,c,d,e");
    rig.known[2].id = (struct uuid){{0}};
    find(".*", ST_OK, 0);
    refresh(START_MS);
    find_until(".*", 0);
    CHECK_TEXT(found.names, "c,e,");
    rig_close();
}

TEST(a_pattern_that_is_not_valid_or_has_no_room_is_not_kept) {
    char text[16];
    rig_open("a");
    CHECK_EQ(find("(", ST_INVALID, 0), GROUP_PATTERN_INVALID);
    CHECK_EQ(find("a", ST_NO_MEMORY, 0), GROUP_PATTERN_NOT_AVAILABLE);
    CHECK_EQ(find("", ST_OK, 0), GROUP_PATTERN_NOT_AVAILABLE);
    refresh(START_MS);
    CHECK_EQ(rig.lists, 0); /* there is no pattern */
    for (int i = 0; i < GROUP_PATTERNS_MAX; i++) {
        snprintf(text, sizeof text, "a%d", i);
        CHECK_EQ(find(text, ST_OK, 0), GROUP_PATTERN_NOT_KNOWN_YET);
    }
    CHECK_EQ(find("b", ST_OK, 0), GROUP_PATTERN_NOT_AVAILABLE);
    refresh(START_MS + GROUP_TOPICS_UNUSED_MS + 1); /* the patterns are unused now */
    CHECK_EQ(find("b", ST_OK, 0), GROUP_PATTERN_NOT_KNOWN_YET);
    rig_close();
}

TEST(an_unchecked_pattern_is_refused_when_it_is_matched) {
    rig_open("a");
    CHECK_EQ(find("(", ST_OK, 0), GROUP_PATTERN_NOT_KNOWN_YET);
    refresh(START_MS);
    find_until("(", 0);
    CHECK_EQ(found.found, GROUP_PATTERN_INVALID);
    rig_close();
}

/* Each state of the automaton is another one, so that each byte costs as much as the pattern is long. */
TEST_COSTLY(a_pattern_that_takes_too_long_is_refused_and_the_others_are_not) {
    static char names[TOPICS_MAX][250];
    uint32_t seed = 1;
    rig_open("");
    for (int i = 0; i < TOPICS_MAX; i++) {
        for (int j = 0; j < 249; j++)
            names[i][j] = "ab"[(seed = seed * 1664525 + 1013904223) >> 31];
        rig.known[rig.known_count++] =
            (struct backend_topic){.name = str_of(names[i]), .id = {{1}}, .partitions_count = 1};
    }
    find("(.*)(a|b|c|d|e){800}", ST_OK, 0);
    find("a.*", ST_OK, 0);
    refresh(START_MS);
    find_until("(.*)(a|b|c|d|e){800}", 0);
    CHECK_EQ(found.found, GROUP_PATTERN_INVALID);
    find_until("a.*", 0);
    CHECK_EQ(found.found, GROUP_PATTERN_KNOWN);
    rig_close();
}

TEST(a_stopping_server_matches_no_patterns) {
    rig_open("a");
    find("a", ST_OK, 0);
    group_topics_stop(rig.topics);
    refresh(START_MS);
    CHECK_EQ(rig.lists, 0);
    CHECK_EQ(find("a", ST_OK, 0), GROUP_PATTERN_NOT_KNOWN_YET);
    rig_close();
}

TEST_OOM(a_table_of_patterns_without_memory_says_so) {
    const struct group_topics_settings settings = {0};
    struct group_patterns *t;
    struct group_matches matches = {0};
    if (group_patterns_new(&settings, NULL, &t) != ST_OK)
        return;
    enum group_pattern a = group_patterns_find(t, STR("a"), &matches);
    enum group_pattern b = group_patterns_find(t, STR("b"), &matches);
    CHECK(a == GROUP_PATTERN_NOT_KNOWN_YET || b == GROUP_PATTERN_NOT_KNOWN_YET ||
          (a == GROUP_PATTERN_NOT_AVAILABLE && b == GROUP_PATTERN_NOT_AVAILABLE));
    group_patterns_free(t);
    group_patterns_free(NULL);
}

static enum status fake_may(void *, const struct access_user *, enum user_action, uint32_t, uint32_t) {
    return rig.knows_user ? ST_OK : ST_UNAVAILABLE;
}

TEST(the_pattern_of_a_user_who_has_not_logged_in_stays_unknown) {
    const struct access_source source = {.may = fake_may};
    rig_open("a,b");
    CHECK_EQ(access_new(&(struct access_settings){.source = &source, .checks_max = 1}, &rig.user.access),
             ST_OK);
    CHECK_EQ(find("b.*", ST_OK, 0), GROUP_PATTERN_NOT_KNOWN_YET);

    refresh(START_MS);
    while (rig.lists < 2)
        refresh(START_MS + GROUP_PATTERNS_LIST_MS * 20);
    CHECK_EQ(find("b.*", ST_OK, 0), GROUP_PATTERN_NOT_KNOWN_YET);

    rig.knows_user = true;
    while (rig.lists < 3)
        refresh(START_MS + GROUP_PATTERNS_LIST_MS * 30);
    find_until("b.*", 0);
    CHECK_TEXT(found.names, "b,");
    rig_close();
    access_free(rig.user.access);
}
