/*
 * SASL OAUTHBEARER (D13-29).
 *
 *   first message -> oauth_check_token -> principals_map -> access_log_in_proved -> accepted
 *                           |                   |                   |
 *                           +---- refused ------+-------------------+-> the error as a challenge -> any message -> error 58
 */
#include "base/logging.h"
#include "kafka/logins/bearer.h"
#include "kafka/principals.h"
#include "kafka/session.h"
#include "net/refusals.h"
#include "oauth/oauth.h"

/* As on Kafka. A client learns no more about a refused token. */
#define INVALID_TOKEN "{\"status\":\"invalid_token\"}"
#define MALFORMED \
    "Authentication failed during authentication due to invalid credentials with SASL mechanism OAUTHBEARER"

static_assert(TOKEN_TEXT_BYTES == ACCESS_PRINCIPAL_BYTES, "each name fits into an ACL");

/* They follow the faults of a token. */
enum bearer_fault {
    BEARER_MALFORMED = TOKEN_FAULTS_COUNT,
    BEARER_OTHER_ID,
    BEARER_NO_RULE,
    BEARER_NO_USER,
    BEARER_SUPERUSER,
    BEARER_OTHER_PRINCIPAL,
    BEARER_FAULTS_END
};

struct bearer_login {
    struct request *request;
    struct bearer_message message;
    struct oauth_check check;
    struct access_login login;
    char mapped[PRINCIPAL_BYTES]; /* the principal; empty without mapping rules */
};

static const char *fault_text(int fault) {
    static const char *const texts[BEARER_FAULTS_END] = {
        [BEARER_MALFORMED] = "the client's message does not have the form of OAUTHBEARER",
        [BEARER_OTHER_ID] = "the authorization id is not the token's name",
        [BEARER_NO_RULE] = "no principal mapping rule gives a name for the token",
        [BEARER_NO_USER] = "the token's user is disabled or deleted, or does not exist",
        [BEARER_SUPERUSER] =
            "the token names the superuser, without IGGY_KAFKA_SASL_OAUTHBEARER_ALLOW_SUPERUSER",
        [BEARER_OTHER_PRINCIPAL] = "the token names another principal than the connection has",
    };
    assert(fault > TOKEN_VALID && fault < BEARER_FAULTS_END);
    return texts[fault] ? texts[fault] : token_fault_text((enum token_fault)fault);
}

/* Each cause has its own limit, so that one client with an old token does not hide the others. */
static void log_fault(const struct bearer_login *b, int fault) {
    static struct log_limit limits[BEARER_FAULTS_END];
    const struct session *s = b->request->session;
    const struct token *token = &b->check.token;
    const char *reason = fault_text(fault);
    refusals_add(session_peer(s), s->name, fault > BEARER_MALFORMED ? token->name : "", reason);

    int64_t suppressed = 0;
    const struct log_field found = LSTR("found", str_of(token->found));
    const struct log_field principal =
        b->mapped[0] ? LSTR("principal", str_of(b->mapped)) : (struct log_field){0};
    if (session_may_log_refusal(s, &limits[fault], reason, &suppressed))
        log_line(LOG_WARN, "kafka", "refused the token of a Kafka client", LTEXT("reason", reason),
                 LSTR("user", str_of(token->name)), LSTR("client", str_of(s->name)),
                 LTEXT("peer", session_peer(s)), LSTR("key_id", str_of(token->key_id)),
                 LINT("suppressed", suppressed), token->found[0] ? found : principal);
}

static void reply_failure(struct request *r, struct str message) {
    request_reply_last(r, &(struct sasl_authenticate_res){.error_code = KERR_SASL_AUTHENTICATION_FAILED,
                                                          .error_message = message});
}

