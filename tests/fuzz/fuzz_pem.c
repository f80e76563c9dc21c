/* The check of the form of certificate and key files. */
#include "net/pem.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct str content = {(const char *)data, (int32_t)size};
    bool has_certificate = !pem_problem(content, PEM_NEEDS_CERTIFICATE);
    bool has_key = !pem_problem(content, PEM_NEEDS_KEY);

    if (has_certificate || has_key)
        ASSERT_ALWAYS(memmem(data, size, "BEGIN", strlen("BEGIN")));
    return 0;
}
