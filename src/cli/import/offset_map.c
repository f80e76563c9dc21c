#include "cli/import/offset_map.h"

bool offset_range_append(struct offset_range *last, int64_t source_offset, struct offset_range *closed_out) {
    ASSERT_ALWAYS(source_offset >= last->source + last->count);
    if (last->count > 0 && source_offset == last->source + last->count) {
        last->count++;
        return false;
    }

    const struct offset_range old = *last;
    *last = (struct offset_range){source_offset, old.target + old.count, 1};
    *closed_out = old;
    return old.count > 0;
}

int64_t offset_range_position(struct offset_range r, int64_t source_offset) {
    assert(source_offset >= r.source);
    return r.target + (source_offset - r.source < r.count ? source_offset - r.source : r.count);
}

int64_t offset_range_source(struct offset_range r, int64_t target_offset) {
    ASSERT_ALWAYS(offset_range_has_target(r, target_offset));
    return r.source + (target_offset - r.target);
}

struct offset_range offset_range_cut(struct offset_range r, int64_t target_end) {
    if (target_end - r.target < r.count)
        r.count = target_end > r.target ? target_end - r.target : 0;
    return r;
}
