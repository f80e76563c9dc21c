/* Calls of a user who has a single right on the topic "orders", and none on "secret". */
#include <stdatomic.h>

#include "access/access.h"
#include "backend/embedded/rig_test.h"
#include "base/clock.h"
#include "testing/test.h"

#define NOTHING 0u
#define ORDERS  1 /* number of the first topic */

static _Atomic uint32_t allowed; /* a bit for each enum user_action */

static enum status fake_may(void *, const struct access_user *user, enum user_action action,
                            uint32_t stream_id, uint32_t topic_id) {
    CHECK_EQ(user->id, 7);
    CHECK_EQ(stream_id, 1);
    bool whole_stream = action == ACTION_CREATE_TOPIC;
    return (topic_id == ORDERS || whole_stream) && atomic_load(&allowed) >> action & 1 ? ST_OK : ST_DENIED;
}

static const struct access_source source = {.may = fake_may};

struct place {
    struct rig rig;
    struct access_user user;
};

static void place_open(struct place *p) {
    const struct access_settings settings = {.source = &source};
    *p = (struct place){.user.id = 7};
    rig_open(&p->rig, test_dir(), false);
    make_topic(&p->rig, "orders", 1);
    make_topic(&p->rig, "secret", 1);
    append_records(&p->rig, "orders", 0, 1, 10, TIMESTAMP_MS);
    CHECK_EQ(access_new(&settings, &p->user.access), ST_OK);
}

static void place_close(struct place *p) {
    rig_close(&p->rig);
    access_free(p->user.access);
}

/* ---- one call each, with one part ---- */

static enum status look_up(struct place *p, const char *topic, bool with_settings, bool for_change) {
    struct backend_topics_part part = {.topic = str_of(topic)};
    struct backend_topics call = {.user = &p->user,
                                  .arena = &p->rig.arena,
                                  .parts = &part,
                                  .parts_count = 1,
                                  .with_settings = with_settings,
                                  .for_change = for_change};
    RUN(&p->rig, topics, &call);
    return part.status;
}

static enum status try_topics(struct place *p, const char *topic) {
    return look_up(p, topic, false, false);
}

static enum status try_settings(struct place *p, const char *topic) {
    return look_up(p, topic, true, false);
}

static enum status try_to_change(struct place *p, const char *topic) {
    return look_up(p, topic, true, true);
}

static enum status try_create(struct place *p, const char *topic) {
    struct backend_create_part part = {.topic = str_of(topic), .partitions_count = 1};
    struct backend_create call = {
        .user = &p->user, .parts = &part, .parts_count = 1, .deadline_ms = clock_ms() + LONG_MS};
    RUN(&p->rig, create, &call);
    return part.status == ST_EXISTS ? ST_OK : part.status;
}

static enum status try_append(struct place *p, const char *topic) {
    struct bytes batch = make_batch(1, 10, TIMESTAMP_MS);
    struct backend_append_part part = {.topic = str_of(topic), .records = batch};
    struct backend_append call = append_of(&p->rig, &part, 1);
    call.user = &p->user;
    RUN(&p->rig, append, &call);
    free_batch(batch);
    return part.status;
}

static enum status try_read(struct place *p, const char *topic) {
    struct backend_read_part part = read_part(topic, 0, 0);
    struct backend_read call = read_of(&part, 1);
    call.user = &p->user;
    RUN(&p->rig, read, &call);
    backend_read_release(p->rig.backend, &call);
    return part.status;
}

static enum status try_offsets(struct place *p, const char *topic) {
    struct backend_offset_part part = {.topic = str_of(topic), .kind = OFFSET_LATEST};
    struct backend_offsets call = {.user = &p->user, .parts = &part, .parts_count = 1};
    RUN(&p->rig, offsets, &call);
    return part.status;
}

static enum status try_commit(struct place *p, const char *topic) {
    struct backend_commit_part part = {.topic = str_of(topic), .offset = 1, .metadata = STR("")};
    struct backend_commit call = {.user = &p->user,
                                  .group = STR("g"),
                                  .parts = &part,
                                  .parts_count = 1,
                                  .deadline_ms = clock_ms() + LONG_MS};
    RUN(&p->rig, commit, &call);
    return part.status;
}

static enum status try_committed(struct place *p, const char *topic) {
    struct backend_committed_part part = {.topic = str_of(topic)};
    struct backend_committed call = {
        .user = &p->user, .arena = &p->rig.arena, .group = STR("g"), .parts = &part, .parts_count = 1};
    RUN(&p->rig, committed, &call);
    return part.status;
}

static enum status try_trim(struct place *p, const char *topic) {
    struct backend_trim_part part = {.topic = str_of(topic)};
    struct backend_trim call = {
        .user = &p->user, .parts = &part, .parts_count = 1, .deadline_ms = clock_ms() + LONG_MS};
    RUN(&p->rig, trim, &call);
    return part.status;
}

