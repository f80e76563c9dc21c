#include "credentials.h"

#include <limits.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <stdio.h>

#include "../broker.h"
#include "base/clock.h"
#include "choices.h"

#define YEAR_S       (365L * 86400)
#define CURVE_BYTES  32                         /* of a number on P-256 */
#define TEXT(string) (string).len, (string).ptr /* for "%.*s" */

static EVP_PKEY *key;
static X509 *authority;
static SSL_CTX *context;

static struct str base64(struct arena *a, const void *bytes, size_t len) {
    uint8_t *text = arena_take(a, len / 3 * 4 + 5);
    return (struct str){(const char *)text, EVP_EncodeBlock(text, bytes, (int)len)};
}

static struct str base64url(struct arena *a, const void *bytes, size_t len) {
    const struct str plain = base64(a, bytes, len);
    char *text = arena_take(a, (size_t)plain.len + 1);
    int32_t i = 0;
    for (; i < plain.len && plain.ptr[i] != '='; i++)
        text[i] = (char)(plain.ptr[i] == '+' ? '-' : plain.ptr[i] == '/' ? '_' : plain.ptr[i]);
    return (struct str){text, i};
}

/* ---- certificates ---- */

/* It lacks a subject, an issuer and a signature. */
static X509 *certificate_new(long from_s, long until_s) {
    X509 *x = X509_new();
    ASSERT_ALWAYS(x && X509_set_pubkey(x, key) == 1);
    ASSERT_ALWAYS(X509_gmtime_adj(X509_getm_notBefore(x), from_s) &&
                  X509_gmtime_adj(X509_getm_notAfter(x), until_s));
    return x;
}

/* OpenSSL leaves out a value that the attribute does not allow. */
static void subject_add(X509 *x, struct str attribute, struct str value, bool joins_last) {
    char name[32];
    (void)snprintf(name, sizeof name, "%.*s", TEXT(attribute));
    (void)X509_NAME_add_entry_by_txt(X509_get_subject_name(x), name, MBSTRING_ASC, (const uint8_t *)value.ptr,
                                     value.len, -1, joins_last ? -1 : 0);
    ERR_clear_error();
}

static void certificate_sign(X509 *x, const X509 *issuer) {
    ASSERT_ALWAYS(X509_set_issuer_name(x, X509_get_subject_name(issuer)) == 1);
    ASSERT_ALWAYS(X509_sign(x, key, EVP_sha256()) > 0);
}

SSL *credentials_tls(struct rbuf *in, struct str user) {
    enum { VALID, NONE, EXPIRED, NOT_YET_VALID, SELF_SIGNED, KINDS = 8 };
    SSL *tls = SSL_new(context);
    ASSERT_ALWAYS(tls && SSL_set_max_proto_version(tls, choose_one_in(in, 4) ? TLS1_2_VERSION : 0) == 1);
    const int kind = choose_byte(in) % KINDS;
    if (kind == NONE)
        return tls;

    X509 *x =
        certificate_new(kind == NOT_YET_VALID ? YEAR_S / 2 : -YEAR_S, kind == EXPIRED ? -YEAR_S / 2 : YEAR_S);
    for (int count = choose_byte(in) % 4; count > 0; count--) {
        const struct str attribute = choose_part(in, "OU|O|CN|C|DC|UID|emailAddress|1.2.3.4");
        const struct str value = choose_text(in, 200);
        subject_add(x, attribute, value, choose_one_in(in, 4));
    }
    const struct str last = choose_part(in, "CN|CN|CN|O");
    subject_add(x, last, user, choose_one_in(in, 4));
    certificate_sign(x, kind == SELF_SIGNED ? x : authority);

    ASSERT_ALWAYS(SSL_use_certificate(tls, x) == 1 && SSL_use_PrivateKey(tls, key) == 1);
    X509_free(x);
    return tls;
}

/* ---- files ---- */

static FILE *file_create(const char *directory, const char *name) {
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", directory, name);
    FILE *file = fopen(path, "w");
    ASSERT_ALWAYS(file);
    return file;
}

