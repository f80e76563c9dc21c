#include "base/limit.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/metrics.h"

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

int64_t limit_max(struct limit *l) {
    if (atomic_load(&l->effective_max) == 0)
        atomic_store(&l->effective_max, limit_of(l->name, l->max));
    return atomic_load(&l->effective_max);
}

void limit_warn(struct limit *l, struct log_field subject) {
    assert(subject.key);

    int64_t suppressed;
    if (log_limit_pass(&l->warnings, LOG_LIMIT_MS, &suppressed))
        log_line(LOG_WARN, "limits", "a limit is reached, so nothing more can be added",
                 LTEXT("limit", l->name), LINT("max", limit_max(l)), subject, LINT("suppressed", suppressed));
}

bool limit_is_exceeded(struct limit *l, int64_t needed, struct log_field subject) {
    if (needed <= limit_max(l))
        return false;

    limit_warn(l, subject);
    return true;
}

void limit_write(struct limit *l, int64_t used, FILE *to) {
    metric_limit(to, l->name, used, limit_max(l));
}
