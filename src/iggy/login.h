/* The body of a Register: a login with a password or with a token. */
#ifndef IGGY_LOGIN_H
#define IGGY_LOGIN_H

#include "iggy/codec.h"

struct iggy_login {
    uint32_t protocol; /* of the client; also set after most errors */
    bool by_token;
    union {
        struct iggy_login_password_req password;
        struct iggy_login_token_req token;
    };
};

/*
 * Tries the password layout first, as Iggy's own server does: nothing in the body tells which it is. Texts point into the body. Any thread.
 * ST_UNSUPPORTED: an unknown version, out->protocol. Other errors: neither layout fits.
 */
MUST_USE enum status iggy_login_decode(struct bytes body, struct iggy_login *out);
#endif
