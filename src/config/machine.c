#include "config/machine.h"

#include <inttypes.h>
#include <sched.h>
#include <stdio.h>
#include <unistd.h>

#define CORES_MAX  256
#define PATH_BYTES 4096

/* Reads up to two numbers, and returns their count. "max" is not a number. */
static int read_numbers(const char *dir, const char *name, int64_t *first, int64_t *second) {
    char path[PATH_BYTES + 32];
    snprintf(path, sizeof path, "%s/%s", dir, name);
    FILE *f = fopen(path, "re");
    if (!f)
        return 0;
    int count = fscanf(f, "%" SCNd64 " %" SCNd64, first, second);
    fclose(f);
    return count < 0 ? 0 : count;
}

/* The limit of the group in dir, as below. 0 or less: no limit. */
static int64_t cores_limit(const char *dir) {
    int64_t quota_us, period_us, none;
    bool found = read_numbers(dir, "cpu.max", &quota_us, &period_us) == 2 ||
                 (read_numbers(dir, "cpu.cfs_quota_us", &quota_us, &none) &&
                  read_numbers(dir, "cpu.cfs_period_us", &period_us, &none));
    return found && quota_us > 0 && period_us > 0 ? (quota_us - 1) / period_us + 1 : 0;
}

static int64_t memory_limit(const char *dir) {
    static const char *const files[] = {"memory.max", "memory.high", "memory.limit_in_bytes"};
    int64_t lowest = INT64_MAX, bytes, none;

    for (size_t i = 0; i < COUNT_OF(files); i++)
        if (read_numbers(dir, files[i], &bytes, &none) && bytes < lowest)
            lowest = bytes;
    return lowest;
}

/* The path in the line ID:CONTROLLERS:PATH that has this controller. Without such a line out is not set. */
static void own_group(const char *groups_file, const char *controller, char *out, size_t out_bytes) {
    FILE *f = fopen(groups_file, "re");
    if (!f)
        return;

    for (char line[PATH_BYTES]; fgets(line, sizeof line, f);) {
        struct str rest = str_trimmed(str_of(line)), id, controllers;
        if (str_next_part(&rest, ':', &id) && str_next_part(&rest, ':', &controllers) && rest.len > 0 &&
            str_list_has(controllers, str_of(controller)))
            snprintf(out, out_bytes, "%.*s", (int)rest.len, rest.ptr);
    }
    fclose(f);
}

static int64_t lowest_limit(const char *cgroup_dir, const char *groups_file, const char *controller,
                            int64_t (*limit_of)(const char *dir), int64_t lowest) {
    const char *const trees[] = {"", controller}; /* version 2, version 1 */

    for (size_t i = 0; i < COUNT_OF(trees); i++) {
        char dir[PATH_BYTES];
        snprintf(dir, sizeof dir, "%s/%s", cgroup_dir, trees[i]);
        const size_t root_len = strlen(dir);
        own_group(groups_file, trees[i], dir + root_len, sizeof dir - root_len);

        for (char *end = dir + strlen(dir); end; end = strrchr(dir + root_len, '/')) {
            *end = '\0';
            const int64_t limit = limit_of(dir);
            if (limit > 0 && limit < lowest)
                lowest = limit;
        }
    }
    return lowest;
}

int machine_cores(const char *cgroup_dir, const char *groups_file) {
    cpu_set_t set;
    int64_t cores =
        sched_getaffinity(0, sizeof set, &set) == 0 ? CPU_COUNT(&set) : sysconf(_SC_NPROCESSORS_ONLN);
    cores = lowest_limit(cgroup_dir, groups_file, "cpu", cores_limit, cores);
    return cores < 1 ? 1 : cores > CORES_MAX ? CORES_MAX : (int)cores;
}

int64_t machine_memory_bytes(const char *cgroup_dir, const char *groups_file) {
    int64_t bytes = (int64_t)sysconf(_SC_PHYS_PAGES) * sysconf(_SC_PAGE_SIZE);
    return lowest_limit(cgroup_dir, groups_file, "memory", memory_limit, bytes);
}
