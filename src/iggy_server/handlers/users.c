/*
 * Users and access tokens; the rules are in users/. Users may read and change themselves, others need a permission.
 * As on Iggy's own server, get_user and change_password report a missing user before they check the permission.
 */
#include "iggy/tlv.h"
#include "iggy_server/describe.h"
#include "iggy_server/handlers/resources.h"
#include "iggy_server/options.h"
#include "iggy_server/pages.h"

/* A secret in the received body, which stays in memory until the response was written. */
static void wipe(struct str secret) {
    if (secret.len > 0)
        explicit_bzero((void *)(uintptr_t)secret.ptr, (size_t)secret.len);
}

/* 0; 20: no such user. */
static uint32_t user_find(struct command *cmd, const struct iggy_identifier *id,
                          struct iggy_user_details *out) {
    enum status st = users_find(cmd->server->users, id, &cmd->arena, out);
    return st == ST_NOT_FOUND ? IGGY_ERR_RESOURCE_NOT_FOUND : code_of_status(st);
}

/* Whether the client may change this user. 0; 20, 41. */
static uint32_t may_change(struct command *cmd, const struct iggy_identifier *id) {
    struct iggy_user_details user;
    uint32_t code = command_allowed(cmd, ACTION_MANAGE_USERS, 0);
    return code ? code : user_find(cmd, id, &user);
}

/* ---- reading ---- */

/* None are stored for the root user, who has all. */
static void show_all_permissions(struct iggy_user_details *root) {
    root->has_permissions = true;
    root->permissions = (struct iggy_permissions){.manage_servers = true,
                                                  .read_servers = true,
                                                  .manage_users = true,
                                                  .read_users = true,
                                                  .manage_streams = true,
                                                  .read_streams = true,
                                                  .manage_topics = true,
                                                  .read_topics = true,
                                                  .poll_messages = true,
                                                  .send_messages = true};
}

void command_get_user(struct command *cmd) {
    struct iggy_get_user_res answer = {.found = true};
    uint32_t code = user_find(cmd, &get_user_in(cmd)->user, &answer.details);
    if (code == IGGY_ERR_RESOURCE_NOT_FOUND) {
        command_not_found(cmd);
        return;
    }
    if (!code && answer.details.user.id != cmd->user_id)
        code = command_allowed(cmd, ACTION_READ_USERS, 0);
    if (!code && answer.details.user.id == USERS_ROOT_ID)
        show_all_permissions(&answer.details);
    command_answer(cmd, code, &answer);
}

static bool user_entry(struct command *, const void *item, struct page_entry *out) {
    const struct iggy_user *u = item;
    *out = (struct page_entry){.id = u->id, .created_us = u->created_at_us, .name = u->username};
    return true;
}

void command_get_users(struct command *cmd) {
    struct iggy_get_users_res answer = {.users = NULL};
    uint32_t code = command_allowed(cmd, ACTION_READ_USERS, 0);
    if (!code)
        code = code_of_status(users_list(cmd->server->users, &cmd->arena, &answer));
    if (!code)
        code = page_choose(cmd, &get_users_in(cmd)->page,
                           &(struct page_list){answer.users, sizeof *answer.users, user_entry, true},
                           &answer.users_count, &answer.next);
    command_answer(cmd, code, &answer);
}

/* ---- changing ---- */

/* No option can be set with create_user or with update_user of 0.11: these requests have fields for the name and the status. */
static uint32_t refuse_options(struct bytes options) {
    struct tlv_entry e;
    enum status st = tlv_check_options(options);
    if (st)
        return st == ST_TOO_BIG ? IGGY_ERR_OPTIONS_BLOCK_TOO_LARGE : IGGY_ERR_INVALID_COMMAND;
    if (options.len <= 0)
        return 0;
    return tlv_find(options, STR("username"), &e) || tlv_find(options, STR("status"), &e)
               ? IGGY_ERR_INVALID_OPTION_VALUE
               : IGGY_ERR_UNSUPPORTED_OPTION_KEY;
}

void command_create_user(struct command *cmd) {
    const struct iggy_create_user_req *in = create_user_in(cmd);
    struct iggy_user_details answer = {.has_permissions = false};
    uint32_t id, code = command_allowed(cmd, ACTION_MANAGE_USERS, 0);
    if (!code)
        code = refuse_options(in->options);
    if (!code)
        code = users_create(cmd->server->users, in, &id);
    wipe(in->password);
    if (!code) {
        struct iggy_identifier by_id = iggy_by_id(id);
        code = code_of_status(users_find(cmd->server->users, &by_id, &cmd->arena, &answer));
    }
    command_answer(cmd, code, &answer);
}

