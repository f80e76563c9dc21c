/*
 * Random histories of a group whose members change their protocol (KIP-848, online migration) in virtual time. Clients are of the classic protocol, eager
 * or cooperative, or of the consumer protocol, and come back as either after each death. After every step no two members own one partition by
 * their own word. When the disturbances end, the group has the protocol that its members ask for, and each partition is owned by exactly one.
 * The coordinator restarts from its last save, and an operator removes members. In some histories the leader's
 * assignments have user data: a conversion is refused exactly while a member has such an assignment.
 *
 * The seed of a failure is printed; GROUP_SEED=n replays it alone, GROUP_HISTORIES=n runs so many.
 */
#include "coordinator/saved_rig_test.h"

#include "testing/test.h"

#include <stdlib.h>

#include "base/be.h"
#include "base/mem.h"
#include "coordinator/subscription.h"

#define HISTORIES test_count(200, 2000)
#define CLIENTS   5
#define PARTS     12 /* of the only topic */
#define IDS_MAX   64
#define USER_DATA 'U' /* no assignment without user data ends with this byte */

enum phase { OUT, JOINING, JOINED, SYNCING, STABLE };

struct client {
    bool is_classic, up;
    char instance[16]; /* "": not static */
    enum phase phase;
    char id[100];
    int32_t epoch; /* or generation; 0: none */
    bool owns[PARTS];
    struct group_join join;
    struct group_sync sync;
    struct group_protocol protocol;
    uint8_t metadata[200];
    /* of the leader: what it is to assign */
    int members_count;
    char members[IDS_MAX][100];
    bool members_own[IDS_MAX][PARTS];
};

static struct {
    struct rig rig;
    uint64_t seed, state;
    bool cooperative, custom_assignor, calm;
    struct client clients[CLIENTS];
    int lives;
    /* as described */
    enum group_type type;
    enum group_state group_state;
    int32_t generation;
    int members, classic_members;
    bool has_user_data;
    bool is_member[CLIENTS];
} sim;

