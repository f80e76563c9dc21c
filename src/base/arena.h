/* Memory for one request: taken in pieces, released together. Not for several threads at the same time. */
#ifndef BASE_ARENA_H
#define BASE_ARENA_H

#include "base/quota.h"

struct arena_chunk;

struct arena {
    struct arena_chunk *chunks; /* owned; newest first */
    uint8_t *at, *end;          /* free part of the newest chunk, or of the first memory */
    size_t taken_bytes;         /* in all chunks, without the first memory */
    size_t bytes_max;
    struct quota *quota; /* borrowed; counts the chunks; set after arena_init; NULL: no limit but bytes_max */
};

/*
 * An empty arena.
 * first, first_bytes  memory to use before any chunk is allocated; borrowed, may be NULL and 0
 * bytes_max           limit on what is allocated beyond it
 */
void arena_init(struct arena *a, void *first, size_t first_bytes, size_t bytes_max);

/* Zeroed memory, aligned for any type, valid until arena_release. NULL: over bytes_max, or out of memory. */
MUST_USE void *arena_take(struct arena *a, size_t size);

/* The same for count elements. NULL also if the product overflows. count 0 gives a valid pointer. */
MUST_USE void *arena_take_many(struct arena *a, size_t count, size_t size);
#define arena_take_array(a, type, count) ((type *)arena_take_many((a), (size_t)(count), sizeof(type)))

/* A terminated copy of s, never with ptr NULL. len -1: out of memory. */
MUST_USE struct str arena_text(struct arena *a, struct str s);

/* printf into the arena. len -1: out of memory. */
MUST_USE struct str arena_printf(struct arena *a, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

void arena_release(struct arena *a); /* a may be zeroed, or released already */
#endif
