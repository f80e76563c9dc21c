/*
 * user_check: connect -> get_user -> keep the session, or logout -> user_put
 * a certificate or token: user_recall, or else user_check: get_user by name -> user_put
 * refresh, in a thread of its own: streams_read -> get_user for each known user -> user_put
 */
#include "access/iggy_access.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/param.h>
#include <time.h>

#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/sorted.h"
#include "iggy/errors.h"
#include "iggy/list_cursor.h"
#include "iggy_client/blocking.h"
#include "iggy_client/kept_sessions.h"
#include "mapping/error_map.h"
#include "net/budget.h"
#include "users/permissions.h"

#define LOGIN_MS         ((int64_t)10000)
#define CALL_MS          ((int64_t)2000)
#define PAUSE_MS         ((int64_t)500)     /* between two refreshes */
#define KEEP_MS          ((int64_t)3600000) /* after this time without a connection, a user is removed */
#define USERS_KNOWN_MAX  10000
#define PASSWORD_BYTES   256 /* terminated */
#define ANSWER_BYTES_MAX ((size_t)64 << 20)
#define NO_STREAM        UINT32_MAX

/* The maximum age of permissions. Clients can work for so long while the Iggy server is down. */
#define TRUST_MS ((int64_t)600000)

/* While the Iggy server answers, a login trusts a user only for so long after a read of that user. */
#define RECALL_MS ((int64_t)1500)

/* Only the name and the atomics change in place. Any other change of the user replaces the struct. */
struct known_user {
    uint32_t id;
    uint64_t created_us;
    char name[ACCESS_NAME_BYTES];    /* empty: deleted, or too long */
    int64_t read_ms;                 /* monotonic: before the request that has read this */
    bool active;                     /* false: deleted or deactivated */
    struct permissions *permissions; /* owned; NULL: none */
    _Atomic int64_t used_ms;         /* monotonic: the last login, or the last end of a hold */
    _Atomic int64_t holds_count;     /* of the id, so also those of a deleted user that had it */
};

struct iggy_access {
    struct iggy_access_settings settings;
    struct budget *budget;      /* owned; for responses */
    struct kept_sessions *kept; /* owned */

    pthread_rwlock_t lock; /* protects the next seven; held for short computations only */
    struct sorted users;   /* struct known_user, by id; owned */
    struct sorted names;   /* owned texts: the names of users that contain a dot */
    uint32_t *stream_ids;  /* owned; index: topic_map_stream_number; or NO_STREAM. NULL: not known */
    uint32_t streams_count;
    bool refreshes;       /* false: users are only read when they log in */
    bool is_failing;      /* the Iggy server has not answered the first request of the last refresh */
    int64_t refreshed_ms; /* monotonic: when permissions were read */

    pthread_mutex_t finder_lock; /* protects the next two; held during a request */
    struct blocking finder;      /* for the users of certificates, which must not wait for a refresh */
    bool has_finder;

    bool has_thread; /* the next fields belong to the thread, except stop */
    pthread_t thread;
    struct loop_call stop;
    struct blocking server; /* connection of the gateway's own user */
    bool rights_checked;
    bool is_denial_logged; /* the log has named the missing read_users */
};

/* ---- known users ---- */

static int user_by_id(const void *id, const void *row) {
    uint32_t a = *(const uint32_t *)id, b = ((const struct known_user *)row)->id;
    return (a > b) - (a < b);
}

static void user_free(struct known_user *user) {
    if (!user)
        return;
    permissions_free(user->permissions);
    mem_free(user);
}

/* With the lock held for writing. */
static void users_expire(struct iggy_access *a, int64_t unused_since_ms) {
    for (size_t i = a->users.count; i-- > 0;) {
        struct known_user *user = a->users.rows[i];
        if (atomic_load(&user->holds_count) > 0 || atomic_load(&user->used_ms) > unused_since_ms)
            continue;
        sorted_take(&a->users, i, 1);
        user_free(user);
    }
}

/*
 * Takes ownership of user. The later of two reads stays: a slow response about a deleted user must not
 * replace the next user of that id. ST_NO_MEMORY; ST_UNAVAILABLE: too many users.
 */
