#include "iggy_server/session.h"

#include <stdio.h>

#include <openssl/crypto.h>

#include "base/le.h"
#include "base/mem.h"
#include "iggy_server/groups.h"

#define BUCKET_BITS   12
#define BUCKETS_COUNT (1 << BUCKET_BITS)

struct sessions {
    struct iggy_server *server;
    pthread_mutex_t lock;
    struct client_session *buckets[BUCKETS_COUNT]; /* by client id; each session is held */
    struct link unbound;                           /* sessions without a connection, oldest first */
    uint64_t next_number;
    uint32_t count, connected;
    _Atomic int64_t response_bytes;
};

enum status sessions_new(struct iggy_server *server, uint64_t first_number, struct sessions **out) {
    struct sessions *s = mem_take_zeroed(1, sizeof *s);
    if (!s)
        return ST_NO_MEMORY;
    s->server = server;
    s->next_number = first_number;
    list_init(&s->unbound);
    pthread_mutex_init(&s->lock, NULL);
    *out = s;
    return ST_OK;
}

void session_unref(struct client_session *session) {
    if (!session || atomic_fetch_sub(&session->refs, 1) > 1)
        return;
    dedup_release(&session->dedup);
    mem_free(session);
}

void sessions_free(struct sessions *s) {
    if (!s)
        return;
    for (size_t i = 0; i < BUCKETS_COUNT; i++)
        for (struct client_session *l = s->buckets[i], *next; l; l = next) {
            next = l->next;
            session_unref(l);
        }
    pthread_mutex_destroy(&s->lock);
    mem_free(s);
}

/* ---- the hash table; under the lock ---- */

static struct client_session **bucket_of(struct sessions *s, const struct iggy_u128 *client_id) {
    uint64_t mixed = (le_get64(client_id->b) ^ le_get64(client_id->b + 8)) * UINT64_C(0x9e3779b97f4a7c15);
    return &s->buckets[mixed >> (64 - BUCKET_BITS)];
}

static struct client_session *table_find(struct sessions *s, const struct iggy_u128 *client_id) {
    struct client_session *l = *bucket_of(s, client_id);
    while (l && memcmp(l->client_id.b, client_id->b, sizeof client_id->b) != 0)
        l = l->next;
    return l;
}

static void session_set_client(struct sessions *s, struct client_session *l, uint32_t client_number) {
    uint32_t before = atomic_exchange(&l->client_number, client_number);
    s->connected += client_number != 0;
    s->connected -= before != 0;
}

static void session_set_login(struct sessions *s, struct client_session *l, const struct session_login *in) {
    l->version = in->version;
    l->left_groups = false;
    snprintf(l->address, sizeof l->address, "%s", in->address);
    list_remove(&l->unbound_link);
    session_set_client(s, l, in->client_number);
}

/* Removes l from the table. Call session_ended without the lock afterwards. */
static struct client_session *table_remove(struct sessions *s, struct client_session *l) {
    struct client_session **at = bucket_of(s, &l->client_id);
    while (*at != l)
        at = &(*at)->next;
    *at = l->next;
    s->count--;
    l->ended = true;
    list_remove(&l->unbound_link);
    session_set_client(s, l, 0);
    return l;
}

/* Ends the session that a connection had before it got session l. NULL: there is none to end. */
static struct client_session *table_remove_before(struct sessions *s, const struct session_login *in,
                                                  const struct client_session *l) {
    struct client_session *before = in->before;
    bool ends = before && before != l && !before->ended && session_is_of(before, in->client_number);
    return ends ? table_remove(s, before) : NULL;
}

/* Without the lock: leaves the consumer groups and releases the table's reference. Takes NULL. */
static void session_ended(struct sessions *s, struct client_session *l) {
    if (!l)
        return;
    groups_forget_session(s->server->groups, l->number);
    session_unref(l);
}

/* ---- log in and out ---- */

static bool session_has_secret(const struct client_session *l, const struct session_login *in) {
    return CRYPTO_memcmp(l->secret.b, in->secret.b, sizeof l->secret.b) == 0;
}

enum status session_log_in(struct sessions *s, const struct session_login *in, struct client_session **out) {
    struct client_session *ended[3] = {
        NULL}; /* with the same client id; of the same connection; the oldest if there are too many */
    struct client_session *l = mem_take_zeroed(1, sizeof *l);
    if (!l)
        return ST_NO_MEMORY;
    l->client_id = in->client_id;
    l->user_id = in->user_id;
    atomic_store(&l->refs, 1);
    dedup_init(&l->dedup, &s->response_bytes);

    pthread_mutex_lock(&s->lock);
    struct client_session *old = table_find(s, &in->client_id), *unused = l;
    const bool is_own = old && session_is_of(old, in->client_number);
    const bool repeats = old && !is_own && old->version >= IGGY_0_12_2 && in->version >= IGGY_0_12_2;
    const bool denied = old && (old->user_id != in->user_id || (repeats && !session_has_secret(old, in)));
    if (!denied && old && (is_own || repeats)) {
        ended[1] = table_remove_before(s, in, old);
        *out = old;
    } else if (!denied) {
        ended[0] = old ? table_remove(s, old) : NULL;
        ended[1] = table_remove_before(s, in, l);
        if (s->count >= SESSIONS_MAX && !list_empty(&s->unbound))
            ended[2] = table_remove(s, container_of(s->unbound.next, struct client_session, unbound_link));
        struct client_session **bucket = bucket_of(s, &in->client_id);
        l->number = s->next_number++;
        l->next = *bucket;
        *bucket = *out = l;
        s->count++;
        unused = NULL;
    }
    if (!denied) {
        session_ref(*out)->secret = in->secret;
        session_set_login(s, *out, in);
    }
    pthread_mutex_unlock(&s->lock);
    session_unref(unused);
    for (size_t i = 0; i < COUNT_OF(ended); i++)
        session_ended(s, ended[i]);
    return denied ? ST_DENIED : ST_OK;
}

