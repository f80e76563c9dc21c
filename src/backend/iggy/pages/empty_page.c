#include "backend/iggy/pages/empty_page.h"

/* Iggy also answers a failed read of the first message with none, so only the counters prove an expiry. */
static enum empty_verdict explain_without_first(const struct empty_page *e) {
    if (!e->counters)
        return EMPTY_ASK_COUNTERS;

    /* Without a message, the counters look the same for the ends 0 and 1. */
    const int64_t passed = e->offset == 0 && e->end == 1 ? 0 : e->offset + 1;
    return metadata_has_expired(e->counters, passed) ? EMPTY_EXPIRED : EMPTY_UNEXPLAINED;
}

/* After a crash, Iggy can restore an end without its last messages. Then the counters lack them, too. */
static enum empty_verdict explain_after_first(const struct empty_page *e) {
    assert(e->start < e->offset && e->offset < e->end);
    if (e->last == PROBE_NOT_SENT)
        return EMPTY_ASK_LAST;
    if (e->last == PROBE_HAS_MESSAGE || e->may_lag)
        return EMPTY_UNEXPLAINED;

    if (!e->counters)
        return EMPTY_ASK_COUNTERS;
    return metadata_fits_between(e->counters, e->start, e->offset) ? EMPTY_FALSE_END : EMPTY_UNEXPLAINED;
}

enum empty_verdict empty_page_explain(const struct empty_page *e) {
    assert(e->offset >= 0);
    if (e->reports_faults)
        return EMPTY_FALSE_END;

    if (e->first == PROBE_NOT_SENT)
        return EMPTY_ASK_FIRST;
    if (e->first == PROBE_EMPTY)
        return explain_without_first(e);

    if (e->offset < e->start)
        return EMPTY_BELOW_START;
    return e->offset > e->start && e->offset < e->end ? explain_after_first(e) : EMPTY_UNEXPLAINED;
}
