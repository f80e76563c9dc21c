/* The ACLs of users.h: keeps the catalog and the index in step, under the locks of users_impl.h. */
#include "users/decision.h"
#include "users/users_impl.h"

static enum status load_acl(void *batch, const struct acl *acl) {
    return acl_problem(acl) ? ST_CORRUPT : bindings_collect(batch, acl);
}

enum status users_load_acls(struct users *u) {
    struct bindings batch = {0};
    enum status st = store_each_acl(u->store, load_acl, &batch);

    bindings_prepare(&u->bindings, &batch);
    if (!st)
        st = bindings_reserve(&u->bindings, &batch);
    if (!st)
        bindings_merge(&u->bindings, &batch);

    bindings_release(&batch);
    return st;
}

/* With `changes` held. batch: the new ones of the ACLs. */
static enum status batch_add(struct users *u, struct bindings *batch, const struct acl *acls, size_t count) {
    const size_t added = batch->by_name.count;
    if (limit_is_exceeded(&acls_limit, (int64_t)(u->bindings.by_name.count + added), LINT("acls", added)))
        return ST_OUT_OF_RANGE;

    pthread_rwlock_wrlock(&u->lock);
    enum status st = bindings_reserve(&u->bindings, batch);
    pthread_rwlock_unlock(&u->lock);
    if (!st)
        st = store_acls_add(u->store, acls, count);
    if (st)
        return st;

    pthread_rwlock_wrlock(&u->lock);
    bindings_merge(&u->bindings, batch);
    pthread_rwlock_unlock(&u->lock);
    return ST_OK;
}

enum status users_add_acls(struct users *u, const struct acl *acls, size_t count) {
    struct bindings batch = {0};
    enum status st = count > ACLS_MAX ? ST_OUT_OF_RANGE : ST_OK;
    for (size_t i = 0; !st && i < count; i++)
        st = bindings_collect(&batch, &acls[i]);

    pthread_mutex_lock(&u->changes);
    bindings_prepare(&u->bindings, &batch);
    if (!st && batch.by_name.count > 0)
        st = batch_add(u, &batch, acls, count);
    pthread_mutex_unlock(&u->changes);

    bindings_release(&batch);
    return st;
}

enum status users_remove_acls(struct users *u, const struct acl *acls, size_t count) {
    if (count == 0)
        return ST_OK;

    pthread_mutex_lock(&u->changes);
    enum status st = store_acls_remove(u->store, acls, count);
    for (size_t i = 0; !st && i < count; i++)
        bindings_mark(&u->bindings, &acls[i]);

    pthread_rwlock_wrlock(&u->lock);
    bindings_sweep(&u->bindings);
    pthread_rwlock_unlock(&u->lock);
    pthread_mutex_unlock(&u->changes);
    return st;
}

/* A long list must not hold `lock`: a waiting writer would stop the event loops. */
enum status users_each_acl(struct users *u, const struct acl *filter, acl_fn *fn, void *arg) {
    pthread_mutex_lock(&u->changes);
    enum status st = bindings_each(&u->bindings, filter, fn, arg);
    pthread_mutex_unlock(&u->changes);
    return st;
}

static struct str topic_name(void *store, uint32_t stream_id, uint32_t topic_id,
                             char room[ACL_TEXT_BYTES_MAX]) {
    struct topic *t = store_topic_by_number(store, stream_id, topic_id);
    if (!t)
        return STR_NULL;

    struct str name = topic_info(t)->name_str;
    ASSERT_ALWAYS(name.len <= ACL_TEXT_BYTES_MAX);
    name.ptr = memcpy(room, name.ptr, (size_t)name.len);
    topic_unref(t);
    return name;
}

enum verdict users_decide(struct users *u, uint32_t user_id, struct acl_host host, const struct question *q) {
    enum verdict verdict = VERDICT_DENIED;
    if (user_id == USERS_ROOT_ID)
        return VERDICT_ALLOWED;

    pthread_rwlock_rdlock(&u->lock);
    const struct user *user = user_by_id(u, user_id);
    if (user && user->row.active) {
        const struct decision_facts facts = {.bindings = &u->bindings,
                                             .client = {user->row.name, host},
                                             .permissions = user->permissions,
                                             .topic_name = topic_name,
                                             .topics = u->store};
        verdict = decision_of(&facts, q);
    }
    pthread_rwlock_unlock(&u->lock);
    return verdict;
}

enum verdict users_decide_principal(struct users *u, struct str name, struct acl_host host,
                                    const struct question *q) {
    const struct decision_facts facts = {.bindings = &u->bindings, .client = {name, host}};

    pthread_rwlock_rdlock(&u->lock);
    const enum verdict verdict = name_is_unclaimed(u, name) ? decision_of(&facts, q) : VERDICT_DENIED;
    pthread_rwlock_unlock(&u->lock);
    return verdict;
}
