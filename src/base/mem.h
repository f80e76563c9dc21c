/* All heap memory comes from here (tools/check_words), so that tests can let allocations fail. */
#ifndef BASE_MEM_H
#define BASE_MEM_H

#include "base/base.h"

/* Not zeroed. NULL: out of memory. */
MUST_USE void *mem_take(size_t size);

/* Zeroed. NULL: out of memory, or the product overflows. */
MUST_USE void *mem_take_zeroed(size_t count, size_t size);

/* As realloc: if it returns NULL, ptr is still valid. */
MUST_USE void *mem_grow(void *ptr, size_t size);

/* Make room for `needed` elements in an array that grows by doubling. array: address of its pointer. False: out of memory, and nothing has changed. */
MUST_USE bool mem_reserve(void *array, int32_t *room, int32_t needed, size_t element_bytes);
#define MEM_RESERVE(array, room, needed) mem_reserve(&(array), &(room), (needed), sizeof *(array))

/* A terminated copy; "" for a null string (len -1). NULL: out of memory. */
MUST_USE char *mem_text(struct str s);

void mem_free(void *ptr); /* takes NULL */

/* Give free pages back to the system, after many small blocks were freed. Can take milliseconds. */
void mem_trim(void);

/*
 * Before mem_free of a large block: give its pages back to the system, and lose its content. mem_trim would
 * miss a block at the end of a thread's heap.
 */
void mem_discard(void *ptr, size_t size);

/* For tests with one thread: the nth allocation from now on fails (1: the next one; 0: none). */
void mem_fail_at(int64_t nth);
bool mem_fail_pending(void); /* that allocation has not happened yet */
#endif
