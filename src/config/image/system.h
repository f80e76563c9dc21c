/* The container's files, mounts and addresses. Tests replace them. Main thread; each call blocks. */
#ifndef CONFIG_IMAGE_SYSTEM_H
#define CONFIG_IMAGE_SYSTEM_H

#include "base/base.h"

struct image_directory {
    const char *path; /* borrowed */
    bool has_log, has_marker, has_kafka_files;
    bool is_closed; /* this user cannot look into it, so each of those three may be true */
    bool is_mount_point;
    bool is_anonymous; /* of /data: Docker has created the volume, because the user has mounted none */

    /* Of the nearest parent, if the directory does not exist. */
    bool is_writable;
    bool is_on_volume; /* the one at /data does not count, but one below it does */
    unsigned uid, gid;
};

struct image_system {
    struct image_directory (*directory)(const char *path);

    /*
     * The caller frees *out with text_free. ST_NOT_FOUND: missing or empty; ST_DENIED: its directory is closed;
     * ST_INVALID: unreadable; ST_NO_MEMORY
     */
    enum status (*read)(const char *path, char **out);

    /* Whether the name or IP address is one of this container. */
    bool (*is_own_host)(const char *host);
};

extern const struct image_system image_real_system;
#endif
