/*
 * Polynomials are bit-reflected: bit 31 of a word is the coefficient of x^0.
 * The instruction of x86-64 has a latency of three cycles and a throughput of one, so three streams are computed at the same time, and joined: the
 * state of a stream times x^(64 n) is its state after n words of zeros, and states are added by xor.
 * With AVX-512, carry-less multiplication first reduces long input to one block.
 */
#include "base/crc32c.h"

#include "base/le.h"

#define POLYNOMIAL   0x82f63b78u
#define SLICES       8
#define STREAM_WORDS ((size_t)128) /* longest stream; more would need larger tables */

static uint32_t slice[SLICES][256]; /* slice[i][b]: byte b followed by i bytes of zeros */

static void make_slices(void) {
    for (uint32_t b = 0; b < 256; b++) {
        uint32_t v = b;
        for (int bit = 0; bit < 8; bit++)
            v = (v >> 1) ^ ((v & 1) ? POLYNOMIAL : 0);
        slice[0][b] = v;
    }
    for (int i = 1; i < SLICES; i++) {
        for (uint32_t b = 0; b < 256; b++)
            slice[i][b] = slice[0][slice[i - 1][b] & 0xff] ^ (slice[i - 1][b] >> 8);
    }
}

uint32_t crc32c_portable(uint32_t crc, const void *ptr, size_t len) {
    const uint8_t *p = ptr;
    crc = ~crc;
    for (; len >= 8; len -= 8, p += 8) {
        uint32_t low = le_get32(p) ^ crc, high = le_get32(p + 4);
        crc = 0;
        for (int i = 0; i < 4; i++)
            crc ^= slice[7 - i][low >> (8 * i) & 0xff] ^ slice[3 - i][high >> (8 * i) & 0xff];
    }
    for (; len > 0; len--, p++)
        crc = slice[0][(crc ^ *p) & 0xff] ^ (crc >> 8);
    return ~crc;
}

#if defined(__x86_64__)
#include <immintrin.h>

#define HARDWARE __attribute__((target("sse4.2,pclmul")))

/* power[n] is x^(64 n - 33): the product of two reflected words is one bit too low, and the instruction multiplies by x^32. */
static uint32_t power[2 * STREAM_WORDS + 1];

static void make_powers(void) {
    uint32_t v = 1; /* x^31 */
    for (size_t n = 1; n < COUNT_OF(power); n++) {
        power[n] = v;
        for (int i = 0; i < 8; i++)
            v = slice[0][v & 0xff] ^ (v >> 8);
    }
}

HARDWARE static inline __m128i times_power(uint64_t state, size_t n) {
    return _mm_clmulepi64_si128(_mm_cvtsi64_si128((int64_t)state), _mm_cvtsi64_si128((int64_t)power[n]), 0);
}

/* The state after 3 n words at p. */
HARDWARE static inline uint64_t three_streams(uint64_t a, const uint8_t *p, size_t n) {
    uint64_t b = 0, c = 0;
    const uint8_t *end = p + 8 * n;
    for (; p < end; p += 8) {
        a = _mm_crc32_u64(a, le_get64(p));
        b = _mm_crc32_u64(b, le_get64(p + 8 * n));
        c = _mm_crc32_u64(c, le_get64(p + 16 * n));
    }
    __m128i ab = _mm_xor_si128(times_power(a, 2 * n), times_power(b, n));
    return c ^ _mm_crc32_u64(0, (uint64_t)_mm_cvtsi128_si64(ab));
}

HARDWARE static uint32_t crc32c_hardware(uint32_t crc, const void *ptr, size_t len) {
    const uint8_t *p = ptr;
    uint64_t state = ~crc;
    while (len >= 3 * 8 * 2) { /* for shorter data, joining costs more than it saves */
        size_t n = len / (3 * 8) < STREAM_WORDS ? len / (3 * 8) : STREAM_WORDS;
        state = three_streams(state, p, n);
        p += 3 * 8 * n;
        len -= 3 * 8 * n;
    }
    for (; len >= 8; len -= 8, p += 8)
        state = _mm_crc32_u64(state, le_get64(p));
    for (; len > 0; len--, p++)
        state = _mm_crc32_u8((uint32_t)state, *p);
    return ~(uint32_t)state;
}

