#include "backend/iggy/metadata/topic_names.h"

#include <pthread.h>

#include "base/cache.h"
#include "base/mem.h"

struct topic_names {
    pthread_mutex_t lock;
    struct cache by_id; /* struct known_name */
};

struct known_name {
    int32_t len;
    char text[];
};

/* An id is a hash already. */
static struct cache_key key_of(const struct uuid *id) {
    struct cache_key key;
    static_assert(sizeof key == sizeof id->b);
    memcpy(&key, id->b, sizeof key);
    return key;
}

void topic_names_put(struct topic_names *names, const struct uuid *id, struct str name) {
    assert(name.len > 0 && name.len <= IGGY_NAME_BYTES_MAX);
    pthread_mutex_lock(&names->lock);

    /* An Iggy client can rename a topic. */
    struct known_name *known = cache_find(&names->by_id, key_of(id));
    if (known && known->len != name.len)
        cache_remove(&names->by_id, known);

    known = cache_take(&names->by_id, key_of(id), sizeof *known + (size_t)name.len, SHARED_NAMES_MAX);
    if (known) {
        known->len = name.len;
        memcpy(known->text, name.ptr, (size_t)name.len);
    }
    pthread_mutex_unlock(&names->lock);
}

struct str topic_names_find(struct topic_names *names, const struct uuid *id,
                            char text[IGGY_NAME_BYTES_MAX]) {
    struct str name = STR_NULL;
    pthread_mutex_lock(&names->lock);
    const struct known_name *known = cache_find(&names->by_id, key_of(id));
    if (known)
        name = (struct str){memcpy(text, known->text, (size_t)known->len), known->len};
    pthread_mutex_unlock(&names->lock);
    return name;
}

void topic_names_remove(struct topic_names *names, const struct uuid *id) {
    pthread_mutex_lock(&names->lock);
    cache_remove(&names->by_id, cache_find(&names->by_id, key_of(id)));
    pthread_mutex_unlock(&names->lock);
}

enum status topic_names_new(struct topic_names **out) {
    struct topic_names *names = mem_take_zeroed(1, sizeof *names);
    if (!names)
        return ST_NO_MEMORY;

    pthread_mutex_init(&names->lock, nullptr);
    *out = names;
    return ST_OK;
}

void topic_names_free(struct topic_names *names) {
    if (!names)
        return;

    cache_release(&names->by_id);
    pthread_mutex_destroy(&names->lock);
    mem_free(names);
}
