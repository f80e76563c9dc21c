/* Each loop that polls Iggy makes progress or pauses, and a lasting stall is logged (G-62). */
#include <unistd.h>

#include "backend/iggy/cluster/cluster_log.h"
#include "backend/iggy/fetch/reader_test.h"
#include "backend/iggy/metadata/topic_metadata.h"
#include "base/clock.h"
#include "base/logging.h"
#include "iggy/own_listener.h"
#include "net/loop.h"
#include "testing/test.h"

#define T0_MS       INT64_C(1700000000000)
#define COUNT       20 /* batches of one message */
#define PAUSE_MS    50 /* between two attempts of a client */
#define PATIENCE_MS 60000

static struct bridge_rig rig;

static const uint32_t versions[] = {IGGY_0_11, IGGY_0_12_2};

/* The time and the counters at the last call of count_from_now. */
static struct {
    int64_t ms, lines;
    int reads;
} before;

static int reads_count(void) {
    return fake_polls_count(&rig.server) + fake_seen(&rig.server, IGGY_CMD_fetch_messages) - before.reads;
}

static int64_t lines_count(void) {
    return log_lines(LOG_WARN) + log_lines(LOG_ERROR) - before.lines;
}

/* A slow machine only raises a limit that follows from this number. */
static int64_t periods_count(int64_t period_ms) {
    return (clock_ms() - before.ms) / period_ms + 1;
}

static void count_from_now(void) {
    before.ms = clock_ms();
    before.lines += lines_count();
    before.reads += reads_count();
}

static void pause_client(void) {
    CHECK(clock_ms() - before.ms < PATIENCE_MS);
    usleep(PAUSE_MS * 1000);
}

/* The record at offset n of the topic "t" has the time T0_MS + n. */
static void open_with(uint32_t version) {
    rig_open(&rig, (struct rig_options){.version = version, .loops_count = 2});
    fake_add_topic(&rig.server, "kafka", "t", 1);
    for (int64_t n = 0; n < COUNT; n++)
        fake_write(&rig.server, "t", 0, (struct fake_messages){.time_us = (uint64_t)(T0_MS + n) * 1000});
    count_from_now();
}

static enum status status_of_corruption(uint32_t version) {
    return version == IGGY_0_11 ? ST_UNAVAILABLE : ST_IO;
}

/* ---- searches by time ---- */

static void check_search(enum backend_offset_kind kind, int64_t after_ms, enum status st, int64_t offset) {
    struct backend_offset_part part = {.topic = STR("t"), .kind = kind, .timestamp_ms = T0_MS + after_ms};
    struct turn turn = {.offsets = {.parts = &part, .parts_count = 1}};
    const int reads_before = reads_count();
    turn_run(&rig, &turn, start_offsets);

    CHECK_EQ(part.status, st);
    CHECK_EQ(part.offset, offset);
    CHECK(reads_count() - reads_before <= COUNT + 4);
}

TEST(no_stall_of_a_search_with_short_pages_and_a_false_end) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        fake_shorten_pages(&rig.server, 1);
        fake_trim(&rig.server, "t", 0, 2);

        for (uint64_t missing = 0; missing <= 2; missing++) {
            fake_raise_end(&rig.server, "t", 0, missing);
            check_search(OFFSET_BY_TIME, COUNT - 1, ST_OK, COUNT - 1);
            check_search(OFFSET_BY_TIME, COUNT, ST_OK, -1);
            check_search(OFFSET_MAX_TIME, 0, ST_OK, COUNT - 1);
        }

        fake_trim(&rig.server, "t", 0, COUNT);
        check_search(OFFSET_BY_TIME, 0, ST_OK, -1);
        rig_close(&rig);
    }
}

TEST(no_stall_of_a_search_at_the_gap_of_a_repair_behind_our_listener) {
    static const char *const releases[] = {"0.8.0" OWN_LISTENER_MARK, "1.0.0" OWN_LISTENER_MARK};
    for (size_t i = 0; i < COUNT_OF(releases); i++) {
        open_with(IGGY_0_11);
        fake_lock(&rig.server);
        rig.server.release = releases[i];
        fake_unlock(&rig.server);
        fake_set_end(&rig.server, "t", 0, COUNT + 5);
        rig_restart(&rig, IGGY_0_11);

        check_search(OFFSET_BY_TIME, COUNT, ST_OK, -1);
        check_search(OFFSET_MAX_TIME, 0, ST_OK, COUNT - 1);
        rig_close(&rig);
    }
}

