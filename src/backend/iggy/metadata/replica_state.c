#include "backend/iggy/metadata/replica_state.h"

#include <assert.h>
#include <sys/param.h>

struct replica_state replica_state_next(struct replica_state state, const struct replica_report *report) {
    assert(report->now_ms > 0 && report->members_count <= UINT8_MAX && report->in_sync_count >= 0);
    if (report->in_sync_count >= report->members_count)
        return (struct replica_state){};

    const int32_t quorum = replicas_write_quorum(report->members_count);
    if (report->in_sync_count >= quorum)
        return (struct replica_state){.missing_count =
                                          (uint8_t)(report->members_count - report->in_sync_count)};

    if (state.short_since_ms <= report->blind_ms)
        state.short_since_ms = report->now_ms;

    /* No election helps a partition that needs all its members. */
    const bool has_no_spare = quorum == report->members_count && report->has_node_down;
    const int64_t due_ms = MAX(state.short_since_ms + (has_no_spare ? OUTAGE_NO_SPARE_MS : OUTAGE_MS),
                               report->known_ms + OUTAGE_MS);
    if (report->now_ms < due_ms)
        return state;

    /* Iggy's leader also leaves out a member that only it cannot hear. Such a partition still commits. */
    state.is_offline = report->in_sync_count == 0 || report->has_node_down;
    state.missing_count = (uint8_t)(report->members_count - (state.is_offline ? 0 : report->in_sync_count));
    return state;
}

/* A partition that is not offline commits, so its write quorum is in sync. */
uint8_t replica_state_missing(struct replica_state state, int32_t members_count, int32_t restarted_count) {
    const int32_t spare_count = members_count > 0 ? members_count - replicas_write_quorum(members_count) : 0;
    return (uint8_t)MAX(state.missing_count, MIN(restarted_count, spare_count));
}
