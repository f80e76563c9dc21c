#include "backend/iggy/metadata/topic_metadata.h"
#include "backend/iggy/testing/bridge_rig_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "net/loop.h"
#include "testing/test.h"

static struct bridge_rig rig;

/* ---- the start ---- */

/* A-34, D6-11 */
TEST(the_start_creates_the_default_stream_and_reads_the_version) {
    rig_prepare(&rig, (struct rig_options){.version = IGGY_0_12_2});
    rig_connect(&rig);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_create_stream), 1);
    CHECK_EQ(bridge_of(rig.backend)->version, IGGY_0_12_2);
    fake_expect_conns(&rig.server, 0); /* the connection of the start is gone */
    rig_start_loops(&rig);             /* from now on the watcher keeps one open */
    rig_close(&rig);
}

TEST(the_start_accepts_a_0_11_server) {
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11});
    CHECK_EQ(bridge_of(rig.backend)->version, IGGY_0_11);
    rig_close(&rig);
}

static enum status start_fails(char reason[512]) {
    enum status st = iggy_backend_new(&rig.settings, &rig.backend, reason);
    CHECK(st != ST_OK);
    CHECK(rig.backend == NULL);
    CHECK(strstr(reason, rig.settings.password) == NULL);
    CHECK(strchr(reason, '\n') == NULL);
    rig_close(&rig);
    return st;
}

TEST(a_wrong_password_ends_the_start_at_once_with_a_reason) {
    char reason[512], address[64];
    rig_prepare(&rig, (struct rig_options){0});
    rig.settings.password = "swordfish";
    snprintf(address, sizeof address, "127.0.0.1:%d", rig.server.port);
    CHECK_EQ(start_fails(reason), ST_LOGIN_REFUSED);
    CHECK(strstr(reason, "can't log in with this user name and password") != NULL);
    CHECK(strstr(reason, address) != NULL);
}

TEST(a_stream_that_the_user_may_not_create_ends_the_start) {
    char reason[512];
    rig_prepare(&rig, (struct rig_options){0});
    fake_refuse(&rig.server, IGGY_CMD_create_stream, IGGY_ERR_UNAUTHORIZED, 1);
    CHECK_EQ(start_fails(reason), ST_DENIED);
    CHECK(strstr(reason, "the default stream can't be created") != NULL);
    CHECK(strstr(reason, "Unauthorized") != NULL);
}

/* Lets the server answer after some pauses; ends the start after five. */
static bool pause_and_open(void *pauses_left) {
    int *left = pauses_left;
    if (--*left == 0) {
        fake_lock(&rig.server);
        rig.server.shut = false;
        fake_unlock(&rig.server);
    }
    return *left > -5;
}

static void prepare_silent_server(int *pauses) {
    rig_prepare(&rig, (struct rig_options){0});
    rig.server.shut = true;
    rig.settings.start_pause = pause_and_open;
    rig.settings.start_user = pauses;
}

TEST(the_start_waits_until_the_server_answers) {
    int pauses = 3;
    prepare_silent_server(&pauses);
    rig_begin(&rig);
    CHECK_EQ(pauses, 0);
    rig_close(&rig);
}

TEST(a_waiting_start_can_be_ended) {
    char reason[512];
    int pauses = -1;
    prepare_silent_server(&pauses);
    CHECK_EQ(start_fails(reason), ST_CANCELED);
    CHECK_EQ(pauses, -5);
}

TEST(a_start_that_times_out_has_a_reason) {
    char reason[512];
    int pauses = 100;
    prepare_silent_server(&pauses);
    rig.settings.start_ms = IGGY_START_PAUSE_MS + 200;
    CHECK_EQ(start_fails(reason), ST_UNAVAILABLE);
    CHECK(strstr(reason, "can't connect to the Iggy server at 127.0.0.1:") != NULL);
}

/* */
TEST(a_topic_that_the_topic_map_hides_does_not_end_the_start) {
    rig_prepare(&rig, (struct rig_options){.mapped = "orders"});
    fake_add_topic(&rig.server, "kafka", "orders", 1);
    rig_begin(&rig);
    CHECK(fake_seen(&rig.server, IGGY_CMD_get_stream) > 0);
    rig_close(&rig);
}

/* ---- topics ---- */

static struct backend_topics_part part_of(const char *name) {
    return (struct backend_topics_part){.topic = str_of(name)};
}

