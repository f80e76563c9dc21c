/*
 * DeleteAcls, v1-v3, on the embedded log: removes stored ACLs, and the Iggy permissions that DescribeAcls
 * shows as ACLs (access/acls.h). As on Kafka, each filter sees the state before the request. D13-41.
 *
 *   delete_acls_handle -> backend_topics -> [work pool] delete_run -> delete_reply
 */
#include "base/clock.h"
#include "kafka/admin.h"
#include "kafka/handlers/user_admin.h"
#include "kafka/logins/acl_list.h"

#define WAIT_MS 30000

struct deletion {
    struct acl filter;
    struct acl_list gone;
    struct delete_acls_res_filter *out;
};

struct deleting_acls {
    struct user_admin admin;
    struct deletion *deletions; /* one for each valid filter */
    int32_t count;
    struct delete_acls_res out;
};

static enum status check_deadline(const struct deleting_acls *d) {
    return clock_ms() < admin_deadline_ms(d->admin.request, WAIT_MS) ? ST_OK : ST_TIMED_OUT;
}

/* ---- stored ACLs ---- */

static enum status delete_stored(struct deleting_acls *d) {
    struct users *users = access_users(d->admin.access);
    struct acl_list all = {.arena = &d->admin.request->arena};

    for (struct deletion *x = d->deletions; x < d->deletions + d->count; x++) {
        enum status st = check_deadline(d);
        if (!st)
            st = users_each_acl(users, &x->filter, acl_list_add, &x->gone);
        if (st)
            return st;
        all.room += x->gone.count;
    }

    all.items = arena_take_array(all.arena, struct acl, all.room);
    if (!all.items)
        return ST_NO_MEMORY;
    for (const struct deletion *x = d->deletions; x < d->deletions + d->count; x++)
        for (int32_t i = 0; i < x->gone.count; i++)
            all.items[all.count++] = x->gone.items[i];
    acl_list_sort(&all);

    enum status st = users_remove_acls(users, all.items, (size_t)all.count);
    if (!st)
        acl_list_log(&all, "ACL removed", d->admin.request->user->name);
    return st;
}

/* ---- Iggy permissions ---- */

/* All filters for one user. */
struct revoking {
    struct deleting_acls *all;
    struct str user;
    struct acl_list gone;
    struct acl_list kept; /* operations that no filter selects, and that Iggy cannot allow alone */
    enum status status;
};

/* An Iggy permission is shown as single operations, so ALL selects each of them. */
static uint32_t selected_by(struct acl filter, struct str user, const struct acl_entry *e) {
    if (filter.principal.len >= 0 && !str_equal(acl_user(filter.principal), user))
        return 0;
    if (filter.operation == ACL_ALL)
        filter.operation = ACL_ANY;
    return acl_selected(&filter, e);
}

/* lost: the operations on a resource that the user's Iggy permissions no longer allow. */
static enum status note_loss(struct revoking *v, const struct acl_entry *lost) {
    uint32_t kept = lost->operations;
    for (struct deletion *x = v->all->deletions; x < v->all->deletions + v->all->count; x++) {
        uint32_t selected = selected_by(x->filter, v->user, lost);
        kept &= ~selected;
        if (acl_list_add_entry(&x->gone, v->user, lost, selected))
            return ST_NO_MEMORY;
    }

    enum status st = acl_list_add_entry(&v->gone, v->user, lost, lost->operations & ~kept);
    if (st || lost->resource != ACL_TOPIC)
        return st;

    /* In Iggy's permissions, Alter and Describe include the settings. */
    if (kept & OPERATION(ALTER))
        kept |= OPERATION(ALTER_CONFIGS);
    if (kept & OPERATION(DESCRIBE))
        kept |= OPERATION(DESCRIBE_CONFIGS);
    return acl_list_add_entry(&v->kept, v->user, lost, kept);
}

static bool revoke(void *arg, struct arena *a, struct iggy_permissions *p) {
    struct revoking *v = arg;
    const struct acl_topics *topics = &v->all->admin.topics;
    struct acl_entry *before = NULL, *after = NULL;
    int32_t count = 0;
    bool changed = false;

    v->status = acls_of(p, topics, a, &before, &count);
    for (int32_t i = 0; !v->status && i < count; i++) {
        struct acl_entry selected = {.resource = before[i].resource, .name = before[i].name};
        for (int32_t k = 0; before[i].operations && k < v->all->count; k++)
            selected.operations |= selected_by(v->all->deletions[k].filter, v->user, &before[i]);
        changed |= selected.operations && acl_revoke(p, topics, &selected);
    }
    if (!changed)
        return false;

    v->status = acls_of(p, topics, a, &after, &count); /* the same resources in the same order */
    for (int32_t i = 0; !v->status && i < count; i++) {
        before[i].operations &= ~after[i].operations;
        if (before[i].operations && before[i].resource != ACL_GROUP)
            v->status = note_loss(v, &before[i]);
    }
    return !v->status;
}

