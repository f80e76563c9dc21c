/*
 * The names of users that were deleted or renamed. Their ACLs stay, and their certificates may still be valid.
 * So such a name never counts as a principal without a user (D13-28).
 */
#include "base/mem.h"
#include "users/users_impl.h"

struct former_name {
    struct str name; /* first, for compare_str */
    char text[];
};

static bool is_full(const struct users *u) {
    return (int64_t)u->former_names.count >= limit_max(&former_names_limit);
}

static void warn_if_full(const struct users *u) {
    if (is_full(u))
        log_line(LOG_WARN, "users",
                 "too many users were deleted or renamed, so principals of mTLS and OAuth need a user",
                 LTEXT("limit", former_names_limit.name), LINT("max", limit_max(&former_names_limit)));
}

static bool is_former(const struct users *u, struct str name) {
    return (is_full(u) && username_is_valid(name)) || sorted_find(&u->former_names, compare_str, &name);
}

static enum status name_put(void *users, struct str name) {
    struct users *u = users;
    struct former_name *row = mem_take(sizeof *row + (size_t)name.len);
    if (!row)
        return ST_NO_MEMORY;
    row->name = (struct str){memcpy(row->text, name.ptr, (size_t)name.len), name.len};

    pthread_rwlock_wrlock(&u->lock);
    const enum status st = sorted_reserve(&u->former_names, 1);
    if (!st)
        sorted_put(&u->former_names, sorted_place(&u->former_names, compare_str, &name), row);
    pthread_rwlock_unlock(&u->lock);

    if (st)
        mem_free(row);
    return st;
}

enum status former_names_load(struct users *u) {
    assert(u->former_names.count == 0);
    const enum status st = store_each_former_user(u->store, name_put, u);

    warn_if_full(u);
    return st;
}

enum status former_names_add(struct users *u, struct str name) {
    assert(user_by_name(u, name));
    if (is_former(u, name))
        return ST_OK;

    enum status st = store_former_user_add(u->store, name);
    if (!st)
        st = name_put(u, name);

    warn_if_full(u);
    return st;
}

void former_names_release(struct users *u) {
    for (size_t i = 0; i < u->former_names.count; i++)
        mem_free(u->former_names.rows[i]);
    sorted_release(&u->former_names);
}

bool name_is_unclaimed(const struct users *u, struct str name) {
    return !user_by_name(u, name) && !is_former(u, name);
}

bool users_never_had(struct users *u, struct str name) {
    pthread_rwlock_rdlock(&u->lock);
    const bool is_unclaimed = name_is_unclaimed(u, name);
    pthread_rwlock_unlock(&u->lock);
    return is_unclaimed;
}
