/* The input is a trust store or a key store that a client file names. make_stores writes the seeds. */
#include <openssl/err.h>

#include "cli/client/cert_store_advice.h"

#define PASSWORD       "s3cret-sample"
#define ITERATIONS_MAX 100

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_store(struct arena *a, const struct cert_store *store) {
    struct cert_store_pem pem = {0};
    const enum cert_store_outcome outcome = cert_store_read(a, store, &pem);
    ASSERT_ALWAYS(ERR_peek_error() == 0);

    if (outcome == CERT_STORE_OK) {
        ASSERT_ALWAYS(pem.text.len > 0 && strlen(pem.text.ptr) == (size_t)pem.text.len);
        ASSERT_ALWAYS(store->is_key_store == (strstr(pem.text.ptr, "PRIVATE KEY") != NULL));
    } else {
        const struct cert_store_origin origin = {"source", "it's a path", STR_NULL};
        ASSERT_ALWAYS(!pem.text.ptr && !strstr(cert_store_advice(a, store, origin, outcome), PASSWORD));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct arena a;
    arena_init(&a, NULL, 0, SIZE_MAX);

    /* Without a password no checksum is compared, so changed bytes reach the decoders. */
    for (int i = 0; i < 4; i++)
        check_store(&a, &(struct cert_store){.content = {data, (int32_t)size},
                                             .is_key_store = i & 1,
                                             .password = i & 2 ? PASSWORD : NULL,
                                             .key_password = PASSWORD,
                                             .iterations_max = ITERATIONS_MAX});

    arena_release(&a);
    return 0;
}
