/* Opens and closes the store: the data folder, its lock, and everything that the catalog knows. Only files that the catalog lists as deleted are removed. */
#include "store/store.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/clock.h"
#include "base/mem.h"
#include "store/backup_list.h"
#include "store/catalog/catalog.h"
#include "store/core/file.h"
#include "store/offsets.h"
#include "store/partition.h"
#include "store/restore_switch.h"
#include "store/rewind.h"
#include "store/store_impl.h"

/* ---- open and close ---- */

enum status store_refuse(struct store_error *error, enum status st, const char *format, ...) {
    enum { HEAD_BYTES = 100 };
    char all[2 * PATH_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(all, sizeof all, format, args);
    va_end(args);

    /* The path comes first, and the cause last. */
    const size_t len = strlen(all), tail_bytes = sizeof error->text - HEAD_BYTES - sizeof "...";
    if (len < sizeof error->text)
        memcpy(error->text, all, len + 1);
    else
        snprintf(error->text, sizeof error->text, "%.*s...%.*s", HEAD_BYTES, all, (int)tail_bytes,
                 all + len - tail_bytes);
    return st;
}

enum status refuse_folder(struct store *s, struct store_error *error, enum status st, const char *doing) {
    return store_refuse(error, st == ST_NOT_FOUND ? ST_IO : st, "%s: %s: %s", s->data_dir, doing,
                        store_cause(st));
}

uint64_t store_boot_hash(void) {
    char id[64] = "";
    size_t got = 0;
    int fd;
    if (!file_open(AT_FDCWD, "/proc/sys/kernel/random/boot_id", O_RDONLY, &fd)) {
        if (file_read(fd, id, sizeof id, 0, &got))
            got = 0;
        file_close(&fd);
    }
    /* Without an id, each start counts as a new boot, and checks everything that was not synced. */
    if (got == 0)
        got = (size_t)snprintf(id, sizeof id, "%lld %lld", (long long)clock_wall_ms(), (long long)getpid());
    uint64_t hash = XXH3_64bits(id, got);
    return hash != 0 ? hash : 1;
}

static enum status lock_folder(struct store *s, struct store_error *error) {
    char pid[32] = "";
    size_t got = 0;
    enum status st = file_open(s->env.dir_fd, "lock", O_RDWR | O_CREAT, &s->lock_fd);
    if (st == ST_READ_ONLY)
        return store_refuse(error, st,
                            "%s: can't write its lock file: %s. All its files must be writable for uid %u",
                            s->data_dir, status_text(st), geteuid());
    if (st)
        return refuse_folder(s, error, st, "can't write its lock file");
    if (flock(s->lock_fd, LOCK_EX | LOCK_NB) != 0) {
        if (errno != EWOULDBLOCK)
            return store_refuse(error, ST_IO, "%s: can't be locked: %s", s->data_dir, strerror(errno));
        if (file_read(s->lock_fd, pid, sizeof pid - 1, 0, &got))
            got = 0;
        pid[strspn(pid, "0123456789")] = '\0';
        return store_refuse(error, ST_IN_USE, "%s: another process uses this data folder (process %s)",
                            s->data_dir, pid[0] ? pid : "unknown");
    }

    /* The process id only improves the message above, so a full disk is no reason to fail. */
    int len = snprintf(pid, sizeof pid, "%lld\n", (long long)getpid());
    (void)file_cut(s->lock_fd, file_write_flat(s->lock_fd, pid, (size_t)len, 0) ? 0 : len);
    return ST_OK;
}

static enum status end_restore(const struct store *s, struct store_error *error) {
    struct restore_outcome outcome;
    const enum status st = restore_switch_settle(s->env.dir_fd, &outcome);
    if (st)
        return store_refuse(
            error, st,
            "%s: a restore was interrupted, and its files can't be exchanged: %s. Fix that and "
            "start again, or repeat the restore as root",
            s->data_dir, store_cause(st));

