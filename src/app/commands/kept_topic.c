#include "app/commands/kept_topic.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "app/commands/backup.h"
#include "base/clock.h"
#include "cli/restore/restore_files.h"
#include "store/core/file.h"

#define DATA_NAME    "topic"           /* in the scratch directory */
#define KIND_FILE    "only-one-topic"  /* in each copy */
#define PENDING_FILE "restore-pending" /* in a copy, until a restore of its topic has succeeded */

/* With the topic's name and the time. Kafka allows no character in a name that means something to fnmatch. */
#define NAME_FORMAT  "replaced-topic-%.200s-%s"
#define TIME_PATTERN "????????T??????Z"

#define DATA_PATH_BYTES (SCRATCH_PATH_BYTES + sizeof "/" DATA_NAME)

static const char *data_path(const struct kept_topic *k, char out[DATA_PATH_BYTES]) {
    snprintf(out, DATA_PATH_BYTES, "%s/" DATA_NAME, k->scratch.path);
    return out;
}

bool kept_topic_open(struct kept_topic *k, const char *cluster_id) {
    char data[DATA_PATH_BYTES];
    assert(!k->scratch.path[0] && !k->path[0]);
    if (!scratch_dir_init(&k->scratch, k->parent, "--keep-in"))
        return false;

    const struct private_data empty = {.data_dir = data_path(k, data), .cluster_id = cluster_id};
    return private_broker_start(&k->broker, k->config, empty, k->scratch.dir_fd);
}

bool kept_topic_has_failed(struct kept_topic *k) {
    if (private_broker_has_ended(&k->broker))
        return commands_fail(true, "the broker that writes the copy of the live topic has ended");

    /* The size of the copy is only estimated, and the running broker may have the same disk. */
    return k->broker.pid > 0 && file_free_bytes(k->scratch.dir_fd) < RESTORE_SPARE_BYTES &&
           commands_fail(true,
                         "%s has no room for a copy of the live topic. Make room, or name another directory "
                         "with --keep-in",
                         k->parent);
}

/* ---- sealing ---- */

static bool is_sound(const char *data) {
    struct progress_line line = {.label = "Checking"};
    struct store_inspection work = inspection_of(data, &line);
    const enum status st = store_verify(&work);
    progress_clear(&line);

    return (!st && work.damaged_count == 0) ||
           commands_fail(false, "the copy of the live topic is not sound: %s",
                         st ? work.error.text : "check its disk");
}

/* A directory that has files is never replaced, so an earlier copy only makes this one take a later time. */
static enum status move_to_new_name(struct kept_topic *k) {
    char path[PATH_MAX], stamp[sizeof TIME_PATTERN];
    for (time_t now = clock_wall_ms() / 1000;; now++) {
        struct tm parts;
        strftime(stamp, sizeof stamp, "%Y%m%dT%H%M%SZ", gmtime_r(&now, &parts));
        snprintf(path, sizeof path, "%s/" NAME_FORMAT, k->parent, k->topic, stamp);

        if (renameat(k->scratch.dir_fd, DATA_NAME, AT_FDCWD, path) == 0)
            break;
        if (errno != ENOTEMPTY && errno != EEXIST)
            return file_status(errno);
    }

    memcpy(k->path, path, sizeof path);
    return file_sync_folder(AT_FDCWD, k->parent);
}

bool kept_topic_seal(struct kept_topic *k) {
    char data[DATA_PATH_BYTES];
    assert(k->scratch.path[0] && !k->path[0]);
    if (!private_broker_shut_down(&k->broker))
        return commands_fail(false, "the broker that writes the copy of the live topic has failed");
    if (!is_sound(data_path(k, data)))
        return false;

    /* As private as a backup, because it may lie in a shared directory. Some file systems have no modes. */
    (void)fchmodat(k->scratch.dir_fd, DATA_NAME, S_IRWXU, 0);

    enum status st = file_make_empty(k->scratch.dir_fd, DATA_NAME "/" KIND_FILE);
    if (!st)
        st = file_make_empty(k->scratch.dir_fd, DATA_NAME "/" PENDING_FILE);
    if (!st)
        st = file_sync_folder(k->scratch.dir_fd, DATA_NAME);
    if (!st)
        st = move_to_new_name(k);
    return !st || commands_fail(false, "%s can't be written: %s", k->parent, store_cause(st));
}

/* ---- the end ---- */

struct pending_search {
    const struct kept_topic *kept;
    char pattern[NAME_MAX + 1];
    bool is_restored;
    int count; /* of earlier copies */
};

static enum status take_if_pending(void *search, int parent_fd, const char *name) {
    struct pending_search *s = search;
    char mark[PATH_MAX];
    snprintf(mark, sizeof mark, "%s/" PENDING_FILE, name);
    if (fnmatch(s->pattern, name, 0) != 0 || !file_exists(parent_fd, mark))
        return ST_OK;

    const char *own = strrchr(s->kept->path, '/');
    if (!own || strcmp(own + 1, name) != 0) {
        printf("An unfinished restore has kept the topic in %s/%s.\n", s->kept->parent, name);
        s->count++;
    }
    if (s->is_restored)
        (void)unlinkat(parent_fd, mark, 0); /* otherwise the next restore names the copy once more */
    return ST_OK;
}

void kept_topic_finish(struct kept_topic *k, bool is_restored) {
    private_broker_stop(&k->broker);
    if (k->scratch.path[0])
        scratch_dir_release(&k->scratch);

    struct pending_search search = {.kept = k, .is_restored = is_restored};
    snprintf(search.pattern, sizeof search.pattern, NAME_FORMAT, k->topic, TIME_PATTERN);
    (void)file_each_name(AT_FDCWD, k->parent, take_if_pending, &search);

    if (k->path[0])
        printf("The replaced topic is in %s.\n", k->path);
    if (search.count > 0)
        puts("The oldest of these directories has the topic as it was before the first attempt.");
    if (k->path[0] || search.count > 0)
        puts("To go back, run this command with that directory in place of the backup. Delete it with rm -r "
             "when you have checked your records.");
}

int kept_topic_refuse(const char *directory) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/" KIND_FILE, directory);
    if (!file_exists(AT_FDCWD, path))
        return 0;
    return commands_fail(
        EXIT_USAGE, "%s has only one replaced topic, and no users. It is for `restore --topic`", directory);
}
