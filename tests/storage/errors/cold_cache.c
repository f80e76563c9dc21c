/* A preload library for test_failed_syncs.py: each look at a thread's usage finds new reads from the disk. */
#include <stdatomic.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

int getrusage(int who, struct rusage *usage) {
    static atomic_long blocks;
    const int failed = (int)syscall(SYS_getrusage, who, usage);
    if (!failed)
        usage->ru_inblock += ++blocks;
    return failed;
}
