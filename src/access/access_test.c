/* Logins on a loop of their own. A source that the test controls checks them. */
#include "access/access.h"

#include <semaphore.h>
#include <stdatomic.h>

#include "base/mem.h"
#include "net/loop.h"
#include "testing/test.h"

#define PEER_A    "192.0.2.1:5000"
#define PEER_B    "192.0.2.2:5000"
#define HOUR_MS   3600000
#define CALLS_MAX 8

/* ---- the source: "good" is the password of everybody ---- */

static struct {
    sem_t begun, may_end; /* a check waits for may_end */
    _Atomic int checks;
    _Atomic bool remembers;
} fake;

static enum status fake_check(void *ctx, struct access_login *l) {
    assert(ctx == &fake);
    atomic_fetch_add(&fake.checks, 1);
    sem_post(&fake.begun);
    while (sem_wait(&fake.may_end) != 0)
        continue;
    if (str_equal(l->password, STR("broken")))
        return ST_NO_MEMORY;
    l->user.id = 7;
    l->code = 42;
    return str_equal(l->password, STR("good")) ? ST_OK : ST_LOGIN_REFUSED;
}

static bool fake_recall(void *ctx, struct access_login *l) {
    assert(ctx == &fake);
    l->user.id = 8;
    return atomic_load(&fake.remembers) && str_equal(l->password, STR("good"));
}

static enum status fake_find(void *ctx, struct str name, uint32_t *user_id_out) {
    assert(ctx == &fake);
    *user_id_out = 9;
    return str_equal(name, STR("alice")) ? ST_OK : ST_NOT_FOUND;
}

static const struct access_source source = {
    .recall = fake_recall, .find_active = fake_find, .check = fake_check};

/* ---- logins ---- */

struct rig {
    struct loop *loop;
    struct access *access;
};

struct call {
    struct access_login in;
    struct access *access;
    struct op start;
    sem_t started, ended;
};

static void rig_open(struct rig *rig, int64_t checks_max, int64_t wait_ms) {
    const struct access_settings settings = {
        .source = &source, .ctx = &fake, .checks_max = checks_max, .wait_ms = wait_ms};
    memset(&fake, 0, sizeof fake);
    sem_init(&fake.begun, 0, 0);
    sem_init(&fake.may_end, 0, 0);
    CHECK_EQ(work_start(1), ST_OK);
    CHECK_EQ(loop_new(0, &rig->loop), ST_OK);
    CHECK_EQ(loop_start(rig->loop), ST_OK);
    CHECK_EQ(access_new(&settings, &rig->access), ST_OK);
}

static void rig_close(struct rig *rig) {
    work_stop();
    loop_stop(rig->loop);
    loop_free(rig->loop);
    access_free(rig->access);
}

static void wait_for(sem_t *event) {
    while (sem_wait(event) != 0)
        continue;
}

static void call_on_done(struct op *op) {
    sem_post(&container_of(op, struct call, in.op)->ended);
}

static void call_on_start(struct op *op) {
    struct call *c = container_of(op, struct call, start);
    access_log_in(c->access, &c->in);
    sem_post(&c->started);
}

static void call_start(struct rig *rig, struct call *c, const char *peer, const char *password) {
    *c = (struct call){.in = {.name = STR("alice"), .password = str_of(password), .peer = peer},
                       .access = rig->access};
    sem_init(&c->started, 0, 0);
    sem_init(&c->ended, 0, 0);
    op_init(&c->in.op, rig->loop, call_on_done);
    op_init(&c->start, rig->loop, call_on_start);
    loop_post(&c->start);
    wait_for(&c->started);
}

static enum status call_end(struct call *c) {
    wait_for(&c->ended);
    return c->in.op.status;
}

static void call_on_cancel(struct op *op) {
    struct call *c = container_of(op, struct call, start);
    op_cancel(&c->in.op);
    sem_post(&c->started);
}

static void call_cancel(struct call *c) {
    op_init(&c->start, c->in.op.loop, call_on_cancel);
    loop_post(&c->start);
    wait_for(&c->started);
}

TEST(a_login_says_who_it_is_or_that_it_is_refused) {
    struct rig rig;
    struct call c;
    rig_open(&rig, 1, HOUR_MS);
    for (int i = 0; i < 3; i++)
        sem_post(&fake.may_end);
    call_start(&rig, &c, PEER_A, "good");
    CHECK_EQ(call_end(&c), ST_OK);
    CHECK_EQ(c.in.user.id, 7);
    CHECK_TEXT(c.in.user.name, "alice");
    call_start(&rig, &c, PEER_A, "broken");
    CHECK_EQ(call_end(&c), ST_NO_MEMORY);
    call_start(&rig, &c, PEER_A, "wrong");
    CHECK_EQ(call_end(&c), ST_LOGIN_REFUSED);
    CHECK_EQ(c.in.code, 42);
    CHECK_EQ(c.in.blocked_ms, 500);
    rig_close(&rig);
}

