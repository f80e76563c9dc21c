#include "mapping/header_names.h"

#include <stdlib.h>

#include "base/search.h"

static_assert(offsetof(struct record_header, key) == 0, "compare_str reads the start of a header");

bool header_names_repeat(struct record_header *headers, int32_t count) {
    assert(count >= 0);

    const bool is_sorted = count > HEADER_NAMES_FEW;
    if (is_sorted)
        qsort(headers, (size_t)count, sizeof *headers, compare_str);

    for (int32_t i = 1; i < count; i++)
        for (int32_t before = is_sorted ? i - 1 : 0; before < i; before++)
            if (str_equal(headers[before].key, headers[i].key))
                return true;
    return false;
}
