#include "app/commands/stopped_folder.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/commands/commands.h"
#include "iggy/errors.h"
#include "store/store_users.h"
#include "users/users.h"

static bool find_file(const char *data_dir, const char *name, struct stat *out) {
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", data_dir, name);
    return stat(path, out) == 0;
}

enum folder_use stopped_folder_probe(const char *data_dir) {
    struct stat file;
    const bool is_restoring = find_file(data_dir, RESTORE_UNFINISHED_FOLDER, &file);
    if (!is_restoring && !find_file(data_dir, "catalog.db", &file))
        return errno == ENOENT || errno == ENOTDIR ? FOLDER_ABSENT : FOLDER_CLOSED;

    /* Other programs have files named catalog.db, too. */
    if (!is_restoring && !find_file(data_dir, "reserve", &file) &&
        !find_file(data_dir, "offsets.log", &file) && !find_file(data_dir, "topics", &file))
        return FOLDER_ABSENT;

    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/lock", data_dir);
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return errno == ENOENT ? FOLDER_STOPPED : FOLDER_CLOSED;

    const bool is_free = flock(fd, LOCK_SH | LOCK_NB) == 0;
    close(fd);
    return is_free ? FOLDER_STOPPED : FOLDER_CLOSED;
}

/* The server could not open files that another account has created. */
static int become_owner(const char *data_dir) {
    struct stat catalog;
    if (!find_file(data_dir, RESTORE_UNFINISHED_FOLDER, &catalog) &&
        !find_file(data_dir, "catalog.db", &catalog))
        return commands_fail(EXIT_FAILURE, "%s: %s", data_dir, strerror(errno));
    if (catalog.st_uid == geteuid())
        return 0;

    const struct passwd *owner = getpwuid(catalog.st_uid);
    if ((owner ? initgroups(owner->pw_name, catalog.st_gid) : setgroups(0, NULL)) != 0 ||
        setgid(catalog.st_gid) != 0 || setuid(catalog.st_uid) != 0)
        return commands_fail(EXIT_FAILURE, "%s: only its owner (uid %u) or root can set a password there",
                             data_dir, catalog.st_uid);
    return 0;
}

static enum status copy_root_name(void *name_out, const struct store_user *user) {
    if (user->id == USERS_ROOT_ID)
        snprintf(name_out, IGGY_USERNAME_BYTES_MAX + 1, "%.*s", (int)user->name.len, user->name.ptr);
    return ST_OK;
}

static int set_in_store(struct store *store, const char *name, const char *password) {
    char root[IGGY_USERNAME_BYTES_MAX + 1] = "", unused[USERS_PASSWORD_BYTES];
    struct users *users = NULL;
    enum status st = store_each_user(store, copy_root_name, root);
    if (!st && !root[0])
        return commands_fail(
            EXIT_FAILURE,
            "the folder has no users yet; IGGY_KAFKA_ROOT_PASSWORD_FILE sets the first password");
    if (!st)
        st = users_open(store, root, NULL, &users, unused);
    if (st)
        return commands_fail(EXIT_FAILURE, "can't read the users: %s", store_cause(st));
    assert(!users_root_is_new(users));

    const struct iggy_identifier id = iggy_by_name(str_of(name));
    const uint32_t code = users_reset_password(users, &id, str_of(password));
    users_close(users);

    if (code == IGGY_ERR_RESOURCE_NOT_FOUND)
        return commands_fail(EXIT_FAILURE, "%s: no such user; the root user is %s", name, root);
    return code ? commands_fail(EXIT_FAILURE, "can't store the password: %s", iggy_error_name(code)) : 0;
}

static void print_conversion(const char *data_dir, int64_t from_version, int64_t to_version) {
    fprintf(stderr, "Converted %s from version %lld to %lld; older programs refuse it now.\n", data_dir,
            (long long)from_version, (long long)to_version);
}

static void print_restore(const char *data_dir, const struct restore_outcome *outcome) {
    fprintf(stderr, "A restore in %s was interrupted. %s.\n", data_dir,
            outcome->end == RESTORE_COMPLETED ? "It is complete now" : "It has restored nothing");
}

int stopped_folder_set_password(const char *data_dir, const char *name, const char *password) {
    const struct store_settings settings = {.data_dir = data_dir,
                                            .catalog_only = true,
                                            .on_converted = print_conversion,
                                            .on_restore_ended = print_restore};
    struct store_error error;
    struct store *store;
    int code = become_owner(data_dir);
    if (code)
        return code;
    if (store_open(&settings, &store, &error))
        return commands_fail(EXIT_FAILURE, "%s", error.text);

    code = set_in_store(store, name, password);
    store_close(store);
    return code;
}
