/*
 * A browser repeats its password in every request, and Iggy computes a hash for each login. So the bridge
 * keeps accepted logins for a minute. The embedded log's users do that themselves. Any thread but a loop.
 */
#ifndef CONSOLE_LOGINS_H
#define CONSOLE_LOGINS_H

#include <openssl/sha.h>
#include <pthread.h>

#include "access/access.h"

#define RECENT_LOGINS_MAX 64

struct http_request;
struct kafka;

struct recent_logins {
    uint8_t key[SHA256_DIGEST_LENGTH]; /* random */
    pthread_mutex_t lock;              /* protects the members below */
    struct recent_login {
        uint8_t proof[SHA256_DIGEST_LENGTH]; /* an HMAC of the password */
        struct access_user user;
        int64_t until_ms;
    } rows[RECENT_LOGINS_MAX];
    size_t added_count;
};

void recent_logins_init(struct recent_logins *l);
void recent_logins_release(struct recent_logins *l);

/* As console_log_in. */
int recent_logins_check(struct recent_logins *l, struct kafka *k, const struct http_request *r,
                        struct str name, struct str password, struct access_user *out);
#endif
