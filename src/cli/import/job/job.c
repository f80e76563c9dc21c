#include "cli/import/job/job.h"

#include <unistd.h>
#include <xxhash.h>

#include "base/clock.h"
#include "cli/import/job/steps.h"
#include "cli/import/topics.h"
#include "cli/import/verdict/summary.h"
#include "cli/import/verdict/table.h"
#include "cli/import/verdict/table_json.h"

#define FOLLOW_PAUSE_US    900000
#define REPEAT_PAUSE_US    200000
#define DEFERRED_PAUSE_US  500000
#define DEFERRED_LINES_MAX 20

/* Ends when a measure of progress has stayed the same for --timeout. */
struct job_patience {
    uint64_t progress;
    int64_t deadline_ms; /* 0: not begun */
};

static bool patience_lasts(struct job_patience *p, const struct import_job *job, uint64_t progress) {
    if (p->deadline_ms == 0 || p->progress != progress)
        *p = (struct job_patience){progress, clock_ms() + job->source.timeout_ms};
    return clock_ms() < p->deadline_ms;
}

static void drop_clients(struct import_job *job) {
    for (enum side_role role = 0; role < SIDE_ROLES; role++) {
        side_drop(&job->source, role);
        side_drop(&job->target, role);
    }
}

/* Repeats a run until it is complete. False: no further run may follow. */
static bool run_patiently(struct import_job *job, struct import_run *r) {
    for (struct job_patience patience = {0};;) {
        run_release(r);
        run_once(job, r);
        if (r->is_complete || import_is_interrupted)
            return r->is_complete;
        drop_clients(job);

        /* --follow outlasts an outage of any length, but not a refused login or another cluster. */
        if (!r->trouble)
            return r->is_out_of_time;

        /* If a later step fails, the few new records of running producers are no progress. */
        const int64_t progress =
            r->has_copied ? -1 : job->copied_count + job->verified_count + job->other_progress;
        if (r->is_out_of_time || !patience_lasts(&patience, job, (uint64_t)progress)) {
            run_fail(r, "%s", r->trouble);
            return true;
        }

        report_note("%s; trying again", r->trouble);
        usleep(REPEAT_PAUSE_US);
    }
}

/* Changes when another partition is deferred, or when a deferred one has got further. */
static uint64_t deferred_progress(const struct import_run *r) {
    uint64_t hash = 0;
    for (const struct import_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if (p->row.is_deferred)
            hash = XXH3_64bits_withSeed(p->topic->name, strlen(p->topic->name),
                                        hash + (uint64_t)(p->index + p->saved.progress.confirmed));
    return hash;
}

/* The same, until nothing is deferred. */
static void run_to_the_end(struct import_job *job, struct import_run *r) {
    job->has_stalled = false;
    for (struct job_patience patience = {0};;) {
        run_patiently(job, r);
        if (!r->is_complete || r->deferred_count == 0 || job->has_stalled ||
            !patience_lasts(&patience, job, deferred_progress(r)))
            return;

        drop_clients(job);
        usleep(DEFERRED_PAUSE_US);
        if (import_is_interrupted)
            return;
    }
}

static void follow(struct import_job *job, struct import_run *r) {
    while (!import_is_ending) {
        if (!run_patiently(job, r) || import_is_interrupted || (import_is_ending && !r->is_complete))
            return;

        if (r->is_complete) {
            /* Only now, because the first run can take hours. */
            import_ends_in_order = 1;

            const struct verdict_table table = table_of(r);
            report_following(verdict_of(&table).status);
        }
        if (!import_is_ending)
            usleep(FOLLOW_PAUSE_US);
    }

    /* This run begins after the signal, so it has all that the applications wrote before. */
    run_to_the_end(job, r);
}

static void report_deferred(const struct verdict_table *table) {
    int32_t count = 0;
    for (const struct verdict_row *row = table->rows; row < table->rows + table->rows_count; row++)
        if (row->is_deferred && count++ < DEFERRED_LINES_MAX)
            report_error("%s", row->reason);

    if (count > DEFERRED_LINES_MAX)
        report_note("further partitions or groups are unknown; --json lists all");
    if (count > 0)
        report_note("run this command again when all brokers are available. --exclude-topics and "
                    "--exclude-groups leave out what will not come back");
}

int job_run(struct import_job *job) {
    struct import_run r = {0};
    job->begin_ms = clock_ms();
    (job->mode == IMPORT_FOLLOW ? follow : run_to_the_end)(job, &r);
    report_following(NULL);
    report_end_progress();

    if (import_is_interrupted && (!r.is_complete || job->mode == IMPORT_FOLLOW))
        run_fail(&r, "interrupted%s",
                 job_writes(job) && !job->restored_settings ? "; the same command goes on from here" : "");

    /* Without an answer of both sides, the target may be another cluster than that of the state file. */
    if (job_writes(job) && job->has_answered)
        topics_restore(&r);
    if (job->timeless_count > 0)
        report_note("%" PRId64
                    " records have the time 0 or none. On the target they may have the time of the copy",
                    job->timeless_count);

    const struct verdict_table table = table_of(&r);
    const struct import_verdict verdict = verdict_of(&table);
    report_deferred(&table);
    if (job->mode == IMPORT_VERIFY && !job->restored_settings &&
        strcmp(verdict.word, verdict_state_word(ROW_BEHIND)) == 0)
        report_note("a further copy brings what is behind. Stop the applications before the last one");

    if (job->is_json)
        table_json_print(&table, &verdict);
    else if (job->has_answered && !job->restored_settings)
        summary_print(&r, &table, &verdict);

    run_release(&r);
    return verdict.exit_code;
}