static enum status user_put(struct iggy_access *a, struct known_user *user) {
    enum status st = ST_OK;
    pthread_rwlock_wrlock(&a->lock);
    struct known_user *old = sorted_find(&a->users, user_by_id, &user->id);
    size_t place = sorted_place(&a->users, user_by_id, &user->id);
    if (old) {
        struct known_user *kept = user->read_ms >= old->read_ms ? user : old;
        atomic_store(&kept->holds_count, atomic_load(&old->holds_count));
        atomic_store(&kept->used_ms, MAX(atomic_load(&old->used_ms), atomic_load(&user->used_ms)));
        a->users.rows[place] = kept;
        old = kept == user ? old : user;
    } else {
        if (a->users.count == USERS_KNOWN_MAX)
            users_expire(a, clock_ms() - KEEP_MS);
        st = a->users.count == USERS_KNOWN_MAX ? ST_UNAVAILABLE : sorted_reserve(&a->users, 1);
        if (!st)
            sorted_put(&a->users, sorted_place(&a->users, user_by_id, &user->id), user);
    }
    pthread_rwlock_unlock(&a->lock);
    user_free(st ? user : old);
    return st;
}

/* Raises *id to the first id of a known user from there on. False: no such user is known. */
static bool users_next(struct iggy_access *a, uint32_t *id) {
    pthread_rwlock_rdlock(&a->lock);
    size_t place = sorted_place(&a->users, user_by_id, id);
    bool found = place < a->users.count;
    if (found) {
        const struct known_user *user = a->users.rows[place];
        *id = user->id;
    }
    pthread_rwlock_unlock(&a->lock);
    return found;
}

/* With the lock held. Of the users with this name, the one with the latest read_ms. NULL: none, or inactive. */
static struct known_user *users_find_name(const struct iggy_access *a, struct str name) {
    struct known_user *found = NULL;
    for (size_t i = 0; i < a->users.count; i++) {
        struct known_user *user = a->users.rows[i];
        if (name.len > 0 && str_equal(str_of(user->name), name) && (!found || user->read_ms > found->read_ms))
            found = user;
    }
    return found && found->active ? found : NULL;
}

/* No active user has the name now. A renamed one keeps its connections, and gets its name at the next refresh. */
static void users_forget_name(struct iggy_access *a, struct str name) {
    pthread_rwlock_wrlock(&a->lock);
    for (struct known_user *user; (user = users_find_name(a, name));)
        user->name[0] = '\0';
    pthread_rwlock_unlock(&a->lock);
}

/* Sets the user of a proved name, if it is known. is_away: the Iggy server has just failed to answer. */
static bool users_recall(struct iggy_access *a, struct access_login *l, bool is_away) {
    const int64_t now_ms = clock_ms();
    assert(l->by_certificate);

    pthread_rwlock_rdlock(&a->lock);
    struct known_user *user =
        a->refreshes && now_ms - a->refreshed_ms < TRUST_MS ? users_find_name(a, l->name) : NULL;
    const bool is_known = user && (is_away || a->is_failing || now_ms - user->read_ms < RECALL_MS);
    if (is_known) {
        atomic_store(&user->used_ms, now_ms);
        l->user.id = user->id;
        l->user.created_us = user->created_us;
    }
    pthread_rwlock_unlock(&a->lock);
    return is_known;
}

/* ---- names with a dot: the groups of alice.dev do not belong to alice ---- */

static int name_compare(const void *name, const void *row) {
    return str_compare(*(const struct str *)name, str_of(row));
}

/* Ignores other names, and those after the first USERS_KNOWN_MAX. ST_NO_MEMORY. */
static enum status names_add(struct sorted *names, struct str name) {
    if (name.len <= 0 || !memchr(name.ptr, '.', (size_t)name.len) || names->count == USERS_KNOWN_MAX ||
        sorted_find(names, name_compare, &name))
        return ST_OK;

    char *copy = sorted_reserve(names, 1) ? NULL : mem_text(name);
    if (!copy)
        return ST_NO_MEMORY;
    sorted_put(names, sorted_place(names, name_compare, &name), copy);
    return ST_OK;
}

static void names_release(struct sorted *names) {
    for (size_t i = 0; i < names->count; i++)
        mem_free(names->rows[i]);
    sorted_release(names);
}

