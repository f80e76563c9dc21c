#include <fcntl.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <sqlite3.h>

#include "backend/embedded/embedded_impl.h"
#include "backend/embedded/rig_test.h"
#include "base/clock.h"
#include "testing/test.h"

/* The folder of partition 1 of "orders". */
static void folder_of_orders(struct rig *rig, char out[STORE_PATH_BYTES]) {
    struct topic *t = store_topic_find(embedded_store(rig->backend), STR("kafka"), STR("orders"));
    partition_path(topic_partition(t, 1), out);
    topic_unref(t);
}

TEST(damaged_data_are_logged_with_their_place_once_a_minute) {
    struct rig rig;
    rig_open(&rig, test_dir(), false);
    make_topic(&rig, "orders", 2);
    struct bytes batch = make_batch(1, 100, TIMESTAMP_MS);
    for (int64_t i = 0; i < 3; i++)
        CHECK_EQ(append_records(&rig, "orders", 1, 1, 100, TIMESTAMP_MS), i);
    char folder[STORE_PATH_BYTES], expected[STORE_PATH_BYTES + 512];
    folder_of_orders(&rig, folder);
    const int stored_bytes = 48 + batch.len; /* the header of docs/internals/STORE.md */
    free_batch(batch);
    snprintf(expected, sizeof expected, "%s/%020d.log", folder, 0);
    int fd = open(expected, O_WRONLY);
    CHECK_EQ(pwrite(fd, "x", 1, 2 * stored_bytes - 1), 1);
    close(fd);
    snprintf(expected, sizeof expected,
             "\"damaged segment\" topic=\"orders\" partition=1 offset=1 file=%s/%020d.log byte=%d "
             "cause=\"stored data fails its check\" solution=\"with the server's settings, "
             "run iggy-gateway-kafka backup NEW_DIR, and "
             "only then stop the server and run iggy-gateway-kafka repair --from=NEW_DIR\" "
             "stream=\"kafka\" suppressed=0\n",
             folder, 0, stored_bytes);
    test_stderr_begin();
    for (int i = 0; i < 2; i++) {
        struct backend_read_part part = read_part("orders", 1, 1);
        struct backend_read read = read_of(&part, 1);
        RUN(&rig, read, &read);
        CHECK_EQ(part.status, ST_CORRUPT);
        backend_read_release(rig.backend, &read);
    }
    const char *lines = test_stderr_end(), *line = strstr(lines, "\"damaged");
    CHECK(line != NULL);
    CHECK_TEXT(line, expected);
    rig_close(&rig);
}

TEST(a_failed_append_is_logged_with_its_folder_and_the_error_of_the_system) {
    struct rig rig;
    char folder[STORE_PATH_BYTES], expected[STORE_PATH_BYTES + 128];
    rig_open(&rig, test_dir(), false);
    make_topic(&rig, "orders", 2);
    folder_of_orders(&rig, folder);
    struct bytes batch = make_batch(1, 10000, TIMESTAMP_MS);
    struct backend_append_part part = {.topic = STR("orders"), .partition = 1, .records = batch};
    struct backend_append call = append_of(&rig, &part, 1);
    struct rlimit before, small;
    CHECK_EQ(getrlimit(RLIMIT_FSIZE, &before), 0);
    small = before;
    small.rlim_cur = 8192; /* enough for the log lines */
    rig_await_upkeep(&rig);
    signal(SIGXFSZ, SIG_IGN);
    test_stderr_begin();
    CHECK_EQ(setrlimit(RLIMIT_FSIZE, &small), 0);
    RUN(&rig, append, &call);
    CHECK_EQ(setrlimit(RLIMIT_FSIZE, &before), 0);
    const char *line = strstr(test_stderr_end(), "\"append failed");
    CHECK_EQ(part.status, ST_NO_SPACE);
    snprintf(expected, sizeof expected,
             "\"append failed\" topic=\"orders\" partition=1 path=%s cause=\"File too large\" "
             "stream=\"kafka\" suppressed=0\n",
             folder);
    CHECK(line != NULL);
    CHECK_TEXT(line, expected);
    free_batch(batch);
    rig_close(&rig);
}

TEST(what_a_crash_left_unfinished_is_logged_at_the_next_start) {
    const char *dir = test_dir();
    char path[256];
    struct stat file;
    struct rig rig;
    rig_open(&rig, dir, false);
    make_topic(&rig, "orders", 1);
    append_records(&rig, "orders", 0, 1, 10, TIMESTAMP_MS);
    struct backend_commit_part part = {.topic = STR("orders"), .offset = 5, .leader_epoch = -1};
    struct backend_commit call = {
        .group = STR("readers"), .parts = &part, .parts_count = 1, .deadline_ms = clock_ms() + LONG_MS};
    RUN(&rig, commit, &call);
    CHECK_EQ(part.status, ST_OK);
    rig_close(&rig);

    snprintf(path, sizeof path, "%s/offsets.log", dir);
    CHECK_EQ(stat(path, &file), 0);
    CHECK_EQ(truncate(path, file.st_size + 100), 0);
    snprintf(path, sizeof path, "%s/topics/1/9", dir);
    CHECK_EQ(mkdir(path, 0755), 0);
    sqlite3 *db;
    snprintf(path, sizeof path, "%s/catalog.db", dir);
    CHECK_EQ(sqlite3_open(path, &db), SQLITE_OK);
    CHECK_EQ(sqlite3_exec(db, "INSERT INTO leftovers VALUES (1, 9, -1)", NULL, NULL, NULL), SQLITE_OK);
    sqlite3_close(db);

    snprintf(path, sizeof path, "%s/accept-loss", dir); /* an edit looks like damage */
    CHECK_EQ(close(creat(path, 0600)), 0);

    test_stderr_begin();
    rig_open(&rig, dir, false);
    const char *lines = test_stderr_end();
    CHECK(strstr(lines, "\"folders of deleted topics and partitions were removed\" folders=1\n") != NULL);
    CHECK(strstr(lines, "\"a half-written end of the committed offsets was cut\" bytes=100\n") != NULL);
    rig_close(&rig);
}

TEST(a_disk_gets_a_warning_below_10_and_below_5_percent) {
    static const struct {
        int64_t free_bytes;
        bool warns;
    } table[] = {{100, false}, {99, true}, {60, false}, {49, true},   {0, false},
                 {500, false}, {49, true}, {99, false}, {100, false}, {99, true}};
    int steps = 0;
    for (size_t i = 0; i < COUNT_OF(table); i++) {
        test_stderr_begin();
        report_disk("/data", table[i].free_bytes, 1000, &steps);
        CHECK_EQ(strstr(test_stderr_end(), "almost full") != NULL, table[i].warns);
    }
}