    if (outcome.end != RESTORE_ABSENT && s->env.settings.on_restore_ended)
        s->env.settings.on_restore_ended(s->data_dir, &outcome);
    return ST_OK;
}

enum status end_run(struct store *s, enum run_state state) {
    if (s->run.state != RUN_RUNNING)
        return ST_OK;
    return run_file_change(&s->run, s->env.dir_fd, (struct run_file){s->run.epoch, state});
}

static enum status begin_run(struct store *s) {
    s->env.epoch = run_file_next_epoch(s->run, s->env.settings.now_wall_ms());

    enum status st = s->run.state == RUN_NONE ? file_sync_parents(s->env.dir_fd) : ST_OK;
    if (!st)
        st = run_file_change(&s->run, s->env.dir_fd, (struct run_file){s->env.epoch, RUN_RUNNING});
    if (!st && rewind_all(s))
        st = store_members_drop(s);
    if (st)
        (void)end_run(s, RUN_CRASHED);
    return st;
}

static enum status load_stream(void *user, const struct catalog_stream *row) {
    struct store *s = user;
    struct stream_info info = {.id = row->id, .created_us = row->created_us};
    if (!store_name_is_possible(row->name))
        return ST_CORRUPT;
    memcpy(info.name, row->name.ptr, (size_t)row->name.len);
    struct stream *stream;
    enum status st = registry_stream_add(&s->registry, &info, row->next_topic_id, &stream);
    if (!st)
        registry_stream_show(&s->registry, stream->name);
    return st;
}

static enum status load_topic(void *user, const struct catalog_topic *row) {
    struct store *s = user;
    struct topic *t;
    struct store_setting *settings;
    int32_t count;
    struct stream *stream = registry_stream_by_id(&s->registry, row->number.stream_id);
    if (!stream)
        return ST_CORRUPT;
    enum status st = store_topic_make(s, row, &t);
    if (st)
        return st;
    st = catalog_settings_get(s->catalog, row->number, &settings, &count);
    if (!st) {
        topic_settings_replace(t, settings, count);
        st = registry_add(&s->registry, t);
    }
    if (st) {
        topic_unref(t);
        return st;
    }
    registry_show(&s->registry, atomic_load(&t->name));
    stream->topics_count++;
    s->parts_count += topic_parts(t);
    return ST_OK;
}

enum status store_files_remove(struct store *s, struct topic_number number, int32_t from, int32_t to,
                               bool *any_out) {
    char path[64], above[64];
    bool any = false;
    enum status st = ST_OK;
    snprintf(above, sizeof above, from < 0 ? "topics/%u" : "topics/%u/%u", number.stream_id, number.topic_id);
    for (int32_t i = from; !st && i < to; i++) {
        if (i < 0)
            snprintf(path, sizeof path, "topics/%u/%u", number.stream_id, number.topic_id);
        else
            snprintf(path, sizeof path, "topics/%u/%u/%d", number.stream_id, number.topic_id, i);
        bool there = faccessat(s->env.dir_fd, path, F_OK, AT_SYMLINK_NOFOLLOW) == 0;
        if (there)
            st = file_remove_tree(s->env.dir_fd, path);
        else if (errno != ENOENT && errno != ENOTDIR)
            st = file_status(errno);
        any |= there;
    }
    if (!st && any)
        st = file_sync_folder(s->env.dir_fd, above);
    *any_out = any;
    return st;
}

/* Remove the leftovers of deletions. If that fails, the next start tries again, and so does the topic before it grows. */
static enum status remove_leftovers(struct store *s) {
    struct catalog_leftover *rows;
    int32_t count, done = 0;
    bool any;
    enum status st = catalog_leftovers(s->catalog, &rows, &count);
    if (st)
        return st;
    for (int32_t i = 0; i < count; i++) {
        struct catalog_leftover row = rows[i];
        struct topic *t = store_topic_by_number(s, row.topic.stream_id, row.topic.topic_id);
        if (!store_files_remove(s, row.topic, row.partition, row.partition + 1, &any)) {
            s->leftovers_removed += any;
            rows[done++] = row;
        } else if (t && t->stale_end <= row.partition) {
            t->stale_end = row.partition + 1;
        }
        topic_unref(t);
    }
    /* An error here does no harm: the next start finds no files. */
    (void)catalog_leftovers_done(s->catalog, rows, done);
    mem_free(rows);
    return ST_OK;
}

static int32_t partitions_of(void *user, const struct uuid *id) {
    struct store *s = user;
    struct topic *t = store_topic_by_id(s, id);
    int32_t count = t ? topic_partitions_count(t) : 0;
    topic_unref(t);
    return count;
}

static enum status open_parts(struct store *s, struct store_error *error) {
    enum status st = file_make_folders(AT_FDCWD, s->data_dir);
    if (st == ST_EXISTS)
        return store_refuse(error, ST_INVALID, "%s is not a folder, or lies below something that is none",
                            s->data_dir);
    if (st)
        return refuse_folder(s, error, st, "can't be made");
    st = file_open(AT_FDCWD, s->data_dir, O_RDONLY | O_DIRECTORY, &s->env.dir_fd);
    if (st)
        return refuse_folder(s, error, st, "can't be opened");
    s->env.reserve.dir_fd = s->env.dir_fd;
    st = lock_folder(s, error);
    if (!st)
        st = end_restore(s, error);
    if (!st)
        st = store_catalog_open(s, error);
    if (st || s->env.settings.catalog_only)
        return st;
    st = catalog_each_stream(s->catalog, load_stream, s);
    if (!st)
        st = catalog_each_topic(s->catalog, load_topic, s);
    if (st)
        return refuse_folder(s, error, st, "the catalog can't be read");
    char reason[OFFSETS_REASON_BYTES];
    st = offsets_open(&s->env.reserve, s->accepts_loss ? 0 : s->env.last_run.list.offsets_bytes,
                      partitions_of, s, &s->offsets, reason);
    if (st)
        return store_refuse(error, st, "%s: %s", s->data_dir, reason);

