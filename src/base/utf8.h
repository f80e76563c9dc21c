/* UTF-8 as Rust's strings and Iggy's names need it: without surrogates and overlong forms, at most U+10FFFF. */
#ifndef BASE_UTF8_H
#define BASE_UTF8_H

#include "base/base.h"

/* How many bytes follow the first byte b; -1: b is not a first byte. least, most: limits of the second byte. */
static inline int utf8_follow(uint8_t b, uint8_t *least, uint8_t *most) {
    *least = b == 0xe0 ? 0xa0 : b == 0xf0 ? 0x90 : 0x80;
    *most = b == 0xed ? 0x9f : b == 0xf4 ? 0x8f : 0xbf;
    if (b < 0x80)
        return 0;
    if (b < 0xc2 || b > 0xf4)
        return -1;
    return b < 0xe0 ? 1 : b < 0xf0 ? 2 : 3;
}

static inline bool utf8_is_valid(const void *ptr, size_t len) {
    const uint8_t *at = ptr;
    for (size_t i = 0; i < len;) {
        if (at[i] < 0x80) {
            i++;
            continue;
        }

        uint8_t least, most;
        int follow = utf8_follow(at[i++], &least, &most);
        if (follow < 0 || len - i < (size_t)follow)
            return false;
        for (; follow > 0; follow--, i++) {
            if (at[i] < least || at[i] > most)
                return false;
            least = 0x80;
            most = 0xbf;
        }
    }
    return true;
}

/* The beginning of s, with at most bytes_max bytes and no half character. Borrows from s; takes null. */
static inline struct str utf8_cut(struct str s, int32_t bytes_max) {
    if (s.len <= bytes_max)
        return s;

    int32_t len = bytes_max;
    while (len > 0 && ((uint8_t)s.ptr[len] & 0xc0) == 0x80)
        len--;
    return (struct str){s.ptr, len};
}

/* A terminated copy, cut as by utf8_cut. A null text becomes "". out_bytes: at least 1. */
static inline void utf8_copy(struct str s, char *out, size_t out_bytes) {
    const size_t len = s.len > 0 ? (size_t)utf8_cut(s, (int32_t)out_bytes - 1).len : 0;
    memcpy(out, len > 0 ? s.ptr : "", len);
    out[len] = '\0';
}
#endif