TEST(a_refusal_blocks_its_address_until_it_is_answered) {
    struct rig rig;
    struct call wrong, next, other;
    rig_open(&rig, 1, HOUR_MS);
    call_start(&rig, &wrong, PEER_A, "wrong");
    call_start(&rig, &next, PEER_A, "good");
    call_start(&rig, &other, PEER_B, "good");
    sem_post(&fake.may_end);
    sem_post(&fake.may_end);
    CHECK_EQ(call_end(&next), ST_POLICY);
    CHECK_EQ(call_end(&other), ST_OK);
    CHECK_EQ(call_end(&wrong), ST_LOGIN_REFUSED);
    CHECK_EQ(atomic_load(&fake.checks), 2);
    sem_post(&fake.may_end);
    call_start(&rig, &next, PEER_A, "good");
    CHECK_EQ(call_end(&next), ST_OK);
    rig_close(&rig);
}

TEST(a_delayed_refusal_ends_when_its_client_leaves) {
    struct rig rig;
    struct call wrong, next;
    rig_open(&rig, 1, HOUR_MS);
    call_start(&rig, &wrong, PEER_A, "wrong");
    call_start(&rig, &next, PEER_A, "good");
    sem_post(&fake.may_end);
    CHECK_EQ(call_end(&next), ST_POLICY); /* so the refusal is delayed now */
    call_cancel(&wrong);
    CHECK_EQ(call_end(&wrong), ST_LOGIN_REFUSED);
    rig_close(&rig);
}

TEST(a_client_that_has_proved_its_name_needs_no_login) {
    struct rig rig;
    struct access_user alice, nobody;
    char long_name[ACCESS_NAME_BYTES + 1] = {0};
    memset(long_name, 'a', ACCESS_NAME_BYTES);
    rig_open(&rig, 1, HOUR_MS);
    CHECK_EQ(access_find_active(rig.access, STR("alice"), &alice), ST_OK);
    CHECK_EQ(alice.id, 9);
    CHECK_TEXT(alice.name, "alice");
    CHECK_EQ(access_may(&alice, ACTION_POLL, 1, 1), ST_OK);
    CHECK_EQ(access_find_active(rig.access, STR("bob"), &nobody), ST_NOT_FOUND);
    CHECK_EQ(access_find_active(rig.access, str_of(long_name), &nobody), ST_NOT_FOUND);
    nobody = access_anonymous(rig.access);
    CHECK_EQ(access_may(&nobody, ACTION_POLL, 1, 1), ST_DENIED);
    CHECK(access_is_active(&nobody));
    rig_close(&rig);
}

TEST(no_more_checks_run_than_there_are_slots) {
    struct rig rig;
    struct call c[CALLS_MAX];
    rig_open(&rig, 1, HOUR_MS);
    for (int i = 0; i < CALLS_MAX; i++)
        call_start(&rig, &c[i], PEER_A, "good");
    wait_for(&fake.begun);
    call_cancel(&c[1]);
    CHECK_EQ(call_end(&c[1]), ST_CANCELED);
    CHECK_EQ(atomic_load(&fake.checks), 1);
    for (int i = 0; i < CALLS_MAX; i++)
        sem_post(&fake.may_end);
    for (int i = 0; i < CALLS_MAX; i++)
        if (i != 1)
            CHECK_EQ(call_end(&c[i]), ST_OK);
    CHECK_EQ(atomic_load(&fake.checks), CALLS_MAX - 1);
    rig_close(&rig);
}

TEST(connections_of_one_client_need_one_check) {
    struct rig rig;
    struct call c[CALLS_MAX];
    rig_open(&rig, 1, HOUR_MS);
    for (int i = 0; i < CALLS_MAX; i++)
        call_start(&rig, &c[i], PEER_A, "good");
    wait_for(&fake.begun);
    atomic_store(&fake.remembers, true);
    sem_post(&fake.may_end);
    for (int i = 0; i < CALLS_MAX; i++) {
        CHECK_EQ(call_end(&c[i]), ST_OK);
        CHECK_EQ(c[i].in.user.id, i == 0 ? 7 : 8);
    }
    CHECK_EQ(atomic_load(&fake.checks), 1);
    rig_close(&rig);
}

TEST(a_login_that_gets_no_slot_in_time_is_not_refused) {
    struct rig rig;
    struct call c[2];
    rig_open(&rig, 1, 1);
    call_start(&rig, &c[0], PEER_A, "good");
    call_start(&rig, &c[1], PEER_A, "good");
    CHECK_EQ(call_end(&c[1]), ST_TIMED_OUT);
    sem_post(&fake.may_end);
    CHECK_EQ(call_end(&c[0]), ST_OK);
    rig_close(&rig);
}

