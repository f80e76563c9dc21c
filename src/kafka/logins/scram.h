/*
 * The server's side of a login with SCRAM-SHA-256 or SCRAM-SHA-512 (RFC 5802, 7677). No I/O, no clock, no random numbers.
 *
 *   client                                 server
 *   n,,n=alice,r=CLIENT               ->   scram_begin: the name of the user
 *                                     <-   scram_challenge: r=CLIENTSERVER,s=SALT,i=ITERATIONS
 *   c=biws,r=CLIENTSERVER,p=PROOF     ->   scram_finish: checks that the client knows the password
 *                                     <-   v=SIGNATURE: proves that the server knows it, too
 *
 * One struct scram for each login. Names and passwords are compared byte by byte (no SASLprep), as by Kafka. There is no channel binding.
 */
#ifndef KAFKA_SCRAM_H
#define KAFKA_SCRAM_H

#include "base/scram_keys.h"

#define SCRAM_MESSAGE_BYTES      1024 /* all sizes include the terminator */
#define SCRAM_NAME_BYTES         256
#define SCRAM_SERVER_NONCE_BYTES 64
#define SCRAM_NONCE_BYTES        512 /* of both sides together */

struct scram {
    const struct scram_mechanism *mechanism;
    struct scram_keys keys;
    char name[SCRAM_NAME_BYTES];           /* of the user, as all below terminated */
    char binding[SCRAM_MESSAGE_BYTES * 2]; /* "c=...", which the last message must repeat */
    char nonce[SCRAM_NONCE_BYTES];         /* "r=...", of the client, then of both */
    char server_nonce[SCRAM_SERVER_NONCE_BYTES];
    char signed_text[SCRAM_MESSAGE_BYTES * 3]; /* AuthMessage of RFC 5802 up to now */
};

/* Reads the client's first message and initializes s. ST_INVALID: malformed; ST_UNSUPPORTED: the client needs channel binding. */
MUST_USE enum status scram_begin(struct scram *s, const struct scram_mechanism *m, struct str message);

/*
 * Writes the server's first message.
 * keys          of the user s->name. Unknown users need keys as well, because the response must not show that they are unknown
 * server_nonce  random letters and digits, at most SCRAM_SERVER_NONCE_BYTES - 1
 */
void scram_challenge(struct scram *s, const struct scram_keys *keys, const char *server_nonce,
                     char out[SCRAM_MESSAGE_BYTES]);

/* Checks the client's last message, and writes the response to out. ST_LOGIN_REFUSED: wrong password; ST_INVALID: malformed; ST_NO_MEMORY. */
MUST_USE enum status scram_finish(struct scram *s, struct str message, char out[SCRAM_MESSAGE_BYTES]);
#endif
