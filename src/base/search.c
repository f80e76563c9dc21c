#include "base/search.h"

size_t search_place(const void *key, const void *rows, size_t count, size_t row_bytes, compare_fn *compare) {
    size_t low = 0, high = count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (compare(key, (const char *)rows + middle * row_bytes) > 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

void *search_find(const void *key, const void *rows, size_t count, size_t row_bytes, compare_fn *compare) {
    size_t place = search_place(key, rows, count, row_bytes, compare);
    if (place == count)
        return NULL;

    const char *row = (const char *)rows + place * row_bytes;
    return compare(key, row) == 0 ? (void *)(uintptr_t)row : NULL;
}

#define COMPARE_NUMBERS(name, type)                          \
    int name(const void *key, const void *row) {             \
        type a = *(const type *)key, b = *(const type *)row; \
        return (a > b) - (a < b);                            \
    }
COMPARE_NUMBERS(compare_i32, int32_t)
COMPARE_NUMBERS(compare_u32, uint32_t)
COMPARE_NUMBERS(compare_u64, uint64_t)

int compare_str(const void *key, const void *row) {
    return str_compare(*(const struct str *)key, *(const struct str *)row);
}