static enum status look_up(const char *name, struct backend_topic *out) {
    struct turn turn = {.topics = {.with_settings = true}};
    struct backend_topics_part part = part_of(name);
    turn.topics.parts = &part;
    turn.topics.parts_count = 1;
    turn_run(&rig, &turn, start_topics);
    if (out)
        *out = part.found;
    return part.status;
}

static enum status look_up_id(struct uuid id, struct backend_topic *out) {
    struct turn turn = {.topics = {.with_settings = false}};
    struct backend_topics_part part = {.topic = STR_NULL, .id = id};
    turn.topics.parts = &part;
    turn.topics.parts_count = 1;
    turn_run(&rig, &turn, start_topics);
    if (out)
        *out = part.found;
    return part.status;
}

/* D2-50 */
TEST(one_request_serves_all_lookups_of_a_topic) {
    struct turn turns[20];
    struct backend_topics_part parts[COUNT_OF(turns)];
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 3);
    fake_hold(&rig.server, IGGY_CMD_get_topic);
    for (size_t i = 0; i < COUNT_OF(turns); i++) {
        parts[i] = part_of("t");
        turns[i] = (struct turn){.topics = {.parts = &parts[i], .parts_count = 1}};
        turn_begin(&rig, 0, &turns[i], start_topics);
    }
    fake_expect(&rig.server, IGGY_CMD_get_topic, 1);
    fake_let_go(&rig.server);
    for (size_t i = 0; i < COUNT_OF(turns); i++) {
        turn_end(&turns[i]);
        CHECK_EQ(parts[i].status, ST_OK);
        CHECK_EQ(parts[i].found.partitions_count, 3);
    }
    CHECK(fake_seen(&rig.server, IGGY_CMD_get_topic) <=
          2); /* those that came more than 100 ms later want a newer one */
    rig_close(&rig);
}

/* One after the other, each wants to see what is there when it comes. */
struct presents {
    struct bridge_loop *loop;
    struct topic_lookup lookup;
    int left;
    sem_t ended;
};

static void presents_next(struct op *op) {
    struct presents *p = container_of(op, struct presents, lookup.op);
    metadata_unref(p->lookup.metadata);
    if (p->left-- == 0) {
        sem_post(&p->ended);
        return;
    }
    int64_t now = loop_now_ms(p->loop->loop);
    p->lookup =
        (struct topic_lookup){.name = STR("t"), .newer_than_ms = now, .deadline_ms = now + RIG_WAIT_MS};
    topic_look_up(p->loop, &p->lookup, presents_next);
}

static void presents_begin(struct bridge_loop *l, void *arg) {
    struct presents *p = arg;
    p->loop = l;
    presents_next(&p->lookup.op);
}

TEST(a_lookup_never_gets_an_answer_that_was_requested_before_it) {
    struct presents p = {.left = 50};
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    sem_init(&p.ended, 0, 0);
    rig_run(&rig, presents_begin, &p);
    while (sem_wait(&p.ended) != 0)
        continue;
    sem_destroy(&p.ended);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_get_topic), 50);
    rig_close(&rig);
}

TEST(a_missing_topic_is_requested_by_each_lookup) {
    rig_open(&rig, (struct rig_options){0});
    CHECK_EQ(look_up("t", NULL), ST_NOT_FOUND);
    fake_add_topic(&rig.server, "kafka", "t", 1);
    CHECK_EQ(look_up("t", NULL), ST_OK);
    rig_close(&rig);
}

TEST(topics_are_found_by_id_and_a_recreated_topic_has_another_id) {
    struct backend_topic topic, found;
    rig_open(&rig, (struct rig_options){.loops_count = 2});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    CHECK_EQ(look_up("t", &topic), ST_OK);
    CHECK(!uuid_is_zero(&topic.id));
    CHECK_EQ(look_up_id(topic.id, &found), ST_OK);
    CHECK(str_equal(found.name, STR("t")));
    struct turn other = {.topics = {.parts_count = 1}}; /* a loop that has not seen it yet */
    struct backend_topics_part part = {.topic = STR_NULL, .id = topic.id};
    other.topics.parts = &part;
    turn_begin(&rig, 1, &other, start_topics);
    turn_end(&other);
    CHECK_EQ(part.status, ST_OK);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_get_topics), 0); /* the loops share the names of ids */

    struct backend_delete_part gone = {.topic = STR("t")};
    struct turn delete = {.delete_ = {.parts = &gone, .parts_count = 1}};
    turn_run(&rig, &delete, start_delete);
    CHECK_EQ(gone.status, ST_OK);
    fake_add_topic(&rig.server, "kafka", "t", 1);
    CHECK_EQ(look_up_id(topic.id, NULL), ST_UNKNOWN_ID);
    CHECK_EQ(look_up("t", &found), ST_OK);
    CHECK(!uuid_equal(&found.id, &topic.id));
    CHECK_EQ(look_up_id(topic.id, NULL), ST_UNKNOWN_ID);
    rig_close(&rig);
}

