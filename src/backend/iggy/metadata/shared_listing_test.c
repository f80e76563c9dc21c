/* Which lists the consumers of several loops share, and that no loop depends on another one (D2-95). */
#include "backend/iggy/metadata/shared_listing.h"

#include "backend/iggy/testing/bridge_rig_test.h"
#include "backend/iggy/testing/fake_log_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "net/loop.h"
#include "testing/test.h"

#define PRESENT INT64_MAX /* as newer_than_ms: the time of the loop */

struct asker {
    struct listing_lookup lookup;
    struct op begin;
    sem_t begun, ended;
    int64_t requested_ms; /* of its list */
};

static struct bridge_rig rig;
static struct asker askers[RIG_LOOPS_MAX];

static void asker_on_list(struct op *op) {
    struct asker *a = container_of(op, struct asker, lookup.op);
    if (a->lookup.listing) {
        CHECK(listing_find(a->lookup.listing, STR("t")));
        a->requested_ms = a->lookup.listing->requested_ms;
    }

    listing_unref(a->lookup.listing);
    sem_post(&a->ended);
}

static void asker_on_begin(struct op *op) {
    struct asker *a = container_of(op, struct asker, begin);
    if (a->lookup.newer_than_ms == PRESENT)
        a->lookup.newer_than_ms = loop_now_ms(op->loop);

    listing_get(bridge_here(rig.bridge), &a->lookup, asker_on_list);
    sem_post(&a->begun);
}

static void ask_begin(int loop, int64_t newer_than_ms) {
    struct asker *a = &askers[loop];
    *a = (struct asker){.lookup = {.newer_than_ms = newer_than_ms,
                                   .deadline_ms = clock_ms() + RIG_WAIT_MS,
                                   .with_counts = true}};
    sem_init(&a->begun, 0, 0);
    sem_init(&a->ended, 0, 0);

    op_init(&a->begin, rig.loops[loop], asker_on_begin);
    loop_post(&a->begin);
    while (sem_wait(&a->begun) != 0)
        continue;
}

static enum status ask_end(int loop) {
    struct asker *a = &askers[loop];
    while (sem_wait(&a->ended) != 0)
        continue;

    sem_destroy(&a->begun);
    sem_destroy(&a->ended);
    return a->lookup.op.status;
}

static int listings(void) {
    return fake_seen(&rig.server, IGGY_CMD_get_topics);
}

/* Loop 0 has asked, and the server holds its answer. */
static void open_with_a_reader(void) {
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11, .loops_count = RIG_LOOPS_MAX});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_hold(&rig.server, IGGY_CMD_get_topics);

    ask_begin(0, 0);
    fake_expect(&rig.server, IGGY_CMD_get_topics, 1);
}

static void others_begin(void) {
    for (int i = 1; i < RIG_LOOPS_MAX; i++)
        ask_begin(i, 0);
}

TEST(one_list_serves_the_consumers_of_all_loops) {
    const int64_t began_ms = clock_ms();
    open_with_a_reader();
    others_begin();
    fake_let_go(&rig.server);

    for (int i = 0; i < RIG_LOOPS_MAX; i++)
        CHECK_EQ(ask_end(i), ST_OK);
    CHECK(listings() <= 1 + (clock_ms() - began_ms) / FOLLOW_MS);
    rig_close(&rig);
}

TEST(a_shared_list_is_no_evidence_for_a_time_after_its_request) {
    open_with_a_reader();
    const int64_t asked_ms = clock_ms();
    while (clock_ms() <= asked_ms + 2)
        continue;

    ask_begin(1, asked_ms);
    fake_let_go(&rig.server);
    CHECK_EQ(ask_end(0), ST_OK);
    CHECK_EQ(ask_end(1), ST_OK);
    CHECK(askers[0].requested_ms <= asked_ms && askers[1].requested_ms > asked_ms);
    CHECK_EQ(listings(), 2);

    ask_begin(2, asked_ms);
    CHECK_EQ(ask_end(2), ST_OK);
    CHECK_EQ(askers[2].requested_ms, askers[1].requested_ms);
    CHECK_EQ(listings(), 2);
    rig_close(&rig);
}

/* One iteration of loop 0, in which loop 1 reads a whole list before loop 0 asks. */
static void ask_in_a_long_iteration(struct bridge_loop *l, void *) {
    while (clock_ms() <= loop_now_ms(l->loop) + 2)
        continue;

    ask_begin(1, 0);
    CHECK_EQ(ask_end(1), ST_OK);
    CHECK(askers[1].requested_ms > loop_now_ms(l->loop));

    struct asker *a = &askers[0];
    *a = (struct asker){
        .lookup = {.newer_than_ms = PRESENT, .deadline_ms = clock_ms() + RIG_WAIT_MS, .with_counts = true},
        .begin.loop = l->loop};
    sem_init(&a->begun, 0, 0);
    sem_init(&a->ended, 0, 0);
    asker_on_begin(&a->begin);
}

TEST(a_caller_that_needs_the_present_gets_a_list_of_its_own_loop) { /* D2-48 */
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11, .loops_count = 2});
    fake_add_topic(&rig.server, "kafka", "t", 1);

    rig_run(&rig, ask_in_a_long_iteration, NULL);
    CHECK_EQ(ask_end(0), ST_OK);
    CHECK_EQ(listings(), 2);
    rig_close(&rig);
}

TEST(the_error_of_a_reader_is_not_that_of_its_followers) {
    open_with_a_reader();
    others_begin();
    fake_lock(&rig.server);
    fake_decide(&rig.server, 0, FAKE_REFUSED, IGGY_ERR_UNAUTHORIZED);
    fake_unlock(&rig.server);
    CHECK_EQ(ask_end(0), ST_DENIED);

    fake_let_go(&rig.server);
    for (int i = 1; i < RIG_LOOPS_MAX; i++)
        CHECK_EQ(ask_end(i), ST_OK);
    rig_close(&rig);
}

TEST(a_reader_without_an_answer_holds_up_no_other_loop) {
    open_with_a_reader();
    fake_hold(&rig.server, 0); /* only the first request stays unanswered */
    others_begin();
    for (int i = 1; i < RIG_LOOPS_MAX; i++)
        CHECK_EQ(ask_end(i), ST_OK);
    CHECK(sem_trywait(&askers[0].ended) != 0);

    fake_let_go(&rig.server);
    CHECK_EQ(ask_end(0), ST_OK);
    const int before = listings();
    ask_begin(0, askers[0].requested_ms); /* the late list has not replaced the newer one */
    CHECK_EQ(ask_end(0), ST_OK);
    CHECK_EQ(listings(), before);
    rig_close(&rig);
}

TEST(followers_get_a_list_after_the_reader_has_lost_its_connection) {
    open_with_a_reader();
    ask_begin(1, 0);
    fake_hold(&rig.server, 0);
    fake_hang_up_all(&rig.server);

    CHECK_EQ(ask_end(1), ST_OK);
    CHECK_EQ(ask_end(0), ST_OK);
    rig_close(&rig);
}

TEST(a_stop_ends_a_reader_and_its_followers) { /* */
    open_with_a_reader();
    others_begin();
    rig_stop(&rig);

    for (int i = 0; i < RIG_LOOPS_MAX; i++) {
        const enum status st = ask_end(i);
        CHECK(st == ST_UNAVAILABLE || st == ST_TIMED_OUT);
    }
    rig_close(&rig);
}