TEST(a_search_that_stalls_at_a_corrupt_batch_fails) {
    static const uint64_t offsets[] = {0, COUNT / 2, COUNT - 1};
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        const enum status st = status_of_corruption(versions[v]);
        open_with(versions[v]);

        for (size_t i = 0; i < COUNT_OF(offsets); i++) {
            fake_corrupt(&rig.server, "t", 0, offsets[i], true);
            check_search(OFFSET_BY_TIME, COUNT - 1, st, -1);
            check_search(OFFSET_MAX_TIME, 0, st, -1);
            fake_corrupt(&rig.server, "t", 0, offsets[i], false);
        }

        fake_corrupt(&rig.server, "t", 0, 5, true);
        check_search(OFFSET_BY_TIME, 4, ST_OK, 4);
        for (; lines_count() == 0; pause_client())
            check_search(OFFSET_BY_TIME, 6, st, -1);
        rig_close(&rig);
    }
}

/* ---- reads and watches ---- */

/* As a Fetch that finds no records: rounds and watches alternate for this time. Returns the last status. */
static enum status fetch_in_vain(int64_t offset, int64_t wait_ms) {
    static struct reader reader;
    const int64_t end_ms = clock_ms() + wait_ms;
    reader_init(&reader, &rig, 0);
    const struct backend_read_part *part = reader_add(&reader, "t", 0, offset);

    enum status st = ST_OK;
    do {
        reader_run(&reader);
        st = part->status;
        CHECK_EQ(part->bytes, 0);
    } while (reader_watch(&reader, 1, end_ms - clock_ms()) == ST_OK);
    reader_release(&reader);

    /* A Fetch begins with a round, and has one more for each pause. A round needs at most four reads. */
    CHECK(reads_count() <= 4 * (periods_count(wait_ms) + periods_count(METADATA_FRESH_MS)));
    CHECK(clock_ms() - before.ms < PATIENCE_MS);
    return st;
}

static void read_up_to(int64_t end) {
    for (int64_t offset = 0; offset < end;) {
        const struct part_found found = read_one(&rig, "t", 0, offset);
        CHECK_EQ(found.base, offset);
        offset += found.records;
    }
    CHECK(reads_count() <= 4 * end);
    count_from_now();
}

TEST(no_stall_of_a_consumer_with_short_pages_and_a_false_end) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        fake_shorten_pages(&rig.server, 1);
        fake_raise_end(&rig.server, "t", 0, 7);

        read_up_to(COUNT);
        while (fetch_in_vain(COUNT, 300) != ST_OK)
            continue;

        fake_write(&rig.server, "t", 0, (struct fake_messages){0});
        while (read_one(&rig, "t", 0, COUNT).base != COUNT + 7)
            pause_client();
        rig_close(&rig);
    }
}

TEST(a_consumer_that_stalls_at_a_corrupt_batch_pauses_and_is_logged) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v]);
        fake_corrupt(&rig.server, "t", 0, 5, true);

        read_up_to(5);
        do
            CHECK_EQ(fetch_in_vain(5, 300), status_of_corruption(versions[v]));
        while (lines_count() == 0);

        fake_corrupt(&rig.server, "t", 0, 5, false);
        while (read_one(&rig, "t", 0, 5).base != 5)
            pause_client();
        rig_close(&rig);
    }
}

TEST(a_validation_that_stalls_at_a_corrupt_batch_is_logged) { /* D2-28 */
    open_with(IGGY_0_11);
    read_up_to(COUNT);
    fake_corrupt(&rig.server, "t", 0, COUNT - 1, true);

    const int64_t hung_up_ms = clock_ms();
    while (iggy_cluster_troubled_ms(rig.settings.cluster) <= hung_up_ms + 1) {
        pause_client();
        fake_hang_up_all(&rig.server);
        (void)read_one(&rig, "t", 0, COUNT);
    }

    fake_write(&rig.server, "t", 0, (struct fake_messages){0});
    while (fetch_in_vain(COUNT, 300) == ST_OK)
        continue;
    for (count_from_now(); lines_count() == 0;)
        CHECK_EQ(fetch_in_vain(COUNT, 300), ST_UNAVAILABLE);
    rig_close(&rig);
}

/* ---- the topic of offsets, which has the same reader as that of settings ---- */

/* Returns the status of the read. With ST_OK, the offset must be the last commit of open_with_commits. */
static enum status read_commit(void) {
    struct backend_committed_part part = {.topic = STR("t")};
    struct turn turn = {.committed = {.group = STR("g"), .parts = &part, .parts_count = 1}};
    turn.committed.deadline_ms = clock_ms() + 1000;
    turn_run(&rig, &turn, start_committed);

    const enum status st = turn.committed.status ? turn.committed.status : part.status;
    CHECK(st || part.offset == COUNT);
    return st;
}

