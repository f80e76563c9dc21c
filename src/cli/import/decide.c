#include "cli/import/decide.h"

enum resume_verdict decide_ends(const struct copy_progress *p, struct log_bounds source,
                                struct log_bounds target) {
    assert(p->confirmed <= p->planned);
    if (target.end > p->planned)
        return RESUME_FOREIGN_RECORDS;
    return source.end < p->source_next ? RESUME_SOURCE_SHORTER : RESUME_GO_ON;
}

enum resume_verdict decide_start(const struct copy_progress *p, struct log_bounds source) {
    const bool has_begun = p->source_next != OFFSET_NONE;
    return has_begun && source.start > p->source_next ? RESUME_SOURCE_DELETED : RESUME_GO_ON;
}

int64_t decide_doubt_start(const struct copy_progress *p, struct log_bounds target) {
    /*
     * The last confirmed record shows a topic that was made again. If the target has lost confirmed records,
     * nothing says where the loss began.
     */
    const int64_t from = target.end < p->confirmed ? 0 : p->confirmed - 1;
    return from > target.start ? from : target.start;
}

int64_t decide_verify_start(const struct copy_progress *p, struct log_bounds target, int64_t verified,
                            int64_t deleted_from) {
    if (p->needs_check || verified <= 0 || verified > target.end)
        return 0;

    /* The last verified record shows a topic that was made again. */
    return verified - 1 < deleted_from ? verified - 1 : deleted_from;
}

bool decide_tombstone_risk(const struct copy_progress *p, int64_t delete_retention_ms, int64_t now_wall_ms) {
    return p->planned > 0 && now_wall_ms - p->whole_ms >= delete_retention_ms;
}

int64_t decide_size_limit(int64_t limit_bytes, int64_t kept_bytes) {
    assert(limit_bytes >= 0 && kept_bytes >= 0);
    const int64_t mib = (int64_t)1 << 20;
    return kept_bytes <= limit_bytes ? limit_bytes : ((kept_bytes + kept_bytes / 4) / mib + 1) * mib;
}

enum position_verdict decide_position(struct position_memory memory, int64_t current, int64_t wanted) {
    assert(wanted >= 0);
    if (current == wanted)
        return POSITION_EQUAL;

    const bool is_ours = current == OFFSET_NONE || current == memory.before || current == memory.wanted;
    return is_ours ? POSITION_TO_SET : POSITION_MOVED;
}

static enum record_verdict compare_digests(const struct record_digest *s, const struct record_digest *t) {
    if (s->has_key != t->has_key || s->key != t->key)
        return RECORD_OTHER_KEY;
    if (s->has_value != t->has_value || s->value != t->value)
        return RECORD_OTHER_VALUE;
    if (s->headers != t->headers)
        return RECORD_OTHER_HEADERS;
    return record_time_is_kept(s->time_ms) && s->time_ms != t->time_ms ? RECORD_OTHER_TIME : RECORD_EQUAL;
}

enum record_verdict decide_record(const struct record_pair *pair, struct absence_rules rules) {
    const struct record_digest *source = &pair->source, *target = &pair->target;
    if (source->exists && target->exists)
        return compare_digests(source, target);
    if (!source->exists && (!target->exists || pair->is_below_source_start))
        return RECORD_EQUAL;

    if (source->exists && pair->is_below_target_start && source->time_ms < rules.expires_before_ms)
        return RECORD_EXPIRED;
    if (!rules.compacts)
        return source->exists ? RECORD_ONLY_ON_SOURCE : RECORD_ONLY_ON_TARGET;

    /*
     * Compaction also removes tombstones and records without a key, and nothing replaces those. A side that
     * has removed a tombstone is trusted to have removed the earlier records of its key.
     */
    const struct record_digest *left = source->exists ? source : target;
    return left->has_key && left->has_value ? RECORD_REPLACED : RECORD_EQUAL;
}
