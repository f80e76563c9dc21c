#include "kafka/names.h"

#include <stdlib.h>

static int compare_keys(const struct name_key *a, const struct name_key *b) {
    return a->number != b->number ? (a->number < b->number ? -1 : 1) : str_compare(a->name, b->name);
}

/* Equal keys stay in the order of the request. */
static int compare_places(const void *a, const void *b) {
    const struct name_key *x = *(const struct name_key *const *)a, *y = *(const struct name_key *const *)b;
    int order = compare_keys(x, y);
    return order != 0 ? order : (x > y) - (x < y);
}

const struct name_key **names_sort(struct request *r, const struct name_key *keys, int32_t count) {
    const struct name_key **sorted = request_array(r, const struct name_key *, count);
    if (!sorted)
        return NULL;

    for (int32_t i = 0; i < count; i++)
        sorted[i] = &keys[i];
    qsort(sorted, (size_t)count, sizeof *sorted, compare_places);
    return sorted;
}

const struct name_key *names_find_last(const struct name_key *const *sorted, int32_t count,
                                       const struct name_key *wanted) {
    const struct name_key *found = NULL;
    for (int32_t low = 0, high = count; low < high;) {
        const int32_t middle = low + (high - low) / 2;
        const int order = compare_keys(sorted[middle], wanted);
        if (order == 0)
            found = sorted[middle];

        if (order <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return found;
}

struct name_place *names_place(struct request *r, const struct name_key *keys, int32_t count) {
    struct name_place *out = request_array(r, struct name_place, count);
    const struct name_key **sorted = out ? names_sort(r, keys, count) : NULL;
    int32_t first = 0;
    if (!sorted)
        return NULL;
    for (int32_t i = 0; i < count; i++) {
        int32_t at = (int32_t)(sorted[i] - keys);
        bool same = i > 0 && compare_keys(sorted[i], sorted[i - 1]) == 0;
        first = same ? first : at;
        out[at] = (struct name_place){first, same};
        out[first].repeated |= same;
    }
    return out;
}

struct name_place *names_place_at(struct request *r, const void *elements, size_t element_bytes,
                                  size_t name_offset, int32_t count) {
    struct name_key *keys = request_array(r, struct name_key, count);
    for (int32_t i = 0; keys && i < count; i++)
        memcpy(&keys[i].name, (const char *)elements + (size_t)i * element_bytes + name_offset,
               sizeof keys[i].name);
    return names_place(r, keys, count);
}
