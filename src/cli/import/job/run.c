/*
 * The steps of a run:
 *
 *   all:        topics, settings -> starts
 *   copy:       -> groups -> ends -> cut the maps back -> gaps, sizes -> create topics -> copy records
 *               -> look for lost tombstones -> set groups -> ends, for the lag
 *   --dry-run:  the same up to the sizes -> ask whether topics and groups would be accepted -> take samples
 *   --verify:   -> ends -> sizes -> compare records -> ends -> groups -> gaps -> compare groups
 *   --acls:     -> copy, check or compare ACLs
 *
 * A copy reads positions before the ends, so a group that reads committed records is within those of the run.
 * It reads them after the starts, so a group that deletes what it has read is not below them.
 */
#include "cli/import/run.h"

#include "base/clock.h"
#include "cli/import/access/acls.h"
#include "cli/import/access/left_behind.h"
#include "cli/import/access/visibility.h"
#include "cli/import/compare.h"
#include "cli/import/copy.h"
#include "cli/import/gaps.h"
#include "cli/import/groups.h"
#include "cli/import/job/steps.h"
#include "cli/import/preview.h"
#include "cli/import/refused_parts.h"
#include "cli/import/resume.h"
#include "cli/import/retention.h"
#include "cli/import/survey.h"
#include "cli/import/topic_notes.h"
#include "cli/import/topics.h"
#include "cli/import/verify.h"

/* A restore has one listed topic, and its plan has named the groups that the user may not describe. */
static bool read_groups(struct import_run *r) {
    return groups_read(r) && (r->job->restored_settings || visibility_check(r));
}

static bool prepare(struct import_run *r) {
    if (!read_groups(r) || !resume_partitions(r) || !retention_measure(r))
        return false;

    gaps_check_source(r);
    refused_parts_apply(r);
    const bool is_prepared = topics_prepare(r);

    topic_notes_print(r); /* before a long copy */
    return is_prepared;
}

static bool copy(struct import_run *r) {
    r->has_copied = prepare(r) && copy_records(r);
    retention_note_raised(r);

    return r->has_copied && compare_records(r, COMPARE_TOMBSTONES) && groups_carry_over(r) &&
           survey_offsets(r, &r->job->source, ASK_OPEN_END, r->parts, r->parts_count);
}

static bool preview(struct import_run *r) {
    return prepare(r) && groups_carry_over(r) && preview_estimate(r) && left_behind_note(r);
}

static bool verify(struct import_run *r) {
    if (!resume_partitions(r) || !retention_measure(r))
        return false;

    verify_topics(r);
    if (!compare_records(r, COMPARE_ALL) || !read_groups(r))
        return false;

    gaps_check_source(r);
    verify_ends(r);
    return gaps_find_expired(r) && groups_carry_over(r);
}

void run_once(struct import_job *job, struct import_run *r) {
    *r = (struct import_run){
        .job = job, .begin_wall_ms = clock_wall_ms(), .row = {.kind = ROW_RUN, .name = "import"}};
    arena_init(&r->arena, NULL, 0, SIZE_MAX);

    if (survey_topics(r) && topics_describe(r) && survey_starts(r, r->parts, r->parts_count))
        r->is_complete = job->mode == IMPORT_VERIFY ? verify(r) : job_writes(job) ? copy(r) : preview(r);
    if (r->is_complete && job->copies_acls)
        r->is_complete = acls_carry_over(r);
    assert(!(r->is_complete && r->trouble));
    topic_notes_print(r);

    if (r->is_complete) {
        gaps_list_accepted(r);
        refused_parts_expire(job);
    }
    side_end_run(&job->source, r->is_complete && r->deferred_count == 0);
    side_end_run(&job->target, r->is_complete && r->deferred_count == 0);

    job->has_caught_up = job->is_in_step = r->is_complete;
    for (int32_t i = 0; job->is_in_step && i < r->parts_count; i++)
        job->is_in_step = !r->parts[i].is_stopped;
    state_commit(job->state);
}

void run_release(struct import_run *r) {
    if (r->source_metadata)
        rd_kafka_metadata_destroy(r->source_metadata);
    if (r->target_metadata)
        rd_kafka_metadata_destroy(r->target_metadata);

    arena_release(&r->arena);
    *r = (struct import_run){0};
}
