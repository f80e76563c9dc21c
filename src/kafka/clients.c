#include "kafka/clients.h"

#include <pthread.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/list.h"
#include "base/mem.h"
#include "base/random.h"

#define HASH_NONFATAL_OOM      1
#define uthash_malloc(size)    mem_take(size)
#define uthash_free(ptr, size) mem_free(ptr)
#include <uthash.h>

#define REFUSAL_SHOWN_MS 60000

struct client_entry {
    uint64_t key; /* a hash of the identity */
    UT_hash_handle hh;
    struct link link; /* in client_table.disconnected */

    /* Protects the members below, except for view.connections_count, which the table's lock protects. */
    pthread_mutex_t lock;
    struct client_view view;      /* owns last_error; without rates */
    int64_t steps[2][LOAD_KINDS]; /* the load in the step of view.seen_ms, and in the step before */
    char texts[];                 /* of the identity */
};

struct client_table {
    pthread_mutex_t lock; /* taken before that of an entry */
    uint64_t seed;        /* secret, so that a client cannot choose the key of another */
    struct client_entry *entries;
    struct link disconnected; /* the oldest first */
    int32_t disconnected_count;
};

/* ---- entries ---- */

static uint64_t identity_key(const struct client_identity *identity, uint64_t seed) {
    uint64_t parts[CLIENT_TEXTS + 2] = {(uint64_t)identity->user_id, identity->user_created_us};
    for (int i = 0; i < CLIENT_TEXTS; i++) {
        assert(identity->texts[i].ptr && identity->texts[i].len >= 0);
        parts[i + 2] = XXH64(identity->texts[i].ptr, (size_t)identity->texts[i].len, seed);
    }
    return XXH64(parts, sizeof parts, seed);
}

static void entry_free(struct client_entry *c) {
    pthread_mutex_destroy(&c->lock);
    mem_free(c->view.last_error);
    mem_free(c);
}

static struct client_entry *entry_add(struct client_table *t, const struct client_identity *identity,
                                      uint64_t key) {
    size_t size = sizeof(struct client_entry);
    for (int i = 0; i < CLIENT_TEXTS; i++)
        size += (size_t)identity->texts[i].len;
    struct client_entry *c = mem_take_zeroed(1, size);
    if (!c)
        return NULL;

    c->key = key;
    c->view.identity = *identity;
    pthread_mutex_init(&c->lock, NULL);
    char *at = c->texts;
    for (int i = 0; i < CLIENT_TEXTS; at += identity->texts[i++].len)
        c->view.identity.texts[i].ptr = memcpy(at, identity->texts[i].ptr, (size_t)identity->texts[i].len);

    HASH_ADD(hh, t->entries, key, sizeof key, c);
    if (c->hh.tbl)
        return c;
    entry_free(c);
    return NULL;
}

static void entry_remove(struct client_table *t, struct client_entry *c) {
    assert(t->entries && (c == t->entries) == !c->hh.prev);
    HASH_DEL(t->entries, c);
    entry_free(c);
}

/* Threads read the clock before they lock, so now_ms can be a little behind. */
static int64_t entry_steps_passed(const struct client_entry *c, int64_t now_ms) {
    return MAX(now_ms / CLIENT_RATE_STEP_MS - c->view.seen_ms / CLIENT_RATE_STEP_MS, 0);
}

void client_entry_count(struct client_entry *c, int64_t bytes_in, int64_t bytes_out, int64_t now_ms) {
    const int64_t load[LOAD_KINDS] = {1, bytes_in, bytes_out};
    pthread_mutex_lock(&c->lock);

    const int64_t passed = entry_steps_passed(c, now_ms);
    for (int i = 0; i < LOAD_KINDS; i++) {
        if (passed > 0) {
            c->steps[1][i] = passed == 1 ? c->steps[0][i] : 0;
            c->steps[0][i] = 0;
        }
        c->steps[0][i] += load[i];
        c->view.totals[i] += load[i];
    }
    c->view.seen_ms = MAX(c->view.seen_ms, now_ms);

    pthread_mutex_unlock(&c->lock);
}

