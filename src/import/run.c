/*
 * The steps of a run:
 *
 *   topics, settings -> positions of groups -> ends -> cut the maps back to the target's ends
 *     copy:      -> create topics -> copy records -> look for lost tombstones -> set groups
 *     --verify:  -> compare records -> compare groups
 *     --dry-run: -> ask whether topics and groups would be accepted -> sample the source
 *
 * Positions are read before the ends, so a group that reads committed records is within those of the run.
 */
#include "import/run.h"

#include "base/clock.h"
#include "import/compare.h"
#include "import/copy.h"
#include "import/groups.h"
#include "import/preview.h"
#include "import/resume.h"
#include "import/survey.h"
#include "import/topics.h"

static const char *advice_for(rd_kafka_resp_err_t error) {
    if (error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE)
        return ". In front of Iggy, IGGY_MAX_MESSAGE_SIZE limits a record";
    if (error == RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE)
        return ". Raise its segment.bytes on the target, and run this command again";
    if (error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED ||
        error == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED)
        return ". The user needs the permission Write";
    return "";
}

static void stop_refused_topics(struct import_run *r) {
    for (const struct refused_topic *refused = r->job->refused; refused; refused = refused->next) {
        const struct import_part *p = survey_find_part(r, refused->name, 0);
        if (p && !p->topic->is_stopped)
            run_stop_topic(r, p->topic, "the target refuses its records: %s%s",
                           rd_kafka_err2str(refused->error), advice_for(refused->error));
    }
}

static bool copy(struct import_run *r) {
    stop_refused_topics(r);
    return topics_prepare(r) && copy_records(r) && compare_records(r, COMPARE_TOMBSTONES) &&
           groups_carry_over(r);
}

static bool verify(struct import_run *r) {
    for (struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        if (!t->is_stopped && t->target_parts_count < t->parts_count)
            run_stop_topic(r, t, "the target is behind: it has %d of the %d partitions",
                           (int)t->target_parts_count, (int)t->parts_count);
        if (t->saved.aside)
            run_fail(r,
                     "the topic %s still has the settings for the copy on the target. Run the import again",
                     t->name);
    }
    return compare_records(r, COMPARE_ALL) && groups_carry_over(r);
}

void run_once(struct import_job *job, struct import_run *r) {
    *r = (struct import_run){.job = job, .begin_wall_ms = clock_wall_ms()};
    arena_init(&r->arena, NULL, 0, SIZE_MAX);

    if (survey_topics(r) && topics_describe(r) && groups_read(r) && resume_partitions(r)) {
        if (job->mode == IMPORT_VERIFY)
            r->is_complete = verify(r);
        else if (job->mode == IMPORT_DRY_RUN)
            r->is_complete = topics_prepare(r) && groups_carry_over(r) && preview_print(r);
        else
            r->is_complete = copy(r);
    }
    assert(!(r->is_complete && r->trouble));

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
