/* Whether three disks have room: those of TMPDIR, of the copy of the live topic, and of the broker. */
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "cli/admin/requests.h"
#include "cli/restore/plan.h"

/* The space for the state files of both imports: a fixed part, and a part for each gap in the offsets. */
#define STATE_BYTES     ((int64_t)16 << 20)
#define STATE_GAP_BYTES 100

struct broker_disk {
    int64_t free_bytes;  /* -1: unknown */
    int64_t topic_bytes; /* of the live topic; 0 if that is unknown */
};

static int64_t mib_above(int64_t bytes) {
    return (bytes + (1 << 20) - 1) >> 20;
}

/* -1: unknown. */
static int64_t free_bytes_in(const char *path) {
    struct statvfs disk;
    return statvfs(path, &disk) == 0 ? (int64_t)(disk.f_bavail * disk.f_frsize) : -1;
}

/* DescribeLogDirs needs Describe on the cluster, and a gateway has no figure for Iggy's disk. */
static struct broker_disk ask_broker(struct restore_plan *p) {
    struct admin_tool *t = &p->tool;
    const int32_t count = p->broker.topic.parts_count;
    int32_t *indexes = NEEDED_ARRAY(&t->arena, int32_t, count);
    for (int32_t i = 0; i < count; i++)
        indexes[i] = i;

    struct describe_log_dirs_req_topic topic = {.topic = str_of(p->name), .partitions = {indexes, count}};
    const struct describe_log_dirs_req request = {.topics = &topic, .topics_count = 1};
    struct describe_log_dirs_res response = {0};
    if (tool_request_version(t, describe_log_dirs_req_schema()) >= 0)
        tool_request(t, ANY_BROKER, describe_log_dirs_req_schema(), &request, &response);

    struct broker_disk disk = {.free_bytes = plan_owns_data_dir(p) ? free_bytes_in(p->facts.data_dir) : -1};
    const struct describe_log_dirs_res_dir *dir = response.results;
    if (response.results_count != 1 || dir->error_code)
        return disk;

    for (int32_t i = 0; dir->topics_count == 1 && i < dir->topics->partitions_count; i++)
        disk.topic_bytes += dir->topics->partitions[i].partition_size;
    if (dir->usable_bytes >= 0)
        disk.free_bytes = dir->usable_bytes;
    return disk;
}

/* The records are compressed again, which can give a little more than the backup has. */
static int64_t restored_bytes(const struct restore_plan *p) {
    int64_t plain_bytes = 0;
    for (int32_t i = 0; i < p->backup.topic.parts_count; i++)
        plain_bytes += p->tallies[i].size_bytes;

    const int64_t packed_bytes = p->facts.log_bytes + p->facts.log_bytes / 4;
    return packed_bytes < plain_bytes ? packed_bytes : plain_bytes;
}

static bool check_scratch(const struct restore_plan *p) {
    const int64_t bytes = STATE_BYTES + p->gaps_count * STATE_GAP_BYTES;
    const int64_t free_bytes = free_bytes_in(p->scratch_path);
    return free_bytes < 0 || free_bytes >= bytes ||
           REFUSE("%s has no room for %" PRId64 " MiB of further temporary files. Make room, or name another "
                  "directory in TMPDIR",
                  p->scratch_path, mib_above(bytes));
}

static bool check_keep_dir(const struct restore_plan *p, int64_t topic_bytes) {
    const char *path = p->facts.keep_dir;
    if (access(path, W_OK | X_OK) != 0)
        return REFUSE(
            "the copy of the live topic can't be written to %s. Name another directory with --keep-in", path);

    const int64_t bytes = topic_bytes + RESTORE_SPARE_BYTES, free_bytes = free_bytes_in(path);
    return free_bytes < 0 || free_bytes >= bytes ||
           REFUSE("%s has no room for a copy of the live topic: %" PRId64 " MiB are free, and %" PRId64
                  " are needed. Make room, name another directory with --keep-in, or give up the live "
                  "records with --discard-live",
                  path, free_bytes >> 20, mib_above(bytes));
}

static bool keeps_on_brokers_disk(const struct restore_plan *p) {
    struct stat data, keep;
    return plan_owns_data_dir(p) && stat(p->facts.data_dir, &data) == 0 &&
           stat(p->facts.keep_dir, &keep) == 0 && data.st_dev == keep.st_dev;
}

/* freed_bytes: what the disk gains before the records are written. */
static bool check_broker(const struct restore_plan *p, struct broker_disk disk, int64_t freed_bytes) {
    const int64_t bytes = restored_bytes(p) + RESTORE_SPARE_BYTES - freed_bytes;
    if (disk.free_bytes < 0)
        report_note("the broker does not show its free space. Check that it has room for the topic");

    return disk.free_bytes < 0 || disk.free_bytes >= bytes ||
           REFUSE("the broker's disk has no room for the restored topic: %" PRId64
                  " MiB are free, and %" PRId64 " are needed. Make room%s",
                  disk.free_bytes >> 20, mib_above(bytes),
                  freed_bytes < disk.topic_bytes ? ", or name another disk with --keep-in" : "");
}

bool plan_check_room(struct restore_plan *p) {
    const struct broker_disk disk = ask_broker(p);
    const bool keeps = plan_keeps_live(p);

    bool has_room = check_scratch(p);
    has_room &= !keeps || check_keep_dir(p, disk.topic_bytes);
    has_room &= check_broker(p, disk, keeps && keeps_on_brokers_disk(p) ? 0 : disk.topic_bytes);
    return has_room;
}

bool plan_check_room_again(struct restore_plan *p) {
    const struct broker_disk disk = ask_broker(p);
    return check_broker(p, disk, disk.topic_bytes);
}
