#include "testing/test.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "store/last_run.h"
#include "store/log_fixture_test.h"

static long disk_reads(void) {
    struct rusage usage;
    CHECK_EQ(getrusage(RUSAGE_THREAD, &usage), 0);
    return usage.ru_inblock;
}

/* Any read from the disk looks like a lost cache, also one of this program's code. */
static struct last_run find_with_cache(int dir_fd, enum run_state state, uint64_t boot) {
    for (int attempts = 1;; attempts++) {
        const long reads_before = disk_reads();
        const struct last_run last = last_run_find(dir_fd, state, boot, (struct last_list){0});
        if (disk_reads() == reads_before)
            return last;
        CHECK(attempts < 100);
    }
}

TEST(the_end_of_the_last_run_follows_from_the_epoch_file_and_the_boot) {
    enum { NO_FILE, THIS_BOOT, OTHER_BOOT };
    static const struct {
        enum run_state state;
        uint32_t boot;
        bool has_crashed, may_lack_end, has_all_records;
    } cases[] = {
        {RUN_NONE, NO_FILE, false, false, false},    {RUN_STOPPED, OTHER_BOOT, false, false, true},
        {RUN_RUNNING, THIS_BOOT, true, true, true},  {RUN_RUNNING, OTHER_BOOT, true, true, false},
        {RUN_RUNNING, NO_FILE, true, true, false},   {RUN_CRASHED, THIS_BOOT, true, true, false},
        {RUN_BACKUP, THIS_BOOT, false, true, false},
    };
    const int fd = open(log_dir(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_EQ(cases[i].boot == NO_FILE ? boot_file_remove(fd) : boot_file_write(fd, cases[i].boot), ST_OK);
        const struct last_run last = find_with_cache(fd, cases[i].state, THIS_BOOT);

        CHECK_EQ(last.boot, cases[i].boot);
        CHECK_EQ(last.has_crashed, cases[i].has_crashed);
        CHECK_EQ(last.may_lack_end, cases[i].may_lack_end);
        CHECK_EQ(last.has_all_records, cases[i].has_all_records);
        CHECK(!last.cache_is_lost);
    }
    close(fd);
}