void command_delete_user(struct command *cmd) {
    const struct iggy_identifier *id = &delete_user_in(cmd)->user;
    uint32_t code = may_change(cmd, id);
    command_answer(cmd, code ? code : users_delete(cmd->server->users, id), NULL);
}

void command_update_user(struct command *cmd) {
    const struct iggy_update_user_req *in = update_user_in(cmd);
    uint32_t code = refuse_options(in->options);
    if (!code)
        code = may_change(cmd, &in->user);
    if (!code && in->has_status && in->status == 0) /* users_update would not change the status */
        code = IGGY_ERR_INVALID_USER_STATUS;
    if (!code)
        code = users_update(cmd->server->users, &in->user, in->has_username ? in->username : STR_NULL,
                            in->has_status ? in->status : 0);
    command_answer(cmd, code, NULL);
}

void command_update_permissions(struct command *cmd) {
    const struct iggy_update_permissions_req *in = update_permissions_in(cmd);
    uint32_t code = may_change(cmd, &in->user);
    if (!code)
        code = users_set_permissions(cmd->server->users, &in->user,
                                     in->has_permissions ? &in->permissions : NULL);
    command_answer(cmd, code, NULL);
}

void command_change_password(struct command *cmd) {
    const struct iggy_change_password_req *in = change_password_in(cmd);
    struct iggy_user_details user;
    uint32_t code = user_find(cmd, &in->user, &user);
    if (!code && user.user.id != cmd->user_id)
        code = command_allowed(cmd, ACTION_MANAGE_USERS, 0);
    if (!code) {
        struct iggy_identifier by_id = iggy_by_id(user.user.id);
        code = users_change_password(cmd->server->users, &by_id, in->current, in->wanted);
    }
    wipe(in->current);
    wipe(in->wanted);
    command_answer(cmd, code, NULL);
}

/* Needs the same right as AlterUserScramCredentials. The root user's password needs change_password. */
void command_reset_password(struct command *cmd) {
    const struct iggy_reset_password_req *in = reset_password_in(cmd);
    struct iggy_user_details user;
    uint32_t code = command_allowed(cmd, ACTION_MANAGE_USERS, 0);
    if (!code)
        code = user_find(cmd, &in->user, &user);
    if (!code && user.user.id == USERS_ROOT_ID)
        code = IGGY_ERR_CANNOT_MODIFY_ROOT_USER;

    if (!code) {
        const struct iggy_identifier by_id = iggy_by_id(user.user.id);
        code = users_reset_password(cmd->server->users, &by_id, in->wanted);
    }
    wipe(in->wanted);
    command_answer(cmd, code, NULL);
}

/* Options that are not texts are as wrong as an empty one. */
static struct str text_of(const struct tlv_entry *e) {
    return e->value_kind == TLV_STRING ? (struct str){(const char *)e->value.ptr, e->value.len} : STR("");
}

uint32_t user_update_resource(struct command *cmd, const struct iggy_update_resource_req *in) {
    struct tlv_entry e;
    uint8_t status = 0;
    uint32_t code = may_change(cmd, &in->user);
    if (!code)
        code = options_check(in, cmd->version, false);
    if (code)
        return code;
    if (tlv_find(in->options, STR("status"), &e)) {
        status = str_equal(text_of(&e), STR("active"))     ? IGGY_USER_ACTIVE
                 : str_equal(text_of(&e), STR("inactive")) ? IGGY_USER_INACTIVE
                                                           : 0;
        if (status == 0)
            return IGGY_ERR_INVALID_USER_STATUS;
    }
    struct str name = tlv_find(in->options, STR("username"), &e) ? text_of(&e) : STR_NULL;
    return users_update(cmd->server->users, &in->user, name, status);
}

/* ---- the client's own tokens ---- */

void command_get_tokens(struct command *cmd) {
    struct iggy_get_tokens_res answer = {.tokens = NULL};
    uint32_t code = code_of_status(users_tokens(cmd->server->users, cmd->user_id, &cmd->arena, &answer));
    command_answer(cmd, code, &answer);
}

void command_create_token(struct command *cmd) {
    const struct iggy_create_token_req *in = create_token_in(cmd);
    char raw[USERS_TOKEN_BYTES] = "";
    uint32_t code = users_create_token(cmd->server->users, cmd->user_id, in->name, in->expiry_us, raw);
    command_answer(cmd, code, &(struct iggy_create_token_res){.token = str_of(raw)});
    explicit_bzero(raw, sizeof raw);
}

void command_delete_token(struct command *cmd) {
    command_answer(cmd, users_delete_token(cmd->server->users, cmd->user_id, delete_token_in(cmd)->name),
                   NULL);
}