static bool names_have(void *ctx, struct str name) {
    struct iggy_access *a = ctx;
    pthread_rwlock_rdlock(&a->lock);
    bool found = sorted_find(&a->names, name_compare, &name) != NULL;
    pthread_rwlock_unlock(&a->lock);
    return found;
}

/* ---- requests ---- */

/* False: empty, too long, or with a NUL: no user has it. */
static bool copy_text(struct str from, char *to, size_t room) {
    if (from.len <= 0 || (size_t)from.len >= room || memchr(from.ptr, '\0', (size_t)from.len))
        return false;
    memcpy(to, from.ptr, (size_t)from.len);
    to[from.len] = '\0';
    return true;
}

/* ST_DENIED; ST_UNAVAILABLE: no response; others as iggy_status_of. */
static enum status ask(struct blocking *server, uint32_t command, const void *in, int64_t deadline_ms) {
    blocking_call(server, command, in, deadline_ms);
    return server->request.op.status ? ST_UNAVAILABLE : iggy_status_of(server->request.code, IGGY_CALL_READ);
}

/* A user who does not exist is returned as an inactive one. Statuses as ask; ST_NO_MEMORY. */
static enum status user_read(struct blocking *server, struct iggy_identifier id, int64_t deadline_ms,
                             struct known_user **out) {
    const struct iggy_user_req in = {id};
    struct iggy_get_user_res res;
    struct arena a;
    const int64_t read_ms = clock_ms();
    enum status st = ask(server, IGGY_CMD_get_user, &in, deadline_ms);
    if (st)
        return st;
    struct known_user *user = mem_take_zeroed(1, sizeof *user);
    if (!user)
        return ST_NO_MEMORY;
    user->id = id.id;
    user->read_ms = read_ms;
    arena_init(&a, NULL, 0, ANSWER_BYTES_MAX);
    st = iggy_request_decode(&server->request, &a, &res);
    if (!st && res.found) {
        user->id = res.details.user.id;
        user->created_us = res.details.user.created_at_us;
        (void)copy_text(res.details.user.username, user->name, sizeof user->name);
        user->active = res.details.user.status == IGGY_USER_ACTIVE;
        if (res.details.has_permissions)
            st = permissions_new(&res.details.permissions, &user->permissions);
        if (st == ST_TOO_BIG) {
            log_line_limited(LOG_WARN, "iggy",
                             "a user has permissions for too many topics: none of them holds",
                             LSTR("user", res.details.user.username));
            st = ST_OK;
        }
    }
    arena_release(&a);
    if (st)
        user_free(user);
    else
        *out = user;
    return st;
}

static struct iggy_client_settings client_settings(const struct iggy_access *a) {
    return (struct iggy_client_settings){.cluster = a->settings.cluster,
                                         .username = a->settings.username,
                                         .password = a->settings.password,
                                         .in_flight_max = 1,
                                         .budget = a->budget};
}

/* ---- logins ---- */

/* Logs in, and reads the session's user. With external authentication that user can have another name. */
static enum status server_ask(struct iggy_access *a, const char *name, const char *password,
                              struct known_user **out) {
    int64_t deadline_ms = clock_ms() + LOGIN_MS;
    struct iggy_client_settings client = client_settings(a);
    struct blocking server;
    client.username = name;
    client.password = password;
    client.quiet = true;
    client.rank = LOGIN_CHECK;
    client.kept = a->kept;
    enum status st = blocking_open(&server, &client);
    if (!st)
        st = blocking_connect(&server, deadline_ms);
    if (st == ST_REFUSED)
        st = ST_UNAVAILABLE;
    if (!st)
        st = user_read(&server, iggy_by_id(server.user_id), deadline_ms, out);
    if (st && st != ST_LOGIN_REFUSED)
        log_line_limited(LOG_WARN, "iggy", "the Iggy server did not check a login", LTEXT("user", name),
                         LTEXT("address", iggy_cluster_addresses(a->settings.cluster)),
                         LTEXT("reason", server.failed[0] ? server.failed : status_text(st)));
    blocking_close(&server);
    return st;
}