TEST(every_outcome_is_counted) {
    struct rig rig;
    struct call wrong, next;
    char *text = NULL;
    size_t len = 0;
    rig_open(&rig, 1, HOUR_MS);
    call_start(&rig, &wrong, PEER_A, "wrong");
    call_start(&rig, &next, PEER_A, "good");
    sem_post(&fake.may_end);
    CHECK_EQ(call_end(&next), ST_POLICY);
    CHECK_EQ(call_end(&wrong), ST_LOGIN_REFUSED);
    FILE *to = open_memstream(&text, &len);
    access_write_metrics(rig.access, to);
    fclose(to);
    CHECK(strstr(text, "logins_total{outcome=\"accepted\"} 0\n"));
    CHECK(strstr(text, "logins_total{outcome=\"refused\"} 1\n"));
    CHECK(strstr(text, "logins_total{outcome=\"blocked\"} 1\n"));
    mem_free(text);
    rig_close(&rig);
}

/* ---- permissions ---- */

/* User 1 may do everything on stream 3, user 2 has the global rights, and nobody else is active. */
static enum status fake_may(void *, const struct access_user *user, enum user_action, uint32_t stream_id,
                            uint32_t) {
    return user->id == 2 || (user->id == 1 && stream_id == 3) ? ST_OK : ST_DENIED;
}

static bool fake_is_active(void *, const struct access_user *user) {
    return user->id <= 2;
}

TEST(the_gateway_asks_only_for_the_global_right_to_change_topics) {
    static const struct access_source asks = {.may = fake_may, .is_active = fake_is_active};
    for (int by_gateway = 0; by_gateway < 2; by_gateway++) {
        const struct access_settings settings = {.source = &asks, .by_gateway = by_gateway};
        struct access *a;
        CHECK_EQ(access_new(&settings, &a), ST_OK);
        const struct access_user none = {a, .id = 3}, local = {a, .id = 1}, global = {a, .id = 2};
        CHECK_EQ(access_may(&none, ACTION_SEND, 3, 1), by_gateway ? ST_OK : ST_DENIED);
        CHECK_EQ(access_may(&none, ACTION_MANAGE_USERS, 3, 1), ST_DENIED);
        CHECK_EQ(access_may(&local, ACTION_MANAGE_TOPIC, 3, 1), by_gateway ? ST_DENIED : ST_OK);
        CHECK_EQ(access_may(&global, ACTION_MANAGE_TOPIC, 3, 1), ST_OK);
        CHECK_EQ(access_may(NULL, ACTION_MANAGE_TOPIC, 3, 1), ST_OK);
        CHECK(!access_is_active(&none));
        CHECK(access_is_active(&local));
        CHECK(access_is_active(NULL));
        access_free(a);
    }
}

/* ---- the queues for slots ---- */

static void call_start_as(struct rig *rig, struct call *c, int number, const char *password) {
    char peer[32];
    snprintf(peer, sizeof peer, "192.0.2.%d", number);
    call_start(rig, c, peer, password);
}

TEST(logins_that_were_refused_before_leave_slots_for_the_others) {
    struct rig rig;
    struct call refused[2], good;
    rig_open(&rig, 2, HOUR_MS);
    for (int i = 0; i < 2; i++) {
        sem_post(&fake.may_end);
        call_start_as(&rig, &refused[i], 10 + i, "wrong");
        wait_for(&fake.begun);
        CHECK_EQ(call_end(&refused[i]), ST_LOGIN_REFUSED); /* the answer comes when the block has ended */
    }

    for (int i = 0; i < 2; i++)
        call_start_as(&rig, &refused[i], 10 + i, "wrong");
    wait_for(&fake.begun);
    call_cancel(&refused[1]);
    call_start(&rig, &good, PEER_A, "good");
    wait_for(&fake.begun);

    for (int i = 0; i < 2; i++)
        sem_post(&fake.may_end);
    CHECK_EQ(call_end(&refused[1]), ST_CANCELED); /* so it had no slot */
    CHECK_EQ(call_end(&good), ST_OK);
    CHECK_EQ(call_end(&refused[0]), ST_LOGIN_REFUSED);
    rig_close(&rig);
}

TEST(a_user_who_has_logged_in_before_does_not_wait_behind_a_crowd_of_new_ones) {
    struct rig rig;
    struct call crowd[CALLS_MAX], known;
    rig_open(&rig, 1, HOUR_MS);
    sem_post(&fake.may_end);
    call_start(&rig, &known, PEER_A, "good");
    wait_for(&fake.begun);
    CHECK_EQ(call_end(&known), ST_OK);

    for (int i = 0; i < CALLS_MAX; i++)
        call_start_as(&rig, &crowd[i], 10 + i, "broken");
    call_start(&rig, &known, PEER_A, "good");

    /* The running check, one more of the crowd, and the user's. Then the fourth has begun. */
    for (int i = 0; i < 3; i++)
        sem_post(&fake.may_end);
    for (int i = 0; i < 4; i++)
        wait_for(&fake.begun);
    const bool has_ended = sem_trywait(&known.ended) == 0;

    for (int i = 0; i < CALLS_MAX; i++)
        sem_post(&fake.may_end);
    for (int i = 0; i < CALLS_MAX; i++)
        CHECK_EQ(call_end(&crowd[i]), ST_NO_MEMORY);
    CHECK(has_ended);
    CHECK_EQ(known.in.op.status, ST_OK);
    rig_close(&rig);
}
