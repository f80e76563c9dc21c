#include "cli/client/cert_store.h"

#include <ctype.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include "cli/client/cert_store_forms.h"
#include "cli/client/report.h"

#define PEM_COLUMNS 64
#define PEM_DASHES  "-----"
#define PEM_BEGIN   PEM_DASHES "BEGIN "
#define PEM_END     PEM_DASHES "END "

/* ---- forms ---- */

static enum cert_store_form form_of_der(struct bytes content) {
    if (content.len < 2 || content.ptr[0] != (V_ASN1_SEQUENCE | V_ASN1_CONSTRUCTED))
        return CERT_FORM_UNKNOWN;

    /* PKCS12 begins with its version, 3. So a store that is cut off is recognised too. */
    const int32_t head_bytes = 2 + (content.ptr[1] & 0x80 ? content.ptr[1] & 0x7f : 0);
    if (content.len >= head_bytes + 3 && memcmp(content.ptr + head_bytes, "\x02\x01\x03", 3) == 0)
        return CERT_FORM_PKCS12;

    const uint8_t *at = content.ptr;
    X509 *certificate = d2i_X509(NULL, &at, content.len);
    at = content.ptr;
    PKCS7 *bundle = d2i_PKCS7(NULL, &at, content.len);
    const enum cert_store_form form = certificate ? CERT_FORM_DER
                                      : bundle    ? CERT_FORM_PKCS7_DER
                                                  : CERT_FORM_UNKNOWN;

    X509_free(certificate);
    PKCS7_free(bundle);
    ERR_clear_error();
    return form;
}

static bool contains(struct bytes content, const char *part) {
    return content.len > 0 && memmem(content.ptr, (size_t)content.len, part, strlen(part));
}

enum cert_store_form cert_store_form_of(struct bytes content) {
    const struct str text = {(const char *)content.ptr, content.len};
    if (str_begins_with(text, STR("\xfe\xed\xfe\xed")))
        return CERT_FORM_JKS;
    if (str_begins_with(text, STR("\xce\xce\xce\xce")))
        return CERT_FORM_JCEKS;
    if (str_begins_with(text, STR("\xff\xfe")) || str_begins_with(text, STR("\xfe\xff")))
        return CERT_FORM_UTF16;

    const enum cert_store_form form = form_of_der(content);
    if (form != CERT_FORM_UNKNOWN)
        return form;
    if (contains(content, PEM_BEGIN "PKCS7") && !contains(content, PEM_BEGIN "CERTIFICATE"))
        return CERT_FORM_PKCS7_PEM;
    if (contains(content, PEM_BEGIN))
        return CERT_FORM_PEM;

    /* The first bytes of JKS, JCEKS, PEM and DER in Base64, as a secret of Kubernetes shows them. */
    static const char *const encoded[] = {"/u3+7", "zs7Oz", "LS0tL", "MI"};
    for (size_t i = 0; i < COUNT_OF(encoded); i++)
        if (str_begins_with(text, str_of(encoded[i])))
            return CERT_FORM_BASE64;
    return CERT_FORM_UNKNOWN;
}

/* ---- PEM ---- */

/* Copies what stands between a block's two labels. Returns the end of the copy. */
static char *wrap_body(const char *at, const char *end, char *out) {
    /* The headers of a key with OpenSSL's old encryption must keep their lines. */
    if (memchr(at, ':', (size_t)(end - at)))
        return mempcpy(out, at, (size_t)(end - at));

    for (int count = 0; at < end; at++) {
        if (isspace((uint8_t)*at))
            continue;
        if (count++ % PEM_COLUMNS == 0)
            *out++ = '\n';
        *out++ = *at;
    }
    return stpcpy(out, "\n");
}

/* The end of the label that begins at `label`. NULL if that is NULL, or the label is cut off. */
static const char *after_label(const char *label) {
    const char *dashes = label ? strstr(label + strlen(PEM_DASHES), PEM_DASHES) : NULL;
    return dashes ? dashes + strlen(PEM_DASHES) : NULL;
}

/* Whether the last line of the text before a label has a '#'. */
static bool ends_in_comment(const char *text, const char *label) {
    const char *mark = memrchr(text, '#', (size_t)(label - text));
    return mark && !memchr(mark, '\n', (size_t)(label - mark));
}

