/*
 * Certificates, and the tokens of each SASL mechanism. One new key serves as the CA, the broker, the clients
 * and the OAuth provider. All users have BROKER_ROOT_PASSWORD. A valid JWT has the issuer "issuer" and the
 * audience "kafka".
 */
#ifndef FUZZ_KAFKA_CREDENTIALS_H
#define FUZZ_KAFKA_CREDENTIALS_H

#include <openssl/ssl.h>

#include "base/arena.h"
#include "base/rbuf.h"

enum mechanism { MECHANISM_PLAIN, MECHANISM_SCRAM_256, MECHANISM_SCRAM_512, MECHANISM_OAUTH, MECHANISMS };

/* One login. The caller sets the first three fields, and zeroes the others. */
struct credentials {
    enum mechanism mechanism;
    struct str user;
    bool is_wrong; /* the password or the signature */

    int tokens_count;
    bool is_unusual;  /* the input has chosen a form that the broker may refuse */
    struct str first; /* of SCRAM, without its header */
};

/* Creates the key, and writes cert.pem, key.pem and jwks.json. Once. */
void credentials_write(const char *directory);

/* The caller owns the result. The input chooses the version, and the certificate with its subject. */
SSL *credentials_tls(struct rbuf *in, struct str user);

/* The next token, in the arena. challenge: the broker's answer to the one before. */
struct str credentials_token(struct credentials *c, struct rbuf *in, struct str challenge, struct arena *a);
#endif
