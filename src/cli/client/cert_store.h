/* Java's trust stores and key stores, recognised by their content and converted to PEM. No I/O. */
#ifndef IMPORT_CERT_STORE_H
#define IMPORT_CERT_STORE_H

#include "base/arena.h"

#define CERT_STORE_BYTES_MAX      (16 << 20)
#define CERT_STORE_ITERATIONS_MAX 10000000

enum cert_store_form {
    CERT_FORM_UNKNOWN,
    CERT_FORM_PEM,
    CERT_FORM_JKS,
    CERT_FORM_JCEKS,
    CERT_FORM_PKCS12,

    /* These are only recognised. */
    CERT_FORM_DER, /* one certificate */
    CERT_FORM_PKCS7_DER,
    CERT_FORM_PKCS7_PEM,
    CERT_FORM_BASE64,
    CERT_FORM_UTF16,
    CERT_FORMS_COUNT
};

enum cert_store_outcome {
    CERT_STORE_OK,
    CERT_STORE_UNSUPPORTED, /* the form, an entry or an algorithm: another program has to convert it */
    CERT_STORE_DAMAGED,
    CERT_STORE_NEEDS_PASSWORD,
    CERT_STORE_WRONG_PASSWORD,
    CERT_STORE_WRONG_KEY_PASSWORD,
    CERT_STORE_EMPTY, /* no trusted certificate, or no private key with its certificate */
};

/* All is borrowed. */
struct cert_store {
    struct bytes content;
    bool is_key_store;
    const char *password;     /* NULL: the store's integrity is not checked, as in Java */
    const char *key_password; /* may be NULL; the store's password is tried too */
    int64_t iterations_max;   /* of one key derivation in PKCS12; limits the time */
};

struct cert_store_pem {
    struct str text; /* terminated, in the arena */
    bool has_further_keys;
};

enum cert_store_form cert_store_form_of(struct bytes content);

/*
 * A trust store gives the certificates that Java trusts, each marked as a trust anchor for OpenSSL. A key
 * store gives its first private key with the chain. Only a key from PEM stays encrypted.
 * Loads OpenSSL's legacy provider meanwhile, so no other thread may use OpenSSL.
 */
MUST_USE enum cert_store_outcome cert_store_read(struct arena *a, const struct cert_store *store,
                                                 struct cert_store_pem *out);

/*
 * The blocks of a terminated text in PEM, with the line breaks that OpenSSL needs. Java also accepts blocks
 * that are indented or in one line, which is what continued lines of properties give.
 */
struct str cert_store_wrap_pem(struct arena *a, struct str pem);
#endif