void client_entry_fail(struct client_entry *c, const struct client_error *e) {
    pthread_mutex_lock(&c->lock);
    c->view.errors_count++;
    if (!c->view.last_error)
        c->view.last_error = mem_take_zeroed(1, sizeof *e);

    struct client_error *last = c->view.last_error;
    if (last && (e->is_refusal || !last->is_refusal || e->wall_ms - last->wall_ms >= REFUSAL_SHOWN_MS))
        *last = *e;
    pthread_mutex_unlock(&c->lock);
}

/* With both locks. False: no memory. */
static bool entry_copy(const struct client_entry *c, int64_t now_ms, struct arena *a,
                       struct client_view *out) {
    const int64_t passed = entry_steps_passed(c, now_ms);
    const double seconds =
        (double)(CLIENT_RATE_STEP_MS + MAX(now_ms, c->view.seen_ms) % CLIENT_RATE_STEP_MS) / 1000;
    *out = c->view;
    for (int i = 0; i < LOAD_KINDS && passed <= 1; i++)
        out->rates[i] = (double)(c->steps[0][i] + (passed == 0 ? c->steps[1][i] : 0)) / seconds;

    for (int i = 0; i < CLIENT_TEXTS; i++) {
        out->identity.texts[i] = arena_text(a, c->view.identity.texts[i]);
        if (out->identity.texts[i].len < 0)
            return false;
    }
    if (!c->view.last_error)
        return true;

    out->last_error = arena_take(a, sizeof *out->last_error);
    if (out->last_error)
        *out->last_error = *c->view.last_error;
    return out->last_error != NULL;
}

/* ---- the table ---- */

struct client_table *client_table_new(void) {
    struct client_table *t = mem_take_zeroed(1, sizeof *t);
    if (!t)
        return NULL;

    pthread_mutex_init(&t->lock, NULL);
    random_fill(&t->seed, sizeof t->seed);
    list_init(&t->disconnected);
    return t;
}

void client_table_free(struct client_table *t) {
    if (!t)
        return;

    while (t->entries)
        entry_remove(t, t->entries);
    pthread_mutex_destroy(&t->lock);
    mem_free(t);
}

struct client_entry *client_table_join(struct client_table *t, const struct client_identity *identity) {
    const uint64_t key = identity_key(identity, t->seed);
    struct client_entry *c;
    pthread_mutex_lock(&t->lock);

    HASH_FIND(hh, t->entries, &key, sizeof key, c);
    if (!c)
        c = entry_add(t, identity, key);
    if (c) {
        t->disconnected_count -= link_in_list(&c->link);
        list_remove(&c->link);
        c->view.connections_count++;
    }

    pthread_mutex_unlock(&t->lock);
    return c;
}

void client_table_leave(struct client_table *t, struct client_entry *c) {
    if (!c)
        return;

    pthread_mutex_lock(&t->lock);
    assert(c->view.connections_count > 0);
    if (--c->view.connections_count == 0) {
        list_push_tail(&t->disconnected, &c->link);
        t->disconnected_count++;
    }

    if (t->disconnected_count > CLIENTS_DISCONNECTED_MAX) {
        entry_remove(t, container_of(list_pop_head(&t->disconnected), struct client_entry, link));
        t->disconnected_count--;
    }
    pthread_mutex_unlock(&t->lock);
}

enum status client_table_list(struct client_table *t, int64_t now_ms, struct arena *a,
                              struct client_view **out, int32_t *count_out) {
    pthread_mutex_lock(&t->lock);
    struct client_view *views = arena_take_array(a, struct client_view, HASH_COUNT(t->entries));
    bool has_memory = views != NULL;
    int32_t count = 0;

    for (struct client_entry *c = t->entries; c && has_memory; c = c->hh.next) {
        pthread_mutex_lock(&c->lock);
        has_memory = entry_copy(c, now_ms, a, &views[count++]);
        pthread_mutex_unlock(&c->lock);
    }
    pthread_mutex_unlock(&t->lock);
    if (!has_memory)
        return ST_NO_MEMORY;

    *out = views;
    *count_out = count;
    return ST_OK;
}