#define SIM(cond)                                                                                         \
    do {                                                                                                  \
        if (!(cond))                                                                                      \
            fail_msg("seed %" PRIu64 " (GROUP_SEED replays it): %s, line %d", sim.seed, #cond, __LINE__); \
    } while (0)

static uint32_t dice(uint32_t sides) {
    sim.state ^= sim.state << 13;
    sim.state ^= sim.state >> 7;
    sim.state ^= sim.state << 17;
    return (uint32_t)(sim.state >> 33) % sides;
}

static bool chance(uint32_t percent) {
    return dice(100) < percent;
}

static bool find_topic(void *, struct str name, struct group_topic *out) {
    *out = (struct group_topic){.id.b[0] = 1, .parts_count = PARTS};
    if (str_equal(name, STR("t")) && (sim.calm || !chance(3)))
        return true;
    out->parts_count = -1; /* not looked up yet */
    return false;
}

static void drop_all(struct client *c) {
    memset(c->owns, 0, sizeof c->owns);
}

static void die(struct client *c) {
    SIM(c->phase != JOINING && c->phase != SYNCING);
    drop_all(c);
    c->up = false;
    c->id[0] = 0;
    c->epoch = 0;
    c->phase = OUT;
    c->is_classic = chance(50);
}

/* --- the bytes of the classic protocol ----------------------------------------------------------------------------------------- */

static int32_t parts_put(uint8_t *at, const bool owns[PARTS]) {
    int32_t count = 0;
    be_set(at, 4, 1);
    be_set(at + 4, 2, 1);
    at[6] = 't';
    for (int i = 0; i < PARTS; i++) {
        if (owns[i])
            be_set(at + 11 + 4 * count++, 4, (uint32_t)i);
    }
    be_set(at + 7, 4, (uint32_t)count);
    return 11 + 4 * count;
}

static void parts_get(struct topic_parts p, bool owns[PARTS]) {
    struct str topic;
    struct bytes parts;
    memset(owns, 0, PARTS * sizeof *owns);
    while (topic_parts_next(&p, &topic, &parts)) {
        for (int32_t i = 0; i < parts.len / 4; i++)
            owns[be_get(parts.ptr + 4 * i, 4)] = true;
    }
    SIM(p.is_whole);
}

/* --- a client of the classic protocol ------------------------------------------------------------------------------------------ */

/* It has to join again. lost: somebody else may have its partitions by now. A static one is always eager: its place stays when it misses a generation of
 * a classic group, and then cooperative clients of Kafka, too, go on with partitions that others have. */
static void join_again(struct client *c, bool lost) {
    c->phase = OUT;
    if (lost || !sim.cooperative || c->instance[0])
        drop_all(c);
}

static void refused(struct client *c, enum group_outcome outcome) {
    SIM(outcome != GROUP_INCONSISTENT_PROTOCOL && outcome != GROUP_ID_NOT_FOUND);
    bool lost = outcome != GROUP_REBALANCE_IN_PROGRESS && outcome != GROUP_NOT_AVAILABLE &&
                outcome != GROUP_CANCELED && outcome != GROUP_NOT_COORDINATOR &&
                outcome != GROUP_MEMBER_ID_REQUIRED;
    if (outcome == GROUP_UNKNOWN_MEMBER || outcome == GROUP_FENCED_INSTANCE)
        c->id[0] = 0;
    join_again(c, lost);
}

static void joined(struct group_call *call) {
    struct client *c = container_of(call, struct client, join.call);
    struct group_members members = c->join.members;
    struct group_member_view m;
    saved_answer(call);
    if (call->outcome != GROUP_CANCELED && call->outcome != GROUP_NOT_COORDINATOR &&
        c->join.member_id.len > 0)
        snprintf(c->id, sizeof c->id, "%.*s", c->join.member_id.len, c->join.member_id.ptr);
    if (call->outcome) {
        refused(c, call->outcome);
        return;
    }
    c->epoch = c->join.generation;
    c->phase = JOINED;
    c->members_count = 0;
    while (group_members_next(&members, &m)) {
        struct subscription s = subscription_of(m.metadata);
        struct str topic;
        while (subscription_next(&s, &topic)) {
        }
        parts_get(subscription_owned(&s), c->members_own[c->members_count]);
        snprintf(c->members[c->members_count++], sizeof c->members[0], "%.*s", m.id.len, m.id.ptr);
    }
}

static void join(struct client *c) {
    be_set(c->metadata, 2, 1);
    be_set(c->metadata + 2, 4, 1);
    be_set(c->metadata + 6, 2, 1);
    c->metadata[8] = 't';
    be_set(c->metadata + 9, 4, UINT32_MAX);
    int32_t len = 13 + parts_put(c->metadata + 13, c->owns);
    char id[sizeof c->id];
    strcpy(id, c->id);
    c->protocol = (struct group_protocol){STR("a"), {c->metadata, len}};
    c->phase = JOINING;
    c->join = (struct group_join){.call.done = joined,
                                  .group = STR("g"),
                                  .member = str_of(id),
                                  .instance = c->instance[0] ? str_of(c->instance) : STR_NULL,
                                  .client_id = STR("c"),
                                  .host = STR("/h"),
                                  .session_ms = 10000,
                                  .rebalance_ms = 12000,
                                  .protocol_type = STR(CONSUMER_TYPE),
                                  .protocols = &c->protocol,
                                  .protocols_count = 1,
                                  .id_first = true};
    coordinator_join(sim.rig.c, &c->join, sim.rig.now);
}

static void synced(struct group_call *call) {
    struct client *c = container_of(call, struct client, sync.call);
    saved_answer(call);
    if (call->outcome) {
        refused(c, call->outcome);
        return;
    }
    bool next[PARTS], loses = false;
    parts_get(assignment_of(c->sync.assignment), next);
    for (int i = 0; i < PARTS; i++)
        loses = loses || (c->owns[i] && !next[i]);
    memcpy(c->owns, next, sizeof next);
    c->phase = loses ? OUT : STABLE; /* cooperative: it says at once that others may have them */
}

/* A partition moves when its owner has given it up. */
static void sync_group(struct client *c) {
    static uint8_t blobs[IDS_MAX][200];
    struct group_assignment assignments[IDS_MAX];
    for (int i = 0; i < c->members_count; i++) {
        bool gets[PARTS] = {0};
        for (int part = 0; part < PARTS; part++) {
            bool other = false;
            for (int j = 0; j < c->members_count; j++)
                other = other || (j != i && c->members_own[j][part]);
            gets[part] = part % c->members_count == i && !other;
        }
        be_set(blobs[i], 2, 1);
        int32_t len = 2 + parts_put(blobs[i] + 2, gets);
        if (sim.custom_assignor && chance(70)) {
            be_set(blobs[i] + len, 5, 1 << 8 | USER_DATA);
            len += 5;
        } else if (chance(70)) { /* empty or null */
            be_set(blobs[i] + len, 4, chance(50) ? 0 : UINT32_MAX);
            len += 4;
        }
        assignments[i] = (struct group_assignment){str_of(c->members[i]), {blobs[i], len}};
    }
    c->phase = SYNCING;
    c->sync = (struct group_sync){.call.done = synced,
                                  .group = STR("g"),
                                  .member = str_of(c->id),
                                  .instance = c->instance[0] ? str_of(c->instance) : STR_NULL,
                                  .generation = c->epoch,
                                  .assignments = assignments,
                                  .assignments_count = c->members_count};
    coordinator_sync(sim.rig.c, &c->sync, sim.rig.now);
}

static void classic_step(struct client *c) {
    if (c->phase == JOINING || c->phase == SYNCING) {
        struct group_call *call = c->phase == JOINING ? &c->join.call : &c->sync.call;
        if (!sim.calm && chance(2))
            coordinator_cancel(sim.rig.c, call, sim.rig.now);
    } else if (c->phase == OUT) {
        join(c);
    } else if (c->phase == JOINED) {
        sync_group(c);
    } else {
        struct who who = {.member = c->id, .generation = c->epoch};
        enum group_outcome outcome = chance(20) ? check_who(&sim.rig, who) : beat_who(&sim.rig, who);
        if (outcome)
            refused(c, outcome);
    }
}

/* --- a client of the consumer protocol ----------------------------------------------------------------------------------------- */

static void beaten(struct group_call *call) {
    saved_answer(call);
}

static void taken(struct client *c, const struct group_consumer_heartbeat *h) {
    struct group_parts parts = h->assignment;
    struct group_part part;
    c->epoch = h->member_epoch;
    if (!h->has_assignment)
        return;
    drop_all(c);
    while (group_parts_next(&parts, &part))
        c->owns[part.part] = true;
}

static enum group_outcome beat(struct client *c, int32_t epoch) {
    int32_t owned[PARTS], count = 0;
    const struct str topic = STR("t");
    for (int32_t i = 0; i < PARTS; i++) {
        if (c->owns[i])
            owned[count++] = i;
    }
    const struct group_topic_parts parts = {{.b[0] = 1}, owned, count};
    struct group_consumer_heartbeat h = {.call.done = beaten,
                                         .group = STR("g"),
                                         .member = str_of(c->id),
                                         .instance = c->instance[0] ? str_of(c->instance) : STR_NULL,
                                         .rack = STR_NULL,
                                         .client_id = STR("c"),
                                         .host = STR("/h"),
                                         .epoch = epoch,
                                         .rebalance_ms = 12000,
                                         .topics = &topic,
                                         .topics_count = 1,
                                         .regex = STR_NULL,
                                         .assignor = STR_NULL,
                                         .owned = &parts,
                                         .owned_count = count > 0};
    coordinator_consumer_heartbeat(sim.rig.c, &h, sim.rig.now);
    if (h.call.outcome == GROUP_OK && epoch >= 0)
        taken(c, &h);
    return h.call.outcome;
}

static void consumer_step(struct client *c) {
    if (!c->id[0])
        snprintf(c->id, sizeof c->id, "consumer-%d", ++sim.lives);
    const bool is_refused = c->epoch == 0 && sim.has_user_data; /* D11-112 */
    enum group_outcome outcome = beat(c, c->epoch);
    SIM((outcome == GROUP_ID_NOT_FOUND) == is_refused);
    if (is_refused) { /* fatal to clients */
        die(c);
        return;
    }

    c->phase = outcome || c->epoch == 0 ? OUT : STABLE;
    if (outcome && outcome != GROUP_NOT_AVAILABLE) {
        drop_all(c);
        c->epoch = 0;
    }
}

/* --- the world ----------------------------------------------------------------------------------------------------------------- */

static void leave(struct client *c) {
    if (c->phase == JOINING || c->phase == SYNCING)
        return;
    drop_all(c); /* it stops reading first */
    if (chance(70) && c->id[0]) {
        if (c->is_classic)
            leave_who(&sim.rig, (struct who){.member = c->id});
        else if (c->epoch > 0)
            beat(c, c->instance[0] ? -2 : -1);
    }
    die(c);
}

static void see(struct group_call *call) {
    struct group_describe *d = container_of(call, struct group_describe, call);
    struct group_member_view m;
    if (call->outcome)
        return;
    sim.type = d->type;
    sim.group_state = d->state;
    sim.generation = d->generation;
    while (group_members_next(&d->members, &m)) {
        sim.members++;
        sim.classic_members += m.id.ptr[1] != 'o'; /* not "consumer-1" */
        sim.has_user_data |= m.assignment.len > 0 && m.assignment.ptr[m.assignment.len - 1] == USER_DATA;
        for (int i = 0; i < CLIENTS; i++) {
            const struct client *c = &sim.clients[i];
            int32_t epoch = d->type == GROUP_CONSUMER ? m.epoch : d->generation;
            sim.is_member[i] =
                sim.is_member[i] || (c->up && c->epoch == epoch && str_equal(m.id, str_of(c->id)));
        }
    }
}

static void check_world(void) {
    saved_sync(&sim.rig, chance(10));
    sim.members = sim.classic_members = 0;
    sim.has_user_data = false;
    memset(sim.is_member, 0, sizeof sim.is_member);
    for (int type = GROUP_CLASSIC; type <= GROUP_CONSUMER; type++) {
        struct group_describe d = {
            .call.done = see, .group = STR("g"), .type = (enum group_type)type, .all_metadata = true};
        coordinator_describe(sim.rig.c, &d, sim.rig.now);
    }
    for (int part = 0; part < PARTS; part++) {
        int owners = 0;
        for (int i = 0; i < CLIENTS; i++)
            owners += sim.is_member[i] && sim.clients[i].owns[part];
        SIM(owners <= 1);
    }
}

/* LeaveGroup removes a member of either protocol. A group of only classic members is classic (D11-51). */
static void operator_removes(uint32_t index) {
    const struct client *c = &sim.clients[index];
    if (!sim.is_member[index])
        return;

    const struct who by_instance = {.member = "", .instance = c->instance}, by_id = {.member = c->id};
    SIM(leave_who(&sim.rig, c->instance[0] && chance(50) ? by_instance : by_id) == GROUP_OK);

    check_world();
    SIM(!sim.is_member[index]);
    SIM(sim.members == 0 || sim.classic_members < sim.members || sim.type == GROUP_CLASSIC);
}

static bool is_settled(void) {
    bool all_classic = true;
    int owned = 0;
    for (int i = 0; i < CLIENTS; i++) {
        const struct client *c = &sim.clients[i];
        if (!sim.is_member[i] || c->phase != STABLE)
            return false;
        all_classic = all_classic && c->is_classic;
        for (int part = 0; part < PARTS; part++)
            owned += c->owns[part];
    }
    return owned == PARTS && sim.members == CLIENTS && sim.group_state == GROUP_STATE_STABLE &&
           (sim.type == GROUP_CLASSIC) == all_classic;
}

static void step(void) {
    int64_t next = sim.rig.now + 20 + dice(sim.calm || chance(97) ? 300 : 9000);
    while (coordinator_due_ms(sim.rig.c) <= next) {
        int64_t due = coordinator_due_ms(sim.rig.c);
        sim.rig.now = due > sim.rig.now ? due : sim.rig.now;
        coordinator_tick(sim.rig.c, sim.rig.now);
        check_world();
    }
    sim.rig.now = next;
    if (!sim.calm && chance(2))
        operator_removes(dice(CLIENTS));
    struct client *c = &sim.clients[dice(CLIENTS)];
    if (!sim.calm && chance(5)) /* memory ends in the middle */
        mem_fail_at(1 + dice(30));
    if (!sim.calm && c->up && chance(4))
        leave(c);
    else if (c->up || sim.calm || chance(20)) {
        c->up = true;
        if (c->is_classic)
            classic_step(c);
        else
            consumer_step(c);
    }
    mem_fail_at(0);
    if (!sim.calm && chance(2))
        saved_restart(&sim.rig);
    check_world();
}

static void history(uint64_t seed) {
    memset(&sim, 0, sizeof sim);
    sim.seed = seed;
    sim.state = seed * 0x9e3779b97f4a7c15u + 1;
    rig_settings(&sim.rig);
    saved_clear(&sim.rig);
    sim.rig.seed = seed;
    sim.rig.settings.topic_find = find_topic;
    sim.rig.settings.consumer_session_ms = 10000;
    rig_start(&sim.rig);
    sim.cooperative = chance(50);
    sim.custom_assignor = chance(25);
    for (int i = 0; i < CLIENTS; i++) {
        if (chance(30))
            snprintf(sim.clients[i].instance, sizeof sim.clients[i].instance, "i%d", i);
        sim.clients[i].is_classic = chance(50);
    }
    for (int i = (int)dice(400); i > 0; i--)
        step();
    sim.calm = true;
    coordinator_topics_changed(sim.rig.c);
    for (int64_t until = sim.rig.now + 300000; !is_settled();) {
        SIM(sim.rig.now < until);
        step();
    }
    coordinator_shutdown(sim.rig.c, sim.rig.now);
    SIM(counts(&sim.rig).bytes == 0 && counts(&sim.rig).waiting == 0);
    coordinator_free(sim.rig.c);
}

TEST_COSTLY(random_histories_of_groups_that_change_their_protocol_keep_their_promises) {
    uint64_t first = test_number("GROUP_SEED", 1);
    uint64_t many = getenv("GROUP_SEED") ? 1 : test_number("GROUP_HISTORIES", HISTORIES);
    for (uint64_t i = 0; i < many; i++)
        history(first + i);
}
