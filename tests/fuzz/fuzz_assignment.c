/* Any text as the brokers that clients have chosen. What is read can be written, and reads the same again. */
#include "kafka/assignment.h"

static enum status rewrite(struct str text, struct arena *a, struct str *out) {
    struct assignment found;
    const enum status st = assignment_read(text, 1, a, &found);
    return st ? st : assignment_write(&found, a, out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct arena a;
    struct str first, second;
    arena_init(&a, NULL, 0, 64 << 20);

    if (rewrite((struct str){(const char *)data, (int32_t)size}, &a, &first) == ST_OK)
        ASSERT_ALWAYS(rewrite(first, &a, &second) == ST_OK && str_equal(first, second));

    arena_release(&a);
    return 0;
}
