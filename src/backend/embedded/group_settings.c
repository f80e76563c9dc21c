/*
 * Settings of consumer groups (D9-14): rows of the catalog, and a copy in memory that each heartbeat reads. A change is written to the catalog first, so
 * nobody sees settings that a crash could undo.
 */
#include "backend/embedded/embedded_impl.h"
#include "base/clock.h"
#include "base/limit.h"
#include "base/mem.h"
#include "store/store_users.h"

static struct limit groups_limit = {.name = "groups_with_settings", .max = BACKEND_CONFIGURED_GROUPS_MAX};

struct configured_group {
    struct backend_group_settings settings;
    struct str name; /* behind the struct */
};

static int compare_group(const void *key, const void *row) {
    return str_compare(*(const struct str *)key, ((const struct configured_group *)row)->name);
}

static struct configured_group *group_new(struct str name, struct backend_group_settings settings) {
    struct configured_group *g = mem_take(sizeof *g + (size_t)name.len);
    if (!g)
        return NULL;
    char *text = (char *)(g + 1);
    memcpy(text, name.ptr, (size_t)name.len);
    *g = (struct configured_group){settings, {text, name.len}};
    return g;
}

static bool are_equal(struct backend_group_settings a, struct backend_group_settings b) {
    return a.session_ms == b.session_ms && a.heartbeat_ms == b.heartbeat_ms;
}

void configured_groups_init(struct configured_groups *c) {
    pthread_mutex_init(&c->changes, NULL);
    pthread_mutex_init(&c->lock, NULL);
}

void configured_groups_release(struct configured_groups *c) {
    for (size_t i = 0; i < c->rows.count; i++)
        mem_free(c->rows.rows[i]);
    sorted_release(&c->rows);
    pthread_mutex_destroy(&c->lock);
    pthread_mutex_destroy(&c->changes);
}

void configured_groups_write_limit(struct configured_groups *c, FILE *to) {
    pthread_mutex_lock(&c->lock);
    const size_t count = c->rows.count;
    pthread_mutex_unlock(&c->lock);

    limit_write(&groups_limit, (int64_t)count, to);
}

/* A new row, and room for it. */
static enum status row_prepare(struct configured_groups *c, struct str name,
                               struct backend_group_settings settings, struct configured_group **out) {
    pthread_mutex_lock(&c->lock);
    enum status st = sorted_reserve(&c->rows, 1);
    pthread_mutex_unlock(&c->lock);
    *out = st ? NULL : group_new(name, settings);
    return *out ? ST_OK : ST_NO_MEMORY;
}

static enum status load_one(void *user, const struct store_group_settings *from) {
    struct configured_groups *c = user;
    struct configured_group *row;
    if (from->group.len < 1)
        return ST_CORRUPT;
    enum status st = row_prepare(c, from->group,
                                 (struct backend_group_settings){from->session_ms, from->heartbeat_ms}, &row);
    if (!st)
        sorted_put(&c->rows, sorted_place(&c->rows, compare_group, &row->name), row);
    return st;
}

enum status configured_groups_load(struct configured_groups *c, struct store *s) {
    return store_each_group_settings(s, load_one, c);
}

struct backend_group_settings embedded_group_settings(struct backend *backend, struct str group) {
    struct configured_groups *c = &embedded_of(backend)->configured_groups;
    pthread_mutex_lock(&c->lock);
    const struct configured_group *g = sorted_find(&c->rows, compare_group, &group);
    struct backend_group_settings settings = g ? g->settings : (struct backend_group_settings){0};
    pthread_mutex_unlock(&c->lock);
    return settings;
}

enum status embedded_configured_groups(struct backend *b, struct arena *a, struct str **out,
                                       int32_t *count_out) {
    struct configured_groups *c = &embedded_of(b)->configured_groups;
    pthread_mutex_lock(&c->lock);
    const size_t count = c->rows.count;
    struct str *names = arena_take_array(a, struct str, count);
    for (size_t i = 0; names && i < count; i++) {
        names[i] = arena_text(a, ((const struct configured_group *)c->rows.rows[i])->name);
        if (names[i].len < 0)
            names = NULL;
    }
    pthread_mutex_unlock(&c->lock);
    if (!names)
        return ST_NO_MEMORY;

    *out = names;
    *count_out = (int32_t)count;
    return ST_OK;
}

/* Change the copy in memory. new_row: for a group without settings until now; taken over. */
static void rows_change(struct configured_groups *c, const struct backend_group_change *change,
                        struct configured_group *new_row) {
    struct configured_group *removed = NULL;
    pthread_mutex_lock(&c->lock);
    size_t place = sorted_place(&c->rows, compare_group, &change->group);
    if (new_row) {
        sorted_put(&c->rows, place, new_row);
    } else if (are_equal(change->settings, (struct backend_group_settings){0})) {
        removed = c->rows.rows[place];
        sorted_take(&c->rows, place, 1);
    } else {
        ((struct configured_group *)c->rows.rows[place])->settings = change->settings;
    }
    pthread_mutex_unlock(&c->lock);
    mem_free(removed);
}

/* With `changes` locked. */
static enum status change_one(struct embedded *b, const struct backend_group_change *change) {
    struct configured_groups *c = &b->configured_groups;
    struct configured_group *new_row = NULL;
    const struct backend_group_settings to = change->settings;
    struct backend_group_settings now = embedded_group_settings(&b->base, change->group);
    if (!are_equal(now, change->before))
        return ST_AGAIN;
    if (are_equal(now, to))
        return ST_OK;
    enum status st = ST_OK;
    if (are_equal(now, (struct backend_group_settings){0}))
        st = limit_is_exceeded(&groups_limit, (int64_t)c->rows.count + 1, LSTR("group", change->group))
                 ? ST_POLICY
                 : row_prepare(c, change->group, to, &new_row);
    if (!st)
        st = store_group_settings_set(
            b->store, &(struct store_group_settings){change->group, to.session_ms, to.heartbeat_ms});
    if (st) {
        mem_free(new_row);
        return st;
    }
    rows_change(c, change, new_row);
    log_line(LOG_INFO, "store", "group settings changed", LSTR("group", change->group),
             LINT("session_ms", to.session_ms), LINT("heartbeat_ms", to.heartbeat_ms));
    return ST_OK;
}

void configured_groups_change(struct embedded *b, void *user) {
    struct backend_configure_groups *call = user;
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_group_change *change = &call->parts[i];
        if (change->status)
            continue;
        pthread_mutex_lock(&b->configured_groups.changes);
        change->status = clock_ms() >= call->deadline_ms ? ST_TIMED_OUT : change_one(b, change);
        pthread_mutex_unlock(&b->configured_groups.changes);
    }
}

void embedded_configure_groups(struct backend *b, struct backend_configure_groups *call) {
    job_start(WORK_ADMIN, b, call, configured_groups_change);
}
