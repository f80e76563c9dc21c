#include "app/authorities.h"

#include <stdlib.h>
#include <unistd.h>

#include <openssl/x509.h>

#include "base/base.h"

void authorities_find(void) {
    static const char *const files[] = {
        "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"};
    if (getenv("SSL_CERT_DIR") || access(X509_get_default_cert_dir(), F_OK) == 0 ||
        access(X509_get_default_cert_file(), F_OK) == 0)
        return;

    for (size_t i = 0; i < COUNT_OF(files); i++)
        if (access(files[i], R_OK) == 0)
            (void)setenv("SSL_CERT_FILE", files[i], false); /* the first value stays */
}
