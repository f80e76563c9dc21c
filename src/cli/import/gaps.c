#include "cli/import/gaps.h"

#include "base/clock.h"
#include "cli/import/groups.h"
#include "cli/import/reader.h"
#include "cli/import/survey.h"
#include "cli/import/topic_notes.h"

#define LISTED_MAX 20 /* for one partition */

bool gaps_accept(struct import_run *r, const struct import_part *p, struct accepted_span gap) {
    assert(gap.first < gap.end);
    if (r->job->mode == IMPORT_VERIFY || !name_pattern_matches(r->job->accepted_gaps, p->topic->name))
        return false;

    if (job_writes(r->job))
        state_save_accepted(r->job->state, p->saved.id, gap);
    return true;
}

/* ---- on the target ---- */

bool gaps_accept_on_target(struct import_run *r, struct import_part *p, int64_t first) {
    if (p->target.start > p->saved.progress.planned)
        return false;

    const struct accepted_span gap = {ACCEPTED_TARGET_GAP, part_origin(r, p, first),
                                      part_origin(r, p, p->target.start - 1) + 1};
    if (!gaps_accept(r, p, gap))
        return false;

    p->accepted_below = gap.end;
    return true;
}

static void check_deleted(struct import_run *r, struct import_part *p) {
    const struct import_topic *t = p->topic;
    const int64_t first = part_position(r, p, offset_max(p->unexpired, part_needed_from(p)));
    if (first >= p->target.start || gaps_accept_on_target(r, p, first))
        return;

    if (t->source_rules.compacts || t->own_rules.compacts) {
        p->deleted_from = first;
    } else {
        run_stop_part(r, p,
                      "the record at offset %" PRId64 " of the target (%" PRId64
                      " on the source) is missing there: the target has deleted %" PRId64
                      " records that the source keeps. To go on without them, copy with --accept-gaps=%s",
                      first, part_origin(r, p, first), p->target.start - first, t->name);
        run_advise_new_copy();
    }
}

bool gaps_check_target(struct import_run *r) {
    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (p->is_stopped || p->target.start == 0 || p->target.start > p->target.end)
            continue;

        p->accepted_below = state_last_accepted(r->job->state, p->saved.id, ACCEPTED_TARGET_GAP).end;
        p->is_trimmed = part_position(r, p, part_needed_from(p)) < p->target.start;
    }
    if (!survey_offsets(r, &r->job->source, ASK_UNEXPIRED, r->parts, r->parts_count))
        return false;

    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if (p->is_trimmed && !p->is_stopped)
            check_deleted(r, p);
    return true;
}

static void on_next_record(const struct read_event *record) {
    struct read_span *span = record->span->context;
    const int64_t time_ms = record->shape.time_ms;
    span->to = record->message->offset + 1;

    if (time_ms >= 0 && time_ms < settings_expiry_ms(&span->part->topic->own_rules, clock_wall_ms()))
        span->part->expired_below = span->to;
}

bool gaps_find_expired(struct import_run *r) {
    /* Iggy counts the age from the time of the copy. */
    if (r->job->target.storage == STORAGE_IGGY)
        return true;

    int64_t *unread_counts = NEEDED_ARRAY(&r->arena, int64_t, r->parts_count);
    for (const struct moved_group *g = r->groups; g < r->groups + r->groups_count; g++) {
        for (const struct group_position *at = g->positions; at < g->positions + g->positions_count; at++) {
            int64_t *unread_count = &unread_counts[at->part - r->parts];
            *unread_count = offset_max(*unread_count, at->part->source.end - at->offset);
        }
    }

    struct read_span *spans = NEEDED_ARRAY(&r->arena, struct read_span, r->parts_count), *span = spans;
    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        const int64_t next = offset_max(p->source.end - unread_counts[p - r->parts], part_needed_from(p));
        if (next >= p->source.end || settings_age_limit(&p->topic->own_rules) == INT64_MAX)
            continue;

        *span = (struct read_span){p, offset_max(part_position(r, p, next), p->target.start), p->target.end,
                                   span};
        span++;
    }
    return spans_read(r, &r->job->target, spans, (int32_t)(span - spans), on_next_record);
}

/* ---- on the source ---- */

/* reader: a group whose next record is deleted, or NULL. */
static void check_start(struct import_run *r, struct import_part *p, const char *reader) {
    const struct accepted_span gap = {ACCEPTED_SOURCE_GAP, p->saved.progress.source_next, p->source.start};
    const bool may_have_old_keys = p->topic->source_rules.compacts && p->target.end > p->target.start;
    if (!reader && r->has_all_groups && !may_have_old_keys) {
        topic_notes_add(
            r, p->topic->name,
            ": the source has deleted records before they were copied. No selected group needs them");
        return;
    }

    const struct accepted_span known = state_last_accepted(r->job->state, p->saved.id, ACCEPTED_SOURCE_GAP);
    if ((known.first <= gap.first && known.end >= gap.end) || gaps_accept(r, p, gap))
        return;

    if (reader)
        run_stop_part(r, p,
                      "the source has deleted the offsets %" PRId64 " to %" PRId64
                      " before they were copied, and before the group %s had read them. Name an unused group "
                      "in --exclude-groups. To go on without them, copy with --accept-gaps=%s",
                      gap.first, gap.end - 1, reader, p->topic->name);
    else if (may_have_old_keys)
        run_stop_part(r, p,
                      "the source has deleted the offsets %" PRId64 " to %" PRId64
                      " before they were copied, and they may have replaced or deleted keys that the target "
                      "has. To go on without them, copy with --accept-gaps=%s",
                      gap.first, gap.end - 1, p->topic->name);
    else
        run_defer_part(r, p,
                       "the source has deleted records before they were copied, and a group that cannot be "
                       "read may need them. To go on without them, copy with --accept-gaps=%s",
                       p->topic->name);
}

void gaps_check_source(struct import_run *r) {
    const char **readers = NEEDED_ARRAY(&r->arena, const char *, r->parts_count);
    for (const struct moved_group *g = r->groups; g < r->groups + r->groups_count; g++)
        for (int32_t i = 0; i < g->positions_count; i++)
            if (g->positions[i].offset < g->positions[i].part->source.start)
                readers[g->positions[i].part - r->parts] = g->name;

    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if (!p->is_stopped && decide_start(&p->saved.progress, p->source) != RESUME_GO_ON)
            check_start(r, p, readers[p - r->parts]);
}

/* ---- the list ---- */

void gaps_list_accepted(struct import_run *r) {
    static const char *const phrases[] = {
        [ACCEPTED_SOURCE_GAP] = "the source has deleted the offsets",
        [ACCEPTED_TARGET_GAP] = "the target has deleted the source's offsets",
        [ACCEPTED_OLD_KEYS] = "the target keeps deleted keys within the source's offsets",
        [ACCEPTED_TIMES] = "times were replaced within the source's offsets",
    };

    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        struct accepted_span span;
        for (int64_t i = 0; i <= LISTED_MAX && state_accepted(r->job->state, p->saved.id, i, &span); i++) {
            if (i < LISTED_MAX)
                run_accept(r, &p->row, "%s %" PRId64 " to %" PRId64, phrases[span.kind], span.first,
                           span.end - 1);
            else
                run_accept(r, &p->row, "the table \"accepted\" of the state file has more");
        }
    }
}
