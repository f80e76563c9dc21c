#ifndef NET_SUBJECT_H
#define NET_SUBJECT_H

#include <openssl/x509.h>

#include "base/base.h"

/*
 * The subject of a certificate as Java's X500Principal.getName() prints it, which Kafka's rules expect: "CN=alice,OU=Shop,O=Example". Terminated.
 * ST_INVALID: out is too small, or a value is not a text.
 */
MUST_USE enum status subject_write(const X509_NAME *subject, char *out, size_t out_bytes);
#endif
