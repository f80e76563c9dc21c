/* The CPU cores and the memory that this process may use: those of the machine, or the limits of its container or systemd unit. */
#ifndef CONFIG_MACHINE_H
#define CONFIG_MACHINE_H

#include "base/base.h"

/*
 * The lowest limit of the process's control group and of its parents counts, in version 1 or 2. A missing
 * file means no limit. Blocks.
 * cgroup_dir   where the control groups are mounted: "/sys/fs/cgroup"
 * groups_file  the groups of the process: "/proc/self/cgroup"
 */
int machine_cores(const char *cgroup_dir, const char *groups_file); /* >= 1, <= 256 */
int64_t machine_memory_bytes(const char *cgroup_dir, const char *groups_file);
#endif
