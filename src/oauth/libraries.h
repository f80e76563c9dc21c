/*
 * The libraries that only OAuth needs are loaded at their first use, for the life of the process. jose starts
 * OpenSSL, and libcurl needs twenty others, which would cost every server memory and start time.
 */
#ifndef OAUTH_LIBRARIES_H
#define OAUTH_LIBRARIES_H

#include <jose/b64.h>
#include <jose/jws.h>
#include <jose/openssl.h>

#include "base/base.h"

#define JOSE_LIBRARY "libjose.so.0"

struct library_function {
    const char *name;
    void *pointer; /* the address of a pointer to a function */
};

/* Sets the pointers. False: dlerror says why. Any thread. */
MUST_USE bool library_load(const char *file, const struct library_function *functions, size_t count);

struct jose_functions {
    typeof(jose_b64_dec_buf) *decode;
    typeof(jose_b64_enc_buf) *encode;
    typeof(jose_cfg) *settings_new;
    typeof(jose_cfg_set_err_func) *set_error_handler;
    typeof(jose_cfg_decref) *settings_unref;
    typeof(jose_openssl_jwk_to_EVP_PKEY) *import_key;
    typeof(jose_jws_ver) *verify;
};

/* NULL: the library is missing, and nothing of token.h and key_set.h may be called. Any thread. */
const struct jose_functions *jose_library(void);
#endif
