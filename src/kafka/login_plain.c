/* SASL PLAIN: plain_on_token -> access_log_in -> plain_on_checked: the response to SaslAuthenticate */
#include "base/utf8.h"
#include "kafka/session.h"

struct plain {
    struct access_login login;
    struct request *request;
};

bool plain_split(struct bytes token, struct str *name_out, struct str *password_out) {
    const char *at = (const char *)token.ptr;
    struct str parts[3];
    if (token.len <= 0 || !utf8_is_valid(at, (size_t)token.len))
        return false;

    const char *end = at + token.len;
    for (int i = 0; i < 3; i++) {
        const char *nul = memchr(at, '\0', (size_t)(end - at));
        if ((nul == NULL) != (i == 2)) /* exactly two */
            return false;
        const char *stop = nul ? nul : end;
        parts[i] = (struct str){at, (int32_t)(stop - at)};
        at = nul ? nul + 1 : end;
    }
    if (parts[1].len == 0 || parts[2].len == 0 || (parts[0].len > 0 && !str_equal(parts[0], parts[1])))
        return false;
    *name_out = parts[1];
    *password_out = parts[2];
    return true;
}

static void plain_on_checked(struct op *op) {
    struct plain *p = container_of(op, struct plain, login.op);
    login_finish(p->request, &p->login, STR(""));
}

/* A malformed token is checked as a user that does not exist, and so takes as long. */
void plain_on_token(struct request *r) {
    struct plain *p = request_array(r, struct plain, 1);
    if (!p)
        return;
    p->request = r;
    if (!plain_split(sasl_authenticate_in(r)->auth_bytes, &p->login.name, &p->login.password))
        p->login.name = p->login.password = STR("");
    p->login.peer = session_peer(r->session);
    p->login.is_public = r->session->listener->is_public;
    op_init(&p->login.op, r->loop, plain_on_checked);
    r->parked = &p->login.op;
    access_log_in(r->kafka->access, &p->login);
}