    st = journal_open(s);
    if (st)
        return store_refuse(error, st, "%s/%s: the journal can't be read: %s", s->data_dir,
                            s->journal.earlier.failed_name, store_cause(st));

    /* Nobody knows whose entries the block had, so any partition could use its last offsets again. */
    struct store_damage damage;
    if (store_journal_damage(s, &damage) && !s->accepts_loss)
        return store_refuse(error, ST_CORRUPT,
                            "%s: damaged journal at byte %" PRId64
                            " (%s). After a power cut, the latest records "
                            "may be missing. Copy the file again if you can, or run `" STORE_REPAIR_COMMAND
                            "`" ACCEPT_LOSS_TEXT,
                            damage.file, damage.byte, store_damage_cause(&damage));

    /* A start that is refused leaves the list, because `repair` needs it. */
    st = file_remove(s->env.dir_fd, BACKUP_LIST_FILE);
    if (st)
        return refuse_folder(s, error, st, "can't remove " BACKUP_LIST_FILE);
    st = remove_leftovers(s);
    if (st)
        return refuse_folder(s, error, st, "the catalog can't be read");

    st = begin_run(s);
    return st ? refuse_folder(s, error, st, "can't write its epoch file") : ST_OK;
}

static void store_free(struct store *s) {
    offsets_close(s->offsets);
    journal_release(&s->journal);
    registry_release(&s->registry);
    change_list_release(&s->changes);
    catalog_close(s->catalog);
    file_close(&s->lock_fd); /* ends the lock */
    file_close(&s->env.dir_fd);
    reserve_release(&s->env.reserve);
    pthread_mutex_destroy(&s->catalog_lock);
    pthread_mutex_destroy(&s->env.idle_lock);
    mem_free(s->data_dir);
    mem_free(s);
}

enum status store_open(const struct store_settings *settings, struct store **out, struct store_error *error) {
    struct store *s = mem_take_zeroed(1, sizeof *s);
    if (!s)
        return store_refuse(error, ST_NO_MEMORY, "%s: %s", settings->data_dir, status_text(ST_NO_MEMORY));
    s->lock_fd = s->env.dir_fd = -1;
    reserve_init(&s->env.reserve);
    s->env.settings = *settings;
    if (!settings->now_wall_ms)
        s->env.settings.now_wall_ms = clock_wall_ms;
    s->env.boot = store_boot_hash();
    pthread_mutex_init(&s->env.idle_lock, NULL);
    pthread_mutex_init(&s->catalog_lock, NULL);
    s->env.idle_sealed.max = SEALED_IDLE_MAX;
    s->env.idle_active.max = settings->files_max;
    list_init(&s->env.idle_sealed.list);
    list_init(&s->env.idle_active.list);
    registry_init(&s->registry);
    change_list_init(&s->changes);
    journal_init(&s->journal);
    s->data_dir = mem_text(str_of(settings->data_dir));
    s->env.settings.data_dir = s->data_dir;
    enum status st = s->data_dir ? open_parts(s, error)
                                 : store_refuse(error, ST_NO_MEMORY, "%s: %s", settings->data_dir,
                                                status_text(ST_NO_MEMORY));
    if (st) {
        store_free(s);
        return st;
    }
    reserve_fill(&s->env.reserve);
    *out = s;
    return ST_OK;
}

/* Whether a power cut would leave the segments of a closed partition as they are. */
static bool has_durable_files(const struct store *s, struct partition *p) {
    if (!partition_is_open(p))
        return s->env.last_run.list.holds || file_find(s->env.dir_fd, p->folder) == ST_NOT_FOUND;

    return !p->merge_unfinished && partition_sync_removals(p);
}

/* Without the list only a check is missing, so errors are ignored. */
static void list_files(struct store *s) {
    bool is_durable = !reserve_is_short(&s->env.reserve) && offsets_sync_all(s->offsets);
    for (const struct topic *t = s->registry.by_number; t; t = t->by_number.next)
        for (int32_t i = 0; is_durable && i < t->partitions_count; i++)
            is_durable = has_durable_files(s, t->partitions[i]);

    if (is_durable)
        (void)backup_list_save(s->env.dir_fd);
}

void store_close(struct store *s) {
    if (!s)
        return;
    struct topic *t, *next;
    bool is_synced = journal_remove(s) == ST_OK;
    HASH_ITER(by_number, s->registry.by_number, t, next) {
        for (int32_t i = 0; i < t->partitions_count; i++)
            is_synced &= partition_close(t->partitions[i]);
    }

    (void)store_catalog_copy(s);
    if (s->run.state == RUN_RUNNING)
        offsets_mend(s->offsets);
    if (is_synced && s->run.state == RUN_RUNNING)
        list_files(s);

    /* After an error the next start counts as one after a crash, and needs catalog.db-wal. */
    (void)end_run(s, is_synced ? RUN_STOPPED : RUN_CRASHED);
    if (s->run.state == RUN_RUNNING)
        catalog_keep_wal(s->catalog);
    store_free(s);
}

bool store_follows_crash(const struct store *s) {
    return s->env.last_run.has_crashed;
}

int32_t store_leftovers_removed(const struct store *s) {
    return s->leftovers_removed;
}

int32_t store_leader_epoch(const struct store *s) {
    return s->env.epoch;
}

bool store_lacks_reserve(struct store *s) {
    return reserve_check(&s->env.reserve) != ST_OK;
}

bool store_has_room(struct store *s, int64_t bytes) {
    int fd = -1;
    enum status st = file_open(s->env.dir_fd, ".", O_TMPFILE | O_WRONLY, &fd);
    if (!st && fallocate(fd, 0, 0, bytes) != 0)
        st = file_status(errno);

    file_close(&fd);
    return st != ST_NO_SPACE;
}

void store_upkeep(struct store *s) {
    reserve_fill(&s->env.reserve);
    offsets_note_synced(s->offsets);
    boot_file_keep_cached(s->env.dir_fd);
}

int64_t store_failed_reads(const struct store *s) {
    return counter_get(&s->env.failed_reads);
}

int64_t store_retired_bytes(const struct store *s) {
    return counter_get(&s->env.retired_bytes);
}