/* With finder_lock held. ST_NO_MEMORY. */
static enum status finder_open(struct iggy_access *a) {
    const struct iggy_client_settings client = client_settings(a);
    assert(client.username && !a->has_finder);

    enum status st = blocking_open(&a->finder, &client);
    a->finder.at_leader = true;
    a->has_finder = st == ST_OK;
    if (st)
        blocking_close(&a->finder);
    return st;
}

/* Takes ownership of user. Statuses as user_put. */
static enum status user_admit(struct iggy_access *a, struct access_login *l, struct known_user *user) {
    l->user.id = user->id;
    l->user.created_us = user->created_us;
    atomic_store(&user->used_ms, clock_ms());
    enum status st = user_put(a, user);
    if (st)
        return st;

    /* Without read_users, logins are the only source of names. */
    pthread_rwlock_wrlock(&a->lock);
    st = names_add(&a->names, l->name);
    pthread_rwlock_unlock(&a->lock);
    return st;
}

/* With finder_lock held. ST_LOGIN_REFUSED: no active user has this name. Other statuses as user_read. */
static enum status finder_ask(struct iggy_access *a, struct access_login *l, int64_t deadline_ms) {
    struct known_user *user = NULL;
    enum status st = a->has_finder ? ST_OK : finder_open(a);
    if (!st)
        st = user_read(&a->finder, iggy_by_name(l->name), deadline_ms, &user);
    if (st)
        return st;

    if (!user->active) {
        user_free(user);
        users_forget_name(a, l->name);
        return ST_LOGIN_REFUSED;
    }
    return user_admit(a, l, user);
}

/* A known user waits only briefly, and is accepted if the Iggy server does not answer. */
static enum status proved_check(struct iggy_access *a, struct access_login *l) {
    const int64_t began_ms = clock_ms();
    pthread_mutex_lock(&a->finder_lock);
    const int64_t deadline_ms = users_recall(a, l, true) ? clock_ms() + CALL_MS : began_ms + LOGIN_MS;
    const enum status st = users_recall(a, l, false) ? ST_OK : finder_ask(a, l, deadline_ms);
    pthread_mutex_unlock(&a->finder_lock);
    return st == ST_UNAVAILABLE && users_recall(a, l, true) ? ST_OK : st;
}

static bool user_recall(void *ctx, struct access_login *l) {
    return l->by_certificate && users_recall(ctx, l, false);
}

static enum status user_check(void *ctx, struct access_login *l) {
    struct iggy_access *a = ctx;
    struct known_user *user = NULL;
    char name[ACCESS_NAME_BYTES], password[PASSWORD_BYTES];
    l->code = IGGY_ERR_INVALID_CREDENTIALS;
    if (l->by_token || !copy_text(l->name, name, sizeof name))
        return ST_LOGIN_REFUSED;
    if (l->by_certificate)
        return proved_check(a, l);
    if (!copy_text(l->password, password, sizeof password))
        return ST_LOGIN_REFUSED;

    const enum status st = server_ask(a, name, password, &user);
    explicit_bzero(password, sizeof password);
    return st ? st : user_admit(a, l, user);
}

/* ---- permissions ---- */

static uint32_t stream_id_of(const struct iggy_access *a, uint32_t number) {
    return a->stream_ids && number < a->streams_count ? a->stream_ids[number] : NO_STREAM;
}

static bool user_allows(const struct iggy_access *a, const struct known_user *user, enum user_action action,
                        uint32_t stream, uint32_t topic_id) {
    if (!user->active || user->id == USERS_ROOT_ID)
        return user->active;
    if (topic_id != ACCESS_ANY_TOPIC)
        return permissions_allow(user->permissions, action, stream_id_of(a, stream), topic_id);
    for (uint32_t i = 0; i < a->streams_count; i++)
        if (permissions_allow_somewhere(user->permissions, action, stream_id_of(a, i)))
            return true;
    return permissions_allow(user->permissions, action, NO_STREAM, ACCESS_NO_TOPIC);
}