static enum status try_configure(struct place *p, const char *topic) {
    struct backend_configure_part part = {.topic = str_of(topic)};
    struct backend_configure call = {
        .user = &p->user, .parts = &part, .parts_count = 1, .deadline_ms = clock_ms() + LONG_MS};
    RUN(&p->rig, configure, &call);
    return part.status;
}

static enum status try_grow(struct place *p, const char *topic) {
    struct backend_grow_part part = {.topic = str_of(topic), .partitions_count = 9};
    struct backend_grow call = {.user = &p->user,
                                .parts = &part,
                                .parts_count = 1,
                                .validate_only = true,
                                .deadline_ms = clock_ms() + LONG_MS};
    RUN(&p->rig, grow, &call);
    return part.status;
}

static enum status try_delete(struct place *p, const char *topic) {
    struct backend_delete_part part = {.topic = str_of(topic)};
    struct backend_delete call = {.user = &p->user,
                                  .arena = &p->rig.arena,
                                  .parts = &part,
                                  .parts_count = 1,
                                  .deadline_ms = clock_ms() + LONG_MS};
    RUN(&p->rig, delete, &call);
    return part.status;
}

TEST(each_call_needs_its_right_on_the_topic) { /* D13-30 */
    static const struct {
        enum status (*try)(struct place *p, const char *topic);
        enum user_action action;
    } rows[] = {{try_topics, ACTION_DESCRIBE_TOPIC},
                {try_settings, ACTION_READ_TOPIC},
                {try_to_change, ACTION_MANAGE_TOPIC},
                {try_create, ACTION_CREATE_TOPIC},
                {try_append, ACTION_SEND},
                {try_read, ACTION_POLL},
                {try_offsets, ACTION_DESCRIBE_TOPIC},
                {try_commit, ACTION_POLL},
                {try_committed, ACTION_DESCRIBE_TOPIC},
                {try_trim, ACTION_MANAGE_TOPIC},
                {try_configure, ACTION_MANAGE_TOPIC},
                {try_grow, ACTION_MANAGE_TOPIC},
                {try_delete, ACTION_MANAGE_TOPIC}};
    struct place p;
    place_open(&p);
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        atomic_store(&allowed, ~(1u << rows[i].action));
        CHECK_EQ(rows[i].try(&p, "orders"), ST_DENIED);
        atomic_store(&allowed, 1u << rows[i].action);
        if (rows[i].action != ACTION_CREATE_TOPIC) {
            CHECK_EQ(rows[i].try(&p, "secret"), ST_DENIED);
            CHECK_EQ(rows[i].try(&p, "missing"), ST_DENIED); /* as one that is there */
        }
        CHECK_EQ(rows[i].try(&p, "orders"), ST_OK);
    }
    place_close(&p);
}

TEST(lists_leave_out_what_the_user_may_not_see) { /* D13-30 */
    struct place p;
    place_open(&p);
    for (int sees = 0; sees < 2; sees++) {
        struct backend_topics topics = {.user = &p.user, .arena = &p.rig.arena, .all = true};
        struct backend_committed committed = {
            .user = &p.user, .arena = &p.rig.arena, .group = STR("g"), .all = true};
        atomic_store(&allowed, 1u << ACTION_POLL);
        CHECK_EQ(try_commit(&p, "orders"), ST_OK);
        atomic_store(&allowed, sees ? 1u << ACTION_DESCRIBE_TOPIC : NOTHING);
        RUN(&p.rig, topics, &topics);
        RUN(&p.rig, committed, &committed);
        CHECK_EQ(topics.topics_count, sees);
        CHECK_EQ(committed.parts_count, sees);
    }
    place_close(&p);
}

TEST(a_read_that_waits_loses_the_topic_with_the_permission) { /* D13-30 */
    struct place p;
    place_open(&p);
    struct backend_read_part part = read_part("orders", 0, 0);
    struct backend_read call = read_of(&part, 1);
    call.user = &p.user;
    for (int may = 1; may >= 0; may--) {
        atomic_store(&allowed, may ? 1u << ACTION_POLL : NOTHING);
        RUN(&p.rig, read, &call);
        CHECK_EQ(part.status, may ? ST_OK : ST_DENIED);
        CHECK_EQ(part.bytes > 0, may);
    }
    backend_read_release(p.rig.backend, &call);
    place_close(&p);
}

TEST(an_unknown_id_is_not_denied) { /* clients look the topic's name up again */
    struct place p;
    place_open(&p);
    struct backend_read_part part = read_part("", 0, 0);
    part.topic = STR_NULL;
    part.id.b[0] = 1;
    struct backend_read call = read_of(&part, 1);
    call.user = &p.user;
    atomic_store(&allowed, NOTHING);
    RUN(&p.rig, read, &call);
    CHECK_EQ(part.status, ST_UNKNOWN_ID);
    backend_read_release(p.rig.backend, &call);
    place_close(&p);
}