static enum status delete_of_user(struct deleting_acls *d, const struct iggy_user *user) {
    struct request *r = d->admin.request;
    struct revoking v = {.all = d, .user = user->username, .gone.arena = &r->arena, .kept.arena = &r->arena};

    enum status st = check_deadline(d);
    if (!st)
        st = access_change_permissions(d->admin.access, user->id, revoke, &v);
    if (st == ST_NOT_FOUND || st == ST_DENIED)
        return ST_OK; /* the user was deleted just now, or is root */
    if (st || v.status)
        return st ? st : v.status;
    acl_list_log(&v.gone, "ACL removed", r->user->name);

    st = users_add_acls(access_users(d->admin.access), v.kept.items, (size_t)v.kept.count);
    if (!st)
        acl_list_log(&v.kept, "ACL created for the rest of an Iggy permission", r->user->name);
    return st;
}

/* ---- the request ---- */

static enum status filters_take(struct deleting_acls *d) {
    struct arena *arena = &d->admin.request->arena;
    const struct delete_acls_req *in = delete_acls_in(d->admin.request);
    d->deletions = arena_take_array(arena, struct deletion, in->filters_count);
    if (!d->deletions)
        return ST_NO_MEMORY;

    for (int32_t i = 0; i < in->filters_count; i++) {
        const struct deletion x = {
            ACL_FILTER_OF(&in->filters[i]), {.arena = arena}, &d->out.filter_results[i]};
        const char *problem = acl_filter_problem(&x.filter);
        if (problem)
            *x.out = (struct delete_acls_res_filter){.error_code = KERR_INVALID_REQUEST,
                                                     .error_message = str_of(problem)};
        else
            d->deletions[d->count++] = x;
    }
    return ST_OK;
}

static enum status delete_fill(struct deletion *x) {
    acl_list_sort(&x->gone);
    x->out->matching_acls = arena_take_array(x->gone.arena, struct delete_acls_res_acl, x->gone.count);
    if (!x->out->matching_acls)
        return ST_NO_MEMORY;

    x->out->matching_acls_count = x->gone.count;
    for (int32_t i = 0; i < x->gone.count; i++) {
        const struct acl *acl = &x->gone.items[i];
        x->out->matching_acls[i] = (struct delete_acls_res_acl){.error_message = STR_NULL,
                                                                .resource_type = acl->resource,
                                                                .resource_name = acl->name,
                                                                .pattern_type = acl->pattern,
                                                                .principal = acl->principal,
                                                                .host = acl->host,
                                                                .operation = acl->operation,
                                                                .permission_type = acl->permission};
    }
    return ST_OK;
}

static void delete_run(struct user_admin *u) {
    struct deleting_acls *d = container_of(u, struct deleting_acls, admin);
    struct iggy_get_users_res users = {0};
    u->status = filters_take(d);
    if (!u->status)
        u->status = access_list_users(u->access, &u->request->arena, &users);

    if (!u->status)
        u->status = delete_stored(d);
    for (uint32_t i = 0; !u->status && i < users.users_count; i++)
        u->status = delete_of_user(d, &users.users[i]);

    for (int32_t i = 0; !u->status && i < d->count; i++)
        u->status = delete_fill(&d->deletions[i]);
}

static void delete_reply(struct user_admin *u) {
    struct deleting_acls *d = container_of(u, struct deleting_acls, admin);
    for (int32_t i = 0; u->status && i < d->out.filter_results_count; i++) {
        struct delete_acls_res_filter *result = &d->out.filter_results[i];
        result->error_code = user_admin_error(u->status, &result->error_message);
    }
    delete_acls_reply(u->request, &d->out);
}

void delete_acls_handle(struct request *r) {
    int16_t refusal = request_refusal(r, STR_NULL);
    int32_t count = delete_acls_in(r)->filters_count;
    struct deleting_acls *d = request_array(r, struct deleting_acls, 1);
    struct delete_acls_res_filter *results = request_array(r, struct delete_acls_res_filter, count);
    if (!results)
        return;
    for (int32_t i = 0; i < count; i++)
        results[i] =
            (struct delete_acls_res_filter){.error_code = refusal, .error_message = refusal_text(refusal)};
    d->out.filter_results = results;
    d->out.filter_results_count = count;
    if (refusal) {
        delete_acls_reply(r, &d->out);
        return;
    }
    d->admin.run = delete_run;
    d->admin.reply = delete_reply;
    user_admin_start_with_topics(r, &d->admin);
}
