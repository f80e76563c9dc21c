#include "cli/client/option_values.h"

#include <errno.h>
#include <stdlib.h>

#include "base/address.h"
#include "cli/client/report.h"

bool option_parse_number(const char *text, int64_t min, int64_t max, int64_t *out) {
    char *end = NULL;
    errno = 0;
    *out = strtoll(text, &end, 10);
    return end != text && !*end && !errno && *out >= min && *out <= max;
}

const char *option_parse_addresses(struct arena *a, const char *text) {
    const char *all = NULL;
    char one[ADDRESS_TEXT_BYTES];

    for (struct str list = str_of(text), entry; str_next_part(&list, ',', &entry);) {
        if (str_trimmed(entry).len == 0 || !address_list_next(&entry, one))
            continue;

        const char *prefix_end = strstr(one, "://");
        const char *bare = prefix_end ? prefix_end + strlen("://") : one;
        if (bare[0] == ':')
            bare = needed((char *)arena_printf(a, "localhost%s", bare).ptr);
        if (address_parse(bare).port <= 0 || strpbrk(bare, "/@"))
            return NULL;

        all = needed((char *)arena_printf(a, "%s%s%s", all ? all : "", all ? "," : "", bare).ptr);
    }
    return all;
}