enum status session_bind(struct sessions *s, const struct session_login *in, uint64_t number,
                         struct client_session **out) {
    struct client_session *before = NULL;
    pthread_mutex_lock(&s->lock);
    struct client_session *l = table_find(s, &in->client_id);
    bool good =
        l && l->version >= IGGY_0_12_0 && (number == 0 || number == l->number) && session_has_secret(l, in);
    if (good) {
        before = table_remove_before(s, in, l);
        session_set_login(s, l, in);
        *out = session_ref(l);
    }
    pthread_mutex_unlock(&s->lock);
    session_ended(s, before);
    return good ? ST_OK : ST_NOT_FOUND;
}

void session_log_out(struct sessions *s, struct client_session *session) {
    pthread_mutex_lock(&s->lock);
    struct client_session *ended = session->ended ? NULL : table_remove(s, session);
    pthread_mutex_unlock(&s->lock);
    session_ended(s, ended);
}

bool session_has_ended(struct sessions *s, struct client_session *session) {
    pthread_mutex_lock(&s->lock);
    bool ended = session->ended;
    pthread_mutex_unlock(&s->lock);
    return ended;
}

void session_leave(struct sessions *s, struct client_session *session, uint32_t client_number,
                   int64_t now_ms) {
    struct client_session *ended = NULL;
    pthread_mutex_lock(&s->lock);
    bool leaves = !session->ended && session_is_of(session, client_number);
    if (leaves && session->version < IGGY_0_12_0) {
        ended = table_remove(s, session);
    } else if (leaves) {
        session_set_client(s, session, 0);
        session->unbound_ms = now_ms;
        list_push_tail(&s->unbound, &session->unbound_link);
    }
    pthread_mutex_unlock(&s->lock);
    session_ended(s, ended);
}

/* Handles one session that has to leave its groups or to end, because neither may happen under the lock. False: there is none. */
static bool sweep_one(struct sessions *s, int64_t now_ms) {
    uint64_t number = 0;
    struct client_session *ended = NULL;
    pthread_mutex_lock(&s->lock);
    for (struct link *at = s->unbound.next, *next; number == 0 && at != &s->unbound; at = next) {
        struct client_session *l = container_of(at, struct client_session, unbound_link);
        int64_t unbound_ms = now_ms - l->unbound_ms;
        next = at->next;
        if (unbound_ms < SESSIONS_MEMBER_MS)
            break;
        if (unbound_ms < SESSIONS_KEPT_MS && l->left_groups)
            continue;
        number = l->number;
        l->left_groups = true;
        if (unbound_ms >= SESSIONS_KEPT_MS)
            ended = table_remove(s, l);
    }
    pthread_mutex_unlock(&s->lock);
    if (ended)
        session_ended(s, ended);
    else if (number != 0)
        groups_forget_session(s->server->groups, number);
    return number != 0;
}

void sessions_sweep(struct sessions *s, int64_t now_ms) {
    while (sweep_one(s, now_ms))
        continue;
}

/* ---- connected clients ---- */

static struct session_info session_describe(const struct client_session *l) {
    struct session_info info = {
        .client_number = atomic_load(&l->client_number), .user_id = l->user_id, .number = l->number};
    memcpy(info.address, l->address, sizeof info.address);
    return info;
}

enum status sessions_list(struct sessions *s, struct arena *a, struct session_info **out,
                          uint32_t *count_out) {
    uint32_t count = 0;
    pthread_mutex_lock(&s->lock);
    struct session_info *list = arena_take_array(a, struct session_info, s->connected);
    for (size_t i = 0; list && i < BUCKETS_COUNT; i++)
        for (struct client_session *l = s->buckets[i]; l; l = l->next)
            if (!session_is_of(l, 0))
                list[count++] = session_describe(l);
    pthread_mutex_unlock(&s->lock);
    *out = list;
    *count_out = count;
    return list ? ST_OK : ST_NO_MEMORY;
}

bool sessions_find(struct sessions *s, uint32_t client_number, struct session_info *out) {
    bool found = false;
    pthread_mutex_lock(&s->lock);
    for (size_t i = 0; client_number != 0 && !found && i < BUCKETS_COUNT; i++)
        for (struct client_session *l = s->buckets[i]; l && !found; l = l->next)
            if (session_is_of(l, client_number)) {
                *out = session_describe(l);
                found = true;
            }
    pthread_mutex_unlock(&s->lock);
    return found;
}

uint32_t sessions_connected(struct sessions *s) {
    pthread_mutex_lock(&s->lock);
    uint32_t connected = s->connected;
    pthread_mutex_unlock(&s->lock);
    return connected;
}
