/* The readers behind cert_store_read. They append PEM to a memory BIO, also if they fail later. */
#ifndef IMPORT_CERT_STORE_FORMS_H
#define IMPORT_CERT_STORE_FORMS_H

#include <openssl/x509.h>

#include "cli/client/cert_store.h"

/* A trust store in JKS or JCEKS. */
MUST_USE enum cert_store_outcome cert_store_read_jks(const struct cert_store *store, BIO *pem);

/* A trust store or a key store. */
MUST_USE enum cert_store_outcome cert_store_read_pkcs12(const struct cert_store *store, BIO *pem,
                                                        bool *has_further_keys_out);

/* Appends a trust anchor. Without the mark that this adds, OpenSSL accepts only a self-signed one. */
MUST_USE bool cert_store_write_anchor(X509 *certificate, BIO *pem);
#endif
