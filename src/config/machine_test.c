#include "config/machine.h"

#include <sched.h>
#include <sys/stat.h>

#include "testing/test.h"

static void put(const char *dir, const char *name, const char *text) {
    char path[256];
    snprintf(path, sizeof path, "%s/%s", dir, name);
    FILE *f = fopen(path, "w");
    CHECK(f != NULL);
    fputs(text, f);
    fclose(f);
}

TEST(a_machine_without_limits_has_all_its_cores_and_memory) {
    cpu_set_t set;
    CHECK_EQ(sched_getaffinity(0, sizeof set, &set), 0);
    CHECK_EQ(machine_cores("/no/such/folder", "/no/such/file"), CPU_COUNT(&set));
    int64_t all = machine_memory_bytes("/no/such/folder", "/no/such/file");
    CHECK(all > 1 << 20);
    const char *dir = test_dir();
    put(dir, "cpu.max", "max 100000\n");
    put(dir, "memory.max", "max\n");
    CHECK_EQ(machine_cores(dir, "/no/such/file"), CPU_COUNT(&set));
    CHECK_EQ(machine_memory_bytes(dir, "/no/such/file"), all);
}

TEST(a_container_has_what_it_is_given) {
    const char *dir = test_dir();
    put(dir, "cpu.max", "50000 100000\n");
    put(dir, "memory.max", "1048576\n");
    CHECK_EQ(machine_cores(dir, "/no/such/file"), 1);
    CHECK_EQ(machine_memory_bytes(dir, "/no/such/file"), 1048576);
}

TEST(an_older_container_has_its_memory_limit_elsewhere) {
    const char *dir = test_dir();
    char folder[256];
    snprintf(folder, sizeof folder, "%s/memory", dir);
    CHECK_EQ(mkdir(folder, 0700), 0);
    put(dir, "memory/memory.limit_in_bytes", "2097152\n");
    CHECK_EQ(machine_memory_bytes(dir, "/no/such/file"), 2097152);
}

static void put_folder(const char *dir, const char *name) {
    char path[256];
    snprintf(path, sizeof path, "%s/%s", dir, name);
    CHECK_EQ(mkdir(path, 0700), 0);
}

TEST(a_systemd_unit_has_the_lowest_limits_of_itself_and_its_slice) {
    const char *dir = test_dir();
    char groups[256];
    snprintf(groups, sizeof groups, "%s/groups", dir);
    put(dir, "groups", "0::/a.slice/b.service\n");
    put_folder(dir, "a.slice");
    put_folder(dir, "a.slice/b.service");

    put(dir, "a.slice/b.service/cpu.max", "100000 100000\n");
    put(dir, "a.slice/b.service/memory.max", "3000000\n");
    CHECK_EQ(machine_cores(dir, groups), 1);
    CHECK_EQ(machine_memory_bytes(dir, groups), 3000000);

    put(dir, "a.slice/memory.high", "2000000\n");
    CHECK_EQ(machine_memory_bytes(dir, groups), 2000000);
}

TEST(version_1_has_a_group_for_each_controller) {
    const char *dir = test_dir();
    char groups[256];
    snprintf(groups, sizeof groups, "%s/groups", dir);
    put(dir, "groups", "4:memory:/m\n3:cpu,cpuacct:/c\n2:cpuset:/other\n0::/\n");
    put_folder(dir, "cpu");
    put_folder(dir, "cpu/c");
    put_folder(dir, "memory");
    put_folder(dir, "memory/m");

    put(dir, "cpu/c/cpu.cfs_period_us", "100000\n");
    put(dir, "cpu/c/cpu.cfs_quota_us", "-1\n");
    CHECK_EQ(machine_cores(dir, groups), machine_cores("/no/such/folder", groups));

    put(dir, "cpu/c/cpu.cfs_quota_us", "50000\n");
    put(dir, "memory/m/memory.limit_in_bytes", "3000000\n");
    CHECK_EQ(machine_cores(dir, groups), 1);
    CHECK_EQ(machine_memory_bytes(dir, groups), 3000000);
}