/* */
TEST(a_listing_has_the_default_stream_and_the_mapped_topics) {
    rig_prepare(&rig, (struct rig_options){.mapped = "mapped"});
    fake_add_topic(&rig.server, "kafka", "b", 1);
    fake_add_topic(&rig.server, "kafka", "a", 2);
    fake_add_topic(&rig.server, "other", "place", 3);
    fake_add_topic(&rig.server, "other", "unmapped", 1);
    rig_begin(&rig);
    struct turn turn = {.topics = {.all = true}};
    turn_run(&rig, &turn, start_topics);
    CHECK_EQ(turn.topics.status, ST_OK);
    CHECK_EQ(turn.topics.topics_count, 3);
    const char *names[] = {"a", "b", "mapped"};
    for (int i = 0; i < 3; i++)
        CHECK(str_equal(turn.topics.topics[i].name, str_of(names[i])));
    CHECK_EQ(turn.topics.topics[2].partitions_count, 3);
    CHECK_EQ(look_up("mapped", NULL), ST_OK);
    CHECK_EQ(look_up("place", NULL), ST_NOT_FOUND);
    rig_close(&rig);
}

static int32_t listed_count(void) {
    struct turn turn = {.topics = {.all = true}};
    turn_run(&rig, &turn, start_topics);
    CHECK_EQ(turn.topics.status, ST_OK);
    return turn.topics.topics_count;
}

/* D7-6: however young the last listing is. */
TEST(a_listing_shows_earlier_creations_and_deletions) {
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    CHECK_EQ(listed_count(), 1);
    struct backend_delete_part gone = {.topic = STR("t")};
    struct turn delete = {.delete_ = {.parts = &gone, .parts_count = 1}};
    turn_run(&rig, &delete, start_delete);
    CHECK_EQ(gone.status, ST_OK);
    CHECK_EQ(listed_count(), 0);
    struct backend_create_part made = {.topic = STR("u"), .partitions_count = 1};
    struct turn create = {.create = {.parts = &made, .parts_count = 1}};
    turn_run(&rig, &create, start_create);
    CHECK_EQ(made.status, ST_OK);
    CHECK_EQ(listed_count(), 1);
    rig_close(&rig);
}

/* Pages of one place each: those of deleted topics and of other streams are empty, and the list goes on. */
TEST(a_listing_reads_pages_until_one_has_no_cursor) {
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "a", 1);
    fake_add_topic(&rig.server, "other", "x", 1);
    fake_add_topic(&rig.server, "kafka", "gone", 1);
    fake_add_topic(&rig.server, "kafka", "b", 1);
    fake_remove_topic(&rig.server, "gone");
    fake_lock(&rig.server);
    rig.server.page_examined = 1;
    fake_unlock(&rig.server);
    CHECK_EQ(listed_count(), 2);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_get_topics), 4);
    rig_close(&rig);
}

TEST(a_topic_that_a_listing_lacks_exists_until_get_topic_denies_it) {
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "a", 1);
    fake_add_topic(&rig.server, "kafka", "b", 1);
    CHECK_EQ(listed_count(), 2);
    fake_lock(&rig.server);
    fake_topic_named(&rig.server, "a")->unlisted = true;
    fake_unlock(&rig.server);
    struct backend_create_part made = {.topic = STR("c"), .partitions_count = 1};
    struct turn create = {.create = {.parts = &made, .parts_count = 1}};
    turn_run(&rig, &create, start_create); /* so that the next listing is a new one */
    CHECK_EQ(listed_count(), 3);
    struct backend_delete_part gone = {.topic = STR("a")};
    struct turn delete = {.delete_ = {.parts = &gone, .parts_count = 1}};
    turn_run(&rig, &delete, start_delete);
    CHECK_EQ(listed_count(), 2);
    rig_close(&rig);
}

