/*
 * PKCS12 as Java reads it. PKCS12_parse is not enough: it needs the password even if nothing is encrypted,
 * has no second password for the key, and drops the attribute with which Java marks a trusted certificate.
 */
#include <openssl/pem.h>
#include <openssl/pkcs12.h>
#include <openssl/provider.h>

#include "cli/client/cert_store_forms.h"
#include "cli/client/report.h"

#define JAVA_TRUSTED_OID "2.16.840.1.113894.746875.1.1"

struct pkcs12_reader {
    const struct cert_store *store;
    const char *password;
    bool is_verified; /* the MAC has shown that the password is right */

    STACK_OF(X509) * certificates;
    STACK_OF(X509) * trusted; /* borrows from certificates */
    EVP_PKEY *key;            /* the first of a key store */
    int keys_count;
};

/* count may be NULL. */
static bool is_within_limit(const struct pkcs12_reader *r, const ASN1_INTEGER *count) {
    int64_t value = 1;
    return (!count || ASN1_INTEGER_get_int64(&value, count)) && value > 0 &&
           value <= r->store->iterations_max;
}

/* Checks the iterations of an encryption. Other parameters are left to OpenSSL. */
static bool can_derive_key(const struct pkcs12_reader *r, const X509_ALGOR *algorithm) {
    PBEPARAM *pbes1 = ASN1_TYPE_unpack_sequence(ASN1_ITEM_rptr(PBEPARAM), algorithm->parameter);
    PBE2PARAM *pbes2 = ASN1_TYPE_unpack_sequence(ASN1_ITEM_rptr(PBE2PARAM), algorithm->parameter);
    const X509_ALGOR *derivation = pbes2 ? pbes2->keyfunc : algorithm;
    PBKDF2PARAM *pbkdf2 = ASN1_TYPE_unpack_sequence(ASN1_ITEM_rptr(PBKDF2PARAM), derivation->parameter);

    const bool is_ok = is_within_limit(r, pbes1 ? pbes1->iter : pbkdf2 ? pbkdf2->iter : NULL);

    PBEPARAM_free(pbes1);
    PBE2PARAM_free(pbes2);
    PBKDF2PARAM_free(pbkdf2);
    return is_ok;
}

static enum cert_store_outcome verify_mac(struct pkcs12_reader *r, PKCS12 *file) {
    if (!PKCS12_mac_present(file))
        return CERT_STORE_OK;

    const ASN1_INTEGER *iterations = NULL;
    const X509_ALGOR *digest = NULL;
    PKCS12_get0_mac(NULL, &digest, NULL, &iterations, file);
    if (!is_within_limit(r, iterations))
        return CERT_STORE_DAMAGED;

    /* No password and the empty one give different keys, and programs write both. */
    if (!r->password && PKCS12_verify_mac(file, "", 0))
        r->password = "";
    r->is_verified = PKCS12_verify_mac(file, r->password, -1);

    if (r->is_verified || !r->password)
        return CERT_STORE_OK;
    return EVP_get_digestbyobj(digest->algorithm) ? CERT_STORE_WRONG_PASSWORD : CERT_STORE_UNSUPPORTED;
}

static enum cert_store_outcome take_key(struct pkcs12_reader *r, const PKCS12_SAFEBAG *bag) {
    assert(!r->key);
    const X509_SIG *encrypted = PKCS12_SAFEBAG_get0_pkcs8(bag);
    PKCS8_PRIV_KEY_INFO *decrypted = NULL;

    if (encrypted) {
        const X509_ALGOR *algorithm = NULL;
        X509_SIG_get0(encrypted, &algorithm, NULL);
        if (!can_derive_key(r, algorithm))
            return CERT_STORE_DAMAGED;

        decrypted = PKCS8_decrypt(encrypted, r->password, -1);
        if (!decrypted && r->store->key_password)
            decrypted = PKCS8_decrypt(encrypted, r->store->key_password, -1);
        if (!decrypted)
            return r->password ? CERT_STORE_WRONG_KEY_PASSWORD : CERT_STORE_NEEDS_PASSWORD;
    }

    r->key = EVP_PKCS82PKEY(encrypted ? decrypted : PKCS12_SAFEBAG_get0_p8inf(bag));
    PKCS8_PRIV_KEY_INFO_free(decrypted);
    return r->key ? CERT_STORE_OK : CERT_STORE_DAMAGED;
}

/* Java trusts a certificate with its attribute, and a key's own one, but not the rest of a key's chain. */
static enum cert_store_outcome take_certificate(struct pkcs12_reader *r, const PKCS12_SAFEBAG *bag) {
    X509 *certificate = PKCS12_SAFEBAG_get1_cert(bag);
    if (!certificate || !sk_X509_push(r->certificates, certificate)) {
        X509_free(certificate);
        return CERT_STORE_DAMAGED;
    }

    ASN1_OBJECT *mark = needed(OBJ_txt2obj(JAVA_TRUSTED_OID, 1));
    const bool is_trusted = X509at_get_attr_by_OBJ(PKCS12_SAFEBAG_get0_attrs(bag), mark, -1) >= 0 ||
                            PKCS12_SAFEBAG_get0_attr(bag, NID_localKeyID);
    ASN1_OBJECT_free(mark);
    return !is_trusted || sk_X509_push(r->trusted, certificate) ? CERT_STORE_OK : CERT_STORE_DAMAGED;
}