/* A gateway commits the offsets 1 to COUNT to the topic. A new one has not read it yet. */
static void open_with_commits(uint32_t version, bool has_cluster_log) {
    open_with(IGGY_0_11);
    for (int64_t n = 1; n <= COUNT; n++) {
        struct backend_commit_part part = {.topic = STR("t"), .offset = n};
        struct turn turn = {.commit = {.group = STR("g"), .parts = &part, .parts_count = 1}};
        turn_run(&rig, &turn, start_commit);
        CHECK_EQ(part.status, ST_OK);
    }

    rig.settings.has_cluster_log = has_cluster_log;
    rig_restart(&rig, version);
    count_from_now();
}

TEST(no_stall_of_a_replay_with_short_pages_and_a_false_end) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with_commits(versions[v], false);
        fake_shorten_pages(&rig.server, 1);

        for (int crashes = 1; crashes <= 2; crashes++) {
            fake_raise_end(&rig.server, OFFSETS_TOPIC, 0, 7);
            while (read_commit())
                pause_client();
            CHECK(reads_count() <= COUNT + 10 * crashes + periods_count(1000));
        }
        rig_close(&rig);
    }
}

TEST(a_replay_that_stalls_at_a_corrupt_batch_fails_and_is_logged) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with_commits(versions[v], false);
        fake_corrupt(&rig.server, OFFSETS_TOPIC, 0, 5, true);

        /* The whole topic is read again at most once a second. */
        for (int64_t calls = 1; calls <= 5 || lines_count() == 0; calls++) {
            CHECK(read_commit() != ST_OK);
            CHECK(reads_count() <= 2 * calls + 6 * periods_count(1000));
            pause_client();
        }

        fake_corrupt(&rig.server, OFFSETS_TOPIC, 0, 5, false);
        while (read_commit())
            pause_client();
        rig_close(&rig);
    }
}

/* ---- the cluster log, and the import of offsets into it ---- */

static bool is_never(void) {
    return false;
}

static void ignore_move(struct coordination_events *) {
}

static void attach(struct backend *b, struct turn *turn) {
    static struct coordination_events events = {.moved = ignore_move};
    b->coordination->attach(b->coordination, &events);
    loop_post(&turn->op);
}

static void join(void) {
    const struct iggy_membership membership = {.self.node_id = 1, .is_canceled = is_never};
    char reason[512];
    CHECK_EQ(iggy_backend_join(rig.backend, &membership, reason), ST_OK);

    struct turn turn = {0};
    turn_begin(&rig, 1, &turn, attach);
    turn_end(&turn);
}

/* Each partition needs some reads at the start. Later, the list and a stalled slot are read after pauses. */
static void leave_after_import(void) {
    while (read_commit())
        pause_client();
    CHECK(reads_count() <= INT64_C(20) * CLUSTER_PARTITIONS + 8 * periods_count(cluster_defaults().poll_ms));
    iggy_backend_leave(rig.backend);
}

TEST(no_stall_of_the_cluster_log_or_the_import_with_short_pages_and_false_ends) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with_commits(versions[v], true);
        fake_shorten_pages(&rig.server, 1);
        join();
        leave_after_import();

        rig_restart(&rig, versions[v]);
        fake_raise_end(&rig.server, OFFSETS_TOPIC, 0, 7);
        for (uint32_t partition = 0; partition < CLUSTER_PARTITIONS; partition++)
            fake_raise_end(&rig.server, "cluster_log", partition, partition + 1);

        count_from_now();
        join();
        leave_after_import();
        rig_close(&rig);
    }
}

/* The last batch of this partition is corrupt for a while. */
static void check_group_waits_for(const char *topic, uint32_t partition) {
    fake_lock(&rig.server);
    const uint64_t offset = fake_topic_named(&rig.server, topic)->next_offset[partition] - 1;
    fake_unlock(&rig.server);

    fake_corrupt(&rig.server, topic, partition, offset, true);
    count_from_now();
    join();
    for (; lines_count() == 0; pause_client())
        CHECK(read_commit() != ST_OK);

    fake_corrupt(&rig.server, topic, partition, offset, false);
    leave_after_import();
    rig_close(&rig);
}

TEST(an_import_that_stalls_at_a_corrupt_batch_pauses_and_is_logged) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with_commits(versions[v], true);
        check_group_waits_for(OFFSETS_TOPIC, 0);
    }
}

TEST(a_slot_that_stalls_at_a_corrupt_batch_pauses_and_is_logged) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with_commits(versions[v], true);
        join();
        leave_after_import();

        rig_restart(&rig, versions[v]);
        check_group_waits_for("cluster_log", 1 + (uint32_t)cluster_slot_of(STR("g")));
    }
}
