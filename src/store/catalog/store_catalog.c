/* Checks and opens the catalog during the start of a store. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/file.h"
#include "store/offsets/offsets.h"
#include "store/store_impl.h"

#define EMPTY_CATALOG_BYTES 4096 /* one page of SQLite: a catalog whose tables are all in catalog.db-wal */

static enum status stop_at_name(void *user, int folder_fd, const char *name) {
    (void)user, (void)folder_fd, (void)name;
    return ST_EXISTS;
}

/* -1: the file does not exist, or *st has the error. */
static int64_t size_of(const struct store *s, const char *name, enum status *st) {
    struct stat file;
    if (fstatat(s->env.dir_fd, name, &file, 0) == 0)
        return file.st_size;
    if (errno != ENOENT)
        *st = file_status(errno);
    return -1;
}

/* SQLite would open an incomplete copy as an empty or older catalog, without topics and users. */
static enum status check_catalog_files(struct store *s, struct store_error *error) {
    enum status st = file_each_name(s->env.dir_fd, "topics", stop_at_name, NULL);
    bool has_records = st == ST_EXISTS;
    if (st && st != ST_EXISTS && st != ST_NOT_FOUND)
        return refuse_folder(s, error, st, "topics/ can't be read");

    st = run_file_find(s->env.dir_fd, &s->run);
    int64_t catalog_bytes = size_of(s, "catalog.db", &st), wal_bytes = size_of(s, "catalog.db-wal", &st);
    bool was_used = has_records || size_of(s, RESERVE_FILE, &st) >= 0 || size_of(s, OFFSETS_FILE, &st) >= 0;
    if (st)
        return refuse_folder(s, error, st, "can't be read");

    if (s->run.state == RUN_INCOMPLETE)
        return store_refuse(error, ST_CORRUPT, "%s" RUN_INCOMPLETE_TEXT, s->data_dir);
    if (catalog_bytes <= 0 && (has_records || (was_used && wal_bytes > 0)))
        return store_refuse(error, ST_CORRUPT, "%s: catalog.db is %s, but there is data in %s", s->data_dir,
                            catalog_bytes < 0 ? "missing" : "empty",
                            has_records ? "topics/" : "catalog.db-wal");
    if (was_used && catalog_bytes > 0 && catalog_bytes <= EMPTY_CATALOG_BYTES && wal_bytes <= 0)
        return store_refuse(
            error, ST_CORRUPT,
            "%s: catalog.db-wal is missing or empty, and catalog.db alone has no topics and users. "
            "Copy the whole data folder",
            s->data_dir);
    if (s->run.state == RUN_RUNNING && wal_bytes < 0)
        return store_refuse(
            error, ST_CORRUPT,
            "%s: catalog.db-wal is missing, which has the latest changes of topics and users. Copy "
            "the whole data folder, or create that file empty to start without those changes",
            s->data_dir);
    return ST_OK;
}

/*
 * Only the owner may read the catalog, because it has password hashes. SQLite copies the permissions to its
 * other files. catalog_open finds errors.
 */
static void protect_catalog(int dir_fd) {
    int fd = openat(dir_fd, "catalog.db", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    file_close(&fd);
    fchmodat(dir_fd, "catalog.db", 0600, 0);
    fchmodat(dir_fd, "catalog.db-wal", 0600, 0);
}

enum status store_catalog_open(struct store *s, struct store_error *error) {
    char path[4096], reason[256];
    bool created = false;
    if (snprintf(path, sizeof path, "%s/catalog.db", s->data_dir) >= (int)sizeof path)
        return store_refuse(error, ST_INVALID, "the name of the data folder is too long");

    enum status st = check_catalog_files(s, error);
    if (st)
        return st;
    st = store_members_open(s);
    if (st)
        return refuse_folder(s, error, st, "can't remove members.boot");
    st = end_run(s, RUN_CRASHED);
    if (st)
        return refuse_folder(s, error, st, "can't write its epoch file");

    if (s->run.state == RUN_BACKUP)
        unlinkat(s->env.dir_fd, CATALOG_SUM_FILE, 0);
    protect_catalog(s->env.dir_fd);
    st = catalog_open(path, &s->catalog, &created, reason);
    if (st)
        return store_refuse(error, st, "%s: the catalog can't be used: %s", path, reason);

    const struct catalog_upgrade upgraded = catalog_upgraded(s->catalog);
    if (upgraded.from > 0 && s->env.settings.on_converted)
        s->env.settings.on_converted(s->data_dir, upgraded.from, upgraded.to);

    if (file_sync_folder(s->env.dir_fd, "."))
        return store_refuse(error, ST_IO, "%s: can't be synced", s->data_dir);
    return ST_OK;
}