TEST(a_topic_that_was_recreated_between_two_pages_is_listed_once) {
    struct backend_topic now;
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_lock(&rig.server);
    rig.server.page_examined = 1;
    fake_unlock(&rig.server);
    fake_add_topic(&rig.server, "kafka", "t",
                   3); /* the server shows both, as if the first had been deleted meanwhile */
    struct turn turn = {.topics = {.all = true}};
    turn_run(&rig, &turn, start_topics);
    CHECK_EQ(turn.topics.topics_count, 1);
    CHECK_EQ(turn.topics.topics[0].partitions_count, 3);
    fake_lock(&rig.server);
    rig.server.topics[0].there = false;
    fake_unlock(&rig.server);
    CHECK_EQ(look_up("t", &now), ST_OK);
    CHECK(uuid_equal(&now.id, &turn.topics.topics[0].id));
    rig_close(&rig);
}

TEST(a_failed_listing_has_an_error_status) {
    rig_open(&rig, (struct rig_options){0});
    fake_refuse(&rig.server, IGGY_CMD_get_topics, IGGY_ERR_UNAUTHORIZED, 1);
    struct turn turn = {.topics = {.all = true}};
    turn_run(&rig, &turn, start_topics);
    CHECK_EQ(turn.topics.status, ST_DENIED);
    CHECK_EQ(turn.topics.topics_count, 0);
    rig_close(&rig);
}

static enum status create(const char *name, int32_t partitions, struct backend_setting *settings,
                          int32_t count) {
    struct backend_create_part part = {
        .topic = str_of(name), .partitions_count = partitions, .settings = settings, .settings_count = count};
    struct turn turn = {.create = {.parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_create);
    CHECK(part.status != ST_OK || !uuid_is_zero(&part.id));
    return part.status;
}

/* D6-2, D6-11 */
TEST(a_topic_is_created_once_with_its_stream) {
    struct backend_topic topic;
    rig_open(&rig, (struct rig_options){.mapped = "mapped"});
    CHECK_EQ(create("t", 3, NULL, 0), ST_OK);
    CHECK_EQ(create("t", 3, NULL, 0), ST_EXISTS);
    CHECK_EQ(create("mapped", 1, NULL, 0), ST_OK);
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_create_stream), 2); /* kafka and other */
    CHECK_EQ(look_up("t", &topic), ST_OK);
    CHECK_EQ(topic.partitions_count, 3);
    CHECK_EQ(topic.settings_count, 0);
    CHECK_EQ(look_up("mapped", NULL), ST_OK);
    rig_close(&rig);
}

TEST(a_creation_whose_answer_is_lost_has_succeeded) { /* F: 59 */
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    fake_refuse(&rig.server, IGGY_CMD_create_topic, IGGY_ERR_REQUEST_ALREADY_APPLIED, 1);
    CHECK_EQ(create("t", 1, NULL, 0), ST_OK);
    rig_close(&rig);
}

TEST(a_refused_creation_has_the_status_for_its_cause) {
    static const struct {
        uint32_t code;
        enum status status;
    } rows[] = {{IGGY_ERR_UNAUTHORIZED, ST_DENIED},
                {IGGY_ERR_PARTITIONS_LIMIT_REACHED, ST_POLICY},
                {IGGY_ERR_TOO_MANY_PARTITIONS, ST_BAD_PARTITIONS},
                {IGGY_ERR_INVALID_TOPIC_SIZE, ST_REFUSED}};
    rig_open(&rig, (struct rig_options){0});
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        fake_refuse(&rig.server, IGGY_CMD_create_topic, rows[i].code, 1);
        CHECK_EQ(create("t", 1, NULL, 0), rows[i].status);
    }
    rig_close(&rig);
}

TEST(validation_creates_nothing) { /* D6-8 */
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "there", 1);
    struct backend_create_part parts[] = {
        {.topic = STR("there"), .partitions_count = 1},
        {.topic = STR("new"), .partitions_count = 1},
        {.topic = STR("three"), .partitions_count = 1, .replicas_count = 3}};
    struct turn turn = {.create = {.parts = parts, .parts_count = 3, .validate_only = true}};
    turn_run(&rig, &turn, start_create);
    CHECK_EQ(parts[0].status, ST_EXISTS);
    CHECK_EQ(parts[1].status, ST_OK);
    CHECK_EQ(parts[2].status, ST_BAD_REPLICAS); /* the server is alone */
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_create_topic), 0);
    rig_close(&rig);
}

