/*
 * The login of a connection, by SASL or by the certificate of the client. Without logins a connection is in LOGIN_DONE from the start.
 *
 *   LOGIN_HANDSHAKE -- SaslHandshake --> LOGIN_TOKENS -- SaslAuthenticate, accepted --> LOGIN_DONE
 *   LOGIN_CERTIFICATE -- any request, and the Iggy server has the user --> LOGIN_DONE
 *
 * After SaslHandshake v0, each token and its answer are bare: a length and the bytes, without Kafka's headers.
 *
 * During SASL a connection has one small request at a time, and any request that does not belong to the login closes it (D13-20 to D13-24). If logins
 * expire (KIP-368), a SaslHandshake in LOGIN_DONE begins another login of the same user (D13-27).
 */
#ifndef KAFKA_LOGIN_H
#define KAFKA_LOGIN_H

#include "access/access.h"

#define LOGIN_REQUEST_BYTES_MAX 65536
#define LOGIN_API_VERSIONS_MAX  2 /* the first may have a version that is not served */
#define LOGIN_MECHANISMS_MAX    4
#define LOGINS_SETTING          "IGGY_KAFKA_SASL_ENABLED, or SASL_PLAINTEXT or SASL_SSL in IGGY_KAFKA_LISTENERS"

struct kafka;
struct login_scram;
struct request;
struct session;

enum login_state { LOGIN_DONE, LOGIN_HANDSHAKE, LOGIN_TOKENS, LOGIN_CERTIFICATE };

/* A SASL mechanism. */
struct login_mechanism {
    struct str name;
    /* Handles the token of a SaslAuthenticate request and ends the request: after the last token with login_finish. */
    void (*on_token)(struct request *r);
    int scram; /* of scram_on_token: SCRAM_SHA_256 or SCRAM_SHA_512 */
};

struct login {
    enum login_state state;
    int api_versions_count;                  /* requests before the handshake */
    const struct login_mechanism *mechanism; /* from LOGIN_TOKENS on */
    bool has_bare_tokens;                    /* the same */
    struct login_scram *scram;               /* owned; between the two tokens of SCRAM; otherwise NULL */
    bool is_refused;                         /* OAUTHBEARER has sent its error, and awaits the answer */
    struct access_user user;                 /* set at the first LOGIN_DONE */
    bool holds_user;                         /* by access_hold */
    int64_t expires_ms; /* monotonic; after this time only another login is allowed; 0: never */
};

/* Call this when a connection opens. May close it, because of its certificate. */
void login_open(struct session *s);

/* Call this when the connection has closed and its last request has ended. */
void login_release(struct login *l);

/* Gives the session the user of its first accepted login (D13-32). False: r has closed the connection. */
MUST_USE bool login_set_user(struct request *r, const struct access_user *user);

/* Valid as long as the session. NULL: not logged in, or the clients of the listener may do everything. */
const struct access_user *login_user(const struct session *s);

/* Whether the request is allowed now. False: it has ended, or runs again later. Call this before the body is decoded. */
MUST_USE bool login_allows(struct request *r);

/* Lists the mechanisms for SaslHandshake, and returns their number. SCRAM is only there if the source of users supports it, and OAUTHBEARER with a provider. */
int32_t login_mechanisms(const struct kafka *k, const struct login_mechanism *out[LOGIN_MECHANISMS_MAX]);

/* Whether any source of users has a mechanism of this name. */
bool login_mechanism_exists(struct str name);

/* The client has chosen a mechanism. */
void login_choose(struct request *r, const struct login_mechanism *mechanism);

/*
 * Ends a SaslAuthenticate request after the last token. All refusals have the same text.
 * answer  the last message of the mechanism to an accepted client; borrowed until the response was sent
 */
void login_finish(struct request *r, const struct access_login *ended, struct str answer);

/* Whether the connection has no user yet, or this one. It keeps its user, whose requests may still run. */
bool login_may_become(const struct session *s, const struct access_user *user);

/*
 * Ends a SaslAuthenticate request with success. answer is as above.
 * expires_ms  monotonic: when the credentials expire; 0: never. SASL_MAX_REAUTH_SECS may end the session earlier
 */
void login_accept(struct request *r, const struct access_user *user, struct str answer, int64_t expires_ms);

/* ---- certificates ---- */

/* Sets the user or LOGIN_CERTIFICATE, or closes the connection. Without a certificate the user is anonymous. */
void certificate_on_open(struct session *s);

/* In LOGIN_CERTIFICATE: looks the user up, and then runs the request again or closes the connection. */
void certificate_on_request(struct request *r);

/* ---- the mechanisms ---- */

void plain_on_token(struct request *r);
void scram_on_token(struct request *r);
void oauthbearer_on_token(struct request *r);

/*
 * Splits a token of PLAIN (RFC 4616): authorization id, NUL, name, NUL, password. All must be UTF-8. Name and password must not be empty, and the
 * authorization id must be empty or equal to the name. False: it is malformed.
 */
MUST_USE bool plain_split(struct bytes token, struct str *name_out, struct str *password_out);
#endif
