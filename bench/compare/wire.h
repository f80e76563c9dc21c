/* What raw.c and limit.c share: the fields of Kafka's protocol, numbers on the command line, and errors. */
#ifndef BENCH_WIRE_H
#define BENCH_WIRE_H

#include <err.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

enum { API_PRODUCE = 0, PRODUCE_VERSION = 7, API_FETCH = 1, FETCH_VERSION = 11 };

/* Bytes that are not read yet. A read beyond them ends the program. */
struct reader {
    const uint8_t *at;
    size_t left;
};

static inline const uint8_t *take(struct reader *r, size_t size) {
    if (size > r->left)
        errx(1, "a frame is shorter than its fields");

    r->at += size;
    r->left -= size;
    return r->at - size;
}

/* A signed big-endian number of `size` bytes. */
static inline int64_t number_at(const uint8_t *at, size_t size) {
    uint64_t value = at[0] & 0x80 ? UINT64_MAX : 0;
    for (size_t i = 0; i < size; i++)
        value = value << 8 | at[i];
    return (int64_t)value;
}

static inline int64_t take_number(struct reader *r, size_t size) {
    return number_at(take(r, size), size);
}

/* A string (prefix_size 2) or bytes (4). Null counts as empty. */
static inline struct reader take_sized(struct reader *r, size_t prefix_size) {
    const int64_t prefix = take_number(r, prefix_size);
    const size_t size = prefix < 0 ? 0 : (size_t)prefix;
    return (struct reader){take(r, size), size};
}

/* The size of the frame at the front with its prefix, or 0 while a part of the frame is missing. */
static inline size_t whole_frame_size(const uint8_t *at, size_t size) {
    if (size < 4)
        return 0;

    const size_t frame_size = 4 + (size_t)(uint32_t)number_at(at, 4);
    return frame_size <= size ? frame_size : 0;
}

/* Each put function returns the end of the field that it wrote. */
static inline uint8_t *put_number(uint8_t *at, size_t size, int64_t value) {
    for (size_t i = 0; i < size; i++)
        at[i] = (uint8_t)((uint64_t)value >> 8 * (size - 1 - i));
    return at + size;
}

static inline uint8_t *put_sized(uint8_t *at, size_t prefix_size, const void *bytes, size_t size) {
    at = put_number(at, prefix_size, (int64_t)size);
    memcpy(at, bytes, size);
    return at + size;
}

static inline double argument_number(const char *text) {
    char *end;
    const double value = strtod(text, &end);
    if (end == text || *end)
        errx(2, "not a number: %s", text);
    return value;
}

/* Zeroed memory, or the end of the program. */
static inline void *allocate(size_t count, size_t size) {
    void *memory = calloc(count, size);
    if (!memory)
        err(1, "calloc");
    return memory;
}

#endif
