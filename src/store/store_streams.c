/* Changes of streams, in the catalog and the registry. */
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "store/store_impl.h"
#include "store/store_limits.h"

bool store_name_is_possible(struct str name) {
    return name.len >= 1 && name.len <= NAME_BYTES_MAX && !memchr(name.ptr, '\0', (size_t)name.len);
}

static enum status create_locked(struct store *s, struct str name, bool is_limited, struct stream_info *out) {
    if (registry_stream(&s->registry, name))
        return ST_EXISTS;
    if (is_limited && limit_is_exceeded(&store_streams_limit, registry_streams_count(&s->registry) + 1,
                                        LNAME("stream", name)))
        return ST_POLICY;
    struct stream_info info = {.created_us = s->env.settings.now_wall_ms() * 1000,
                               .created_change = store_changes_next(s)};
    memcpy(info.name, name.ptr, (size_t)name.len);
    enum status st = catalog_stream_next_id(s->catalog, &info.id);
    struct stream *stream = NULL;
    if (!st)
        st = registry_stream_add(&s->registry, &info, 1, &stream);
    if (st)
        return st;
    st = catalog_stream_add(
        s->catalog, &(struct catalog_stream){
                        .id = info.id, .next_topic_id = 1, .created_us = info.created_us, .name = name});
    if (st) {
        registry_stream_remove(&s->registry, stream);
        return st;
    }
    registry_stream_show(&s->registry, stream->name);
    store_changed_stream(s, STORE_STREAM_CREATED, &info);
    if (out)
        *out = info;
    return ST_OK;
}

static enum status stream_create(struct store *s, struct str name, bool is_limited, struct stream_info *out) {
    if (!store_name_is_possible(name))
        return ST_BAD_NAME;
    store_lock(s);
    return store_unlock(s, create_locked(s, name, is_limited, out));
}

enum status store_stream_create(struct store *s, struct str name, struct stream_info *out) {
    return stream_create(s, name, true, out);
}

/* Without the limit: streams of clients must not prevent the server from starting. */
enum status store_stream_ensure(struct store *s, struct str name) {
    enum status st = stream_create(s, name, false, NULL);
    return st == ST_EXISTS ? ST_OK : st;
}

static enum status rename_locked(struct store *s, uint32_t id, struct str name) {
    struct stream_name *n;
    struct stream_info info;
    struct stream *stream = registry_stream_by_id(&s->registry, id);
    struct stream *other = registry_stream(&s->registry, name);
    if (!stream)
        return ST_NOT_FOUND;
    if (other)
        return other == stream ? ST_OK : ST_EXISTS;
    enum status st = registry_stream_name_add(&s->registry, stream, name, &n);
    if (st)
        return st;
    st = catalog_stream_rename(s->catalog, id, name);
    if (st) {
        registry_stream_name_remove(&s->registry, n);
        return st;
    }
    registry_stream_show(&s->registry, n);
    if (store_stream_by_id(s, id, &info))
        store_changed_stream(s, STORE_STREAM_RENAMED, &info);
    return ST_OK;
}

enum status store_stream_rename(struct store *s, uint32_t id, struct str name) {
    if (!store_name_is_possible(name))
        return ST_BAD_NAME;
    store_lock(s);
    return store_unlock(s, rename_locked(s, id, name));
}

static enum status delete_locked(struct store *s, uint32_t id) {
    char path[32];
    struct stream_info info;
    struct stream *stream = registry_stream_by_id(&s->registry, id);
    if (!stream || !store_stream_by_id(s, id, &info))
        return ST_NOT_FOUND;
    if (stream->topics_count > 0)
        return ST_IN_USE;
    enum status st = catalog_stream_remove(s->catalog, id);
    if (st)
        return st;
    registry_stream_remove(&s->registry, stream);
    store_changed_stream(s, STORE_STREAM_DELETED, &info);
    /* The folder is usually empty. Otherwise it stays, as no stream gets this number again. */
    snprintf(path, sizeof path, "topics/%u", id);
    unlinkat(s->env.dir_fd, path, AT_REMOVEDIR);
    return ST_OK;
}

enum status store_stream_delete(struct store *s, uint32_t id) {
    store_lock(s);
    return store_unlock(s, delete_locked(s, id));
}