static void write_jwks(FILE *to) {
    uint8_t point[1 + 2 * CURVE_BYTES];
    ASSERT_ALWAYS(EVP_PKEY_get_octet_string_param(key, OSSL_PKEY_PARAM_PUB_KEY, point, sizeof point, NULL) ==
                  1);

    struct arena a;
    arena_init(&a, NULL, 0, SIZE_MAX);
    const struct str x = base64url(&a, point + 1, CURVE_BYTES),
                     y = base64url(&a, point + 1 + CURVE_BYTES, CURVE_BYTES);
    (void)fprintf(
        to, "{\"keys\":[{\"kty\":\"EC\",\"crv\":\"P-256\",\"kid\":\"key\",\"x\":\"%.*s\",\"y\":\"%.*s\"}]}",
        TEXT(x), TEXT(y));
    arena_release(&a);
}

void credentials_write(const char *directory) {
    assert(!key);
    key = EVP_EC_gen("P-256");
    context = SSL_CTX_new(TLS_client_method());
    ASSERT_ALWAYS(key && context);

    authority = certificate_new(-YEAR_S, YEAR_S);
    subject_add(authority, STR("CN"), STR("authority"), false);
    certificate_sign(authority, authority);

    FILE *file = file_create(directory, "cert.pem");
    ASSERT_ALWAYS(PEM_write_X509(file, authority) == 1 && fclose(file) == 0);
    file = file_create(directory, "key.pem");
    ASSERT_ALWAYS(PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL) == 1 && fclose(file) == 0);
    file = file_create(directory, "jwks.json");
    write_jwks(file);
    ASSERT_ALWAYS(fclose(file) == 0);
}

/* ---- tokens ---- */

/* Mostly the first of the parts, which is the valid one. */
static struct str choose_form(struct credentials *c, struct rbuf *in, const char *parts) {
    if (!choose_one_in(in, 8))
        return (struct str){parts, (int32_t)strcspn(parts, "|")};

    c->is_unusual = true;
    return choose_part(in, parts);
}

static const char *password_of(const struct credentials *c) {
    return c->is_wrong ? "a wrong password" : BROKER_ROOT_PASSWORD;
}

static struct str plain_token(struct credentials *c, struct rbuf *in, struct arena *a) {
    const struct str id = choose_form(c, in, "|iggy|ann");
    return arena_printf(a, "%.*s%c%.*s%c%s", TEXT(id), 0, TEXT(c->user), 0, password_of(c));
}

/* The salted password is a digest of the password (shortcuts.c), so the salt does not matter. */
static struct str scram_proof(const struct credentials *c, struct str signed_text, struct arena *a) {
    const EVP_MD *digest = c->mechanism == MECHANISM_SCRAM_256 ? EVP_sha256() : EVP_sha512();
    const int len = EVP_MD_get_size(digest);
    uint8_t salted[EVP_MAX_MD_SIZE], client_key[EVP_MAX_MD_SIZE], stored_key[EVP_MAX_MD_SIZE],
        proof[EVP_MAX_MD_SIZE];

    ASSERT_ALWAYS(EVP_Digest(password_of(c), strlen(password_of(c)), salted, NULL, digest, NULL) == 1);
    ASSERT_ALWAYS(
        HMAC(digest, salted, len, (const uint8_t *)"Client Key", strlen("Client Key"), client_key, NULL));
    ASSERT_ALWAYS(EVP_Digest(client_key, (size_t)len, stored_key, NULL, digest, NULL) == 1);
    ASSERT_ALWAYS(HMAC(digest, stored_key, len, (const uint8_t *)signed_text.ptr, (size_t)signed_text.len,
                       proof, NULL));

    for (int i = 0; i < len; i++)
        proof[i] ^= client_key[i];
    return base64(a, proof, (size_t)len);
}

static struct str scram_token(struct credentials *c, struct rbuf *in, struct str challenge, struct arena *a) {
    if (c->tokens_count == 1) {
        const struct str header = choose_form(c, in, "n,,|y,,|p=tls-unique,,|n,a=iggy,|n,a=x=3D,|n,|x,,");
        const struct str nonce = choose_form(c, in, "nonce||a b|nonce,tokenauth=true");
        c->first = arena_printf(a, "n=%.*s,r=%.*s", TEXT(c->user), TEXT(nonce));
        return arena_printf(a, "%.*s%.*s", TEXT(header), TEXT(c->first));
    }

    struct str rest = challenge, nonce = STR("");
    if (!str_next_part(&rest, ',', &nonce))
        nonce = STR("");
    const struct str binding = choose_form(c, in, "c=biws|c=eSws|");
    const struct str last = arena_printf(a, "%.*s,%.*s", TEXT(binding), TEXT(nonce));
    const struct str proof =
        scram_proof(c, arena_printf(a, "%.*s,%.*s,%.*s", TEXT(c->first), TEXT(challenge), TEXT(last)), a);
    return arena_printf(a, "%.*s,p=%.*s", TEXT(last), TEXT(proof));
}