#define VECTORS __attribute__((target("sse4.2,pclmul,avx512f,vpclmulqdq")))

enum { BLOCK_VECTORS = 4, BLOCK_BYTES = BLOCK_VECTORS * 64, BLOCK_WORDS = BLOCK_BYTES / 8 };

/* Each block is multiplied by x^(8 BLOCK_BYTES) and added to the next one, which keeps the remainder. */
VECTORS static uint32_t crc32c_vectors(uint32_t crc, const void *ptr, size_t len) {
    if (len < (size_t)2 * BLOCK_BYTES)
        return crc32c_hardware(crc, ptr, len);

    const uint8_t *p = ptr;
    __m512i block[BLOCK_VECTORS];
    memcpy(block, p, BLOCK_BYTES);
    block[0] = _mm512_xor_si512(block[0], _mm512_maskz_set1_epi32(1, (int)~crc));

    const __m512i factors =
        _mm512_broadcast_i32x4(_mm_set_epi64x(power[BLOCK_WORDS], power[BLOCK_WORDS + 1]));
    for (p += BLOCK_BYTES, len -= BLOCK_BYTES; len >= BLOCK_BYTES; p += BLOCK_BYTES, len -= BLOCK_BYTES) {
#pragma GCC unroll 4
        for (size_t i = 0; i < BLOCK_VECTORS; i++) {
            const __m512i first = _mm512_clmulepi64_epi128(block[i], factors, 0x00);
            const __m512i second = _mm512_clmulepi64_epi128(block[i], factors, 0x11);
            block[i] = _mm512_xor_si512(_mm512_xor_si512(first, second), _mm512_loadu_si512(p + 64 * i));
        }
    }

    /* The block includes the first state, so its own CRC begins with a state of zero. */
    const uint32_t so_far = crc32c_hardware(~0U, block, BLOCK_BYTES);
    _mm256_zeroupper(); /* gcc 12 leaves it out here; without it, later SSE code is slow on some CPUs */
    return crc32c_hardware(so_far, p, len);
}
#elif defined(__aarch64__)
#include <arm_acle.h>
#include <sys/auxv.h>

/* The instructions are optional in ARMv8.0. */
__attribute__((target("+crc"))) static uint32_t crc32c_hardware(uint32_t crc, const void *ptr, size_t len) {
    const uint8_t *p = ptr;
    crc = ~crc;

    for (; len >= 8; len -= 8, p += 8)
        crc = __crc32cd(crc, le_get64(p));
    for (; len > 0; len--, p++)
        crc = __crc32cb(crc, *p);
    return ~crc;
}
#endif

static uint32_t (*best)(uint32_t crc, const void *ptr, size_t len) = crc32c_portable;
static uint32_t (*scalar)(uint32_t crc, const void *ptr, size_t len) = crc32c_portable;

__attribute__((constructor)) static void choose_best(void) {
    make_slices();
#if defined(__x86_64__)
    make_powers();
    __builtin_cpu_init();
    if (__builtin_cpu_supports("sse4.2") && __builtin_cpu_supports("pclmul"))
        best = scalar = crc32c_hardware;
    if (best == crc32c_hardware && __builtin_cpu_supports("avx512f") && __builtin_cpu_supports("vpclmulqdq"))
        best = crc32c_vectors;
#elif defined(__aarch64__)
    if (getauxval(AT_HWCAP) & HWCAP_CRC32)
        best = scalar = crc32c_hardware;
#endif
}

uint32_t crc32c(uint32_t crc, const void *ptr, size_t len) {
    return best(crc, ptr, len);
}

uint32_t crc32c_scalar(uint32_t crc, const void *ptr, size_t len) {
    return scalar(crc, ptr, len);
}
