#include "backend/iggy/cluster_id.h"
#include "backend/iggy/testing/bridge_rig_test.h"
#include "backend/iggy/testing/fake_log_test.h"
#include "base/clock.h"
#include "iggy/errors.h"
#include "testing/test.h"

static struct bridge_rig rig;

/* Starts a gateway in front of a server that has these topics already, and gives its cluster id. */
static const char *id_of_start(void (*prepare)(void)) {
    static char id[256];
    rig_prepare(&rig, (struct rig_options){0});
    rig.settings.cluster_id = NULL;
    fake_add_topic(&rig.server, "kafka", "t", 1);
    if (prepare)
        prepare();
    rig_begin(&rig);
    snprintf(id, sizeof id, "%s", iggy_backend_cluster_id(rig.backend));
    return id;
}

TEST(the_first_gateway_stores_the_cluster_id_and_the_next_one_reads_it) {
    char id[CLUSTER_ID_BYTES_MAX + 1], next_id[CLUSTER_ID_BYTES_MAX + 1];
    struct blocking next;
    snprintf(id, sizeof id, "%s", id_of_start(NULL));
    CHECK_EQ(strlen(id), 22);
    fake_lock(&rig.server);
    const struct fake_topic *t = fake_topic_named(&rig.server, "cluster_id");
    CHECK_TEXT(rig.server.streams[t->stream], "kafka.meta");
    CHECK_EQ(t->partitions_count, 1);
    CHECK_EQ(rig.server.sends_count, 1);
    fake_unlock(&rig.server);
    int64_t deadline_ms = clock_ms() + RIG_WAIT_MS;
    struct iggy_client_settings settings = {.cluster = rig.settings.cluster,
                                            .username = "iggy",
                                            .password = "secret",
                                            .in_flight_max = 1,
                                            .budget = rig.budget};
    CHECK_EQ(blocking_open(&next, &settings), ST_OK);
    CHECK_EQ(blocking_connect(&next, deadline_ms), ST_OK);
    CHECK_EQ(cluster_id_find(rig.bridge, &next, true, deadline_ms, next_id), ST_OK);
    CHECK_TEXT(next_id, id);
    CHECK_EQ(rig.server.sends_count, 1);
    blocking_close(&next);
    rig_close(&rig);
}

static void store_other_id(void) {
    struct iggy_batch_builder b = {0};
    struct iggy_batch batch;
    struct bytes bytes;
    uint8_t *payload;
    fake_add_topic(&rig.server, "kafka.meta", "cluster_id", 1);
    CHECK_EQ(iggy_batch_builder_init(&b, 1, 0), ST_OK);
    CHECK_EQ(iggy_batch_builder_add(&b, NULL, 1, 6, 0, &payload), ST_OK);
    memcpy(payload, "theirs", 6);
    iggy_batch_builder_finish(&b, &bytes);
    CHECK_EQ(iggy_batch_read(bytes, true, &batch), ST_OK);
    fake_lock(&rig.server);
    fake_store(&rig.server, fake_topic_named(&rig.server, "cluster_id"), 0, &batch);
    fake_unlock(&rig.server);
    iggy_batch_builder_release(&b);
}

TEST(the_cluster_id_of_another_gateway_is_used) {
    CHECK_TEXT(id_of_start(store_other_id), "theirs");
    CHECK_EQ(rig.server.sends_count, 0);
    rig_close(&rig);
}

static void refuse_topics(void) {
    fake_refuse(&rig.server, IGGY_CMD_create_topic, IGGY_ERR_UNAUTHORIZED, 1);
}

TEST(gateways_whose_user_may_not_store_it_derive_the_same_cluster_id) {
    char id[256];
    snprintf(id, sizeof id, "%s", id_of_start(refuse_topics));
    CHECK_EQ(strlen(id), 22);
    rig_close(&rig);
    CHECK_TEXT(id_of_start(refuse_topics), id);
    rig_close(&rig);
}

TEST(a_configured_cluster_id_is_used) {
    rig_open(&rig, (struct rig_options){0});
    CHECK_TEXT(iggy_backend_cluster_id(rig.backend), "rig");
    CHECK_EQ(fake_seen(&rig.server, IGGY_CMD_poll_messages), 0);
    rig_close(&rig);
}

TEST(an_installation_with_topics_stores_the_id_that_it_has_derived) {
    char id[256];
    snprintf(id, sizeof id, "%s", id_of_start(refuse_topics));
    rig_close(&rig);
    CHECK_TEXT(id_of_start(NULL), id);
    CHECK_EQ(rig.server.sends_count, 1);
    rig_close(&rig);
}

TEST(each_new_installation_has_its_own_id_without_a_dash) {
    char last[256] = "";
    for (int i = 0; i < 10; i++) {
        rig_prepare(&rig, (struct rig_options){0});
        rig.settings.cluster_id = NULL;
        rig_begin(&rig);
        const char *id = iggy_backend_cluster_id(rig.backend);
        CHECK(strlen(id) == 22 && !strchr(id, '-') && strcmp(id, last) != 0);
        snprintf(last, sizeof last, "%s", id);
        rig_close(&rig);
    }
}

static bool catch_up(void *) {
    fake_mute(&rig.server, "cluster_id", 0, false);
    return true;
}

static void hide_other_id(void) {
    store_other_id();
    fake_mute(&rig.server, "cluster_id", 0, true);
    rig.settings.start_ms = RIG_WAIT_MS;
    rig.settings.start_pause = catch_up;
}

TEST(a_late_copy_does_not_lead_to_another_cluster_id) {
    CHECK_TEXT(id_of_start(hide_other_id), "theirs");
    rig_close(&rig);
}