/* The client must answer the error before it gets the refusal (RFC 7628, section 3.2.2). */
static void bearer_refuse(struct bearer_login *b, int fault) {
    struct request *r = b->request;
    const struct bytes challenge = {(const uint8_t *)INVALID_TOKEN, STR(INVALID_TOKEN).len};
    log_fault(b, fault);
    if (!b->login.name.ptr) /* otherwise access has counted it */
        access_count_login(r->kafka->access, ST_LOGIN_REFUSED);

    r->session->login.is_refused = true;
    if (fault == BEARER_MALFORMED)
        reply_failure(r, STR(MALFORMED));
    else
        sasl_authenticate_reply(r, &(struct sasl_authenticate_res){.auth_bytes = challenge});
}

static void bearer_on_user(struct op *op) {
    struct bearer_login *b = container_of(op, struct bearer_login, login.op);
    struct request *r = b->request;
    r->parked = NULL;

    if (op->status == ST_LOGIN_REFUSED)
        bearer_refuse(b, b->login.names_root ? BEARER_SUPERUSER : BEARER_NO_USER);
    else if (op->status == ST_DENIED)
        request_close(r, "the gateway's own Iggy user needs the permission read_users to accept tokens");
    else if (op->status)
        request_close(r, "the user of the token could not be looked up");
    else if (!login_may_become(r->session, &b->login.user))
        bearer_refuse(b, BEARER_OTHER_PRINCIPAL);
    else
        login_accept(r, &b->login.user, STR(""), b->check.ends_ms);
}

static void bearer_find_user(struct bearer_login *b) {
    struct request *r = b->request;
    const struct kafka_settings *settings = &r->kafka->settings;
    const struct access_user *before = login_user(r->session);
    const struct str claimed = str_of(b->check.token.name);
    const enum status st =
        settings->token_principals ? principals_map(settings->token_principals, claimed, b->mapped) : ST_OK;
    if (st)
        b->mapped[0] = '\0';
    const struct str name = settings->token_principals ? str_of(b->mapped) : claimed;

    if (st == ST_NO_MEMORY) {
        request_close(r, status_text(st));
    } else if (!bearer_acts_as(&b->message, claimed)) {
        bearer_refuse(b, BEARER_OTHER_ID);
    } else if (name.len == 0) {
        bearer_refuse(b, BEARER_NO_RULE);
    } else if (before && !str_equal(str_of(before->name), name)) {
        bearer_refuse(b, BEARER_OTHER_PRINCIPAL);
    } else {
        b->login = (struct access_login){
            .name = name, .excludes_root = !settings->tokens_may_name_root, .peer = session_peer(r->session)};
        op_init(&b->login.op, r->loop, bearer_on_user);
        r->parked = &b->login.op;
        access_log_in_proved(r->kafka->access, &b->login);
    }
}

/* Clients retry after a closed connection, but not after a refusal. */
static void bearer_on_checked(struct op *op) {
    struct bearer_login *b = container_of(op, struct bearer_login, check.op);
    struct request *r = b->request;
    r->parked = NULL;

    if (op->status == ST_OK) {
        bearer_find_user(b);
    } else if (op->status == ST_LOGIN_REFUSED) {
        bearer_refuse(b, (int)b->check.fault);
    } else {
        access_count_login(r->kafka->access, op->status);
        request_close(r, op->status == ST_CANCELED
                             ? "the check of the token was canceled"
                             : "the token's key is not known, and the provider's keys could not be loaded");
    }
}

void oauthbearer_on_token(struct request *r) {
    assert(r->kafka->settings.oauth);
    if (r->session->login.is_refused) {
        reply_failure(r, STR(INVALID_TOKEN));
        return;
    }

    struct bearer_login *b = request_array(r, struct bearer_login, 1);
    if (!b)
        return;
    b->request = r;

    const struct bytes message = sasl_authenticate_in(r)->auth_bytes;
    if (!bearer_split((struct str){(const char *)message.ptr, message.len}, &b->message)) {
        bearer_refuse(b, BEARER_MALFORMED);
        return;
    }

    b->check.text = b->message.token;
    op_init(&b->check.op, r->loop, bearer_on_checked);
    r->parked = &b->check.op;
    oauth_check_token(r->kafka->settings.oauth, &b->check);
}
