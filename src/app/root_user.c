#include "app/root_user.h"

#include "access/access.h"
#include "base/address.h"
#include "base/logging.h"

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
    return c->root_password && strcmp(c->root_password, WELL_KNOWN_PASSWORD) == 0;
}

void root_user_check_settings(const struct config *c, FILE *to) {
    const char *address = public_address(c);
    if (c->backend == BACKEND_EMBEDDED && address && setting_is_well_known(c))
        fprintf(to, "iggy-gateway-kafka: warning: in a new data folder " WELL_KNOWN_WARNING " to %s\n",
                address);
}

static void warn_of_ignored(const char *setting) {
    log_line(LOG_WARN, "app", "a setting is ignored, because the root user exists with another value",
             LTEXT("setting", setting), LTEXT("help", "docs/SECURITY.md#passwords"));
}

void root_user_warn(const struct config *c, struct users *users) {
    assert(c->backend == BACKEND_EMBEDDED);
    uint32_t id = 0;
    bool name_fits = users_find_active(users, str_of(c->root_username), &id) && id == USERS_ROOT_ID;
    if (c->sources[CONFIG_ROOT_USERNAME] != FROM_DEFAULT && !name_fits)
        warn_of_ignored("IGGY_KAFKA_ROOT_USERNAME");

    bool is_new = users_root_is_new(users);
    if (!is_new && c->root_password &&
        users_root_password_check(users, str_of(c->root_password)) == ST_LOGIN_REFUSED)
        warn_of_ignored(c->root_password_file ? "IGGY_KAFKA_ROOT_PASSWORD_FILE" : "IGGY_KAFKA_ROOT_PASSWORD");

    const char *address = public_address(c);
    if (!address)
        return;

    if (is_new ? setting_is_well_known(c)
               : users_root_password_check(users, STR(WELL_KNOWN_PASSWORD)) == ST_OK)
        log_line(LOG_WARN, "app", WELL_KNOWN_WARNING, LTEXT("address", address),
                 LTEXT("help", "docs/SECURITY.md#passwords"));
}
