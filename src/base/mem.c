#include "base/mem.h"

#include <malloc.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

static _Atomic int64_t fail_in; /* 0: off */

static bool fails_now(void) {
    if (atomic_load_explicit(&fail_in, memory_order_relaxed) == 0)
        return false;
    return atomic_fetch_sub_explicit(&fail_in, 1, memory_order_relaxed) == 1;
}

void *mem_take(size_t size) {
    return fails_now() ? NULL : malloc(size > 0 ? size : 1);
}

void *mem_take_zeroed(size_t count, size_t size) {
    return fails_now() ? NULL : calloc(count > 0 ? count : 1, size > 0 ? size : 1);
}

void *mem_grow(void *ptr, size_t size) {
    return fails_now() ? NULL : realloc(ptr, size > 0 ? size : 1);
}

bool mem_reserve(void *array, int32_t *room, int32_t needed, size_t element_bytes) {
    if (needed <= *room)
        return true;
    void *elements;
    int32_t grown = *room < INT32_MAX / 2 ? *room * 2 : INT32_MAX;
    if (grown < needed)
        grown = needed < 8 ? 8 : needed;
    memcpy(&elements, array, sizeof elements);
    elements = mem_grow(elements, (size_t)grown * element_bytes);
    if (!elements)
        return false;
    memcpy(array, &elements, sizeof elements);
    *room = grown;
    return true;
}

char *mem_text(struct str s) {
    size_t len = s.len > 0 ? (size_t)s.len : 0;
    char *text = mem_take(len + 1);
    if (!text)
        return NULL;
    if (len > 0)
        memcpy(text, s.ptr, len);
    text[len] = '\0';
    return text;
}

void mem_free(void *ptr) {
    free(ptr);
}

void mem_discard(void *ptr, size_t size) {
    const size_t page_bytes = (size_t)sysconf(_SC_PAGESIZE), head_bytes = -(uintptr_t)ptr % page_bytes;
    if (size >= head_bytes + page_bytes)
        (void)madvise((uint8_t *)ptr + head_bytes, (size - head_bytes) / page_bytes * page_bytes,
                      MADV_DONTNEED);
}

void mem_trim(void) {
#ifdef __GLIBC__
    (void)malloc_trim(0);
#endif
}

void mem_fail_at(int64_t nth) {
    atomic_store(&fail_in, nth);
}

bool mem_fail_pending(void) {
    return atomic_load(&fail_in) > 0;
}
