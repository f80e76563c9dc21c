/*
 * SASL SCRAM-SHA-256 and SCRAM-SHA-512.
 *
 * first token:  scram_begin -> access_scram_keys -> scram_challenge: the response to SaslAuthenticate
 * second token: access_scram_keys -> scram_finish -> access_log_in_checked -> scram_on_done: the response to SaslAuthenticate
 */
#include <openssl/evp.h>

#include "base/mem.h"
#include "base/random.h"
#include "kafka/logins/scram.h"
#include "kafka/session.h"

#define NONCE_BYTES 24 /* random bytes, 32 letters in base64 */

/* Lives from the first token to the end of the login, or of the connection. */
struct login_scram {
    struct scram messages;
    uint32_t user_id;
};

struct scram_end {
    struct access_login login;
    struct request *request;
    char answer[SCRAM_MESSAGE_BYTES];
};

static void scram_on_done(struct op *op) {
    struct scram_end *e = container_of(op, struct scram_end, login.op);
    struct login *l = &e->request->session->login;
    struct login_scram *ended = l->scram;
    l->scram = NULL;
    login_finish(e->request, &e->login, str_of(e->answer));
    mem_free(ended);
}

/* The outcome is known, but a refusal must be counted and delayed, and the address may be blocked. */
static void scram_end(struct request *r, struct scram_end *e, enum status checked) {
    struct login_scram *s = r->session->login.scram;
    e->request = r;
    e->login.name = str_of(s->messages.name);
    e->login.peer = session_peer(r->session);
    e->login.is_public = r->session->listener->is_public;
    op_init(&e->login.op, r->loop, scram_on_done);
    r->parked = &e->login.op;
    /* A malformed message is treated as a wrong password. */
    bool is_refused = checked == ST_INVALID || checked == ST_UNSUPPORTED;
    access_log_in_checked(r->kafka->access, &e->login, s->user_id, is_refused ? ST_LOGIN_REFUSED : checked);
}

static enum status scram_first(struct request *r, struct str message, char answer[SCRAM_MESSAGE_BYTES]) {
    int mechanism = r->session->login.mechanism->scram;
    struct login_scram *s = r->session->login.scram;
    uint8_t random[NONCE_BYTES];
    char nonce[SCRAM_SERVER_NONCE_BYTES];
    struct scram_keys keys;
    enum status st = scram_begin(&s->messages, &scram_mechanisms[mechanism], message);
    if (!st)
        st = access_scram_keys(r->kafka->access, str_of(s->messages.name), mechanism, &keys, &s->user_id);
    if (st)
        return st;
    random_fill(random, sizeof random);
    EVP_EncodeBlock((uint8_t *)nonce, random, sizeof random);
    scram_challenge(&s->messages, &keys, nonce, answer);
    explicit_bzero(&keys, sizeof keys);
    return ST_OK;
}

/* The proof is checked against the current keys, because the password may have changed since the challenge. */
static enum status scram_second(struct request *r, struct str message, char answer[SCRAM_MESSAGE_BYTES]) {
    struct login_scram *s = r->session->login.scram;
    enum status st = access_scram_keys(r->kafka->access, str_of(s->messages.name),
                                       r->session->login.mechanism->scram, &s->messages.keys, &s->user_id);
    return st ? st : scram_finish(&s->messages, message, answer);
}

void scram_on_token(struct request *r) {
    struct login *l = &r->session->login;
    const struct bytes token = sasl_authenticate_in(r)->auth_bytes;
    const struct str message = {(const char *)token.ptr, token.len};
    struct scram_end *e = request_array(r, struct scram_end, 1);
    if (!e)
        return;
    if (l->scram) {
        scram_end(r, e, scram_second(r, message, e->answer));
        return;
    }
    l->scram = mem_take_zeroed(1, sizeof *l->scram);
    if (!l->scram) {
        request_close(r, "no memory for a login");
        return;
    }
    enum status st = scram_first(r, message, e->answer);
    if (st) {
        scram_end(r, e, st);
        return;
    }
    const struct bytes challenge = {(const uint8_t *)e->answer, (int32_t)strlen(e->answer)};
    sasl_authenticate_reply(r, &(struct sasl_authenticate_res){.auth_bytes = challenge});
}