/* Bags can be nested. OpenSSL's decoder has limited the depth. */
static enum cert_store_outcome take_bags(struct pkcs12_reader *r, const STACK_OF(PKCS12_SAFEBAG) * bags) {
    enum cert_store_outcome outcome = CERT_STORE_OK;
    for (int i = 0; outcome == CERT_STORE_OK && i < sk_PKCS12_SAFEBAG_num(bags); i++) {
        const PKCS12_SAFEBAG *bag = sk_PKCS12_SAFEBAG_value(bags, i);
        const int kind = PKCS12_SAFEBAG_get_nid(bag);
        const bool is_key = kind == NID_keyBag || kind == NID_pkcs8ShroudedKeyBag;
        r->keys_count += is_key;

        if (is_key && r->store->is_key_store && !r->key)
            outcome = take_key(r, bag);
        else if (kind == NID_certBag && PKCS12_SAFEBAG_get_bag_nid(bag) == NID_x509Certificate)
            outcome = take_certificate(r, bag);
        else if (kind == NID_safeContentsBag)
            outcome = take_bags(r, PKCS12_SAFEBAG_get0_safes(bag));
    }
    return outcome;
}

static enum cert_store_outcome take_safe(struct pkcs12_reader *r, PKCS7 *safe) {
    const bool is_encrypted = PKCS7_type_is_encrypted(safe);
    if (!is_encrypted && !PKCS7_type_is_data(safe))
        return CERT_STORE_OK;

    /* Some versions of OpenSSL crash on a safe without content. */
    if (!safe->d.ptr)
        return CERT_STORE_DAMAGED;
    const PKCS7_ENC_CONTENT *content = is_encrypted ? safe->d.encrypted->enc_data : NULL;
    if (content && (!content->enc_data || !can_derive_key(r, content->algorithm)))
        return CERT_STORE_DAMAGED;

    STACK_OF(PKCS12_SAFEBAG) *bags =
        is_encrypted ? PKCS12_unpack_p7encdata(safe, r->password, -1) : PKCS12_unpack_p7data(safe);
    if (!bags && !is_encrypted)
        return CERT_STORE_DAMAGED;
    if (!bags && r->is_verified)
        return CERT_STORE_UNSUPPORTED;
    if (!bags)
        return r->password ? CERT_STORE_WRONG_PASSWORD : CERT_STORE_NEEDS_PASSWORD;

    const enum cert_store_outcome outcome = take_bags(r, bags);
    sk_PKCS12_SAFEBAG_pop_free(bags, PKCS12_SAFEBAG_free);
    return outcome;
}

static enum cert_store_outcome write_anchors(const struct pkcs12_reader *r, BIO *pem) {
    /* "openssl pkcs12 -export -nokeys" marks no certificate, and such a file has no other purpose. */
    const bool trusts_all = r->keys_count == 0 && sk_X509_num(r->trusted) == 0;
    const STACK_OF(X509) *anchors = trusts_all ? r->certificates : r->trusted;

    for (int i = 0; i < sk_X509_num(anchors); i++)
        if (!cert_store_write_anchor(sk_X509_value(anchors, i), pem))
            return CERT_STORE_DAMAGED;
    return CERT_STORE_OK;
}

static enum cert_store_outcome write_key_and_chain(const struct pkcs12_reader *r, BIO *pem) {
    X509 *leaf = NULL;
    for (int i = 0; r->key && !leaf && i < sk_X509_num(r->certificates); i++)
        if (X509_check_private_key(sk_X509_value(r->certificates, i), r->key))
            leaf = sk_X509_value(r->certificates, i);
    if (!leaf)
        return CERT_STORE_EMPTY;

    /* The chain begins with the leaf. It leaves out the root, and the certificates of other entries. */
    STACK_OF(X509) *chain = X509_build_chain(leaf, r->certificates, NULL, 0, NULL, NULL);
    bool is_ok =
        PEM_write_bio_PrivateKey(pem, r->key, NULL, NULL, 0, NULL, NULL) && PEM_write_bio_X509(pem, leaf);
    for (int i = 1; is_ok && i < sk_X509_num(chain); i++)
        is_ok = PEM_write_bio_X509(pem, sk_X509_value(chain, i));

    sk_X509_pop_free(chain, X509_free);
    return is_ok ? CERT_STORE_OK : CERT_STORE_DAMAGED;
}

enum cert_store_outcome cert_store_read_pkcs12(const struct cert_store *store, BIO *pem,
                                               bool *has_further_keys_out) {
    struct pkcs12_reader r = {.store = store,
                              .password = store->password,
                              .certificates = needed(sk_X509_new_null()),
                              .trusted = needed(sk_X509_new_null())};
    const uint8_t *at = store->content.ptr;
    PKCS12 *file = d2i_PKCS12(NULL, &at, store->content.len);
    STACK_OF(PKCS7) *safes = file ? PKCS12_unpack_authsafes(file) : NULL;

    /* For RC2, with which OpenSSL 1 and older versions of Java encrypt certificates. TLS runs without it. */
    OSSL_PROVIDER *legacy = safes ? OSSL_PROVIDER_try_load(NULL, "legacy", 1) : NULL;
    enum cert_store_outcome outcome = safes ? verify_mac(&r, file) : CERT_STORE_DAMAGED;
    for (int i = 0; outcome == CERT_STORE_OK && i < sk_PKCS7_num(safes); i++)
        outcome = take_safe(&r, sk_PKCS7_value(safes, i));
    if (legacy)
        OSSL_PROVIDER_unload(legacy);

    if (outcome == CERT_STORE_OK) {
        outcome = store->is_key_store ? write_key_and_chain(&r, pem) : write_anchors(&r, pem);
        *has_further_keys_out = store->is_key_store && r.keys_count > 1;
    }

    EVP_PKEY_free(r.key);
    sk_X509_free(r.trusted);
    sk_X509_pop_free(r.certificates, X509_free);
    sk_PKCS7_pop_free(safes, PKCS7_free);
    PKCS12_free(file);
    return outcome;
}
