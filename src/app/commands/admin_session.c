#include "app/commands/admin_session.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "iggy/errors.h"
#include "net/budget.h"
#include "net/tls.h"

#define CALL_MS         ((int64_t)30000) /* longer than an election in a cluster of Iggy */
#define RESPONSES_BYTES ((int64_t)256 << 20)

/* ---- the way to the server ---- */

static int find_listener(struct admin_session *s, const struct config *c) {
    struct address listener = address_parse(c->iggy_listen_addr);
    if (!config_has_iggy_listener(c))
        return commands_fail(
            EXIT_USAGE,
            "this command logs in at the Iggy listener, but IGGY_KAFKA_IGGY_LISTEN_ADDR is off. Start the "
            "server with 127.0.0.1:8090 there");
    if (listener.port == 0)
        return commands_fail(EXIT_USAGE,
                             "IGGY_LISTEN_ADDR has no fixed port; give --iggy-listen-addr=IP:PORT "
                             "from the server's log line \"listening for Iggy clients\"");

    if (address_is_wildcard(c->iggy_listen_addr))
        listener.host = str_of(listener.family == AF_INET ? "127.0.0.1" : "::1");
    address_print(listener.host, listener.port, s->listener, sizeof s->listener);
    s->address = s->listener;
    return 0;
}

static int find_server(struct admin_session *s, const struct config *c) {
    const bool is_embedded = c->backend == BACKEND_EMBEDDED;
    char reason[TLS_REASON_BYTES];
    s->address = c->iggy_addr;
    const int code = is_embedded ? find_listener(s, c) : 0;
    if (code)
        return code;

    /* The listener's certificate seldom names a loopback address, and the settings lack its authority. */
    if (is_embedded ? c->iggy_listen_tls && tls_pinned_client_new(c->tls_cert_file, &s->tls, reason)
                    : c->iggy_tls_enabled && tls_client_new(c->iggy_tls_ca_file, &s->tls, reason))
        return commands_fail(EXIT_USAGE, "%s", reason);

    const struct iggy_cluster_settings cluster = {
        .addresses = s->address,
        .tls = s->tls,
        .tls_name = c->iggy_tls_domain && c->iggy_tls_domain[0] ? c->iggy_tls_domain : NULL};
    enum status st = s->address ? iggy_cluster_new(&cluster, &s->cluster) : ST_INVALID;
    if (!st)
        st = budget_new(RESPONSES_BYTES, &s->budget);
    return st ? commands_fail(EXIT_FAILURE, "can't use the server's address: %s", status_text(st)) : 0;
}

/* ---- the login ---- */

static enum status log_in(struct admin_session *s) {
    const struct iggy_client_settings client = {.cluster = s->cluster,
                                                .username = s->user,
                                                .password = s->password,
                                                .in_flight_max = 1,
                                                .budget = s->budget,
                                                .quiet = true};
    if (s->has_server)
        blocking_close(&s->server);

    enum status st = blocking_open(&s->server, &client);
    s->has_server = true;
    s->server.at_leader = true;
    if (!st)
        st = blocking_connect(&s->server, clock_ms() + CALL_MS);
    s->is_logged_in = st == ST_OK;
    return st;
}

static int login_result(const struct admin_session *s, enum status st, const char *password_source) {
    if (st == ST_LOGIN_REFUSED)
        return commands_fail(EXIT_FAILURE, "%s refuses the login of %s with the password from %s", s->address,
                             s->user, password_source);
    if (st)
        return commands_fail(
            EXIT_FAILURE, "can't log in at %s: %s. The server must run, and this command needs its settings",
            s->address, s->server.failed[0] ? s->server.failed : status_text(st));
    return 0;
}

int admin_session_open(struct admin_session *s, const struct config *config, const char *user,
                       const char *password_file) {
    const bool is_embedded = config->backend == BACKEND_EMBEDDED;
    const char *usual_user = config->texts[is_embedded ? CONFIG_ROOT_USERNAME : CONFIG_IGGY_USERNAME];
    const enum config_variable setting = is_embedded ? CONFIG_ROOT_PASSWORD : CONFIG_IGGY_PASSWORD;
    *s = (struct admin_session){.user = user ? user : usual_user};
    int code = find_server(s, config);
    if (code)
        return code;

    /* ROOT_PASSWORD is only the first password, so a prompt follows its refusal. */
    if (!password_file && strcmp(s->user, usual_user) == 0 && config->texts[setting] &&
        config->sources[setting] != FROM_OPTION) {
        snprintf(s->password, sizeof s->password, "%s", config->texts[setting]);
        const enum status st = log_in(s);
        code = login_result(s, st, "the settings");
        if (st != ST_LOGIN_REFUSED || !isatty(STDIN_FILENO))
            return code;
    }

    char who[2 * ADDRESS_TEXT_BYTES];
    snprintf(who, sizeof who, "%s at %s", s->user, s->address);
    const struct password_input input = {
        .label = "Password", .user = who, .option = LOGIN_FILE_OPTION, .file = password_file};
    code = password_input_read(&input, s->password);
    return code ? code : login_result(s, log_in(s), password_file ? password_file : "the prompt");
}

void admin_session_close(struct admin_session *s) {
    if (s->has_server)
        blocking_close(&s->server);

    budget_free(s->budget);
    iggy_cluster_free(s->cluster);
    tls_free(s->tls);
    explicit_bzero(s, sizeof *s);
}

/* ---- requests ---- */

static const char *refusal_reason(uint32_t code) {
    static const struct {
        uint32_t code;
        const char *reason;
    } reasons[] = {
        {IGGY_ERR_RESOURCE_NOT_FOUND, "no such user"},
        {IGGY_ERR_USER_ALREADY_EXISTS, "the user exists; users passwd changes a password"},
        {IGGY_ERR_INVALID_CREDENTIALS, "the old password is wrong"},
        {IGGY_ERR_USERS_LIMIT_REACHED, "the server has reached its limit of users"},
        {IGGY_ERR_CANNOT_DELETE_USER, "the root user cannot be deleted"},
        {IGGY_ERR_CANNOT_CHANGE_PERMISSIONS, "the root user always has all permissions"},
        {IGGY_ERR_CANNOT_MODIFY_ROOT_USER, "no other user can set the password of the root user"},
        {IGGY_ERR_INVALID_COMMAND, "this server needs the old password; give --old-password-file=FILE"},
    };
    for (size_t i = 0; i < COUNT_OF(reasons); i++)
        if (reasons[i].code == code)
            return reasons[i].reason;
    return iggy_error_name(code);
}

int admin_session_call(struct admin_session *s, uint32_t command, const void *in, const char *name) {
    const struct iggy_request *r = &s->server.request;
    assert(s->is_logged_in);
    blocking_call(&s->server, command, in, clock_ms() + CALL_MS);

    if (r->op.status)
        return commands_fail(EXIT_FAILURE, "no response from %s: %s%s", s->address, status_text(r->op.status),
                             name && command != IGGY_CMD_get_user ? "; the change may have been made" : "");
    if (r->code == IGGY_ERR_UNAUTHORIZED)
        return commands_fail(EXIT_FAILURE, "%s lacks the permission %s; --login=NAME selects another user",
                             s->user, name ? "manage_users" : "read_users");
    return r->code ? commands_fail(EXIT_FAILURE, "%s: %s", name ? name : s->address, refusal_reason(r->code))
                   : 0;
}
