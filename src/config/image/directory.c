/* The data directory of a container that was written for Kafka's image. */
#include <unistd.h>

#include "config/image/container.h"

#define OWN_PATH   "/data"
#define KAFKA_PATH "/var/lib/kafka/data"

static const char *const usual_paths[] = {KAFKA_PATH, "/tmp/kraft-combined-logs", "/tmp/kafka-logs"};

static const char *const *log_dirs(struct container *c) {
    const char *list = container_value(c, "KAFKA_LOG_DIRS");
    return container_split(c, list[0] ? list : container_value(c, "KAFKA_LOG_DIR"), ", \r\n");
}

static bool is_listed(const char *const *paths, const char *path) {
    while (*paths && strcmp(*paths, path) != 0)
        paths++;
    return *paths != NULL;
}

/* The directories in which the user expects Kafka's data to outlive the container. One without a path ends them. */
static const struct image_directory *find_volumes(struct container *c, const char *const *named) {
    size_t count = 0;
    while (named[count])
        count++;

    struct image_directory *volumes =
        arena_take_array(&c->plan->arena, struct image_directory, count + COUNT_OF(usual_paths) + 1);
    struct image_directory *next = volumes;
    for (size_t i = 0; volumes && i < count + COUNT_OF(usual_paths); i++) {
        const struct image_directory d =
            c->call->system->directory(i < count ? named[i] : usual_paths[i - count]);

        /* A mount of the whole /tmp is not meant for data. */
        if (i >= count && str_begins_with(str_of(d.path), STR("/tmp/")) ? d.is_mount_point : d.is_on_volume)
            *next++ = d;
    }
    return volumes;
}

/*
 * An existing log is never left for an empty one. A directory that may have a log and Kafka's files come next,
 * so that the start fails for them.
 */
static struct image_directory choose(const struct container *c, const char *const *named,
                                     const struct image_directory *volumes) {
    const struct image_directory own = c->directory, usual = c->call->system->directory(KAFKA_PATH), *v;
    if (own.has_log)
        return own;
    for (v = volumes; v->path; v++)
        if (v->has_log)
            return *v;
    if (usual.has_log)
        return usual;

    if (own.is_closed)
        return own;
    for (v = volumes; v->path; v++)
        if (v->is_closed)
            return *v;

    if (c->has_own_volume) {
        for (; *named; named++) {
            const struct image_directory d = c->call->system->directory(*named);
            if (d.has_kafka_files && str_begins_with(str_of(d.path), STR(OWN_PATH "/")))
                return d;
        }
        return own;
    }

    for (v = volumes; v->path; v++)
        if (v->has_kafka_files)
            return *v;

    /* Kafka too starts with a volume that it cannot write, unless log.dirs names that volume. */
    for (v = volumes; v->path; v++)
        if (v->is_writable || is_listed(named, v->path))
            return *v;

    /* Kafka's user, 1000:1000, cannot write /data. */
    return !own.is_writable && usual.is_writable ? usual : own;
}

void directory_find(struct container *c) {
    const char *own = container_get(c, CONFIG_PREFIX "DATA_DIR");
    c->directory = c->call->system->directory(own ? own : "");
    if (!own || strcmp(own, OWN_PATH) != 0)
        return;

    const char *const *named = log_dirs(c);
    const struct image_directory *volumes = find_volumes(c, named);
    c->lacks_memory |= !volumes;
    if (!volumes)
        return;

    c->has_own_volume = c->directory.is_mount_point && !c->directory.is_anonymous;
    c->directory = choose(c, named, volumes);
    c->is_elsewhere = strcmp(c->directory.path, own) != 0;
    for (const struct image_directory *v = volumes; v->path; v++)
        if (v == volumes || strcmp(v->path, c->directory.path) == 0)
            c->volume = *v;
}

/* Compose keeps the anonymous volume when a service changes, and the log in it wins over any other volume. */
void directory_warn_of_anonymous(struct container *c) {
    if (!c->has_own_volume)
        container_warn(c,
                       "the log stays in the anonymous volume at /data when the service changes. To start an "
                       "empty log in your volume, also run `docker compose up --renew-anon-volumes`. Back up "
                       "the records that you need first");
}

void directory_check(struct container *c) {
    const struct image_directory *d = &c->directory, *v = &c->volume;
    if (d->has_kafka_files && !d->has_log) {
        container_refuse(
            c,
            "%s has the files of Apache Kafka, which this server cannot read. They are unchanged. "
            "Mount a new volume, and copy the topics from the running Kafka with "
            "`iggy-gateway-kafka import`",
            d->path);
        return;
    }
    if (!v->path || d->is_closed)
        return;

    const char *denial =
        container_printf(c,
                         "user %u cannot write the volume at %s. Give it to that user with `chown -R`, "
                         "or set the container's user to %u:%u",
                         geteuid(), v->path, v->uid, v->gid);
    if (strcmp(v->path, d->path) == 0) {
        if (!v->is_writable)
            container_refuse(c, "%s", denial);
    } else if (v->is_writable || c->has_own_volume) {
        container_warn(c, "the log is in %s, so the volume at %s is not used", d->path, v->path);
    } else {
        container_warn(c, "the log is in %s, because %s", d->path, denial);
    }

    if (!c->is_elsewhere)
        directory_warn_of_anonymous(c);
}

void directory_refuse_closed(struct container *c) {
    const struct image_directory *d = &c->directory;
    assert(d->is_closed && !d->has_log);
    container_refuse(
        c,
        "user %u cannot read %s, which may have the log. Give it to that user with `chown -R`, or "
        "set the container's user to %u:%u. If it has no records that you need, remove that mount",
        geteuid(), d->path, d->uid, d->gid);
}

void directory_apply(struct container *c) {
    const char *path = c->directory.path, *const *named = log_dirs(c);
    if (c->is_elsewhere)
        container_set(c, CONFIG_PREFIX "DATA_DIR", path);

    if (!is_listed(named, path)) {
        if (!c->is_implicit || !*named || strcmp(path, OWN_PATH) != 0 || c->volume.path || c->has_own_volume)
            return;

        container_warn(c, "the log is in %s, because %s", path,
                       "KAFKA_LOG_DIRS is on no volume. To keep the records, mount one there");
        directory_warn_of_anonymous(c);
    }
    container_set(c, "KAFKA_LOG_DIRS", NULL);
    container_set(c, "KAFKA_LOG_DIR", NULL);
}
