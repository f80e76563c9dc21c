/*
 * Up to release 0.8.0, Read on a topic opened each group that no ACL named. A catalog of that time is converted
 * once: each user who had this access gets one ACL for ACL_UNNAMED_GROUPS, with which decision.c applies the
 * same rule. Kafka's ACLs cannot say that: one for "*" would also open the named groups, and a denial of a
 * prefix would override the user's own ACLs below it.
 */
#include "base/logging.h"
#include "base/mem.h"
#include "base/search.h"
#include "users/users_impl.h"

#define CONVERTED_KEY   "users.groups_need_acls" /* follows SALT_SECRET_KEY in the catalog */
#define PRINCIPAL_BYTES (sizeof "User:" + IGGY_USERNAME_BYTES_MAX)

struct readers {
    const struct users *users;
    bool has_all;  /* an ACL is for User:* */
    bool *has_acl; /* owned; in the order of users->by_id */
};

/* Hosts and denials need no attention here, because each decision still applies them. */
static enum status note_reader(void *readers, const struct acl *acl) {
    struct readers *r = readers;
    const struct str name = acl_user(acl->principal);
    if (name.len < 0 || (acl->operation != ACL_READ && acl->operation != ACL_ALL))
        return ST_OK;

    const struct user *user = user_by_name(r->users, name);
    r->has_all |= str_equal(name, STR("*"));
    if (user)
        r->has_acl[sorted_place(&r->users->by_id, compare_u32, &user->row.id)] = true;
    return ST_OK;
}

static enum status collect_opening(struct bindings *batch, const struct user *user) {
    char principal[PRINCIPAL_BYTES];
    (void)snprintf(principal, sizeof principal, "User:%s", user->row.name.ptr);

    return bindings_collect(batch, &(struct acl){ACL_GROUP, ACL_LITERAL, ACL_ALL, ACL_ALLOW,
                                                 STR(ACL_UNNAMED_GROUPS), str_of(principal), STR("*")});
}

/* A principal without a user has always needed an ACL for its group, and root needs none. */
static enum status collect_openings(const struct users *u, struct bindings *batch) {
    const struct acl grants = {ACL_TOPIC, ACL_ANY_PATTERN, ACL_ANY, ACL_ALLOW, STR_NULL, STR_NULL, STR_NULL};
    struct readers r = {.users = u, .has_acl = mem_take_zeroed(u->by_id.count + 1, sizeof *r.has_acl)};
    enum status st = r.has_acl ? bindings_each(&u->bindings, &grants, note_reader, &r) : ST_NO_MEMORY;

    for (size_t i = 0; !st && i < u->by_id.count; i++) {
        const struct user *user = u->by_id.rows[i];
        if (user->row.id != USERS_ROOT_ID && (r.has_all || r.has_acl[i]))
            st = collect_opening(batch, user);
    }

    mem_free(r.has_acl);
    return st;
}

static enum status copy_acl(void *next, const struct acl *acl) {
    struct acl **at = next;
    *(*at)++ = *acl;
    return ST_OK;
}

/* ACLS_MAX does not apply, because no user may lose access. So there can be up to USERS_MAX more. */
static enum status store_openings(struct users *u, struct bindings *batch) {
    const struct acl all = {ACL_ANY_RESOURCE, ACL_ANY_PATTERN, ACL_ANY, ACL_ANY_PERMISSION,
                            STR_NULL,         STR_NULL,        STR_NULL};
    bindings_prepare(&u->bindings, batch);
    const size_t count = batch->by_name.count;
    struct acl *acls = mem_take_zeroed(count + 1, sizeof *acls), *next = acls;

    enum status st = acls ? bindings_each(batch, &all, copy_acl, (void *)&next) : ST_NO_MEMORY;
    assert(st || next == acls + count);
    if (!st)
        st = bindings_reserve(&u->bindings, batch);
    if (!st)
        st = store_acls_add_marked(u->store, acls, count, CONVERTED_KEY);
    if (!st)
        bindings_merge(&u->bindings, batch);

    for (size_t i = 0; !st && i < count; i++)
        log_line(LOG_INFO, "users",
                 "groups now need ACLs, so this user got one that keeps the present access",
                 LSTR("principal", acls[i].principal), LTEXT("group", ACL_UNNAMED_GROUPS),
                 LTEXT("help", "docs/reference/ACCESS.md#consumer-groups"));
    mem_free(acls);
    return st;
}

enum status unnamed_groups_convert(struct users *u) {
    struct bindings batch = {0};
    char *converted = NULL, *salt_secret = NULL;
    enum status st = store_value_get(u->store, CONVERTED_KEY, &converted);
    if (!st)
        st = store_value_get(u->store, SALT_SECRET_KEY, &salt_secret);

    /* Each release with ACLs has stored a salt secret. Without both, a repair has lost them: open nothing. */
    if (!st && !converted && salt_secret)
        st = collect_openings(u, &batch);
    if (!st && !converted)
        st = store_openings(u, &batch);

    bindings_release(&batch);
    mem_free(converted);
    mem_free(salt_secret);
    return st;
}
