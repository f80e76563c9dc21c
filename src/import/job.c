#include "import/job.h"

#include <unistd.h>

#include "base/clock.h"
#include "import/summary.h"
#include "import/topics.h"

#define FOLLOW_PAUSE_US 900000
#define REPEAT_PAUSE_US 200000

/* Progress: more records on the target, or one more topic that is left out. */
struct job_patience {
    int64_t copied_count;
    const struct refused_topic *refused;
    int64_t deadline_ms; /* 0: the last run had no trouble */
};

static bool may_repeat(struct job_patience *p, const struct import_run *r) {
    const struct import_job *job = r->job;
    if (p->deadline_ms == 0 || p->copied_count != job->copied_count || p->refused != job->refused)
        *p = (struct job_patience){job->copied_count, job->refused, clock_ms() + job->source.timeout_ms};
    return !r->is_out_of_time && clock_ms() < p->deadline_ms;
}

static void drop_clients(struct import_job *job) {
    for (enum side_role role = 0; role < SIDE_ROLES; role++) {
        side_drop(&job->source, role);
        side_drop(&job->target, role);
    }
}

/* Repeats a run that had trouble. False: no further run may follow. */
static bool run_patiently(struct import_job *job, struct import_run *r) {
    struct job_patience patience = {0};
    for (;;) {
        run_release(r);
        run_once(job, r);
        r->is_repetition = patience.deadline_ms != 0;
        if (r->is_complete || import_is_interrupted)
            return r->is_complete;

        /* --follow outlasts an outage of any length, but not a refused login or another cluster. */
        const bool is_temporary = r->trouble || r->is_out_of_time;
        if (!r->trouble || !may_repeat(&patience, r)) {
            if (r->trouble)
                run_fail(r, "%s", r->trouble);
            drop_clients(job);
            return is_temporary;
        }

        report_note("%s; trying again", r->trouble);
        drop_clients(job);
        usleep(REPEAT_PAUSE_US);
    }
}

/* Leaves the last complete run in *last. False: an error has ended it. */
static bool follow(struct import_job *job, struct import_run *last) {
    struct import_run r = {0};
    bool is_healthy = true;

    while (!import_is_interrupted) {
        const bool goes_on = run_patiently(job, &r);

        /* Ctrl-C cuts a run short, which is no failure unless something else has failed. */
        if (r.is_complete || !import_is_interrupted || r.errors_count > 0 || r.is_repetition)
            is_healthy = r.is_complete;
        if (!goes_on)
            break;

        if (r.is_complete) {
            report_status("following: lag %" PRId64 ", %" PRId64 " records copied", r.behind_count,
                          job->copied_count);
            run_release(last);
            *last = r;
            r = (struct import_run){0};
        }
        if (!import_is_interrupted)
            usleep(FOLLOW_PAUSE_US);
    }

    run_release(&r);
    return is_healthy;
}

int job_run(struct import_job *job) {
    const int64_t begin_ms = clock_ms();
    struct import_run last = {0};
    bool is_done = job->mode == IMPORT_FOLLOW ? follow(job, &last) : run_patiently(job, &last);
    report_end_progress();

    /* Without an answer of both sides, the target may be another cluster than that of the state file. */
    if (job_writes(job) && job->has_answered && !topics_restore(job))
        is_done = false;

    if (job->timeless_count > 0)
        report_note("%" PRId64
                    " records have the time 0 or none. On the target they may have the time of the copy",
                    job->timeless_count);
    if (!last.is_complete && import_is_interrupted)
        report_error("interrupted%s", job_writes(job) ? "; the same command goes on from here" : "");
    if (last.is_complete && job->mode != IMPORT_DRY_RUN)
        summary_print(&last, clock_ms() - begin_ms);

    is_done &= last.is_complete && last.errors_count == 0;
    run_release(&last);
    return is_done ? 0 : 1;
}