struct str cert_store_wrap_pem(struct arena *a, struct str pem) {
    char *text = NEEDED_ARRAY(a, char, 2 * pem.len + 1), *out = text;
    const bool has_lines = strchr(pem.ptr, '\n') != NULL;

    for (const char *rest = pem.ptr, *begin = strstr(rest, PEM_BEGIN); begin;) {
        const char *body = after_label(begin), *tail = body ? strstr(body, PEM_END) : NULL;
        const char *end = after_label(tail);

        /* OpenSSL judges a block that is cut off, and skips one that is commented out. */
        if (!end || memchr(body, '#', (size_t)(tail - body)) || (has_lines && ends_in_comment(rest, begin)))
            return pem;

        out = mempcpy(out, begin, (size_t)(body - begin));
        out = wrap_body(body, tail, out);
        out = mempcpy(out, tail, (size_t)(end - tail));
        *out++ = '\n';
        rest = end;
        begin = strstr(rest, PEM_BEGIN);
    }

    assert(out - text <= 2 * (ptrdiff_t)pem.len);
    return out > text ? str_of(text) : pem;
}

bool cert_store_write_anchor(X509 *certificate, BIO *pem) {
    return (X509_trusted(certificate) || X509_add1_trust_object(certificate, OBJ_nid2obj(NID_server_auth))) &&
           PEM_write_bio_X509_AUX(pem, certificate);
}

static enum cert_store_outcome read_pem(struct arena *a, const struct cert_store *store, BIO *pem) {
    const struct str content = {(const char *)store->content.ptr, store->content.len};
    const struct str text = cert_store_wrap_pem(a, str_of(needed((char *)arena_text(a, content).ptr)));
    if (store->is_key_store) {
        if (!strstr(text.ptr, "PRIVATE KEY" PEM_DASHES) || !strstr(text.ptr, "CERTIFICATE" PEM_DASHES))
            return CERT_STORE_EMPTY;
        return BIO_write(pem, text.ptr, text.len) == text.len ? CERT_STORE_OK : CERT_STORE_DAMAGED;
    }

    /* The empty password prevents a prompt on the terminal. */
    BIO *in = needed(BIO_new_mem_buf(text.ptr, text.len));
    STACK_OF(X509_INFO) *blocks = PEM_X509_INFO_read_bio(in, NULL, NULL, "");
    bool is_ok = blocks != NULL;
    for (int i = 0; is_ok && i < sk_X509_INFO_num(blocks); i++) {
        const X509_INFO *block = sk_X509_INFO_value(blocks, i);
        is_ok = (!block->x509 || cert_store_write_anchor(block->x509, pem)) &&
                (!block->crl || PEM_write_bio_X509_CRL(pem, block->crl));
    }

    sk_X509_INFO_pop_free(blocks, X509_INFO_free);
    BIO_free(in);
    return is_ok ? CERT_STORE_OK : CERT_STORE_DAMAGED;
}

/* ---- any store ---- */

enum cert_store_outcome cert_store_read(struct arena *a, const struct cert_store *store,
                                        struct cert_store_pem *out) {
    assert(store->content.len >= 0 && store->content.len <= CERT_STORE_BYTES_MAX);
    const enum cert_store_form form = cert_store_form_of(store->content);
    enum cert_store_outcome outcome = CERT_STORE_UNSUPPORTED;
    BIO *pem = needed(BIO_new(BIO_s_mem()));
    bool has_further_keys = false;

    if (form == CERT_FORM_PEM)
        outcome = read_pem(a, store, pem);
    else if (form == CERT_FORM_PKCS12)
        outcome = cert_store_read_pkcs12(store, pem, &has_further_keys);
    else if ((form == CERT_FORM_JKS || form == CERT_FORM_JCEKS) && !store->is_key_store)
        outcome = cert_store_read_jks(store, pem);

    char *text = NULL;
    const int32_t len = (int32_t)BIO_get_mem_data(pem, &text);
    if (outcome == CERT_STORE_OK && len == 0)
        outcome = CERT_STORE_EMPTY;
    if (outcome == CERT_STORE_OK) {
        out->text = str_of(needed((char *)arena_text(a, (struct str){text, len}).ptr));
        out->has_further_keys = has_further_keys;
    }

    /* librdkafka would report errors that are left in the queue as its own. */
    ERR_clear_error();
    BIO_free(pem);
    return outcome;
}