static enum status user_may(void *ctx, const struct access_user *who, enum user_action action,
                            uint32_t stream, uint32_t topic_id) {
    struct iggy_access *a = ctx;
    enum status st = ST_UNAVAILABLE;
    int64_t now_ms = clock_ms();
    pthread_rwlock_rdlock(&a->lock);
    const struct known_user *user = sorted_find(&a->users, user_by_id, &who->id);
    if (user && (!a->refreshes || now_ms - a->refreshed_ms < TRUST_MS)) {
        bool is_same = user->created_us == who->created_us;
        st = is_same && user_allows(a, user, action, stream, topic_id) ? ST_OK : ST_DENIED;
    }
    pthread_rwlock_unlock(&a->lock);
    return st;
}

static enum status user_hold(void *ctx, uint32_t user_id) {
    struct iggy_access *a = ctx;
    pthread_rwlock_rdlock(&a->lock);
    struct known_user *user = sorted_find(&a->users, user_by_id, &user_id);
    if (user)
        atomic_fetch_add(&user->holds_count, 1);
    pthread_rwlock_unlock(&a->lock);
    return user ? ST_OK : ST_NOT_FOUND;
}

static void user_drop(void *ctx, uint32_t user_id) {
    struct iggy_access *a = ctx;
    pthread_rwlock_rdlock(&a->lock);
    struct known_user *user = sorted_find(&a->users, user_by_id, &user_id);
    assert(user && atomic_load(&user->holds_count) > 0);

    atomic_store(&user->used_ms, clock_ms());
    atomic_fetch_sub(&user->holds_count, 1);
    pthread_rwlock_unlock(&a->lock);
}

static bool user_is_active(void *ctx, const struct access_user *who) {
    struct iggy_access *a = ctx;
    pthread_rwlock_rdlock(&a->lock);
    const struct known_user *user = sorted_find(&a->users, user_by_id, &who->id);
    bool active = user && user->active && user->created_us == who->created_us;
    pthread_rwlock_unlock(&a->lock);
    return active;
}

/* With topic_map_stream_number as the ids of streams, as in user_may. */
static enum status user_show(const struct iggy_access *a, const struct known_user *user, struct arena *arena,
                             struct iggy_user_details *out) {
    *out = (struct iggy_user_details){.user = {.id = user->id}, .has_permissions = user->permissions != NULL};
    enum status st =
        user->permissions ? permissions_show(user->permissions, arena, &out->permissions) : ST_OK;
    for (uint32_t i = 0; !st && i < out->permissions.streams_count; i++) {
        uint32_t number = 0;
        while (number < a->streams_count && stream_id_of(a, number) != out->permissions.streams[i].stream_id)
            number++;
        out->permissions.streams[i].stream_id = number < a->streams_count ? number : NO_STREAM;
    }
    return st;
}

static enum status user_find(void *ctx, const struct iggy_identifier *id, struct arena *arena,
                             struct iggy_user_details *out) {
    struct iggy_access *a = ctx;
    enum status st = ST_NOT_FOUND;
    pthread_rwlock_rdlock(&a->lock);
    const struct known_user *user = sorted_find(&a->users, user_by_id, &id->id);
    if (user && user->active)
        st = user_show(a, user, arena, out);
    pthread_rwlock_unlock(&a->lock);
    return st;
}

const struct access_source iggy_access = {.is_remote = true,
                                          .recall = user_recall,
                                          .check = user_check,
                                          .may = user_may,
                                          .has_user = names_have,
                                          .is_active = user_is_active,
                                          .hold = user_hold,
                                          .drop = user_drop,
                                          .find = user_find};

/* ---- refresh ---- */

/* Reads the ids of all streams, page by page. Statuses as ask. */
static enum status streams_list(struct iggy_access *a, uint32_t *ids) {
    struct list_cursor cursor = {.len = 0};
    bool more = false;
    struct iggy_get_streams_res res;
    enum status st;
    do {
        const struct iggy_list_req in = {.page = list_page(&cursor)};
        struct arena memory;
        arena_init(&memory, NULL, 0, ANSWER_BYTES_MAX);
        st = ask(&a->server, IGGY_CMD_get_streams, &in, clock_ms() + CALL_MS);
        if (!st)
            st = iggy_request_decode(&a->server.request, &memory, &res);
        for (uint32_t i = 0; !st && i < res.streams_count; i++) {
            uint32_t number = topic_map_stream_number(a->settings.topic_map, res.streams[i].name);
            if (number < a->streams_count)
                ids[number] = res.streams[i].id;
        }
        if (!st)
            st = list_advance(&cursor, res.next, &more);
        arena_release(&memory);
    } while (!st && more);
    return st;
}

