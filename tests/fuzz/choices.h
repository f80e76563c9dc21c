/* An input as a series of choices. After its end, each choice is 0. */
#ifndef FUZZ_CHOICES_H
#define FUZZ_CHOICES_H

#include "base/rbuf.h"

static inline uint8_t choose_byte(struct rbuf *in) {
    return in->at < in->end ? *in->at++ : 0;
}

/* At most len_max bytes, which are borrowed from the input. */
static inline struct bytes choose_bytes(struct rbuf *in, size_t len_max) {
    const size_t len = len_max < rbuf_left(in) ? len_max : rbuf_left(in);
    if (len == 0)
        return (struct bytes){(const uint8_t *)"", 0};

    in->at += len;
    return (struct bytes){in->at - len, (int32_t)len};
}

/* One element of an array. */
#define CHOOSE(in, array) ((array)[choose_byte(in) % COUNT_OF(array)])
#endif
