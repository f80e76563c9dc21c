/*
 * JKS and JCEKS, which OpenSSL does not read. Numbers are big-endian. A text has 2 bytes of length before it,
 * and a blob has 4.
 *
 *   store        magic (4), version (4), count (4), entries, SHA-1 (20)
 *   entry        tag (4), alias (text), time (8), then a certificate or a key
 *   key          encrypted key (blob), count (4), certificates
 *   certificate  type (text, only in version 2), DER (blob)
 */
#include <openssl/pkcs12.h>
#include <openssl/sha.h>

#include "base/rbuf.h"
#include "cli/client/cert_store_forms.h"
#include "cli/client/report.h"

#define JKS_DIGEST_SALT "Mighty Aphrodite"

enum jks_tag { JKS_PRIVATE_KEY = 1, JKS_CERTIFICATE, JKS_SECRET_KEY };

struct jks_reader {
    struct rbuf in;
    uint64_t version;
    bool is_damaged;
};

static uint64_t take_number(struct jks_reader *r, unsigned width) {
    uint64_t number = 0;
    r->is_damaged |= rbuf_be(&r->in, width, &number) != ST_OK;
    return number;
}

/* A text or a blob, by the width of its length. Empty if the store is damaged. */
static struct bytes take_field(struct jks_reader *r, unsigned width) {
    const uint64_t len = take_number(r, width);
    r->is_damaged |= len > rbuf_left(&r->in);

    const struct bytes field = {r->in.at, r->is_damaged ? 0 : (int32_t)len};
    r->in.at += field.len;
    return field;
}

/* Of a key's chain, Java trusts only the first certificate. */
static void take_certificates(struct jks_reader *r, uint64_t count, BIO *pem) {
    for (uint64_t i = 0; i < count && !r->is_damaged; i++) {
        if (r->version == 2)
            take_field(r, 2);
        struct bytes der = take_field(r, 4);

        X509 *certificate = d2i_X509(NULL, &der.ptr, der.len);
        r->is_damaged |= !certificate || (i == 0 && !cert_store_write_anchor(certificate, pem));
        X509_free(certificate);
    }
}

/* The digest at `end` covers the password in UTF-16, the salt, and the store up to there. */
static bool has_right_digest(const struct cert_store *store, const uint8_t *end) {
    int len = 0;
    uint8_t *password = OPENSSL_utf82uni(store->password, -1, NULL, &len);
    uint8_t digest[SHA_DIGEST_LENGTH];
    EVP_MD_CTX *sha = needed(EVP_MD_CTX_new());

    const bool is_right = password && EVP_DigestInit(sha, EVP_sha1()) &&
                          EVP_DigestUpdate(sha, password, (size_t)len - 2) && /* without the terminator */
                          EVP_DigestUpdate(sha, JKS_DIGEST_SALT, strlen(JKS_DIGEST_SALT)) &&
                          EVP_DigestUpdate(sha, store->content.ptr, (size_t)(end - store->content.ptr)) &&
                          EVP_DigestFinal(sha, digest, NULL) && memcmp(digest, end, sizeof digest) == 0;

    EVP_MD_CTX_free(sha);
    OPENSSL_clear_free(password, (size_t)len);
    return is_right;
}

enum cert_store_outcome cert_store_read_jks(const struct cert_store *store, BIO *pem) {
    assert(!store->is_key_store && store->content.len >= 4);
    struct jks_reader r = {.in = rbuf_of(store->content)};
    take_number(&r, 4);
    r.version = take_number(&r, 4);
    r.is_damaged |= r.version != 1 && r.version != 2;

    for (uint64_t left = take_number(&r, 4); left > 0 && !r.is_damaged; left--) {
        const uint64_t tag = take_number(&r, 4);
        take_field(&r, 2);
        take_number(&r, 8);

        if (tag == JKS_CERTIFICATE) {
            take_certificates(&r, 1, pem);
        } else if (tag == JKS_PRIVATE_KEY) {
            take_field(&r, 4);
            take_certificates(&r, take_number(&r, 4), pem);
        } else {
            /* A secret key is a serialized object of Java, without a length by which to skip it. */
            return tag == JKS_SECRET_KEY ? CERT_STORE_UNSUPPORTED : CERT_STORE_DAMAGED;
        }
    }

    if (r.is_damaged || rbuf_left(&r.in) < SHA_DIGEST_LENGTH)
        return CERT_STORE_DAMAGED;
    return !store->password || has_right_digest(store, r.in.at) ? CERT_STORE_OK : CERT_STORE_WRONG_PASSWORD;
}
