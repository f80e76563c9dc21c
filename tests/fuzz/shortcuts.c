/* Replaces syncs and slow password hashes in the fuzz targets that run a log with users. */
#include <argon2.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <unistd.h>

#include "base/base.h"

int fsync(int) {
    return 0;
}

int fdatasync(int) {
    return 0;
}

/* The "hash" is the password itself. */
int argon2id_hash_encoded(const uint32_t, const uint32_t, const uint32_t, const void *password,
                          const size_t password_len, const void *, const size_t, const size_t, char *out,
                          const size_t out_len) {
    (void)snprintf(out, out_len, "plain:%.*s", (int)(password_len < 80 ? password_len : 80),
                   (const char *)password);
    return ARGON2_OK;
}

int argon2id_verify(const char *encoded, const void *password, const size_t password_len) {
    char own[128];
    (void)snprintf(own, sizeof own, "plain:%.*s", (int)(password_len < 80 ? password_len : 80),
                   (const char *)password);
    return strcmp(own, encoded) == 0 ? ARGON2_OK : ARGON2_VERIFY_MISMATCH;
}

/* One digest for SCRAM's keys, instead of thousands. */
int PKCS5_PBKDF2_HMAC(const char *pass, int passlen, const unsigned char *, int, int, const EVP_MD *digest,
                      int keylen, unsigned char *out) {
    ASSERT_ALWAYS(passlen >= 0 && keylen == EVP_MD_get_size(digest));
    return EVP_Digest(pass, (size_t)passlen, out, NULL, digest, NULL);
}