static bool has_setting(const struct backend_topic *t, const char *key, const char *value) {
    for (int32_t i = 0; i < t->settings_count; i++)
        if (str_equal(t->settings[i].key, str_of(key)))
            return value ? str_equal(t->settings[i].value, str_of(value)) : t->settings[i].value.len < 0;
    return false;
}

/* D9-4. Of 0.12, where the numbers stand among the options only. */
TEST(retention_is_stored_on_the_server_and_read_back) {
    struct backend_topic topic;
    rig_open(&rig, (struct rig_options){.version = IGGY_0_12_2});
    struct backend_setting settings[] = {{STR("retention.ms"), STR("8000")},
                                         {STR("cleanup.policy"), STR("delete")},
                                         {STR("retention.bytes"), STR("5000000000")}};
    CHECK_EQ(create("t", 2, settings, 3), ST_OK);
    CHECK_EQ(look_up("t", &topic), ST_OK);
    CHECK_EQ(topic.settings_count, 2); /* what Iggy has no place for is not kept */
    CHECK(has_setting(&topic, "retention.ms", "8000"));
    CHECK(has_setting(&topic, "retention.bytes", "5000000000"));
    struct backend_setting forever[] = {{STR("retention.ms"), STR("-1")},
                                        {STR("retention.bytes"), STR("-1")}};
    CHECK_EQ(create("u", 2, forever, 2), ST_OK);
    CHECK_EQ(look_up("u", &topic), ST_OK);
    CHECK(has_setting(&topic, "retention.ms", "-1"));
    CHECK(has_setting(&topic, "retention.bytes", "-1"));
    rig_close(&rig);
}

static enum status create_replicated(const char *name, int32_t *replicas, struct backend_setting *setting) {
    struct backend_create_part part = {.topic = str_of(name),
                                       .partitions_count = 1,
                                       .replicas_count = *replicas,
                                       .settings = setting,
                                       .settings_count = setting != NULL};
    struct turn turn = {.create = {.parts = &part, .parts_count = 1}};
    turn_run(&rig, &turn, start_create);
    *replicas = part.replicas_count;
    return part.status;
}

TEST(a_new_topic_has_the_requested_replicas_and_durability) {
    struct backend_setting persisted[] = {{STR("flush.messages"), STR("1")}, {STR("flush.ms"), STR("0")}};
    struct backend_setting not_persisted[] = {{STR("flush.messages"), STR("2")}, {STR("flush.ms"), STR("1")}};
    struct backend_topic topic;
    int32_t replicas = 3;
    rig_open(&rig, (struct rig_options){0});
    CHECK_EQ(create_replicated("three", &replicas, &persisted[0]), ST_OK);
    CHECK_EQ(replicas, 3);
    CHECK_EQ(look_up("three", &topic), ST_OK);
    CHECK_EQ(topic.replicas_count, 3);
    CHECK(has_setting(&topic, "flush.messages", "1"));
    CHECK_EQ(create("t", 1, &persisted[1], 1), ST_OK);
    CHECK_EQ(look_up("t", &topic), ST_OK);
    CHECK_EQ(topic.replicas_count, 1);
    CHECK(has_setting(&topic, "flush.messages", "1"));
    CHECK_EQ(create("u", 1, not_persisted, 2), ST_OK);
    CHECK_EQ(look_up("u", &topic), ST_OK);
    CHECK_EQ(topic.settings_count, 0);
    rig_close(&rig);
}

TEST(a_replication_factor_that_the_server_refuses_is_an_error_unless_any_is_accepted) {
    int32_t replicas;
    for (int accepts = 0; accepts < 2; accepts++) {
        replicas = 3;
        rig_prepare(&rig, (struct rig_options){0});
        rig.settings.accept_any_replication = accepts;
        rig_begin(&rig);
        fake_refuse(&rig.server, IGGY_CMD_create_topic, IGGY_ERR_INVALID_REPLICATION_FACTOR, 1);
        CHECK_EQ(create_replicated("t", &replicas, NULL), accepts ? ST_OK : ST_BAD_REPLICAS);
        rig_close(&rig);
    }
    CHECK_EQ(replicas, 1);
}

