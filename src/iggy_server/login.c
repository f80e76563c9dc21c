/*
 * command_log_in -> access_log_in checks the password or token -> login_on_checked creates the session -> response
 *
 * The connection reads no frames meanwhile. A refused login is answered with an Eviction, and the client may try again on the same connection.
 */
#include "iggy/login.h"
#include "access/access.h"
#include "base/address.h"
#include "base/logging.h"
#include "iggy/codec.h"
#include "iggy/own_listener.h"
#include "iggy_server/client.h"
#include "net/loop.h"

struct login_check {
    struct command *cmd;
    struct iggy_login in;
    struct access_login login;
};

static const char *peer_of(const struct command *cmd) {
    return cmd->client->conn ? conn_peer(cmd->client->conn) : "";
}

/* Whether the settings allow clients with this protocol version. */
static bool version_is_allowed(const struct iggy_server *s, uint32_t version) {
    if (version >> 10 == IGGY_0_11 >> 10)
        version = IGGY_0_11; /* all patches of 0.11 are equal */
    return iggy_version_is_known(version) && s->settings.version_least <= version &&
           version <= s->settings.version_newest;
}

static struct session_login session_login_of(const struct command *cmd, const struct iggy_u128 *client_id,
                                             const struct iggy_secret *secret) {
    return (struct session_login){.client_id = *client_id,
                                  .secret = *secret,
                                  .version = cmd->version,
                                  .client_number = cmd->client->number,
                                  .address = peer_of(cmd),
                                  .before = cmd->client->session};
}

static void login_done(struct command *cmd, struct client_session *session) {
    client_set_session(cmd->client, session, cmd->version);
    cmd->session = session_ref(session);
    log_line(LOG_DEBUG, "iggy", "logged in", LINT("user", session->user_id), LINT("session", session->number),
             LINT("protocol", cmd->version), LTEXT("peer", peer_of(cmd)));
    command_answer(cmd, 0,
                   &(struct iggy_login_res){.user_id = session->user_id,
                                            .session = session->number,
                                            .protocol = cmd->version < IGGY_0_12_0 ? IGGY_0_11 : cmd->version,
                                            .server_version = STR(KGW_VERSION OWN_LISTENER_MARK)});
}

static uint8_t eviction_reason(uint32_t code) {
    switch (code) {
    case IGGY_ERR_INVALID_CREDENTIALS:
    case IGGY_ERR_INVALID_USERNAME:
    case IGGY_ERR_INVALID_PASSWORD:
        return IGGY_EVICTED_INVALID_CREDENTIALS;
    case IGGY_ERR_INVALID_PERSONAL_ACCESS_TOKEN:
    case IGGY_ERR_PERSONAL_ACCESS_TOKEN_EXPIRED:
        return IGGY_EVICTED_INVALID_TOKEN;
    case IGGY_ERR_USER_INACTIVE:
        return IGGY_EVICTED_USER_INACTIVE;
    default:
        return IGGY_EVICTED_SESSION_ERROR;
    }
}

static void login_on_checked(struct op *op) {
    struct login_check *check = container_of(op, struct login_check, login.op);
    struct command *cmd = check->cmd;
    const struct iggy_login *in = &check->in;
    if (op->status == ST_LOGIN_REFUSED) {
        log_line_limited(LOG_WARN, "iggy", "refused the login of an Iggy client",
                         LSTR("user", in->by_token ? STR("by access token") : in->password.username),
                         LTEXT("peer", peer_of(cmd)), LINT("address_blocked_ms", check->login.blocked_ms));
        command_evict(cmd, eviction_reason(check->login.code));
        return;
    }
    if (op->status) /* the password may be right: without a response the client tries again */
        client_close(cmd->client,
                     op->status == ST_POLICY ? ACCESS_BLOCKED_TEXT : "the login could not be checked");
    if (op->status || !cmd->client->conn) { /* without a connection nothing would end the session */
        command_evict(cmd, IGGY_EVICTED_NO_SESSION);
        return;
    }
    struct session_login login = session_login_of(
        cmd, &cmd->header.client, in->by_token ? &in->token.bind_secret : &in->password.bind_secret);
    struct client_session *session = NULL;
    login.user_id = check->login.user.id;
    enum status st = session_log_in(cmd->server->sessions, &login, &session);
    if (st == ST_DENIED)
        command_evict(cmd, IGGY_EVICTED_SESSION_ERROR);
    else if (st)
        command_refuse_early(cmd, IGGY_ERR_TRANSIENT_NOT_ACCEPTED);
    else
        login_done(cmd, session);
}

void command_log_in(struct command *cmd) {
    struct login_check *check = command_array(cmd, struct login_check, 1);
    if (!check)
        return;
    struct iggy_login *in = &check->in;
    cmd->type = iggy_command_by_code(IGGY_CMD_login_password, IGGY_0_11);
    enum status st = iggy_login_decode(cmd->body, in);
    cmd->version = in->protocol;
    bool has_version = cmd->body.len >= 4;
    if (!iggy_request_is_sound(&cmd->header)) {
        command_refuse_early(cmd, IGGY_ERR_INVALID_FORMAT);
    } else if (has_version && !version_is_allowed(cmd->server, cmd->version)) {
        log_line_limited(LOG_INFO, "iggy", "a client's version of the protocol is not served",
                         LTEXT("peer", peer_of(cmd)), LTEXT("setting", "IGGY_KAFKA_IGGY_LISTEN_VERSIONS"));
        command_evict(cmd, IGGY_EVICTED_INCOMPATIBLE_PROTOCOL);
    } else if (cmd->version < IGGY_0_12_0 && !iggy_request_checksum_is_good(&cmd->header, cmd->body)) {
        command_refuse_early(cmd, IGGY_ERR_INVALID_FORMAT);
    } else if (st) {
        command_evict(cmd, IGGY_EVICTED_MALFORMED_LOGIN);
    } else {
        check->cmd = cmd;
        check->login =
            (struct access_login){.name = in->password.username,
                                  .password = in->by_token ? in->token.token : in->password.password,
                                  .by_token = in->by_token,
                                  .is_public = !address_is_loopback(cmd->server->settings.bind_address),
                                  .peer = peer_of(cmd)};
        client_run_alone(cmd->client, cmd);
        op_init(&check->login.op, cmd->loop, login_on_checked);
        cmd->waiting = &check->login.op;
        access_log_in(cmd->server->access, &check->login);
    }
}

/* Continues the session of a lost connection. After a refusal the client logs in again. */
void command_bind_session(struct command *cmd) {
    struct iggy_bind_session_req in;
    struct client_session *session = NULL;
    if (iggy_decode_body(iggy_bind_session_req_schema(), cmd->version, cmd->body, &cmd->arena, &in)) {
        command_refuse_early(cmd, IGGY_ERR_INVALID_COMMAND);
        return;
    }
    cmd->version = in.client.protocol;
    if (cmd->version < IGGY_0_12_0 || !version_is_allowed(cmd->server, cmd->version)) {
        command_evict(cmd, IGGY_EVICTED_INCOMPATIBLE_PROTOCOL);
        return;
    }
    struct session_login login = session_login_of(cmd, &in.client_id, &in.bind_secret);
    if (session_bind(cmd->server->sessions, &login, in.session, &session))
        command_evict(cmd, IGGY_EVICTED_NO_SESSION);
    else
        login_done(cmd, session);
}
