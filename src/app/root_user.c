#include "app/root_user.h"

#include "access/access.h"
#include "base/address.h"
#include "base/logging.h"

#define HELP               LTEXT("help", "docs/SECURITY.md#passwords")
#define WELL_KNOWN_WARNING "the root user has a well-known password, and other machines can connect"

/* The address of the first listener that other machines can reach. NULL: all are on loopback addresses. */
static const char *public_address(const struct config *c) {
    for (int i = 0; i < c->kafka_count; i++)
        if (!address_is_loopback(c->kafka[i].address))
            return c->kafka[i].address;

    if (config_has_iggy_listener(c) && !address_is_loopback(c->iggy_listen_addr))
        return c->iggy_listen_addr;
    return config_http_is_remote(c) ? c->http_addr : NULL;
}

static bool setting_is_well_known(const struct config *c) {
    const char *password = c->backend == BACKEND_EMBEDDED ? c->root_password : c->iggy_password;
    return password && strcmp(password, WELL_KNOWN_PASSWORD) == 0;
}

void root_user_check_settings(const struct config *c, FILE *to) {
    const char *address = public_address(c);
    if (c->backend == BACKEND_EMBEDDED && address && setting_is_well_known(c))
        fprintf(to, "iggy-gateway-kafka: warning: in a new data folder " WELL_KNOWN_WARNING " to %s\n",
                address);
}

static void warn_of_ignored(const char *setting) {
    log_line(LOG_WARN, "app", "a setting is ignored, because the root user exists with another value",
             LTEXT("setting", setting), HELP);
}

void root_user_warn(const struct config *c, struct users *users) {
    assert(c->backend == BACKEND_EMBEDDED);
    uint32_t id = 0;
    bool name_fits = users_find_active(users, str_of(c->root_username), &id) && id == USERS_ROOT_ID;
    if (c->sources[CONFIG_ROOT_USERNAME] != FROM_DEFAULT && !name_fits)
        warn_of_ignored("IGGY_KAFKA_ROOT_USERNAME");
}

/* Statuses as users_root_drop_well_known. A password that the operator has chosen stays. */
static enum status apply_setting(const struct config *c, struct users *users) {
    const char *setting =
        c->root_password_file ? "IGGY_KAFKA_ROOT_PASSWORD_FILE" : "IGGY_KAFKA_ROOT_PASSWORD";
    const struct str password = str_of(c->root_password);

    const enum status st =
        setting_is_well_known(c) ? ST_NOT_FOUND : users_root_drop_well_known(users, password);
    if (st && st != ST_NOT_FOUND)
        return st;

    if (!st)
        log_line(LOG_INFO, "app", "the root user's well-known password is no longer valid",
                 LTEXT("setting", setting));
    if (users_root_password_check(users, password) == ST_LOGIN_REFUSED)
        warn_of_ignored(setting);
    return st;
}

/* ST_OK also where root has no well-known password. */
static enum status settle_stored(const struct config *c, struct users *users, const char *address) {
    const bool is_named = setting_is_well_known(c);
    enum status st = c->root_password && !users_root_is_new(users) ? apply_setting(c, users) : ST_OK;
    if (st && st != ST_NOT_FOUND)
        return st;
    if (!address || (c->root_password && !is_named))
        return ST_OK;

    st = users_root_find_well_known(users);
    if (!st && is_named)
        log_line(LOG_WARN, "app", WELL_KNOWN_WARNING, LTEXT("address", address), HELP);
    else if (!st)
        log_line(LOG_WARN, "app",
                 "the root user has a well-known password, which only loopback listeners accept",
                 LTEXT("address", address),
                 LTEXT("solution", "set IGGY_KAFKA_ROOT_PASSWORD_FILE, which replaces that password"));
    return st == ST_NOT_FOUND ? ST_OK : st;
}

enum status root_user_protect(const struct config *c, struct users *users, struct access *access) {
    const char *address = public_address(c);

    /* The stub has nothing to protect. */
    const bool refuses = address && c->backend != BACKEND_STUB && !setting_is_well_known(c);
    if (refuses)
        access_refuse_well_known(access);
    if (refuses && c->backend == BACKEND_IGGY && c->sasl_enabled)
        log_line(LOG_INFO, "app",
                 "if Iggy's root user has the password iggy, only loopback listeners accept it",
                 LTEXT("address", address), HELP);

    const enum status st = users ? settle_stored(c, users, address) : ST_OK;
    if (st)
        log_line(LOG_ERROR, "app", "can't check or replace the root user's password",
                 LTEXT("data_dir", c->data_dir), LTEXT("reason", status_text(st)));
    return st;
}
