#include "backend/iggy/topic_log/trims.h"

#define STORED_FACTOR 2 /* a server is assumed to store a message in at most this many times its size */

/*
 * Iggy does not show the ends of segments. The first bound fails if a foreign batch has exceeded batch_max,
 * and the second if Iggy has closed needed segments early. So the lower one holds unless both have happened.
 */
static int64_t needless_segments(const struct trim_view *view, const struct trim_need *need) {
    const int64_t batch_max = need->batch_max > LOG_BATCH_BYTES ? need->batch_max : LOG_BATCH_BYTES;
    const int64_t needed_bytes = STORED_FACTOR * need->bytes + batch_max;

    const int64_t by_size =
        (view->size_bytes - needed_bytes - TRIM_KEEP_BYTES) / (view->segment_bytes + batch_max);
    const int64_t by_count = view->segments_count - (needed_bytes / view->segment_bytes + 2);
    return by_size < by_count ? by_size : by_count;
}

enum trim_step trim_plan(const struct trim_claim *last, const struct trim_view *view,
                         const struct trim_need *need, int64_t wall_ms, struct trim_claim *out) {
    ASSERT_ALWAYS(view->segment_bytes > 0 && need->bytes >= 0);
    const int64_t needless = needless_segments(view, need);
    if (needless < 1 || view->first >= need->base)
        return TRIM_NOTHING;

    const bool has_moved = last->serial == 0 || view->first > last->first;
    const bool counts_deleted = view->end <= view->first || view->messages_count > view->end - view->first;
    if (counts_deleted || view->first < last->first ||
        (!has_moved && wall_ms - last->wall_ms < TRIM_RETRY_MS))
        return TRIM_WAIT;

    /* After a day without a new debt, only the last claim can still be under way. */
    struct trim_claim claim = {last->serial + 1, view->first, last->debts, wall_ms, last->raised_wall_ms};
    if (claim.debts == 0 || wall_ms - last->raised_wall_ms > TRIM_DEBT_MS)
        claim.debts = 1;
    if (!has_moved) {
        claim.debts++;
        claim.raised_wall_ms = wall_ms;
    }
    if (claim.debts > (uint64_t)needless)
        return TRIM_NOTHING;

    *out = claim;
    return TRIM_CLAIM;
}