static enum status streams_read(struct iggy_access *a) {
    uint32_t *ids = mem_take_zeroed(a->streams_count, sizeof *ids);
    if (!ids)
        return ST_NO_MEMORY;
    for (uint32_t i = 0; i < a->streams_count; i++)
        ids[i] = NO_STREAM;
    enum status st = streams_list(a, ids);
    if (!st) {
        pthread_rwlock_wrlock(&a->lock);
        uint32_t *old = a->stream_ids;
        a->stream_ids = ids;
        ids = old;
        pthread_rwlock_unlock(&a->lock);
    }
    mem_free(ids);
    return st;
}

/* Lists the users, page by page. After an error the old names stay. */
static void names_read(struct iggy_access *a) {
    struct list_cursor cursor = {.len = 0};
    bool more = false;
    struct iggy_get_users_res res = {0};
    struct sorted names = {0};
    struct arena memory;
    enum status st;

    arena_init(&memory, NULL, 0, ANSWER_BYTES_MAX);
    do {
        const struct iggy_list_req in = {.page = list_page(&cursor)};
        st = ask(&a->server, IGGY_CMD_get_users, &in, clock_ms() + CALL_MS);
        if (!st)
            st = iggy_request_decode(&a->server.request, &memory, &res);
        for (uint32_t i = 0; !st && i < res.users_count; i++)
            st = names_add(&names, res.users[i].username);
        if (!st)
            st = list_advance(&cursor, res.next, &more);
    } while (!st && more);
    arena_release(&memory);

    if (st) {
        names_release(&names);
        return;
    }
    pthread_rwlock_wrlock(&a->lock);
    struct sorted old = a->names;
    a->names = names;
    pthread_rwlock_unlock(&a->lock);
    names_release(&old);
}

static enum status users_read(struct iggy_access *a) {
    enum status st = ST_OK;
    for (uint32_t id = 0; !st && users_next(a, &id); id++) {
        struct known_user *user;
        st = user_read(&a->server, iggy_by_id(id), clock_ms() + CALL_MS, &user);
        if (st)
            break;
        st = user_put(a, user);
        if (id == UINT32_MAX)
            break;
    }
    return st;
}

/* The gateway's own user reads and writes for all clients. What this user may not do, no client can do. */
static enum status rights_check(struct iggy_access *a) {
    static const struct {
        enum user_action action;
        const char *permission, *effect;
    } needed[] = {
        {ACTION_POLL, "poll_messages", "Kafka clients cannot read records"},
        {ACTION_SEND, "send_messages", "Kafka clients cannot write records"},
        {ACTION_CREATE_TOPIC, "manage_topics", "Kafka clients cannot create, change or delete topics"},
        {ACTION_READ_USERS, "read_users",
         "changed permissions of a user hold from the next login on, and certificates and tokens name no "
         "users"},
    };
    struct known_user *own;
    if (!a->stream_ids)
        log_line(LOG_WARN, "iggy", "the gateway's own Iggy user lacks a permission",
                 LTEXT("user", a->settings.username), LTEXT("permission", "read_streams"),
                 LTEXT("effect", "permissions for one stream or topic do not hold for Kafka clients"));
    enum status st = blocking_connect(&a->server, clock_ms() + CALL_MS);
    if (!st)
        st = user_read(&a->server, iggy_by_id(a->server.user_id), clock_ms() + CALL_MS, &own);
    if (st)
        return st;
    for (size_t i = 0; i < COUNT_OF(needed); i++)
        if (!user_allows(a, own, needed[i].action, 0, ACCESS_NO_TOPIC))
            log_line(LOG_WARN, "iggy", "the gateway's own Iggy user lacks a permission",
                     LTEXT("user", a->settings.username), LTEXT("permission", needed[i].permission),
                     LTEXT("effect", needed[i].effect));
    a->is_denial_logged = !user_allows(a, own, ACTION_READ_USERS, 0, ACCESS_NO_TOPIC);
    user_free(own);
    a->rights_checked = true;
    return ST_OK;
}

