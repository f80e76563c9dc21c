#include "app/protections.h"

#include "app/root_user.h"
#include "backend/embedded/embedded.h"
#include "base/logging.h"
#include "store/store_acls.h"

/* Whether ACLs would apply to no Kafka client, and no setting shows that this is intended. */
static bool would_ignore_acls(const struct config *c) {
    if (c->backend != BACKEND_EMBEDDED || c->is_for_tests ||
        c->sources[CONFIG_ANONYMOUS_RIGHTS] != FROM_DEFAULT)
        return false;

    for (int i = 0; i < c->kafka_count; i++)
        if (c->kafka[i].has_logins || config_certificates_name_users(c, &c->kafka[i]))
            return false;
    return true;
}

static void log_ignored_acls(const struct config *c) {
    log_line(LOG_ERROR, "app", "the data directory has ACLs, but no Kafka listener would apply them",
             LTEXT("data_dir", c->data_dir),
             LTEXT("solution", "set IGGY_KAFKA_SASL_ENABLED=true, or for client certificates "
                               "IGGY_KAFKA_TLS_PRINCIPAL_MAPPING_RULES. To serve all clients without ACLs, "
                               "set IGGY_KAFKA_ANONYMOUS_RIGHTS=all"));
}

static enum status stop_at_acl(void *, const struct acl *) {
    return ST_EXISTS;
}

enum status protections_apply(struct parts *p) {
    const struct config *c = p->config;
    assert(p->access);

    const enum status st =
        would_ignore_acls(c) ? store_each_acl(embedded_store(p->backend), stop_at_acl, NULL) : ST_OK;
    if (!st)
        return root_user_protect(c, p->users, p->access);

    p->has_wrong_file = st == ST_EXISTS;
    if (st == ST_EXISTS)
        log_ignored_acls(c);
    else
        log_line(LOG_ERROR, "app", "can't load the Iggy users", LTEXT("data_dir", c->data_dir),
                 LTEXT("reason", status_text(st)));
    return st == ST_EXISTS ? ST_INVALID : st;
}

bool protections_check(const struct config *c) {
    const bool is_refused = would_ignore_acls(c) && store_dir_has_acls(c->data_dir);
    if (is_refused)
        log_ignored_acls(c);
    return !is_refused;
}