/* Protocol 0.11 has no replication factor. */
TEST(a_0_11_server_creates_one_replica) {
    int32_t one = 1, three = 3;
    rig_open(&rig, (struct rig_options){.version = IGGY_0_11});
    CHECK_EQ(create_replicated("t", &one, NULL), ST_OK);
    CHECK_EQ(create_replicated("u", &three, NULL), ST_BAD_REPLICAS);
    rig_close(&rig);
}

TEST(new_topics_use_the_gateways_settings_by_default) {
    struct backend_setting own = {STR("retention.ms"), STR("-1")};
    struct backend_topic topic;
    rig_prepare(&rig, (struct rig_options){0});
    rig.settings.retention_ms = 8000;
    rig.settings.retention_bytes = 5000000000;
    rig.settings.durability = DURABILITY_PERSISTED;
    rig_begin(&rig);
    struct backend_topics_part made = part_of("made");
    struct turn turn = {
        .topics = {.parts = &made, .parts_count = 1, .create_max = 1, .partitions_default = 2}};
    turn_run(&rig, &turn, start_topics);
    CHECK_EQ(look_up("made", &topic), ST_OK);
    CHECK(has_setting(&topic, "retention.ms", "8000"));
    CHECK(has_setting(&topic, "retention.bytes", "5000000000"));
    CHECK(has_setting(&topic, "flush.messages", "1"));
    CHECK_EQ(create("own", 1, &own, 1), ST_OK);
    CHECK_EQ(look_up("own", &topic), ST_OK);
    CHECK(has_setting(&topic, "retention.ms", "-1"));
    CHECK(has_setting(&topic, "retention.bytes", "5000000000"));
    rig_close(&rig);
}

TEST(missing_topics_are_created_on_request) { /* D4-5 */
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "there", 2);
    struct backend_topics_part parts[] = {part_of("there"), part_of("new"), part_of("newer"), part_of("bad")};
    parts[3].status = ST_BAD_NAME;
    struct turn turn = {
        .topics = {.parts = parts, .parts_count = 4, .create_max = 4, .partitions_default = 4}};
    turn_run(&rig, &turn, start_topics);
    CHECK_EQ(parts[0].found.partitions_count, 2);
    CHECK_EQ(parts[1].status, ST_OK);
    CHECK_EQ(parts[1].found.partitions_count, 4);
    CHECK_EQ(parts[2].found.partitions_count, 4);
    CHECK_EQ(parts[3].status, ST_BAD_NAME);
    rig_close(&rig);
}

TEST(topics_are_deleted_by_name_and_id) { /* D7-1, D7-2 */
    struct backend_topic topic;
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "a", 1);
    fake_add_topic(&rig.server, "kafka", "b", 1);
    CHECK_EQ(look_up("b", &topic), ST_OK);
    struct backend_delete_part parts[] = {{.topic = STR("a")},
                                          {.topic = STR_NULL, .id = topic.id},
                                          {.topic = STR("c")},
                                          {.topic = STR_NULL, .id = {{9}}}};
    struct turn turn = {.delete_ = {.parts = parts, .parts_count = 4}};
    turn_run(&rig, &turn, start_delete);
    CHECK_EQ(parts[0].status, ST_OK);
    CHECK_EQ(parts[1].status, ST_OK);
    CHECK(str_equal(parts[1].topic, STR("b")));
    CHECK_EQ(parts[2].status, ST_NOT_FOUND);
    CHECK_EQ(parts[3].status, ST_UNKNOWN_ID);
    CHECK_EQ(look_up("a", NULL), ST_NOT_FOUND);
    rig_close(&rig);
}

TEST(partitions_are_added) { /* D8-1 */
    struct backend_topic topic;
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "a", 2);
    struct backend_grow_part parts[] = {{.topic = STR("a"), .partitions_count = 5},
                                        {.topic = STR("a"), .partitions_count = 5},
                                        {.topic = STR("b"), .partitions_count = 5}};
    struct turn turn = {.grow = {.parts = parts, .parts_count = 3}};
    turn_run(&rig, &turn, start_grow);
    CHECK_EQ(parts[0].status, ST_OK);
    CHECK_EQ(parts[0].partitions_before, 2);
    CHECK_EQ(parts[1].status, ST_INVALID);
    CHECK_EQ(parts[1].partitions_before, 5);
    CHECK_EQ(parts[2].status, ST_NOT_FOUND);
    CHECK_EQ(look_up("a", &topic), ST_OK);
    CHECK_EQ(topic.partitions_count, 5);
    rig_close(&rig);
}

