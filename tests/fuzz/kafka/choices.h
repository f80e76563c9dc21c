/*
 * The bytes of a fuzz input, read as choices. After their end each choice is 0, which is the valid one.
 * Make at most one choice in the arguments of a call: gcc and clang evaluate them in opposite orders.
 */
#ifndef FUZZ_KAFKA_CHOICES_H
#define FUZZ_KAFKA_CHOICES_H

#include <sys/param.h>

#include "../choices.h"

/* True for one of `count` bytes, and never for 0. */
static inline bool choose_one_in(struct rbuf *in, int count) {
    return choose_byte(in) % count == count - 1;
}

/* At most len_max of the input's own bytes, borrowed. */
static inline struct str choose_text(struct rbuf *in, size_t len_max) {
    const struct bytes text = choose_bytes(in, choose_byte(in) % (len_max + 1));
    return (struct str){(const char *)text.ptr, text.len};
}

/* One part of "a|b|c", borrowed. */
static inline struct str choose_part(struct rbuf *in, const char *parts) {
    int count = 1;
    for (const char *c = parts; *c; c++)
        count += *c == '|';

    for (int skipped = choose_byte(in) % count; skipped > 0; parts++)
        skipped -= *parts == '|';
    return (struct str){parts, (int32_t)strcspn(parts, "|")};
}

/* Now and then overwrites some of the bytes, or cuts them off. Returns whether it has. */
static inline bool choose_damage(struct rbuf *in, uint8_t *bytes, size_t *len) {
    if (!choose_one_in(in, 16) || *len == 0)
        return false;

    for (int count = 1 + choose_byte(in) % 3; count > 0; count--) {
        const size_t at = choose_byte(in) % *len;
        bytes[at] = choose_byte(in);
    }
    if (choose_one_in(in, 4))
        *len = choose_byte(in) % *len;
    return true;
}
#endif