static struct str jwt_signature(const struct credentials *c, struct str signed_text, struct arena *a) {
    uint8_t der[2 * CURVE_BYTES + 16], numbers[2 * CURVE_BYTES];
    size_t len = sizeof der;
    EVP_MD_CTX *signer = EVP_MD_CTX_new();
    ASSERT_ALWAYS(signer && EVP_DigestSignInit(signer, NULL, EVP_sha256(), NULL, key) == 1);
    ASSERT_ALWAYS(EVP_DigestSign(signer, der, &len, (const uint8_t *)signed_text.ptr,
                                 (size_t)signed_text.len - c->is_wrong) == 1);
    EVP_MD_CTX_free(signer);

    ECDSA_SIG *signature = d2i_ECDSA_SIG(NULL, &(const uint8_t *){der}, (long)len);
    ASSERT_ALWAYS(signature);
    BN_bn2binpad(ECDSA_SIG_get0_r(signature), numbers, CURVE_BYTES);
    BN_bn2binpad(ECDSA_SIG_get0_s(signature), numbers + CURVE_BYTES, CURVE_BYTES);
    ECDSA_SIG_free(signature);
    return base64url(a, numbers, sizeof numbers);
}

/* The lifetime of 8 ms lets a login expire within an input. */
static struct str jwt(struct credentials *c, struct rbuf *in, struct arena *a) {
    const struct str algorithm = choose_form(c, in, "ES256|none|HS256|RS256|ES384");
    const struct str key_id =
        choose_form(c, in, "\"kid\":\"key\"|\"kid\":\"other\"|\"kid\":1|\"crit\":[]|\"a\":1");
    const struct str header = arena_printf(a, "{\"alg\":\"%.*s\",%.*s}", TEXT(algorithm), TEXT(key_id));

    const struct str issuer = choose_form(c, in, "issuer|other|");
    const struct str audience = choose_form(c, in, "\"kafka\"|[1,\"kafka\"]|[\"other\"]|null");
    const struct str expiry = choose_form(c, in, "exp|iat");
    const double lifetime_s = strtod(choose_form(c, in, "3600|0.008|0.008|-60|1e300").ptr, NULL);
    const struct str more = choose_form(c, in, "|,\"nbf\":0|,\"nbf\":1e12|,\"nbf\":\"\"|,\"sub\":1");
    const struct str claims = arena_printf(
        a, "{\"iss\":\"%.*s\",\"aud\":%.*s,\"sub\":\"%.*s\",\"%.*s\":%.15g%.*s}", TEXT(issuer),
        TEXT(audience), TEXT(c->user), TEXT(expiry), (double)clock_wall_ms() / 1000 + lifetime_s, TEXT(more));

    const struct str head = base64url(a, header.ptr, (size_t)header.len);
    const struct str body = base64url(a, claims.ptr, (size_t)claims.len);
    const struct str signed_text = arena_printf(a, "%.*s.%.*s", TEXT(head), TEXT(body));
    const struct str signature = jwt_signature(c, signed_text, a);
    return arena_printf(a, "%.*s.%.*s", TEXT(signed_text), TEXT(signature));
}

static struct str oauth_token(struct credentials *c, struct rbuf *in, struct arena *a) {
    if (c->tokens_count > 1)
        return STR("\1"); /* acknowledges the refusal */

    const struct str header = choose_form(c, in, "n,,|y,,|n,a=ann,|n,a=a=2Cb=3D,|n,x,|n,");
    const struct str scheme =
        choose_form(c, in, "auth=Bearer |auth=Basic |host=a\1auth=bearer |auth=\1auth=|");
    const struct str token = jwt(c, in, a);
    return arena_printf(a, "%.*s\1%.*s%.*s\1\1", TEXT(header), TEXT(scheme), TEXT(token));
}

struct str credentials_token(struct credentials *c, struct rbuf *in, struct str challenge, struct arena *a) {
    c->tokens_count++;
    return c->mechanism == MECHANISM_PLAIN   ? plain_token(c, in, a)
           : c->mechanism == MECHANISM_OAUTH ? oauth_token(c, in, a)
                                             : scram_token(c, in, challenge, a);
}
