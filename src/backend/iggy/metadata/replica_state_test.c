#include "backend/iggy/metadata/replica_state.h"

#include "testing/test.h"

#define BEGIN_MS ((int64_t)100000)

/* The same report once a second, from BEGIN_MS + from_ms to BEGIN_MS + to_ms. */
static struct replica_state repeated(struct replica_state shown, struct replica_report report,
                                     int64_t from_ms, int64_t to_ms) {
    for (report.now_ms = BEGIN_MS + from_ms; report.now_ms <= BEGIN_MS + to_ms; report.now_ms += 1000)
        shown = replica_state_next(shown, &report);
    return shown;
}

static struct replica_report report_of(int32_t in_sync_count, int32_t members_count) {
    return (struct replica_report){
        .members_count = members_count, .in_sync_count = in_sync_count, .has_node_down = true};
}

TEST(the_write_quorum_is_that_of_iggy) {
    const int32_t quorums[] = {1, 2, 2, 2, 3, 3, 3};
    for (int32_t i = 0; i < (int32_t)COUNT_OF(quorums); i++)
        CHECK_EQ(replicas_write_quorum(i + 1), quorums[i]);
}

TEST(a_replica_leaves_and_joins_the_in_sync_ones_at_once) {
    struct replica_state shown = repeated((struct replica_state){}, report_of(2, 3), 0, 0);
    CHECK_EQ(shown.missing_count, 1);

    shown = repeated(shown, report_of(2, 3), 1000, 60000);
    CHECK(!shown.is_offline);
    CHECK_EQ(repeated(shown, report_of(3, 3), 61000, 61000).missing_count, 0);
}

TEST(elections_change_no_replica_state) {
    for (int32_t in_sync = 2; in_sync <= 3; in_sync++) {
        struct replica_state shown = {};
        for (int64_t at_ms = 0; at_ms < 30000; at_ms += 10000) {
            shown = repeated(shown, report_of(in_sync, 3), at_ms, at_ms);
            shown = repeated(shown, report_of(0, 3), at_ms + 1000, at_ms + 9000);
            CHECK(!shown.is_offline);
            CHECK_EQ(shown.missing_count, 3 - in_sync);
        }
    }
}

TEST(replicas_below_the_quorum_become_offline_and_return_with_one_report) {
    for (int32_t in_sync = 0; in_sync <= 1; in_sync++) {
        struct replica_state shown = repeated((struct replica_state){}, report_of(in_sync, 3), 0, OUTAGE_MS);
        CHECK(shown.is_offline);
        CHECK_EQ(shown.missing_count, 3);

        shown = repeated(shown, report_of(2, 3), OUTAGE_MS + 1, OUTAGE_MS + 1);
        CHECK(!shown.is_offline);
        CHECK_EQ(shown.missing_count, 1);
    }
}

TEST(replicas_without_a_spare_are_offline_sooner_only_if_a_node_is_down) {
    for (int32_t members = 1; members <= 2; members++) {
        struct replica_report report = report_of(members - 1, members);
        CHECK(!repeated((struct replica_state){}, report, 0, OUTAGE_NO_SPARE_MS - 1).is_offline);
        CHECK(repeated((struct replica_state){}, report, 0, OUTAGE_NO_SPARE_MS).is_offline);

        report.has_node_down = false; /* a leader that has lost its peers reports the same */
        CHECK(!repeated((struct replica_state){}, report, 0, OUTAGE_MS - 1).is_offline);
        CHECK_EQ(repeated((struct replica_state){}, report, 0, OUTAGE_MS).missing_count, 1);
    }
}

TEST(a_partition_keeps_its_leader_while_a_primary_reports_and_all_nodes_run) {
    struct replica_report report = report_of(1, 2);
    report.has_node_down = false;
    const struct replica_state shown = repeated((struct replica_state){}, report, 0, 60000);
    CHECK(!shown.is_offline);
    CHECK_EQ(shown.missing_count, 1);

    report.in_sync_count = 0;
    CHECK(repeated((struct replica_state){}, report, 0, OUTAGE_MS).is_offline);
}

TEST(a_new_replica_gets_time_for_its_first_report) {
    struct replica_report report = report_of(0, 1);
    report.known_ms = BEGIN_MS;

    const struct replica_state shown = repeated((struct replica_state){}, report, 0, OUTAGE_MS - 1);
    CHECK(!shown.is_offline);
    CHECK_EQ(shown.missing_count, 0);
    CHECK(repeated(shown, report, OUTAGE_MS, OUTAGE_MS).is_offline);
}

TEST(time_without_reports_is_no_outage_of_replicas_and_ends_none) {
    struct replica_report report = report_of(0, 3);
    const struct replica_state waiting = repeated((struct replica_state){}, report, 0, 1000);
    const struct replica_state offline = repeated(waiting, report, 2000, OUTAGE_MS);

    report.blind_ms = BEGIN_MS + 59000;
    CHECK(!repeated(waiting, report, 60000, 60000 + OUTAGE_MS - 1).is_offline);
    CHECK(repeated(offline, report, 60000, 60000).is_offline);
}

TEST(a_restarted_node_is_out_of_sync_as_far_as_a_partition_can_spare_it) {
    const struct replica_state healthy = {}, offline = {.missing_count = 3, .is_offline = true};
    CHECK_EQ(replica_state_missing(healthy, 3, 1), 1);
    CHECK_EQ(replica_state_missing(healthy, 3, 0), 0);
    CHECK_EQ(replica_state_missing(healthy, 3, 3), 1);
    CHECK_EQ(replica_state_missing(healthy, 5, 3), 2);
    CHECK_EQ(replica_state_missing(healthy, 2, 1), 0);
    CHECK_EQ(replica_state_missing(offline, 3, 1), 3);
}
