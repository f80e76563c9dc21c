#include "cli/import/resume.h"

#include <unistd.h>

#include "base/clock.h"
#include "cli/import/compare.h"
#include "cli/import/gaps.h"
#include "cli/import/survey.h"
#include "cli/import/topic_notes.h"

/* Requests of a killed run can still be on their way. An end counts if it stays for this time, after may_land_until_ms. */
#define STABLE_END_US 1000000

/* False: a map is longer than its target. Sets the sum of those ends. */
static bool has_all_landed(const struct import_run *r, int64_t *ends_out) {
    bool is_whole = true;
    *ends_out = 0;

    for (const struct import_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (!p->is_stopped && p->target.end < p->saved.progress.planned) {
            is_whole = false;
            *ends_out += p->target.end + 1;
        }
    }
    return is_whole;
}

static bool read_offsets(struct import_run *r) {
    struct import_side *source = &r->job->source, *target = &r->job->target;
    if (!survey_offsets(r, source, ASK_OPEN_END, r->parts, r->parts_count) ||
        !survey_offsets(r, source, ASK_END, r->parts, r->parts_count))
        return false;

    for (int64_t before = -1, now = 0;; before = now) {
        if (import_is_interrupted || !survey_offsets(r, target, ASK_END, r->parts, r->parts_count))
            return false;
        if (has_all_landed(r, &now) || now == before || !job_writes(r->job))
            return true;

        if (clock_ms() < target->may_land_until_ms)
            now = -1;
        usleep(STABLE_END_US);
    }
}

/* A topic that has lost all its records on the target was most likely made again there. It begins anew. */
static void forget_if_emptied(struct import_run *r, struct import_topic *t) {
    bool had_records = false;
    for (const struct import_part *p = t->parts; p < t->parts + t->parts_count; p++) {
        if (p->is_stopped || p->target.end > 0)
            return;
        had_records |= p->saved.progress.confirmed > 0;
    }
    if (!had_records)
        return;

    topic_notes_add(r, t->name, " has no records on the target any more, so the copy starts over");
    t->saved.carried = NULL;
    for (struct import_part *p = t->parts; p < t->parts + t->parts_count; p++)
        p->saved = (struct state_partition){0, COPY_PROGRESS_NEW};

    if (job_writes(r->job)) {
        state_save_topic(r->job->state, t->saved);
        state_forget_partitions(r->job->state, t->name);
    }
}

/*
 * The further partitions can have records of others, which the source's retention would delete. If they were
 * added after the first run, the copy goes on, but the sides are not equal.
 */
static void check_width(struct import_run *r, struct import_topic *t) {
    if (t->is_stopped || t->target_parts_count <= t->parts_count ||
        (t->saved.carried && r->job->mode != IMPORT_VERIFY))
        return;

    run_stop_topic(r, t,
                   "it has more partitions on the target (%d) than on the source (%d). Keys would go to "
                   "other partitions after the switch",
                   (int)t->target_parts_count, (int)t->parts_count);
    run_advise_new_copy();
}

static void check_ends(struct import_run *r, struct import_part *p) {
    const struct copy_progress *progress = &p->saved.progress;
    const enum resume_verdict verdict = decide_ends(progress, p->source, p->target);
    if (verdict == RESUME_GO_ON)
        return;

    if (verdict == RESUME_SOURCE_SHORTER) {
        run_stop_part(r, p,
                      "the source ends at offset %" PRId64 ", but was copied up to %" PRId64
                      ". Its topic was recreated, or has lost records",
                      p->source.end, progress->source_next);
    } else if (!p->topic->saved.carried) {
        run_stop_topic(r, p->topic,
                       "the target has records in it, and the state file %s has none. If an earlier import "
                       "has copied them, name its file with --state",
                       r->job->state_path);
    } else {
        run_stop_part(
            r, p,
            "the target ends at offset %" PRId64 ", but only %" PRId64 " records were copied. A client "
            "has written there, an Iggy server with protocol 0.11 has stored a retry twice, or Iggy "
            "has skipped offsets after a crash",
            p->target.end, progress->planned);
    }
    run_advise_new_copy();
}

static void cut_map(struct import_run *r, struct import_part *p) {
    const struct copy_progress *progress = &p->saved.progress;
    if (p->target.end == progress->confirmed && p->target.end == progress->planned)
        return;

    if (p->target.end < progress->confirmed)
        report_note("topic %s, partition %d: the target has lost the records from offset %" PRId64
                    " on, so they are copied again",
                    p->topic->name, (int)p->index, p->target.end);

    /* An earlier run of this process has sent them, and got no acknowledgement. */
    if (r->job->has_sent)
        r->job->copied_count += offset_max(p->target.end - progress->confirmed, 0);
    state_cut(r->job->state, &p->saved, p->target.end);
    part_save(r, p);
}

static void note_transactions(const struct import_run *r, const struct import_part *p) {
    if (p->open_end > p->source.end && r->job->mode != IMPORT_FOLLOW && r->job->mode != IMPORT_VERIFY)
        report_note("topic %s, partition %d: a transaction is open on the source. The records behind its "
                    "first one are not copied",
                    p->topic->name, (int)p->index);
}

bool resume_partitions(struct import_run *r) {
    if (!read_offsets(r))
        return false;
    for (struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        forget_if_emptied(r, t);
        check_width(r, t);
    }
    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        p->has_ends = !p->is_stopped;
        if (!p->is_stopped)
            check_ends(r, p);
    }

    if (!gaps_check_target(r))
        return false;
    if (r->job->mode != IMPORT_VERIFY && !compare_records(r, COMPARE_DOUBTFUL))
        return false;

    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (!p->is_stopped && job_writes(r->job))
            cut_map(r, p);

        /* An empty map has no record that could show a source's topic that was made again. */
        struct copy_progress *progress = &p->saved.progress;
        if (part_is_behind(p) && progress->planned == 0 && progress->source_next > p->source.start)
            progress->source_next = p->source.start;

        if (!p->is_stopped)
            note_transactions(r, p);
    }
    return true;
}
