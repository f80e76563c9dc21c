#include "access/users_access.h"

#include "iggy/errors.h"
#include "users/users.h"

static bool users_recall(void *users, struct access_login *l) {
    return !l->by_token && users_login_recent(users, l->name, l->password, &l->user.id);
}

static enum status users_check(void *users, struct access_login *l) {
    l->code = l->by_token ? users_login_token(users, l->password, &l->user.id)
                          : users_login(users, l->name, l->password, &l->user.id);
    if (l->code == IGGY_ERR_TRANSIENT_NOT_ACCEPTED)
        return ST_NO_MEMORY;
    return l->code ? ST_LOGIN_REFUSED : ST_OK;
}

static enum status scram_keys_of(void *users, struct str name, int mechanism, struct scram_keys *out,
                                 uint32_t *user_id_out) {
    return users_scram_keys(users, name, mechanism, out, user_id_out);
}

static enum status user_find_active(void *users, struct str name, uint32_t *user_id_out) {
    return users_find_active(users, name, user_id_out) ? ST_OK : ST_NOT_FOUND;
}

static enum status user_may(void *users, const struct access_user *user, enum user_action action,
                            uint32_t stream_id, uint32_t topic_id) {
    return users_may(users, user->id, action, stream_id, topic_id) ? ST_OK : ST_DENIED;
}

static bool has_user(void *users, struct str name) {
    return users_have(users, name);
}

static bool user_is_active(void *users, const struct access_user *user) {
    return users_is_active(users, user->id);
}

static enum status user_find(void *users, const struct iggy_identifier *id, struct arena *a,
                             struct iggy_user_details *out) {
    return users_find(users, id, a, out);
}

const struct access_source users_access = {.recall = users_recall,
                                           .scram_keys = scram_keys_of,
                                           .find_active = user_find_active,
                                           .check = users_check,
                                           .may = user_may,
                                           .has_user = has_user,
                                           .is_active = user_is_active,
                                           .find = user_find};
