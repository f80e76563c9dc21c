/* When groups are saved, and when the responses that wait for a save leave: D11-101, D11-102. */
#include "kafka/groups/saves.h"

#include "net/loop.h"
#include "testing/test.h"

static struct {
    struct coordination coordination;
    struct group_saves saves;
    struct coordinator *coordinator;
    struct loop *loop; /* never runs */
    struct groups_job jobs[4];
    int jobs_count, members_count;
    enum group_place place;
    int64_t now_ms, saved_bytes;
} rig;

static void fake_save(struct coordination *, struct coordination_save *call) {
    rig.saved_bytes += call->parts[0].state.len;
}

static enum group_place fake_place(struct coordination *, struct str, int64_t) {
    return rig.place;
}

static struct gateways fake_gateways(struct coordination *) {
    return (struct gateways){0};
}

static void fake_random(void *, uint8_t out[16]) {
    memset(out, 0, 16);
    memcpy(out, &rig.members_count, sizeof rig.members_count);
}

static void on_change(void *, struct str group) {
    group_saves_note(&rig.saves, group);
}

static void rig_open(bool is_cluster) {
    memset(&rig, 0, sizeof rig);
    rig.coordination = (struct coordination){
        .save = fake_save, .place = fake_place, .gateways = is_cluster ? fake_gateways : NULL};
    rig.saves.coordination = &rig.coordination;

    struct coordinator_settings settings;
    coordinator_settings_default(&settings);
    settings.random = fake_random;
    settings.changed = on_change;
    CHECK_EQ(coordinator_new(&settings, &rig.coordinator), ST_OK);
    CHECK_EQ(loop_new(0, &rig.loop), ST_OK);
}

static void rig_close(void) {
    coordinator_free(rig.coordinator);
    group_saves_release(&rig.saves);
    loop_free(rig.loop);
}

static void join_done(struct group_call *call) {
    CHECK_EQ(call->outcome, GROUP_OK);
}

static void join(const char *group) {
    static const char client[200];
    struct group_consumer_heartbeat h = {.call.done = join_done,
                                         .group = str_of(group),
                                         .client_id = {client, sizeof client},
                                         .instance = STR_NULL,
                                         .rack = STR_NULL,
                                         .assignor = STR_NULL};
    rig.members_count++;
    coordinator_consumer_heartbeat(rig.coordinator, &h, rig.now_ms);
}

static struct groups_job *response(const char *group) {
    struct groups_job *job = &rig.jobs[rig.jobs_count++];
    job->op.loop = rig.loop;
    group_saves_wait(&rig.saves, str_of(group), job);
    return job;
}

static struct groups_job *joined(const char *group) {
    join(group);
    return response(group);
}

/* Returns the number of groups in the save. */
static int32_t save_after(int64_t ms) {
    rig.now_ms += ms;
    group_saves_begin(&rig.saves, rig.coordinator, rig.now_ms);
    return rig.saves.is_saving ? rig.saves.call.parts_count : 0;
}

static void save_end(enum status st) {
    for (int32_t i = 0; i < rig.saves.call.parts_count; i++)
        rig.saves.call.parts[i].status = st;
    group_saves_end(&rig.saves, rig.now_ms);
}

static bool ended_with(const struct groups_job *job, enum group_outcome refusal) {
    return job->is_ended && job->refusal == refusal;
}

TEST(a_response_waits_for_the_save_that_has_its_change) {
    rig_open(false);
    const struct groups_job *first = joined("g");
    CHECK_EQ(save_after(0), 1);
    const struct groups_job *repeated = response("g");
    const struct groups_job *later = joined("g");
    CHECK(ended_with(response("other"), GROUP_OK));
    CHECK(!first->is_ended && !repeated->is_ended);

    join("other");
    save_end(ST_OK);
    CHECK(ended_with(first, GROUP_OK) && ended_with(repeated, GROUP_OK) && !later->is_ended);
    CHECK_EQ(save_after(0), 2);
    save_end(ST_OK);
    CHECK(ended_with(later, GROUP_OK));
    CHECK_EQ(rig.saves.rows.count, 0);
    rig_close();
}

TEST(saves_of_a_growing_group_have_a_limited_rate_and_delay_no_other_group) {
    rig_open(false);
    while (rig.members_count < 400) {
        join("large");
        if (save_after(1))
            save_end(ST_OK);
    }
    CHECK(rig.saved_bytes < 2 * rig.now_ms * GROUP_SAVE_BYTES_PER_MS);

    const struct groups_job *large = joined("large"), *small = joined("small");
    CHECK_EQ(save_after(0), 1);
    save_end(ST_OK);
    CHECK(small->is_ended && !large->is_ended);
    rig_close();
}

TEST(after_a_failed_save_a_single_server_responds_and_then_saves_all_changes_together) {
    rig_open(false);
    const struct groups_job *first = joined("a");
    CHECK_EQ(save_after(0), 1);
    const struct groups_job *second = joined("b");
    save_end(ST_NO_SPACE);
    CHECK(ended_with(first, GROUP_OK) && ended_with(second, GROUP_OK) && ended_with(joined("c"), GROUP_OK));

    CHECK_EQ(save_after(GROUP_SAVE_PAUSE_MS_MAX - 1), 0);
    CHECK_EQ(save_after(1), 3);
    save_end(ST_OK);
    CHECK(!joined("a")->is_ended);
    rig_close();
}

TEST(after_a_failed_save_the_clients_of_a_cluster_retry) {
    rig_open(true);
    const struct groups_job *job = joined("g");
    CHECK_EQ(save_after(0), 1);
    save_end(ST_TIMED_OUT);
    CHECK(ended_with(job, GROUP_LOADING));

    job = response("g");
    CHECK_EQ(save_after(GROUP_SAVE_PAUSE_MS_MAX), 1);
    save_end(ST_NOT_COORDINATOR);
    CHECK(ended_with(job, GROUP_NOT_COORDINATOR));
    rig_close();
}

TEST(a_group_that_is_too_big_to_save_is_served_without_a_stored_state) {
    rig_open(true);
    const struct groups_job *job = joined("g");
    CHECK_EQ(save_after(0), 1);
    save_end(ST_TOO_BIG);

    CHECK_EQ(save_after(0), 1);
    CHECK(rig.saves.call.parts[0].state.len == 0 && !job->is_ended);
    save_end(ST_OK);
    CHECK(ended_with(job, GROUP_OK));
    rig_close();
}

TEST(nothing_is_saved_after_a_move_or_a_stop) {
    for (int stops = 0; stops < 2; stops++) {
        rig_open(true);
        const struct groups_job *first = joined("g");
        CHECK_EQ(save_after(0), 1);
        const struct groups_job *second = joined("g");

        rig.place = PLACE_ELSEWHERE;
        if (stops)
            group_saves_stop(&rig.saves);
        else
            group_saves_moved(&rig.saves, rig.now_ms);
        save_end(ST_NOT_COORDINATOR);
        CHECK(ended_with(first, GROUP_NOT_COORDINATOR) && ended_with(second, GROUP_NOT_COORDINATOR));
        CHECK_EQ(save_after(GROUP_SAVE_PAUSE_MS_MAX), 0);
        rig_close();
    }
}
