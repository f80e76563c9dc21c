#include "config/image/system.h"

#include <errno.h>
#include <ifaddrs.h>
#include <libgen.h>
#include <limits.h>
#include <mntent.h>
#include <netdb.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/config_impl.h"
#include "config/text.h"
#include "store/store_image.h"

#define ANONYMOUS_NAME_BYTES 64

/* The length of the longest mount point that contains the resolved path. 0: the root. */
static size_t mount_point_length(const char *path) {
    FILE *mounts = setmntent("/proc/self/mounts", "re");
    if (!mounts)
        return 0;

    size_t longest = 0;
    for (const struct mntent *mount; (mount = getmntent(mounts));) {
        const size_t len = strlen(mount->mnt_dir);
        if (len > 1 && len > longest && strncmp(path, mount->mnt_dir, len) == 0 && strchr("/", path[len]))
            longest = len;
    }

    endmntent(mounts);
    return longest;
}

/* The source of an anonymous volume is named by hexadecimal digits, perhaps with /_data after them. */
static bool is_data_anonymous(void) {
    FILE *mounts = fopen("/proc/self/mountinfo", "re");
    if (!mounts)
        return false;

    char source[4096], target[8];
    bool is_found = false;
    while (!is_found && fscanf(mounts, "%*s %*s %*s %4095s %7s%*[^\n]", source, target) == 2)
        is_found = strcmp(target, "/data") == 0;
    (void)fclose(mounts);
    if (!is_found)
        return false;

    const char *name = basename(source);
    if (strcmp(name, "_data") == 0)
        name = basename(dirname(source));
    return strlen(name) == ANONYMOUS_NAME_BYTES && strspn(name, "0123456789abcdef") == ANONYMOUS_NAME_BYTES;
}

static struct image_directory inspect_directory(const char *path) {
    struct image_directory d = {.path = path};
    char text[PATH_MAX], resolved[PATH_MAX];
    if (!path[0] || snprintf(text, sizeof text, "%s/" STORE_IMAGE_FILE, path) >= (int)sizeof text)
        return d;

    const enum status log = config_find_log(path);
    d.has_log = log == ST_OK;
    d.is_closed = log != ST_OK && log != ST_NOT_FOUND;
    d.has_marker = store_image_is_marked(path);
    d.has_kafka_files = config_has_kafka_files(path);
    d.is_anonymous = strcmp(path, "/data") == 0 && is_data_anonymous();

    struct stat found;
    char *existing = dirname(text);
    while (access(existing, F_OK) != 0 && strcmp(existing, ".") != 0 && strcmp(existing, "/") != 0)
        existing = dirname(existing);
    if (!realpath(existing, resolved) || stat(resolved, &found) != 0)
        return d;

    const struct str mount_point = {resolved, (int32_t)mount_point_length(resolved)};
    d.is_mount_point = !resolved[mount_point.len] && access(path, F_OK) == 0;
    d.is_on_volume = mount_point.len > 0 && !str_equal(mount_point, STR("/data"));
    if (d.is_closed && mount_point_length(path) > strlen(existing)) /* below a closed parent */
        d.is_on_volume = true;
    d.is_writable = eaccess(resolved, W_OK) == 0;
    d.uid = found.st_uid;
    d.gid = found.st_gid;
    return d;
}

static enum status read_file(const char *path, char **out) {
    struct stat file;
    if (stat(path, &file) != 0)
        return errno == ENOENT || errno == ENOTDIR ? ST_NOT_FOUND : errno == EACCES ? ST_DENIED : ST_INVALID;

    const char *why;
    return S_ISREG(file.st_mode) && file.st_size > 0 ? text_file_read_as(path, TEXT_PROPERTIES, out, &why)
                                                     : ST_NOT_FOUND;
}

static bool is_own_host(const char *host) {
    char name[ADDRESS_TEXT_BYTES] = "", wanted[ADDRESS_TEXT_BYTES];
    if (gethostname(name, sizeof name - 1) == 0 && strcmp(name, host) == 0)
        return true;

    struct addrinfo *found;
    if (getaddrinfo(host, NULL, NULL, &found) != 0)
        return false;
    address_print_socket(found->ai_addr, wanted, sizeof wanted);
    const int family = found->ai_family;
    freeaddrinfo(found);

    struct ifaddrs *all;
    bool is_own = address_is_loopback(wanted) || address_is_wildcard(wanted);
    if (getifaddrs(&all) != 0)
        return is_own;

    for (const struct ifaddrs *each = all; each && !is_own; each = each->ifa_next) {
        if (each->ifa_addr && each->ifa_addr->sa_family == family) {
            address_print_socket(each->ifa_addr, name, sizeof name);
            is_own = strcmp(name, wanted) == 0;
        }
    }
    freeifaddrs(all);
    return is_own;
}

const struct image_system image_real_system = {inspect_directory, read_file, is_own_host};
