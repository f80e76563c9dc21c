#include "backend/iggy/fetch/time_seek.h"

#include <assert.h>
#include <sys/param.h>

static void seek_begin_scan(struct time_seek *s, int64_t offset) {
    s->from = s->scan_from = MAX(offset, s->skipped_from);
    s->is_sample = false;
    s->passed_count = 0;
    s->level_ms = INT64_MIN;
}

/* The next sample, or the scan if samples would save little of it. */
static void seek_narrow(struct time_seek *s) {
    const int64_t margin = s->plan.margin;
    assert(s->low >= 0 && s->low <= s->high);

    if (s->high - margin > s->skipped_from && s->high - s->low > margin / 8) {
        s->from = s->low + MIN(s->stride, (s->high - s->low) / 2);
        s->is_sample = true;
    } else {
        seek_begin_scan(s, s->low - margin);
    }
}

void time_seek_init(struct time_seek *s, const struct time_plan *plan) {
    assert(plan->arrival >= 0 && plan->margin > 0 && plan->stride_min > 0);
    *s = (struct time_seek){.plan = *plan, .high = plan->arrival, .limit = plan->end, .stride = INT64_MAX};
    seek_narrow(s);
}

/* A sample counts by its greatest time, because single late records hide no match. */
static void seek_on_sample(struct time_seek *s, const struct time_page *page) {
    const bool has_fallen = s->checks_order && page->greatest_ms < s->level_ms;
    if (page->match >= 0)
        s->limit = s->from;

    if (page->match >= 0 || page->next <= s->from || has_fallen) {
        s->high = s->from;
    } else {
        s->low = MIN(page->next, s->high);
        s->level_ms = page->greatest_ms;
        if (s->stride < s->plan.messages_count / TIME_STRIDES_COUNT)
            s->stride = MIN(2 * s->stride, s->plan.messages_count / TIME_STRIDES_COUNT);
    }
    seek_narrow(s);
}

/* The scan ends without a match before `next`, and samples follow. */
static void seek_leave_scan(struct time_seek *s, int64_t next) {
    s->low = s->skipped_from = next;
    s->high = MAX(s->limit >= next ? s->limit : s->plan.end, next);
    s->checks_order = !s->is_hurried;
    s->stride = s->is_hurried ? INT64_MAX : s->plan.stride_min;
    seek_narrow(s);
}

static void seek_on_scan(struct time_seek *s, const struct time_page *page, bool is_late) {
    assert(page->next > s->from);

    /* Only the times behind the place set the level: those before it may have fallen there. */
    if (s->from >= s->high) {
        s->passed_count += page->count;
        s->level_ms = MAX(s->level_ms, page->greatest_ms);
    }

    const bool begins_hurry = is_late && !s->is_hurried;
    s->is_hurried |= is_late;
    if (begins_hurry || (s->passed_count >= s->plan.margin && !s->plan.scans_all))
        seek_leave_scan(s, page->next);
    else
        s->from = page->next;
}

/*
 * A match in the first half of the margin shows more disorder than the margin covers, as from two sources of
 * which one lags. Then the scan begins again, twice as far before its place.
 */
static bool seek_on_match(struct time_seek *s, int64_t match, bool is_late) {
    assert(s->skipped_from <= s->scan_from && s->scan_from <= s->low);
    if (is_late || s->scan_from == s->skipped_from || match - s->scan_from >= s->plan.margin / 2)
        return true;

    s->high = s->limit = MAX(match, s->low);
    seek_begin_scan(s, s->scan_from - (s->low - s->scan_from));
    return false;
}

bool time_seek_step(struct time_seek *s, const struct time_page *page, bool is_late) {
    if (s->is_sample)
        seek_on_sample(s, page);
    else if (page->match >= 0)
        return seek_on_match(s, page->match, is_late);
    else
        seek_on_scan(s, page, is_late);
    return false;
}
