#include "oauth/libraries.h"

#include <dlfcn.h>
#include <pthread.h>

bool library_load(const char *file, const struct library_function *functions, size_t count) {
    assert(count > 0);
    void *library = dlopen(file, RTLD_NOW | RTLD_LOCAL);

    for (size_t i = 0; i < count; i++) {
        void *function = library ? dlsym(library, functions[i].name) : NULL;
        if (!function)
            return false;
        memcpy(functions[i].pointer, &function, sizeof function);
    }
    return true;
}

static struct jose_functions jose;
static bool has_jose;

static void jose_load(void) {
    const struct library_function functions[] = {
        {"jose_b64_dec_buf", &jose.decode},
        {"jose_b64_enc_buf", &jose.encode},
        {"jose_cfg", &jose.settings_new},
        {"jose_cfg_set_err_func", &jose.set_error_handler},
        {"jose_cfg_decref", &jose.settings_unref},
        {"jose_openssl_jwk_to_EVP_PKEY", &jose.import_key},
        {"jose_jws_ver", &jose.verify},
    };
    has_jose = library_load(JOSE_LIBRARY, functions, COUNT_OF(functions));
}

const struct jose_functions *jose_library(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, jose_load);
    return has_jose ? &jose : NULL;
}
