/* Finds and removes the root user's WELL_KNOWN_PASSWORD. Its hash and keys can be of different passwords. */
#include "iggy/errors.h"
#include "users/users_impl.h"

void well_known_follow(struct users *u, const struct user *root) {
    assert(root->row.id == USERS_ROOT_ID);
    struct password_secrets secrets;
    user_secrets(root, &secrets);

    /* After an error, the keys count as known. */
    u->root_has_known_keys = password_secrets_drop_keys(&secrets, STR(WELL_KNOWN_PASSWORD)) != ST_NOT_FOUND;
    explicit_bzero(&secrets, sizeof secrets);
}

bool users_root_has_known_keys(const struct users *u) {
    return u->root_has_known_keys;
}

/* rest_out: root's secrets without the well-known ones; the caller erases it. At the start, no lock is needed. */
static enum status root_without_well_known(struct users *u, struct password_secrets *rest_out) {
    const struct user *root = user_by_id(u, USERS_ROOT_ID);
    user_secrets(root, rest_out);

    const enum status st = password_secrets_drop(rest_out, STR(WELL_KNOWN_PASSWORD));
    if (!st)
        well_known_follow(u, root);
    return st;
}

enum status users_root_find_well_known(struct users *u) {
    struct password_secrets rest;
    const enum status st = root_without_well_known(u, &rest);

    explicit_bzero(&rest, sizeof rest);
    return st;
}

enum status users_root_drop_well_known(struct users *u, struct str replacement) {
    assert(password_is_valid(replacement));
    struct password_secrets before, after;
    user_secrets(user_by_id(u, USERS_ROOT_ID), &before);

    enum status st = root_without_well_known(u, &after);
    if (!st && password_secrets_are_empty(&after))
        st = password_secrets_make(replacement, &after);

    const uint32_t code = st ? 0 : password_replace(u, USERS_ROOT_ID, &before, &after);
    if (code)
        st = code == IGGY_ERR_TRANSIENT_NOT_ACCEPTED ? ST_NO_MEMORY : ST_IO;

    explicit_bzero(&before, sizeof before);
    explicit_bzero(&after, sizeof after);
    return st;
}
