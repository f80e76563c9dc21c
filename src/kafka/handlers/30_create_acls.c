/*
 * CreateAcls, v1-v3, on the embedded log: stores the valid ACLs of the request, all or none. D13-41.
 *
 *   create_acls_handle -> [work pool] create_run -> create_reply
 */
#include "base/logging.h"
#include "kafka/admin.h"
#include "kafka/handlers/user_admin.h"
#include "kafka/logins/acl_list.h"

struct creating {
    struct user_admin admin;
    struct create_acls_res out;
};

static void create_run(struct user_admin *u) {
    struct creating *c = container_of(u, struct creating, admin);
    const struct create_acls_req *in = create_acls_in(u->request);
    struct acl_list valid = {.arena = &u->request->arena};

    for (int32_t i = 0; !u->status && i < in->creations_count; i++) {
        const struct create_acls_req_creation *from = &in->creations[i];
        const struct acl acl = {.resource = from->resource_type,
                                .name = from->resource_name,
                                .pattern = from->resource_pattern_type,
                                .principal = from->principal,
                                .host = from->host,
                                .operation = from->operation,
                                .permission = from->permission_type};
        const char *problem = acl_problem(&acl);
        if (problem) {
            c->out.results[i] = (struct create_acls_res_result){KERR_INVALID_REQUEST, str_of(problem)};
            continue;
        }

        if (acl_matches_no_client(&acl))
            log_line_limited(LOG_WARN, "kafka",
                             "an ACL matches no client: it needs User:NAME, and an IP address or *",
                             LSTR("principal", acl.principal), LSTR("host", acl.host));
        u->status = acl_list_add(&valid, &acl);
    }

    acl_list_sort(&valid);
    if (!u->status)
        u->status = users_add_acls(access_users(u->access), valid.items, (size_t)valid.count);
    if (!u->status)
        acl_list_log(&valid, "ACL created", u->request->user->name);
}

static void create_reply(struct user_admin *u) {
    struct creating *c = container_of(u, struct creating, admin);
    struct create_acls_res_result result;
    result.error_code = user_admin_error(u->status, &result.error_message);
    u->request->failure.cause =
        u->status && result.error_message.len <= 0 ? str_of(status_text(u->status)) : STR_NULL;

    for (int32_t i = 0; i < c->out.results_count; i++)
        if (!c->out.results[i].error_code)
            c->out.results[i] = result;
    create_acls_reply(u->request, &c->out);
}

void create_acls_handle(struct request *r) {
    int16_t refusal = request_refusal(r, STR_NULL);
    int32_t count = create_acls_in(r)->creations_count;
    struct creating *c = request_array(r, struct creating, 1);
    struct create_acls_res_result *results = request_array(r, struct create_acls_res_result, count);
    if (!results)
        return;
    for (int32_t i = 0; i < count; i++)
        results[i] = (struct create_acls_res_result){refusal, refusal_text(refusal)};
    c->out.results = results;
    c->out.results_count = count;
    if (refusal) {
        create_acls_reply(r, &c->out);
        return;
    }
    c->admin.run = create_run;
    c->admin.reply = create_reply;
    admin_allow_listing(r);
    user_admin_start(r, &c->admin);
}