static void refresh_note_answer(struct iggy_access *a, enum status st) {
    pthread_rwlock_wrlock(&a->lock);
    a->is_failing = st == ST_UNAVAILABLE;
    pthread_rwlock_unlock(&a->lock);
}

/* st: of users_read. Only this thread changes `refreshes`. */
static void refresh_note_denial(struct iggy_access *a, enum status st) {
    if (st == ST_DENIED && !a->is_denial_logged)
        log_line(LOG_WARN, "iggy", "the gateway's own Iggy user lacks a permission",
                 LTEXT("user", a->settings.username), LTEXT("permission", "read_users"),
                 LTEXT("effect",
                       "deleted users stay connected, and changed permissions hold from the next login on"));

    if (st == ST_DENIED || (!st && !a->refreshes))
        a->is_denial_logged = st == ST_DENIED;
}

static void refresh(struct iggy_access *a) {
    int64_t began_ms = clock_ms();
    enum status st = streams_read(a);
    refresh_note_answer(a, st);
    if (st == ST_DENIED)
        st = ST_OK;
    if (!st && !a->rights_checked)
        st = rights_check(a);
    if (!st)
        st = users_read(a);
    refresh_note_denial(a, st);
    if (!st && a->settings.groups_have_owners)
        names_read(a);
    pthread_rwlock_wrlock(&a->lock);
    if (!st)
        a->refreshed_ms = began_ms;
    if (!st || st == ST_DENIED)
        a->refreshes = !st;
    users_expire(a, began_ms - KEEP_MS);
    pthread_rwlock_unlock(&a->lock);
}

static void *refresh_main(void *arg) {
    struct iggy_access *a = arg;
    while (!loop_call_wait(&a->stop, clock_ms() + PAUSE_MS))
        refresh(a);
    return NULL;
}

/* ---- start and end ---- */

static enum status refreshing_start(struct iggy_access *a) {
    const struct iggy_client_settings client = client_settings(a);
    struct str stream;
    for (size_t at = 0; topic_map_next_stream(a->settings.topic_map, &at, &stream);)
        a->streams_count++;
    a->refreshes = true;
    a->refreshed_ms = INT64_MIN / 2;
    enum status st = blocking_open(&a->server, &client);
    a->server.at_leader = true; /* a late follower would bring back a revoked permission */
    if (!st)
        refresh(a);
    if (!st && pthread_create(&a->thread, NULL, refresh_main, a) != 0)
        st = ST_NO_MEMORY;
    a->has_thread = st == ST_OK;
    if (st)
        blocking_close(&a->server);
    return st;
}

enum status iggy_access_new(const struct iggy_access_settings *settings, struct iggy_access **out) {
    struct iggy_access *a = mem_take_zeroed(1, sizeof *a);
    if (!a)
        return ST_NO_MEMORY;
    a->settings = *settings;
    pthread_rwlock_init(&a->lock, NULL);
    pthread_mutex_init(&a->finder_lock, NULL);
    loop_call_init(&a->stop);
    enum status st = budget_new((int64_t)ANSWER_BYTES_MAX, &a->budget);
    if (!st && kept_sessions_new(&a->kept))
        st = ST_NO_MEMORY;
    if (!st && settings->username)
        st = refreshing_start(a);
    if (st)
        iggy_access_free(a);
    else
        *out = a;
    return st;
}

void iggy_access_free(struct iggy_access *a) {
    if (!a)
        return;
    if (a->has_thread) {
        loop_call_end(&a->stop);
        pthread_join(a->thread, NULL);
        blocking_close(&a->server);
    }
    if (a->has_finder)
        blocking_close(&a->finder);
    kept_sessions_free(a->kept);
    users_expire(a, INT64_MAX);
    assert(a->users.count == 0); /* each hold has ended */
    sorted_release(&a->users);
    names_release(&a->names);
    mem_free(a->stream_ids);
    budget_free(a->budget);
    pthread_mutex_destroy(&a->finder_lock);
    loop_call_release(&a->stop);
    pthread_rwlock_destroy(&a->lock);
    mem_free(a);
}