/* Else requests, which hold it until their answers are there, and those answers would wait for each other. */
TEST(answers_to_sends_do_not_wait_for_the_memory_of_requests) {
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    budget_force(rig.budget, INT64_C(2) << 30);
    CHECK_EQ(append_run(&rig, "t", rig_batch(&rig, (struct batch_want){.letter = 'a'})), ST_OK);
    CHECK_EQ(look_up("t", NULL), ST_OK);
    budget_give(rig.budget, INT64_C(2) << 30);
    rig_close(&rig);
}

static void start_check(struct backend *b, struct turn *turn) {
    backend_check(b, &turn->check);
}

TEST(a_health_check_says_why_the_server_is_not_reachable) {
    char expected[128];
    rig_open(&rig, (struct rig_options){0});
    struct turn turn = {.check = {.problem = "x", .deadline_ms = clock_ms() + RIG_WAIT_MS}};
    turn_run(&rig, &turn, start_check);
    CHECK_TEXT(turn.check.problem, "");
    fake_lock(&rig.server);
    rig.server.silent = true;
    fake_unlock(&rig.server);
    turn = (struct turn){.check = {.deadline_ms = clock_ms() + 100}};
    turn_run(&rig, &turn, start_check);
    snprintf(expected, sizeof expected, "the Iggy server at 127.0.0.1:%d is not reachable: no answer",
             rig.server.port);
    CHECK_TEXT(turn.check.problem, expected);
    rig_close(&rig);
}

static void start_usage(struct backend *b, struct turn *turn) {
    backend_usage(b, &turn->usage);
}

TEST(the_usage_leaves_out_topics_that_do_not_exist) { /* D17-1 */
    const struct str names[] = {STR("a"), STR("b"), STR("c")};
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "a", 2);
    fake_add_topic(&rig.server, "kafka", "c", 1);
    CHECK_EQ(append_run(&rig, "c", rig_batch(&rig, (struct batch_want){.letter = 'x', .records_count = 3})),
             ST_OK);
    struct turn turn = {
        .usage = {
            .arena = &rig.made, .names = names, .names_count = 3, .deadline_ms = clock_ms() + RIG_WAIT_MS}};
    turn_run(&rig, &turn, start_usage);
    CHECK_EQ(turn.usage.status, ST_OK);
    CHECK_EQ(turn.usage.topics_count, 2);
    CHECK(str_equal(turn.usage.topics[0].name, STR("a")) && str_equal(turn.usage.topics[1].name, STR("c")));
    CHECK_EQ(turn.usage.topics[0].partitions_count, 2);
    CHECK_EQ(turn.usage.topics[1].partitions[0].end, 3);
    turn.usage =
        (struct backend_usage){.arena = &rig.made, .all = true, .deadline_ms = clock_ms() + RIG_WAIT_MS};
    turn_run(&rig, &turn, start_usage);
    CHECK_EQ(turn.usage.topics_count, 2);
    rig_close(&rig);
}

TEST(the_usage_of_a_topic_with_impossible_numbers_does_not_overflow) {
    static const struct str name = {"a", 1};
    rig_open(&rig, (struct rig_options){0});
    fake_add_topic(&rig.server, "kafka", "a", 2);
    fake_lock(&rig.server);
    struct fake_topic *t = fake_topic_named(&rig.server, "a");
    t->next_offset[0] = t->next_offset[1] = INT64_MAX;
    rig.server.message_bytes = 2;
    fake_unlock(&rig.server);

    for (int is_listed = 0; is_listed < 2; is_listed++) {
        struct turn turn = {.usage = {.arena = &rig.made,
                                      .deadline_ms = clock_ms() + RIG_WAIT_MS,
                                      .all = is_listed,
                                      .sums_only = is_listed,
                                      .names = &name,
                                      .names_count = 1}};
        turn_run(&rig, &turn, start_usage);
        CHECK_EQ(turn.usage.topics_count, 1);
        CHECK_EQ(turn.usage.topics[0].records, INT64_MAX);
        CHECK_EQ(turn.usage.topics[0].size_bytes, INT64_MAX);
    }
    rig_close(&rig);
}
