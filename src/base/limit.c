#include "base/limit.h"

#include <stdlib.h>
#include <string.h>

int64_t limit_of(const char *name, int64_t max) {
    assert(max > 0);
    size_t name_len = strlen(name);

    for (const char *entry = getenv("KGW_TEST_LIMITS"); entry; entry = strchr(entry, ',')) {
        entry += *entry == ',';
        if (strncmp(entry, name, name_len) != 0 || entry[name_len] != '=')
            continue;

        int64_t lowered = strtoll(entry + name_len + 1, NULL, 10);
        return lowered > 0 && lowered < max ? lowered : max;
    }
    return max;
}
